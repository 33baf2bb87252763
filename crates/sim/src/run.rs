//! [`run`]: runs a seed from an empty disk to the final check.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use milena_broker::simulation::{SimulatedBroker, SimulatedRegistry, TopicState, enter};
use milena_protocol::records::RecordBatches;
use milena_storage::fs::MemoryFileSystem;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use crate::checkers::liveness::RECOVERY;
use crate::checkers::{Tally, Verdict};
use crate::choices::{Forced, SeedChoices};
use crate::defect::Defect;
use crate::history::{Held, History, StoredLog};
use crate::monitor::watch_brokers;
use crate::network::Network;
use crate::operator::topics;
use crate::plan::{Plan, TOPIC, Workload};
use crate::producers::{machine as producer_machine, short_lived_topics};
use crate::sim::{BrokerEnvironment, Host, Phase, Sim};
use crate::trace::{Trace, TraceMode};
use crate::{checkers, consumers, note, schedule, share_worker, transactions};

/// The maximum time until a healthy cluster has recovered completely, after the last record was sent.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(40);

/// The budget of a run, in writes to the network. Unlike real time, it is the same on every machine.
const STEPS_MAX: u64 = 150_000;
/// A run that uses up its budget this long after the healing is not expensive, but stuck in a loop.
const LOOP_AFTER: Duration = Duration::from_secs(120);

/// How often a run waits for a moment at which all programs and all replicas are done.
const END_ATTEMPTS: usize = 5;

/// How to run a seed.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Options {
    /// Choices that do not depend on the seed.
    pub forced: Forced,
    /// What to do with the trace.
    pub trace: TraceMode,
    /// An intentional error in the brokers.
    pub defect: Option<Defect>,
}

/// The result of a run.
#[derive(Debug)]
pub struct Report {
    /// The seed.
    pub seed: u64,
    /// The errors that were found.
    pub violations: Vec<String>,
    /// How much the checkers have judged and excused.
    pub tally: Tally,
    /// The hash of the trace, if it was enabled.
    pub hash: u64,
    /// The recorded events.
    pub history: History,
    /// The virtual duration of the run.
    pub lasted: Duration,
    /// The number of writes to the network.
    pub steps: u64,
    /// The features and settings that were on, with their values.
    pub choices: BTreeMap<String, String>,
    /// The rare cases that the run has reached.
    pub visits: BTreeSet<String>,
}

thread_local! {
    static PANICS: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
}

/// Counts panics in tasks as errors. The runtime would ignore them. Call it once before the first run.
pub fn count_panics() {
    let before = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |info| {
        PANICS.with_borrow_mut(|panics| panics.push(info.to_string()));
        before(info);
    }));
}

/// Runs a seed.
///
/// # Panics
/// The system has not enough memory for a runtime.
#[must_use]
pub fn run(seed: u64, options: Options) -> Report {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
    let Ok(runtime) = runtime else { panic!("no runtime can be built") };
    PANICS.take();
    let mut report = runtime.block_on(play(seed, options));
    drop(runtime);
    report.violations.extend(PANICS.take().into_iter().map(|panic| format!("a task panicked: {panic}")));
    report
}

async fn play(seed: u64, options: Options) -> Report {
    let mut plan = Plan::random(SeedChoices::new(seed, options.forced));
    plan.defect = options.defect;
    let trace = Trace::new(options.trace);
    note!(trace, "seed {seed}: {plan:?}");
    let network = Network::new(plan.choices.rng("network"), plan.latency.0, plan.latency.1);
    let spares = plan.brokers.iter().map(|id| id + plan.spare_ids).filter(|_| plan.spare_ids > 0);
    let hosts = plan.brokers.iter().copied().chain(spares);
    let hosts = hosts.map(|id| Arc::new(Host::new(id, &plan))).collect();
    let disk = MemoryFileSystem::shared();
    let registry = SimulatedRegistry::open(&disk, Path::new("registry"), plan.session_timeout);
    let Ok(registry) = registry else { panic!("an empty disk in memory takes a file") };
    let sim = Sim::new(plan, trace, network, registry, hosts);
    let entered = enter(Rc::new(BrokerEnvironment(sim.clone())));
    let mut run = Run { sim: sim.clone(), producers: JoinSet::new(), others: JoinSet::new() };
    let is_complete = tokio::select! {
        biased;
        () = run.play() => true,
        () = use_up_budget(&sim) => false,
    };
    let mut history = std::mem::take(&mut *sim.history());
    run.end().await;
    drop(entered);
    let Verdict { violations, tally } =
        if is_complete { checkers::check(&mut history) } else { checkers::abandon(&history) };
    for violation in &violations {
        note!(sim.trace, "VIOLATION: {violation}");
    }
    let (choices, visits) = (sim.plan.choices.enabled(), sim.visits());
    Report {
        seed,
        violations,
        tally,
        hash: sim.trace.hash(),
        history,
        lasted: sim.now(),
        steps: sim.network.writes(),
        choices,
        visits,
    }
}

