//! Programs with a plain transactional producer: a writer of the ledger, and a processor that sends
//! its offsets by hand.

use std::sync::Arc;

use milena::producer::{PreparedTransaction, Transaction};
use milena::{ErrorKind, GroupConsumer, Result, TransactionalProducer};

use super::sending::{Attempt, Sink};
use crate::history::InputId;
use crate::plan::{LEDGER, OUTPUT, ms};
use crate::sim::Phase;
use crate::supervisor::Program;

/// Writes transactions until one is committed after the input has ended.
pub(super) async fn write(program: Arc<Program>) -> Result<()> {
    run(&program, None).await
}

/// Builds the producer. With two phases, it ends the transaction that an earlier instance has
/// prepared.
pub(super) async fn build_producer(program: &Program) -> Result<Option<TransactionalProducer>> {
    let sim = &program.sim;
    let limit = program.plan.max_block();
    let mut builder =
        TransactionalProducer::from_properties(program.properties(&program.plan.producer));
    if has_two_phases(program) {
        builder = builder.keep_prepared();
    }
    let Some(mut producer) = program.call("build", limit, builder.build()).await.transpose()?
    else {
        return Ok(None);
    };
    sim.history().instances[program.instance].initialized_at = Some(sim.now());
    if has_two_phases(program) {
        // Only the newest instance may decide, because a successor may be about to do so.
        if !is_newest(program) {
            return Ok(None);
        }
        let decided = sim.history().transactions.decided.get(&program.plan.name).copied();
        let decided = decided.map(|(id, epoch)| PreparedTransaction::new(id, epoch));
        let outcome = program.bounded("complete", limit, producer.complete(decided)).await?;
        program.note(format_args!("completes {decided:?}: {outcome:?}"));
    }
    Ok(Some(producer))
}

fn has_two_phases(program: &Program) -> bool {
    program.plan.producer.get("transaction.two.phase.commit.enable") == Some("true")
}

/// Runs transactions. With a consumer, each one has the results and the offsets of a poll.
pub(super) async fn run(
    program: &Arc<Program>,
    mut consumer: Option<&mut GroupConsumer>,
) -> Result<()> {
    let Some(mut producer) = build_producer(program).await? else { return Ok(()) };
    // The transaction that was dropped during its commit. `begin` and `close` report its result.
    let mut committing: Option<Attempt<'_>> = None;
    while !program.is_stopping() {
        let mut transaction = match program
            .call("begin", program.plan.max_block(), producer.begin())
            .await
        {
            None => continue,
            Some(Ok(transaction)) => transaction,
            Some(Err(error)) => {
                if let Some(attempt) = committing.take_if(|_| error.kind() == ErrorKind::Aborted) {
                    attempt.note_result(false);
                }
                program.tolerate(error).await?;
                continue;
            }
        };
        committing.take().inspect(|attempt| attempt.note_result(true));
        let is_last = consumer.is_none() && program.sim.phase() >= Phase::Draining;
        let filled = match &mut consumer {
            Some(consumer) => process_poll(program, &mut transaction, consumer).await?,
            None => Some(write_entries(program, &transaction).await),
        };
        let Some((attempt, sent)) = filled else { continue };
        // A careless writer commits although a record has failed.
        let may_commit = sent.is_ok() || (consumer.is_none() && program.does("ignores-errors", 2));
        if let Err(error) = sent {
            program.tolerate(error).await?;
        }
        if !may_commit || program.does("handler-fails", 4) {
            abort(program, transaction, attempt).await?;
        } else {
            match commit(program, transaction, attempt).await? {
                None => committing = Some(attempt),
                Some(true) if is_last => {
                    program.sim.history().instances[program.instance].is_done = true;
                    break;
                }
                Some(_) => {}
            }
        }
        if consumer.is_none() {
            program
                .pause(if program.sim.phase() == Phase::Running { ms(600) } else { ms(3_000) })
                .await;
        }
    }
    let timeout = program.close_timeout();
    let closed = program.call("close", timeout, producer.close(timeout)).await;
    match (committing, &closed) {
        (Some(attempt), Some(Ok(()))) => attempt.note_result(true),
        (Some(attempt), Some(Err(error))) if error.kind() == ErrorKind::Aborted => {
            attempt.note_result(false);
        }
        _ => {}
    }
    closed.unwrap_or(Ok(()))
}

