//! The settings of the clients, with Kafka's names.
//!
//! Each setting is a row of [`ClientConfig`], [`ProducerConfig`] or another configuration, with its name, field, default and valid values.
//! `catalog.tsv` lists them all, with the settings of Java's clients that are accepted without effect or refused. Other names are errors.

mod catalog;
mod client_config;
mod error;
mod producer_config;
#[cfg(test)]
mod tests;

pub(crate) use catalog::check_setting;
pub use catalog::{CatalogEntry, Support, is_security_setting};
pub use client_config::{ClientConfig, Compatibility};
pub use error::ConfigError;
pub(crate) use producer_config::DEFAULT_BATCH_SIZE;
pub use producer_config::{Acks, KeyPartitioner, ProducerConfig};
