//! The metrics of a producer in virtual time, and its telemetry.

mod telemetry;

use milena_core::config::ProducerConfig;
use milena_protocol::ErrorCode;
use milena_protocol::records::Compression;

use crate::support::producer::{Fault, Test, config};
use crate::support::{ms, secs};

#[test]
fn metrics_02_producer_counts_records_retries_and_errors() {
    let mut test = Test::new(ProducerConfig { compression: Compression::Lz4, ..config() }, 1, &[1]);
    let faults = [
        Fault::Refuse(ErrorCode::NOT_ENOUGH_REPLICAS),
        Fault::Slow(ms(40)),
        Fault::Refuse(ErrorCode::INVALID_RECORD),
    ];
    test.logs.borrow_mut().faults.extend(faults);
    let topic = test.topic();
    for sizes in [&[10, 1000, 10][..], &[1000, 1000]] {
        let deliveries =
            sizes.iter().map(|size| test.send_to(&topic, 0, &"v".repeat(*size))).collect();
        test.outcomes(deliveries);
    }
    test.harness.advance(secs(1));
    let metrics = test.metrics();
    for (name, expected) in
        [("record-send-total", 8.0), ("record-retry-total", 3.0), ("record-error-total", 2.0)]
    {
        assert_eq!(
            [metrics.get(name), metrics.get_with(name, &[("topic", "t")])],
            [Some(expected); 2],
            "{name}"
        );
    }
    let sent: usize = test.logs.borrow().produced.iter().map(|batch| batch.bytes.len()).sum();
    for (name, expected) in [
        ("byte-total", sent),
        ("record-size-max", 1009),
        ("request-latency-max", 41),
        ("request-total", test.harness.peer.requests.len()),
        ("response-total", test.harness.peer.requests.len()),
        ("requests-in-flight", 0),
        ("connection-count", 1),
        ("connection-creation-total", test.harness.peer.connects.len()),
        ("count", metrics.iter().len()),
    ] {
        assert_eq!(metrics.get(name), Some(expected as f64), "{name}");
    }
    assert!(metrics.get("compression-rate-avg").unwrap() < 0.2);
}

#[test]
fn metrics_03_rates_cover_the_recent_samples() {
    let mut config = config();
    config.set("metrics.sample.window.ms", "10000").unwrap();
    config.set("metrics.num.samples", "3").unwrap();
    let mut test = Test::new(config, 1, &[1]);
    for _ in 0..200 {
        test.send_now(0, "v");
        test.harness.advance(ms(250));
    }
    let rate = |test: &Test| test.metrics().get("record-send-rate").unwrap();
    assert!((rate(&test) - 4.0).abs() < 0.1, "{}", rate(&test));
    test.harness.advance(secs(25));
    assert!(rate(&test) > 0.0);
    test.harness.advance(secs(5));
    assert_eq!((rate(&test), test.metrics().get("record-send-total")), (0.0, Some(200.0)));
    assert!(test.metrics().get("batch-size-max").unwrap().is_nan());
}
