//! The state of each connection: addresses, backoffs and requests in flight (Kafka: `ClusterConnectionStates`). It decides about times and
//! addresses. `NetworkClient` uses it to connect and send.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use milena_protocol::{ApiKey, VersionRange};
use rand::rngs::SmallRng;

use super::channel::{Channel, InFlightRequest};
use super::connect_race::{ADDRESSES_MAX, ConnectRace, OtherClusters};
use super::handshake::{self, BrokerIdentity, ChannelSecurity, Handshake};
use super::misrouting_detector::MisroutingDetector;
use super::responsiveness::{FailedAttempt, Outage, ResponseTimes, elapsed};
use super::{ConnectionId, Lane, NodeId, NodeLane, SizeController};
use crate::authentication::AuthenticationFailure;
use crate::backoff::ExponentialBackoff;
use crate::cluster::Node;
use crate::config::ClientConfig;
use crate::invariant::bug;
use crate::time::Instant;

/// A longer setup of a connection says more about the broker at that time than about the distance.
const ABANDON_DELAY_MAX: Duration = Duration::from_secs(2);

/// The reason if a handshake waits too long for the SASL mechanism.
pub(super) const NO_CREDENTIALS: &str = "the login still waits for its token, key or Kerberos ticket";

/// More than a cluster has brokers.
const FORMER_SIZES_MAX: usize = 1_024;

/// The state of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConnectionState {
    /// There is no connection.
    Disconnected,
    /// The client is resolving the host name or opening the socket.
    Connecting,
    /// The socket is connected. The handshake is running: TLS, ApiVersions and the login.
    CheckingApiVersions,
    /// Requests can be sent.
    Ready,
}

/// The backoffs and timeouts of all nodes (KIP-580, KIP-601).
#[derive(Clone, Copy, Debug)]
pub(super) struct Backoffs {
    reconnect: ExponentialBackoff,
    setup: ExponentialBackoff,
    setup_base: Duration,
}

impl Backoffs {
    pub(super) fn new(config: &ClientConfig) -> Self {
        // A timeout of 0 would never grow, so no attempt could succeed. Without a backoff, they would also follow each other at once.
        let setup_base = config.connection_setup_timeout.max(Duration::from_millis(1));
        Self {
            reconnect: ExponentialBackoff::new(config.reconnect_backoff, config.reconnect_backoff_max),
            setup: ExponentialBackoff::new(setup_base, config.connection_setup_timeout_max),
            setup_base,
        }
    }

    /// The initial value of socket.connection.setup.timeout.ms. It grows with each failure.
    pub(super) fn setup_base(&self) -> Duration {
        self.setup_base
    }
}

/// The next step to connect to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Attempt {
    /// Resolve the host name.
    Resolve,
    /// Open a socket to this address.
    Connect(SocketAddr),
}

/// A connection to a node with its history.
#[derive(Debug)]
pub(super) struct NodeConnection {
    pub(super) node: Arc<Node>,
    /// `host:port`, for messages.
    pub(super) address: Arc<str>,
    /// The broker that must be at the address. `None` if any broker is accepted.
    pub(super) identity: Option<BrokerIdentity>,
    pub(super) other_clusters: OtherClusters,
    /// Whether this is a coordinator that the metadata does not list.
    pub(super) is_unlisted: bool,
    /// Until this time, requests for any broker prefer the other nodes.
    pub(super) deprioritized_until: Instant,
    /// Counted in the main lane, for all lanes.
    pub(super) misrouting: MisroutingDetector,
    pub(super) state: ConnectionState,
    /// When the host's name may be looked up again while the host is silent. `None` while a DNS lookup has no response yet.
    pub(super) next_lookup_at: Option<Instant>,
    /// The earliest time at which the client may again close an open connection because the host's name has another address.
    pub(super) may_follow_name_at: Instant,
    /// The sockets that are connecting.
    pub(super) race: ConnectRace,
    /// The open connection.
    pub(super) channel: Option<Channel>,
    pub(super) outage: Outage,
    pub(super) throttled_until: Instant,
    /// When the connection was last used.
    pub(super) last_used: Instant,
    /// When the current attempt to connect has started.
    pub(super) connecting_since: Instant,
    /// How long the open connection has needed until it was ready.
    setup_time: Duration,
    /// When the current attempt times out.
    pub(super) setup_deadline: Instant,
    /// When the next attempt may start.
    pub(super) retry_at: Instant,
    /// The usual response times.
    pub(super) response_times: ResponseTimes,
    pub(super) sizes: SizeController,
    /// When bytes or batches have last moved, or will move again after a throttle time. Silence and timeouts count from here.
    moved_at: Instant,
    /// The time of the last response.
    pub(super) answered_at: Instant,
    /// When the node became unresponsive. `None` after its next response.
    pub(super) unresponsive_since: Option<Instant>,
    /// Whether this is a bootstrap address that is no longer needed. It is used until a broker from the metadata is ready.
    pub(super) retiring: bool,
    /// The current or last address.
    pub(super) last_address: Option<SocketAddr>,
    /// Whether the next handshake asks if the listener requires a login.
    pub(super) may_require_sasl: bool,
    /// The ApiVersions version with which the next handshake starts.
    first_version: i16,
    /// The address of the last established connection that was lost. It is tried last.
    skip: Option<SocketAddr>,
    /// The number of consecutive attempts that did not become `Ready`.
    pub(super) failed_attempts: u32,
    /// The number of consecutive attempts whose socket did not connect.
    failed_connects: u32,
}

