//! `.txnindex`: the aborted transactions whose markers are in a segment (Kafka:
//! `TransactionIndex`).
//!
//! The file is created with its first entry. Aborts are rare, so all entries are in memory too, and
//! a fetch never reads the file.

use std::io::IoSlice;
use std::path::PathBuf;
use std::sync::OnceLock;

use bytes::{Buf, BufMut};
use parking_lot::{RwLock, RwLockReadGuard};

use crate::error::{IoContext, Result};
use crate::fs::{FileSystem, OpenMode, SharedFile, read_up_to};

const VERSION: i16 = 0;
const ENTRY_BYTES: usize = 34;

/// An aborted transaction. Consumers with `read_committed` skip the producer's batches between its
/// offsets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AbortedTxn {
    /// The producer id.
    pub producer_id: i64,
    /// Offset of the first record.
    pub first_offset: i64,
    /// Offset of the marker.
    pub last_offset: i64,
    /// No transaction that ends later starts before this offset.
    pub last_stable_offset: i64,
}

impl AbortedTxn {
    fn read(mut bytes: &[u8]) -> Option<Self> {
        let version = bytes.try_get_i16().ok()?;
        let mut next = || bytes.try_get_i64().ok();
        let entry = Self {
            producer_id: next()?,
            first_offset: next()?,
            last_offset: next()?,
            last_stable_offset: next()?,
        };

        (version == VERSION && entry.first_offset < entry.last_offset).then_some(entry)
    }

    fn write(&self, out: &mut Vec<u8>) {
        out.put_i16(VERSION);
        for field in
            [self.producer_id, self.first_offset, self.last_offset, self.last_stable_offset]
        {
            out.put_i64(field);
        }
    }
}

/// The index of one segment. One thread changes it, and any number of threads can read it.
#[derive(Debug)]
pub(crate) struct TransactionIndex {
    path: PathBuf,
    /// The file with the number of entries, which shows that the index is missing or cut short.
    /// Kafka has none.
    count_path: PathBuf,
    files: OnceLock<TransactionIndexFiles>,
    /// Sorted by the offsets of the markers. Never locked while a thread waits for the disk.
    entries: RwLock<Vec<AbortedTxn>>,
}

#[derive(Debug)]
struct TransactionIndexFiles {
    index: SharedFile,
    /// Never synced: after a power cut, a count that is too high only causes a rebuild.
    count: SharedFile,
}

impl TransactionIndex {
    /// Creates an empty index. Call [`load`](Self::load) if the file exists.
    pub(crate) fn new(path: PathBuf, count_path: PathBuf) -> Self {
        Self { path, count_path, files: OnceLock::new(), entries: RwLock::default() }
    }

    /// Reads the file, or creates it. Returns false if it is corrupt, and must be rebuilt.
    pub(crate) fn load(&self, fs: &dyn FileSystem) -> Result<bool> {
        let files = self.open(fs)?;
        let content = read_up_to(&*files.index, 0, usize::MAX).at(&self.path)?;
        // The file is empty until the first count is written, and may be so after a power cut.
        let count = read_up_to(&*files.count, 0, size_of::<u64>())
            .at(&self.count_path)?
            .try_get_u64()
            .unwrap_or(0);

        let entries: Option<Vec<_>> = content.chunks(ENTRY_BYTES).map(AbortedTxn::read).collect();
        let is_intact = |entries: &Vec<AbortedTxn>| {
            entries.len() as u64 >= count && entries.is_sorted_by_key(|entry| entry.last_offset)
        };
        let Some(entries) = entries.filter(is_intact) else {
            tracing::warn!(path = %self.path.display(), "rebuilding the corrupt transaction index");
            return Ok(false);
        };

        *self.entries.write() = entries;
        Ok(true)
    }

    pub(crate) fn has_file(&self) -> bool {
        self.files.get().is_some()
    }

    pub(crate) fn entries(&self) -> RwLockReadGuard<'_, Vec<AbortedTxn>> {
        self.entries.read()
    }

    /// Replaces the entries whose markers are at or after `offset`.
    pub(crate) fn replace_from(
        &self,
        fs: &dyn FileSystem,
        offset: i64,
        new: &[AbortedTxn],
    ) -> Result<()> {
        if new.is_empty() && !self.has_file() {
            return Ok(());
        }

        let kept = self.entries().partition_point(|entry| entry.last_offset < offset);
        let mut bytes = Vec::with_capacity(new.len() * ENTRY_BYTES);
        new.iter().for_each(|entry| entry.write(&mut bytes));

        let files = self.open(fs)?;
        let position = (kept * ENTRY_BYTES) as u64;
        if !bytes.is_empty() {
            files.index.write_all_at(&mut [IoSlice::new(&bytes)], position).at(&self.path)?;
        }
        files.index.truncate(position + bytes.len() as u64).at(&self.path)?;

        let count = ((kept + new.len()) as u64).to_be_bytes();
        files.count.write_all_at(&mut [IoSlice::new(&count)], 0).at(&self.count_path)?;

        self.entries.write().splice(kept.., new.iter().copied());
        Ok(())
    }

    pub(crate) fn append(&self, fs: &dyn FileSystem, entry: AbortedTxn) -> Result<()> {
        self.replace_from(fs, entry.last_offset, &[entry])
    }

    pub(crate) fn sync(&self) -> Result<()> {
        self.files.get().map_or(Ok(()), |files| files.index.sync_data().at(&self.path))
    }

    fn open(&self, fs: &dyn FileSystem) -> Result<&TransactionIndexFiles> {
        if let Some(files) = self.files.get() {
            return Ok(files);
        }

        let count = fs.open(&self.count_path, OpenMode::Create).at(&self.count_path)?;
        let index = fs.open(&self.path, OpenMode::Create).at(&self.path)?;
        Ok(self.files.get_or_init(|| TransactionIndexFiles { index, count }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entry_needs_its_version_and_a_record_before_the_marker() {
        for (version, last_offset, is_valid) in
            [(0, 6, true), (1, 6, false), (0, 5, false), (0, 4, false)]
        {
            let entry =
                AbortedTxn { producer_id: 1, first_offset: 5, last_offset, last_stable_offset: 7 };
            let mut bytes = Vec::new();
            entry.write(&mut bytes);
            bytes[1] = version;
            assert_eq!(AbortedTxn::read(&bytes), is_valid.then_some(entry));
        }
    }
}
