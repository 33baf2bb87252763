//! One segment of a log: a file of batches and its indexes (Kafka: `LogSegment`).

pub(crate) mod recovery;

use std::io::IoSlice;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};

use bytes::Bytes;
use milena_protocol::records::{BATCH_HEADER_LEN, BatchHeader, NO_TIMESTAMP};
use parking_lot::Mutex;

pub(crate) use self::recovery::end_of_batches;
use self::recovery::{BatchScanner, ScannedBatch, to_usize};
use crate::error::{IoContext, Result, StorageError};
use crate::fs::{FileSystem, OpenMode, SharedFile, is_out_of_descriptors, read_exact_len};
use crate::index::{OffsetIndex, OffsetPosition, TimeIndex, TimestampEntry};
use crate::transaction_index::TransactionIndex;

/// `.log`: the batches.
pub(crate) const LOG_SUFFIX: &str = "log";
/// `.index`: from offsets to file positions.
pub(crate) const INDEX_SUFFIX: &str = "index";
/// `.timeindex`: from timestamps to offsets.
const TIME_INDEX_SUFFIX: &str = "timeindex";
/// `.txnindex`: aborted transactions.
pub(crate) const TXN_INDEX_SUFFIX: &str = "txnindex";
/// `.hasaborts`: the number of entries of the `.txnindex`. Most segments have no `.txnindex`, so
/// without this file a lost one would go unnoticed.
pub(crate) const HAS_ABORTS_SUFFIX: &str = "hasaborts";
/// All files of a segment except the batches.
pub(crate) const INDEXES: [&str; 4] =
    [INDEX_SUFFIX, TIME_INDEX_SUFFIX, HAS_ABORTS_SUFFIX, TXN_INDEX_SUFFIX];

/// The path of a segment's file: the base offset with 20 digits, and a suffix.
pub(crate) fn segment_file(dir: &Path, base_offset: i64, suffix: &str) -> PathBuf {
    dir.join(format!("{base_offset:020}.{suffix}"))
}

/// Splits the name of a segment's file into base offset and suffix.
pub(crate) fn parse_segment_file(name: &str) -> Option<(i64, &str)> {
    let (digits, suffix) = name.split_once('.')?;
    let is_offset = digits.len() == 20 && digits.bytes().all(|byte| byte.is_ascii_digit());
    if !is_offset {
        return None;
    }
    Some((digits.parse().ok()?, suffix))
}

/// A segment. One thread appends, the one that has the `Log`. Any number of threads can read at the
/// same time.
#[derive(Debug)]
pub(crate) struct LogSegment {
    base_offset: i64,
    path: PathBuf,
    file: SharedFile,
    /// Size of the readable data. During an append, the file may be longer.
    size: AtomicU64,
    /// The offset after the last batch.
    next_offset: AtomicI64,
    offset_index: OffsetIndex,
    time_index: TimeIndex,
    pub(crate) txn_index: TransactionIndex,
    progress: Mutex<SegmentProgress>,
}

/// State that changes with each append.
#[derive(Debug, Clone, Copy)]
struct SegmentProgress {
    max_timestamp: i64,
    /// Last offset of the first batch with the largest timestamp.
    offset_of_max_timestamp: i64,
    /// Largest timestamp of the first batch. `segment.ms` starts from it.
    first_timestamp: Option<i64>,
    bytes_since_index_entry: u64,
    created_ms: i64,
}

impl LogSegment {
    /// Opens the files of a segment, and creates missing ones. Does not read them: call
    /// [`load`](Self::load) or [`recover`](Self::recover) next.
    pub(crate) fn open(
        fs: &dyn FileSystem,
        dir: &Path,
        base_offset: i64,
        now_ms: i64,
    ) -> Result<Self> {
        Self::open_with_suffix(fs, dir, base_offset, "", now_ms)
    }

