//! [`EmbeddedCluster`]: several brokers in one process. They communicate over real sockets, and
//! tests can kill them.

mod builder;
mod error;
mod faults;
mod groups;
mod positions;
mod records;
pub mod report;
mod runtime;
pub mod scenario;
mod secured;
mod service;
mod status;
#[cfg(test)]
mod tests;
mod waits;

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use milena_protocol::ErrorCode;
use milena_security::{ClientProperties, SecurityProtocol};
use milena_storage::fs::{FileSystem, RealFileSystem};
use parking_lot::Mutex;
use tokio::time::{Instant, MissedTickBehavior, interval};

use self::faults::{KILLED, PAUSED, STOPPED};
use self::runtime::ClusterRuntime;
use self::scenario::ScenarioHistory;
use self::secured::{ADMIN, CLIENT, SecuredSetup};
use self::service::RunningService;
use crate::broker::local_address;
use crate::configs::ListenerConfig;
use crate::control_plane::controller::{Controller, ControllerError, CreateTopic, TopicSelector};
use crate::control_plane::registry::{
    CLUSTER_REGISTRY_FILE, ClusterRegistry, RegistryStore, SINGLE_BROKER_REGISTRY_FILE,
};
use crate::faults::journal::Journal;
use crate::faults::{BrokerFaults, ClientTable, FaultyNetwork, Intercepts};
use crate::node::{BrokerContext, DataDir, RunningBroker};
use crate::tasks::{TaskGate, random_uuid};
use crate::{Broker, BrokerConfig, BrokerError};

pub use self::builder::EmbeddedClusterBuilder;
pub use self::error::ClusterError;
pub use self::groups::{GroupMemberStatus, GroupOffset, GroupStatus};
pub use self::records::{NewRecord, StoredRecord};
pub use self::service::{ServiceListener, ServiceLogs, ServiceSpec, ServiceStart, ServiceTask};
pub use self::status::{BrokerState, BrokerStatus};
pub use self::waits::{GroupWait, RecordsWait};

/// Name of a broker's directory in the cluster's directory, followed by the broker id.
const BROKER_DIR: &str = "broker-";

/// Longest wait for an election or a metadata change: several session timeouts, on a busy machine.
const WAIT_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum number of partitions in an error message.
const MAX_NAMED_PARTITIONS: usize = 10;
/// Polling interval of the metadata caches, which have no notification. A check costs a few atomic
/// loads.
const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// A Kafka cluster in this process. Its brokers have their own listeners, logs, metadata caches and
/// replication, and work with any Kafka client in any language.
///
/// Brokers can be killed, stopped, restarted and paused while clients use the others. They can be
/// cut off from the network, and get slow networks, bad disks and wrong clocks: each fault is a
/// call that returns a [`FaultGuard`](crate::FaultGuard). A broker keeps its ports as long as the
/// cluster exists.
///
/// The brokers run on threads of their own. So a cluster can live in a `static` and serve many
/// tests, its futures work on any executor, and a test without a runtime can use
/// [`start_blocking`](EmbeddedClusterBuilder::start_blocking) and [`block_on`](Self::block_on).
///
/// Dropping the cluster kills all brokers. [`shutdown`](Self::shutdown) stops them in a controlled
/// way. Data in memory is then deleted, data on disk is kept.
///
/// ```
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
/// # runtime.block_on(async {
/// use milena_broker::EmbeddedCluster;
///
/// let cluster = EmbeddedCluster::builder().brokers(3).start().await?;
/// cluster.create_topic("orders", 1, 3).await?;
/// let leader = cluster.leader("orders", 0).ok_or("no leader")?;
/// cluster.kill(leader)?;
/// println!("clients of {} find another leader soon", cluster.bootstrap());
/// cluster.restart(leader).await?;
/// cluster.shutdown().await?;
/// # Ok(()) })
/// # }
/// ```
#[derive(Debug)]
pub struct EmbeddedCluster {
    services: Vec<RunningService>,
    /// All running brokers.
    brokers: Arc<Mutex<BTreeMap<i32, Broker>>>,
    members: BTreeMap<i32, ClusterMember>,
    registry: Arc<ClusterRegistry>,
    network: Arc<FaultyNetwork>,
    intercepts: Arc<Intercepts>,
    clients: Arc<ClientTable>,
    journal: Arc<Journal>,
    plays: ScenarioHistory,
    secured: Option<SecuredSetup>,
    /// Locks the directory, so that no other cluster can use it. `None` in the view of a service,
    /// which does not own the cluster.
    data_dir: Option<DataDir>,
    /// The last field, so that it ends after all that runs on it.
    runtime: ClusterRuntime,
}

