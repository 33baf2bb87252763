//! [`ClusterError`]: why an operation on an embedded cluster failed.

use std::time::Duration;

use milena_protocol::ErrorCode;

use crate::BrokerError;

/// Why an operation on an [`EmbeddedCluster`](super::EmbeddedCluster) failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ClusterError {
    /// The cluster has no broker with this id.
    #[error("unknown broker {id}: the cluster has {known:?}")]
    UnknownBroker {
        /// The id in the call.
        id: i32,
        /// The existing ids.
        known: Vec<i32>,
    },
    /// The broker is not running. [`restart`](super::EmbeddedCluster::restart) it first.
    #[error("broker {0} is not running: restart it first")]
    NotRunning(i32),
    /// The broker is running. [`kill`](super::EmbeddedCluster::kill) or
    /// [`stop`](super::EmbeddedCluster::stop) it first.
    #[error("broker {0} is running: kill or stop it first")]
    StillRunning(i32),
    /// The broker is in a black hole, so it could not register.
    /// [`heal`](super::EmbeddedCluster::heal) it first.
    #[error("broker {0} is in a black hole and cannot start: heal it first")]
    Unreachable(i32),
    /// A broker did not start, or did not shut down cleanly.
    #[error("broker {id}: {source}")]
    Broker {
        /// The broker's id.
        id: i32,
        /// The cause.
        source: BrokerError,
    },
    /// A server that runs with the cluster, such as its schema registry, did not start.
    #[error("the {name} failed to start: {source}")]
    Service {
        /// The kind of server.
        name: &'static str,
        /// The cause.
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    /// The cluster's directory or registry cannot be used, or its settings are invalid.
    #[error(transparent)]
    Cluster(#[from] BrokerError),
    /// The controller rejected the request. The message says what to do.
    #[error("{code}: {message}")]
    Refused {
        /// Kafka's error code.
        code: ErrorCode,
        /// What is wrong.
        message: String,
    },
    /// The cluster has no topic of this name.
    #[error("unknown topic `{0}`: create it first")]
    UnknownTopic(String),
    /// The log of a partition is damaged, or its disk has failed.
    #[error("cannot read the log of {topic}-{partition}: {source}")]
    UnreadableLog {
        /// The topic.
        topic: String,
        /// The partition.
        partition: i32,
        /// The cause.
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    /// The expected state was not reached in time: it may need brokers that are down, or the
    /// machine is too busy.
    #[error("timed out after {waited:?} waiting for {what}")]
    TimedOut {
        /// The expected state.
        what: String,
        /// How long the call waited.
        waited: Duration,
    },
}