    /// Like [`open`](Self::open), for files with the additional suffix `extra`. They are not part
    /// of the log.
    pub(crate) fn open_with_suffix(
        fs: &dyn FileSystem,
        dir: &Path,
        base_offset: i64,
        extra: &str,
        now_ms: i64,
    ) -> Result<Self> {
        let named = |suffix: &str| segment_file(dir, base_offset, &format!("{suffix}{extra}"));
        let path = named(LOG_SUFFIX);
        let file = fs.open(&path, OpenMode::Create).at(&path)?;
        let size = file.len().at(&path)?;

        Ok(Self {
            base_offset,
            file,
            size: AtomicU64::new(size),
            next_offset: AtomicI64::new(base_offset),
            offset_index: OffsetIndex::open(fs, &named(INDEX_SUFFIX))?,
            time_index: TimeIndex::open(fs, &named(TIME_INDEX_SUFFIX))?,
            txn_index: TransactionIndex::new(named(TXN_INDEX_SUFFIX), named(HAS_ABORTS_SUFFIX)),
            progress: Mutex::new(SegmentProgress::new(base_offset, now_ms)),
            path,
        })
    }

    /// Creates an empty segment with the additional suffix `extra`. Replaces existing files.
    pub(crate) fn create(
        fs: &dyn FileSystem,
        dir: &Path,
        base_offset: i64,
        extra: &str,
        now_ms: i64,
    ) -> Result<Self> {
        remove_files(fs, dir, base_offset, extra)?;
        Self::open_with_suffix(fs, dir, base_offset, extra, now_ms)
    }

