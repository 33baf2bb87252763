//! [`ReplicaManager`]: the partitions of this broker, and their roles.

mod disk_write_monitor;
pub(crate) mod fetch_session;
mod leader_and_isr;
mod log_dir;
mod log_reports;
mod partition;
mod purgatory;
pub(crate) mod replica;
mod replication;
mod replication_queues;
mod replication_quota;
#[cfg(test)]
pub(crate) mod tests;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::time::Duration;

use arc_swap::ArcSwap;
use foldhash::fast::FixedState;
use milena_protocol::{ErrorCode, Uuid};
use milena_storage::fs::DiskFaults;
use milena_storage::{LogConfig, LogHandle, LogManager, NewLog, StorageError, TopicPartition};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::configs::{DEFAULT_REPLICA_LAG_TIME_MAX, SharedConfigs};
use crate::tasks::Clock;

use disk_write_monitor::DiskWriteMonitor;
pub(crate) use leader_and_isr::{
    EPOCH_DURING_DELETE, LeaderAndIsr, LeaderAndIsrTopic, LiveLeader, StopReplica,
    StopReplicaPartition, StopReplicaTopic,
};
pub(crate) use log_dir::rename_stray_logs;
pub(crate) use log_reports::{IntactLogs, LeaderlessLog, LeaderlessLogs};
pub(crate) use partition::{
    AppendRejection, Appended, LeaderAppend, Partition, PartitionProgress, PartitionView,
    error_code,
};
pub(crate) use purgatory::{Waiter, WaiterRegistration, Watchers};
use replica::ReplicationState;
pub(crate) use replication::{Replication, ReplicationDeps};
use replication_queues::{ReplicationInbox, ReplicationQueues};
use replication_quota::ReplicationQuota;

/// The partitions of this broker (Kafka: `ReplicaManager`).
///
/// The map of partitions is copied and replaced when partitions are added or removed, which is
/// rare. So lookups take no lock.
#[derive(Debug)]
pub(crate) struct ReplicaManager {
    node_id: i32,
    logs: LogManager,
    log_defaults: LogConfig,
    configs: SharedConfigs,
    pub(crate) leader_quota: ReplicationQuota,
    follower_quota: ReplicationQuota,
    clock: Clock,
    /// `replica.lag.time.max.ms`.
    lag_time_max: Duration,
    topics: ArcSwap<HostedTopics>,
    /// Held while a new map is built.
    topics_lock: Mutex<()>,
    stopping: AtomicBool,
    /// The epoch from the last registration of this broker; −1 before the first one.
    broker_epoch: AtomicI64,
    /// Start of the time that [`Self::now`] returns.
    started: Instant,
    /// The content of `replication-offset-checkpoint`.
    high_watermarks: Mutex<BTreeMap<TopicPartition, i64>>,
    queues: ReplicationQueues,
    inbox: Mutex<Option<ReplicationInbox>>,
    /// For each topic with a coordinator: notified when this broker becomes leader or follower of a
    /// partition.
    role_watches: Mutex<BTreeMap<String, Arc<Notify>>>,
    /// Whether the log directory has failed, so that all partitions are offline. Changes under
    /// `topics_lock`.
    offline: AtomicBool,
    /// Notified when the log directory fails.
    log_dir_failure: Arc<Notify>,
    disk_writes: Arc<DiskWriteMonitor>,
}

// The hasher is fixed, so that a simulation visits the topics in the same order in each run.
type HostedTopics = HashMap<Arc<str>, Arc<HostedTopic>, FixedState>;
type OpenedLogs = BTreeMap<TopicPartition, Result<Arc<LogHandle>, StorageError>>;

#[derive(Debug, Clone)]
struct HostedTopic {
    id: Uuid,
    partitions: BTreeMap<i32, HostedPartition>,
}

/// A partition, or a marker for one whose log cannot be used.
#[derive(Debug, Clone)]
enum HostedPartition {
    Online(Arc<Partition>),
    Offline,
}

impl HostedPartition {
    fn stop(&self) {
        if let Self::Online(partition) = self {
            partition.stop();
        }
    }
}

