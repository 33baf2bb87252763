//! The metrics of a client. They are recorded for each batch, request and poll, never for a record.
//!
//! | file | content |
//! |---|---|
//! | `catalog.rs` | the names of all metrics, and the sensor that each one reads |
//! | `sensor.rs` | totals, and statistics of the recent values |
//! | `traffic.rs` | single measurements, for an observer |
//! | `client_metrics.rs` | [`ClientMetrics`]: the sensors of a client, and their snapshot |
//!
//! Kafka: `Metrics`, `Sensor`.

mod catalog;
mod client_metrics;
mod sensor;
mod traffic;

pub(crate) use catalog::MetricsRole;
pub use client_metrics::{ClientMetrics, Sensors};
pub use sensor::{SensorId, SensorWriter};
pub use traffic::{Traffic, TrafficObserver};
