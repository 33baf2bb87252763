//! The leader epochs of a log: which epoch wrote which offsets (KIP-101).

use std::ops::Range;
use std::path::{Path, PathBuf};

use parking_lot::Mutex;

use crate::checkpoint::read_checkpoint;
use crate::error::{IoContext, Result, StorageError};
use crate::fs::{SharedFileSystem, StagedFile, write_file_atomically};

/// The checkpoint's file name.
pub const LEADER_EPOCH_FILE: &str = "leader-epoch-checkpoint";

/// A leader epoch and its start offset.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EpochEntry {
    /// The leader epoch.
    pub epoch: i32,
    /// Offset of the first record of this epoch.
    pub start_offset: i64,
}

/// The leader epochs of one log, in memory (Kafka: `LeaderEpochFileCache`).
///
/// Appends do not write the file. A flush writes it before it moves the recovery point, and
/// recovery finds later epochs in the batches.
///
/// Invariant: both epochs and start offsets increase from entry to entry.
#[derive(Debug, Clone, Default)]
pub struct LeaderEpochFileCache {
    entries: Vec<EpochEntry>,
}

impl LeaderEpochFileCache {
    /// The epochs, oldest first.
    #[must_use]
    pub fn entries(&self) -> &[EpochEntry] {
        &self.entries
    }

    /// The latest epoch.
    #[must_use]
    pub fn latest_epoch(&self) -> Option<i32> {
        self.entries.last().map(|entry| entry.epoch)
    }

    /// The epoch of the record at `offset`.
    #[must_use]
    pub fn epoch_for_offset(&self, offset: i64) -> Option<i32> {
        self.entries
            .iter()
            .rev()
            .find(|entry| entry.start_offset <= offset)
            .map(|entry| entry.epoch)
    }

    /// The largest known epoch at or below `epoch`, with the offset after its last record (as in
    /// OffsetForLeaderEpoch). `None` if `epoch` is unknown.
    #[must_use]
    pub fn end_offset_for(&self, epoch: i32, log_end_offset: i64) -> Option<(i32, i64)> {
        let latest = self.latest_epoch()?;
        if epoch < 0 || epoch > latest {
            return None;
        }
        if epoch == latest {
            return Some((epoch, log_end_offset));
        }

        let higher = self.entries.iter().position(|entry| entry.epoch > epoch)?;
        let end = self.entries.get(higher)?.start_offset;
        // An epoch older than all known ones ends where the first known one starts.
        let floor = higher.checked_sub(1).and_then(|floor| self.entries.get(floor));
        Some((floor.map_or(epoch, |entry| entry.epoch), end))
    }

    /// Adds an epoch with its start offset, unless it is known.
    pub(crate) fn assign(&mut self, epoch: i32, start_offset: i64) {
        if self.is_known(epoch, start_offset) {
            return;
        }

        // The new entry replaces entries that contradict it.
        self.entries.retain(|entry| entry.epoch < epoch && entry.start_offset < start_offset);
        self.entries.push(EpochEntry { epoch, start_offset });
    }

    /// Adds the epoch of a batch that recovery has read. It replaces entries with a newer epoch for
    /// the same offsets: after a crash, the file may have entries of truncated records, or of a
    /// truncation that was lost.
    pub(crate) fn assign_recovered(&mut self, epoch: i32, base_offset: i64, last_offset: i64) {
        if epoch < 0 {
            return;
        }

        self.entries.retain(|entry| entry.epoch <= epoch || entry.start_offset > last_offset);

        // Recovery may not read the later segments, so their epochs must stay.
        let later =
            self.entries.split_off(self.entries.partition_point(|entry| entry.epoch <= epoch));
        self.assign(epoch, base_offset);
        self.entries.extend(later);
    }

    fn is_known(&self, epoch: i32, start_offset: i64) -> bool {
        // Look up the epoch at this offset instead of taking the last entry, because the last entry
        // may be an epoch that has no records yet.
        epoch < 0 || self.epoch_for_offset(start_offset).is_some_and(|known| known >= epoch)
    }

