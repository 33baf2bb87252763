//! [`TransactionConfig`]: the broker's settings for transactions.

use std::time::Duration;

/// The broker's settings for transactions. All brokers of a cluster need the same ones.
#[derive(Debug, Clone)]
pub struct TransactionConfig {
    /// `transaction.version`: the level of this feature, 0 to 2 (KIP-890). In Kafka, `kafka-storage format` sets it.
    pub version: i16,
    /// `transaction.max.timeout.ms`.
    pub max_timeout: Duration,
    /// `transactional.id.expiration.ms`.
    pub id_expiration: Duration,
    /// `transaction.partition.verification.enable`: whether leaders ask the coordinator before the first batch of a transaction.
    pub partition_verification: bool,
    /// `transaction.two.phase.commit.enable`. It also makes the broker offer the unstable version 6 of InitProducerId (KIP-939).
    pub two_phase_commit: bool,
    /// `add.partitions.to.txn.retry.backoff.ms`: the longest pause before a leader asks a busy coordinator again.
    pub add_partitions_backoff: Duration,
    /// `add.partitions.to.txn.retry.backoff.max.ms`: after this time, the leader returns the error to the producer.
    pub add_partitions_timeout: Duration,
    /// `transaction.state.log.num.partitions`. Kafka's default is 50, which a few brokers in one process do not need.
    pub state_log_num_partitions: i32,
    /// `transaction.state.log.replication.factor`: lowered to the number of live brokers, but not below min.insync.replicas.
    pub state_log_replication_factor: i16,
    /// `transaction.state.log.min.isr`: lowered to the number of replicas.
    pub state_log_min_isr: i16,
    /// `transaction.state.log.segment.bytes`.
    pub state_log_segment_bytes: i32,
    /// The first epoch of a new transactional id: 0. A value near 32,766 tests producers whose epochs run out.
    pub first_producer_epoch: i16,
}

impl Default for TransactionConfig {
    fn default() -> Self {
        Self {
            version: 2,
            max_timeout: Duration::from_mins(15),
            id_expiration: Duration::from_hours(7 * 24),
            partition_verification: true,
            two_phase_commit: false,
            add_partitions_backoff: Duration::from_millis(20),
            add_partitions_timeout: Duration::from_millis(100),
            state_log_num_partitions: 6,
            state_log_replication_factor: 3,
            state_log_min_isr: 2,
            state_log_segment_bytes: 100 * 1024 * 1024,
            first_producer_epoch: 0,
        }
    }
}
