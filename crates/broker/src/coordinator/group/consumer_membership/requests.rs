//! The requests of members, and the checks that their sender is a member of the group, with the
//! right epoch.

use std::sync::Arc;

use milena_protocol::messages::ConsumerGroupHeartbeatRequest;
use milena_protocol::{ErrorCode, Uuid};

use crate::configs::ConsumerGroupConfig;
use crate::coordinator::group::classic::MemberInGeneration;
use crate::coordinator::group::consumer::{
    ConsumerGroup, ConsumerMember, CurrentAssignment, OwnedPartitions,
};
use crate::coordinator::group::context::GroupContext;
use crate::error::shorten_message;

/// The member epoch of a request to join.
pub(super) const JOIN_EPOCH: i32 = 0;
/// The member epoch of a static member that leaves and will return.
pub(super) const STATIC_LEAVE_EPOCH: i32 = -2;

/// Returns whether a client may see the topic with this name.
pub(crate) type TopicFilter = Arc<dyn Fn(&str) -> bool + Send + Sync>;

/// A ConsumerGroupHeartbeat request, and its sender.
pub(crate) struct ConsumerHeartbeat {
    pub(crate) request: ConsumerGroupHeartbeatRequest,
    pub(crate) client_id: String,
    pub(crate) client_host: String,
    /// Patterns match only the topics that the sender may DESCRIBE.
    pub(crate) may_describe: TopicFilter,
}

impl ConsumerHeartbeat {
    /// Checks what does not depend on the group.
    pub(super) fn validate(&self, config: &ConsumerGroupConfig) -> Result<(), GroupRefusal> {
        let request = &self.request;
        let is_blank = |text: &str| text.trim().is_empty();
        let epoch = request.member_epoch;
        let joins = request.member_epoch == JOIN_EPOCH;
        let owns_nothing = request.topic_partitions.as_ref().is_some_and(Vec::is_empty);

        let faults = [
            (is_blank(&request.member_id), "MemberId is empty."),
            (is_blank(&request.group_id), "GroupId is empty."),
            (request.instance_id.as_deref().is_some_and(is_blank), "InstanceId is empty."),
            (request.rack_id.as_deref().is_some_and(is_blank), "RackId is empty."),
            (epoch < STATIC_LEAVE_EPOCH, "MemberEpoch is below -2."),
            (
                epoch == STATIC_LEAVE_EPOCH && request.instance_id.is_none(),
                "MemberEpoch -2 needs an InstanceId.",
            ),
            (
                joins && request.rebalance_timeout_ms < 0,
                "A request to join needs RebalanceTimeoutMs.",
            ),
            (joins && !owns_nothing, "A request to join needs an empty list of TopicPartitions."),
            (
                joins && !self.has_subscription(),
                "A request to join needs SubscribedTopicNames or SubscribedTopicRegex.",
            ),
        ];
        if let Some((_, message)) = faults.into_iter().find(|(applies, _)| *applies) {
            return Err(GroupRefusal::new(ErrorCode::INVALID_REQUEST, message));
        }

        let known = || config.assignors.iter().map(|assignor| assignor.name());
        match &request.server_assignor {
            Some(name) if known().all(|known| known != name) => {
                let known = known().collect::<Vec<_>>().join(", ");
                let message = format!(
                    "ServerAssignor {name:.200} is not supported. Supported assignors: {known}."
                );
                Err(GroupRefusal::new(ErrorCode::UNSUPPORTED_ASSIGNOR, message))
            }
            _ => Ok(()),
        }
    }

    /// Whether the request has all fields. Members send them when they join, and after an error or
    /// a timeout.
    pub(super) fn is_full(&self) -> bool {
        self.request.rebalance_timeout_ms >= 0
            && self.has_subscription()
            && self.request.topic_partitions.is_some()
    }

    fn has_subscription(&self) -> bool {
        self.request.subscribed_topic_names.is_some()
            || self.request.subscribed_topic_regex.is_some()
    }
}

/// Why a request to a consumer group fails. Strings from the client are truncated in the message
/// (`{id:.200}`), so that it fits into a response.
#[derive(Debug)]
pub(super) struct GroupRefusal {
    pub(super) code: ErrorCode,
    pub(super) message: String,
}

impl GroupRefusal {
    pub(super) fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        Self { code, message: shorten_message(message.into()) }
    }
}

/// For the APIs whose responses have no message.
impl From<GroupRefusal> for ErrorCode {
    fn from(refusal: GroupRefusal) -> Self {
        refusal.code
    }
}

