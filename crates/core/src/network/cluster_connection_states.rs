//! [`ClusterConnectionStates`]: the [`NodeConnection`] of each broker and lane, and the owner of
//! each socket. Kafka: `ClusterConnectionStates`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::channel::InFlightRequest;
use super::node_connection::NodeConnection;
use super::{ConnectionId, ConnectionState, Lane, NodeId, NodeLane, Router, SizeController};
use crate::cluster::Node;
use crate::invariant::bug;
use crate::time::Instant;

/// The limit for `former_sizes`. It exceeds the number of brokers in any real cluster.
const FORMER_SIZES_MAX: usize = 1_024;

/// The connections to all nodes, and the node of each socket.
#[derive(Debug)]
pub(super) struct ClusterConnectionStates {
    nodes: BTreeMap<NodeLane, NodeConnection>,
    by_connection: BTreeMap<ConnectionId, NodeLane>,
    router: Router,
    /// The request and fetch sizes with which a new broker starts.
    initial_sizes: SizeController,
    /// The sizes that were learned for brokers that have since been removed. An oversized request
    /// can cause a rebootstrap, which removes all brokers, and the client must not forget that
    /// lesson.
    former_sizes: BTreeMap<NodeLane, SizeController>,
}

impl ClusterConnectionStates {
    pub(super) fn new(router: Router, request_timeout: Duration) -> Self {
        Self {
            nodes: BTreeMap::new(),
            by_connection: BTreeMap::new(),
            router,
            initial_sizes: SizeController::new(request_timeout),
            former_sizes: BTreeMap::new(),
        }
    }

    pub(super) fn sizes(&self, node: NodeLane) -> &SizeController {
        self.nodes.get(&node).map_or(&self.initial_sizes, |state| &state.sizes)
    }

    pub(super) fn get(&self, node: NodeLane) -> Option<&NodeConnection> {
        self.nodes.get(&node)
    }

    pub(super) fn get_mut(&mut self, node: NodeLane) -> Option<&mut NodeConnection> {
        self.nodes.get_mut(&node)
    }

    /// Returns a connection that the caller knows to exist. `None` is reported as a bug.
    pub(super) fn expected_mut(&mut self, node: NodeLane) -> Option<&mut NodeConnection> {
        self.nodes.get_mut(&node).or_else(|| {
            bug!("{node:?} is in use, but was removed");
            None
        })
    }

    /// All connections, sorted by node id.
    pub(super) fn iter(&self) -> impl Iterator<Item = (NodeLane, &NodeConnection)> + Clone {
        self.nodes.iter().map(|(id, node)| (*id, node))
    }

    pub(super) fn ids(&self) -> Vec<NodeLane> {
        self.nodes.keys().copied().collect()
    }

    /// Returns the node's connection. Adds it if necessary.
    pub(super) fn get_or_insert(&mut self, node: &Arc<Node>) -> &mut NodeConnection {
        self.nodes.entry(node.id.into()).or_insert_with(|| {
            let sizes = self.former_sizes.remove(&node.id.into()).unwrap_or(self.initial_sizes);
            NodeConnection::new(Arc::clone(node), &self.router, sizes)
        })
    }

    /// Adds another connection to a known node.
    pub(super) fn add_lane(&mut self, node: NodeLane) {
        if node.lane == Lane::Main || self.nodes.contains_key(&node) {
            return;
        }
        let Some(main) = self.nodes.get(&node.id.into()) else { return };
        if main.broker.is_retiring {
            return;
        }

        let sizes = self.former_sizes.remove(&node).unwrap_or(self.initial_sizes);
        let mut connection =
            NodeConnection::new(Arc::clone(&main.broker.node), &self.router, sizes);
        connection.broker.identity.clone_from(&main.broker.identity);
        self.nodes.insert(node, connection);
    }

    /// All connections to a node.
    pub(super) fn lanes(&self, id: NodeId) -> impl Iterator<Item = (NodeLane, &NodeConnection)> {
        let lanes =
            self.nodes.range(NodeLane::from(id)..).take_while(move |(node, _)| node.id == id);
        lanes.map(|(node, connection)| (*node, connection))
    }

    /// The main connection of each node, sorted by node id.
    pub(super) fn mains(&self) -> impl Iterator<Item = (NodeId, &NodeConnection)> + Clone {
        self.iter()
            .filter(|(node, _)| node.lane == Lane::Main)
            .map(|(node, connection)| (node.id, connection))
    }

    pub(super) fn forget_recent_failures(&mut self) {
        self.nodes.values_mut().for_each(|node| node.outage.recent_failure = None);
    }

    pub(super) fn end_login_backoff(&mut self) {
        self.nodes.values_mut().for_each(|node| node.setup.login_retry_at = Instant::ORIGIN);
    }

    pub(super) fn remove(&mut self, node: NodeLane) {
        let Some(removed) = self.nodes.remove(&node) else { return };
        if self.former_sizes.len() == FORMER_SIZES_MAX {
            self.former_sizes.pop_first();
        }
        self.former_sizes.insert(node, removed.sizes);
    }

    /// Assigns a socket to a node.
    pub(super) fn bind(&mut self, node: NodeLane, connection: ConnectionId) {
        self.by_connection.insert(connection, node);
    }

    /// Removes a socket. Its later events are ignored.
    pub(super) fn unbind(&mut self, connection: ConnectionId) {
        self.by_connection.remove(&connection);
    }

    /// The node of a socket. `None` if the socket was closed.
    pub(super) fn node_of(&self, connection: ConnectionId) -> Option<NodeLane> {
        self.by_connection.get(&connection).copied()
    }

    /// Returns the node of a socket with its connection. `None` if the socket was closed.
    pub(super) fn of_socket(
        &mut self,
        connection: ConnectionId,
    ) -> Option<(NodeLane, &mut NodeConnection)> {
        let node = self.node_of(connection)?;
        Some((node, self.expected_mut(node)?))
    }

    /// Panics if a node's sockets or requests do not match its state, or if a socket has no owner
    /// that would close it.
    pub(super) fn check_invariants(&self) {
        let mut sockets = BTreeMap::new();
        for (node, connection) in self.iter() {
            let state = &connection.state;
            let channel = &connection.channel;
            let race = &connection.addresses.race;
            let is_ready = *state == ConnectionState::Ready;
            let is_connecting = *state == ConnectionState::Connecting;
            let is_in_setup = is_connecting || *state == ConnectionState::CheckingApiVersions;

            let mut requests = channel.iter().flat_map(|channel| channel.in_flight.iter());
            assert_eq!(
                channel.is_some(),
                is_ready || (is_in_setup && !is_connecting),
                "{node:?}, {state:?}: its socket"
            );
            assert!(is_connecting || race.is_empty(), "{node:?} is {state:?}, but opens sockets");
            assert!(
                is_ready || requests.all(InFlightRequest::is_handshake),
                "{node:?} has requests too early"
            );
            assert!(!is_in_setup || connection.setup.deadline.is_some(), "{node:?} has no timeout");

            let open = channel.iter().map(|channel| channel.id).chain(race.sockets());
            sockets.extend(open.map(|id| (id, node)));
        }

        assert_eq!(
            sockets, self.by_connection,
            "the sockets of the nodes, and those whose events are handled"
        );
    }
}
