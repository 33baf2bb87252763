//! Passes snapshots to the `metrics` facade.

use metrics::{Label, counter, describe_counter, describe_gauge, gauge};

use crate::snapshot::{MetricKind, Metrics};

impl Metrics {
    /// Passes the values to the recorder of the `metrics` crate, with their names in Prometheus.
    pub fn publish(&self) {
        for metric in self {
            let name = metric.prometheus_name();
            let label = |(name, value): (&str, &str)| Label::new(name.to_owned(), value.to_owned());
            let labels: Vec<Label> = metric.labels.iter().map(label).collect();

            if metric.kind == MetricKind::Gauge {
                describe_gauge!(name.clone(), metric.help);
                gauge!(name, labels).set(metric.value);
            } else {
                describe_counter!(name.clone(), metric.help);
                counter!(name, labels).absolute(metric.value as u64);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU64, Ordering};

    use metrics::{
        Counter, Gauge, Histogram, Key, KeyName, Metadata, Recorder, SharedString, Unit,
    };

    use super::*;
    use crate::snapshot::of_topic;

    #[derive(Default)]
    struct TwoValues {
        counter: Arc<AtomicU64>,
        gauge: Arc<AtomicU64>,
    }

    impl Recorder for TwoValues {
        fn describe_counter(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}
        fn describe_gauge(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}
        fn describe_histogram(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}

        fn register_counter(&self, key: &Key, _: &Metadata<'_>) -> Counter {
            assert_eq!(
                *key,
                Key::from_parts("kafka_producer_topic_byte_total", vec![Label::new("topic", "a")])
            );
            Counter::from_arc(Arc::<AtomicU64>::clone(&self.counter))
        }

        fn register_gauge(&self, _: &Key, _: &Metadata<'_>) -> Gauge {
            Gauge::from_arc(Arc::<AtomicU64>::clone(&self.gauge))
        }

        fn register_histogram(&self, _: &Key, _: &Metadata<'_>) -> Histogram {
            Histogram::noop()
        }
    }

    #[test]
    fn publishing_twice_does_not_count_twice() {
        let snapshot = Metrics::from_iter([
            of_topic("byte-total", MetricKind::Counter, "a", 7.0),
            of_topic("byte-rate", MetricKind::Gauge, "a", 0.5),
        ]);
        let recorder = TwoValues::default();
        metrics::with_local_recorder(&recorder, || (snapshot.publish(), snapshot.publish()));
        assert_eq!(recorder.counter.load(Ordering::Relaxed), 7);
        assert_eq!(f64::from_bits(recorder.gauge.load(Ordering::Relaxed)), 0.5);
    }
}