    pub(crate) fn base_offset(&self) -> i64 {
        self.base_offset
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    pub(crate) fn size(&self) -> u64 {
        self.size.load(Ordering::Acquire)
    }

    pub(crate) fn next_offset(&self) -> i64 {
        self.next_offset.load(Ordering::Acquire)
    }

    /// The largest timestamp, −1 for none.
    pub(crate) fn max_timestamp(&self) -> i64 {
        self.progress.lock().max_timestamp
    }

    /// The largest timestamp, or the time when the segment was created or opened if no batch has
    /// one. Retention uses it.
    pub(crate) fn newest_timestamp(&self) -> i64 {
        let progress = *self.progress.lock();
        if progress.max_timestamp >= 0 { progress.max_timestamp } else { progress.created_ms }
    }

    /// The largest timestamp of the first batch, if it has one.
    pub(crate) fn first_timestamp(&self) -> Option<i64> {
        self.progress.lock().first_timestamp
    }

    /// Number of entries in the larger index.
    pub(crate) fn index_entries(&self) -> usize {
        self.offset_index.len().max(self.time_index.len())
    }

    /// Whether batches of `len` bytes need a new segment (Kafka: `LogSegment.shouldRoll`).
    pub(crate) fn should_roll(
        &self,
        roll: &RollParams,
        len: usize,
        last: &BatchHeader,
        now_ms: i64,
    ) -> bool {
        let size = self.size();
        let progress = *self.progress.lock();

        // As in Kafka, the age of a segment is measured with the timestamps of its records, and
        // with the clock only if they have none.
        let waited = match progress.first_timestamp {
            Some(first) if last.max_timestamp >= 0 => last.max_timestamp.saturating_sub(first),
            _ => now_ms.saturating_sub(progress.created_ms),
        };

        let full = size.saturating_add(len as u64) > roll.segment_bytes
            || waited > roll.segment_ms
            || self.offset_index.len() >= roll.max_index_entries
            || self.time_index.len() >= roll.max_time_index_entries;
        (size > 0 && full) || !self.can_hold(last.last_offset())
    }

    /// Whether the segment can contain this last offset: the indexes can address it, and there is
    /// an offset after it.
    pub(crate) fn can_hold(&self, last_offset: i64) -> bool {
        self.relative(last_offset).is_some() && last_offset < i64::MAX
    }

    /// Writes `parts`, which contain the batches of `headers`, and adds index entries. The batches
    /// become readable when the log updates its end offset.
    ///
    /// # Errors
    /// After an error, nothing was appended. [`StorageError::Poisoned`] if that is uncertain.
    pub(crate) fn append(
        &self,
        parts: &mut [IoSlice<'_>],
        headers: &[BatchHeader],
        index_interval_bytes: u64,
    ) -> Result<()> {
        let position = self.size();
        if let Err(error) = self.file.write_all_at(parts, position) {
            // The file could not be opened, so nothing was written.
            if is_out_of_descriptors(&error) {
                return Err(error).at(&self.path);
            }

            // Remove the part that was written, so that the file ends with a complete batch.
            if let Err(truncate) = self.file.truncate(position) {
                let reason =
                    format!("a write failed ({error}) and could not be undone ({truncate})");
                return Err(StorageError::Poisoned { path: self.path.clone(), reason });
            }
            return Err(error).at(&self.path);
        }

        let mut end = position;
        for header in headers {
            self.update_indexes(
                &ScannedBatch { position: end, header: *header },
                index_interval_bytes,
            );
            end += header.size_in_bytes() as u64;
            self.next_offset.store(header.next_offset(), Ordering::Release);
        }

        self.size.store(end, Ordering::Release);
        Ok(())
    }

    /// Updates the indexes and the largest timestamp for a batch. If an index entry cannot be
    /// written, lookups are only slower.
    fn update_indexes(&self, batch: &ScannedBatch, index_interval_bytes: u64) {
        let header = &batch.header;
        let mut progress = self.progress.lock();

        if has_timestamp(header) && header.max_timestamp > progress.max_timestamp {
            progress.max_timestamp = header.max_timestamp;
            progress.offset_of_max_timestamp = header.last_offset();
        }
        if progress.first_timestamp.is_none() && header.max_timestamp >= 0 {
            progress.first_timestamp = Some(header.max_timestamp);
        }

        if progress.bytes_since_index_entry > index_interval_bytes {
            if let (Some(relative_offset), Ok(position)) =
                (self.relative(header.last_offset()), i32::try_from(batch.position))
            {
                warn_about_index(
                    self.offset_index.append(OffsetPosition { relative_offset, position }),
                );
            }
            warn_about_index(self.append_time_index(&progress));
            progress.bytes_since_index_entry = 0;
        }

        progress.bytes_since_index_entry += header.size_in_bytes() as u64;
    }

    fn append_time_index(&self, progress: &SegmentProgress) -> Result<()> {
        let last = self.time_index.last()?.map_or(NO_TIMESTAMP, |entry| entry.timestamp);
        let Some(relative_offset) = self.relative(progress.offset_of_max_timestamp) else {
            return Ok(());
        };
        if progress.max_timestamp <= last {
            return Ok(());
        }

        self.time_index
            .append(TimestampEntry { timestamp: progress.max_timestamp, relative_offset })
    }

    /// Reads complete batches, starting with the one that contains `start_offset` or the first one
    /// after it. Returns at most `max_bytes`, but at least one batch if `min_one_message`. Returns
    /// no batch that starts at or after `end_offset`, and `None` if there is no batch.
    pub(crate) fn read(
        &self,
        start_offset: i64,
        max_bytes: usize,
        end_offset: i64,
        min_one_message: bool,
    ) -> Result<Option<SegmentData>> {
        let size = self.size();
        let Some(first) = self.find_batch(start_offset, size)? else { return Ok(None) };
        if first.header.base_offset >= end_offset {
            return Ok(None);
        }

        let first_size = first.header.size_in_bytes();
        let wanted = if first_size <= max_bytes {
            max_bytes
        } else if min_one_message {
            first_size
        } else {
            0
        };
        let len = wanted.min(to_usize(size - first.position));
        let bytes = read_exact_len(&*self.file, first.position, len).at(&self.path)?;

        let WholeBatches { size: kept, next_offset } = whole_batches(&bytes, end_offset);

        // A slice keeps the whole buffer in memory. If a small batch is followed by part of a large
        // one, most of the buffer is unused. So copy a result that fills less than three quarters
        // of it.
        let is_small = kept < len - len / 4;
        let records =
            if is_small { Bytes::copy_from_slice(&bytes[..kept]) } else { bytes.slice(..kept) };

        Ok(Some(SegmentData {
            records,
            first_size,
            first_offset: first.header.base_offset,
            next_offset: next_offset.unwrap_or(first.header.base_offset),
        }))
    }

    /// The first batch that ends at or after `offset`.
    pub(crate) fn find_batch(&self, offset: i64, size: u64) -> Result<Option<ScannedBatch>> {
        // Only a few batches are between an index entry and the wanted batch.
        const SEARCH_READ_BYTES: u64 = 4096;
        let mut scanner = BatchScanner::new(&*self.file, &self.path, self.lookup(offset)?, size)
            .with_window(SEARCH_READ_BYTES);
        while let Some(batch) = scanner.next()? {
            if batch.header.last_offset() >= offset {
                return Ok(Some(batch));
            }
        }
        Ok(None)
    }

    /// Size of the data from `offset` to the end. May be too large by the distance of two index
    /// entries.
    pub(crate) fn bytes_from(&self, offset: i64) -> Result<u64> {
        Ok(self.size().saturating_sub(self.lookup(offset)?))
    }

    /// The position of a batch at or before the one that contains `offset`.
    fn lookup(&self, offset: i64) -> Result<u64> {
        let entry = self.offset_index.lookup(offset.saturating_sub(self.base_offset))?;
        Ok(entry.and_then(|entry| u64::try_from(entry.position).ok()).unwrap_or(0))
    }

    /// Finds the batch of the first record with at least `timestamp` and at least `start_offset`.
    pub(crate) fn find_batch_by_timestamp(
        &self,
        timestamp: i64,
        start_offset: i64,
    ) -> Result<Option<(BatchScanner<'_>, ScannedBatch)>> {
        let indexed = self.time_index.lookup(timestamp)?;
        let indexed = indexed.map_or(self.base_offset, |entry| {
            self.base_offset.saturating_add(i64::from(entry.relative_offset))
        });
        let position = self.lookup(indexed.max(start_offset))?;

        let mut scanner = BatchScanner::new(&*self.file, &self.path, position, self.size());
        while let Some(batch) = scanner.next()? {
            let reaches_timestamp =
                has_timestamp(&batch.header) && batch.header.max_timestamp >= timestamp;
            if reaches_timestamp && batch.header.last_offset() >= start_offset {
                return Ok(Some((scanner, batch)));
            }
        }
        Ok(None)
    }

    /// Scans the headers, starting with the batch that contains `offset`.
    pub(crate) fn scan_from(&self, offset: i64) -> Result<BatchScanner<'_>> {
        let size = self.size();
        let position = self.find_batch(offset, size)?.map_or(size, |batch| batch.position);
        Ok(BatchScanner::new(&*self.file, &self.path, position, size))
    }

    /// Scans the headers of about the last `bytes`.
    pub(crate) fn scan_tail(&self, bytes: u64) -> Result<BatchScanner<'_>> {
        let size = self.size();
        let wanted = size.saturating_sub(bytes);
        let mut position = 0;

        // Positions increase with the offsets, so search the index entries by position.
        let mut low = 0;
        let mut high = self.offset_index.len();
        while low < high {
            let middle = low + (high - low) / 2;
            let entry = self.offset_index.get(middle)?;
            match entry.and_then(|entry| u64::try_from(entry.position).ok()) {
                Some(at) if at <= wanted => {
                    position = at;
                    low = middle + 1;
                }
                _ => high = middle,
            }
        }

        Ok(BatchScanner::new(&*self.file, &self.path, position, size))
    }

