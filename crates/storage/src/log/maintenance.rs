//! Removes and replaces segments: truncation, retention, DeleteRecords, and the swap after a
//! compaction.
//!
//! The *start marker* is an empty file whose name has the base offset of the first segment. Without
//! it, the loss of that segment would look like retention.
//!
//! A log gets its marker when it rolls its second segment. The marker is moved or removed durably
//! before the first segment is deleted. So after a crash, the marker never has a lower offset than
//! the first segment unless a segment was really lost. Compaction keeps the base offset of the
//! first segment.
//!
//! A *swap* replaces segments by a rewritten one. After a crash, either the old ones or the new one
//! exist (Kafka: `LocalLog.replaceSegments`):
//!
//! 1. Write and sync the new segment with the suffix `.cleaned`.
//! 2. Rename its indexes, then its batches, to `.swap`. From now on, the new segment is valid.
//! 3. Delete the old segments.
//! 4. Remove the suffix from the indexes, then from the batches.
//!
//! If the log is opened with a `.swap` file of batches, it completes steps 3 and 4.

use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::Log;
use super::flush::PendingEpochs;
use crate::config::FsyncPolicy;
use crate::error::{IoContext, Result, StorageError};
use crate::fs::{DirEntry, FileSystem, OpenMode, SharedFileSystem};
use crate::producer_state::SNAPSHOT_SUFFIX;
use crate::segment::{
    INDEXES, LOG_SUFFIX, LogSegment, end_of_batches, parse_segment_file, remove_files, segment_file,
};
use crate::topic_partition::{DELETE_SUFFIX, STRAY_SUFFIX};

/// Maximum length of a file name in bytes.
const MAX_NAME_BYTES: usize = 255;

/// A segment that was removed from its log, but whose files still exist.
#[derive(Debug)]
#[must_use]
pub(crate) struct DetachedSegment {
    fs: SharedFileSystem,
    dir: PathBuf,
    base_offset: i64,
    /// The offset of the start marker on disk. `remove_files` moves it to `next_base_offset`.
    start_marker: Option<i64>,
    next_base_offset: i64,
    /// The leader epochs, if no flush has written those of this segment.
    epochs: Option<PendingEpochs>,
}

impl DetachedSegment {
    /// Deletes the files. That takes long for large ones, and needs no lock on the log.
    pub(crate) fn remove_files(self) -> Result<()> {
        let Self { fs, dir, base_offset, start_marker, next_base_offset, epochs } = self;

        // Write the epochs while the batches exist, because recovery cannot find them anywhere else
        // afterwards.
        epochs.iter().try_for_each(PendingEpochs::write)?;

        // Move the marker durably first, because otherwise the deletion would look like a loss
        // after a crash.
        move_start_marker(&*fs, &dir, start_marker, next_base_offset)?;
        fs.sync_dir(&dir).at(&dir)?;

        remove_files(&*fs, &dir, base_offset, "")?;
        remove_snapshot(&*fs, &dir, base_offset)?;
        // Sync after each segment: recovery treats a gap between segments as lost data.
        fs.sync_dir(&dir).at(&dir)
    }
}

impl Log {
    /// Removes the batch that contains `offset` and everything after it, as a follower must if the
    /// leader's log differs.
    ///
    /// The log then ends with the last batch that remains. A failure poisons the log. Write a
    /// checkpoint of the recovery point afterwards: the old one may lie after the new end.
    ///
    /// # Errors
    /// Storage errors.
    pub fn truncate_to(&mut self, offset: i64, now_ms: i64) -> Result<()> {
        self.check_not_poisoned()?;
        if offset >= self.log_end_offset() {
            // Remove an epoch in which this broker was the leader but appended nothing, because the
            // next leader does not know it.
            self.shared.leader_epochs.write().truncate_from_end(self.log_end_offset());
            let result = self.write_epochs_if_empty();
            return self.poison_on_error(result);
        }

        let segments = self.shared.segments();
        if segments.first().is_none_or(|first| offset <= first.base_offset()) {
            return self.truncate_fully_and_start_at(offset.max(0), now_ms);
        }

        let result = self
            .truncate_segments(&segments, offset)
            .and_then(|()| self.remove_trailing_gap(now_ms));
        self.poison_on_error(result)
    }

