//! [`Command`]: all that a cluster can be asked. The doc comments are the help of `milena cluster`.

use std::collections::BTreeMap;

use clap::Subcommand;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Map, Value};

use crate::record::ControlRecord;
use crate::values::{NamedAction, parse_api, parse_millis};

/// A command for a cluster. In JSON, its name is the field `command`, beside its own fields.
///
/// Commands with `#[command(skip)]` are for programs: in a shell, other subcommands of `milena` do
/// their work.
#[derive(Debug, Clone, PartialEq, Subcommand, Serialize, Deserialize)]
// With `tag = "command"`, errors could not name their field. So the derived code is for
// `{"kill":{"broker":2}}`, and the traits convert.
#[serde(remote = "Self", rename_all = "kebab-case", deny_unknown_fields)]
pub enum Command {
    /// Show the brokers: their state, the controller, the number of partitions that each leads, and
    /// active faults
    Status {},
    /// Wait until a client is active, play a scenario against it, and heal the cluster. `scenarios`
    /// lists the scenarios
    Play {
        /// The name of the scenario, such as dead-host
        scenario: String,
        /// Target the clients of this topic [default: all topics]
        #[arg(short, long)]
        topic: Option<String>,
        /// Repeat the random choices of an earlier run
        #[arg(long, value_name = "N")]
        seed: Option<u64>,
        /// The maximum duration of the fault, in milliseconds or with a unit
        #[arg(help = "The maximum duration of the fault, such as 10s", long_help)]
        #[arg(long = "hold", value_name = "TIME", value_parser = parse_millis)]
        hold_ms: Option<u64>,
        /// How long to wait for the client, before and after the fault [default: 90s]
        #[arg(long = "wait", value_name = "TIME", value_parser = parse_millis)]
        timeout_ms: Option<u64>,
    },
    /// List the scenarios
    Scenarios {},
    /// Show each client's lost records, duplicates and stalls since the first `play` or
    /// `start-journal`
    Report {
        /// Each key of the first topic must reach the second one. May be repeated
        #[arg(long, value_name = "IN:OUT")]
        #[serde(default)]
        expect_keys: Vec<String>,
        /// Fail if a record was written twice
        ///
        /// Reprocessed output is seen only with --expect-keys.
        #[arg(long)]
        #[serde(default)]
        exactly_once: bool,
        /// Fail if a client stalls for longer than this, in milliseconds or with a unit
        ///
        /// Only pauses that end count, so a consumer that hangs for good passes.
        #[arg(help = "Fail if a client stalls for longer than this, such as 10s", long_help)]
        #[arg(long = "max-stall", value_name = "TIME", value_parser = parse_millis)]
        max_stall_ms: Option<u64>,
    },
    /// Start recording the events that `report` needs, without playing a scenario
    StartJournal {},
    /// Kill a broker as kill -9 would. Its port then refuses connections
    Kill {
        /// The id of the broker
        broker: i32,
    },
    /// Shut a broker down cleanly. Other brokers become leaders first
    Stop {
        /// The id of the broker
        broker: i32,
    },
    /// Start a killed or stopped broker again, with the same data and port
    Restart {
        /// The id of the broker
        broker: i32,
    },
    /// Freeze a broker as SIGSTOP would
    Pause {
        /// The id of the broker
        broker: i32,
    },
    /// Resume a paused broker
    Resume {
        /// The id of the broker
        broker: i32,
    },
    /// Simulate a dead host: all packets to and from the broker are lost, and connection attempts
    /// hang
    BlackHole {
        /// The id of the broker
        broker: i32,
    },
    /// Block the network between two brokers
    Partition {
        /// The first broker
        #[arg(value_name = "BROKER")]
        a: i32,
        /// The second broker
        #[arg(value_name = "BROKER")]
        b: i32,
        /// Block only the direction from the first broker to the second
        #[arg(long)]
        #[serde(default)]
        one_way: bool,
    },
    /// End the network partition between two brokers
    Join {
        /// The first broker
        #[arg(value_name = "BROKER")]
        a: i32,
        /// The second broker
        #[arg(value_name = "BROKER")]
        b: i32,
    },
    /// Block the network between clients and a broker. Other brokers can still reach it
    PartitionClients {
        /// The id of the broker
        broker: i32,
    },
    /// Delay everything that a broker receives
    Delay {
        /// The id of the broker
        broker: i32,
        /// Milliseconds, or with a unit: 200ms, 2s
        #[arg(value_parser = parse_millis)]
        ms: u64,
    },
    /// Limit the bandwidth of all connections of a broker together, in each direction
    Throttle {
        /// The id of the broker
        broker: i32,
        /// The limit
        #[arg(value_parser = clap::value_parser!(u64).range(1..))]
        bytes_per_second: u64,
    },
    /// Simulate a full disk: from its next write on, the broker serves no partition until you heal
    /// it, and other brokers become leaders
    DiskFull {
        /// The id of the broker
        broker: i32,
    },
    /// Simulate a disk whose fsync fails: from the next fsync on, the broker serves no partition
    /// until you heal it. Only visible if the brokers run with --fsync every-batch or interval=MS
    FsyncFails {
        /// The id of the broker
        broker: i32,
    },
    /// Delay every write to a broker's disk
    SlowDisk {
        /// The id of the broker
        broker: i32,
        /// Milliseconds, or with a unit: 200ms, 2s
        #[arg(value_parser = parse_millis)]
        ms: u64,
    },
    /// Change a broker's clock
    ClockSkew {
        /// The id of the broker
        broker: i32,
        /// The difference in milliseconds. Negative if the clock is slow
        #[arg(allow_negative_numbers = true)]
        ms: i64,
    },
    /// Fail, delay or drop selected client requests
    Intercept {
        /// Kafka's name of the API, such as Produce
        #[arg(value_parser = api_name)]
        api: String,
        /// error=NAME, delay=MS, lose-request, lose-response, disconnect or
        /// disconnect-after-handling
        #[arg(help = "What to do, such as error=NAME, delay=MS or lose-response", long_help)]
        #[arg(value_parser = action)]
        action: String,
        /// Only requests of the client with this client.id
        #[arg(long, value_name = "ID")]
        client_id: Option<String>,
        /// Only requests to this broker
        #[arg(long, value_name = "BROKER")]
        broker: Option<i32>,
        /// Only requests for this topic
        #[arg(short, long)]
        topic: Option<String>,
        /// Only this fraction of the requests, such as 0.25
        #[arg(long)]
        fraction: Option<f64>,
        /// Only the first N requests
        #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
        times: Option<u64>,
        /// Also intercept requests between brokers, such as the fetches of followers
        #[arg(help = "Also intercept requests between brokers", long_help)]
        #[arg(long)]
        #[serde(default)]
        include_inter_broker: bool,
    },
    /// Simulate the crash of a client: no broker handles its requests
    CutClient {
        /// Its client.id
        client_id: String,
    },
    /// Make the schema registry unreachable: its requests and new connections hang
    BlackHoleSchemaRegistry {},
    /// Delay every request to the schema registry
    DelaySchemaRegistry {
        /// Milliseconds, or with a unit: 200ms, 2s
        #[arg(value_parser = parse_millis)]
        ms: u64,
    },
    /// Remove the members of a client from their groups, as if their sessions had timed out
    ExpireClient {
        /// Its client.id
        client_id: String,
    },
    /// End one fault. A killed broker restarts, and a paused one resumes
    End {
        /// The number that was printed when the fault was injected
        fault: u64,
    },
    /// End the faults of one broker or of all brokers. Killed and paused brokers stay in that state
    Heal {
        /// The id of the broker [default: all brokers]
        broker: Option<i32>,
    },
    /// Marks the start of a test on a shared cluster. The faults that are active now outlast the
    /// test.
    #[command(skip)]
    BeginTest {},
    /// Ends the faults and scenarios that the test has started, and waits until the cluster has
    /// recovered.
    #[command(skip)]
    EndTest {},
    /// Creates a topic, and waits until its partitions have leaders.
    #[command(skip)]
    CreateTopic {
        /// Its name.
        topic: String,
        /// By default num.partitions.
        partitions: Option<i32>,
        /// By default default.replication.factor.
        replicas: Option<i16>,
        /// Settings such as min.insync.replicas.
        #[serde(default)]
        settings: BTreeMap<String, String>,
    },
    /// Deletes a topic with its records, and waits until the brokers have forgotten it.
    #[command(skip)]
    DeleteTopic {
        /// Its name.
        topic: String,
    },
    /// Returns the leader and the in-sync replicas of each partition.
    #[command(skip)]
    Leaders {
        /// The topic.
        topic: String,
    },
    /// Writes records, with acks=all and exactly once.
    #[command(skip)]
    Produce {
        /// The topic.
        topic: String,
        /// The records.
        records: Vec<ControlRecord>,
    },
    /// Returns the records of a topic.
    #[command(skip)]
    Records {
        /// The topic.
        topic: String,
        /// Also those of open and aborted transactions.
        #[serde(default)]
        uncommitted: bool,
    },
    /// Returns the ids of all groups.
    #[command(skip)]
    Groups {},
    /// Returns the members and the offsets of a group.
    #[command(skip)]
    Group {
        /// Its id.
        group: String,
    },
    /// Returns the connected clients.
    #[command(skip)]
    Clients {},
    /// Returns the metrics of the brokers, as text for Prometheus.
    #[command(skip)]
    Metrics {},
    /// Waits for committed records.
    #[command(skip)]
    WaitForRecords {
        /// The topic.
        topic: String,
        /// The smallest number of records.
        count: usize,
        /// The longest wait.
        timeout_ms: Option<u64>,
    },
    /// Waits for a group. Without a condition: until it is stable and has a member.
    #[command(skip)]
    WaitForGroup {
        /// Its id.
        group: String,
        /// Until it has this number of members.
        members: Option<usize>,
        /// Until it has committed all records. Without `members`, that also holds for a group whose
        /// members have died.
        #[serde(default)]
        caught_up: bool,
        /// The longest wait.
        timeout_ms: Option<u64>,
    },
    /// Waits until a partition has a leader.
    #[command(skip)]
    WaitForLeader {
        /// The topic.
        topic: String,
        /// The partition.
        partition: i32,
        /// Until the leader is not this broker.
        other_than: Option<i32>,
        /// Until it has this number of in-sync replicas.
        in_sync: Option<usize>,
        /// The longest wait.
        timeout_ms: Option<u64>,
    },
    /// Sends a [`WatchedCluster`](crate::WatchedCluster) after each change, and four times a
    /// second, until it is cancelled.
    #[command(skip)]
    Watch {
        /// The topic whose leaders the snapshots have.
        #[serde(default)]
        topic: String,
    },
    /// Ends a wait or a watch of the same connection.
    #[command(skip)]
    Cancel {
        /// The id of its request.
        request: Value,
    },
}

