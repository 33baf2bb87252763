//! [`ClientConfig`]: settings that every client has.

use std::time::Duration;

use super::ConfigError;
use super::setting::settings;
use super::value::{
    INT_MAX, between, boolean, bootstrap, millis, millis_or_never, recovery_strategy, security_protocol, text,
};

settings! {
    /// Settings that every client has: metadata, connections, timeouts.
    ClientConfig

    /// The first brokers to connect to, as `host:port`.
    "bootstrap.servers" bootstrap: Vec<(String, u16)> = Vec::new(), bootstrap;
    /// The name of the client in the logs, metrics and quotas of brokers.
    "client.id" client_id: String = "milena".to_owned(), text;
    /// Whether connections have TLS and a login: `PLAINTEXT`, `SSL`, `SASL_PLAINTEXT` or `SASL_SSL`.
    "security.protocol" security_protocol: &'static str = "PLAINTEXT", security_protocol;
    /// The mechanism of the login: `PLAIN`, `SCRAM-SHA-256`, `SCRAM-SHA-512`, `OAUTHBEARER`, `AWS_MSK_IAM` or `GSSAPI`.
    "sasl.mechanism" sasl_mechanism: String = "GSSAPI".to_owned(), text;
    /// If a request has no answer after this time, the client closes the connection.
    "request.timeout.ms" request_timeout: Duration = Duration::from_secs(30), millis;
    /// The first pause before a request is retried.
    "retry.backoff.ms" retry_backoff: Duration = Duration::from_millis(100), millis;
    /// The maximum pause before a retry. The pause grows with each failure.
    "retry.backoff.max.ms" retry_backoff_max: Duration = Duration::from_secs(1), millis;
    /// The first pause before the client connects to a broker again.
    "reconnect.backoff.ms" reconnect_backoff: Duration = Duration::from_millis(50), millis;
    /// The maximum pause before a new connection. The pause grows with each failure.
    "reconnect.backoff.max.ms" reconnect_backoff_max: Duration = Duration::from_secs(1), millis;
    /// The timeout for opening a connection.
    "socket.connection.setup.timeout.ms" connection_setup_timeout: Duration = Duration::from_secs(10), millis;
    /// The maximum timeout for opening a connection. The timeout grows with each failure.
    "socket.connection.setup.timeout.max.ms" connection_setup_timeout_max: Duration = Duration::from_secs(30), millis;
    /// The client closes a connection without requests after this time. -1 keeps it open.
    "connections.max.idle.ms" connections_max_idle: Duration = Duration::from_secs(540), millis_or_never;
    /// The size of a socket's send buffer. With -1 the system adapts it to the connection.
    "send.buffer.bytes" send_buffer: Option<u32> = None, socket_buffer;
    /// The size of a socket's receive buffer. With -1 the system adapts it to the connection.
    "receive.buffer.bytes" receive_buffer: Option<u32> = None, socket_buffer;
    /// The metadata is refreshed at least this often.
    "metadata.max.age.ms" metadata_max_age: Duration = Duration::from_secs(300), millis;
    /// The metadata drops topics that were not used for this time.
    "metadata.max.idle.ms" metadata_max_idle: Duration = Duration::from_secs(300), millis;
    /// Whether the client starts again with bootstrap.servers if no known broker answers: `rebootstrap` or `none`.
    "metadata.recovery.strategy" rebootstrap: bool = true, recovery_strategy;
    /// If the metadata could not be refreshed for this time, the client starts again with bootstrap.servers.
    "metadata.recovery.rebootstrap.trigger.ms" rebootstrap_trigger: Duration = Duration::from_secs(300), millis;
    /// Whether to refuse connections to another cluster or broker than the metadata names. As in Kafka, this needs
    /// metadata.recovery.strategy=rebootstrap. Otherwise a client could never use a new cluster at the old addresses.
    "metadata.cluster.check.enable" metadata_cluster_check: bool = true, boolean;
    /// Whether a metadata request may create a missing topic. The default is `true` for a producer and `false` for a consumer.
    "allow.auto.create.topics" allow_auto_create_topics: Option<bool> = None, some_boolean;
    /// The maximum number of unanswered requests on one connection.
    "max.in.flight.requests.per.connection" max_in_flight: usize = 5, between::<1, INT_MAX, _>;
    /// Whether the client pushes its metrics to brokers that ask for them (KIP-714). By default, all but the admin client do.
    "enable.metrics.push" metrics_push: Option<bool> = None, some_boolean;
    /// The number of samples that rates, averages and maximums cover.
    "metrics.num.samples" metrics_samples: u32 = 2, between::<1, INT_MAX, _>;
    /// The length of a sample.
    "metrics.sample.window.ms" metrics_sample_window: Duration = Duration::from_secs(30), millis;
    /// With `DEBUG` or `TRACE`, a consumer also has metrics of idle partitions. With `INFO` it does not.
    "metrics.recording.level" has_debug_metrics: bool = false, recording_level;
    /// The minimum time without an answer before the client suspects that a broker is dead. 0 disables this.
    "milena.suspicion.floor.ms" suspicion_floor: Duration = Duration::from_millis(500), millis;
    /// The client closes the connection if a response is larger. For a consumer, fetch.max.bytes is added. The limit for the
    /// elements in its arrays is a 32nd of this, and at least a million.
    "milena.response.max.bytes" max_response_size: usize = 100 << 20, between::<1, INT_MAX, _>;
    /// Which addresses of a host the client uses: `any`, `v4` or `v6`.
    "milena.address.family" address_family: &'static str = "any", address_family;
}

fn some_boolean(key: &str, value: &str) -> Result<Option<bool>, ConfigError> {
    boolean(key, value).map(Some)
}

/// librdkafka uses 0 for the size that the system chooses.
fn socket_buffer(key: &str, value: &str) -> Result<Option<u32>, ConfigError> {
    if matches!(value, "-1" | "0") { Ok(None) } else { between::<1, INT_MAX, _>(key, value).map(Some) }
}

impl ClientConfig {
    /// Checks settings that depend on each other.
    ///
    /// # Errors
    /// [`ConfigError::Conflict`] if `bootstrap.servers` is empty.
    pub fn validate(&self) -> Result<(), ConfigError> {
        if self.bootstrap.is_empty() {
            let text = "`bootstrap.servers` is empty: name at least one broker as host:port";
            return Err(ConfigError::Conflict(text.to_owned()));
        }
        Ok(())
    }

    /// Whether to check that a connection leads to the broker in the metadata (KIP-1242).
    pub(crate) fn checks_identity(&self) -> bool {
        self.metadata_cluster_check && self.rebootstrap
    }
}

fn recording_level(key: &str, value: &str) -> Result<bool, ConfigError> {
    match value.to_ascii_uppercase().as_str() {
        "INFO" => Ok(false),
        "DEBUG" | "TRACE" => Ok(true),
        _ => Err(super::value::invalid(key, value, "`INFO`, `DEBUG` or `TRACE`")),
    }
}

fn address_family(key: &str, value: &str) -> Result<&'static str, ConfigError> {
    ["any", "v4", "v6"]
        .into_iter()
        .find(|family| *family == value)
        .ok_or_else(|| super::value::invalid(key, value, "`any`, `v4` or `v6`"))
}
