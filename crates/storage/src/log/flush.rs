//! Flushing a log to disk, with or without a lock on it during the sync.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::Log;
use crate::config::FsyncPolicy;
use crate::error::{IoContext, Result, StorageError};
use crate::fs::{SharedFileSystem, StagedFile, is_out_of_descriptors, is_transient};
use crate::leader_epoch::{EpochEntry, LeaderEpochCheckpointFile};
use crate::producer_state::{SNAPSHOT_SUFFIX, stage_snapshot, write_snapshot};
use crate::segment::{LogSegment, segment_file};

/// Up to this size, the active segment gets no producer snapshot when many logs are closed. Reading
/// such a segment at the next start is about as fast as reading a snapshot, and writing the
/// snapshot would slow down the shutdown.
const SHORT_SEGMENT_BYTES: u64 = 64 * 1024;

/// The files to sync for a flush. [`sync`](Self::sync) needs no lock on the log, so appends
/// continue. Afterwards, pass it to [`Log::complete_flush`].
#[derive(Debug)]
pub struct PendingFlush {
    fs: SharedFileSystem,
    segments: Vec<Arc<LogSegment>>,
    epochs: PendingEpochs,
    dirs: Vec<PathBuf>,
    up_to: i64,
    truncations: u64,
}

/// The leader epochs to write with a flush.
#[derive(Debug)]
pub(super) struct PendingEpochs {
    file: Arc<LeaderEpochCheckpointFile>,
    entries: Vec<EpochEntry>,
    flush: u64,
}

impl PendingEpochs {
    pub(super) fn write(&self) -> Result<()> {
        self.file.write(&self.entries, self.flush)
    }
}

impl PendingFlush {
    /// Syncs the segments, their indexes, the leader epochs and the directories.
    ///
    /// # Errors
    /// If a sync fails. The caller must pass the error to [`Log::complete_flush`].
    pub fn sync(&self) -> Result<()> {
        for segment in &self.segments {
            segment.sync()?;
        }
        self.epochs.write()?;
        self.sync_dirs()
    }

    fn sync_dirs(&self) -> Result<()> {
        self.dirs.iter().try_for_each(|dir| self.fs.sync_dir(dir).at(dir))
    }

    fn has(&self, segment: &Arc<LogSegment>) -> bool {
        self.segments.iter().any(|own| Arc::ptr_eq(own, segment))
    }
}

/// A log that is being closed. The caller runs the methods in their order, and then
/// [`Log::complete_close`]. A sync of the whole volume can replace each of the two syncs.
#[derive(Debug)]
pub(crate) struct PendingClose {
    flush: PendingFlush,
    active: Arc<LogSegment>,
    epochs: Option<StagedFile>,
    snapshot: Option<StagedFile>,
    has_older_snapshots: bool,
}

impl PendingClose {
    pub(crate) fn sync_files(&self) -> Result<()> {
        self.flush.segments.iter().try_for_each(|segment| segment.sync())?;

        // Sync the active segment's transaction index, even if its batches are durable already. The
        // next open may start at the producer snapshot, and then does not rebuild the index entries
        // before that snapshot.
        if !self.flush.has(&self.active) {
            self.active.txn_index.sync()?;
        }

        let mut staged = self.epochs.iter().chain(&self.snapshot);
        staged.try_for_each(|staged| staged.sync(&*self.flush.fs).at(&staged.path))
    }

    pub(crate) fn rename_files(&self) -> Result<()> {
        if let Some(staged) = &self.epochs {
            let PendingEpochs { file, entries, flush } = &self.flush.epochs;
            file.replace_with(staged, entries, *flush)?;
        }
        self.snapshot.iter().try_for_each(|staged| staged.rename(&*self.flush.fs).at(&staged.path))
    }

    pub(crate) fn sync_dirs(&self) -> Result<()> {
        self.flush.sync_dirs()
    }
}

impl Log {
    /// Makes all records before `offset` durable, with their indexes, and moves the recovery point
    /// there. A failure poisons the log.
    ///
    /// # Errors
    /// [`StorageError::Io`] if a sync fails, [`StorageError::Poisoned`] if the log is poisoned.
    pub fn flush(&mut self, offset: i64) -> Result<()> {
        match self.begin_flush(offset)? {
            Some(pending) => {
                let result = pending.sync();
                self.complete_flush(&pending, result)
            }
            None => Ok(()),
        }
    }

    /// The first half of [`flush`](Self::flush). `None` if all records before `offset` are durable
    /// already.
    ///
    /// # Errors
    /// [`StorageError::Poisoned`].
    pub fn begin_flush(&self, offset: i64) -> Result<Option<PendingFlush>> {
        self.check_not_poisoned()?;
        let offset = offset.min(self.log_end_offset());
        Ok((offset > self.flush_state.recovery_point).then(|| self.pending_flush(offset)))
    }

