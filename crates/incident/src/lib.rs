//! `milena incident`: the host of a broker dies while the producer of Kafka 0.8 and Milena's
//! producer are sending.
//!
//! This crate is a part of the `milena` command, and its Rust API is not stable. Start with
//! [`play()`]. An [`IncidentCluster`] provides the cluster and kills the host. Both producers send
//! on one schedule, and a meter measures the wait of each record. An [`IncidentOutput`] receives
//! the output. [`old_producer`] explains the incident.
#![forbid(unsafe_code)]

mod args;
mod cluster;
mod meter;
mod new;
mod old;
pub mod old_producer;
mod output;
mod play;
mod plot;
mod probe;
mod schedule;
mod summary;
mod time_line;

pub use args::IncidentArgs;
pub use cluster::IncidentCluster;
pub use meter::LongestWait;
pub use output::{IncidentOutput, PageOutput};
pub use play::play;
pub use summary::Summary;
