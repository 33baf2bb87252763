//! PushTelemetry (key 72), version 0.
//!
//! telemetry.max.bytes limits the payload both before and after its decompression.

use milena_protocol::ErrorCode;
use milena_protocol::messages::{PushTelemetryRequest, PushTelemetryResponse};
use milena_protocol::records::RecordsError;
use milena_protocol::records::compression::decompress;

use super::get_telemetry_subscriptions::subscription_of;
use super::{ApiRow, RequestContext, row};
use crate::configs::ClientTelemetry;

pub(super) const API: ApiRow = row!(PushTelemetryRequest, 0..=0, blocking, [anyone], error_code);

fn handle(context: &RequestContext, request: PushTelemetryRequest) -> PushTelemetryResponse {
    PushTelemetryResponse {
        error_code: receive(context, &request).err().unwrap_or_default(),
        ..Default::default()
    }
}

fn receive(context: &RequestContext, request: &PushTelemetryRequest) -> Result<(), ErrorCode> {
    let broker = &context.broker;
    let receiver =
        broker.config.telemetry_receiver.as_ref().ok_or(ErrorCode::UNSUPPORTED_VERSION)?;

    let subscription = subscription_of(context, request.client_instance_id);
    let codec = broker.counters.clients.lock().push(
        request,
        &subscription,
        broker.replica_manager.now(),
    )?;

    let limit = broker.config.telemetry_max_bytes;
    if request.metrics.len() > limit {
        return Err(ErrorCode::TELEMETRY_TOO_LARGE);
    }
    let mut payload = Vec::new();
    if !request.metrics.is_empty() {
        decompress(codec, &request.metrics, limit, &mut payload).map_err(|error| match error {
            RecordsError::InflatesPast { .. } => ErrorCode::TELEMETRY_TOO_LARGE,
            _ => ErrorCode::INVALID_RECORD,
        })?;
    }

    // This API needs no ACL. So drop the payload unless a subscription asks for metrics of this
    // client, or any client could send data to the receiver.
    if subscription.metrics.is_empty() {
        return Ok(());
    }

    receiver.0(ClientTelemetry {
        client_instance_id: request.client_instance_id,
        client_id: context.head.client_id.clone().unwrap_or_default(),
        is_terminating: request.terminating,
        lifetime: subscription.lifetime(),
        payload,
        requested: subscription.metrics,
    });
    Ok(())
}
