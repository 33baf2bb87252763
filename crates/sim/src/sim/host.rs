//! [`Host`]: the machine of a broker, with its disk and its process.

use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU32, AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use milena_broker::BrokerConfig;
use milena_broker::config::ListenerConfig;
use milena_broker::simulation::{
    BoxFuture, KilledBroker, ReplicaView, RequestEntry, RequestTap, ResponseTap, SimulatedBroker,
    SimulatedMembership,
};
use milena_protocol::{ApiKey, Frame};
use milena_storage::fs::{CrashPlan, FaultyFileSystem, FileSystem, MemoryFileSystem};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::task::{AbortHandle, JoinSet, yield_now};
use tokio::time::{MissedTickBehavior, interval, sleep};

use crate::defect::Defect;
use crate::network::{Accepted, CLIENT_PORT, INTERNAL_PORT, MachineId};
use crate::note;
use crate::plan::{Plan, rack_of};
use crate::sim::Sim;
use crate::tap;
use crate::worlds::WorldKind;

/// The listener for clients.
const CLIENTS: &str = "PLAINTEXT";
/// The listener for other brokers.
const INTERNAL: &str = "INTERNAL";
/// The number of turns in which the tasks of a killed broker must end.
const TURNS_TO_DIE: usize = 10_000;
/// The maximum delay until a broker notices a change of the cluster.
const WATCH_DELAY: Duration = Duration::from_millis(100);

/// The way in which a broker ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ending {
    /// Its process is killed. The files keep everything that it has written.
    Killed {
        /// Whether the bytes in its sockets are lost too.
        is_abrupt: bool,
    },
    /// Its machine is disconnected permanently. The files keep everything that it has written.
    Unplugged,
    /// Its machine loses power. Data without fsync may be lost completely or partly.
    PowerCut,
}

/// What happens to the controller's UpdateMetadata requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Staleness {
    /// The metadata updates are delayed, and so are the role changes that are queued behind them.
    Late,
    /// The metadata updates arrive without their topics. The broker then names itself as the leader
    /// of partitions that it refuses.
    Deaf,
}

/// A broker's machine.
#[derive(Debug)]
pub struct Host {
    /// The broker's id.
    pub id: i32,
    /// The broker's disk.
    pub disk: FaultyFileSystem,
    config: BrokerConfig,
    process: Mutex<Process>,
    /// Locked while the broker starts or ends.
    turn: tokio::sync::Mutex<()>,
    /// While set, the session is not renewed, and the broker does not notice changes of the
    /// cluster.
    is_cut_off: AtomicBool,
    /// Whether the broker should run at all.
    is_in_use: AtomicBool,
    /// The number of faults that keep the broker from starting.
    kept_down: AtomicU32,
    staleness: Mutex<Option<Staleness>>,
    clock_skew_ms: AtomicI64,
    disk_delay_ms: AtomicU64,
    start_count: AtomicU32,
}

#[derive(Debug, Default)]
struct Process {
    broker: Option<SimulatedBroker>,
    tasks: Vec<AbortHandle>,
    /// Notifies the broker about changes of the cluster.
    registry_changes: Option<UnboundedSender<()>>,
    /// Whether the machine has lost power. Then the disk must be restored before the next start.
    lost_power: bool,
}

impl Host {
    /// Creates a machine with an empty disk.
    #[must_use]
    pub fn new(id: i32, plan: &Plan) -> Self {
        let disk = FaultyFileSystem::new(MemoryFileSystem::shared());
        let listener = |name: &str, port| {
            let mut listener = ListenerConfig::loopback(0);
            listener.name = name.to_owned();
            listener.advertised_host = Some(format!("broker-{id}"));
            listener.advertised_port = Some(port);
            listener
        };
        let mut config = BrokerConfig::new(Path::new("data"));
        config.node_id = id;
        config.file_system = Arc::new(disk.clone());
        // A low limit, so that the broker often closes and reopens files.
        config.max_open_log_files = Some(8);
        // Only one thread, so that the order of file operations depends only on the seed.
        config.num_recovery_threads = 1;
        config.listeners = vec![listener(CLIENTS, CLIENT_PORT), listener(INTERNAL, INTERNAL_PORT)];
        config.inter_broker_listener_name = Some(INTERNAL.to_owned());
        config.auto_create_topics = false;
        config.log.min_insync_replicas = i32::try_from(plan.min_in_sync).unwrap_or(1);
        config.offsets_topic_num_partitions = 1;
        config.transactions.state_log_num_partitions = 1;
        config.fsync = plan.fsync;
        config.replica_lag_time_max = plan.lag_time_max;
        config.rack = Some(rack_of(id));
        if let Some(transactions) = &plan.transactions {
            transactions.configure(&mut config);
        }
        if let Some(share) = &plan.share {
            share.configure(&mut config);
        }
        if let Some(coordinator) = &plan.consumers.coordinator {
            coordinator.configure(&mut config);
        }
        if plan.choices.world() == WorldKind::ChangedCluster {
            config.authorizer.enabled = true;
            config.authorizer.allow_everyone_if_no_acl_found = true;
        }
        plan.cluster.configure(&mut config);
        config.num_partitions = config.num_partitions.min(plan.partitions_max);
        Self {
            id,
            disk,
            config,
            process: Mutex::default(),
            turn: tokio::sync::Mutex::new(()),
            is_cut_off: AtomicBool::new(false),
            is_in_use: AtomicBool::new(plan.brokers.contains(&id)),
            kept_down: AtomicU32::new(0),
            staleness: Mutex::default(),
            clock_skew_ms: AtomicI64::new(0),
            disk_delay_ms: AtomicU64::new(u64::try_from(plan.disk.as_millis()).unwrap_or(0)),
            start_count: AtomicU32::new(0),
        }
    }

