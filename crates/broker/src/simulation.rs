//! [`SimulatedBroker`]: a broker without sockets. The simulation passes requests to it and controls its membership; everything else is the
//! production code. Not part of the stable API.

use std::collections::BTreeMap;
use std::future::Future;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use milena_protocol::{Frame, Uuid};
use milena_storage::fs::SharedFileSystem;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::task::AbortHandle;

use crate::cluster_state::ClusterState;
pub use crate::cluster_state::TopicState;
use crate::control_plane::controller::TopicSelector;
pub use crate::control_plane::controller::{ControllerError, CreateTopic};
use crate::control_plane::registry::{ClusterRegistry, RegistryConfig, RegistryStore, RegistryView};
use crate::faults::BrokerFaults;
use crate::kafka_apis::KafkaApis;
pub use crate::kafka_apis::error_response;
// For the benchmark of the cache.
pub use crate::metadata_cache::{
    BrokerEndpoint, BrokerInfo, MetadataCache, MetadataUpdate, PartitionUpdate, TopicUpdate,
};
use crate::network::{BrokerConnector, ConnectionSession, Reply, RequestHandler};
use crate::node::{
    Background, BrokerContext, DataDir, HeartbeatOutcome, RegistryOwner, RegistrySession, create_context,
    start_controlled_shutdown,
};
use crate::replica_manager::replica::Role;
use crate::tasks::TaskGate;
use crate::tasks::world::CurrentBroker;
pub use crate::tasks::world::{Entered, World, enter};
pub use crate::tasks::{BoxFuture, Stream};
use crate::{BrokerConfig, BrokerError};

/// The registry that all brokers of a simulation share.
#[derive(Debug, Clone)]
pub struct SimulatedRegistry(Arc<ClusterRegistry>);

impl SimulatedRegistry {
    /// Creates the registry of a new cluster, with its file in `dir`.
    ///
    /// # Errors
    /// An error of the disk.
    pub fn open(fs: &SharedFileSystem, dir: &Path, session_timeout: Duration) -> Result<Self, BrokerError> {
        let store = RegistryStore::new(fs.clone(), dir, "cluster.json");
        ClusterRegistry::open(store, RegistryConfig { session_timeout })
            .map(|registry| Self(Arc::new(registry)))
    }

    /// The live brokers and the controller.
    #[must_use]
    pub fn watch(&self) -> watch::Receiver<RegistryView> {
        self.0.watch()
    }

    /// The cluster state as last saved by a controller.
    #[must_use]
    pub fn cluster_state(&self) -> Arc<ClusterState> {
        self.0.cluster_state()
    }

    /// The interval of heartbeats.
    #[must_use]
    pub fn heartbeat_interval(&self) -> Duration {
        self.0.heartbeat_interval()
    }
}

/// The state of a replica, for the checks of the simulation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplicaView {
    /// The topic's name.
    pub topic: String,
    /// The topic's id.
    pub topic_id: Uuid,
    /// The partition's number.
    pub partition: i32,
    /// Whether this broker is the leader.
    pub leads: bool,
    /// The leader that this broker knows.
    pub leader: i32,
    /// The leader epoch that this broker knows.
    pub leader_epoch: i32,
    /// The high watermark.
    pub high_watermark: i64,
    /// The log start offset.
    pub log_start_offset: i64,
    /// The log end offset.
    pub log_end_offset: i64,
}

/// A response, or a future for it. The futures of one connection must be awaited in order.
pub enum SimulatedReply {
    /// The response; `None` if the client expects none.
    Now(Option<Frame>),
    /// The response comes later. An error closes the connection.
    Later(BoxFuture<'static, Result<Option<Frame>, String>>),
}

/// A broker. Dropping it kills it, as soon as all tasks that were spawned on it have ended.
pub struct SimulatedBroker {
    background: Background,
    session: RegistrySession,
    apis: Arc<KafkaApis>,
}

impl std::fmt::Debug for SimulatedBroker {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SimulatedBroker")
            .field("id", &self.session.broker.config.node_id)
            .finish_non_exhaustive()
    }
}

