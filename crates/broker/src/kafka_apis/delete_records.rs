//! DeleteRecords (key 21), versions 0 to 2. Handled by the leader of each partition.
//!
//! - The response waits until all live replicas have the new log start offset, at most
//!   `timeout_ms`. Other requests of the connection do not wait for it.
//! - The new log start offset is on disk before the response; in Kafka, the next checkpoint writes
//!   it. The next retention check deletes the segments before it.
//! - Rejected, as in Kafka: internal topics (INVALID_TOPIC_EXCEPTION), and topics with
//!   `cleanup.policy=compact` only (POLICY_VIOLATION).

use std::sync::Arc;
use std::time::Duration;

use milena_protocol::ErrorCode;
use milena_protocol::messages::delete_records_response::{
    DeleteRecordsPartitionResult, DeleteRecordsTopicResult,
};
use milena_protocol::messages::{DeleteRecordsRequest, DeleteRecordsResponse};
use milena_security::acl::AclOperation;
use tokio::time::{Instant, timeout_at};

use super::{ApiRow, RequestContext, each, row, timeout};
use crate::authorizer::{Authorized, Resource, Rights};
use crate::metadata_cache::is_internal_topic;
use crate::network::{CloseReason, Reply};
use crate::node::BrokerContext;
use crate::replica_manager::{Partition, Waiter};
use crate::tasks::blocking;

pub(super) const API: ApiRow = row!(DeleteRecordsRequest, 0..=2, replies, [rights], error_response);

/// `DeleteRecordsResponse.INVALID_LOW_WATERMARK`.
const INVALID_LOW_WATERMARK: i64 = -1;
/// Upper limit for `timeout_ms`.
const MAX_WAIT: Duration = Duration::from_mins(5);

async fn handle(
    context: RequestContext,
    request: DeleteRecordsRequest,
    rights: Rights,
) -> Result<Reply, CloseReason> {
    let deadline = Instant::now() + timeout(request.timeout_ms).min(MAX_WAIT);
    let broker = context.broker.clone();
    let (mut response, waiting) = blocking(move || delete_here(&broker, request, &rights))
        .await
        .map_err(|_| CloseReason("the broker is stopping".to_owned()))?;

    Ok(Reply::Later(Box::pin(async move {
        wait_for_replication(&mut response, waiting, &context.broker, deadline).await;
        context.reply(response).map(Some)
    })))
}

/// A partition that waits until its followers have the new log start offset, with the position of
/// its result in the response (Kafka: `DelayedDeleteRecords`).
struct DelayedDeleteRecords {
    topic_position: usize,
    partition_position: usize,
    partition: Arc<Partition>,
    offset: i64,
}

/// Moves the log start offsets of this broker's logs.
fn delete_here(
    broker: &BrokerContext,
    request: DeleteRecordsRequest,
    rights: &Rights,
) -> (DeleteRecordsResponse, Vec<DelayedDeleteRecords>) {
    let mut waiting = Vec::new();
    let mut topics = Vec::new();
    for (number, topic) in request.topics.into_iter().enumerate() {
        let name = rights
            .authorize(AclOperation::Delete, Resource::Topic(&topic.name))
            .map_err(ErrorCode::from);

        let mut partitions = Vec::new();
        for requested in topic.partitions {
            let mut result = DeleteRecordsPartitionResult {
                partition_index: requested.partition_index,
                low_watermark: INVALID_LOW_WATERMARK,
                ..Default::default()
            };
            let deleted = name
                .and_then(|name| delete(broker, name, requested.partition_index, requested.offset));
            match deleted {
                Ok((partition, offset)) => waiting.push(DelayedDeleteRecords {
                    topic_position: number,
                    partition_position: partitions.len(),
                    partition,
                    offset,
                }),
                Err(code) => result.error_code = code,
            }
            partitions.push(result);
        }
        topics.push(DeleteRecordsTopicResult { name: topic.name, partitions });
    }

    let mut response = DeleteRecordsResponse { topics, ..Default::default() };
    if !waiting.is_empty()
        && let Err(error) = broker.replica_manager.logs().checkpoint_log_start_offsets()
    {
        tracing::error!(%error, "cannot write log-start-offset-checkpoint");
        for delayed in waiting.drain(..) {
            set_result(&mut response, &delayed, Err(ErrorCode::KAFKA_STORAGE_ERROR));
        }
    }

    (response, waiting)
}

fn delete(
    broker: &BrokerContext,
    topic: Authorized<'_>,
    number: i32,
    offset: i64,
) -> Result<(Arc<Partition>, i64), ErrorCode> {
    if is_internal_topic(topic.name()) {
        return Err(ErrorCode::INVALID_TOPIC_EXCEPTION);
    }
    let partition = broker.partition(topic, number)?;
    let offset = partition.delete_records(offset)?;
    Ok((partition, offset))
}

/// Waits until all live replicas have the new log start offsets, an error occurs, or the deadline
/// is over. Writes the results into the response (Kafka: `DelayedDeleteRecords`).
async fn wait_for_replication(
    response: &mut DeleteRecordsResponse,
    mut waiting: Vec<DelayedDeleteRecords>,
    broker: &BrokerContext,
    deadline: Instant,
) {
    let waiter = Arc::new(Waiter::default());
    // Register before the first check, so that no follower's fetch is missed.
    let _registrations: Vec<_> = waiting
        .iter()
        .enumerate()
        .map(|(index, delayed)| delayed.partition.register(&waiter, index))
        .collect();

    loop {
        let alive = broker.metadata_cache.snapshot();
        waiting.retain(|delayed| {
            match delayed.partition.low_watermark(|id| alive.broker(id).is_some()) {
                Ok(low_watermark) if low_watermark < delayed.offset => true,
                outcome => {
                    set_result(response, delayed, outcome);
                    false
                }
            }
        });

        if waiting.is_empty() {
            return;
        }

        let gives_up = broker.replica_manager.is_stopping()
            || timeout_at(deadline, waiter.wait_for_changes()).await.is_err();
        if gives_up {
            for delayed in &waiting {
                set_result(response, delayed, Err(ErrorCode::REQUEST_TIMED_OUT));
            }
            return;
        }
    }
}

fn set_result(
    response: &mut DeleteRecordsResponse,
    delayed: &DelayedDeleteRecords,
    outcome: Result<i64, ErrorCode>,
) {
    let Some(topic) = response.topics.get_mut(delayed.topic_position) else { return };
    let Some(result) = topic.partitions.get_mut(delayed.partition_position) else { return };

    match outcome {
        Ok(low_watermark) => result.low_watermark = low_watermark,
        Err(code) => result.error_code = code,
    }
}

/// Creates the response with the same error for all parts of the request.
fn error_response(request: &DeleteRecordsRequest, code: ErrorCode) -> DeleteRecordsResponse {
    let topics = each(&request.topics, |topic| DeleteRecordsTopicResult {
        name: topic.name.clone(),
        partitions: each(&topic.partitions, |requested| DeleteRecordsPartitionResult {
            partition_index: requested.partition_index,
            low_watermark: INVALID_LOW_WATERMARK,
            error_code: code,
        }),
    });
    DeleteRecordsResponse { topics, ..Default::default() }
}