    fn process(&self) -> MutexGuard<'_, Process> {
        self.process.lock()
    }

    /// Sets whether the broker should run.
    pub fn set_in_use(&self, is_in_use: bool) {
        self.is_in_use.store(is_in_use, Ordering::Relaxed);
    }

    /// Whether the broker should run.
    #[must_use]
    pub fn is_in_use(&self) -> bool {
        self.is_in_use.load(Ordering::Relaxed)
    }

    /// Keeps the broker from starting. Each call with `true` needs one with `false`.
    pub fn keep_down(&self, is_kept_down: bool) {
        match is_kept_down {
            true => self.kept_down.fetch_add(1, Ordering::Relaxed),
            false => self.kept_down.fetch_sub(1, Ordering::Relaxed),
        };
    }

    /// Holds back the controller's metadata, or lets it pass again.
    pub fn set_stale(&self, staleness: Option<Staleness>) {
        *self.staleness.lock() = staleness;
    }

    /// The broker's settings at its start.
    #[must_use]
    pub fn config(&self) -> &BrokerConfig {
        &self.config
    }

    /// Replaces the disk of a broker that is down by an empty one.
    ///
    /// # Errors
    /// An error of the file system in memory.
    pub fn erase_disk(&self) -> io::Result<()> {
        let dir = &self.config.data_dir;
        self.disk.restart(CrashPlan::DropUnsynced)?;
        self.disk.create_dir_all(dir)?;
        for entry in self.disk.list(dir)? {
            let path = dir.join(&entry.name);
            if entry.is_dir {
                self.disk.remove_dir_all(&path)?;
            } else {
                self.disk.remove_file(&path)?;
            }
        }
        self.disk.sync_dir(dir)
    }

    /// The machine's id in the network.
    #[must_use]
    pub fn machine(&self) -> MachineId {
        MachineId::Broker(self.id)
    }

    /// The difference of the broker's clock.
    #[must_use]
    pub fn clock_skew_ms(&self) -> i64 {
        self.clock_skew_ms.load(Ordering::Relaxed)
    }

    /// Changes the broker's clock.
    pub fn skew_clock(&self, ms: i64) {
        self.clock_skew_ms.store(ms, Ordering::Relaxed);
    }

    /// The maximum delay of a disk operation.
    #[must_use]
    pub fn disk_delay(&self) -> Duration {
        Duration::from_millis(self.disk_delay_ms.load(Ordering::Relaxed))
    }

    /// Sets the maximum delay of a disk operation.
    pub fn slow_disk(&self, delay: Duration) {
        self.disk_delay_ms.store(u64::try_from(delay.as_millis()).unwrap_or(0), Ordering::Relaxed);
    }

    /// Whether the process is running or paused.
    #[must_use]
    pub fn is_running(&self) -> bool {
        self.process().broker.is_some()
    }

    /// Whether the process is running and not paused.
    #[must_use]
    pub fn is_active(&self) -> bool {
        self.with_broker(|broker| !broker.is_paused()).unwrap_or(false)
    }

    /// The number of starts.
    #[must_use]
    pub fn start_count(&self) -> u32 {
        self.start_count.load(Ordering::Relaxed)
    }

    /// Calls `inspect` with the broker, if it is running.
    pub fn with_broker<T>(&self, inspect: impl FnOnce(&SimulatedBroker) -> T) -> Option<T> {
        self.process().broker.as_ref().map(inspect)
    }

    /// The replicas of a broker that is running and not paused.
    #[must_use]
    pub fn replicas(&self) -> Vec<ReplicaView> {
        self.with_broker(SimulatedBroker::replicas).unwrap_or_default()
    }

    /// Starts the broker with the existing data.
    pub async fn start(&self, sim: &Arc<Sim>) {
        let _turn = self.turn.lock().await;
        let mut process = self.process();
        if process.broker.is_some()
            || !self.is_in_use()
            || self.kept_down.load(Ordering::Relaxed) > 0
        {
            return;
        }
        // The power was cut during the start.
        if self.disk.is_powered_off() {
            self.restore_disk(sim);
        }
        if std::mem::take(&mut process.lost_power) {
            sim.network.host_returns(self.machine());
        }
        match SimulatedBroker::start(self.config.clone(), &sim.registry) {
            Ok(broker) => {
                self.start_count.fetch_add(1, Ordering::Relaxed);
                note!(sim.trace, "b{} starts", self.id);
                let (listener, arrivals) = unbounded_channel();
                sim.network.listen(self.machine(), listener);
                let (registry_changes, notifications) = unbounded_channel();
                // Notify the broker, because it may have missed a change.
                let _listens = registry_changes.send(());
                process.tasks = vec![
                    broker.spawn(accept(sim.clone(), self.id, broker.handler(), arrivals)),
                    broker.spawn(run_membership(
                        sim.clone(),
                        self.id,
                        broker.membership(),
                        notifications,
                    )),
                ];
                process.registry_changes = Some(registry_changes);
                process.broker = Some(broker);
            }
            Err(error) => note!(sim.trace, "b{} does not start: {error}", self.id),
        }
    }

    /// Ends the broker without a clean shutdown.
    pub async fn end(&self, sim: &Arc<Sim>, ending: Ending) {
        let _turn = self.turn.lock().await;
        let (remains, tasks) = {
            let mut process = self.process();
            let Some(broker) = process.broker.take() else { return };
            process.registry_changes = None;
            process.lost_power = matches!(ending, Ending::PowerCut | Ending::Unplugged)
                || self.disk.is_powered_off();
            (broker.kill(), std::mem::take(&mut process.tasks))
        };
        note!(sim.trace, "b{} ends: {ending:?}", self.id);
        match ending {
            Ending::Killed { is_abrupt } => sim.network.process_ends(self.machine(), is_abrupt),
            Ending::PowerCut | Ending::Unplugged => sim.network.host_dies(self.machine()),
        }
        for task in tasks {
            task.abort();
        }
        if !gone(&remains).await {
            let broken = format!("a task of broker {} still runs after it was killed", self.id);
            sim.history().broken.push(broken);
        }
        if ending == Ending::PowerCut {
            self.restore_disk(sim);
        }
    }

    /// Restores the power of the disk with the data that survived.
    fn restore_disk(&self, sim: &Sim) {
        let plan = {
            let mut rng = sim.rng("power-cut", self.id);
            if rng.percent(30) { CrashPlan::DropUnsynced } else { CrashPlan::Torn(rng.number()) }
        };
        if let Err(error) = self.disk.restart(plan) {
            sim.history()
                .broken
                .push(format!("the disk of broker {} does not come back: {error}", self.id));
        }
    }

    /// Ends the broker at the end of the run.
    pub fn shut_down(&self) {
        let mut process = self.process();
        for task in process.tasks.drain(..) {
            task.abort();
        }
        if let Some(broker) = process.broker.take() {
            let _remains = broker.kill();
        }
    }

    /// Runs a task that ends with the broker. `None` if the broker is not running.
    pub fn spawn(&self, task: impl FnOnce(&SimulatedBroker) -> AbortHandle) -> Option<AbortHandle> {
        let mut process = self.process();
        let handle = task(process.broker.as_ref()?);
        process.tasks.push(handle.clone());
        Some(handle)
    }

    /// Pauses or resumes the process.
    pub fn pause(&self, sim: &Sim, is_paused: bool) {
        self.with_broker(|broker| {
            note!(sim.trace, "b{} {}", self.id, if is_paused { "is paused" } else { "goes on" });
            if is_paused { broker.pause() } else { broker.resume() }
        });
    }

    /// Disconnects the broker from the registry, or connects it again.
    pub fn cut_off(&self, is_cut_off: bool) {
        self.is_cut_off.store(is_cut_off, Ordering::Relaxed);
        if !is_cut_off {
            self.notify();
        }
    }

    /// Notifies the broker that the cluster has changed.
    pub fn notify(&self) {
        if let Some(registry_changes) = &self.process().registry_changes {
            let _ended = registry_changes.send(());
        }
    }
}

