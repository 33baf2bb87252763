//! Client telemetry (KIP-714): the receiver of the metrics, and the subscriptions that ask for
//! them.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use milena_metrics::otlp::{self, PayloadError};
use milena_metrics::{MetricLabels, Metrics};
use milena_protocol::Uuid;
use milena_settings::form::{Custom, int, list_items};
use milena_settings::{ConfigType, Settings as _, settings};
use regex_lite::Regex;

use super::dynamic_settings::SettingValues;
use super::pattern::compile_pattern;

const DEFAULT_INTERVAL: Duration = Duration::from_mins(5);

/// Takes the metrics that clients push. Kafka: `ClientTelemetryReceiver`.
#[derive(Clone)]
pub struct TelemetryReceiver(pub(crate) Arc<dyn Fn(ClientTelemetry) + Send + Sync>);

impl TelemetryReceiver {
    /// Creates a receiver that calls `receive` on a blocking thread. The client's connection waits
    /// for it.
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
    /// OTLP's `MetricsData`, decompressed. An OpenTelemetry collector takes it as
    /// `ExportMetricsServiceRequest`.
    pub payload: Vec<u8>,
    pub(crate) requested: Vec<String>,
}

impl ClientTelemetry {
    /// Decodes the metrics that the subscription asks for. They have names such as
    /// `org.apache.kafka.producer.record.send.total`.
    ///
    /// While a hostile payload is decoded, it can take 100 times its size. Decode one at a time if
    /// clients are not trusted.
    ///
    /// # Errors
    /// The payload is malformed, or its metrics would take too much memory.
    pub fn metrics(&self) -> Result<Metrics, PayloadError> {
        let labels = MetricLabels::default()
            .with("client_id", &self.client_id)
            .with("client_instance_id", self.client_instance_id);
        let all = otlp::decode(&self.payload, &labels)?;
        let requested =
            all.into_iter().filter(|metric| otlp::is_requested(&metric.name, &self.requested));
        Ok(requested.collect())
    }
}

/// The client-metrics resources, by name.
#[derive(Debug, Clone, Default)]
pub(crate) struct TelemetrySubscriptions(BTreeMap<String, SubscriptionResource>);

settings! {
    /// The settings of one client-metrics resource.
    pub(super) struct SubscriptionResource: Default;

    /// Milliseconds between two pushes of a client.
    "interval.ms" interval: Duration = DEFAULT_INTERVAL, int(100..=3_600_000).millis();
    /// The clients that push, as a list of SELECTOR=PATTERN.
    "match" patterns: Vec<(String, Regex)> = Vec::new(), CLIENT_PATTERNS;
    /// The prefixes of the metrics that clients push, or * for all.
    "metrics" metrics: Vec<String> = Vec::new(), METRIC_PREFIXES;
}

const METRIC_PREFIXES: Custom<Vec<String>> = Custom {
    config_type: ConfigType::List,
    parse: |list| Some(list_items(list).map(str::to_owned).collect()),
    format: |prefixes| prefixes.join(","),
    expected: "a list of prefixes",
};

const CLIENT_PATTERNS: Custom<Vec<(String, Regex)>> = Custom {
    config_type: ConfigType::List,
    parse: |list| list_items(list).map(parse_client_pattern).collect(),
    format: |list| {
        Vec::from_iter(list.iter().map(|(selector, pattern)| format!("{selector}={pattern}")))
            .join(",")
    },
    expected: "a list of SELECTOR=PATTERN, with the selectors client_instance_id, client_id, \
        client_software_name, client_software_version, client_source_address, client_source_port",
};

const CLIENT_SELECTORS: [&str; 6] = [
    "client_instance_id",
    "client_id",
    "client_software_name",
    "client_software_version",
    "client_source_address",
    "client_source_port",
];

fn parse_client_pattern(item: &str) -> Option<(String, Regex)> {
    let (selector, pattern) = item.split_once('=')?;
    let selector = selector.trim();
    if !CLIENT_SELECTORS.contains(&selector) {
        return None;
    }
    Some((selector.to_owned(), compile_pattern(pattern.trim()).ok()?))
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
        let mut resource = SubscriptionResource::default();
        let is_valid =
            values.iter().all(|(key, value)| resource.set_value(key, value) == Some(Ok(())));

        // A resource with an invalid value matches no client.
        if is_valid && !values.is_empty() {
            self.0.insert(name.to_owned(), resource);
        } else {
            self.0.remove(name);
        }
    }

    /// Returns the subscription of a client with these attributes, such as `client_id`.
    pub(crate) fn of_client(&self, attributes: &[(&str, &str)]) -> ClientSubscription {
        let matches = |(attribute, pattern): &(String, Regex)| {
            attributes.iter().any(|(name, value)| name == attribute && pattern.is_match(value))
        };
        let applies = |resource: &&SubscriptionResource| resource.patterns.iter().all(matches);
        let resources: Vec<_> = self.0.values().filter(applies).collect();

        let interval =
            resources.iter().map(|resource| resource.interval).min().unwrap_or(DEFAULT_INTERVAL);
        let metrics: BTreeSet<String> =
            resources.iter().flat_map(|resource| resource.metrics.clone()).collect();
        let metrics =
            if metrics.contains("*") { vec!["*".to_owned()] } else { Vec::from_iter(metrics) };

        let content = format!("{},{}", interval.as_millis(), metrics.join(","));
        let id = crc32c::crc32c(content.as_bytes()).cast_signed();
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
            assert_eq!(
                (&*found.metrics.join(","), found.interval.as_secs()),
                (metrics, seconds),
                "{client}"
            );
            assert!(ids.insert(found.id), "{client}");
        }
    }
}
