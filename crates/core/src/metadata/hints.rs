//! Leader changes that are found outside of metadata responses (metadata_06, metadata_07).

use std::sync::Arc;

use super::{Metadata, RefreshReason};
use crate::cluster::{Cluster, Node};
use crate::network::NodeId;

/// The new leader in a produce or fetch error (KIP-951).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaderHint {
    /// The new leader. −1 if the broker does not know it.
    pub leader_id: NodeId,
    /// The new leader epoch. −1 if the broker does not know it.
    pub leader_epoch: i32,
}

impl Metadata {
    /// Applies a leader hint if it has a newer epoch, and the partition and the node are known. `nodes` are the endpoints in the same
    /// response. Returns true if the partition has a new leader, so that its batches need no metadata refresh.
    ///
    /// Callers get the change after [`publish_changes`](Self::publish_changes).
    pub fn apply_leader_hint(
        &mut self,
        topic: &str,
        partition: i32,
        hint: LeaderHint,
        nodes: &[Node],
    ) -> bool {
        let Some(known) = self.view.cluster.partition(topic, partition) else { return false };
        let newer =
            hint.leader_epoch >= 0 && known.leader_epoch.is_none_or(|epoch| hint.leader_epoch > epoch);
        let endpoint = nodes.iter().find(|node| node.id == hint.leader_id);
        if !newer || (endpoint.is_none() && self.view.cluster.node(hint.leader_id).is_none()) {
            return false;
        }
        let cluster = Arc::make_mut(&mut self.view.cluster);
        // The endpoint in this response is newer than the one in the metadata.
        if let Some(node) = endpoint {
            let same = |known: &Arc<Node>| known.host == node.host && known.port == node.port;
            if !cluster.node(node.id).is_some_and(same) {
                cluster.insert_node(Arc::new(node.clone()));
                self.change.nodes_changed = true;
            }
        }
        set_leader(cluster, topic, partition, Some(hint.leader_id), hint.leader_epoch);
        self.change.add_topic(topic);
        self.unpublished = true;
        true
    }

    /// Handles a leader epoch from another response. If it is newer, the cached leader is outdated: removes it, requests a refresh, and
    /// returns true.
    pub fn last_seen_epoch_newer(&mut self, topic: &str, partition: i32, epoch: i32) -> bool {
        let known = self.view.cluster.partition(topic, partition).and_then(|known| known.leader_epoch);
        if known.is_none_or(|known| epoch <= known) {
            return false;
        }
        set_leader(Arc::make_mut(&mut self.view.cluster), topic, partition, None, epoch);
        self.change.add_topic(topic);
        self.unpublished = true;
        self.request_update(RefreshReason::NewerEpoch);
        true
    }

    /// Publishes the changes of leader hints to the callers. The updater calls it in each turn.
    pub fn publish_changes(&mut self) {
        if self.unpublished {
            self.publish();
        }
    }
}

fn set_leader(cluster: &mut Cluster, topic: &str, partition: i32, leader: Option<NodeId>, epoch: i32) {
    if let Some(topic) = cluster.topic_mut(topic) {
        topic.set_leader(partition, leader, epoch);
    }
}
