//! The driver's side of the buffer: it adds records and errors, within the limits for memory.

use milena_protocol::Uuid;

use super::buffered_partition::{BufferedItem, PartitionHealth};
use super::{BufferState, FetchBuffer, NodeShare};
use crate::cluster::{NodeId, TopicPartition};
use crate::consumer::fetched_batches::SparseResponses;
use crate::consumer::{FetchId, FetchPosition, FetchedBatches, Handling};
use crate::error::Error;

/// The next fetch from a broker is sent when less than 1/`READ_AHEAD_SHARE` of fetch.max.bytes is
/// unread. This keeps the application busy with little memory.
const READ_AHEAD_SHARE: usize = 4;

impl FetchBuffer {
    /// Adds fetched batches. Returns false and drops them if they were requested before the last
    /// assignment or seek.
    pub(in crate::consumer) fn push(
        &self,
        id: FetchId,
        node: NodeId,
        fetched: FetchedBatches,
    ) -> bool {
        self.with(|state| {
            let partition = fetched.partition.clone();
            if state.compactor.is_due(&fetched, state.partitions.len()) {
                state.release_sparse_responses();
            }

            let is_at_end =
                state.options.reports_ends && fetched.next_offset >= fetched.high_watermark;
            let Some(buffered) = state.current(id, &partition) else { return false };
            if buffered.health == PartitionHealth::Failed {
                return false;
            }

            buffered.health = PartitionHealth::Good;
            buffered.log.start_offset = fetched.log_start_offset;
            buffered.log.high_watermark = Some(fetched.high_watermark);

            let was_empty = !buffered.has_unread();
            let has_batches = !fetched.batches.is_empty();
            let end = fetched.next_offset;
            let memory = fetched.memory();
            if has_batches {
                buffered.unread.push(node, fetched, &self.config);
            }

            let is_new_end = is_at_end && buffered.log.reported_end.replace(end) != Some(end);
            if is_new_end {
                buffered.unread.queue.push_back(BufferedItem::EndReached(end));
            }

            if has_batches {
                let share = state.nodes.entry(node).or_default();
                share.bytes += memory;
                share.needs_review |= share.is_crowded();
            }
            if has_batches || is_new_end {
                state.wake_reader(&partition, was_empty);
            }
            true
        })
    }

    /// Ends the reading of a partition with an error. The application gets it after the unread
    /// records.
    pub(in crate::consumer) fn fail(&self, id: FetchId, partition: &TopicPartition, error: Error) {
        self.push_error(id, partition, error, PartitionHealth::Failed);
    }

    /// Reports an error to the application while the driver keeps retrying. No further error is
    /// reported until a fetch has succeeded.
    pub(in crate::consumer) fn report(
        &self,
        id: FetchId,
        partition: &TopicPartition,
        error: Error,
    ) {
        self.push_error(id, partition, error, PartitionHealth::Retrying);
    }

    fn push_error(
        &self,
        id: FetchId,
        partition: &TopicPartition,
        error: Error,
        health: PartitionHealth,
    ) {
        self.with(|state| {
            let Some(buffered) = state.current(id, partition) else { return };
            if buffered.health == health || buffered.health == PartitionHealth::Failed {
                return;
            }

            let was_empty = !buffered.has_unread();
            buffered.health = health;
            buffered.unread.queue.push_back(BufferedItem::Failed(error));
            state.wake_reader(partition, was_empty);
        });
    }

    /// Moves the position of a partition. If it has unread records, the move takes effect only
    /// after the application has taken them.
    pub(in crate::consumer) fn set_position(
        &self,
        id: FetchId,
        partition: &TopicPartition,
        position: FetchPosition,
        topic_id: Uuid,
    ) {
        self.with(|state| {
            // Held records wait until a transaction has committed the start of their partition. If
            // the topic was recreated, that commit can never happen, so drop them.
            let handling = state.options.handling;
            if let Some(buffered) = state.current(id, partition)
                && buffered.is_held(handling, &self.config)
                && !buffered.offsets().is_of_topic(topic_id)
            {
                buffered.unread.current = None;
                state.drop_queue(partition);
            }

            let Some(buffered) = state.partitions.get_mut(partition).filter(|known| known.id == id)
            else {
                return;
            };
            if buffered.has_unread() {
                // An item without batches carries the new position through the queue, so that it
                // takes effect after the records before it.
                let empty = FetchedBatches::empty(partition.clone(), topic_id, position);
                buffered.unread.queue.push_back(BufferedItem::Batches(NodeId::MIN, empty));
            } else {
                buffered.move_to(position, topic_id, &mut state.last_id);
                // The `TransactSession` may have to commit this start offset before it returns
                // records.
                if state.options.handling == Handling::Transaction {
                    state.wakers.extend(state.reader.waker.take());
                }
            }
        });
    }