/// Returns the consumer group with this id.
pub(super) fn find_group<'a>(
    context: &GroupContext<'a>,
    group_id: &str,
) -> Result<&'a ConsumerGroup, GroupRefusal> {
    context.state.consumer(group_id).ok_or_else(|| group_not_found(context, group_id, "consumer"))
}

/// Whether a group of any type has this id.
pub(super) fn is_id_in_use(context: &GroupContext<'_>, group_id: &str) -> bool {
    context.state.groups.contains_key(group_id)
        || context.transient.classic.contains_key(group_id)
        || !context.state.pending.partitions(group_id).is_empty()
}

pub(super) fn group_not_found(
    context: &GroupContext<'_>,
    group_id: &str,
    group_type: &str,
) -> GroupRefusal {
    let message = if is_id_in_use(context, group_id) {
        format!("Group {group_id:.200} is not a {group_type} group.")
    } else {
        format!("Group {group_id:.200} not found.")
    };
    GroupRefusal::new(ErrorCode::GROUP_ID_NOT_FOUND, message)
}

/// Returns the member with this id. An instance id must belong to it.
pub(super) fn find_member<'a>(
    group: &'a ConsumerGroup,
    member_id: &str,
    instance_id: Option<&str>,
) -> Result<&'a ConsumerMember, GroupRefusal> {
    let unknown =
        |what| GroupRefusal::new(ErrorCode::UNKNOWN_MEMBER_ID, format!("The group has no {what}."));
    if let Some(instance) = instance_id {
        let owner = group
            .static_member(instance)
            .ok_or_else(|| unknown(format!("instance {instance:.200}")))?;
        if owner != member_id {
            let message =
                format!("Member {owner:.200} has taken over the instance id {instance:.200}.");
            return Err(GroupRefusal::new(ErrorCode::FENCED_INSTANCE_ID, message));
        }
    }

    group.members.get(member_id).ok_or_else(|| unknown(format!("member {member_id:.200}")))
}

/// Checks the epoch of a heartbeat. The response with the current epoch may have been lost, so the
/// previous epoch is accepted too, provided that the member owns only partitions that are still
/// assigned to it.
pub(super) fn check_epoch(
    current: &CurrentAssignment,
    epoch: i32,
    owned: OwnedPartitions<'_>,
) -> Result<(), GroupRefusal> {
    let owns_too_much = || owned.may_include(|partition| !current.assigned.contains_key(partition));
    let has_missed_response = epoch < current.epoch && epoch == current.previous_epoch;
    if epoch == current.epoch || (has_missed_response && !owns_too_much()) {
        return Ok(());
    }

    let message = format!(
        "The member has epoch {epoch}, but the coordinator expects {}. The member must give up \
         its partitions and join again.",
        current.epoch
    );
    Err(GroupRefusal::new(ErrorCode::FENCED_MEMBER_EPOCH, message))
}

/// Checks that the sender may commit offsets of these partitions.
pub(crate) fn check_commit(
    group: &ConsumerGroup,
    committer: &MemberInGeneration,
    mut partitions: impl Iterator<Item = (Uuid, i32)>,
) -> Result<(), ErrorCode> {
    let id = &committer.member_id;
    let epoch = committer.generation;
    if epoch < 0 && group.members.is_empty() {
        return Ok(());
    }

    find_member(group, id, None)?;
    if !committer.supports_member_epochs && !group.is_classic(id) {
        return Err(ErrorCode::UNSUPPORTED_VERSION);
    }

    // A commit can race with the heartbeat that raises the member epoch. A commit with an older
    // epoch is safe if the member has held each partition since then (KIP-1251). For example, a
    // member in epoch 7 may commit with epoch 6 for a partition that it got in epoch 5, but not in
    // epoch 7.
    let current = group.current(id);
    let is_still_held =
        |partition| current.held_since(&partition).is_some_and(|since| since <= epoch);
    if epoch == current.epoch || (epoch < current.epoch && partitions.all(is_still_held)) {
        return Ok(());
    }
    Err(wrong_epoch(group, id))
}

/// Checks the member id and epoch of an OffsetFetch.
pub(crate) fn check_fetch(
    group: &ConsumerGroup,
    member_id: &str,
    epoch: i32,
) -> Result<(), ErrorCode> {
    find_member(group, member_id, None)?;
    if epoch == group.current(member_id).epoch {
        Ok(())
    } else {
        Err(wrong_epoch(group, member_id))
    }
}

fn wrong_epoch(group: &ConsumerGroup, member_id: &str) -> ErrorCode {
    if group.is_classic(member_id) {
        ErrorCode::ILLEGAL_GENERATION
    } else {
        ErrorCode::STALE_MEMBER_EPOCH
    }
}
