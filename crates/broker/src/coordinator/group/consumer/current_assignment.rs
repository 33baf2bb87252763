//! [`CurrentAssignment`]: the partitions that a member holds, and its next step towards the target
//! (Kafka: `CurrentAssignmentBuilder`).

use std::collections::{BTreeMap, BTreeSet};
use std::iter::repeat;

use milena_protocol::Uuid;
use milena_protocol::messages::consumer_group_current_member_assignment_value::{
    ConsumerGroupCurrentMemberAssignmentValue, TopicPartitions,
};
use milena_protocol::messages::consumer_group_heartbeat_request as heartbeat_request;

/// Partitions, each with the member epoch in which the member got it (KIP-1251).
type AssignmentEpochs = BTreeMap<TopicIdPartition, i32>;

/// How far a member is from its target. The numbers are the values that are stored in the log.
/// Kafka: `MemberState`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ReconciliationState {
    /// The member has all partitions of its epoch.
    Stable = 0,
    /// The member must revoke partitions before it gets the next epoch.
    UnrevokedPartitions = 1,
    /// The member waits for partitions that other members still hold.
    UnreleasedPartitions = 2,
}

/// The epoch and the partitions of a member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct CurrentAssignment {
    pub(crate) epoch: i32,
    pub(crate) previous_epoch: i32,
    pub(crate) state: ReconciliationState,
    pub(crate) assigned: AssignmentEpochs,
    /// Partitions that the member must revoke. No other member gets them until it has done so.
    pub(crate) revoking: AssignmentEpochs,
}

impl CurrentAssignment {
    /// The assignment of a new member.
    pub(crate) const fn empty() -> Self {
        Self {
            epoch: 0,
            previous_epoch: 0,
            state: ReconciliationState::Stable,
            assigned: BTreeMap::new(),
            revoking: BTreeMap::new(),
        }
    }

    /// The assignment of a member of a share group, which never revokes partitions or waits for
    /// them.
    pub(crate) fn shared(
        epoch: i32,
        previous_epoch: i32,
        assigned: impl Iterator<Item = TopicIdPartition>,
    ) -> Self {
        Self { epoch, previous_epoch, assigned: assigned.zip(repeat(0)).collect(), ..Self::empty() }
    }

    /// Returns the assigned partitions and those to revoke.
    pub(crate) fn held(&self) -> impl Iterator<Item = &TopicIdPartition> {
        self.assigned.keys().chain(self.revoking.keys())
    }

    /// Returns the epoch since which the member holds a partition.
    pub(crate) fn held_since(&self, partition: &TopicIdPartition) -> Option<i32> {
        self.assigned.get(partition).or_else(|| self.revoking.get(partition)).copied()
    }

    pub(crate) fn is_reconciled_to(&self, target_epoch: i32) -> bool {
        self.state == ReconciliationState::Stable && self.epoch == target_epoch
    }

    /// Returns the assignment that a static member gets when it restarts. The new process owns no
    /// partitions yet, so it has nothing to revoke.
    pub(crate) fn for_successor(&self, epoch: i32) -> Self {
        Self {
            epoch,
            assigned: self.assigned.keys().copied().zip(repeat(0)).collect(),
            ..Self::empty()
        }
    }

    /// Returns the next step towards `target`. The member first revokes the partitions that are not
    /// in the target. Only then does it get `target_epoch`, and those partitions of the target that
    /// no other member holds.
    pub(crate) fn next(
        &self,
        target_epoch: i32,
        target: &PartitionSet,
        owned: OwnedPartitions<'_>,
        is_held: impl Fn(&TopicIdPartition) -> bool,
    ) -> Self {
        let may_own = |partitions: &AssignmentEpochs| {
            !partitions.is_empty()
                && owned.may_include(|partition| partitions.contains_key(partition))
        };

        // The member has not confirmed the last revocation yet.
        if may_own(&self.revoking) {
            return self.clone();
        }

        let (mut assigned, revoking): (AssignmentEpochs, _) = self
            .assigned
            .clone()
            .into_iter()
            .partition(|(partition, _)| target.contains(partition));
        if may_own(&revoking) {
            return Self {
                state: ReconciliationState::UnrevokedPartitions,
                assigned,
                revoking,
                ..*self
            };
        }

        let mut state = ReconciliationState::Stable;
        for partition in target.iter().filter(|partition| !self.assigned.contains_key(partition)) {
            // `is_held` also counts the partitions that this member has just finished revoking. If
            // one of them is in its target again, there is no other member to wait for.
            if is_held(partition) && !self.revoking.contains_key(partition) {
                state = ReconciliationState::UnreleasedPartitions;
            } else {
                assigned.insert(*partition, target_epoch);
            }
        }

        let previous_epoch =
            if self.epoch == target_epoch { self.previous_epoch } else { self.epoch };
        Self { epoch: target_epoch, previous_epoch, state, assigned, revoking: BTreeMap::new() }
    }
}

