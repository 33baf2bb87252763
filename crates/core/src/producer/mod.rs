//! The producer: queues records, sends them in batches, and retries.
//!
//! On the caller's thread, [`RecordAccumulator::append`] encodes a record into the open batch of
//! its partition, and returns a [`Delivery`]. On the driver's thread, the [`Sender`] takes batches
//! that are ready, assigns sequence numbers, sends and retries them, and sets the result of each
//! [`Delivery`].
//!
//! To learn whether a record is written once, twice or never, start with `batch_state.rs`, which
//! has that whole decision.

mod arrivals;
mod batch_state;
mod buffer_pool;
mod completion;
mod compression_job;
mod engine;
mod error;
mod idempotence_manager;
mod open_batch;
mod partition_queue;
mod partition_sequence;
mod partition_state;
mod partitioner;
mod policy;
mod produce_attempt;
mod producer_batch;
mod producer_metrics;
mod producer_state;
mod record_accumulator;
mod sender;
mod size_limits;
mod topic_queues;
mod transaction;
mod unseen_failures;
mod write_check;

pub use buffer_pool::{BufferPool, MemoryWait, PoolClosed, PooledBuffer, QueueId, Reservation};
pub use completion::{BatchCompletion, BatchObserver, CompletedBatch, Delivery};
#[cfg(test)]
pub(crate) use completion::{IncompleteBatches, Outcome, Piece};
pub use compression_job::CompressionJob;
pub use engine::{ProducerEngine, ProducerShared};
pub use error::{AppendError, ProduceError};
pub use partitioner::{BuiltInPartitioner, PartitionLoad, murmur2, partition_for_key};
pub use producer_batch::ProducerIdentity;
pub use producer_state::ProducerState;
pub use record_accumulator::{Append, Flush, RecordAccumulator};
pub use sender::Sender;
pub(crate) use transaction::TransactionEnd;
pub use transaction::{
    ConsumedOffset, TransactionError, TransactionFailure, TransactionHandle, TransactionOffsets,
};
pub use unseen_failures::Undelivered;
