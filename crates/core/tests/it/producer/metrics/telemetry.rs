//! Telemetry (KIP-714), with scripted brokers.

use std::time::Duration;

use milena_core::config::Acks;
use milena_core::engine::Engine;
use milena_metrics::{MetricLabels, Metrics, otlp};
use milena_protocol::messages::{
    GetTelemetrySubscriptionsRequest, GetTelemetrySubscriptionsResponse, PushTelemetryRequest,
    PushTelemetryResponse,
};
use milena_protocol::records::compression::decompress;
use milena_protocol::{ApiKey, Uuid};

use super::*;
use crate::support::{PeerRequest, Reply, Warnings};

const SUBSCRIBE: ApiKey = ApiKey::GetTelemetrySubscriptions;
const PUSH: ApiKey = ApiKey::PushTelemetry;
const ID: Uuid = Uuid([7; 16]);
const INTERVAL: Duration = secs(10);
const SENT: &str = "org.apache.kafka.producer.record.send.total";

/// A producer that has sent one record. Its broker wants these metrics, and answers the first push
/// with `error`.
fn subscribed(
    config: ProducerConfig,
    seed: u64,
    metrics: &'static [&str],
    mut error: ErrorCode,
) -> Test {
    let mut test = Test::seeded(config, 1, &[1], seed);
    let peer = &mut test.harness.peer;
    peer.broker(1).max_versions.clear();
    let mut id = ID;
    peer.script(SUBSCRIBE, move |request, _| {
        request.respond(&GetTelemetrySubscriptionsResponse {
            client_instance_id: std::mem::take(&mut id),
            accepted_compression_types: vec![9, 3, 4],
            push_interval_ms: 10_000,
            delta_temporality: true,
            requested_metrics: metrics.iter().map(ToString::to_string).collect(),
            ..Default::default()
        })
    });
    peer.script(PUSH, move |request, _| {
        request.respond(&PushTelemetryResponse {
            error_code: std::mem::take(&mut error),
            throttle_time_ms: 5_000,
        })
    });
    test.warm_up(1);
    test
}

fn wanting(metrics: &'static [&str]) -> Test {
    subscribed(config(), 7, metrics, ErrorCode::NONE)
}

fn next_push(test: &mut Test) -> PushTelemetryRequest {
    let before = test.harness.peer.count(PUSH);
    test.harness.run_until(2 * INTERVAL, |harness| harness.peer.count(PUSH) > before);
    test.harness.peer.asked(PUSH)[before].decode()
}

fn next_metrics(test: &mut Test) -> Metrics {
    let mut payload = Vec::new();
    decompress(Compression::Lz4, &next_push(test).metrics, usize::MAX, &mut payload).expect("LZ4");
    otlp::decode(&payload, &MetricLabels::default()).expect("OTLP")
}

#[test]
fn admin_15_client_keeps_its_first_instance_id() {
    let mut test = wanting(&[]);
    test.harness.advance(secs(25));
    let id = |request: &PeerRequest| {
        request.decode::<GetTelemetrySubscriptionsRequest>().client_instance_id
    };
    assert_eq!(
        test.harness.peer.asked(SUBSCRIBE).iter().map(id).collect::<Vec<_>>(),
        [Uuid::ZERO, ID, ID]
    );
    assert_eq!(test.harness.peer.count(PUSH), 0, "no metrics were requested");
}

#[test]
fn admin_15_telemetry_needs_the_setting_and_the_api() {
    let mut disabled = config();
    disabled.set("enable.metrics.push", "false").unwrap();
    for mut test in
        [subscribed(disabled, 7, &["*"], ErrorCode::NONE), Test::warm(config(), 1, &[1])]
    {
        test.harness.advance(secs(600));
        assert_eq!(test.harness.peer.count(SUBSCRIBE), 0);
    }
}

#[test]
fn admin_16_only_the_requested_metrics_are_pushed() {
    let metrics = next_metrics(&mut wanting(&["org.apache.kafka.producer.record.send."]));
    let names: Vec<&str> = metrics.iter().map(|metric| &*metric.name).collect();
    assert_eq!(names, ["org.apache.kafka.producer.record.send.rate", SENT]);
    let mut test = wanting(&["*"]);
    assert_eq!(next_metrics(&mut test).iter().len(), test.metrics().iter().len());
}

