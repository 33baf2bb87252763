//! Keeps the nodes in line with the metadata.

use std::sync::Arc;

use super::NetworkClient;
use super::state_change::DisconnectCause;
use crate::cluster::{Cluster, Node};
use crate::network::handshake::BrokerIdentity;
use crate::network::node_connection::NodeConnection;
use crate::network::{ConnectionState, Lane, NodeId, NodeLane};
use crate::time::Instant;

impl NetworkClient {
    /// Updates the nodes from the metadata.
    ///
    /// Closes the connections to nodes that have left or have another address (behaviour connections_17). But a connection to a bootstrap
    /// address stays open until a broker from the metadata is ready, and an unlisted coordinator stays while it has a connection.
    pub fn set_nodes(&mut self, cluster: &Cluster, now: Instant) {
        self.was_bootstrapped |= !cluster.is_bootstrap();
        let is_open = |state: &NodeConnection| state.state != ConnectionState::Disconnected;
        let unlisted = self.nodes.iter().filter(|(node, state)| is_open(state) && self.is_unlisted(node.id));
        let unlisted: Vec<NodeId> = unlisted.map(|(node, _)| node.id).collect();
        for id in self.nodes.ids() {
            let Some(state) = self.nodes.expected_mut(id) else { continue };
            match cluster.node(id.id) {
                Some(node) if node.host == state.broker.node.host && node.port == state.broker.node.port => {
                    (state.broker.is_retiring, state.broker.is_unlisted) = (false, false);
                }
                Some(_) => self.remove_node(id, "the address in the metadata has changed", now),
                None if id.id < 0 && state.state == ConnectionState::Ready => state.broker.is_retiring = true,
                None if unlisted.contains(&id.id) && !cluster.is_bootstrap() => {}
                None if self.awaits_removed_brokers
                    && state.state == ConnectionState::Ready
                    && state.in_flight() > 0 =>
                {
                    state.broker.is_retiring = true;
                }
                None => self.remove_node(id, "the node is no longer in the metadata", now),
            }
        }
        for node in cluster.nodes() {
            let identity = self.identity_of(node.id, cluster);
            for lane in Lane::ON_DEMAND {
                if let Some(further) = self.nodes.get_mut(NodeLane { id: node.id, lane }) {
                    further.broker.identity.clone_from(&identity);
                }
            }
            self.nodes.get_or_insert(node).set_identity(identity);
        }
        self.remove_retired_nodes(now);
    }

    fn identity_of(&self, node: NodeId, cluster: &Cluster) -> Option<BrokerIdentity> {
        let cluster_id = Arc::clone(cluster.expected_id().filter(|_| self.settings.checks_identity)?);
        // A bootstrap address may belong to any broker, so only the cluster id is checked there.
        Some(BrokerIdentity { cluster_id, node: (node >= 0).then_some(node) })
    }

    /// Adds a coordinator that is missing from `cluster`, so that the client can connect to it. The metadata may have come from a lagging
    /// broker (behaviour metadata_66).
    pub(crate) fn add_coordinator(&mut self, node: Node, cluster: &Cluster) {
        if !cluster.is_bootstrap() && self.nodes.get(node.id.into()).is_none() {
            let identity = self.identity_of(node.id, cluster);
            let state = self.nodes.get_or_insert(&Arc::new(node));
            (state.broker.identity, state.broker.is_unlisted) = (identity, true);
        }
    }

    /// Whether the node is known only from [`add_coordinator`](Self::add_coordinator).
    pub(crate) fn is_unlisted(&self, node: NodeId) -> bool {
        self.nodes.get(node.into()).is_some_and(|state| state.broker.is_unlisted)
    }

    fn remove_node(&mut self, node: NodeLane, reason: &str, now: Instant) {
        self.disconnect(node, DisconnectCause::Dropped, reason, now);
        self.responsiveness_changes += 1;
        self.nodes.remove(node);
    }

    /// Closes idle connections to bootstrap addresses when a broker from the metadata is ready.
    pub(super) fn remove_retired_nodes(&mut self, now: Instant) {
        let named_ready =
            self.nodes.iter().any(|(_, s)| !s.broker.is_retiring && s.state == ConnectionState::Ready);
        if !named_ready {
            return;
        }
        let idle = self.nodes.iter().filter(|(_, state)| state.broker.is_retiring && state.in_flight() == 0);
        let done: Vec<NodeLane> = idle.map(|(node, _)| node).collect();
        for node in done {
            self.remove_node(node, "a broker from the metadata is connected now", now);
        }
    }
}
