//! [`LogReader`]: reads a log during appends.

use std::sync::Arc;

use bytes::Bytes;
use milena_protocol::records::{BatchHeader, Record, RecordBatch, TimestampType};

use super::SharedLog;
use super::validate::read_inflated;
use crate::error::{Result, StorageError};
use crate::leader_epoch::LeaderEpochFileCache;
use crate::segment::LogSegment;
use crate::transaction_index::AbortedTxn;

/// A handle for reading a log. Clones are cheap. It sees each append when that is complete.
#[derive(Debug, Clone)]
pub struct LogReader {
    shared: Arc<SharedLog>,
}

/// A log at one moment. Appends, retention, compaction and DeleteRecords do not change it: it keeps
/// the segments that they remove.
///
/// A truncation does change it, because it cuts a segment in place. Only followers truncate.
#[derive(Debug, Clone)]
pub struct LogView {
    segments: Arc<[Arc<LogSegment>]>,
    log_start_offset: i64,
    log_end_offset: i64,
}

/// The result of a read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FetchData {
    /// Complete batches as stored. Can be empty.
    pub records: Bytes,
    /// Size of the first batch, even if it was too large to be returned; 0 if there is no batch.
    pub first_batch_bytes: usize,
    /// Offset of the first batch, which may be below the requested offset. The requested offset if
    /// there is no batch.
    pub first_offset: i64,
    /// Offset after the last batch. The requested offset if there is no batch.
    pub next_offset: i64,
    /// Whether a later segment begins below the upper bound. A read never leaves its segment, so
    /// waiting would not make this one larger.
    pub has_later_segment: bool,
    /// The log start offset at the time of the read.
    pub log_start_offset: i64,
    /// The log end offset at the time of the read.
    pub log_end_offset: i64,
}

/// A record that was found by its timestamp.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TimestampAndOffset {
    /// Its timestamp in milliseconds.
    pub timestamp: i64,
    /// Its offset.
    pub offset: i64,
    /// Its leader epoch, −1 for none.
    pub leader_epoch: i32,
}

impl LogReader {
    pub(super) fn new(shared: Arc<SharedLog>) -> Self {
        Self { shared }
    }

    /// The first readable offset.
    #[must_use]
    pub fn log_start_offset(&self) -> i64 {
        self.shared.log_start_offset()
    }

    /// The log start offset, if it is after the base offset of the first segment.
    pub(crate) fn log_start_within_segment(&self) -> Option<i64> {
        let segments = self.shared.segments();
        let first = segments.first().map_or(0, |segment| segment.base_offset());
        Some(self.log_start_offset()).filter(|start| *start > first)
    }

    /// Offset after the last record.
    #[must_use]
    pub fn log_end_offset(&self) -> i64 {
        self.shared.log_end_offset()
    }

    /// The start of the first transaction whose marker is not below the high watermark, or else the
    /// high watermark.
    #[must_use]
    pub fn last_stable_offset(&self, high_watermark: i64) -> i64 {
        let first = self.shared.unstable.advance(high_watermark);
        first.map_or(high_watermark, |first| first.max(self.log_start_offset()).min(high_watermark))
    }

    /// Frees the memory of the transactions whose markers are below the high watermark.
    pub fn remove_replicated_transactions(&self, high_watermark: i64) {
        self.shared.unstable.advance(high_watermark);
    }

    /// The log as it is now. Use one view for all parts of a response.
    #[must_use]
    pub fn view(&self) -> LogView {
        // Reading the values in this order guarantees that the segments contain all records from
        // the start offset to the end offset.
        let end = self.log_end_offset();
        let segments = self.shared.segments();
        let log_start_offset = self.log_start_offset();
        LogView { segments, log_start_offset, log_end_offset: end.max(log_start_offset) }
    }

    /// [`LogView::aborted_transactions`] of a new view. For records that were read before, ask the
    /// view that they came from.
    #[must_use]
    pub fn aborted_transactions(&self, from: i64, to: i64) -> Vec<AbortedTxn> {
        self.view().aborted_transactions(from, to)
    }