    /// Like [`begin_flush`](Self::begin_flush), for all segments except the active one. Kafka syncs
    /// a segment when it is rolled, so that recovery reads little more than the active segment.
    ///
    /// # Errors
    /// [`StorageError::Poisoned`].
    pub fn begin_flush_sealed(&self) -> Result<Option<PendingFlush>> {
        self.begin_flush(self.active.base_offset())
    }

    /// The second half of [`flush`](Self::flush): moves the recovery point, or poisons the log
    /// after a failed sync.
    ///
    /// # Errors
    /// The error in `result`.
    pub fn complete_flush(&mut self, pending: &PendingFlush, result: Result<()>) -> Result<()> {
        if let Err(StorageError::Io { source, .. }) = &result
            && is_out_of_descriptors(source)
        {
            // The file could not be opened for the sync. Nothing was lost, so the log can continue.
            return result;
        }

        self.poison_on_error(result)?;

        // Do not move the recovery point after a truncation, because the synced offsets may now
        // hold different records.
        if pending.truncations == self.truncations {
            self.flush_state.recovery_point = self.flush_state.recovery_point.max(pending.up_to);
            self.flush_state.parent_synced = true;
        }
        Ok(())
    }

    /// Flushes if the interval of the [`FsyncPolicy`] or `flush.ms` is over. Returns the
    /// milliseconds until the next possible flush; `None` if neither is set.
    ///
    /// # Errors
    /// Like [`flush`](Self::flush).
    pub fn flush_due(&mut self, now_ms: i64) -> Result<Option<i64>> {
        let (pending, next) = self.begin_flush_due(now_ms)?;
        if let Some(pending) = pending {
            let result = pending.sync();
            self.complete_flush(&pending, result)?;
        }
        Ok(next)
    }

    /// The first half of [`flush_due`](Self::flush_due). Returns the flush to do now, and the
    /// milliseconds until the next one.
    ///
    /// # Errors
    /// [`StorageError::Poisoned`].
    pub fn begin_flush_due(&mut self, now_ms: i64) -> Result<(Option<PendingFlush>, Option<i64>)> {
        let policy = match self.fsync {
            FsyncPolicy::Interval(interval) => {
                i64::try_from(interval.as_millis()).unwrap_or(i64::MAX)
            }
            FsyncPolicy::EveryBatch | FsyncPolicy::Os => i64::MAX,
        };
        let interval = policy.min(self.config.flush_ms);
        if interval == i64::MAX {
            return Ok((None, None));
        }

        // If the clock was set back, `waited` is negative and the elapsed time is unknown, so the
        // log is flushed at once.
        let waited = now_ms.saturating_sub(self.flush_state.last_flush_ms);
        if (0..interval).contains(&waited) {
            return Ok((None, Some(interval - waited)));
        }

        self.flush_state.last_flush_ms = now_ms;
        Ok((self.begin_flush(self.log_end_offset())?, Some(interval)))
    }

    /// Makes everything durable and writes a producer snapshot, so that the next open with
    /// `clean_shutdown` needs no recovery. The log accepts no appends afterwards.
    ///
    /// # Errors
    /// Like [`flush`](Self::flush). The caller must not write the clean shutdown file then.
    pub fn close(&mut self) -> Result<()> {
        let is_one_of_many = false;
        let Some(pending) = self.begin_close(is_one_of_many)? else { return Ok(()) };
        pending.sync_files()?;
        pending.rename_files()?;
        pending.sync_dirs()?;
        self.complete_close(&pending)
    }

    /// Stops all appends, and writes what a closed log needs, without a sync. Returns `None` if
    /// nothing is left to do.
    ///
    /// When many logs are closed together, those with a short active segment get no snapshot. The
    /// next open reads the producers from that segment, as after a crash.
    fn begin_close(&mut self, is_one_of_many: bool) -> Result<Option<PendingClose>> {
        self.check_not_poisoned()?;
        self.poisoned = Some("the log was closed".to_owned());
        self.active.seal()?;

        let end = self.log_end_offset();
        if end == 0 && self.truncations == 0 {
            // The log never had any records.
            return Ok(None);
        }

        let mut flush = self.pending_flush(end);
        if self.truncations > 0 && !flush.has(&self.active) {
            // The truncated file may still be longer on disk, so sync it too.
            flush.segments.push(Arc::clone(&self.active));
        }

        let is_short = is_one_of_many && self.active.size() <= SHORT_SEGMENT_BYTES;
        let base = self.active.base_offset();
        let snapshots =
            if is_short && base == 0 { BTreeSet::new() } else { self.snapshot_offsets()? };

        // The next open can replay a short segment if it knows the producers at the segment's
        // start: there were none, or a snapshot has them.
        let is_replayed = is_short && (base == 0 || snapshots.contains(&base));
        let snapshot = if is_replayed || snapshots.contains(&end) {
            None
        } else {
            let path = segment_file(&self.dir, end, SNAPSHOT_SUFFIX);
            Some(stage_snapshot(&*self.fs, &path, &self.producer_state)?)
        };

        let epochs = flush.epochs.file.stage(&flush.epochs.entries, flush.epochs.flush)?;
        let has_older_snapshots = snapshot.is_some() && !snapshots.is_empty();
        Ok(Some(PendingClose {
            flush,
            active: Arc::clone(&self.active),
            epochs,
            snapshot,
            has_older_snapshots,
        }))
    }

