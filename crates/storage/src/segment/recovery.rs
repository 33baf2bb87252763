//! Restores the state of a segment from its files, which may be corrupt.

use std::io::IoSlice;
use std::path::Path;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use milena_protocol::records::{BATCH_HEADER_LEN, BatchHeader, RecordBatch, RecordsError};

use super::{LogSegment, SegmentProgress, has_timestamp};
use crate::error::{IoContext, Result, StorageError};
use crate::fs::{File, FileSystem, OpenMode, read_exact_len};

impl LogSegment {
    /// Checks whether the indexes can belong to this segment. Without `checks_all_entries`, checks
    /// only their last entries.
    pub(crate) fn sanity_check(&self, checks_all_entries: bool) -> Result<()> {
        // The end offset of the segment is unknown here, so accept any relative offset that is not
        // negative. Checking positions and order is sufficient.
        let limit = i64::from(i32::MAX) + 1;
        self.offset_index.sanity_check(limit, checks_all_entries)?;
        self.time_index.sanity_check(limit, checks_all_entries)?;

        let beyond =
            |position: i32| u64::try_from(position).is_ok_and(|position| position >= self.size());
        match self.offset_index.last()? {
            Some(last) if beyond(last.position) => Err(StorageError::corrupt(
                &self.path,
                "the index has a position after the end of the file",
            )),
            _ => Ok(()),
        }
    }

    /// Reads the state of a segment that was closed properly, from its indexes and its end. Returns
    /// the position of the last batch.
    ///
    /// # Errors
    /// If the data after the last index entry is not valid. Then [`recover`](Self::recover) the
    /// segment.
    pub(crate) fn load(&self) -> Result<u64> {
        let created_ms = self.progress.lock().created_ms;
        let mut progress = SegmentProgress::new(self.base_offset, created_ms);
        if let Some(last) = self.time_index.last()? {
            progress.max_timestamp = last.timestamp;
            progress.offset_of_max_timestamp =
                self.base_offset.saturating_add(i64::from(last.relative_offset));
        }

        let size = self.size();
        let start = self
            .offset_index
            .last()?
            .and_then(|last| u64::try_from(last.position).ok())
            .unwrap_or(0);

        // The scan below starts at the last index entry, so the first batch needs a read of its
        // own. The smallest window reads only its header.
        if start > 0 {
            let mut first = BatchScanner::new(&*self.file, &self.path, 0, size).with_window(0);
            progress.first_timestamp =
                first.next()?.and_then(|batch| first_timestamp_of(&batch.header));
        }

        let mut scanner = BatchScanner::new(&*self.file, &self.path, start, size);
        let mut next_offset = self.base_offset;
        let mut last_position = start;
        while let Some(batch) = scanner.next()? {
            if batch.position == 0 {
                progress.first_timestamp = first_timestamp_of(&batch.header);
            }
            last_position = batch.position;

            if batch.header.base_offset < next_offset || !self.can_hold(batch.header.last_offset())
            {
                return Err(StorageError::corrupt(
                    &self.path,
                    "offsets decrease after the last index entry",
                ));
            }

            if has_timestamp(&batch.header) && batch.header.max_timestamp > progress.max_timestamp {
                progress.max_timestamp = batch.header.max_timestamp;
                progress.offset_of_max_timestamp = batch.header.last_offset();
            }
            progress.bytes_since_index_entry += batch.header.size_in_bytes() as u64;
            next_offset = batch.header.next_offset();
        }

        self.next_offset.store(next_offset, Ordering::Release);
        *self.progress.lock() = progress;
        Ok(last_position)
    }

    /// Like [`load`](Self::load), but fails if an index is missing or empty, because lookups would
    /// be slow.
    pub(crate) fn load_indexed(&self, index_interval_bytes: u64) -> Result<()> {
        let last_position = self.load()?;
        let lacks_offsets = self.offset_index.len() == 0 && last_position > index_interval_bytes;

        let progress = *self.progress.lock();
        let has_times = progress.first_timestamp.is_some() && progress.max_timestamp >= 0;
        let lacks_times = self.time_index.len() == 0 && self.offset_index.len() > 0 && has_times;

        if lacks_offsets || lacks_times {
            return Err(StorageError::corrupt(&self.path, "an index has no entries"));
        }
        Ok(())
    }