    /// Forgets the position of a partition, because its start is looked up again in the topic with
    /// this id. No fetch has succeeded since that start, so the partition has no records.
    pub(in crate::consumer) fn discard_start(
        &self,
        id: FetchId,
        partition: &TopicPartition,
        topic_id: Uuid,
    ) {
        self.with(|state| {
            let Some(buffered) = state.current(id, partition) else { return };
            // The position may still wait in the queue, behind an error that was not polled yet.
            buffered.unread.queue.retain(|item| item.batches().is_none());
            buffered.offsets().topic_found(topic_id, None);
        });
    }

    /// Returns how many bytes the next fetch from `node` may have. `brokers` is the number of
    /// brokers that the consumer fetches from.
    ///
    /// Returns None if the unread bytes have reached the read-ahead limit. The driver is then woken
    /// when they have fallen to half of that limit, because waking it earlier would cause many
    /// small fetches.
    pub(in crate::consumer) fn room(&self, node: NodeId, brokers: usize) -> Option<usize> {
        self.with(|state| {
            let mut limit = self.config.broker_limit();
            if let Some(total) = state.options.unread_limit {
                limit = limit.min(total.div_ceil(brokers));
            }
            let read_ahead = limit.div_ceil(READ_AHEAD_SHARE);
            let share = state.nodes.entry(node).or_default();

            // A slow reader must not stop the others, so the limit applies to each partition: see
            // `is_behind`.
            if !state.own_readers.is_empty() {
                share.crowded_above = Some(limit - read_ahead);
                return Some(read_ahead);
            }
            share.crowded_above = None;

            if share.bytes >= read_ahead {
                let was_full = share.wake_at_bytes.replace(read_ahead / 2).is_some();
                if !was_full {
                    // If the reader is waiting although the buffer is full, the records belong to
                    // paused partitions. Wake it so that it evicts them.
                    state.wakers.extend(state.reader.waker.take());
                }
            }

            if share.wake_at_bytes.is_some() { None } else { Some(limit - share.bytes) }
        })
    }

    /// Whether the reader of a partition has nothing to read, and waits.
    pub(in crate::consumer) fn is_awaited(&self, partition: &TopicPartition) -> bool {
        self.with(|state| state.is_awaited(partition))
    }

    /// Returns the size to which the fetch of a partition may grow. Each reader holds one fetch
    /// that does not count against fetch.max.bytes, so that limit is divided by the number of
    /// readers.
    pub(in crate::consumer) fn reader_share(&self) -> usize {
        let readers = self
            .with(|state| if state.own_readers.is_empty() { 1 } else { state.partitions.len() });
        self.config.broker_limit() / readers.max(1)
    }

    /// Whether the next fetch must leave a partition out until its reader has read more. This is
    /// always false unless some partition has its own reader.
    ///
    /// That is the case if the partition's own reader has max.partition.fetch.bytes unread, or if
    /// another response could exceed the broker's limit. But a reader that waits always gets
    /// records, because the others may never read theirs. So the memory exceeds the limit by at
    /// most one fetch for each reader, and no fetched record is dropped to make room for another
    /// reader.
    pub(in crate::consumer) fn is_behind(&self, partition: &TopicPartition, node: NodeId) -> bool {
        self.with(|state| {
            if state.own_readers.is_empty() {
                return false;
            }

            let must_yield = state.nodes.get(&node).is_some_and(NodeShare::is_crowded)
                && !state.is_awaited(partition);
            let Some(buffered) = state.partitions.get_mut(partition) else { return false };
            let is_full = state.own_readers.contains(partition)
                && buffered.unread.bytes >= self.config.partition_limit();

            buffered.reader.is_behind = is_full || must_yield;
            buffered.reader.is_behind
        })
    }
}

impl BufferState {
    /// Marks partitions as changed if other partitions' records may have put them
    /// [behind](FetchBuffer::is_behind), so that the driver checks them again.
    pub(super) fn review_crowded_shares(&mut self) {
        if !self.nodes.values().any(|share| share.needs_review) {
            return;
        }
        self.nodes.values_mut().for_each(|share| share.needs_review = false);

        for (partition, buffered) in &self.partitions {
            if !buffered.reader.is_behind && !self.is_awaited(partition) {
                self.changed.insert(partition.clone());
            }
        }
    }

    fn release_sparse_responses(&mut self) {
        let sparse = SparseResponses::find(self.held_batches().map(|fetched| &*fetched));
        for fetched in self.held_batches() {
            sparse.release(fetched);
        }
    }

    fn held_batches(&mut self) -> impl Iterator<Item = &mut FetchedBatches> {
        self.partitions.values_mut().flat_map(|buffered| {
            let queued = buffered.unread.queue.iter_mut().filter_map(BufferedItem::batches_mut);
            buffered.unread.current.iter_mut().chain(queued)
        })
    }
}
