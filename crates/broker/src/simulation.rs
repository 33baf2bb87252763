//! [`SimulatedBroker`]: a broker without sockets. The simulation passes connections to it and
//! controls its membership; everything else is the production code. Not part of the stable API.

use std::collections::BTreeMap;
use std::future::Future;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::time::Duration;

use arc_swap::ArcSwap;
use bytes::Bytes;
use milena_protocol::{Frame, Uuid};
use milena_settings::Settings as _;
use milena_storage::LogConfig;
use milena_storage::fs::SharedFileSystem;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{sleep, timeout};

pub use crate::cluster_state::{ClusterState, TopicState};
use crate::control_plane::controller::TopicSelector;
pub use crate::control_plane::controller::{ControllerError, CreateTopic};
use crate::control_plane::registry::{
    ClusterRegistry, RegistryConfig, RegistryStore, RegistryView,
};
use crate::faults::BrokerFaults;
use crate::kafka_apis::KafkaApis;
pub use crate::kafka_apis::error_response;
use crate::metadata_cache::{BrokerEndpoint, BrokerInfo};
use crate::network::{
    BrokerConnector, ClientQuotaManager, CloseReason, ConnectionSession, Reply, RequestHandler,
    SimulatedListener,
};
use crate::node::{
    Background, BrokerContext, DataDir, HeartbeatOutcome, RegistryOwner, RegistrySession,
    create_context, start_controlled_shutdown,
};
use crate::replica_manager::ReplicaManager;
use crate::tasks::TaskGate;
use crate::tasks::world::CurrentBroker;
pub use crate::tasks::world::{ReplicaView, World, WorldGuard, enter};
pub use crate::tasks::{BoxFuture, Stream};
use crate::{BrokerConfig, BrokerError};

/// How long a controlled shutdown waits for the responses to requests that were already read.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(1);

/// Returns the names of the broker's own settings, followed by the log settings, each with the name
/// of the broker setting that holds its default.
#[must_use]
pub fn setting_names() -> (Vec<&'static str>, Vec<(&'static str, &'static str)>) {
    let of_logs = LogConfig::rows().into_iter().map(|row| (row.name, row.broker_name));
    (BrokerConfig::rows().into_iter().map(|row| row.name).collect(), of_logs.collect())
}

/// The registry that all brokers of a simulation share.
#[derive(Debug)]
pub struct SimulatedRegistry {
    current: ArcSwap<ClusterRegistry>,
    fs: SharedFileSystem,
    dir: PathBuf,
    session_timeout: Duration,
}

impl SimulatedRegistry {
    /// Creates the registry of a new cluster, with its file in `dir`.
    ///
    /// # Errors
    /// An error of the disk.
    pub fn open(
        fs: &SharedFileSystem,
        dir: &Path,
        session_timeout: Duration,
    ) -> Result<Self, BrokerError> {
        let store = RegistryStore::new(Arc::clone(fs), dir, "cluster.json");
        let registry = ClusterRegistry::open(store, RegistryConfig { session_timeout })?;
        Ok(Self {
            current: ArcSwap::from_pointee(registry),
            fs: Arc::clone(fs),
            dir: dir.to_owned(),
            session_timeout,
        })
    }

    /// Starts again from the files, or with `is_wiped` as a new cluster. No broker may be running.
    /// Ends the channels of [`watch`](Self::watch).
    ///
    /// # Errors
    /// An error of the disk.
    pub fn restart(&self, is_wiped: bool) -> Result<(), BrokerError> {
        if is_wiped {
            self.fs
                .remove_dir_all(&self.dir)
                .map_err(|error| BrokerError::Log(error.to_string()))?;
        }

        let reopened = Self::open(&self.fs, &self.dir, self.session_timeout)?;
        self.current.store(reopened.current.into_inner());
        Ok(())
    }

    /// The live brokers and the controller.
    #[must_use]
    pub fn watch(&self) -> watch::Receiver<RegistryView> {
        self.current.load().watch()
    }

    /// The cluster state as last saved by a controller.
    #[must_use]
    pub fn cluster_state(&self) -> Arc<ClusterState> {
        self.current.load().cluster_state()
    }

    /// The settings that a topic has now on a broker.
    #[must_use]
    pub fn log_config(&self, broker: &BrokerConfig, topic: &str) -> LogConfig {
        self.current.load().configs().load().log_config(&broker.log, broker.node_id, topic)
    }

