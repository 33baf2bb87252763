//! ConsumerGroupDescribe.

use milena_protocol::Uuid;
use milena_protocol::messages::consumer_group_describe_response::{
    Assignment, DescribedGroup, Member, TopicPartitions,
};

use super::draft::choose_assignor;
use super::requests::find_group;
use super::topics::AssignedTopicNames;
use crate::coordinator::group::consumer::{ConsumerGroup, by_topic};
use crate::coordinator::group::context::GroupContext;
use crate::coordinator::runtime::Responder;

/// The values of `MemberType` (KIP-1099).
const CLASSIC_MEMBER: i8 = 0;
const CONSUMER_MEMBER: i8 = 1;

pub(crate) fn describe(
    context: &mut GroupContext<'_>,
    to: Responder<DescribedGroup>,
    group_id: String,
) {
    let described = match find_group(context, &group_id) {
        Ok(group) => DescribedGroup {
            group_id,
            group_state: group.state_name().to_owned(),
            group_epoch: group.epoch(),
            assignment_epoch: group.target_epoch(),
            assignor_name: choose_assignor(context, group).name().to_owned(),
            members: describe_members(group, &AssignedTopicNames::new(context.cluster, group)),
            ..Default::default()
        },
        Err(refusal) => DescribedGroup {
            group_id,
            error_code: refusal.code,
            error_message: Some(refusal.message),
            ..Default::default()
        },
    };
    context.respond(to, Ok(described));
}

fn describe_members(group: &ConsumerGroup, names: &AssignedTopicNames<'_>) -> Vec<Member> {
    let members = group.members.iter().map(|(id, member)| Member {
        member_id: id.clone(),
        instance_id: member.instance_id.clone(),
        rack_id: member.rack_id.clone(),
        member_epoch: group.current(id).epoch,
        client_id: member.client_id.clone(),
        client_host: member.client_host.clone(),
        subscribed_topic_names: member.subscribed_topic_names.clone(),
        subscribed_topic_regex: member.subscribed_topic_regex.clone(),
        assignment: with_names(by_topic(group.current(id).assigned.keys()), names),
        target_assignment: with_names(by_topic(group.target(id)), names),
        member_type: if group.is_classic(id) { CLASSIC_MEMBER } else { CONSUMER_MEMBER },
    });
    members.collect()
}

fn with_names(
    topics: impl Iterator<Item = (Uuid, Vec<i32>)>,
    names: &AssignedTopicNames<'_>,
) -> Assignment {
    let topics = topics.filter_map(|(topic_id, partitions)| {
        Some(TopicPartitions { topic_id, topic_name: names.get(topic_id)?, partitions })
    });
    Assignment { topic_partitions: topics.collect() }
}
