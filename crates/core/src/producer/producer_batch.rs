//! [`ProducerBatch`]: a batch that the Sender has taken, with its bytes, sequence number and attempts.
//!
//! Kafka: `ProducerBatch`.

use std::sync::Arc;

use bytes::Bytes;
use milena_protocol::{
    Uuid,
    records::{CompressedBatch, RecordBatches, RecordsError, Seal, reseal, split},
};

use super::{
    buffer_pool::{BufferPool, Reservation},
    completion::{BatchCompletion, Completer, OriginalSizes, Outcome, Piece},
    partition_queue::{OpenBatch, QueueId},
};
use crate::time::Instant;

/// Id and epoch of an idempotent producer (KIP-98).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ProducerIdentity {
    /// The producer id, which a broker has assigned.
    pub id: i64,
    /// The producer epoch. After each increase, the sequence numbers start again at 0 (KIP-360).
    pub epoch: i16,
}

/// The producer id, the epoch and the first sequence number of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Sequence {
    pub(crate) identity: ProducerIdentity,
    pub(crate) base: i32,
}

/// The state of a batch for a former topic. A topic that was deleted and created again has a new log and new
/// sequence numbers.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LeftBehind {
    pub(crate) topic_id: Uuid,
    pub(crate) sequence: Sequence,
    pub(crate) attempted_epoch: Option<i32>,
    pub(crate) may_be_written: bool,
}

#[derive(Debug)]
pub(crate) struct ProducerBatch {
    completer: Completer,
    body: Body,
    /// The queue whose memory the batch uses.
    account: QueueId,
    pub(crate) created_at: Instant,
    pub(crate) records: u32,
    /// The number of records that were taken from the partition before this batch. Retried batches are sorted
    /// by it.
    pub(crate) order: u64,
    pub(crate) sequence: Option<Sequence>,
    /// How often it was sent.
    pub(crate) attempts: u32,
    /// The earliest time of the next attempt, unless there is a new leader.
    pub(crate) retry_at: Instant,
    /// The leader epoch of the last attempt.
    pub(crate) attempted_epoch: Option<i32>,
    /// Whether a broker may have written the batch. If so, a retry must keep its sequence numbers.
    pub(crate) may_be_written: bool,
    /// Whether this is a piece of such a batch. A broker that has the whole batch reports a gap, not a duplicate.
    pub(crate) is_piece_in_doubt: bool,
    /// The states for former topics, at most one for each topic that the partition remembers.
    pub(crate) left_behind: Vec<LeftBehind>,
    /// The last error.
    pub(crate) last_error: Option<Arc<str>>,
}

/// Invariant: the bytes of a sealed batch do not change, unless its sequence changes (field_19).
#[derive(Debug)]
enum Body {
    Unsealed {
        batch: CompressedBatch,
        memory: Reservation,
    },
    Sealed {
        bytes: Bytes,
        sequence: Option<Sequence>,
    },
    /// Temporarily during sealing, and after a split.
    Nothing,
}

impl ProducerBatch {
    pub(crate) fn new(batch: OpenBatch, order: u64) -> Self {
        let OpenBatch { builder, memory, completer, created_at, .. } = batch;
        Self::unsealed(completer, builder.uncompressed(), memory, created_at, order)
    }

    pub(crate) fn unsealed(
        completer: Completer,
        batch: CompressedBatch,
        memory: Reservation,
        created_at: Instant,
        order: u64,
    ) -> Self {
        Self {
            completer,
            records: batch.record_count(),
            account: memory.account(),
            body: Body::Unsealed { batch, memory },
            created_at,
            order,
            sequence: None,
            attempts: 0,
            retry_at: Instant::ORIGIN,
            attempted_epoch: None,
            may_be_written: false,
            is_piece_in_doubt: false,
            left_behind: Vec::new(),
            last_error: None,
        }
    }

    /// The size of the batch in the request, in bytes.
    pub(crate) fn size(&self) -> usize {
        match &self.body {
            Body::Unsealed { batch, .. } => batch.len(),
            Body::Sealed { bytes, .. } => bytes.len(),
            Body::Nothing => 0,
        }
    }