    /// The interval of heartbeats.
    #[must_use]
    pub fn heartbeat_interval(&self) -> Duration {
        self.current.load().heartbeat_interval()
    }
}

/// A broker. Dropping it kills it, as soon as all tasks that were spawned on it have ended.
pub struct SimulatedBroker {
    background: Background,
    session: RegistrySession,
    entry: RequestEntry,
}

impl std::fmt::Debug for SimulatedBroker {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SimulatedBroker")
            .field("id", &self.session.broker.config.node_id)
            .finish_non_exhaustive()
    }
}

impl SimulatedBroker {
    /// Locks the data directory, recovers the data and registers the broker. Opens no listeners;
    /// their addresses are used as advertised addresses.
    ///
    /// # Errors
    /// [`BrokerError::DataDirInUse`] while a task of the killed broker is still running, or an
    /// error of the disk.
    pub fn start(config: BrokerConfig, registry: &SimulatedRegistry) -> Result<Self, BrokerError> {
        let _running = CurrentBroker::new(config.node_id);
        config.validate()?;

        let gate = TaskGate::new(Handle::current()).for_simulated_broker(config.node_id);
        let faults = BrokerFaults::none(config.node_id);
        let data_dir = DataDir::lock(&config.files(), &config.data_dir)?;
        let info = BrokerInfo {
            id: config.node_id,
            rack: config.rack.clone(),
            endpoints: config.listeners.iter().map(endpoint).collect(),
        };
        let connector = BrokerConnector::new(faults.host.clone(), &[]);
        let broker = create_context(
            config,
            data_dir,
            info.clone(),
            &RegistryOwner::Shared(registry.current.load_full()),
            gate,
            faults,
            connector,
        )?;
        let broker = Arc::new(broker);

        let apis = Arc::new(KafkaApis::new(broker.clone()));
        let listen = |listener: &crate::configs::ListenerConfig| {
            let name = &listener.name;
            let is_for_clients = broker.config.is_for_clients(name);
            SimulatedListener::new(
                name,
                is_for_clients,
                &broker.config.socket,
                &broker.configs,
                &broker.gate,
            )
        };
        let entry =
            RequestEntry { apis, listeners: broker.config.listeners.iter().map(listen).collect() };

        let background = Background::start(&broker);
        Ok(Self { background, session: RegistrySession { broker, info }, entry })
    }

