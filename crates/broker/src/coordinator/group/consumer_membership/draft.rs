//! [`GroupDraft`]: a consumer group or a share group while an operation changes it, with the
//! deadlines of its members, and its conversion into a classic group.

use std::borrow::Cow;
use std::cmp::Reverse;
use std::time::Duration;

use milena_protocol::ErrorCode;
use milena_protocol::messages::consumer_group_member_metadata_value::ClassicProtocol;
use milena_protocol::messages::group_metadata_value::{GroupMetadataValue, MemberMetadata};
use milena_protocol::messages::{
    ConsumerGroupMetadataValue, ConsumerGroupTargetAssignmentMetadataValue,
};

use super::requests::{GroupRefusal, JOIN_EPOCH};
use super::topics::{AssignedTopicNames, is_hash_unchecked, metadata_hash, topic_sizes};
use crate::configs::{ConsumerGroupAssignor, ConsumerGroupTimes};
use crate::coordinator::group::classic_membership;
use crate::coordinator::group::consumer::{
    ConsumerGroup, ConsumerGroupRecord, ConsumerMember, CurrentAssignment, MemberDeadlines,
    OwnedPartitions, SeenCluster, Subscriber, assign, pattern_of,
};
use crate::coordinator::group::consumer_protocol::CONSUMER_PROTOCOL_TYPE;
use crate::coordinator::group::context::{GroupContext, GroupTimer};
use crate::coordinator::group::records::GroupRecord;
use crate::coordinator::group::share::{
    ShareGroupRecord, ShareTopic, ShareTopics, simple_assignor,
};
use crate::coordinator::group::state::MAX_STATE_BYTES;
use crate::tasks::MAX_TIMEOUT;

/// The records of an operation, and the group as it will be when they are written.
///
/// Each step of an operation sees the result of the steps before it. A draft that is dropped has
/// changed nothing.
pub(super) struct GroupDraft<'a> {
    pub(super) id: &'a str,
    pub(super) group: Cow<'a, ConsumerGroup>,
    records: Vec<ConsumerGroupRecord>,
    /// Whether members or subscriptions have changed, so that the group needs a new epoch.
    pub(super) needs_epoch: bool,
    /// None for a consumer group.
    pub(super) share_topics: Option<&'a ShareTopics>,
}

impl<'a> GroupDraft<'a> {
    pub(super) fn of(id: &'a str, group: &'a ConsumerGroup) -> Self {
        Self {
            id,
            group: Cow::Borrowed(group),
            records: Vec::new(),
            needs_epoch: false,
            share_topics: None,
        }
    }

    /// Like [`of`](Self::of), but `group` may also be the membership of a share group.
    pub(super) fn of_any_type<'c: 'a>(
        context: &GroupContext<'c>,
        id: &'a str,
        group: &'a ConsumerGroup,
    ) -> Self {
        Self {
            share_topics: context.state.share(id).map(|group| &group.topics),
            ..Self::of(id, group)
        }
    }

    /// Creates a group without members. It replaces a classic group with this id.
    pub(super) fn create(id: &'a str, epoch: i32) -> Self {
        let mut draft = Self {
            id,
            group: Cow::default(),
            records: Vec::new(),
            needs_epoch: false,
            share_topics: None,
        };
        draft.apply(ConsumerGroupRecord::Epoch(Some(ConsumerGroupMetadataValue {
            epoch,
            metadata_hash: 0,
        })));
        draft.set_target_epoch(0);
        draft
    }

    pub(super) fn apply(&mut self, record: ConsumerGroupRecord) {
        self.group.to_mut().replay(record.clone());
        self.records.push(record);
    }

