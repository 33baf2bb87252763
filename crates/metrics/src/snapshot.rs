//! [`Metrics`]: the values of all metrics at one moment.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::Arc;

/// A snapshot of metrics, with Kafka's names.
///
/// To show several clients on one page, [`extend`](Extend::extend) the snapshot of one with those
/// of the others. With the feature `serde`, a snapshot and its parts implement `Serialize`.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
pub struct Metrics(Vec<Metric>);

/// One value of a snapshot. Kafka: `KafkaMetric`.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
pub struct Metric {
    /// Kafka's group, such as `producer-metrics` or `kafka.log:type=Log`.
    pub group: &'static str,
    /// Kafka's name, such as `record-send-total`.
    pub name: Cow<'static, str>,
    /// What is measured, in one sentence.
    pub help: &'static str,
    /// Whether the value only grows.
    pub kind: MetricKind,
    /// The object that is measured.
    pub labels: MetricLabels,
    /// NaN for an average, a minimum or a maximum without recent values, as in Kafka.
    pub value: f64,
}

impl Metric {
    /// Estimates the memory in bytes, to limit the metrics that are kept of untrusted clients.
    #[doc(hidden)]
    pub fn estimated_size(&self) -> usize {
        const LABEL_OVERHEAD: usize = 96;
        let labels =
            self.labels.iter().map(|(name, value)| name.len() + value.len() + LABEL_OVERHEAD);
        size_of::<Self>() + self.name.len() + labels.sum::<usize>()
    }
}

/// How the value of a metric changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize), serde(rename_all = "snake_case"))]
#[non_exhaustive]
pub enum MetricKind {
    /// A total since the start.
    Counter,
    /// A value that goes up and down.
    Gauge,
    /// The number of values in a histogram up to the limit in the label `le`.
    HistogramBucket,
    /// The sum of the values in a histogram.
    HistogramSum,
    /// The number of values in a histogram.
    HistogramCount,
}

/// The labels of a metric, such as `client_id` and `topic`. Cheap to clone. Kafka: tags.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
pub struct MetricLabels(Arc<BTreeMap<Arc<str>, Arc<str>>>);

impl MetricLabels {
    /// Returns a copy with one more label, or with another value for it. The name is changed to one
    /// that Prometheus accepts.
    #[must_use]
    pub fn with(&self, name: &str, value: impl Display) -> Self {
        let name = identifier(name.trim_start_matches(|c: char| !c.is_ascii_alphabetic()));
        let mut labels = self.clone();
        if !name.is_empty() {
            Arc::make_mut(&mut labels.0).insert(name.into(), value.to_string().into());
        }
        labels
    }

    /// Returns the value of a label.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(|value| &**value)
    }

    /// Returns names and values, sorted by name.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, value)| (&**name, &**value))
    }
}

/// Converts to lower case, with `_` for everything but letters and digits.
pub(crate) fn identifier(text: &str) -> String {
    text.chars()
        .map(|c| if c.is_ascii_alphanumeric() { c.to_ascii_lowercase() } else { '_' })
        .collect()
}

impl Metrics {
    /// Returns the value of the first metric with this name. A metric of the whole client comes
    /// before the metrics of its topics and brokers.
    pub fn get(&self, name: &str) -> Option<f64> {
        self.get_with(name, &[])
    }

    /// Returns the value of the first metric with this name that has these labels, such as
    /// `[("topic", "orders")]`.
    pub fn get_with(&self, name: &str, labels: &[(&str, &str)]) -> Option<f64> {
        let has_labels = |metric: &Metric| {
            labels.iter().all(|(name, value)| metric.labels.get(name) == Some(value))
        };
        self.iter()
            .find(|metric| metric.name == name && has_labels(metric))
            .map(|metric| metric.value)
    }

    /// Returns all metrics.
    pub fn iter(&self) -> std::slice::Iter<'_, Metric> {
        self.0.iter()
    }

    /// Adds a metric, for example one of the application.
    pub fn push(&mut self, metric: Metric) {
        self.0.push(metric);
    }
}

impl Extend<Metric> for Metrics {
    fn extend<I: IntoIterator<Item = Metric>>(&mut self, metrics: I) {
        self.0.extend(metrics);
    }
}

impl FromIterator<Metric> for Metrics {
    fn from_iter<I: IntoIterator<Item = Metric>>(metrics: I) -> Self {
        Self(metrics.into_iter().collect())
    }
}

impl IntoIterator for Metrics {
    type Item = Metric;
    type IntoIter = std::vec::IntoIter<Metric>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.into_iter()
    }
}

impl<'a> IntoIterator for &'a Metrics {
    type Item = &'a Metric;
    type IntoIter = std::slice::Iter<'a, Metric>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

#[cfg(test)]
pub(crate) fn of_topic(name: &'static str, kind: MetricKind, topic: &str, value: f64) -> Metric {
    let labels = MetricLabels::default().with("topic", topic);
    Metric {
        group: "producer-topic-metrics",
        name: name.into(),
        help: "Help.",
        kind,
        labels,
        value,
    }
}