    /// Writes the leader epochs if a truncation has left no record.
    ///
    /// Recovery corrects the file by the batches that it reads, but must trust the entry of an
    /// empty log. Suppose that this entry says epoch 5, and that the next leader continues with
    /// records of epoch 4. If a power cut destroys the copies of those records, the log would
    /// return empty and in epoch 5, and win an election against the replicas that still have them.
    fn write_epochs_if_empty(&self) -> Result<()> {
        let end = self.log_end_offset();
        if self.log_start_offset() == end { self.epochs_before(end).write() } else { Ok(()) }
    }

    /// Makes the log end with its last batch, or at its start offset if it has none (behaviour
    /// log_38).
    ///
    /// Suppose that disk damage has emptied the segment with the offsets 566 to 572, and that the
    /// active segment at 573 is still empty. The log would end at 573, but a follower that fetches
    /// from 566 would get no batch. It could never reach the start of the leader's epoch, and so
    /// never join the ISR. Below `min.insync.replicas`, the leader would also refuse the write that
    /// could close the gap.
    pub(super) fn remove_trailing_gap(&mut self, now_ms: i64) -> Result<()> {
        let segments = self.shared.segments();
        let start = self.log_start_offset();
        let last = segments.iter().rfind(|segment| segment.size() > 0);
        let end = last.map_or(start, |last| last.next_offset().max(start));

        if end >= self.log_end_offset() {
            Ok(())
        } else if end == start {
            self.restart_at(start, now_ms)
        } else {
            self.truncate_segments(&segments, end)
        }
    }

    fn truncate_segments(&mut self, segments: &[Arc<LogSegment>], offset: i64) -> Result<()> {
        let keep = segments.partition_point(|segment| segment.base_offset() <= offset);
        let (kept, dropped) = segments.split_at(keep);
        let Some(active) = kept.last() else { return Ok(()) };

        // Hide the records from readers before removing them.
        self.shared.log_end_offset.fetch_min(offset, Ordering::AcqRel);
        self.shared.set_segments(kept.to_vec());
        self.active = Arc::clone(active);

        for segment in dropped.iter().rev() {
            remove_files(&*self.fs, &self.dir, segment.base_offset(), "")?;
        }
        active.activate()?;
        active.truncate_to(offset)?;

        self.complete_truncation(active.next_offset())
    }

    /// Removes all records and restarts the log at `offset`, as a follower must if the leader's log
    /// starts there. A failure poisons the log.
    ///
    /// # Errors
    /// Storage errors.
    pub fn truncate_fully_and_start_at(&mut self, offset: i64, now_ms: i64) -> Result<()> {
        self.check_not_poisoned()?;
        let result = self.restart_at(offset, now_ms);
        self.poison_on_error(result)
    }

    fn restart_at(&mut self, offset: i64, now_ms: i64) -> Result<()> {
        self.remove_start_marker()?;

        let old = self.shared.segments();
        self.shared.log_end_offset.fetch_min(self.log_start_offset(), Ordering::AcqRel);
        for segment in old.iter().rev() {
            remove_files(&*self.fs, &self.dir, segment.base_offset(), "")?;
        }

        // Empty the leader epoch file before the new segment exists. Otherwise, after a crash, the
        // file's last epoch would be taken for the epoch of the records before `offset`.
        self.shared.leader_epochs.write().clear();
        self.epochs_before(offset).write()?;

        let segment = Arc::new(LogSegment::open(&*self.fs, &self.dir, offset, now_ms)?);
        segment.activate()?;
        self.shared.set_segments(vec![Arc::clone(&segment)]);
        self.active = segment;
        self.shared.log_start_offset.store(offset, Ordering::Release);

        for snapshot in self.snapshot_offsets()? {
            remove_snapshot(&*self.fs, &self.dir, snapshot)?;
        }

        self.complete_truncation(offset)?;

        // Make the log's directory durable. An empty log that starts at the leader's offset can
        // count as in sync. If a power cut removed its directory, it would start at 0 again.
        self.sync_names()
    }

