//! The snapshot of a broker's metrics. Gauges are computed here, so they cost nothing between two
//! snapshots.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use milena_metrics::Metrics;
use tokio::time::timeout;

use super::context::BrokerContext;
use crate::cluster_state::effective_min_isr;
use crate::metadata_cache::{MetadataSnapshot, NO_LEADER, PartitionMetadata};
use crate::metrics::MetricsWriter;
use crate::tasks::blocking;

/// How long to wait for the metrics of the groups. A coordinator answers only when its last records
/// are replicated, and slow replication must not hold up the other metrics.
const GROUPS_TIMEOUT: Duration = Duration::from_secs(3);

/// A type of group, with the metric that counts its groups by state.
struct GroupTypeMetric {
    protocol: &'static str,
    name: &'static str,
    states: [&'static str; 4],
}

const GROUP_TYPES: [GroupTypeMetric; 2] = [
    GroupTypeMetric {
        protocol: "classic",
        name: "classic-group-count",
        states: ["Empty", "PreparingRebalance", "CompletingRebalance", "Stable"],
    },
    GroupTypeMetric {
        protocol: "consumer",
        name: "consumer-group-count",
        states: ["Empty", "Assigning", "Reconciling", "Stable"],
    },
];

impl BrokerContext {
    /// Adds all metrics except those of the sockets.
    pub(crate) async fn add_metrics(self: Arc<Self>, mut metrics: Metrics) -> Metrics {
        self.write_groups(&mut MetricsWriter::new(&mut metrics, self.config.node_id)).await;

        let write = move || {
            let out = &mut MetricsWriter::new(&mut metrics, self.config.node_id);
            let metadata = self.metadata_cache.load();
            self.counters.requests.write(out);
            self.counters.topics.write(&metadata, out);
            self.counters.clients.lock().write(self.replica_manager.now(), out);
            self.write_replicas(&metadata, out);
            self.write_controller(&metadata, out);
            self.write_logs(out);
            metrics
        };
        blocking(write).await.unwrap_or_default()
    }

    async fn write_groups(&self, out: &mut MetricsWriter<'_>) {
        let Ok(Ok(groups)) = timeout(GROUPS_TIMEOUT, self.groups.list()).await else { return };

        let mut out = out.group("kafka.server:type=group-coordinator-metrics");
        for GroupTypeMetric { protocol, name, states } in GROUP_TYPES {
            let of_type = || groups.iter().filter(|group| group.group_type == protocol);
            out.label("protocol", protocol).gauge(
                "group-count",
                of_type().count(),
                "Groups that this broker coordinates.",
            );
            for state in states {
                let count = of_type().filter(|group| group.state == state).count();
                out.label("state", state).gauge(name, count, "Groups of this protocol, by state.");
            }
        }
    }

    fn write_replicas(&self, metadata: &MetadataSnapshot, out: &mut MetricsWriter<'_>) {
        let id = self.config.node_id;
        let configs = self.configs.load();

        // Count the led partitions by whether their ISR is below, at or above the minimum.
        let mut by_min_isr = BTreeMap::new();
        for topic in metadata.topics() {
            let min_isr = configs.log_config(&self.config.log, id, &topic.name).min_insync_replicas;
            for partition in topic.partitions().iter().filter(|partition| partition.leader == id) {
                let required = effective_min_isr(min_isr, &partition.replicas);
                *by_min_isr.entry(partition.isr.len().cmp(&required)).or_insert(0) += 1;
            }
        }
        let with_isr = |order| by_min_isr.get(&order).copied().unwrap_or(0);

        let replicas = count(metadata, |partition| partition.replicas.contains(&id));
        let lagging = count(metadata, |partition| {
            partition.leader == id && partition.isr.len() < partition.replicas.len()
        });
        let offline = if self.replica_manager.is_offline() { replicas } else { 0 };

        out.group("kafka.server:type=ReplicaManager")
            .gauge("PartitionCount", replicas, "Replicas on this broker.")
            .gauge(
                "LeaderCount",
                count(metadata, |partition| partition.leader == id),
                "Partitions that this broker leads.",
            )
            .gauge(
                "UnderReplicatedPartitions",
                lagging,
                "Partitions that this broker leads, with a replica that is not in sync.",
            )
            .gauge(
                "UnderMinIsrPartitionCount",
                with_isr(Ordering::Less),
                "Partitions that this broker leads, with fewer than min.insync.replicas in sync.",
            )
            .gauge(
                "AtMinIsrPartitionCount",
                with_isr(Ordering::Equal),
                "Partitions that this broker leads, with exactly min.insync.replicas in sync.",
            )
            .gauge("OfflineReplicaCount", offline, "Replicas on a failed disk.");
    }

    /// Writes the controller's metrics. Only the controller reports cluster-wide figures, so that
    /// the sum over all brokers is right.
    fn write_controller(&self, metadata: &MetadataSnapshot, out: &mut MetricsWriter<'_>) {
        let view = self.registry.watch().borrow().clone();
        let is_controller =
            view.controller.is_some_and(|controller| controller.id == self.config.node_id);

        let mut out = out.group("kafka.controller:type=KafkaController");
        out.gauge(
            "ActiveControllerCount",
            is_controller,
            "1 on the controller, 0 on the other brokers.",
        );

        if is_controller {
            let not_on_preferred_leader =
                count(metadata, |partition| partition.replicas.first() != Some(&partition.leader));
            // The metadata may still name a leader whose disk has failed: if the controller cannot
            // save the change, or if there is only one broker. Count those partitions as offline
            // too.
            let has_failed_disk =
                |id| view.brokers.get(&id).is_some_and(|broker| broker.log_dir_failed);
            let offline = count(metadata, |partition| {
                partition.leader == NO_LEADER || has_failed_disk(partition.leader)
            });

            out.gauge("ActiveBrokerCount", metadata.brokers().count(), "Live brokers.")
                .gauge("GlobalTopicCount", metadata.topics().count(), "Topics of the cluster.")
                .gauge(
                    "GlobalPartitionCount",
                    count(metadata, |_| true),
                    "Partitions of the cluster.",
                )
                .gauge("OfflinePartitionsCount", offline, "Partitions without a working leader.")
                .gauge(
                    "PreferredReplicaImbalanceCount",
                    not_on_preferred_leader,
                    "Partitions whose first replica is not the leader.",
                );
        }
    }

    fn write_logs(&self, out: &mut MetricsWriter<'_>) {
        let is_offline = self.replica_manager.is_offline();
        out.group("kafka.log:type=LogManager").gauge(
            "OfflineLogDirectoryCount",
            is_offline,
            "1 if the disk has failed.",
        );

        let mut out = out.group("kafka.log:type=Log");
        for partition in self.replica_manager.partitions() {
            let name = partition.name();
            let log = partition.reader();
            if log.log_end_offset() > 0 {
                out.label("topic", &name.topic)
                    .label("partition", name.partition)
                    .gauge("Size", log.size(), "Bytes of the log.")
                    .gauge("LogStartOffset", log.log_start_offset(), "The first offset of the log.")
                    .gauge("LogEndOffset", log.log_end_offset(), "The next offset of the log.");
            }
        }
    }
}

fn count(metadata: &MetadataSnapshot, is_counted: impl Fn(&PartitionMetadata) -> bool) -> usize {
    metadata
        .topics()
        .flat_map(|topic| topic.partitions())
        .filter(|partition| is_counted(partition))
        .count()
}
