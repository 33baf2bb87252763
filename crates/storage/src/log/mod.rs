//! The log of one partition: segments, producer state, leader epochs (Kafka: `UnifiedLog`,
//! `LocalLog`).

mod append;
mod cleaner;
mod flush;
mod maintenance;
mod open;
mod reader;
mod validate;

use std::collections::{BTreeSet, VecDeque};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};

use milena_protocol::Uuid;
use parking_lot::{Mutex, RwLock, RwLockReadGuard};

use crate::TopicPartition;
use crate::checkpoint::{ClosedLog, PARTITION_METADATA_FILE, write_partition_metadata};
use crate::config::{FsyncPolicy, LogConfig};
use crate::error::{IoContext, Result, StorageError};
use crate::fs::SharedFileSystem;
use crate::leader_epoch::{LeaderEpochCheckpointFile, LeaderEpochFileCache};
use crate::log_dir_failure::LogDirFailureChannel;
use crate::producer_state::{CompletedTxn, ProducerStateManager};
use crate::segment::{LogSegment, RollParams, segment_file};

pub use self::append::LogAppendInfo;
pub use self::cleaner::{Cleanable, CompactionPass, SegmentsToRead};
pub(crate) use self::flush::PendingClose;
pub use self::flush::PendingFlush;
pub use self::maintenance::CleanedGroup;
pub use self::reader::{FetchData, LogReader, LogView, TimestampAndOffset};
pub use self::validate::{AppendOrigin, TransactionCheck, ValidatedRecords, VerificationGuard};

/// Default of `producer.id.expiration.ms`: one day.
pub const PRODUCER_ID_EXPIRATION_MS: i64 = 86_400_000;

/// Suffix of an empty file which says that records are missing from the offset in its name.
const DAMAGED_SUFFIX: &str = "damaged";

/// Options for opening a log.
#[derive(Debug, Clone)]
pub struct LogOptions {
    /// The topic's settings.
    pub config: LogConfig,
    /// When to sync appends.
    pub fsync: FsyncPolicy,
    /// `producer.id.expiration.ms`.
    pub producer_id_expiration_ms: i64,
    /// All records before this offset are on disk. From the recovery point checkpoint; 0 if
    /// unknown.
    pub recovery_point: i64,
    /// The log start offset, if DeleteRecords or retention has moved it. From the log start offset
    /// checkpoint; 0 if unknown.
    pub log_start_offset: i64,
    /// All records before this offset are compacted. From the cleaner offset checkpoint; 0 if
    /// unknown.
    pub first_dirty_offset: i64,
    /// All transaction markers before this offset are replicated. From the high watermark
    /// checkpoint; 0 if unknown.
    pub high_watermark: i64,
    /// Whether the log was closed properly. If not, it is recovered.
    pub clean_shutdown: bool,
    /// What the log contained when it was closed, if that is known.
    pub closed: Option<ClosedLog>,
    /// The topic id for a log that has none yet. The log writes it to a file without a sync. So the
    /// caller must store it, and pass it again if a power cut has removed it from the file.
    pub topic_id: Option<Uuid>,
    /// Reports errors that make a recovery necessary.
    pub failures: LogDirFailureChannel,
}

impl Default for LogOptions {
    fn default() -> Self {
        Self {
            config: LogConfig::default(),
            fsync: FsyncPolicy::default(),
            producer_id_expiration_ms: PRODUCER_ID_EXPIRATION_MS,
            recovery_point: 0,
            log_start_offset: 0,
            first_dirty_offset: 0,
            high_watermark: 0,
            clean_shutdown: false,
            closed: None,
            topic_id: None,
            failures: LogDirFailureChannel::default(),
        }
    }
}

/// Whether a log had all of its records when it was opened.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LogIntegrity {
    /// It has the size and the end that it had at a clean shutdown.
    Intact,
    /// Records may be missing at its end, as after a crash.
    Unverified,
    /// Records are missing, and later ones may exist.
    Damaged {
        /// No record is missing before this offset.
        from_offset: i64,
    },
}

