use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::{BrokerArgs, ConsumeArgs, CreateArgs, UsersCommand};

/// The commands behind the scripts of the container image. They can change with any version
#[derive(Debug, Subcommand)]
pub(crate) enum ImageCommand {
    /// Print the directory in which the container's broker keeps its records
    DataDir(BrokerArgs),
    /// Print the port for clients that a zookeeper.properties names
    ZookeeperPort { file: PathBuf },
    /// Like kafka-topics
    #[command(subcommand)]
    Topics(KafkaTopicsCommand),
    /// Like kafka-broker-api-versions, but without the versions
    Brokers,
    /// Like kafka-cluster cluster-id
    ClusterId,
    /// Like cub kafka-ready: wait until the cluster has at least this number of brokers
    Ready { brokers: usize, timeout_seconds: u32 },
    /// Like `milena consume`, with the defaults of kafka-console-consumer
    Consume(Box<ConsumeArgs>),
    /// Like `milena users`, but waits for the brokers as kafka-configs does
    #[command(subcommand)]
    Users(UsersCommand),
}

#[derive(Debug, Subcommand)]
pub(crate) enum KafkaTopicsCommand {
    /// Create a topic
    Create(CreateArgs),
    /// Print the names of topics
    List(TopicFilter),
    /// Print the partitions and the settings of topics
    Describe(TopicFilter),
    /// Add partitions to topics
    Alter {
        #[command(flatten)]
        filter: TopicFilter,
        /// The new number of partitions of each topic
        #[arg(long, value_name = "N", value_parser = clap::value_parser!(i32).range(1..))]
        partitions: i32,
    },
    /// Delete topics
    Delete(TopicFilter),
}

#[derive(Debug, Args)]
pub(crate) struct TopicFilter {
    /// A regular expression for whole names, in which a comma separates alternatives [default: all
    /// topics]
    #[arg(long, value_name = "REGEX")]
    pub(crate) topic: Option<String>,
    /// Leave out internal topics
    #[arg(long)]
    pub(crate) exclude_internal: bool,
    /// Succeed if no topic matches
    #[arg(long)]
    pub(crate) if_exists: bool,
}
