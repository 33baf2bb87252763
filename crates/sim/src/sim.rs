//! [`Sim`]: the shared state of a run, with a [`Host`] for each broker.

mod host;
mod observer;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::{Deref, DerefMut};
use std::sync::Arc;
use std::time::Duration;

use milena_broker::simulation::{
    BoxFuture, ReplicaView, SimulatedBroker, SimulatedRegistry, Stream, World,
};
use milena_protocol::ApiKey;
use milena_protocol::records::BatchHeader;
use milena_storage::{LogConfig, LogReader};
use parking_lot::{MappedMutexGuard, Mutex, MutexGuard};
use tokio::sync::{Notify, broadcast};
use tokio::time::Instant;

pub use self::host::{Ending, Host, Staleness};
use self::observer::Observer;
use crate::history::History;
use crate::memory::AccountGuard;
use crate::network::{MachineId, Network};
use crate::note;
use crate::plan::Plan;
use crate::rng::SimRng;
use crate::trace::Trace;

/// The wall-clock time at the start of each run: 2026-01-01.
const EPOCH_MS: i64 = 1_767_225_600_000;

/// One of this many reads of a log is interrupted by retention and compaction.
const PREEMPTION_ODDS: u64 = 16;

/// The phase of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Phase {
    /// Faults happen.
    Running,
    /// All faults are healed. Producers continue to send.
    Healed,
    /// Producers send no new records, and wait for the results.
    Draining,
    /// All tasks end.
    Over,
}

/// An event that a fault can wait for. A random time would rarely hit the few milliseconds after
/// it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Trigger {
    /// The client on this machine has sent this request. Fetch is not reported, and Produce only in
    /// a transaction.
    Request(u32, ApiKey),
    /// A leader has appended a batch.
    Append,
    /// A leader has advanced its high watermark, and is about to acknowledge records.
    Commit,
    /// A broker has become a leader.
    Election,
    /// A program has called `seek` for one of the broker's partitions.
    Seek,
}

/// A run.
#[derive(Debug)]
pub struct Sim {
    /// The parameters of the run.
    pub plan: Plan,
    /// The log of all events.
    pub trace: Trace,
    /// The network.
    pub network: Network,
    /// The live brokers, and the decisions of the controllers.
    pub registry: SimulatedRegistry,
    /// The machines of the brokers, sorted by broker id.
    pub hosts: Vec<Arc<Host>>,
    phase: Mutex<Phase>,
    /// Notified when the phase changes.
    pub phase_changed: Notify,
    triggers: broadcast::Sender<(Trigger, i32)>,
    started: Instant,
    history: Mutex<History>,
    observer: Mutex<Observer>,
    /// The clients that have connected to a broker.
    clients: Mutex<BTreeSet<MachineId>>,
    rngs: Mutex<BTreeMap<(&'static str, i32), SimRng>>,
    visits: Mutex<BTreeSet<String>>,
}

impl Sim {
    /// Creates a run that starts now.
    #[must_use]
    pub fn new(
        plan: Plan,
        trace: Trace,
        network: Network,
        registry: SimulatedRegistry,
        hosts: Vec<Arc<Host>>,
    ) -> Arc<Self> {
        let is_small_world = plan.choices.world().small_world().is_some();
        let history = History {
            has_faults: plan.has_faults,
            is_small_world,
            expected_errors: plan.expected_errors(),
            ..History::default()
        };
        Arc::new(Self {
            plan,
            trace,
            network,
            registry,
            hosts,
            phase: Mutex::new(Phase::Running),
            phase_changed: Notify::new(),
            triggers: broadcast::Sender::new(16),
            started: Instant::now(),
            history: Mutex::new(history),
            observer: Mutex::default(),
            clients: Mutex::default(),
            rngs: Mutex::default(),
            visits: Mutex::default(),
        })
    }

    /// The time since the start of the run.
    #[must_use]
    pub fn now(&self) -> Duration {
        self.started.elapsed()
    }

    /// The recorded events for the checkers.
    pub fn history(&self) -> HistoryGuard<'_> {
        HistoryGuard { history: self.history.lock(), _uncharged: AccountGuard::to_nobody() }
    }

    /// Reports an event at a broker to the faults that wait for it.
    pub fn trigger(&self, trigger: Trigger, broker: i32) {
        let _no_fault_waits = self.triggers.send((trigger, broker));
    }

    /// Waits for an event that `is_wanted` accepts. Returns it, and its broker.
    pub async fn next_trigger(&self, is_wanted: impl Fn(Trigger) -> bool) -> (Trigger, i32) {
        let mut triggers = self.triggers.subscribe();
        loop {
            if let Ok((trigger, broker)) = triggers.recv().await
                && is_wanted(trigger)
            {
                return (trigger, broker);
            }
        }
    }

    /// Waits for a request with one of these APIs, from the machine `from` or from any. Returns it,
    /// and its broker.
    pub async fn next_request(&self, from: Option<u32>, apis: &[ApiKey]) -> (Trigger, i32) {
        let is_wanted = |client, api| apis.contains(&api) && from.is_none_or(|from| from == client);
        self.next_trigger(
            |trigger| matches!(trigger, Trigger::Request(client, api) if is_wanted(client, api)),
        )
        .await
    }

    /// Notes an error for which no checker requires a cause.
    pub(crate) fn ignore_error(&self, error: &milena::Error) {
        note!(self.trace, "a program ignores an error: {error}");
        self.history().ignored_errors.push(error.into());
    }

    /// Notes that the run has reached a rare case.
    pub fn visit(&self, case: &str) {
        let _uncharged = AccountGuard::to_nobody();
        self.visits.lock().insert(case.to_owned());
    }

