//! [`run`]: runs a seed from an empty disk to the final check.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use milena_broker::simulation::{SimulatedRegistry, enter};
use milena_protocol::records::RecordBatches;
use milena_storage::fs::MemoryFileSystem;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use crate::checkers::liveness::RECOVERY;
use crate::checkers::{Tally, Verdict};
use crate::choices::{Forced, SeedChoices};
use crate::defect::Defect;
use crate::history::{History, StoredLog};
use crate::monitor::watch_brokers;
use crate::network::Network;
use crate::operator::topics;
use crate::plan::{Plan, TOPIC, Workload};
use crate::producers::{machine as producer_machine, short_lived_topics};
use crate::recovery::{has_leaders, unrecovered_topic};
use crate::scripts::{self, changed_cluster, new_clients, recreated_topic, unclean_election};
use crate::sim::{BrokerEnvironment, Host, Phase, Sim};
use crate::trace::{Trace, TraceMode};
use crate::worlds::WorldKind;
use crate::{checkers, consumers, note, schedule, share_worker, transactions};

/// The maximum time until a healthy cluster has recovered completely, after the last record was
/// sent.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(40);

/// The budget of a run, in writes to the network. Unlike real time, it is the same on every
/// machine.
const STEPS_MAX: u64 = 150_000;
/// A run that uses up its budget this long after the healing is not expensive, but stuck in a loop.
const LOOP_AFTER: Duration = Duration::from_secs(120);

/// How often a run waits for a moment at which all programs and all replicas are done.
const END_ATTEMPTS: usize = 5;

/// The longest deadline of a call with the default settings, which is max.block.ms and
/// default.api.timeout.ms, and some slack.
const CALL_TIME_MAX: Duration = Duration::from_secs(61);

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

/// Counts panics in tasks as errors. The runtime would ignore them. Call it once before the first
/// run.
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
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
    let Ok(runtime) = runtime else { panic!("no runtime can be built") };
    PANICS.take();
    let mut report = runtime.block_on(play(seed, options));
    drop(runtime);
    report
        .violations
        .extend(PANICS.take().into_iter().map(|panic| format!("a task panicked: {panic}")));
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
    let mut run = Run {
        sim: sim.clone(),
        producers: JoinSet::new(),
        programs: JoinSet::new(),
        others: JoinSet::new(),
    };
    let check = tokio::select! {
        biased;
        check = run.play() => check,
        () = use_up_budget(&sim) => checkers::abandon,
    };
    let history = std::mem::take(&mut *sim.history());
    run.end().await;
    drop(entered);
    let Verdict { violations, excused, tally } = check(&history);
    for (excuse, violation) in &excused {
        note!(sim.trace, "EXCUSED by {excuse:?}: {violation}");
    }
    for violation in &violations {
        note!(sim.trace, "VIOLATION: {violation}");
    }
    let choices = sim.plan.choices.enabled();
    let visits = sim.visits();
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

/// The checks that suit what a run has done.
type Checks = fn(&History) -> Verdict;

struct Run {
    sim: Arc<Sim>,
    /// The machines of the producers. They end by themselves.
    producers: JoinSet<()>,
    /// The machines of all other programs. Their processes crash when these tasks are dropped.
    programs: JoinSet<()>,
    others: JoinSet<()>,
}

impl Run {
    async fn play(&mut self) -> Checks {
        let sim = self.sim.clone();
        sim.visit(&format!("world: {:?}", sim.plan.choices.world()));
        self.start_cluster().await;
        let checks: Checks = match sim.plan.choices.world() {
            WorldKind::UncleanElection => {
                scripts::run(&sim, unclean_election::play(&sim)).await;
                checkers::check_after_damage
            }
            WorldKind::RecreatedTopic => {
                scripts::run(&sim, recreated_topic::play(&sim)).await;
                checkers::check_after_damage
            }
            WorldKind::ChangedCluster => {
                scripts::run(&sim, changed_cluster::play(&sim)).await;
                checkers::check_after_damage
            }
            _ if sim.plan.choices.destroys_data() => {
                self.play_workload().await;
                self.replace_clients().await;
                checkers::check_after_damage
            }
            _ => {
                self.play_workload().await;
                self.finish_workload().await;
                checkers::check
            }
        };
        collect_logs(&sim);
        checks
    }

