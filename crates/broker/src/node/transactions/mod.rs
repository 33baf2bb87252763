//! The requests between transaction coordinators and the leaders of partitions. If both are on one broker, no request is sent.
//!
//! - `verification`: a leader asks the coordinator before the first batch of a transaction (Kafka: `AddPartitionsToTxnManager`).
//! - `markers`: a coordinator sends markers, and a leader writes them (Kafka: `TransactionMarkerChannelManager`).
//! - `hanging`: a leader logs open transactions that no coordinator knows.

mod hanging;
mod markers;
mod verification;

pub(super) use hanging::report_hanging;
pub(super) use markers::send_markers;
pub(crate) use markers::write_markers;
pub(crate) use verification::{Verification, VerifiedPartitions};