    fn complete_truncation(&mut self, end: i64) -> Result<()> {
        self.truncations += 1;
        {
            let mut epochs = self.shared.leader_epochs.write();
            epochs.truncate_from_end(end);
            self.shared.log_end_offset.store(end, Ordering::Release);
        }

        self.shared.log_start_offset.fetch_min(end, Ordering::AcqRel);
        self.write_epochs_if_empty()?;

        self.flush_state.recovery_point = self.flush_state.recovery_point.min(end);
        self.compaction_state.first_dirty_offset =
            self.compaction_state.first_dirty_offset.min(end);

        let unreplicated = self.shared.unstable.first_unreplicated_marker().unwrap_or(end);
        self.rebuild_producer_state(self.snapshot_offsets()?, unreplicated, None)?;
        self.last_expiry_check_offset = 0;

        if self.fsync == FsyncPolicy::EveryBatch {
            self.active.sync()?;
        } else {
            // A power cut could otherwise restore the removed batches, in front of newer segments
            // and snapshots.
            self.active.sync_data()?;
        }
        self.fs.sync_dir(&self.dir).at(&self.dir)
    }

    /// Moves the log start offset forward to `offset` (DeleteRecords, KIP-107; or a follower with
    /// its leader's log start offset). The next [`delete_old_segments`](Self::delete_old_segments)
    /// deletes the segments before it.
    ///
    /// # Errors
    /// [`StorageError::OffsetOutOfRange`] for an offset above `high_watermark`, or a storage error.
    pub fn delete_records(&mut self, offset: i64, high_watermark: i64) -> Result<i64> {
        let start = self.log_start_offset();
        let end = high_watermark.min(self.log_end_offset());
        if offset > end || offset < 0 {
            return Err(StorageError::OffsetOutOfRange { offset, start, end });
        }

        if offset > start {
            self.shared.log_start_offset.store(offset, Ordering::Release);
            self.shared.leader_epochs.write().truncate_from_start(offset);
        }
        Ok(self.log_start_offset())
    }

    /// Deletes the oldest segments according to `retention.ms`, `retention.bytes` and the log start
    /// offset, up to `high_watermark`. Returns the number of deleted segments. A topic with
    /// `cleanup.policy=compact` loses only segments before the log start offset.
    ///
    /// # Errors
    /// Storage errors.
    pub fn delete_old_segments(&mut self, now_ms: i64, high_watermark: i64) -> Result<usize> {
        let mut count = 0;
        while let Some(segment) = self.detach_oldest_segment(now_ms, high_watermark)? {
            segment.remove_files()?;
            count += 1;
        }
        Ok(count)
    }

    /// Removes the oldest segment from the log, if
    /// [`delete_old_segments`](Self::delete_old_segments) would delete it. The caller must delete
    /// its files before any other change to files of this log, except appends.
    pub(crate) fn detach_oldest_segment(
        &mut self,
        now_ms: i64,
        high_watermark: i64,
    ) -> Result<Option<DetachedSegment>> {
        self.check_not_poisoned()?;

        let segments = self.shared.segments();
        let Some(oldest) = segments.first() else { return Ok(None) };
        if !self.is_deletable(oldest, &segments, now_ms, high_watermark) {
            return Ok(None);
        }

        // A log always has a segment, so the only one needs a successor before it can go.
        if segments.len() == 1 {
            self.roll(self.log_end_offset(), now_ms)?;
        }

        let kept = self.shared.segments().iter().skip(1).cloned().collect::<Vec<_>>();
        let start = kept.first().map_or(0, |first| first.base_offset());
        let has_unflushed_records = self.flush_state.recovery_point < start;
        let epochs = has_unflushed_records.then(|| self.epochs_before(self.log_end_offset()));

        self.shared.log_start_offset.fetch_max(start, Ordering::AcqRel);
        self.shared.set_segments(kept);
        self.shared.leader_epochs.write().truncate_from_start(self.log_start_offset());

        let fs = Arc::clone(&self.fs);
        let dir = self.dir.clone();
        let base_offset = oldest.base_offset();
        let start_marker = self.start_marker.replace(start);
        Ok(Some(DetachedSegment {
            fs,
            dir,
            base_offset,
            start_marker,
            next_base_offset: start,
            epochs,
        }))
    }

    /// Whether the oldest segment can be deleted.
    fn is_deletable(
        &self,
        oldest: &LogSegment,
        segments: &[Arc<LogSegment>],
        now_ms: i64,
        high_watermark: i64,
    ) -> bool {
        let policy = self.config.cleanup_policy;
        let next = segments.get(1);
        let end = next.map_or(self.log_end_offset(), |next| next.base_offset());
        let is_empty = next.is_none() && oldest.size() == 0;
        if is_empty || end > high_watermark {
            return false;
        }

        let retention_ms = self.config.retention_ms;
        let is_expired = policy.delete
            && retention_ms >= 0
            && now_ms.saturating_sub(oldest.newest_timestamp()) > retention_ms;

        // The size limit deletes a segment only if the log still has `retention.bytes` without it.
        // A negative setting means no limit.
        let size: u64 = segments.iter().map(|segment| segment.size()).sum();
        let exceeds_size = policy.delete
            && size > 0
            && u64::try_from(self.config.retention_bytes)
                .is_ok_and(|limit| size.saturating_sub(limit) >= oldest.size());

        let is_before_start = next.is_some() && end <= self.log_start_offset();
        is_expired || exceeds_size || is_before_start
    }