async fn use_up_budget(sim: &Sim) {
    while sim.network.writes() < STEPS_MAX {
        sleep(Duration::from_secs(1)).await;
    }
    let history = &mut *sim.history();
    if sim.phase() != Phase::Running && sim.now() > history.healed_at + LOOP_AFTER {
        history.broken.push(format!("no end: the clients are still busy after {STEPS_MAX} steps"));
    }
}

struct Run {
    sim: Arc<Sim>,
    producers: JoinSet<()>,
    others: JoinSet<()>,
}

impl Run {
    async fn play(&mut self) {
        let sim = self.sim.clone();
        self.others.spawn(broadcast_registry_changes(sim.clone()));
        for host in &sim.hosts {
            let pause = sim.rng("start", host.id).time(Duration::ZERO, Duration::from_millis(300));
            sleep(pause).await;
            host.start(&sim).await;
        }
        let config = sim.hosts[0].config();
        sim.history().cluster.offsets_retention = Some(config.groups.offsets_retention);
        sim.history().cluster.producer_id_expiration = Some(config.producer_id_expiration);
        // Give the controller time to learn of the last broker.
        sleep(Duration::from_millis(200)).await;
        let created_by = Instant::now() + RECOVERY_TIMEOUT;
        if !topics::create(&sim, TOPIC, sim.plan.partitions, &sim.plan.cluster.topic_settings, created_by)
            .await
            || !transactions::create_topics(&sim, created_by).await
        {
            sim.history().broken.push("no controller creates the topic".to_owned());
            return;
        }
        share_worker::configure_group(&sim).await;
        self.start_clients();
        self.others.spawn(watch_brokers(sim.clone()));
        let until = Instant::now() + sim.plan.faults_for;
        transactions::start(&sim, &mut self.others, until);
        share_worker::start(&sim, &mut self.others, until);
        schedule::inject(&sim, until).await;
        sim.history().healed_at = sim.now();
        sim.enter_phase(Phase::Healed);
        // The clients work for a moment in a cluster that has recovered. Then each of them has to show that it has recovered too.
        let recovered_by = Instant::now() + RECOVERY;
        while !has_leaders(&sim) && Instant::now() < recovered_by {
            sleep(Duration::from_millis(100)).await;
        }
        sleep(Duration::from_secs(1)).await;
        sim.enter_phase(Phase::Draining);
        let end_timeout =
            sim.plan.producers.iter().map(producer_machine::end_timeout).max().unwrap_or_default();
        let all_end = async { while self.producers.join_next().await.is_some() {} };
        if timeout(end_timeout, all_end).await.is_err() {
            sim.history()
                .broken
                .push(format!("a producer has not ended: {end_timeout:?} after its last record"));
        }
        self.wait_for_recovery().await;
        transactions::pass_quiet_night(&sim).await;
        // The input is complete only now, and the last results need their replicas too. Meanwhile a program may begin a transaction.
        for _ in (0..END_ATTEMPTS).filter(|_| sim.plan.transactions.is_some()) {
            let has_ended = transactions::wait_for_end(&sim).await;
            share_worker::wait_for_end(&sim).await;
            self.wait_for_recovery().await;
            if !has_ended || transactions::has_ended(&sim) {
                break;
            }
        }
        collect(&sim);
        consumers::collect(&sim);
    }

    fn start_clients(&mut self) {
        for (id, plan) in (0..).zip(&self.sim.plan.producers) {
            self.producers.spawn(producer_machine::run(Arc::clone(&self.sim), id, plan.clone()));
        }
        if self.sim.plan.workload == Workload::Consumers && self.sim.plan.choices.has("short-lived-topics", 2)
        {
            self.producers.spawn(short_lived_topics::run(Arc::clone(&self.sim)));
        }
        consumers::start(&self.sim, &mut self.others);
    }

