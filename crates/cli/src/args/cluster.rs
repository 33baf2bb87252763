use clap::{Args, Subcommand};
use milena_protocol::{ApiKey, ErrorCode};
use serde::{Deserialize, Serialize};

const EXAMPLES: &str = "\
Examples:
  milena broker --brokers 3 &                      a cluster on ./.milena
  milena cluster status                            the state of all brokers: leaders, controller, faults
  milena cluster kill 2                            like kill -9; `restart 2` starts it again on the same port
  milena cluster black-hole 1                      packets to and from its host are lost; `heal 1` ends it
  milena cluster intercept Produce error=NOT_ENOUGH_REPLICAS --broker 3 --times 1

Faults stay active until you heal them, even if the broker is killed and restarted. Faults of the same kind add up.
Programs can send the same commands to the Unix socket whose path is in DIR/milena.control: one JSON object per line, such as
{\"command\":\"kill\",\"broker\":2}. The answer is one line: {\"ok\":true} or {\"ok\":false,\"error\":\"...\"}, possibly with a \"note\".
\"for_ms\" is --for. {\"command\":\"watch\",\"topic\":\"orders\"} streams brokers, faults, clients and the leaders of that topic.";

/// Kill, pause, disconnect and heal the brokers of a running `milena broker --brokers N`
///
/// The command controls the cluster on the data directory (--data).
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct ClusterArgs {
    #[command(subcommand)]
    pub(crate) command: ClusterCommand,
    /// The maximum time for the command in milliseconds, or with a unit: 200ms, 2s
    #[arg(long, global = true, value_name = "TIME", default_value = "30s", value_parser = millis)]
    pub(crate) timeout: u64,
    /// End the fault after this time: milliseconds, or with a unit. A killed broker restarts, and a paused one resumes
    #[arg(long = "for", global = true, value_name = "TIME", value_parser = millis)]
    pub(crate) duration: Option<u64>,
}

/// A command for a cluster, from the command line or the control socket.
#[derive(Debug, Clone, PartialEq, Eq, Subcommand, Serialize, Deserialize)]
#[serde(tag = "command", rename_all = "kebab-case", deny_unknown_fields)]
pub(crate) enum ClusterCommand {
    /// Show the brokers: their state, the controller, the number of partitions that each leads, and active faults
    Status {
        /// Print one JSON object per line
        #[arg(long)]
        #[serde(skip)]
        json: bool,
    },
    /// Kill a broker like a process with kill -9. Its port then refuses connections
    Kill { broker: i32 },
    /// Shut a broker down cleanly. Other brokers become leaders first
    Stop { broker: i32 },
    /// Start a killed or stopped broker again, with the same data and port
    Restart { broker: i32 },
    /// Pause a broker like a process with SIGSTOP
    Pause { broker: i32 },
    /// Resume a paused broker
    Resume { broker: i32 },
    /// Simulate a dead host: all packets to and from the broker are lost, and connection attempts hang
    BlackHole { broker: i32 },
    /// Block the network between two brokers
    Partition {
        #[arg(value_name = "BROKER")]
        a: i32,
        #[arg(value_name = "BROKER")]
        b: i32,
        /// Block only the direction from the first broker to the second
        #[arg(long)]
        #[serde(default)]
        one_way: bool,
    },
    /// End the partition between two brokers
    Join {
        #[arg(value_name = "BROKER")]
        a: i32,
        #[arg(value_name = "BROKER")]
        b: i32,
    },
    /// Block the network between clients and a broker. Other brokers can still reach it
    PartitionClients { broker: i32 },
    /// Delay everything that a broker receives
    Delay {
        broker: i32,
        /// Milliseconds, or with a unit: 200ms, 2s
        #[arg(value_parser = millis)]
        ms: u64,
    },
    /// Limit the bandwidth of all connections of a broker together, in each direction
    Throttle {
        broker: i32,
        #[arg(value_parser = clap::value_parser!(u64).range(1..))]
        bytes_per_second: u64,
    },
    /// Simulate a full disk: from its next write on, the broker serves no partition until you heal it, and other brokers become leaders
    DiskFull { broker: i32 },
    /// Simulate a disk whose fsync fails: from the next fsync on, the broker serves no partition until you heal it. Only visible if the
    /// brokers run with --fsync every-batch or interval=MS
    FsyncFails { broker: i32 },
    /// Delay every write to a broker's disk
    SlowDisk {
        broker: i32,
        /// Milliseconds, or with a unit: 200ms, 2s
        #[arg(value_parser = millis)]
        ms: u64,
    },
    /// Change a broker's clock
    ClockSkew {
        broker: i32,
        /// The difference in milliseconds. Negative if the clock is slow
        #[arg(allow_negative_numbers = true)]
        ms: i64,
    },
    /// Change the result of certain requests
    Intercept {
        /// Kafka's name of the API, such as Produce
        #[arg(value_parser = api_name)]
        api: String,
        /// error=NAME, delay=MS, lose-request, lose-answer or disconnect
        #[arg(value_parser = action)]
        action: String,
        /// Only requests of the client with this client.id
        #[arg(long, value_name = "ID")]
        client_id: Option<String>,
        /// Only requests to this broker
        #[arg(long, value_name = "BROKER")]
        broker: Option<i32>,
        /// Only the first N requests
        #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
        times: Option<u64>,
    },
    /// End the faults of one broker or of all brokers. Killed and paused brokers stay in that state
    Heal { broker: Option<i32> },
}

impl ClusterCommand {
    /// Whether the command starts a fault.
    pub(crate) fn is_fault(&self) -> bool {
        !matches!(
            self,
            Self::Status { .. }
                | Self::Restart { .. }
                | Self::Resume { .. }
                | Self::Join { .. }
                | Self::Heal { .. }
        )
    }
}

fn millis(text: &str) -> Result<u64, String> {
    let (number, factor) = match text.strip_suffix("ms") {
        Some(number) => (number, 1),
        None => text.strip_suffix('s').map_or((text, 1), |number| (number, 1000)),
    };
    let millis = number.parse().ok().and_then(|number: u64| number.checked_mul(factor));
    millis.ok_or_else(|| "expected milliseconds, or a number with a unit, such as 200ms or 2s".to_owned())
}

/// What to do with intercepted requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ActionArg {
    Error(ErrorCode),
    Delay(u64),
    LoseRequest,
    LoseResponse,
    Disconnect,
}

