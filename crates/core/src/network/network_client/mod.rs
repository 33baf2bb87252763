//! The connections to all brokers, without sockets (Kafka: `NetworkClient`).
//!
//! The driver owns it. It passes events to [`NetworkClient::handle_event`] and requests to [`NetworkClient::send`]. Then it polls the next
//! commands ([`NetworkClient::poll_command`]), the results of requests ([`NetworkClient::poll_response`]) and the state changes of
//! connections ([`NetworkClient::poll_state_change`]).

mod events;
mod selection;
mod timeouts;

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use milena_protocol::{ApiKey, ErrorCode, VersionRange};
use rand::SeedableRng;
use rand::rngs::SmallRng;

pub(crate) use selection::Attempts;
pub use selection::{LeastLoaded, NodeReadiness};

use super::channel::{Channel, InFlightRequest, Purpose};
use super::cluster_connection_states::ClusterConnectionStates;
use super::connect_race::ConnectRace;
use super::connection_metrics::ConnectionMetrics;
use super::connection_setup::Backoffs;
use super::handshake::{BrokerIdentity, ChannelSecurity};
use super::node_connection::NodeConnection;
use super::size_controller::Failure;
use super::{
    ClientRequest, ClientResponse, ConnectionId, ConnectionState, FetchSample, Lane, NodeApiVersions, NodeId,
    NodeLane, OtherCluster, RequestFailure, RequestOwner, RequestToken, SizeController,
};
use crate::authentication::AuthenticationFailure;
use crate::cluster::{Cluster, Node};
use crate::config::ClientConfig;
use crate::engine::Command;
use crate::invariant::bug;
use crate::metrics::ClientMetrics;
use crate::time::Instant;

/// A state change of a connection.
#[derive(Clone, Debug)]
pub struct NodeStateChange {
    /// The node and the connection.
    pub node: NodeLane,
    /// The address as `host:port`.
    pub address: Arc<str>,
    /// The new state.
    pub change: StateChange,
}

/// The new state of a connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StateChange {
    /// The client has started to connect.
    Connecting,
    /// Requests can be sent.
    Ready,
    /// The node has been silent for longer than both its usual response time and `milena.suspicion.floor.ms`, or the connection ended
    /// without a response.
    Unresponsive {
        /// The duration without a response.
        silent: Duration,
    },
    /// An unresponsive node has responded.
    RespondsAgain,
    /// The connection or the attempt has ended.
    Disconnected {
        /// The kind of reason.
        cause: DisconnectCause,
        /// The reason as text, without node and address.
        reason: Arc<str>,
    },
}

/// The reason why a connection has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DisconnectCause {
    /// The connection could not be established, or the handshake failed.
    SetupFailed,
    /// TLS or the login has failed. A retry with the same settings would fail too.
    AuthenticationFailed {
        /// The broker's error code, if it has sent one.
        code: Option<ErrorCode>,
        /// Whether the listener has a different security.protocol than the client.
        is_wrong_protocol: bool,
    },
    /// The broker has closed the connection at the first request of a client without SASL. The next connection asks whether a login is
    /// required.
    FirstRequestDropped,
    /// The address belongs to another broker or a different cluster than the metadata says (KIP-1242).
    Misrouted,
    /// The broker or the network has closed it.
    Lost,
    /// The broker has violated Kafka's protocol.
    ProtocolViolation,
    /// A request has timed out.
    RequestTimedOut,
    /// The client has given up the connection to an unresponsive broker: its responses were no longer needed, or its name no longer leads to
    /// the connected address.
    Abandoned,
    /// The connection was unused for connections.max.idle.ms.
    Idle,
    /// The client no longer needed it: the node has left the metadata or has another address, or the client was closed.
    Dropped,
}

