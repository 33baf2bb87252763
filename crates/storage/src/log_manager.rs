//! [`LogManager`]: a broker's log directory with its lock, its identity, its checkpoints and its
//! logs (Kafka: `LogManager`).

mod changes;
mod shutdown;
mod topic_ids;

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, IoSlice};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard, RwLock};

use self::topic_ids::TopicIdJournal;
use crate::TopicPartition;
use crate::checkpoint::{
    CLEAN_SHUTDOWN_FILE, CLEANER_OFFSET_FILE, CleanShutdown, HIGH_WATERMARK_FILE,
    LOG_START_OFFSET_FILE, META_PROPERTIES_FILE, MetaProperties, RECOVERY_POINT_FILE, read_offsets,
    read_text, write_offsets,
};
use crate::config::{FsyncPolicy, LogConfig};
use crate::error::{ErrorKind, IoContext, Result, StorageError};
use crate::fs::{FileLock, OpenMode, SharedFileSystem};
use crate::log::{
    CheckpointedOffsets, Cleanable, Log, LogOptions, LogReader, PRODUCER_ID_EXPIRATION_MS,
};
use crate::log_dir_failure::LogDirFailureChannel;
use crate::topic_partition::{DELETE_SUFFIX, STRAY_SUFFIX};

pub use self::changes::NewLog;

/// The lock file that prevents two brokers from using the same directory.
pub const LOCK_FILE: &str = ".lock";

/// A log, as the manager returns it. Changes need the lock, reads do not.
#[derive(Debug)]
pub struct LogHandle {
    topic_partition: TopicPartition,
    /// See [`change_files`](Self::change_files).
    files: Mutex<()>,
    log: Mutex<Log>,
    reader: LogReader,
    /// The lock of the directory. Held until the last handle is dropped: an append of a killed
    /// broker may still wait for the disk on a blocking thread, and another broker must not open
    /// the log before that is done.
    _dir_lock: Arc<dyn FileLock>,
}

/// Options for opening a log directory.
#[derive(Debug, Clone)]
pub struct LogManagerOptions {
    /// When to sync appends.
    pub fsync: FsyncPolicy,
    /// `producer.id.expiration.ms`.
    pub producer_id_expiration_ms: i64,
    /// `num.recovery.threads.per.data.dir`: number of logs that are opened at the same time. With
    /// 1, logs are also closed one by one.
    pub recovery_threads: usize,
    /// If at least this many logs were written to, a shutdown syncs the whole volume instead of
    /// each file.
    pub volume_sync_logs: usize,
    /// Written to `meta.properties` of a new directory, and compared with those of an existing one.
    pub meta_properties: MetaProperties,
}

impl LogManagerOptions {
    /// Kafka's defaults.
    #[must_use]
    pub fn new(meta_properties: MetaProperties) -> Self {
        Self {
            fsync: FsyncPolicy::default(),
            producer_id_expiration_ms: PRODUCER_ID_EXPIRATION_MS,
            recovery_threads: DEFAULT_RECOVERY_THREADS,
            volume_sync_logs: DEFAULT_VOLUME_SYNC_LOGS,
            meta_properties,
        }
    }
}

/// Default of `num.recovery.threads.per.data.dir`.
const DEFAULT_RECOVERY_THREADS: usize = 2;

/// The number of logs from which a shutdown syncs the whole volume. That also waits for the data of
/// other programs, so fewer logs are synced individually, which takes less than a third of a
/// second.
const DEFAULT_VOLUME_SYNC_LOGS: usize = 256;

/// Written and deleted to check whether a failed directory works again.
const PROBE_FILE: &str = ".probe";
/// Size of the probe: small, but more than the last free bytes of a full disk.
const PROBE_BYTES: usize = 64 * 1024;

type Logs = BTreeMap<TopicPartition, Arc<LogHandle>>;

