//! [`PushedMetrics`]: the last telemetry of each client, for the page of `--metrics`.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use milena::metadata::Uuid;
use milena::metrics::{Metric, MetricKind, MetricLabels, Metrics};
use milena_broker::telemetry::ClientTelemetry;

/// The memory limits for the metrics of all clients together, and of a single client.
const BYTES_MAX: usize = 32 << 20;
const CLIENT_BYTES_MAX: usize = 4 << 20;
/// The totals of a closed client stay for this time, so that one more scrape sees them.
const CLOSED_LIFETIME: Duration = Duration::from_mins(1);

#[derive(Default)]
pub(super) struct PushedMetrics {
    clients: BTreeMap<Uuid, LastPush>,
    bytes: usize,
    dropped_pushes: u64,
}

struct LastPush {
    metrics: Metrics,
    bytes: usize,
    expires_at: Instant,
}

impl PushedMetrics {
    pub(super) fn receive(&mut self, push: &ClientTelemetry, now: Instant) {
        let lifetime = (!push.is_terminating).then_some(push.lifetime);
        match push.metrics() {
            Ok(metrics) => self.replace(push.client_instance_id, metrics, lifetime, now),
            Err(error) => {
                tracing::debug!(
                    client_id = push.client_id,
                    %error,
                    "cannot decode the telemetry of a client"
                );
                self.dropped_pushes += 1;
            }
        }
    }

    /// Replaces a client's metrics. `lifetime` is `None` if the client has closed. Only its
    /// counters are then kept, because a gauge such as its lag would be added to that of the client
    /// that takes over.
    fn replace(
        &mut self,
        client: Uuid,
        metrics: Metrics,
        lifetime: Option<Duration>,
        now: Instant,
    ) {
        self.bytes -= self.clients.remove(&client).map_or(0, |last| last.bytes);

        let metrics: Metrics = metrics
            .into_iter()
            .filter(|metric| lifetime.is_some() || metric.kind == MetricKind::Counter)
            .collect();
        let bytes: usize = metrics.iter().map(Metric::estimated_size).sum();

        if bytes > CLIENT_BYTES_MAX.min(BYTES_MAX - self.bytes) {
            self.dropped_pushes += 1;
        } else if bytes > 0 {
            self.bytes += bytes;
            let expires_at = now + lifetime.unwrap_or(CLOSED_LIFETIME);
            self.clients.insert(client, LastPush { metrics, bytes, expires_at });
        }
    }

    /// Removes the clients that are gone, and returns the metrics of the others.
    pub(super) fn snapshot(&mut self, now: Instant) -> Metrics {
        self.clients.retain(|_, last| now < last.expires_at);
        self.bytes = self.clients.values().map(|last| last.bytes).sum();

        let dropped = Metric {
            group: "kafka.server:type=client-metrics",
            name: "dropped-push-total".into(),
            help: "Pushes that were malformed, or too large for the page.",
            kind: MetricKind::Counter,
            labels: MetricLabels::default(),
            value: self.dropped_pushes as f64,
        };
        self.clients.values().flat_map(|last| last.metrics.clone()).chain([dropped]).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lag_and_total(topic: &str) -> Metrics {
        let labels = MetricLabels::default().with("topic", topic);
        let metric = |(name, kind): (&'static str, _)| Metric {
            group: "",
            name: name.into(),
            help: "",
            kind,
            labels: labels.clone(),
            value: 1.0,
        };
        [("lag", MetricKind::Gauge), ("total", MetricKind::Counter)]
            .into_iter()
            .map(metric)
            .collect()
    }

    #[test]
    fn closed_client_keeps_only_its_totals_for_a_while() {
        let mut pushed = PushedMetrics::default();
        let now = Instant::now();
        for (lifetime, lag) in [(Some(10 * CLOSED_LIFETIME), Some(1.0)), (None, None)] {
            pushed.replace(Uuid::ZERO, lag_and_total("t"), lifetime, now);
            assert_eq!(
                ["lag", "total"].map(|name| pushed.snapshot(now).get(name)),
                [lag, Some(1.0)]
            );
        }
        assert_eq!(pushed.snapshot(now + CLOSED_LIFETIME).get("total"), None);
    }

    #[test]
    fn pushes_beyond_the_memory_are_dropped_and_counted() {
        let mut pushed = PushedMetrics::default();
        let now = Instant::now();
        let metrics = lag_and_total(&"t".repeat(3 << 20));
        (0..12).for_each(|id| pushed.replace(Uuid([id; 16]), metrics.clone(), None, now));
        assert_eq!(pushed.snapshot(now).get("dropped-push-total"), Some(2.0));
    }
}
