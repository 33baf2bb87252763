//! Access to the [`PartitionOffsets`], which are under the buffer's lock because they must change
//! together with the unread records.

use std::collections::BTreeSet;

use milena_protocol::Uuid;

use super::FetchBuffer;
use super::buffered_partition::{BufferedItem, BufferedPartition};
use crate::cluster::TopicPartition;
use crate::consumer::{FetchId, FetchPosition, Handling, PartitionOffsets};

/// A snapshot of a partition. Offsets that are not known are None.
#[derive(Clone, Copy, Debug, Default)]
pub struct PartitionStatus {
    /// The position, if a poll has moved it since the last seek. A partition that was lost with
    /// uncommitted records still has it.
    pub delivered: Option<i64>,
    /// The offset after the handled records.
    pub handled: Option<i64>,
    /// The group's committed offset.
    pub committed: Option<i64>,
    /// Where the end of the partition was last reported.
    pub reported_end: Option<i64>,
    /// The log start offset, the position and the high watermark.
    pub position_in_log: Option<[i64; 3]>,
    /// The number of offsets that are fetched, but not delivered.
    pub unread_offsets: i64,
    /// The size of the fetches with these offsets.
    pub unread_bytes: usize,
}

/// A position in a partition, with the id of the topic that it belongs to.
#[derive(Debug)]
pub(in crate::consumer) struct PartitionPosition {
    pub(in crate::consumer) partition: TopicPartition,
    pub(in crate::consumer) position: FetchPosition,
    pub(in crate::consumer) topic_id: Uuid,
}

impl FetchBuffer {
    /// Reads the offsets of a partition, or passes an event to them. None if the partition is not
    /// assigned.
    pub(in crate::consumer) fn with_offsets<T>(
        &self,
        partition: &TopicPartition,
        access: impl FnOnce(&mut PartitionOffsets) -> T,
    ) -> Option<T> {
        self.with(|state| Some(access(state.partitions.get_mut(partition)?.offsets())))
    }

    /// Passes an event to the offsets of all partitions.
    pub(in crate::consumer) fn with_all_offsets(&self, event: impl FnMut(&mut PartitionOffsets)) {
        self.with(|state| {
            state.partitions.values_mut().map(BufferedPartition::offsets).for_each(event);
        });
    }

    /// Visits all partitions under one lock, and returns the results.
    pub(in crate::consumer) fn collect<T>(
        &self,
        mut visit: impl FnMut(&TopicPartition, &mut BufferedPartition) -> Option<T>,
    ) -> Vec<T> {
        self.with(|state| {
            state
                .partitions
                .iter_mut()
                .filter_map(|(name, buffered)| visit(name, buffered))
                .collect()
        })
    }

    /// Returns a position of each partition for which `select` has one, with its topic id.
    pub(in crate::consumer) fn positions(
        &self,
        select: impl Fn(&PartitionOffsets) -> Option<FetchPosition>,
    ) -> Vec<PartitionPosition> {
        self.collect(|partition, buffered| {
            let offsets = buffered.offsets();
            let position = select(offsets)?;
            let topic_id = offsets.origin().topic_id;
            Some(PartitionPosition { partition: partition.clone(), position, topic_id })
        })
    }

    pub(in crate::consumer) fn handling(&self) -> Handling {
        self.with(|state| state.options.handling)
    }

    pub(in crate::consumer) fn convert(&self, handling: Handling) {
        self.with(|state| state.options.handling = handling);
        self.with_all_offsets(|offsets| offsets.converted(handling));
    }

    /// Returns the position of the next record that the application gets from a partition, if
    /// known.
    pub(in crate::consumer) fn position(
        &self,
        partition: &TopicPartition,
    ) -> Option<FetchPosition> {
        self.with_offsets(partition, |offsets| offsets.position())?
    }

    /// Whether a partition is being fetched, and its next poll begins at `offset`.
    pub(in crate::consumer) fn is_read_next(
        &self,
        partition: &TopicPartition,
        offset: i64,
    ) -> bool {
        self.with(|state| {
            let Some(buffered) = state.partitions.get_mut(partition) else { return false };
            buffered.is_fetched()
                && buffered.offsets().position().is_some_and(|position| position.offset == offset)
        })
    }

    /// Returns the leader epoch of the record before `offset`. It is known only if `offset` is the
    /// current position, or lies in the fetch that is being read.
    pub(in crate::consumer) fn epoch_before(
        &self,
        partition: &TopicPartition,
        offset: i64,
    ) -> Option<i32> {
        self.with(|state| {
            let buffered = state.partitions.get_mut(partition)?;
            if let Some(position) = buffered.offsets().position()
                && position.offset == offset
            {
                return position.offset_epoch;
            }

            let current = buffered.unread.current.as_ref()?;
            let is_in_current = current.from < offset && offset <= current.next_offset;
            if is_in_current { current.position_at(offset).offset_epoch } else { None }
        })
    }

    /// Returns the distance from the application's position to the high watermark of a partition,
    /// if known.
    pub(in crate::consumer) fn lag(&self, partition: &TopicPartition) -> Option<i64> {
        let [_, position, end] = self.position_in_log(partition)?;
        Some(end.saturating_sub(position).max(0))
    }