impl NodeConnection {
    fn new(node: Arc<Node>, sizes: SizeController) -> Self {
        Self {
            address: node.to_string().into(),
            node,
            identity: None,
            other_clusters: OtherClusters::default(),
            is_unlisted: false,
            deprioritized_until: Instant::ORIGIN,
            misrouting: MisroutingDetector::default(),
            state: ConnectionState::Disconnected,
            next_lookup_at: Some(Instant::ORIGIN),
            may_follow_name_at: Instant::ORIGIN,
            race: ConnectRace::default(),
            channel: None,
            outage: Outage::default(),
            throttled_until: Instant::ORIGIN,
            last_used: Instant::ORIGIN,
            connecting_since: Instant::ORIGIN,
            setup_time: Duration::ZERO,
            setup_deadline: Instant::FAR_FUTURE,
            retry_at: Instant::ORIGIN,
            response_times: ResponseTimes::default(),
            sizes,
            moved_at: Instant::ORIGIN,
            answered_at: Instant::ORIGIN,
            unresponsive_since: None,
            retiring: false,
            last_address: None,
            may_require_sasl: false,
            first_version: handshake::newest_version(),
            skip: None,
            failed_attempts: 0,
            failed_connects: 0,
        }
    }

    /// Sets the broker that must be at the address. Failures from before a change of the cluster no longer count.
    pub(super) fn set_identity(&mut self, identity: Option<BrokerIdentity>) {
        if self.identity.is_some() && self.identity != identity {
            self.other_clusters.clear();
            self.retry_at = Instant::ORIGIN;
        }
        self.identity = identity;
    }

    pub(super) fn may_connect(&self, now: Instant) -> bool {
        self.state == ConnectionState::Disconnected && now >= self.retry_at && !self.retiring
    }

    /// Whether the connection accepts requests.
    pub(super) fn is_ready(&self, now: Instant) -> bool {
        self.state == ConnectionState::Ready
            && now >= self.throttled_until
            && self
                .channel
                .as_ref()
                .is_some_and(|channel| now < channel.renew_at && !channel.may_be_misrouted)
    }

    /// When to log in again. The requests in flight must end first.
    pub(super) fn renew_at(&self) -> Instant {
        let idle =
            self.channel.as_ref().filter(|channel| channel.handshake.is_done() && self.in_flight() == 0);
        idle.map_or(Instant::FAR_FUTURE, |channel| channel.renew_at)
    }

    /// When to close a connection that may lead to another broker. The requests in flight must end first.
    pub(super) fn replace_at(&self) -> Instant {
        let is_due =
            self.in_flight() == 0 && self.channel.as_ref().is_some_and(|channel| channel.may_be_misrouted);
        if is_due { self.last_used } else { Instant::FAR_FUTURE }
    }

    /// Whether the handshake waits for the SASL mechanism, and not for the broker.
    pub(super) fn awaits_credentials(&self) -> bool {
        self.in_flight() == 0 && self.channel.as_ref().is_some_and(|channel| !channel.handshake.is_done())
    }

    /// Whether an attempt has recently failed, or the host does not answer the current one.
    pub(super) fn has_failed_to_connect(&self) -> bool {
        let is_silent = self.state == ConnectionState::Connecting
            && self.unresponsive_since > Some(self.connecting_since);
        is_silent || self.outage.recent_failure.is_some()
    }