/// The logs of one directory. Nothing else may write to it.
///
/// Lock order: `compaction_lock`, `deletion_lock`, `topic_ids`, `deleted_logs`, `checkpoint_lock`,
/// [`LogHandle::change_files`], the log.
#[derive(Debug)]
pub struct LogManager {
    /// Reports errors to `failures`.
    fs: SharedFileSystem,
    /// The same file system, without reporting errors.
    raw_fs: SharedFileSystem,
    failures: LogDirFailureChannel,
    dir: PathBuf,
    options: LogManagerOptions,
    meta_properties: MetaProperties,
    clean_shutdown_epoch: Option<i64>,
    logs: RwLock<Logs>,
    /// Locked while logs are created or recovered.
    topic_ids: Mutex<TopicIdJournal>,
    /// Locked while checkpoints are written, so that an older one never replaces a newer one.
    checkpoint_lock: Mutex<()>,
    /// Deleted logs that may still be in the checkpoint files. Their entries must not be used for a
    /// new log with the same name.
    deleted_logs: Mutex<BTreeSet<TopicPartition>>,
    /// Locked while logs are deleted, and while all logs are recovered.
    deletion_lock: Mutex<()>,
    /// Locked while a log is compacted: one at a time.
    compaction_lock: Mutex<()>,
    dir_lock: Arc<dyn FileLock>,
}

impl LogHandle {
    fn new(log: Log, dir_lock: Arc<dyn FileLock>) -> Arc<Self> {
        let topic_partition = log.topic_partition().clone();
        let reader = log.reader();
        let files = Mutex::new(());
        let log = Mutex::new(log);
        Arc::new(Self { topic_partition, files, log, reader, _dir_lock: dir_lock })
    }

    /// The partition of this log.
    #[must_use]
    pub fn topic_partition(&self) -> &TopicPartition {
        &self.topic_partition
    }

    /// The log, for appends and changes.
    #[must_use]
    pub fn log(&self) -> &Mutex<Log> {
        &self.log
    }

    /// Locks the files of the log. Required to delete, replace or truncate segments. Take it before
    /// [`log`](Self::log).
    ///
    /// This separate lock lets appends continue while files are deleted, because the log itself is
    /// then locked only briefly, to read or change its list of segments.
    pub fn change_files(&self) -> MutexGuard<'_, ()> {
        self.files.lock()
    }

    /// Like [`Log::delete_old_segments`], but does not lock the log while files are deleted.
    /// Returns the number of deleted segments.
    ///
    /// # Errors
    /// Storage errors.
    pub fn delete_old_segments(
        &self,
        now_ms: i64,
        high_watermark: impl Fn() -> i64,
    ) -> Result<usize> {
        let mut count = 0;
        loop {
            // Lock for each segment, so that other changes do not have to wait for all of them.
            let _files = self.change_files();
            let oldest = self.log.lock().detach_oldest_segment(now_ms, high_watermark())?;
            let Some(oldest) = oldest else { return Ok(count) };
            oldest.remove_files()?;
            count += 1;
        }
    }

    /// The log, for reading during appends.
    #[must_use]
    pub fn reader(&self) -> &LogReader {
        &self.reader
    }
}

impl LogManager {
    /// Opens a log directory with all its logs, and creates it if it does not exist. `config_of`
    /// returns the settings of a topic.
    ///
    /// First deletes the clean shutdown file: if the process dies from now on, the next start
    /// recovers the logs.
    ///
    /// # Errors
    /// [`StorageError::InvalidState`] if another process uses the directory, or if it belongs to
    /// another cluster or node. Or a storage error.
    pub fn open(
        fs: SharedFileSystem,
        dir: &Path,
        options: LogManagerOptions,
        config_of: impl Fn(&str) -> LogConfig + Sync,
        now_ms: i64,
    ) -> Result<Self> {
        if !fs.exists(dir) {
            fs.create_dir_all(dir).at(dir)?;
            let parent = dir.parent().unwrap_or(dir);
            fs.sync_dir(parent).at(parent)?;
        }

        let lock = lock_dir(&fs, dir)?;
        let meta_properties = check_meta_properties(&fs, dir, &options.meta_properties)?;

        let failures = LogDirFailureChannel::default();
        let watched_fs = failures.watch(Arc::clone(&fs));
        let mut manager = Self {
            topic_ids: Mutex::new(TopicIdJournal::open(Arc::clone(&watched_fs), dir)),
            fs: watched_fs,
            raw_fs: fs,
            failures,
            dir: dir.to_owned(),
            options,
            meta_properties,
            clean_shutdown_epoch: None,
            logs: RwLock::default(),
            checkpoint_lock: Mutex::new(()),
            deleted_logs: Mutex::default(),
            deletion_lock: Mutex::new(()),
            compaction_lock: Mutex::new(()),
            dir_lock: Arc::from(lock),
        };

        let clean_shutdown = manager.remove_clean_shutdown_file()?;
        manager.clean_shutdown_epoch =
            clean_shutdown.as_ref().and_then(|shutdown| shutdown.broker_epoch);

        let logs = manager.open_logs(
            clean_shutdown.as_ref(),
            &BTreeMap::new(),
            &manager.topic_ids.lock(),
            config_of,
            now_ms,
        )?;

        *manager.deleted_logs.lock() = manager.stale_checkpoint_entries(&logs);
        manager.topic_ids.lock().retain(|name| logs.contains_key(name));
        *manager.logs.write() = logs;
        Ok(manager)
    }

