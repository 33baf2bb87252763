//! UnregisterBroker (key 64), version 0. Handled by the controller.
//!
//! Removes a dead broker from the fenced brokers and the voters, so that it gets no replicas of new
//! topics. A live broker cannot be removed. Kafka allows that, and the broker then disappears from
//! the metadata.

use milena_protocol::ErrorCode;
use milena_protocol::messages::{UnregisterBrokerRequest, UnregisterBrokerResponse};

use super::{ApiRow, RequestContext, error_fields, row};

pub(super) const API: ApiRow =
    row!(UnregisterBrokerRequest, 0..=0, waits, [Alter on cluster], error_response);

async fn handle(
    context: &RequestContext,
    request: UnregisterBrokerRequest,
) -> UnregisterBrokerResponse {
    if let Some(response) = context.forward(&request, error_response).await {
        return response;
    }

    let result = context.broker.controller.unregister_broker(request.broker_id).await;
    let (error_code, error_message) = error_fields(&result);
    UnregisterBrokerResponse { error_code, error_message, ..Default::default() }
}

fn error_response(_: &UnregisterBrokerRequest, error_code: ErrorCode) -> UnregisterBrokerResponse {
    UnregisterBrokerResponse { error_code, ..Default::default() }
}
