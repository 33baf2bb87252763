//! GetTelemetrySubscriptions (key 71), version 0.
//!
//! Unlike Kafka, the broker asks for cumulative values instead of deltas. The next push then makes
//! up for a lost one, and Prometheus needs cumulative values anyway.

use milena_protocol::messages::{
    GetTelemetrySubscriptionsRequest, GetTelemetrySubscriptionsResponse,
};
use milena_protocol::records::Compression;
use milena_protocol::{ErrorCode, Uuid};

use super::{ApiRow, RequestContext, row};
use crate::configs::ClientSubscription;
use crate::tasks::random_uuid;

pub(super) const API: ApiRow =
    row!(GetTelemetrySubscriptionsRequest, 0..=0, blocking, [anyone], error_code);

/// In Kafka's order of preference.
const CODECS: [Compression; 4] =
    [Compression::Zstd, Compression::Lz4, Compression::Gzip, Compression::Snappy];

fn handle(
    context: &RequestContext,
    request: GetTelemetrySubscriptionsRequest,
) -> GetTelemetrySubscriptionsResponse {
    let broker = &context.broker;
    let id = if request.client_instance_id.is_zero() {
        random_uuid()
    } else {
        request.client_instance_id
    };
    let subscription = subscription_of(context, id);

    let allowed = match broker.config.telemetry_receiver {
        Some(_) => broker.counters.clients.lock().subscribe(
            id,
            &subscription,
            broker.replica_manager.now(),
        ),
        None => Err(ErrorCode::UNSUPPORTED_VERSION),
    };
    if let Err(error_code) = allowed {
        return GetTelemetrySubscriptionsResponse { error_code, ..Default::default() };
    }

    GetTelemetrySubscriptionsResponse {
        client_instance_id: id,
        subscription_id: subscription.id,
        accepted_compression_types: CODECS.map(|codec| codec.id() as i8).into(),
        push_interval_ms: i32::try_from(subscription.interval.as_millis()).unwrap_or(i32::MAX),
        telemetry_max_bytes: i32::try_from(broker.config.telemetry_max_bytes).unwrap_or(i32::MAX),
        requested_metrics: subscription.metrics,
        ..Default::default()
    }
}

pub(super) fn subscription_of(context: &RequestContext, id: Uuid) -> ClientSubscription {
    let session = &context.session;
    let (name, version) = match session.software.get() {
        Some(software) => (&*software.name, &*software.version),
        None => ("unknown", "unknown"),
    };

    context.broker.configs.load().telemetry.of_client(&[
        ("client_instance_id", &id.to_string()),
        ("client_id", context.head.client_id.as_deref().unwrap_or_default()),
        ("client_software_name", name),
        ("client_software_version", version),
        ("client_source_address", &session.address.ip().to_canonical().to_string()),
        ("client_source_port", &session.address.port().to_string()),
    ])
}
