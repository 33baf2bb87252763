//! Classic members in a consumer group, and the upgrade of a classic group. The coordinator acts as
//! the group's leader, and the generation of a classic member is its member epoch.
//!
//! A JoinGroup reports the owned partitions like a ConsumerGroupHeartbeat, and the SyncGroup after
//! it fetches the assignment. A Heartbeat returns REBALANCE_IN_PROGRESS whenever the member can
//! make a step towards its target.

use std::collections::BTreeMap;
use std::iter::repeat;
use std::time::Duration;

use bytes::Bytes;
use milena_protocol::ErrorCode;
use milena_protocol::messages::consumer_group_heartbeat_request::TopicPartitions;
use milena_protocol::messages::consumer_group_member_metadata_value::{
    ClassicMemberMetadata, ClassicProtocol,
};
use milena_protocol::messages::{ConsumerProtocolAssignment, ConsumerProtocolSubscription};

use super::draft::{GroupDraft, RebalanceTimeout, find_protocol, renew_session};
use super::requests::{GroupRefusal, find_member};
use super::topics::{AssignedTopicNames, is_hash_unchecked};
use crate::cluster_state::ClusterState;
use crate::coordinator::group::classic::{
    ClassicGroup, JoinGroup, JoinResult, JoinedGeneration, LeavingMember, MemberInGeneration,
    SyncGroup, SyncResult,
};
use crate::coordinator::group::consumer::{
    ConsumerGroup, ConsumerGroupRecord, ConsumerMember, CurrentAssignment, INITIAL_EPOCH,
    OwnedPartitions, PartitionSet, ReconciliationState, of_topic,
};
use crate::coordinator::group::consumer_protocol::{CONSUMER_PROTOCOL_TYPE, decode_embedded};
use crate::coordinator::group::context::{GroupContext, GroupTimer};

/// Handles a JoinGroup. `new_id` is an unused member id.
pub(crate) fn join(
    context: &mut GroupContext<'_>,
    group: &ConsumerGroup,
    join: &JoinGroup,
    new_id: String,
) -> Result<JoinResult, ErrorCode> {
    if !has_common_protocol(group, join) {
        return Err(ErrorCode::INCONSISTENT_GROUP_PROTOCOL);
    }

    let is_new = join.member_id.is_empty();
    let id = if is_new { new_id } else { join.member_id.clone() };
    let mut draft = GroupDraft::of(&join.group_id, group);
    match join.instance_id.as_deref() {
        None if is_new && join.require_known_member => return Ok(JoinResult::MemberIdRequired(id)),
        None => {}
        Some(instance) if is_new => {
            if let Some(old_id) = group.static_member(instance) {
                draft.replace_member(old_id, &id);
            }
        }
        Some(instance) => {
            find_member(group, &id, Some(instance))?;
        }
    }

    let (member, owned) =
        convert_member(context.cluster, join).ok_or(ErrorCode::INCONSISTENT_GROUP_PROTOCOL)?;
    draft.set_member(context, &id, member)?;
    draft.update_target(context);
    draft.reconcile(context, &id, OwnedPartitions(Some(&owned)));

    let member = find_member(&draft.group, &id, None)?;
    renew_session(context, draft.id, &id, member, RebalanceTimeout::Restart);

    let generation = draft.group.current(&id).epoch;
    draft.write(context);
    Ok(JoinResult::Joined(JoinedGeneration {
        generation,
        protocol_type: Some(CONSUMER_PROTOCOL_TYPE.to_owned()),
        protocol: join.protocols.first().map(|(name, _)| name.clone()),
        member_id: id,
        ..Default::default()
    }))
}

/// Whether the joining member shares a protocol with all classic members. Without a common
/// protocol, the group could not be downgraded to a classic group.
fn has_common_protocol(group: &ConsumerGroup, join: &JoinGroup) -> bool {
    let is_common = |name: &str| {
        group.members.values().all(|member| {
            member.classic_member_metadata.is_none() || find_protocol(member, name).is_some()
        })
    };
    join.protocol_type == CONSUMER_PROTOCOL_TYPE
        && join.protocols.iter().any(|(name, _)| is_common(name))
}

