use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddr};
use std::num::NonZero;
use std::path::PathBuf;
use std::time::Duration;

use milena_protocol::host_port::bare_host;
use milena_security::SecurityProtocol;
use milena_storage::fs::{OpenFileCache, RealFileSystem, SharedFileSystem};
use milena_storage::{FsyncPolicy, LogConfig};

use super::authorizer_config::AuthorizerConfig;
use super::group_configs::GroupConfig;
use super::security_config::SecurityConfig;
use super::share_config::ShareConfig;
use super::telemetry_config::TelemetryReceiver;
use super::transaction_config::TransactionConfig;
use crate::BrokerError;
use crate::tasks::open_files;

/// The name of the listener, if a broker has only one.
pub const DEFAULT_LISTENER: &str = "PLAINTEXT";

/// The default of `replica.lag.time.max.ms`.
pub(crate) const DEFAULT_REPLICA_LAG_TIME_MAX: Duration = Duration::from_secs(30);

/// The configuration of a broker. Names and defaults are those of Kafka's `server.properties`, except where a comment says otherwise.
///
/// # Retention
/// A data directory remembers the settings that decide what it keeps: those of retention, compaction and segments, the expiry of offsets
/// and producers, and `delete.topic.enable`. A later start uses them in place of the defaults. To return to a default, name it with
/// [`set`](Self::set): a field that has its default value counts as not set.
#[derive(Debug, Clone)]
pub struct BrokerConfig {
    /// `node.id`: the broker id, unique in the cluster and not negative.
    pub node_id: i32,
    /// `broker.rack`.
    pub rack: Option<String>,
    /// `log.dirs`: the only data directory. Created if it does not exist.
    pub data_dir: PathBuf,
    /// The file system of `data_dir`: the disk, memory, or a disk with faults.
    pub file_system: SharedFileSystem,
    /// Limit for open log files. Files above it are closed, and opened again when they are used, so a broker can have more partitions than
    /// that. `None`: about a quarter of the files that the process may open (`ulimit -n`), for all its brokers together. Kafka keeps all
    /// segments open.
    pub max_open_log_files: Option<usize>,
    /// `listeners` and `advertised.listeners`: at least one.
    pub listeners: Vec<ListenerConfig>,
    /// `inter.broker.listener.name`: the listener for requests between brokers, and the only one that accepts the controller's requests.
    /// Only brokers can log in on it. `None`: brokers use the first listener, and no listener accepts the controller's requests.
    pub inter_broker_listener_name: Option<String>,
    /// `auto.create.topics.enable`.
    pub auto_create_topics: bool,
    /// `num.partitions`: number of partitions of a new topic, if the request has none.
    pub num_partitions: i32,
    /// `default.replication.factor`.
    pub default_replication_factor: i16,
    /// `offsets.topic.num.partitions`: number of partitions of `__consumer_offsets`. Its leaders are the group coordinators. Kafka's
    /// default is 50, which a few brokers in one process do not need.
    pub offsets_topic_num_partitions: i32,
    /// `offsets.topic.replication.factor`: lowered to the number of live brokers, but not below min.insync.replicas.
    pub offsets_topic_replication_factor: i16,
    /// `offsets.topic.segment.bytes`.
    pub offsets_topic_segment_bytes: i32,
    /// Limits for consumer groups.
    pub groups: GroupConfig,
    /// The settings of transactions.
    pub transactions: TransactionConfig,
    /// Whether and how ACLs are checked.
    pub authorizer: AuthorizerConfig,
    /// `delete.topic.enable`.
    pub delete_topics: bool,
    /// `max.request.partition.size.limit`: most partitions in a response of DescribeTopicPartitions.
    pub max_request_partition_size_limit: usize,
    /// The settings of Kafka that [`set`](Self::set) has accepted although they have no effect here, such as `num.io.threads`.
    pub stored: BTreeMap<String, String>,
    /// The names that [`set`](Self::set) has changed. They override what the data directory [remembers](Self#retention).
    #[doc(hidden)]
    pub explicit_settings: BTreeSet<&'static str>,
    /// `auto.leader.rebalance.enable`: whether the controller moves leaderships back to the preferred replicas.
    pub auto_leader_rebalance: bool,
    /// `leader.imbalance.check.interval.seconds`: interval of this check.
    pub leader_imbalance_check_interval: Duration,
    /// `leader.imbalance.per.broker.percentage`: allowed share of partitions that are not led by their preferred leader.
    pub leader_imbalance_per_broker_percentage: u32,
    /// Defaults of the topic settings.
    pub log: LogConfig,
    /// When to sync appended records.
    pub fsync: FsyncPolicy,
    /// `num.recovery.threads.per.data.dir`: number of logs that are opened at the same time when the broker starts. Default: the number of
    /// processors.
    pub num_recovery_threads: usize,
    /// `log.retention.check.interval.ms`.
    pub retention_check_interval: Duration,
    /// `log.flush.offset.checkpoint.interval.ms`: interval for writing the recovery points.
    pub flush_offset_checkpoint_interval: Duration,
    /// `replica.high.watermark.checkpoint.interval.ms`.
    pub high_watermark_checkpoint_interval: Duration,
    /// `producer.id.expiration.ms`: a producer that is idle for this long is removed, with its sequence numbers.
    pub producer_id_expiration: Duration,
    /// `producer.id.expiration.check.interval.ms`: interval for removing idle producers.
    pub producer_id_expiration_check_interval: Duration,
    /// `log.cleaner.backoff.ms`: interval of the search for logs to compact.
    pub log_cleaner_backoff: Duration,
    /// `replica.lag.time.max.ms`: a follower that has not caught up for this long leaves the ISR.
    pub replica_lag_time_max: Duration,
    /// `replica.selector.class`.
    pub replica_selector: ReplicaSelector,
    /// Memory limit for the records in fetch responses to clients, until they are written. Followers do not count.
    ///
    /// Near the limit, responses get smaller, down to the one batch that each response must have (KIP-74); a response waits until there is
    /// memory for it. A quarter of the memory is reserved for batches of at most a sixteenth of it. A batch that is larger than the rest
    /// gets the memory when no other batch uses it, and may exceed the limit.
    ///
    /// When responses have waited for a second, the broker closes the connection of a client that has read nothing for 250 ms, or less than
    /// 8 MiB per second.
    pub fetch_memory: usize,
    /// TLS and SASL of the listeners. Change it with [`set`](Self::set).
    pub security: SecurityConfig,
    /// Limits of the sockets.
    pub socket: SocketConfig,
    /// Takes the metrics of clients (KIP-714). Without a receiver, the broker does not announce the APIs for them.
    pub telemetry_receiver: Option<TelemetryReceiver>,
    /// `telemetry.max.bytes`.
    pub telemetry_max_bytes: usize,
}