    /// Adds a member or changes it.
    ///
    /// # Errors
    /// GROUP_MAX_SIZE_REACHED if the group or the coordinator's memory is full.
    pub(super) fn set_member(
        &mut self,
        context: &GroupContext<'_>,
        id: &str,
        mut member: ConsumerMember,
    ) -> Result<(), GroupRefusal> {
        let full = |message| Err(GroupRefusal::new(ErrorCode::GROUP_MAX_SIZE_REACHED, message));
        member.subscribed_topic_names.sort_unstable();
        member.subscribed_topic_names.dedup();

        // A new pattern does not raise the group epoch yet. That happens when its topics are known
        // (`write_resolved`).
        let is_resolved = !self.group.has_unresolved_pattern(&member);
        let (group_type, max_size) = match self.share_topics {
            Some(_) => ("share", context.config.share.max_size),
            None => ("consumer", context.config.broker.consumer.max_size),
        };
        self.needs_epoch |= match self.group.members.get(id) {
            Some(before) if *before == member => return Ok(()),
            Some(before) => {
                before.subscribed_topic_names != member.subscribed_topic_names
                    || before.server_assignor != member.server_assignor
                    || (is_resolved && pattern_of(before) != pattern_of(&member))
            }
            None if self.group.members.size() >= max_size => {
                return full(format!(
                    "The group is full: group.{group_type}.max.size is {max_size}."
                ));
            }
            None => is_resolved || !member.subscribed_topic_names.is_empty(),
        };

        let bytes_before = self.group.bytes();
        self.apply(ConsumerGroupRecord::Member(id.to_owned(), Some(Box::new(member))));
        if self.group.bytes() > bytes_before && context.state.bytes > MAX_STATE_BYTES {
            return full(
                "The coordinator's memory for groups is full. Delete unused groups.".to_owned(),
            );
        }
        Ok(())
    }

    pub(super) fn set_current(&mut self, id: &str, current: CurrentAssignment) {
        if *self.group.current(id) != current {
            self.apply(ConsumerGroupRecord::Current(id.to_owned(), Some(current)));
        }
    }

    pub(super) fn remove_member(&mut self, id: &str) {
        for record in ConsumerGroupRecord::member_tombstones(id) {
            self.apply(record);
        }
        self.needs_epoch = true;
    }

    /// Moves the subscription, target and partitions of a restarted static member to its new member
    /// id. This normally needs no new group epoch.
    pub(super) fn replace_member(&mut self, old_id: &str, new_id: &str) {
        // The new id may belong to another member, whose partitions then become free.
        self.needs_epoch |= old_id != new_id && self.group.members.contains_key(new_id);
        let member = self.group.members.get(old_id).cloned().map(Box::new);
        let target = self.group.target(old_id).clone();
        let current = self.group.current(old_id).for_successor(JOIN_EPOCH);

        for record in ConsumerGroupRecord::member_tombstones(old_id) {
            self.apply(record);
        }
        self.apply(ConsumerGroupRecord::Member(new_id.to_owned(), member));
        self.apply(ConsumerGroupRecord::Target(new_id.to_owned(), Some(target)));
        self.set_current(new_id, current);
    }

    /// Raises the group epoch if members, subscriptions or topics have changed. Computes the target
    /// assignment when it is due.
    pub(super) fn update_target(&mut self, context: &mut GroupContext<'_>) {
        if self.needs_epoch || is_hash_unchecked(context, self.id) {
            self.update_epoch(context);
        }
        if !self.group.is_assigning() {
            return;
        }

        let interval = times_of(context, self.id).assignment_interval.min(MAX_TIMEOUT);
        // Targets are computed at most once per interval. If the last timestamp is in the future,
        // because another coordinator's clock wrote it, the conversion fails and the interval
        // counts as over.
        let age = u64::try_from(context.now_ms.saturating_sub(self.group.assigned_at_ms()));
        let wait = interval.saturating_sub(age.map_or(interval, Duration::from_millis));

        // The first target is computed without waiting. In a share group, empty targets do not
        // count: they are computed before any partition is initialized.
        let is_share_group = self.share_topics.is_some();
        let is_first =
            self.group.targets.values().all(|target| is_share_group && target.is_empty());
        if wait.is_zero() || is_first {
            self.compute_target(context);
        } else {
            context.set_timer(GroupTimer::TargetAssignment(self.id.to_owned()), context.now + wait);
        }
    }

