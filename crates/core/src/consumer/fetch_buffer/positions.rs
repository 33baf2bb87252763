//! The application's positions, and which records it has handled.
//!
//! A consumer in transactions must also commit start positions, although it has read no record (transactions_80). With
//! auto.offset.reset=latest or by_duration, the start depends on the time. If the group does not get it, the next member starts later,
//! and skips the records in between.
//!
//! It must also renew the offsets of quiet partitions (transactions_82). With KIP-848, and for a group without members, an offset
//! expires offsets.retention.minutes after its commit, however active the consumer is.

use std::collections::BTreeSet;
use std::ops::Bound;

use milena_protocol::Uuid;

use super::buffered_partition::{BufferedPartition, PartitionHealth, PartitionProgress, Received};
use super::{BufferState, FetchBuffer};
use crate::cluster::TopicPartition;
use crate::consumer::{ConsumerConfig, FetchId, FetchPosition, OffsetReset, RecordOrigin};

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
            let offsets = unread
                .queue
                .iter()
                .filter_map(Received::batches)
                .map(|fetched| fetched.next_offset - fetched.from);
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

    /// Moves the position back before the unhandled records of the last poll, so that no commit covers them.
    pub(in crate::consumer) fn take_back_last_poll(&self) {
        self.with(|state| {
            let Some(partition) = state.reader.last_polled.take().filter(|_| !state.stores_offsets) else {
                return;
            };
            let Some(progress) = state.partitions.get_mut(&partition).map(|known| &mut known.progress) else {
                return;
            };
            let offsets = progress.committable().zip(progress.position);
            if let Some((handled, _)) = offsets.filter(|(handled, position)| handled.offset < position.offset)
            {
                progress.position = Some(handled);
                state.lost = Some(partition);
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
    ///
    /// Ignores a record of an earlier assignment or of a deleted topic (field_31).
    pub(in crate::consumer) fn store(
        &self,
        partition: &TopicPartition,
        position: FetchPosition,
        origin: RecordOrigin,
    ) {
        self.with(|state| {
            state.stores_offsets = true;
            let is_owned = state.owns_record(partition, origin);
            let Some(buffered) = state.partitions.get_mut(partition).filter(|_| is_owned) else { return };
            let progress = &mut buffered.progress;
            let Some(start) = progress.committed.filter(|_| progress.is_of_topic(origin.topic_id)) else {
                return;
            };
            // After a seek back, the application wants the later records again, although it may have handled them.
            let is_valid = if origin.is_known() && origin.id < buffered.progress_since {
                position.offset <= start.offset
                    && progress.handled.is_none_or(|handled| handled.offset < position.offset)
            } else {
                // After a truncation or a reset, the position is before the record, and its offset stands for another one.
                let is_read = !origin.is_known()
                    || progress.position.is_some_and(|next| position.offset <= next.offset);
                is_read && start.offset <= position.offset
            };
            if is_valid {
                progress.handled = Some(position);
            }
        });
    }

    /// Whether the application may commit a record: it has had the partition without a break since the poll.
    pub(in crate::consumer) fn owns_record(&self, partition: &TopicPartition, origin: RecordOrigin) -> bool {
        self.with(|state| state.owns_record(partition, origin))
    }

    /// Whether the position of a partition has moved to a new topic with the name of the record's topic.
    pub(in crate::consumer) fn is_topic_replaced(
        &self,
        partition: &TopicPartition,
        origin: RecordOrigin,
    ) -> bool {
        self.with_progress(partition, |progress| !progress.is_of_topic(origin.topic_id)) == Some(true)
    }

    /// Returns the id of the topic that an offset without a record belongs to.
    pub(in crate::consumer) fn topic_id_of(&self, partition: &TopicPartition, offset: i64) -> Uuid {
        self.with_progress(partition, |progress| progress.topic_id_of(offset)).unwrap_or(Uuid::ZERO)
    }

    /// Binds a position that was found without the metadata to its topic.
    pub(in crate::consumer) fn note_topic_id(&self, partition: &TopicPartition, topic_id: Uuid) {
        self.with_progress(partition, |progress| {
            if progress.topic_id.is_zero() {
                progress.topic_id = topic_id;
            }
        });
    }

    /// Notes the commit of an offset that the application has named. Returns the id of the topic that the offset belongs to.
    pub(in crate::consumer) fn begin_commit(
        &self,
        partition: &TopicPartition,
        position: FetchPosition,
        origin: RecordOrigin,
    ) -> Uuid {
        let begin = |progress: &mut PartitionProgress| {
            let topic_id = if origin.topic_id.is_zero() {
                progress.topic_id_of(position.offset)
            } else {
                origin.topic_id
            };
            if progress.is_of_topic(topic_id) {
                progress.begin_commit(position);
            }
            topic_id
        };
        self.with_progress(partition, begin).unwrap_or(origin.topic_id)
    }

    /// Notes a commit of the polled records of one partition, or of all but `released`. Returns the offsets with their topic ids.
    ///
    /// If the application stores offsets, or other tasks read the partitions, the commit covers only the handled records.
    pub(in crate::consumer) fn begin_commit_of_polled(
        &self,
        of: Option<&TopicPartition>,
        released: &BTreeSet<TopicPartition>,
    ) -> Vec<(TopicPartition, FetchPosition, Uuid)> {
        self.with(|state| {
            let covers_polled = !state.stores_offsets && (of.is_some() || !state.is_split);
            let bound = of.map_or(Bound::Unbounded, Bound::Included);
            let wanted = state.partitions.range_mut((bound, bound));
            let begin = |(partition, buffered): (&TopicPartition, &mut BufferedPartition)| {
                let progress = &mut buffered.progress;
                let position = if covers_polled { progress.position } else { progress.committable() }?;
                progress.begin_commit(position);
                Some((partition.clone(), position, progress.topic_id))
            };
            wanted.filter(|(partition, _)| !released.contains(partition)).filter_map(begin).collect()
        })
    }

    /// Notes that the coordinator has accepted an offset of the application. Ignored after a seek or an assignment since `id`.
    pub(in crate::consumer) fn confirm_commit(
        &self,
        partition: &TopicPartition,
        position: FetchPosition,
        id: FetchId,
    ) {
        self.with(|state| {
            if let Some(buffered) =
                state.partitions.get_mut(partition).filter(|known| known.progress_since <= id)
            {
                buffered.progress.confirm_commit(position);
            }
        });
    }

    /// Notes that a transaction has committed a position.
    pub(in crate::consumer) fn mark_committed(&self, partition: &TopicPartition, position: FetchPosition) {
        self.with_progress(partition, |progress| {
            progress.begin_commit(position);
            progress.confirm_commit(position);
        });
    }

    /// Returns the handled positions with their topic ids.
    pub(in crate::consumer) fn handled(&self) -> Vec<(TopicPartition, FetchPosition, Uuid)> {
        self.collect(|progress| progress.committable())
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

impl BufferState {
    fn owns_record(&self, partition: &TopicPartition, origin: RecordOrigin) -> bool {
        match self.partitions.get(partition) {
            _ if !origin.is_known() => true,
            Some(buffered) => (buffered.assigned.0..=self.last_id).contains(&origin.id),
            None => !self.has_been_member,
        }
    }
}

impl FetchBuffer {
    /// Notes the offset that the group has for a partition.
    pub(in crate::consumer) fn set_group_offset(&self, partition: &TopicPartition, offset: Option<i64>) {
        self.with(|state| {
            let Some(buffered) = state.partitions.get_mut(partition) else { return };
            buffered.group_offset = offset;
            if buffered.has_unread() {
                state.wake_reader(partition);
            }
        });
    }

    /// Returns the unsaved starts of partitions without returned records, with their topic ids.
    pub(in crate::consumer) fn unsaved_starts(&self) -> Vec<(TopicPartition, FetchPosition, Uuid)> {
        self.with(|state| {
            let start_of = |(partition, buffered): (&TopicPartition, &BufferedPartition)| {
                let start = buffered.unsaved_start(&self.config)?;
                Some((partition.clone(), start, buffered.progress.topic_id))
            };
            state.partitions.iter().filter_map(start_of).collect()
        })
    }

    /// Makes the next transaction renew the unchanged offsets, and wakes a `TransactLoop` that waits for records.
    pub(in crate::consumer) fn begin_renewal(&self) {
        self.with(|state| {
            state.is_renewal_due = true;
            if state.is_transactional {
                state.wakers.extend(state.reader.waker.take());
            }
        });
    }

    /// Notes that a transaction has taken the offsets to renew.
    pub(in crate::consumer) fn end_renewal(&self) {
        self.with(|state| state.is_renewal_due = false);
    }

    /// Returns the positions that the group has already, with their topic ids. Empty unless a renewal is due.
    pub(in crate::consumer) fn offsets_to_renew(&self) -> Vec<(TopicPartition, FetchPosition, Uuid)> {
        self.with(|state| {
            if !state.is_renewal_due {
                return Vec::new();
            }
            let offset_of = |(partition, buffered): (&TopicPartition, &BufferedPartition)| {
                Some((partition.clone(), buffered.renewable_offset()?, buffered.progress.topic_id))
            };
            state.partitions.iter().filter_map(offset_of).collect()
        })
    }
}

impl BufferedPartition {
    /// Returns the position, if no record was returned since the last commit and the group has another offset.
    pub(super) fn unsaved_start(&self, config: &ConsumerConfig) -> Option<FetchPosition> {
        let depends_on_time =
            matches!(config.offset_reset, Some(OffsetReset::Latest | OffsetReset::ByDuration(_)));
        let is_start = depends_on_time && self.progress.uncommitted().is_none();
        self.progress.position.filter(|position| is_start && self.group_offset != Some(position.offset))
    }

    /// Returns the position, if no record was returned since the last commit and the group has this offset.
    fn renewable_offset(&self) -> Option<FetchPosition> {
        // Only a fetch shows in time that the topic was created again, and older brokers commit by name.
        let is_fetched = self.is_readable() && self.health == PartitionHealth::Good;
        let is_quiet = is_fetched && self.progress.uncommitted().is_none();
        self.progress.position.filter(|position| is_quiet && self.group_offset == Some(position.offset))
    }
}
