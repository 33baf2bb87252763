//! Takes the partitions offline when the log directory fails, and brings them back.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use milena_storage::{LogConfig, LogHandle, LogManager, StorageError, TopicPartition};

use super::{HostedPartition, HostedTopic, HostedTopics, ReplicaManager};
use crate::cluster_state::ClusterState;

impl ReplicaManager {
    /// Waits until the log directory has failed, and returns the cause. Returns at once if it has
    /// already failed.
    pub(crate) async fn wait_for_log_dir_failure(&self) -> String {
        loop {
            if let Some(failure) = self.logs.failures().failure() {
                return failure;
            }
            self.log_dir_failure.notified().await;
        }
    }

    /// Whether the log directory has failed and is not recovered yet.
    pub(crate) fn is_offline(&self) -> bool {
        self.offline.load(Ordering::SeqCst)
    }

    /// Stops serving all partitions because the log directory has failed (Kafka:
    /// `ReplicaManager.handleLogDirFailure`).
    ///
    /// All requests get KAFKA_STORAGE_ERROR, including those that are waiting and the controller's
    /// LeaderAndIsr. Blocking.
    pub(crate) fn go_offline(&self) {
        let _changing = self.topics_lock.lock();
        if self.offline.swap(true, Ordering::SeqCst) {
            return;
        }

        // The partitions start with these high watermarks when the directory is back.
        let partitions = self.partitions();
        let known = partitions
            .iter()
            .map(|partition| (partition.name().clone(), partition.high_watermark()));
        self.high_watermarks.lock().extend(known);

        let mut next = HostedTopics::clone(&self.topics.load());
        for hosted in next.values_mut() {
            let offline =
                hosted.partitions.keys().map(|number| (*number, HostedPartition::Offline));
            *hosted = Arc::new(HostedTopic { id: hosted.id, partitions: offline.collect() });
        }
        self.topics.store(Arc::new(next));

        for partition in partitions {
            partition.go_offline();
        }
        self.role_watches.lock().values().for_each(|watch| watch.notify_one());
    }

    /// Recovers the logs of the failed directory, and deletes logs that are no longer assigned to
    /// this broker. Does not serve them yet. Blocking.
    pub(crate) fn recover_logs(&self, state: &ClusterState) -> Result<(), StorageError> {
        let config_of = |topic: &str| self.log_config(topic);
        self.logs.recover(config_of, self.clock.now_ms())?;
        remove_stray_logs(&self.logs, state, self.node_id);
        Ok(())
    }

    /// Applies retention to logs that are recovered but not served yet. Blocking.
    pub(crate) fn delete_old_segments_offline(&self) {
        let known = self.high_watermarks.lock().clone();
        for log in self.logs.logs() {
            // Changed settings are normally applied only to online partitions. Apply them here too,
            // because a shorter retention is the usual cure for a full disk.
            log.log().lock().set_config(self.log_config(&log.topic_partition().topic));
            let high_watermark = known.get(log.topic_partition()).copied().unwrap_or(0);
            delete_old_segments(&log, self.clock.now_ms(), || high_watermark);
        }
    }

    /// Serves partitions again. Starts without any, as after a broker start, until the controller
    /// assigns roles.
    pub(crate) fn go_online(&self) {
        let _changing = self.topics_lock.lock();
        self.topics.store(Arc::default());
        self.offline.store(false, Ordering::SeqCst);
    }

    /// Deletes the logs that are not assigned to this broker, including those without a role yet,
    /// and those whose deletion failed before. Blocking.
    pub(crate) fn remove_stray_logs(&self, state: &ClusterState) {
        if self.is_offline() {
            return;
        }
        remove_stray_logs(&self.logs, state, self.node_id);
    }
}

/// Applies retention (`retention.ms`, `retention.bytes`) up to the high watermark.
pub(super) fn delete_old_segments(log: &LogHandle, now_ms: i64, high_watermark: impl Fn() -> i64) {
    match log.delete_old_segments(now_ms, high_watermark) {
        Ok(0) => {}
        Ok(count) => {
            let LogConfig { retention_ms, retention_bytes, .. } = *log.log().lock().config();
            let log_start_offset = log.reader().log_start_offset();
            tracing::info!(
                partition = %log.topic_partition(),
                count,
                log_start_offset,
                retention_ms,
                retention_bytes,
                now_ms,
                "deleted old segments"
            );
        }
        Err(error) => {
            tracing::error!(
                partition = %log.topic_partition(),
                %error,
                "old segments cannot be deleted: the next retention check tries again"
            );
        }
    }
}

/// Deletes the logs that are not assigned to this broker. Such a log remains if the broker was
/// offline when the controller removed the replica, or if its deletion failed.
fn remove_stray_logs(logs: &LogManager, state: &ClusterState, node_id: i32) {
    for log in &unassigned_logs(logs, state, node_id) {
        delete(logs, log.topic_partition());
    }
}

/// Like [`remove_stray_logs`], for a broker that starts.
///
/// It deletes only logs that the cluster state knows: of a topic that is being deleted, or of a
/// replica that was moved away. The log of an unknown topic is renamed, because the cluster state
/// may have lost the topic (Kafka: `LogManager.loadLog`).
pub(crate) fn rename_stray_logs(logs: &LogManager, state: &ClusterState, node_id: i32) {
    for log in unassigned_logs(logs, state, node_id) {
        let name = log.topic_partition();
        let own_id = log.log().lock().topic_id();
        let topics = [state.topics.get(&name.topic), state.deleting.get(&name.topic)];
        let is_known = topics.iter().flatten().any(|topic| Some(topic.id) == own_id);
        if is_known {
            delete(logs, name);
            continue;
        }

        match logs.rename_stray_log(name) {
            Ok(dir) => {
                tracing::warn!(
                    partition = %name,
                    ?dir,
                    "the cluster state does not know the topic of this log: the log is renamed \
                     and kept"
                );
            }
            Err(error) => {
                tracing::error!(
                    partition = %name,
                    %error,
                    "the log of an unknown topic cannot be renamed"
                );
            }
        }
    }
}

fn unassigned_logs(logs: &LogManager, state: &ClusterState, node_id: i32) -> Vec<Arc<LogHandle>> {
    let is_assigned = |log: &Arc<LogHandle>| {
        let name = log.topic_partition();
        let own_id = log.log().lock().topic_id();
        // A log without a topic id is taken to belong to the current topic with its name.
        let current = state.topics.get(&name.topic).map(|topic| topic.id);
        own_id.or(current).is_some_and(|id| state.assigns(&name.topic, id, name.partition, node_id))
    };
    logs.logs().into_iter().filter(|log| !is_assigned(log)).collect()
}

fn delete(logs: &LogManager, name: &TopicPartition) {
    tracing::warn!(partition = %name, "deleting the log of a replica that is no longer assigned");
    if let Err(error) = logs.delete(name) {
        tracing::error!(partition = %name, %error, "cannot delete the log");
    }
}