    fn update_epoch(&mut self, context: &mut GroupContext<'_>) {
        if self.needs_epoch {
            self.remove_unused_patterns();
        }

        let metadata_hash = metadata_hash(context, &self.group);
        if std::mem::take(&mut self.needs_epoch) || metadata_hash != self.group.metadata_hash() {
            let epoch = self.group.epoch().saturating_add(1);
            self.apply(ConsumerGroupRecord::Epoch(Some(ConsumerGroupMetadataValue {
                epoch,
                metadata_hash,
            })));
        } else if let Some(sessions) = context.transient.consumer.get_mut(self.id) {
            // Mark the hash as checked only if it is unchanged, because the write of a new hash may
            // still be rejected.
            sessions.hashed = SeenCluster::new(context.cluster);
        }
    }

    fn remove_unused_patterns(&mut self) {
        for pattern in self.group.patterns.clone().keys() {
            if !self.group.subscribed_patterns().contains_key(pattern) {
                self.apply(ConsumerGroupRecord::Pattern(pattern.clone(), None));
            }
        }
    }

    fn compute_target(&mut self, context: &GroupContext<'_>) {
        let group = ConsumerGroup::clone(&self.group);
        let subscribers = group.members.iter().map(|(member_id, member)| Subscriber {
            member_id,
            instance_id: member.instance_id.as_deref(),
            topics: topic_sizes(context.cluster, &group, member),
            target: group.target(member_id),
        });
        let mut subscribers: Vec<_> = subscribers.collect();

        let targets = if let Some(topics) = self.share_topics {
            // A partition of a share group can be assigned only when its state is initialized.
            for subscriber in &mut subscribers {
                subscriber.topics.retain(|id, size| {
                    *size = topics.get(id).map_or(0, ShareTopic::assignable_partitions);
                    *size > 0
                });
            }
            simple_assignor::assign(&subscribers)
        } else {
            assign(choose_assignor(context, &group), &subscribers)
        };

        for (id, target) in group.members.keys().zip(targets) {
            if group.targets.get(id) != Some(&target) {
                self.apply(ConsumerGroupRecord::Target(id.clone(), Some(target)));
            }
        }
        self.set_target_epoch(context.now_ms);
    }

    fn set_target_epoch(&mut self, assignment_timestamp: i64) {
        let assignment_epoch = self.group.epoch();
        let value =
            ConsumerGroupTargetAssignmentMetadataValue { assignment_epoch, assignment_timestamp };
        self.apply(ConsumerGroupRecord::TargetEpoch(Some(value)));
    }

    /// Moves a member one step towards its target. Returns whether its assigned partitions have
    /// changed.
    pub(super) fn reconcile(
        &mut self,
        context: &GroupContext<'_>,
        id: &str,
        owned: OwnedPartitions<'_>,
    ) -> bool {
        let group = &self.group;
        let current = self.group.current(id);
        if current.is_reconciled_to(group.target_epoch()) && self.records.is_empty() {
            return false;
        }

        let mut target = Cow::Borrowed(group.target(id));
        if group.is_assigning()
            && let Some(member) = group.members.get(id)
        {
            // The target may be older than the member's subscription, so drop the topics that it no
            // longer subscribes to.
            let topics = topic_sizes(context.cluster, group, member);
            target.to_mut().retain(|(topic_id, _)| topics.contains_key(topic_id));
        }

        let epoch = group.target_epoch();
        let next = if self.share_topics.is_some() {
            let previous_epoch =
                if current.epoch == epoch { current.previous_epoch } else { current.epoch };
            CurrentAssignment::shared(epoch, previous_epoch, target.iter().copied())
        } else {
            current.next(epoch, &target, owned, |partition| group.is_held(partition))
        };

        let has_changed = !next.assigned.keys().eq(current.assigned.keys());
        self.set_current(id, next);
        has_changed
    }