impl Drop for EmbeddedCluster {
    fn drop(&mut self) {
        // Only the owner of the cluster has `data_dir`; the view of a service must not end the
        // brokers. The owner ends them explicitly, because such a view shares `brokers` and could
        // keep them alive after the directory and the runtime are gone.
        if self.data_dir.is_some() {
            self.services.clear();
            let brokers = std::mem::take(&mut *self.brokers.lock());
            drop(brokers);
        }
    }
}

/// A cluster whose brokers have not started yet.
struct PreparedCluster {
    configs: Vec<BrokerConfig>,
    registry: ClusterRegistry,
    secured: Option<SecuredSetup>,
    data_dir: DataDir,
    services: Vec<ServiceSpec>,
}

/// A broker of the cluster, running or not.
#[derive(Debug, Clone)]
struct ClusterMember {
    /// The configuration, with the assigned ports.
    config: BrokerConfig,
    bootstrap: String,
    faults: BrokerFaults,
    /// Locked while the broker is started or stopped, so that two callers do not do so at the same
    /// time.
    lifecycle_lock: Arc<tokio::sync::Mutex<()>>,
    _ports: Arc<[PortReservation]>,
}

impl EmbeddedCluster {
    /// Starts three brokers with their data in memory. Use [`builder`](Self::builder) for other
    /// clusters. Dropping the future kills the brokers that have started.
    ///
    /// # Errors
    /// Like [`EmbeddedClusterBuilder::start`].
    pub async fn start() -> Result<Self, ClusterError> {
        Self::builder().start().await
    }

    /// Creates a builder for a cluster.
    pub fn builder() -> EmbeddedClusterBuilder {
        EmbeddedClusterBuilder::new()
    }

    /// The number of brokers of the cluster whose data is in `dir`; `None` if there is no cluster's
    /// data. The cluster does not have to be running.
    #[doc(hidden)]
    pub fn broker_count_in(dir: &Path) -> Option<i32> {
        let fs = RealFileSystem::shared();
        if !fs.exists(&dir.join(CLUSTER_REGISTRY_FILE)) {
            return None;
        }

        let with_dir = i32::try_from(count_brokers(&*fs, dir)).unwrap_or(i32::MAX);

        // Read the saved state, because a broker whose directory is lost still has replicas there.
        // If the state is unreadable, the start reports that later.
        let state = RegistryStore::new(fs, dir, CLUSTER_REGISTRY_FILE).load().ok().flatten();
        let partitions = state
            .iter()
            .flat_map(|state| state.cluster.topics.values())
            .flat_map(|topic| &topic.partitions);
        let replicas = partitions.flat_map(|partition| &partition.replicas).copied();
        Some(replicas.fold(with_dir, i32::max))
    }

    async fn start_brokers(
        prepared: PreparedCluster,
        runtime: ClusterRuntime,
    ) -> Result<Self, ClusterError> {
        let PreparedCluster { configs, registry, secured, data_dir, services } = prepared;
        let mut cluster = Self {
            services: Vec::new(),
            brokers: Arc::default(),
            members: BTreeMap::new(),
            registry: Arc::new(registry),
            secured,
            network: Arc::default(),
            intercepts: Arc::default(),
            clients: Arc::default(),
            journal: Arc::default(),
            plays: ScenarioHistory::default(),
            data_dir: Some(data_dir),
            runtime,
        };

        for mut config in configs {
            let id = config.node_id;
            let _ports =
                reserve(&mut config).map_err(|source| ClusterError::Broker { id, source })?;
            let faults = BrokerFaults {
                clients: Arc::clone(&cluster.clients),
                journal: Arc::clone(&cluster.journal),
                ..BrokerFaults::new(id, cluster.network.clone(), cluster.intercepts.clone())
            };
            config.file_system = faults.machine.disk.wrap(config.file_system);

            let broker = cluster.start_broker(config.clone(), faults.clone()).await?;

            // Remember the ports that the broker has got, so that a restart uses the same ones.
            for listener in &mut config.listeners {
                listener.bind = broker.listener_address(&listener.name).unwrap_or(listener.bind);
            }

            cluster.members.insert(
                id,
                ClusterMember {
                    config,
                    bootstrap: broker.bootstrap(),
                    faults,
                    lifecycle_lock: Arc::default(),
                    _ports,
                },
            );
            cluster.brokers.lock().insert(id, broker);

            // Let broker 1 become the controller before the others start. Otherwise the brokers
            // would race for the role, and a test would occasionally get a different controller.
            cluster.wait_for_election().await?;
        }

        cluster.wait("a controller that every broker knows", Self::all_brokers_known).await?;
        for service in services {
            cluster.start_service(service).await?;
        }

        if let Some(data_dir) = &cluster.data_dir {
            if let Some(secured) = &cluster.secured {
                secured.write_client_files(data_dir, &cluster.address())?;
            }
            data_dir.announce(&cluster.announcement())?;
        }

        Ok(cluster)
    }