    /// Removes the batch that contains `offset` and all batches after it.
    pub(crate) fn truncate_to(&self, offset: i64) -> Result<()> {
        let Some(batch) = self.find_batch(offset, self.size())? else { return Ok(()) };

        let base = batch.header.base_offset;
        self.size.store(batch.position, Ordering::Release);
        self.offset_index.truncate_to(base.saturating_sub(self.base_offset))?;
        self.time_index.truncate_to(base.saturating_sub(self.base_offset))?;
        self.file.truncate(batch.position).at(&self.path)?;
        self.load().map(drop)
    }

    /// Prepares the segment for appends.
    pub(crate) fn activate(&self) -> Result<()> {
        self.offset_index.activate()?;
        self.time_index.activate()
    }

    /// Adds the largest timestamp to the time index, and frees the memory that only appends need.
    pub(crate) fn seal(&self) -> Result<()> {
        let progress = *self.progress.lock();
        self.append_time_index(&progress)?;
        self.offset_index.seal()?;
        self.time_index.seal()
    }

    /// Syncs the batches.
    pub(crate) fn sync_data(&self) -> Result<()> {
        self.file.sync_data().at(&self.path)
    }

    /// Syncs the batches and the indexes.
    pub(crate) fn sync(&self) -> Result<()> {
        self.sync_data()?;
        self.offset_index.sync()?;
        self.txn_index.sync()?;
        self.time_index.sync()
    }

