//! The sections of the page, each with its measurement.

mod dead_coordinator;
mod dead_host;
mod embedded;
mod idle_partitions;
mod latency;
mod metadata_cache;
mod rebalance;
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
    /// The plot shows the first column of the first case.
    pub has_plot: bool,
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

/// In this order, Kafka starts only twice: with one broker, and with three.
pub const SECTIONS: &[Section] = &[
    throughput::PRODUCE,
    throughput::CONSUME,
    throughput::VARIATIONS,
    latency::FIXED_RATES,
    latency::NEW_TOPIC,
    latency::TRANSACTIONS,
    throughput::TLS,
    throughput::BROKER_CPU,
    rebalance::SECTION,
    throughput::PARTITIONS,
    throughput::THREE_BROKERS,
    // Before the other faults: after one, broker 3 is no coordinator for minutes.
    dead_coordinator::SECTION,
    dead_host::ONE_LOOP,
    dead_host::TWO_LOOPS,
    dead_host::FIRST_ACK,
    embedded::START,
    embedded::MEMORY,
    idle_partitions::SECTION,
    metadata_cache::SECTION,
    embedded::LARGE_CLUSTER,
    throughput::FLOOR,
];
