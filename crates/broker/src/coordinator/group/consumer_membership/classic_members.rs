//! Classic members in a consumer group. The coordinator acts as their leader, and their generation is their member epoch.
//!
//! A JoinGroup reports the owned partitions like a ConsumerGroupHeartbeat, and the SyncGroup after it fetches the assignment. A
//! Heartbeat returns REBALANCE_IN_PROGRESS whenever the member can make a step towards its target.

use milena_protocol::ErrorCode;

use super::checks::find_member;
use super::deadlines::{RebalanceTimeout, renew_session};
use super::downgrade::find_protocol;
use super::draft::GroupDraft;
use super::topics::{AssignedTopicNames, is_hash_unchecked};
use super::upgrade::convert_member;
use crate::coordinator::group::classic::{
    JoinAnswer, JoinGroup, JoinedGeneration, LeavingMember, MemberInGeneration, SyncAnswer, SyncGroup,
};
use crate::coordinator::group::consumer::{
    ConsumerGroup, ConsumerMember, OwnedPartitions, ReconciliationState,
};
use crate::coordinator::group::consumer_protocol::CONSUMER_PROTOCOL_TYPE;
use crate::coordinator::group::context::{GroupContext, GroupTimer};

/// Handles a JoinGroup. `new_id` is an unused member id.
pub(crate) fn join(
    context: &mut GroupContext<'_>,
    group: &ConsumerGroup,
    join: &JoinGroup,
    new_id: String,
) -> Result<JoinAnswer, ErrorCode> {
    let converted = convert_member(context.cluster, join).filter(|_| has_common_protocol(group, join));
    let (member, owned) = converted.ok_or(ErrorCode::INCONSISTENT_GROUP_PROTOCOL)?;
    let is_new = join.member_id.is_empty();
    let id = if is_new { new_id } else { join.member_id.clone() };
    let mut draft = GroupDraft::of(&join.group_id, group);
    match join.instance_id.as_deref() {
        None if is_new && join.require_known_member => return Ok(JoinAnswer::MemberIdRequired(id)),
        None => {}
        Some(instance) if is_new => {
            if let Some(old_id) = group.static_member(instance) {
                draft.replace_member(old_id, &id);
            }
        }
        instance => _ = find_member(group, &id, instance)?,
    }
    draft.set_member(context, &id, member)?;
    draft.update_target(context);
    draft.reconcile(context, &id, OwnedPartitions(Some(&owned)));
    renew_session(context, draft.id, (&id, find_member(&draft.group, &id, None)?), RebalanceTimeout::Restart);
    let generation = draft.group.current(&id).epoch;
    draft.write(context);
    Ok(JoinAnswer::Joined(JoinedGeneration {
        generation,
        protocol_type: Some(CONSUMER_PROTOCOL_TYPE.to_owned()),
        protocol: join.protocols.first().map(|(name, _)| name.clone()),
        member_id: id,
        ..Default::default()
    }))
}

/// Whether the member shares a protocol with all other classic members. They need one after a downgrade.
fn has_common_protocol(group: &ConsumerGroup, join: &JoinGroup) -> bool {
    let is_common = |name: &str| {
        group.members.iter().all(|(id, member)| {
            *id == join.member_id
                || member.classic_member_metadata.is_none()
                || find_protocol(member, name).is_some()
        })
    };
    join.protocol_type == CONSUMER_PROTOCOL_TYPE && join.protocols.iter().any(|(name, _)| is_common(name))
}

pub(crate) fn sync(
    context: &mut GroupContext<'_>,
    group: &ConsumerGroup,
    sync: &SyncGroup,
) -> Result<SyncAnswer, ErrorCode> {
    let id = &sync.member_id;
    let member = find_classic_member(group, id, sync.instance_id.as_deref(), sync.generation)?;
    if sync.protocol_type.as_ref().is_some_and(|given| given != CONSUMER_PROTOCOL_TYPE)
        || sync.protocol.as_ref().is_some_and(|given| find_protocol(member, given).is_none())
    {
        return Err(ErrorCode::INCONSISTENT_GROUP_PROTOCOL);
    }
    let current = group.current(id);
    // A member that must revoke partitions keeps its old epoch, and learns from this answer which ones.
    if current.epoch < group.target_epoch() && current.revoking.is_empty() {
        return Err(ErrorCode::REBALANCE_IN_PROGRESS);
    }
    renew_session(context, &sync.group_id, (id, member), RebalanceTimeout::Stop);
    Ok(SyncAnswer {
        protocol_type: sync.protocol_type.clone(),
        protocol: sync.protocol.clone(),
        assignment: AssignedTopicNames::new(context.cluster, group).encode_assignment(current),
    })
}

pub(crate) fn heartbeat(
    context: &mut GroupContext<'_>,
    group: &ConsumerGroup,
    sender: &MemberInGeneration,
) -> Result<(), ErrorCode> {
    let (group_id, id) = (&sender.group_id, &sender.member_id);
    let member = find_classic_member(group, id, sender.instance_id.as_deref(), sender.generation)?;
    if group.is_assigning() || is_hash_unchecked(context, group_id) {
        // A Heartbeat shares its turn with other requests of the group, so it must not write.
        context.set_timer(GroupTimer::TargetAssignment(group_id.clone()), context.now);
    }
    let current = group.current(id);
    let must_join = match current.state {
        _ if current.epoch < group.target_epoch() => true,
        ReconciliationState::Stable => false,
        ReconciliationState::UnrevokedPartitions => true,
        ReconciliationState::UnreleasedPartitions => group
            .target(id)
            .iter()
            .all(|wanted| current.assigned.contains_key(wanted) || !group.is_held(wanted)),
    };
    let rebalance = if must_join { RebalanceTimeout::Start } else { RebalanceTimeout::Keep };
    renew_session(context, group_id, (id, member), rebalance);
    if must_join { Err(ErrorCode::REBALANCE_IN_PROGRESS) } else { Ok(()) }
}

/// Handles a LeaveGroup. Admin clients use it to remove members of both protocols.
pub(crate) fn leave(
    context: &mut GroupContext<'_>,
    group_id: &str,
    group: &ConsumerGroup,
    leaving: &[LeavingMember],
) -> Vec<Result<(), ErrorCode>> {
    let mut draft = GroupDraft::of(group_id, group);
    let remove = |leaving: &LeavingMember| {
        let instance = leaving.instance_id.as_deref();
        let by_instance = instance.and_then(|instance| group.static_member(instance));
        let id = by_instance.filter(|_| leaving.member_id.is_empty()).unwrap_or(&leaving.member_id);
        find_member(&draft.group, id, instance)?;
        draft.remove_member(id);
        Ok(())
    };
    let answers = leaving.iter().map(remove).collect();
    draft.write(context);
    answers
}

fn find_classic_member<'a>(
    group: &'a ConsumerGroup,
    member_id: &str,
    instance_id: Option<&str>,
    generation: i32,
) -> Result<&'a ConsumerMember, ErrorCode> {
    let member = find_member(group, member_id, instance_id)?;
    if member.classic_member_metadata.is_none() {
        Err(ErrorCode::UNKNOWN_MEMBER_ID)
    } else if generation != group.current(member_id).epoch {
        Err(ErrorCode::ILLEGAL_GENERATION)
    } else {
        Ok(member)
    }
}