    /// Spawns a task that stops while the broker is paused.
    pub fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) -> AbortHandle {
        self.session.broker.gate.spawn(task).abort_handle()
    }

    /// Pauses all tasks of the broker.
    pub fn pause(&self) {
        self.session.broker.gate.close();
    }

    /// Resumes all tasks.
    pub fn resume(&self) {
        self.session.broker.gate.open();
    }

    /// Whether it is paused.
    #[must_use]
    pub fn is_paused(&self) -> bool {
        self.session.broker.gate.is_closed()
    }

    /// Returns the handler for this broker's requests. Poll it from a task of the broker.
    #[must_use]
    pub fn handler(&self) -> RequestEntry {
        self.entry.clone()
    }

    /// Returns a handle that runs retention and compaction. It does not keep the broker alive.
    #[must_use]
    pub fn maintenance(&self) -> LogMaintenance {
        LogMaintenance(Arc::downgrade(&self.session.broker.replica_manager))
    }

    /// Returns the membership of this broker. Use it from a task of the broker.
    #[must_use]
    pub fn membership(&self) -> SimulatedMembership {
        SimulatedMembership { session: self.session.clone() }
    }

    /// Whether it is the active controller.
    #[must_use]
    pub fn is_controller(&self) -> bool {
        self.session.broker.controller.is_active()
    }

    /// Creates a topic as the controller, and waits until all brokers know it.
    pub fn create_topic(
        &self,
        topic: CreateTopic,
        wait: Duration,
    ) -> impl Future<Output = Result<(), ControllerError>> + Send + use<> {
        let controller = self.session.broker.controller.clone();
        async move {
            let response = controller.create_topics(vec![topic], false, wait).await.pop();
            response.map_or(Ok(()), |response| response.map(drop))
        }
    }

    /// Deletes a topic as the controller, by its id, and waits until all brokers have removed it.
    pub fn delete_topic(
        &self,
        id: Uuid,
        wait: Duration,
    ) -> impl Future<Output = Result<(), ControllerError>> + Send + use<> {
        let controller = self.session.broker.controller.clone();
        async move {
            let topic = TopicSelector::Id(id);
            let response = controller.delete_topics(vec![topic], wait).await.pop();
            response.map_or(Ok(()), |response| response.map(drop))
        }
    }

    /// Moves replicas as the controller.
    pub fn reassign(
        &self,
        partitions: Vec<(String, i32, Option<Vec<i32>>)>,
    ) -> impl Future<Output = Result<(), ControllerError>> + Send + use<> {
        let controller = self.session.broker.controller.clone();
        async move { controller.alter_reassignments(partitions, false).await.map(drop) }
    }

    /// Moves the leaderships to other brokers and leaves the cluster. Drop the broker afterwards.
    pub fn leave(&self) -> impl Future<Output = ()> + Send + use<> {
        let broker = Arc::clone(&self.session.broker);
        let listeners = Arc::clone(&self.entry.listeners);
        async move {
            start_controlled_shutdown(&broker).await;
            broker.replica_manager.complete_waiting_requests();
            broker.groups.runtime().stop();
            broker.transactions.runtime().stop();

            // `count` visits every listener, whereas `all` would stop at the first that has
            // connections.
            let drained = async {
                while listeners.iter().filter(|listener| !listener.stop()).count() > 0 {
                    sleep(Duration::from_millis(10)).await;
                }
            };
            let _in_time = timeout(DRAIN_TIMEOUT, drained).await;

            broker.share_coordinator.stop();
            // Ignore the error: the session may have timed out.
            let _left = broker
                .registry
                .unregister(broker.config.node_id, broker.control_requests.broker_epoch());
            if let Err(error) = broker.replica_manager.close_logs() {
                tracing::warn!(%error, "cannot close the logs: the next start recovers them");
            }
        }
    }

    /// All replicas that are online, sorted.
    #[must_use]
    pub fn replicas(&self) -> Vec<ReplicaView> {
        let partitions = self.session.broker.replica_manager.partitions();
        let mut views: Vec<_> =
            partitions.iter().map(|partition| partition.replica_view()).collect();
        views.sort_unstable_by(|a, b| (&a.topic, a.partition).cmp(&(&b.topic, b.partition)));
        views
    }

    /// All logs on disk, online or not: topic, partition, and the topic id if the log has one.
    #[must_use]
    pub fn logs(&self) -> Vec<(String, i32, Option<Uuid>)> {
        let logs = self.session.broker.replica_manager.logs().logs().into_iter();
        let logs = logs.map(|handle| {
            let name = handle.topic_partition();
            (name.topic.clone(), name.partition, handle.log().lock().topic_id())
        });
        logs.collect()
    }

    /// All batches of a replica, from its log start offset on.
    #[must_use]
    pub fn batches(&self, topic: &str, partition: i32) -> Vec<Bytes> {
        let Ok(partition) = self.session.broker.replica_manager.partition(topic, partition) else {
            return Vec::new();
        };

        let reader = partition.reader();
        let mut offset = reader.log_start_offset();
        let end = reader.log_end_offset();

        let mut batches = Vec::new();
        while offset < end {
            match reader.read(offset, usize::MAX, end, true) {
                Ok(read) if read.next_offset > offset => {
                    offset = read.next_offset;
                    batches.push(read.records);
                }
                _ => return batches,
            }
        }
        batches
    }

    /// The logs that accept no appends, with the reason.
    #[must_use]
    pub fn poisoned(&self) -> BTreeMap<String, String> {
        let partitions = self.session.broker.replica_manager.partitions();
        let poisoned = partitions.iter().filter_map(|partition| {
            let log = partition.log().log().lock();
            log.poisoned().map(|reason| (partition.name().to_string(), reason.to_owned()))
        });
        poisoned.collect()
    }

    /// Ends the broker's own tasks. The caller must abort the tasks that it has spawned.
    #[must_use]
    pub fn kill(self) -> KilledBroker {
        let Self { background, session, entry } = self;
        let remains = KilledBroker(Arc::downgrade(&session.broker));
        session.broker.controller.kill();
        drop((background, session, entry));
        remains
    }
}

/// Tracks whether tasks of a killed broker are still running.
#[derive(Debug)]
pub struct KilledBroker(Weak<BrokerContext>);

impl KilledBroker {
    /// Whether all tasks have ended, so that the broker can start again.
    #[must_use]
    pub fn are_gone(&self) -> bool {
        self.0.strong_count() == 0
    }
}

