//! The sections of the page, each with its measurement.

mod batches;
pub mod dead_coordinator;
pub mod dead_host;
pub mod embedded;
mod latency;
pub mod links;
pub mod service;
pub mod stall;
mod throughput;

use anyhow::Result;
pub use throughput::QUICK;

use crate::bench::Bench;
use crate::results::{Column, Figures};

pub struct Section {
    /// For `--only`, and for the files.
    pub name: &'static str,
    pub title: &'static str,
    pub text: &'static str,
    pub columns: &'static [Column],
    pub run: fn(&mut Bench) -> Result<()>,
}

impl Section {
    /// Names values that are in the order of the columns.
    fn figures(&self, values: impl IntoIterator<Item = f64>) -> Figures {
        let mut figures = Figures::default();
        self.columns.iter().zip(values).for_each(|((key, _), value)| figures.set(key, value));
        figures
    }
}

/// In this order, the shared Kafka starts only twice: with three brokers, and with one.
pub const SECTIONS: &[Section] = &[
    throughput::PRODUCTION,
    throughput::THREE_BROKERS,
    dead_host::TWO_LOOPS,
    dead_host::FIRST_ACK,
    dead_host::ONE_LOOP,
    stall::STALL,
    throughput::PRODUCE,
    throughput::CONSUME,
    batches::BATCHES,
    throughput::FLOOR,
    links::LONG,
    links::ROUND_TRIPS,
    throughput::VARIATIONS,
    latency::FIXED_RATES,
    latency::TRANSACTIONS,
    throughput::TLS,
    // These leave Kafka with many partitions to delete.
    service::SERVICE,
    throughput::PARTITIONS,
    links::NARROW,
    embedded::START,
];