#[test]
fn admin_16_first_pushes_are_spread_around_the_interval() {
    let delay = |seed| {
        let mut test = subscribed(config(), seed, &[SENT], ErrorCode::NONE);
        next_push(&mut test);
        (test.harness.now - test.harness.peer.asked(SUBSCRIBE)[0].at).as_secs()
    };
    let mut seconds: Vec<u64> = (0..60).map(delay).collect();
    seconds.sort_unstable();
    assert_eq!((seconds[0], seconds[59]), (5, 14));
}

#[test]
fn admin_17_deltas_start_at_the_last_accepted_push() {
    let mut test = subscribed(config(), 7, &["*"], ErrorCode::THROTTLING_QUOTA_EXCEEDED);
    for expected in [1.0, 2.0, 1.0] {
        let metrics = next_metrics(&mut test);
        let of_topic = metrics
            .get_with("org.apache.kafka.producer.topic.record.send.total", &[("topic", "t")]);
        assert_eq!([metrics.get(SENT), of_topic], [Some(expected); 2]);
        test.send_now(0, "v");
    }
}

#[test]
fn admin_18_payload_has_the_first_known_codec() {
    assert_eq!(i16::from(next_push(&mut wanting(&["*"])).compression_type), Compression::Lz4.id());
}

#[test]
fn admin_19_error_of_a_push_decides_the_next_request() {
    for (error, subscriptions, continues) in [
        (ErrorCode::UNKNOWN_SUBSCRIPTION_ID, 2, true),
        (ErrorCode::UNSUPPORTED_COMPRESSION_TYPE, 2, true),
        (ErrorCode::TELEMETRY_TOO_LARGE, 1, true),
        (ErrorCode::THROTTLING_QUOTA_EXCEEDED, 1, true),
        (ErrorCode::INVALID_RECORD, 1, false),
    ] {
        let mut test = subscribed(config(), 7, &["*"], error);
        next_push(&mut test);
        test.harness.advance(ms(5));
        assert_eq!(
            (test.harness.peer.count(SUBSCRIBE), test.harness.peer.count(PUSH)),
            (subscriptions, 1),
            "{error}"
        );
        let mut delivery = test.send_now(0, "v");
        test.harness.advance(ms(1));
        assert!(matches!(delivery.result(), Some(Ok(_))), "{error} has delayed a record");
        test.harness.advance(2 * INTERVAL);
        assert_eq!(test.harness.peer.count(PUSH) > 1, continues, "{error}");
    }
}

#[test]
fn admin_20_close_sends_a_last_push_within_its_timeout() {
    for (is_answered, timeout, limit) in
        [(true, secs(60), ms(1)), (false, secs(60), secs(1)), (false, ms(50), ms(50))]
    {
        let mut test = wanting(&["*"]);
        if !is_answered {
            test.harness.peer.script(PUSH, |_, _| Reply::Nothing);
        }
        test.shared.begin_close(test.harness.now + timeout);
        let push = next_push(&mut test);
        assert_eq!((push.terminating, push.client_instance_id), (true, ID));
        test.harness.run_until(limit, |harness| harness.engine.is_closed());
    }
}

#[test]
fn admin_37_new_subscription_is_no_warning() {
    let warnings = Warnings::default();
    let _subscriber = crate::support::subscribe(warnings.clone());
    let mut test = subscribed(config(), 7, &["*"], ErrorCode::UNKNOWN_SUBSCRIPTION_ID);
    assert_eq!([(); 2].map(|()| next_push(&mut test).client_instance_id), [ID; 2]);
    assert_eq!(*warnings.0.lock(), [""; 0]);
}

/// With acks=0, the close waits for the response to the last push for longer than the telemetry
/// does. The harness panics if the engine keeps asking for a turn at the same moment.
#[test]
fn close_sleeps_after_it_has_given_up_the_last_push() {
    let config = ProducerConfig { acks: Acks::None, idempotence: false, ..config() };
    let mut test = subscribed(config, 7, &["*"], ErrorCode::NONE);
    test.harness.advance(ms(100));
    test.harness.peer.script(PUSH, |_, _| Reply::Nothing);

    test.close(secs(5));
    assert_eq!(test.harness.peer.count(PUSH), 1);
}