    /// Passes consistent values of leader epochs and log end offset to `inspect`. It must be fast:
    /// appends may wait for it.
    pub fn with_leader_epochs<T>(
        &self,
        inspect: impl FnOnce(&LeaderEpochFileCache, i64) -> T,
    ) -> T {
        let epochs = self.shared.leader_epochs.read();
        inspect(&epochs, self.log_end_offset())
    }

    /// An upper bound for the size of the data from `offset` on, if all of it is in the active
    /// segment: it was written recently, so it is probably in the page cache. `None` if a read may
    /// have to wait for the disk.
    #[must_use]
    pub fn recent_bytes_from(&self, offset: i64) -> Option<u64> {
        if offset >= self.log_end_offset() {
            return Some(0);
        }

        let segments = self.shared.segments();
        let active = segments.last().filter(|active| offset >= active.base_offset())?;
        active.bytes_from(offset).ok()
    }

    /// [`LogView::read`] of a new view.
    ///
    /// # Errors
    /// Like [`LogView::read`].
    pub fn read(
        &self,
        start_offset: i64,
        max_bytes: usize,
        upper_bound_offset: i64,
        min_one_message: bool,
    ) -> Result<FetchData> {
        self.view().read(start_offset, max_bytes, upper_bound_offset, min_one_message)
    }

    /// [`LogView::offset_for_timestamp`] of a new view.
    ///
    /// # Errors
    /// Like [`LogView::offset_for_timestamp`].
    pub fn offset_for_timestamp(&self, timestamp: i64) -> Result<Option<TimestampAndOffset>> {
        self.view().offset_for_timestamp(timestamp)
    }

    /// [`LogView::offset_of_max_timestamp`] of a new view.
    ///
    /// # Errors
    /// Like [`LogView::offset_for_timestamp`].
    pub fn offset_of_max_timestamp(&self) -> Result<Option<TimestampAndOffset>> {
        self.view().offset_of_max_timestamp()
    }

    /// Size of all segments in bytes.
    #[must_use]
    pub fn size(&self) -> u64 {
        self.shared.segments().iter().map(|segment: &Arc<LogSegment>| segment.size()).sum()
    }
}

impl LogView {
    /// The first readable offset.
    #[must_use]
    pub fn log_start_offset(&self) -> i64 {
        self.log_start_offset
    }

    /// Offset after the last record.
    #[must_use]
    pub fn log_end_offset(&self) -> i64 {
        self.log_end_offset
    }

    /// The aborted transactions that overlap the offsets `from..to`, in the order of their abort
    /// markers. Does not wait for the disk.
    ///
    /// Kafka returns them in this order too, so a client must sort them by their first offsets.
    /// They are deliberately not sorted here. Otherwise a client that forgets to sort would pass
    /// its tests against Milena, and then show aborted records with Kafka.
    #[must_use]
    pub fn aborted_transactions(&self, from: i64, to: i64) -> Vec<AbortedTxn> {
        let mut found = Vec::new();
        let segments = &self.segments;
        let first = segments.partition_point(|segment| segment.next_offset() <= from);

        'segments: for segment in &segments[first..] {
            let entries = segment.txn_index.entries();
            for entry in &entries[entries.partition_point(|entry| entry.last_offset < from)..] {
                if entry.first_offset < to {
                    found.push(*entry);
                }
                // No transaction that ends later has started before `to`, so the search is
                // complete.
                if entry.last_stable_offset >= to {
                    break 'segments;
                }
            }
        }

