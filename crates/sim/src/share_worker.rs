//! The program of a member of a share group. It accepts, releases, rejects, renews and detaches
//! records.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use milena::admin::{ConfigAlteration, ConfigResource};
use milena::consumer::AcknowledgementFailure;
use milena::{Admin, Result, ShareConsumer, ShareRecord, TopicPartition};
use parking_lot::Mutex;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use crate::checkers::share_group;
use crate::choices::DrawnSettings;
use crate::history::InputId;
use crate::note;
use crate::operator::topics;
use crate::plan::{DEAD_LETTERS, LEDGER, SHARE_GROUP, TOPIC, ms, secs};
use crate::process::{self, Process};
use crate::sim::Sim;
use crate::supervisor::{Program, supervise};

/// All workers always release the record at this offset, until the leader gives it up.
const POISONED_OFFSET: i64 = 7;
/// The time for the remaining records in a healthy cluster, apart from the recovery of the clients.
const WORK_TIMEOUT: Duration = secs(120);

/// An acknowledgement that ends the deliveries of its record, and that no commit has reported yet.
struct Unconfirmed {
    partition: TopicPartition,
    record: InputId,
    /// Whether a running commit covers it.
    is_committing: bool,
}

struct Worker {
    program: Arc<Program>,
    is_implicit: bool,
    unconfirmed: Mutex<Vec<Unconfirmed>>,
}

async fn work(program: Arc<Program>) -> Result<()> {
    let mut queue =
        ShareConsumer::from_properties(program.properties(&program.plan.consumer)).build()?;
    queue.subscribe([TOPIC, LEDGER])?;
    let is_implicit = program.plan.consumer.get("share.acknowledgement.mode") != Some("explicit");
    let worker = Arc::new(Worker {
        program: Arc::clone(&program),
        is_implicit,
        unconfirmed: Mutex::default(),
    });
    'polls: while !program.is_stopping() {
        let records = match program.poll(queue.poll()).await {
            None => Vec::new(),
            Some(Ok(None)) => break,
            Some(Ok(Some(records))) => records,
            Some(Err(error)) => {
                program.tolerate(error).await?;
                continue;
            }
        };
        if !records.is_empty() {
            program.work().await;
        }
        for record in records {
            if program.does("handler-fails", 40) {
                program
                    .sim
                    .visit("share group: a worker closed with records that it had not handled");
                break 'polls;
            }
            worker.handle(record);
        }
        if program.makes_mistake("closes-from-other-task", 40) {
            queue.control().close();
        }
        if program.rng().one_in(2) {
            worker.commit(&mut queue).await;
        }
        if program.does("subscribes-again", 30) {
            queue.unsubscribe();
            program.pause(secs(2)).await;
            queue.subscribe([TOPIC, LEDGER])?;
        }
    }
    let timeout = program.close_timeout();
    if program.rng().one_in(4) {
        drop(queue);
        sleep(timeout).await;
        return Ok(());
    }
    program.call("close", timeout, queue.close(timeout)).await.unwrap_or(Ok(()))
}

impl Worker {
    fn handle(self: &Arc<Self>, record: ShareRecord) {
        let program = &self.program;
        program.sim.history().share.records.entry(InputId::of(&record)).or_default().is_returned =
            true;
        if program.does("renews", 8) {
            record.renew();
        } else if program.does("detaches", 6) {
            process::spawn(Arc::clone(self).handle_detached(record.detach()));
        } else {
            self.acknowledge(&record, self.is_implicit);
        }
    }

    async fn handle_detached(self: Arc<Self>, record: ShareRecord) {
        if self.program.rng().one_in(2) {
            record.keep_locked(secs(6));
        }
        let longest = ms(self.program.rng().pick(&[10, 500, 8_000]));
        self.program.pause(longest).await;
        if !self.program.does("handler-fails", 5) {
            self.acknowledge(&record, false);
        }
    }

    fn acknowledge(&self, record: &ShareRecord, is_implicit: bool) {
        let program = &self.program;
        let id = InputId::of(record);
        let is_released = (id.offset == POISONED_OFFSET && program.has("poisoned-record"))
            || program.does("releases", 5);
        let is_rejected = !is_released && program.does("rejects", 5);
        program.note(format_args!(
            "{}: delivery {} of {id:?} is released: {is_released}, rejected: {is_rejected}",
            record.topic, record.delivery_count
        ));
        if is_released {
            return record.release();
        }
        {
            let mut history = program.sim.history();
            let machine = history.instances[program.instance].machine;
            let queued = history.share.records.entry(id).or_default();
            if is_rejected { &mut queued.rejected_on } else { &mut queued.accepted_on }
                .insert(machine);
        }
        if is_rejected {
            record.reject();
        } else if !is_implicit {
            record.accept();
        }
        let partition = TopicPartition::new(Arc::clone(&record.topic), record.partition);
        self.unconfirmed.lock().push(Unconfirmed { partition, record: id, is_committing: false });
    }

