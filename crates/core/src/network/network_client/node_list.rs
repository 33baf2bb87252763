//! Keeps the nodes in line with the metadata, and decides what happens to the connections of a node
//! that is no longer listed.
//!
//! Usually such a connection is closed at once (behaviour connections_17). Where that would do
//! harm, the node *retires* instead: its open connection stays usable, but is never opened again.
//! The node is removed when that connection ends, or when it has no requests in flight and a node
//! that is not retiring is ready.

use std::sync::Arc;

use super::NetworkClient;
use super::state_change::DisconnectCause;
use crate::cluster::{Cluster, Node};
use crate::network::handshake::BrokerIdentity;
use crate::network::node_connection::NodeConnection;
use crate::network::{ConnectionState, Lane, NodeId, NodeLane};
use crate::time::Instant;

/// Whether the node stands for an address of the bootstrap list. These have the ids -1, -2 and so
/// on, because the client does not know which broker is behind them.
pub(super) fn is_bootstrap_address(node: NodeId) -> bool {
    node < 0
}

/// What new metadata means for one connection.
#[derive(Clone, Copy, Debug)]
enum ListingChange {
    /// The metadata lists the node at its present address.
    Listed,
    /// The metadata does not list the node, but the connection stays as it is.
    Keep,
    Retire,
    Remove {
        reason: &'static str,
    },
}

impl NetworkClient {
    /// Updates the nodes from the metadata.
    ///
    /// Closes the connections to nodes that have left or have another address (behaviour
    /// connections_17). But a connection to a bootstrap address stays open until a broker from the
    /// metadata is ready, and an unlisted coordinator stays while it has a connection.
    pub fn set_nodes(&mut self, cluster: &Cluster, now: Instant) {
        self.was_bootstrapped |= !cluster.is_bootstrap();

        // An unlisted coordinator keeps all its lanes while any one of them is in use.
        let coordinators_in_use = self.unlisted_coordinators_in_use();
        for node in self.nodes.ids() {
            let Some(state) = self.nodes.expected_mut(node) else { continue };
            let is_coordinator_in_use = coordinators_in_use.contains(&node.id);
            match listing_change(state, cluster, is_coordinator_in_use, self.awaits_removed_brokers)
            {
                ListingChange::Listed => {
                    state.broker.is_retiring = false;
                    state.broker.is_unlisted = false;
                }
                ListingChange::Keep => {}
                ListingChange::Retire => state.broker.is_retiring = true,
                ListingChange::Remove { reason } => self.remove_node(node, reason, now),
            }
        }

        // This also adds a node again that was just removed because its address has changed.
        for node in cluster.nodes() {
            self.add_listed_node(node, cluster);
        }
        self.remove_retired_nodes(now);
    }

    /// Adds a node of the metadata if it is new, and tells all its lanes which broker their next
    /// handshake must find.
    fn add_listed_node(&mut self, node: &Arc<Node>, cluster: &Cluster) {
        let identity = self.identity_of(node.id, cluster);
        for lane in Lane::ON_DEMAND {
            if let Some(state) = self.nodes.get_mut(NodeLane { id: node.id, lane }) {
                state.broker.identity.clone_from(&identity);
            }
        }
        self.nodes.get_or_insert(node).set_identity(identity);
    }

    /// The broker that a connection to the node must lead to (KIP-1242). `None` if the check is
    /// turned off, or no broker has sent a cluster id yet.
    fn identity_of(&self, node: NodeId, cluster: &Cluster) -> Option<BrokerIdentity> {
        if !self.settings.checks_identity {
            return None;
        }

        let cluster_id = Arc::clone(cluster.expected_id()?);
        // A bootstrap address may belong to any broker, so only the cluster id is checked there.
        let node = if is_bootstrap_address(node) { None } else { Some(node) };
        Some(BrokerIdentity { cluster_id, node })
    }

