//! The connections to all brokers, without sockets (Kafka: `NetworkClient`).
//!
//! The driver owns it. It passes events to [`NetworkClient::handle_event`] and requests to
//! [`NetworkClient::send`], and calls [`NetworkClient::poll`] for the timeouts. Then it polls the
//! next commands ([`NetworkClient::poll_command`]), the results of requests
//! ([`NetworkClient::poll_response`]) and the state changes of connections
//! ([`NetworkClient::poll_state_change`]).
//!
//! # The life of a connection
//!
//! [`NetworkClient::set_nodes`] says which brokers exist. Each of them has one connection for each
//! [`Lane`] that is in use:
//!
//! ```text
//!  ┌──► Disconnected
//!  │         │ ready()
//!  │         ▼
//!  ├─── Connecting
//!  │         │ a socket connects
//!  │         ▼
//!  ├─── CheckingApiVersions
//!  │         │ the handshake ends
//!  │         ▼
//!  └─── Ready
//! disconnect()
//! ```
//!
//! Start with `connect.rs` for the way to `Ready`, `requests.rs` for that state, and
//! `disconnect.rs` for the way back.
//!
//! # What callers can rely on
//!
//! * Each request that `send` accepts gets exactly one result. It is never sent a second time,
//!   because only its owner knows whether that is safe.
//! * When a connection ends, all its requests in flight fail in the order in which they were sent,
//!   except for acks=0 requests that were written. Later events of its socket are ignored, so a
//!   late response cannot contradict such a failure.
//! * A connection that has ended stays closed until the node is needed again, and after a failure
//!   also for the reconnect backoff.
//! * An unresponsive broker is only marked and reported. The mark alone fails no request.

mod connect;
mod disconnect;
mod id_counters;
mod node_list;
mod output;
mod requests;
mod selection;
mod settings;
mod state_change;
mod timeouts;

use std::sync::Arc;
use std::time::Duration;

use rand::SeedableRng;
use rand::rngs::SmallRng;

pub(crate) use selection::Attempts;
pub use selection::{LeastLoaded, NodeReadiness};
pub use state_change::{DisconnectCause, NodeStateChange, StateChange};

use self::id_counters::IdCounters;
use self::output::NetworkOutput;
use self::settings::NetworkSettings;
use super::channel::Purpose;
use super::cluster_connection_states::ClusterConnectionStates;
use super::connection_metrics::ConnectionMetrics;
use super::login_outage::LoginOutage;
use super::node_connection::NodeConnection;
use super::route::Router;
use super::{
    ClientResponse, ConnectionState, FetchSample, Lane, NodeId, NodeLane, OtherCluster,
    SizeController,
};
use crate::config::ClientConfig;
use crate::engine::{Command, Event};
use crate::metrics::ClientMetrics;
use crate::time::Instant;
use crate::warnings::Warnings;

/// The connections to all nodes, with their requests in flight and timeouts.
#[derive(Debug)]
pub struct NetworkClient {
    settings: NetworkSettings,
    /// Whether requests in flight still wait for a broker that has left the metadata. A producer
    /// sets this if it could not retry them, or if a retry could duplicate records.
    pub(crate) awaits_removed_brokers: bool,
    /// The connection to each node and lane, with its sockets, its requests in flight and its
    /// history.
    nodes: ClusterConnectionStates,
    /// Whether a broker has ever returned metadata. It stays true during a rebootstrap.
    was_bootstrapped: bool,
    login_outage: LoginOutage,
    /// A version number for the set of unresponsive nodes. See
    /// [`responsiveness_changes`](Self::responsiveness_changes).
    responsiveness_changes: u64,
    ids: IdCounters,
    /// The source of the jitter in backoffs and timeouts, and of the choice among equally good
    /// nodes.
    rng: SmallRng,
    output: NetworkOutput,
    metrics: ConnectionMetrics,
    /// The warnings of the whole client.
    pub(crate) warnings: Warnings,
}

impl NetworkClient {
    /// Creates a client without nodes. Add them with [`set_nodes`](Self::set_nodes).
    pub fn new(config: &ClientConfig, seed: u64) -> Self {
        Self {
            settings: NetworkSettings::new(config),
            awaits_removed_brokers: false,
            nodes: ClusterConnectionStates::new(Router::new(config), config.request_timeout),
            was_bootstrapped: false,
            login_outage: LoginOutage::default(),
            responsiveness_changes: 0,
            ids: IdCounters::new(),
            rng: SmallRng::seed_from_u64(seed),
            output: NetworkOutput::default(),
            metrics: ConnectionMetrics::new(ClientMetrics::new(config)),
            warnings: Warnings::new(config.retry_backoff_max.max(config.reconnect_backoff_max)),
        }
    }

    /// Handles an event of the driver. Events of closed connections are ignored.
    pub fn handle_event(&mut self, event: Event, now: Instant) {
        self.metrics.note_event(&event, now);
        match event {
            Event::Resolved { node, host, result } => {
                self.handle_resolved(node, &host, result, now);
            }
            Event::Connected { connection } => self.handle_connected(connection, now),
            Event::TlsFailed { connection, reason, is_wrong_protocol } => {
                self.handle_tls_failure(connection, reason, is_wrong_protocol, now);
            }
            Event::Sasl { connection, step } => self.handle_sasl_step(connection, step, now),
            Event::Transmitted { connection } => self.handle_transmitted(connection, now),
            Event::Progressed { connection } => self.handle_progressed(connection, now),
            Event::Received { connection, frame } => self.handle_received(connection, frame, now),
            Event::Disconnected { connection, reason, .. } => {
                self.handle_disconnected(connection, &reason, now);
            }
            Event::JobEnded(_) => {}
        }
    }

