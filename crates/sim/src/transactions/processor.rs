//! The program that consumes, transforms and produces: with a `TransactSession`, or with offsets
//! that it sends by hand.

use std::sync::Arc;

use milena::consumer::GroupControl;
use milena::producer::{TransactBatch, TransactSession, TransactionOutcome};
use milena::{ErrorKind, GroupConsumer, Result};

use super::sending::{Attempt, Sink};
use super::writer;
use crate::history::InputId;
use crate::plan::{LEDGER, OUTPUT, ProgramPlan, TOPIC};
use crate::sim::Sim;
use crate::supervisor::Program;

/// Writes one result for each record of the input and of the ledger.
pub(super) async fn process(program: Arc<Program>) -> Result<()> {
    let mut consumer =
        GroupConsumer::from_properties(program.properties(&program.plan.consumer)).build()?;
    consumer.subscribe([TOPIC, LEDGER])?;
    if sends_offsets_by_hand(&program.sim, &program.plan) {
        let result = writer::run(&program, Some(&mut consumer)).await;
        let timeout = program.close_timeout();
        return result
            .and(program.call("close", timeout, consumer.close(timeout)).await.unwrap_or(Ok(())));
    }
    let Some(producer) = writer::build_producer(&program).await? else { return Ok(()) };
    let mut session = TransactSession::new(consumer, producer)?;
    if let Err(error) = run_session(&program, &mut session).await {
        program.log(&error);
    }
    let timeout = program.close_timeout();
    program.call("close", timeout, session.close(timeout)).await.unwrap_or(Ok(()))
}

/// Whether a processor uses no `TransactSession`.
pub(super) fn sends_offsets_by_hand(sim: &Sim, plan: &ProgramPlan) -> bool {
    sim.plan.choices.has(&format!("{}-offsets-by-hand", plan.name), 25)
}

async fn run_session(program: &Arc<Program>, session: &mut TransactSession) -> Result<()> {
    let control = session.control();
    let is_stopped = || program.sim.history().transactions.stopped_until > program.sim.now();
    // The transaction that was dropped during its commit. If that fails, the next call says so.
    let mut committing: Option<Attempt<'_>> = None;
    while !program.is_stopping() && !is_stopped() {
        let result = match (program.poll(session.next()).await, committing.take()) {
            (None, _) => Ok(()),
            (Some(Ok(None)), _) => break,
            (Some(Ok(Some(batch))), _) => {
                handle_batch(program, batch, &control).await.map(|open| committing = open)
            }
            (Some(Err(error)), Some(attempt)) if error.kind() == ErrorKind::Aborted => {
                attempt.note_result(false);
                Err(error)
            }
            (Some(Err(error)), _) => Err(error),
        };
        if let Err(error) = result {
            program.tolerate(error).await?;
        }
    }
    Ok(())
}

/// Returns the transaction if the program has dropped it while its commit continues.
async fn handle_batch<'a>(
    program: &'a Arc<Program>,
    mut batch: TransactBatch<'_>,
    control: &GroupControl,
) -> Result<Option<Attempt<'a>>> {
    let attempt = Attempt::begin(program);
    for record in batch.records() {
        let record = record?;
        let partition = (record.topic.to_string(), record.partition);
        (program.sim.history().transactions.first_returned.entry(partition))
            .and_modify(|first| *first = record.offset.min(*first))
            .or_insert(record.offset);
        attempt.send(Sink::Batch(&batch), OUTPUT, Some(InputId::of(&record))).await?;
    }
    program.work().await;
    // These are calls that a program would make out of habit from a plain consumer loop. They must
    // not separate the offsets from the results.
    if program.has("rewinds-in-a-batch") {
        let _refused = control.rewind();
    }
    if program.has("commits-in-a-batch") {
        drop(control.commit_async());
    }
    if program.makes_mistake("closes-from-other-task", 40) {
        control.close();
    }
    if program.does("handler-fails", 6) {
        attempt.note_result(false);
        return Ok(None);
    }
    attempt.note_positions(control);
    loop {
        attempt.note_commit_call();
        match program.call("commit of a batch", program.plan.max_block(), batch.commit()).await {
            None => {}
            Some(Ok(TransactionOutcome::Aborted(cause))) => {
                attempt.note_result(false);
                return Err(cause);
            }
            Some(Ok(_)) => {
                attempt.note_result(true);
                return Ok(None);
            }
            Some(Err(error)) if error.kind() == ErrorKind::Aborted => {
                attempt.note_result(false);
                return Err(error);
            }
            Some(Err(error)) => program.tolerate(error).await?,
        }
        if program.is_stopping() || program.rng().one_in(2) {
            return Ok(Some(attempt));
        }
    }
}
