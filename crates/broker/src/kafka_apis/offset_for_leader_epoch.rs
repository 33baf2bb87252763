//! OffsetForLeaderEpoch (key 23), versions 2 to 4: returns the end offset of a leader epoch, so
//! that a client can detect a truncated log (KIP-101, KIP-320).

use milena_protocol::ErrorCode;
use milena_protocol::messages::offset_for_leader_epoch_response::{
    EpochEndOffset, OffsetForLeaderTopicResult,
};
use milena_protocol::messages::{
    OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse, OffsetForLeaderPartition,
};
use milena_security::acl::AclOperation;

use super::{ApiRow, RequestContext, each, row};
use crate::authorizer::{Authorized, Resource, Rights};

pub(super) const API: ApiRow =
    row!(OffsetForLeaderEpochRequest, 2..=4, inline, [rights], error_response);

fn handle(
    context: &RequestContext,
    request: OffsetForLeaderEpochRequest,
    rights: Rights,
) -> OffsetForLeaderEpochResponse {
    let topics = request.topics.into_iter().map(|topic| {
        let name = rights
            .authorize(AclOperation::Describe, Resource::Topic(&topic.topic))
            .map_err(ErrorCode::from);
        let partitions =
            topic.partitions.iter().map(|requested| epoch_end(context, name, requested)).collect();
        OffsetForLeaderTopicResult { topic: topic.topic, partitions }
    });
    OffsetForLeaderEpochResponse { topics: topics.collect(), ..Default::default() }
}

fn epoch_end(
    context: &RequestContext,
    topic: Result<Authorized<'_>, ErrorCode>,
    requested: &OffsetForLeaderPartition,
) -> EpochEndOffset {
    let partition = topic.and_then(|topic| context.broker.partition(topic, requested.partition));
    let found = partition.and_then(|partition| {
        let view = partition.view();
        partition.check_leader(requested.current_leader_epoch)?;
        let end = partition.end_offset_for_epoch(requested.leader_epoch);
        view.check().map(|()| end)
    });

    let (error_code, (leader_epoch, end_offset)) = match found {
        Ok(end) => (ErrorCode::NONE, end),
        Err(code) => (code, (-1, -1)),
    };
    EpochEndOffset { error_code, partition: requested.partition, leader_epoch, end_offset }
}

/// Creates the response with the same error for all parts of the request.
fn error_response(
    request: &OffsetForLeaderEpochRequest,
    code: ErrorCode,
) -> OffsetForLeaderEpochResponse {
    let topics = each(&request.topics, |topic| OffsetForLeaderTopicResult {
        topic: topic.topic.clone(),
        partitions: each(&topic.partitions, |requested| EpochEndOffset {
            partition: requested.partition,
            error_code: code,
            ..Default::default()
        }),
    });
    OffsetForLeaderEpochResponse { topics, ..Default::default() }
}
