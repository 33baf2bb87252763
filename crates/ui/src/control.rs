//! What the control socket of an embedded cluster sends, one JSON object per line. The `milena` command serves the socket, and both
//! `milena cluster` and the page read it. Times are milliseconds since 1970.
//!
//! The commands are the subcommands of `milena cluster`. The page passes them on as JSON, so they are not defined here.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// The response to a command.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct ControlResponse {
    /// Whether the command has succeeded.
    pub ok: bool,
    /// Why it has failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// A hint for the user after a successful command.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
    /// The result of `status`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub brokers: Vec<ReportedBroker>,
}

/// A line of the command `watch`. `C` is the type of a command.
#[derive(Default, Serialize, Deserialize)]
pub struct ClusterReport<C = AnyCommand> {
    /// The time of the report.
    pub at: i64,
    /// All brokers, also those that do not run.
    pub brokers: Vec<ReportedBroker>,
    /// The active faults, and the latest ones that have ended.
    pub faults: Vec<ReportedFault<C>>,
    /// The first partitions of the watched topic, by their ids.
    pub partitions: Vec<ReportedPartition>,
    /// The clients that the brokers have seen.
    pub clients: Vec<ReportedClient>,
}

/// The state of a broker.
#[derive(Debug, Serialize, Deserialize)]
pub struct ReportedBroker {
    /// Its id.
    pub broker: i32,
    /// The address for clients.
    pub address: String,
    /// A word such as `running`.
    pub state: String,
    /// Whether it is the controller.
    pub controller: bool,
    /// The number of partitions that it leads.
    pub leads: usize,
    /// Whether its disk is full or has failed.
    #[serde(default)]
    pub failed_disk: bool,
    /// Its active faults, in words.
    pub faults: Vec<String>,
}

/// A fault, with the command that has begun it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ReportedFault<C = AnyCommand> {
    /// Later faults have larger ids.
    pub id: u64,
    /// The command.
    #[serde(flatten)]
    pub command: C,
    /// When it began.
    pub began_at: i64,
    /// `None` while it is active.
    pub ended_at: Option<i64>,
    /// The duration after which it ends by itself.
    pub for_ms: Option<u64>,
}

/// A command of any kind, as the page reads it.
#[derive(Default, Serialize, Deserialize)]
pub struct AnyCommand {
    #[serde(rename = "command")]
    pub(crate) name: String,
    pub(crate) broker: Option<i32>,
    #[serde(flatten)]
    arguments: Map<String, Value>,
}

/// The replicas of a partition.
#[derive(PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportedPartition {
    /// The leader according to the controller.
    pub leader: Option<i32>,
    /// The in-sync replicas.
    pub isr: Vec<i32>,
}

/// What the brokers have seen of a client.
#[derive(Serialize, Deserialize)]
pub struct ReportedClient {
    /// Its client.id.
    pub client_id: String,
    /// The name of its library.
    pub library: String,
    /// The records that it has produced.
    pub records: u64,
    /// The longest time since the last fault in which one of its partitions got no record from it.
    pub silence_ms: Option<f64>,
    /// The same for all of its partitions together.
    pub total_silence_ms: Option<f64>,
}
