//! [`WorkCounts`]: the metrics of a processor.

use milena_metrics::{Metric, MetricKind, MetricLabels, Metrics};

use crate::time::Instant;

/// The state of a processor at the end of a turn.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WorkCounts {
    /// The records whose handlers are running.
    pub in_work: usize,
    /// The unfinished records, including those in work.
    pub unfinished: usize,
    /// The partitions that are not polled, because too many records wait.
    pub paused_partitions: usize,
    /// When the oldest unfinished record began to wait.
    pub oldest_admitted_at: Option<Instant>,
    /// Whether records wait behind an open circuit breaker.
    pub is_breaker_open: bool,
    /// The records whose handlers have succeeded.
    pub successes: u64,
    /// The calls of a handler after a failure.
    pub retries: u64,
    /// The acknowledged dead letters.
    pub dead_letters: u64,
}

impl WorkCounts {
    /// Returns the counts of a run that has ended.
    pub fn totals(self) -> Self {
        Self {
            in_work: 0,
            unfinished: 0,
            paused_partitions: 0,
            oldest_admitted_at: None,
            is_breaker_open: false,
            ..self
        }
    }

    /// Adds the counts to a snapshot of the consumer's metrics.
    pub fn add_to(self, metrics: &mut Metrics, labels: &MetricLabels, now: Instant) {
        use MetricKind::{Counter, Gauge};
        let waiting = self.unfinished - self.in_work;
        let oldest_age = self.oldest_admitted_at.map_or(0.0, |at| (now - at).as_secs_f64() * 1e3);

        #[rustfmt::skip]
        let rows = [
            ("records-in-progress", Gauge, self.in_work as f64, "Records whose handlers are running."),
            ("records-waiting", Gauge, waiting as f64, "Records that wait for an earlier record with their key, a free handler, a retry \
                or a dead-letter write."),
            ("oldest-record-age-ms", Gauge, oldest_age, "Milliseconds since the oldest unfinished record began to wait; 0 without one."),
            ("partitions-paused", Gauge, self.paused_partitions as f64, "Partitions that pause, because too many of their records wait."),
            ("circuit-breaker-open", Gauge, f64::from(self.is_breaker_open), "1 while calls are limited because a dependency is unavailable; otherwise 0."),
            ("records-succeeded-total", Counter, self.successes as f64, "Records whose handlers have succeeded."),
            ("retries-total", Counter, self.retries as f64, "Calls of a handler after a failure."),
            ("dead-letters-total", Counter, self.dead_letters as f64, "Acknowledged dead letters."),
        ];

        metrics.extend(rows.map(|(name, kind, value, help)| Metric {
            group: "consumer-processor-metrics",
            name: name.into(),
            help,
            kind,
            labels: labels.clone(),
            value,
        }));
    }
}