    /// Checkpoint entries without a log: the broker crashed before it removed them.
    fn stale_checkpoint_entries(&self, logs: &Logs) -> BTreeSet<TopicPartition> {
        let files = [RECOVERY_POINT_FILE, LOG_START_OFFSET_FILE, CLEANER_OFFSET_FILE];
        let in_checkpoints = files.iter().flat_map(|file| self.read_checkpoint(file).into_keys());
        in_checkpoints.filter(|name| !logs.contains_key(name)).collect()
    }

    /// Opens all logs in the directory. `known` has offsets from memory for logs that were
    /// truncated since their last checkpoint.
    fn open_logs(
        &self,
        clean_shutdown: Option<&CleanShutdown>,
        known: &BTreeMap<TopicPartition, CheckpointedOffsets>,
        topic_ids: &TopicIdJournal,
        config_of: impl Fn(&str) -> LogConfig + Sync,
        now_ms: i64,
    ) -> Result<Logs> {
        let recovery_points = self.read_checkpoint(RECOVERY_POINT_FILE);
        let start_offsets = self.read_checkpoint(LOG_START_OFFSET_FILE);
        let clean_offsets = self.read_checkpoint(CLEANER_OFFSET_FILE);
        let high_watermarks = self.read_high_watermarks();

        let open = |topic_partition: TopicPartition| {
            let written =
                |offsets: &BTreeMap<_, _>| offsets.get(&topic_partition).copied().unwrap_or(0);
            let mut offsets = CheckpointedOffsets {
                recovery_point: written(&recovery_points),
                log_start_offset: written(&start_offsets),
                first_dirty_offset: written(&clean_offsets),
            };
            if let Some(known) = known.get(&topic_partition) {
                offsets = offsets.min(*known);
            }

            let options = LogOptions {
                config: config_of(&topic_partition.topic),
                recovery_point: offsets.recovery_point,
                log_start_offset: offsets.log_start_offset,
                first_dirty_offset: offsets.first_dirty_offset,
                high_watermark: written(&high_watermarks),
                clean_shutdown: clean_shutdown.is_some(),
                closed: clean_shutdown
                    .and_then(|shutdown| shutdown.logs.get(&topic_partition).copied()),
                topic_id: topic_ids.get(&topic_partition),
                ..self.log_options()
            };

            let log = Log::open(
                Arc::clone(&self.fs),
                &self.dir,
                topic_partition.clone(),
                options,
                now_ms,
            )?;
            Ok((topic_partition, LogHandle::new(log, Arc::clone(&self.dir_lock))))
        };

        let logs = in_parallel(self.find_logs()?, self.options.recovery_threads, open)?;
        Ok(logs.into_iter().collect())
    }

    /// Reports the first failure of the directory.
    #[must_use]
    pub fn failures(&self) -> &LogDirFailureChannel {
        &self.failures
    }

    /// Takes the directory offline, as if an operation had failed with `error`.
    pub fn fail(&self, error: &io::Error) {
        self.failures.report_failure(&self.dir, error);
    }