    /// Returns the entries to write to the file for a log with these offsets. These are the epochs
    /// that have records.
    ///
    /// A log that retention has emptied also keeps its first entry, because nothing else shows
    /// which epoch its deleted records had. The controller needs that epoch to distinguish a
    /// replica that continues these records from one whose records were never committed.
    pub(crate) fn durable_entries(&self, log: Range<i64>) -> &[EpochEntry] {
        let with_records = self.entries.partition_point(|entry| entry.start_offset < log.end);
        match self.entries.first() {
            Some(first) if log.is_empty() && log.end > 0 && first.start_offset == log.end => {
                std::slice::from_ref(first)
            }
            _ => self.entries.split_at(with_records).0,
        }
    }

    /// Adapts the entries of the file to the offsets with which its log was opened.
    pub(crate) fn restrict_to(&mut self, log: Range<i64>) {
        self.entries.truncate(self.durable_entries(log.clone()).len());
        self.truncate_from_start(log.start);
    }

    /// Removes the epochs that start at or after `end_offset`.
    pub(crate) fn truncate_from_end(&mut self, end_offset: i64) {
        self.entries.retain(|entry| entry.start_offset < end_offset);
    }

    /// Removes the epochs that end at or before `start_offset`. The epoch of `start_offset` starts
    /// there from now on.
    pub(crate) fn truncate_from_start(&mut self, start_offset: i64) {
        let Some(keep) = self.entries.iter().rposition(|entry| entry.start_offset <= start_offset)
        else {
            return;
        };

        self.entries.drain(..keep);
        if let Some(first) = self.entries.first_mut() {
            first.start_offset = start_offset;
        }
    }

    pub(crate) fn clear(&mut self) {
        self.entries.clear();
    }
}

/// The file of the leader epochs (Kafka: `LeaderEpochCheckpointFile`). It contains the
/// [`durable_entries`](LeaderEpochFileCache::durable_entries).
#[derive(Debug)]
pub(crate) struct LeaderEpochCheckpointFile {
    fs: SharedFileSystem,
    path: PathBuf,
    written: Mutex<FileContent>,
}

/// The content of the file.
#[derive(Debug, Default)]
struct FileContent {
    entries: Vec<EpochEntry>,
    /// Number of the flush that wrote it.
    flush: u64,
}

impl LeaderEpochCheckpointFile {
    /// Reads the file in `dir`. A corrupt file counts as empty, because recovery finds the epochs
    /// in the batches.
    pub(crate) fn open(fs: SharedFileSystem, dir: &Path) -> (Self, LeaderEpochFileCache) {
        let path = dir.join(LEADER_EPOCH_FILE);
        let entries = read_entries(&fs, &path).unwrap_or_else(|error| {
            tracing::warn!(
                %error,
                "cannot read the leader epochs: recovery reads them from the log"
            );
            Vec::new()
        });

        let written = Mutex::new(FileContent { entries: entries.clone(), flush: 0 });
        (Self { fs, path, written }, LeaderEpochFileCache { entries })
    }

    /// Replaces the file durably, if `entries` have changed. `flush` is the number of the flush
    /// that they belong to. The entries of an older flush are ignored, because the file has newer
    /// ones.
    pub(crate) fn write(&self, entries: &[EpochEntry], flush: u64) -> Result<()> {
        let mut written = self.written.lock();
        if flush < written.flush {
            return Ok(());
        }
        if *entries == written.entries {
            written.flush = flush;
            return Ok(());
        }

        write_file_atomically(&*self.fs, &self.path, to_text(entries).as_bytes()).at(&self.path)?;
        *written = FileContent { entries: entries.to_vec(), flush };
        Ok(())
    }

