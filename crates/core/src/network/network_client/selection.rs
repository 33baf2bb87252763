//! Selects a broker for requests that any broker can answer, and the next one if that does not
//! respond.

use std::time::Duration;

use rand::RngExt;

use super::NetworkClient;
use crate::network::node_connection::NodeConnection;
use crate::network::{ConnectionState, Lane, NodeId, RequestToken};
use crate::time::Instant;

/// After this many failures in a row, another attempt to connect does not delay a rebootstrap.
const PROMISING_ATTEMPTS_MAX: u32 = 4;

/// If no broker is connected, the client connects to the next one in parallel after this time. The
/// time doubles for each further one. 5 ms are longer than a handshake within a data centre, and
/// too short to notice if the first broker is dead (behaviour unhealthy_39). With slower networks
/// the client opens some connections that it does not need.
const CONNECT_STAGGER: Duration = Duration::from_millis(5);

/// The maximum of this delay, as in RFC 8305.
const CONNECT_STAGGER_MAX: Duration = Duration::from_millis(250);

/// A host that has not responded to the last attempt, nor to the current one for this time, is
/// probably gone.
const CONNECT_PATIENCE: Duration = Duration::from_secs(1);

/// How long requests for any broker avoid a deprioritized one.
const DEPRIORITIZED_INTERVAL: Duration = Duration::from_secs(60);

/// Once more brokers than this are deprioritized, the client stops connecting to further ones,
/// because so many agreeing responses are probably right.
const DEPRIORITIZED_MAX: usize = 3;

/// A connection whose oldest request has waited this long is used last. A leader with a dead
/// follower holds up all its responses.
const STALLED_AFTER: Duration = Duration::from_millis(250);

/// The selected node, and whether it is ready.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeastLoaded {
    /// The node.
    pub node: NodeId,
    /// Whether the node is connected.
    pub readiness: NodeReadiness,
    /// When to select again, if no event comes before. Now, unless the node is connecting.
    pub check_again_at: Instant,
}

/// Whether a request can be sent to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum NodeReadiness {
    /// The node is connected: [`NetworkClient::send`] accepts a request.
    Ready,
    /// The node is connecting, and no connected node is available.
    Connecting,
    /// The node can be connected. No other node is available, and the current connection attempts
    /// have taken too long.
    CanConnect,
}

/// How soon a node can probably take a request. The best case comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum NodeAvailability {
    Ready,
    /// The connection is ready, but the client wants to close it as soon as it is idle and a broker
    /// from the metadata is ready.
    ReadyButRetiring,
    /// The node is connecting, and it is too early to start another attempt in parallel.
    Connecting,
    CanConnect,
    CanConnectButUnresponsive,
    /// The node is connecting, but the current attempts have taken so long that their hosts may be
    /// dead. This ranks below the nodes that can be connected, so that one dead bootstrap address
    /// does not hold up the client for its whole connection setup timeout.
    ConnectingSlowly,
}

impl NodeAvailability {
    fn readiness(self) -> NodeReadiness {
        match self {
            Self::Ready | Self::ReadyButRetiring => NodeReadiness::Ready,
            Self::Connecting | Self::ConnectingSlowly => NodeReadiness::Connecting,
            Self::CanConnect | Self::CanConnectButUnresponsive => NodeReadiness::CanConnect,
        }
    }
}

/// How well a node is suited for a request that any broker can answer. The lowest rank wins.
///
/// Ranks are compared field by field from the top, so the order of the fields is the order of the
/// criteria.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct NodeRank {
    availability: NodeAvailability,
    /// Whether the connection is ready, but a request would probably wait: behind an old request,
    /// or because another lane to the broker is silent.
    is_stalled: bool,
    /// For a node that can be connected and has failed before: when its last attempt started.
    /// `None` for all others, which come first.
    ///
    /// This lets the brokers that have failed take turns. Suppose that reconnect.backoff.ms is 0,
    /// broker 1 refuses connections, and broker 2 has failed once, but is alive and deprioritized.
    /// By the next field alone, broker 1 would win every time for a minute.
    failed_attempt_at: Option<Instant>,
    /// When the node stops being deprioritized. All other nodes have the present time here, so they
    /// are equal and come first. Among deprioritized nodes the earliest wins, so they take turns.
    deprioritized_until: Instant,
    in_flight: usize,
}