    /// The error of a recent attempt that has failed in the authentication, unless the next attempt has started.
    pub(super) fn authentication_failure(&self) -> Option<AuthenticationFailure> {
        match (&self.outage.recent_failure, self.state) {
            (Some(FailedAttempt::AuthenticationFailed(failure)), ConnectionState::Disconnected) => {
                Some(failure.clone())
            }
            _ => None,
        }
    }

    /// The number of requests in flight.
    pub(super) fn in_flight(&self) -> usize {
        self.channel.as_ref().map_or(0, |channel| channel.in_flight.len())
    }

    /// The oldest request in flight.
    pub(super) fn oldest(&self) -> Option<&InFlightRequest> {
        self.channel.as_ref()?.in_flight.oldest()
    }

    /// The earliest timeout of the requests in flight.
    pub(super) fn next_deadline(&self) -> Instant {
        let deadline =
            self.channel.as_ref().and_then(|channel| channel.in_flight.next_deadline(self.moved_at));
        deadline.unwrap_or(Instant::FAR_FUTURE)
    }

    /// The open connection, if it has this id.
    pub(super) fn channel_mut(&mut self, connection: ConnectionId) -> Option<&mut Channel> {
        self.channel.as_mut().filter(|channel| channel.id == connection)
    }

    /// The reason why the node is unavailable, with its address. `None` if it responds, or no connection is needed.
    pub(super) fn unavailability(&self, now: Instant) -> Option<Arc<str>> {
        let address = &self.address;
        if self.state == ConnectionState::Ready {
            let oldest = self.oldest().filter(|_| self.unresponsive_since.is_some())?;
            return Some(
                format!("{address} has not responded for {:?}", elapsed(oldest.sent_at, now)).into(),
            );
        }
        if let Some(cause) = self.outage.cause() {
            return Some(Arc::clone(cause));
        }
        let waited = elapsed(self.outage.began_at()?, now);
        Some(match self.state {
            ConnectionState::Connecting if self.race.is_empty() => {
                format!("cannot connect to {address}: no answer from DNS for {waited:?}").into()
            }
            ConnectionState::Connecting => {
                format!("cannot connect to {address}: no answer to the connection request for {waited:?}")
                    .into()
            }
            _ if self.awaits_credentials() => format!("cannot connect to {address}: {NO_CREDENTIALS}").into(),
            _ => format!("{address} accepts connections, but has not answered on them for {waited:?}").into(),
        })
    }

    /// Creates the handshake for a new connection.
    pub(super) fn new_handshake(&self, security: &ChannelSecurity) -> Handshake {
        Handshake::new(self.first_version, self.identity.clone(), security, self.may_require_sasl)
    }

    /// Since when the connection could have received a response, but did not. `None` if no response is expected.
    pub(super) fn silent_since(&self) -> Option<Instant> {
        // Responses come in order, so a request waits at least until the one before it has its response.
        let oldest = self.oldest().filter(|_| self.state == ConnectionState::Ready)?;
        Some(
            oldest.sent_at.max(self.answered_at).max(self.moved_at).max(self.throttled_until)
                + oldest.may_wait,
        )
    }

    /// The silence after which the node is unresponsive.
    fn silence_bound(&self, floor: Duration) -> Duration {
        self.response_times.bound(floor).max(self.sizes.expected_transfer_time())
    }

    /// When to look up the host's name again, because its open connection is silent. The host may have a new address.
    pub(super) fn lookup_at(&self) -> Instant {
        match (&self.channel, self.unresponsive_since, self.next_lookup_at) {
            (Some(_), Some(unresponsive_since), Some(next_lookup_at)) => {
                unresponsive_since.max(next_lookup_at).max(self.may_follow_name_at)
            }
            _ => Instant::FAR_FUTURE,
        }
    }

    /// When a silent connection may be given up. A new one would not respond earlier, and on a distant link the response may be on its way.
    pub(super) fn abandon_at(&self) -> Instant {
        self.silent_since().map_or(Instant::ORIGIN, |since| since + self.setup_time.min(ABANDON_DELAY_MAX))
    }