    /// The first half of a [`write`](Self::write) without syncs. Returns `None` if the file has
    /// these entries.
    pub(crate) fn stage(&self, entries: &[EpochEntry], flush: u64) -> Result<Option<StagedFile>> {
        let mut written = self.written.lock();
        if *entries == written.entries {
            written.flush = written.flush.max(flush);
            return Ok(None);
        }

        StagedFile::write(&*self.fs, &self.path, to_text(entries).as_bytes())
            .at(&self.path)
            .map(Some)
    }

    /// The second half of a [`write`](Self::write): gives the staged file its name. It does not
    /// compare `flush` with earlier ones, so use it only for the last flush, when the log is
    /// closed.
    pub(crate) fn replace_with(
        &self,
        staged: &StagedFile,
        entries: &[EpochEntry],
        flush: u64,
    ) -> Result<()> {
        let mut written = self.written.lock();
        staged.rename(&*self.fs).at(&self.path)?;
        *written = FileContent { entries: entries.to_vec(), flush };
        Ok(())
    }
}

fn to_text(entries: &[EpochEntry]) -> String {
    let mut text = format!("0\n{}\n", entries.len());
    for EpochEntry { epoch, start_offset } in entries {
        text.push_str(&format!("{epoch} {start_offset}\n"));
    }
    text
}

