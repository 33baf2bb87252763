//! The share coordinator: saves which records each share group has finished (KIP-932; Kafka: `ShareCoordinatorShard`).
//!
//! Only brokers send it requests. A group's coordinator initializes and deletes a state, and the partition's leader reads and writes it.
//! A write can only move a record forward, so a write that arrives twice or late changes nothing.
//!
//! - `offset_ranges`: a value for each offset, stored as ranges.
//! - `records`: the records of `__share_group_state`.
//! - `shard`: the state that they build, and its snapshots.
//! - `requests`: the five requests, and their operations.

mod offset_ranges;
mod records;
mod requests;
mod shard;
#[cfg(test)]
mod tests;

pub(crate) use offset_ranges::OffsetRanges;
pub(crate) use records::{SavedDelivery, SharePartitionKey, from_state_batches, to_state_batches};
pub(crate) use requests::{StateOperation, StateRequest, StateResults, submit_state_request};
pub(crate) use shard::{NO_START_OFFSET, ShareShard, snapshot_after};
