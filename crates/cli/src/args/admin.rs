//! The arguments of `milena configs`, `features`, `log-dirs` and `transactions`, and of
//! `milena topics alter` and `reassign`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use milena::admin::ConfigResource;

use super::Properties;
use super::acls::required;
use super::groups::{TopicSelector, duration};
use super::property::{SettingParser, setting};
use crate::settings::Property;

const CONFIG_EXAMPLES: &str = "\
Examples:
  milena configs alter -t orders retention.ms=86400000 --delete segment.ms
  milena configs alter --broker-defaults min.insync.replicas=2
  milena configs alter --client-metrics all 'metrics=*' interval.ms=10000";

const REASSIGN_EXAMPLES: &str = "\
Without -t and --file, the command follows the reassignments in progress. They continue after Ctrl-C.

Examples:
  milena topics reassign -t orders --brokers 2,3,4 --dry-run
  milena topics reassign -t orders --brokers 2,3,4 --throttle 10000000
  milena topics reassign --cancel --clear-throttle";

#[derive(Debug, Args)]
pub(crate) struct AdminArgs {
    /// Print one JSON object per line
    #[arg(long)]
    pub(crate) json: bool,

    #[command(flatten)]
    pub(crate) properties: Properties,
}

/// Show and change the settings of topics, brokers, loggers, groups and client metrics
#[derive(Debug, Subcommand)]
pub(crate) enum ConfigsCommand {
    /// Show the settings that differ from their defaults. If no resource is given, show all dynamic
    /// settings in the cluster
    Describe {
        #[command(flatten)]
        resources: ConfigResources,
        /// Show all settings
        #[arg(short, long)]
        all: bool,
        #[command(flatten)]
        common: AdminArgs,
    },
    /// Change the given settings, and leave all others unchanged
    Alter(AlterConfigsArgs),
}

#[derive(Debug, Args)]
pub(crate) struct ConfigResources {
    /// A topic.
    ///
    /// This option and those for the other resources may be repeated
    #[arg(short, long)]
    topic: Vec<String>,
    /// A broker
    #[arg(long, value_name = "ID")]
    broker: Vec<i32>,
    /// The defaults of all brokers
    #[arg(long)]
    broker_defaults: bool,
    /// The log levels of a broker
    #[arg(long, value_name = "ID")]
    broker_logger: Vec<i32>,
    /// A group
    #[arg(short, long)]
    group: Vec<String>,
    /// A subscription to the metrics of clients
    #[arg(long, value_name = "NAME")]
    client_metrics: Vec<String>,
}

impl ConfigResources {
    pub(crate) fn selected(&self) -> Vec<ConfigResource> {
        let mut all: Vec<_> = self.topic.iter().map(ConfigResource::topic).collect();
        all.extend(self.broker.iter().copied().map(ConfigResource::Broker));
        all.extend(self.broker_defaults.then_some(ConfigResource::BrokerDefaults));
        all.extend(self.broker_logger.iter().copied().map(ConfigResource::BrokerLogger));
        all.extend(self.group.iter().cloned().map(ConfigResource::Group));
        all.extend(self.client_metrics.iter().cloned().map(ConfigResource::ClientMetrics));
        all
    }
}

#[derive(Debug, Args)]
#[command(after_help = CONFIG_EXAMPLES, mut_group("ConfigResources", |group| group.required(true)))]
#[command(group = required("change", &["set", "delete", "append", "subtract"]))]
pub(crate) struct AlterConfigsArgs {
    #[command(flatten)]
    pub(crate) resources: ConfigResources,
    /// The values to set.
    ///
    /// A value can refer to a secret: ${env:NAME} or ${file:PATH}
    #[arg(value_name = "KEY=VALUE", value_parser = SettingParser(setting))]
    pub(crate) set: Vec<Property>,
    /// Reset a setting to its default
    #[arg(long, value_name = "KEY")]
    pub(crate) delete: Vec<String>,
    /// Add items to a list
    #[arg(long, value_name = "KEY=ITEM,…")]
    pub(crate) append: Vec<Property>,
    /// Remove items from a list
    #[arg(long, value_name = "KEY=ITEM,…")]
    pub(crate) subtract: Vec<Property>,
    /// Only validate the change, without applying it
    #[arg(long)]
    pub(crate) dry_run: bool,
    #[command(flatten)]
    pub(crate) common: AdminArgs,
}

