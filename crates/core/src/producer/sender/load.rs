//! Calculates the queue length of each partition for the partitioner (KIP-794, `RecordAccumulator.updatePartitionLoadStats`).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use super::Sender;
use super::routes::NodeQueue;
use crate::network::{NetworkClient, NodeId};
use crate::producer::producer_batch::ProducerBatch;
use crate::producer::{BuiltInPartitioner, PartitionLoad};
use crate::time::Instant;
use crate::work;

/// The minimum time between two measurements, because each one takes the lock of every active partition.
const INTERVAL: Duration = Duration::from_millis(10);

/// With many partitions, the interval is this time for each of them. Measuring then takes about 1 % of the driver's time.
const INTERVAL_PER_PARTITION: Duration = Duration::from_micros(50);

/// The last values that the partitioners got.
#[derive(Debug, Default)]
pub(super) struct PartitionerLoad {
    /// The topics whose partitioners currently have weights.
    topics: BTreeSet<Arc<str>>,
    /// The number of changes of suspicions at the last update.
    as_of: u64,
    next_at: Instant,
}

impl Sender {
    /// Gives the partitioners the queue lengths in batches, and excludes nodes that are suspected or accept no requests (unhealthy_38).
    pub(super) fn update_load(&mut self, network: &NetworkClient, now: Instant) {
        let suspects = network.any_suspected();
        let nothing_to_do = !suspects && (!self.settings.adaptive || self.active.is_empty());
        // Update immediately after a new suspicion. Otherwise a record could be moved back to the partition that it comes from.
        let suspicions = network.suspicion_changes();
        let is_due = now >= self.load.next_at || self.load.as_of != suspicions;
        if !is_due || (nothing_to_do && self.load.topics.is_empty()) {
            return;
        }
        let partitions = u32::try_from(self.active.len()).unwrap_or(u32::MAX);
        self.load.next_at = now + INTERVAL.max(INTERVAL_PER_PARTITION * partitions);
        self.load.as_of = suspicions;
        let Some(cluster) = self.routes.cluster.clone() else { return };
        let lengths = self.queue_lengths(suspects);
        let mut loaded = BTreeSet::new();
        for (name, lengths) in &lengths {
            let Some(topic) = cluster.topic(name) else { continue };
            let usable = topic.available.iter().filter(|id| {
                let leader = topic.partition(**id).and_then(|partition| partition.leader);
                leader.is_none_or(|leader| !network.is_suspected(leader) && self.takes_batches(leader))
            });
            // Without partitioner.adaptive.partitioning.enable all usable partitions are equal.
            let length = |id| lengths.get(id).copied().filter(|_| self.settings.adaptive).unwrap_or(0);
            let queues: Vec<(i32, u64)> = usable.map(|id| (*id, length(id))).collect();
            let all = queues.len() == topic.available.len();
            let load = if all { PartitionLoad::new(&queues) } else { PartitionLoad::for_subset(&queues) };
            if let Some(partitioner) = self.partitioner(name) {
                if load.is_some() {
                    loaded.insert(Arc::clone(name));
                }
                partitioner.set_load(load);
                partitioner.leave_unusable(topic, |partition| queues.iter().any(|(id, _)| *id == partition));
            }
        }
        for name in self.load.topics.difference(&loaded).filter(|name| !lengths.contains_key(*name)) {
            if let Some(partitioner) = self.partitioner(name) {
                partitioner.set_load(None);
            }
        }
        self.load.topics = loaded;
    }

    /// The queue lengths of the topics whose partitioner is in use, or of all topics.
    fn queue_lengths(&self, of_all: bool) -> BTreeMap<Arc<str>, BTreeMap<i32, u64>> {
        let mut lengths: BTreeMap<Arc<str>, BTreeMap<i32, u64>> = BTreeMap::new();
        let active = self.active.iter().filter_map(|id| self.partitions.get(*id));
        for partition in active.filter(|partition| of_all || partition.queue.partitioner.is_in_use()) {
            work::count(1);
            let waiting: usize = partition.waiting.iter().map(ProducerBatch::size).sum();
            let bytes = partition.queue.sizes().all + waiting;
            let batches = bytes / self.settings.batch_size.max(1);
            let of_topic = lengths.entry(Arc::clone(&partition.queue.topic)).or_default();
            of_topic.insert(partition.queue.partition, batches as u64);
        }
        lengths
    }

    fn partitioner(&self, topic: &str) -> Option<Arc<BuiltInPartitioner>> {
        self.accumulator.partitioner(topic)
    }

    /// Returns false if the node has had batches, but has not accepted them, for longer than partitioner.availability.timeout.ms.
    fn takes_batches(&self, node: NodeId) -> bool {
        let timeout = self.settings.availability_timeout;
        match self.routes.nodes.get(&node) {
            Some(NodeQueue { ready_at: Some(ready), drained_at: Some(drained), .. })
                if !timeout.is_zero() =>
            {
                *ready - *drained <= timeout
            }
            _ => true,
        }
    }
}