    /// The rare cases that the run has reached.
    #[must_use]
    pub fn visits(&self) -> BTreeSet<String> {
        self.visits.lock().clone()
    }

    /// The generator for one purpose on one machine. A draw for another purpose or machine does not
    /// shift its numbers.
    pub fn rng(&self, purpose: &'static str, machine: i32) -> MappedMutexGuard<'_, SimRng> {
        let _uncharged = AccountGuard::to_nobody();
        let create = || self.plan.choices.rng(&format!("{purpose}@{machine}"));
        MutexGuard::map(self.rngs.lock(), |rngs| {
            rngs.entry((purpose, machine)).or_insert_with(create)
        })
    }

    /// The current phase.
    #[must_use]
    pub fn phase(&self) -> Phase {
        *self.phase.lock()
    }

    /// Starts the next phase.
    pub fn enter_phase(&self, phase: Phase) {
        *self.phase.lock() = phase;
        self.phase_changed.notify_waiters();
    }

    /// The machine of a broker.
    #[must_use]
    pub fn host(&self, id: i32) -> Option<&Arc<Host>> {
        self.hosts.iter().find(|host| host.id == id)
    }

    /// The machines of the clients: those of the plan, and all others that have connected so far.
    #[must_use]
    pub fn client_machines(&self) -> BTreeSet<MachineId> {
        let mut machines = self.clients.lock().clone();
        machines.extend((0..self.plan.member_ids().end).map(MachineId::Client));
        machines
    }

    /// The settings that a topic has now, with the defaults.
    #[must_use]
    pub fn log_config(&self, topic: &str) -> LogConfig {
        self.registry.log_config(self.hosts[0].config(), topic)
    }

    /// Adds the current settings of all topics to the history.
    pub(crate) fn note_log_configs(&self) {
        for topic in self.registry.cluster_state().topics.keys() {
            self.note_log_config(topic, &mut self.history());
        }
    }

    fn note_log_config(&self, topic: &str, history: &mut History) {
        let config = self.log_config(topic);
        let known = history.cluster.log_configs.entry(topic.to_owned()).or_default();
        if !known.contains(&config) && self.registry.cluster_state().topics.contains_key(topic) {
            known.push(config);
        }
    }
}

/// The locked history. Memory that is allocated meanwhile does not count for the running process.
#[derive(Debug)]
pub struct HistoryGuard<'a> {
    history: MutexGuard<'a, History>,
    _uncharged: AccountGuard,
}

impl Deref for HistoryGuard<'_> {
    type Target = History;

    fn deref(&self) -> &History {
        &self.history
    }
}

impl DerefMut for HistoryGuard<'_> {
    fn deref_mut(&mut self) -> &mut History {
        &mut self.history
    }
}

/// The environment of the simulated brokers.
#[derive(Debug)]
pub struct BrokerEnvironment(pub Arc<Sim>);

impl World for BrokerEnvironment {
    fn connect(
        &self,
        from: i32,
        host: &str,
        port: u16,
    ) -> BoxFuture<'static, io::Result<Box<dyn Stream>>> {
        let network = self.0.network.clone();
        let to = broker_named(host);
        Box::pin(async move {
            let to = to.ok_or(io::ErrorKind::NotFound)?;
            let stream =
                network.connect(MachineId::Broker(from), MachineId::Broker(to), port).await?;
            Ok(Box::new(stream) as Box<dyn Stream>)
        })
    }

    fn wall_clock_ms(&self, broker: i32) -> i64 {
        let skew = self.0.host(broker).map_or(0, |host| host.clock_skew_ms());
        let now = i64::try_from(self.0.now().as_millis()).unwrap_or(i64::MAX);
        EPOCH_MS + now + skew
    }

    fn blocking_delay(&self, broker: i32) -> Duration {
        let slowest = self.0.host(broker).map_or(Duration::ZERO, |host| host.disk_delay());
        if slowest.is_zero() {
            slowest
        } else {
            self.0.rng("disk", broker).time(Duration::ZERO, slowest)
        }
    }

    fn random(&self, broker: i32) -> u64 {
        self.0.rng("broker", broker).number()
    }

    fn observe_replica(&self, broker: i32, replica: &ReplicaView, log: &LogReader) {
        match self.0.host(broker) {
            // The broker keeps running until the monitor notices the power cut, so hide everything
            // that it does until then.
            Some(host) if host.disk.is_powered_off() => self.0.network.host_dies(host.machine()),
            _ => self.0.observer.lock().observe(&self.0, broker, replica, log),
        }
    }

    fn observe_unknown_sequence(
        &self,
        replica: &ReplicaView,
        batch: &BatchHeader,
        knows_producer: bool,
    ) {
        observer::note_forgotten_producer(&self.0, replica, batch, knows_producer);
    }

    fn preempt(&self, broker: i32) {
        let is_due = self.0.plan.cluster.is_preempted
            && self.0.rng("preemption", broker).one_in(PREEMPTION_ODDS);
        let host = self.0.host(broker).filter(|_| is_due);
        if let Some(maintenance) =
            host.and_then(|host| host.with_broker(SimulatedBroker::maintenance))
        {
            maintenance.run();
        }
    }
}

/// Finds a broker by its name `broker-1` or its address `10.0.0.1`.
#[must_use]
pub fn broker_named(host: &str) -> Option<i32> {
    let id = host.strip_prefix("broker-").or_else(|| host.strip_prefix("10.0.0."))?;
    id.parse().ok()
}

/// The wall-clock time of a client. Its clock is always correct.
#[must_use]
pub fn client_clock_ms(now: Duration) -> i64 {
    EPOCH_MS + i64::try_from(now.as_millis()).unwrap_or(i64::MAX)
}
