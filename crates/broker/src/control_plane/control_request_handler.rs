//! [`ControlRequestHandler`]: applies the controller's requests on a broker.

use std::collections::BTreeSet;
use std::sync::Arc;

use milena_protocol::ErrorCode;
use parking_lot::{Mutex, MutexGuard};

use super::controller::{ControlBody, ControlFence, ControlRequest, ControlStamp, LocalBroker};
use crate::cluster_state::ClusterState;
use crate::control_plane::registry::{ClusterRegistry, ClusterRegistryError, Registration};
use crate::metadata_cache::{
    BrokerInfo, LEADER_DURING_DELETE, MetadataCache, MetadataUpdate, NO_LEADER, TopicUpdate,
};
use crate::replica_manager::{
    IntactLogs, LeaderAndIsr, LeaderAndIsrTopic, ReplicaManager, StopReplica, StopReplicaPartition,
    StopReplicaTopic,
};

/// The result for each partition of a topic in a request.
#[derive(Debug)]
pub(crate) struct TopicOutcomes {
    pub(crate) topic: Arc<str>,
    pub(crate) partitions: Vec<(i32, ErrorCode)>,
}

/// Applies the controller's requests one after the other. Blocking (Kafka:
/// `ReplicaManager.replicaStateChangeLock`).
#[derive(Debug)]
pub(crate) struct ControlRequestHandler {
    fence: Mutex<ControlFence>,
    /// The logs to report as intact in the next registration. Locked after `fence`.
    intact_logs: Mutex<IntactLogs>,
    node_id: i32,
    registry: Arc<ClusterRegistry>,
    replica_manager: Arc<ReplicaManager>,
    metadata_cache: Arc<MetadataCache>,
}

impl ControlRequestHandler {
    pub(crate) fn new(
        registration: Registration,
        intact_logs: IntactLogs,
        registry: Arc<ClusterRegistry>,
        replica_manager: Arc<ReplicaManager>,
        metadata_cache: Arc<MetadataCache>,
    ) -> Self {
        replica_manager.set_broker_epoch(registration.broker_epoch);
        let node_id = replica_manager.node_id();
        let fence = Mutex::new(ControlFence::new(registration));
        let intact_logs =
            Mutex::new(IntactLogs { open_since: Some(registration.broker_epoch), ..intact_logs });
        Self { fence, intact_logs, node_id, registry, replica_manager, metadata_cache }
    }

    /// The broker epoch. Does not block, so that heartbeats continue during a long request.
    pub(crate) fn broker_epoch(&self) -> i64 {
        self.replica_manager.broker_epoch()
    }

    /// Registers the broker again after its session has timed out.
    pub(crate) fn register_again(&self, info: BrokerInfo) -> Result<(), ClusterRegistryError> {
        // The logs have stayed open, so they are still intact and the broker is still serving them.
        self.register(info, |_| {}, |_| {})
    }

    /// Registers the broker again after its log directory was recovered, and serves partitions
    /// again. Each log may have lost records.
    pub(crate) fn register_recovered(&self, info: BrokerInfo) -> Result<(), ClusterRegistryError> {
        self.register(
            info,
            |intact_logs| *intact_logs = IntactLogs::default(),
            ReplicaManager::go_online,
        )
    }

    /// Registers the broker while the `ControlFence` is locked. The lock matters because no request
    /// for the old broker epoch may change a recovered log, and no request for the new one may come
    /// before stray replicas are removed.
    fn register(
        &self,
        info: BrokerInfo,
        update_intact_logs: impl FnOnce(&mut IntactLogs),
        after_registration: impl FnOnce(&ReplicaManager),
    ) -> Result<(), ClusterRegistryError> {
        let mut fence = self.fence.lock();
        let mut intact_logs = self.intact_logs.lock();
        update_intact_logs(&mut intact_logs);

        let registration = self.registry.register(info, intact_logs.clone())?;
        intact_logs.open_since.get_or_insert(registration.broker_epoch);
        fence.update_epochs(registration);
        self.replica_manager.set_broker_epoch(registration.broker_epoch);

        after_registration(&self.replica_manager);
        self.remove_strays();
        Ok(())
    }