    /// The next command for the driver.
    pub fn poll_command(&mut self) -> Option<Command> {
        let command = self.output.pop_command()?;
        self.metrics.note_command(&command, &self.settings.client_id);
        Some(command)
    }

    /// The next completed request: first those that could not be sent, then the others in the order
    /// of completion.
    pub fn poll_response(&mut self) -> Option<ClientResponse> {
        self.output.pop_response()
    }

    /// The next state change of a connection.
    pub fn poll_state_change(&mut self) -> Option<NodeStateChange> {
        self.output.pop_state_change()
    }

    /// Whether [`poll_response`](Self::poll_response) or
    /// [`poll_state_change`](Self::poll_state_change) has a result.
    pub(crate) fn has_pending_results(&self) -> bool {
        self.output.has_results()
    }

    fn note_change(&mut self, node: NodeLane, change: StateChange) {
        let change = self.state_change(node, change);
        self.output.push_state_change(change);
    }

    fn state_change(&self, node: NodeLane, change: StateChange) -> NodeStateChange {
        let address = self.address(node);
        let advertised_address = match self.nodes.get(node) {
            Some(state) => state.broker.node.to_string().into(),
            None => Arc::clone(&address),
        };
        NodeStateChange { node, address, advertised_address, change }
    }

    /// The state of the connection.
    pub fn state(&self, node: impl Into<NodeLane>) -> ConnectionState {
        self.nodes.get(node.into()).map_or(ConnectionState::Disconnected, |state| state.state)
    }

    /// Whether the node is connected, has completed the handshake, and is not throttled.
    pub fn is_ready(&self, node: impl Into<NodeLane>, now: Instant) -> bool {
        self.nodes.get(node.into()).is_some_and(|state| state.is_ready(now))
    }

    /// Whether the node waits for its backoff after a failed attempt or a lost connection.
    pub fn connection_failed(&self, node: impl Into<NodeLane>, now: Instant) -> bool {
        let Some(state) = self.nodes.get(node.into()) else { return false };
        state.state == ConnectionState::Disconnected && now < state.setup.retry_at()
    }

    /// When to check the node again, if no event comes before: the end of its backoff or
    /// throttling.
    pub fn poll_delay(&self, node: impl Into<NodeLane>, now: Instant) -> Instant {
        let Some(state) = self.nodes.get(node.into()) else { return Instant::FAR_FUTURE };
        let throttled_until = state.responsiveness.throttled_until;
        match state.state {
            ConnectionState::Disconnected => state.setup.retry_at().max(now),
            ConnectionState::Ready if now < throttled_until => throttled_until,
            _ => Instant::FAR_FUTURE,
        }
    }

    /// The reason why the node is unavailable, with its address: the client cannot connect, or the
    /// node does not respond. `None` if the node responds, or no connection to it is needed.
    pub fn unavailability(&self, node: impl Into<NodeLane>, now: Instant) -> Option<Arc<str>> {
        self.nodes.get(node.into())?.unavailability(now)
    }

    /// The node's `host:port` for messages, with its route if there is a tunnel.
    pub fn address(&self, node: impl Into<NodeLane>) -> Arc<str> {
        let node = node.into();
        match self.nodes.get(node) {
            Some(state) => Arc::clone(&state.broker.address),
            None => Arc::from(format!("node {node}")),
        }
    }

    /// The other cluster that the node's host has reported instead of the expected one.
    pub(crate) fn other_cluster_at(&self, node: NodeId) -> Option<OtherCluster<'_>> {
        self.nodes.get(node.into())?.addresses.other_clusters.reported()
    }

    /// The number of requests in flight to the node.
    pub fn in_flight(&self, node: impl Into<NodeLane>) -> usize {
        self.nodes.get(node.into()).map_or(0, NodeConnection::in_flight)
    }

    /// max.in.flight.requests.per.connection.
    pub fn in_flight_limit(&self) -> usize {
        self.settings.in_flight_limit
    }

    /// How long the oldest request in flight has been waiting.
    pub fn oldest_wait(&self, node: impl Into<NodeLane>, now: Instant) -> Option<Duration> {
        let oldest = self.nodes.get(node.into())?.oldest()?;
        Some(now - oldest.sent_at)
    }

    /// Returns the controller that chooses the sizes of produce requests or fetches for this
    /// connection.
    pub(crate) fn sizes(&self, node: impl Into<NodeLane>) -> &SizeController {
        self.nodes.sizes(node.into())
    }

    /// Passes the records of a decoded fetch response to the [`SizeController`].
    pub(crate) fn note_fetched_records(
        &mut self,
        node: NodeId,
        sample: FetchSample,
        took: Duration,
    ) {
        if let Some(state) = self.nodes.get_mut((node, Lane::Fetch).into()) {
            state.sizes.on_fetched_records(sample, took);
        }
    }

    pub(crate) fn metrics(&self) -> &Arc<ClientMetrics> {
        &self.metrics.client
    }

    /// Checks the connections, and that no request would get two results. For tests and the
    /// simulation.
    ///
    /// # Panics
    /// If an invariant is broken.
    pub fn check_invariants(&self) {
        self.nodes.check_invariants();

        let channels = self.nodes.iter().filter_map(|(_, state)| state.channel.as_ref());
        let mut tokens: Vec<_> = self.output.result_tokens().collect();
        for request in channels.flat_map(|channel| channel.in_flight.iter()) {
            if let Purpose::Client(token) = request.purpose {
                assert!(
                    !tokens.contains(&token),
                    "{token:?} is in flight twice, or has a result too"
                );
                tokens.push(token);
            }
        }
    }
}
