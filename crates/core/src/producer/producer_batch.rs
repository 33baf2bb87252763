//! [`ProducerBatch`]: a batch that the Sender has taken, with its bytes, sequence number and
//! attempts.
//!
//! Kafka: `ProducerBatch`.

use std::sync::Arc;

use bytes::Bytes;
use milena_protocol::records::{
    BatchBuilder, CompressedBatch, Compression, RecordBatch, RecordBatches, RecordsError, Seal,
    reseal, split,
};
use milena_protocol::{ErrorCode, Uuid};

use super::batch_state::{Action, BatchEvent, BatchState, decide};
use super::buffer_pool::{BufferPool, QueueId, Reservation};
use super::completion::{BatchCompletion, Completer, OriginalSizes, Outcome, Piece, RefusedRecord};
use super::open_batch::{AppendTimes, OpenBatch};
use super::policy::Policy;
use crate::invariant::bug;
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

/// The state of a batch for a former topic. A topic that was deleted and recreated has a new log
/// and new sequence numbers.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FormerTopicSequence {
    pub(crate) topic_id: Uuid,
    pub(crate) sequence: Sequence,
    pub(crate) attempted_epoch: Option<i32>,
    pub(crate) state: BatchState,
}

#[derive(Debug)]
pub(crate) struct ProducerBatch {
    completer: Completer,
    body: Body,
    /// The queue whose memory the batch uses.
    account: QueueId,
    pub(crate) appended_at: AppendTimes,
    pub(crate) records: u32,
    /// The number of records that were taken from the partition before this batch. Retried batches
    /// are sorted by it.
    pub(crate) order: u64,
    pub(crate) sequence: Option<Sequence>,
    /// How often it was sent.
    pub(crate) attempts: u32,
    /// The attempts whose error is [exempt from `retries`](Policy::is_exempt_from_retries). None of
    /// them is also counted in `early_attempts`.
    pub(crate) exempt_attempts: u32,
    /// The attempts that have ended with INVALID_PRODUCER_EPOCH.
    pub(crate) fenced_attempts: u32,
    pub(crate) early_attempts: EarlyAttempts,
    /// The earliest time of the next attempt, unless there is a new leader.
    pub(crate) retry_at: Instant,
    /// The leader epoch of the last attempt. While the batch is in doubt, it does not go back.
    pub(crate) attempted_epoch: Option<i32>,
    /// The topic that `attempted_epoch` belongs to.
    pub(crate) attempted_topic: Uuid,
    /// Private, so that only [`apply`](Self::apply) changes it. A batch with some of the records of
    /// another one inherits its state.
    state: BatchState,
    /// The states for former topics, at most one for each topic that the partition remembers.
    pub(crate) former_sequences: Vec<FormerTopicSequence>,
}

/// The attempts that were made while Java's producer would still have been waiting for an earlier
/// response. They do not count against `retries`, so that our faster failover never fails a record
/// that Java would have delivered (behaviour unhealthy_67).
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct EarlyAttempts {
    /// When that wait would have ended.
    until: Option<Instant>,
    count: u32,
}

impl EarlyAttempts {
    /// Notes that the batch was sent again without waiting for a response. Later calls have no
    /// effect.
    pub(crate) fn begin(&mut self, until: Instant) {
        self.until.get_or_insert(until);
    }

    /// Notes an attempt that has failed.
    pub(crate) fn note_failure(&mut self, now: Instant) {
        if self.until.is_some_and(|until| now < until) {
            self.count = self.count.saturating_add(1);
        }
    }

    pub(crate) fn count(&self) -> u32 {
        self.count
    }
}

/// Invariant: the bytes of a sealed batch do not change, unless its sequence changes (behaviour
/// field_19).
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

/// Where a record goes when the invalid records of its batch are removed.
struct NewPlace {
    /// The index among the valid records, or among the invalid ones.
    index: u32,
    is_valid: bool,
}