    /// Waits until the registry has a controller. It watches the registry instead of using
    /// [`wait`](Self::wait), whose polling would slow down each start of a cluster.
    async fn wait_for_election(&self) -> Result<(), ClusterError> {
        let mut view = self.registry.watch();
        let elected = async { view.wait_for(|view| view.controller.is_some()).await.is_ok() };

        match tokio::time::timeout(WAIT_TIMEOUT, elected).await {
            Ok(true) => Ok(()),
            _ => Err(ClusterError::TimedOut {
                what: "a controller".to_owned(),
                waited: WAIT_TIMEOUT,
            }),
        }
    }

    async fn start_broker(
        &self,
        config: BrokerConfig,
        faults: BrokerFaults,
    ) -> Result<Broker, ClusterError> {
        let id = config.node_id;
        let started =
            self.runtime.run(Broker::start_in(config, self.registry.clone(), faults)).await;
        started.map_err(|source| ClusterError::Broker { id, source })
    }

    /// Blocks this thread until `work` is done, for tests without a runtime:
    /// `cluster.block_on(cluster.create_topic("orders", 1, 3))`.
    ///
    /// `work` can use tokio. A [`runtime`](EmbeddedClusterBuilder::runtime) of the caller must run
    /// on other threads meanwhile.
    pub fn block_on<F: Future<Output: Send> + Send>(&self, work: F) -> F::Output {
        self.runtime.block_on(work)
    }

    /// The bootstrap servers for clients: `host:port` of every broker, running or not, separated by
    /// commas.
    pub fn bootstrap(&self) -> String {
        let addresses: Vec<&str> =
            self.members.values().map(|member| member.bootstrap.as_str()).collect();
        addresses.join(",")
    }

    /// Like [`bootstrap`](Self::bootstrap), for the
    /// [`tool_listener`](EmbeddedClusterBuilder::tool_listener). Empty if there is none.
    #[doc(hidden)]
    pub fn tool_bootstrap(&self) -> String {
        let address_of = |ClusterMember { config, .. }: &ClusterMember| {
            let name = config.tool_listener_name.as_ref()?;
            Some(config.listeners.iter().find(|listener| listener.name == *name)?.bind.to_string())
        };
        self.members.values().filter_map(address_of).collect::<Vec<_>>().join(",")
    }

    /// Returns all that a client needs: `Producer::builder(cluster.client_config())`. In a
    /// [`secured`](EmbeddedClusterBuilder::secured) cluster, it has the CA and the login of the
    /// user `client`. If your own settings give the first listener TLS or SASL, it has the
    /// `security.protocol`, and you add the rest.
    pub fn client_config(&self) -> ClientProperties {
        self.config_of(CLIENT)
    }

    /// Like [`client_config`](Self::client_config), with the login of the super user `admin`.
    pub fn admin_config(&self) -> ClientProperties {
        self.config_of(ADMIN)
    }

    /// Returns the CA's certificate in PEM, if the cluster is
    /// [`secured`](EmbeddedClusterBuilder::secured).
    pub fn ca_pem(&self) -> Option<&str> {
        self.secured.as_ref().map(SecuredSetup::ca_pem)
    }

