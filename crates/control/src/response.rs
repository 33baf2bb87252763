//! The lines from the cluster. Times are milliseconds since 1970.
//!
//! The results that only a program in another language reads have no type here. The report and the
//! groups are those of `milena-broker`.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use crate::command::Command;

/// The version of the protocol. It is raised if a program for an earlier version could stop
/// working. New commands and fields do not change it.
pub const PROTOCOL_VERSION: u32 = 1;

/// Longer error messages are shortened in the middle. They can quote a part of the request, which
/// can have megabytes.
const MAX_ERROR_CHARS: usize = 2000;

/// The fields of a successful response, without `id` and `ok`.
pub type AnyResult = Map<String, Value>;

/// The first line. It has no `Debug`, because it has passwords.
#[derive(Serialize, Deserialize)]
pub struct Hello {
    /// [`PROTOCOL_VERSION`].
    pub protocol: u32,
    /// The version of the command.
    pub version: String,
    /// The addresses of all brokers, separated by commas.
    pub bootstrap: String,
    /// The id of the cluster.
    pub cluster_id: String,
    /// The ids of the brokers, in the order of `bootstrap`.
    pub brokers: Vec<i32>,
    /// The certificate of the CA, if the cluster is secured.
    pub ca_pem: Option<String>,
    /// The URL of the schema registry, if the cluster has one.
    pub schema_registry_url: Option<String>,
    /// The settings of a client. In a secured cluster, those of the user `client`.
    pub client: ClientSettings,
    /// The same for the super user `admin`.
    pub admin: ClientSettings,
}

/// All that a client needs to connect, in the spelling of each library.
#[derive(Serialize, Deserialize)]
pub struct ClientSettings {
    /// For Java's client and for Milena.
    pub java: BTreeMap<String, String>,
    /// For librdkafka and its bindings.
    pub librdkafka: BTreeMap<String, String>,
    /// For kafka-python and aiokafka.
    pub kafka_python: BTreeMap<String, String>,
    /// For other libraries, if the cluster is secured.
    pub login: Option<Login>,
}

/// A login with SASL.
#[derive(Serialize, Deserialize)]
pub struct Login {
    /// The mechanism, such as `SCRAM-SHA-256`.
    pub mechanism: String,
    /// The name of the user.
    pub username: String,
    /// The password.
    pub password: String,
}

/// Why a request has failed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ControlError {
    /// The kind, for programs.
    pub kind: ControlErrorKind,
    /// The reason, for people.
    #[serde(rename = "error")]
    pub message: String,
}

/// The kind of a [`ControlError`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ControlErrorKind {
    /// The line is not a valid request.
    Invalid,
    /// The cluster cannot do it.
    Failed,
    /// The expected state was not reached in time.
    TimedOut,
    /// `cancel` or the end of the input has ended a wait.
    Cancelled,
}

impl ControlError {
    /// Creates an error.
    pub fn new(kind: ControlErrorKind, message: impl Into<String>) -> Self {
        let mut message: String = message.into();

        let starts = || message.char_indices().map(|(at, _)| at);
        if let Some(from) = starts().nth(MAX_ERROR_CHARS / 2)
            && let Some(to) = starts().nth_back(MAX_ERROR_CHARS / 2)
            && from < to
        {
            message.replace_range(from..to, "…");
        }

        Self { kind, message }
    }

    /// Creates an error of the kind `invalid`.
    pub fn invalid(message: impl Into<String>) -> Self {
        Self::new(ControlErrorKind::Invalid, message)
    }

    /// Creates an error of the kind `failed`.
    pub fn failed(message: impl Into<String>) -> Self {
        Self::new(ControlErrorKind::Failed, message)
    }
}

impl fmt::Display for ControlError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for ControlError {}

/// Returns a response with its line break. A successful `result` is an object.
#[must_use]
pub fn response_line(id: &Value, result: Result<Value, ControlError>) -> String {
    let is_ok = result.is_ok();
    let mut response = result.unwrap_or_else(|error| json!(error));
    response["id"] = id.clone();
    response["ok"] = is_ok.into();
    format!("{response}\n")
}

/// The result of a command that starts a fault.
#[derive(Debug, Serialize, Deserialize)]
pub struct BegunFault {
    /// The handle, for [`Command::End`].
    pub fault: u64,
    /// A hint for the user.
    pub note: Option<String>,
}

/// The result of [`Command::Status`].
#[derive(Debug, Serialize, Deserialize)]
pub struct ClusterStatus {
    /// All brokers, including those that do not run.
    pub brokers: Vec<ReportedBroker>,
    /// The active faults and scenarios, and the latest ones that have ended.
    pub faults: Vec<ReportedFault>,
}

/// A result of [`Command::Watch`].
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct WatchedCluster {
    /// The time of the snapshot.
    pub at: i64,
    /// Like [`ClusterStatus::brokers`].
    pub brokers: Vec<ReportedBroker>,
    /// Like [`ClusterStatus::faults`].
    pub faults: Vec<ReportedFault>,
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
    pub leader_count: usize,
    /// Whether its disk is full or has failed.
    pub failed_disk: bool,
    /// Whether it is in a black hole, even if a scenario has put it there.
    pub black_hole: bool,
    /// Its active faults, in words.
    pub faults: Vec<String>,
}

/// A fault or a scenario, with the command that has begun it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ReportedFault {
    /// Its handle. Later faults have larger ones.
    pub fault: u64,
    /// The command.
    #[serde(flatten)]
    pub command: Command,
    /// When it began.
    pub began_at: i64,
    /// `None` while it is active.
    pub ended_at: Option<i64>,
    /// The duration after which it ends by itself.
    pub for_ms: Option<u64>,
    /// The number of requests that an intercept or `cut-client` has hit.
    pub hits: Option<u64>,
}

/// The replicas of a partition.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportedPartition {
    /// The leader according to the controller.
    pub leader: Option<i32>,
    /// The in-sync replicas.
    pub isr: Vec<i32>,
}

/// What the brokers have seen of a client.
#[derive(Debug, Serialize, Deserialize)]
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