    async fn wait_for_recovery(&self) {
        // A throttled consumer cannot even notice a dead connection, so its time to recover begins at the end of the throttle.
        let throttle = self.sim.history().fetch_throttled_until.saturating_sub(self.sim.now());
        let until = Instant::now() + throttle + RECOVERY_TIMEOUT + self.sim.plan.consumers.recovery_time;
        while Instant::now() < until || consumers::is_catching_up(&self.sim) {
            if has_recovered(&self.sim) {
                self.sim.history().recovered_at = Some(self.sim.now());
                note!(self.sim.trace, "all is calm");
                return;
            }
            sleep(Duration::from_millis(100)).await;
        }
        note!(self.sim.trace, "there is no calm: {:?}", self.sim.registry.cluster_state().topics);
    }

    async fn end(mut self) {
        self.sim.enter_phase(Phase::Over);
        self.producers.shutdown().await;
        self.others.shutdown().await;
        for host in &self.sim.hosts {
            host.shut_down();
        }
    }
}

/// Notifies the brokers about each change of the registry.
async fn broadcast_registry_changes(sim: Arc<Sim>) {
    let mut view = sim.registry.watch();
    loop {
        if view.changed().await.is_err() {
            // The registry has started again.
            view = sim.registry.watch();
        }
        let now = view.borrow_and_update().clone();
        let alive: Vec<_> = now.brokers.iter().map(|(id, broker)| (*id, broker.epoch)).collect();
        note!(sim.trace, "registry: alive {alive:?}, controller {:?}", now.controller);
        for host in &sim.hosts {
            host.notify();
        }
    }
}

/// Whether each partition has a leader, and all its replicas are in sync.
fn has_leaders(sim: &Sim) -> bool {
    let state = sim.registry.cluster_state();
    let mut partitions = state.topics.values().flat_map(|topic| &topic.partitions);
    partitions.all(|partition| partition.leader >= 0 && partition.isr.len() == partition.replicas.len())
}

/// Whether all replicas are in sync and equal, and all consumers have read all records.
fn has_recovered(sim: &Sim) -> bool {
    let state = sim.registry.cluster_state();
    let Some(topic) = state.topics.get(TOPIC) else { return false };
    (0..).zip(&topic.partitions).all(|(number, partition)| {
        let views = partition.replicas.iter().map(|id| {
            let replicas = sim.host(*id).map(|host| host.replicas()).unwrap_or_default();
            replicas.into_iter().find(|replica| (replica.topic_id, replica.partition) == (topic.id, number))
        });
        let views: Option<Vec<_>> = views.collect();
        let Some(views) = views else { return false };
        let Some(end) = views.first().map(|view| view.log_end_offset) else { return false };
        partition.leader >= 0
            && !partition.is_reassigning()
            && partition.isr.len() == partition.replicas.len()
            && views.iter().all(|view| (view.log_end_offset, view.high_watermark) == (end, end))
            && views.iter().all(|view| view.leader_epoch == partition.leader_epoch)
    }) && !has_strays(sim, topic)
        && consumers::unsettled(sim).is_none()
}

/// Whether a broker has a log that it should not have.
fn has_strays(sim: &Sim, topic: &TopicState) -> bool {
    held(sim).iter().any(|held| {
        let partition = topic.partition(held.partition);
        let is_assigned = partition.is_some_and(|partition| partition.replicas.contains(&held.broker));
        held.topic_id != Some(topic.id) || !is_assigned
    })
}

fn held(sim: &Sim) -> Vec<Held> {
    let mut all = Vec::new();
    for host in &sim.hosts {
        let logs = host.with_broker(SimulatedBroker::logs).unwrap_or_default().into_iter();
        let logs = logs.filter(|(topic, ..)| topic == TOPIC);
        all.extend(logs.map(|(_, partition, topic_id)| Held { broker: host.id, topic_id, partition }));
    }
    all
}

/// Records the content of all logs.
fn collect(sim: &Sim) {
    let state = sim.registry.cluster_state();
    let Some(topic) = state.topics.get(TOPIC) else { return };
    let held = held(sim);
    let mut history = sim.history();
    history.held = held;
    history.topic_id = topic.id;
    for (number, partition) in (0..).zip(&topic.partitions) {
        history.assignments.insert(number, partition.replicas.clone());
    }
    history.cluster.lasted = sim.now();
    history.archive.logs.values_mut().for_each(|log| log.resolve_late_commits(sim.now()));
    for host in &sim.hosts {
        for view in host.replicas() {
            let bytes = host.with_broker(|broker| broker.batches(&view.topic, view.partition));
            let batches = bytes.into_iter().flatten().flat_map(RecordBatches::new).flatten().collect();
            history.cluster.stored.push(StoredLog { broker: host.id, view, batches });
        }
    }
}
