//! UnregisterBroker (key 64), version 0.
//!
//! Removes a dead broker from the fenced brokers and the voters. Unlike here, Kafka also allows removing a live broker, which then
//! disappears from the metadata.

use milena_protocol::ErrorCode;
use milena_protocol::messages::{UnregisterBrokerRequest, UnregisterBrokerResponse};

use super::{ApiRow, RequestContext, error_fields, row};
use crate::control_plane::controller::refuse;

pub(super) const API: ApiRow = row!(UnregisterBrokerRequest, 0..=0, inline, [Alter on cluster], error_code);

fn handle(context: &RequestContext, request: UnregisterBrokerRequest) -> UnregisterBrokerResponse {
    let (registry, id) = (&context.broker.registry, request.broker_id);
    let result = if registry.watch().borrow().brokers.contains_key(&id) {
        refuse(ErrorCode::INVALID_REQUEST, format!("Broker {id} is alive: stop it first."))
    } else if registry.forget_broker(id) {
        Ok(())
    } else {
        refuse(ErrorCode::BROKER_ID_NOT_REGISTERED, format!("Broker ID {id} is not currently registered"))
    };
    let (error_code, error_message) = error_fields(&result);
    UnregisterBrokerResponse { error_code, error_message, ..Default::default() }
}
