//! DescribeTopicPartitions (key 75), version 0 (KIP-966).
//!
//! Returns topics in the order of their names, up to a limit of partitions, with a cursor for the
//! rest.

use std::collections::BTreeSet;

use milena_protocol::ErrorCode;
use milena_protocol::messages::describe_topic_partitions_response::Cursor;
use milena_protocol::messages::{
    DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse,
    DescribeTopicPartitionsResponsePartition as DescribedPartition,
    DescribeTopicPartitionsResponseTopic as DescribedTopic,
};
use milena_security::acl::AclOperation;

use super::{ApiRow, RequestContext, each, row};
use crate::authorizer::{Resource, Rights};
use crate::cluster_state::PartitionRegistration;
use crate::control_plane::controller::validate_topic_name;
use crate::metadata_cache::{
    MetadataSnapshot, NO_LEADER, PartitionMetadata, TopicMetadata, is_internal_topic,
};

pub(super) const API: ApiRow =
    row!(DescribeTopicPartitionsRequest, 0..=0, blocking, [rights], error_response);

fn handle(
    context: &RequestContext,
    request: DescribeTopicPartitionsRequest,
    rights: Rights,
) -> DescribeTopicPartitionsResponse {
    let snapshot = context.broker.metadata_cache.snapshot();
    let saved = context.broker.registry.cluster_state();
    let mut names: BTreeSet<&str> =
        request.topics.iter().map(|topic| topic.name.as_str()).collect();
    let (first_topic, first_partition) =
        request.cursor.as_ref().map_or(("", 0), |at| (at.topic_name.as_str(), at.partition_index));
    let cursor_is_outside_request =
        request.cursor.is_some() && !names.is_empty() && !names.contains(first_topic);
    if first_partition < 0 || cursor_is_outside_request {
        return error_response(&request, ErrorCode::INVALID_REQUEST);
    }

    if names.is_empty() {
        names.extend(
            snapshot
                .topics()
                .map(|topic| &*topic.name)
                .filter(|name| rights.can_describe_topic(name)),
        );
    }

    let limit = usize::try_from(request.response_partition_limit).unwrap_or(0);
    let mut room = limit.min(context.broker.config.max_request_partition_size_limit).max(1);
    let mut response = DescribeTopicPartitionsResponse::default();
    for name in names.into_iter().skip_while(|name| *name < first_topic) {
        let topic = match find(&snapshot, &rights, name) {
            Ok(topic) => topic,
            Err(code) => {
                let may_describe = code != ErrorCode::TOPIC_AUTHORIZATION_FAILED;
                let topic_authorized_operations =
                    rights.authorized_operations(may_describe, Resource::Topic(name));
                response
                    .topics
                    .push(DescribedTopic { topic_authorized_operations, ..failed(name, code) });
                continue;
            }
        };

        let mut rest = topic
            .partitions()
            .iter()
            .filter(|partition| name != first_topic || partition.partition >= first_partition);
        if room > 0 {
            let page = rest.by_ref().take(room);
            let partitions: Vec<_> = page
                .map(|partition| {
                    let saved = saved.partition(name, partition.partition);
                    describe(&snapshot, &context.session.listener, partition, saved)
                })
                .collect();
            room -= partitions.len();
            // This request has no flag for it: the authorized operations are always included.
            let is_requested = true;
            response.topics.push(DescribedTopic {
                error_code: ErrorCode::NONE,
                name: Some(name.to_owned()),
                topic_id: topic.id,
                is_internal: is_internal_topic(name),
                partitions,
                topic_authorized_operations: rights
                    .authorized_operations(is_requested, Resource::Topic(name)),
            });
        }

        if let Some(next) = rest.next() {
            response.next_cursor =
                Some(Cursor { topic_name: name.to_owned(), partition_index: next.partition });
            break;
        }
    }

    response
}

fn find<'a>(
    snapshot: &'a MetadataSnapshot,
    rights: &Rights,
    name: &str,
) -> Result<&'a TopicMetadata, ErrorCode> {
    rights.authorize(AclOperation::Describe, Resource::Topic(name))?;
    validate_topic_name(name).map_err(|_| ErrorCode::INVALID_TOPIC_EXCEPTION)?;
    snapshot.topic(name).map(|topic| &**topic).ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)
}

fn describe(
    snapshot: &MetadataSnapshot,
    listener: &str,
    partition: &PartitionMetadata,
    saved: Option<&PartitionRegistration>,
) -> DescribedPartition {
    let leader =
        snapshot.broker(partition.leader).filter(|leader| leader.endpoint(listener).is_some());
    DescribedPartition {
        error_code: ErrorCode::NONE,
        partition_index: partition.partition,
        leader_id: leader.map_or(NO_LEADER, |leader| leader.id),
        leader_epoch: partition.leader_epoch,
        replica_nodes: partition.replicas.clone(),
        isr_nodes: partition.isr.clone(),
        eligible_leader_replicas: Some(saved.map(|saved| saved.elr.clone()).unwrap_or_default()),
        last_known_elr: Some(saved.map(|saved| saved.last_known_elr.clone()).unwrap_or_default()),
        offline_replicas: partition.offline_replicas(snapshot, listener),
    }
}

fn failed(name: &str, error_code: ErrorCode) -> DescribedTopic {
    DescribedTopic { error_code, name: Some(name.to_owned()), ..Default::default() }
}

/// Creates the response with the same error for all parts of the request.
fn error_response(
    request: &DescribeTopicPartitionsRequest,
    code: ErrorCode,
) -> DescribeTopicPartitionsResponse {
    DescribeTopicPartitionsResponse {
        topics: each(&request.topics, |topic| failed(&topic.name, code)),
        ..Default::default()
    }
}