/// The connections to all nodes, with their requests in flight and timeouts.
#[derive(Debug)]
pub struct NetworkClient {
    client_id: String,
    security: ChannelSecurity,
    request_timeout: Duration,
    connections_max_idle: Duration,
    in_flight_limit: usize,
    /// milena.response.max.bytes.
    max_response_size: usize,
    /// milena.address.family.
    address_family: &'static str,
    /// Whether to check that each connection leads to the broker in the metadata.
    checks_identity: bool,
    /// Whether requests in flight still wait for a broker that has left the metadata. Only some producers need that.
    pub(crate) awaits_removed_brokers: bool,
    /// The shortest silence after which a broker counts as unresponsive. `None` if it never does.
    suspicion_floor: Option<Duration>,
    /// How often the set of unresponsive nodes has changed.
    responsiveness_changes: u64,
    backoffs: Backoffs,
    rng: SmallRng,
    nodes: ClusterConnectionStates,
    /// Whether a broker has ever returned metadata.
    was_bootstrapped: bool,
    last_connection: u64,
    last_correlation: i32,
    last_token: u64,
    /// The commands for the driver, which takes all of them in each turn. Their number is bounded by the turn's events and the requests in
    /// flight.
    commands: VecDeque<Command>,
    /// Requests that could not be sent. They complete before all others.
    aborted: VecDeque<ClientResponse>,
    /// The completed requests. There is at most one entry for each request that was in flight.
    completed: VecDeque<ClientResponse>,
    /// The state changes that were not polled yet. Their number is bounded by the events of one turn.
    changes: VecDeque<NodeStateChange>,
    metrics: ConnectionMetrics,
}

impl NodeStateChange {
    /// The error for callers, if TLS or the login has failed.
    pub(crate) fn authentication_failure(&self) -> Option<AuthenticationFailure> {
        let StateChange::Disconnected { cause: DisconnectCause::AuthenticationFailed { code, .. }, .. } =
            self.change
        else {
            return None;
        };
        Some(AuthenticationFailure { code, text: self.failure()?.into() })
    }

    /// A description of the failure with the node's address. `None` if the change is not a failure.
    pub fn failure(&self) -> Option<String> {
        let StateChange::Disconnected { cause, reason } = &self.change else { return None };
        let address = &self.address;
        match cause {
            DisconnectCause::Idle | DisconnectCause::Dropped | DisconnectCause::Abandoned => None,
            DisconnectCause::SetupFailed
            | DisconnectCause::Misrouted
            | DisconnectCause::AuthenticationFailed { .. } => {
                Some(format!("cannot connect to {address}: {reason}"))
            }
            DisconnectCause::Lost
            | DisconnectCause::FirstRequestDropped
            | DisconnectCause::ProtocolViolation
            | DisconnectCause::RequestTimedOut => Some(format!("disconnected from {address}: {reason}")),
        }
    }
}

impl NetworkClient {
    /// Creates a client without nodes. Add them with [`set_nodes`](Self::set_nodes).
    pub fn new(config: &ClientConfig, seed: u64) -> Self {
        Self {
            client_id: config.client_id.clone(),
            security: ChannelSecurity {
                has_tls: config.security_protocol.has_tls(),
                mechanism: config.security_protocol.has_sasl().then(|| config.sasl_mechanism.as_str().into()),
            },
            request_timeout: config.request_timeout,
            connections_max_idle: config.connections_max_idle,
            in_flight_limit: config.max_in_flight,
            max_response_size: config.max_response_size,
            address_family: config.address_family,
            checks_identity: config.checks_identity(),
            awaits_removed_brokers: false,
            suspicion_floor: Some(config.suspicion_floor).filter(|floor| !floor.is_zero()),
            responsiveness_changes: 0,
            backoffs: Backoffs::new(config),
            rng: SmallRng::seed_from_u64(seed),
            nodes: ClusterConnectionStates::new(config.request_timeout),
            was_bootstrapped: false,
            last_connection: 0,
            last_correlation: -1,
            last_token: 0,
            commands: VecDeque::new(),
            aborted: VecDeque::new(),
            completed: VecDeque::new(),
            changes: VecDeque::new(),
            metrics: ConnectionMetrics::new(ClientMetrics::new(config)),
        }
    }

