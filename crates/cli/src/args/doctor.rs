use clap::Args;

use super::Properties;

const EXAMPLES: &str = "Examples:
  milena doctor -b kafka1:9092,kafka2:9092                      addresses, metadata and partitions
  milena doctor -F client.properties -t orders -g billing       also the login, permissions, coordinators and that client's settings

Exit codes: 0 nothing that could be checked keeps a client with these settings from working; 1 a fault; 2 invalid
command line or setting.";

/// Find out what is wrong with a cluster, as a client on this machine sees it
///
/// Connects to each bootstrap address and each advertised address, step by step. Compares the
/// metadata of all brokers, and checks the partitions, coordinators and certificates. Pass the
/// settings of your producer or consumer with -F or -X, including group.id and transactional.id, to
/// check them against the cluster. Each finding explains the effect on clients and what to change.
/// The command changes nothing, needs only the permissions of an ordinary client, and takes at most
/// 10 s.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct DoctorArgs {
    /// A topic that the client uses.
    ///
    /// Problems of other topics are then only advice. May be repeated
    #[arg(short, long = "topic", value_name = "TOPIC", value_delimiter = ',')]
    pub(crate) topics: Vec<String>,
    /// A group that the client joins, instead of its group.id.
    ///
    /// May be repeated
    #[arg(short, long = "group", value_name = "GROUP")]
    pub(crate) groups: Vec<String>,
    /// Print the report as one JSON object
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) properties: Properties,
}
