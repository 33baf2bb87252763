//! The API of the `rdkafka` crate on Milena, with librdkafka's properties and defaults.
//!
//! Programs do not depend on this crate. They patch `rdkafka` with a package of the folder
//! `patch/`: see docs/from-rdkafka.md.
//!
//! Each client wraps a client of Milena. Callbacks run in the program's polls. One thread runs the
//! timers of all clients.

#![allow(
    clippy::result_large_err,
    clippy::type_complexity,
    clippy::needless_pass_by_value,
    reason = "the signatures are rdkafka's"
)]

pub mod admin;
pub mod bindings;
pub mod client;
pub mod config;
pub mod consumer;
pub mod error;
pub mod groups;
pub mod message;
pub mod metadata;
pub mod mocking;
#[doc(hidden)]
pub mod older;
pub mod producer;
pub mod statistics;
pub mod topic_partition_list;
pub mod util;

mod background;
mod context;
mod enums;
mod notifier;

pub use client::ClientContext;
pub use config::ClientConfig;
pub use message::{Message, Timestamp};
pub use statistics::Statistics;
pub use topic_partition_list::{Offset, TopicPartitionList};
pub use util::IntoOpaque;

/// The types that rdkafka takes from `rdkafka-sys`.
pub mod types {
    pub use crate::client::NativeClient as RDKafka;
    pub use crate::enums::*;
}

/// Conversions of `rdkafka-sys`.
pub mod helpers {
    use crate::types::{RDKafkaErrorCode, RDKafkaRespErr};

    /// Like `RDKafkaErrorCode::from`.
    pub fn rd_kafka_resp_err_t_to_rdkafka_error(code: RDKafkaRespErr) -> RDKafkaErrorCode {
        code.into()
    }
}
