//! ListTransactions (key 66), versions 0 to 2.
//!
//! All filters are supported. Lists the transactional ids that this broker coordinates and that the
//! client may describe.

use std::collections::BTreeSet;

use milena_protocol::ErrorCode;
use milena_protocol::messages::{ListTransactionsRequest, ListTransactionsResponse};
use milena_security::acl::AclOperation;
use tokio::sync::Semaphore;

use super::{ApiRow, RequestContext, row};
use crate::authorizer::{Resource, Rights};
use crate::configs::compile_pattern;
use crate::coordinator::transaction::TransactionStatus;
use crate::tasks::blocking;

pub(super) const API: ApiRow = row!(ListTransactionsRequest, 0..=2, waits, [rights], error_code);

/// States of Kafka that are valid filters, but that no id has here.
const UNUSED_STATES: [&str; 2] = ["Dead", "PrepareEpochFence"];

/// Lets only one blocking thread match patterns at a time. Matching a pattern against one long
/// transactional id can take seconds, so it does not share the permits of other large requests.
static MATCHING: Semaphore = Semaphore::const_new(1);

async fn handle(
    context: &RequestContext,
    request: ListTransactionsRequest,
    rights: Rights,
) -> ListTransactionsResponse {
    list(context, request, &rights)
        .await
        .unwrap_or_else(|error_code| ListTransactionsResponse { error_code, ..Default::default() })
}

async fn list(
    context: &RequestContext,
    request: ListTransactionsRequest,
    rights: &Rights,
) -> Result<ListTransactionsResponse, ErrorCode> {
    let pattern = match request.transactional_id_pattern.as_deref() {
        None | Some("") => None,
        Some(pattern) => {
            Some(compile_pattern(pattern).map_err(|_| ErrorCode::INVALID_REGULAR_EXPRESSION)?)
        }
    };
    let states = BTreeSet::from_iter(request.state_filters);
    let producer_ids = BTreeSet::from_iter(request.producer_id_filters);
    let now_ms = context.broker.clock.now_ms();

    let is_known = |name: &str| {
        UNUSED_STATES.contains(&name)
            || TransactionStatus::ALL.map(TransactionStatus::name).contains(&name)
    };
    let unknown_state_filters = states.iter().filter(|name| !is_known(name)).cloned().collect();

    let listed = context.broker.transactions.list(move |metadata| {
        let has_state = states.is_empty() || states.contains(metadata.status.name());
        let has_producer = producer_ids.is_empty() || producer_ids.contains(&metadata.producer.id);
        let is_old_enough = request.duration_filter < 0
            || now_ms.saturating_sub(metadata.started_at_ms) > request.duration_filter;
        has_state && has_producer && is_old_enough
    });
    let mut transaction_states = listed.await?;

    transaction_states.retain(|state| {
        rights.allows(AclOperation::Describe, Resource::TransactionalId(&state.transactional_id))
    });

    if let Some(pattern) = pattern {
        let permit = MATCHING.acquire().await;
        let matching = blocking(move || {
            let _permit = permit;
            transaction_states.retain(|state| pattern.is_match(&state.transactional_id));
            transaction_states
        });
        transaction_states = matching.await.map_err(|_| ErrorCode::COORDINATOR_NOT_AVAILABLE)?;
    }

    Ok(ListTransactionsResponse { transaction_states, unknown_state_filters, ..Default::default() })
}