    async fn commit(&self, queue: &mut ShareConsumer) {
        let program = &self.program;
        self.unconfirmed.lock().iter_mut().for_each(|sent| sent.is_committing = true);
        let limit =
            program.sim.plan.share.as_ref().map_or(ms(0), |share| share.commit_time(&program.plan));
        if let Some(results) = program.call("commit", limit, queue.commit_per_partition()).await {
            program.note(format_args!("has committed: {results:?}"));
            self.note_results(&results);
        }
    }

    fn note_results(&self, results: &BTreeMap<TopicPartition, Result<(), AcknowledgementFailure>>) {
        let sim = &self.program.sim;
        // The failure of a detached record can come with a commit that began before its
        // acknowledgement.
        self.unconfirmed.lock().retain(|sent| {
            let failure = results.get(&sent.partition).and_then(|result| result.as_ref().err());
            if failure.is_some_and(|failure| {
                failure.offsets.iter().any(|range| range.contains(&sent.record.offset))
            }) {
                sim.visit("share group: an acknowledgement failed");
                return false;
            }
            if sent.is_committing {
                let mut history = sim.history();
                let queued = history.share.records.entry(sent.record).or_default();
                queued.confirmed_at.get_or_insert(sim.now());
            }
            !sent.is_committing
        });
    }
}

/// Starts the workers. Their faults end at `until`.
pub(crate) fn start(sim: &Arc<Sim>, tasks: &mut JoinSet<()>, until: Instant) {
    let Some(plan) = &sim.plan.share else { return };
    sim.history().share.rules = Some(plan.rules());
    for (program, machine) in plan.workers.iter().zip(sim.plan.member_ids().rev()) {
        tasks.spawn(supervise(Arc::clone(sim), machine, program.clone(), until, work));
    }
}

/// Waits until the group has finished all records, or should have finished them.
pub(crate) async fn wait_for_end(sim: &Sim) {
    let Some(plan) = &sim.plan.share else { return };
    let mut until = Instant::now() + WORK_TIMEOUT + plan.recovery_time();
    let mut delivered = 0;
    while Instant::now() < until && !share_group::is_finished(&sim.history(), sim.now()) {
        sleep(secs(1)).await;
        // A member that leaves after each poll is slow, but it gets further records.
        let count = sim.history().share.records.len();
        if std::mem::replace(&mut delivered, count) < count {
            until = until.max(Instant::now() + WORK_TIMEOUT);
        }
    }
}

/// Stores the settings of the group before its first member starts, and creates its dead-letter
/// queue.
pub(crate) async fn configure_group(sim: &Arc<Sim>) {
    let Some(plan) = &sim.plan.share else { return };
    if plan.group.get("errors.deadletterqueue.topic.name").is_some() {
        let mut settings = DrawnSettings::default();
        settings.set("errors.deadletterqueue.group.enable", true);
        topics::create(sim, DEAD_LETTERS, 1, &settings, Instant::now() + WORK_TIMEOUT).await;
    }
    alter_group(sim, SHARE_GROUP, plan.group.clone()).await;
}

/// Stores the settings of a group with an admin client.
pub(crate) async fn alter_group(sim: &Arc<Sim>, group: &str, settings: DrawnSettings) {
    let group = ConfigAlteration::new(ConfigResource::Group(group.to_owned()));
    let group = settings.iter().fold(group, |group, (name, value)| group.set(name, value));
    Process::start(sim, sim.plan.member_ids().start, apply_alteration(Arc::clone(sim), group))
        .ended()
        .await;
}

async fn apply_alteration(sim: Arc<Sim>, group: ConfigAlteration) {
    let alter = || async {
        Admin::new(sim.plan.bootstrap())?.incremental_alter_configs([group.clone()]).await?.all()
    };
    for _ in 0..20 {
        match alter().await {
            Ok(_) => return,
            Err(error) => note!(sim.trace, "the share group is not configured: {error}"),
        }
        sleep(ms(500)).await;
    }
    sim.history().broken.push("cannot configure the share group".to_owned());
}