#[derive(Debug, Args)]
pub(crate) struct TopicName {
    /// The name of the topic
    #[arg(value_name = "TOPIC", required_unless_present = "topic", conflicts_with = "topic")]
    name: Option<String>,
    /// Same as TOPIC without -t
    #[arg(short, long, value_name = "TOPIC")]
    topic: Option<String>,
}

impl TopicName {
    pub(crate) fn as_str(&self) -> &str {
        self.name.as_deref().or(self.topic.as_deref()).unwrap_or_default()
    }
}

#[derive(Debug, Args)]
#[command(group = required("change", &["partitions", "config", "delete_config"]))]
pub(crate) struct AlterTopicArgs {
    #[command(flatten)]
    pub(crate) topic: TopicName,
    /// The new number of partitions. It can only be increased, and doing so changes which partition
    /// each key goes to
    #[arg(help = "The new number of partitions. It changes where keys go", long_help)]
    #[arg(short, long, value_name = "N")]
    pub(crate) partitions: Option<i32>,
    /// A topic setting. May be repeated
    #[arg(short, long, value_name = "KEY=VALUE")]
    pub(crate) config: Vec<Property>,
    /// Reset a setting to its default. May be repeated
    #[arg(long, value_name = "KEY")]
    pub(crate) delete_config: Vec<String>,
    /// Only validate the change, without applying it
    #[arg(long)]
    pub(crate) dry_run: bool,
    #[command(flatten)]
    pub(crate) common: AdminArgs,
}

#[derive(Debug, Args)]
#[command(
    after_help = REASSIGN_EXAMPLES,
    group = clap::ArgGroup::new("goal").args(["brokers", "cancel"])
)]
pub(crate) struct ReassignArgs {
    /// A topic, or some of its partitions. May be repeated
    #[arg(short, long, value_name = "TOPIC[:N,…]", requires = "goal")]
    pub(crate) topic: Vec<TopicSelector>,
    /// Spread the replicas evenly over these brokers, with few moves. The replicas of a partition
    /// go to different racks
    #[arg(help = "Spread the replicas evenly over these brokers", long_help)]
    #[arg(long, value_name = "ID,…", value_delimiter = ',', requires = "topic")]
    pub(crate) brokers: Vec<i32>,
    /// Change the number of replicas
    #[arg(
        short,
        long,
        value_name = "N",
        requires = "brokers",
        value_parser = clap::value_parser!(u16).range(1..)
    )]
    pub(crate) replication_factor: Option<u16>,
    /// The replicas of each partition, in the JSON format of kafka-reassign-partitions
    #[arg(help = "A file in the format of kafka-reassign-partitions", long_help)]
    #[arg(long, conflicts_with_all = ["topic", "cancel"])]
    pub(crate) file: Option<PathBuf>,
    /// Cancel the reassignments of the topics given with -t, or all reassignments
    #[arg(help = "Cancel the reassignments of the given topics, or all", long_help)]
    #[arg(long)]
    pub(crate) cancel: bool,
    /// Limit the replication traffic of each broker to this many bytes per second, until the
    /// partitions have moved
    #[arg(help = "Limit each broker's replication, in bytes per second", long_help)]
    #[arg(
        long,
        value_name = "BYTES",
        conflicts_with = "cancel",
        value_parser = clap::value_parser!(i64).range(1..)
    )]
    pub(crate) throttle: Option<i64>,
    /// At the end, remove the throttles that earlier commands left behind
    #[arg(long)]
    pub(crate) clear_throttle: bool,
    /// Do not wait until the partitions have moved
    #[arg(long)]
    pub(crate) no_wait: bool,
    /// Print the moves, but change nothing
    #[arg(long)]
    pub(crate) dry_run: bool,
    #[command(flatten)]
    pub(crate) common: AdminArgs,
}

