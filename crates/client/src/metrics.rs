//! Snapshots of a client's metrics, with Kafka's names.
//!
//! The method `metrics` of each client returns [`Metrics`].

pub use milena_metrics::{Metric, MetricKind, MetricLabels, Metrics};
