//! The two sparse indexes of a segment: from offset to file position, and from timestamp to offset.
//!
//! Their files have fixed-size big-endian entries relative to the segment's base offset, like
//! Kafka's `OffsetIndex` and `TimeIndex`. Kafka preallocates and maps the files; here they grow
//! with each write, and Kafka's tools can read them. The entries of the active segment are also in
//! memory. For other segments, lookups read the file.

use std::io::{self, IoSlice};
use std::marker::PhantomData;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::RwLock;

use crate::error::{IoContext, Result, StorageError};
use crate::fs::{FileSystem, OpenMode, SharedFile, read_full_at, read_up_to};

/// The last offset of a batch, and the file position of the batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct OffsetPosition {
    pub(crate) relative_offset: i32,
    pub(crate) position: i32,
}

/// The largest timestamp up to an offset, in milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct TimestampEntry {
    pub(crate) timestamp: i64,
    pub(crate) relative_offset: i32,
}

/// `.index`: 8 bytes an entry.
pub(crate) type OffsetIndex = Index<OffsetPosition>;

/// `.timeindex`: 12 bytes an entry.
pub(crate) type TimeIndex = Index<TimestampEntry>;

/// A fixed-size entry of an index file.
pub(crate) trait IndexEntry: Copy + Send + Sync {
    const SIZE: usize;
    /// The value that lookups compare.
    fn key(&self) -> i64;
    fn relative_offset(&self) -> i32;
    fn follows(&self, previous: &Self) -> bool;
    fn read(bytes: &[u8]) -> Option<Self>;
    fn write(&self, out: &mut Vec<u8>);
}

impl IndexEntry for OffsetPosition {
    const SIZE: usize = 8;

    fn key(&self) -> i64 {
        i64::from(self.relative_offset)
    }

    fn relative_offset(&self) -> i32 {
        self.relative_offset
    }

    fn follows(&self, previous: &Self) -> bool {
        self.relative_offset > previous.relative_offset && self.position > previous.position
    }

    fn read(bytes: &[u8]) -> Option<Self> {
        let (relative_offset, rest) = bytes.split_first_chunk()?;
        let position = rest.first_chunk()?;
        Some(Self {
            relative_offset: i32::from_be_bytes(*relative_offset),
            position: i32::from_be_bytes(*position),
        })
    }

    fn write(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.relative_offset.to_be_bytes());
        out.extend_from_slice(&self.position.to_be_bytes());
    }
}

impl IndexEntry for TimestampEntry {
    const SIZE: usize = 12;

    fn key(&self) -> i64 {
        self.timestamp
    }

    fn relative_offset(&self) -> i32 {
        self.relative_offset
    }

    fn follows(&self, previous: &Self) -> bool {
        self.timestamp > previous.timestamp && self.relative_offset >= previous.relative_offset
    }

    fn read(bytes: &[u8]) -> Option<Self> {
        let (timestamp, rest) = bytes.split_first_chunk()?;
        let relative_offset = rest.first_chunk()?;
        Some(Self {
            timestamp: i64::from_be_bytes(*timestamp),
            relative_offset: i32::from_be_bytes(*relative_offset),
        })
    }

    fn write(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.timestamp.to_be_bytes());
        out.extend_from_slice(&self.relative_offset.to_be_bytes());
    }
}

/// An index file.
#[derive(Debug)]
pub(crate) struct Index<E> {
    path: PathBuf,
    file: SharedFile,
    /// Size of all valid entries. Bytes after them come from a failed write.
    size: AtomicU64,
    cache: RwLock<IndexCache>,
    entry: PhantomData<fn() -> E>,
}

/// The entries in memory.
#[derive(Debug)]
enum IndexCache {
    /// No entries: the segment is not active, and lookups read the file.
    Empty,
    /// All entries, because the segment is active.
    Filled(Vec<u8>),
    /// All entries, but none is in the file yet: the index is being rebuilt.
    Unwritten(Vec<u8>),
}

impl IndexCache {
    fn entries(&self) -> Option<&Vec<u8>> {
        match self {
            Self::Empty => None,
            Self::Filled(entries) | Self::Unwritten(entries) => Some(entries),
        }
    }

    fn entries_mut(&mut self) -> Option<&mut Vec<u8>> {
        match self {
            Self::Empty => None,
            Self::Filled(entries) | Self::Unwritten(entries) => Some(entries),
        }
    }
}

