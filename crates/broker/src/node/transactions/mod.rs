//! The requests between transaction coordinators and the leaders of partitions. If both are on one
//! broker, no request is sent.
//!
//! A leader asks the coordinator before the first batch of a transaction (Kafka:
//! `AddPartitionsToTxnManager`). The coordinator ends it with a marker to each leader (Kafka:
//! `TransactionMarkerChannelManager`).

mod hanging;
mod markers;
mod verification;

pub(super) use hanging::report_hanging;
pub(super) use markers::send_markers;
pub(crate) use markers::write_markers;
pub(crate) use verification::{Verification, VerifiedPartitions};
