//! What fetches read of a partition: whether it has changed, and one consistent view for a
//! response.

use std::sync::atomic::{AtomicU64, Ordering};

use milena_protocol::ErrorCode;
#[cfg(any(test, feature = "simulation"))]
use milena_protocol::records::BatchHeader;
#[cfg(any(test, feature = "simulation"))]
use milena_storage::Log;
use milena_storage::LogView;

#[cfg(any(test, feature = "simulation"))]
use super::LeaderAppend;
use super::Partition;
#[cfg(any(test, feature = "simulation"))]
use crate::replica_manager::replica::{ReplicationState, Role};
use crate::tasks::preemption_point;
#[cfg(any(test, feature = "simulation"))]
use crate::tasks::world::{self, ReplicaView};

/// The log of a partition with its offsets, at one moment. Call [`check`](Self::check) after the
/// last read.
#[derive(Debug)]
pub(crate) struct PartitionView<'a> {
    pub(crate) log: LogView,
    pub(crate) high_watermark: i64,
    pub(crate) last_stable_offset: i64,
    partition: &'a Partition,
    truncation_steps: u64,
}

impl Partition {
    pub(crate) fn view(&self) -> PartitionView<'_> {
        let truncation_steps = self.truncation_steps.load(Ordering::SeqCst);
        let high_watermark = self.high_watermark();
        let last_stable_offset = self.reader().last_stable_offset(high_watermark);
        // Take the view of the log after reading the offsets, so that it has the markers of all
        // transactions below them.
        let log = self.reader().view();
        preemption_point();

        PartitionView {
            high_watermark: high_watermark.max(log.log_start_offset()),
            last_stable_offset: last_stable_offset.max(log.log_start_offset()),
            log,
            partition: self,
            truncation_steps,
        }
    }
}

#[cfg(any(test, feature = "simulation"))]
impl Partition {
    /// The state for the checks of the simulation.
    pub(crate) fn replica_view(&self) -> ReplicaView {
        self.replica_view_of(&self.state.lock())
    }

    /// Reports a change to the simulation, if one is running.
    pub(super) fn report_to_world(&self, state: &ReplicationState) {
        if let Some((world, _)) = world::current()
            && self.gone.get().is_none()
        {
            world.observe_replica(state.node_id(), &self.replica_view_of(state), self.reader());
        }
    }

    /// Tells the simulation, if one is running, when the log has no state by which it could
    /// recognise this batch as a duplicate.
    pub(super) fn report_unknown_sequence(&self, log: &Log, append: &LeaderAppend) {
        let Some((world, _)) = world::current() else { return };
        let Ok(batch) = BatchHeader::parse(&append.records) else { return };

        let producers = log.producer_state();
        // A marker recreates the entry of an expired producer, but without its sequence numbers.
        // Treat such an entry as missing, unless the batch starts a new sequence.
        let entry = producers.last_entry(batch.producer_id).filter(|entry| {
            entry.producer_epoch != batch.producer_epoch
                || entry.last_sequence() >= 0
                || batch.base_sequence == 0
        });
        let is_unknown = entry.is_none_or(|entry| {
            entry.producer_epoch == batch.producer_epoch
                && batch.base_sequence <= entry.last_sequence()
                && producers.find_duplicate(&batch).is_none()
        });

        if is_unknown && batch.base_sequence >= 0 {
            world.observe_unknown_sequence(&self.replica_view(), &batch, entry.is_some());
        }
    }

    fn replica_view_of(&self, state: &ReplicationState) -> ReplicaView {
        ReplicaView {
            topic: self.name().topic.clone(),
            topic_id: self.topic_id,
            partition: self.name().partition,
            leads: state.role() == Role::Leader && self.gone.get().is_none(),
            leader: state.roles().leader,
            leader_epoch: state.roles().leader_epoch,
            high_watermark: self.high_watermark(),
            log_start_offset: self.reader().log_start_offset(),
            log_end_offset: self.reader().log_end_offset(),
        }
    }
}

impl PartitionView<'_> {
    /// Checks that no truncation has changed the view.
    ///
    /// # Errors
    /// NOT_LEADER_OR_FOLLOWER, so that the client asks the leader.
    pub(crate) fn check(&self) -> Result<(), ErrorCode> {
        let steps = self.partition.truncation_steps.load(Ordering::SeqCst);
        // An odd count means that a truncation is in progress.
        let is_unchanged = steps == self.truncation_steps && steps.is_multiple_of(2);
        if is_unchanged { Ok(()) } else { Err(ErrorCode::NOT_LEADER_OR_FOLLOWER) }
    }
}

/// Added to a byte counter when an unknown number of bytes became readable. It exceeds any
/// `min_bytes`, so each waiting fetch reads the partition again.
const UNKNOWN_BYTE_COUNT: u64 = 1 << 32;

/// The counters of a partition at one moment. Only differences have a meaning.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct PartitionProgress {
    /// Upper bound of the bytes that became readable.
    pub(crate) bytes: u64,
    /// Number of other changes, such as a new leader.
    pub(crate) events: u64,
}

/// Counts the changes of a partition. Fetches read it without a lock.
#[derive(Debug, Default)]
pub(super) struct ProgressCounters {
    /// Bytes that became readable for followers.
    appended_bytes: AtomicU64,
    /// Bytes that became readable for consumers.
    visible_bytes: AtomicU64,
    events: AtomicU64,
}

impl ProgressCounters {
    /// The current counters for a fetch of a follower, or of a consumer.
    pub(super) fn get(&self, follower: bool) -> PartitionProgress {
        let bytes = if follower { &self.appended_bytes } else { &self.visible_bytes };
        PartitionProgress {
            bytes: bytes.load(Ordering::SeqCst),
            events: self.events.load(Ordering::SeqCst),
        }
    }

    pub(super) fn add_appended(&self, bytes: u64) {
        self.appended_bytes.fetch_add(bytes, Ordering::SeqCst);
    }

    pub(super) fn add_visible(&self, bytes: u64) {
        self.visible_bytes.fetch_add(bytes, Ordering::SeqCst);
    }

    /// Call this after a change of the high watermark.
    pub(super) fn add_unknown_bytes(&self) {
        self.add_visible(UNKNOWN_BYTE_COUNT);
        self.add_appended(UNKNOWN_BYTE_COUNT);
    }

    /// Call this after a change other than an append.
    pub(super) fn add_event(&self) {
        self.events.fetch_add(1, Ordering::SeqCst);
    }
}