impl NetworkClient {
    /// Selects the node for a request that any broker can answer (behaviour connections_21). In
    /// this order:
    ///
    /// 1. the connected and responsive node with the fewest requests in flight, stalled and
    ///    deprioritized ones last,
    /// 2. a node that has started to connect only recently,
    /// 3. a node that can be connected, unresponsive ones last,
    /// 4. any other node that is connecting.
    ///
    /// `None` if every node waits for its backoff, is throttled, has too many requests in flight,
    /// or is unresponsive. The search starts at a random node, to distribute the clients over the
    /// brokers.
    pub fn least_loaded_node(&mut self, now: Instant) -> Option<LeastLoaded> {
        self.least_loaded_but(now, |_| false)
    }

    /// Like [`least_loaded_node`](Self::least_loaded_node), without the nodes for which `avoid`
    /// returns true.
    pub fn least_loaded_but(
        &mut self,
        now: Instant,
        avoid: impl Fn(NodeId) -> bool,
    ) -> Option<LeastLoaded> {
        let count = self.nodes.mains().count();
        let offset = if count > 1 { self.rng.random_range(0..count) } else { 0 };
        let next_attempt_at = self.next_attempt_at();

        // `min_by_key` returns the first of several equal nodes, so the random start decides
        // between them.
        let from_offset = self.nodes.mains().skip(offset).chain(self.nodes.mains().take(offset));
        let (node, rank) = from_offset
            .filter(|(node, _)| !avoid(*node))
            .filter_map(|(node, state)| Some((node, self.rank(node, state, next_attempt_at, now)?)))
            .min_by_key(|(_, rank)| *rank)?;

        let check_again_at = match rank.availability {
            NodeAvailability::Connecting => next_attempt_at,
            // Another attempt is due, but no node can be connected now, or it would have won. Leave
            // out the avoided nodes, because the caller would not accept them later either.
            NodeAvailability::ConnectingSlowly => self.next_candidate_but(now, avoid),
            _ => now,
        };
        Some(LeastLoaded { node, readiness: rank.availability.readiness(), check_again_at })
    }

    /// Ranks the main connection of a node. `None` if the node cannot be used now.
    fn rank(
        &self,
        node: NodeId,
        state: &NodeConnection,
        next_attempt_at: Instant,
        now: Instant,
    ) -> Option<NodeRank> {
        let availability = self.availability(state, next_attempt_at, now)?;
        let mut rank = NodeRank {
            availability,
            is_stalled: false,
            failed_attempt_at: None,
            deprioritized_until: state.deprioritized_until.max(now),
            in_flight: state.in_flight(),
        };

        match availability.readiness() {
            NodeReadiness::Ready => {
                let has_old_request =
                    state.oldest().is_some_and(|oldest| now - oldest.sent_at >= STALLED_AFTER);
                rank.is_stalled = has_old_request || self.is_unresponsive(node);
            }
            NodeReadiness::CanConnect => {
                let has_failed =
                    state.responsiveness.is_unresponsive() || state.setup.failed_attempts > 0;
                if has_failed {
                    rank.failed_attempt_at = Some(state.setup.started_at);
                }
            }
            NodeReadiness::Connecting => {}
        }

        Some(rank)
    }

