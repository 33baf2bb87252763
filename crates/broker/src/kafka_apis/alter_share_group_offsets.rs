//! AlterShareGroupOffsets (key 91), version 0.
//!
//! All fields are supported.

use milena_protocol::ErrorCode;
use milena_protocol::messages::{
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse,
    AlterShareGroupOffsetsResponsePartition as PartitionResult,
    AlterShareGroupOffsetsResponseTopic as TopicResult,
};
use milena_security::acl::AclOperation;

use super::share_requests::{authorized_topic_id, check_group, missing_as_error};
use super::{ApiRow, RequestContext, each, row};
use crate::authorizer::Rights;
use crate::coordinator::group::share_state;
use crate::node::share_groups::apply_state_change;

pub(super) const API: ApiRow =
    row!(AlterShareGroupOffsetsRequest, 0..=0, waits, [Read on group, rights], error_code);

async fn handle(
    context: &RequestContext,
    request: AlterShareGroupOffsetsRequest,
    rights: Rights,
) -> AlterShareGroupOffsetsResponse {
    match alter(context, request, &rights).await {
        Ok(responses) => AlterShareGroupOffsetsResponse { responses, ..Default::default() },
        Err(error_code) => AlterShareGroupOffsetsResponse { error_code, ..Default::default() },
    }
}

async fn alter(
    context: &RequestContext,
    request: AlterShareGroupOffsetsRequest,
    rights: &Rights,
) -> Result<Vec<TopicResult>, ErrorCode> {
    let AlterShareGroupOffsetsRequest { group_id, topics } = request;
    check_group(context, &group_id)?;

    let ids = each(&topics, |topic| {
        authorized_topic_id(context, rights, AclOperation::Read, &topic.topic_name)
    });
    let allowed: Vec<_> = topics
        .iter()
        .zip(&ids)
        .filter(|(_, id)| id.is_ok())
        .map(|(topic, _)| topic.clone())
        .collect();

    let begun = context.broker.groups.submit_to_share_group(&group_id, move |context, id| {
        share_state::begin_alter(context, id, &allowed)
    });
    let change = begun.await.receive().await?;

    let results = topics.into_iter().zip(ids).map(|(topic, id)| TopicResult {
        topic_name: topic.topic_name,
        topic_id: id.unwrap_or_default(),
        partitions: each(&topic.partitions, |partition| PartitionResult {
            partition_index: partition.partition_index,
            error_code: missing_as_error(
                id.map(|id| change.initialized.contains(&(id, partition.partition_index))),
            ),
            error_message: None,
        }),
    });
    let results = results.collect();

    apply_state_change(&context.broker, &group_id, change).await?;
    Ok(results)
}
