//! After a destructive world has recovered, new clients with new topics, groups and transactional
//! ids must have all guarantees.
//!
//! A producer fills a topic, a `TransactSession` copies it, and a member reads the copy. If the
//! world has a share group, a new one reads the topic too. Halfway through, all these readers and
//! one broker restart, so the coordinators load what they have written into their damaged logs.
//! Each record must arrive exactly once, and in order.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use milena::producer::{TransactSession, TransactionOutcome};
use milena::{Error, GroupConsumer, Record, Result, ShareConsumer, TransactionalProducer};
use parking_lot::Mutex;
use tokio::time::{sleep, timeout};

use super::programs::{
    Absence, CLOSE_TIMEOUT, LogEntry, POLL_TIMEOUT, ReaderKind, ScriptedReader, ScriptedWriter,
    StoppableProcess, by_partition,
};
use super::{ScriptResult, create_topic, wait_for_replicas, wait_until_resolved};
use crate::choices::DrawnSettings;
use crate::faults::{Stop, stop};
use crate::plan::{ClusterPlan, ms};
use crate::share_worker::alter_group;
use crate::sim::Sim;

const INPUT: &str = "new-orders";
const OUTPUT: &str = "new-invoices";
const SHARE_GROUP: &str = "new-mailers";
const PARTITIONS: i32 = 2;
const COPIER_MACHINE: u32 = 82;
const WORKER_MACHINE: u32 = 83;
/// A session.timeout.ms that the brokers of every world accept.
const SESSION_TIMEOUT_MS: &str = "6000";

/// The records that the share group has accepted.
type Accepted = Arc<Mutex<Vec<LogEntry>>>;

pub(crate) async fn play(sim: &Arc<Sim>) -> ScriptResult {
    let mut rng = sim.plan.choices.rng("script");
    for topic in [INPUT, OUTPUT] {
        create_topic(sim, topic, PARTITIONS, &ClusterPlan::plain_topic_settings()).await?;
    }
    let has_share_group = sim.plan.share.is_some();
    if has_share_group {
        let mut settings = DrawnSettings::default();
        settings.set("share.auto.offset.reset", "earliest");
        alter_group(sim, SHARE_GROUP, settings).await;
    }
    let kind = rng.pick(&[ReaderKind::ClassicMember, ReaderKind::Kip848Member]);
    let mut settings = DrawnSettings::default();
    settings.set("isolation.level", "read_committed");
    if kind == ReaderKind::ClassicMember {
        settings.set("session.timeout.ms", SESSION_TIMEOUT_MS);
    }
    let mut reader = ScriptedReader::start(sim, OUTPUT, PARTITIONS, kind, settings).await?;
    let mut writer = ScriptedWriter::start(sim, INPUT, PARTITIONS);
    let mut written = Vec::new();
    let accepted = Accepted::default();
    for label in ["first", "second"] {
        if !written.is_empty() {
            let host = rng.pick(&Vec::from_iter(sim.hosts.iter().filter(|host| host.is_in_use())));
            stop(sim, host, Stop::Clean).await;
            host.start(sim).await;
            wait_for_replicas(sim).await?;
            reader.come_back(Absence::Stopped);
        }
        written.extend(writer.write(label, 3).await?);
        let copier = StoppableProcess::start(sim, COPIER_MACHINE, |is_stopping| {
            keep_copying(Arc::clone(sim), is_stopping)
        });
        reader.wait_for(&written).await?;
        copier.stop(sim).await?;
        reader.leave(Absence::Stopped).await?;
        if has_share_group {
            run_share_group(sim, &written, &accepted).await?;
        }
    }
    // The markers and the aborted copies move the offsets of the results.
    let values =
        |entries| by_partition(entries).into_iter().map(|entry| (entry.partition, entry.value));
    let received = reader.received();
    if !values(received.entries.clone()).eq(values(written)) || !received.errors.is_empty() {
        return Err(format!("wrong results for new clients: {received:?}"));
    }
    Ok(())
}