/// Show or change the levels of the cluster's features
#[derive(Debug, Args)]
pub(crate) struct FeaturesArgs {
    /// Raise a level. May be repeated
    #[arg(long, value_name = "FEATURE=LEVEL", value_parser = feature_level)]
    pub(crate) upgrade: Vec<(String, i16)>,
    /// Lower a level, if that loses no metadata.
    ///
    /// Level 0 turns the feature off
    #[arg(long, value_name = "FEATURE=LEVEL", value_parser = feature_level)]
    pub(crate) downgrade: Vec<(String, i16)>,
    /// Only validate the change, without applying it
    #[arg(long)]
    pub(crate) dry_run: bool,
    #[command(flatten)]
    pub(crate) common: AdminArgs,
}

impl FeaturesArgs {
    pub(crate) fn changes_levels(&self) -> bool {
        !self.upgrade.is_empty() || !self.downgrade.is_empty()
    }
}

/// Show the log directories of the brokers, with their sizes in bytes
#[derive(Debug, Args)]
pub(crate) struct LogDirsArgs {
    /// Only this broker. May be repeated
    #[arg(long, value_name = "ID")]
    pub(crate) broker: Vec<i32>,
    /// Show each replica of this topic. May be repeated
    #[arg(short, long)]
    pub(crate) topic: Vec<String>,
    /// Show each replica of all topics
    #[arg(long, conflicts_with = "topic")]
    pub(crate) all_topics: bool,
    #[command(flatten)]
    pub(crate) common: AdminArgs,
}

/// List and describe transactions, and abort hanging ones
#[derive(Debug, Subcommand)]
pub(crate) enum TransactionsCommand {
    /// List the transactional ids with their coordinator and state
    List {
        /// Only this state, such as Ongoing. May be repeated
        #[arg(long)]
        state: Vec<String>,
        /// Only transactions that have been running for longer than this, such as 5m
        #[arg(help = "Only transactions older than this, such as 5m", long_help)]
        #[arg(long, value_name = "DURATION", value_parser = duration)]
        older_than: Option<i64>,
        /// Only ids that match this regular expression
        #[arg(long)]
        pattern: Option<String>,
        #[command(flatten)]
        common: AdminArgs,
    },
    /// Show the state and the partitions of transactions
    Describe(TransactionalIds),
    /// Show the active producers of each partition, and their open transactions
    DescribeProducers(ProducersArgs),
    /// Find open transactions that no coordinator will end. They block read_committed consumers
    FindHanging {
        /// Report only transactions that have written nothing for this long. Use the brokers'
        /// transaction.max.timeout.ms
        #[arg(help = "Only transactions idle for this long", long_help)]
        #[arg(long, value_name = "DURATION", value_parser = duration, default_value = "15m")]
        max_transaction_timeout: i64,
        #[command(flatten)]
        producers: ProducersArgs,
    },
    /// Abort a transaction that find-hanging has found, in one partition
    Abort {
        /// The topic
        #[arg(short, long)]
        topic: String,
        /// The partition
        #[arg(short, long, value_name = "N")]
        partition: i32,
        /// The first offset of the transaction
        #[arg(long, value_name = "OFFSET")]
        start_offset: i64,
        #[command(flatten)]
        common: AdminArgs,
    },
    /// Abort transactions through their coordinator, and fence their producers
    Terminate(TransactionalIds),
}

#[derive(Debug, Args)]
pub(crate) struct TransactionalIds {
    /// The transactional ids
    #[arg(value_name = "ID", required = true)]
    pub(crate) ids: Vec<String>,
    #[command(flatten)]
    pub(crate) common: AdminArgs,
}

#[derive(Debug, Args)]
pub(crate) struct ProducersArgs {
    /// A topic, or some of its partitions. May be repeated [default: all topics]
    #[arg(help = "A topic, or some of its partitions [default: all]", long_help)]
    #[arg(short, long, value_name = "TOPIC[:N,…]")]
    pub(crate) topic: Vec<TopicSelector>,
    /// Ask the replicas on this broker instead of the leaders
    #[arg(long, value_name = "ID")]
    pub(crate) broker: Option<i32>,
    #[command(flatten)]
    pub(crate) common: AdminArgs,
}

fn feature_level(text: &str) -> Result<(String, i16), &'static str> {
    const EXPECTED: &str = "expected a feature and a number, such as group.version=1";

    let (name, level) = text.split_once('=').ok_or(EXPECTED)?;
    let level = level.parse().map_err(|_| EXPECTED)?;
    Ok((name.to_owned(), level))
}