    /// Adds a coordinator that is missing from `cluster`, so that the client can connect to it. The
    /// metadata may have come from a lagging broker (behaviour metadata_66).
    pub(crate) fn add_coordinator(&mut self, node: Node, cluster: &Cluster) {
        let is_known = self.nodes.get(node.id.into()).is_some();
        if is_known || cluster.is_bootstrap() {
            return;
        }

        let identity = self.identity_of(node.id, cluster);
        let state = self.nodes.get_or_insert(&Arc::new(node));
        state.broker.identity = identity;
        state.broker.is_unlisted = true;
    }

    /// Whether the node is known only from [`add_coordinator`](Self::add_coordinator).
    pub(crate) fn is_unlisted(&self, node: NodeId) -> bool {
        self.nodes.get(node.into()).is_some_and(|state| state.broker.is_unlisted)
    }

    /// The unlisted coordinators of which at least one lane is connected or connecting.
    fn unlisted_coordinators_in_use(&self) -> Vec<NodeId> {
        let mut coordinators = Vec::new();
        for (node, state) in self.nodes.iter() {
            if state.state != ConnectionState::Disconnected && self.is_unlisted(node.id) {
                coordinators.push(node.id);
            }
        }
        coordinators
    }

    /// Whether a connection has completed its handshake, to a node that is not retiring.
    pub(super) fn has_lasting_connection(&self) -> bool {
        self.nodes
            .iter()
            .any(|(_, state)| !state.broker.is_retiring && state.state == ConnectionState::Ready)
    }

    /// Removes the retiring nodes that have no requests in flight, if another connection can take
    /// over.
    pub(super) fn remove_retired_nodes(&mut self, now: Instant) {
        if !self.has_lasting_connection() {
            return;
        }

        let idle = self
            .nodes
            .iter()
            .filter(|(_, state)| state.broker.is_retiring && state.in_flight() == 0);
        let retired: Vec<NodeLane> = idle.map(|(node, _)| node).collect();
        for node in retired {
            self.remove_node(node, "a broker from the metadata is connected now", now);
        }
    }

    fn remove_node(&mut self, node: NodeLane, reason: &str, now: Instant) {
        self.disconnect(node, DisconnectCause::Dropped, reason, now);
        // A node without a connection can be unresponsive too. `disconnect` does nothing for it,
        // but its mark ends with its removal.
        self.responsiveness_changes += 1;
        self.nodes.remove(node);
    }
}

/// Decides what happens to a connection now that `cluster` is the metadata.
fn listing_change(
    state: &NodeConnection,
    cluster: &Cluster,
    is_coordinator_in_use: bool,
    awaits_removed_brokers: bool,
) -> ListingChange {
    let known = &state.broker.node;
    if let Some(listed) = cluster.node(known.id) {
        if listed.host == known.host && listed.port == known.port {
            return ListingChange::Listed;
        }
        return ListingChange::Remove { reason: "the address in the metadata has changed" };
    }

    let is_connected = state.state == ConnectionState::Ready;
    // A broker's metadata replaces the bootstrap addresses. But this connection is known to work,
    // while the advertised addresses may be slow to connect to, or not reachable at all. So it
    // serves the requests for any broker until one of them is ready.
    if is_bootstrap_address(known.id) && is_connected {
        return ListingChange::Retire;
    }

    // The metadata may come from the same lagging broker again, so it is no reason to interrupt a
    // coordinator that FindCoordinator has named. A rebootstrap is different, because it gives up
    // all known brokers.
    if is_coordinator_in_use && !cluster.is_bootstrap() {
        return ListingChange::Keep;
    }

    // A broker that has left the metadata may still respond. Closing its connection would fail the
    // requests in flight, and a producer with retries=0 would report an error for records that the
    // broker may be about to acknowledge.
    if awaits_removed_brokers && is_connected && state.in_flight() > 0 {
        return ListingChange::Retire;
    }

    ListingChange::Remove { reason: "the node is no longer in the metadata" }
}
