//! Splits an open batch into the records that may go to another partition and the others.

use std::sync::Arc;

use bytes::Bytes;
use milena_protocol::records::{BatchBuilder, RecordBatches, RecordsError, Seal};

use super::buffer_pool::BufferPool;
use super::completion::{Outcome, Piece};
use super::partition_queue::OpenBatch;
use super::placement::Placement;
use crate::invariant::bug;

impl OpenBatch {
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
        let bytes = Bytes::from(self.builder.clone().seal(Seal::default()));
        let batch =
            RecordBatches::new(bytes).next().ok_or(RecordsError::Malformed { what: "no batch" })??;
        let mut parts = [BatchBuilder::new(Vec::new()), BatchBuilder::new(Vec::new())];
        let mut runs: Vec<Run> = Vec::new();
        for (first, record) in (0..).zip(batch.records(usize::MAX)?) {
            let moves = self.placement.is_movable(first);
            let base = parts[usize::from(moves)].append_record(&record?);
            if runs.last().is_none_or(|last| last.moves != moves) {
                runs.push(Run { first, base, moves });
            }
        }
        Ok((parts, runs))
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