impl<E: IndexEntry> Index<E> {
    /// Opens the file, or creates an empty one.
    pub(crate) fn open(fs: &dyn FileSystem, path: &Path) -> Result<Self> {
        let file = fs.open(path, OpenMode::Create).at(path)?;
        let size = AtomicU64::new(file.len().at(path)?);
        Ok(Self {
            path: path.to_owned(),
            file,
            size,
            cache: RwLock::new(IndexCache::Empty),
            entry: PhantomData,
        })
    }

    /// Checks that the index is valid for a segment with `end_relative_offset`.
    ///
    /// Normally it checks only the last entry, like Kafka's `AbstractIndex.sanityCheck`. After a
    /// crash the caller sets `checks_all_entries`, because a power cut may leave holes within the
    /// file.
    pub(crate) fn sanity_check(
        &self,
        end_relative_offset: i64,
        checks_all_entries: bool,
    ) -> Result<()> {
        let size = self.size.load(Ordering::Acquire);
        if !size.is_multiple_of(E::SIZE as u64) {
            return Err(self.corrupt(format!(
                "invalid size of {size} bytes: expected a multiple of {}",
                E::SIZE
            )));
        }

        if !checks_all_entries {
            let last = self.last()?.map_or(0, |last| i64::from(last.relative_offset()));
            let in_range = (0..end_relative_offset).contains(&last);
            return if in_range {
                Ok(())
            } else {
                Err(self.corrupt("the last entry is outside the segment"))
            };
        }

        let content = read_up_to(&*self.file, 0, usize::try_from(size).unwrap_or(usize::MAX))
            .at(&self.path)?;

        let mut previous: Option<E> = None;
        for (number, bytes) in content.chunks_exact(E::SIZE).enumerate() {
            let entry = E::read(bytes).ok_or_else(|| self.corrupt("an entry is truncated"))?;
            let in_range = (0..end_relative_offset).contains(&i64::from(entry.relative_offset()));
            let in_order = previous.is_none_or(|previous| entry.follows(&previous));
            if !in_range || !in_order {
                return Err(
                    self.corrupt(format!("entry {number} is out of order or outside the segment"))
                );
            }
            previous = Some(entry);
        }

        Ok(())
    }

    pub(crate) fn len(&self) -> usize {
        usize::try_from(self.size.load(Ordering::Acquire)).unwrap_or(usize::MAX) / E::SIZE
    }

    pub(crate) fn last(&self) -> Result<Option<E>> {
        match self.len() {
            0 => Ok(None),
            len => self.get(len - 1),
        }
    }

    /// The last entry whose key is at most `key`.
    pub(crate) fn lookup(&self, key: i64) -> Result<Option<E>> {
        let mut low = 0;
        let mut high = self.len();
        let mut found = None;

        while low < high {
            let middle = low + (high - low) / 2;
            // An entry is missing only if the index was truncated at the same time.
            match self.get(middle)? {
                Some(entry) if entry.key() <= key => {
                    found = Some(entry);
                    low = middle + 1;
                }
                _ => high = middle,
            }
        }

        Ok(found)
    }

    pub(crate) fn append(&self, entry: E) -> Result<()> {
        let mut bytes = Vec::with_capacity(E::SIZE);
        entry.write(&mut bytes);

        let size = self.size.load(Ordering::Acquire);
        if !matches!(*self.cache.read(), IndexCache::Unwritten(_)) {
            self.file.write_all_at(&mut [IoSlice::new(&bytes)], size).at(&self.path)?;
        }

        if let Some(entries) = self.cache.write().entries_mut() {
            entries.extend_from_slice(&bytes);
        }
        self.size.store(size + bytes.len() as u64, Ordering::Release);
        Ok(())
    }

    /// Removes all entries from `relative_offset` on.
    pub(crate) fn truncate_to(&self, relative_offset: i64) -> Result<()> {
        let mut len = self.len();
        while len > 0 {
            match self.get(len - 1)? {
                Some(entry) if i64::from(entry.relative_offset()) < relative_offset => break,
                _ => len -= 1,
            }
        }

        self.cut(len * E::SIZE)
    }

    /// Removes all entries, so that the caller can append them again. The file changes only with
    /// [`write_rebuilt`](Self::write_rebuilt).
    pub(crate) fn rebuild(&self) {
        *self.cache.write() = IndexCache::Unwritten(Vec::new());
        self.size.store(0, Ordering::Release);
    }

    /// Writes the rebuilt entries to the file, if it differs. Most files are correct already: a
    /// crash makes the broker rebuild an index of every log, and writing all of them would take
    /// long.
    pub(crate) fn write_rebuilt(&self) -> Result<()> {
        let mut cache = self.cache.write();
        if let IndexCache::Unwritten(entries) = &mut *cache {
            let written = read_up_to(&*self.file, 0, usize::MAX).at(&self.path)?;
            if written != *entries {
                self.file.write_all_at(&mut [IoSlice::new(entries)], 0).at(&self.path)?;
                self.file.truncate(entries.len() as u64).at(&self.path)?;
            }
            *cache = IndexCache::Filled(std::mem::take(entries));
        }
        Ok(())
    }

