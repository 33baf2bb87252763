//! The arguments of `milena ui`.

use std::net::SocketAddr;

use clap::Args;

use super::Properties;
use super::schemas::RegistryUrl;

const EXAMPLES: &str = "\
Examples:
  milena ui --brokers 3 --open             three brokers in memory, with buttons that break them
  milena ui                                the embedded broker or cluster of ./.milena
  milena ui -b kafka1:9092                 an existing cluster, read-only
  milena ui -F client.properties --allow-writes
  milena ui -b kafka1:9092 --listen 0.0.0.0:8092 --public-host tools.example.com --base-path /kafka";

/// Serve a web page that shows a cluster: brokers, topics, records and groups
///
/// The command prints the address of the page, and runs until Ctrl-C. For an embedded cluster, the
/// page also has buttons that kill, pause and cut off brokers.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct UiArgs {
    /// Start a cluster of N brokers in memory.
    ///
    /// Its data is lost when the command exits
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=100))]
    pub(crate) brokers: Option<u16>,
    /// With --brokers: the port of the first broker.
    ///
    /// 0 lets the system choose [default: 9092, or 0 if a port is taken]
    #[arg(short, long, value_name = "PORT")]
    pub(crate) port: Option<u16>,
    /// The address of the page. On any address other than loopback, all requests need a token
    /// [default: 127.0.0.1:8092, or the next free port]
    #[arg(help = "The address of the page [default: 127.0.0.1:8092]", long_help)]
    #[arg(long, value_name = "IP:PORT")]
    pub(crate) listen: Option<SocketAddr>,
    /// Open the page in the browser
    #[arg(long)]
    pub(crate) open: bool,
    /// With -b: let the page produce, change topics and move offsets
    #[arg(long)]
    pub(crate) allow_writes: bool,
    /// Require a token on loopback too, for a machine with other users. This is the default for a
    /// cluster with TLS or a login. The token is random, or the value of MILENA_UI_TOKEN
    #[arg(help = "Require a token on loopback too", long_help)]
    #[arg(long)]
    pub(crate) token: bool,
    /// With -b or -F: do not require a token on loopback, although the cluster has TLS or a login.
    /// Use this behind a proxy that authenticates users
    #[arg(help = "Require no token on loopback, even for a secured cluster", long_help)]
    #[arg(long, conflicts_with = "token")]
    pub(crate) no_token: bool,
    /// A name by which browsers reach the page, such as that of a proxy. May be repeated
    #[arg(help = "A name by which browsers reach the page", long_help)]
    #[arg(long, value_name = "HOST[:PORT]")]
    pub(crate) public_host: Vec<String>,
    /// The path of the page in the browser, such as /kafka.
    ///
    /// A proxy may pass it on or strip it
    #[arg(long, value_name = "PATH")]
    pub(crate) base_path: Option<String>,
    #[command(flatten)]
    pub(crate) properties: Properties,
    #[command(flatten)]
    pub(crate) registry: RegistryUrl,
}
