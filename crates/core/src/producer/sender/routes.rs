//! [`Routes`]: the active partitions grouped by leader, and what the Sender remembers about each
//! leader.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use super::compression::NodeCompression;
use super::turn::SenderTurn;
use crate::cluster::Cluster;
use crate::metadata::RefreshReason;
use crate::network::NodeId;
use crate::producer::ProducerState;
use crate::producer::buffer_pool::QueueId;
use crate::producer::partition_state::{PartitionState, Partitions};
use crate::producer::policy::Policy;
use crate::time::Instant;
use crate::work;

/// The active partitions, grouped by leader.
///
/// After [`update`](Self::update), each active partition is in exactly one list: that of its
/// leader, or `leaderless`. Looking up all leaders in each turn would be too slow, so that happens
/// only when the metadata has changed or an attempt has failed.
#[derive(Debug, Default)]
pub(super) struct Routes {
    nodes: BTreeMap<NodeId, NodeQueue>,
    leaderless: Vec<QueueId>,
    /// The snapshot that the routes were computed from. Holding it makes every change of the
    /// metadata produce a new snapshot, so it is enough to compare the pointers.
    cluster: Option<Arc<Cluster>>,
    /// The number of active partitions that have a route. Partitions that became active since then
    /// are behind them in the list.
    routed_count: usize,
    /// Whether the next update computes all routes again, even from the same snapshot.
    are_stale: bool,
    /// Grows with each change of the routes.
    version: u64,
}

/// The active partitions of a node, and the progress of sending to it. Only `partitions` is reset
/// when the routes are computed again.
#[derive(Debug, Default)]
pub(super) struct NodeQueue {
    pub(super) partitions: Vec<QueueId>,
    /// The index in `partitions` at which the next request starts (behaviour accumulator_24). The
    /// list may have become shorter since.
    pub(super) drain_start: usize,
    /// When the last produce request was sent.
    pub(super) sent_at: Instant,
    /// Whether the node's next request is its first one in a TV2 transaction. Each request with a
    /// new partition costs the broker a request to the coordinator, so the first one collects as
    /// many partitions as possible (behaviour transactions_26).
    pub(super) awaits_first_request: bool,
    pub(super) compression: NodeCompression,
    pub(super) availability: NodeAvailability,
}

impl Routes {
    pub(super) fn node(&self, node: NodeId) -> Option<&NodeQueue> {
        self.nodes.get(&node)
    }

    pub(super) fn node_mut(&mut self, node: NodeId) -> Option<&mut NodeQueue> {
        self.nodes.get_mut(&node)
    }

    /// The nodes in the order of their ids. A node stays here without partitions for as long as it
    /// is in the metadata.
    pub(super) fn nodes_mut(&mut self) -> impl Iterator<Item = (NodeId, &mut NodeQueue)> {
        self.nodes.iter_mut().map(|(node, queue)| (*node, queue))
    }

    pub(super) fn leaderless(&self) -> &[QueueId] {
        &self.leaderless
    }

    /// The metadata that the routes were computed from. `None` before the first turn.
    pub(super) fn cluster(&self) -> Option<&Cluster> {
        self.cluster.as_deref()
    }

    pub(super) fn version(&self) -> u64 {
        self.version
    }

    /// Makes the next update compute all routes again.
    pub(super) fn mark_stale(&mut self) {
        self.are_stale = true;
    }

    /// Whether the client has changed to a cluster with another id since the routes were computed.
    pub(super) fn belong_to_former_cluster(&self, current: &Cluster) -> bool {
        let Some(routed) = &self.cluster else { return false };
        routed.expected_id().is_some() && routed.expected_id() != current.expected_id()
    }

    /// Finds the leaders of the partitions that have become active, or of all active partitions if
    /// necessary. Returns whether the metadata has changed since the last call.
    pub(super) fn update(
        &mut self,
        active: &[QueueId],
        partitions: &mut Partitions,
        turn: &mut SenderTurn<'_>,
    ) -> bool {
        let cluster = turn.client.metadata.cluster();
        let has_new_metadata = match &self.cluster {
            Some(routed) => !Arc::ptr_eq(routed, cluster),
            None => true,
        };

        if has_new_metadata || self.are_stale {
            self.cluster = Some(Arc::clone(cluster));
            self.are_stale = false;
            self.retain(|_| false);
            self.add_missing(active, partitions, turn);

            let cluster = turn.client.metadata.cluster();
            self.nodes.retain(|node, queue| {
                !queue.partitions.is_empty() || cluster.node(*node).is_some()
            });
        } else if self.routed_count < active.len() {
            self.add_missing(active, partitions, turn);
        }

        has_new_metadata
    }

