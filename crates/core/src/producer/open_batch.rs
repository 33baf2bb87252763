//! [`OpenBatch`]: a batch that was never sent, and how it is cut into smaller ones.
//!
//! Each record has its own delivery.timeout.ms, but the records of a batch share one result.
//! Suppose that the timeout is 10 s, and that 50 small records arrive in each second of an outage
//! of 11 s. Hundreds of them fit into one batch. Java's producer counts from the first, so the
//! youngest fails after a few milliseconds. Counting from the last would instead keep the oldest
//! for 20 s.
//!
//! So the Sender puts an [`AgeMark`] into a waiting batch after each 1 % of the timeout. When the
//! records before the first mark have expired, it cuts them off and fails them, and the others stay
//! together as one batch. It would be simpler to close each batch after that 1 %. But a request
//! carries only one batch of a partition, so a slow or throttled leader would never catch up with
//! such small batches.
//!
//! A batch that was sent cannot be cut any more, because a broker may have written it. Its timeout
//! counts from its last record.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use milena_protocol::records::{BatchBuilder, RecordBatch, RecordBatches, RecordsError, Seal};

use super::buffer_pool::{BufferPool, Reservation};
use super::completion::{Completer, Outcome, Piece};
use super::size_limits::BatchLimit;
use crate::invariant::bug;
use crate::time::Instant;

/// With the memory of waiters, a buffer grows in steps of 1/8 of its size. Larger steps would keep
/// more of a full buffer.memory unused, and smaller ones would copy the records more often.
const GROWTH_PART: usize = 8;

/// When the records of a batch were appended.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AppendTimes {
    /// linger.ms counts from here.
    pub(crate) first: Instant,
    /// delivery.timeout.ms counts from here, so that no record fails before its own timeout. See
    /// [`OpenBatch::note_appends`].
    pub(crate) last: Instant,
}

impl AppendTimes {
    pub(crate) fn at(now: Instant) -> Self {
        Self { first: now, last: now }
    }
}

/// Timestamps the records of an open batch under the lock of its queue.
///
/// This is the only clock that the core reads itself, because a time that was read before taking
/// the lock can be too old. Suppose that the Sender's turn begins at 1,000 ms, and that its thread
/// then loses the CPU for 50 ms. A record from 1,040 ms would be dated 1,000 ms, and would expire
/// 40 ms early. By default there is no clock, and the time of the turn is used, which is exact in
/// virtual time.
#[derive(Clone, Default)]
pub(super) struct AppendClock(pub(super) Option<Arc<dyn Fn() -> Instant + Send + Sync>>);

impl fmt::Debug for AppendClock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("AppendClock")
    }
}

/// Says that the first `records` records of a batch had been appended at a time.
#[derive(Clone, Copy, Debug)]
struct AgeMark {
    records: u32,
    at: Instant,
}

/// Where to cut a batch.
#[derive(Clone, Copy, Debug)]
pub(super) enum Cut {
    /// Cut into pieces for a broker with this limit. The first two pieces stay within the limit,
    /// and later ones double in size, because the limit is expected to grow.
    BySize(BatchLimit),
    /// Cut after this number of records.
    After(u32),
}

/// A batch that was not sent yet. It may still accept records.
#[derive(Debug)]
pub(crate) struct OpenBatch {
    pub(crate) builder: BatchBuilder,
    pub(crate) memory: Reservation,
    /// Memory that waiters have set aside for the next growth of the buffer. See
    /// [`add_memory`](Self::add_memory).
    next_growth: Option<Reservation>,
    pub(crate) completer: Completer,
    pub(crate) appended_at: AppendTimes,
    /// The number of records that `appended_at` covers.
    timed_records: u32,
    /// In ascending order. Empty unless the batch has waited for an unusually long time.
    marks: Vec<AgeMark>,
}

impl OpenBatch {
    /// Creates an empty batch. Its buffer has the size of the reserved memory.
    pub(crate) fn new(
        memory: Reservation,
        pool: &BufferPool,
        completer: Completer,
        now: Instant,
    ) -> Self {
        let mut builder = BatchBuilder::new(pool.buffer(memory.bytes()));
        builder.reserve_to(memory.bytes());
        Self {
            builder,
            memory,
            next_growth: None,
            completer,
            appended_at: AppendTimes::at(now),
            timed_records: 1,
            marks: Vec::new(),
        }
    }

    /// Records the current time as the append time of all records that were appended since the last
    /// call.
    ///
    /// An append to an open batch reads no clock, because that would cost about as much as the
    /// append itself. Instead, the Sender calls this regularly, and so does the code that closes or
    /// takes the batch. A record can thus seem a little younger than it is.
    pub(super) fn note_appends(&mut self, clock: &AppendClock, now: Instant) {
        if self.builder.record_count() > self.timed_records {
            self.timed_records = self.builder.record_count();
            let now = clock.0.as_ref().map_or(now, |read| read());
            self.appended_at.last = self.appended_at.last.max(now);
        }
    }

    /// Puts a mark behind the current records, unless the previous mark is younger than `spacing`.
    pub(super) fn mark_age(&mut self, spacing: Duration, now: Instant) {
        let start = AgeMark { records: 0, at: self.appended_at.first };
        let previous = self.marks.last().copied().unwrap_or(start);
        if self.timed_records > previous.records && now >= previous.at + spacing {
            self.marks.push(AgeMark { records: self.timed_records, at: self.appended_at.last });
        }
    }

