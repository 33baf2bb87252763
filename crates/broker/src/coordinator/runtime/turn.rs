//! [`LoadedShard`]: runs the operations of a shard in turns. No clock, no lock, no disk.

use std::collections::{BTreeMap, VecDeque};

use bytes::{Bytes, BytesMut};
use milena_protocol::ErrorCode;
use milena_protocol::records::{BatchBuilder, Seal};
use tokio::time::Instant;

use super::shard::{
    BlockingWork, Environment, Operation, OperationKey, Output, SendResponse, Timers,
    TransactionalWrite,
};
use super::{CoordinatorRecord, CoordinatorShard, EncodedRecord, MAX_OPERATIONS, ShardContext};

/// The result of an operation, before its records are written.
pub(super) struct Decision<S: CoordinatorShard> {
    pub(super) key: OperationKey,
    /// The encoded records. Empty if there are none; an error if they do not fit into a batch.
    pub(super) batches: Result<Bytes, ErrorCode>,
    output: Output<S>,
}

impl<S: CoordinatorShard> Decision<S> {
    pub(super) fn has_records(&self) -> bool {
        !self.output.records.is_empty()
            || matches!(self.transaction(), Some(TransactionalWrite::Marker(_)))
    }

    pub(super) fn transaction(&self) -> Option<TransactionalWrite> {
        self.output.transaction
    }
}

/// A shard whose log was read to its end.
pub(super) struct LoadedShard<S: CoordinatorShard> {
    pub(super) state: S::State,
    pub(super) transient: S::Transient,
    timers: Timers<S::Timer>,
    /// Work that operations have requested, and that has not started yet.
    pub(super) blocking_work: Vec<BlockingWork<S>>,
    /// `max.message.bytes` of the topic.
    max_batch_bytes: usize,
}

impl<S: CoordinatorShard> LoadedShard<S> {
    pub(super) fn new(state: S::State, max_batch_bytes: usize) -> Self {
        Self {
            state,
            transient: S::Transient::default(),
            timers: Timers::default(),
            blocking_work: Vec::new(),
            max_batch_bytes,
        }
    }

    /// When the next timer is due.
    pub(super) fn next_timer(&self) -> Option<tokio::time::Instant> {
        self.timers.next()
    }

    /// Runs the operations of a turn, all on the same state. It stops before an operation that must
    /// read the records of this turn.
    pub(super) fn run(
        &mut self,
        queue: &mut VecDeque<Operation<S>>,
        environment: &Environment<S>,
    ) -> Vec<Decision<S>> {
        let mut turn: Vec<Decision<S>> = Vec::with_capacity(queue.len().min(MAX_OPERATIONS));
        while turn.len() < MAX_OPERATIONS {
            let conflicts = |next: &Operation<S>| {
                turn.iter().any(|decision| {
                    decision.has_records() && next.key.conflicts_with(&decision.key)
                })
            };
            let Some(next) = queue.pop_front_if(|next| !conflicts(next)) else { break };
            turn.push(self.decide(next.key, next.run, environment));
        }
        turn
    }

    /// Runs the next due timer, in a turn of its own.
    pub(super) fn run_timer(&mut self, environment: &Environment<S>) -> Option<Decision<S>> {
        let timer = self.timers.take_due(environment.now)?;
        Some(self.decide(OperationKey::All, |context| S::on_timer(context, timer), environment))
    }

    /// Runs one operation, and encodes its records.
    pub(super) fn decide(
        &mut self,
        key: OperationKey,
        run: impl FnOnce(&mut ShardContext<'_, S>),
        environment: &Environment<S>,
    ) -> Decision<S> {
        let mut output = Output::default();
        run(&mut self.context(environment, &mut output));
        let batches = encode(&output, self.max_batch_bytes, environment.now_ms);
        Decision { key, batches, output }
    }

    /// Applies the records to the state if they were written. Returns the responses to send when
    /// the records are replicated.
    pub(super) fn complete(
        &mut self,
        decision: Decision<S>,
        written: Result<(), ErrorCode>,
        environment: &Environment<S>,
    ) -> Vec<SendResponse> {
        let Output { records, transaction, mut responses, after_write, .. } = decision.output;
        match written.map(|()| transaction) {
            Ok(Some(TransactionalWrite::Marker(marker))) => {
                S::replay_marker(&mut self.state, marker.producer.id, marker.end.commit);
            }
            Ok(Some(TransactionalWrite::Records(producer, _))) => {
                for record in records {
                    S::replay_pending(&mut self.state, producer.id, record);
                }
            }
            Ok(None) => {
                for record in records {
                    S::replay(&mut self.state, record);
                }
            }
            Err(error) => {
                for respond in responses.drain(..) {
                    respond(Err(error));
                }
            }
        }

        let mut output = Output::default();
        for then in after_write {
            then(&mut self.context(environment, &mut output), written);
        }
        debug_assert!(output.records.is_empty(), "an after_write function must not write records");
        responses.append(&mut output.responses);
        responses
    }

    fn context<'a>(
        &'a mut self,
        environment: &'a Environment<S>,
        output: &'a mut Output<S>,
    ) -> ShardContext<'a, S> {
        ShardContext {
            now: environment.now,
            now_ms: environment.now_ms,
            coordinator_epoch: environment.coordinator_epoch,
            cluster: &environment.cluster,
            racks: &environment.racks,
            blocking_work: &mut self.blocking_work,
            config: &environment.config,
            state: &self.state,
            transient: &mut self.transient,
            timers: &mut self.timers,
            output,
        }
    }
}