    /// Checks whether the directory works, by writing, syncing and deleting a file.
    ///
    /// # Errors
    /// If it does not work.
    pub fn probe(&self) -> Result<()> {
        // A directory that was emptied or replaced takes new files, but it is no longer the one
        // that this broker has opened.
        if !self.raw_fs.exists(&self.dir.join(META_PROPERTIES_FILE)) {
            return Err(std::io::Error::other("the log directory was deleted: restart the broker"))
                .at(&self.dir);
        }

        let fs = &*self.raw_fs;
        let path = self.dir.join(PROBE_FILE);

        let file = fs.open(&path, OpenMode::CreateEmpty).at(&path)?;
        let written = file.write_all_at(&mut [IoSlice::new(&[0; PROBE_BYTES])], 0);
        let written = written.and_then(|()| file.sync_all());

        // Delete the file even if the write has failed.
        let removed = fs.remove_file(&path);
        written.and(removed).at(&path)?;
        fs.sync_dir(&self.dir).at(&self.dir)
    }

    /// Recovers the directory after a failure: opens all logs again from disk, like a start after a
    /// crash. `config_of` returns the settings of a topic.
    ///
    /// Old log handles accept no appends any more; their readers still work. The directory counts
    /// as working afterwards, until the next failure.
    ///
    /// # Errors
    /// A storage error. No log can be used then, and the caller must try again.
    pub fn recover(&self, config_of: impl Fn(&str) -> LogConfig + Sync, now_ms: i64) -> Result<()> {
        let _compaction_lock = self.compaction_lock.lock();
        let _deletion_lock = self.deletion_lock.lock();
        let topic_ids = self.topic_ids.lock();
        let _checkpoint_lock = self.checkpoint_lock.lock();

        // The checkpoint may be from before a truncation, because it could not be written since.
        // Use the offsets from memory.
        let mut known = BTreeMap::new();
        for handle in self.logs() {
            let _files = handle.change_files();
            let mut log = handle.log().lock();
            log.close_for_recovery();
            known.insert(handle.topic_partition().clone(), log.checkpointed_offsets());
        }

        self.failures.clear();
        let logs = self.open_logs(None, &known, &topic_ids, config_of, now_ms)?;
        *self.logs.write() = logs;
        Ok(())
    }

    /// The path of the directory.
    #[must_use]
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// The `producer.id.expiration.ms` with which logs are opened.
    #[must_use]
    pub fn producer_id_expiration_ms(&self) -> i64 {
        self.options.producer_id_expiration_ms
    }

    /// The content of the directory's `meta.properties`.
    #[must_use]
    pub fn meta_properties(&self) -> &MetaProperties {
        &self.meta_properties
    }

    /// The broker epoch of the clean shutdown before the directory was opened. `None` after a
    /// crash, and for a new directory.
    #[must_use]
    pub fn clean_shutdown_epoch(&self) -> Option<i64> {
        self.clean_shutdown_epoch
    }

    /// The log of a partition.
    #[must_use]
    pub fn get(&self, topic_partition: &TopicPartition) -> Option<Arc<LogHandle>> {
        self.logs.read().get(topic_partition).cloned()
    }

    /// All logs, sorted by name.
    #[must_use]
    pub fn logs(&self) -> Vec<Arc<LogHandle>> {
        self.logs.read().values().cloned().collect()
    }

    /// Flushes all logs for which the [`FsyncPolicy`] requires it. Returns the milliseconds until
    /// the next possible flush. Appends continue meanwhile. A failed sync poisons that log; the
    /// others are still flushed.
    ///
    /// # Errors
    /// The first failure.
    pub fn flush_due(&self, now_ms: i64) -> Result<Option<i64>> {
        let mut next: Option<i64> = None;
        let mut failed = Ok(());
        for handle in self.logs() {
            // A poisoned log has already reported its error.
            let Ok((pending, wait)) = handle.log().lock().begin_flush_due(now_ms) else { continue };
            next = next.into_iter().chain(wait).min();

            if let Some(pending) = pending {
                let result = pending.sync();
                failed = failed.and(handle.log().lock().complete_flush(&pending, result));
            }
        }

        failed.map(|()| next)
    }

