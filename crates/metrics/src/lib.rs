//! Snapshots of the metrics of Milena's clients and brokers, and their formats. `milena` and
//! `milena-broker` export the types.
//!
//! | file | content |
//! |---|---|
//! | `snapshot.rs` | [`Metrics`], a list of [`Metric`]s |
//! | `prometheus.rs` | the text format of Prometheus |
//! | `facade.rs` | the `metrics` facade |
//! | `otlp.rs` | the payload of client telemetry (KIP-714) |
#![forbid(unsafe_code)]

#[cfg(any(test, feature = "metrics"))]
mod facade;
pub mod otlp;
mod prometheus;
mod snapshot;

pub use snapshot::{Metric, MetricKind, MetricLabels, Metrics};
