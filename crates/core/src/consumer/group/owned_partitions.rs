//! [`OwnedPartitions`]: the partitions of a member. Assigns them to the application, and revokes
//! them.
//!
//! A partition leaves a member in one of two ways. When it is *revoked*, the group waits for this
//! member, so there is time to finish the records in work, commit them, and run the callback. The
//! commit must come before the member tells the coordinator. If records up to 49 are handled but
//! the group still has offset 10, the next owner would process forty records again. The waits have
//! deadlines, because a member that holds up a rebalance for too long is removed from the group.
//!
//! When a partition is *lost*, another member may already own it and have committed later offsets.
//! So it is dropped at once, without a commit. See "Group membership" in docs/dev/design.md.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use milena_protocol::Uuid;

use super::group_channel::GroupChannel;
use super::{ConsumerTurn, GroupConfig, GroupProtocol, RebalanceEvent};
use crate::cluster::TopicPartition;
use crate::consumer::OffsetReset;
use crate::consumer::partition_offsets::ResumePoint;
use crate::time::Instant;

/// New partitions with the ids of their topics. The classic protocol assigns by name: its ids are
/// [`Uuid::ZERO`].
pub(super) type AddedPartitions = BTreeMap<TopicPartition, Uuid>;

/// The current step of a change. The time in a step is its deadline.
#[derive(Clone, Copy, Debug)]
enum ChangeStep {
    /// The application may still handle records of the revoked partitions.
    AwaitHandling(Instant),
    /// Their last offsets are being committed.
    Committing(Instant),
    /// The `revoked` callback runs.
    Revoking { has_commit_timed_out: bool },
    /// The offsets that the callback has stored or committed without waiting are being committed.
    Flushing(Instant),
    /// The `assigned` callback runs.
    Adding,
}

/// The partitions that belong to a member. There is one change at a time, because each waits for
/// the application.
#[derive(Debug)]
pub(super) struct OwnedPartitions {
    config: Arc<GroupConfig>,
    channel: Arc<GroupChannel>,
    partitions: BTreeSet<TopicPartition>,
    step: Option<ChangeStep>,
    /// The partitions of the current step.
    changing: BTreeSet<TopicPartition>,
    /// The partitions to add after the revocation.
    to_add: Option<AddedPartitions>,
    /// The partitions that were lost by the session timeout. They are kept until the next
    /// assignment that is not empty, or until the application unsubscribes.
    resume_points: BTreeMap<TopicPartition, ResumePoint>,
}

impl OwnedPartitions {
    pub(super) fn new(config: &Arc<GroupConfig>, channel: &Arc<GroupChannel>) -> Self {
        Self {
            config: Arc::clone(config),
            channel: Arc::clone(channel),
            partitions: BTreeSet::new(),
            step: None,
            changing: BTreeSet::new(),
            to_add: None,
            resume_points: BTreeMap::new(),
        }
    }

    /// Returns when [`advance`](Self::advance) must be called at the latest.
    pub(super) fn next_timeout(&self) -> Instant {
        match self.step {
            Some(
                ChangeStep::AwaitHandling(until)
                | ChangeStep::Committing(until)
                | ChangeStep::Flushing(until),
            ) => until,
            _ => Instant::FAR_FUTURE,
        }
    }

    pub(super) fn get(&self) -> &BTreeSet<TopicPartition> {
        &self.partitions
    }

    /// Applies an assignment: first revokes partitions, if there are any, and then adds the new
    /// ones.
    pub(super) fn change(
        &mut self,
        revoked: BTreeSet<TopicPartition>,
        added: AddedPartitions,
        turn: &mut ConsumerTurn<'_>,
    ) {
        tracing::info!(
            group = self.config.group_id,
            generation = turn.state.group.member.generation,
            revoked = revoked.len(),
            added = added.len(),
            "partitions were assigned"
        );

        if revoked.is_empty() {
            self.step = Some(self.add(&added, turn));
        } else {
            self.to_add = Some(added);
            self.revoke(revoked, turn);
        }
    }

    /// Revokes partitions. Polls return no more of their records. The change waits until the
    /// application has handled the records that it has, and until their offsets are committed.
    pub(super) fn revoke(
        &mut self,
        partitions: BTreeSet<TopicPartition>,
        turn: &mut ConsumerTurn<'_>,
    ) {
        self.channel.revoke(&partitions);
        turn.state.group.is_revoking = true;
        self.changing = partitions;
        self.step = Some(ChangeStep::AwaitHandling(turn.now + self.config.max_poll_interval));
    }

    fn add(&mut self, partitions: &AddedPartitions, turn: &ConsumerTurn<'_>) -> ChangeStep {
        turn.state.buffer.announce(partitions);

        // A member that returns to its group often gets an empty assignment first, while another
        // member still has to release the partitions. A lost partition that is missing from a later
        // assignment has moved, so its resume point is dropped here.
        if !partitions.is_empty() {
            for (partition, start) in std::mem::take(&mut self.resume_points) {
                turn.state.buffer.with_offsets(&partition, |offsets| offsets.inherit(start));
            }
        }

        self.partitions.extend(partitions.keys().cloned());
        self.changing = partitions.keys().cloned().collect();
        self.push_event(RebalanceEvent::Assigned, turn);
        ChangeStep::Adding
    }

