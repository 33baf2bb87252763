//! The share coordinator: saves which records each share group has finished (KIP-932; Kafka:
//! `ShareCoordinatorShard`).
//!
//! Only brokers send it requests. A group's coordinator initializes and deletes a state, and the
//! partition's leader reads and writes it. A write can only advance a record's delivery state, so a
//! write that arrives twice or late changes nothing.

mod records;
mod requests;
mod shard;
#[cfg(test)]
mod tests;

pub(crate) use records::{
    OffsetRanges, SavedDelivery, SharePartitionKey, from_state_batches, to_state_batches,
};
pub(crate) use requests::{StateOperation, StateRequest, StateResults, submit_state_request};
pub(crate) use shard::{NO_START_OFFSET, ShareShard, snapshot_after};