/// Sends a few records, from two futures at once.
async fn write_entries<'a>(
    program: &'a Arc<Program>,
    transaction: &Transaction<'_>,
) -> (Attempt<'a>, Result<()>) {
    let attempt = Attempt::begin(program);
    let send_to = |topic| async move {
        let count = program.rng().below(4);
        for _ in 0..count {
            attempt.send(Sink::Transaction(transaction), topic, None).await?;
        }
        Ok(())
    };
    let (entries, copies): (Result<()>, Result<()>) =
        tokio::join!(biased; send_to(LEDGER), send_to(OUTPUT));
    program.work().await;
    (attempt, entries.and(copies))
}

/// Sends a result for each record of a poll, and the offsets. Returns None if there was no poll.
async fn process_poll<'a>(
    program: &'a Arc<Program>,
    transaction: &mut Transaction<'_>,
    consumer: &mut GroupConsumer,
) -> Result<Option<(Attempt<'a>, Result<()>)>> {
    // The last transaction has ended. After a commit, this changes nothing.
    consumer.control().rewind()?;
    let records = match program.poll(consumer.poll()).await {
        Some(Ok(Some(records))) => records,
        Some(Err(error)) => return program.tolerate(error).await.map(|()| None),
        Some(Ok(None)) | None => return Ok(None),
    };
    let attempt = Attempt::begin(program);
    let sent = async {
        for record in &records {
            attempt
                .send(Sink::Transaction(transaction), OUTPUT, Some(InputId::of(&record?)))
                .await?;
        }
        program.work().await;
        attempt.note_positions(&consumer.control());
        let limit = program.plan.max_block();
        // The offsets of a dropped call are still sent, and the commit fails if they do.
        program
            .call("send_offsets", limit, transaction.send_offsets(consumer))
            .await
            .unwrap_or(Ok(()))
    };
    Ok(Some((attempt, sent.await)))
}

/// Aborts with a call, or by dropping the transaction.
async fn abort(
    program: &Program,
    mut transaction: Transaction<'_>,
    attempt: Attempt<'_>,
) -> Result<()> {
    attempt.note_result(false);
    if program.rng().one_in(2) {
        return Ok(());
    }
    match program.call("abort", program.plan.max_block(), transaction.abort()).await {
        Some(Err(error)) => program.tolerate(error).await,
        Some(Ok(())) | None => Ok(()),
    }
}

/// Returns whether the transaction is committed. None if the program has dropped it while the
/// commit continues.
async fn commit(
    program: &Program,
    mut transaction: Transaction<'_>,
    attempt: Attempt<'_>,
) -> Result<Option<bool>> {
    let limit = program.plan.max_block();
    if has_two_phases(program) {
        let prepared = loop {
            match program.call("prepare", limit, transaction.prepare()).await {
                None => {}
                Some(Ok(prepared)) => break prepared,
                Some(Err(error)) if error.kind() == ErrorKind::Aborted => {
                    attempt.note_result(false);
                    return program.tolerate(error).await.map(|()| Some(false));
                }
                Some(Err(error)) if program.is_stopping() => return Err(error),
                Some(Err(error)) => program.tolerate(error).await?,
            }
        };
        attempt.note_commit_call();
        if decide(program, prepared) {
            attempt.note_result(true);
        }
        program.work().await;
    }
    loop {
        attempt.note_commit_call();
        match program.call("commit", limit, transaction.commit()).await {
            None => {}
            Some(Ok(())) => {
                attempt.note_result(true);
                return Ok(Some(true));
            }
            Some(Err(error)) if error.kind() == ErrorKind::Aborted => {
                attempt.note_result(false);
                return program.tolerate(error).await.map(|()| Some(false));
            }
            Some(Err(error)) => program.tolerate(error).await?,
        }
        if program.is_stopping() || program.rng().one_in(2) {
            program.sim.visit("transactions: one was dropped during its commit");
            return Ok(None);
        }
    }
}

/// Stores the decision in the program's database. Returns whether it is stored.
fn decide(program: &Program, prepared: PreparedTransaction) -> bool {
    let is_newest = is_newest(program);
    if is_newest {
        let decision = (prepared.producer_id, prepared.epoch);
        program.sim.history().transactions.decided.insert(program.plan.name.clone(), decision);
    }
    is_newest
}

/// The program's database accepts only its newest instance.
fn is_newest(program: &Program) -> bool {
    let instances = &program.sim.history().instances;
    instances[program.instance + 1..]
        .iter()
        .all(|later| later.machine != instances[program.instance].machine)
}
