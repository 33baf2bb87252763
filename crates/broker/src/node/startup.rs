//! Startup: creates a [`BrokerContext`] from a locked data directory.
//!
//! The order matters for a crash: the cluster state is read and saved before the log directory gets
//! the cluster id. So no log can belong to a cluster whose state is lost.

use std::sync::Arc;

use milena_storage::checkpoint::MetaProperties;
use milena_storage::{LogManager, LogManagerOptions};
use tokio::sync::{Semaphore, mpsc};

use super::context::{BrokerContext, LARGE_READS, TransactionChannels};
use super::data_dir::{DataDir, LOGS};
use super::remembered_settings::apply_remembered_settings;
use super::share_partition::SharePartitionManager;
use crate::BrokerError;
use crate::authorizer::Authorizer;
use crate::configs::{BrokerConfig, GroupConfigs, SharedConfigs};
use crate::control_plane::ControlRequestHandler;
use crate::control_plane::controller::{
    ControlTransport, Controller, ControllerConfig, LeaderRebalance,
};
use crate::control_plane::registry::{
    CLUSTER_REGISTRY_FILE, ClusterRegistry, ClusterRegistryError, RegistryConfig, RegistryStore,
    SINGLE_BROKER_REGISTRY_FILE,
};
use crate::coordinator::group::GroupCoordinator;
use crate::coordinator::runtime::{CoordinatorRuntime, RuntimeDeps};
use crate::coordinator::transaction::{
    MarkerFence, ProducerIdManager, TransactionCoordinator, TransactionShardConfig,
};
use crate::faults::BrokerFaults;
use crate::metadata_cache::{BrokerInfo, MetadataCache};
use crate::network::{BrokerConnector, ClientQuotaManager, ConnectionPool};
use crate::replica_manager::{ReplicaManager, rename_stray_logs};
use crate::tasks::{ClientMemory, Clock, DiskReserve, MAX_TIMEOUT, TaskGate, TaskSet, random_uuid};

/// The file with the cluster id of a log directory (`MetaPropertiesEnsemble.META_PROPERTIES_NAME`).
const META_PROPERTIES: &str = "meta.properties";

/// Which brokers share the registry.
#[derive(Debug, Clone)]
pub(crate) enum RegistryOwner {
    /// A single broker. The registry is in its data directory, and it is the controller.
    Alone,
    /// All brokers of an embedded cluster.
    Shared(Arc<ClusterRegistry>),
}