    /// Returns the bytes to send. Writes the header and the CRC at the first call, and again only if the sequence
    /// has changed.
    pub(crate) fn seal(
        &mut self,
        pool: &Arc<BufferPool>,
        transactional: bool,
    ) -> Result<Bytes, RecordsError> {
        let sealed = match std::mem::replace(&mut self.body, Body::Nothing) {
            Body::Unsealed { batch, memory } => {
                let seal = Seal { transactional, ..self.sequence.map_or_else(Seal::default, as_seal) };
                Bytes::from_owner(memory.hold(batch.seal(seal)))
            }
            Body::Sealed { bytes, sequence } if sequence == self.sequence => bytes,
            Body::Sealed { bytes, .. } => {
                let Seal { producer_id, producer_epoch, base_sequence, .. } =
                    self.sequence.map_or_else(Seal::default, as_seal);
                let out = Vec::with_capacity(bytes.len());
                let resealed = reseal(&bytes, producer_id, producer_epoch, base_sequence, out)?;
                Bytes::from_owner(pool.force(resealed.len(), self.account).hold(resealed))
            }
            Body::Nothing => Bytes::new(),
        };
        self.body = Body::Sealed { bytes: sealed.clone(), sequence: self.sequence };
        Ok(sealed)
    }

    /// Splits the batch into smaller ones, each with its part of the sequence numbers (accumulator_26).
    ///
    /// # Errors
    /// The batch was never sent, or cannot be decoded.
    pub(crate) fn split(
        &mut self,
        max_size: usize,
        level: Option<i32>,
        pool: &Arc<BufferPool>,
    ) -> Result<Vec<Self>, RecordsError> {
        let pieces = match &self.body {
            Body::Sealed { bytes, .. } => split_bytes(bytes, max_size, level),
            Body::Unsealed { .. } | Body::Nothing => {
                Err(RecordsError::Malformed { what: "a batch that was not sent" })
            }
        };
        let pieces = pieces?;
        self.body = Body::Nothing;
        let mut first = 0;
        let batches: Vec<Self> = pieces
            .into_iter()
            .map(|piece| {
                let memory = pool.force(piece.len(), self.account);
                let order = self.order + u64::from(first);
                let completer = self.completer.piece();
                completer.set_records(piece.record_count());
                let mut batch = Self::unsealed(completer, piece, memory, self.created_at, order);
                batch.sequence = self.sequence.map(|sequence| sequence.after(first));
                batch.last_error.clone_from(&self.last_error);
                (batch.may_be_written, batch.is_piece_in_doubt) = (self.may_be_written, self.may_be_written);
                first += batch.records;
                batch
            })
            .collect();
        let completions = batches.iter().map(|batch| {
            let first = u32::try_from(batch.order - self.order).unwrap_or(u32::MAX);
            Piece { first, base: 0, completion: Arc::clone(batch.completion()) }
        });
        self.completer.complete(Outcome::Split(completions.collect()));
        Ok(batches)
    }

    pub(crate) fn complete(&self, outcome: Outcome) {
        self.completer.complete(outcome);
    }

    /// Whether the result of its records is set. A batch that expires in flight has a result before its
    /// response.
    pub(crate) fn is_complete(&self) -> bool {
        self.completer.is_complete()
    }

    pub(crate) fn original_sizes(&self) -> OriginalSizes {
        self.completer.sizes
    }

    pub(crate) fn completion(&self) -> &Arc<BatchCompletion> {
        self.completer.completion()
    }
}

impl Sequence {
    /// Returns the sequence after this number of records.
    fn after(self, records: u32) -> Self {
        let increment = i32::try_from(records).unwrap_or(i32::MAX);
        Self { base: milena_protocol::records::increment_sequence(self.base, increment), ..self }
    }
}

fn as_seal(sequence: Sequence) -> Seal {
    let Sequence { identity, base } = sequence;
    Seal { producer_id: identity.id, producer_epoch: identity.epoch, base_sequence: base, ..Seal::default() }
}

/// Splits the encoded batch. It needs no size limit for decompression, because the records are the caller's
/// own.
fn split_bytes(
    bytes: &Bytes,
    max_size: usize,
    level: Option<i32>,
) -> Result<Vec<CompressedBatch>, RecordsError> {
    let batch = RecordBatches::new(bytes.clone())
        .next()
        .ok_or(RecordsError::Malformed { what: "a batch without bytes" })??;
    split(&batch, max_size, level, usize::MAX)
}
