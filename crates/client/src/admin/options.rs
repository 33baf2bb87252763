//! The options of an [`AdminRequest`]. Each call has only those that it honours, so `validate_only` is never ignored.

use milena_core::cluster::NodeId;
use milena_core::consumer::IsolationLevel;

use super::AdminRequest;

impl<T, O> AdminRequest<T, O> {
    /// Whether topics that exceed controller_mutation_rate are requested again after the broker's pause. This is the default.
    /// Otherwise they fail with THROTTLING_QUOTA_EXCEEDED.
    pub fn retry_on_quota_violation(mut self, retries: bool) -> Self {
        self.options.fails_on_quota_violation = !retries;
        self
    }
}

/// Marks an [`AdminRequest`] that creates topics.
#[derive(Debug)]
pub struct CreateTopicsOptions;

impl<T> AdminRequest<T, CreateTopicsOptions> {
    /// Whether the controller only checks the request. The topic ids in its answer are not those of a later creation.
    pub fn validate_only(mut self, validate_only: bool) -> Self {
        self.options.validate_only = validate_only;
        self
    }

    /// Waits until all brokers that can be reached know the topics and their leaders. Any client can use the topics then.
    pub fn wait_for_leaders(mut self) -> Self {
        self.options.waits_for_leaders = true;
        self
    }
}

/// Marks an [`AdminRequest`] whose change can be checked without being made.
#[derive(Debug)]
pub struct AlterOptions;

impl<T> AdminRequest<T, AlterOptions> {
    /// Whether the cluster only checks the request. The results are the same, and nothing changes.
    pub fn validate_only(mut self, validate_only: bool) -> Self {
        self.options.validate_only = validate_only;
        self
    }
}

/// Marks an [`AdminRequest`] that describes settings.
#[derive(Debug)]
pub struct DescribeConfigsOptions;

impl<T> AdminRequest<T, DescribeConfigsOptions> {
    /// Asks for the broker's description of each setting.
    pub fn include_documentation(mut self) -> Self {
        self.options.includes_documentation = true;
        self
    }
}

/// Marks an [`AdminRequest`] that describes the cluster.
#[derive(Debug)]
pub struct DescribeClusterOptions;

impl<T> AdminRequest<T, DescribeClusterOptions> {
    /// Includes brokers that are registered, but not alive. Needs Kafka 4.0.
    pub fn include_fenced_brokers(mut self) -> Self {
        self.options.includes_fenced_brokers = true;
        self
    }
}

/// Marks an [`AdminRequest`] that lists offsets.
#[derive(Debug)]
pub struct ListOffsetsOptions;

impl<T> AdminRequest<T, ListOffsetsOptions> {
    /// With `ReadCommitted`, a log ends at its first open transaction.
    pub fn isolation_level(mut self, level: IsolationLevel) -> Self {
        self.options.is_read_committed = level == IsolationLevel::ReadCommitted;
        self
    }
}

/// Marks an [`AdminRequest`] that moves replicas.
#[derive(Debug)]
pub struct ReassignmentOptions;

impl<T> AdminRequest<T, ReassignmentOptions> {
    /// Refuses a reassignment that changes the number of replicas (KIP-860). Needs Kafka 4.1.
    pub fn keep_replication_factor(mut self) -> Self {
        self.options.keeps_replication_factor = true;
        self
    }
}

/// Marks an [`AdminRequest`] that describes producers.
#[derive(Debug)]
pub struct DescribeProducersOptions;

impl<T> AdminRequest<T, DescribeProducersOptions> {
    /// Asks the replicas on this broker instead of the leaders.
    pub fn broker(mut self, id: impl Into<Option<NodeId>>) -> Self {
        self.options.broker = id.into();
        self
    }
}