    /// Applies roles with a newer leader epoch (Kafka: `ReplicaManager.becomeLeaderOrFollower`).
    /// The results are in the order of the request's topics.
    ///
    /// # Errors
    /// Like [`ControlFence::admit`].
    pub(crate) fn leader_and_isr(
        &self,
        stamp: ControlStamp,
        request: &LeaderAndIsr,
    ) -> Result<Vec<TopicOutcomes>, ErrorCode> {
        let _one_at_a_time = self.admit(stamp)?;

        let durable = self.registry.cluster_state();
        let topics = request.topics.iter().map(|topic| self.select_new_roles(topic, &durable));
        let (updates, mut outcomes): (Vec<_>, Vec<_>) = topics.unzip();
        self.replica_manager.become_leader_or_follower(&updates);

        // A partition whose log could not be opened is offline, and its lookup returns the error
        // for the response.
        for (update, TopicOutcomes { topic, partitions }) in updates.iter().zip(&mut outcomes) {
            partitions.extend(update.partitions.iter().map(|(number, _)| {
                let found = self.replica_manager.partition(topic, *number);
                (*number, found.err().unwrap_or(ErrorCode::NONE))
            }));
        }

        // If a partition has no leader, report the state of its log. The controller may need that
        // to elect the replica with the most complete log.
        let mut states = request.topics.iter().flat_map(|topic| &topic.partitions);
        if states.any(|(_, state)| state.leader == NO_LEADER) {
            let logs = self.replica_manager.leaderless_logs();
            if let Err(error) =
                self.registry.report_leaderless_logs(self.node_id, self.broker_epoch(), logs)
            {
                tracing::debug!(
                    %error,
                    "the logs of leaderless partitions will be reported after the next registration"
                );
            }
        }

        Ok(outcomes)
    }

    /// Returns the partitions of a topic that get a new role, and the error codes of the others.
    fn select_new_roles(
        &self,
        topic: &LeaderAndIsrTopic,
        durable: &ClusterState,
    ) -> (LeaderAndIsrTopic, TopicOutcomes) {
        let name = topic.name.clone();
        let mut update =
            LeaderAndIsrTopic { name: name.clone(), id: topic.id, partitions: Vec::new() };
        let mut outcomes = TopicOutcomes { topic: name, partitions: Vec::new() };

        for (number, state) in &topic.partitions {
            let current = self.leader_epoch(&topic.name, *number);
            // The role may be from before the deletion of the topic, and arrive after this broker
            // has deleted its log. Do not create the log again.
            let is_obsolete = !durable.assigns(&topic.name, topic.id, *number, self.node_id);
            if is_obsolete || !state.replicas.contains(&self.node_id) {
                outcomes.partitions.push((*number, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION));
            } else if current.is_some_and(|current| current >= state.leader_epoch) {
                outcomes.partitions.push((*number, ErrorCode::STALE_CONTROLLER_EPOCH));
            } else {
                update.partitions.push((*number, state.clone()));
            }
        }
        (update, outcomes)
    }

    /// Stops replicas (Kafka: `ReplicaManager.stopReplicas`).
    ///
    /// # Errors
    /// Like [`ControlFence::admit`].
    pub(crate) fn stop_replica(
        &self,
        stamp: ControlStamp,
        request: &StopReplica,
    ) -> Result<Vec<TopicOutcomes>, ErrorCode> {
        let _one_at_a_time = self.admit(stamp)?;

        let mut outcomes = Vec::new();
        let mut wanted = StopReplica::default();
        for topic in &request.topics {
            let mut of_topic = TopicOutcomes { topic: topic.name.clone(), partitions: Vec::new() };
            let mut partitions = Vec::new();
            for partition in &topic.partitions {
                let current = self.leader_epoch(&topic.name, partition.partition);
                // A negative value is not a leader epoch, so it is never fenced: −1 means unknown,
                // and −2 means that the topic is being deleted.
                let is_fenced = partition.leader_epoch >= 0
                    && current.is_some_and(|epoch| epoch > partition.leader_epoch);
                let code = if is_fenced { ErrorCode::FENCED_LEADER_EPOCH } else { ErrorCode::NONE };
                of_topic.partitions.push((partition.partition, code));

                if !is_fenced {
                    partitions.push(*partition);
                }
            }

            outcomes.push(of_topic);
            wanted.topics.push(StopReplicaTopic { name: topic.name.clone(), partitions });
        }

        self.replica_manager.stop_replicas(&wanted);
        Ok(outcomes)
    }

    /// Updates the metadata cache.
    ///
    /// # Errors
    /// Like [`ControlFence::admit`].
    pub(crate) fn update_metadata(
        &self,
        stamp: ControlStamp,
        update: &MetadataUpdate,
    ) -> Result<(), ErrorCode> {
        let _one_at_a_time = self.admit(stamp)?;

        let before = self.metadata_cache.snapshot();
        self.metadata_cache.update(update).map_err(|error| {
            tracing::warn!(%error, "rejected a metadata update");
            ErrorCode::STALE_CONTROLLER_EPOCH
        })?;

        let after = self.metadata_cache.load();
        let died: Vec<i32> = before
            .brokers()
            .map(|broker| broker.id)
            .filter(|id| after.broker(*id).is_none())
            .collect();
        if !died.is_empty() {
            self.replica_manager.handle_broker_failures(&died);
        }

        Ok(())
    }