    fn relative(&self, offset: i64) -> Option<i32> {
        i32::try_from(offset.checked_sub(self.base_offset)?).ok().filter(|relative| *relative >= 0)
    }
}

/// Whether the batch's largest timestamp belongs to a record. It does not if compaction has removed
/// all records.
fn has_timestamp(header: &BatchHeader) -> bool {
    header.record_count > 0
}

/// Deletes the files of a segment, the batches last. So a crash cannot leave indexes that a later
/// segment would use.
pub(crate) fn remove_files(
    fs: &dyn FileSystem,
    dir: &Path,
    base_offset: i64,
    extra: &str,
) -> Result<()> {
    for suffix in INDEXES.into_iter().chain([LOG_SUFFIX]) {
        let path = segment_file(dir, base_offset, &format!("{suffix}{extra}"));
        if fs.exists(&path) {
            fs.remove_file(&path).at(&path)?;
        }
    }
    Ok(())
}

/// Limits at which a new segment is rolled.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RollParams {
    pub(crate) segment_bytes: u64,
    pub(crate) segment_ms: i64,
    pub(crate) max_index_entries: usize,
    pub(crate) max_time_index_entries: usize,
}

/// The result of [`LogSegment::read`].
#[derive(Debug)]
pub(crate) struct SegmentData {
    pub(crate) records: Bytes,
    /// Size of the first batch, even if it was too large to be returned.
    pub(crate) first_size: usize,
    pub(crate) first_offset: i64,
    pub(crate) next_offset: i64,
}

impl SegmentProgress {
    fn new(base_offset: i64, created_ms: i64) -> Self {
        Self {
            max_timestamp: NO_TIMESTAMP,
            offset_of_max_timestamp: base_offset,
            first_timestamp: None,
            bytes_since_index_entry: 0,
            created_ms,
        }
    }
}

/// The complete batches at the start of a buffer.
struct WholeBatches {
    size: usize,
    /// The offset after the last batch, if there is one.
    next_offset: Option<i64>,
}

/// Finds the complete batches in `bytes` that start before `end_offset`.
fn whole_batches(bytes: &Bytes, end_offset: i64) -> WholeBatches {
    let mut kept = 0;
    let mut next_offset = None;
    while let Some(rest) = bytes.get(kept..).filter(|rest| rest.len() >= BATCH_HEADER_LEN) {
        let Ok(header) = BatchHeader::parse(rest) else { break };
        if header.size_in_bytes() > rest.len() || header.base_offset >= end_offset {
            break;
        }
        kept += header.size_in_bytes();
        next_offset = Some(header.next_offset());
    }

    WholeBatches { size: kept, next_offset }
}

fn warn_about_index(result: Result<()>) {
    if let Err(error) = result {
        tracing::warn!(%error, "cannot write an index entry: lookups are slower, no data is lost");
    }
}