impl BrokerConfig {
    /// A broker with id 1 and its data in `data_dir`. It listens on 127.0.0.1, on a port that the system chooses.
    #[must_use]
    pub fn new(data_dir: impl Into<PathBuf>) -> Self {
        Self {
            node_id: 1,
            rack: None,
            data_dir: data_dir.into(),
            file_system: RealFileSystem::shared(),
            max_open_log_files: None,
            listeners: vec![ListenerConfig::loopback(0)],
            inter_broker_listener_name: None,
            auto_create_topics: true,
            num_partitions: 1,
            default_replication_factor: 1,
            offsets_topic_num_partitions: 6,
            offsets_topic_replication_factor: 3,
            offsets_topic_segment_bytes: 100 * 1024 * 1024,
            groups: GroupConfig::default(),
            transactions: TransactionConfig::default(),
            authorizer: AuthorizerConfig::default(),
            delete_topics: true,
            max_request_partition_size_limit: 2_000,
            stored: BTreeMap::new(),
            explicit_settings: BTreeSet::new(),
            auto_leader_rebalance: true,
            leader_imbalance_check_interval: Duration::from_mins(5),
            leader_imbalance_per_broker_percentage: 10,
            log: LogConfig::default(),
            fsync: FsyncPolicy::default(),
            num_recovery_threads: std::thread::available_parallelism().map_or(1, NonZero::get),
            retention_check_interval: Duration::from_mins(5),
            flush_offset_checkpoint_interval: Duration::from_mins(1),
            high_watermark_checkpoint_interval: Duration::from_secs(5),
            producer_id_expiration: Duration::from_hours(24),
            producer_id_expiration_check_interval: Duration::from_mins(10),
            log_cleaner_backoff: Duration::from_secs(15),
            replica_lag_time_max: DEFAULT_REPLICA_LAG_TIME_MAX,
            replica_selector: ReplicaSelector::default(),
            fetch_memory: 64 << 20,
            security: SecurityConfig::default(),
            socket: SocketConfig::default(),
            telemetry_receiver: None,
            telemetry_max_bytes: 1 << 20,
        }
    }

