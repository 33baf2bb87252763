//! The main task of a producer's program. It builds a producer, starts the writers, and replaces
//! the producer when it must or wants to.

use std::sync::Arc;
use std::time::Duration;

use milena::{ErrorCode, Producer};
use milena_core::config::Acks;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use super::recorder::ProducerRecorder;
use super::session::Session;
use super::surge::{self, Surges};
use super::writer::Writer;
use crate::checkers::liveness::RECOVERY;
use crate::note;
use crate::plan::{ProducerPlan, ms, secs};
use crate::process::{Process, held_bytes, spawn};
use crate::rng::SimRng;
use crate::sim::{Phase, Sim};

/// How a program ends its producer.
#[derive(Debug, Clone, Copy)]
enum Ending {
    /// `close` with this timeout.
    Close(Duration),
    /// `close`, whose future is dropped after this time.
    DropClose(Duration),
    /// A plain drop.
    Drop,
}

/// How long the program tries to reach all partitions when the input has ended.
pub(super) fn proof_time(plan: &ProducerPlan) -> Duration {
    if plan.can_work() { RECOVERY + plan.recovery_time() * 2 } else { Duration::ZERO }
}

/// The timeout of a `close` that is meant to deliver all records.
pub(super) fn close_timeout(plan: &ProducerPlan) -> Duration {
    if plan.can_work() { plan.config.delivery_timeout.min(secs(120)) } else { secs(3) }
}

pub(super) async fn run(recorder: ProducerRecorder) {
    let ProducerRecorder { sim, plan, .. } = &recorder;
    let mut background = Vec::new();
    let mut writers = Vec::new();
    let mut proof_deadline = None;
    let first_client = recorder.update_machine(|machine| machine.clients);
    loop {
        let client = recorder.update_machine(|machine| machine.clients);
        let mut rng = sim.plan.choices.rng(&format!("{}/client-{client}", plan.name));
        let (session, producer) = match Session::open(&recorder) {
            Ok(opened) => opened,
            Err(error) => return recorder.report("no producer", format_args!("{error}")),
        };
        let (handovers, received) = mpsc::unbounded_channel();
        let collector = spawn(Arc::clone(&session).collect(received));
        let mut writer = || Writer::new(&session, &producer, &handovers, rng.fork());
        let prover = writer();
        writers.retain(|task: &JoinHandle<()>| !task.is_finished());
        for _ in 0..plan.tasks {
            writers.push(spawn(writer().run()));
        }
        if let Some(surge) = plan.surge {
            writers.push(spawn(Surges::new(surge, &session, &producer, &handovers).run()));
        }
        let ending = wait_for_ending(&session, &mut rng).await;
        let has_failed = session.is_over();
        session.end();
        if sim.phase() >= Phase::Draining && proof_deadline.is_none() {
            wait_for_backlog(&session).await;
            proof_deadline = Some(sim.now() + proof_time(plan));
        }
        match proof_deadline.filter(|_| !has_failed) {
            Some(deadline) => prove_recovery(&recorder, prover, deadline).await,
            None => drop(prover),
        }
        drop(handovers);
        background.extend(end(&session, producer, collector, ending).await);
        let has_recovered = recorder.update_machine(|machine| machine.has_recovered);
        if proof_deadline.is_some_and(|deadline| has_recovered || sim.now() >= deadline) {
            break;
        }
        sleep(rng.time(ms(1), ms(300))).await;
    }
    // A dropped producer may still be delivering its records, and a writer whose `send` waits still
    // holds a clone of it.
    let expired_at = sim.now() + close_timeout(plan);
    let is_busy = || {
        !writers.iter().all(JoinHandle::is_finished)
            || Process::current().has_connections()
            || has_unanswered_records(&recorder, first_client)
    };
    while !background.is_empty() && is_busy() && sim.now() < expired_at {
        sleep(ms(500)).await;
    }
    for collector in background {
        let _panic_is_reported = collector.await;
    }
    drop(writers);
    // The tasks of the connections end a moment after their driver.
    sleep(ms(100)).await;
    recorder.update_machine(|machine| machine.memory.at_end = held_bytes());
}

/// Whether a record of this process has neither a known result nor an acknowledgement on the wire.
fn has_unanswered_records(
    ProducerRecorder { sim, id, .. }: &ProducerRecorder,
    first_client: u32,
) -> bool {
    let history = sim.history();
    let mut queued = history
        .sent_by(*id)
        .filter(|sent| sent.queued.is_some_and(|queued| queued.client >= first_client));
    queued.any(|sent| sent.outcome.is_none() && !sent.has_response(ErrorCode::NONE))
}