/// Runs the periodic work of a broker on its logs, without waiting for the interval.
#[derive(Debug, Clone)]
pub struct LogMaintenance(Weak<ReplicaManager>);

impl LogMaintenance {
    /// Applies retention and compaction to all logs.
    pub fn run(&self) {
        if let Some(replicas) = self.0.upgrade() {
            replicas.delete_old_segments();
            replicas.clean_logs();
        }
    }
}

/// Gets the response to one request before it is written.
pub type ResponseTap = Box<dyn FnOnce(&Frame) + Send>;

/// Sees the requests of a connection before the broker handles them.
pub trait RequestTap: Send + Sync + 'static {
    /// Returns the request that the broker gets. The connection waits meanwhile.
    fn pass(&self, request: Bytes) -> BoxFuture<'_, (Bytes, Option<ResponseTap>)>;
}

/// Handles the connections and requests of a broker.
#[derive(Clone)]
pub struct RequestEntry {
    apis: Arc<KafkaApis>,
    listeners: Arc<[SimulatedListener]>,
}

impl RequestEntry {
    /// Waits until the limits of `listener` admit a connection, and adds its task to `connections`.
    pub async fn accept(
        &self,
        listener: &str,
        connection: (Box<dyn Stream>, SocketAddr),
        tap: Box<dyn RequestTap>,
        connections: &mut JoinSet<()>,
    ) {
        if let Some(listener) = self.listeners.iter().find(|known| known.name() == listener) {
            let handler = Arc::new(TappedApis { apis: Arc::clone(&self.apis), tap });
            listener.accept(connection, handler, connections).await;
        }
    }

    /// Handles a request of an operator, without a connection. Both frames are without their
    /// length.
    pub async fn call(&self, request: Bytes) -> Option<Bytes> {
        let listener = self.listeners.first()?.name().into();
        let session = ConnectionSession::anonymous(SocketAddr::from(([127, 0, 0, 1], 1)), listener);
        let response = match self.apis.handle(Arc::new(session), request).await.ok()? {
            Reply::Now(frame) => frame?,
            Reply::Later(later) => later.await.ok()??,
            Reply::InTurn(later) => later.await.ok()?.0,
        };
        Some(response.to_bytes().slice(4..))
    }
}

struct TappedApis {
    apis: Arc<KafkaApis>,
    tap: Box<dyn RequestTap>,
}

impl RequestHandler for TappedApis {
    fn handle(
        &self,
        session: Arc<ConnectionSession>,
        frame: Bytes,
    ) -> BoxFuture<'_, Result<Reply, CloseReason>> {
        Box::pin(async move {
            let (frame, tap) = self.tap.pass(frame).await;
            let reply = self.apis.handle(session, frame).await?;

            let Some(tap) = tap else { return Ok(reply) };
            Ok(match reply {
                Reply::Now(frame) => Reply::Now(frame.inspect(tap)),
                Reply::Later(later) => {
                    Reply::Later(Box::pin(async { Ok(later.await?.inspect(tap)) }))
                }
                Reply::InTurn(later) => {
                    Reply::InTurn(Box::pin(async { later.await.inspect(|(frame, _)| tap(frame)) }))
                }
            })
        })
    }

    fn client_quotas(&self) -> Option<&Arc<ClientQuotaManager>> {
        self.apis.client_quotas()
    }
}

/// Controls the membership of a broker.
#[derive(Clone)]
pub struct SimulatedMembership {
    session: RegistrySession,
}

impl SimulatedMembership {
    /// Passes a new state of the registry to the broker.
    pub fn apply_registry_view(&self, view: &RegistryView) {
        self.session.apply_registry_view(view);
    }

    /// Sends a heartbeat. Registers again if the session has timed out.
    pub fn send_heartbeat(&self) {
        if self.session.send_heartbeat() == HeartbeatOutcome::NoController {
            let view = self.session.broker.registry.watch().borrow().clone();
            self.session.apply_registry_view(&view);
        }
    }
}

fn endpoint(listener: &crate::configs::ListenerConfig) -> BrokerEndpoint {
    BrokerEndpoint {
        listener: listener.name.clone(),
        host: listener.advertised_host.clone().unwrap_or_else(|| listener.bind.ip().to_string()),
        port: listener.advertised_port.unwrap_or(listener.bind.port()),
    }
}
