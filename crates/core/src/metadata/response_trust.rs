//! [`ResponseTrust`]: which responses may be outdated.

use std::collections::BTreeMap;

use super::merge::Doubts;
use crate::cluster::Cluster;
use crate::network::NodeId;

/// Remembers which brokers have answered, to recognize outdated metadata.
#[derive(Debug, Default)]
pub(super) struct ResponseTrust {
    /// Changes that are not applied yet, because the response may be outdated.
    pub(super) doubts: Doubts,
    /// The version of the view after the last response of each broker.
    heard_at: BTreeMap<NodeId, u64>,
    /// A broker that may lag behind, until the updater has passed it to the network client.
    pub(super) distrusted: Option<NodeId>,
}

impl ResponseTrust {
    /// Records that the response for this version came from `node`.
    pub(super) fn note_response(&mut self, node: NodeId, cluster: &Cluster, version: u64) {
        self.heard_at.retain(|node, _| cluster.node(*node).is_some());
        // The broker of a bootstrap address is unknown.
        if node >= 0 {
            self.heard_at.insert(node, version);
        }
    }

    /// Whether another broker than `node` has answered since this version.
    pub(super) fn has_heard_another(&self, node: NodeId, version: u64) -> bool {
        self.heard_at.iter().any(|(other, at)| *other != node && *at > version)
    }
}