async fn gone(remains: &KilledBroker) -> bool {
    for _ in 0..TURNS_TO_DIE {
        if remains.are_gone() {
            return true;
        }
        yield_now().await;
    }
    false
}

/// Renews the session and handles changes of the cluster after a delay.
async fn run_membership(
    sim: Arc<Sim>,
    id: i32,
    membership: SimulatedMembership,
    mut registry_changes: UnboundedReceiver<()>,
) {
    let Some(host) = sim.host(id).cloned() else { return };
    let mut beats = interval(sim.registry.heartbeat_interval());
    beats.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        let has_changed = tokio::select! {
            biased;
            change = registry_changes.recv() => match change {
                Some(()) => true,
                None => return,
            },
            _ = beats.tick() => false,
        };
        if has_changed {
            while registry_changes.try_recv().is_ok() {}
            let delay = sim.rng("watch", id).time(Duration::ZERO, WATCH_DELAY);
            sleep(delay).await;
        }
        if host.is_cut_off.load(Ordering::Relaxed) {
            continue;
        }
        if has_changed {
            let view = sim.registry.watch().borrow().clone();
            membership.apply_registry_view(&view);
        } else {
            membership.send_heartbeat();
        }
    }
}

/// Each listener has its own acceptor, as in a real broker. A client that waits for max.connections
/// must not delay the controller.
async fn accept(
    sim: Arc<Sim>,
    id: i32,
    entry: RequestEntry,
    mut arrivals: UnboundedReceiver<Accepted>,
) {
    let [(to_internal, internal), (to_clients, clients)] =
        [unbounded_channel(), unbounded_channel()];
    let sorting = async move {
        while let Some(arrival) = arrivals.recv().await {
            let backlog = if arrival.port == INTERNAL_PORT { &to_internal } else { &to_clients };
            let _listens = backlog.send(arrival);
        }
    };
    tokio::join!(
        biased;
        sorting,
        accept_in_order(&sim, id, &entry, internal),
        accept_in_order(&sim, id, &entry, clients)
    );
}

