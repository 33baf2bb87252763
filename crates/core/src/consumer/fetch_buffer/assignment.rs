//! Changes of the application's partitions: assign, revoke, seek and pause.

use std::collections::{BTreeMap, BTreeSet};

use milena_protocol::Uuid;

use super::buffered_partition::{
    BufferedPartition, Ownership, PartitionHealth, PartitionProgress, UnreadRecords,
};
use super::{BufferState, FetchBuffer};
use crate::cluster::TopicPartition;
use crate::consumer::subscription_state::WantedFetch;
use crate::consumer::{FetchStart, FetchedBatches, StartAt};

impl FetchBuffer {
    /// Replaces the partitions. A partition that stays with the same start keeps its state: if it has failed, it stays stopped.
    pub(in crate::consumer) fn assign(&self, starts: BTreeMap<TopicPartition, StartAt>) {
        self.with(|state| {
            let dropped = state.partitions.keys().filter(|partition| !starts.contains_key(partition));
            state.remove(&dropped.cloned().collect());
            for (partition, start) in starts {
                match state.partitions.get_mut(&partition) {
                    None => state.add(partition, start, Uuid::ZERO, Ownership::Owned),
                    Some(kept) if kept.assigned.1 == start => {}
                    Some(kept) => {
                        kept.assigned.1 = start;
                        state.seek(&partition, FetchStart::At(start));
                    }
                }
            }
        });
    }

    /// Adds partitions of a group, each with its assigned topic id. They are not fetched before [`open`](Self::open).
    pub(in crate::consumer) fn announce(&self, partitions: &BTreeMap<TopicPartition, Uuid>) {
        self.with(|state| {
            state.has_been_member = true;
            for (partition, topic_id) in partitions {
                state.add(partition.clone(), StartAt::Committed, *topic_id, Ownership::Announced);
            }
        });
    }

    /// Starts reading announced partitions.
    pub(in crate::consumer) fn open(&self, partitions: &BTreeSet<TopicPartition>) {
        self.with(|state| state.set_ownership(partitions, Ownership::Owned));
    }

    /// Returns no more records of these partitions, but keeps their positions for a commit.
    pub(in crate::consumer) fn revoke(&self, partitions: &BTreeSet<TopicPartition>) {
        self.with(|state| state.set_ownership(partitions, Ownership::Revoked));
    }

    /// Removes partitions with their records, positions and pauses.
    pub(in crate::consumer) fn remove(&self, partitions: &BTreeSet<TopicPartition>) {
        self.with(|state| state.remove(partitions));
    }

    /// Returns records only of the topics for which `is_subscribed` is true. Does nothing after a newer subscription:
    /// the driver may still apply the previous one while the application changes it.
    pub(in crate::consumer) fn select(&self, version: u64, is_subscribed: impl Fn(&str) -> bool) {
        // The filter may be the application's code, so it runs without the lock.
        for partition in self.partitions() {
            let is_subscribed = is_subscribed(&partition.topic);
            self.with(|state| {
                if version >= state.subscription_version {
                    state.subscription_version = version;
                    state.set_flag(&partition, |buffered| &mut buffered.is_subscribed, is_subscribed);
                }
            });
        }
    }

    /// Pauses or resumes a partition. Returns false if it is not assigned.
    pub(in crate::consumer) fn set_paused(&self, partition: &TopicPartition, is_paused: bool) -> bool {
        self.with(|state| state.set_flag(partition, |buffered| &mut buffered.is_paused, is_paused))
    }

    /// Drops the fetched records of a partition, and continues at `start`. Returns false if it is not assigned.
    pub(in crate::consumer) fn seek(&self, partition: &TopicPartition, start: StartAt) -> bool {
        self.with(|state| match state.partitions.get_mut(partition) {
            Some(buffered) if state.is_transactional && buffered.progress.uncommitted().is_some() => {
                buffered.progress.deferred_seek = Some(start);
                true
            }
            _ => state.seek(partition, FetchStart::At(start)),
        })
    }

    /// Goes back to the start of batches that a poll has returned. Unlike a seek, it stays in their topic and checks their leader epoch.
    pub(in crate::consumer) fn fetch_again(&self, fetched: &FetchedBatches) {
        self.with(|state| state.seek(&fetched.partition, fetched.resumption()));
    }

    /// From now on, a seek waits for the commit of the partition's records. It would erase the offsets to commit or to go back to.
    /// And a partition returns no records while its start is unsaved.
    pub(in crate::consumer) fn set_transactional(&self) {
        self.with(|state| state.is_transactional = true);
    }

    /// Whether a `TransactLoop` reads. Only that loop may then commit and rewind.
    pub(in crate::consumer) fn is_transactional(&self) -> bool {
        self.with(|state| state.is_transactional)
    }

    /// Runs the seek that has waited for a commit. Returns whether there was one.
    pub(in crate::consumer) fn run_deferred_seek(&self, partition: &TopicPartition) -> bool {
        self.with(|state| {
            let start = state.partitions.get(partition).and_then(|buffered| buffered.progress.deferred_seek);
            start.is_some_and(|start| state.seek(partition, FetchStart::At(start)))
        })
    }

