//! [`FetchBuffer`]: the application's partitions, with their unread records and their positions.
//!
//! The application changes its partitions here, so a seek or a pause takes effect at once. The driver follows with
//! [`FetchBuffer::take_changes`].
//!
//! Start with `BufferedPartition`. The driver adds records to it (`filling`), the application takes them (`reading`), and commits ask
//! which of them are handled (`positions`).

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

use super::{ConsumerConfig, FetchId, FetchedBatches, ResponseCompactor};
use crate::cluster::{NodeId, TopicPartition};
use crate::error::Error;
use crate::invariant::CHECKED_PARTITIONS_MAX;
use crate::sync::{AtomicI64, Mutex, Ordering};
use buffered_partition::{BufferedPartition, Received};

/// What a reader takes from the buffer.
#[derive(Debug)]
pub enum FetchOutcome {
    /// The next records of a partition.
    Batches(FetchedBatches),
    /// The partition has no more records for now. The offset follows its last record or marker. Only after
    /// [`ConsumerHandle::report_ends`](super::ConsumerHandle::report_ends).
    EndReached(TopicPartition, i64),
    /// The partition cannot be read. The consumer still reads the other ones.
    Failed(TopicPartition, Error),
}

impl FetchOutcome {
    /// Returns the partition.
    pub fn partition(&self) -> &TopicPartition {
        match self {
            Self::Batches(fetched) => &fetched.partition,
            Self::EndReached(partition, _) | Self::Failed(partition, _) => partition,
        }
    }
}

/// The value of [`StreamLease::next_offset`] when the stream must return no more of its records.
const LEASE_ENDED: i64 = i64::MAX;

/// The buffer between the driver and the application. It is locked for each poll and for each partition in a fetch response, not
/// for each record.
#[derive(Debug)]
pub(super) struct FetchBuffer {
    config: Arc<ConsumerConfig>,
    state: Mutex<BufferState>,
    /// [`StreamLease::next_offset`], for access without the lock.
    stream_offset: Arc<AtomicI64>,
}

#[derive(Debug, Default)]
struct BufferState {
    partitions: BTreeMap<TopicPartition, BufferedPartition>,
    /// Partitions whose changes the driver has not seen yet.
    changed: BTreeSet<TopicPartition>,
    nodes: BTreeMap<NodeId, NodeShare>,
    compactor: ResponseCompactor,
    last_id: FetchId,
    /// A partition that was removed with uncommitted records. A transaction with their results must not commit.
    lost: Option<TopicPartition>,
    /// Whether a group has ever assigned partitions. Other members may then own those that this consumer has lost.
    has_been_member: bool,
    /// The version of the newest subscription that was applied to a partition.
    subscription_version: u64,
    /// Whether a `TransactLoop` reads. A seek then waits for the transaction that has records of its partition, and records wait
    /// for the commit of their partition's start.
    is_transactional: bool,
    /// Whether the next transaction must commit the unchanged offsets too.
    is_renewal_due: bool,
    reader: SharedReader,
    /// Whether each partition has its own reader, instead of `reader`.
    is_split: bool,
    /// Whether only [`FetchBuffer::store`] and commits mark records as handled.
    stores_offsets: bool,
    /// The readers to wake when the lock is released.
    wakers: Vec<Waker>,
    /// Whether the current poll must wake the driver.
    wakes_driver: bool,
    is_closed: bool,
    options: BufferOptions,
}

/// What librdkafka's consumer has, and Kafka's does not.
#[derive(Debug, Default)]
struct BufferOptions {
    /// The limit for the unread records from all brokers together.
    unread_limit: Option<usize>,
    /// Whether the application gets [`FetchOutcome::EndReached`].
    reports_ends: bool,
}

/// The reader of all partitions.
#[derive(Debug, Default)]
struct SharedReader {
    /// The partitions that may have unread records. They take turns.
    ready: VecDeque<TopicPartition>,
    /// The partition of the last poll. The application may not have handled its records yet.
    last_polled: Option<TopicPartition>,
    stream: StreamLease,
    waker: Option<Waker>,
}

/// A stream takes many records, but returns them one by one. The position follows the records that it has returned.
#[derive(Debug, Default)]
struct StreamLease {
    /// Whether a stream reads.
    is_open: bool,
    /// The partition whose records the stream has.
    partition: Option<TopicPartition>,
    next_offset: Arc<AtomicI64>,
}

