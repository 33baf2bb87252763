//! Kafka's log on disk: segments, indexes, producer state, recovery.
//!
//! - [`LogManager`] manages a broker's log directory: its lock, its identity, the checkpoints, and
//!   a [`LogHandle`] for each partition.
//! - [`Log`] is the log of one partition, for appends. [`LogReader`] reads it at the same time,
//!   without a lock.
//! - [`fs`] is the file system interface: the disk, memory, or a disk with injected faults.
//!
//! The files have Kafka's formats and names, so `DumpLogSegments` can read them: segments with
//! record batches v2, `.index`, `.timeindex`, `.txnindex`, `.snapshot`, `leader-epoch-checkpoint`,
//! `partition.metadata`, and the checkpoints of the log directory.
//!
//! All functions are synchronous, get the time as an argument (`now_ms`), and use no global state.
//! [`FsyncPolicy`] explains which failures an acknowledged record survives.
//!
//! ```
//! use std::path::Path;
//! use milena_protocol::records::{BatchBuilder, Seal};
//! use milena_storage::fs::MemoryFileSystem;
//! use milena_storage::{AppendOrigin, Log, LogOptions, TopicPartition};
//!
//! let now_ms = 1_700_000_000_000;
//! let orders = TopicPartition::new("orders", 0);
//! let fs = MemoryFileSystem::shared();
//! let mut log = Log::open(fs, Path::new("data"), orders, LogOptions::default(), now_ms)?;
//!
//! let mut batch = BatchBuilder::new(Vec::new());
//! batch.append(now_ms, None, Some(b"one record"), &[]);
//! let records = batch.seal(Seal::default()).into();
//! let info = log.append_as_leader(records, 0, AppendOrigin::Client, now_ms)?;
//! assert_eq!((info.first_offset, info.last_offset), (0, 0));
//!
//! let fetched = log.reader().read(0, 1024 * 1024, log.log_end_offset(), true)?;
//! assert_eq!(fetched.next_offset, 1);
//! # Ok::<(), milena_storage::StorageError>(())
//! ```

#![forbid(unsafe_code)]

pub mod checkpoint;
pub mod config;
mod error;
pub mod fs;
mod index;
mod leader_epoch;
mod log;
mod log_dir_failure;
mod log_manager;
mod producer_state;
mod segment;
mod topic_partition;
mod transaction_index;

pub use config::{CleanupPolicy, FsyncPolicy, LogConfig};
pub use error::{ErrorKind, Result, StorageError};
pub use leader_epoch::{EpochEntry, LEADER_EPOCH_FILE, LeaderEpochFileCache};
pub use log::{
    AppendOrigin, CheckpointedOffsets, Cleanable, CleanedGroup, CompactionPass, FetchData, Log,
    LogAppendInfo, LogIntegrity, LogOptions, LogReader, LogView, PRODUCER_ID_EXPIRATION_MS,
    PendingFlush, SegmentsToRead, TimestampAndOffset, TransactionCheck, ValidatedRecords,
    VerificationGuard,
};
pub use log_dir_failure::LogDirFailureChannel;
pub use log_manager::{LOCK_FILE, LogHandle, LogManager, LogManagerOptions, NewLog};
pub use producer_state::{
    BatchMetadata, NUM_BATCHES_TO_RETAIN, ProducerStateEntry, ProducerStateManager,
};
pub use topic_partition::{DELETE_SUFFIX, STRAY_SUFFIX, TopicPartition, is_valid_topic_name};
pub use transaction_index::AbortedTxn;
