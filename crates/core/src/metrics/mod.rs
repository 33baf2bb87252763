//! The metrics of a client. They are recorded for each batch, request and poll, never for a record.
//!
//! Start with [`ClientMetrics`]. The driver records values in its sensors, and a snapshot reads
//! them under the names in `catalog.rs`.
//!
//! Kafka: `Metrics`, `Sensor`.

mod catalog;
mod client_metrics;
mod sensor;

pub(crate) use catalog::MetricsRole;
pub use client_metrics::{ClientMetrics, MetricsExtension, Sensors, Traffic, TrafficObserver};
pub use sensor::{SensorId, SensorWriter};