    /// Updates the target assignment and writes the records. A group that has only classic members
    /// left becomes a classic group.
    pub(super) fn write(mut self, context: &mut GroupContext<'_>) {
        if self.needs_epoch {
            self.update_target(context);
        }
        if self.records.is_empty() || try_downgrade(context, self.id, &self.group) {
            return;
        }

        // If this operation upgrades a classic group, delete its record. After the write, end its
        // state machine too, and start the sessions of the converted members.
        if context.state.classic(self.id).is_some() {
            context.write(GroupRecord::classic(self.id, None));
        }
        if context.transient.classic.contains_key(self.id) {
            let group_id = self.id.to_owned();
            context.after_write(move |context, outcome| {
                if outcome.is_ok() {
                    classic_membership::dissolve(
                        context,
                        &group_id,
                        ErrorCode::REBALANCE_IN_PROGRESS,
                    );
                    start_sessions(context, &group_id);
                }
            });
        }

        for record in self.records {
            context.write(match self.share_topics {
                Some(_) => {
                    GroupRecord::Share(self.id.to_owned(), ShareGroupRecord::Membership(record))
                }
                None => GroupRecord::Consumer(self.id.to_owned(), record),
            });
        }
    }
}

/// Returns the assignor that most members ask for. In a tie, the first one in
/// group.consumer.assignors wins.
pub(super) fn choose_assignor(
    context: &GroupContext<'_>,
    group: &ConsumerGroup,
) -> ConsumerGroupAssignor {
    let assignors = context.config.broker.consumer.assignors.iter().copied();
    let chosen = assignors.min_by_key(|assignor| Reverse(group.votes_for(assignor.name())));
    chosen.unwrap_or(ConsumerGroupAssignor::Uniform)
}

/// What a request does to the rebalance timeout of its member.
#[derive(Debug, Clone, Copy)]
pub(super) enum RebalanceTimeout {
    Stop,
    /// Starts it, unless it is running.
    Start,
    Restart,
    Keep,
}

pub(super) fn times_of(context: &GroupContext<'_>, group_id: &str) -> ConsumerGroupTimes {
    match context.state.share(group_id) {
        Some(_) => context.config.share_times(group_id),
        None => context.config.consumer_times(group_id),
    }
}

/// Begins a new session timeout for a member.
pub(super) fn renew_session(
    context: &mut GroupContext<'_>,
    group_id: &str,
    member_id: &str,
    member: &ConsumerMember,
    rebalance: RebalanceTimeout,
) {
    let now = context.now;
    let after = |millis: i32| now + Duration::from_millis(u64::try_from(millis).unwrap_or(0));
    let session = match &member.classic_member_metadata {
        Some(classic) => after(classic.session_timeout_ms),
        None => now + times_of(context, group_id).session_timeout.min(MAX_TIMEOUT),
    };

    let deadlines =
        &mut context.transient.consumer.entry(group_id.to_owned()).or_default().deadlines;
    let running = deadlines.get(member_id).and_then(|before| before.rebalance);
    let rebalance = match rebalance {
        RebalanceTimeout::Stop => None,
        RebalanceTimeout::Start => running.or(Some(after(member.rebalance_timeout_ms))),
        RebalanceTimeout::Restart => Some(after(member.rebalance_timeout_ms)),
        RebalanceTimeout::Keep => running,
    };

    let next = MemberDeadlines { session, rebalance };
    // Move the timer only to an earlier time. If it fires too early, `expire_member` sets it again.
    let before = deadlines.insert(member_id.to_owned(), next);
    if before.is_none_or(|before| next.first() < before.first()) {
        context.set_timer(
            GroupTimer::ConsumerMember(group_id.to_owned(), member_id.to_owned()),
            next.first(),
        );
    }
}

/// Gives all members of a loaded or upgraded group their full timeouts.
pub(super) fn start_sessions(context: &mut GroupContext<'_>, group_id: &str) {
    let Some(group) = context.state.membership(group_id) else { return };
    for (id, member) in &group.members {
        let is_revoking = !group.current(id).revoking.is_empty();
        let rebalance =
            if is_revoking { RebalanceTimeout::Restart } else { RebalanceTimeout::Stop };
        renew_session(context, group_id, id, member, rebalance);
    }

    // As in Kafka, assignments without a member record expire like members. Otherwise they would
    // hold their partitions forever.
    let unknown = ConsumerMember { classic_member_metadata: None, ..Default::default() };
    for id in group.orphans() {
        renew_session(context, group_id, id, &unknown, RebalanceTimeout::Stop);
    }
}

