//! [`LoadedShard`]: runs the operations of a shard in turns. No clock, no lock, no disk.

use std::collections::VecDeque;

use bytes::{Bytes, BytesMut};
use milena_protocol::ErrorCode;
use milena_protocol::records::{BatchBuilder, Seal};

use super::operation_key::OperationKey;
use super::shard::{Answer, BlockingWork, Environment, Operation, Output};
use super::timers::Timers;
use super::transactional_write::TransactionalWrite;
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
        !self.output.records.is_empty() || matches!(self.transaction(), Some(TransactionalWrite::Marker(_)))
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

    /// Runs the operations of a turn, all on the same state. It stops before an operation that must read the records of
    /// this turn.
    pub(super) fn run(
        &mut self,
        queue: &mut VecDeque<Operation<S>>,
        environment: &Environment<S>,
    ) -> Vec<Decision<S>> {
        let mut turn: Vec<Decision<S>> = Vec::with_capacity(queue.len().min(MAX_OPERATIONS));
        while turn.len() < MAX_OPERATIONS {
            let conflicts = |next: &Operation<S>| {
                turn.iter().any(|decision| decision.has_records() && next.key.conflicts_with(&decision.key))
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

    /// Applies the records to the state if they were written. Returns the answers to send when the records are
    /// replicated.
    pub(super) fn complete(
        &mut self,
        decision: Decision<S>,
        written: Result<(), ErrorCode>,
        environment: &Environment<S>,
    ) -> Vec<Answer> {
        let Output { records, transaction, mut answers, after_write, .. } = decision.output;
        match written.map(|()| transaction) {
            Ok(Some(TransactionalWrite::Marker(marker))) => {
                S::replay_marker(&mut self.state, marker.producer.id, marker.end.commit);
            }
            Ok(Some(TransactionalWrite::Records(producer, _))) => {
                records
                    .into_iter()
                    .for_each(|record| S::replay_pending(&mut self.state, producer.id, record));
            }
            Ok(None) => records.into_iter().for_each(|record| S::replay(&mut self.state, record)),
            Err(error) => answers.drain(..).for_each(|answer| answer(Err(error))),
        }
        let mut output = Output::default();
        for then in after_write {
            then(&mut self.context(environment, &mut output), written);
        }
        debug_assert!(output.records.is_empty(), "an after_write function must not write records");
        answers.append(&mut output.answers);
        answers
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

/// Encodes all records into one batch, or into several if the operation allows it and they do not fit into
/// one.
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
        if batch.len() + batch.record_size(now_ms, Some(&key), value.as_deref(), &[]) > max_batch_bytes {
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
