//! Snapshots of the metrics of Milena's clients and brokers, and their formats. `milena` and `milena-broker` export the types.
//!
//! Start with [`Metrics`], a list of [`Metric`]s.
#![forbid(unsafe_code)]

#[cfg(any(test, feature = "metrics"))]
mod facade;
pub mod otlp;
mod prometheus;
mod protobuf;
mod snapshot;

pub use snapshot::{Metric, MetricKind, MetricLabels, Metrics};
