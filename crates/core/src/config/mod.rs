//! The settings of the clients, with Kafka's names.
//!
//! Each setting is a row of [`ClientConfig`], [`ProducerConfig`] or another configuration, with its
//! name, field, default and valid values. The [`catalog`](crate::catalog) collects these rows, and
//! implements `set` for each configuration.

mod client_config;
mod error;
mod producer_config;

pub use client_config::{ClientConfig, Compatibility};
pub(crate) use client_config::{parse_address, parse_address_map};
pub use error::{ClientScope, ConfigError};
pub use milena_settings::{printable_name, printable_value};
pub(crate) use producer_config::DEFAULT_BATCH_SIZE;
pub use producer_config::{Acks, KeyPartitioner, ProducerConfig};