impl From<&CurrentAssignment> for ConsumerGroupCurrentMemberAssignmentValue {
    fn from(current: &CurrentAssignment) -> Self {
        let list = |partitions: &AssignmentEpochs| {
            let mut epochs = partitions.values().copied();
            let topics = by_topic(partitions.keys()).map(|(topic_id, partitions)| {
                let assignment_epochs = Some(epochs.by_ref().take(partitions.len()).collect());
                TopicPartitions { topic_id, partitions, assignment_epochs }
            });
            topics.collect()
        };

        Self {
            member_epoch: current.epoch,
            previous_member_epoch: current.previous_epoch,
            state: current.state as i8,
            assigned_partitions: list(&current.assigned),
            partitions_pending_revocation: list(&current.revoking),
        }
    }
}

impl From<ConsumerGroupCurrentMemberAssignmentValue> for CurrentAssignment {
    fn from(value: ConsumerGroupCurrentMemberAssignmentValue) -> Self {
        let epoch = value.member_epoch;
        let with_epochs = |topic: TopicPartitions| {
            // Records from before KIP-1251 have no assignment epochs.
            let epochs = topic.assignment_epochs.into_iter().flatten().chain(repeat(epoch.max(0)));
            of_topic(topic.topic_id, topic.partitions).zip(epochs)
        };

        Self {
            epoch,
            previous_epoch: value.previous_member_epoch,
            state: match value.state {
                0 => ReconciliationState::Stable,
                1 => ReconciliationState::UnrevokedPartitions,
                // This also covers unknown states from later Kafka versions. The next heartbeat
                // recomputes the state.
                _ => ReconciliationState::UnreleasedPartitions,
            },
            assigned: value.assigned_partitions.into_iter().flat_map(with_epochs).collect(),
            revoking: value
                .partitions_pending_revocation
                .into_iter()
                .flat_map(with_epochs)
                .collect(),
        }
    }
}

/// A topic id and a partition number.
pub(crate) type TopicIdPartition = (Uuid, i32);

pub(crate) type PartitionSet = BTreeSet<TopicIdPartition>;

/// The partitions that a member reports as its own. None if the request does not list them.
#[derive(Debug, Clone, Copy)]
pub(crate) struct OwnedPartitions<'a>(pub(crate) Option<&'a [heartbeat_request::TopicPartitions]>);

impl OwnedPartitions<'_> {
    /// Whether the member may own a partition for which `test` is true. Without a list, it may own
    /// any.
    pub(crate) fn may_include(self, test: impl Fn(&TopicIdPartition) -> bool) -> bool {
        let includes = |topic: &heartbeat_request::TopicPartitions| {
            topic.partitions.iter().any(|partition| test(&(topic.topic_id, *partition)))
        };
        self.0.is_none_or(|topics| topics.iter().any(includes))
    }
}

/// Returns the partitions of one topic with these numbers.
pub(crate) fn of_topic(
    topic_id: Uuid,
    numbers: impl IntoIterator<Item = i32>,
) -> impl Iterator<Item = TopicIdPartition> {
    numbers.into_iter().map(move |number| (topic_id, number))
}

/// Groups sorted partitions by topic, as messages and records list them.
pub(crate) fn by_topic<'a>(
    partitions: impl IntoIterator<Item = &'a TopicIdPartition>,
) -> impl Iterator<Item = (Uuid, Vec<i32>)> {
    let mut topics: Vec<(Uuid, Vec<i32>)> = Vec::new();
    for (topic_id, number) in partitions {
        match topics.last_mut() {
            Some((last, numbers)) if last == topic_id => numbers.push(*number),
            _ => topics.push((*topic_id, vec![*number])),
        }
    }
    topics.into_iter()
}