    /// The file system, with a limit for open files.
    pub(crate) fn files(&self) -> SharedFileSystem {
        let cache = self.max_open_log_files.map_or_else(open_files::log_files, OpenFileCache::new);
        cache.wrap(self.file_system.clone())
    }

    /// The name of the listener for requests between brokers.
    pub(crate) fn inter_broker_listener(&self) -> &str {
        let first = || self.listeners.first().map_or(DEFAULT_LISTENER, |listener| listener.name.as_str());
        self.inter_broker_listener_name.as_deref().unwrap_or_else(first)
    }

    /// Whether the broker checks ACLs, or has a listener with TLS or a login.
    pub fn is_secured(&self) -> bool {
        self.authorizer.enabled
            || self
                .listeners
                .iter()
                .any(|listener| self.security.protocol(&listener.name) != SecurityProtocol::Plaintext)
    }

    /// Whether clients use a listener. All listeners except `inter_broker_listener_name` are for clients.
    pub(crate) fn is_for_clients(&self, listener: &str) -> bool {
        self.inter_broker_listener_name.as_deref() != Some(listener)
    }

    pub(crate) fn validate(&self) -> Result<(), BrokerError> {
        let invalid = |reason: String| Err(BrokerError::InvalidConfig(reason));
        if self.node_id < 0 {
            return invalid(format!("node.id is {}, but must not be negative", self.node_id));
        }
        if self.listeners.is_empty() {
            return invalid("listeners is empty, but a broker needs at least one".to_owned());
        }
        for (index, listener) in self.listeners.iter().enumerate() {
            if self.listeners[..index].iter().any(|other| other.name == listener.name) {
                return invalid(format!("two listeners are named {}", listener.name));
            }
            if let Some(host) = listener.advertised_host.as_deref().filter(|host| bare_host(host).is_none()) {
                let name = &listener.name;
                return invalid(format!(
                    "the advertised host of listener {name} is `{host}`: expected a name or an address, without a port"
                ));
            }
        }
        if let Some(name) = &self.inter_broker_listener_name
            && !self.listeners.iter().any(|listener| listener.name == *name)
        {
            return invalid(format!("inter.broker.listener.name is {name}, but no listener has that name"));
        }
        self.security.validate(
            &self.listeners.iter().map(|listener| listener.name.as_str()).collect::<Vec<_>>(),
            self.inter_broker_listener_name.as_deref(),
        )?;
        if self.num_partitions < 1 {
            return invalid(format!("num.partitions is {}, but must be at least 1", self.num_partitions));
        }
        if self.leader_imbalance_check_interval.is_zero() {
            return invalid("leader.imbalance.check.interval.seconds is 0, but must be more".to_owned());
        }
        let (min, max) = (self.groups.min_session_timeout, self.groups.max_session_timeout);
        if min > max {
            return invalid(format!(
                "group.min.session.timeout.ms is {} and group.max.session.timeout.ms {}, but must not be less",
                min.as_millis(),
                max.as_millis()
            ));
        }
        self.groups.consumer.validate()?;
        ShareConfig::new(&self.stored).validate(&BTreeMap::new()).map_err(BrokerError::InvalidConfig)?;
        let (partitions, factor) = (self.offsets_topic_num_partitions, self.offsets_topic_replication_factor);
        if partitions < 1 || factor < 1 {
            return invalid(format!(
                "offsets.topic.num.partitions is {partitions} and offsets.topic.replication.factor {factor}, but both must be \
                 at least 1"
            ));
        }
        Ok(())
    }
}

/// How a leader chooses the replica that a consumer reads from (KIP-392).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum ReplicaSelector {
    /// Always the leader (`LeaderSelector`).
    #[default]
    Leader,
    /// An in-sync replica in the consumer's rack, if there is one (`RackAwareReplicaSelector`).
    RackAware,
}