    async fn start_cluster(&mut self) {
        let sim = &self.sim;
        self.others.spawn(broadcast_registry_changes(sim.clone()));
        for host in &sim.hosts {
            let pause = sim.rng("start", host.id).time(Duration::ZERO, Duration::from_millis(300));
            sleep(pause).await;
            host.start(sim).await;
        }
        let config = sim.hosts[0].config();
        sim.history().cluster.offsets_retention = Some(config.groups.offsets_retention);
        sim.history().cluster.producer_id_expiration = Some(config.producer_id_expiration);
        // Give the controller time to learn of the last broker.
        sleep(Duration::from_millis(200)).await;
    }

    /// Runs the programs under faults, heals those, and waits until the producers have ended.
    async fn play_workload(&mut self) {
        let sim = self.sim.clone();
        let created_by = Instant::now() + RECOVERY_TIMEOUT;
        if !topics::create(
            &sim,
            TOPIC,
            sim.plan.partitions,
            &sim.plan.cluster.topic_settings,
            created_by,
        )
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
        transactions::start(&sim, &mut self.programs, until);
        share_worker::start(&sim, &mut self.programs, until);
        schedule::inject(&sim, until).await;
        sim.history().healed_at = sim.now();
        sim.enter_phase(Phase::Healed);
        // The clients work for a moment in a cluster that has recovered. Then each of them has to
        // show that it has recovered too.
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
    }

    fn start_clients(&mut self) {
        for (id, plan) in (0..).zip(&self.sim.plan.producers) {
            self.producers.spawn(producer_machine::run(Arc::clone(&self.sim), id, plan.clone()));
        }
        if self.sim.plan.workload == Workload::Consumers
            && self.sim.plan.choices.has("short-lived-topics", 2)
        {
            self.producers.spawn(short_lived_topics::run(Arc::clone(&self.sim)));
        }
        consumers::start(&self.sim, &mut self.programs);
    }

    /// Waits until the other programs have done all their work.
    async fn finish_workload(&self) {
        let sim = &self.sim;
        let mut unrecovered = self.wait_for_recovery().await;
        transactions::pass_quiet_night(sim).await;
        // The input is complete only now, and the last results need their replicas too. Meanwhile a
        // program may begin a transaction.
        for _ in (0..END_ATTEMPTS).filter(|_| sim.plan.transactions.is_some()) {
            let has_ended = transactions::wait_for_end(sim).await;
            share_worker::wait_for_end(sim).await;
            unrecovered = self.wait_for_recovery().await;
            if !has_ended || transactions::has_ended(sim) {
                break;
            }
        }
        sim.history().unrecovered = unrecovered;
        consumers::collect(sim);
    }

    /// Waits until the topic has recovered and the consumers have read it. Returns what is wrong if
    /// that takes too long.
    async fn wait_for_recovery(&self) -> Option<String> {
        let sim = &self.sim;
        // A throttled consumer cannot even notice a dead connection, so its time to recover begins
        // at the end of the throttle.
        let throttle = sim.history().fetch_throttled_until.saturating_sub(sim.now());
        let until = Instant::now() + throttle + RECOVERY_TIMEOUT + sim.plan.consumers.recovery_time;
        loop {
            let unrecovered = unrecovered_topic(sim, TOPIC).or_else(|| consumers::unsettled(sim));
            if unrecovered.is_none() || (Instant::now() >= until && !consumers::is_catching_up(sim))
            {
                return unrecovered;
            }
            sleep(Duration::from_millis(100)).await;
        }
    }

    /// Ends a destructive world. The damage may have left its programs stuck for good, so new ones
    /// must show that the cluster works.
    async fn replace_clients(&mut self) {
        // Each program reports a call that misses its deadline, so give the calls that the faults
        // have met the time to do that.
        sleep(CALL_TIME_MAX).await;
        self.programs.shutdown().await;
        scripts::run(&self.sim, new_clients::play(&self.sim)).await;
    }

    async fn end(mut self) {
        self.sim.enter_phase(Phase::Over);
        self.producers.shutdown().await;
        self.programs.shutdown().await;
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

/// Records the content of all logs.
fn collect_logs(sim: &Sim) {
    let mut history = sim.history();
    history.cluster.lasted = sim.now();
    for host in &sim.hosts {
        for view in host.replicas() {
            let bytes = host.with_broker(|broker| broker.batches(&view.topic, view.partition));
            let batches =
                bytes.into_iter().flatten().flat_map(RecordBatches::new).flatten().collect();
            history.cluster.stored.push(StoredLog { broker: host.id, view, batches });
        }
    }
}
