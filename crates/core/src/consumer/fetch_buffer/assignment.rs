//! Changes of the application's partitions: assign, revoke, seek and pause.

use std::collections::{BTreeMap, BTreeSet};

use milena_protocol::Uuid;

use super::buffered_partition::{BufferedPartition, LogBounds, Ownership, PartitionHealth};
use super::{BufferState, FetchBuffer};
use crate::cluster::TopicPartition;
use crate::consumer::subscription_state::WantedFetch;
use crate::consumer::{FetchStart, Handling, StartAt};

impl FetchBuffer {
    /// Replaces the partitions. A partition that remains assigned with the same start position
    /// keeps its state: if it has failed, it stays stopped.
    pub(in crate::consumer) fn assign(&self, starts: BTreeMap<TopicPartition, StartAt>) {
        self.with(|state| {
            let dropped =
                state.partitions.keys().filter(|partition| !starts.contains_key(partition));
            state.remove(&dropped.cloned().collect());

            for (partition, start) in starts {
                match state.partitions.get_mut(&partition) {
                    None => state.add(partition, start, Uuid::ZERO, Ownership::Owned),
                    Some(kept) if kept.assigned_start == start => {}
                    Some(kept) => {
                        kept.assigned_start = start;
                        state.seek(&partition, start);
                    }
                }
            }
        });
    }

    /// Adds partitions of a group, each with its assigned topic id. They are not fetched before
    /// [`open`](Self::open).
    pub(in crate::consumer) fn announce(&self, partitions: &BTreeMap<TopicPartition, Uuid>) {
        self.with(|state| {
            for (partition, topic_id) in partitions {
                state.add(partition.clone(), StartAt::Committed, *topic_id, Ownership::Announced);
            }
        });
    }

    /// Starts reading announced partitions.
    pub(in crate::consumer) fn open(&self, partitions: &BTreeSet<TopicPartition>) {
        self.with(|state| state.set_ownership(partitions, Ownership::Owned));
    }

    /// Stops delivering records of these partitions, but keeps their positions for a commit.
    pub(in crate::consumer) fn revoke(&self, partitions: &BTreeSet<TopicPartition>) {
        self.with(|state| state.set_ownership(partitions, Ownership::Revoked));
    }

    /// Removes partitions with their records, positions and pauses.
    pub(in crate::consumer) fn remove(&self, partitions: &BTreeSet<TopicPartition>) {
        self.with(|state| state.remove(partitions));
    }

    /// Stops delivering records of the topics for which `is_subscribed` is false. Does nothing if a
    /// newer subscription was already applied, because the driver may still be applying the
    /// previous one while the application changes it.
    ///
    /// Returns true if a topic was resubscribed before its partitions were removed. Those
    /// partitions stay hidden until they are assigned again. It must not matter whether their
    /// revocation has begun, because the driver can begin it between any two calls of the
    /// application.
    pub(in crate::consumer) fn select(
        &self,
        version: u64,
        is_subscribed: impl Fn(&str) -> bool,
    ) -> bool {
        let mut is_any_resubscribed = false;

        // The filter may be the application's code, so it runs without the lock.
        for partition in self.partitions_with(|_| true) {
            let is_subscribed = is_subscribed(&partition.topic);
            self.with(|state| {
                if version < state.subscription_version {
                    return;
                }
                state.subscription_version = version;

                if is_subscribed {
                    is_any_resubscribed |=
                        state.partitions.get(&partition).is_some_and(|known| !known.is_subscribed);
                } else {
                    state.set_flag(&partition, |buffered| &mut buffered.is_subscribed, false);
                }
            });
        }

        is_any_resubscribed
    }

    /// Pauses or resumes a partition. Returns false if it is not assigned.
    pub(in crate::consumer) fn set_paused(
        &self,
        partition: &TopicPartition,
        is_paused: bool,
    ) -> bool {
        self.with(|state| {
            if !is_paused {
                state.forget_end_of_paused(partition);
            }
            state.set_flag(partition, |buffered| &mut buffered.is_paused, is_paused)
        })
    }

    /// Drops the fetched records of a partition, and continues at `start`. Returns false if it is
    /// not assigned.
    pub(in crate::consumer) fn seek(&self, partition: &TopicPartition, start: StartAt) -> bool {
        self.with(|state| {
            let Some(buffered) = state.partitions.get_mut(partition) else { return false };
            if buffered.offsets().seek_requested(start) {
                state.seek(partition, start);
            }
            true
        })
    }

    /// Like [`seek`](Self::seek), and forgets the offsets.
    pub(in crate::consumer) fn reassign(&self, partition: &TopicPartition, start: StartAt) -> bool {
        self.with(|state| {
            state.lost.remove(partition);
            let handling = state.options.handling;
            let Some(buffered) = state.clear(partition) else { return false };
            buffered.offsets().reassigned(handling);

            state.seek(partition, start);
            true
        })
    }

    /// Goes back to the last confirmed commit or seek. With auto-commit, the handled records count
    /// as committed. Returns the seek that was waiting for the commit of a transaction, and is now
    /// discarded.
    pub(in crate::consumer) fn rewind(
        &self,
        partition: &TopicPartition,
        has_auto_commit: bool,
    ) -> Option<StartAt> {
        self.with(|state| {
            let buffered = state.restart(partition)?;
            let id = buffered.id;
            let discarded = buffered.offsets().deferred_seek();

            buffered.start =
                buffered.offsets().rewound(id, has_auto_commit).unwrap_or(buffered.start);
            discarded
        })
    }

