use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use milena_broker::config::FsyncPolicy;
use milena_protocol::host_port::bare_host;

use super::TopicSpec;
use super::help::MORE_IN_LONG_HELP;
use super::property::{SettingParser, setting};
use crate::settings::Property;

const EXAMPLES: &str = "\
Examples:
  milena broker                                    on ./.milena, at 127.0.0.1:9092
  milena broker --data /tmp/kafka --port 0         at a port that the system chooses
  milena broker --memory --topic orders:6          without a directory, and with a topic
  milena broker --host 0.0.0.0 --advertise build7  for clients on other machines, which connect to the host build7
  milena broker -X num.partitions=6 -X log.retention.ms=3600000
  milena broker config/server.properties           with Kafka's file
  milena broker --from-env                         with the variables of Kafka's container image
  milena broker --metrics 9404                     with a page for Prometheus
  milena broker --schema-registry 8081             with a schema registry at http://127.0.0.1:8081
  milena broker --secured                          with TLS, logins and ACLs; clients use .milena/client.properties
  milena broker --brokers 3                        a cluster, at ports 9092 to 9094; see `milena cluster --help`";

/// Run a broker, or a cluster of several
///
/// When the broker is ready, it prints its address to standard output (several addresses separated
/// by commas). Its log goes to standard error. Ctrl-C, SIGTERM and SIGHUP (unless it was started
/// with nohup) shut it down cleanly. While it runs, every `milena` command on the same data
/// directory uses it.
///
/// The data directory remembers its retention settings, such as log.retention.ms,
/// log.cleanup.policy and offsets.retention.minutes. They apply to every later start, even when
/// another command starts the broker. To change one, pass its new value with -X.
#[derive(Debug, Args)]
#[command(after_help = MORE_IN_LONG_HELP, after_long_help = EXAMPLES)]
pub(crate) struct BrokerArgs {
    /// A server.properties file in Kafka's format.
    ///
    /// Command-line options override it. Settings that have no effect here are only listed, but an
    /// unsupported security setting prevents the broker from starting
    #[arg(value_name = "FILE")]
    pub(crate) file: Option<PathBuf>,
    /// Read settings from the environment variables of Kafka's container images, such as
    /// CLUSTER_ID, KAFKA_NUM_PARTITIONS or Bitnami's KAFKA_CFG_NUM_PARTITIONS, and the logins from
    /// a JAAS file in KAFKA_OPTS. They override FILE
    #[arg(help = "Read the variables of Kafka's container images", long_help)]
    #[arg(long)]
    pub(crate) from_env: bool,
    /// Adapt the listeners to a container. The start script of the image passes this
    #[arg(long, hide = true, requires = "from_env")]
    pub(crate) in_container: bool,
    /// The number of brokers.
    ///
    /// Each has its own directory and port, and the ids start at 1 [default: the number of brokers
    /// in the data directory]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(i32).range(1..))]
    pub(crate) brokers: Option<i32>,
    /// Keep all data in memory instead of a data directory.
    ///
    /// Other commands then need -b to find the broker
    #[arg(long)]
    pub(crate) memory: bool,
    /// Let a test in any language control the cluster: read requests as JSON lines from standard
    /// input, respond on standard output, and exit when the input is closed. The system chooses the
    /// ports, unless --port or `listeners` sets them. See "The control protocol" in the book
    #[arg(hide_short_help = true, long_help)]
    #[arg(long)]
    pub(crate) stdio: bool,
    /// Create this topic, unless it exists, before the address is printed. May be repeated
    /// [defaults: num.partitions and default.replication.factor]
    #[arg(help = "Create this topic, unless it exists", long_help)]
    #[arg(long = "topic", value_name = "NAME[:PARTITIONS[:REPLICAS]]")]
    pub(crate) topics: Vec<TopicSpec>,
    /// Require TLS and a login (SCRAM or PLAIN), and check ACLs. Creates a throw-away CA, the super
    /// user `admin`, and the user `client`, who can create, write and read topics. Writes ca.pem,
    /// admin.properties and client.properties into the data directory, for `milena -F` and Java's
    /// tools. The directory stays secured. Commands that use it log in with admin.properties,
    /// unless you pass -F or -b
    #[arg(help = "Require TLS and a login, and check ACLs", long_help)]
    #[arg(long)]
    pub(crate) secured: bool,
    /// The port to listen on. With several brokers or `listeners`, this is the first port. 0 lets
    /// the system choose all ports [default: 9092]
    #[arg(help = "The port of the first broker [default: 9092]", long_help)]
    #[arg(short, long, value_name = "PORT")]
    pub(crate) port: Option<u16>,
    /// The address to listen on, such as 0.0.0.0 or ::1. If `listeners` is set, it applies to all
    /// of them [default: 127.0.0.1]
    #[arg(help = "The address to listen on [default: 127.0.0.1]", long_help)]
    #[arg(long, value_name = "HOST", value_parser = host)]
    pub(crate) host: Option<String>,
    /// The host name that clients connect to [default: the value of --host, or localhost if the
    /// broker listens on all addresses]
    #[arg(help = "The host name that clients connect to", long_help)]
    #[arg(long, value_name = "HOST", value_parser = host)]
    pub(crate) advertise: Option<String>,
    /// Serve the metrics for Prometheus at /metrics on this port, without TLS. The page also has
    /// the metrics that clients push (KIP-714). The address is 127.0.0.1 by default, and 0 lets the
    /// system choose the port. If MILENA_METRICS_TOKEN is set, scrapes need that bearer token
    #[arg(help = "Serve the metrics for Prometheus on this port", long_help)]
    #[arg(long, value_name = "[IP:]PORT", value_parser = address)]
    pub(crate) metrics: Option<SocketAddr>,
    /// Run a schema registry for tests on this port, without TLS or authentication. 0 lets the
    /// system choose the port. Its URL is printed on a second line. It keeps its schemas in the
    /// topic _schemas
    #[arg(help = "Run a schema registry for tests on this port", long_help)]
    #[arg(long, value_name = "PORT")]
    pub(crate) schema_registry: Option<u16>,
    /// When to write records to the disk (fsync): `every-batch` before each acknowledgement,
    /// `interval=MS` after at most that time, `os` when the operating system does it. Acknowledged
    /// records always survive a killed process. Only `every-batch` also protects them from a power
    /// failure
    #[arg(help = "os, every-batch or interval=MS", long_help)]
    #[arg(long, value_name = "POLICY", default_value = "os", value_parser = fsync)]
    pub(crate) fsync: FsyncPolicy,
    /// A broker setting with its Kafka name.
    ///
    /// May be repeated. A value can refer to a secret: ${env:NAME} or ${file:PATH}. With several
    /// brokers, each one uses the next ports of `listeners` and `advertised.listeners`
    #[arg(
        short = 'X',
        long = "property",
        value_name = "KEY=VALUE",
        value_parser = SettingParser(setting)
    )]
    pub(crate) properties: Vec<Property>,
}