    /// Returns a time by which the first `records` records had been appended: that of the first
    /// mark that covers them.
    pub(super) fn appended_by(&self, records: u32) -> Instant {
        self.marks
            .iter()
            .find(|mark| mark.records >= records)
            .map_or(self.appended_at.last, |mark| mark.at)
    }

    /// Returns the cut that separates the oldest records from the others. None if all have about
    /// the same age.
    pub(super) fn cut_by_age(&self) -> Option<Cut> {
        let oldest = self.marks.first()?.records;
        (oldest < self.builder.record_count()).then_some(Cut::After(oldest))
    }

    /// Grows the buffer to at least `needed` bytes, and at least to the next power of two, and
    /// reserves the same amount of memory. Returns false if there is not enough memory.
    pub(super) fn grow(&mut self, needed: usize, max_batch: usize) -> bool {
        let bytes = (self.memory.bytes() + 1).next_power_of_two().min(max_batch).max(needed);
        let Some(buffer) = self.memory.grow_batch_to(bytes) else { return false };

        if buffer.capacity() == 0 {
            // The pool has no unused buffer of this size.
            self.builder.reserve_to(self.memory.bytes());
        } else {
            self.memory.recycle(self.builder.move_to(buffer));
        }
        true
    }

    /// Makes room for `needed` bytes in all with the memory that a waiter was granted. What the
    /// batch does not take stays in `grant`.
    ///
    /// [`grow`](Self::grow) fails while callers wait, because the free memory is theirs. So each of
    /// them brings the memory for its own record. If the buffer grew by just that much, a batch of
    /// 1 MB could be copied a thousand times. Instead, the waiters whose records still fit set
    /// memory aside, until the batch has 9/8 of its size. The first one whose record does not fit
    /// then grows the buffer by all of it.
    pub(super) fn add_memory(&mut self, grant: &mut Reservation, needed: usize, max_batch: usize) {
        let wanted = (needed + needed / GROWTH_PART).min(max_batch);
        let next_growth = self.next_growth.get_or_insert_with(|| self.memory.empty_like());
        let missing = wanted.saturating_sub(self.memory.bytes() + next_growth.bytes());
        next_growth.take_from(grant, missing);

        if needed > self.memory.bytes() {
            self.memory.take_from(next_growth, usize::MAX);
            self.builder.reserve_to(self.memory.bytes());
        }
    }

    /// Shrinks the buffer if the batch fills at most a quarter of it, and returns the unused
    /// memory. Drop that without holding a lock, because it wakes the callers that wait for memory.
    pub(super) fn take_unused_memory(&mut self) -> Option<Reservation> {
        if self.builder.len() * 4 > self.memory.bytes() {
            return None;
        }

        let unused = self.memory.shrink_batch_to(self.builder.len());
        self.builder.shrink_to(self.memory.bytes());
        Some(unused)
    }

    /// Returns the records in smaller batches. Each record keeps its age.
    pub(super) fn cut(self, cut: Cut, pool: &Arc<BufferPool>) -> Vec<Self> {
        let Ok(parts) = self.cut_records(cut) else {
            bug!("cannot decode an open batch to cut it");
            return vec![self];
        };

        let mut batches = Vec::new();
        let mut pieces = Vec::new();
        let mut first = 0;
        for mut builder in parts {
            builder.shrink_to(builder.len());
            let completer = self.completer.piece();
            pieces.push(Piece { first, base: 0, completion: Arc::clone(completer.completion()) });

            let memory = pool.force(builder.len(), self.memory.account());
            let timed_records = builder.record_count();
            let end = first + timed_records;
            let appended_at = AppendTimes { last: self.appended_by(end), ..self.appended_at };

            let inner_marks =
                self.marks.iter().filter(|mark| first < mark.records && mark.records < end);
            let marks = inner_marks
                .map(|mark| AgeMark { records: mark.records - first, ..*mark })
                .collect();

            batches.push(Self {
                builder,
                memory,
                next_growth: None,
                completer,
                appended_at,
                timed_records,
                marks,
            });
            first = end;
        }

        self.completer.complete(Outcome::Split(pieces));
        self.memory.recycle(self.builder.into_buffer());
        batches
    }

    fn cut_records(&self, cut: Cut) -> Result<Vec<BatchBuilder>, RecordsError> {
        let (limit, boundary) = match cut {
            Cut::BySize(limit) => (limit, None),
            Cut::After(records) => {
                (BatchLimit { bytes: usize::MAX, expected_bytes: usize::MAX }, Some(records))
            }
        };

        let mut parts: Vec<BatchBuilder> = Vec::new();
        let mut size = limit.bytes;
        for (index, record) in (0..).zip(self.decode()?.records(usize::MAX)?) {
            let record = record?;

            let has_room =
                parts.last().is_some_and(|last| last.len() + last.size_of(&record) <= size);
            if !has_room || boundary == Some(index) {
                if parts.len() >= 2 {
                    size = size.saturating_mul(2).min(limit.expected_bytes);
                }
                parts.push(BatchBuilder::new(Vec::with_capacity(size.min(self.builder.len()))));
            }

            if let Some(builder) = parts.last_mut() {
                builder.append_record(&record);
            }
        }
        Ok(parts)
    }

    fn decode(&self) -> Result<RecordBatch, RecordsError> {
        let bytes = Bytes::from(self.builder.clone().seal(Seal::default()));
        RecordBatches::new(bytes).next().ok_or(RecordsError::Malformed { what: "no batch" })?
    }
}