/// Waits until the input ends, the producer fails, or the program wants a new one.
async fn wait_for_ending(session: &Session, rng: &mut SimRng) -> Ending {
    let ProducerRecorder { sim, plan, .. } = &session.recorder;
    let orderly = Ending::Close(close_timeout(plan));
    let lifetime = rng.time(ms(0), secs(8));
    let short = rng.time(ms(0), ms(100));
    // A dropped producer goes on for delivery.timeout.ms.
    let plain =
        if close_timeout(plan) == plan.config.delivery_timeout { Ending::Drop } else { orderly };
    let sudden =
        [orderly, Ending::Close(ms(0)), Ending::Close(short), Ending::DropClose(short), plain];
    let sudden = rng.pick(&sudden);
    let rebuild = async {
        sleep(lifetime).await;
        if !plan.usage.rebuilds || sim.phase() != Phase::Running {
            std::future::pending::<()>().await;
        }
    };
    tokio::select! {
        biased;
        () = session.ended() => orderly,
        () = input_ended(sim) => orderly,
        () = rebuild => sudden,
    }
}

async fn input_ended(sim: &Sim) {
    while sim.phase() < Phase::Draining {
        sim.phase_changed.notified().await;
    }
}

/// Waits while the producer works through its backlog, so that the records of `prove_recovery` do
/// not have to wait behind it.
///
/// The backlog moves as long as further records go out for the first time. Retries do not count,
/// because they can go on forever.
async fn wait_for_backlog(Session { recorder, client, .. }: &Session) {
    let ProducerRecorder { sim, id, plan } = recorder;
    let started_at = sim.now();
    loop {
        let mut moved_at = started_at;
        let mut largest = None;
        for sent in sim
            .history()
            .sent_by(*id)
            .filter(|sent| sent.queued.is_some_and(|queued| queued.client == *client))
        {
            moved_at = sent.attempts.first().map_or(moved_at, |first| first.at.max(moved_at));
            let is_written = sent.has_response(ErrorCode::NONE)
                || (plan.config.acks == Acks::None && !sent.attempts.is_empty());
            largest = largest
                .max((sent.outcome.is_none() && !is_written).then_some(sent.content.size as u64));
        }
        // The narrowest link carries ten bytes in a millisecond.
        if largest.is_none_or(|bytes| sim.now() > moved_at + secs(3) + ms(bytes / 10)) {
            return;
        }
        sleep(ms(500)).await;
    }
}

/// Sends records until each partition has accepted one.
async fn prove_recovery(recorder: &ProducerRecorder, mut prover: Writer, deadline: Duration) {
    let attempts = async {
        loop {
            match prover.reach_all_partitions().await {
                Ok(true) => return recorder.update_machine(|machine| machine.has_recovered = true),
                Err(error) if error.is_fatal() => return,
                _ => sleep(ms(500)).await,
            }
        }
    };
    let _checker_decides = timeout(deadline.saturating_sub(recorder.sim.now()), attempts).await;
}

/// Ends a producer. Returns the collector if it still waits for results.
async fn end(
    session: &Arc<Session>,
    producer: Producer,
    collector: JoinHandle<()>,
    ending: Ending,
) -> Option<JoinHandle<()>> {
    let recorder = &session.recorder;
    note!(recorder.sim.trace, "c{} ends its producer: {ending:?}", recorder.id);
    let (Ending::Close(grace) | Ending::DropClose(grace)) = ending else {
        recorder.sim.visit("a producer was dropped without close");
        let deadline = recorder.sim.now() + recorder.plan.config.delivery_timeout;
        recorder.update_machine(|machine| machine.close_deadlines.insert(session.client, deadline));
        return Some(collector);
    };
    let deadline = recorder.sim.now() + grace;
    recorder.update_machine(|machine| machine.close_deadlines.insert(session.client, deadline));
    let (limit, patience) = match ending {
        Ending::Close(limit) => (limit, Duration::MAX),
        _ => (close_timeout(&recorder.plan), grace),
    };
    let from = recorder.sim.now();
    let Ok(result) = timeout(patience, producer.close(limit)).await else { return Some(collector) };
    recorder.note_end("`close`", from, limit);
    if result.is_err() {
        recorder.sim.visit("close reported undelivered records");
    }
    // All calls and deliveries end with the producer.
    let closed_at = recorder.sim.now();
    let _panic_is_reported = collector.await;
    recorder.note_end("a call after `close`", closed_at, Duration::ZERO);
    session.note_closed(&result);
    if recorder.plan.surge.is_some() {
        surge::check_buffer_is_free(recorder, &producer).await;
    }
    None
}
