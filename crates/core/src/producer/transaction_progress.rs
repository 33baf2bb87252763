//! What the Sender and the `TransactionManager` share about transactions.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use super::QueueId;
use crate::cluster::{NodeId, TopicPartition};
use crate::time::Instant;

/// The pause after CONCURRENT_TRANSACTIONS. It is short, because the coordinator only writes the markers of the previous transaction.
pub(crate) const CONCURRENT_BACKOFF: Duration = Duration::from_millis(20);
/// After this number of short pauses, a marker's partition is probably unavailable, and the usual backoff applies.
pub(crate) const CONCURRENT_RETRIES: u32 = 25;

/// The settings of a producer's transactions, and the protocol of its cluster.
#[derive(Debug, Default)]
pub(crate) struct TransactionSettings {
    /// Empty for a producer without transactions.
    pub(crate) transactional_id: Arc<str>,
    pub(crate) timeout: Duration,
    pub(crate) has_two_phases: bool,
    /// Whether the producer uses transaction version 2. It changes only together with the epoch.
    pub(crate) is_v2: bool,
    /// Whether a broker would append a batch after the end of its transaction. That transaction would hang (KIP-890).
    pub(crate) accepts_late_batches: bool,
    /// Whether the coordinator has ever answered EndTxn quickly. Otherwise, asking it about the markers costs more than it saves.
    pub(crate) is_coordinator_fast: bool,
}

/// What the Sender does with the records of the transaction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum RecordHandling {
    #[default]
    Send,
    /// It sends them without waiting for linger.ms.
    Flush,
    /// It fails them.
    Discard,
}

/// The requests of the current transaction so far.
#[derive(Debug, Default)]
pub(crate) struct TransactionProgress {
    /// When the first request was sent. Until then, no broker knows the transaction.
    pub(crate) started_at: Option<Instant>,
    /// The Sender waits at most until this time for the markers of the previous transaction.
    pub(crate) held_until: Instant,
    pub(crate) handling: RecordHandling,
    /// Below TV2: the partitions with records that wait for AddPartitionsToTxn.
    pub(crate) new_partitions: BTreeMap<QueueId, TopicPartition>,
    /// Below TV2: the partitions and groups that the coordinator has added.
    pub(crate) partitions: BTreeSet<QueueId>,
    pub(crate) groups: BTreeSet<Arc<str>>,
    /// The brokers that have received batches.
    pub(crate) leaders: BTreeSet<NodeId>,
    /// When EndTxn was last submitted. From then on, only the coordinator decides the result.
    pub(crate) ending_at: Option<Instant>,
    /// Whether the next transaction must not use this epoch: a sequence has a gap, or a broker may still read an old request.
    pub(crate) needs_new_epoch: bool,
}