    /// Blocks all control requests, as if the handler was busy. For tests.
    #[cfg(test)]
    pub(crate) fn busy(&self) -> impl Sized + '_ {
        self.fence.lock()
    }

    /// Checks the epochs of a request, and returns the lock that keeps other control requests out
    /// while it is applied.
    fn admit(&self, stamp: ControlStamp) -> Result<MutexGuard<'_, ControlFence>, ErrorCode> {
        let mut fence = self.fence.lock();
        let may_have_strays = fence.admit(stamp).inspect_err(|error| {
            tracing::info!(?stamp, %error, "rejected a control request");
        })?;
        if may_have_strays {
            self.remove_strays();
        }
        Ok(fence)
    }

    fn leader_epoch(&self, topic: &str, number: i32) -> Option<i32> {
        self.replica_manager.partition(topic, number).ok().map(|partition| partition.leader_epoch())
    }

    /// Removes replicas and topics whose removal this broker has missed, because it was down or the
    /// controller died.
    ///
    /// A broker gets a role only after the role is stored. So a replica that is not in the stored
    /// state was removed.
    fn remove_strays(&self) {
        let state = self.registry.cluster_state();
        self.stop_strays(&state);
        // `stop_strays` sees only replicas that have a role. After a start, there are also logs
        // that have no role yet.
        self.replica_manager.remove_stray_logs(&state);
        self.remove_deleted_topics(&state);
    }

    fn stop_strays(&self, state: &ClusterState) {
        let is_stray = |name: &str, number: i32| match self.replica_manager.partition(name, number)
        {
            Ok(partition) => !state.assigns(name, partition.topic_id(), number, self.node_id),
            Err(_) => false,
        };

        let mut request = StopReplica::default();
        for partition in self.replica_manager.partitions() {
            let name = partition.name();
            if is_stray(&name.topic, name.partition) {
                tracing::info!(partition = %name, "removing a replica that is no longer assigned");
                let partition = StopReplicaPartition {
                    partition: name.partition,
                    leader_epoch: -1,
                    delete: true,
                };
                request.topics.push(StopReplicaTopic {
                    name: name.topic.as_str().into(),
                    partitions: vec![partition],
                });
            }
        }

        self.replica_manager.stop_replicas(&request);
    }

    fn remove_deleted_topics(&self, state: &ClusterState) {
        let cached = self.metadata_cache.snapshot();
        let existing: BTreeSet<_> = state.topics.values().map(|topic| topic.id.0).collect();
        let gone = cached.topics().filter(|topic| !existing.contains(&topic.id.0));

        // The cache removes a partition when an update gives it the leader LEADER_DURING_DELETE.
        let gone: Vec<TopicUpdate> = gone
            .map(|topic| {
                let mut partitions = topic.partitions().to_vec();
                for partition in &mut partitions {
                    partition.leader = LEADER_DURING_DELETE;
                }
                TopicUpdate { name: topic.name.clone(), id: topic.id, partitions }
            })
            .collect();

        if gone.is_empty() {
            return;
        }

        let update = MetadataUpdate {
            controller_id: cached.controller_id().unwrap_or(-1),
            controller_epoch: cached.controller_epoch(),
            live_brokers: cached.brokers().cloned().collect(),
            topics: gone,
        };
        if let Err(error) = self.metadata_cache.update(&update) {
            tracing::debug!(%error, "the metadata cache was updated in the meantime");
        }
    }
}

impl LocalBroker for ControlRequestHandler {
    fn broker_epoch(&self) -> i64 {
        self.replica_manager.broker_epoch()
    }

    fn handle(&self, request: &ControlRequest) -> Result<Vec<(Arc<str>, i32)>, ErrorCode> {
        let stamp = request.stamp;
        match &request.body {
            ControlBody::LeaderAndIsr(body) => {
                let mut failed = Vec::new();
                for TopicOutcomes { topic, partitions } in self.leader_and_isr(stamp, body)? {
                    for (partition, code) in partitions {
                        if code == ErrorCode::KAFKA_STORAGE_ERROR {
                            failed.push((Arc::clone(&topic), partition));
                        }
                    }
                }
                Ok(failed)
            }
            ControlBody::StopReplica(body) => {
                self.stop_replica(stamp, body)?;
                Ok(Vec::new())
            }
            ControlBody::UpdateMetadata(update) => {
                self.update_metadata(stamp, update)?;
                Ok(Vec::new())
            }
        }
    }
}
