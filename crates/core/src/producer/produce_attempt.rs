//! The start and the end of an attempt to send a batch. This file collects the inputs of
//! `batch_state::decide`, and carries out its action.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use milena_protocol::ErrorCode;
use milena_protocol::messages::PartitionProduceResponse;

use super::ProduceError;
use super::batch_state::{
    Action, AttemptOutcome, BatchContext, BatchEvent, BatchSize, BrokerError, may_share_id,
};
use super::buffer_pool::BufferPool;
use super::completion::{Outcome, RefusedRecord};
use super::error::{AppendError, encoding_error_kind};
use super::idempotence_manager::NOT_AUTHORIZED;
use super::partition_state::{InFlightBatch, PartitionState};
use super::policy::{CONCURRENT_BACKOFF, CONCURRENT_RETRIES, Guarantee, Policy};
use super::producer_batch::ProducerBatch;
use super::producer_state::ProducerState;
use super::record_accumulator::RecordAccumulator;
use crate::backoff::RetryBackoff;
use crate::invariant::bug;
use crate::network::{NodeId, RequestToken};
use crate::time::Instant;

/// The first backoff for a partition that its leader may still be creating. It doubles until it
/// reaches the usual one.
const NEW_PARTITION_BACKOFF: Duration = Duration::from_millis(4);
/// The quick retries for a new partition are used only if at least this many `retries` remain.
/// Otherwise they would use up a noticeable part of the allowed attempts.
const NEW_PARTITION_MIN_RETRIES: u32 = 100;

/// An [`AttemptOutcome`] with the details for the caller.
#[derive(Clone, Debug)]
pub(crate) enum AttemptResult {
    Acknowledged { base_offset: Option<i64>, log_append_time: Option<i64> },
    Error { response: Box<PartitionProduceResponse>, is_leader_confirmed: bool },
    NoResponse { cause: Arc<str>, is_request_oversized: bool },
    NotSent { cause: Arc<str> },
}

/// The parts of the producer that a partition needs at the end of an attempt.
pub(crate) struct AttemptContext<'a> {
    pub(crate) policy: Policy,
    pub(crate) batch_size: usize,
    pub(crate) compression_level: Option<i32>,
    pub(crate) accumulator: &'a RecordAccumulator,
    pub(crate) backoff: &'a RetryBackoff,
    pub(crate) state: &'a mut ProducerState,
    pub(crate) now: Instant,
}

impl<'a> AttemptContext<'a> {
    pub(crate) fn pool(&self) -> &'a Arc<BufferPool> {
        self.accumulator.pool()
    }
}

impl PartitionState {
    /// Notes that a sealed batch was sent to `node` in the request `token`.
    pub(crate) fn begin_attempt(
        &mut self,
        mut batch: ProducerBatch,
        token: RequestToken,
        node: NodeId,
        now: Instant,
    ) {
        batch.attempts = batch.attempts.saturating_add(1);
        batch.completion().note_sent();

        // A batch in doubt keeps the highest leader epoch in which it was sent. If a leader with an
        // older epoch then denies having the batch, we know not to believe it.
        let keeps_higher_epoch = batch.is_in_doubt() && self.has_stale_leader_epoch(&batch);
        if !keeps_higher_epoch {
            batch.attempted_topic = self.topic_id;
            batch.attempted_epoch = self.leader_epoch;
        }

        // Several batches in flight stay in order only because the leader rejects a batch that
        // follows a missing one. A leader without state for this producer does not do that. If it
        // rejected 0..=9 with NOT_ENOUGH_REPLICAS and then accepted 10..=19, the first batch could
        // only be written after the second. So unless this broker has acknowledged a batch a moment
        // ago, the next batch waits for the result of this one (behaviour idempotence_61).
        self.sequence.is_probing |=
            self.in_flight.is_empty() && !self.sequence.is_known_to(node, now);

        self.in_flight.push_back(InFlightBatch { token, node, topic_id: self.topic_id, batch });
    }