impl ProducerBatch {
    pub(crate) fn new(batch: OpenBatch, order: u64) -> Self {
        let OpenBatch { builder, memory, completer, appended_at, .. } = batch;
        Self::unsealed(completer, builder.uncompressed(), memory, appended_at, order)
    }

    pub(crate) fn unsealed(
        completer: Completer,
        batch: CompressedBatch,
        memory: Reservation,
        appended_at: AppendTimes,
        order: u64,
    ) -> Self {
        Self {
            completer,
            records: batch.record_count(),
            account: memory.account(),
            body: Body::Unsealed { batch, memory },
            appended_at,
            order,
            sequence: None,
            attempts: 0,
            exempt_attempts: 0,
            fenced_attempts: 0,
            early_attempts: EarlyAttempts::default(),
            retry_at: Instant::ORIGIN,
            attempted_epoch: None,
            attempted_topic: Uuid::ZERO,
            state: BatchState::NotWritten,
            former_sequences: Vec::new(),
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

    /// The codec of a sealed batch, or `None` if it is not compressed. This can differ from
    /// compression.type, because a batch that does not shrink is sent uncompressed.
    pub(crate) fn codec(&self) -> Option<Compression> {
        let codec = self.decode().ok()?.header().attributes.compression().ok()?;
        if codec == Compression::None { None } else { Some(codec) }
    }

    pub(crate) fn state(&self) -> BatchState {
        self.state
    }

    /// Changes the state as [`decide`] says, and returns what the caller must do with the batch.
    pub(crate) fn apply(&mut self, event: BatchEvent, policy: Policy) -> Action {
        let (state, action) = decide(self.state, event, policy);
        self.state = state;
        self.completion().set_maybe_written(state != BatchState::NotWritten);
        action
    }

    /// Whether a broker may have written the batch with its current sequence numbers.
    pub(crate) fn is_in_doubt(&self) -> bool {
        self.sequence.is_some() && self.state.is_in_doubt()
    }

    /// Whether the batch can be replaced by smaller ones.
    pub(crate) fn can_split(&self) -> bool {
        self.records > 1
    }

    /// Returns the bytes to send. Writes the header and the CRC at the first call, and again only
    /// if the sequence has changed.
    pub(crate) fn seal(
        &mut self,
        pool: &Arc<BufferPool>,
        transactional: bool,
    ) -> Result<Bytes, RecordsError> {
        let sealed = match std::mem::replace(&mut self.body, Body::Nothing) {
            Body::Unsealed { batch, memory } => {
                let seal =
                    Seal { transactional, ..self.sequence.map_or_else(Seal::default, as_seal) };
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
            Body::Nothing => {
                bug!("a batch is sealed after its split");
                Bytes::new()
            }
        };

        self.body = Body::Sealed { bytes: sealed.clone(), sequence: self.sequence };
        Ok(sealed)
    }

    /// Splits the batch into smaller ones, each with its part of the sequence numbers (behaviour
    /// accumulator_26).
    ///
    /// # Errors
    /// The batch is not sealed, or cannot be decoded.
    pub(crate) fn split(
        &mut self,
        max_size: usize,
        level: Option<i32>,
        pool: &Arc<BufferPool>,
    ) -> Result<Vec<Self>, RecordsError> {
        let whole = self.decode()?;
        // The records are the caller's own, so decompression needs no limit.
        let pieces = split(&whole, max_size, level, usize::MAX)?;
        self.body = Body::Nothing;

        let mut batches = Vec::with_capacity(pieces.len());
        let mut first = 0;
        for piece in pieces {
            let memory = pool.force(piece.len(), self.account);
            let order = self.order + u64::from(first);
            let completer = self.completer.piece();
            completer.set_records(piece.record_count());

            let batch = Self {
                sequence: self.sequence.map(|sequence| sequence.after(first)),
                attempted_epoch: self.attempted_epoch,
                attempted_topic: self.attempted_topic,
                state: self.state,
                ..Self::unsealed(completer, piece, memory, self.appended_at, order)
            };
            first += batch.records;
            batches.push(batch);
        }

        let completions = batches.iter().map(|batch| {
            let first = u32::try_from(batch.order - self.order).unwrap_or(u32::MAX);
            Piece { first, base: 0, completion: Arc::clone(batch.completion()) }
        });
        self.completer.complete(Outcome::Split(completions.collect()));
        Ok(batches)
    }

    /// Fails the records in `invalid`, which is sorted by index. Returns a batch of the others,
    /// without sequence numbers (behaviour accumulator_67).
    ///
    /// # Errors
    /// The batch is not sealed, or cannot be decoded. It is unchanged then.
    pub(crate) fn remove_invalid(
        &self,
        code: ErrorCode,
        invalid: &[RefusedRecord],
        level: Option<i32>,
        pool: &Arc<BufferPool>,
    ) -> Result<Self, RecordsError> {
        let whole = self.decode()?;
        let mut builder = BatchBuilder::new(Vec::new());
        let mut places = Vec::with_capacity(self.records as usize);
        for (index, record) in (0..).zip(whole.records(usize::MAX)?) {
            places.push(match invalid.binary_search_by_key(&index, |refused| refused.index) {
                Ok(place) => NewPlace { index: place as u32, is_valid: false },
                Err(_) => NewPlace { index: builder.append_record(&record?), is_valid: true },
            });
        }

        let mut body = match whole.header().attributes.compression()? {
            Compression::None => builder.uncompressed(),
            codec => builder.compress(codec, level, Vec::new())?,
        };
        body.shrink_to_fit();

        let valid = self.completer.piece();
        let failed = self.completer.piece();
        valid.set_records(body.record_count());
        failed.set_records(self.records - body.record_count());

        // The deliveries still refer to this batch. Each run of valid or invalid records becomes a
        // piece that leads them to their new result.
        let mut runs: Vec<Piece> = Vec::new();
        for (first, place) in (0..).zip(places) {
            let completion = if place.is_valid { valid.completion() } else { failed.completion() };
            let continues_run =
                runs.last().is_some_and(|last| Arc::ptr_eq(&last.completion, completion));
            if !continues_run {
                runs.push(Piece { first, base: place.index, completion: Arc::clone(completion) });
            }
        }
        self.completer.complete(Outcome::Split(runs));

        let records = (0..)
            .zip(invalid)
            .map(|(index, refused)| RefusedRecord { index, message: refused.message.clone() })
            .collect();
        failed.complete(Outcome::Refused { code, records });

        let memory = pool.force(body.len(), self.account);
        Ok(Self {
            state: self.state,
            ..Self::unsealed(valid, body, memory, self.appended_at, self.order)
        })
    }

    fn decode(&self) -> Result<RecordBatch, RecordsError> {
        let Body::Sealed { bytes, .. } = &self.body else {
            return Err(RecordsError::Malformed { what: "a batch that is not sealed" });
        };
        RecordBatches::new(bytes.clone())
            .next()
            .ok_or(RecordsError::Malformed { what: "a batch without bytes" })?
    }

    pub(crate) fn complete(&self, outcome: Outcome) {
        self.completer.complete(outcome);
    }

    /// Whether the result of its records is set. A batch that expires in flight has a result before
    /// its response.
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

#[cfg(test)]
impl ProducerBatch {
    /// Copies a sealed batch, so that the model can try several events on it. The copy has a result
    /// of its own.
    pub(crate) fn copy(&self) -> Self {
        let Body::Sealed { bytes, sequence } = &self.body else {
            panic!("the batch is not sealed")
        };

        let completer = self.completer.piece();
        completer.set_records(self.records);
        if self.is_complete() {
            completer.complete(Outcome::Failed(super::ProduceError::Closed));
        }

        let body = Body::Sealed { bytes: bytes.clone(), sequence: *sequence };
        Self { completer, body, former_sequences: self.former_sequences.clone(), ..*self }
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
    Seal {
        producer_id: identity.id,
        producer_epoch: identity.epoch,
        base_sequence: base,
        ..Seal::default()
    }
}