/// Encodes all records into one batch, or into several if the operation allows it and they do not
/// fit into one.
///
/// # Errors
/// MESSAGE_TOO_LARGE if the records do not fit; RECORD_LIST_TOO_LARGE if a string is too long for
/// Kafka's format.
fn encode<S: CoordinatorShard>(
    output: &Output<S>,
    max_batch_bytes: usize,
    now_ms: i64,
) -> Result<Bytes, ErrorCode> {
    let seal = match output.transaction {
        None => Seal::default(),
        Some(TransactionalWrite::Records(producer, _)) => Seal {
            producer_id: producer.id,
            producer_epoch: producer.epoch,
            transactional: true,
            ..Seal::default()
        },
        Some(TransactionalWrite::Marker(marker)) => return Ok(marker.to_batch(now_ms)),
    };

    let mut batches = BytesMut::new();
    let mut batch = BatchBuilder::new(Vec::new());
    for record in &output.records {
        let EncodedRecord { key, value } =
            record.encode().map_err(|_too_long| ErrorCode::RECORD_LIST_TOO_LARGE)?;

        let record_size = batch.record_size(now_ms, Some(&key), value.as_deref(), &[]);
        if batch.len() + record_size > max_batch_bytes {
            if !output.may_split || batch.is_empty() {
                return Err(ErrorCode::MESSAGE_TOO_LARGE);
            }
            let full = std::mem::replace(&mut batch, BatchBuilder::new(Vec::new()));
            batches.extend_from_slice(&full.seal(seal));
        }
        batch.append(now_ms, Some(&key), value.as_deref(), &[]);
    }

    if !batch.is_empty() {
        batches.extend_from_slice(&batch.seal(seal));
    }
    Ok(batches.freeze())
}

/// The smallest size at which keys whose records are replicated are removed from
/// [`DeferredResponses::ends`].
const FIRST_PRUNE: usize = 1_024;

/// The responses of one partition that wait for the high watermark to advance. Kafka:
/// `DeferredEventQueue`.
pub(super) struct DeferredResponses {
    high_watermark: i64,
    /// The offset that every response waits for, whatever its key. It starts as the log end offset
    /// at loading, because the loaded records may not be replicated yet. Each write with
    /// [`OperationKey::All`] advances it.
    loaded_end: i64,
    /// The current log end offset.
    log_end: i64,
    /// For each key, the offset after its last record; keys whose records are all replicated may be
    /// missing. A response waits for its own key only, so a stalled follower does not delay
    /// heartbeats of groups that write nothing.
    ends: BTreeMap<String, i64>,
    /// The size of `ends` at which its replicated keys are next removed.
    prune_at: usize,
    /// The waiting responses with their deadlines, by the high watermark that they need.
    waiting: BTreeMap<i64, Vec<(Instant, SendResponse)>>,
}

impl DeferredResponses {
    pub(super) fn new(loaded_end: i64) -> Self {
        Self {
            high_watermark: 0,
            loaded_end,
            log_end: loaded_end,
            ends: BTreeMap::new(),
            prune_at: FIRST_PRUNE,
            waiting: BTreeMap::new(),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Notes that an operation's records are in the log, and that the log now ends at `end`.
    pub(super) fn add_records(&mut self, key: &OperationKey, end: i64) {
        self.log_end = end;
        match key {
            OperationKey::Exclusive(id) | OperationKey::Shared(id) => {
                self.ends.insert(id.clone(), end);
            }
            // The operation may have written records of any key.
            OperationKey::All => self.loaded_end = end,
        }
    }

    /// Sends the responses when all records that an operation with this key may have read are
    /// replicated.
    pub(super) fn add(
        &mut self,
        key: &OperationKey,
        deadline: Instant,
        responses: Vec<SendResponse>,
    ) {
        let needed = match key {
            OperationKey::Exclusive(id) | OperationKey::Shared(id) => {
                self.ends.get(id).copied().unwrap_or(self.loaded_end).max(self.loaded_end)
            }
            OperationKey::All => self.log_end,
        };

        if needed <= self.high_watermark {
            responses.into_iter().for_each(|respond| respond(Ok(())));
        } else if !responses.is_empty() {
            let responses = responses.into_iter().map(|response| (deadline, response));
            self.waiting.entry(needed).or_default().extend(responses);
        }
    }

    /// Sends the responses that have waited for this high watermark.
    pub(super) fn advance_high_watermark(&mut self, high_watermark: i64) {
        self.high_watermark = self.high_watermark.max(high_watermark);
        while self.waiting.keys().next().is_some_and(|needed| *needed <= high_watermark)
            && let Some((_, responses)) = self.waiting.pop_first()
        {
            responses.into_iter().for_each(|(_, respond)| respond(Ok(())));
        }

        if high_watermark >= self.log_end {
            self.ends.clear();
        } else if self.ends.len() >= self.prune_at {
            self.ends.retain(|_, end| *end > high_watermark);
            self.prune_at = FIRST_PRUNE.max(2 * self.ends.len());
        }
    }

    /// Returns the deadline of the next response.
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        // Responses that need a lower offset were added earlier, so their deadlines are earlier.
        self.waiting.values().next()?.first().map(|(deadline, _)| *deadline)
    }

    /// Sends an error for responses whose deadline has passed. Their records stay in the log, and
    /// may be replicated later.
    pub(super) fn expire(&mut self, now: Instant) {
        while self.next_deadline().is_some_and(|deadline| deadline <= now) {
            let Some((needed, responses)) = self.waiting.pop_first() else { return };
            let (late, waiting): (Vec<_>, Vec<_>) =
                responses.into_iter().partition(|(deadline, _)| *deadline <= now);
            if !waiting.is_empty() {
                self.waiting.insert(needed, waiting);
            }
            for (_, respond) in late {
                respond(Err(ErrorCode::COORDINATOR_NOT_AVAILABLE));
            }
        }
    }
}