    /// Decides about a batch that was just removed from those in flight, and acts on it. Returns
    /// the action, because some actions also concern the metadata or other partitions.
    pub(crate) fn end_attempt(
        &mut self,
        InFlightBatch { node, topic_id, mut batch, .. }: InFlightBatch,
        result: &AttemptResult,
        context: &mut AttemptContext<'_>,
    ) -> Action {
        // A broker may still read an earlier copy of a batch in doubt. Only a new epoch keeps that
        // copy out of the next transaction (behaviour transactions_22).
        context.state.transaction.needs_new_epoch |= batch.state().is_in_doubt();

        if result.code().is_some_and(|code| may_share_id(code, context.policy))
            && let Some(sequence) = batch.sequence
        {
            batch.fenced_attempts += 1;
            context.state.give_up_id(sequence.identity.id, context.backoff, context.now);
        }

        let event =
            BatchEvent::Attempt(result.outcome(&batch), self.circumstances(&batch, context));
        let action = batch.apply(event, context.policy);
        self.is_failing = action != Action::Complete;

        match action {
            Action::Complete => {
                context.state.id_requests.failures = 0;
                self.acknowledge(&batch, result.for_records(&batch, action), node, context.now);

                // The topic was recreated while the batch was in flight, so the deleted topic may
                // be the one that has it. The transaction must not go on in the new one.
                if context.state.is_transactional() && topic_id != self.topic_id {
                    self.sequence.end_with_topic(topic_id);
                }
            }
            Action::Retry | Action::ConfirmLeader => {
                batch.retry_at = context.now + retry_pause(&batch, result.code(), context);
                self.requeue(batch);
            }
            Action::RetryInTurn => {
                batch.retry_at = context.now;
                self.requeue(batch);
            }
            Action::StartNewEpoch => {
                // The first retry is immediate. Later ones back off, to protect a broker that
                // rejects every sequence.
                batch.retry_at = match batch.attempts.checked_sub(2) {
                    Some(failures) => context.now + context.backoff.clone().after(failures),
                    None => context.now,
                };
                self.sequence.invalidate();
                self.requeue(batch);
            }
            Action::Split => {
                let target = split_target(batch.size(), context.batch_size);
                self.split(batch, target, context);
            }
            Action::RemoveInvalidRecords => {
                self.remove_invalid_records(&batch, result.for_records(&batch, action), context);
            }
            Action::Fail => self.sequence.fail(&batch, result.for_records(&batch, action)),
            Action::FailProducer => {
                let error = fatal_error(result.code());
                // A caller that has got the error must find that the producer has failed.
                let first_error = context.state.fatal().unwrap_or(&error).clone();
                context.accumulator.refuse(AppendError::Fatal(first_error));
                self.sequence.fail(&batch, Outcome::Failed(error.clone()));
                context.state.fail(error);
            }
        }

        self.resolve(context.policy, context.state);
        action
    }

    fn circumstances(&self, batch: &ProducerBatch, context: &AttemptContext<'_>) -> BatchContext {
        let size = if !batch.can_split() {
            BatchSize::SingleRecord
        } else if batch.size() > context.batch_size {
            BatchSize::Grown
        } else {
            BatchSize::Normal
        };

        let uncounted = batch.exempt_attempts.saturating_add(batch.early_attempts.count());
        BatchContext {
            attempts: batch.attempts.saturating_sub(uncounted),
            size,
            has_expired: batch.is_complete(),
            follows_pending_batch: self.has_pending_before(batch.order),
            fenced_attempts: batch.fenced_attempts,
        }
    }

    fn acknowledge(&mut self, batch: &ProducerBatch, outcome: Outcome, node: NodeId, now: Instant) {
        // Batches go one at a time while any batch older than an acknowledged one is still pending.
        // The leader remembers its last five batches, including those that are no longer in flight.
        // Suppose that it has written batches 1 and 2, but has acknowledged only 2. If the retry of
        // 1 were in flight with 3 to 6 and failed again, the leader could no longer recognise it as
        // a duplicate (behaviour idempotence_34).
        let highest = self.sequence.note_acknowledgement(batch.order, node, now);
        self.sequence.is_probing &= self.has_batch_before(highest);
        batch.complete(outcome);
    }

