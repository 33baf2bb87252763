//! Converts a classic group into a consumer group, and a classic member into a member of a consumer group.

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

use super::draft::GroupDraft;
use super::requests::GroupRefusal;
use crate::cluster_state::ClusterState;
use crate::coordinator::group::classic::{ClassicGroup, JoinGroup};
use crate::coordinator::group::consumer::{
    ConsumerGroupRecord, ConsumerMember, CurrentAssignment, INITIAL_EPOCH, PartitionSet, ReconciliationState,
    of_topic,
};
use crate::coordinator::group::consumer_protocol::{CONSUMER_PROTOCOL_TYPE, decode_embedded};
use crate::coordinator::group::context::GroupContext;

/// Creates a consumer group, with the members of the classic group that has this id.
///
/// # Errors
/// GROUP_ID_NOT_FOUND if the classic group cannot be converted.
pub(super) fn create_or_upgrade<'a>(
    context: &GroupContext<'_>,
    group_id: &'a str,
) -> Result<GroupDraft<'a>, GroupRefusal> {
    let Some(classic) = context.transient.classic.get(group_id).filter(|group| !group.is_empty()) else {
        return Ok(GroupDraft::create(group_id, INITIAL_EPOCH));
    };
    upgrade(context, group_id, classic).map_err(|reason| {
        let message = format!("Cannot upgrade classic group {group_id:.200} to a consumer group: {reason}.");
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
    } else if classic.last_joins().len() > config.max_size {
        return Err("it has more members than group.consumer.max.size");
    }
    // Members only get assignments that are in the log, and they may keep them during a rebalance.
    let written = context.state.classic(group_id).into_iter().flat_map(|record| &record.members);
    let assignments: BTreeMap<_, _> = written.map(|member| (&member.member_id, &member.assignment)).collect();
    let epoch = classic.generation();
    let mut draft = GroupDraft::create(group_id, epoch.max(INITIAL_EPOCH));
    let mut owners = Vec::new();
    for join in classic.last_joins() {
        let (member, owned) = convert_member(context.cluster, &join).ok_or("a subscription is malformed")?;
        let id = join.member_id;
        let target = match assignments.get(&id) {
            Some(assignment) if !assignment.is_empty() => decode_assignment(context.cluster, assignment)?,
            _ => PartitionSet::new(),
        };
        if target.iter().any(|partition| draft.group.is_held(partition)) {
            return Err("a custom assignor gives a partition to several members");
        }
        let assigned = target.iter().copied().zip(repeat(epoch)).collect();
        draft.apply(ConsumerGroupRecord::Member(id.clone(), Some(Box::new(member))));
        draft.apply(ConsumerGroupRecord::Target(id.clone(), Some(target)));
        draft.set_current(
            &id,
            CurrentAssignment { epoch, previous_epoch: epoch, assigned, ..CurrentAssignment::empty() },
        );
        owners.push((id, owned));
    }
    // Between the two rounds of a cooperative rebalance, members still own partitions that are in no assignment.
    for (id, owned) in owners {
        let owned = owned.into_iter().flat_map(|topic| of_topic(topic.topic_id, topic.partitions));
        let revoking: BTreeMap<_, _> =
            owned.filter(|partition| !draft.group.is_held(partition)).zip(repeat(epoch)).collect();
        if !revoking.is_empty() {
            let state = ReconciliationState::UnrevokedPartitions;
            draft.set_current(&id, CurrentAssignment { state, revoking, ..draft.group.current(&id).clone() });
        }
    }
    draft.needs_epoch = true;
    Ok(draft)
}

fn decode_assignment(cluster: &ClusterState, bytes: &Bytes) -> Result<PartitionSet, &'static str> {
    let assignment: ConsumerProtocolAssignment =
        decode_embedded(bytes).ok_or("an assignment is malformed")?;
    if assignment.user_data.is_some_and(|data| !data.is_empty()) {
        return Err("a custom assignor with user data is in use; switch to a standard assignor first");
    }
    let topics = assignment.assigned_partitions.into_iter();
    let existing =
        topics.filter_map(|topic| Some(of_topic(cluster.topics.get(&topic.topic)?.id, topic.partitions)));
    Ok(existing.flatten().collect())
}

/// Returns the member that a JoinGroup describes, and the partitions that it owns; None if its subscription is malformed.
pub(super) fn convert_member(
    cluster: &ClusterState,
    join: &JoinGroup,
) -> Option<(ConsumerMember, Vec<TopicPartitions>)> {
    let mut subscription: ConsumerProtocolSubscription = decode_embedded(&join.protocols.first()?.1)?;
    subscription.topics.sort_unstable();
    let millis = |timeout: Duration| i32::try_from(timeout.as_millis()).unwrap_or(i32::MAX);
    // A slice would keep the whole request in memory.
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
        Some(TopicPartitions { topic_id: cluster.topics.get(&owned.topic)?.id, partitions: owned.partitions })
    });
    Some((member, owned.collect()))
}