impl ReplicaManager {
    pub(crate) fn new(
        node_id: i32,
        logs: LogManager,
        log_defaults: LogConfig,
        configs: SharedConfigs,
        clock: Clock,
    ) -> Self {
        let topics = ArcSwap::from_pointee(HostedTopics::default());
        let (queues, inbox) = ReplicationQueues::new();
        let high_watermarks = Mutex::new(logs.read_high_watermarks());

        let log_dir_failure = Arc::new(Notify::new());
        let failed = log_dir_failure.clone();
        logs.failures().on_failure(move || failed.notify_one());

        Self {
            node_id,
            logs,
            log_defaults,
            leader_quota: ReplicationQuota::new("leader", node_id, configs.clone()),
            follower_quota: ReplicationQuota::new("follower", node_id, configs.clone()),
            configs,
            clock,
            lag_time_max: DEFAULT_REPLICA_LAG_TIME_MAX,
            topics,
            topics_lock: Mutex::new(()),
            stopping: AtomicBool::new(false),
            broker_epoch: AtomicI64::new(-1),
            started: Instant::now(),
            high_watermarks,
            queues,
            inbox: Mutex::new(Some(inbox)),
            role_watches: Mutex::default(),
            offline: AtomicBool::new(false),
            log_dir_failure,
            disk_writes: Arc::new(DiskWriteMonitor::new(DiskFaults::default())),
        }
    }

    /// Sets `replica.lag.time.max.ms`.
    pub(crate) fn with_lag_time_max(self, lag_time_max: Duration) -> Self {
        Self { lag_time_max, ..self }
    }

    /// Sets the injected disk faults.
    pub(crate) fn with_disk_faults(self, faults: DiskFaults) -> Self {
        Self { disk_writes: Arc::new(DiskWriteMonitor::new(faults)), ..self }
    }

    /// Sets the broker epoch that requests to other brokers carry.
    pub(crate) fn set_broker_epoch(&self, broker_epoch: i64) {
        self.broker_epoch.store(broker_epoch, Ordering::SeqCst);
    }

    pub(crate) fn broker_epoch(&self) -> i64 {
        self.broker_epoch.load(Ordering::SeqCst)
    }

    /// The time since this manager was created. The replication state machines get it as `now`.
    pub(crate) fn now(&self) -> Duration {
        self.started.elapsed()
    }

    pub(crate) fn node_id(&self) -> i32 {
        self.node_id
    }

    fn log_config(&self, topic: &str) -> LogConfig {
        self.configs.load().log_config(&self.log_defaults, self.node_id, topic)
    }

    /// Applies changed defaults to all logs.
    pub(crate) fn broker_configs_changed(&self) {
        self.topics.load_full().keys().for_each(|topic| self.topic_configs_changed(topic));
    }

    /// Applies the changed settings of a topic to its logs.
    pub(crate) fn topic_configs_changed(&self, topic: &str) {
        let hosted = self.topics.load().get(topic).cloned();
        for hosted in hosted.iter().flat_map(|hosted| hosted.partitions.values()) {
            if let HostedPartition::Online(partition) = hosted {
                partition.update_config(|| self.log_config(topic), self.now());
            }
        }
    }

    fn take_inbox(&self) -> Option<ReplicationInbox> {
        self.inbox.lock().take()
    }

    pub(crate) fn logs(&self) -> &LogManager {
        &self.logs
    }

    /// Returns a partition that this broker serves.
    ///
    /// # Errors
    /// UNKNOWN_TOPIC_OR_PARTITION if this broker has no replica, KAFKA_STORAGE_ERROR if the log
    /// cannot be used.
    pub(crate) fn partition(
        &self,
        topic: &str,
        partition: i32,
    ) -> Result<Arc<Partition>, ErrorCode> {
        match self.topics.load().get(topic).and_then(|topic| topic.partitions.get(&partition)) {
            Some(HostedPartition::Online(partition)) => Ok(partition.clone()),
            Some(HostedPartition::Offline) => Err(ErrorCode::KAFKA_STORAGE_ERROR),
            None => Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
        }
    }

    /// Returns a partition of the topic with this id. The name may belong to a newer topic since
    /// the caller looked it up.
    ///
    /// # Errors
    /// Like [`partition`](Self::partition), and UNKNOWN_TOPIC_ID if the partition belongs to
    /// another topic with this name.
    pub(crate) fn partition_of(
        &self,
        topic: &str,
        id: Uuid,
        partition: i32,
    ) -> Result<Arc<Partition>, ErrorCode> {
        let partition = self.partition(topic, partition)?;
        if partition.topic_id() == id { Ok(partition) } else { Err(ErrorCode::UNKNOWN_TOPIC_ID) }
    }

