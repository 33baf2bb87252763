//! [`BrokerStatus`]: the status of the brokers of an [`EmbeddedCluster`], for people and tools.

use std::fmt;

use milena_metrics::Metrics;
use tokio::time::Instant;

use super::EmbeddedCluster;
use crate::faults::ClientStatus;

/// The status of a broker.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct BrokerStatus {
    /// The broker's id.
    pub id: i32,
    /// The bootstrap server for clients, `host:port`.
    pub bootstrap: String,
    /// Whether the broker is running.
    pub state: BrokerState,
    /// Whether the controller has sent it the metadata since its start. Until then, the controller
    /// may not have noticed a quick restart, and may still list it as a leader and as in sync.
    pub has_joined: bool,
    /// Whether it is the controller. A killed controller counts until its session times out.
    pub is_controller: bool,
    /// Number of partitions that it leads, according to the controller.
    pub leader_count: usize,
    /// Whether its partitions are offline because its disk is full or broken.
    pub has_failed_disk: bool,
    /// Whether it is in a [`black_hole`](EmbeddedCluster::black_hole).
    pub is_in_black_hole: bool,
    /// Descriptions of its active faults.
    pub faults: Vec<String>,
}

/// Whether a broker is running.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum BrokerState {
    /// Running, possibly with faults.
    Running,
    /// Paused.
    Paused,
    /// Killed or stopped.
    Down,
}

impl fmt::Display for BrokerState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Running => "running",
            Self::Paused => "paused",
            Self::Down => "down",
        })
    }
}

impl EmbeddedCluster {
    /// Returns up to 500 connected clients, sorted by client.id. The brokers count records and
    /// silences from the first call on.
    pub fn clients(&self) -> Vec<ClientStatus> {
        self.clients.status(Instant::now())
    }

    /// Forgets the past silences of the [`clients`](Self::clients). Call it with a fault, to see
    /// the effect of that fault alone.
    #[doc(hidden)]
    pub fn reset_client_silences(&self) {
        self.clients.reset_silences(Instant::now());
    }

    /// The status of all brokers, sorted by id.
    pub fn status(&self) -> Vec<BrokerStatus> {
        let controller = self.registry.watch().borrow().controller.map(|controller| controller.id);
        let cluster = self.registry.cluster_state();
        let partitions = || cluster.topics.values().flat_map(|topic| &topic.partitions);

        let brokers = self.brokers.lock();
        let status = |(id, member): (&i32, &super::ClusterMember)| BrokerStatus {
            id: *id,
            bootstrap: member.bootstrap.clone(),
            state: match brokers.get(id) {
                None => BrokerState::Down,
                Some(broker) if broker.context().gate.is_closed() => BrokerState::Paused,
                Some(_) => BrokerState::Running,
            },
            has_joined: brokers
                .get(id)
                .is_some_and(|broker| broker.context().metadata_cache.is_loaded()),
            is_controller: controller == Some(*id),
            leader_count: partitions().filter(|partition| partition.leader == *id).count(),
            has_failed_disk: brokers
                .get(id)
                .is_some_and(|broker| broker.context().replica_manager.is_offline()),
            is_in_black_hole: self.network.is_black_hole(*id),
            faults: self.faults(*id).unwrap_or_default(),
        };
        self.members.iter().map(status).collect()
    }

    /// Returns the metrics of all brokers that are neither down nor paused. The label `broker` has
    /// the id.
    pub async fn metrics(&self) -> Metrics {
        let mut metrics = Metrics::default();
        for id in self.members.keys() {
            // The lock must be released before the snapshot is awaited.
            let snapshot = match self.brokers.lock().get(id) {
                Some(broker) if !broker.context().gate.is_closed() => broker.metrics(),
                _ => continue,
            };
            metrics.extend(self.runtime.run(snapshot).await);
        }
        metrics
    }
}
