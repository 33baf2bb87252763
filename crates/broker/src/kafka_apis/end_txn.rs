//! EndTxn (key 26), versions 0 to 5.
//!
//! The response is sent when the decision is replicated. The markers follow.

use milena_protocol::ErrorCode;
use milena_protocol::messages::{EndTxnRequest, EndTxnResponse};

use super::{ApiRow, RequestContext, row};
use crate::coordinator::runtime::ProducerInstance;
use crate::coordinator::transaction::{EndTransaction, LAST_EPOCH};

pub(super) const API: ApiRow =
    row!(EndTxnRequest, 0..=5, waits, [Write on transactional_id], error_code);

/// The first version with PRODUCER_FENCED.
const FENCED_VERSION: i16 = 2;
/// The first version that gives each transaction its own epoch (KIP-890).
const EPOCH_BUMP_VERSION: i16 = 5;

async fn handle(context: &RequestContext, request: EndTxnRequest) -> EndTxnResponse {
    match end_transaction(context, &request).await {
        Ok(next) => {
            if let Some(recorder) = context.recorder() {
                recorder.record_end_of_transaction(&request.transactional_id, request.producer_id);
            }
            EndTxnResponse {
                producer_id: next.id,
                producer_epoch: next.epoch,
                ..Default::default()
            }
        }
        Err(error) => {
            let is_too_late =
                [ErrorCode::PRODUCER_FENCED, ErrorCode::INVALID_TXN_STATE].contains(&error);
            if request.committed
                && is_too_late
                && let Some(recorder) = context.recorder()
            {
                recorder.record_late_transaction_commit();
            }
            EndTxnResponse {
                error_code: context.fit_fenced_error(error, FENCED_VERSION),
                ..Default::default()
            }
        }
    }
}

async fn end_transaction(
    context: &RequestContext,
    request: &EndTxnRequest,
) -> Result<ProducerInstance, ErrorCode> {
    let sender = ProducerInstance::new(request.producer_id, request.producer_epoch);
    let is_v2 = context.version() >= EPOCH_BUMP_VERSION;

    // A producer that has used its last epoch needs a new id for its next transaction.
    let new_id = if is_v2 && sender.epoch == LAST_EPOCH {
        Some(context.broker.new_producer_id().await?)
    } else {
        None
    };

    let end = EndTransaction { sender, commit: request.committed, is_v2, new_id };
    let transactions = &context.broker.transactions;
    let pending = transactions.end_transaction(&request.transactional_id, end).await;
    pending.receive().await
}