/// Recovers the data on disk and registers the broker. A single broker becomes the controller and
/// assigns itself its partitions; in a cluster, the controller does that. Blocking.
pub(crate) fn create_context(
    mut config: BrokerConfig,
    data_dir: DataDir,
    info: BrokerInfo,
    cluster: &RegistryOwner,
    gate: TaskGate,
    faults: BrokerFaults,
    connector: BrokerConnector,
) -> Result<BrokerContext, BrokerError> {
    let clock = faults.machine.clock.clone();
    let mut disk_reserve = DiskReserve::new(data_dir.file_system().clone(), data_dir.path());
    // The startup must write files even if the disk is full, so free the reserve. It is allocated
    // again at the end.
    disk_reserve.free();

    let registry = match cluster {
        RegistryOwner::Shared(registry) => registry.clone(),
        RegistryOwner::Alone => {
            let registry = open_own_registry(&mut config, &data_dir, &mut disk_reserve)?;
            Arc::new(registry)
        }
    };

    let configs = registry.configs().for_broker(config.node_id);
    let snapshot = configs.load();
    let state = &snapshot.cluster;
    let logs = open_logs(&config, &data_dir, &configs, &clock)?;
    rename_stray_logs(&logs, state, config.node_id);

    let metadata_cache = Arc::new(MetadataCache::new(state.cluster_id.clone()));
    let replica_manager = ReplicaManager::new(
        config.node_id,
        logs,
        config.log.clone(),
        configs.clone(),
        clock.clone(),
    )
    .with_lag_time_max(config.replica_lag_time_max)
    .with_disk_faults(faults.machine.disk.clone());
    let replica_manager = Arc::new(replica_manager);

    let intact_logs = replica_manager.find_intact_logs(state);
    let registration =
        registry.register(info.clone(), intact_logs.clone()).map_err(to_broker_error)?;
    let control_requests = Arc::new(ControlRequestHandler::new(
        registration,
        intact_logs,
        registry.clone(),
        replica_manager.clone(),
        metadata_cache.clone(),
    ));

    let delivery = match cluster {
        RegistryOwner::Alone => ControlTransport::Local(control_requests.clone()),
        RegistryOwner::Shared(_) => ControlTransport::Wire(gate.clone(), connector.clone()),
    };
    let controller = Controller::new(
        controller_config(&config),
        config.log.min_insync_replicas,
        registry.clone(),
        delivery,
    );
    listen_to_configs(&registry, &replica_manager, &controller);

    if matches!(cluster, RegistryOwner::Alone) {
        let view = registry.watch().borrow().clone();
        controller.apply_registry_view(&view, registration.broker_epoch);
        if !controller.is_active() {
            return Err(BrokerError::Log("cannot save the controller's state".to_owned()));
        }
    }

    let share = config.share.clone();
    let deps = RuntimeDeps {
        replica_manager: replica_manager.clone(),
        metadata_cache: metadata_cache.clone(),
        registry: registry.clone(),
        clock: clock.clone(),
        gate: gate.clone(),
        config: Arc::new(GroupConfigs {
            broker: config.groups.clone(),
            share: share.clone(),
            overrides: configs.clone(),
        }),
        write_timeout: config.groups.offsets_commit_timeout.min(MAX_TIMEOUT),
    };

    let (decided, receiver) = mpsc::unbounded_channel();
    let shard_config = TransactionShardConfig { broker: config.transactions.clone(), decided };
    let transactions = TransactionCoordinator::new(deps.with_config(shard_config), receiver);
    let share_deps = RuntimeDeps {
        write_timeout: share.write_timeout,
        ..deps.with_config(share.state_topic.clone())
    };
    let groups = GroupCoordinator::new(deps);

    let pool = || {
        ConnectionPool::new(
            connector.clone(),
            config.inter_broker_listener(),
            config.socket.max_broker_connections,
        )
    };
    let transaction_channels = TransactionChannels {
        to_coordinators: pool(),
        to_leaders: pool(),
        fence: MarkerFence::default(),
    };

    // If there is no room for the reserve, the broker starts with a failed log directory.
    if let Err(error) = disk_reserve.allocate() {
        replica_manager.logs().fail(&error);
        // Go offline now, because the first request could arrive before the failure handler has
        // run.
        replica_manager.go_offline();
    }

    let fetch_memory = ClientMemory::new(config.fetch_memory);
    Ok(BrokerContext {
        share_coordinator: CoordinatorRuntime::new(share_deps),
        shares: SharePartitionManager::new(share, configs.clone()),
        share_channels: pool(),
        request_tasks: Arc::new(TaskSet::new(gate.clone())),
        authorizer: Authorizer::new(config.authorizer.clone(), configs.clone()),
        quotas: ClientQuotaManager::new(&config.socket, configs.clone()),
        config,
        info,
        clock,
        gate,
        faults,
        connector,
        metadata_cache,
        configs,
        replica_manager,
        registry,
        controller,
        control_requests,
        producer_ids: ProducerIdManager::default(),
        groups,
        transactions,
        transaction_channels,
        fetch_memory,
        fetch_sessions: Arc::default(),
        counters: Default::default(),
        listener_security: Default::default(),
        large_reads: Arc::new(Semaphore::new(LARGE_READS)),
        disk_reserve,
        data_dir,
    })
}

/// Opens the registry of a single broker, after completing `config` with the remembered settings.
/// From then on, `disk_reserve` is the reserve of the registry's store.
fn open_own_registry(
    config: &mut BrokerConfig,
    data_dir: &DataDir,
    disk_reserve: &mut DiskReserve,
) -> Result<ClusterRegistry, BrokerError> {
    reject_cluster_dir(data_dir)?;
    reject_orphaned_logs(data_dir)?;

    let has_data = data_dir.file_system().exists(&data_dir.path().join(LOGS));
    apply_remembered_settings(data_dir, disk_reserve, has_data, std::slice::from_mut(config))?;

    let store = RegistryStore::new(
        data_dir.file_system().clone(),
        data_dir.path(),
        SINGLE_BROKER_REGISTRY_FILE,
    );
    *disk_reserve = store.reserve().clone();

    let registry =
        ClusterRegistry::open_as(store, RegistryConfig::default(), config.cluster_id.as_deref())?;
    registry.set_passwords(&config.scram_users).map_err(to_broker_error)?;
    Ok(registry)
}