impl SimulatedBroker {
    /// Locks the data directory, recovers the data and registers the broker. Opens no listeners; their addresses are used as advertised
    /// addresses.
    ///
    /// # Errors
    /// [`BrokerError::DataDirInUse`] while a task of the killed broker is still running, or an error of the disk.
    pub fn start(config: BrokerConfig, registry: &SimulatedRegistry) -> Result<Self, BrokerError> {
        let _running = CurrentBroker::new(config.node_id);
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
            &RegistryOwner::Shared(registry.0.clone()),
            gate,
            faults,
            connector,
        )?;
        let broker = Arc::new(broker);
        let apis = Arc::new(KafkaApis::new(broker.clone()));
        let background = Background::start(&broker);
        Ok(Self { background, session: RegistrySession { broker, info }, apis })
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
        RequestEntry { apis: self.apis.clone() }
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
        let broker = self.session.broker.clone();
        async move {
            start_controlled_shutdown(&broker).await;
            broker.replica_manager.complete_waiting_requests();
            // Ignore the error: the session may have timed out.
            let _left =
                broker.registry.unregister(broker.config.node_id, broker.control_requests.broker_epoch());
            if let Err(error) = broker.replica_manager.close_logs() {
                tracing::warn!(%error, "cannot close the logs: the next start recovers them");
            }
        }
    }

    /// All replicas that are online, sorted.
    #[must_use]
    pub fn replicas(&self) -> Vec<ReplicaView> {
        let partitions = self.session.broker.replica_manager.partitions();
        let view = |partition: &Arc<crate::replica_manager::Partition>| {
            let (leader, leader_epoch) = partition.leader();
            ReplicaView {
                topic: partition.name().topic.clone(),
                topic_id: partition.topic_id(),
                partition: partition.name().partition,
                leads: matches!(partition.check_replica(-1), Ok(Role::Leader)),
                leader,
                leader_epoch,
                high_watermark: partition.high_watermark(),
                log_start_offset: partition.reader().log_start_offset(),
                log_end_offset: partition.reader().log_end_offset(),
            }
        };
        let mut views: Vec<_> = partitions.iter().map(view).collect();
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
        let (mut offset, end) = (reader.log_start_offset(), reader.log_end_offset());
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

    /// Wraps a task that other code spawns, so that it stops while the broker is paused.
    pub fn guard(&self, task: impl Future<Output = ()> + Send + 'static) -> BoxFuture<'static, ()> {
        Box::pin(self.session.broker.gate.guard(Box::pin(task)))
    }

    /// Ends the broker's own tasks. The caller must abort the tasks that it has spawned.
    #[must_use]
    pub fn kill(self) -> KilledBroker {
        let Self { background, session, apis } = self;
        let remains = KilledBroker(Arc::downgrade(&session.broker));
        drop((background, session, apis));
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

/// Handles the requests of a broker.
#[derive(Clone)]
pub struct RequestEntry {
    apis: Arc<KafkaApis>,
}

impl RequestEntry {
    /// Handles one request that arrived on `listener`. An error closes the connection. `reading` must have a receiver until the
    /// connection ends.
    pub async fn handle(
        &self,
        client: SocketAddr,
        listener: &Arc<str>,
        reading: &watch::Sender<()>,
        frame: Bytes,
    ) -> Result<SimulatedReply, String> {
        // The streams of the simulation count as logged in.
        let is_broker = !self.apis.broker.config.is_for_clients(listener);
        let session = Arc::new(ConnectionSession {
            is_broker,
            reading: reading.clone(),
            ..ConnectionSession::anonymous(client, listener.clone())
        });
        match self.apis.handle(session, frame).await {
            Ok(Reply::Now(frame)) => Ok(SimulatedReply::Now(frame)),
            Ok(Reply::Later(later)) => Ok(SimulatedReply::Later(Box::pin(async move {
                later.await.map_err(|reason| reason.to_string())
            }))),
            Ok(Reply::InTurn(later)) => Ok(SimulatedReply::Later(Box::pin(async move {
                let (frame, _room) = later.await.map_err(|reason| reason.to_string())?;
                Ok(Some(frame))
            }))),
            Err(reason) => Err(reason.to_string()),
        }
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

fn endpoint(listener: &crate::ListenerConfig) -> BrokerEndpoint {
    BrokerEndpoint {
        listener: listener.name.clone(),
        host: listener.advertised_host.clone().unwrap_or_else(|| listener.bind.ip().to_string()),
        port: listener.advertised_port.unwrap_or(listener.bind.port()),
    }
}