    /// Recovers the segment without trusting its files (Kafka: `LogSegment.recover`). Keeps
    /// complete batches with a correct CRC and increasing offsets, and calls `on_batch` for each of
    /// them. Returns the number of bytes after the last one. It changes no file, so
    /// [`finish_recovery`](Self::finish_recovery) must follow.
    pub(crate) fn recover(
        &self,
        index_interval_bytes: u64,
        mut on_batch: impl FnMut(&RecordBatch) -> Result<()>,
    ) -> Result<u64> {
        let created_ms = self.progress.lock().created_ms;
        *self.progress.lock() = SegmentProgress::new(self.base_offset, created_ms);
        self.offset_index.rebuild();
        self.time_index.rebuild();

        let len = self.file.len().at(&self.path)?;
        let mut scanner = BatchScanner::new(&*self.file, &self.path, 0, len);
        let mut next_offset = self.base_offset;
        let mut valid = 0;
        loop {
            let (scanned, batch) = match self.next_valid(&mut scanner, next_offset) {
                Ok(Some(found)) => found,
                Ok(None) => break,
                Err(error @ StorageError::Io { .. }) => return Err(error),
                Err(error) => {
                    tracing::warn!(
                        path = %self.path.display(),
                        valid,
                        len,
                        %error,
                        "truncating the segment after the last valid batch"
                    );
                    break;
                }
            };

            on_batch(&batch)?;
            self.update_indexes(&scanned, index_interval_bytes);
            valid = scanned.end();
            next_offset = batch.header().next_offset();
        }

        self.next_offset.store(next_offset, Ordering::Release);
        self.size.store(valid, Ordering::Release);
        Ok(len - valid)
    }

    /// Removes the `invalid_bytes` that [`recover`](Self::recover) has found, and writes the
    /// rebuilt indexes.
    pub(crate) fn finish_recovery(&self, invalid_bytes: u64) -> Result<()> {
        if invalid_bytes > 0 {
            self.file.truncate(self.size()).at(&self.path)?;
            // A power cut could otherwise restore the damaged batch, in a segment that the next
            // recovery does not check.
            self.sync_data()?;
        }
        self.offset_index.write_rebuilt()?;
        self.time_index.write_rebuilt()
    }

    /// Writes all batches again, starting with the one that contains `offset`. After a failed sync,
    /// the operating system may keep pages in memory that are not on disk, and consider them
    /// synced. Only a rewritten page is synced again.
    pub(crate) fn rewrite(&self, offset: i64) -> Result<()> {
        const CHUNK_BYTES: u64 = 1024 * 1024;

        let size = self.size();
        let mut position = self.find_batch(offset, size)?.map_or(size, |batch| batch.position);

        while position < size {
            let len = to_usize(CHUNK_BYTES.min(size - position));
            let chunk = read_exact_len(&*self.file, position, len).at(&self.path)?;
            if chunk.is_empty() {
                return Err(StorageError::corrupt(
                    &self.path,
                    "the file was truncated during the recovery",
                ));
            }

            self.file.write_all_at(&mut [IoSlice::new(&chunk)], position).at(&self.path)?;
            position += chunk.len() as u64;
        }
        Ok(())
    }

    fn next_valid(
        &self,
        scanner: &mut BatchScanner<'_>,
        next_offset: i64,
    ) -> Result<Option<(super::ScannedBatch, RecordBatch)>> {
        let Some(scanned) = scanner.next()? else { return Ok(None) };
        let header = &scanned.header;
        if header.base_offset < next_offset || !self.can_hold(header.last_offset()) {
            let reason = format!(
                "unexpected batch at offset {}: expected {next_offset} or higher",
                header.base_offset
            );
            return Err(StorageError::corrupt(&self.path, reason));
        }

        let batch = scanner.read(&scanned)?;
        batch.check_crc()?;
        Ok(Some((scanned, batch)))
    }
}

/// The start time for `segment.ms`.
fn first_timestamp_of(first: &BatchHeader) -> Option<i64> {
    Some(first.max_timestamp).filter(|ms| *ms >= 0)
}

