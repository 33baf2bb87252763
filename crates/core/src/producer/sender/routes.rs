//! The leaders of the active partitions, and the batches for each node.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{ProducerTurn, Sender};
use crate::cluster::Cluster;
use crate::metadata::RefreshReason;
use crate::network::NodeId;
use crate::producer::partition_queue::QueueId;
use crate::producer::producer_state::ProducerState;
use crate::time::Instant;
use crate::work;

/// The active partitions, grouped by leader.
#[derive(Debug, Default)]
pub(super) struct Routes {
    pub(super) nodes: BTreeMap<NodeId, NodeQueue>,
    pub(super) leaderless: Vec<QueueId>,
    /// The snapshot that the routes were computed from. Compared by pointer.
    pub(super) cluster: Option<Arc<Cluster>>,
    /// The number of active partitions that have a route. Partitions that became active since then are behind them in the list.
    routed: usize,
    /// Whether to compute all routes again, because a batch may have another leader.
    pub(super) are_stale: bool,
    /// Grows with each change of the routes.
    pub(super) version: u64,
}

/// The active partitions of a node.
#[derive(Debug, Default)]
pub(super) struct NodeQueue {
    pub(super) partitions: Vec<QueueId>,
    /// The partition at which the next drain starts (accumulator_24).
    pub(super) next: usize,
    /// The partition at which the next compressions start.
    pub(super) next_compressed: usize,
    /// The number of compression jobs in progress.
    pub(super) compression_jobs: usize,
    /// Whether the node's next request is its first one in a TV2 transaction. Each request with a new partition costs the broker a
    /// request to the coordinator, so the first one collects as many partitions as possible (transactions_26).
    pub(super) awaits_first_request: bool,
    /// When batches were last available for the node, and when it last accepted requests.
    pub(super) ready_at: Option<Instant>,
    pub(super) drained_at: Option<Instant>,
}

impl Routes {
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
        self.routed = 0;
        for ids in self.nodes.values_mut().map(|queue| &mut queue.partitions).chain([&mut self.leaderless]) {
            ids.retain(&keep);
            self.routed += ids.len();
        }
    }
}

impl Sender {
    /// Finds the leaders of partitions that have become active, or of all active partitions if the metadata has changed (field_12).
    pub(super) fn route(&mut self, turn: &mut ProducerTurn<'_>) {
        let metadata = &mut turn.client.metadata;
        let changed =
            self.routes.cluster.as_ref().is_none_or(|routed| !Arc::ptr_eq(routed, metadata.cluster()));
        if changed || self.routes.are_stale {
            let cluster = metadata.cluster();
            self.routes.cluster = Some(Arc::clone(cluster));
            self.routes.are_stale = false;
            self.routes.retain(|_| false);
            self.add_routes(cluster, turn.state);
            self.routes
                .nodes
                .retain(|node, queue| !queue.partitions.is_empty() || cluster.node(*node).is_some());
            if changed {
                self.take_back_moved(turn.state);
            }
        } else if self.routes.routed < self.active.len() {
            self.add_routes(metadata.cluster(), turn.state);
        }
        if self.routes.leaderless.is_empty() {
            return;
        }
        let mut unknown_topics: Vec<&Arc<str>> = Vec::new();
        for partition in self.routes.leaderless.iter().filter_map(|id| self.partitions.get(*id)) {
            let topic = &partition.queue.topic;
            if metadata.cluster().topic(topic).is_none() && !unknown_topics.contains(&topic) {
                unknown_topics.push(topic);
            }
        }
        if changed {
            for topic in unknown_topics {
                metadata.add_topic(topic, turn.now);
            }
        }
        // Do not request again while a refresh is pending: the response to the first request would no longer count.
        if !metadata.update_requested() {
            metadata.request_update(RefreshReason::UnknownLeader);
        }
    }

    /// Adds the routes of the active partitions that have none.
    fn add_routes(&mut self, cluster: &Cluster, state: &mut ProducerState) {
        let Self { routes, partitions, active, settings, .. } = self;
        let new = &active[std::mem::replace(&mut routes.routed, active.len())..];
        routes.version += 1;
        work::count(new.len());
        for id in new {
            let Some(partition) = partitions.get_mut(*id) else { continue };
            let topic = cluster.topic(&partition.queue.topic);
            if let Some(topic) = topic {
                partition.set_topic_id(topic.id);
            }
            let info = topic.and_then(|topic| topic.partition(partition.queue.partition));
            partition.leader = info.and_then(|info| info.leader);
            partition.leader_epoch = info.and_then(|info| info.leader_epoch);
            if settings.idempotent {
                partition.resolve(state);
            }
            if partition.has_stale_leader_epoch() {
                partition.leader = None;
            }
            match partition.leader {
                Some(node) => routes.nodes.entry(node).or_default().partitions.push(*id),
                None => routes.leaderless.push(*id),
            }
        }
    }
}