    /// Changes `producer.id.expiration.ms`.
    pub fn set_producer_id_expiration(&mut self, millis: i64) {
        self.producer_id_expiration_ms = millis;
    }

    /// Removes idle producers: the timestamp of their last batch is older than
    /// `producer.id.expiration.ms`, and they have written nothing since the last call. Kafka checks
    /// only the timestamp, so it also removes active producers that write old timestamps.
    pub fn remove_expired_producers(&mut self, now_ms: i64) {
        let checked_to =
            std::mem::replace(&mut self.last_expiry_check_offset, self.shared.log_end_offset());
        self.producer_state.remove_expired(now_ms, self.producer_id_expiration_ms, checked_to);
    }

    /// Deletes the log with its directory. The directory is renamed first, so that after a crash
    /// either the log is complete or the next start deletes the rest.
    ///
    /// # Errors
    /// Storage errors.
    pub fn delete(&mut self) -> Result<()> {
        let renamed = self.rename_for_deletion()?;
        if let Some(parent) = self.dir.parent() {
            self.fs.sync_dir(parent).at(parent)?;
        }
        self.fs.remove_dir_all(&renamed).at(&renamed)
    }

    /// The first half of a deletion: stops all appends and renames the directory. The caller syncs
    /// the parent directory, and then deletes the renamed one.
    ///
    /// # Errors
    /// Storage errors.
    pub(crate) fn rename_for_deletion(&mut self) -> Result<PathBuf> {
        self.poisoned = Some("the log was deleted".to_owned());

        let renamed = self.dir.with_file_name(self.deleted_dir_name());
        self.fs.rename(&self.dir, &renamed).at(&self.dir)?;
        Ok(renamed)
    }

    /// Stops all appends, and renames the directory to a unique name that is not a log's. Its files
    /// are kept (Kafka: `UnifiedLog.logStrayDirName`). Returns the directory. The caller syncs the
    /// parent directory.
    ///
    /// # Errors
    /// Storage errors.
    pub(crate) fn rename_to_stray(&mut self) -> Result<PathBuf> {
        self.poisoned = Some("the topic of the log is unknown".to_owned());

        let mut renamed = self.dir.with_file_name(self.dir_name_with_topic_id(STRAY_SUFFIX));
        for number in 2.. {
            if !self.fs.exists(&renamed) {
                break;
            }
            renamed = self
                .dir
                .with_file_name(self.dir_name_with_topic_id(&format!(".{number}{STRAY_SUFFIX}")));
        }

        self.fs.rename(&self.dir, &renamed).at(&self.dir)?;
        Ok(renamed)
    }

    fn deleted_dir_name(&self) -> String {
        let name = self.topic_partition.dir_name();
        if name.len() + DELETE_SUFFIX.len() <= MAX_NAME_BYTES {
            return format!("{name}{DELETE_SUFFIX}");
        }
        self.dir_name_with_topic_id(DELETE_SUFFIX)
    }

    /// A name that is not too long for any file system (Kafka:
    /// `UnifiedLog.logDirNameWithSuffixCappedLength`). It contains the topic id, because truncated
    /// topic names may not be unique.
    fn dir_name_with_topic_id(&self, suffix: &str) -> String {
        let id = self.topic_id.unwrap_or_default();
        let rest = format!(".{id}-{}{suffix}", self.topic_partition.partition);
        let topic = &self.topic_partition.topic;
        let kept = topic.get(..MAX_NAME_BYTES - rest.len()).unwrap_or(topic);
        format!("{kept}{rest}")
    }

    /// Deletes all snapshots except the newest one, and those at the base offset of a segment.
    pub(super) fn remove_stray_snapshots(&self) -> Result<()> {
        let bases = self.segment_base_offsets();
        let snapshots = self.snapshot_offsets()?;
        let newest = snapshots.iter().next_back().copied();

        for snapshot in snapshots {
            let is_needed = bases.contains(&snapshot) || Some(snapshot) == newest;
            if !is_needed {
                remove_snapshot(&*self.fs, &self.dir, snapshot)?;
            }
        }
        Ok(())
    }