    /// Returns the password of the user `client` or `admin`, if the cluster is
    /// [`secured`](EmbeddedClusterBuilder::secured).
    pub fn password(&self, user: &str) -> Option<&str> {
        let secured = self.secured.as_ref()?;
        if user != ADMIN && user != CLIENT {
            return None;
        }
        Some(secured.password(user).expose())
    }

    /// Returns the id that clients see in the metadata.
    pub fn cluster_id(&self) -> String {
        self.registry.cluster_state().cluster_id.clone()
    }

    fn config_of(&self, user: &str) -> ClientProperties {
        if let Some(secured) = &self.secured {
            return secured.log_in(self.address(), user);
        }

        let protocol_of = |ClusterMember { config, .. }: &ClusterMember| {
            Some(config.security.protocol(&config.listeners.first()?.name))
        };
        match self.members.values().find_map(protocol_of).unwrap_or_default() {
            SecurityProtocol::Plaintext => self.address(),
            protocol => self.address().set("security.protocol", protocol.name()),
        }
    }

    fn address(&self) -> ClientProperties {
        ClientProperties::default().set("bootstrap.servers", &self.bootstrap())
    }

    /// The description of this cluster that other processes find in the data directory.
    fn announcement(&self) -> RunningBroker {
        let first_listeners =
            self.members.values().filter_map(|member| member.config.listeners.first());
        RunningBroker {
            bootstrap: self.bootstrap(),
            local_addresses: first_listeners.map(|listener| local_address(listener.bind)).collect(),
            pid: std::process::id(),
            cluster_id: self.cluster_id(),
            node_id: self.members.keys().next().copied().unwrap_or_default(),
        }
    }

    /// The ids of all brokers, running or not, sorted.
    pub fn broker_ids(&self) -> Vec<i32> {
        self.members.keys().copied().collect()
    }

    /// The ids of all running or paused brokers, sorted.
    pub fn running(&self) -> Vec<i32> {
        self.brokers.lock().keys().copied().collect()
    }

    /// The id of the controller, if its broker is running, and neither paused nor in a black hole.
    /// At the start, it is broker 1.
    pub fn controller(&self) -> Option<i32> {
        self.active_controller().map(|(id, _)| id)
    }

    /// The leader of a partition according to the controller: a killed broker stays leader until
    /// its session times out. `None` if there is no leader or no such partition.
    pub fn leader(&self, topic: &str, partition: i32) -> Option<i32> {
        let state = self.registry.cluster_state();
        let leader = state.partition(topic, partition)?.leader;
        (leader >= 0).then_some(leader)
    }

    /// The in-sync replicas of a partition according to the controller. Empty if there is no such
    /// partition.
    pub fn isr(&self, topic: &str, partition: i32) -> Vec<i32> {
        let state = self.registry.cluster_state();
        state.partition(topic, partition).map(|partition| partition.isr.clone()).unwrap_or_default()
    }

    /// Creates a topic. When this returns, all running brokers know it, except paused ones and
    /// those in a black hole, and each partition has a leader that accepts requests.
    ///
    /// If brokers are down, paused or in a black hole, it first waits until their sessions time
    /// out. Otherwise the controller would make them leaders. As in Kafka, they get replicas only
    /// if the other brokers are too few.
    ///
    /// # Errors
    /// - [`ClusterError::Refused`] if the controller rejects the topic, for example because it
    ///   exists or there are fewer brokers than replicas.
    /// - [`ClusterError::TimedOut`] if there is no controller, a session timeout is longer than
    ///   30 s, or not all brokers get the topic in time. The topic exists in the last case, and the
    ///   error names what is missing.
    pub async fn create_topic(
        &self,
        name: &str,
        partitions: i32,
        replication_factor: i16,
    ) -> Result<(), ClusterError> {
        self.create_topic_with(name, partitions, replication_factor, &[]).await
    }

    /// Like [`create_topic`](Self::create_topic), with topic settings such as
    /// `min.insync.replicas`.
    ///
    /// # Errors
    /// Like [`create_topic`](Self::create_topic).
    pub async fn create_topic_with(
        &self,
        name: &str,
        partitions: i32,
        replication_factor: i16,
        configs: &[(&str, &str)],
    ) -> Result<(), ClusterError> {
        let own = |(name, value): &(&str, &str)| ((*name).to_owned(), Some((*value).to_owned()));
        let topic = CreateTopic {
            name: name.to_owned(),
            id: random_uuid(),
            num_partitions: partitions,
            replication_factor,
            assignments: Vec::new(),
            configs: configs.iter().map(own).collect(),
        };

        self.runtime.run(self.create(topic)).await
    }

