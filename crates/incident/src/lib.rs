//! `milena incident`: the host of a broker dies while the producer of Kafka 0.8 and Milena's producer are sending.
//!
//! This crate is a part of the `milena` command, and its Rust API is not stable. Start with [`play()`]. A [`Stage`] provides the cluster and
//! kills the host. Both producers send on one schedule, and a meter takes the wait of each record. An [`Audience`] receives the output.
//! [`old_producer`] explains the incident.
#![forbid(unsafe_code)]

mod args;
mod audience;
mod meter;
mod new;
mod old;
pub mod old_producer;
mod play;
mod plot;
mod probe;
mod schedule;
mod stage;
mod summary;
mod time_line;

pub use args::IncidentArgs;
pub use audience::{Audience, PageAudience};
pub use meter::LongestWait;
pub use play::play;
pub use stage::Stage;
pub use summary::Summary;
