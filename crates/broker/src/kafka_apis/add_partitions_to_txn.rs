//! AddPartitionsToTxn (key 24), versions 0 to 5.
//!
//! Producers send versions 0 to 3, which add all partitions or none. Versions 4 and 5 are meant for
//! brokers (KIP-890), and need CLUSTER_ACTION instead of WRITE. Some clients, such as
//! @platformatic/kafka, send them nevertheless.

use milena_protocol::ErrorCode;
use milena_protocol::messages::{
    AddPartitionsToTxnPartitionResult, AddPartitionsToTxnRequest, AddPartitionsToTxnResponse,
    AddPartitionsToTxnResult, AddPartitionsToTxnTopic, AddPartitionsToTxnTopicResult,
    AddPartitionsToTxnTransaction,
};
use milena_security::acl::AclOperation;
use milena_storage::TopicPartition;

use super::{ApiRow, RequestContext, each, row};
use crate::authorizer::{Resource, Rights};
use crate::coordinator::runtime::ProducerInstance;
use crate::coordinator::transaction::{AddPartitions, AddPartitionsMode};
use crate::metadata_cache::is_internal_topic;

pub(super) const API: ApiRow =
    row!(AddPartitionsToTxnRequest, 0..=5, waits, [rights], error_response);

/// The first version with PRODUCER_FENCED.
const FENCED_VERSION: i16 = 2;
/// The first version that is meant for brokers.
const BROKER_VERSION: i16 = 4;

async fn handle(
    context: &RequestContext,
    request: AddPartitionsToTxnRequest,
    rights: Rights,
) -> AddPartitionsToTxnResponse {
    let mut response = AddPartitionsToTxnResponse::default();
    if context.version() < BROKER_VERSION {
        let transaction = AddPartitionsToTxnTransaction {
            transactional_id: request.v3_and_below_transactional_id,
            producer_id: request.v3_and_below_producer_id,
            producer_epoch: request.v3_and_below_producer_epoch,
            verify_only: false,
            topics: request.v3_and_below_topics,
        };
        response.results_by_topic_v3_and_below = match refusals(context, &transaction, &rights) {
            Some(refusals) => refusals,
            None => add_partitions(context, &transaction, AddPartitionsMode::ByProducer).await,
        };
        return response;
    }

    if let Err(denied) = rights.authorize(AclOperation::ClusterAction, Resource::Cluster) {
        return error_response(&request, denied.code());
    }

    for transaction in request.transactions {
        let mode = if transaction.verify_only {
            AddPartitionsMode::VerifyOnly
        } else {
            AddPartitionsMode::ByLeader
        };

        // A broker's request needs no check of its partitions, because a leader names only
        // partitions that it leads. These can include partitions of __consumer_offsets.
        let refused = if context.session.is_broker {
            None
        } else {
            partition_refusals(context, &transaction, |_| true)
        };
        let topic_results = match refused {
            Some(refusals) => refusals,
            None => add_partitions(context, &transaction, mode).await,
        };

        response.results_by_transaction.push(AddPartitionsToTxnResult {
            transactional_id: transaction.transactional_id,
            topic_results,
        });
    }

    response
}

/// Returns the error of each partition if the producer may not add one of them, or None if the
/// request can go ahead.
fn refusals(
    context: &RequestContext,
    transaction: &AddPartitionsToTxnTransaction,
    rights: &Rights,
) -> Option<Vec<AddPartitionsToTxnTopicResult>> {
    if let Err(denied) = rights
        .authorize(AclOperation::Write, Resource::TransactionalId(&transaction.transactional_id))
    {
        return Some(results(&transaction.topics, |_, _| denied.code()));
    }

    partition_refusals(context, transaction, |topic| {
        !is_internal_topic(topic)
            && rights.authorize(AclOperation::Write, Resource::Topic(topic)).is_ok()
    })
}

/// Returns the error of each partition if one of them is not allowed or does not exist. The others
/// then get OPERATION_NOT_ATTEMPTED.
fn partition_refusals(
    context: &RequestContext,
    transaction: &AddPartitionsToTxnTransaction,
    is_allowed: impl Fn(&str) -> bool,
) -> Option<Vec<AddPartitionsToTxnTopicResult>> {
    let cluster = context.broker.registry.cluster_state();
    let topics = results(&transaction.topics, |topic, partition| {
        if !is_allowed(topic) {
            ErrorCode::TOPIC_AUTHORIZATION_FAILED
        } else if cluster.partition(topic, partition).is_none() {
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
        } else {
            ErrorCode::OPERATION_NOT_ATTEMPTED
        }
    });

    let mut partitions = topics.iter().flat_map(|topic| &topic.results_by_partition);
    let has_refusal =
        partitions.any(|result| result.partition_error_code != ErrorCode::OPERATION_NOT_ATTEMPTED);
    has_refusal.then_some(topics)
}

async fn add_partitions(
    context: &RequestContext,
    transaction: &AddPartitionsToTxnTransaction,
    mode: AddPartitionsMode,
) -> Vec<AddPartitionsToTxnTopicResult> {
    let sender = ProducerInstance::new(transaction.producer_id, transaction.producer_epoch);
    let mut add = AddPartitions { sender, partitions: [].into(), mode };
    for topic in &transaction.topics {
        add.partitions.extend(
            topic.partitions.iter().map(|number| TopicPartition::new(&topic.name, *number)),
        );
    }

    let transactions = &context.broker.transactions;
    let pending = transactions.add_partitions(&transaction.transactional_id, add).await;
    let response = pending.receive().await;

    results(&transaction.topics, |topic, partition| match &response {
        Ok(missing) if missing.contains(&TopicPartition::new(topic, partition)) => {
            ErrorCode::TRANSACTION_ABORTABLE
        }
        Ok(_) => ErrorCode::NONE,
        Err(error) => context.fit_fenced_error(*error, FENCED_VERSION),
    })
}

fn results(
    topics: &[AddPartitionsToTxnTopic],
    error_of: impl Fn(&str, i32) -> ErrorCode,
) -> Vec<AddPartitionsToTxnTopicResult> {
    each(topics, |topic| AddPartitionsToTxnTopicResult {
        name: topic.name.clone(),
        results_by_partition: each(&topic.partitions, |&partition_index| {
            AddPartitionsToTxnPartitionResult {
                partition_index,
                partition_error_code: error_of(&topic.name, partition_index),
            }
        }),
    })
}

/// The response to a request that fails as a whole.
fn error_response(
    request: &AddPartitionsToTxnRequest,
    error_code: ErrorCode,
) -> AddPartitionsToTxnResponse {
    let results_by_topic_v3_and_below = results(&request.v3_and_below_topics, |_, _| error_code);
    AddPartitionsToTxnResponse { error_code, results_by_topic_v3_and_below, ..Default::default() }
}
