//! Converts a consumer group into a classic group.

use milena_protocol::messages::consumer_group_member_metadata_value::ClassicProtocol;
use milena_protocol::messages::group_metadata_value::{GroupMetadataValue, MemberMetadata};

use super::topics::AssignedTopicNames;
use crate::coordinator::group::classic_membership;
use crate::coordinator::group::consumer::{ConsumerGroup, ConsumerMember};
use crate::coordinator::group::consumer_protocol::CONSUMER_PROTOCOL_TYPE;
use crate::coordinator::group::context::GroupContext;
use crate::coordinator::group::records::GroupRecord;

/// Converts the group if `changed`, its state after this operation, has only classic members. Returns whether it did.
pub(super) fn try_downgrade(context: &mut GroupContext<'_>, group_id: &str, changed: &ConsumerGroup) -> bool {
    let config = &context.config.broker;
    let is_allowed =
        config.consumer.migration_policy.allows_downgrade() && changed.members.size() <= config.max_size;
    if !is_allowed || !changed.has_only_classic_members() {
        return false;
    }
    let Some(stored) = context.state.consumer(group_id) else { return false };
    let Some(record) = classic_record(context, changed) else { return false };
    replace_group(context, group_id, stored, record);
    let group_id = group_id.to_owned();
    context.after_write(move |context, outcome| {
        if outcome.is_ok() {
            classic_membership::restore(context, &group_id);
        }
    });
    true
}

/// Converts a group without members, because a classic member joins it in this operation.
pub(crate) fn replace_empty_group(context: &mut GroupContext<'_>, group_id: &str, stored: &ConsumerGroup) {
    replace_group(context, group_id, stored, empty_record(context));
    let group_id = group_id.to_owned();
    context.after_write(move |context, outcome| {
        if let Err(error) = outcome {
            classic_membership::dissolve(context, &group_id, error);
        }
    });
}

/// Returns the protocol with this name, if the member is a classic one and supports it.
pub(super) fn find_protocol<'a>(member: &'a ConsumerMember, name: &str) -> Option<&'a ClassicProtocol> {
    member.classic_member_metadata.as_ref()?.supported_protocols.iter().find(|protocol| protocol.name == name)
}

fn replace_group(
    context: &mut GroupContext<'_>,
    group_id: &str,
    stored: &ConsumerGroup,
    record: GroupMetadataValue,
) {
    stored.tombstones().for_each(|record| context.write(GroupRecord::Consumer(group_id.to_owned(), record)));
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

/// Returns the group as a classic one. It has no leader, so it begins with a rebalance, also on the next coordinator.
fn classic_record(context: &GroupContext<'_>, group: &ConsumerGroup) -> Option<GroupMetadataValue> {
    let candidates = &group.members.values().next()?.classic_member_metadata.as_ref()?.supported_protocols;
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
        // With any other number, all members would get ILLEGAL_GENERATION and could not commit before they join again.
        generation: group.members.keys().map(|id| group.current(id).epoch).max()?,
        protocol: Some(protocol.clone()),
        members: members.collect::<Option<_>>()?,
        ..empty_record(context)
    })
}