    fn availability(
        &self,
        state: &NodeConnection,
        next_attempt_at: Instant,
        now: Instant,
    ) -> Option<NodeAvailability> {
        let is_unresponsive = state.responsiveness.is_unresponsive();
        let can_send = state.is_ready(now) && state.in_flight() < self.settings.in_flight_limit;

        match state.state {
            ConnectionState::Ready if !can_send || is_unresponsive => None,
            ConnectionState::Ready if state.broker.is_retiring => {
                Some(NodeAvailability::ReadyButRetiring)
            }
            ConnectionState::Ready => Some(NodeAvailability::Ready),
            ConnectionState::Connecting | ConnectionState::CheckingApiVersions => {
                Some(if now < next_attempt_at {
                    NodeAvailability::Connecting
                } else {
                    NodeAvailability::ConnectingSlowly
                })
            }
            ConnectionState::Disconnected if !state.may_connect(now) => None,
            ConnectionState::Disconnected if is_unresponsive => {
                Some(NodeAvailability::CanConnectButUnresponsive)
            }
            ConnectionState::Disconnected => Some(NodeAvailability::CanConnect),
        }
    }

    /// Lets requests for any broker prefer other nodes, because this node's response has not helped
    /// (behaviour metadata_63). Deprioritized nodes take turns.
    ///
    /// Connects to another node if necessary. No request waits for that connection, because that
    /// node may be dead.
    pub(crate) fn deprioritize(&mut self, node: NodeId, now: Instant) {
        let Some(state) = self.nodes.get_mut(node.into()) else { return };
        state.deprioritized_until = now + DEPRIORITIZED_INTERVAL;

        let connected =
            self.nodes.mains().filter(|(_, state)| state.state == ConnectionState::Ready);
        let deprioritized: Vec<NodeId> = connected
            .filter(|(_, state)| now < state.deprioritized_until)
            .map(|(node, _)| node)
            .collect();

        if deprioritized.len() <= DEPRIORITIZED_MAX
            && let Some(other) = self.least_loaded_but(now, |node| deprioritized.contains(&node))
        {
            self.ready(other.node, now);
        }
    }

    /// Notes that a broker has answered that it is not the leader or the coordinator. If that goes
    /// on, the client connects again (behaviour metadata_69).
    pub(crate) fn note_wrong_broker(&mut self, node: NodeId, now: Instant) {
        let Some(main) = self.nodes.get_mut(node.into()) else { return };
        let may_be_misrouted = main.misrouting.note(now);
        if !may_be_misrouted {
            return;
        }

        // Keep the connection of a share session, because closing it would release the session's
        // records.
        let lanes: Vec<_> = self
            .nodes
            .lanes(node)
            .map(|(node, _)| node)
            .filter(|node| node.lane != Lane::Share)
            .collect();

        for lane in lanes {
            if let Some(NodeConnection { channel: Some(channel), broker, .. }) =
                self.nodes.get_mut(lane)
            {
                channel.mark_as_misrouted(broker.identity.is_some());
            }
        }
    }

    /// Whether a node is connected, even if it accepts no requests at the moment.
    ///
    /// A connection of another lane counts only while it is in use. While it is idle, nothing would
    /// reveal that its host has died.
    pub fn any_connected(&self, now: Instant) -> bool {
        let mut connected =
            self.nodes.iter().filter(|(_, state)| state.state == ConnectionState::Ready);
        connected.any(|(node, state)| {
            let is_in_use =
                state.in_flight() > 0 || now < state.last_used() + self.settings.request_timeout;
            node.lane == Lane::Main || is_in_use
        })
    }

    /// Whether the last attempt has failed for each node, and no newer attempt is likely to
    /// succeed. Attempts to silent hosts overlap, so such nodes may never wait for their backoffs
    /// at the same time.
    pub(crate) fn have_all_failed(&self, now: Instant) -> bool {
        self.nodes.mains().all(|(_, state)| {
            state.outage.recent_failure.is_some() && !may_succeed_soon(state, now)
        })
    }

    /// The earliest time at which a node can be tried again, if none is available now.
    pub fn next_candidate_at(&self, now: Instant) -> Instant {
        self.next_candidate_but(now, |_| false)
    }

    fn next_candidate_but(&self, now: Instant, avoid: impl Fn(NodeId) -> bool) -> Instant {
        let waits =
            self.nodes.mains().filter(|(node, state)| !state.broker.is_retiring && !avoid(*node));
        waits.map(|(node, _)| self.poll_delay(node, now)).min().unwrap_or(Instant::FAR_FUTURE)
    }

