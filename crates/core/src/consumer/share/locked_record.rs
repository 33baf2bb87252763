//! [`LockedRecord`]: a record that a leader has locked for this member.

use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use milena_protocol::Uuid;
use milena_protocol::records::{Record, TimestampType};

use crate::cluster::{NodeId, TopicPartition};
use crate::error::Error;
use crate::sync::{Mutex, OnceLock};
use crate::time::Instant;

/// A partition, as the requests of share groups name it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct PartitionKey {
    pub(super) topic_id: Uuid,
    pub(super) index: i32,
}

/// The application's decision about a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AcknowledgeType {
    /// The offset has no record.
    Gap = 0,
    /// The record is handled.
    Accept = 1,
    /// The leader delivers the record again, to any member.
    Release = 2,
    /// The leader never delivers the record again.
    Reject = 3,
    /// The lock begins again (KIP-1222).
    Renew = 4,
}

/// A partition in one session with one leader. All its locks are lost together.
#[derive(Debug)]
pub(super) struct LockSource {
    pub(super) node: NodeId,
    pub(super) key: PartitionKey,
    pub(super) partition: TopicPartition,
    /// Why the locks are lost.
    pub(super) loss: OnceLock<Error>,
}

/// The time for which a lock is certain to hold.
#[derive(Clone, Copy, Debug)]
pub(super) struct LockPeriod {
    /// When the request was sent. The broker's lock began later, so it also expires later than our
    /// deadline.
    pub(super) began_at: Instant,
    pub(super) timeout: Duration,
}

impl LockPeriod {
    pub(super) fn deadline(self) -> Instant {
        self.began_at + self.timeout
    }
}

/// The progress of a record in the application.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RecordStage {
    /// The last poll has returned it. Its acknowledgement can change until the next poll or commit.
    Polled(Option<AcknowledgeType>),
    /// A poll returns it again when its lock is renewed.
    Returning,
    /// Polls and commits ignore it. Its acknowledgement is sent at once.
    Detached,
    /// The record's lock was lost before it was acknowledged. A later acknowledgement fails.
    Lost,
    /// Its final acknowledgement is queued or sent.
    Acknowledged,
}

/// The key of a planned renewal. Timers are sorted by their time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct RenewalTimer {
    pub(super) due_at: Instant,
    /// Tells apart the timers that are due at the same time.
    pub(super) number: u64,
}

#[derive(Debug)]
pub(super) struct RecordLock {
    pub(super) stage: RecordStage,
    pub(super) period: LockPeriod,
    /// Whether the application has failed to deserialize the record. Without an acknowledgement, it
    /// is released.
    pub(super) is_unreadable: bool,
    /// Whether a renewal is queued or in flight.
    pub(super) is_renewing: bool,
    /// The lock is renewed automatically until its deadline reaches this time.
    pub(super) keep_until: Instant,
    /// The key of the timer for the next renewal.
    pub(super) timer: Option<RenewalTimer>,
}

impl RecordLock {
    pub(super) fn new(period: LockPeriod) -> Self {
        Self {
            stage: RecordStage::Polled(None),
            period,
            is_unreadable: false,
            is_renewing: false,
            keep_until: Instant::ORIGIN,
            timer: None,
        }
    }
}

/// The content of a [`LockedRecord`].
#[derive(Debug)]
pub struct AcquiredRecord {
    /// The record in the log.
    pub record: Record,
    /// The leader epoch in which the record was written.
    pub leader_epoch: Option<i32>,
    /// Whether the producer or the broker has set the timestamp.
    pub timestamp_type: TimestampType,
    /// 1 for the first delivery.
    pub delivery_count: i16,
    pub(super) source: Arc<LockSource>,
    /// Lock order: the lock of the `ShareBuffer` first, then this one.
    pub(super) lock: Mutex<RecordLock>,
}

impl AcquiredRecord {
    /// The partition of the record.
    pub fn partition(&self) -> &TopicPartition {
        &self.source.partition
    }

    /// The earliest time at which the lock can expire. It can be lost sooner, together with its
    /// session or leader.
    pub fn deadline(&self) -> Instant {
        self.lock.lock().period.deadline()
    }

    /// Whether the lock has ended, or was lost with its session or its leader.
    pub fn is_lost(&self, now: Instant) -> bool {
        self.source.loss.get().is_some() || now >= self.deadline()
    }
}

/// A record that a leader has locked for this member. The records of a partition in a response
/// share one allocation.
#[derive(Clone)]
pub struct LockedRecord {
    records: Arc<Vec<AcquiredRecord>>,
    index: usize,
}

impl LockedRecord {
    pub(super) fn all_of(records: Vec<AcquiredRecord>) -> impl Iterator<Item = Self> {
        let records = Arc::new(records);
        (0..records.len()).map(move |index| Self { records: Arc::clone(&records), index })
    }
}

impl Deref for LockedRecord {
    type Target = AcquiredRecord;

    fn deref(&self) -> &AcquiredRecord {
        &self.records[self.index]
    }
}

impl std::fmt::Debug for LockedRecord {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} at offset {}", self.partition(), self.record.offset)
    }
}
