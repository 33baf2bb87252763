//! The APIs of client telemetry.

use milena_protocol::records::Compression;
use milena_protocol::records::compression::compress;

use super::*;
use crate::configs::TelemetryReceiver;

#[tokio::test]
async fn admin_22_telemetry_is_announced_only_with_a_receiver() {
    for (telemetry_receiver, expected) in [(None, 0), (Some(TelemetryReceiver::new(drop)), 2)] {
        let broker =
            Broker::start(BrokerConfig { telemetry_receiver, ..in_memory() }).await.unwrap();
        let apis = call(&broker, "alice", 0, &ApiVersionsRequest::default()).await.api_keys;
        assert_eq!(apis.iter().filter(|api| [71, 72].contains(&api.api_key)).count(), expected);
    }
}

#[tokio::test]
async fn admin_24_payload_is_limited_before_and_after_inflating() {
    let receiver = TelemetryReceiver::new(|_| panic!("no subscription asks for metrics"));
    let mut config = BrokerConfig { telemetry_receiver: Some(receiver), ..in_memory() };
    config.set("telemetry.max.bytes", "1000").unwrap();
    let broker = Broker::start(config).await.unwrap();
    let too_large = ErrorCode::TELEMETRY_TOO_LARGE;
    for (codec, bytes, expected) in [
        (Compression::Zstd, 1000, OK),
        (Compression::Zstd, 1001, too_large),
        (Compression::None, 1001, too_large),
    ] {
        let subscription =
            call(&broker, "alice", 0, &GetTelemetrySubscriptionsRequest::default()).await;
        let mut payload = Vec::new();
        compress(codec, None, &vec![0; bytes], &mut payload).unwrap();
        let push = PushTelemetryRequest {
            client_instance_id: subscription.client_instance_id,
            subscription_id: subscription.subscription_id,
            terminating: false,
            compression_type: codec.id() as i8,
            metrics: payload.into(),
        };
        assert_eq!(
            call(&broker, "alice", 0, &push).await.error_code,
            expected,
            "{codec}, {bytes} bytes"
        );
    }
}