impl Command {
    /// Reads a command from the fields of a JSON object.
    pub(crate) fn from_fields(mut fields: Map<String, Value>) -> Result<Self, String> {
        let Some(Value::String(name)) = fields.remove("command") else {
            return Err(r#"the field `command` must have the name of a command, such as "status""#
                .to_owned());
        };

        let nested = Value::Object(Map::from_iter([(name, fields.into())]));
        let mut track = serde_path_to_error::Track::new();
        let deserializer = serde_path_to_error::Deserializer::new(nested, &mut track);
        let text = match Self::deserialize(deserializer) {
            Ok(command) => return Ok(command),
            Err(error) => error.to_string(),
        };

        let path = track.path();
        if path.iter().next().is_some() {
            return Err(format!("{path}: {text}"));
        }
        // Without a path, the name of the command is wrong. Only serde's text lists the valid
        // names, and it calls them variants.
        Err(text.replacen("variant", "command", 1))
    }

    /// Whether the command starts a fault, which gets a handle.
    #[must_use]
    pub fn is_fault(&self) -> bool {
        matches!(
            self,
            Self::Kill { .. }
                | Self::Stop { .. }
                | Self::Pause { .. }
                | Self::BlackHole { .. }
                | Self::Partition { .. }
                | Self::PartitionClients { .. }
                | Self::Delay { .. }
                | Self::Throttle { .. }
                | Self::DiskFull { .. }
                | Self::FsyncFails { .. }
                | Self::SlowDisk { .. }
                | Self::ClockSkew { .. }
                | Self::Intercept { .. }
                | Self::CutClient { .. }
                | Self::BlackHoleSchemaRegistry {}
                | Self::DelaySchemaRegistry { .. }
        )
    }