    /// Returns the log start offset, the application's position and the high watermark, if known.
    pub(in crate::consumer) fn position_in_log(
        &self,
        partition: &TopicPartition,
    ) -> Option<[i64; 3]> {
        self.with(|state| state.partitions.get_mut(partition)?.position_in_log())
    }

    pub(in crate::consumer) fn status(&self, partition: &TopicPartition) -> PartitionStatus {
        self.with(|state| {
            let Some(buffered) = state.partitions.get_mut(partition) else {
                return PartitionStatus {
                    delivered: state.lost.get(partition).copied(),
                    ..Default::default()
                };
            };

            let queued = buffered.unread.queue.iter().filter_map(BufferedItem::batches);
            let unread =
                queued.map(|fetched| (fetched, fetched.from)).chain(buffered.remaining_batches());

            PartitionStatus {
                unread_offsets: unread
                    .clone()
                    .fold(0, |sum, (fetched, from)| sum.saturating_add(fetched.next_offset - from)),
                unread_bytes: unread.map(|(fetched, _)| fetched.size).sum(),
                delivered: buffered.offsets().delivered(),
                handled: buffered.offsets().committable().map(|handled| handled.offset),
                committed: buffered.offsets().committed(),
                reported_end: buffered.log.reported_end,
                position_in_log: buffered.position_in_log(),
            }
        })
    }

    /// Notes that a reader has finished with its last poll. `of` is the partition, if a partition
    /// reader polls.
    pub(in crate::consumer) fn mark_handled(&self, of: Option<&TopicPartition>) {
        self.with(|state| {
            let last_polled = state.reader.last_polled.take();
            if let Some(partition) = of.or(last_polled.as_ref())
                && let Some(buffered) = state.partitions.get_mut(partition)
            {
                buffered.offsets().handled();
            }
        });
    }

    /// Stops the partition of the last poll before its unhandled records, so that no commit covers
    /// them.
    pub(in crate::consumer) fn take_back_last_poll(&self) {
        self.with(|state| {
            if let Some(partition) = state.reader.last_polled.take()
                && let Some(buffered) = state.partitions.get_mut(&partition)
                && let Some(first) = buffered.offsets().poll_in_work()
            {
                state.stop(&partition, first);
                state.lost.insert(partition, first.offset);
            }
        });
    }

    /// Attaches the topic id to a start position that was chosen before the metadata was known.
    /// `id` is that of the assignment or seek.
    pub(in crate::consumer) fn note_topic_id(
        &self,
        id: FetchId,
        partition: &TopicPartition,
        topic_id: Uuid,
    ) {
        self.with_offsets(partition, |offsets| {
            let is_at_start = !offsets.has_sought_since(id) && offsets.delivered().is_none();
            if is_at_start || offsets.is_of_topic(topic_id) {
                offsets.topic_found(topic_id, offsets.position());
            }
        });
    }

    /// Notes that a transaction has committed a position, and continues with the seek or the
    /// records that have waited for that. Returns whether there was a seek.
    pub(in crate::consumer) fn confirm_transaction(
        &self,
        partition: &TopicPartition,
        position: FetchPosition,
        topic_id: Uuid,
        id: FetchId,
    ) -> bool {
        self.with(|state| {
            let Some(buffered) = state.partitions.get_mut(partition) else { return false };
            let seek = buffered.offsets().transaction_committed(position, topic_id, id);
            match seek {
                Some(start) => state.seek(partition, start),
                None => {
                    let was_empty = false;
                    state.wake_reader(partition, was_empty);
                }
            }
            seek.is_some()
        })
    }

    /// Returns a partition that was given up with uncommitted records since the last call.
    pub(in crate::consumer) fn take_loss(&self) -> Option<TopicPartition> {
        self.with(|state| std::mem::take(&mut state.lost).into_keys().next_back())
    }

    /// Forgets the lost partitions when a transaction begins, because it has no records from before
    /// its poll. `partition` is the one that was just polled. If it is gone or has no uncommitted
    /// records, it may have been lost after the poll, so the losses are kept.
    pub(in crate::consumer) fn forget_loss_if_owned(&self, partition: &TopicPartition) {
        self.with(|state| {
            if let Some(buffered) = state.partitions.get_mut(partition)
                && buffered.offsets().uncommitted().is_some()
            {
                state.lost.clear();
            }
        });
    }

    pub(in crate::consumer) fn partition_count(&self) -> usize {
        self.with(|state| state.partitions.len())
    }

    /// Whether the last poll of the shared reader has returned records of one of these partitions.
    pub(in crate::consumer) fn is_being_handled(
        &self,
        partitions: &BTreeSet<TopicPartition>,
    ) -> bool {
        self.with(|state| {
            state
                .reader
                .last_polled
                .as_ref()
                .is_some_and(|partition| partitions.contains(partition))
        })
    }

    /// Returns an id that is older than all later assignments.
    pub(in crate::consumer) fn last_id(&self) -> FetchId {
        self.with(|state| state.last_id)
    }
}

impl BufferedPartition {
    fn position_in_log(&mut self) -> Option<[i64; 3]> {
        Some([self.log.start_offset, self.offsets().position()?.offset, self.log.high_watermark?])
    }
}
