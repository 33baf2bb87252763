//! The transaction coordinator (Kafka: `TransactionCoordinator`, `TransactionStateManager`).
//!
//! The hash of a transactional id gives it a partition of `__transaction_state`, whose leader
//! coordinates it. A transaction ends in three steps: a Prepare record decides it,
//! `node/transactions` writes a marker to each of its partitions, and a Complete record frees the
//! id.
//!
//! Start with [`TransactionCoordinator`], which passes each request to one of the `operations`.

mod coordinator;
mod marker_fence;
mod metadata;
mod operations;
mod producer_id_manager;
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
