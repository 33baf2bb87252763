//! DescribeShareGroupOffsets (key 90), versions 0 and 1.
//!
//! All fields are supported. A partition without state has the start offset −1. The lag is −1 while
//! a partition has no leader.

use std::collections::{BTreeMap, BTreeSet};

use milena_protocol::ErrorCode;
use milena_protocol::messages::{
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup,
    DescribeShareGroupOffsetsResponse, DescribeShareGroupOffsetsResponseGroup as GroupResult,
    DescribeShareGroupOffsetsResponsePartition as PartitionResult,
    DescribeShareGroupOffsetsResponseTopic as TopicResult,
};
use milena_security::acl::AclOperation;

use super::share_requests::authorized_topic_id;
use super::{ApiRow, RequestContext, distinct, each, row};
use crate::authorizer::{Resource, Rights};
use crate::coordinator::group::share_state;
use crate::coordinator::share::NO_START_OFFSET;
use crate::node::share_groups::describe_offsets;

pub(super) const API: ApiRow =
    row!(DescribeShareGroupOffsetsRequest, 0..=1, waits, [rights], error_response);

async fn handle(
    context: &RequestContext,
    request: DescribeShareGroupOffsetsRequest,
    rights: Rights,
) -> DescribeShareGroupOffsetsResponse {
    let mut groups = Vec::new();
    for group in distinct(request.groups, |group| group.group_id.clone()).collect::<Vec<_>>() {
        groups.push(match describe(context, &group, &rights).await {
            Ok(topics) => GroupResult { group_id: group.group_id, topics, ..Default::default() },
            Err(error_code) => {
                GroupResult { group_id: group.group_id, error_code, ..Default::default() }
            }
        });
    }
    DescribeShareGroupOffsetsResponse { groups, ..Default::default() }
}

async fn describe(
    context: &RequestContext,
    group: &DescribeShareGroupOffsetsRequestGroup,
    rights: &Rights,
) -> Result<Vec<TopicResult>, ErrorCode> {
    let broker = &context.broker;
    let group_id = &group.group_id;
    broker.shares.check_enabled()?;
    rights.authorize(AclOperation::Describe, Resource::Group(group_id))?;

    let response = broker.groups.submit_to_share_group(group_id, |context, id| {
        Ok(share_state::initialized_partitions(context, id))
    });
    let mut initialized = response.await.receive().await?;
    initialized.retain(|name, _| rights.can_describe_topic(name));

    // A request without a list of topics asks for all partitions that have state.
    let mut wanted = if group.topics.is_none() { initialized.clone() } else { BTreeMap::new() };
    for topic in group.topics.iter().flatten() {
        wanted
            .entry(topic.topic_name.clone())
            .or_default()
            .extend(topic.partitions.iter().copied());
    }

    let mut topics = Vec::new();
    let mut with_state = BTreeSet::new();
    for (topic_name, numbers) in wanted {
        let found = authorized_topic_id(context, rights, AclOperation::Describe, &topic_name);
        let topic_id = found.unwrap_or_default();
        let error_code = found.err().unwrap_or(ErrorCode::NONE);

        let known =
            initialized.get(&topic_name).into_iter().flat_map(|known| known.intersection(&numbers));
        with_state.extend(known.map(|number| (topic_id, *number)));

        let unknown = PartitionResult {
            start_offset: NO_START_OFFSET,
            leader_epoch: -1,
            error_code,
            ..Default::default()
        };
        let partitions = numbers
            .into_iter()
            .map(|partition_index| PartitionResult { partition_index, ..unknown.clone() });
        topics.push(TopicResult { topic_name, topic_id, partitions: partitions.collect() });
    }

    let mut described = describe_offsets(broker, group_id, &with_state).await?;
    for topic in &mut topics {
        for partition in &mut topic.partitions {
            if let Some(found) = described.remove(&(topic.topic_id, partition.partition_index)) {
                *partition = found;
            }
        }
    }

    Ok(topics)
}

/// The response to a request that fails as a whole.
fn error_response(
    request: &DescribeShareGroupOffsetsRequest,
    error_code: ErrorCode,
) -> DescribeShareGroupOffsetsResponse {
    let groups = each(&request.groups, |group| GroupResult {
        group_id: group.group_id.clone(),
        error_code,
        ..Default::default()
    });
    DescribeShareGroupOffsetsResponse { groups, ..Default::default() }
}