    /// The first step of [`close`](Self::close), if the parent directory is already synced.
    pub(crate) fn begin_close_in_synced_dir(
        &mut self,
        is_one_of_many: bool,
    ) -> Result<Option<PendingClose>> {
        self.flush_state.parent_synced = true;
        self.begin_close(is_one_of_many)
    }

    /// The last step of [`close`](Self::close), when all is durable.
    pub(crate) fn complete_close(&mut self, pending: &PendingClose) -> Result<()> {
        self.flush_state.recovery_point = self.flush_state.recovery_point.max(pending.flush.up_to);
        if pending.has_older_snapshots { self.remove_stray_snapshots() } else { Ok(()) }
    }

    /// Stops all appends, because another [`Log`] will be opened on the same files.
    pub(crate) fn close_for_recovery(&mut self) {
        self.poisoned
            .get_or_insert_with(|| "the log directory failed and is being recovered".to_owned());
    }

    /// Syncs all records up to `offset` that may not be durable, even if the log is poisoned.
    pub(super) fn sync_segments(&mut self, offset: i64) -> Result<()> {
        self.pending_flush(offset).sync()?;
        self.flush_state.recovery_point = self.flush_state.recovery_point.max(offset);
        self.flush_state.parent_synced = true;
        Ok(())
    }

    /// Syncs the directories of a new log, so that its files exist after a crash.
    pub(super) fn sync_names(&mut self) -> Result<()> {
        if !self.flush_state.parent_synced {
            self.unsynced_dirs().iter().try_for_each(|dir| self.fs.sync_dir(dir).at(dir))?;
            self.flush_state.parent_synced = true;
        }
        Ok(())
    }

    fn unsynced_dirs(&self) -> Vec<PathBuf> {
        let parent = if self.flush_state.parent_synced { None } else { self.dir.parent() };
        std::iter::once(self.dir.clone()).chain(parent.map(PathBuf::from)).collect()
    }

    fn pending_flush(&self, up_to: i64) -> PendingFlush {
        let segments = self.shared.segments();
        let unsynced = |segment: &&Arc<LogSegment>| {
            segment.next_offset() > self.flush_state.recovery_point && segment.base_offset() < up_to
        };
        PendingFlush {
            fs: Arc::clone(&self.fs),
            segments: segments.iter().filter(unsynced).cloned().collect(),
            epochs: self.epochs_before(self.log_end_offset()),
            dirs: self.unsynced_dirs(),
            up_to,
            truncations: self.truncations,
        }
    }

    /// The epochs of all records before `end`. They must be written before the recovery point
    /// moves.
    pub(super) fn epochs_before(&self, end: i64) -> PendingEpochs {
        PendingEpochs {
            file: Arc::clone(&self.epochs_file),
            entries: self.leader_epochs().durable_entries(self.log_start_offset()..end).to_vec(),
            flush: self.flush_state.started.fetch_add(1, Ordering::Relaxed),
        }
    }

    pub(super) fn check_not_poisoned(&self) -> Result<()> {
        match &self.poisoned {
            None => Ok(()),
            Some(reason) => {
                Err(StorageError::Poisoned { path: self.dir.clone(), reason: reason.clone() })
            }
        }
    }

    pub(super) fn poison_on_error<T>(&mut self, result: Result<T>) -> Result<T> {
        if let Err(error) = &result {
            tracing::error!(
                dir = %self.dir.display(),
                %error,
                "the log accepts no appends until it is recovered"
            );
            self.poisoned.get_or_insert(error.to_string());

            if let StorageError::Io { path, source } = error
                && is_transient(source)
            {
                // This error alone does not fail the log directory. But only a recovery of the
                // directory can repair the log, so report it as failed.
                self.failures.report_failure(path, source);
            }
        }
        result
    }

    /// Writes a snapshot of the producer state at the log end offset, and deletes snapshots that
    /// belong to no segment.
    pub(super) fn take_snapshot(&mut self) -> Result<()> {
        let path = segment_file(&self.dir, self.log_end_offset(), SNAPSHOT_SUFFIX);

        // Sync the transaction index first. Recovery may start at this snapshot, and then does not
        // rebuild the index entries before it.
        let synced = self.active.txn_index.sync();
        self.poison_on_error(synced)?;

        write_snapshot(&*self.fs, &path, &self.producer_state)?;
        self.remove_stray_snapshots()
    }
}
