//! The settings of the server. Those with secrets have no `Debug`.

use std::net::SocketAddr;
use std::path::PathBuf;

use milena::doctor::Doctor;
use milena::properties::{ClientKind, clients_of};
use milena::{Admin, Consumer, Producer};
use milena_schemas::SchemaRegistry;

/// The settings of all clients, unless the user has chosen others. Each client gets only the
/// settings that apply to it.
const DEFAULTS: [(&str, &str); 4] = [
    ("client.id", "milena-ui"),
    ("default.api.timeout.ms", "15000"),
    ("max.block.ms", "15000"),
    ("max.in.flight.requests.per.connection", "1"),
];

/// Where the page is served, and who may use it.
#[derive(Clone, Default)]
pub struct AccessConfig {
    /// The address. By default 127.0.0.1:8092, or the next free port.
    pub listen: Option<SocketAddr>,
    /// The path before all others, such as `/kafka`.
    pub base_path: String,
    /// Further names that the Host and Origin headers may have.
    pub public_hosts: Vec<String>,
    /// Whether requests need a token on loopback. On other addresses they always do.
    pub needs_token: bool,
    /// A token that all requests need, in place of a random one.
    pub token: Option<String>,
    /// Whether requests may change the cluster.
    pub allows_writes: bool,
}

/// The cluster that the page shows.
#[derive(Clone, Default)]
pub struct ClusterConfig {
    /// A few words for the page.
    pub description: String,
    /// The options with which a `milena` command uses this cluster.
    pub command_options: Vec<String>,
    /// How to reach the control port, if the cluster is embedded.
    pub control: Option<ControlAccess>,
    /// The settings of the admin client, with bootstrap.servers.
    pub admin_settings: Vec<(String, String)>,
    /// The settings of the consumers, with bootstrap.servers.
    pub consumer_settings: Vec<(String, String)>,
    /// The settings of a group member, such as group.id. The page joins no group, but its doctor
    /// checks them.
    pub group_settings: Vec<(String, String)>,
    /// The settings of the producers, with bootstrap.servers.
    pub producer_settings: Vec<(String, String)>,
    /// The registry with the schemas of the records, if there is one.
    pub schema_registry: Option<SchemaRegistry>,
}

/// How to reach the control port of an embedded cluster.
#[derive(Clone, Debug)]
pub struct ControlAccess {
    /// The directory that names the port. The port changes when the cluster restarts.
    pub dir: PathBuf,
    /// The options with which `milena cluster` uses this port.
    pub command_options: Vec<String>,
}

impl ClusterConfig {
    pub(crate) fn admin(&self) -> milena::Result<Admin> {
        Admin::from_properties(with_defaults(ClientKind::Admin, &self.admin_settings))
            .all_topics()
            .build()
    }

    pub(crate) fn doctor(&self) -> Doctor {
        let mut settings = with_defaults(ClientKind::Admin, &self.admin_settings);
        let others = self.producer_settings.iter().chain(&self.group_settings);
        settings.extend(others.map(|(key, value)| (key.as_str(), value.as_str())));
        Doctor::from_properties(settings)
    }

    /// Starts a consumer with small fetches, whatever the user's file says. The memory limit
    /// depends on them (behaviour ui_06).
    pub(crate) fn consumer(&self, fetch_max_wait_ms: u32) -> milena::Result<Consumer> {
        let is_committed_only = false;
        self.isolated_consumer(fetch_max_wait_ms, is_committed_only)
    }

    /// Like [`consumer`](Self::consumer). `is_committed_only` overrides the user's isolation.level.
    pub(crate) fn isolated_consumer(
        &self,
        fetch_max_wait_ms: u32,
        is_committed_only: bool,
    ) -> milena::Result<Consumer> {
        let mut settings = with_defaults(ClientKind::Consumer, &self.consumer_settings);
        if is_committed_only {
            settings.push(("isolation.level", "read_committed"));
        }

        Consumer::from_properties(settings)
            .set("fetch.min.bytes", "1")
            .set("fetch.max.bytes", "1048576")
            .set("max.partition.fetch.bytes", "262144")
            .set("max.poll.records", "500")
            .set("fetch.max.wait.ms", &fetch_max_wait_ms.to_string())
            .set("auto.offset.reset", "earliest")
            .build()
    }

    /// Starts a producer that gives up while the user still waits, so that no record is written
    /// long after its error. It creates no topic, or a stale page could bring a deleted one back.
    pub(crate) fn producer(&self) -> milena::Result<Producer> {
        Producer::from_properties(with_defaults(ClientKind::Producer, &self.producer_settings))
            .set("allow.auto.create.topics", "false")
            .set("linger.ms", "0")
            .set("retries", "4")
            .set("request.timeout.ms", "15000")
            .set("delivery.timeout.ms", "30000")
            .build()
    }
}

fn with_defaults(kind: ClientKind, given: &[(String, String)]) -> Vec<(&str, &str)> {
    let mut all = DEFAULTS.to_vec();
    all.retain(|(key, _)| clients_of(key).is_ok_and(|kinds| kinds.contains(&kind)));
    all.extend(given.iter().map(|(key, value)| (key.as_str(), value.as_str())));
    all
}
