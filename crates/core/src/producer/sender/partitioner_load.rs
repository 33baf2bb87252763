//! [`PartitionerLoad`]: tells the partitioners which partitions are slow, so that records without a
//! key prefer the others (KIP-794).
//!
//! Kafka: `RecordAccumulator.updatePartitionLoadStats`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use super::routes::Routes;
use super::turn::SenderTurn;
use crate::cluster::TopicInfo;
use crate::network::NodeId;
use crate::producer::buffer_pool::QueueId;
use crate::producer::partition_state::Partitions;
use crate::producer::partitioner::PartitionLoad;
use crate::producer::producer_batch::ProducerBatch;
use crate::time::Instant;
use crate::work;

/// The minimum time between two measurements, because each one takes the lock of every active
/// partition.
const INTERVAL: Duration = Duration::from_millis(10);

/// With many partitions, the interval is this time for each of them. Measuring then takes about 1 %
/// of the driver's time.
const INTERVAL_PER_PARTITION: Duration = Duration::from_micros(50);

/// The number of unsent batches of each active partition of a topic.
type QueueLengths = BTreeMap<i32, u64>;

/// The schedule of the measurements, and what the partitioners got from the last one.
#[derive(Debug, Default)]
pub(super) struct PartitionerLoad {
    /// partitioner.adaptive.partitioning.enable.
    is_adaptive: bool,
    /// The topics whose partitioners got weights at the last update.
    weighted_topics: BTreeSet<Arc<str>>,
    /// The number of changes of responsiveness at the last update.
    responsiveness_changes: u64,
    next_update_at: Instant,
}

impl PartitionerLoad {
    pub(super) fn new(is_adaptive: bool) -> Self {
        Self { is_adaptive, ..Self::default() }
    }

    /// Gives the partitioners the queue lengths in batches, and excludes nodes that are
    /// unresponsive or accept no requests (behaviour unhealthy_38).
    pub(super) fn update(
        &mut self,
        active: &[QueueId],
        partitions: &Partitions,
        routes: &Routes,
        turn: &SenderTurn<'_>,
    ) {
        let has_unresponsive_node = turn.client.network.has_unresponsive_node();
        // Update immediately when a broker becomes unresponsive. A record that is placed on an
        // unresponsive leader stays there.
        let responsiveness_changes = turn.client.network.responsiveness_changes();
        let is_due = turn.now >= self.next_update_at
            || self.responsiveness_changes != responsiveness_changes;
        let may_need_weights = has_unresponsive_node || (self.is_adaptive && !active.is_empty());
        let has_work = may_need_weights || !self.weighted_topics.is_empty();
        if !is_due || !has_work {
            return;
        }

        let active_count = u32::try_from(active.len()).unwrap_or(u32::MAX);
        self.next_update_at = turn.now + INTERVAL.max(INTERVAL_PER_PARTITION * active_count);
        self.responsiveness_changes = responsiveness_changes;

        let Some(cluster) = routes.cluster() else { return };
        let measured =
            measure_queues(active, partitions, has_unresponsive_node, turn.settings.batch_size);

        let mut weighted_topics = BTreeSet::new();
        for (name, lengths) in &measured {
            let Some(topic) = cluster.topic(name) else { continue };
            let usable = self.usable_partitions(topic, lengths, routes, turn);
            let load = if usable.len() == topic.available.len() {
                PartitionLoad::new(&usable)
            } else {
                PartitionLoad::for_subset(&usable)
            };

            let Some(partitioner) = turn.accumulator.partitioner(name) else { continue };
            if load.is_some() {
                weighted_topics.insert(Arc::clone(name));
            }
            // The weights come first, because the partitioner uses them to choose its next
            // partition.
            partitioner.set_load(load);
            partitioner
                .leave_unusable(topic, |partition| usable.iter().any(|(id, _)| *id == partition));
        }

        // A topic that is no longer measured must not keep its old weights, or it would go on
        // avoiding a broker that has recovered.
        for name in &self.weighted_topics {
            if !measured.contains_key(name)
                && let Some(partitioner) = turn.accumulator.partitioner(name)
            {
                partitioner.set_load(None);
            }
        }
        self.weighted_topics = weighted_topics;
    }

    /// The partitions of `topic` that may get records without a key, each with the length of its
    /// queue.
    fn usable_partitions(
        &self,
        topic: &TopicInfo,
        lengths: &QueueLengths,
        routes: &Routes,
        turn: &SenderTurn<'_>,
    ) -> Vec<(i32, u64)> {
        let mut usable = Vec::new();
        for id in topic.available.iter().copied() {
            if let Some(partition) = topic.partition(id)
                && let Some(leader) = partition.leader
                && must_avoid(leader, routes, turn)
            {
                continue;
            }

            // Without partitioner.adaptive.partitioning.enable all usable partitions are equal.
            let length = if self.is_adaptive { lengths.get(&id).copied().unwrap_or(0) } else { 0 };
            usable.push((id, length));
        }
        usable
    }
}

/// Whether the node is unresponsive, or has not accepted its batches for longer than
/// partitioner.availability.timeout.ms.
fn must_avoid(node: NodeId, routes: &Routes, turn: &SenderTurn<'_>) -> bool {
    if turn.client.network.is_unresponsive(node) {
        return true;
    }
    routes
        .node(node)
        .is_some_and(|queue| queue.availability.is_stalled(turn.settings.availability_timeout))
}

/// Returns the queue lengths of the active partitions, by topic.
///
/// Many topics have only records with a key, and never use their partitioner. They are skipped,
/// unless a node is unresponsive: their first record without a key must then avoid it too.
fn measure_queues(
    active: &[QueueId],
    partitions: &Partitions,
    has_unresponsive_node: bool,
    batch_size: usize,
) -> BTreeMap<Arc<str>, QueueLengths> {
    let mut measured: BTreeMap<Arc<str>, QueueLengths> = BTreeMap::new();
    for id in active {
        let Some(partition) = partitions.expected(*id) else { continue };
        if !has_unresponsive_node && !partition.queue.partitioner.is_in_use() {
            continue;
        }

        work::count(1);
        // Batches grow, so their number says little. The length is the number of batches of
        // batch.size that the bytes would fill.
        let waiting_bytes: usize = partition.waiting.iter().map(ProducerBatch::size).sum();
        let length = (partition.queue.sizes().all + waiting_bytes) / batch_size.max(1);
        let of_topic = measured.entry(Arc::clone(&partition.queue.topic)).or_default();
        of_topic.insert(partition.queue.partition, length as u64);
    }
    measured
}