    /// When to start another connection attempt in parallel to the current ones. If all hosts are
    /// silent, the second attempt starts 5 ms after the first, the third 10 ms after the second,
    /// the fourth 20 ms after the third, and so on up to [`CONNECT_STAGGER_MAX`].
    fn next_attempt_at(&self) -> Instant {
        let mut attempts = 0_u32;
        let mut last_started_at = Instant::ORIGIN;
        for (_, state) in self.nodes.mains() {
            if matches!(
                state.state,
                ConnectionState::Connecting | ConnectionState::CheckingApiVersions
            ) {
                attempts += 1;
                last_started_at = last_started_at.max(state.setup.started_at);
            }
        }

        let doublings = attempts.saturating_sub(1).min(u32::BITS - 1);
        last_started_at + CONNECT_STAGGER.saturating_mul(1 << doublings).min(CONNECT_STAGGER_MAX)
    }
}

/// Whether a node whose last attempt has failed has a newer attempt that is worth waiting for
/// before a rebootstrap.
fn may_succeed_soon(state: &NodeConnection, now: Instant) -> bool {
    if state.setup.failed_attempts >= PROMISING_ATTEMPTS_MAX {
        return false;
    }

    match state.state {
        ConnectionState::Disconnected => false,
        ConnectionState::Connecting => now < state.setup.started_at + CONNECT_PATIENCE,
        // The host has accepted the socket, so it is alive.
        ConnectionState::CheckingApiVersions | ConnectionState::Ready => true,
    }
}

/// One request to several brokers: if a broker does not respond in time, the next one gets the
/// request too. The first response wins.
///
/// It lists the brokers that have not responded yet, in the order in which they got the request.
#[derive(Debug, Default)]
pub(crate) struct Attempts(Vec<Attempt>);

#[derive(Clone, Copy, Debug)]
struct Attempt {
    token: RequestToken,
    node: NodeId,
    sent_at: Instant,
}

impl Attempts {
    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn add(&mut self, token: RequestToken, node: NodeId, now: Instant) {
        self.0.push(Attempt { token, node, sent_at: now });
    }

    /// Removes the attempt with this token. Returns false if there is none.
    pub(crate) fn remove(&mut self, token: RequestToken) -> bool {
        let Some(place) = self.0.iter().position(|attempt| attempt.token == token) else {
            return false;
        };
        self.0.remove(place);
        true
    }

    /// The tokens of the requests in flight.
    pub(crate) fn tokens(&self) -> impl Iterator<Item = RequestToken> {
        self.0.iter().map(|attempt| attempt.token)
    }

    /// The broker that got the request last.
    pub(crate) fn last_node(&self) -> Option<NodeId> {
        self.0.last().map(|attempt| attempt.node)
    }

    /// When to send the request to another broker, because the last one has not responded for
    /// `hedge_after`.
    pub(crate) fn hedge_at(&self, hedge_after: Duration) -> Instant {
        self.0.last().map_or(Instant::FAR_FUTURE, |last| last.sent_at + hedge_after)
    }

    /// The next broker to ask: the least loaded one that does not have the request yet and for
    /// which `avoid` returns false. If it is not connected, this starts the connection.
    ///
    /// # Errors
    /// If no broker is ready: the time to try again, if no event comes before.
    pub(crate) fn next_node(
        &self,
        network: &mut NetworkClient,
        avoid: impl Fn(NodeId) -> bool,
        now: Instant,
    ) -> Result<NodeId, Instant> {
        let is_asked = |node| self.0.iter().any(|attempt| attempt.node == node);
        match network.least_loaded_but(now, |node| is_asked(node) || avoid(node)) {
            Some(LeastLoaded { node, readiness: NodeReadiness::Ready, .. }) => Ok(node),
            Some(LeastLoaded { node, readiness: NodeReadiness::CanConnect, .. }) => {
                network.ready(node, now);
                Err(Instant::FAR_FUTURE)
            }
            Some(LeastLoaded { check_again_at, .. }) => Err(check_again_at),
            None => Err(network.next_candidate_at(now)),
        }
    }
}