    async fn create(&self, topic: CreateTopic) -> Result<(), ClusterError> {
        let name = &topic.name;
        self.ask_controller(|controller| {
            let topics = vec![topic.clone()];
            let validate_only = false;
            async move { controller.create_topics(topics, validate_only, WAIT_TIMEOUT).await }
        })
        .await?;

        // Wait until the topic is served. The controller has waited for the other brokers, but it
        // or a leader may have died meanwhile. The description is empty here, because what is
        // missing is only known after a timeout.
        let served = self.wait("", |cluster| cluster.is_ready(name)).await;
        served.map_err(|error| match error {
            ClusterError::TimedOut { waited, .. } => {
                let what = format!(
                    "topic {name} on every broker ({})",
                    self.missing_parts(name).join("; ")
                );
                ClusterError::TimedOut { what, waited }
            }
            error => error,
        })
    }

    /// Deletes a topic with its records. When this returns, the running brokers have forgotten it,
    /// and its name can be used again.
    ///
    /// # Errors
    /// [`ClusterError::Refused`] if the topic does not exist, and [`ClusterError::TimedOut`] if
    /// there is no controller.
    pub async fn delete_topic(&self, name: &str) -> Result<(), ClusterError> {
        let deleted = self.ask_controller(|controller| async move {
            controller.delete_topics(vec![TopicSelector::Name(name.to_owned())], WAIT_TIMEOUT).await
        });
        self.runtime.run(deleted).await
    }

    /// Gives the controller a request about one topic, and repeats it if the controller changes.
    async fn ask_controller<T, F>(
        &self,
        request: impl Fn(Arc<Controller>) -> F,
    ) -> Result<(), ClusterError>
    where
        F: Future<Output = Vec<Result<T, ControllerError>>>,
    {
        let until = Instant::now() + WAIT_TIMEOUT;
        loop {
            let what = "a controller that knows which brokers are down, paused or in a black hole";
            self.wait(what, |cluster| cluster.up_to_date_controller().is_some()).await?;
            let Some(controller) = self.up_to_date_controller() else { continue };

            match request(controller).await.pop() {
                // The controller resigned in the meantime. Wait for the next one.
                Some(Err(error))
                    if error.code == ErrorCode::NOT_CONTROLLER && Instant::now() < until => {}
                Some(Err(error)) => {
                    return Err(ClusterError::Refused { code: error.code, message: error.message });
                }
                Some(Ok(_)) | None => return Ok(()),
            }
        }
    }

    /// Whether the cluster has recovered from its faults: all brokers work and know each other, and
    /// every partition has a leader and all of its replicas in sync. Pass it to
    /// [`wait`](Self::wait) before the next test uses a shared cluster.
    pub fn is_recovered(&self) -> bool {
        let works = |broker: &BrokerStatus| {
            broker.state == BrokerState::Running
                && !broker.is_in_black_hole
                && !broker.has_failed_disk
        };

        if !self.status().iter().all(works) || !self.all_brokers_known() {
            return false;
        }

        self.registry.cluster_state().topics.iter().all(|(name, topic)| {
            let is_in_sync = topic
                .partitions
                .iter()
                .all(|partition| partition.isr.len() == partition.replicas.len());
            is_in_sync && self.is_ready(name)
        })
    }

    /// Kills a broker like kill −9 kills a process: its tasks end, its connections are closed,
    /// and nothing is flushed. The other brokers notice it when its session times out.
    ///
    /// A killed broker may have lost records. If it was the last in-sync replica of a partition,
    /// the partition may have no leader until all of its replicas run again.
    ///
    /// # Errors
    /// [`ClusterError::UnknownBroker`], [`ClusterError::NotRunning`].
    pub fn kill(&self, id: i32) -> Result<(), ClusterError> {
        let broker = self.remove_running(id)?;
        self.record_state(id, Some(KILLED));
        drop(broker);
        Ok(())
    }

