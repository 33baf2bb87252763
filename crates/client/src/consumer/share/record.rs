//! [`ShareRecord`]: a record that is locked for this member.

use std::fmt;
use std::ops::Deref;
use std::sync::Arc;
use std::time::{Duration, Instant};

use milena_core::consumer::RecordOrigin;
use milena_core::consumer::share::{AcknowledgeType, LockedRecord};

use super::ShareControl;
use crate::consumer::records::ConsumerRecord;
use crate::error::Result;

/// A record that the leader of its partition has locked for this member. It has all fields of a
/// [`ConsumerRecord`].
///
/// The next poll, commit or close sends its acknowledgement. Until then, a later acknowledgement
/// replaces an earlier one.
pub struct ShareRecord {
    /// 1 for the first delivery. After a change of the leader, it can be too low.
    pub delivery_count: i16,
    record: ConsumerRecord,
    locked: LockedRecord,
    control: Arc<ShareControl>,
    is_detached: bool,
}

impl ShareRecord {
    pub(super) fn new(locked: LockedRecord, control: &Arc<ShareControl>) -> Self {
        let partition = locked.partition();
        let content = locked.record.clone();
        let record = ConsumerRecord {
            topic: Arc::clone(&partition.topic),
            partition: partition.partition,
            offset: content.offset,
            leader_epoch: locked.leader_epoch,
            timestamp: content.timestamp,
            timestamp_type: locked.timestamp_type,
            key: content.key,
            value: content.value,
            headers: content.headers,
            origin: RecordOrigin::default(),
        };

        Self {
            delivery_count: locked.delivery_count,
            record,
            locked,
            control: Arc::clone(control),
            is_detached: false,
        }
    }

    /// Marks the record as handled.
    pub fn accept(&self) {
        self.acknowledge(AcknowledgeType::Accept);
    }

    /// Gives the record back. Any member can get it again, until the group's
    /// share.delivery.count.limit.
    pub fn release(&self) {
        self.acknowledge(AcknowledgeType::Release);
    }

    /// Gives the record up. It is never delivered again, and goes to the group's dead-letter queue
    /// if there is one.
    pub fn reject(&self) {
        self.acknowledge(AcknowledgeType::Reject);
    }

    /// Renews the record's acquisition lock (KIP-1222). Unless the record is detached, a later poll
    /// returns it again, with the same delivery count.
    pub fn renew(&self) {
        self.acknowledge(AcknowledgeType::Renew);
    }

    /// Keeps renewing the lock in the background, until the record is acknowledged or the lock's
    /// deadline is at least `limit` after this call.
    pub fn keep_locked(&self, limit: Duration) {
        if self.control.clock.process.is_forked() {
            return;
        }
        self.control.handle.keep_locked(&self.locked, self.control.clock.now() + limit);
    }

    /// Makes the record independent of polls and commits, so that another task can handle it.
    ///
    /// Its first acknowledgement is then sent at once. If the record is dropped without one, it is
    /// released.
    #[must_use = "dropping a detached record releases it"]
    pub fn detach(mut self) -> Self {
        if self.control.clock.process.is_forked() {
            return self;
        }
        self.is_detached |= self.control.handle.detach(&self.locked);
        self
    }

    /// Returns the time at which the lock expires. The broker's lock never expires earlier, unless
    /// it is [lost](Self::is_lost).
    pub fn lock_deadline(&self) -> Instant {
        self.control.clock.to_std(self.locked.deadline())
    }

    /// Whether the lock has ended, or was lost with the connection or the leader. Another member
    /// may have the record now.
    pub fn is_lost(&self) -> bool {
        if self.control.clock.process.is_forked() {
            return true;
        }
        self.locked.is_lost(self.control.clock.now())
    }

    /// Converts the value with `parse`, for example `serde_json::from_slice`. A null value is
    /// empty.
    ///
    /// # Errors
    /// The error of `parse`, with topic, partition and offset. The record is then released, unless
    /// you acknowledge it.
    pub fn parse_value<'a, T, E: fmt::Display>(
        &'a self,
        parse: impl FnOnce(&'a [u8]) -> Result<T, E>,
    ) -> Result<T> {
        self.release_on_error(self.record.parse_value(parse))
    }

    /// Returns the key as text. Empty if it is null.
    ///
    /// # Errors
    /// The bytes are not valid UTF-8. The record is then released, unless you acknowledge it.
    pub fn key_str(&self) -> Result<&str> {
        self.release_on_error(self.record.key_str())
    }

    /// Returns the value as text. Empty if it is null.
    ///
    /// # Errors
    /// Like [`key_str`](Self::key_str).
    pub fn value_str(&self) -> Result<&str> {
        self.release_on_error(self.record.value_str())
    }

    fn acknowledge(&self, kind: AcknowledgeType) {
        if !self.control.clock.process.is_forked() {
            self.control.handle.acknowledge(&self.locked, kind);
        }
    }

    /// Notes that the record could not be read, so that the next poll releases it instead of
    /// accepting it.
    #[doc(hidden)]
    pub fn release_by_default(&self) {
        if !self.control.clock.process.is_forked() {
            self.control.handle.release_by_default(&self.locked);
        }
    }

    fn release_on_error<T>(&self, result: Result<T>) -> Result<T> {
        result.inspect_err(|_| self.release_by_default())
    }
}

impl Deref for ShareRecord {
    type Target = ConsumerRecord;

    fn deref(&self) -> &ConsumerRecord {
        &self.record
    }
}

impl Drop for ShareRecord {
    fn drop(&mut self) {
        // This has no effect if the record was already accepted, released or rejected.
        if self.is_detached {
            self.release();
        }
    }
}

impl fmt::Debug for ShareRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ShareRecord")
            .field("record", &self.record)
            .field("delivery_count", &self.delivery_count)
            .finish_non_exhaustive()
    }
}