/// Starts the copier again after an error, because the brokers of some worlds let a
/// transactional.id expire within seconds.
async fn keep_copying(sim: Arc<Sim>, is_stopping: Arc<AtomicBool>) {
    let mut has_aborted = false;
    while !is_stopping.load(Ordering::Relaxed) {
        let Err(error) = copy(&sim, &is_stopping, &mut has_aborted).await else { return };
        sim.ignore_error(&error);
        sleep(ms(200)).await;
    }
}

/// Copies the input. The first transaction is aborted.
async fn copy(sim: &Sim, is_stopping: &AtomicBool, has_aborted: &mut bool) -> Result<()> {
    let bootstrap = sim.plan.bootstrap();
    let mut consumer = GroupConsumer::from_properties([
        ("bootstrap.servers", &*bootstrap),
        ("group.id", "new-copiers"),
        ("session.timeout.ms", SESSION_TIMEOUT_MS),
        ("auto.offset.reset", "earliest"),
        ("isolation.level", "read_committed"),
        ("enable.auto.commit", "false"),
    ])
    .build()?;
    consumer.subscribe([INPUT])?;
    let properties = [("bootstrap.servers", &*bootstrap), ("transactional.id", "new-copier")];
    let producer = TransactionalProducer::from_properties(properties).build().await?;
    let mut session = TransactSession::new(consumer, producer)?;
    while !is_stopping.load(Ordering::Relaxed) {
        let Ok(next) = timeout(POLL_TIMEOUT, session.next()).await else { continue };
        let mut batch =
            next?.ok_or_else(|| Error::other("the session has ended, but it is not closed"))?;
        for record in batch.records() {
            let entry = LogEntry::of(&record?);
            batch.send(Record::to(OUTPUT).partition(entry.partition).value(&entry.value)).await?;
        }
        if std::mem::replace(has_aborted, true) {
            // After an abort, the session returns the records again.
            if let TransactionOutcome::Aborted(cause) = batch.commit().await? {
                sim.ignore_error(&cause);
            }
        } else {
            // Let the records reach the log before the dropped batch aborts them.
            sleep(ms(500)).await;
        }
    }
    session.close(CLOSE_TIMEOUT).await
}

/// Runs a worker until the group has accepted all records. It must not get one that an earlier
/// worker has accepted.
async fn run_share_group(
    sim: &Arc<Sim>,
    written: &[LogEntry],
    accepted: &Accepted,
) -> ScriptResult {
    let own_sim = Arc::clone(sim);
    let own_accepted = Arc::clone(accepted);
    let worker = StoppableProcess::start(sim, WORKER_MACHINE, |is_stopping| async move {
        if let Err(error) = accept_records(&own_sim, &own_accepted, &is_stopping).await {
            own_sim.history().broken.push(format!("the new worker has failed: {error}"));
        }
    });
    wait_until_resolved(|| {
        let missing = written.iter().find(|entry| !accepted.lock().contains(entry))?;
        Some(format!("never delivered to a new share group: {missing:?}"))
    })
    .await?;
    worker.stop(sim).await?;
    if accepted.lock().len() > written.len() {
        return Err(format!("delivered again to a new share group: {:?}", accepted.lock()));
    }
    Ok(())
}

async fn accept_records(sim: &Sim, accepted: &Accepted, is_stopping: &AtomicBool) -> Result<()> {
    let properties =
        [("bootstrap.servers", sim.plan.bootstrap()), ("group.id", SHARE_GROUP.to_owned())];
    let mut queue = ShareConsumer::from_properties(properties).build()?;
    queue.subscribe([INPUT])?;
    while !is_stopping.load(Ordering::Relaxed) {
        let Ok(records) = timeout(POLL_TIMEOUT, queue.poll()).await else { continue };
        let entries: Vec<_> =
            records?.into_iter().flatten().map(|record| LogEntry::of(&record)).collect();
        // A record whose acknowledgement has failed may be delivered again.
        let results = queue.commit_per_partition().await;
        let has_failed = |entry: &LogEntry| {
            results.iter().any(|(of, result)| of.partition == entry.partition && result.is_err())
        };
        accepted.lock().extend(entries.into_iter().filter(|entry| !has_failed(entry)));
    }
    queue.close(CLOSE_TIMEOUT).await
}
