//! Our client library and command with a real Apache Kafka of three brokers.

mod admin;
mod cluster;
mod codecs;
mod groups;
mod legacy_records;
mod main_job;
mod older;
mod records;
mod recreated_topics;
mod restarts;
mod side_by_side;

use anyhow::{Context as _, Result};
use milena::ConsumerRecord;

/// The values of records that are text.
fn values(records: &[ConsumerRecord]) -> Result<Vec<&str>> {
    let values = records.iter().map(|record| record.value.as_deref().context("a null value"));
    values.map(|value| std::str::from_utf8(value?).context("a value that is not UTF-8")).collect()
}
