//! [`FetchBuffer`]: the application's partitions, with their unread records and their positions.
//!
//! The application changes its partitions here, so a seek or a pause takes effect at once. The
//! driver follows with [`FetchBuffer::take_changes`].
//!
//! Start with `BufferedPartition`. The driver adds records to it (`filling`), the application takes
//! them (`reading`), and each such step is an event for its `PartitionOffsets`. The offsets are
//! protected by the buffer's lock (`positions`), but the buffer decides nothing about commits.

mod assignment;
mod buffered_partition;
mod filling;
mod positions;
mod reading;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::task::Waker;

use super::fetched_batches::ResponseCompactor;
use super::{ConsumerConfig, FetchId, FetchedBatches, Handling};
use crate::cluster::{NodeId, TopicPartition};
use crate::error::Error;
use crate::invariant::CHECKED_PARTITIONS_MAX;
use crate::sync::Mutex;
use buffered_partition::{BufferedItem, BufferedPartition, UnreadRecords};
pub(super) use positions::PartitionPosition;
pub use positions::PartitionStatus;

/// What a reader takes from the buffer.
#[derive(Debug)]
pub enum FetchOutcome {
    /// The next records of a partition.
    Batches(FetchedBatches),
    /// The partition has no more records for now. The offset follows its last record or marker.
    /// Only after [`ConsumerHandle::report_ends`](super::ConsumerHandle::report_ends).
    EndReached(TopicPartition, i64),
    /// The partition cannot be read. The consumer still reads the other ones.
    Failed(TopicPartition, Error),
}

/// The buffer between the driver and the application. It is locked for each poll and for each
/// partition in a fetch response, not for each record.
#[derive(Debug)]
pub(super) struct FetchBuffer {
    config: Arc<ConsumerConfig>,
    state: Mutex<BufferState>,
}

#[derive(Debug, Default)]
struct BufferState {
    partitions: BTreeMap<TopicPartition, BufferedPartition>,
    /// Partitions whose changes the driver has not seen yet.
    changed: BTreeSet<TopicPartition>,
    nodes: BTreeMap<NodeId, NodeShare>,
    compactor: ResponseCompactor,
    last_id: FetchId,
    /// The positions of the partitions that were most recently lost while they had uncommitted
    /// records. A transaction that contains the results of those records must not commit.
    lost: BTreeMap<TopicPartition, i64>,
    /// The version of the newest subscription that was applied to a partition.
    subscription_version: u64,
    reader: SharedReader,
    own_readers: OwnReaders,
    /// The readers to wake when the lock is released.
    wakers: Vec<Waker>,
    /// Whether the current poll must wake the driver.
    wakes_driver: bool,
    is_closed: bool,
    options: BufferOptions,
}

/// How the application reads.
#[derive(Debug, Default)]
struct BufferOptions {
    handling: Handling,
    /// Whether polls lease their records to a stream.
    is_streaming: bool,
    /// The limit for the unread records from all brokers together.
    unread_limit: Option<usize>,
    /// The most records that a poll returns, in place of max.poll.records.
    poll_limit: Option<i64>,
    /// Whether the application gets [`FetchOutcome::EndReached`].
    reports_ends: bool,
}

/// The reader for all partitions that do not have a dedicated reader.
#[derive(Debug, Default)]
struct SharedReader {
    /// The partitions that may have unread records. They take turns.
    ready: VecDeque<TopicPartition>,
    /// The turns since the last search for paused records that block a broker.
    turns_since_eviction: usize,
    /// The partition of the last poll. The application may not have handled its records yet.
    last_polled: Option<TopicPartition>,
    waker: Option<Waker>,
    /// Woken each time one of its partitions is no longer empty.
    watcher: Option<Waker>,
}

/// The partitions that have their own reader, so that a slow one does not delay the others.
#[derive(Debug, Default)]
struct OwnReaders {
    /// Whether every partition has its own reader, after [`FetchBuffer::split`].
    has_all: bool,
    /// The partitions that have their own queue, each with the waker to call when that queue stops
    /// being empty. Queues outlive assignments.
    queues: BTreeMap<TopicPartition, Waker>,
}

impl OwnReaders {
    fn contains(&self, partition: &TopicPartition) -> bool {
        self.has_all || self.queues.contains_key(partition)
    }

    fn is_empty(&self) -> bool {
        !self.has_all && self.queues.is_empty()
    }
}

/// The memory of the unread records from one broker.
#[derive(Debug, Default)]
struct NodeShare {
    bytes: usize,
    /// The driver waits until at most this many bytes are left.
    wake_at_bytes: Option<usize>,
    /// Above this many unread bytes, the driver fetches only for readers that are waiting. This
    /// applies while partitions have their own readers.
    crowded_above: Option<usize>,
    /// Whether records arrived while the unread bytes exceeded `crowded_above`. The next fetch must
    /// then skip the readers that are not waiting.
    needs_review: bool,
}

impl NodeShare {
    fn is_crowded(&self) -> bool {
        self.crowded_above.is_some_and(|limit| self.bytes > limit)
    }
}

impl FetchBuffer {
    pub(super) fn new(config: &Arc<ConsumerConfig>) -> Self {
        Self { config: Arc::clone(config), state: Mutex::new(BufferState::default()) }
    }

    /// Locks the state for `access`, and wakes readers afterwards.
    fn with<T>(&self, access: impl FnOnce(&mut BufferState) -> T) -> T {
        let mut state = self.state.lock();
        let result = access(&mut state);
        let wakers = std::mem::take(&mut state.wakers);
        drop(state);

        wakers.into_iter().for_each(Waker::wake);
        result
    }

