//! [`OpenBatch`]: a batch that was never sent, and how it is cut into smaller ones.

use std::sync::Arc;

use bytes::Bytes;
use milena_protocol::records::{BatchBuilder, RecordBatch, RecordBatches, RecordsError, Seal};

use super::buffer_pool::{BufferPool, Reservation};
use super::completion::{Completer, Outcome, Piece};
use super::size_limits::BatchLimit;
use crate::invariant::bug;
use crate::time::Instant;

/// What a closed batch is charged beyond its bytes, for the structures that track it. Without it, an outage could fill buffer.memory with
/// tiny batches that really need several times as much.
const BOOKKEEPING_BYTES: usize = 256;

/// When the records of a batch were appended.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AppendTimes {
    /// linger.ms counts from here.
    pub(crate) first: Instant,
    /// delivery.timeout.ms counts from here, so that no record fails before its own timeout. See [`OpenBatch::note_appends`].
    pub(crate) last: Instant,
}

impl AppendTimes {
    pub(crate) fn at(now: Instant) -> Self {
        Self { first: now, last: now }
    }
}

/// A batch that was not sent yet. It may still accept records.
#[derive(Debug)]
pub(crate) struct OpenBatch {
    pub(crate) builder: BatchBuilder,
    pub(crate) memory: Reservation,
    pub(crate) completer: Completer,
    pub(crate) appended_at: AppendTimes,
    /// The number of records that `appended_at` covers.
    timed_records: u32,
}

impl OpenBatch {
    /// Creates an empty batch. Its buffer has the size of the reserved memory.
    pub(crate) fn new(memory: Reservation, pool: &BufferPool, completer: Completer, now: Instant) -> Self {
        let mut builder = BatchBuilder::new(pool.buffer(memory.bytes()));
        builder.reserve_to(memory.bytes());
        Self { builder, memory, completer, appended_at: AppendTimes::at(now), timed_records: 1 }
    }

    /// Takes `now` as the time of the records that were appended since the last call.
    ///
    /// An append to an open batch reads no clock, because that would cost about as much as the append itself. Instead, the Sender calls
    /// this regularly, and so does the code that closes or takes the batch. A record can thus seem a little younger than it is.
    pub(super) fn note_appends(&mut self, now: Instant) {
        if self.builder.record_count() > self.timed_records {
            self.timed_records = self.builder.record_count();
            self.appended_at.last = self.appended_at.last.max(now);
        }
    }

    /// Shrinks the buffer of a batch that is closed before it is full, and returns the memory that it no longer needs.
    pub(super) fn shrink_to_fit(&mut self) -> Reservation {
        self.builder.shrink_to(self.builder.len());
        self.memory.split_off(self.builder.len() + BOOKKEEPING_BYTES)
    }

    /// Grows the buffer to at least `needed` bytes, and at least to twice its size, and reserves the same amount of memory.
    /// Returns false if there is not enough memory.
    pub(super) fn grow(&mut self, needed: usize, max_batch: usize) -> bool {
        let bytes = (self.memory.bytes() * 2).min(max_batch).max(needed);
        let Some(buffer) = self.memory.grow_batch_to(bytes) else { return false };
        if buffer.capacity() == 0 {
            self.builder.reserve_to(self.memory.bytes());
        } else {
            self.memory.recycle(self.builder.move_to(buffer));
        }
        true
    }

    /// Returns unused memory to the pool if the batch fills at most a quarter of its buffer.
    pub(super) fn give_back_unused(&mut self) {
        if self.builder.len() * 4 <= self.memory.bytes() {
            self.memory.shrink_batch_to(self.builder.len());
            self.builder.shrink_to(self.memory.bytes());
        }
    }

    /// Returns the records in smaller batches, because the batch has grown beyond the limit for its broker.
    ///
    /// The first two keep the limit. Later ones double, as the limit is expected to.
    pub(super) fn cut(self, limit: BatchLimit, pool: &Arc<BufferPool>) -> Vec<Self> {
        let Ok(parts) = self.cut_records(limit) else {
            bug!("cannot decode an open batch to cut it");
            return vec![self];
        };
        let (mut batches, mut pieces, mut first) = (Vec::new(), Vec::new(), 0);
        for mut builder in parts {
            builder.shrink_to(builder.len());
            let completer = self.completer.piece();
            pieces.push(Piece { first, base: 0, completion: Arc::clone(completer.completion()) });
            first += builder.record_count();
            let memory = pool.force(builder.len(), self.memory.account());
            let timed_records = builder.record_count();
            batches.push(Self { builder, memory, completer, appended_at: self.appended_at, timed_records });
        }
        self.completer.complete(Outcome::Split(pieces));
        self.memory.recycle(self.builder.into_buffer());
        batches
    }

    fn cut_records(&self, limit: BatchLimit) -> Result<Vec<BatchBuilder>, RecordsError> {
        let mut parts: Vec<BatchBuilder> = Vec::new();
        let mut size = limit.bytes;
        for record in self.decode()?.records(usize::MAX)? {
            let record = record?;
            if parts.last().is_none_or(|last| last.len() + last.size_of(&record) > size) {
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