    /// Shuts a broker down: its leaderships move to other brokers first, requests that were read
    /// are answered, and the logs are closed.
    ///
    /// # Errors
    /// Like [`kill`](Self::kill). [`ClusterError::Broker`] if data could not be flushed; the broker
    /// has stopped anyway.
    pub async fn stop(&self, id: i32) -> Result<(), ClusterError> {
        let is_fault = true;
        self.stop_broker(id, is_fault).await
    }

    /// Stops a broker. `is_fault` is false when the whole cluster shuts down, which the journal
    /// must not record as a fault.
    async fn stop_broker(&self, id: i32, is_fault: bool) -> Result<(), ClusterError> {
        let _lifecycle_lock = self.member(id)?.lifecycle_lock.lock().await;
        let broker = self.remove_running(id)?;
        if is_fault {
            self.record_state(id, Some(STOPPED));
        }

        self.runtime
            .run(broker.shutdown())
            .await
            .map_err(|source| ClusterError::Broker { id, source })
    }

    /// Starts a broker that was killed or stopped, with the same data and ports. When this returns,
    /// the broker accepts connections. It answers clients as soon as the controller has sent it the
    /// metadata. Waits if the broker is being stopped or restarted.
    ///
    /// # Errors
    /// [`ClusterError::UnknownBroker`], [`ClusterError::StillRunning`],
    /// [`ClusterError::Unreachable`] in a [`black_hole`](Self::black_hole), and
    /// [`ClusterError::Broker`] if the start fails, for example with
    /// [`fsync_fails`](Self::fsync_fails).
    pub async fn restart(&self, id: i32) -> Result<(), ClusterError> {
        let ClusterMember { config, faults, lifecycle_lock, .. } = self.member(id)?;
        let _lifecycle_lock = lifecycle_lock.lock().await;

        if self.brokers.lock().contains_key(&id) {
            return Err(ClusterError::StillRunning(id));
        }
        if self.network.is_black_hole(id) {
            return Err(ClusterError::Unreachable(id));
        }

        let broker = self.start_broker(config.clone(), faults.clone()).await?;
        self.brokers.lock().insert(id, broker);
        self.record_state(id, None);
        Ok(())
    }

    /// Pauses a broker like SIGSTOP pauses a process: it does nothing, its sockets stay open, and
    /// data sent to it waits. Other brokers take over when its session times out. After
    /// [`resume`](Self::resume) it registers again.
    ///
    /// Pausing a paused broker has no effect. [`kill`](Self::kill) works on a paused broker;
    /// [`stop`](Self::stop) resumes it first.
    ///
    /// # Errors
    /// Like [`kill`](Self::kill).
    pub fn pause(&self, id: i32) -> Result<(), ClusterError> {
        self.with_gate(id, |gate| {
            if !gate.is_closed() {
                gate.close();
                self.record_state(id, Some(PAUSED));
            }
        })
    }

    /// Resumes a paused broker.
    ///
    /// # Errors
    /// Like [`kill`](Self::kill).
    pub fn resume(&self, id: i32) -> Result<(), ClusterError> {
        self.with_gate(id, TaskGate::open)?;
        self.record_state(id, None);
        Ok(())
    }