    pub(crate) fn metrics(&self) -> &Arc<ClientMetrics> {
        &self.metrics.client
    }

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
                Some(_) => self.forget(id, "the address in the metadata has changed", now),
                None if id.id < 0 && state.state == ConnectionState::Ready => state.broker.is_retiring = true,
                None if unlisted.contains(&id.id) && !cluster.is_bootstrap() => {}
                None if self.awaits_removed_brokers
                    && state.state == ConnectionState::Ready
                    && state.in_flight() > 0 =>
                {
                    state.broker.is_retiring = true;
                }
                None => self.forget(id, "the node is no longer in the metadata", now),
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
        self.drop_retiring(now);
    }

    fn identity_of(&self, node: NodeId, cluster: &Cluster) -> Option<BrokerIdentity> {
        let cluster_id = Arc::clone(cluster.expected_id().filter(|_| self.checks_identity)?);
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

    /// The other cluster that the node's host has reported instead of the expected one.
    pub(crate) fn other_cluster_at(&self, node: NodeId) -> Option<OtherCluster<'_>> {
        self.nodes.get(node.into())?.addresses.other_clusters.reported()
    }

    fn forget(&mut self, node: NodeLane, reason: &str, now: Instant) {
        self.disconnect(node, DisconnectCause::Dropped, reason, now);
        self.responsiveness_changes += 1;
        self.nodes.remove(node);
    }

    /// Creates a token, unique within this client.
    pub(crate) fn next_token(&mut self, owner: RequestOwner) -> RequestToken {
        self.last_token += 1;
        RequestToken { owner, number: self.last_token }
    }

    /// Whether a request can be sent to the node now or as soon as fewer requests are in flight. If not, starts to connect, if the node is
    /// known and its backoff is over.
    pub fn ready(&mut self, node: impl Into<NodeLane>, now: Instant) -> bool {
        let node = node.into();
        self.nodes.add_lane(node);
        if self.nodes.get(node).is_some_and(|state| state.may_connect(now)) {
            self.begin_attempt(node, now);
            self.note_change(node, StateChange::Connecting);
        }
        self.is_ready(node, now)
    }

    pub(super) fn note_change(&mut self, node: NodeLane, change: StateChange) {
        let address = self.address(node);
        self.changes.push_back(NodeStateChange { node, address, change });
    }

    fn begin_attempt(&mut self, node: NodeLane, now: Instant) {
        let Some(state) = self.nodes.expected_mut(node) else { return };
        match state.begin_attempt(&self.backoffs, &mut self.rng, now) {
            None => self.resolve(node),
            Some(address) => self.connect(node, address, ConnectRace::began),
        }
    }

    fn resolve(&mut self, node: NodeLane) {
        let Some(state) = self.nodes.expected_mut(node) else { return };
        state.addresses.is_resolving = true;
        let (host, port) = (Arc::clone(&state.broker.node.host), state.broker.node.port);
        self.commands.push_back(Command::Resolve { node: node.id, host, port });
    }

    /// Tries an address of the host again in parallel, because none of them has responded.
    fn retry_address(&mut self, node: NodeLane, now: Instant) {
        let next = self.nodes.expected_mut(node).and_then(|state| state.addresses.race.next_retry(now));
        let Some((address, before)) = next else { return };
        if let Some(before) = before {
            self.drop_connection(before);
        }
        self.connect(node, address, ConnectRace::record_retry);
        // The host may have a new address (behaviour connections_60). The attempts do not wait for the response, because DNS may be down too.
        if self.nodes.get(node).is_some_and(|state| !state.addresses.is_resolving) {
            self.resolve(node);
        }
    }

    fn connect(
        &mut self,
        node: NodeLane,
        address: SocketAddr,
        began: impl Fn(&mut ConnectRace, ConnectionId, SocketAddr),
    ) {
        let Some(state) = self.nodes.expected_mut(node) else { return };
        self.last_connection += 1;
        let connection = ConnectionId(self.last_connection);
        began(&mut state.addresses.race, connection, address);
        let host = Arc::clone(&state.broker.node.host);
        self.nodes.bind(node, connection);
        self.commands.push_back(Command::Connect { connection, node: node.id, host, address });
    }

    /// Whether the node is connected, has completed the handshake, and is not throttled.
    pub fn is_ready(&self, node: impl Into<NodeLane>, now: Instant) -> bool {
        self.nodes.get(node.into()).is_some_and(|state| state.is_ready(now))
    }

    /// Whether [`send`](Self::send) would accept a request.
    pub fn can_send(&self, node: impl Into<NodeLane>, now: Instant) -> bool {
        self.nodes
            .get(node.into())
            .is_some_and(|state| state.is_ready(now) && state.in_flight() < self.in_flight_limit)
    }

    /// Whether the node waits for its backoff after a failed attempt or a lost connection.
    pub fn connection_failed(&self, node: impl Into<NodeLane>, now: Instant) -> bool {
        let waits =
            |s: ConnectionState, retry_at: Instant| s == ConnectionState::Disconnected && now < retry_at;
        self.nodes.get(node.into()).is_some_and(|state| waits(state.state, state.setup.retry_at))
    }

    /// When to check the node again, if no event comes before: the end of its backoff or throttling.
    pub fn poll_delay(&self, node: impl Into<NodeLane>, now: Instant) -> Instant {
        match self.nodes.get(node.into()) {
            Some(state) if state.state == ConnectionState::Disconnected => state.setup.retry_at.max(now),
            Some(state)
                if state.state == ConnectionState::Ready && now < state.responsiveness.throttled_until =>
            {
                state.responsiveness.throttled_until
            }
            _ => Instant::FAR_FUTURE,
        }
    }

    /// The state of the connection.
    pub fn state(&self, node: impl Into<NodeLane>) -> ConnectionState {
        self.nodes.get(node.into()).map_or(ConnectionState::Disconnected, |state| state.state)
    }

    /// The node's `host:port`.
    pub fn address(&self, node: impl Into<NodeLane>) -> Arc<str> {
        let node = node.into();
        self.nodes
            .get(node)
            .map_or_else(|| Arc::from(format!("node {node}")), |state| Arc::clone(&state.broker.address))
    }

    /// The number of requests in flight to the node.
    pub fn in_flight(&self, node: impl Into<NodeLane>) -> usize {
        self.nodes.get(node.into()).map_or(0, NodeConnection::in_flight)
    }

    /// Returns the controller that chooses the sizes of produce requests or fetches for this connection.
    pub(crate) fn sizes(&self, node: impl Into<NodeLane>) -> &SizeController {
        self.nodes.sizes(node.into())
    }

    /// Passes the records of a decoded fetch response to the [`SizeController`].
    pub(crate) fn note_fetched_records(&mut self, node: NodeId, sample: FetchSample, took: Duration) {
        if let Some(state) = self.nodes.get_mut((node, Lane::Fetch).into()) {
            state.sizes.on_fetched_records(sample, took);
        }
    }

    /// How long the oldest request in flight has been waiting.
    pub fn oldest_wait(&self, node: impl Into<NodeLane>, now: Instant) -> Option<Duration> {
        Some(now - self.nodes.get(node.into())?.oldest()?.sent_at)
    }

    /// Whether the node has not responded for longer than usual. The client then avoids the node, and only checks whether it responds
    /// again.
    pub fn is_unresponsive(&self, node: NodeId) -> bool {
        self.is_unresponsive_for((node, Lane::Main).into())
    }

    /// Whether the node is unresponsive for requests on this connection. A silent transaction coordinator may only wait for its
    /// replicas, so it does not hold up the batches for the same broker.
    pub(crate) fn is_unresponsive_for(&self, node: NodeLane) -> bool {
        let mut lanes =
            self.nodes.lanes(node.id).filter(|(other, _)| *other == node || other.lane != Lane::Transaction);
        lanes.any(|(_, state)| state.responsiveness.is_unresponsive())
    }

    /// Changes whenever a node becomes unresponsive or is no longer unresponsive.
    pub(crate) fn responsiveness_changes(&self) -> u64 {
        self.responsiveness_changes
    }

    /// The reason why the node is unavailable, with its address: the client cannot connect, or the node does not respond. `None` if the
    /// node responds, or no connection to it is needed.
    pub fn unavailability(&self, node: impl Into<NodeLane>, now: Instant) -> Option<Arc<str>> {
        self.nodes.get(node.into())?.unavailability(now)
    }

    /// Whether any node is unresponsive.
    pub fn has_unresponsive_node(&self) -> bool {
        self.nodes
            .iter()
            .any(|(node, state)| node.lane != Lane::Transaction && state.responsiveness.is_unresponsive())
    }

    /// max.in.flight.requests.per.connection.
    pub fn in_flight_limit(&self) -> usize {
        self.in_flight_limit
    }

    /// The API versions of a connected node.
    pub fn api_versions(&self, node: impl Into<NodeLane>) -> Option<&NodeApiVersions> {
        let state = self.nodes.get(node.into()).filter(|state| state.state == ConnectionState::Ready)?;
        Some(state.channel.as_ref()?.handshake.versions())
    }

    /// The version to use for a request of `api` to a connected node.
    ///
    /// # Errors
    /// [`RequestFailure::UnsupportedVersion`] if there is no common version, or the node is not connected.
    pub fn api_version_for(
        &self,
        node: impl Into<NodeLane>,
        api: ApiKey,
        client: VersionRange,
    ) -> Result<i16, RequestFailure> {
        let node = node.into();
        let broker = self.api_versions(node).and_then(|versions| versions.versions(api));
        // Do not use versions that Kafka may still change, unless the request has no others.
        let client = client.intersect(api.stable_versions()).unwrap_or(client);
        broker.and_then(|broker| broker.intersect(client)).map(|both| both.max).ok_or_else(|| {
            let broker = broker.unwrap_or(VersionRange::EMPTY).to_string();
            RequestFailure::UnsupportedVersion {
                node_address: self.address(node),
                api,
                broker,
                client: client.to_string(),
            }
        })
    }

    /// Sends no requests to the node for `time`, because the broker has requested this (KIP-219). Never shortens an earlier throttling.
    pub fn throttle(&mut self, node: impl Into<NodeLane>, time: Duration, now: Instant) {
        if let Some(state) = self.nodes.get_mut(node.into()) {
            state.throttle(time, now);
        }
    }

    /// Sends a request. It gets exactly one [`ClientResponse`].
    ///
    /// # Errors
    /// Returns the request if [`can_send`](Self::can_send) is false.
    pub fn send(
        &mut self,
        node: impl Into<NodeLane>,
        owner: RequestOwner,
        request: ClientRequest,
        now: Instant,
    ) -> Result<RequestToken, ClientRequest> {
        let node = node.into();
        if !self.can_send(node, now) {
            return Err(request);
        }
        Ok(self.transmit(node, owner, &request, now))
    }

    /// Sends a request to a node that is ready, whatever the number of its requests in flight.
    pub(crate) fn transmit(
        &mut self,
        node: NodeLane,
        owner: RequestOwner,
        request: &ClientRequest,
        now: Instant,
    ) -> RequestToken {
        let token = self.next_token(owner);
        let api = request.request.api_key();
        let both = request.versions.intersect(request.request.versions()).unwrap_or(VersionRange::EMPTY);
        let correlation_id = self.next_correlation();
        let frame = self.api_version_for(node, api, both).and_then(|version| {
            let frame = request.request.encode(version, correlation_id, &self.client_id);
            Ok((version, frame.map_err(|error| RequestFailure::Encode(Arc::new(error)))?))
        });
        match frame {
            Ok((version, frame)) => {
                let in_flight = InFlightRequest {
                    purpose: Purpose::Client(token),
                    correlation_id,
                    api,
                    version,
                    sent_at: now,
                    bytes: frame.len(),
                    fetch_bytes: request.fetch_bytes,
                    timeout: request.timeout,
                    may_wait: request.may_wait,
                    expects_response: request.expects_response,
                    may_repeat: request.may_repeat,
                };
                if let Some(state) = self.nodes.get_mut(node)
                    && let Some(channel) = &mut state.channel
                {
                    channel.last_used = now;
                    self.commands.push_back(channel.transmit(in_flight, frame));
                } else {
                    bug!("{node:?} has API versions, but no socket");
                }
            }
            Err(failure) => {
                let response = ClientResponse { token, node, api, sent_at: now, result: Err(failure) };
                self.aborted.push_back(response);
            }
        }
        token
    }

    fn next_correlation(&mut self) -> i32 {
        self.last_correlation = self.last_correlation.checked_add(1).unwrap_or(0);
        self.last_correlation
    }

    /// The next command for the driver.
    pub fn poll_command(&mut self) -> Option<Command> {
        self.commands.pop_front().inspect(|command| self.metrics.note_command(command, &self.client_id))
    }

    /// The next completed request: first those that could not be sent, then the others in the order of completion.
    pub fn poll_response(&mut self) -> Option<ClientResponse> {
        self.aborted.pop_front().or_else(|| self.completed.pop_front())
    }

    /// Whether [`poll_response`](Self::poll_response) or [`poll_state_change`](Self::poll_state_change) has a result.
    pub(crate) fn has_pending_results(&self) -> bool {
        !(self.changes.is_empty() && self.completed.is_empty() && self.aborted.is_empty())
    }

    /// The next state change of a connection.
    pub fn poll_state_change(&mut self) -> Option<NodeStateChange> {
        self.changes.pop_front()
    }

    /// Closes all connections and fails their requests in flight.
    pub fn close_all(&mut self, now: Instant) {
        for node in self.nodes.ids() {
            self.disconnect(node, DisconnectCause::Dropped, "the client was closed", now);
        }
    }

    /// Whether a connection that has carried batches with acks=0 still expects a response. An unresponsive broker does not count.
    pub(crate) fn may_lose_writes(&self) -> bool {
        let responsive = self.nodes.iter().filter(|(_, state)| !state.responsiveness.is_unresponsive());
        responsive
            .filter_map(|(_, state)| state.channel.as_ref())
            .any(|channel| channel.in_flight.may_lose_writes())
    }

    /// Closes the connection to a node and fails its requests in flight.
    pub fn close(&mut self, node: impl Into<NodeLane>, reason: &str, now: Instant) {
        self.disconnect(node.into(), DisconnectCause::Dropped, reason, now);
    }

    /// Closes the connection to an unresponsive node whose responses are no longer needed. The node stays unresponsive. A new connection
    /// then checks whether it responds again. The old connection cannot show that, because the host may have restarted and forgotten it.
    ///
    /// Returns when to call again, if it is too early (behaviour unhealthy_70).
    pub(crate) fn abandon(&mut self, node: NodeId, now: Instant) -> Instant {
        let abandon_at = self.nodes.get(node.into()).map_or(now, NodeConnection::abandon_at);
        if now < abandon_at {
            return abandon_at;
        }
        if self.is_unresponsive(node) {
            let reason = "it does not respond, and its requests were sent to other brokers";
            self.disconnect(node.into(), DisconnectCause::Abandoned, reason, now);
        }
        Instant::FAR_FUTURE
    }

    /// Closes a connection on which a response arrives much more slowly than earlier ones did. The next fetch is then small.
    ///
    /// Returns when to call again, if no event comes before (behaviour consumer_77).
    pub(crate) fn abandon_slow_response(&mut self, node: impl Into<NodeLane>, now: Instant) -> Instant {
        let node = node.into();
        let Some(state) = self.nodes.get_mut(node) else { return Instant::FAR_FUTURE };
        let Some(Channel { receiving_since: Some(since), in_flight, .. }) = &state.channel else {
            return Instant::FAR_FUTURE;
        };
        let overdue_at = *since + state.sizes.fetch_patience();
        if now < overdue_at {
            return overdue_at;
        }
        tracing::info!(node = node.id, address = %state.broker.address, "the connection has slowed down: reducing the fetch size");
        if let Some(bytes) = in_flight.largest_controlled_size() {
            state.sizes.on_failure(Failure::TimedOut, bytes);
        }
        self.close(node, "its response is too large for the link", now);
        Instant::FAR_FUTURE
    }

    /// Checks the connections, and that no request would get two results. For tests and the simulation.
    ///
    /// # Panics
    /// If an invariant is broken.
    pub fn check_invariants(&self) {
        self.nodes.check_invariants();
        let channels = self.nodes.iter().filter_map(|(_, state)| state.channel.as_ref());
        let mut tokens: Vec<_> = self.aborted.iter().chain(&self.completed).map(|done| done.token).collect();
        for request in channels.flat_map(|channel| channel.in_flight.iter()) {
            if let Purpose::Client(token) = request.purpose {
                assert!(!tokens.contains(&token), "{token:?} is in flight twice, or has a result too");
                tokens.push(token);
            }
        }
    }

    /// The timeout of each step of a handshake: the shorter one of the connection setup timeout and request.timeout.ms.
    fn handshake_timeout(&self) -> Duration {
        self.backoffs.setup_base().min(self.request_timeout)
    }
}
