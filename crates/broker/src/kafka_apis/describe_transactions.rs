//! DescribeTransactions (key 65), version 0.
//!
//! The response leaves out the topics that the client may not describe.

use milena_protocol::ErrorCode;
use milena_protocol::messages::describe_transactions_response::{TopicData, TransactionState};
use milena_protocol::messages::{DescribeTransactionsRequest, DescribeTransactionsResponse};
use milena_security::acl::AclOperation;

use super::{ApiRow, RequestContext, distinct, each, row};
use crate::authorizer::{Resource, Rights};
use crate::coordinator::transaction::by_topic;

pub(super) const API: ApiRow =
    row!(DescribeTransactionsRequest, 0..=0, waits, [rights], error_response);

async fn handle(
    context: &RequestContext,
    request: DescribeTransactionsRequest,
    rights: Rights,
) -> DescribeTransactionsResponse {
    let mut transaction_states = Vec::new();
    for id in distinct(request.transactional_ids, String::clone) {
        let state = describe(context, &id, &rights).await.unwrap_or_else(|code| failed(&id, code));
        transaction_states.push(state);
    }
    DescribeTransactionsResponse { transaction_states, ..Default::default() }
}

async fn describe(
    context: &RequestContext,
    id: &str,
    rights: &Rights,
) -> Result<TransactionState, ErrorCode> {
    rights.authorize(AclOperation::Describe, Resource::TransactionalId(id))?;
    let metadata = context.broker.transactions.describe(id).await.receive().await?;

    let mut topics =
        by_topic(&metadata.partitions, |topic, partitions| TopicData { topic, partitions });
    topics.retain(|topic| rights.can_describe_topic(&topic.topic));

    Ok(TransactionState {
        error_code: ErrorCode::NONE,
        transactional_id: id.to_owned(),
        transaction_state: metadata.status.name().to_owned(),
        transaction_timeout_ms: metadata.timeout_ms,
        transaction_start_time_ms: metadata.started_at_ms,
        producer_id: metadata.producer.id,
        producer_epoch: metadata.producer.epoch,
        topics,
    })
}

fn failed(id: &str, error_code: ErrorCode) -> TransactionState {
    TransactionState { error_code, transactional_id: id.to_owned(), ..Default::default() }
}

/// The response to a request that fails as a whole.
fn error_response(
    request: &DescribeTransactionsRequest,
    code: ErrorCode,
) -> DescribeTransactionsResponse {
    DescribeTransactionsResponse {
        transaction_states: each(&request.transactional_ids, |id| failed(id, code)),
        ..Default::default()
    }
}