    /// Waits up to 30 s until `condition` returns true.
    ///
    /// `what` names the expected state for the error, for example
    /// `wait("a full ISR", |cluster| cluster.isr("orders", 0).len() == 3)`.
    ///
    /// # Errors
    /// [`ClusterError::TimedOut`] with `what`.
    pub async fn wait(
        &self,
        what: &str,
        condition: impl Fn(&Self) -> bool,
    ) -> Result<(), ClusterError> {
        let poll = async move {
            let until = Instant::now() + WAIT_TIMEOUT;
            let mut ticks = interval(POLL_INTERVAL);
            ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);

            while !condition(self) {
                if Instant::now() >= until {
                    return Err(ClusterError::TimedOut {
                        what: what.to_owned(),
                        waited: WAIT_TIMEOUT,
                    });
                }
                ticks.tick().await;
            }
            Ok(())
        };
        self.runtime.run(poll).await
    }

    /// Shuts all brokers down, the controller last.
    ///
    /// # Errors
    /// The first error of [`stop`](Self::stop). All brokers have stopped anyway.
    pub async fn shutdown(mut self) -> Result<(), ClusterError> {
        let mut outcome = match &self.data_dir {
            Some(data_dir) => data_dir.remove_announcement().map_err(ClusterError::from),
            None => Ok(()),
        };
        self.services.clear();

        loop {
            let running = self.running();
            let controller = self.controller();
            let next = running.iter().find(|id| Some(**id) != controller).or(running.first());
            let Some(id) = next else { return outcome };

            let is_fault = false;
            let stopped = self.stop_broker(*id, is_fault).await;
            outcome = outcome.and(stopped);
        }
    }

    fn member(&self, id: i32) -> Result<&ClusterMember, ClusterError> {
        self.members
            .get(&id)
            .ok_or_else(|| ClusterError::UnknownBroker { id, known: self.broker_ids() })
    }

    fn remove_running(&self, id: i32) -> Result<Broker, ClusterError> {
        self.member(id)?;
        self.brokers.lock().remove(&id).ok_or(ClusterError::NotRunning(id))
    }

    fn with_gate(&self, id: i32, work: impl FnOnce(&TaskGate)) -> Result<(), ClusterError> {
        self.member(id)?;
        let brokers = self.brokers.lock();
        work(&brokers.get(&id).ok_or(ClusterError::NotRunning(id))?.context().gate);
        Ok(())
    }

    fn active_controller(&self) -> Option<(i32, Arc<Controller>)> {
        let id = self.registry.watch().borrow().controller?.id;
        let brokers = self.brokers.lock();
        let context = brokers.get(&id)?.context();

        let is_acting = context.controller.is_active() && !is_unavailable(context);
        is_acting.then(|| (id, context.controller.clone()))
    }

    /// Returns the controller, unless it still counts a dead, paused or cut-off broker as alive: it
    /// would assign partitions to that broker.
    fn up_to_date_controller(&self) -> Option<Arc<Controller>> {
        let (id, controller) = self.active_controller()?;
        let brokers = self.brokers.lock();
        let cache = brokers.get(&id)?.context().metadata_cache.load();
        let view = self.registry.watch().borrow().clone();

        let counts_as_alive =
            |id: &i32| cache.broker(*id).is_some() || view.brokers.contains_key(id);
        let is_available =
            |id: &i32| brokers.get(id).is_some_and(|broker| !is_unavailable(broker.context()));
        let is_up_to_date = self.members.keys().all(|id| is_available(id) || !counts_as_alive(id));
        is_up_to_date.then_some(controller)
    }

    fn all_brokers_known(&self) -> bool {
        let brokers = self.brokers.lock();
        let knows_all = |broker: &Broker| {
            let cache = broker.context().metadata_cache.load();
            cache.controller_id().is_some() && brokers.keys().all(|id| cache.broker(*id).is_some())
        };
        brokers.values().filter(|broker| !is_unavailable(broker.context())).all(knows_all)
    }

    /// Whether all running brokers know the leader of each partition of a topic, and the leaders
    /// have their roles. Ignores brokers that are paused or in a black hole.
    fn is_ready(&self, topic: &str) -> bool {
        let brokers = self.brokers.lock();
        let knows = |context: &BrokerContext| {
            let cache = context.metadata_cache.load();
            let Some(known) = cache.topic(topic) else { return false };
            known
                .partitions()
                .iter()
                .all(|known| leads(&brokers, known.leader, topic, known.partition))
        };

        brokers
            .values()
            .map(Broker::context)
            .all(|context| is_unavailable(context) || knows(context))
    }

    /// Describes why a topic is not ready: the partitions without a leader, or else the brokers
    /// that do not know it.
    fn missing_parts(&self, topic: &str) -> Vec<String> {
        let state = self.registry.cluster_state();
        let brokers = self.brokers.lock();
        let partitions = state.topics.get(topic).map_or(&[][..], |topic| &topic.partitions);

        let mut lacking = Vec::new();
        for (number, partition) in (0..).zip(partitions) {
            let leader = partition.leader;
            let is_available =
                brokers.get(&leader).is_some_and(|broker| !is_unavailable(broker.context()));
            if is_available && leads(&brokers, leader, topic, number) {
                continue;
            }

            lacking.push(if leader >= 0 {
                format!("partition {number} waits for its leader, broker {leader}")
            } else {
                format!("partition {number} has no leader among brokers {:?}", partition.replicas)
            });
        }

        if lacking.is_empty() {
            lacking.push("not all brokers know its leaders".to_owned());
        }
        if lacking.len() > MAX_NAMED_PARTITIONS {
            let more = lacking.split_off(MAX_NAMED_PARTITIONS).len();
            lacking.push(format!("and {more} more"));
        }

        lacking
    }
}