/// The log of one partition, for appends and changes. Readers use [`LogReader`], and never wait for
/// an append.
///
/// A log becomes poisoned after a failed sync, or after a failed write that could not be undone,
/// because it is unknown what is on disk: the operating system may have dropped the data that it
/// could not write. All later appends fail with [`StorageError::Poisoned`], until the log is opened
/// again and recovered. Reads still work.
#[derive(Debug)]
pub struct Log {
    fs: SharedFileSystem,
    dir: PathBuf,
    topic_partition: TopicPartition,
    topic_id: Option<Uuid>,
    config: LogConfig,
    fsync: FsyncPolicy,
    failures: LogDirFailureChannel,
    producer_id_expiration_ms: i64,
    shared: Arc<SharedLog>,
    /// The last element of `shared.segments`, which gets all appends.
    active: Arc<LogSegment>,
    producer_state: ProducerStateManager,
    /// Whether `producer_state` has several batches of each producer, and not only the last one.
    has_read_older_batches: bool,
    epochs_file: Arc<LeaderEpochCheckpointFile>,
    flush_state: FlushState,
    compaction_state: CompactionState,
    /// The log end offset at the last search for idle producers.
    last_expiry_check_offset: i64,
    /// Number of truncations.
    truncations: u64,
    /// The reason why the log accepts no appends.
    poisoned: Option<String>,
    integrity: LogIntegrity,
    /// The offset in the name of the start marker, if the log has one.
    start_marker: Option<i64>,
}

/// What is on disk, and when it was synced.
#[derive(Debug)]
struct FlushState {
    /// All records before this offset are on disk, with their leader epochs, and the indexes of all
    /// segments that end before it.
    recovery_point: i64,
    /// The recovery point that the checkpoint had when the log was opened. If the log has lost
    /// records, this lies beyond its end. The next recovery may trust that checkpoint, so appends
    /// below this offset are synced at once.
    checkpointed_point: i64,
    /// Number of started flushes.
    started: AtomicU64,
    last_flush_ms: i64,
    /// Whether the parent directory is synced, so that the log's directory exists after a crash.
    parent_synced: bool,
}

/// The progress of log compaction.
#[derive(Debug)]
struct CompactionState {
    /// All records before this offset are compacted.
    first_dirty_offset: i64,
    /// Whether compaction has failed, for example because of a corrupt batch.
    disabled: bool,
}

/// The offsets of a log in the checkpoint files. A truncation may decrease each of them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CheckpointedOffsets {
    /// All records before this offset are on disk.
    pub recovery_point: i64,
    /// The log start offset.
    pub log_start_offset: i64,
    /// All records before this offset are compacted.
    pub first_dirty_offset: i64,
}

impl CheckpointedOffsets {
    /// The minimum of each offset.
    pub(crate) fn min(self, other: Self) -> Self {
        Self {
            recovery_point: self.recovery_point.min(other.recovery_point),
            log_start_offset: self.log_start_offset.min(other.log_start_offset),
            first_dirty_offset: self.first_dirty_offset.min(other.first_dirty_offset),
        }
    }
}

/// The part of a log that readers use.
#[derive(Debug)]
struct SharedLog {
    /// The segments, oldest first. Never empty; replaced as a whole.
    segments: RwLock<Arc<[Arc<LogSegment>]>>,
    /// First readable offset.
    log_start_offset: AtomicI64,
    /// Offset after the last readable batch.
    log_end_offset: AtomicI64,
    /// A new epoch is added before `log_end_offset` passes its first record. Never locked while a
    /// thread waits for the disk.
    leader_epochs: RwLock<LeaderEpochFileCache>,
    /// A transaction is added before `log_end_offset` passes its first record.
    unstable: UnstableTransactions,
}

impl ClosedLog {
    fn of(segments: &[Arc<LogSegment>]) -> Self {
        Self {
            size: segments.iter().map(|segment| segment.size()).sum(),
            aborted_transactions: segments
                .iter()
                .map(|segment| segment.txn_index.entries().len())
                .sum(),
        }
    }
}

impl SharedLog {
    fn segments(&self) -> Arc<[Arc<LogSegment>]> {
        Arc::clone(&self.segments.read())
    }