    /// Creates the marker at `base_offset`, or moves it there. Does not sync the directory.
    pub(super) fn set_start_marker(&mut self, base_offset: i64) -> Result<()> {
        if self.start_marker != Some(base_offset) {
            move_start_marker(&*self.fs, &self.dir, self.start_marker, base_offset)?;
            self.start_marker = Some(base_offset);
        }
        Ok(())
    }

    /// Removes the marker durably.
    pub(super) fn remove_start_marker(&mut self) -> Result<()> {
        if let Some(path) = existing_marker(&*self.fs, &self.dir, self.start_marker) {
            self.fs.remove_file(&path).at(&path)?;
            self.fs.sync_dir(&self.dir).at(&self.dir)?;
        }
        self.start_marker = None;
        Ok(())
    }

    /// Replaces old segments with the rewritten one. Returns false, and changes nothing, if the old
    /// segments are no longer in the log. A failure during the replacement poisons the log, but the
    /// files are consistent.
    ///
    /// # Errors
    /// Storage errors.
    pub fn swap_in(&mut self, group: &CleanedGroup, now_ms: i64) -> Result<bool> {
        if !self.may_swap_in(group)? {
            group.remove_files()?;
            return Ok(false);
        }

        let new = group.replace_files(now_ms);
        self.complete_swap(group, new)?;
        Ok(true)
    }

    /// Whether the old segments are still in the log. If so, only appends may change the log's
    /// files until [`complete_swap`](Self::complete_swap).
    pub(crate) fn may_swap_in(&self, group: &CleanedGroup) -> Result<bool> {
        self.check_not_poisoned()?;
        Ok(group.truncations == self.truncations && self.find_segments(group).is_some())
    }

    /// Makes the new segment visible to readers, or poisons the log if `new` is an error.
    pub(crate) fn complete_swap(
        &mut self,
        group: &CleanedGroup,
        new: Result<LogSegment>,
    ) -> Result<()> {
        let new = self.poison_on_error(new)?;
        if let Some(range_in_log) = self.find_segments(group) {
            let mut segments = self.shared.segments().to_vec();
            segments.splice(range_in_log, [Arc::new(new)]);
            self.shared.set_segments(segments);
        }
        Ok(())
    }

    /// The position of the group's old segments, if all are still in the log and none is active.
    fn find_segments(&self, group: &CleanedGroup) -> Option<Range<usize>> {
        let segments = self.shared.segments();

        let is_first = |segment: &Arc<LogSegment>| {
            group.old.first().is_some_and(|old| Arc::ptr_eq(old, segment))
        };
        let at = segments.iter().position(is_first)?;

        let range = at..at + group.old.len();
        let found = segments.get(range.clone())?;
        let is_same = found.iter().zip(&group.old).all(|(found, old)| Arc::ptr_eq(found, old));
        let includes_active = range.end >= segments.len();
        (is_same && !includes_active).then_some(range)
    }
}

/// Deletes the producer snapshot at `offset`, if it exists. Appends, retention and compaction may
/// delete the same one at the same time.
pub(super) fn remove_snapshot(fs: &dyn FileSystem, dir: &Path, offset: i64) -> Result<()> {
    let path = segment_file(dir, offset, SNAPSHOT_SUFFIX);
    match fs.remove_file(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        other => other.at(&path),
    }
}

const START_MARKER_PREFIX: &str = "first-segment-";

/// The offset in the file name of a start marker.
pub(super) fn parse_start_marker(name: &str) -> Option<i64> {
    name.strip_prefix(START_MARKER_PREFIX)?.parse().ok()
}

/// Moves the marker from the offset `from` to `to`, or creates it there. Does not sync the
/// directory.
pub(super) fn move_start_marker(
    fs: &dyn FileSystem,
    dir: &Path,
    from: Option<i64>,
    to: i64,
) -> Result<()> {
    let path = marker_path(dir, to);
    match existing_marker(fs, dir, from) {
        Some(old) => fs.rename(&old, &path).at(&old),
        None => fs.open(&path, OpenMode::Create).map(drop).at(&path),
    }
}

fn existing_marker(fs: &dyn FileSystem, dir: &Path, offset: Option<i64>) -> Option<PathBuf> {
    offset.map(|offset| marker_path(dir, offset)).filter(|path| fs.exists(path))
}

