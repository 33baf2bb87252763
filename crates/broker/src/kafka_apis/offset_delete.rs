//! OffsetDelete (key 47), version 0.
//!
//! All fields are supported.

use std::collections::BTreeSet;

use milena_protocol::ErrorCode;
use milena_protocol::messages::{
    OffsetDeleteRequest, OffsetDeleteResponse, OffsetDeleteResponsePartition,
    OffsetDeleteResponseTopic,
};
use milena_security::acl::AclOperation;

use super::{ApiRow, RequestContext, row};
use crate::authorizer::{Resource, Rights};
use crate::network::{CloseReason, Reply};

pub(super) const API: ApiRow =
    row!(OffsetDeleteRequest, 0..=0, replies, [Delete on group, rights], error_code);

async fn handle(
    context: RequestContext,
    request: OffsetDeleteRequest,
    rights: Rights,
) -> Result<Reply, CloseReason> {
    let cluster = context.broker.registry.cluster_state();
    let requested: Vec<(String, Vec<i32>)> = request
        .topics
        .into_iter()
        .map(|topic| {
            (
                topic.name,
                topic.partitions.into_iter().map(|partition| partition.partition_index).collect(),
            )
        })
        .collect();

    let is_denied =
        |name: &String| rights.authorize(AclOperation::Read, Resource::Topic(name)).is_err();
    let denied: BTreeSet<_> =
        requested.iter().map(|(name, _)| name.clone()).filter(is_denied).collect();
    let authorized = requested.iter().filter(|(name, _)| !denied.contains(name)).cloned().collect();

    let response = context.broker.groups.delete_offsets(request.group_id, authorized).await;
    Ok(context.reply_later(async move {
        let topic_errors = match response.receive().await {
            Ok(topic_errors) => topic_errors,
            Err(error_code) => return OffsetDeleteResponse { error_code, ..Default::default() },
        };

        let topics = requested.into_iter().map(|(name, partitions)| {
            let exists = |partition| cluster.partition(&name, partition).is_some();
            let topic_error = topic_errors.get(&name).copied().unwrap_or(ErrorCode::NONE);
            let partitions =
                partitions.into_iter().map(|partition_index| OffsetDeleteResponsePartition {
                    partition_index,
                    error_code: if denied.contains(&name) {
                        ErrorCode::TOPIC_AUTHORIZATION_FAILED
                    } else if exists(partition_index) {
                        topic_error
                    } else {
                        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
                    },
                });
            OffsetDeleteResponseTopic { partitions: partitions.collect(), name: name.clone() }
        });
        OffsetDeleteResponse { topics: topics.collect(), ..Default::default() }
    }))
}