pub(crate) fn sync(
    context: &mut GroupContext<'_>,
    group: &ConsumerGroup,
    sync: &SyncGroup,
) -> Result<SyncResult, ErrorCode> {
    let id = &sync.member_id;
    let member = find_classic_member(group, id, sync.instance_id.as_deref(), sync.generation)?;
    let is_other_type =
        sync.protocol_type.as_ref().is_some_and(|given| given != CONSUMER_PROTOCOL_TYPE);
    let is_other_protocol =
        sync.protocol.as_ref().is_some_and(|given| find_protocol(member, given).is_none());
    if is_other_type || is_other_protocol {
        return Err(ErrorCode::INCONSISTENT_GROUP_PROTOCOL);
    }

    let current = group.current(id);
    // If the target has moved on since the JoinGroup, the member must join again. The exception is
    // a member that must revoke partitions: it keeps its old epoch until it has done so, and needs
    // this response to learn which partitions to revoke.
    if current.epoch < group.target_epoch() && current.revoking.is_empty() {
        return Err(ErrorCode::REBALANCE_IN_PROGRESS);
    }

    renew_session(context, &sync.group_id, id, member, RebalanceTimeout::Stop);
    Ok(SyncResult {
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
    let group_id = &sender.group_id;
    let id = &sender.member_id;
    let member = find_classic_member(group, id, sender.instance_id.as_deref(), sender.generation)?;

    if group.is_assigning() || is_hash_unchecked(context, group_id) {
        // A Heartbeat has `OperationKey::Shared`, so it runs beside other operations on the group
        // and must not change the group. A timer that is due at once updates the target instead.
        context.set_timer(GroupTimer::TargetAssignment(group_id.clone()), context.now);
    }

    let current = group.current(id);
    let must_join = match current.state {
        _ if current.epoch < group.target_epoch() => true,
        ReconciliationState::Stable => false,
        ReconciliationState::UnrevokedPartitions => true,
        // Joining again is useful only when other members have released all missing partitions.
        ReconciliationState::UnreleasedPartitions => group
            .target(id)
            .iter()
            .all(|wanted| current.assigned.contains_key(wanted) || !group.is_held(wanted)),
    };

    let rebalance = if must_join { RebalanceTimeout::Start } else { RebalanceTimeout::Keep };
    renew_session(context, group_id, id, member, rebalance);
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
        let id = match instance.and_then(|instance| group.static_member(instance)) {
            Some(id_of_instance) if leaving.member_id.is_empty() => id_of_instance,
            _ => &leaving.member_id,
        };
        find_member(&draft.group, id, instance)?;
        draft.remove_member(id);
        Ok(())
    };

    let responses = leaving.iter().map(remove).collect();
    draft.write(context);
    responses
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

/// Creates a consumer group, with the members of the classic group that has this id.
///
/// # Errors
/// GROUP_ID_NOT_FOUND if the classic group cannot be converted.
pub(super) fn create_or_upgrade<'a>(
    context: &GroupContext<'_>,
    group_id: &'a str,
) -> Result<GroupDraft<'a>, GroupRefusal> {
    let Some(classic) = context.transient.classic.get(group_id).filter(|group| !group.is_empty())
    else {
        return Ok(GroupDraft::create(group_id, INITIAL_EPOCH));
    };

    upgrade(context, group_id, classic).map_err(|reason| {
        let message =
            format!("Cannot upgrade classic group {group_id:.200} to a consumer group: {reason}.");
        GroupRefusal::new(ErrorCode::GROUP_ID_NOT_FOUND, message)
    })
}

