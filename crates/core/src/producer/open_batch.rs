//! [`OpenBatch`]: a batch that was never sent, and how it is divided: by size, or into the records that may go to another partition.

use std::sync::Arc;

use bytes::Bytes;
use milena_protocol::records::{BatchBuilder, RecordBatch, RecordBatches, RecordsError, Seal};

use super::buffer_pool::{BufferPool, Reservation};
use super::completion::{Completer, Outcome, Piece};
use super::size_limits::BatchLimit;
use crate::invariant::bug;
use crate::time::Instant;

/// A batch that was not sent yet. It may still accept records.
#[derive(Debug)]
pub(crate) struct OpenBatch {
    pub(crate) builder: BatchBuilder,
    pub(crate) memory: Reservation,
    pub(crate) completer: Completer,
    pub(crate) created_at: Instant,
    pub(crate) placement: Placement,
}

impl OpenBatch {
    /// Creates an empty batch. Its buffer has the size of the reserved memory.
    pub(crate) fn new(memory: Reservation, pool: &BufferPool, completer: Completer, now: Instant) -> Self {
        let mut builder = BatchBuilder::new(pool.buffer(memory.bytes()));
        builder.reserve_to(memory.bytes());
        Self { builder, memory, completer, created_at: now, placement: Placement::default() }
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
        for (mut builder, placement) in parts {
            builder.shrink_to(builder.len());
            let completer = self.completer.piece();
            pieces.push(Piece { first, base: 0, completion: Arc::clone(completer.completion()) });
            first += builder.record_count();
            let memory = pool.force(builder.len(), self.memory.account());
            batches.push(Self { builder, memory, completer, created_at: self.created_at, placement });
        }
        self.completer.complete(Outcome::Split(pieces));
        self.memory.recycle(self.builder.into_buffer());
        batches
    }

    fn cut_records(&self, limit: BatchLimit) -> Result<Vec<(BatchBuilder, Placement)>, RecordsError> {
        let mut parts: Vec<(BatchBuilder, Placement)> = Vec::new();
        let mut size = limit.bytes;
        for (index, record) in (0..).zip(self.decode()?.records(usize::MAX)?) {
            let record = record?;
            if parts.last().is_none_or(|(last, _)| last.len() + last.size_of(&record) > size) {
                if parts.len() >= 2 {
                    size = size.saturating_mul(2).min(limit.expected_bytes);
                }
                let buffer = Vec::with_capacity(size.min(self.builder.len()));
                parts.push((BatchBuilder::new(buffer), Placement::default()));
            }
            if let Some((builder, placement)) = parts.last_mut() {
                placement.note(builder.append_record(&record), self.placement.is_movable(index));
            }
        }
        Ok(parts)
    }

    /// Separates the records that may go to another partition from the others.
    ///
    /// # Errors
    /// Returns the unchanged batch if it cannot be decoded. That would be a bug.
    pub(crate) fn split_movable(self, pool: &Arc<BufferPool>) -> Result<RescueSplit, Box<Self>> {
        if self.placement.all_movable() {
            return Ok(RescueSplit { stay: None, go: self });
        }
        let Ok(([stay, go], runs)) = self.split_records() else {
            bug!("cannot decode an open batch to move its records");
            return Err(Box::new(self));
        };
        let Self { mut memory, completer, created_at, .. } = self;
        let go = Self {
            memory: pool.force(go.len(), memory.account()),
            builder: go,
            completer: completer.piece(),
            created_at,
            placement: Placement::sticky(),
        };
        memory.shrink_to(stay.len());
        let stay = Self {
            memory,
            builder: stay,
            completer: completer.piece(),
            created_at,
            placement: Placement::default(),
        };
        let piece = |Run { first, base, moves }| {
            let batch = if moves { &go } else { &stay };
            Piece { first, base, completion: Arc::clone(batch.completer.completion()) }
        };
        completer.complete(Outcome::Split(runs.into_iter().map(piece).collect()));
        Ok(RescueSplit { stay: Some(stay), go })
    }

