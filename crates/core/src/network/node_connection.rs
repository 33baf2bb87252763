//! [`NodeConnection`]: one connection to a broker with its history. Each concern has a type of its
//! own. This one holds the state of the connection, and answers the questions that need several of
//! them.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use milena_protocol::{ApiKey, HostPort, VersionRange};
use rand::rngs::SmallRng;

use super::channel::{Channel, InFlightRequest};
use super::connection_setup::{Backoffs, ConnectionSetup};
use super::handshake::{self, BrokerIdentity, ChannelSecurity, Handshake};
use super::host_addresses::HostAddresses;
use super::misrouting_detector::MisroutingDetector;
use super::outage::{FailedAttempt, Outage, elapsed};
use super::responsiveness::Responsiveness;
use super::{ConnectionId, Router, SizeController};
use crate::authentication::AuthenticationFailure;
use crate::cluster::Node;
use crate::invariant::bug;
use crate::time::Instant;

/// Caps the delay in `abandon_at`. If setting up the connection took longer than this, the cause
/// was a slow broker rather than network latency.
const ABANDON_DELAY_MAX: Duration = Duration::from_secs(2);

/// The disconnect reason that is reported if a handshake waits too long for the SASL mechanism.
pub(super) const NO_CREDENTIALS: &str =
    "the login is still waiting for its token, key or Kerberos ticket";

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

/// What the metadata says about the broker.
#[derive(Debug)]
pub(super) struct BrokerListing {
    pub(super) node: Arc<Node>,
    /// `host:port`, with the route if there is a tunnel. For messages.
    pub(super) address: Arc<str>,
    /// Whether milena.address.map decides where its connections lead.
    pub(super) is_mapped: bool,
    /// The broker that must be at the address. `None` if any broker is accepted.
    pub(super) identity: Option<BrokerIdentity>,
    /// Whether this is a coordinator that the metadata does not list.
    pub(super) is_unlisted: bool,
    /// Whether this is a bootstrap address that is no longer needed, or a removed broker with
    /// requests in flight. Its connection stays usable, but is never opened again.
    pub(super) is_retiring: bool,
}

/// What earlier connections have shown about the next handshake.
#[derive(Debug, Default)]
pub(super) struct HandshakeHints {
    /// Whether to ask if the listener requires a login.
    pub(super) may_require_sasl: bool,
    /// The version of ApiVersions to start with. `None` for the newest one.
    first_version: Option<i16>,
}

/// A connection to a node with its history.
#[derive(Debug)]
pub(super) struct NodeConnection {
    pub(super) broker: BrokerListing,
    pub(super) addresses: HostAddresses,
    pub(super) state: ConnectionState,
    pub(super) setup: ConnectionSetup,
    pub(super) next_handshake: HandshakeHints,
    /// The open connection, with its requests in flight.
    pub(super) channel: Option<Channel>,
    pub(super) responsiveness: Responsiveness,
    pub(super) outage: Outage,
    pub(super) sizes: SizeController,
    /// Detects a connection to the wrong broker. Only the main lane's detector is used, and it
    /// counts the errors of all lanes.
    pub(super) misrouting: MisroutingDetector,
    /// Until this time, requests for any broker prefer the other nodes.
    pub(super) deprioritized_until: Instant,
}

impl NodeConnection {
    pub(super) fn new(node: Arc<Node>, router: &Router, sizes: SizeController) -> Self {
        let advertised = HostPort { host: &node.host, port: node.port };
        let address = router.describe(advertised).into();
        let is_mapped = router.is_mapped(advertised);

        Self {
            broker: BrokerListing {
                node,
                address,
                is_mapped,
                identity: None,
                is_unlisted: false,
                is_retiring: false,
            },
            addresses: HostAddresses::default(),
            state: ConnectionState::Disconnected,
            setup: ConnectionSetup::default(),
            next_handshake: HandshakeHints::default(),
            channel: None,
            responsiveness: Responsiveness::default(),
            outage: Outage::default(),
            sizes,
            misrouting: MisroutingDetector::default(),
            deprioritized_until: Instant::ORIGIN,
        }
    }

    /// Sets the broker that must be at the address. Failures from before a change of the cluster no
    /// longer count.
    pub(super) fn set_identity(&mut self, identity: Option<BrokerIdentity>) {
        if self.broker.identity.is_some() && self.broker.identity != identity {
            self.addresses.other_clusters.clear();
            self.setup.skip_backoffs();
        }
        self.broker.identity = identity;
    }

    pub(super) fn may_connect(&self, now: Instant) -> bool {
        self.state == ConnectionState::Disconnected
            && now >= self.setup.retry_at()
            && !self.broker.is_retiring
    }

    /// Whether the connection accepts requests.
    pub(super) fn is_ready(&self, now: Instant) -> bool {
        let Some(channel) = &self.channel else { return false };

        let is_throttled = now < self.responsiveness.throttled_until;
        let takes_requests = now < channel.renew_at && !channel.may_be_misrouted;
        self.state == ConnectionState::Ready && !is_throttled && takes_requests
    }