    /// Adds the routes of the active partitions that have none.
    fn add_missing(
        &mut self,
        active: &[QueueId],
        partitions: &mut Partitions,
        turn: &mut SenderTurn<'_>,
    ) {
        let unrouted = &active[self.routed_count..];
        self.routed_count = active.len();
        self.version += 1;
        work::count(unrouted.len());

        let policy = turn.settings.policy;
        for id in unrouted {
            let Some(partition) = partitions.expected_mut(*id) else { continue };
            copy_metadata(partition, turn.client.metadata.cluster(), policy, turn.state);
            // A new topic id may have ended the partition's sequence.
            partition.resolve(policy, turn.state);

            match partition.leader {
                Some(node) => self.nodes.entry(node).or_default().partitions.push(*id),
                None => self.leaderless.push(*id),
            }
        }
    }

    /// Removes the routes of partitions that are no longer active.
    pub(super) fn remove(&mut self, mut retired: Vec<QueueId>) {
        if retired.is_empty() {
            return;
        }

        retired.sort_unstable();
        self.retain(|id| retired.binary_search(id).is_err());
    }

    fn retain(&mut self, keep: impl Fn(&QueueId) -> bool) {
        self.version += 1;
        self.leaderless.retain(&keep);
        self.routed_count = self.leaderless.len();
        for queue in self.nodes.values_mut() {
            queue.partitions.retain(&keep);
            self.routed_count += queue.partitions.len();
        }
    }

    /// Asks for the metadata of the partitions without a leader. Call it only if there are some.
    pub(super) fn request_missing_leaders(
        &self,
        partitions: &Partitions,
        has_new_metadata: bool,
        turn: &mut SenderTurn<'_>,
    ) {
        let metadata = &mut turn.client.metadata;
        if has_new_metadata {
            for id in &self.leaderless {
                let Some(partition) = partitions.expected(*id) else { continue };
                // The request may create the topic. A partition stays active for a while after its
                // last record, and must not bring a deleted topic back then (behaviour
                // metadata_65).
                let topic = &partition.queue.topic;
                if partition.has_pending_records() && metadata.cluster().topic(topic).is_none() {
                    metadata.add_topic(topic, turn.now);
                }
            }
        }

        // Do not request again while a refresh is pending: the response to the first request would
        // then be treated as outdated.
        if !metadata.update_requested() {
            metadata.request_update(RefreshReason::UnknownLeader);
        }
    }

    /// Panics unless each active partition has exactly one route, which leads to its leader.
    pub(super) fn check_invariants(&self, active: &[QueueId], partitions: &Partitions) {
        let mut unrouted: BTreeSet<QueueId> = active.iter().copied().collect();
        assert_eq!(unrouted.len(), active.len(), "a partition is active twice");
        assert_eq!(self.routed_count, active.len(), "the number of partitions with a route");

        let mut check_route = |leader: Option<NodeId>, ids: &[QueueId]| {
            for id in ids {
                assert!(
                    unrouted.remove(id),
                    "{id:?} has a route, but is not active or has another one"
                );
                let known = partitions.get(*id).map(|partition| partition.leader);
                assert_eq!(known, Some(leader), "the leader of {id:?}");
            }
        };

        for (node, queue) in &self.nodes {
            check_route(Some(*node), &queue.partitions);
        }
        check_route(None, &self.leaderless);
        assert!(unrouted.is_empty(), "active partitions without a route: {unrouted:?}");
    }
}

/// Gives a partition the topic id, the leader and the leader epoch that it has in `cluster`.
fn copy_metadata(
    partition: &mut PartitionState,
    cluster: &Cluster,
    policy: Policy,
    state: &ProducerState,
) {
    if let Some(topic) = cluster.topic(&partition.queue.topic)
        && let Some(info) = topic.partition(partition.queue.partition)
    {
        partition.set_topic_id(topic.id, policy, state);
        partition.leader = info.leader;
        partition.leader_epoch = info.leader_epoch;
    } else {
        // If a recreated topic no longer has this partition, the partition keeps the old topic id.
        // That is how `fail_deleted_partitions` tells this case from outdated metadata.
        partition.leader = None;
        partition.leader_epoch = None;
    }
}

/// Measures how long a node has had batches without accepting them, for
/// partitioner.availability.timeout.ms (Kafka: `RecordAccumulator.NodeLatencyStats`).
#[derive(Debug, Default)]
pub(super) struct NodeAvailability {
    /// When the node last had batches to send.
    had_batches_at: Option<Instant>,
    /// When the node last accepted requests. If it never has, when the measurement began.
    accepted_at: Option<Instant>,
}

impl NodeAvailability {
    pub(super) fn observe(&mut self, has_batches: bool, accepts_requests: bool, now: Instant) {
        if accepts_requests || self.accepted_at.is_none() {
            self.accepted_at = Some(now);
        }
        if has_batches {
            self.had_batches_at = Some(now);
        }
    }

    /// Whether the node has had batches, but has not accepted them, for longer than `timeout`. A
    /// timeout of zero turns the check off.
    pub(super) fn is_stalled(&self, timeout: Duration) -> bool {
        let (Some(had_batches_at), Some(accepted_at)) = (self.had_batches_at, self.accepted_at)
        else {
            return false;
        };
        !timeout.is_zero() && had_batches_at - accepted_at > timeout
    }
}