    fn set_segments(&self, segments: Vec<Arc<LogSegment>>) {
        *self.segments.write() = segments.into();
    }

    fn log_start_offset(&self) -> i64 {
        self.log_start_offset.load(Ordering::Acquire)
    }

    fn log_end_offset(&self) -> i64 {
        self.log_end_offset.load(Ordering::Acquire)
    }
}

impl Log {
    /// The partition of this log.
    #[must_use]
    pub fn topic_partition(&self) -> &TopicPartition {
        &self.topic_partition
    }

    /// The topic id, if one was assigned.
    #[must_use]
    pub fn topic_id(&self) -> Option<Uuid> {
        self.topic_id
    }

    /// Assigns a topic id and writes it to `partition.metadata`.
    ///
    /// # Errors
    /// [`StorageError::InvalidState`] if the log has another id: it belongs to a deleted topic with
    /// the same name.
    pub fn assign_topic_id(&mut self, topic_id: Uuid) -> Result<()> {
        match self.topic_id {
            Some(own) if own == topic_id => Ok(()),
            Some(own) => Err(StorageError::InvalidState(format!(
                "{} belongs to topic id {own}, not {topic_id}",
                self.dir.display()
            ))),
            None => {
                write_partition_metadata(
                    &*self.fs,
                    &self.dir.join(PARTITION_METADATA_FILE),
                    topic_id,
                )?;
                self.topic_id = Some(topic_id);
                Ok(())
            }
        }
    }

    /// The directory of this log.
    #[must_use]
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Whether the log had all of its records when it was opened.
    #[must_use]
    pub fn integrity(&self) -> LogIntegrity {
        self.integrity
    }

    /// Forgets that the log was damaged, after the caller has truncated it for a repair, or has
    /// accepted it as it is. Until then, the log is [damaged](LogIntegrity::Damaged) each time that
    /// it is opened.
    ///
    /// # Errors
    /// Storage errors. The log may then count as damaged again after a restart.
    pub fn clear_damage(&mut self) -> Result<()> {
        if let LogIntegrity::Damaged { from_offset } = self.integrity {
            self.integrity = LogIntegrity::Unverified;
            let marker = segment_file(&self.dir, from_offset, DAMAGED_SUFFIX);
            self.fs.remove_file(&marker).at(&marker)?;
            self.fs.sync_dir(&self.dir).at(&self.dir)?;
        }
        Ok(())
    }

    pub(crate) fn to_closed(&self) -> ClosedLog {
        ClosedLog::of(&self.shared.segments())
    }

    /// The settings.
    #[must_use]
    pub fn config(&self) -> &LogConfig {
        &self.config
    }

    /// Replaces the settings. They apply from the next append, flush or cleanup on.
    pub fn set_config(&mut self, config: LogConfig) {
        self.config = config;
    }

    /// The first readable offset.
    #[must_use]
    pub fn log_start_offset(&self) -> i64 {
        self.shared.log_start_offset()
    }

    /// The offset of the next record.
    #[must_use]
    pub fn log_end_offset(&self) -> i64 {
        self.shared.log_end_offset()
    }

    /// All records before this offset are on disk.
    #[must_use]
    pub fn recovery_point(&self) -> i64 {
        self.flush_state.recovery_point
    }

    /// The offsets for the checkpoint files.
    #[must_use]
    pub fn checkpointed_offsets(&self) -> CheckpointedOffsets {
        CheckpointedOffsets {
            recovery_point: self.flush_state.recovery_point,
            log_start_offset: self.log_start_offset(),
            first_dirty_offset: self.compaction_state.first_dirty_offset,
        }
    }

    /// Size of all segments in bytes.
    #[must_use]
    pub fn size(&self) -> u64 {
        self.shared.segments().iter().map(|segment| segment.size()).sum()
    }

    /// Base offsets of all segments, oldest first.
    #[must_use]
    pub fn segment_base_offsets(&self) -> Vec<i64> {
        self.shared.segments().iter().map(|segment| segment.base_offset()).collect()
    }

    /// The state of the log's producers.
    #[must_use]
    pub fn producer_state(&self) -> &ProducerStateManager {
        &self.producer_state
    }

