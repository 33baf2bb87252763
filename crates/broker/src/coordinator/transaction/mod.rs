//! The transaction coordinator (Kafka: `TransactionCoordinator`, `TransactionStateManager`).
//!
//! The hash of a transactional id gives it a partition of `__transaction_state`, whose leader coordinates it. A transaction ends in three
//! steps: a Prepare record decides it, `node/transactions` writes a marker to each of its partitions, and a Complete record frees the id.
//!
//! - `coordinator`: [`TransactionCoordinator`] passes requests to the shards.
//! - `operations`: the decisions about the requests of producers.
//! - `shard`: the ids of one partition, with their timeouts and their expiry.
//! - `metadata`, `records`: the state of one id, and its record in Kafka's format.
//! - `marker_fence`: refuses late copies of markers.
//! - `producer_id_manager`: producer ids, also for idempotent producers.

mod coordinator;
mod marker_fence;
mod metadata;
mod operations;
mod producer_id_manager;
mod records;
mod shard;
#[cfg(test)]
mod tests;

pub(crate) use coordinator::TransactionCoordinator;
pub(crate) use marker_fence::MarkerFence;
pub(crate) use metadata::{LAST_EPOCH, TransactionStatus, by_topic};
pub(crate) use operations::{
    AddPartitions, AddPartitionsMode, EndTransaction, InitProducer, InitializedProducer,
};
pub(crate) use producer_id_manager::ProducerIdManager;
pub(crate) use shard::{DecidedTransaction, TransactionShardConfig};
