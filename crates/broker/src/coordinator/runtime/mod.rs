//! [`CoordinatorRuntime`]: runs the coordinators of an internal topic, one shard for each partition
//! that this broker leads (Kafka: `CoordinatorRuntime`).
//!
//! **Decide, write, then change the state; answer when the write is replicated.** An operation
//! reads the state and returns the records to write. When they are in the log, `replay` applies
//! them to the state, as it does when the log is loaded. A refused write has not changed the state,
//! so nothing has to be undone.
//!
//! Each partition has one task with one bounded queue. In a turn it runs up to [`MAX_OPERATIONS`]
//! operations on the same state, writes their records together, and replays them. It sends a
//! response when all records that the operation has read or written are replicated. Operations
//! queue up during a write, so writes get larger with the load, without a linger time. Kafka
//! applies records before it writes them, and needs versioned collections to revert them.
//!
//! Start with [`CoordinatorShard`], the logic of one topic. `turn` runs its operations without
//! clock, lock or disk, and `partition_task` connects the turns to the log.

#[cfg(test)]
pub(super) mod harness;
mod partition_task;
pub(super) mod record_format;
mod running_shards;
mod shard;
mod turn;

pub(crate) use partition_task::RuntimeDeps;
pub(crate) use record_format::{CoordinatorRecord, EncodedRecord};
pub(crate) use running_shards::CoordinatorRuntime;
pub(crate) use shard::{
    CoordinatorShard, OperationKey, PendingResponse, ProducerInstance, Responder, ShardContext,
    TransactionalWrite, TxnMarker, warn_of_full_memory,
};

/// The maximum number of operations in a turn.
const MAX_OPERATIONS: usize = 64;