fn upgrade<'a>(
    context: &GroupContext<'_>,
    group_id: &'a str,
    classic: &ClassicGroup,
) -> Result<GroupDraft<'a>, &'static str> {
    let config = &context.config.broker.consumer;
    if !config.migration_policy.allows_upgrade() {
        return Err("group.consumer.migration.policy does not allow it");
    } else if classic.protocol_type() != CONSUMER_PROTOCOL_TYPE {
        return Err("its protocol type is not `consumer`");
    } else if classic.member_count() > config.max_size {
        return Err("it has more members than group.consumer.max.size");
    }

    // Take the assignments from the group's last record. A member is sent an assignment only after
    // it is in the log, and may still own those partitions during a rebalance.
    let written = context.state.classic(group_id).into_iter().flat_map(|record| &record.members);
    let assignments: BTreeMap<_, _> =
        written.map(|member| (&member.member_id, &member.assignment)).collect();

    let epoch = classic.generation();
    let mut draft = GroupDraft::create(group_id, epoch.max(INITIAL_EPOCH));
    let mut owners = Vec::new();
    for join in classic.last_joins() {
        let (member, owned) =
            convert_member(context.cluster, &join).ok_or("a subscription is malformed")?;
        let id = join.member_id;
        let target = match assignments.get(&id) {
            Some(assignment) if !assignment.is_empty() => {
                decode_assignment(context.cluster, assignment)?
            }
            _ => PartitionSet::new(),
        };
        if target.iter().any(|partition| draft.group.is_held(partition)) {
            return Err("a custom assignor gives a partition to several members");
        }

        let assigned = target.iter().copied().zip(repeat(epoch)).collect();
        draft.apply(ConsumerGroupRecord::Member(id.clone(), Some(Box::new(member))));
        draft.apply(ConsumerGroupRecord::Target(id.clone(), Some(target)));
        let current = CurrentAssignment {
            epoch,
            previous_epoch: epoch,
            assigned,
            ..CurrentAssignment::empty()
        };
        draft.set_current(&id, current);
        owners.push((id, owned));
    }

    // Between the two rounds of a cooperative rebalance, members still own partitions that are in
    // no assignment. Mark those as being revoked, so that no other member gets them too early.
    for (id, owned) in owners {
        let owned = owned.into_iter().flat_map(|topic| of_topic(topic.topic_id, topic.partitions));
        let revoking: BTreeMap<_, _> =
            owned.filter(|partition| !draft.group.is_held(partition)).zip(repeat(epoch)).collect();
        if !revoking.is_empty() {
            let state = ReconciliationState::UnrevokedPartitions;
            let current = CurrentAssignment { state, revoking, ..draft.group.current(&id).clone() };
            draft.set_current(&id, current);
        }
    }

    draft.needs_epoch = true;
    Ok(draft)
}

fn decode_assignment(cluster: &ClusterState, bytes: &Bytes) -> Result<PartitionSet, &'static str> {
    let assignment: ConsumerProtocolAssignment =
        decode_embedded(bytes).ok_or("an assignment is malformed")?;
    if assignment.user_data.is_some_and(|data| !data.is_empty()) {
        return Err(
            "a custom assignor with user data is in use; switch to a standard assignor first",
        );
    }

    let topics = assignment.assigned_partitions.into_iter();
    let existing = topics
        .filter_map(|topic| Some(of_topic(cluster.topics.get(&topic.topic)?.id, topic.partitions)));
    Ok(existing.flatten().collect())
}

/// Returns the member that a JoinGroup describes, and the partitions that it owns; None if its
/// subscription is malformed.
pub(super) fn convert_member(
    cluster: &ClusterState,
    join: &JoinGroup,
) -> Option<(ConsumerMember, Vec<TopicPartitions>)> {
    let (_, metadata) = join.protocols.first()?;
    let mut subscription: ConsumerProtocolSubscription = decode_embedded(metadata)?;
    subscription.topics.sort_unstable();

    let millis = |timeout: Duration| i32::try_from(timeout.as_millis()).unwrap_or(i32::MAX);
    // Copy the bytes, because a slice would keep the whole request in memory.
    let protocols = join.protocols.iter().map(|(name, metadata)| ClassicProtocol {
        name: name.clone(),
        metadata: Bytes::copy_from_slice(metadata),
    });
    let member = ConsumerMember {
        instance_id: join.instance_id.clone(),
        rack_id: subscription.rack_id.filter(|rack| !rack.is_empty()),
        client_id: join.client_id.clone(),
        client_host: join.client_host.clone(),
        subscribed_topic_names: subscription.topics,
        subscribed_topic_regex: Some(String::new()),
        rebalance_timeout_ms: millis(join.rebalance_timeout),
        server_assignor: None,
        classic_member_metadata: Some(ClassicMemberMetadata {
            session_timeout_ms: millis(join.session_timeout),
            supported_protocols: protocols.collect(),
        }),
    };

    let owned = subscription.owned_partitions.into_iter().filter_map(|owned| {
        Some(TopicPartitions {
            topic_id: cluster.topics.get(&owned.topic)?.id,
            partitions: owned.partitions,
        })
    });
    Some((member, owned.collect()))
}