    /// When to log in again. The requests in flight must end first.
    pub(super) fn renew_at(&self) -> Instant {
        match &self.channel {
            Some(channel) if channel.handshake.is_done() && self.in_flight() == 0 => {
                channel.renew_at
            }
            _ => Instant::FAR_FUTURE,
        }
    }

    /// When to close a connection that may lead to another broker. The requests in flight must end
    /// first.
    pub(super) fn replace_at(&self) -> Instant {
        match &self.channel {
            Some(channel) if channel.may_be_misrouted && self.in_flight() == 0 => channel.last_used,
            _ => Instant::FAR_FUTURE,
        }
    }

    /// When the open connection was last used.
    pub(super) fn last_used(&self) -> Instant {
        self.channel.as_ref().map_or(Instant::ORIGIN, |channel| channel.last_used)
    }

    /// Whether the handshake waits for the SASL mechanism, and not for the broker.
    pub(super) fn awaits_credentials(&self) -> bool {
        self.in_flight() == 0
            && self.channel.as_ref().is_some_and(|channel| !channel.handshake.is_done())
    }

    /// Whether an attempt has recently failed, or the host does not answer the current one.
    pub(super) fn has_failed_to_connect(&self) -> bool {
        // The mark "unresponsive" counts only if it was set during the current attempt.
        let is_silent = self.state == ConnectionState::Connecting
            && self.responsiveness.unresponsive_since > Some(self.setup.started_at);
        is_silent || self.outage.recent_failure.is_some()
    }

    /// The error of a recent attempt that has failed in the authentication, unless the next attempt
    /// has started.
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
        let Some(channel) = &self.channel else { return Instant::FAR_FUTURE };
        channel.in_flight.next_deadline(self.responsiveness.moved_at).unwrap_or(Instant::FAR_FUTURE)
    }

    /// The open connection, if it has this id.
    pub(super) fn channel_mut(&mut self, connection: ConnectionId) -> Option<&mut Channel> {
        self.channel.as_mut().filter(|channel| channel.id == connection)
    }

    /// The reason why the node is unavailable, with its address. `None` if it responds, or no
    /// connection is needed.
    pub(super) fn unavailability(&self, now: Instant) -> Option<Arc<str>> {
        let address = &self.broker.address;
        if self.state == ConnectionState::Ready {
            if !self.responsiveness.is_unresponsive() {
                return None;
            }
            let waited = elapsed(self.oldest()?.sent_at, now);
            return Some(format!("{address} has not responded for {waited:?}").into());
        }

        if let Some(cause) = self.outage.cause() {
            return Some(Arc::clone(cause));
        }

        let waited = elapsed(self.outage.began_at()?, now);
        let text = match self.state {
            ConnectionState::Connecting if self.addresses.race.is_empty() => {
                format!("cannot connect to {address}: no answer from DNS for {waited:?}")
            }
            ConnectionState::Connecting => format!(
                "cannot connect to {address}: no answer to the connection request for {waited:?}"
            ),
            _ if self.awaits_credentials() => {
                format!("cannot connect to {address}: {NO_CREDENTIALS}")
            }
            _ => format!(
                "{address} accepts connections, but has not answered on them for {waited:?}"
            ),
        };
        Some(text.into())
    }

    /// Since when the connection could have received a response, but did not. `None` if no response
    /// is expected.
    pub(super) fn silent_since(&self) -> Option<Instant> {
        if self.state != ConnectionState::Ready {
            return None;
        }
        Some(self.responsiveness.silent_since(self.oldest()?))
    }

    /// When to look up the host's name again, because its open connection is silent. The host may
    /// have a new address.
    pub(super) fn lookup_at(&self) -> Instant {
        match (&self.channel, self.responsiveness.unresponsive_since) {
            (Some(_), Some(since)) => since.max(self.addresses.next_lookup_at()),
            _ => Instant::FAR_FUTURE,
        }
    }

    /// The earliest time at which a silent connection may be abandoned. We wait as long as its
    /// setup took, because a new connection could not deliver a response any sooner, and on a
    /// high-latency link the response may still be on its way.
    pub(super) fn abandon_at(&self) -> Instant {
        self.silent_since()
            .map_or(Instant::ORIGIN, |since| since + self.setup.duration.min(ABANDON_DELAY_MAX))
    }

    /// When the node counts as unresponsive if it stays silent. `floor` is the shortest silence
    /// that counts. `None` if no response is expected, or the node is already unresponsive.
    pub(super) fn unresponsive_at(&self, floor: Duration) -> Option<Instant> {
        if self.responsiveness.is_unresponsive() {
            return None;
        }

        match self.state {
            ConnectionState::Disconnected => None,
            ConnectionState::Connecting | ConnectionState::CheckingApiVersions => {
                Some(self.setup.started_at + floor)
            }
            ConnectionState::Ready => {
                let bound = self
                    .responsiveness
                    .silence_bound(floor)
                    .max(self.sizes.expected_transfer_time());
                Some(self.silent_since()? + bound)
            }
        }
    }
}