    /// All partitions that this broker serves.
    pub(crate) fn partitions(&self) -> Vec<Arc<Partition>> {
        let online = |hosted: &HostedPartition| match hosted {
            HostedPartition::Online(partition) => Some(partition.clone()),
            HostedPartition::Offline => None,
        };
        self.topics
            .load()
            .values()
            .flat_map(|topic| topic.partitions.values())
            .filter_map(online)
            .collect()
    }

    /// The partitions of a topic that this broker leads, by number. Each has the leader epoch in
    /// which this broker became its leader.
    pub(crate) fn led_partitions(
        &self,
        topic: &str,
    ) -> impl Iterator<Item = (i32, (Arc<Partition>, i32))> {
        let hosted = self.topics.load().get(topic).cloned();
        let partitions = hosted.map(|hosted| hosted.partitions.clone()).unwrap_or_default();
        partitions.into_iter().filter_map(|(number, hosted)| match hosted {
            HostedPartition::Online(partition) => {
                let since = partition.leads_since()?;
                Some((number, (partition, since)))
            }
            HostedPartition::Offline => None,
        })
    }

    /// Returns a `Notify` that fires when this broker's role in a partition of the topic changes.
    /// The topic need not have partitions here yet. Only one task may wait on it, and it does not
    /// miss a change that happens before it waits.
    pub(crate) fn watch_roles(&self, topic: &str) -> Arc<Notify> {
        Arc::clone(self.role_watches.lock().entry(topic.to_owned()).or_default())
    }

    fn notify_role_watch(&self, topic: &str) {
        if let Some(watch) = self.role_watches.lock().get(topic) {
            watch.notify_one();
        }
    }

    /// Makes this broker leader or follower of partitions, as LeaderAndIsr says, and creates
    /// missing logs. Blocking.
    ///
    /// Ignores a partition whose leader epoch is not newer. All changes become visible at once.
    pub(crate) fn become_leader_or_follower(&self, topics: &[LeaderAndIsrTopic]) {
        let _changing = self.topics_lock.lock();
        let mut next = HostedTopics::clone(&self.topics.load());
        // Skip topics without partitions. Such an entry may be for a deleted topic, and must not
        // replace a newer topic with the same name.
        let to_change = || topics.iter().filter(|topic| !topic.partitions.is_empty());
        let configs = self.configs.load();
        let mut logs = self.open_logs(topics, &next);

        for topic in to_change() {
            let hosted = match next.get(&topic.name) {
                Some(hosted) if hosted.id == topic.id => HostedTopic::clone(hosted),
                replaced => {
                    // The topic is new, or replaces a deleted one with the same name. Stop the old
                    // partitions, which wakes the fetch sessions that wait for them.
                    let replaced =
                        replaced.iter().flat_map(|replaced| replaced.partitions.values());
                    replaced.for_each(HostedPartition::stop);
                    HostedTopic { id: topic.id, partitions: BTreeMap::new() }
                }
            };
            next.insert(topic.name.clone(), Arc::new(self.apply_roles(hosted, topic, &mut logs)));
        }
        self.topics.store(Arc::new(next));

        for LeaderAndIsrTopic { name, .. } in to_change() {
            // If the settings changed in the meantime, that change missed the new partitions, so
            // apply it now.
            if configs.log_config(&self.log_defaults, self.node_id, name) != self.log_config(name) {
                self.topic_configs_changed(name);
            }
            self.notify_role_watch(name);
        }
    }

    /// Opens or creates the logs of all partitions that are not served yet. They are opened in one
    /// call so that they can share the syncs, because a single sync takes longer than creating many
    /// logs.
    fn open_logs(&self, topics: &[LeaderAndIsrTopic], served: &HostedTopics) -> OpenedLogs {
        if self.is_offline() {
            return OpenedLogs::new();
        }

        let mut wanted = BTreeMap::new();
        for topic in topics {
            let config = self.log_config(&topic.name);
            let served = served.get(&topic.name).filter(|served| served.id == topic.id);
            for (number, _) in &topic.partitions {
                let served = served.and_then(|served| served.partitions.get(number));
                if matches!(served, Some(HostedPartition::Online(_))) {
                    continue;
                }

                let topic_partition = TopicPartition::new(&*topic.name, *number);
                self.forget_high_watermarks(&topic_partition);
                wanted.insert(
                    topic_partition,
                    NewLog { topic_id: Some(topic.id), config: config.clone() },
                );
            }
        }

        self.logs.get_or_create_all(wanted, self.clock.now_ms())
    }