    /// Builds the two parts, and the list of where each record went.
    fn split_records(&self) -> Result<([BatchBuilder; 2], Vec<Run>), RecordsError> {
        let mut parts = [BatchBuilder::new(Vec::new()), BatchBuilder::new(Vec::new())];
        let mut runs: Vec<Run> = Vec::new();
        for (first, record) in (0..).zip(self.decode()?.records(usize::MAX)?) {
            let moves = self.placement.is_movable(first);
            let base = parts[usize::from(moves)].append_record(&record?);
            if runs.last().is_none_or(|last| last.moves != moves) {
                runs.push(Run { first, base, moves });
            }
        }
        Ok((parts, runs))
    }

    fn decode(&self) -> Result<RecordBatch, RecordsError> {
        let bytes = Bytes::from(self.builder.clone().seal(Seal::default()));
        RecordBatches::new(bytes).next().ok_or(RecordsError::Malformed { what: "no batch" })?
    }
}

/// Consecutive records that go to the same part: the index of the first one in the batch and in that part.
struct Run {
    first: u32,
    base: u32,
    moves: bool,
}

/// The two parts of a batch.
#[derive(Debug)]
pub(crate) struct RescueSplit {
    /// `None` if all records may move.
    pub(crate) stay: Option<OpenBatch>,
    pub(crate) go: OpenBatch,
}

/// Marks the records that the sticky partitioner has placed. They may go to another partition.
#[derive(Clone, Debug, Default)]
pub(crate) struct Placement {
    is_last_movable: bool,
    /// The indices at which the mark changes, starting with "fixed". Empty if all records are fixed, `[0]` if all may move.
    changes: Vec<u32>,
}

/// The maximum number of changes to store. Enough if fixed and movable records are mixed occasionally, and limits the memory if they always
/// are.
const CHANGES_MAX: usize = 1 << 10;

impl Placement {
    /// Adds the mark of the next record.
    #[inline]
    pub(crate) fn note(&mut self, index: u32, sticky: bool) {
        if sticky != self.is_last_movable {
            self.change(index, sticky);
        }
    }

    #[cold]
    fn change(&mut self, index: u32, sticky: bool) {
        // When the limit is reached, treat the remaining records as fixed.
        if !sticky || self.changes.len() < CHANGES_MAX {
            self.changes.push(index);
            self.is_last_movable = sticky;
        }
    }

    /// The marks of a batch in which all records may move.
    pub(super) fn sticky() -> Self {
        Self { is_last_movable: true, changes: vec![0] }
    }

    /// Whether any record may go to another partition.
    pub(crate) fn any_movable(&self) -> bool {
        !self.changes.is_empty()
    }

    fn all_movable(&self) -> bool {
        self.changes == [0]
    }

    fn is_movable(&self, index: u32) -> bool {
        self.changes.partition_point(|change| *change <= index) % 2 == 1
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn placement_marks_movable_records() {
        let of = |kinds: &[bool]| {
            let mut placement = Placement::default();
            (0..).zip(kinds).for_each(|(index, sticky)| placement.note(index, *sticky));
            placement
        };
        assert!(of(&[true, true]).all_movable() && of(&[true]).any_movable());
        assert!(!of(&[false, false]).any_movable());
        let kinds = [false, true, true, false, true, false, false];
        let mixed = of(&kinds);
        assert!(mixed.any_movable() && !mixed.all_movable());
        assert!((0..).zip(kinds).all(|(index, sticky)| mixed.is_movable(index) == sticky));
    }

    #[test]
    fn placement_limits_its_memory() {
        let mut placement = Placement::default();
        for index in 0..10_000 {
            placement.note(index, index % 2 == 1);
        }
        assert!(placement.changes.len() <= CHANGES_MAX);
        assert!(placement.is_movable(1) && !placement.is_movable(2) && !placement.is_movable(9_999));
    }
}
