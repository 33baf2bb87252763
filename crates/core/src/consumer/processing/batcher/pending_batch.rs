//! [`PendingBatch`]: unfinished records of several partitions, and the positions that may be
//! committed when they are finished.

use std::collections::BTreeSet;
use std::ops::Range;

use crate::consumer::processing::failure_policy::FailureHistory;
use crate::consumer::processing::reader_set::ReaderId;
use crate::error::Result;
use crate::time::Instant;

/// The records that one poll of a partition has returned. They are decoded only when a batch has
/// room for them.
pub trait PolledRecords {
    /// A decoded record.
    type Record;
    /// A position that the consumer can store.
    type Position: Copy;

    /// Returns the offsets at which the poll begins and ends. Some of them may have no record.
    fn offsets(&self) -> Range<i64>;

    /// Decodes the next record. After an error, the partition has stopped.
    fn next_record(&mut self) -> Option<Result<Self::Record>>;

    /// Returns the position after the poll. Transaction markers can lie between its last record and
    /// that position.
    fn end_position(&self) -> Self::Position;

    /// Returns the position after a record. Its offset is that of the record plus one.
    fn position_after(record: &Self::Record) -> Self::Position;

    /// Returns the offset of a position.
    fn offset_of(position: Self::Position) -> i64;

    /// Returns the size of a record's key, value and headers in bytes.
    fn size_of(record: &Self::Record) -> usize;
}

/// One or more consecutive records of a batch that come from the same poll. Positions are tracked
/// per part and not per record, which keeps batches cheap.
#[derive(Clone, Copy)]
pub(super) struct PollPart<Position> {
    pub(super) reader: ReaderId,
    pub(super) len: usize,
    /// The position to store when these records are finished.
    pub(super) position: Option<Position>,
    /// Whether the partition has gone back to before these records, so that their own offsets must
    /// not be stored.
    is_superseded: bool,
}

pub(super) struct PendingBatch<P: PolledRecords> {
    /// Empty while a call has the records.
    pub(super) records: Vec<P::Record>,
    /// Describes `records`, in the same order.
    pub(super) parts: Vec<PollPart<P::Position>>,
    /// The size of the records. Only the batch that is filling needs it, so splitting does not
    /// update it.
    pub(super) bytes: usize,
    /// When its first record has entered.
    pub(super) opened_at: Instant,
    pub(super) failures: FailureHistory,
    /// The end of its backoff. None until a call with these records has failed.
    pub(super) retry_at: Option<Instant>,
}

impl<P: PolledRecords> PendingBatch<P> {
    pub(super) fn new() -> Self {
        Self {
            records: Vec::new(),
            parts: Vec::new(),
            bytes: 0,
            opened_at: Instant::ORIGIN,
            failures: FailureHistory::default(),
            retry_at: None,
        }
    }

    pub(super) fn readers(&self) -> BTreeSet<ReaderId> {
        self.parts.iter().map(|part| part.reader).collect()
    }

    /// Notes that the last `len` records were added from one poll of this reader.
    pub(super) fn add_part(&mut self, reader: ReaderId, len: usize, now: Instant) {
        if self.parts.is_empty() {
            self.opened_at = now;
        }
        let position = self.records.last().map(P::position_after);
        self.parts.push(PollPart { reader, len, position, is_superseded: false });
    }

    /// Notes that a partition delivers its records again from this offset on, after a seek back, a
    /// truncation or a reset.
    ///
    /// Suppose that the records 0 to 9 wait here, the log is truncated to 5, and new records arrive
    /// from 5 on. When the old records are finished, storing 10 would skip the new ones after a
    /// crash. So the old records store nothing, and the new ones move the position.
    pub(super) fn supersede(&mut self, reader: ReaderId, from: i64) {
        for part in self.parts.iter_mut().filter(|part| part.reader == reader) {
            if part.position.take_if(|position| P::offset_of(*position) > from).is_some() {
                part.is_superseded = true;
            }
        }
    }

    /// Splits the batch, and returns the records from index `middle` on. The history of failures
    /// stays with the first piece. Neither piece may be empty.
    pub(super) fn split_off(&mut self, middle: usize) -> Self {
        let records = self.records.split_off(middle);
        let mut second =
            Self { records, opened_at: self.opened_at, retry_at: self.retry_at, ..Self::new() };

        let mut start = 0;
        for part in std::mem::take(&mut self.parts) {
            let end = start + part.len;
            if end <= middle {
                self.parts.push(part);
            } else if start >= middle {
                second.parts.push(part);
            } else {
                let position = if part.is_superseded {
                    None
                } else {
                    self.records.last().map(P::position_after)
                };
                self.parts.push(PollPart { len: middle - start, position, ..part });
                second.parts.push(PollPart { len: end - middle, ..part });
            }
            start = end;
        }

        second
    }

    /// Undoes a [split](Self::split_off).
    pub(super) fn append(&mut self, mut rest: Self) {
        self.records.append(&mut rest.records);
        self.parts.append(&mut rest.parts);
    }

    /// Removes the records of a partition. This must not be called while a running call has any of
    /// those records.
    pub(super) fn remove_reader(&mut self, reader: ReaderId) {
        if self.parts.iter().all(|part| part.reader != reader) {
            return;
        }

        let mut readers =
            self.parts.iter().flat_map(|part| std::iter::repeat_n(part.reader, part.len));
        self.records.retain(move |_| readers.next() != Some(reader));
        self.parts.retain(|part| part.reader != reader);
        self.bytes = self.records.iter().map(P::size_of).sum();
    }
}
