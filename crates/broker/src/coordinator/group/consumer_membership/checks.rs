//! Checks whether the sender of a request is a member of a consumer group, with the right epoch.

use milena_protocol::{ErrorCode, Uuid};

use super::requests::GroupRefusal;
use crate::coordinator::group::classic::MemberInGeneration;
use crate::coordinator::group::consumer::{
    ConsumerGroup, ConsumerMember, CurrentAssignment, OwnedPartitions,
};
use crate::coordinator::group::context::GroupContext;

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

pub(super) fn group_not_found(context: &GroupContext<'_>, group_id: &str, group_type: &str) -> GroupRefusal {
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
    let unknown = |what| GroupRefusal::new(ErrorCode::UNKNOWN_MEMBER_ID, format!("The group has no {what}."));
    if let Some(instance) = instance_id {
        let owner =
            group.static_member(instance).ok_or_else(|| unknown(format!("instance {instance:.200}")))?;
        if owner != member_id {
            let message = format!("Member {owner:.200} has taken over the instance id {instance:.200}.");
            return Err(GroupRefusal::new(ErrorCode::FENCED_INSTANCE_ID, message));
        }
    }
    group.members.get(member_id).ok_or_else(|| unknown(format!("member {member_id:.200}")))
}

/// Checks the epoch of a heartbeat. The previous epoch is accepted, because the answer with the current one may be lost.
pub(super) fn check_epoch(
    current: &CurrentAssignment,
    epoch: i32,
    owned: OwnedPartitions<'_>,
) -> Result<(), GroupRefusal> {
    let owns_too_much = || owned.may_include(|partition| !current.assigned.contains_key(partition));
    if epoch == current.epoch
        || (epoch < current.epoch && epoch == current.previous_epoch && !owns_too_much())
    {
        return Ok(());
    }
    let message = format!(
        "The member has epoch {epoch}, but the coordinator expects {}. The member must give up its partitions and join again.",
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
    let (id, epoch) = (&committer.member_id, committer.generation);
    if epoch < 0 && group.members.is_empty() {
        return Ok(());
    }
    find_member(group, id, None)?;
    if !committer.supports_member_epochs && !group.is_classic(id) {
        return Err(ErrorCode::UNSUPPORTED_VERSION);
    }
    // A commit can race with the heartbeat that raises the epoch. It is safe if no other member had the partition since (KIP-1251).
    let current = group.current(id);
    let is_still_held = |partition| current.held_since(&partition).is_some_and(|since| since <= epoch);
    if epoch == current.epoch || (epoch < current.epoch && partitions.all(is_still_held)) {
        return Ok(());
    }
    Err(wrong_epoch(group, id))
}

/// Checks the member id and epoch of an OffsetFetch.
pub(crate) fn check_fetch(group: &ConsumerGroup, member_id: &str, epoch: i32) -> Result<(), ErrorCode> {
    find_member(group, member_id, None)?;
    if epoch == group.current(member_id).epoch { Ok(()) } else { Err(wrong_epoch(group, member_id)) }
}

fn wrong_epoch(group: &ConsumerGroup, member_id: &str) -> ErrorCode {
    if group.is_classic(member_id) { ErrorCode::ILLEGAL_GENERATION } else { ErrorCode::STALE_MEMBER_EPOCH }
}