/// A listener with its address, and the address that clients connect to.
#[derive(Debug, Clone)]
pub struct ListenerConfig {
    /// The name, usually in capitals. Clients get only the addresses of the listener that they use.
    pub name: String,
    /// The address to listen on. With port 0, the system chooses one.
    pub bind: SocketAddr,
    /// The host for clients; an IPv6 address with or without brackets. `None`: the host of `bind`.
    pub advertised_host: Option<String>,
    /// The port for clients. `None`: the port of the listener.
    pub advertised_port: Option<u16>,
}

impl ListenerConfig {
    /// The listener [`DEFAULT_LISTENER`] on 127.0.0.1.
    #[must_use]
    pub fn loopback(port: u16) -> Self {
        Self {
            name: DEFAULT_LISTENER.to_owned(),
            bind: SocketAddr::from((Ipv4Addr::LOCALHOST, port)),
            advertised_host: None,
            advertised_port: None,
        }
    }
}

/// Limits for the connections of a broker. Each comment says whether a limit is per broker, listener or connection.
#[derive(Debug, Clone)]
pub struct SocketConfig {
    /// `socket.request.max.bytes`: a larger request closes its connection.
    pub request_max_bytes: usize,
    /// `queued.max.request.bytes`, per broker: memory limit for clients' requests, from the arrival of their first 64 KiB until they are
    /// handled. Smaller requests do not count, nor do those on the inter-broker listener. Kafka's default is no limit; this one fits a
    /// laptop.
    ///
    /// At the limit, the broker does not read a request until there is memory for all of it. A quarter of the memory is reserved for
    /// requests of at most a sixteenth of it. A request that is larger than the rest gets the memory when no other request uses it.
    ///
    /// When requests have waited for a second, the broker closes the connection of a client that has sent nothing for 250 ms, or less than
    /// 8 MiB per second.
    pub queued_max_request_bytes: usize,
    /// `max.connections`, per listener. At the limit, a new connection replaces the one that has been idle longest. If none has been idle
    /// for a second, the new one waits, as it always does in Kafka. Kafka's default is no limit.
    ///
    /// All listeners together use at most three quarters of the files that the process may open (`ulimit -n`), because the logs need some.
    pub max_connections: usize,
    /// `max.connections.per.ip`, per listener: further connections from one address are closed at once. Default: no limit.
    pub max_connections_per_ip: usize,
    /// `max.connection.creation.rate`, per broker: new connections of clients in each second. Further ones wait. Default: no limit.
    pub max_connection_creation_rate: u32,
    /// `quota.window.num`: an idle client can use the rate of this many windows, less one, without a pause.
    pub quota_window_num: u32,
    /// `quota.window.size.seconds`.
    pub quota_window_size: Duration,
    /// `connections.max.idle.ms`: a connection without requests and pending responses is closed after this time.
    pub connections_max_idle: Duration,
    /// Time limit for the TLS handshake and the login of a new connection. Kafka has none.
    ///
    /// At most 128 connections of a listener are in this state, with at most 48 MiB together. While more are waiting, the limit is 1 s.
    pub login_timeout: Duration,
    /// `connection.failed.authentication.delay.ms`: a failed login is answered after this time.
    pub failed_authentication_delay: Duration,
    /// A connection is closed if the client reads nothing of a response for this long.
    pub write_timeout: Duration,
    /// Number of requests of one connection that are read before the first one is answered.
    pub max_pipelined_requests: usize,
    /// Memory limit for the requests and responses of one connection. A single larger one is allowed.
    pub max_pipelined_bytes: usize,
}

impl Default for SocketConfig {
    fn default() -> Self {
        Self {
            request_max_bytes: 100 * 1024 * 1024,
            queued_max_request_bytes: 256 * 1024 * 1024,
            max_connections: 20_000,
            max_connections_per_ip: i32::MAX as usize,
            max_connection_creation_rate: i32::MAX as u32,
            quota_window_num: 11,
            quota_window_size: Duration::from_secs(1),
            connections_max_idle: Duration::from_mins(10),
            login_timeout: Duration::from_secs(10),
            failed_authentication_delay: Duration::from_millis(100),
            write_timeout: Duration::from_secs(30),
            max_pipelined_requests: 64,
            max_pipelined_bytes: 4 * 1024 * 1024,
        }
    }
}