    /// Syncs all full segments, and writes the recovery points and log start offsets of all logs.
    /// Call it every minute, like Kafka, to limit the data that a recovery must read. Appends
    /// continue meanwhile.
    ///
    /// # Errors
    /// The first error. A failed sync poisons that log; the recovery points of the others are still
    /// written.
    pub fn checkpoint(&self) -> Result<()> {
        let mut failed = Ok(());
        for handle in self.logs() {
            // A closed or poisoned log keeps its recovery point.
            let Ok(Some(pending)) = handle.log().lock().begin_flush_sealed() else { continue };
            let result = pending.sync();
            failed = failed.and(handle.log().lock().complete_flush(&pending, result));
        }

        failed.and(self.checkpoint_recovery_points())
    }

    /// Writes the log start offsets of all logs, so that deleted records do not reappear after a
    /// crash.
    ///
    /// # Errors
    /// Storage errors.
    pub fn checkpoint_log_start_offsets(&self) -> Result<()> {
        let _checkpoint_lock = self.checkpoint_lock.lock();
        self.write_log_start_offsets()
    }

    /// Writes the recovery points and log start offsets of all logs, without syncing them. Required
    /// after a truncation that decreased a recovery point, before the next append (Kafka:
    /// `LogManager.truncateTo`). Otherwise, after a power cut, the old recovery point would cover
    /// records that were never synced.
    ///
    /// # Errors
    /// Storage errors.
    pub fn checkpoint_recovery_points(&self) -> Result<()> {
        let _checkpoint_lock = self.checkpoint_lock.lock();
        let recovery_point = |handle: &Arc<LogHandle>| handle.log().lock().recovery_point();
        let recovery_points: BTreeMap<_, _> = self
            .logs()
            .iter()
            .map(|handle| (handle.topic_partition().clone(), recovery_point(handle)))
            .collect();

        // Write the log start offsets first: a recovery point is valid only with the start offset
        // that belongs to it.
        self.write_log_start_offsets()?;
        write_offsets(&*self.fs, &self.dir.join(RECOVERY_POINT_FILE), &recovery_points)
    }

    fn write_log_start_offsets(&self) -> Result<()> {
        let mut start_offsets = BTreeMap::new();
        for handle in self.logs() {
            // Like Kafka, omit a start offset that equals the base offset of the first segment.
            if let Some(start) = handle.reader().log_start_within_segment() {
                start_offsets.insert(handle.topic_partition().clone(), start);
            }
        }
        write_offsets(&*self.fs, &self.dir.join(LOG_START_OFFSET_FILE), &start_offsets)
    }

    /// Compacts all logs that need it, the dirtiest first. Returns the number of passes.
    /// `high_watermark` returns the high watermark of a partition, or `None` to skip it. Appends
    /// and reads continue meanwhile.
    ///
    /// A log with a corrupt batch is logged as an error, and not compacted again until it is
    /// recovered.
    ///
    /// # Errors
    /// If the cleaner offset checkpoint cannot be written.
    pub fn clean_logs(
        &self,
        now_ms: i64,
        high_watermark: impl Fn(&TopicPartition) -> Option<i64>,
    ) -> Result<usize> {
        let _compaction_lock = self.compaction_lock.lock();
        let mut skipped = BTreeSet::new();
        let mut passes = 0;

        while let Some((handle, cleanable)) = self.dirtiest(now_ms, &high_watermark, &skipped) {
            let name = handle.topic_partition();
            match compact(&handle, cleanable, now_ms) {
                // Skip a log whose pass made no progress, or this loop would repeat that pass
                // forever. This happens if a follower's high watermark is within the first dirty
                // batch.
                Ok(true) if handle.log().lock().first_dirty_offset() <= cleanable.first_dirty => {
                    skipped.insert(name.clone());
                }
                Ok(true) => {
                    tracing::debug!(partition = %name, ?cleanable, "compacted");
                    passes += 1;
                    self.write_clean_offsets()?;
                }
                // The log was truncated during the pass.
                Ok(false) => {
                    skipped.insert(name.clone());
                }
                Err(error) => {
                    tracing::error!(partition = %name, %error, "cannot compact the log");
                    skipped.insert(name.clone());
                    if error.kind() != ErrorKind::Storage {
                        handle.log().lock().disable_compaction();
                    }
                }
            }
        }

        Ok(passes)
    }

