//! The metrics of a consumer's partitions.

use milena_metrics::Metrics;

use super::*;

fn snapshot(consumer: &Consumer) -> Metrics {
    consumer.handle.client().metrics().snapshot(consumer.harness.now)
}

#[test]
fn metrics_04_lag_grows_while_the_application_does_not_poll() {
    let mut consumer = Consumer::reading(&[]);
    consumer.append(0, 7);
    consumer.harness.advance(secs(90));
    let values = |consumer: &Consumer| {
        ["records-consumed-total", "records-lag", "records-lead"]
            .map(|name| snapshot(consumer).get(name))
    };
    assert_eq!(values(&consumer), [5.0, 7.0, 5.0].map(Some));
    assert_eq!(snapshot(&consumer).get("records-lag-max"), Some(7.0));
    consumer.drain();
    assert_eq!(values(&consumer), [12.0, 0.0, 12.0].map(Some));
    consumer.assign(&[]);
    assert_eq!(values(&consumer), [Some(12.0), None, None]);
}

#[test]
fn metrics_05_idle_partitions_have_metrics_only_for_debug() {
    for (level, partitions, expected) in [("INFO", 10_000, [1, 0]), ("DEBUG", 10, [1, 1])] {
        let settings = [("metrics.recording.level", level), ("metrics.sample.window.ms", "1000")];
        let mut consumer = Consumer::new(&vec![1; partitions], &settings);
        consumer.append(3, 1);
        consumer.assign(&(0..).take(partitions).map(|id| (id, 0)).collect::<Vec<_>>());
        for (time, expected) in [secs(1), secs(2)].into_iter().zip(expected) {
            consumer.run(time);
            assert_eq!(
                snapshot(&consumer).iter().filter(|metric| metric.name == "records-lag").count(),
                expected,
                "{level}"
            );
        }
    }
}