    /// First offset of the oldest open transaction.
    #[must_use]
    pub fn first_unstable_offset(&self) -> Option<i64> {
        self.producer_state.first_unstable_offset()
    }

    /// The leader epochs. Release the lock soon: appends may wait for it.
    pub fn leader_epochs(&self) -> RwLockReadGuard<'_, LeaderEpochFileCache> {
        self.shared.leader_epochs.read()
    }

    /// The reason why the log accepts no appends, if it is poisoned.
    #[must_use]
    pub fn poisoned(&self) -> Option<&str> {
        self.poisoned.as_deref()
    }

    /// A handle for reading. It needs no lock and sees new records.
    #[must_use]
    pub fn reader(&self) -> LogReader {
        LogReader::new(Arc::clone(&self.shared))
    }

    fn roll_params(&self) -> RollParams {
        let entries =
            |size: usize| usize::try_from(self.config.segment_index_bytes).unwrap_or(0) / size;
        RollParams {
            segment_bytes: u64::try_from(self.config.segment_bytes).unwrap_or(0),
            // A segment can be compacted only after it is rolled, so max.compaction.lag.ms limits
            // its age too.
            segment_ms: if self.config.cleanup_policy.compact {
                self.config.segment_ms.min(self.config.max_compaction_lag_ms)
            } else {
                self.config.segment_ms
            },

            // An entry of the offset index has 8 bytes, and one of the time index has 12.
            max_index_entries: entries(8).max(1),
            // Kafka reserves one entry of the time index for the end of the segment.
            max_time_index_entries: entries(12).saturating_sub(1).max(1),
        }
    }
}

/// The transactions that are open, or whose marker is not below the high watermark. Readers of a
/// log without any take no lock.
///
/// Kafka: `ongoingTxns` and `unreplicatedTxns` of `ProducerStateManager`.
#[derive(Debug, Default)]
pub(super) struct UnstableTransactions {
    has_any: AtomicBool,
    /// No other lock is taken while this one is held.
    offsets: Mutex<UnstableOffsets>,
}

#[derive(Debug, Default)]
struct UnstableOffsets {
    /// The first offsets of the open transactions, and of those in `unreplicated`.
    first_offsets: BTreeSet<i64>,
    /// The transactions whose marker is not yet below the high watermark, in the order of the
    /// markers.
    unreplicated: VecDeque<CompletedTxn>,
}

impl UnstableTransactions {
    pub(super) fn begin(&self, first_offset: i64) {
        self.change(|offsets| offsets.first_offsets.insert(first_offset));
    }

    pub(super) fn complete(&self, transaction: CompletedTxn) {
        self.change(|offsets| offsets.unreplicated.push_back(transaction));
    }

    pub(super) fn replace(&self, open: &BTreeSet<i64>, unreplicated: VecDeque<CompletedTxn>) {
        let first_offsets = unreplicated
            .iter()
            .map(|ended| ended.first_offset)
            .chain(open.iter().copied())
            .collect();
        self.change(|offsets| *offsets = UnstableOffsets { first_offsets, unreplicated });
    }

    pub(super) fn first_unreplicated_marker(&self) -> Option<i64> {
        self.offsets.lock().unreplicated.front().map(|ended| ended.last_offset)
    }

    /// Removes the transactions whose markers are below the high watermark. Returns the first
    /// offset of the others.
    pub(super) fn advance(&self, high_watermark: i64) -> Option<i64> {
        if !self.has_any.load(Ordering::Acquire) {
            return None;
        }

        self.change(|offsets| {
            while let Some(ended) =
                offsets.unreplicated.pop_front_if(|ended| ended.last_offset < high_watermark)
            {
                offsets.first_offsets.remove(&ended.first_offset);
            }
            offsets.first_offsets.first().copied()
        })
    }

    fn change<T>(&self, change: impl FnOnce(&mut UnstableOffsets) -> T) -> T {
        let mut offsets = self.offsets.lock();
        let result = change(&mut offsets);
        self.has_any.store(!offsets.first_offsets.is_empty(), Ordering::Release);
        result
    }
}
