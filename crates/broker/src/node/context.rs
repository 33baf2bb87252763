//! [`BrokerContext`]: what the requests and tasks of a broker use.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use milena_protocol::{ErrorCode, Request, Uuid};
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::data_dir::DataDir;
use super::share_partition::SharePartitionManager;
use crate::authorizer::{Authorized, Authorizer};
use crate::configs::{BrokerConfig, SharedConfigs};
use crate::control_plane::ControlRequestHandler;
use crate::control_plane::controller::Controller;
use crate::control_plane::registry::ClusterRegistry;
use crate::coordinator::group::GroupCoordinator;
use crate::coordinator::runtime::CoordinatorRuntime;
use crate::coordinator::share::ShareShard;
use crate::coordinator::transaction::{MarkerFence, ProducerIdManager, TransactionCoordinator};
use crate::faults::BrokerFaults;
use crate::metadata_cache::{BrokerInfo, MetadataCache};
use crate::metrics::BrokerCounters;
use crate::network::{BrokerConnector, ClientQuotaManager, ConnectionPool, SharedListenerSecurity};
use crate::replica_manager::fetch_session::FetchSessionCache;
use crate::replica_manager::{Partition, ReplicaManager};
use crate::tasks::{ClientMemory, Clock, DiskReserve, TaskGate, TaskSet};

/// Timeout for a request to the controller.
pub(crate) const CONTROLLER_TIMEOUT: Duration = Duration::from_secs(15);

/// Maximum number of concurrent large reads. Kafka's counterpart is `num.io.threads`, whose 8
/// threads handle all requests.
pub(crate) const LARGE_READS: usize = 4;

/// A broker without its sockets.
#[derive(Debug)]
pub(crate) struct BrokerContext {
    pub(crate) config: BrokerConfig,
    /// The broker's id and endpoints, as other brokers and clients see them.
    pub(crate) info: BrokerInfo,
    pub(crate) clock: Clock,
    /// All tasks of this broker are spawned through it.
    pub(crate) gate: TaskGate,
    pub(crate) faults: BrokerFaults,
    pub(crate) connector: BrokerConnector,
    /// The TLS and SASL settings of each listener, by its name in upper case. Locked during a
    /// change of the broker's settings.
    pub(crate) listener_security: Mutex<BTreeMap<String, SharedListenerSecurity>>,
    pub(crate) metadata_cache: Arc<MetadataCache>,
    pub(crate) configs: SharedConfigs,
    pub(crate) authorizer: Arc<Authorizer>,
    pub(crate) quotas: Arc<ClientQuotaManager>,
    pub(crate) replica_manager: Arc<ReplicaManager>,
    pub(crate) registry: Arc<ClusterRegistry>,
    pub(crate) controller: Arc<Controller>,
    pub(crate) control_requests: Arc<ControlRequestHandler>,
    pub(crate) producer_ids: ProducerIdManager,
    pub(crate) groups: GroupCoordinator,
    pub(crate) transactions: TransactionCoordinator,
    pub(crate) transaction_channels: TransactionChannels,
    pub(crate) share_coordinator: CoordinatorRuntime<ShareShard>,
    pub(crate) shares: SharePartitionManager,
    /// The connections for the requests that brokers send on behalf of share groups.
    pub(super) share_channels: ConnectionPool,
    pub(crate) request_tasks: Arc<TaskSet>,
    /// Memory for the records of fetch responses, until they are written to the socket.
    pub(crate) fetch_memory: Arc<ClientMemory>,
    pub(crate) fetch_sessions: Arc<Mutex<FetchSessionCache>>,
    pub(crate) counters: BrokerCounters,
    /// Permits for large reads: [`LARGE_READS`] keep a disk busy, and more would take the CPUs from
    /// other requests.
    pub(crate) large_reads: Arc<Semaphore>,
    /// Disk space for deletions when the disk is full. Held while partitions are online.
    pub(crate) disk_reserve: DiskReserve,
    /// The last field, so that the directory stays locked until the broker does not use it any
    /// more.
    pub(crate) data_dir: DataDir,
}

/// The connections between transaction coordinators and the leaders of partitions.
#[derive(Debug)]
pub(crate) struct TransactionChannels {
    pub(super) to_coordinators: ConnectionPool,
    pub(super) to_leaders: ConnectionPool,
    pub(super) fence: MarkerFence,
}

impl BrokerContext {
    /// Returns a producer id that was never used before.
    pub(crate) async fn new_producer_id(&self) -> Result<i64, ErrorCode> {
        self.producer_ids.next(&self.controller, &self.gate).await.map_err(|error| {
            tracing::warn!(%error, "cannot allocate a producer id: the client tries again");
            // Clients retry this code. KAFKA_STORAGE_ERROR would mislead them, because they take it
            // as the error of a partition.
            ErrorCode::COORDINATOR_NOT_AVAILABLE
        })
    }

    /// A partition for a client's request (Kafka: `ReplicaManager.getPartitionOrError`).
    ///
    /// # Errors
    /// Like [`ReplicaManager::partition`]. NOT_LEADER_OR_FOLLOWER if only other brokers have
    /// replicas, so that the client refreshes its metadata.
    pub(crate) fn partition(
        &self,
        topic: Authorized<'_>,
        number: i32,
    ) -> Result<Arc<Partition>, ErrorCode> {
        let found = self.replica_manager.partition(topic.name(), number);
        found.map_err(|code| self.missing_replica_error(topic.name(), number, code))
    }

    /// Like [`partition`](Self::partition), for the topic with this id.
    ///
    /// # Errors
    /// Like [`partition`](Self::partition) and [`ReplicaManager::partition_of`].
    pub(crate) fn partition_of(
        &self,
        topic: Authorized<'_>,
        id: Uuid,
        number: i32,
    ) -> Result<Arc<Partition>, ErrorCode> {
        let found = self.replica_manager.partition_of(topic.name(), id, number);
        found.map_err(|code| self.missing_replica_error(topic.name(), number, code))
    }

    /// Corrects the error code for a partition that has replicas on other brokers only.
    pub(crate) fn missing_replica_error(
        &self,
        topic: &str,
        number: i32,
        code: ErrorCode,
    ) -> ErrorCode {
        let snapshot = self.metadata_cache.load();
        let exists =
            || snapshot.topic(topic).is_some_and(|topic| topic.partition(number).is_some());
        if code == ErrorCode::UNKNOWN_TOPIC_OR_PARTITION && exists() {
            return ErrorCode::NOT_LEADER_OR_FOLLOWER;
        }
        code
    }

    /// Sends a request to the controller, which may be this broker, on a new connection.
    pub(crate) async fn send_to_controller<R: Request>(
        &self,
        version: i16,
        request: &R,
    ) -> io::Result<R::Response> {
        let found = {
            let snapshot = self.metadata_cache.load();
            let controller = snapshot.controller_id().and_then(|id| snapshot.broker(id));
            let endpoint_of = |broker: &BrokerInfo| {
                Some((broker.id, broker.endpoint(self.config.inter_broker_listener())?.clone()))
            };
            controller.and_then(endpoint_of)
        };
        let (id, endpoint) = found.ok_or_else(|| io::Error::other("no controller is known"))?;

        let exchange = async {
            let mut connection = self.connector.connect(id, &endpoint.host, endpoint.port).await?;
            connection.call(version, request).await
        };
        timeout(CONTROLLER_TIMEOUT, exchange).await.unwrap_or(Err(io::ErrorKind::TimedOut.into()))
    }
}