    /// Replaces a batch by waiting batches of at most `target` bytes before compression.
    pub(crate) fn split(
        &mut self,
        mut batch: ProducerBatch,
        target: usize,
        context: &AttemptContext<'_>,
    ) {
        let size = batch.size();
        let sealed = batch.seal(context.pool(), context.state.is_transactional());
        match sealed.and_then(|_| batch.split(target, context.compression_level, context.pool())) {
            Ok(pieces) => {
                tracing::debug!(
                    ?self.queue,
                    size,
                    pieces = pieces.len(),
                    "the batch was too large and was split"
                );
                pieces.into_iter().for_each(|piece| self.requeue(piece));
            }
            Err(error) => {
                let cause =
                    format!("the batch is too large for the broker and cannot be split: {error}");
                let error = ProduceError::Encoding {
                    topic: Arc::clone(&self.queue.topic),
                    partition: self.queue.partition,
                    cause: cause.into(),
                    kind: encoding_error_kind(&error),
                };
                self.sequence.fail(&batch, Outcome::Failed(error));
            }
        }
    }

    fn remove_invalid_records(
        &mut self,
        batch: &ProducerBatch,
        failure: Outcome,
        context: &AttemptContext<'_>,
    ) {
        // The batch now has fewer records, which leaves a gap in the sequence numbers before the
        // next batch.
        self.sequence.invalidate();

        if let Outcome::Refused { code, records } = &failure
            && let Ok(valid) =
                batch.remove_invalid(*code, records, context.compression_level, context.pool())
        {
            return self.requeue(valid);
        }

        bug!("cannot remove the invalid records from a batch of {:?}", self.queue);
        batch.complete(failure);
    }
}

impl AttemptResult {
    /// The broker's error, if it has returned one.
    pub(crate) fn code(&self) -> Option<ErrorCode> {
        match self {
            Self::Error { response, .. } => Some(response.error_code),
            _ => None,
        }
    }

    fn outcome(&self, batch: &ProducerBatch) -> AttemptOutcome {
        match *self {
            Self::Acknowledged { .. } => AttemptOutcome::Acknowledged,
            Self::Error { ref response, is_leader_confirmed } => {
                let invalid_count = invalid_records(batch, response).len();
                AttemptOutcome::Error(BrokerError {
                    code: response.error_code,
                    names_some_records: 0 < invalid_count && invalid_count < batch.records as usize,
                    has_log_start_offset: response.log_start_offset >= 0,
                    is_leader_confirmed,
                })
            }
            Self::NoResponse { is_request_oversized, .. } => {
                AttemptOutcome::NoResponse { is_request_oversized }
            }
            Self::NotSent { .. } => AttemptOutcome::NotSent,
        }
    }

    /// The result for the records, if the batch ends with this attempt.
    fn for_records(&self, batch: &ProducerBatch, action: Action) -> Outcome {
        let topic = || Arc::clone(batch.completion().topic());
        let partition = batch.completion().partition();

        let error = match self {
            &Self::Acknowledged { base_offset, log_append_time } => {
                return Outcome::Acknowledged { base_offset, log_append_time };
            }
            // The broker has reported a duplicate, without its offset.
            Self::Error { .. } if action == Action::Complete => {
                return Outcome::Acknowledged { base_offset: None, log_append_time: None };
            }
            Self::Error { response, .. } => {
                let code = response.error_code;
                let records = invalid_records(batch, response);
                if !records.is_empty() {
                    let records = records
                        .into_iter()
                        .map(|(index, message)| RefusedRecord { index, message });
                    return Outcome::Refused { code, records: records.collect() };
                }

                let message = refusal_message(batch, response);
                ProduceError::Refused { topic: topic(), partition, code, message }
            }
            Self::NoResponse { cause, .. } => {
                ProduceError::Disconnected { topic: topic(), partition, cause: Arc::clone(cause) }
            }
            Self::NotSent { cause } => {
                ProduceError::Unusable { topic: topic(), partition, cause: Arc::clone(cause) }
            }
        };
        Outcome::Failed(error)
    }
}