        found
    }

    /// Reads complete batches, starting with the one that contains `start_offset`.
    ///
    /// Returns at most `max_bytes`, but with `min_one_message` at least one batch of any size.
    /// Returns no batch that starts at or after `upper_bound_offset`, which is the high watermark
    /// for consumers and the log end offset for followers.
    ///
    /// # Errors
    /// [`StorageError::OffsetOutOfRange`] for an offset before the start or after the end of the
    /// log, or a storage error.
    pub fn read(
        &self,
        start_offset: i64,
        max_bytes: usize,
        upper_bound_offset: i64,
        min_one_message: bool,
    ) -> Result<FetchData> {
        let segments = &self.segments;
        let start = self.log_start_offset;
        let end = self.log_end_offset;
        if start_offset < start || start_offset > end {
            return Err(StorageError::OffsetOutOfRange { offset: start_offset, start, end });
        }

        let mut data = FetchData {
            records: Bytes::new(),
            first_batch_bytes: 0,
            first_offset: start_offset,
            next_offset: start_offset,
            has_later_segment: false,
            log_start_offset: start,
            log_end_offset: end,
        };
        let bound = upper_bound_offset.min(end);
        if start_offset >= bound {
            return Ok(data);
        }

        // In a compacted log, this segment may end before the requested offset.
        let first = segments
            .partition_point(|segment| segment.base_offset() <= start_offset)
            .saturating_sub(1);
        for (index, segment) in segments.iter().enumerate().skip(first) {
            if let Some(found) = segment.read(start_offset, max_bytes, bound, min_one_message)? {
                data.first_offset = found.first_offset;
                data.next_offset = found.next_offset;
                data.records = found.records;
                data.first_batch_bytes = found.first_size;
                data.has_later_segment =
                    segments.get(index + 1).is_some_and(|next| next.base_offset() < bound);
                break;
            }
        }

        Ok(data)
    }

    /// Finds the first record with at least this timestamp (ListOffsets). `None` if there is none.
    ///
    /// # Errors
    /// A storage error, or a batch that cannot be decompressed.
    pub fn offset_for_timestamp(&self, timestamp: i64) -> Result<Option<TimestampAndOffset>> {
        let start = self.log_start_offset;
        for segment in self.segments.iter().filter(|segment| segment.max_timestamp() >= timestamp) {
            let Some((mut scanner, scanned)) = segment.find_batch_by_timestamp(timestamp, start)?
            else {
                continue;
            };

            let batch = scanner.read(&scanned)?;
            let found = find_record(&batch, |at, offset| at >= timestamp && offset >= start)?;
            if found.is_some() {
                return Ok(found.filter(|found| found.offset < self.log_end_offset));
            }

            // The matching records of this batch are before the log start offset. Continue with the
            // next batches.
            while let Some(scanned) = scanner.next()? {
                // Compaction may have removed all records of a batch.
                if scanned.header.max_timestamp >= timestamp && scanned.header.record_count > 0 {
                    let batch = scanner.read(&scanned)?;
                    return find_record(&batch, |at, offset| at >= timestamp && offset >= start);
                }
            }
        }

        Ok(None)
    }

    /// Finds the first record with the largest timestamp (ListOffsets with −3, KIP-734). `None` for
    /// an empty log.
    ///
    /// # Errors
    /// Like [`offset_for_timestamp`](Self::offset_for_timestamp).
    pub fn offset_of_max_timestamp(&self) -> Result<Option<TimestampAndOffset>> {
        let segments = &self.segments;
        let newest = segments.iter().map(|segment| segment.max_timestamp()).max().unwrap_or(-1);
        if newest < 0 {
            return Ok(None);
        }
        self.offset_for_timestamp(newest)
    }
}

/// The first record of a batch for which `wanted` returns true. Its arguments are timestamp and
/// offset.
fn find_record(
    batch: &RecordBatch,
    wanted: impl Fn(i64, i64) -> bool,
) -> Result<Option<TimestampAndOffset>> {
    let BatchHeader {
        max_timestamp,
        base_offset,
        partition_leader_epoch: leader_epoch,
        attributes,
        ..
    } = *batch.header();

    // All records have the timestamp of the batch, so there is no need to decompress it.
    if attributes.timestamp_type() == TimestampType::LogAppendTime
        && wanted(max_timestamp, base_offset)
    {
        return Ok(Some(TimestampAndOffset {
            timestamp: max_timestamp,
            offset: base_offset,
            leader_epoch,
        }));
    }

    Ok(read_inflated(|limit| {
        for record in batch.records(limit)? {
            let Record { timestamp, offset, .. } = record?;
            if wanted(timestamp, offset) {
                return Ok(Some(TimestampAndOffset { timestamp, offset, leader_epoch }));
            }
        }
        Ok(None)
    })?)
}