    /// When the node counts as unresponsive if it stays silent. `None` if no response is expected, or the node is already unresponsive.
    pub(super) fn unresponsive_at(&self, floor: Duration) -> Option<Instant> {
        if self.unresponsive_since.is_some() {
            return None;
        }
        match self.state {
            ConnectionState::Disconnected => None,
            ConnectionState::Connecting | ConnectionState::CheckingApiVersions => {
                Some(self.connecting_since + floor)
            }
            ConnectionState::Ready => Some(self.silent_since()? + self.silence_bound(floor)),
        }
    }

    /// Handles a response.
    pub(super) fn answered(&mut self, request: &InFlightRequest, floor: Option<Duration>, now: Instant) {
        if let Some(floor) = floor {
            let took = now - request.sent_at.max(self.answered_at).max(self.throttled_until);
            self.response_times.record_response_time(took.saturating_sub(request.may_wait), floor);
        }
        self.sizes.on_round_trip(now - request.sent_at);
        if request.measures_link() {
            let took = now - (request.sent_at + self.sizes.round_trip()).max(self.answered_at);
            self.sizes.on_produce_response(request.bytes, took);
            self.record_progress(now);
        }
        self.answered_at = now;
    }

    /// Starts the timeouts of the requests in flight again, because they only wait for their turn on the link (unhealthy_60).
    pub(super) fn record_progress(&mut self, at: Instant) {
        self.moved_at = self.moved_at.max(at);
    }

    /// Handles a throttle time. The broker does not read the requests in flight before its end (unhealthy_61).
    pub(super) fn throttle(&mut self, time: Duration, now: Instant) {
        self.throttled_until = self.throttled_until.max(now + time);
        self.sizes.on_throttle(time);
        if self.oldest().is_some_and(InFlightRequest::measures_link) {
            self.record_progress(now + time);
        }
    }

    /// Starts an attempt to connect: to the next address, or with a DNS lookup if there is none.
    pub(super) fn begin(&mut self, backoffs: &Backoffs, rng: &mut SmallRng, now: Instant) -> Attempt {
        if self.state != ConnectionState::Connecting {
            self.state = ConnectionState::Connecting;
            self.connecting_since = now;
            self.outage.begin(now);
        }
        self.setup_deadline = now + backoffs.setup.after(self.failed_connects, rng);
        self.race.next(now).map_or(Attempt::Resolve, Attempt::Connect)
    }

    /// Uses the connected socket as the connection. Returns the other sockets, which the caller closes.
    pub(super) fn won(&mut self, winner: ConnectionId, handshake: Handshake) -> Vec<ConnectionId> {
        let (address, others) = self.race.won(winner);
        self.channel = Some(Channel::new(winner, handshake));
        self.last_address = address;
        others
    }

    /// Takes the addresses from the DNS lookup. The address of the last lost connection is tried last.
    pub(super) fn resolved(&mut self, mut addresses: Vec<SocketAddr>) {
        addresses.truncate(ADDRESSES_MAX);
        self.other_clusters.resolved(&mut addresses);
        self.race.resolved(addresses, self.skip.take());
    }

    /// Handles a socket that could not connect.
    pub(super) fn connect_failed(&mut self) {
        self.failed_connects = self.failed_connects.saturating_add(1);
    }

    /// Handles a connected socket. Later failures do not count as failed connects.
    pub(super) fn opened(&mut self, handshake: Duration, now: Instant) {
        self.state = ConnectionState::CheckingApiVersions;
        self.failed_connects = 0;
        self.setup_deadline = now + handshake;
        self.last_used = now;
    }

    /// Handles a completed handshake. Only this resets the reconnect backoff.
    pub(super) fn ready(&mut self, now: Instant) {
        // A repeated login must not keep an idle connection open.
        if self.state != ConnectionState::Ready {
            self.last_used = now;
            self.setup_time = now - self.connecting_since;
        }
        self.state = ConnectionState::Ready;
        self.failed_attempts = 0;
        self.setup_deadline = Instant::FAR_FUTURE;
        self.outage.end();
        self.other_clusters.clear();
        self.take_up_handshake(now);
    }

    /// Applies the throttling from the handshake.
    pub(super) fn take_up_handshake(&mut self, now: Instant) {
        let Some(handshake) = self.channel.as_ref().map(|channel| &channel.handshake) else { return };
        self.throttled_until = self.throttled_until.max(now + handshake.throttle());
        let known = VersionRange::new(0, handshake::newest_version());
        self.first_version = handshake.versions().latest(ApiKey::ApiVersions, known).unwrap_or(known.max);
    }

