//! The application's positions, and which records it has handled.

use std::collections::BTreeSet;

use milena_protocol::Uuid;

use super::{FetchBuffer, buffered_partition::PartitionProgress};
use crate::{
    cluster::TopicPartition,
    consumer::{FetchId, FetchPosition},
};

impl FetchBuffer {
    fn with_progress<T>(
        &self,
        partition: &TopicPartition,
        access: impl FnOnce(&mut PartitionProgress) -> T,
    ) -> Option<T> {
        self.with(|state| state.partitions.get_mut(partition).map(|buffered| access(&mut buffered.progress)))
    }

    /// Returns the position of the next record that the application gets from a partition, if known.
    pub(in crate::consumer) fn position(&self, partition: &TopicPartition) -> Option<FetchPosition> {
        self.with_progress(partition, |progress| progress.position)?
    }

    /// Returns the leader epoch of the record before `offset`, if that is the position or in the fetch that is being read.
    pub(in crate::consumer) fn epoch_before(&self, partition: &TopicPartition, offset: i64) -> Option<i32> {
        self.with(|state| {
            let buffered = state.partitions.get(partition)?;
            let current = buffered.unread.current.as_ref();
            let in_current = current.filter(|fetched| fetched.from < offset && offset <= fetched.next_offset);
            let position = buffered.progress.position.filter(|position| position.offset == offset);
            position.or(in_current.map(|fetched| fetched.position_at(offset)))?.offset_epoch
        })
    }

    /// Returns the distance from the application's position to the high watermark of a partition, if known.
    pub(in crate::consumer) fn lag(&self, partition: &TopicPartition) -> Option<i64> {
        let (end, position) =
            self.with_progress(partition, |known| known.high_watermark.zip(known.position))??;
        Some(end.saturating_sub(position.offset).max(0))
    }

    /// Returns the log start offset, the application's position and the high watermark, if known.
    pub(in crate::consumer) fn position_in_log(&self, partition: &TopicPartition) -> Option<[i64; 3]> {
        self.with_progress(partition, |known| {
            Some([known.log_start_offset, known.position?.offset, known.high_watermark?])
        })?
    }

    pub(in crate::consumer) fn prefetched(&self, partition: &TopicPartition) -> Option<(i64, usize)> {
        self.with(|state| {
            let unread = &state.partitions.get(partition)?.unread;
            let offsets =
                unread.queue.iter().flatten().map(|(_, fetched)| fetched.next_offset - fetched.from);
            Some((offsets.sum(), unread.bytes))
        })
    }

    pub(in crate::consumer) fn partition_count(&self) -> usize {
        self.with(|state| state.partitions.len())
    }

    /// Marks the records of the last poll as handled. `of` is the partition, if a partition reader polls.
    pub(in crate::consumer) fn mark_handled(&self, of: Option<&TopicPartition>) {
        self.with(|state| {
            let last_polled = state.reader.last_polled.take();
            let partition = of.or(last_polled.as_ref()).filter(|_| !state.stores_offsets);
            if let Some(buffered) = partition.and_then(|partition| state.partitions.get_mut(partition)) {
                buffered.progress.handled = buffered.progress.position;
            }
        });
    }

    /// Whether the last poll of the shared reader has returned records of one of these partitions.
    pub(in crate::consumer) fn is_being_handled(&self, partitions: &BTreeSet<TopicPartition>) -> bool {
        self.with(|state| {
            state.reader.last_polled.as_ref().is_some_and(|partition| partitions.contains(partition))
        })
    }

    /// From now on, polls do not mark records as handled.
    pub(in crate::consumer) fn require_store(&self) {
        self.with(|state| state.stores_offsets = true);
    }

    /// Marks all records before this position as handled. From now on, polls do not do that.
    pub(in crate::consumer) fn store(&self, partition: &TopicPartition, position: FetchPosition) {
        self.with(|state| {
            state.stores_offsets = true;
            let Some(buffered) = state.partitions.get_mut(partition) else { return };
            // A record from before the start belongs to an earlier assignment (field_31).
            if buffered.progress.committed.is_some_and(|committed| committed.offset <= position.offset) {
                buffered.progress.handled = Some(position);
            }
        });
    }

    /// Notes a commit of the application, so that auto-commit does not write a lower offset. Returns the id of the topic that the
    /// position belongs to; None if the partition is not assigned.
    pub(in crate::consumer) fn mark_committed(
        &self,
        partition: &TopicPartition,
        position: FetchPosition,
    ) -> Option<Uuid> {
        self.with_progress(partition, |progress| {
            (progress.handled, progress.committed) = (Some(position), Some(position));
            progress.topic_id
        })
    }

    /// Like [`mark_committed`](Self::mark_committed), for all known positions. Returns them with their topic ids.
    pub(in crate::consumer) fn mark_all_committed(&self) -> Vec<(TopicPartition, FetchPosition, Uuid)> {
        self.collect(|progress| {
            (progress.handled, progress.committed) = (progress.position, progress.position);
            progress.position
        })
    }

    /// Returns the handled positions with their topic ids.
    pub(in crate::consumer) fn handled(&self) -> Vec<(TopicPartition, FetchPosition, Uuid)> {
        self.collect(|progress| progress.handled)
    }

    /// Returns the positions that have moved since the last commit, with their topic ids.
    pub(in crate::consumer) fn uncommitted(&self) -> Vec<(TopicPartition, FetchPosition, Uuid)> {
        self.collect(|progress| progress.uncommitted())
    }

    /// Returns a partition that was removed with uncommitted records since the last call.
    pub(in crate::consumer) fn take_loss(&self) -> Option<TopicPartition> {
        self.with(|state| state.lost.take())
    }

    /// Forgets the lost partitions, unless the uncommitted records of this one were lost too.
    pub(in crate::consumer) fn forget_loss_if_owned(&self, partition: &TopicPartition) {
        self.with(|state| {
            state.lost.take_if(|_| {
                state
                    .partitions
                    .get(partition)
                    .is_some_and(|buffered| buffered.progress.uncommitted().is_some())
            })
        });
    }

    fn collect(
        &self,
        position: fn(&mut PartitionProgress) -> Option<FetchPosition>,
    ) -> Vec<(TopicPartition, FetchPosition, Uuid)> {
        self.with(|state| {
            let all =
                state.partitions.iter_mut().map(|(partition, buffered)| (partition, &mut buffered.progress));
            all.filter_map(|(partition, known)| Some((partition.clone(), position(known)?, known.topic_id)))
                .collect()
        })
    }

    /// Returns an id that is older than all later assignments.
    pub(in crate::consumer) fn last_id(&self) -> FetchId {
        self.with(|state| state.last_id)
    }

    /// Whether the application has had a partition without a break since `id`.
    pub(in crate::consumer) fn is_owned_since(&self, partition: &TopicPartition, id: FetchId) -> bool {
        self.with(|state| state.partitions.get(partition).is_some_and(|buffered| buffered.assigned.0 <= id))
    }
}