    /// Whether `milena cluster` has the command.
    #[must_use]
    pub fn is_for_people(&self) -> bool {
        serde_json::json!(self)["command"].as_str().is_some_and(Self::has_subcommand)
    }

    /// Whether the command only waits, so that it can be cancelled at any time.
    #[must_use]
    pub fn is_wait(&self) -> bool {
        matches!(
            self,
            Self::WaitForRecords { .. }
                | Self::WaitForGroup { .. }
                | Self::WaitForLeader { .. }
                | Self::Watch { .. }
        )
    }

    /// Returns the broker of a command that names exactly one.
    #[must_use]
    pub fn broker(&self) -> Option<i32> {
        match *self {
            Self::Kill { broker }
            | Self::Stop { broker }
            | Self::Restart { broker }
            | Self::Pause { broker }
            | Self::Resume { broker }
            | Self::BlackHole { broker }
            | Self::PartitionClients { broker }
            | Self::Delay { broker, .. }
            | Self::Throttle { broker, .. }
            | Self::DiskFull { broker }
            | Self::FsyncFails { broker }
            | Self::SlowDisk { broker, .. }
            | Self::ClockSkew { broker, .. } => Some(broker),
            Self::Intercept { broker, .. } | Self::Heal { broker } => broker,
            _ => None,
        }
    }
}

impl Serialize for Command {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let nested = Self::serialize(self, serde_json::value::Serializer)
            .map_err(serde::ser::Error::custom)?;

        // Turns `{"kill":{"broker":2}}` into `{"command":"kill","broker":2}`.
        let flat = nested.as_object().into_iter().flatten().flat_map(|(name, fields)| {
            let own = fields
                .as_object()
                .into_iter()
                .flatten()
                .map(|(key, value)| (&**key, value.clone()));
            [("command", name.as_str().into())].into_iter().chain(own)
        });
        serializer.collect_map(flat)
    }
}

impl<'de> Deserialize<'de> for Command {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::from_fields(Map::deserialize(deserializer)?).map_err(serde::de::Error::custom)
    }
}

fn action(text: &str) -> Result<String, String> {
    NamedAction::parse(text).map(|_| text.to_owned())
}

fn api_name(name: &str) -> Result<String, String> {
    parse_api(name).map(|api| api.name().to_owned())
}