fn read_entries(fs: &SharedFileSystem, path: &Path) -> Result<Vec<EpochEntry>> {
    let mut entries: Vec<EpochEntry> = Vec::new();
    for line in read_checkpoint(&**fs, path)? {
        let entry = line.split_once(' ').and_then(|(epoch, offset)| {
            Some(EpochEntry {
                epoch: epoch.parse().ok()?,
                start_offset: offset.trim().parse().ok()?,
            })
        });
        let follows_previous = |entry: &EpochEntry| {
            entries.last().is_none_or(|last| {
                entry.epoch > last.epoch && entry.start_offset > last.start_offset
            })
        };

        let Some(entry) = entry.filter(follows_previous) else {
            return Err(StorageError::corrupt(
                path,
                format!(
                    "invalid line {line:?}: expected an epoch and a start offset above those of \
                     the previous line"
                ),
            ));
        };
        entries.push(entry);
    }

    Ok(entries)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fs::MemoryFileSystem;

    fn open(fs: &SharedFileSystem) -> (LeaderEpochCheckpointFile, LeaderEpochFileCache) {
        LeaderEpochCheckpointFile::open(fs.clone(), Path::new(""))
    }

    fn cache(entries: &[(i32, i64)]) -> LeaderEpochFileCache {
        let mut cache = LeaderEpochFileCache::default();
        entries.iter().for_each(|(epoch, offset)| cache.assign(*epoch, *offset));
        cache
    }

    fn filled() -> LeaderEpochFileCache {
        cache(&[(2, 10), (2, 15), (4, 20), (5, 30)])
    }

    fn pairs(cache: &LeaderEpochFileCache) -> Vec<(i32, i64)> {
        cache.entries().iter().map(|entry| (entry.epoch, entry.start_offset)).collect()
    }

    #[test]
    fn end_offsets_equal_those_of_kafka() {
        let cache = filled();
        assert_eq!(cache.end_offset_for(1, 40), Some((1, 10)), "before the first known epoch");
        assert_eq!(cache.end_offset_for(2, 40), Some((2, 20)));
        assert_eq!(cache.end_offset_for(3, 40), Some((2, 20)), "the largest at or below");
        assert_eq!(cache.end_offset_for(5, 40), Some((5, 40)), "the latest ends with the log");
        assert_eq!(cache.end_offset_for(6, 40), None);
        assert_eq!(cache.end_offset_for(-1, 40), None);
        assert_eq!(cache.epoch_for_offset(25), Some(4));
        assert_eq!(cache.epoch_for_offset(9), None);
    }

    #[test]
    fn epochs_are_written_in_kafkas_format() {
        let fs = MemoryFileSystem::shared();
        open(&fs).0.write(filled().entries(), 1).unwrap();
        let text = crate::fs::read_file(&*fs, Path::new(LEADER_EPOCH_FILE), 100).unwrap();
        assert_eq!(&text[..], b"0\n3\n2 10\n4 20\n5 30\n");
        assert_eq!(pairs(&open(&fs).1), [(2, 10), (4, 20), (5, 30)]);
    }

    #[test]
    fn late_write_of_an_older_flush_is_ignored() {
        let fs = MemoryFileSystem::shared();
        let (file, empty) = open(&fs);
        file.write(filled().entries(), 2).unwrap();
        file.write(filled().entries(), 4).unwrap();
        file.write(empty.entries(), 3).unwrap();
        assert_eq!(pairs(&open(&fs).1), pairs(&filled()));
    }

    #[test]
    fn truncation_removes_epochs_at_both_ends() {
        let mut cache = filled();
        cache.truncate_from_end(30);
        assert_eq!(pairs(&cache), [(2, 10), (4, 20)]);
        cache.truncate_from_start(15);
        assert_eq!(pairs(&cache), [(2, 15), (4, 20)]);
        cache.truncate_from_start(25);
        assert_eq!(pairs(&cache), [(4, 25)]);
    }

    #[test]
    fn newer_epoch_replaces_entries_of_its_offsets() {
        let mut cache = filled();
        cache.assign(7, 20);
        assert_eq!(pairs(&cache), [(2, 10), (7, 20)]);
        cache.assign(7, 15);
        assert_eq!(pairs(&cache), [(2, 10), (7, 15)]);
        cache.assign_recovered(3, 12, 15);
        assert_eq!(pairs(&cache), [(2, 10), (3, 12)], "the last offset of the batch counts");
        cache.assign_recovered(2, 11, 12);
        assert_eq!(pairs(&cache), [(2, 10)]);
    }

    #[test]
    fn corrupt_file_is_an_empty_cache() {
        let fs = MemoryFileSystem::shared();
        for text in [
            "1\n0\n",
            "0\n2\n1 1\n",
            "0\n2\n5 1\n4 9\n",
            "0\n2\n4 1\n4 9\n",
            "0\n2\n4 9\n5 9\n",
            "0\n1\nx y\n",
            "",
        ] {
            write_file_atomically(&*fs, Path::new(LEADER_EPOCH_FILE), text.as_bytes())
                .unwrap_or_default();
            assert_eq!(pairs(&open(&fs).1), []);
        }
    }

    #[test]
    fn recovered_batch_replaces_contradicting_epochs() {
        let mut cache = cache(&[(0, 0), (1, 35), (3, 36), (8, 40)]);
        cache.assign_recovered(0, 0, 34);
        assert_eq!(
            pairs(&cache),
            [(0, 0), (1, 35), (3, 36), (8, 40)],
            "nothing contradicts the batch"
        );
        cache.assign_recovered(0, 35, 37);
        assert_eq!(pairs(&cache), [(0, 0), (8, 40)], "the crash undid the truncation to 35");
        cache.assign_recovered(-1, 38, 38);
        assert_eq!(pairs(&cache), [(0, 0), (8, 40)], "a batch without an epoch is ignored");
    }

    #[test]
    fn recovered_batch_below_the_log_start_keeps_later_epochs() {
        let mut cache = cache(&[(4, 8), (6, 37)]);
        cache.assign_recovered(3, 0, 7);
        assert_eq!(pairs(&cache), [(3, 0), (4, 8), (6, 37)]);
    }

    #[test]
    fn recovered_batch_of_an_old_epoch_keeps_its_start() {
        let mut cache = cache(&[(0, 0), (4, 2), (8, 72)]);
        // The batch is in the middle of epoch 4. Epoch 8 has no records yet.
        cache.assign_recovered(4, 47, 71);
        assert_eq!(pairs(&cache), [(0, 0), (4, 2), (8, 72)]);
    }
}
