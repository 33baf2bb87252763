use std::collections::BTreeSet;

use clap::{Args, Subcommand};

use super::Properties;
use super::admin::{AdminArgs, AlterTopicArgs, ReassignArgs};
use super::groups::TopicSelector;
use crate::settings::Property;

const OFFSETS_DETAILS: &str = "\
END is the offset after the last record that consumers can read. AT-MOST is END minus START. There \
are fewer records if compaction has removed some, and each transaction takes one more offset. \
--count reads the records, and so finds their exact number.

Examples:
  milena topics offsets orders
  milena topics offsets orders:0,1 --count -X isolation.level=read_committed     without open and aborted transactions";

/// List, create, describe, change, move, empty and delete topics
#[derive(Debug, Subcommand)]
pub(crate) enum TopicsCommand {
    /// List the topics
    List(ListArgs),
    /// Create topics
    Create(CreateArgs),
    /// Show partitions, leaders, epochs, replicas, in-sync replicas, and settings that differ from
    /// the default
    Describe(DescribeArgs),
    /// Show the start and end offset of each partition, and its number of records
    Offsets(OffsetsArgs),
    /// Add partitions to a topic, or change its settings
    Alter(AlterTopicArgs),
    /// Move replicas to other brokers, and show the progress
    Reassign(ReassignArgs),
    /// Delete all records of topics or partitions. Settings, offsets and groups are kept. This
    /// cannot be undone
    #[command(aliases = ["purge", "truncate"])]
    Empty(EmptyArgs),
    /// Delete topics immediately. This cannot be undone
    Delete(DeleteArgs),
}

#[derive(Debug, Args)]
pub(crate) struct ListArgs {
    /// Include Kafka's internal topics, such as __consumer_offsets
    #[arg(short, long)]
    pub(crate) all: bool,
    /// Print one JSON object per line
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) properties: Properties,
}

#[derive(Debug, Args)]
#[command(
    after_help = "Example:\n  milena topics create quakes tremors -p 6 -c retention.ms=86400000"
)]
pub(crate) struct CreateArgs {
    /// The topics to create
    #[arg(value_name = "TOPIC", required_unless_present = "topic")]
    topics: Vec<String>,
    /// Same as TOPIC without -t
    #[arg(short, long = "topic", value_name = "TOPIC", conflicts_with = "topics")]
    topic: Vec<String>,
    /// Succeed if a topic exists.
    ///
    /// Its partitions and settings stay as they are
    #[arg(long)]
    pub(crate) if_not_exists: bool,
    /// The number of partitions [default: num.partitions of the cluster]
    #[arg(help = "The number of partitions [default: that of the cluster]", long_help)]
    #[arg(short, long, value_name = "N", value_parser = clap::value_parser!(i32).range(1..))]
    pub(crate) partitions: Option<i32>,
    /// The number of replicas per partition [default: default.replication.factor of the cluster]
    #[arg(help = "The replicas per partition [default: that of the cluster]", long_help)]
    #[arg(short, long, value_name = "N", value_parser = clap::value_parser!(i16).range(1..))]
    pub(crate) replication_factor: Option<i16>,
    /// A topic setting. May be repeated
    #[arg(short, long = "config", value_name = "KEY=VALUE")]
    pub(crate) configs: Vec<Property>,
    #[command(flatten)]
    pub(crate) properties: Properties,
}

#[derive(Debug, Args)]
pub(crate) struct DescribeArgs {
    /// The topics to describe [default: all except internal ones]
    #[arg(value_name = "TOPIC")]
    topics: Vec<String>,
    /// Same as TOPIC without -t
    #[arg(short, long = "topic", value_name = "TOPIC")]
    topic: Vec<String>,
    /// Print one JSON object per line
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) properties: Properties,
}

#[derive(Debug, Args)]
pub(crate) struct DeleteArgs {
    /// The topics to delete
    #[arg(value_name = "TOPIC", required_unless_present = "topic")]
    topics: Vec<String>,
    /// Same as TOPIC without -t
    #[arg(short, long = "topic", value_name = "TOPIC")]
    topic: Vec<String>,
    #[command(flatten)]
    pub(crate) properties: Properties,
}

#[derive(Debug, Args)]
pub(crate) struct TopicSelectors {
    /// A topic, or some of its partitions
    #[arg(value_name = "TOPIC[:N,…]")]
    topics: Vec<TopicSelector>,
    /// Same as TOPIC without -t
    #[arg(short, long = "topic", value_name = "TOPIC[:N,…]")]
    topic: Vec<TopicSelector>,
}

#[derive(Debug, Args)]
#[command(after_help = OFFSETS_DETAILS, mut_group("TopicSelectors", |group| group.required(true)))]
pub(crate) struct OffsetsArgs {
    #[command(flatten)]
    pub(crate) selectors: TopicSelectors,
    /// Read all records to count them
    #[arg(long)]
    pub(crate) count: bool,
    #[command(flatten)]
    pub(crate) common: AdminArgs,
}

#[derive(Debug, Args)]
#[command(mut_group("TopicSelectors", |group| group.required(true)))]
pub(crate) struct EmptyArgs {
    #[command(flatten)]
    pub(crate) selectors: TopicSelectors,
    #[command(flatten)]
    pub(crate) properties: Properties,
}

impl TopicSelectors {
    pub(crate) fn all(&self) -> Vec<TopicSelector> {
        [&self.topics[..], &self.topic].concat()
    }
}

impl CreateArgs {
    pub(crate) fn topics(&self) -> Vec<&str> {
        distinct(&self.topics, &self.topic)
    }
}

impl DescribeArgs {
    pub(crate) fn topics(&self) -> Vec<&str> {
        distinct(&self.topics, &self.topic)
    }
}

impl DeleteArgs {
    pub(crate) fn topics(&self) -> Vec<&str> {
        distinct(&self.topics, &self.topic)
    }
}

fn distinct<'a>(names: &'a [String], more: &'a [String]) -> Vec<&'a str> {
    let mut seen = BTreeSet::new();
    names.iter().chain(more).map(String::as_str).filter(|name| seen.insert(*name)).collect()
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;
    use crate::args::{Cli, Command};

    fn parse(line: &str) -> Result<TopicsCommand, clap::Error> {
        Cli::try_parse_from(format!("milena topics {line}").split(' ')).map(|cli| {
            match cli.command {
                Command::Topics(command) => command,
                other => panic!("{other:?}"),
            }
        })
    }

    #[test]
    fn topics_are_named_with_and_without_the_option() {
        let Ok(TopicsCommand::Delete(args)) = parse("delete a -t b") else { panic!("delete") };
        assert_eq!(args.topics(), ["a", "b"]);
        let Ok(TopicsCommand::Describe(args)) = parse("describe") else { panic!("describe") };
        assert_eq!(args.topics(), [""; 0]);
        let Ok(TopicsCommand::Alter(args)) = parse("alter a -p 3") else { panic!("alter") };
        assert_eq!(args.topic.as_str(), "a");
        assert!(
            parse("delete").is_err() && parse("empty").is_err(),
            "nothing is deleted by default"
        );
    }

    #[test]
    fn create_arguments_are_parsed_and_checked() {
        let Ok(TopicsCommand::Create(args)) = parse("create -t q -p 6 -r 1 -c a=1 -c b=2") else {
            panic!("create")
        };
        assert_eq!((args.partitions, args.replication_factor), (Some(6), Some(1)));
        assert_eq!(args.configs.len(), 2);
        for bad in ["create", "create -t q -p 0", "create -t q -r 0", "create -t q -c a"] {
            assert!(parse(bad).is_err(), "{bad}");
        }
    }
}
