//! [`MetricsWriter`]: builds a snapshot.

use std::fmt::Display;

use milena_metrics::{Metric, MetricKind, MetricLabels, Metrics};

/// Adds metrics with the same group and labels to a snapshot.
pub(crate) struct MetricsWriter<'a> {
    metrics: &'a mut Metrics,
    group: &'static str,
    labels: MetricLabels,
}

impl<'a> MetricsWriter<'a> {
    pub(crate) fn new(metrics: &'a mut Metrics, broker: i32) -> Self {
        Self { metrics, group: "", labels: MetricLabels::default().with("broker", broker) }
    }

    pub(crate) fn group(&mut self, group: &'static str) -> MetricsWriter<'_> {
        MetricsWriter { metrics: self.metrics, group, labels: self.labels.clone() }
    }

    pub(crate) fn label(&mut self, name: &str, value: impl Display) -> MetricsWriter<'_> {
        MetricsWriter { metrics: self.metrics, group: self.group, labels: self.labels.with(name, value) }
    }

    pub(crate) fn add(
        &mut self,
        kind: MetricKind,
        name: &'static str,
        value: f64,
        help: &'static str,
    ) -> &mut Self {
        self.metrics.push(Metric {
            group: self.group,
            name: name.into(),
            help,
            kind,
            labels: self.labels.clone(),
            value,
        });
        self
    }

    pub(crate) fn gauge(
        &mut self,
        name: &'static str,
        value: impl TryInto<i64>,
        help: &'static str,
    ) -> &mut Self {
        self.add(MetricKind::Gauge, name, value.try_into().unwrap_or(i64::MAX) as f64, help)
    }

    pub(crate) fn counter(&mut self, name: &'static str, value: u64, help: &'static str) -> &mut Self {
        self.add(MetricKind::Counter, name, value as f64, help)
    }
}