    fn dirtiest(
        &self,
        now_ms: i64,
        high_watermark: impl Fn(&TopicPartition) -> Option<i64>,
        skipped: &BTreeSet<TopicPartition>,
    ) -> Option<(Arc<LogHandle>, Cleanable)> {
        let logs =
            self.logs().into_iter().filter(|handle| !skipped.contains(handle.topic_partition()));
        let cleanable = logs.filter_map(|handle| {
            let high_watermark = high_watermark(handle.topic_partition())?;
            let cleanable = handle.log().lock().cleanable(now_ms, high_watermark)?;
            Some((handle, cleanable))
        });
        cleanable.max_by(|(_, one), (_, other)| one.dirty_ratio.total_cmp(&other.dirty_ratio))
    }

    /// Updates the checkpoint files after a truncation, if it decreased an offset in them. `before`
    /// has the offsets from before the truncation.
    ///
    /// # Errors
    /// Storage errors.
    pub fn checkpoint_truncation(
        &self,
        log: &LogHandle,
        before: CheckpointedOffsets,
    ) -> Result<()> {
        let now = log.log().lock().checkpointed_offsets();
        if now.recovery_point < before.recovery_point
            || now.log_start_offset < before.log_start_offset
        {
            self.checkpoint_recovery_points()?;
        }

        if now.first_dirty_offset < before.first_dirty_offset {
            self.write_clean_offsets()?;
        }
        Ok(())
    }

    fn write_clean_offsets(&self) -> Result<()> {
        let _checkpoint_lock = self.checkpoint_lock.lock();
        let mut offsets = BTreeMap::new();
        for handle in self.logs() {
            let log = handle.log().lock();
            if log.config().cleanup_policy.compact {
                offsets.insert(handle.topic_partition().clone(), log.first_dirty_offset());
            }
        }
        write_offsets(&*self.fs, &self.dir.join(CLEANER_OFFSET_FILE), &offsets)
    }

    /// Writes the high watermarks to `replication-offset-checkpoint`.
    ///
    /// # Errors
    /// Storage errors.
    pub fn checkpoint_high_watermarks(
        &self,
        high_watermarks: &BTreeMap<TopicPartition, i64>,
    ) -> Result<()> {
        write_offsets(&*self.fs, &self.dir.join(HIGH_WATERMARK_FILE), high_watermarks)
    }

    /// The high watermarks from `replication-offset-checkpoint`. Empty if the file is missing or
    /// corrupt.
    #[must_use]
    pub fn read_high_watermarks(&self) -> BTreeMap<TopicPartition, i64> {
        self.read_checkpoint(HIGH_WATERMARK_FILE)
    }

    fn log_options(&self) -> LogOptions {
        LogOptions {
            fsync: self.options.fsync,
            producer_id_expiration_ms: self.options.producer_id_expiration_ms,
            failures: self.failures.clone(),
            ..LogOptions::default()
        }
    }

    /// Reads a checkpoint, and ignores it if it is corrupt. That loses no data: recovery takes
    /// longer, and a few deleted records may reappear.
    fn read_checkpoint(&self, name: &str) -> BTreeMap<TopicPartition, i64> {
        read_offsets(&*self.fs, &self.dir.join(name)).unwrap_or_else(|error| {
            tracing::warn!(
                %error,
                "ignoring the checkpoint: the logs are recovered from their start"
            );
            BTreeMap::new()
        })
    }

    fn remove_clean_shutdown_file(&self) -> Result<Option<CleanShutdown>> {
        let marker = self.dir.join(CLEAN_SHUTDOWN_FILE);
        if !self.fs.exists(&marker) {
            return Ok(None);
        }

        let text = match read_text(&*self.fs, &marker) {
            Err(StorageError::CorruptFile { .. }) => None,
            text => text?,
        };

        self.fs.remove_file(&marker).at(&marker)?;
        self.fs.sync_dir(&self.dir).at(&self.dir)?;
        Ok(text.as_deref().map(CleanShutdown::parse))
    }