impl ActionArg {
    /// # Errors
    /// The text is not a valid action. The error lists the valid ones.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let expected = || "expected error=NAME, delay=MS, lose-request, lose-answer or disconnect".to_owned();
        match text.split_once('=') {
            Some(("error", name)) => {
                let found = ErrorCode::ALL.iter().find(|code| code.name().eq_ignore_ascii_case(name));
                found.map(|code| Self::Error(*code)).ok_or_else(|| {
                    format!("Kafka has no error {name}; its errors have names such as NOT_ENOUGH_REPLICAS")
                })
            }
            Some(("delay", by)) => millis(by).map(Self::Delay),
            None if text == "lose-request" => Ok(Self::LoseRequest),
            None if text == "lose-answer" => Ok(Self::LoseResponse),
            None if text == "disconnect" => Ok(Self::Disconnect),
            _ => Err(expected()),
        }
    }
}

fn action(text: &str) -> Result<String, String> {
    ActionArg::parse(text).map(|_| text.to_owned())
}

/// # Errors
/// Kafka has no API with this name.
pub(crate) fn api(name: &str) -> Result<ApiKey, String> {
    let found = ApiKey::ALL.iter().find(|api| api.name().eq_ignore_ascii_case(name));
    found.copied().ok_or_else(|| format!("Kafka has no API {name}; its APIs have names such as Produce"))
}

fn api_name(name: &str) -> Result<String, String> {
    api(name).map(|api| api.name().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_and_actions() {
        assert_eq!(millis("200"), Ok(200));
        assert_eq!(millis("200ms"), Ok(200));
        assert_eq!(millis("2s"), Ok(2000));
        assert!(millis("2h").is_err() && millis("").is_err() && millis("-1").is_err());
        assert_eq!(
            ActionArg::parse("error=not_enough_replicas"),
            Ok(ActionArg::Error(ErrorCode::NOT_ENOUGH_REPLICAS))
        );
        assert_eq!(ActionArg::parse("delay=1s"), Ok(ActionArg::Delay(1000)));
        for bad in ["error=NO", "error", "delay", "disconnect=1", ""] {
            assert!(ActionArg::parse(bad).is_err(), "{bad}");
        }
        assert_eq!(api_name("produce"), Ok("Produce".to_owned()));
        assert!(api_name("Product").is_err());
    }

    #[test]
    fn socket_commands_have_the_names_of_the_command_line() {
        let command: ClusterCommand = serde_json::from_str(r#"{"command":"black-hole","broker":2}"#).unwrap();
        assert_eq!(command, ClusterCommand::BlackHole { broker: 2 });
        let command: ClusterCommand = serde_json::from_str(r#"{"command":"partition","a":1,"b":2}"#).unwrap();
        assert_eq!(command, ClusterCommand::Partition { a: 1, b: 2, one_way: false });
        let command: ClusterCommand = serde_json::from_str(r#"{"command":"heal"}"#).unwrap();
        assert_eq!(command, ClusterCommand::Heal { broker: None });
        assert!(serde_json::from_str::<ClusterCommand>(r#"{"command":"kill"}"#).is_err());
    }
}