/// The events in the life of a connection, in their order.
impl NodeConnection {
    /// Starts an attempt to connect. Returns the next address, or `None` if the host's name must be
    /// looked up first.
    pub(super) fn begin_attempt(
        &mut self,
        backoffs: &Backoffs,
        rng: &mut SmallRng,
        now: Instant,
    ) -> Option<SocketAddr> {
        if self.state != ConnectionState::Connecting {
            self.state = ConnectionState::Connecting;
            self.setup.started_at = now;
            self.outage.begin(now);
        }

        self.setup.start_timeout(backoffs, rng, now);
        self.addresses.race.next(now)
    }

    /// Uses a connected socket as the connection, and prepares its handshake. Returns the other
    /// sockets, which the caller closes.
    pub(super) fn open_channel(
        &mut self,
        socket: ConnectionId,
        security: &ChannelSecurity,
        timeout: Duration,
        now: Instant,
    ) -> Vec<ConnectionId> {
        let HandshakeHints { may_require_sasl, first_version } = self.next_handshake;
        let first_version = first_version.unwrap_or_else(handshake::newest_version);
        let handshake =
            Handshake::new(first_version, self.broker.identity.clone(), security, may_require_sasl);

        let (address, others) = self.addresses.race.won(socket);
        self.addresses.connected = address;
        self.channel = Some(Channel::new(socket, handshake, now));
        self.state = ConnectionState::CheckingApiVersions;
        self.setup.note_connected(now + timeout);
        others
    }

    /// Handles a completed handshake, or a repeated login.
    pub(super) fn note_ready(&mut self, now: Instant) {
        let Some(channel) = &mut self.channel else {
            return bug!("a handshake has ended without a socket");
        };

        // A repeated login must not keep an idle connection open.
        if self.state != ConnectionState::Ready {
            channel.last_used = now;
            self.setup.duration = now - self.setup.started_at;
        }

        self.state = ConnectionState::Ready;
        self.setup.note_ready();
        self.outage.end();
        self.addresses.other_clusters.clear();
        self.responsiveness.throttle_until(now + channel.handshake.throttle());

        let known = VersionRange::new(0, handshake::newest_version());
        self.next_handshake.first_version =
            channel.handshake.versions().latest(ApiKey::ApiVersions, known);
    }

    /// Handles a response.
    pub(super) fn note_response(
        &mut self,
        request: &InFlightRequest,
        floor: Option<Duration>,
        now: Instant,
    ) {
        self.sizes.on_round_trip(now - request.sent_at);
        if request.measures_link() {
            // The time on the link excludes the round trip, and the wait behind earlier requests.
            let started_at =
                (request.sent_at + self.sizes.round_trip()).max(self.responsiveness.answered_at);
            self.sizes.on_produce_response(request.bytes, now - started_at);
            self.responsiveness.note_progress(now);
        }

        self.responsiveness.note_response(request, floor, now);
    }

    /// Handles a throttle time. The broker reads no requests until that time has passed, so the
    /// timeout of a produce request in flight starts only then (behaviour unhealthy_61).
    pub(super) fn throttle(&mut self, time: Duration, now: Instant) {
        self.responsiveness.throttle_until(now + time);
        self.sizes.on_throttle(time);
        if self.oldest().is_some_and(InFlightRequest::measures_link) {
            self.responsiveness.note_progress(now + time);
        }
    }

    /// Handles a connection that was closed by the broker. If that happened instead of an
    /// ApiVersions response, returns an explanation. The next handshake then starts with version 0,
    /// because some brokers and proxies close the connection if they do not know the version.
    pub(super) fn note_hang_up(&mut self, reason: &str, has_tls: bool) -> Option<String> {
        if self.oldest()?.api == ApiKey::SaslAuthenticate {
            return Some(format!(
                "no response to the login ({reason}): some brokers refuse wrong credentials this \
                 way"
            ));
        }

        let asked = self.oldest().filter(|oldest| oldest.api == ApiKey::ApiVersions)?.version;
        self.next_handshake.first_version = if asked > 0 { Some(0) } else { None };
        let tls = if has_tls { "with" } else { "without" };
        Some(format!(
            "no response to ApiVersions ({reason}): is this the listener of a Kafka broker {tls} \
             TLS?"
        ))
    }

    /// Handles the end of a connection or attempt. Returns the channel, if there was one.
    pub(super) fn note_end(
        &mut self,
        is_wanted: bool,
        backoffs: &Backoffs,
        rng: &mut SmallRng,
        now: Instant,
    ) -> Option<Channel> {
        if self.channel.is_some() {
            self.addresses.note_end(is_wanted);
        }

        self.state = ConnectionState::Disconnected;
        self.setup.note_end(is_wanted, backoffs, rng, now);

        // The broker mutes only the old connection. If the quota is still exceeded, its next
        // response says so.
        self.responsiveness.throttled_until = self.responsiveness.throttled_until.min(now);
        self.channel.take()
    }
}