    /// Handles a connection that was closed by the broker. If that happened instead of an ApiVersions response, returns an explanation. The
    /// next handshake then starts with version 0, because some brokers and proxies close the connection if they do not know the version.
    pub(super) fn note_hang_up(&mut self, reason: &str, has_tls: bool) -> Option<String> {
        if self.oldest()?.api == ApiKey::SaslAuthenticate {
            return Some(format!(
                "no response to the login ({reason}): some brokers refuse wrong credentials this way"
            ));
        }
        let asked = self.oldest().filter(|oldest| oldest.api == ApiKey::ApiVersions)?.version;
        self.first_version = if asked > 0 { 0 } else { handshake::newest_version() };
        let tls = if has_tls { "with" } else { "without" };
        Some(format!(
            "no response to ApiVersions ({reason}): is this the listener of a Kafka broker {tls} TLS?"
        ))
    }

    /// Handles the end of a connection or attempt. Starts the backoff, unless the client has closed it itself.
    pub(super) fn ended(&mut self, wanted: bool, backoffs: &Backoffs, rng: &mut SmallRng, now: Instant) {
        if matches!(self.state, ConnectionState::CheckingApiVersions | ConnectionState::Ready) {
            self.skip = self.last_address.filter(|_| wanted);
        }
        self.state = ConnectionState::Disconnected;
        self.setup_deadline = Instant::FAR_FUTURE;
        self.retry_at = now;
        // The broker mutes only the old connection. If the quota is still exceeded, its next response says so.
        self.throttled_until = self.throttled_until.min(now);
        if wanted {
            self.retry_at = now + backoffs.reconnect.after(self.failed_attempts, rng);
            self.failed_attempts = self.failed_attempts.saturating_add(1);
        }
    }
}

/// The connections to all nodes, and the node of each socket.
#[derive(Debug)]
pub(super) struct ClusterConnectionStates {
    nodes: BTreeMap<NodeLane, NodeConnection>,
    by_connection: BTreeMap<ConnectionId, NodeLane>,
    /// The sizes for a new broker.
    initial_sizes: SizeController,
    /// The sizes of removed brokers. A rebootstrap removes all of them, often because of a request that was too large.
    former_sizes: BTreeMap<NodeLane, SizeController>,
}

impl ClusterConnectionStates {
    pub(super) fn new(request_timeout: Duration) -> Self {
        Self {
            nodes: BTreeMap::new(),
            by_connection: BTreeMap::new(),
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
            NodeConnection::new(Arc::clone(node), sizes)
        })
    }

    /// Adds another connection to a known node.
    pub(super) fn add_lane(&mut self, node: NodeLane) {
        if node.lane != Lane::Main
            && !self.nodes.contains_key(&node)
            && let Some(main) = self.nodes.get(&node.id.into()).filter(|main| !main.retiring)
        {
            let sizes = self.former_sizes.remove(&node).unwrap_or(self.initial_sizes);
            let mut connection = NodeConnection::new(Arc::clone(&main.node), sizes);
            connection.identity.clone_from(&main.identity);
            self.nodes.insert(node, connection);
        }
    }

    /// All connections to a node.
    pub(super) fn lanes(&self, id: NodeId) -> impl Iterator<Item = (NodeLane, &NodeConnection)> {
        let lanes = self.nodes.range(NodeLane::from(id)..).take_while(move |(node, _)| node.id == id);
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
    pub(super) fn of_socket(&mut self, connection: ConnectionId) -> Option<(NodeLane, &mut NodeConnection)> {
        let node = self.node_of(connection)?;
        Some((node, self.expected_mut(node)?))
    }

    /// Panics if a node's sockets or requests do not match its state, or if a socket has no owner that would close it.
    pub(super) fn check_invariants(&self) {
        let mut sockets = BTreeMap::new();
        for (node, connection) in self.iter() {
            let NodeConnection { state, channel, race, .. } = connection;
            let (is_ready, is_connecting) =
                (*state == ConnectionState::Ready, *state == ConnectionState::Connecting);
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
            assert!(
                !is_in_setup || connection.setup_deadline < Instant::FAR_FUTURE,
                "{node:?} has no timeout"
            );
            let open = channel.iter().map(|channel| channel.id).chain(race.sockets());
            sockets.extend(open.map(|id| (id, node)));
        }
        assert_eq!(
            sockets, self.by_connection,
            "the sockets of the nodes, and those whose events are handled"
        );
    }
}