    fn cut(&self, size: usize) -> Result<()> {
        self.size.store(size as u64, Ordering::Release);
        if let Some(entries) = self.cache.write().entries_mut() {
            entries.truncate(size);
        }
        self.file.truncate(size as u64).at(&self.path)
    }

    /// Loads the entries into memory before appends to the segment.
    pub(crate) fn activate(&self) -> Result<()> {
        if self.cache.read().entries().is_some() {
            return Ok(());
        }

        let size = usize::try_from(self.size.load(Ordering::Acquire)).unwrap_or(usize::MAX);
        let content = read_up_to(&*self.file, 0, size).at(&self.path)?;
        *self.cache.write() = IndexCache::Filled(content.to_vec());
        Ok(())
    }

    /// Removes the entries from memory, and truncates the remains of a failed write.
    pub(crate) fn seal(&self) -> Result<()> {
        *self.cache.write() = IndexCache::Empty;
        let size = self.size.load(Ordering::Acquire);
        if self.file.len().at(&self.path)? == size {
            Ok(())
        } else {
            self.file.truncate(size).at(&self.path)
        }
    }

    pub(crate) fn sync(&self) -> Result<()> {
        self.file.sync_data().at(&self.path)
    }

    pub(crate) fn get(&self, number: usize) -> Result<Option<E>> {
        let start = number * E::SIZE;
        if let Some(entries) = self.cache.read().entries() {
            return Ok(entries.get(start..).and_then(E::read));
        }

        // The largest entry has 12 bytes.
        let mut buf = [0; 12];
        let read = read_entry(&self.file, &mut buf, start as u64, E::SIZE).at(&self.path)?;
        Ok(buf.get(..read).and_then(E::read))
    }

    fn corrupt(&self, reason: impl Into<String>) -> StorageError {
        StorageError::corrupt(&self.path, reason)
    }
}

fn read_entry(
    file: &SharedFile,
    buf: &mut [u8; 12],
    offset: u64,
    size: usize,
) -> io::Result<usize> {
    match buf.get_mut(..size) {
        Some(buf) => read_full_at(&**file, buf, offset),
        None => Ok(0),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fs::MemoryFileSystem;

    fn filled(fs: &dyn FileSystem) -> OffsetIndex {
        let index = OffsetIndex::open(fs, Path::new("00000000000000000000.index")).unwrap();
        for n in 1..=50 {
            index.append(OffsetPosition { relative_offset: n * 10, position: n * 4096 }).unwrap();
        }
        index
    }

    #[test]
    fn lookup_finds_the_last_entry_at_or_below_the_key() {
        let index = filled(&MemoryFileSystem::new());
        for _ in 0..2 {
            assert_eq!(index.lookup(9).unwrap(), None);
            assert_eq!(index.lookup(10).unwrap().unwrap().position, 4096);
            assert_eq!(index.lookup(19).unwrap().unwrap().position, 4096);
            assert_eq!(index.lookup(250).unwrap().unwrap().position, 25 * 4096);
            assert_eq!(index.lookup(i64::MAX).unwrap().unwrap().position, 50 * 4096);
            index.activate().unwrap();
        }
    }

    #[test]
    fn truncation_removes_entries_from_the_offset_on() {
        let fs = MemoryFileSystem::new();
        let index = filled(&fs);
        index.truncate_to(250).unwrap();
        assert_eq!(index.last().unwrap().unwrap().relative_offset, 240);
        assert_eq!(filled(&fs).len(), 24 + 50);
    }

    #[test]
    fn broken_files_fail_the_sanity_check() {
        let fs = MemoryFileSystem::new();
        let index = filled(&fs);
        index.sanity_check(501, true).unwrap();
        assert!(index.sanity_check(500, true).is_err(), "an entry beyond the end");
        let file = fs.open(Path::new("00000000000000000000.index"), OpenMode::ReadWrite).unwrap();
        file.write_all_at(&mut [IoSlice::new(&[0; 8])], 80).unwrap();
        assert!(index.sanity_check(501, true).is_err(), "a gap with zeros");
        file.truncate(39).unwrap();
        let index = OffsetIndex::open(&fs, Path::new("00000000000000000000.index")).unwrap();
        assert!(index.sanity_check(501, true).is_err(), "a truncated entry");
    }
}
