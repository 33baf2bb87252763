//! Replaces segments by a rewritten one. After a crash, either the old ones or the new one exist (Kafka: `LocalLog.replaceSegments`).
//!
//! Steps:
//! 1. Write and sync the new segment with the suffix `.cleaned`.
//! 2. Rename its indexes, then its batches, to `.swap`. From now on, the new segment is valid.
//! 3. Delete the old segments.
//! 4. Remove the suffix from the indexes, then from the batches.
//!
//! If the log is opened with a `.swap` file of batches, it completes steps 3 and 4.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::Log;
use super::maintenance::remove_snapshot;
use crate::error::{IoContext, Result};
use crate::fs::{DirEntry, FileSystem, SharedFileSystem};
use crate::segment::{
    INDEXES, LOG_SUFFIX, LogSegment, end_of_batches, parse_segment_file, remove_files, segment_file,
};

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

    /// Replaces the old files with the new ones, and opens them. Takes long, and needs no lock on the log.
    pub(crate) fn replace_files(&self, now_ms: i64) -> Result<LogSegment> {
        let (fs, dir, base) = (&*self.fs, self.dir.as_path(), self.base_offset());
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

impl Log {
    /// Replaces old segments with the rewritten one. Returns false, and changes nothing, if the old segments are no longer in the log. A
    /// failure during the replacement poisons the log, but the files are consistent.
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

    /// Whether the old segments are still in the log. If so, only appends may change the log's files until
    /// [`complete_swap`](Self::complete_swap).
    pub(crate) fn may_swap_in(&self, group: &CleanedGroup) -> Result<bool> {
        self.check_not_poisoned()?;
        Ok(group.truncations == self.truncations && self.find_segments(group).is_some())
    }

    /// Makes the new segment visible to readers, or poisons the log if `new` is an error.
    pub(crate) fn complete_swap(&mut self, group: &CleanedGroup, new: Result<LogSegment>) -> Result<()> {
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
        let is_first =
            |segment: &Arc<LogSegment>| group.old.first().is_some_and(|old| Arc::ptr_eq(old, segment));
        let at = segments.iter().position(is_first)?;
        let range = at..at + group.old.len();
        let found = segments.get(range.clone())?;
        let is_same = found.iter().zip(&group.old).all(|(found, old)| Arc::ptr_eq(found, old));
        (is_same && range.end < segments.len()).then_some(range)
    }
}

/// Completes replacements that a crash has interrupted. `entries` is the content of the directory. Returns whether there were any.
pub(super) fn finish_swaps(fs: &SharedFileSystem, dir: &Path, entries: &[DirEntry]) -> Result<bool> {
    let bases = |extra: &str| -> Vec<i64> {
        let names = entries.iter().filter_map(|entry| entry.name.strip_suffix(extra));
        let segments = names.filter_map(parse_segment_file);
        segments.filter(|(_, suffix)| *suffix == LOG_SUFFIX).map(|(base, _)| base).collect()
    };
    let (old, swapped) = (bases(""), bases(SWAP));
    for base in &swapped {
        tracing::info!(dir = %dir.display(), base, "completing an interrupted compaction");
        // Read only the batches: the indexes may have been renamed already.
        let end = end_of_batches(&**fs, &segment_file(dir, *base, &format!("{LOG_SUFFIX}{SWAP}")), *base)?;
        let replaced = old.iter().copied().filter(|other| other > base && *other < end);
        complete_replacement(fs, dir, *base, replaced)?;
    }
    Ok(!swapped.is_empty())
}

const BATCHES: [&str; 1] = [LOG_SUFFIX];

/// Completes a replacement. `others` are the base offsets of replaced segments, except for the one with the same base offset.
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
fn rename(fs: &dyn FileSystem, dir: &Path, base: i64, suffixes: &[&str], from: &str, to: &str) -> Result<()> {
    for suffix in suffixes {
        let old = segment_file(dir, base, &format!("{suffix}{from}"));
        if fs.exists(&old) {
            fs.rename(&old, &segment_file(dir, base, &format!("{suffix}{to}"))).at(&old)?;
        }
    }
    fs.sync_dir(dir).at(dir)
}