impl BrokerArgs {
    /// The advertised host, if it differs from the listen address.
    pub(crate) fn advertised_host(&self, bind: SocketAddr) -> Option<String> {
        if self.advertise.is_some() {
            return self.advertise.clone();
        }
        if bind.ip().is_unspecified() {
            return Some("localhost".to_owned());
        }

        // A name is advertised as the user has written it, not as the address that it resolves to.
        self.host.clone().filter(|host| host.parse::<std::net::IpAddr>().is_err())
    }
}

/// Accepts IPv6 addresses with and without brackets.
fn host(text: &str) -> Result<String, String> {
    let expected = || {
        "expected a name or an address without a port, such as build7, 10.0.0.7 or ::1".to_owned()
    };
    bare_host(text).map(ToOwned::to_owned).ok_or_else(expected)
}

fn address(text: &str) -> Result<SocketAddr, &'static str> {
    if let Ok(port) = text.parse() {
        return Ok(SocketAddr::from(([127, 0, 0, 1], port)));
    }
    text.parse().map_err(|_| "expected a port, or an address such as 0.0.0.0:9404")
}

fn fsync(text: &str) -> Result<FsyncPolicy, String> {
    let interval =
        |millis: &str| millis.parse().ok().filter(|millis| *millis > 0).map(Duration::from_millis);

    let policy = match text {
        "every-batch" => Some(FsyncPolicy::EveryBatch),
        "os" => Some(FsyncPolicy::Os),
        "interval" => Some(FsyncPolicy::Interval(Duration::from_secs(1))),
        _ => text.strip_prefix("interval=").and_then(interval).map(FsyncPolicy::Interval),
    };
    policy.ok_or_else(|| "expected every-batch, interval=MILLISECONDS or os".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ipv6_hosts_may_have_brackets() {
        for text in ["::1", "[::1]"] {
            assert_eq!(host(text).as_deref(), Ok("::1"));
        }
        assert!(host("build7:9092").is_err(), "the port has an option of its own");
    }

    #[test]
    fn fsync_policies() {
        assert_eq!(fsync("every-batch"), Ok(FsyncPolicy::EveryBatch));
        assert_eq!(fsync("os"), Ok(FsyncPolicy::Os));
        assert_eq!(fsync("interval"), Ok(FsyncPolicy::Interval(Duration::from_secs(1))));
        assert_eq!(fsync("interval=20"), Ok(FsyncPolicy::Interval(Duration::from_millis(20))));
        for bad in ["", "never", "os=1", "interval=0", "interval=x"] {
            assert!(fsync(bad).is_err(), "{bad}");
        }
    }
}
