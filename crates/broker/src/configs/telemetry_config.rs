//! Client telemetry (KIP-714): the receiver of the metrics, and the subscriptions that ask for them.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use milena_metrics::otlp::{self, PayloadError};
use milena_metrics::{MetricLabels, Metrics};
use milena_protocol::Uuid;
use regex_lite::Regex;

use super::dynamic_settings::SettingValues;
use super::pattern::compile_pattern;

const DEFAULT_INTERVAL: Duration = Duration::from_mins(5);

/// Takes the metrics that clients push. Kafka: `ClientTelemetryReceiver`.
#[derive(Clone)]
pub struct TelemetryReceiver(pub(crate) Arc<dyn Fn(ClientTelemetry) + Send + Sync>);

impl TelemetryReceiver {
    /// Creates a receiver that calls `receive` on a blocking thread. The client's connection waits for it.
    pub fn new(receive: impl Fn(ClientTelemetry) + Send + Sync + 'static) -> Self {
        Self(Arc::new(receive))
    }
}

impl fmt::Debug for TelemetryReceiver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TelemetryReceiver")
    }
}

/// One push of a client. Its counters are totals since the client's start.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct ClientTelemetry {
    /// The id that a broker has given to the client.
    pub client_instance_id: Uuid,
    /// The client's `client.id`.
    pub client_id: String,
    /// Whether this is the last push of a client that closes.
    pub is_terminating: bool,
    /// The time after which the client counts as gone, unless it pushes again.
    pub lifetime: Duration,
    /// OTLP's `MetricsData`, decompressed. An OpenTelemetry collector takes it as `ExportMetricsServiceRequest`.
    pub payload: Vec<u8>,
    pub(crate) requested: Vec<String>,
}

impl ClientTelemetry {
    /// Decodes the metrics that the subscription asks for. They have names such as `org.apache.kafka.producer.record.send.total`.
    ///
    /// While a hostile payload is decoded, it can take 100 times its size. Decode one at a time if clients are not trusted.
    ///
    /// # Errors
    /// The payload is malformed, or its metrics would take too much memory.
    pub fn metrics(&self) -> Result<Metrics, PayloadError> {
        let labels = MetricLabels::default().with("client_id", &self.client_id);
        let all = otlp::decode(&self.payload, &labels.with("client_instance_id", self.client_instance_id))?;
        Ok(all.into_iter().filter(|metric| otlp::is_requested(&metric.name, &self.requested)).collect())
    }
}

/// The client-metrics resources, by name.
#[derive(Debug, Clone, Default)]
pub(crate) struct TelemetrySubscriptions(BTreeMap<String, SubscriptionResource>);

#[derive(Debug, Clone)]
struct SubscriptionResource {
    metrics: Vec<String>,
    interval: Duration,
    /// Attributes of clients with their patterns. An invalid entry is `None`, and matches no client.
    patterns: Vec<Option<(String, Regex)>>,
}

/// What all matching resources ask of one client.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ClientSubscription {
    /// Depends only on the other fields, so all brokers agree on it.
    pub(crate) id: i32,
    pub(crate) metrics: Vec<String>,
    pub(crate) interval: Duration,
}

impl ClientSubscription {
    pub(crate) fn lifetime(&self) -> Duration {
        (self.interval * 3).max(Duration::from_mins(1))
    }
}

impl TelemetrySubscriptions {
    pub(super) fn replace(&mut self, name: &str, values: &SettingValues) {
        if values.is_empty() {
            self.0.remove(name);
            return;
        }
        let list = |key: &str| {
            values
                .get(key)
                .map_or("", String::as_str)
                .split(',')
                .map(str::trim)
                .filter(|item| !item.is_empty())
        };
        let pattern = |entry: &str| {
            let (attribute, pattern) = entry.split_once('=')?;
            Some((attribute.trim().to_owned(), compile_pattern(pattern.trim()).ok()?))
        };
        let interval = list("interval.ms").find_map(|millis| millis.parse().ok());
        let resource = SubscriptionResource {
            metrics: list("metrics").map(str::to_owned).collect(),
            interval: interval.map_or(DEFAULT_INTERVAL, Duration::from_millis),
            patterns: list("match").map(pattern).collect(),
        };
        self.0.insert(name.to_owned(), resource);
    }

    /// Returns the subscription of a client with these attributes, such as `client_id`.
    pub(crate) fn of_client(&self, attributes: &[(&str, &str)]) -> ClientSubscription {
        let matches = |(attribute, pattern): &(String, Regex)| {
            attributes.iter().any(|(name, value)| name == attribute && pattern.is_match(value))
        };
        let applies = |resource: &&SubscriptionResource| {
            resource.patterns.iter().all(|entry| entry.as_ref().is_some_and(matches))
        };
        let resources: Vec<_> = self.0.values().filter(applies).collect();
        let interval = resources.iter().map(|resource| resource.interval).min().unwrap_or(DEFAULT_INTERVAL);
        let metrics: BTreeSet<String> =
            resources.iter().flat_map(|resource| resource.metrics.clone()).collect();
        let metrics = if metrics.contains("*") { vec!["*".to_owned()] } else { Vec::from_iter(metrics) };
        let id = crc32c::crc32c(format!("{},{}", interval.as_millis(), metrics.join(",")).as_bytes())
            .cast_signed();
        ClientSubscription { id, metrics, interval }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn admin_23_subscription_joins_all_matching_resources() {
        let mut all = TelemetrySubscriptions::default();
        for (name, values) in [
            ("a", ["x,y", "2000", "client_id=app-.*"]),
            ("b", ["y,z", "1000", "client_id=app-1|app-3, client_software_name=milena"]),
            ("c", ["*", "3000", "client_id=app-3"]),
        ] {
            let names = ["metrics", "interval.ms", "match"].map(str::to_owned);
            all.replace(name, &names.into_iter().zip(values.map(str::to_owned)).collect());
        }
        let mut ids = BTreeSet::new();
        for (client, metrics, seconds) in
            [("app-1", "x,y,z", 1), ("app-12", "x,y", 2), ("app-3", "*", 1), ("other", "", 300)]
        {
            let found = all.of_client(&[("client_id", client), ("client_software_name", "milena")]);
            assert_eq!((&*found.metrics.join(","), found.interval.as_secs()), (metrics, seconds), "{client}");
            assert!(ids.insert(found.id), "{client}");
        }
    }
}
