//! [`Attempt`]: sends the records of a transaction, and notes what the client reports about them.

use std::sync::Arc;

use milena::consumer::GroupControl;
use milena::producer::{TransactBatch, Transaction};
use milena::{Delivery, Record, Result};

use crate::history::{
    Failure, InputId, Outcome, OutputRecord, Queued, RecordId, SendOutcome, Sent,
    TransactionAttempt, content_hash,
};
use crate::plan::{OWN_BATCH_BYTES_MAX, TransactionPlan, ms};
use crate::process;
use crate::supervisor::Program;

/// The two types that send records in a transaction.
#[derive(Clone, Copy)]
pub(super) enum Sink<'a> {
    Transaction(&'a Transaction<'a>),
    Batch(&'a TransactBatch<'a>),
}

/// A transaction in the history.
#[derive(Clone, Copy)]
pub(super) struct Attempt<'a> {
    program: &'a Arc<Program>,
    index: usize,
}

impl<'a> Attempt<'a> {
    pub(super) fn begin(program: &'a Arc<Program>) -> Self {
        let attempts = &mut program.sim.history().transactions.attempts;
        attempts.push(TransactionAttempt {
            instance: program.instance,
            began_at: program.sim.now(),
            ..TransactionAttempt::default()
        });
        program.note(format_args!("begins transaction {}", attempts.len() - 1));
        Self { program, index: attempts.len() - 1 }
    }

    fn update(self, update: impl FnOnce(&mut TransactionAttempt)) {
        update(&mut self.program.sim.history().transactions.attempts[self.index]);
    }

    pub(super) fn note_positions(self, consumer: &GroupControl) {
        let positions = consumer.assignment().into_iter().filter_map(|assigned| {
            Some(((assigned.topic.to_string(), assigned.partition), consumer.position(&assigned)?))
        });
        let positions = positions.collect();
        self.update(|attempt| attempt.positions = positions);
    }

    pub(super) fn note_commit_call(self) {
        self.program.note(format_args!("commits transaction {}", self.index));
        self.update(|attempt| {
            attempt.commit_called_at = attempt.commit_called_at.or(Some(self.program.sim.now()));
        });
    }

    pub(super) fn note_result(self, is_committed: bool) {
        let result = if is_committed {
            "transactions: one was committed"
        } else {
            "transactions: one was aborted"
        };
        self.program.note(format_args!("{result}: {}", self.index));
        self.program.sim.visit(result);
        let mut before = None;
        self.update(|attempt| {
            before = attempt.is_committed.replace(is_committed);
            attempt.ended_at.get_or_insert(self.program.sim.now());
        });
        if before == Some(!is_committed) {
            self.program.report(format_args!("two results: transaction {}", self.index));
        }
    }

    /// Sends a record. After a dropped `send`, it sends another one in its place.
    pub(super) async fn send(
        self,
        sink: Sink<'_>,
        topic: &'static str,
        input: Option<InputId>,
    ) -> Result<()> {
        let program = self.program;
        loop {
            let index = program.sim.history().transactions.records.len();
            let machine = program.sim.history().instances[program.instance].machine;
            let id = RecordId { producer: machine, number: index as u64 };
            let (key, value) = self.content(id);
            let digest =
                content_hash(key.as_deref().map(str::as_bytes), Some(value.as_bytes()), []);
            let output = OutputRecord {
                attempt: self.index,
                topic,
                input,
                digest,
                outcome: SendOutcome::Dropped,
            };
            program.sim.history().transactions.records.push(output);
            program
                .sim
                .history()
                .sent
                .insert(id, Sent { at: program.sim.now(), ..Sent::default() });
            let mut record = Record::to(topic).maybe_key(key.as_ref()).value(&value);
            if program.makes_mistake("records-fail", 60) {
                record.partition = Some(99);
            }
            let send = async {
                match sink {
                    Sink::Transaction(transaction) => {
                        transaction.send_with_delivery(record).await.map(Some)
                    }
                    Sink::Batch(batch) => batch.send(record).await.map(|()| None),
                }
            };
            // A missing partition is waited for until max.block.ms.
            let Some(result) = program.call("send", program.plan.max_block(), send).await else {
                continue;
            };
            program.note(format_args!(
                "sends record {index} for {input:?}: {:?}",
                result.as_ref().err()
            ));
            let outcome = if result.is_ok() { SendOutcome::Queued } else { SendOutcome::Failed };
            program.sim.history().transactions.records[index].outcome = outcome;
            let delivery = result?;
            let queued =
                Queued { at: program.sim.now(), client: program.instance as u32, order: id.number };
            program.sim.history().sent.entry(id).or_default().queued = Some(queued);
            if let Some(delivery) = delivery.filter(|_| program.has("deliveries-in-second-task")) {
                process::spawn(note_delivery(Arc::clone(program), id, delivery));
            }
            if program.does("slow-sends", 4) {
                program.pause(ms(20)).await;
            }
            return Ok(());
        }
    }

    /// Returns the key and the value of a record. A few are too large for their topic, or lack the
    /// key that compaction needs.
    fn content(self, id: RecordId) -> (Option<String>, String) {
        let program = self.program;
        let size = if program.makes_mistake("records-fail", 60) {
            OWN_BATCH_BYTES_MAX
        } else {
            program.rng().index(40)
        };
        let needs_key =
            program.sim.plan.transactions.as_ref().is_some_and(TransactionPlan::is_compacted);
        let has_key = if needs_key {
            !program.makes_mistake("records-fail", 60)
        } else {
            program.rng().percent(60)
        };
        (has_key.then(|| format!("key-{}", id.number % 23)), format!("{id}{}", "x".repeat(size)))
    }
}

async fn note_delivery(program: Arc<Program>, id: RecordId, delivery: Delivery) {
    let result = delivery.await;
    let history = &mut *program.sim.history();
    let outcome = match result {
        Ok(placed) => placed
            .offset
            .map_or(SendOutcome::Queued, |offset| SendOutcome::Delivered(placed.partition, offset)),
        Err(error) => {
            let failure = Outcome::Failed(Failure::from(&error));
            history.sent.entry(id).or_default().outcome = Some((program.sim.now(), failure));
            SendOutcome::Failed
        }
    };
    if let Some(record) = history.transactions.records.get_mut(id.number as usize) {
        record.outcome = outcome;
    }
}
