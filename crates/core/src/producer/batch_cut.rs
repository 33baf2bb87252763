//! Cuts a batch that was never sent, because it has grown beyond the limit for its broker.

use std::sync::Arc;

use bytes::Bytes;
use milena_protocol::records::{BatchBuilder, RecordBatches, RecordsError, Seal};

use super::buffer_pool::BufferPool;
use super::completion::{Outcome, Piece};
use super::partition_queue::OpenBatch;
use super::placement::Placement;
use super::size_limits::BatchLimit;
use crate::invariant::bug;

impl OpenBatch {
    /// Returns the records in smaller batches. The first two keep the limit. Later ones double, as the limit is expected to.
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
        let bytes = Bytes::from(self.builder.clone().seal(Seal::default()));
        let batch =
            RecordBatches::new(bytes).next().ok_or(RecordsError::Malformed { what: "no batch" })??;
        let mut parts: Vec<(BatchBuilder, Placement)> = Vec::new();
        let mut size = limit.bytes;
        for (index, record) in (0..).zip(batch.records(usize::MAX)?) {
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
}