async fn accept_in_order(
    sim: &Arc<Sim>,
    id: i32,
    entry: &RequestEntry,
    mut arrivals: UnboundedReceiver<Accepted>,
) {
    let mut connections = JoinSet::new();
    while let Some(Accepted { stream, peer, port }) = arrivals.recv().await {
        while connections.try_join_next().is_some() {}
        let ip = match peer {
            MachineId::Broker(id) => [10, 0, 0, id.to_le_bytes()[0]],
            MachineId::Client(id) => {
                sim.clients.lock().insert(peer);
                [10, 1, id.to_le_bytes()[1], id.to_le_bytes()[0]]
            }
        };
        let listener = if port == INTERNAL_PORT { INTERNAL } else { CLIENTS };
        let tap = Box::new(ConnectionTap { sim: Arc::clone(sim), id, peer });
        entry
            .accept(listener, (Box::new(stream), SocketAddr::from((ip, 1))), tap, &mut connections)
            .await;
    }
}

/// Traces the requests of a connection, and applies the faults and defects that depend on them.
struct ConnectionTap {
    sim: Arc<Sim>,
    id: i32,
    peer: MachineId,
}

impl RequestTap for ConnectionTap {
    fn pass(&self, request: Bytes) -> BoxFuture<'_, (Bytes, Option<ResponseTap>)> {
        Box::pin(async move {
            let sim = &self.sim;
            let id = self.id;
            let peer = self.peer;
            let is_metadata = request.starts_with(&(ApiKey::UpdateMetadata as i16).to_be_bytes());
            let staleness =
                || sim.host(id).filter(|_| is_metadata).and_then(|host| *host.staleness.lock());
            while staleness() == Some(Staleness::Late) {
                sleep(WATCH_DELAY).await;
            }
            let request =
                if staleness().is_some() { Defect::LostMetadata.spoil(request) } else { request };
            let seen = if sim.trace.is_on() { tap::request(&request) } else { None };
            let response_tap = seen.map(|(seen, summary)| -> ResponseTap {
                note!(sim.trace, "{peer} -> b{id} {summary}");
                let sim = Arc::clone(sim);
                Box::new(move |response: &Frame| {
                    if let Some(summary) = tap::respond(seen, &response.to_bytes()) {
                        note!(sim.trace, "b{id} -> {peer} {summary}");
                    }
                })
            });
            match sim.plan.defect {
                Some(defect) => (defect.spoil(request), response_tap),
                None => (request, response_tap),
            }
        })
    }
}