/// The memory of the unread records from one broker.
#[derive(Debug, Default)]
struct NodeShare {
    bytes: usize,
    /// The driver waits until at most this many bytes are left.
    wake_at_bytes: Option<usize>,
}

impl FetchBuffer {
    pub(super) fn new(config: &Arc<ConsumerConfig>) -> Self {
        let state = BufferState::default();
        let stream_offset = Arc::clone(&state.reader.stream.next_offset);
        Self { config: Arc::clone(config), state: Mutex::new(state), stream_offset }
    }

    /// Locks the state for `access`, and wakes readers afterwards.
    fn with<T>(&self, access: impl FnOnce(&mut BufferState) -> T) -> T {
        let mut state = self.state.lock();
        state.follow_stream(self.stream_offset.load(Ordering::Relaxed));
        let result = access(&mut state);
        let wakers = std::mem::take(&mut state.wakers);
        drop(state);
        wakers.into_iter().for_each(Waker::wake);
        result
    }

    /// Makes the ids differ from those of other consumers, whose records must not pass as records of this one.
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
            state.end_lease();
            let readers = state.partitions.values_mut().filter_map(|buffered| buffered.reader.waker.take());
            state.wakers.extend(readers.chain(state.reader.waker.take()));
        });
    }

    /// Panics if the counted memory differs from the queued records, or if the shared reader would not find a partition's records.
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
                let Received::Batches(node, fetched) = received else { continue };
                bytes += fetched.size;
                *memory.entry(*node).or_default() += fetched.memory();
            }
            assert_eq!(buffered.unread.bytes, bytes, "the unread bytes of {partition}");
            let is_held = state.is_transactional && buffered.unsaved_start(&self.config).is_some();
            let has_records = buffered.is_readable() && !is_held && !buffered.unread.queue.is_empty();
            let needs_turn = buffered.reader.is_listed || (has_records && !state.is_split);
            assert!(!needs_turn || ready.contains(partition), "{partition} is missing in the reader's list");
        }
        for (node, share) in &state.nodes {
            assert_eq!(share.bytes, memory.get(node).copied().unwrap_or(0), "the memory of broker {node}");
        }
    }
}

impl BufferState {
    /// Returns a partition, unless it was assigned again or has had a seek since `id`.
    fn current(&mut self, id: FetchId, partition: &TopicPartition) -> Option<&mut BufferedPartition> {
        self.partitions.get_mut(partition).filter(|buffered| buffered.id == id)
    }

    /// Wakes the reader of a partition that may have unread records.
    fn wake_reader(&mut self, partition: &TopicPartition) {
        let Some(buffered) = self.partitions.get_mut(partition) else { return };
        if self.is_split {
            return self.wakers.extend(buffered.reader.waker.take());
        }
        if !std::mem::replace(&mut buffered.reader.is_listed, true) {
            self.reader.ready.push_back(partition.clone());
        }
        self.wakers.extend(self.reader.waker.take());
    }

    /// Subtracts records that have left their queue from the share of their broker.
    fn release(&mut self, received: &Received) {
        let Received::Batches(node, fetched) = received else { return };
        let share = self.nodes.entry(*node).or_default();
        share.bytes = share.bytes.saturating_sub(fetched.memory());
        let bytes = share.bytes;
        self.wakes_driver |= share.wake_at_bytes.take_if(|wake_at_bytes| bytes <= *wake_at_bytes).is_some();
    }

    /// Drops the queued records of a partition, and marks it as changed.
    fn drop_queue(&mut self, partition: &TopicPartition) {
        while let Some(received) = self.partitions.get_mut(partition).and_then(|known| known.unread.pop()) {
            self.release(&received);
        }
        self.changed.insert(partition.clone());
    }

    fn follow_stream(&mut self, next_offset: i64) {
        let leased = self.reader.stream.partition.as_ref();
        if let Some(buffered) = leased.and_then(|partition| self.partitions.get_mut(partition)) {
            buffered.follow_stream(next_offset, self.stores_offsets);
        }
    }

    /// Takes back the records that the stream has not returned.
    fn end_lease(&mut self) {
        let next_offset = self.reader.stream.next_offset.swap(LEASE_ENDED, Ordering::Relaxed);
        self.follow_stream(next_offset);
        self.reader.stream.partition = None;
    }

    fn end_lease_of(&mut self, partition: &TopicPartition) {
        if self.reader.stream.partition.as_ref() == Some(partition) {
            self.end_lease();
        }
    }
}
