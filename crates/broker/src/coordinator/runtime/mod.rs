//! [`CoordinatorRuntime`]: runs the coordinators of an internal topic, one shard for each partition that this broker
//! leads (Kafka: `CoordinatorRuntime`).
//!
//! **Decide, write, then change the state; answer when the write is replicated.** An operation reads the state and
//! returns the records to write. When they are in the log, `replay` applies them to the state, as it does when the log
//! is loaded. A refused write has not changed the state, so nothing has to be undone.
//!
//! Each partition has one task with one bounded queue. In a turn it runs up to [`MAX_OPERATIONS`] operations on the same state,
//! writes their records together, and replays them. It sends an answer when all records that the operation has read or written
//! are replicated. Operations queue up during a write, so writes get larger with the load, without a linger time. Kafka applies
//! records before it writes them, and needs versioned collections to revert them.
//!
//! - `shard`: [`CoordinatorShard`], the logic of one topic, and the context of its operations. No clock, no lock, no
//!   disk.
//! - `operation_key`: decides which operations can share a turn.
//! - `record_format`: the type and version before the keys and values of records.
//! - `responder`: the two ends of an answer.
//! - `timers`: a shard's deadlines.
//! - `transactional_write`: records and markers of producers' transactions.
//! - `turn`: runs the operations of a shard in turns. No clock, no lock, no disk.
//! - `deferred_answers`: answers that wait for replication.
//! - `loader`: reads the state from a partition's log.
//! - `memory_warning`: logs that a shard is full.
//! - `deps`: the parts of the broker that coordinators use.
//! - `partition_task`: the task of a partition.
//! - `running_shards`: starts and stops these tasks, and passes operations to them.
//! - `harness`: runs a shard in tests, with a vector as the log.

mod deferred_answers;
mod deps;
#[cfg(test)]
pub(super) mod harness;
mod loader;
mod memory_warning;
mod operation_key;
mod partition_task;
pub(super) mod record_format;
mod responder;
mod running_shards;
mod shard;
mod timers;
mod transactional_write;
mod turn;

pub(crate) use deps::RuntimeDeps;
pub(crate) use memory_warning::warn_of_full_memory;
pub(crate) use operation_key::OperationKey;
pub(crate) use responder::{PendingAnswer, Responder};
pub(crate) use running_shards::CoordinatorRuntime;
pub(crate) use shard::{CoordinatorRecord, CoordinatorShard, EncodedRecord, ShardContext};
pub(crate) use transactional_write::{ProducerInstance, TransactionalWrite, TxnMarker};

/// The maximum number of operations in a turn.
const MAX_OPERATIONS: usize = 64;