/// Whether a broker leads a partition and has received its role.
fn leads(brokers: &BTreeMap<i32, Broker>, id: i32, topic: &str, number: i32) -> bool {
    let Some(broker) = brokers.get(&id) else { return false };
    let partition = broker.context().replica_manager.partition(topic, number);
    let any_epoch = -1;
    partition.is_ok_and(|partition| partition.check_leader(any_epoch).is_ok())
}

/// Whether a broker is paused or in a black hole. Such a broker may not know yet that it was
/// replaced.
fn is_unavailable(context: &BrokerContext) -> bool {
    context.gate.is_closed() || context.faults.host.is_unreachable()
}

/// Rejects the directory of a single broker or of a cluster with more brokers, because a part of
/// the data would be unavailable.
fn check_data_dir(data_dir: &DataDir, count: usize) -> Result<(), BrokerError> {
    let fs = data_dir.file_system();
    let path = data_dir.path();
    if fs.exists(&path.join(SINGLE_BROKER_REGISTRY_FILE)) {
        let reason = format!(
            "{} belongs to a single broker, and cannot become secured or a cluster: use another \
             data directory (--data)",
            path.display()
        );
        return Err(BrokerError::InvalidConfig(reason));
    }

    let present = count_brokers(&**fs, path);
    if present > count {
        let reason = format!(
            "{} has the data of {present} brokers, but the cluster has only {count}: start it \
             with {present} brokers",
            path.display()
        );
        return Err(BrokerError::InvalidConfig(reason));
    }

    Ok(())
}

/// The number of brokers whose data is in a cluster's directory. Ids start at 1, so this is the
/// highest id, even if the directory of a lower one is missing.
fn count_brokers(fs: &dyn FileSystem, path: &Path) -> usize {
    let ids = fs.list(path).unwrap_or_default().into_iter();
    ids.filter_map(|entry| entry.name.strip_prefix(BROKER_DIR)?.parse().ok()).max().unwrap_or(0)
}

/// Reserves a broker's ports, so that it keeps them while it is down.
fn reserve(config: &mut BrokerConfig) -> Result<Arc<[PortReservation]>, BrokerError> {
    let reserve = |listener: &mut ListenerConfig| {
        let failed = |source| BrokerError::Bind {
            listener: listener.name.clone(),
            address: listener.bind,
            source,
        };
        let reserved = PortReservation::new(listener.bind).map_err(failed)?;
        listener.bind = reserved.address;
        Ok(reserved)
    };

    config.listeners.iter_mut().map(reserve).collect()
}

/// Reserves a port with a bound socket that does not listen. The system then refuses connections,
/// like on a host without a listener, and does not assign the port to other sockets. The broker's
/// listener can still bind it, because both sockets set SO_REUSEADDR.
#[derive(Debug)]
pub(super) struct PortReservation {
    _socket: Option<socket2::Socket>,
    pub(super) address: SocketAddr,
}

impl PortReservation {
    /// Reserves the port of `address`, or any free port for port 0. Only Linux can do that.
    pub(super) fn new(address: SocketAddr) -> io::Result<Self> {
        if !crate::os::CAN_RESERVE_PORTS {
            return Ok(Self { _socket: None, address });
        }

        let socket = socket2::Socket::new(
            socket2::Domain::for_address(address),
            socket2::Type::STREAM,
            None,
        )?;

        if address.port() == 0 {
            socket.bind(&address.into())?;
            socket.set_reuse_address(true)?;
        } else {
            // Allows a port that is in TIME_WAIT because of an earlier broker.
            socket.set_reuse_address(true)?;
            socket.bind(&address.into())?;
        }

        let bound = socket.local_addr()?.as_socket();
        Ok(Self { _socket: Some(socket), address: bound.unwrap_or(address) })
    }
}