    fn apply_roles(
        &self,
        mut hosted: HostedTopic,
        topic: &LeaderAndIsrTopic,
        logs: &mut OpenedLogs,
    ) -> HostedTopic {
        let config = self.log_config(&topic.name);

        for (number, state) in &topic.partitions {
            if let Some(HostedPartition::Online(partition)) = hosted.partitions.get(number) {
                self.repair_damage(partition, state);
                partition.update_roles(state, self.now());
                continue;
            }

            let topic_partition = TopicPartition::new(&*topic.name, *number);
            // `open_logs` opens nothing while the log directory is offline.
            let Some(log) = logs.remove(&topic_partition) else {
                hosted.partitions.insert(*number, HostedPartition::Offline);
                continue;
            };

            let partition = match log {
                Ok(log) => {
                    let partition = self.create_partition(topic.id, &topic_partition, log);
                    partition.update_config(|| config.clone(), self.now());
                    self.repair_damage(&partition, state);
                    partition.update_roles(state, self.now());
                    HostedPartition::Online(Arc::new(partition))
                }
                Err(error) => {
                    tracing::error!(
                        %topic_partition,
                        %error,
                        "cannot open the log of the partition: it stays offline"
                    );
                    HostedPartition::Offline
                }
            };
            hosted.partitions.insert(*number, partition);
        }

        hosted
    }

    /// Creates a partition without a role, which starts with its checkpointed high watermark.
    fn create_partition(
        &self,
        topic_id: Uuid,
        name: &TopicPartition,
        log: Arc<LogHandle>,
    ) -> Partition {
        let log_end_offset = log.reader().log_end_offset();
        let checkpointed = self.high_watermarks.lock().get(name).copied().unwrap_or(0);
        // Records below the log's start offset were deleted, so they were below the high watermark.
        let high_watermark = checkpointed.max(log.reader().log_start_offset());

        let state =
            ReplicationState::new(self.node_id, self.lag_time_max, log_end_offset, high_watermark);
        Partition::new(topic_id, log, state, self.queues.clone(), Arc::clone(&self.disk_writes))
    }

    /// Prepares the creation of the log `new`. If the checkpoint file still has the high watermark
    /// of a deleted log with that name, removes the entries of all deleted logs. Otherwise the new
    /// log would start with the old high watermark after a crash.
    fn forget_high_watermarks(&self, new: &TopicPartition) {
        let mut written = self.high_watermarks.lock();
        if !written.contains_key(new) || self.logs.get(new).is_some() {
            return;
        }

        written.retain(|name, _| self.logs.get(name).is_some());
        if let Err(error) = self.logs.checkpoint_high_watermarks(&written) {
            tracing::warn!(%error, "cannot remove deleted logs from replication-offset-checkpoint");
        }
    }

    /// Stops serving replicas, and deletes their logs if the request says so (StopReplica).
    /// Blocking.
    pub(crate) fn stop_replicas(&self, request: &StopReplica) {
        // In a controlled shutdown, this request can arrive before the last checkpoint. That
        // checkpoint covers only the partitions that are still served, so save the high watermarks
        // of the stopped ones first.
        let mut partitions = request.topics.iter().flat_map(|topic| &topic.partitions);
        let keeps_any_log = partitions.any(|partition| !partition.delete);
        if keeps_any_log {
            self.checkpoint_high_watermarks();
        }

        self.remove_partitions(&request.topics).iter().for_each(HostedPartition::stop);
        for topic in &request.topics {
            self.notify_role_watch(&topic.name);
        }

        // Delete the log also if the replica was stopped before, or if the log directory has
        // failed: that frees space on a full disk. What cannot be deleted now is deleted as a stray
        // log when the directory is back.
        let deleted = request.topics.iter().flat_map(|topic| {
            let deleted = topic.partitions.iter().filter(|partition| partition.delete);
            deleted.map(|partition| TopicPartition::new(&*topic.name, partition.partition))
        });
        for (partition, error) in self.logs.delete_all(&deleted.collect()) {
            tracing::error!(%partition, %error, "cannot delete the log");
        }
    }