    /// Goes back to the last confirmed commit, for a new reader. With auto-commit, the handled records count as committed.
    pub(in crate::consumer) fn rewind(&self, partition: &TopicPartition, auto_commit: bool) {
        self.with(|state| {
            let Some(BufferedPartition { progress, start, .. }) = state.partitions.get(partition) else {
                return;
            };
            let position = if auto_commit { progress.handled } else { progress.committed };
            let start = position.map_or(*start, |position| FetchStart::Resume(position, progress.topic_id));
            state.seek(partition, start);
        });
    }

    /// Returns all partitions.
    pub(in crate::consumer) fn partitions(&self) -> Vec<TopicPartition> {
        self.partitions_with(|_| true)
    }

    /// Returns the paused partitions.
    pub(in crate::consumer) fn paused(&self) -> Vec<TopicPartition> {
        self.partitions_with(|buffered| buffered.is_paused)
    }

    /// Returns the partitions that are past their `assigned` callback, and not revoked.
    pub(in crate::consumer) fn opened(&self) -> Vec<TopicPartition> {
        self.partitions_with(|buffered| buffered.ownership == Ownership::Owned)
    }

    /// Returns the partitions whose position is known.
    pub(in crate::consumer) fn positioned(&self) -> Vec<TopicPartition> {
        self.partitions_with(|buffered| buffered.progress.position.is_some())
    }

    fn partitions_with(&self, is_wanted: fn(&BufferedPartition) -> bool) -> Vec<TopicPartition> {
        self.with(|state| {
            let wanted = state.partitions.iter().filter(|(_, buffered)| is_wanted(buffered));
            wanted.map(|(partition, _)| partition.clone()).collect()
        })
    }

    /// Takes the partitions that have changed since the last call. None means that the driver must drop the partition.
    pub(in crate::consumer) fn take_changes(&self) -> Vec<(TopicPartition, Option<WantedFetch>)> {
        let wanted = |buffered: &BufferedPartition| {
            let BufferedPartition { id, start, owned_topic_id, ownership, health, .. } = *buffered;
            let is_read = ownership == Ownership::Owned && health != PartitionHealth::Failed;
            is_read.then_some(WantedFetch { id, start, owned_topic_id, is_paused: !buffered.is_readable() })
        };
        self.with(|state| {
            let changed = std::mem::take(&mut state.changed).into_iter();
            changed
                .map(|partition| (partition.clone(), state.partitions.get(&partition).and_then(wanted)))
                .collect()
        })
    }
}

impl BufferState {
    fn add(&mut self, partition: TopicPartition, start: StartAt, topic_id: Uuid, ownership: Ownership) {
        self.drop_queue(&partition);
        let mut buffered = BufferedPartition::new(self.last_id.advance(), start, topic_id, ownership);
        if self.stores_offsets && start != StartAt::Committed {
            buffered.progress.keep_stored(&PartitionProgress::default());
        }
        self.partitions.insert(partition, buffered);
    }

    fn set_flag(
        &mut self,
        partition: &TopicPartition,
        flag: fn(&mut BufferedPartition) -> &mut bool,
        value: bool,
    ) -> bool {
        let Some(buffered) = self.partitions.get_mut(partition) else { return false };
        if std::mem::replace(flag(buffered), value) != value {
            self.end_lease_of(partition);
            self.changed.insert(partition.clone());
            self.wake_reader(partition);
        }
        true
    }

    fn set_ownership(&mut self, partitions: &BTreeSet<TopicPartition>, ownership: Ownership) {
        for partition in partitions {
            self.end_lease_of(partition);
            self.drop_queue(partition);
            if let Some(buffered) = self.partitions.get_mut(partition) {
                buffered.id = self.last_id.advance();
                buffered.ownership = ownership;
                self.wakers.extend(buffered.reader.waker.take());
            }
        }
    }

    fn remove(&mut self, partitions: &BTreeSet<TopicPartition>) {
        self.set_ownership(partitions, Ownership::Revoked);
        for partition in partitions {
            if self
                .partitions
                .remove(partition)
                .is_some_and(|removed| removed.progress.uncommitted().is_some())
            {
                self.lost = Some(partition.clone());
            }
        }
        self.reader.ready.retain(|partition| !partitions.contains(partition));
    }

    fn seek(&mut self, partition: &TopicPartition, start: FetchStart) -> bool {
        self.end_lease_of(partition);
        self.drop_queue(partition);
        let Some(buffered) = self.partitions.get_mut(partition) else { return false };
        buffered.id = self.last_id.advance();
        buffered.start = start;
        buffered.health = PartitionHealth::Good;
        buffered.unread = UnreadRecords::default();
        buffered.progress_since = buffered.id;
        let progress = PartitionProgress::new(start, buffered.owned_topic_id);
        let before = std::mem::replace(&mut buffered.progress, progress);
        if self.stores_offsets {
            buffered.progress.keep_stored(&before);
        }
        true
    }
}
