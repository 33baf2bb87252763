//! Transactions: writers fill a ledger, processors copy it and the topic exactly once, and an
//! auditor reads with read_committed.
//!
//! Start with `processor.rs` and `writer.rs`, the programs. The supervisor lets their processes
//! fail, and `broker_faults.rs` hits a coordinator or a leader during a chosen request.

pub(crate) mod broker_faults;
mod processor;
mod reader;
mod sending;
mod writer;

use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use crate::checkers::exactly_once;
use crate::operator::{offsets, topics};
use crate::plan::{
    LEDGER, OUTPUT, OWN_PARTITIONS, PROCESSOR_GROUP, ProgramPlan, RENEWAL_INTERVAL, secs,
};
use crate::sim::Sim;
use crate::supervisor::supervise;

/// The time for the remaining work in a healthy cluster, apart from the recovery of the clients.
const WORK_TIMEOUT: Duration = secs(120);
/// Programs that need longer repeat their work forever.
const RUN_TIME_MAX: Duration = secs(3_000);
const PAUSE_MAX: Duration = secs(20);
/// How long all processors are stopped after a long idle period.
const DEPLOYMENT: Duration = secs(10);
/// The largest metadata.max.age.ms of a program that works.
const METADATA_MAX_AGE: Duration = secs(300);

/// Creates the topics of the transactions. Returns whether they exist.
pub(crate) async fn create_topics(sim: &Sim, until: Instant) -> bool {
    let Some(plan) = &sim.plan.transactions else { return true };
    topics::create(sim, LEDGER, OWN_PARTITIONS, &plan.topic_settings(LEDGER), until).await
        && topics::create(sim, OUTPUT, OWN_PARTITIONS, &plan.topic_settings(OUTPUT), until).await
}

/// Starts the programs. Their faults end at `until`.
pub(crate) fn start(sim: &Arc<Sim>, tasks: &mut JoinSet<()>, until: Instant) {
    let Some(plan) = &sim.plan.transactions else { return };
    sim.visit(&format!(
        "transactions: version {}",
        plan.broker.get("transaction.version").unwrap_or("2")
    ));
    let mut machines = sim.plan.member_ids();
    for (program, machine) in plan.processors.iter().zip(&mut machines) {
        tasks.spawn(supervise(
            Arc::clone(sim),
            machine,
            program.clone(),
            until,
            processor::process,
        ));
    }
    for (program, machine) in plan.writers.iter().zip(&mut machines) {
        sim.history().transactions.writers.push(machine);
        tasks.spawn(supervise(Arc::clone(sim), machine, program.clone(), until, writer::write));
    }
    for (program, machine) in plan.readers.iter().zip(&mut machines) {
        tasks.spawn(supervise(Arc::clone(sim), machine, program.clone(), until, reader::read));
    }
}

/// Lets the processors idle for longer than offsets are kept, and then restarts them. Their offsets
/// must still exist (behaviour transactions_82).
pub(crate) async fn pass_quiet_night(sim: &Sim) {
    let Some(plan) = sim.plan.transactions.as_ref().filter(|plan| plan.has_quiet_night) else {
        return;
    };
    let renews = |plan: &ProgramPlan| {
        // A renewal is a transaction, so it needs a timeout that allows a few round trips.
        let has_time =
            plan.producer.number("transaction.timeout.ms").is_none_or(|timeout| timeout >= 1_000);
        has_time && !plan.is_extreme() && !processor::sends_offsets_by_hand(sim, plan)
    };
    if !plan.processors.iter().all(renews) || !wait_for_end(sim).await {
        return;
    }
    let evening = sim.now();
    // Offsets that are about to expire now are either renewed or gone after this time.
    sleep(RENEWAL_INTERVAL * 2).await;
    let before = offsets::committed(sim, PROCESSOR_GROUP).await;
    let retention = sim.history().cluster.offsets_retention.unwrap_or_default();
    sleep(retention + secs(10)).await;
    let machines: Vec<_> = sim.plan.member_ids().take(plan.processors.len()).collect();
    let is_undisturbed =
        sim.history().instances.iter().filter(|of| machines.contains(&of.machine)).all(|of| {
            of.ended_at.is_none_or(|at| at < evening)
                && of.errors.iter().all(|error| error.at < evening)
        });
    // A coordinator deletes offsets of subscribed topics only while the group is empty.
    sim.history().transactions.stopped_until = sim.now() + DEPLOYMENT;
    sleep(DEPLOYMENT).await;
    let after = offsets::committed(sim, PROCESSOR_GROUP).await;
    if let Some((before, after)) = before.zip(after).filter(|_| is_undisturbed) {
        sim.visit("transactions: a quiet night has passed");
        let mut history = sim.history();
        // The next consumer cannot use an offset that retention has passed, so nothing renews it.
        let is_in_log = |(topic, index): &(String, i32), offset: i64| {
            offset
                >= history.log_start_offset(history.archive.topic_id(topic), *index, Duration::MAX)
        };
        let expired =
            before.iter().find(|(at, offset)| !after.contains_key(at) && is_in_log(at, **offset));
        let violation = expired
            .map(|of| format!("offset expired: {of:?}, after a short stop of its processor"));
        history.broken.extend(violation);
    }
}

/// Whether the programs have done all their work.
pub(crate) fn has_ended(sim: &Sim) -> bool {
    exactly_once::is_finished(&sim.history())
}

/// Waits until the programs have done all their work. Returns false when they should have done it.
pub(crate) async fn wait_for_end(sim: &Sim) -> bool {
    let Some(plan) = &sim.plan.transactions else { return true };
    sim.history().transactions.rules = plan.rules(&sim.plan.choices);
    let mut until = Instant::now() + WORK_TIMEOUT + plan.recovery_time();
    if sim.plan.partitions_max > sim.plan.partitions {
        // Only a routine refresh shows new partitions to the leader of a classic group.
        until += METADATA_MAX_AGE;
    }
    let mut pause = secs(1);
    let mut reads = 0;
    while Instant::now() < until {
        if has_ended(sim) {
            return true;
        }
        sleep(pause).await;
        // Check less and less often, because each check reads the whole history.
        pause = (pause * 5 / 4).min(PAUSE_MAX);
        // Small fetches can make the auditor slow.
        let read = sim.history().transactions.passes.iter().map(|pass| pass.reads.len()).sum();
        if std::mem::replace(&mut reads, read) < read && sim.now() < RUN_TIME_MAX {
            until = until.max(Instant::now() + WORK_TIMEOUT);
        }
    }
    false
}