/// Converts a consumer group into a classic group if `changed`, its state after this operation, has
/// only classic members. Returns whether it did.
pub(super) fn try_downgrade(
    context: &mut GroupContext<'_>,
    group_id: &str,
    changed: &ConsumerGroup,
) -> bool {
    let config = &context.config.broker;
    let is_allowed = config.consumer.migration_policy.allows_downgrade()
        && changed.members.size() <= config.max_size;
    if !is_allowed || !changed.has_only_classic_members() {
        return false;
    }

    let Some(stored) = context.state.consumer(group_id) else { return false };
    let Some(record) = classic_record(context, changed, stored.epoch()) else { return false };

    replace_group(context, group_id, stored, record);
    let group_id = group_id.to_owned();
    context.after_write(move |context, outcome| {
        if outcome.is_ok() {
            classic_membership::restore(context, &group_id);
        }
    });
    true
}

/// Converts an empty consumer group into a classic group, because a classic member joins it in this
/// operation.
pub(crate) fn replace_empty_group(
    context: &mut GroupContext<'_>,
    group_id: &str,
    stored: &ConsumerGroup,
) {
    replace_group(context, group_id, stored, empty_record(context));
    let group_id = group_id.to_owned();
    context.after_write(move |context, outcome| {
        if let Err(error) = outcome {
            classic_membership::dissolve(context, &group_id, error);
        }
    });
}

/// Returns the protocol with this name, if the member is a classic one and supports it.
pub(super) fn find_protocol<'a>(
    member: &'a ConsumerMember,
    name: &str,
) -> Option<&'a ClassicProtocol> {
    let classic = member.classic_member_metadata.as_ref()?;
    classic.supported_protocols.iter().find(|protocol| protocol.name == name)
}

fn replace_group(
    context: &mut GroupContext<'_>,
    group_id: &str,
    stored: &ConsumerGroup,
    record: GroupMetadataValue,
) {
    for tombstone in stored.tombstones() {
        context.write(GroupRecord::Consumer(group_id.to_owned(), tombstone));
    }
    context.write(GroupRecord::classic(group_id, Some(record)));
}

fn empty_record(context: &GroupContext<'_>) -> GroupMetadataValue {
    GroupMetadataValue {
        protocol_type: CONSUMER_PROTOCOL_TYPE.to_owned(),
        generation: 0,
        protocol: None,
        leader: None,
        current_state_timestamp: context.now_ms,
        members: Vec::new(),
    }
}

/// Returns the record of a classic group with the same members. The record names no leader, so any
/// coordinator that loads it starts a rebalance (`ClassicGroup::loaded`).
fn classic_record(
    context: &GroupContext<'_>,
    group: &ConsumerGroup,
    generation: i32,
) -> Option<GroupMetadataValue> {
    let candidates =
        &group.members.values().next()?.classic_member_metadata.as_ref()?.supported_protocols;
    let is_common =
        |name: &&String| group.members.values().all(|member| find_protocol(member, name).is_some());
    let protocol = candidates.iter().map(|protocol| &protocol.name).find(is_common)?;

    let names = AssignedTopicNames::new(context.cluster, group);
    let members = group.members.iter().map(|(id, member)| {
        Some(MemberMetadata {
            member_id: id.clone(),
            group_instance_id: member.instance_id.clone(),
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            rebalance_timeout: member.rebalance_timeout_ms,
            session_timeout: member.classic_member_metadata.as_ref()?.session_timeout_ms,
            subscription: find_protocol(member, protocol)?.metadata.clone(),
            assignment: names.encode_assignment(group.current(id)),
        })
    });
    Some(GroupMetadataValue {
        generation,
        protocol: Some(protocol.clone()),
        members: members.collect::<Option<_>>()?,
        ..empty_record(context)
    })
}