fn marker_path(dir: &Path, offset: i64) -> PathBuf {
    dir.join(format!("{START_MARKER_PREFIX}{offset}"))
}

/// Suffix of a segment that is being written.
pub(super) const CLEANED: &str = ".cleaned";
/// Suffix of a complete segment that replaces others.
const SWAP: &str = ".swap";

/// A rewritten segment that is not in the log yet, with the segments that it replaces.
#[derive(Debug)]
pub struct CleanedGroup {
    pub(super) old: Vec<Arc<LogSegment>>,
    pub(super) truncations: u64,
    pub(super) fs: SharedFileSystem,
    pub(super) dir: PathBuf,
}

impl CleanedGroup {
    /// Deletes the files of the rewritten segment.
    pub(crate) fn remove_files(&self) -> Result<()> {
        remove_files(&*self.fs, &self.dir, self.base_offset(), CLEANED)
    }

    /// Replaces the old files with the new ones, and opens them. Takes long, and needs no lock on
    /// the log.
    pub(crate) fn replace_files(&self, now_ms: i64) -> Result<LogSegment> {
        let fs = &*self.fs;
        let dir = self.dir.as_path();
        let base = self.base_offset();

        fs.sync_dir(dir).at(dir)?;
        rename(fs, dir, base, &INDEXES, CLEANED, SWAP)?;
        rename(fs, dir, base, &BATCHES, CLEANED, SWAP)?;

        let others = || self.old.iter().skip(1).map(|segment| segment.base_offset());
        complete_replacement(&self.fs, dir, base, others())?;
        others().try_for_each(|other| remove_snapshot(fs, dir, other))?;

        let new = LogSegment::open(fs, dir, base, now_ms)?;
        new.load()?;
        if self.old.iter().any(|segment| segment.txn_index.has_file()) {
            new.txn_index.load(fs)?;
        }
        Ok(new)
    }

    pub(super) fn base_offset(&self) -> i64 {
        self.old.first().map_or(0, |first| first.base_offset())
    }
}

/// Completes replacements that a crash has interrupted. `entries` is the content of the directory.
/// Returns whether there were any.
pub(super) fn finish_swaps(
    fs: &SharedFileSystem,
    dir: &Path,
    entries: &[DirEntry],
) -> Result<bool> {
    let bases = |extra: &str| -> Vec<i64> {
        let names = entries.iter().filter_map(|entry| entry.name.strip_suffix(extra));
        let segments = names.filter_map(parse_segment_file);
        segments.filter(|(_, suffix)| *suffix == LOG_SUFFIX).map(|(base, _)| base).collect()
    };

    let old = bases("");
    let swapped = bases(SWAP);
    for base in &swapped {
        tracing::info!(dir = %dir.display(), base, "completing an interrupted compaction");
        // Read only the batches: the indexes may have been renamed already.
        let end = end_of_batches(
            &**fs,
            &segment_file(dir, *base, &format!("{LOG_SUFFIX}{SWAP}")),
            *base,
        )?;
        let replaced = old.iter().copied().filter(|other| other > base && *other < end);
        complete_replacement(fs, dir, *base, replaced)?;
    }

    Ok(!swapped.is_empty())
}

const BATCHES: [&str; 1] = [LOG_SUFFIX];

/// Completes a replacement. `others` are the base offsets of replaced segments, except for the one
/// with the same base offset.
fn complete_replacement(
    fs: &SharedFileSystem,
    dir: &Path,
    base: i64,
    others: impl Iterator<Item = i64>,
) -> Result<()> {
    for other in others {
        remove_files(&**fs, dir, other, "")?;
    }

    rename(&**fs, dir, base, &INDEXES, SWAP, "")?;
    rename(&**fs, dir, base, &BATCHES, SWAP, "")
}

/// Renames the existing files of a segment and syncs the directory.
fn rename(
    fs: &dyn FileSystem,
    dir: &Path,
    base: i64,
    suffixes: &[&str],
    from: &str,
    to: &str,
) -> Result<()> {
    for suffix in suffixes {
        let old = segment_file(dir, base, &format!("{suffix}{from}"));
        if fs.exists(&old) {
            fs.rename(&old, &segment_file(dir, base, &format!("{suffix}{to}"))).at(&old)?;
        }
    }
    fs.sync_dir(dir).at(dir)
}