    /// Finds all logs in the directory, and completes deletions that a crash interrupted.
    fn find_logs(&self) -> Result<Vec<TopicPartition>> {
        let mut found = Vec::new();
        for entry in self.fs.list(&self.dir).at(&self.dir)?.into_iter().filter(|entry| entry.is_dir)
        {
            if entry.name.ends_with(DELETE_SUFFIX) {
                let path = self.dir.join(&entry.name);
                self.fs.remove_dir_all(&path).at(&path)?;
            } else if entry.name.ends_with(STRAY_SUFFIX) {
                tracing::warn!(
                    dir = %self.dir.display(),
                    name = entry.name,
                    "found a log of an unknown topic: delete its directory if you do not need it"
                );
            } else if let Some(topic_partition) = TopicPartition::from_dir_name(&entry.name) {
                found.push(topic_partition);
            }
        }
        Ok(found)
    }
}

/// Runs one compaction pass. Returns false if the log was truncated meanwhile.
fn compact(handle: &LogHandle, cleanable: Cleanable, now_ms: i64) -> Result<bool> {
    let (mut pass, dirty) = handle.log().lock().begin_compaction(cleanable, now_ms);
    pass.read(dirty)?;

    while let Some(group) = pass.next_group()? {
        let _files = handle.change_files();
        if !handle.log().lock().may_swap_in(&group)? {
            group.remove_files()?;
            return Ok(false);
        }
        let new = group.replace_files(now_ms);
        handle.log().lock().complete_swap(&group, new)?;
    }

    handle.log().lock().end_compaction(pass.end_offset());
    Ok(true)
}

/// Runs `work` for all items, on at most `threads` threads including this one. After an error,
/// starts no further items.
///
/// # Errors
/// One of the errors of `work`.
fn in_parallel<T: Send, V: Send>(
    items: Vec<T>,
    threads: usize,
    work: impl Fn(T) -> Result<V> + Sync,
) -> Result<Vec<V>> {
    let helpers = threads.min(items.len()).saturating_sub(1);
    let left = Mutex::new(items.into_iter());

    let run = || {
        let mut done = Vec::new();
        loop {
            // A statement of its own, so that the lock is released before the work starts.
            let next = left.lock().next();
            let Some(item) = next else { return Ok(done) };
            match work(item) {
                Ok(result) => done.push(result),
                Err(error) => {
                    // Empty the list, so that the other threads stop too.
                    left.lock().by_ref().for_each(drop);
                    return Err(error);
                }
            }
        }
    };

    std::thread::scope(|scope| {
        let helpers: Vec<_> = (0..helpers).map(|_| scope.spawn(run)).collect();
        let mut done = run()?;
        for helper in helpers {
            done.extend(helper.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))?);
        }
        Ok(done)
    })
}

fn lock_dir(fs: &SharedFileSystem, dir: &Path) -> Result<Box<dyn FileLock>> {
    let path = dir.join(LOCK_FILE);
    match fs.lock(&path) {
        Err(error) if error.kind() == std::io::ErrorKind::WouldBlock => {
            Err(StorageError::InvalidState(format!(
                "{} is in use by another broker: stop it, or use another directory",
                dir.display()
            )))
        }
        other => other.at(&path),
    }
}

fn check_meta_properties(
    fs: &SharedFileSystem,
    dir: &Path,
    wanted: &MetaProperties,
) -> Result<MetaProperties> {
    let path = dir.join(META_PROPERTIES_FILE);
    let found = MetaProperties::read(&**fs, &path).or_else(|error| match error {
        StorageError::CorruptFile { .. } => {
            tracing::warn!(
                %error,
                "replacing the corrupt meta.properties with the ids of this cluster and node"
            );
            Ok(None)
        }
        error => Err(error),
    });

    match found? {
        Some(found) if found.cluster_id == wanted.cluster_id && found.node_id == wanted.node_id => {
            Ok(found)
        }
        Some(found) => Err(StorageError::InvalidState(format!(
            "{} belongs to node {} of cluster {}, not to node {} of cluster {}",
            dir.display(),
            found.node_id,
            found.cluster_id,
            wanted.node_id,
            wanted.cluster_id
        ))),
        None => wanted.write(&**fs, &path).map(|()| wanted.clone()),
    }
}