fn listen_to_configs(
    registry: &ClusterRegistry,
    replicas: &Arc<ReplicaManager>,
    controller: &Arc<Controller>,
) {
    // Weak references, so that the registry does not keep a killed broker in memory.
    let id = replicas.node_id();
    let replicas = Arc::downgrade(replicas);
    let controller = Arc::downgrade(controller);

    let apply = move |topic: Option<&str>| {
        let (Some(replicas), Some(controller)) = (replicas.upgrade(), controller.upgrade()) else {
            return;
        };
        match topic {
            Some(topic) => replicas.topic_configs_changed(topic),
            None => {
                replicas.broker_configs_changed();
                controller.apply_broker_settings();
            }
        }
    };

    registry.listen_to_configs(id, Arc::new(apply));
}

fn controller_config(config: &BrokerConfig) -> ControllerConfig {
    ControllerConfig {
        node_id: config.node_id,
        default_partitions: config.num_partitions,
        default_replication_factor: config.default_replication_factor,
        unclean_leader_election: config.log.unclean_leader_election_enable,
        leader_rebalance: config.auto_leader_rebalance.then_some(LeaderRebalance {
            check_interval: config.leader_imbalance_check_interval,
            imbalance_percentage: config.leader_imbalance_per_broker_percentage,
        }),
        inter_broker_listener: config.inter_broker_listener().to_owned(),
    }
}

pub(crate) fn to_broker_error(error: ClusterRegistryError) -> BrokerError {
    match error {
        ClusterRegistryError::Disk(error) => error,
        // A registry with a single broker has no other controller.
        ClusterRegistryError::Refused(error) => BrokerError::InvalidConfig(error.to_string()),
    }
}

/// Rejects the directory of a cluster: a single broker could not access its data.
fn reject_cluster_dir(data_dir: &DataDir) -> Result<(), BrokerError> {
    if !data_dir.file_system().exists(&data_dir.path().join(CLUSTER_REGISTRY_FILE)) {
        return Ok(());
    }

    let dir = data_dir.path().display();
    let reason = format!(
        "{dir} belongs to a cluster of several brokers: start the cluster, or use another directory"
    );
    Err(BrokerError::InvalidConfig(reason))
}

/// Rejects logs without a cluster state: a new state would belong to another cluster, and the logs
/// would not be accessible.
fn reject_orphaned_logs(data_dir: &DataDir) -> Result<(), BrokerError> {
    let fs = data_dir.file_system();
    let state = data_dir.path().join(SINGLE_BROKER_REGISTRY_FILE);
    let logs = data_dir.path().join(LOGS);
    if fs.exists(&logs.join(META_PROPERTIES)) && !fs.exists(&state) {
        let reason = format!(
            "the file is missing, but there are logs in {}: restore it, or move the logs away",
            logs.display()
        );
        return Err(BrokerError::CorruptState { path: state, reason });
    }
    Ok(())
}

fn open_logs(
    config: &BrokerConfig,
    data_dir: &DataDir,
    configs: &SharedConfigs,
    clock: &Clock,
) -> Result<LogManager, BrokerError> {
    let meta_properties = MetaProperties {
        cluster_id: configs.load().cluster.cluster_id.clone(),
        node_id: config.node_id,
        directory_id: random_uuid(),
    };
    let options = LogManagerOptions {
        fsync: config.fsync,
        producer_id_expiration_ms: config
            .producer_id_expiration
            .as_millis()
            .try_into()
            .unwrap_or(i64::MAX),
        recovery_threads: configs
            .broker_value("num.recovery.threads.per.data.dir")
            .unwrap_or(config.num_recovery_threads),
        ..LogManagerOptions::new(meta_properties)
    };

    let config_of = |topic: &str| configs.load().log_config(&config.log, config.node_id, topic);
    let dir = data_dir.path().join(LOGS);
    LogManager::open(data_dir.file_system().clone(), &dir, options, config_of, clock.now_ms())
        .map_err(|error| BrokerError::Log(error.to_string()))
}