/// Size of one read during a scan: many small batches, or the header of a large one.
const WINDOW_BYTES: u64 = 64 * 1024;

/// Reads headers, and bodies only on request. Compares each length with the size of the file before
/// it allocates memory.
#[derive(Debug)]
pub(crate) struct BatchScanner<'a> {
    file: &'a dyn File,
    path: &'a Path,
    position: u64,
    end: u64,
    window: Bytes,
    window_start: u64,
    window_bytes: u64,
}

/// The header of a batch and its position in the file.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ScannedBatch {
    pub(crate) position: u64,
    pub(crate) header: BatchHeader,
}

impl ScannedBatch {
    pub(crate) fn end(&self) -> u64 {
        self.position + self.header.size_in_bytes() as u64
    }
}

impl<'a> BatchScanner<'a> {
    /// Scans from `position`, which must be the start of a batch, to `end`.
    pub(crate) fn new(file: &'a dyn File, path: &'a Path, position: u64, end: u64) -> Self {
        let window_bytes = WINDOW_BYTES;
        Self { file, path, position, end, window: Bytes::new(), window_start: 0, window_bytes }
    }

    /// Sets the size of one read. Use a small one to scan only a few batches.
    pub(crate) fn with_window(self, bytes: u64) -> Self {
        Self { window_bytes: bytes.max(BATCH_HEADER_LEN as u64), ..self }
    }

    /// The next batch's header; `None` at the end.
    ///
    /// # Errors
    /// [`StorageError::Records`] if there is no complete, valid batch. The position does not change
    /// then.
    pub(crate) fn next(&mut self) -> Result<Option<ScannedBatch>> {
        if self.position >= self.end {
            return Ok(None);
        }

        let position = self.position;
        let len = (self.end - position).min(BATCH_HEADER_LEN as u64);
        let header = BatchHeader::parse(&self.bytes(position, len)?)?;

        let available = self.end - position;
        let size = header.size_in_bytes();
        if size as u64 > available {
            let available = usize::try_from(available).unwrap_or(usize::MAX);
            return Err(RecordsError::Truncated { needed: size, available }.into());
        }

        self.position += size as u64;
        Ok(Some(ScannedBatch { position, header }))
    }

    /// Reads the whole batch.
    pub(crate) fn read(&mut self, batch: &ScannedBatch) -> Result<RecordBatch> {
        let mut bytes = self.bytes(batch.position, batch.header.size_in_bytes() as u64)?;
        Ok(RecordBatch::parse(&mut bytes)?)
    }

    fn bytes(&mut self, position: u64, len: u64) -> Result<Bytes> {
        if let Some(bytes) = self.in_window(position, len) {
            return Ok(bytes);
        }

        let wanted = len.max(self.window_bytes).min(self.end.saturating_sub(position));
        self.window = read_exact_len(self.file, position, to_usize(wanted)).at(self.path)?;
        self.window_start = position;

        self.in_window(position, len).ok_or_else(|| {
            StorageError::corrupt(
                self.path,
                format!("unexpected end of file before position {}", position + len),
            )
        })
    }

    fn in_window(&self, position: u64, len: u64) -> Option<Bytes> {
        let start = position.checked_sub(self.window_start)?;
        let end = start.checked_add(len)?;
        (end <= self.window.len() as u64).then(|| self.window.slice(to_usize(start)..to_usize(end)))
    }
}

/// Converts a length that is limited by the size of data in memory.
pub(crate) fn to_usize(bytes: u64) -> usize {
    usize::try_from(bytes).unwrap_or(usize::MAX)
}

/// Offset after the last complete batch of a file, according to the headers. `base_offset` if there
/// is none.
///
/// # Errors
/// If the file cannot be read.
pub(crate) fn end_of_batches(fs: &dyn FileSystem, path: &Path, base_offset: i64) -> Result<i64> {
    let file = fs.open(path, OpenMode::Read).at(path)?;
    let mut scanner = BatchScanner::new(&*file, path, 0, file.len().at(path)?);
    let mut end = base_offset;

    loop {
        match scanner.next() {
            Ok(Some(batch)) => end = batch.header.next_offset(),
            Err(error @ StorageError::Io { .. }) => return Err(error),
            Ok(None) | Err(_) => return Ok(end),
        }
    }
}