    fn push_event(
        &self,
        event: fn(Vec<TopicPartition>) -> RebalanceEvent,
        turn: &ConsumerTurn<'_>,
    ) {
        self.channel
            .push_event(event(self.changing.iter().cloned().collect()), &turn.state.group.member);
    }

    /// Remembers where the partitions continue, before they are lost by the session timeout. Only
    /// `latest` needs that, because the other policies do not start at the end of the log.
    pub(super) fn save_resume_points(&mut self, turn: &ConsumerTurn<'_>) {
        if self.config.consumer.offset_reset != Some(OffsetReset::Latest) {
            return;
        }

        let points = turn.state.buffer.collect(|partition, buffered| {
            Some((partition.clone(), buffered.offsets().resume_point()?))
        });
        self.resume_points = points.into_iter().collect();
    }

    /// Keeps the resume points of the partitions that are being added, because their assignment is
    /// tried again.
    fn take_back_resume_points(&mut self, turn: &ConsumerTurn<'_>) {
        for partition in &self.changing {
            let start = turn
                .state
                .buffer
                .with_offsets(partition, |offsets| offsets.inherited_start(Uuid::ZERO));
            if let Some(start) = start.flatten() {
                self.resume_points.insert(partition.clone(), start);
            }
        }
    }

    pub(super) fn forget_resume_points(&mut self) {
        self.resume_points.clear();
    }

    /// Removes all partitions without waiting, because they may already belong to other members.
    pub(super) fn lose(&mut self, turn: &mut ConsumerTurn<'_>) {
        // Earlier events are obsolete: lost partitions need not be revoked.
        self.channel.lock().events.retain(|event| matches!(event, RebalanceEvent::Lost(_)));

        self.changing = self.partitions.clone();
        self.channel.revoke(&self.changing);
        if !self.changing.is_empty() {
            self.push_event(RebalanceEvent::Lost, turn);
        }

        self.remove_changing(turn);
        self.step = None;
        self.to_add = None;
    }

    fn remove_changing(&mut self, turn: &mut ConsumerTurn<'_>) {
        let removed = std::mem::take(&mut self.changing);
        let group = &mut turn.state.group;
        self.channel.remove(&removed);
        self.partitions.retain(|partition| !removed.contains(partition));
        group.released = None;
        group.is_revoking = false;
    }

    /// Asks the `CommitManager` for the last commit, and returns the deadline for it. The wait is
    /// at most half of max.poll.interval.ms, so that the coordinator does not remove the member
    /// meanwhile.
    fn release(&self, turn: &mut ConsumerTurn<'_>) -> Instant {
        turn.state.group.released =
            if self.changing.is_empty() { None } else { Some(self.changing.clone()) };
        turn.poll_again = true;

        turn.now
            + self.config.consumer.client.request_timeout.min(self.config.max_poll_interval / 2)
    }

    /// Continues the current change. Returns true when it is complete.
    pub(super) fn advance(&mut self, turn: &mut ConsumerTurn<'_>) -> bool {
        while let Some(step) = self.step {
            let is_committing = turn.state.group.released.is_some();
            self.step = match step {
                // The step still has to wait.
                ChangeStep::AwaitHandling(until)
                    if turn.now < until && self.channel.is_being_handled(&self.changing) =>
                {
                    return false;
                }
                ChangeStep::Committing(until) | ChangeStep::Flushing(until)
                    if turn.now < until && is_committing =>
                {
                    return false;
                }
                ChangeStep::Revoking { .. } | ChangeStep::Adding if self.channel.has_events() => {
                    return false;
                }

                // The step is over, and the next one begins.
                ChangeStep::AwaitHandling(_) => Some(ChangeStep::Committing(self.release(turn))),
                ChangeStep::Committing(_) => {
                    self.push_event(RebalanceEvent::Revoked, turn);
                    Some(ChangeStep::Revoking { has_commit_timed_out: is_committing })
                }
                // Commit again for what the callback has stored, unless the first commit has
                // already used up its time.
                ChangeStep::Revoking { has_commit_timed_out: false } => {
                    Some(ChangeStep::Flushing(self.release(turn)))
                }
                ChangeStep::Revoking { .. } | ChangeStep::Flushing(_) => {
                    self.remove_changing(turn);
                    self.to_add.take().map(|added| self.add(&added, turn))
                }
                ChangeStep::Adding => {
                    // With KIP-848, partitions whose `assigned` callback failed are dropped here,
                    // and the membership assigns them again later.
                    if self.config.protocol == GroupProtocol::Consumer
                        && self.channel.lock().has_callback_failed
                    {
                        self.take_back_resume_points(turn);
                        self.remove_changing(turn);
                    }
                    self.channel.open(std::mem::take(&mut self.changing));
                    None
                }
            };
        }
        true
    }
}
