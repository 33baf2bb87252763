//! The metrics of a broker, and those that clients push to it.
//!
//! - `request_metrics`: requests, their times and their errors, by API.
//! - `topic_metrics`: bytes and records, by topic.
//! - `metrics_writer`: builds a snapshot. `node/broker_metrics.rs` adds the gauges.
//! - `client_instances`: the clients that push metrics (KIP-714).

mod client_instances;
mod metrics_writer;
mod request_metrics;
mod topic_metrics;

use client_instances::ClientInstances;
pub(crate) use metrics_writer::MetricsWriter;

/// The counters of a broker. They change once for each request or batch.
#[derive(Debug, Default)]
pub(crate) struct BrokerCounters {
    pub(crate) requests: request_metrics::RequestMetrics,
    pub(crate) topics: topic_metrics::TopicMetrics,
    pub(crate) clients: parking_lot::Mutex<ClientInstances>,
}