    /// Removes partitions from the map, all at once.
    fn remove_partitions(&self, topics: &[StopReplicaTopic]) -> Vec<HostedPartition> {
        let _changing = self.topics_lock.lock();
        let mut next = HostedTopics::clone(&self.topics.load());
        let mut withdrawn = Vec::new();

        for topic in topics {
            let Some(hosted) = next.get_mut(&topic.name) else { continue };
            let hosted = Arc::make_mut(hosted);
            let numbers = topic.partitions.iter().map(|partition| partition.partition);
            withdrawn.extend(numbers.filter_map(|number| hosted.partitions.remove(&number)));
            if hosted.partitions.is_empty() {
                next.remove(&topic.name);
            }
        }

        self.topics.store(Arc::new(next));
        withdrawn
    }

    /// Whether waiting requests must be answered now, because the broker is stopping.
    pub(crate) fn is_stopping(&self) -> bool {
        self.stopping.load(Ordering::SeqCst)
    }

    /// Completes all waiting requests, and lets no request wait from now on.
    pub(crate) fn complete_waiting_requests(&self) {
        self.stopping.store(true, Ordering::SeqCst);
        for partition in self.partitions() {
            partition.stop_following();
            partition.wake_for_event();
        }
    }

    /// Handles the death of brokers: appends do not wait for their replicas any more.
    pub(crate) fn handle_broker_failures(&self, brokers: &[i32]) {
        let now = self.now();
        for partition in self.partitions() {
            for broker in brokers {
                partition.handle_follower_failure(*broker, now);
            }
        }
    }

    /// Removes lagging followers from the in-sync replicas. Called periodically.
    pub(crate) fn shrink_isrs(&self) {
        let now = self.now();
        for partition in self.partitions() {
            partition.maybe_shrink_isr(now);
        }
    }

    /// Writes `replication-offset-checkpoint` if a high watermark has changed. Blocking.
    pub(crate) fn checkpoint_high_watermarks(&self) {
        if self.is_offline() {
            return;
        }

        let mut written = self.high_watermarks.lock();
        let mut current = written.clone();
        // Start from the old entries, so that logs that have had no role since the start keep
        // theirs. Only the entries of deleted logs are dropped.
        current.retain(|name, _| self.logs.get(name).is_some());
        let partitions = self.partitions();
        current.extend(
            partitions
                .iter()
                .map(|partition| (partition.name().clone(), partition.high_watermark())),
        );

        if *written == current {
            return;
        }
        match self.logs.checkpoint_high_watermarks(&current) {
            Ok(()) => *written = current,
            Err(error) => tracing::warn!(%error, "cannot write replication-offset-checkpoint"),
        }
    }

    /// Compacts the logs with `cleanup.policy=compact`. Blocking.
    pub(crate) fn clean_logs(&self) {
        let high_watermark = |name: &TopicPartition| {
            let partition = self.partition(&name.topic, name.partition).ok()?;
            Some(partition.high_watermark())
        };

        if let Err(error) = self.logs.clean_logs(self.clock.now_ms(), high_watermark) {
            tracing::error!(%error, "cannot write cleaner-offset-checkpoint");
        }
    }

    /// Removes the state of expired producers (`producer.id.expiration.ms`).
    pub(crate) fn remove_expired_producers(&self) {
        let dynamic = self.configs.broker_value("producer.id.expiration.ms");
        let expiration_ms = dynamic.unwrap_or(self.logs.producer_id_expiration_ms());
        let now_ms = self.clock.now_ms();

        for partition in self.partitions() {
            let mut log = partition.log().log().lock();
            log.set_producer_id_expiration(expiration_ms);
            log.remove_expired_producers(now_ms);
        }
    }

    /// Applies retention to all logs. Blocking.
    pub(crate) fn delete_old_segments(&self) {
        let now_ms = self.clock.now_ms();
        for partition in self.partitions() {
            let before = partition.reader().log_start_offset();
            log_dir::delete_old_segments(partition.log(), now_ms, || partition.high_watermark());
            if partition.reader().log_start_offset() != before {
                partition.wake_for_event();
            }
        }
    }
}