    /// Starts the assignment ids at a random value, so that a record from another consumer is not
    /// mistaken for one of ours.
    pub(super) fn randomize_ids(&self, seed: u64) {
        self.with(|state| state.last_id = FetchId::from_seed(seed));
    }

    pub(super) fn limit_unread(&self, bytes: usize) {
        self.with(|state| state.options.unread_limit = Some(bytes));
    }

    pub(super) fn report_ends(&self) {
        self.with(|state| state.options.reports_ends = true);
    }

    /// Ends all waits, because there will be no more records.
    pub(super) fn close(&self) {
        self.with(|state| {
            state.is_closed = true;
            state.partitions.values_mut().for_each(BufferedPartition::end_lease);

            let readers =
                state.partitions.values_mut().filter_map(|buffered| buffered.reader.waker.take());
            state.wakers.extend(readers.chain(state.reader.waker.take()));
        });
    }

    /// Panics if the counted memory differs from the queued records, or if the shared reader would
    /// not find a partition's records.
    pub(super) fn check_invariants(&self) {
        let state = self.state.lock();
        if state.partitions.len() > CHECKED_PARTITIONS_MAX {
            return;
        }

        let ready: BTreeSet<&TopicPartition> = state.reader.ready.iter().collect();
        let mut memory: BTreeMap<NodeId, usize> = BTreeMap::new();
        for (partition, buffered) in &state.partitions {
            let mut bytes = 0;
            for received in &buffered.unread.queue {
                let BufferedItem::Batches(node, fetched) = received else { continue };
                bytes += fetched.size;
                *memory.entry(*node).or_default() += fetched.memory();
            }
            assert_eq!(buffered.unread.bytes, bytes, "the unread bytes of {partition}");

            let is_held = buffered.is_held(state.options.handling, &self.config);
            let has_records =
                buffered.is_readable() && !is_held && !buffered.unread.queue.is_empty();
            let needs_turn = buffered.reader.is_listed
                || (has_records && !state.own_readers.contains(partition));
            assert!(
                !needs_turn || ready.contains(partition),
                "{partition} is missing in the reader's list"
            );
        }

        for (node, share) in &state.nodes {
            assert_eq!(
                share.bytes,
                memory.get(node).copied().unwrap_or(0),
                "the memory of broker {node}"
            );
        }
    }
}

impl BufferState {
    /// Returns a partition, unless it was assigned again or has had a seek since `id`.
    fn current(
        &mut self,
        id: FetchId,
        partition: &TopicPartition,
    ) -> Option<&mut BufferedPartition> {
        self.partitions.get_mut(partition).filter(|buffered| buffered.id == id)
    }

    /// Wakes the reader of a partition that may have unread records. `was_empty` says whether a
    /// poll would have found nothing before. Only in that case is the watcher of the partition's
    /// queue woken too.
    fn wake_reader(&mut self, partition: &TopicPartition, was_empty: bool) {
        let Some(buffered) = self.partitions.get_mut(partition) else { return };

        let watcher = if self.own_readers.contains(partition) {
            self.wakers.extend(buffered.reader.waker.take());
            self.own_readers.queues.get(partition)
        } else {
            if !std::mem::replace(&mut buffered.reader.is_listed, true) {
                self.reader.ready.push_back(partition.clone());
            }
            self.wakers.extend(self.reader.waker.take());
            self.reader.watcher.as_ref()
        };

        if let Some(watcher) = watcher
            && was_empty
            && buffered.is_readable()
            && buffered.has_unread()
        {
            self.wakers.push(watcher.clone());
        }
    }

    /// Whether the reader of a partition is waiting for records. An empty partition queue always
    /// counts as waiting, because its owner may be waiting for the waker instead of polling.
    fn is_awaited(&self, partition: &TopicPartition) -> bool {
        let Some(buffered) = self.partitions.get(partition) else { return false };
        if self.own_readers.queues.contains_key(partition) {
            !buffered.has_unread()
        } else if self.own_readers.has_all {
            buffered.reader.waker.is_some()
        } else {
            self.reader.waker.is_some()
        }
    }

    /// Subtracts records that have left their queue from the share of their broker.
    fn release(&mut self, received: &BufferedItem) {
        let BufferedItem::Batches(node, fetched) = received else { return };
        let share = self.nodes.entry(*node).or_default();
        share.bytes = share.bytes.saturating_sub(fetched.memory());

        let bytes = share.bytes;
        self.wakes_driver |=
            share.wake_at_bytes.take_if(|wake_at_bytes| bytes <= *wake_at_bytes).is_some();
    }

    /// Drops the queued records of a partition, and marks it as changed.
    fn drop_queue(&mut self, partition: &TopicPartition) {
        while let Some(received) =
            self.partitions.get_mut(partition).and_then(|known| known.unread.pop())
        {
            self.release(&received);
        }
        self.changed.insert(partition.clone());
    }

    /// Drops all unread records of a partition, and gives it a new id, so that the responses in
    /// flight are dropped too.
    fn clear(&mut self, partition: &TopicPartition) -> Option<&mut BufferedPartition> {
        self.drop_queue(partition);
        let buffered = self.partitions.get_mut(partition)?;
        buffered.end_lease();
        buffered.id = self.last_id.advance();
        buffered.unread = UnreadRecords::default();
        Some(buffered)
    }
}
