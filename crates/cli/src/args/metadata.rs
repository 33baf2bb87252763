use clap::Args;

use super::Properties;

const EXAMPLES: &str = "\
Examples:
  milena metadata                                               brokers, and the leader, leader epoch and replicas of each partition
  milena metadata --watch                                       each refresh with its reason, duration and changed leaders
  milena metadata --watch -X metadata.max.age.ms=300000         refresh at the interval of a normal producer";

/// Show the cluster's metadata as a client sees it
///
/// Shows brokers, leaders, leader epochs and in-sync replicas, and the version and age of the
/// metadata. The version increases with each successful refresh. With --watch the command refreshes
/// the metadata every second until Ctrl-C. It prints each refresh with its reason and duration, and
/// the metadata whenever it has changed.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct MetadataArgs {
    /// Show only this topic. May be repeated
    #[arg(short, long = "topic", value_name = "TOPIC")]
    pub(crate) topics: Vec<String>,
    /// Keep running and print each refresh
    #[arg(short, long)]
    pub(crate) watch: bool,
    /// Print one JSON object per line
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) properties: Properties,
}