/// The size of the pieces of a batch that a broker has refused.
pub(crate) fn split_target(size: usize, batch_size: usize) -> usize {
    let target = if size > batch_size { batch_size } else { size / 2 };
    target.max(1)
}

/// The backoff before the next attempt. No age is checked here, because the Sender fails waiting
/// batches when they expire (behaviour accumulator_27).
fn retry_pause(
    batch: &ProducerBatch,
    code: Option<ErrorCode>,
    context: &AttemptContext<'_>,
) -> Duration {
    let policy = context.policy;
    // This is the producer's first batch for the partition, and its leader has never changed.
    let may_be_new_partition = batch.order == 0 && batch.attempted_epoch == Some(0);

    let retries = batch.attempts.saturating_sub(1);
    // Each clone of the backoff draws the same jitter. So all batches of a failed request get the
    // same pause, and are sent again in one request.
    let usual = context.backoff.clone().after(retries);

    match code {
        Some(ErrorCode::CONCURRENT_TRANSACTIONS)
            if policy.guarantee == Guarantee::Transactional
                && batch.attempts <= CONCURRENT_RETRIES =>
        {
            CONCURRENT_BACKOFF
        }
        // Kafka announces a new partition a few milliseconds before its leader has the log
        // (behaviour accumulator_25).
        Some(ErrorCode::NOT_LEADER_OR_FOLLOWER)
            if may_be_new_partition
                && policy.retries.saturating_sub(batch.attempts) >= NEW_PARTITION_MIN_RETRIES =>
        {
            usual.min(NEW_PARTITION_BACKOFF * 2_u32.saturating_pow(retries))
        }
        _ => usual,
    }
}

/// The broker's message for a refused batch, with advice if the batch's codec may be the cause.
/// Some hosted services report a codec that they lack as an unsupported message format.
fn refusal_message(batch: &ProducerBatch, response: &PartitionProduceResponse) -> Option<Arc<str>> {
    let message = response.error_message.as_deref();
    let may_be_about_codec = matches!(
        response.error_code,
        ErrorCode::UNSUPPORTED_FOR_MESSAGE_FORMAT | ErrorCode::UNSUPPORTED_COMPRESSION_TYPE
    );

    if may_be_about_codec && let Some(codec) = batch.codec() {
        let message = message.filter(|text| !text.is_empty());
        let text = format!(
            "{}; the batch was compressed with {codec}, which the broker may not support: try \
             another `compression.type`, or `none`",
            message.unwrap_or(response.error_code.message())
        );
        return Some(text.into());
    }
    message.map(Arc::from)
}

/// The broker's message for each record that it has named as invalid, by index (KIP-467).
fn invalid_records(
    batch: &ProducerBatch,
    response: &PartitionProduceResponse,
) -> BTreeMap<u32, Option<Arc<str>>> {
    let records = response.record_errors.iter().filter_map(|error| {
        let index = u32::try_from(error.batch_index).ok().filter(|index| *index < batch.records)?;
        let message =
            error.batch_index_error_message.as_deref().or(response.error_message.as_deref());
        Some((index, message.map(Arc::from)))
    });
    records.collect()
}

fn fatal_error(code: Option<ErrorCode>) -> ProduceError {
    let cause = match code {
        Some(ErrorCode::CLUSTER_AUTHORIZATION_FAILED) => NOT_AUTHORIZED,
        Some(ErrorCode::INVALID_PRODUCER_ID_MAPPING) => {
            "the broker no longer accepts this producer's id (INVALID_PRODUCER_ID_MAPPING): create \
             a new producer"
        }
        _ => "another producer with the same id has a newer epoch: this one is fenced",
    };
    ProduceError::Fatal { code, cause: cause.into() }
}