    pub(in crate::consumer) fn has_partition_of(&self, topic: &str) -> bool {
        self.with(|state| state.partitions.keys().any(|partition| *partition.topic == *topic))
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
        self.partitions_with(|buffered| buffered.offsets().position().is_some())
    }

    fn partitions_with(
        &self,
        is_wanted: fn(&mut BufferedPartition) -> bool,
    ) -> Vec<TopicPartition> {
        self.collect(|partition, buffered| is_wanted(buffered).then(|| partition.clone()))
    }

    /// Takes the partitions that have changed since the last call, each with what the driver should
    /// fetch. A partition comes with None if the driver must stop fetching it and forget it.
    pub(in crate::consumer) fn take_changes(&self) -> Vec<(TopicPartition, Option<WantedFetch>)> {
        let wanted = |buffered: &BufferedPartition| {
            let BufferedPartition { id, start, owned_topic_id, ownership, health, .. } = *buffered;
            if ownership != Ownership::Owned || health == PartitionHealth::Failed {
                return None;
            }
            Some(WantedFetch { id, start, owned_topic_id, is_paused: !buffered.is_readable() })
        };

        self.with(|state| {
            state.review_crowded_shares();

            let changed = std::mem::take(&mut state.changed).into_iter();
            changed
                .map(|partition| {
                    (partition.clone(), state.partitions.get(&partition).and_then(wanted))
                })
                .collect()
        })
    }
}

impl BufferState {
    fn add(
        &mut self,
        partition: TopicPartition,
        start: StartAt,
        topic_id: Uuid,
        ownership: Ownership,
    ) {
        self.clear(&partition);
        let buffered = BufferedPartition::new(
            self.last_id.advance(),
            start,
            topic_id,
            ownership,
            self.options.handling,
        );
        self.partitions.insert(partition, buffered);
    }

    /// Sets the field of a partition that `flag` selects. Returns false if it is not assigned.
    fn set_flag(
        &mut self,
        partition: &TopicPartition,
        flag: fn(&mut BufferedPartition) -> &mut bool,
        value: bool,
    ) -> bool {
        let Some(buffered) = self.partitions.get_mut(partition) else { return false };

        if std::mem::replace(flag(buffered), value) != value {
            buffered.end_lease();
            self.changed.insert(partition.clone());
            // The flag may have hidden records that are readable again, so a watcher is woken too.
            let was_empty = true;
            self.wake_reader(partition, was_empty);
        }
        true
    }

    fn set_ownership(&mut self, partitions: &BTreeSet<TopicPartition>, ownership: Ownership) {
        for partition in partitions {
            self.drop_queue(partition);
            if let Some(buffered) = self.partitions.get_mut(partition) {
                buffered.end_lease();
                buffered.id = self.last_id.advance();
                buffered.ownership = ownership;
                self.wakers.extend(buffered.reader.waker.take());
            }
        }
    }

    fn remove(&mut self, partitions: &BTreeSet<TopicPartition>) {
        self.set_ownership(partitions, Ownership::Revoked);

        // Remember the partitions that leave with uncommitted records, because a transaction with
        // the results of those records must not commit.
        let mut lost = BTreeMap::new();
        for partition in partitions {
            if let Some(mut removed) = self.partitions.remove(partition)
                && let Some(offset) = removed.offsets().revoked()
            {
                lost.insert(partition.clone(), offset);
            }
        }
        if !lost.is_empty() {
            self.lost = lost;
        }

        self.reader.ready.retain(|partition| !partitions.contains(partition));
    }

    pub(super) fn seek(&mut self, partition: &TopicPartition, start: StartAt) {
        let Some(buffered) = self.restart(partition) else { return };

        let id = buffered.id;
        let topic_id = buffered.owned_topic_id;
        buffered.start = FetchStart::At(start);
        buffered.offsets().sought(id, start, topic_id);

        // The `TransactSession` has to commit this start offset before it returns records.
        if self.options.handling == Handling::Transaction {
            self.wakers.extend(self.reader.waker.take());
        }
    }

    /// Fetches a paused partition again from its position, if its end was found before. The log may
    /// have grown during the pause, so a program that resumes and reads to the end needs a new
    /// [`EndReached`](crate::consumer::FetchOutcome::EndReached), and not the old one.
    fn forget_end_of_paused(&mut self, partition: &TopicPartition) {
        let Some(buffered) = self.partitions.get_mut(partition) else { return };
        let is_paused_at_end = buffered.is_paused && buffered.log.reported_end.is_some();
        if !is_paused_at_end || buffered.health != PartitionHealth::Good {
            return;
        }

        let Some(start) = buffered.offsets().resumption() else { return };
        if let Some(buffered) = self.restart(partition) {
            buffered.start = start;
        }
    }

    /// Clears a partition, and also forgets its error and what is known about its log.
    fn restart(&mut self, partition: &TopicPartition) -> Option<&mut BufferedPartition> {
        let buffered = self.clear(partition)?;
        buffered.health = PartitionHealth::Good;
        buffered.log = LogBounds::default();
        Some(buffered)
    }
}
