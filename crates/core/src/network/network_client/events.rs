//! Handles the driver's events, and runs the handshake of each connection.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use milena_protocol::{ApiKey, DecodeError, Decoder, decode_response_header};
use rand::RngExt;

use super::{
    ConnectionId, ConnectionState, DisconnectCause, InFlightRequest, Lane, NetworkClient, NodeId, NodeLane,
    NodeStateChange, Purpose, StateChange,
};
use crate::authentication::{AuthenticationFailure, SaslBytes, SaslCommand};
use crate::engine::{Command, Event};
use crate::invariant::bug;
use crate::network::handshake::{HandshakeAction, HandshakeError, HandshakeInput, frame_token};
use crate::network::{OutboundRequest, Response};
use crate::time::Instant;

/// The limit for the array elements of a response in a handshake. The longest real array has the brokers of the cluster.
const HANDSHAKE_ELEMENTS_MAX: usize = 1 << 16;

/// After the handshake, a response may have one array element for every this many bytes of milena.response.max.bytes. By default, that is
/// enough for the metadata of 400,000 partitions with three replicas.
const BYTES_PER_ELEMENT: usize = 32;

/// The minimum limit for array elements. Fetch responses may exceed milena.response.max.bytes, so a low value of that setting must not
/// reject them.
const ELEMENTS_ALWAYS_ALLOWED: usize = 1 << 20;

impl NetworkClient {
    /// Handles an event of the driver. Events of closed connections are ignored.
    pub fn handle_event(&mut self, event: Event, now: Instant) {
        self.metrics.note_event(&event, now);
        match event {
            Event::Resolved { node, host, result } => {
                let result = result.and_then(|addresses| self.keep_family(addresses));
                self.handle_resolved(node, &host, &result, now);
            }
            Event::Connected { connection } => self.handle_connected(connection, now),
            Event::Received { connection, frame } => self.handle_received(connection, frame, now),
            Event::Transmitted { connection } => self.handle_transmitted(connection, now),
            Event::Disconnected { connection, reason, .. } => {
                self.handle_disconnected(connection, &reason, now);
            }
            Event::TlsFailed { connection, reason, is_wrong_protocol } => {
                let Some(node) = self.nodes.node_of(connection) else { return };
                if self.state(node) == ConnectionState::Ready {
                    // Both sides have accepted each other, so this is no failed authentication (behaviour security_61).
                    return self.disconnect(node, DisconnectCause::Lost, &reason, now);
                }
                let error = HandshakeError::Authentication {
                    code: None,
                    reason,
                    is_retriable: false,
                    is_wrong_protocol,
                };
                self.fail_handshake(node, connection, &error, now);
            }
            Event::Sasl { connection, step } => {
                let Some(node) = self.nodes.node_of(connection) else { return };
                self.shake_hands(node, connection, HandshakeInput::Sasl(step), now);
            }
            Event::Progressed { connection } => self.handle_progressed(connection, now),
            Event::JobEnded(_) => {}
        }
    }

    /// Passes the addresses to all connections of the node that wait for them.
    fn handle_resolved(
        &mut self,
        id: NodeId,
        host: &str,
        result: &Result<Vec<SocketAddr>, String>,
        now: Instant,
    ) {
        let lanes: Vec<NodeLane> = self.nodes.lanes(id).map(|(node, _)| node).collect();
        for node in lanes {
            self.connection_resolved(node, host, result, now);
        }
    }

    fn keep_family(&self, mut addresses: Vec<SocketAddr>) -> Result<Vec<SocketAddr>, String> {
        let family @ ("v4" | "v6") = self.address_family else { return Ok(addresses) };
        addresses.retain(|address| address.is_ipv4() == (family == "v4"));
        if addresses.is_empty() { Err(format!("the host has no IP{family} address")) } else { Ok(addresses) }
    }

    fn connection_resolved(
        &mut self,
        node: NodeLane,
        host: &str,
        result: &Result<Vec<SocketAddr>, String>,
        now: Instant,
    ) {
        let Some(state) = self.nodes.get_mut(node) else { return };
        if *state.broker.node.host != *host {
            return;
        }
        state.addresses.note_lookup(now);
        if state.state != ConnectionState::Connecting || !state.addresses.race.is_empty() {
            return self.follow_addresses(node, result.as_deref().unwrap_or_default(), now);
        }
        match result {
            Ok(addresses) if !addresses.is_empty() => {
                state.addresses.set_resolved(addresses.clone());
                self.begin_attempt(node, now);
            }
            Ok(_) => self.connect_failed(node, &format!("the name `{host}` has no address"), now),
            Err(reason) => self.connect_failed(node, &format!("cannot resolve `{host}`: {reason}"), now),
        }
    }

    /// Moves a connection, or an attempt to connect, to the addresses that a lookup has found (behaviour connections_60).
    ///
    /// A broker in Kubernetes or a cloud often returns under the same name at a new address, while the old address drops all packets. The
    /// open connection would then stay silent for request.timeout.ms, so the client closes it.
    ///
    /// This must do no harm if the broker is only slow, and its name returns other addresses with each lookup, as that of a load balancer
    /// can. So the client waits if a request in flight must not be processed twice, like a produce request without idempotence. It also
    /// waits for request.timeout.ms after it has closed a connection in this way, and after each late response. Otherwise a broker that
    /// needs 3 s for a response would lose each connection after a second, and never get to respond.
    ///
    /// `addresses` is empty after a failed lookup, which proves nothing.
    fn follow_addresses(&mut self, node: NodeLane, addresses: &[SocketAddr], now: Instant) {
        if addresses.is_empty() {
            return;
        }
        let is_unresponsive = self.is_unresponsive_for(node);
        let Some(state) = self.nodes.expected_mut(node) else { return };
        if let Some(channel) = &state.channel {
            let has_moved =
                state.addresses.connected.is_some_and(|connected| !addresses.contains(&connected));
            // The end of a share session would release its records, even if no request is in flight.
            let is_safe_to_close = channel.in_flight.are_repeatable() && node.lane != Lane::Share;
            if is_unresponsive && has_moved && is_safe_to_close && now >= state.addresses.may_follow_name_at {
                state.addresses.may_follow_name_at = now + self.request_timeout;
                tracing::info!(node = node.id, address = %state.broker.address, "the broker is not responding, and its host name now resolves to a new address: \
                     reconnecting");
                let reason = "it does not respond, and its name has a new address";
                self.disconnect(node, DisconnectCause::Abandoned, reason, now);
            }
        } else if state.state == ConnectionState::Connecting && state.addresses.race.update(addresses) {
            self.begin_attempt(node, now);
        }
    }

    /// Handles a failed attempt: tries the next address immediately. After the last one, waits for the backoff and looks the name up again
    /// (behaviour connections_16).
    pub(super) fn connect_failed(&mut self, node: NodeLane, reason: &str, now: Instant) {
        let Some(state) = self.nodes.expected_mut(node) else { return };
        state.setup.note_failed_connect();
        if state.addresses.race.has_untried() {
            self.begin_attempt(node, now);
        } else {
            self.disconnect(node, DisconnectCause::SetupFailed, reason, now);
        }
    }

    fn handle_connected(&mut self, connection: ConnectionId, now: Instant) {
        let timeout = self.handshake_timeout();
        let Some((node, state)) = self.nodes.of_socket(connection) else { return };
        if state.state != ConnectionState::Connecting {
            return bug!("{connection:?} has connected, but {node:?} does not wait for it");
        }
        let others = state.open_channel(connection, &self.security, timeout, now);
        others.into_iter().for_each(|other| self.drop_connection(other));
        self.shake_hands(node, connection, HandshakeInput::Start, now);
    }

    fn handle_transmitted(&mut self, connection: ConnectionId, now: Instant) {
        let Some((node, state)) = self.nodes.of_socket(connection) else { return };
        let Some(channel) = state.channel_mut(connection) else { return };
        channel.last_used = now;
        if let Some(written) = channel.in_flight.take_written() {
            self.complete(node, &written, Ok(response_to(&written, Bytes::new(), self.max_response_size)));
            if self.in_flight(node) == 0 {
                // With acks=0 no response will show that the broker is alive.
                self.mark_responsive(node, now);
            }
        }
    }

    fn handle_progressed(&mut self, connection: ConnectionId, now: Instant) {
        let Some((node, state)) = self.nodes.of_socket(connection) else { return };
        let Some(channel) = state.channel_mut(connection) else { return };
        channel.receiving_since.get_or_insert(now);
        state.responsiveness.note_progress(now);
        self.mark_responsive(node, now);
    }

    fn handle_received(&mut self, connection: ConnectionId, frame: Bytes, now: Instant) {
        let step_timeout = self.handshake_timeout();
        let Some((node, state)) = self.nodes.of_socket(connection) else { return };
        let Some(channel) = state.channel_mut(connection) else { return };
        let body = match channel.in_flight.next_to_answer() {
            None => Err("received a response without a request".to_owned()),
            Some(request) if request.purpose == Purpose::BareToken => Ok(frame),
            Some(request) => body_of(frame, request),
        };
        let body = match body {
            Ok(body) => body,
            Err(reason) => return self.disconnect(node, DisconnectCause::ProtocolViolation, &reason, now),
        };
        let Some(request) = channel.in_flight.take_answered() else {
            return bug!("{node:?} has lost the request of a response");
        };
        if !request.is_handshake() {
            channel.last_used = now;
        }
        let transfer_time = channel.receiving_since.take().map_or(Duration::ZERO, |since| now - since);
        if request.fetch_bytes.is_some() {
            state.sizes.on_fetch_response(body.len(), transfer_time);
        }
        let response = response_to(&request, body, self.max_response_size);
        state.note_response(&request, self.suspicion_floor, now);
        if request.is_handshake() {
            // Each step has its own timeout, as in Java. Otherwise a broker that needs 6 s for a response could never complete two steps.
            state.setup.deadline = Some(now + step_timeout);
            // The broker still counts as unresponsive: a broker that answers may still fail the handshake.
            self.shake_hands(node, connection, HandshakeInput::Response(&response), now);
        } else {
            self.mark_responsive(node, now);
            self.metrics.note_response(node.id, &request, now);
            self.complete(node, &request, Ok(response));
            self.drop_retiring(now);
        }
    }

    /// Closes a connection after a response that cannot be decoded. What follows on it cannot be trusted.
    pub fn undecodable(&mut self, node: impl Into<NodeLane>, error: &DecodeError, now: Instant) {
        let advice = match error {
            DecodeError::ElementLimit { .. } => "; raise milena.response.max.bytes",
            _ => "",
        };
        let reason = format!("cannot decode a response: {error}{advice}");
        self.disconnect(node.into(), DisconnectCause::ProtocolViolation, &reason, now);
    }

    fn handle_disconnected(&mut self, connection: ConnectionId, reason: &str, now: Instant) {
        let Some((node, state)) = self.nodes.of_socket(connection) else { return };
        if state.addresses.race.sockets().any(|opening| opening == connection) {
            let others = state.addresses.race.lost(connection);
            self.metrics.note_end(connection, reason);
            self.drop_connection(connection);
            if !others {
                self.connect_failed(node, reason, now);
            }
        } else {
            self.handle_hang_up(node, reason, now);
        }
    }
}

/// Returns the body of a response after checking that it belongs to `request`.
fn body_of(frame: Bytes, request: &InFlightRequest) -> Result<Bytes, String> {
    let mut decoder = Decoder::new(frame);
    let correlation_id = decode_response_header(&mut decoder, request.api, request.version)
        .map_err(|error| format!("cannot decode the response header: {error}"))?;
    if correlation_id != request.correlation_id {
        let expected = request.correlation_id;
        return Err(format!("received a response with correlation id {correlation_id}, expected {expected}"));
    }
    decoder.raw(decoder.remaining(), "ResponseBody").map_err(|error| error.to_string())
}

fn response_to(request: &InFlightRequest, body: Bytes, max_response_size: usize) -> Response {
    let elements_max = if request.is_handshake() {
        HANDSHAKE_ELEMENTS_MAX
    } else {
        (max_response_size / BYTES_PER_ELEMENT).max(ELEMENTS_ALWAYS_ALLOWED)
    };
    Response { version: request.version, body, elements_max }
}

/// The shortest SASL session that is renewed on its connection. A shorter one needs a new connection, because Kafka refuses two logins on
/// one connection within a second.
const RENEWABLE_LIFETIME_MIN: Duration = Duration::from_secs(2);
/// A connection is used at least this long, so that a very short session cannot cause logins at full speed.
const SESSION_USE_MIN: Duration = Duration::from_millis(100);

/// Handshakes, and new logins before a session ends (KIP-368).
impl NetworkClient {
    /// Takes the next step of a connection's handshake.
    fn shake_hands(
        &mut self,
        node: NodeLane,
        connection: ConnectionId,
        input: HandshakeInput<'_>,
        now: Instant,
    ) {
        if let Err(error) = self.try_handshake_step(node, connection, input, now) {
            self.fail_handshake(node, connection, &error, now);
        }
    }

    fn try_handshake_step(
        &mut self,
        node: NodeLane,
        connection: ConnectionId,
        input: HandshakeInput<'_>,
        now: Instant,
    ) -> Result<(), HandshakeError> {
        let correlation_id = self.next_correlation();
        let Some(channel) = self.nodes.get_mut(node).and_then(|state| state.channel_mut(connection)) else {
            return Ok(());
        };
        let in_flight = |purpose, api, version| InFlightRequest {
            purpose,
            correlation_id,
            api,
            version,
            sent_at: now,
            bytes: 0,
            fetch_bytes: None,
            timeout: self.request_timeout,
            may_wait: Duration::ZERO,
            expects_response: true,
            may_repeat: true,
        };
        let sasl = |command| Command::Sasl { connection, command };
        match channel.handshake.next(input)? {
            None => self.handshake_done(node, connection, now),
            Some(HandshakeAction::Send(request, version)) => {
                let frame = request.encode(version, correlation_id, &self.client_id)?;
                self.commands.push_back(
                    channel.transmit(in_flight(Purpose::Handshake, request.api_key(), version), frame),
                );
            }
            Some(HandshakeAction::AskMechanism(command)) => self.commands.push_back(sasl(command)),
            Some(HandshakeAction::SendToken(token, version)) => {
                self.commands.push_back(sasl(frame_token(
                    token.bytes,
                    version,
                    correlation_id,
                    &self.client_id,
                )?));
                let api = ApiKey::SaslAuthenticate;
                match version {
                    Some(version) => channel.in_flight.push(in_flight(Purpose::Handshake, api, version)),
                    None if token.has_reply => channel.in_flight.push(in_flight(Purpose::BareToken, api, 0)),
                    None => self.commands.push_back(sasl(SaslCommand::Reply(SaslBytes(Bytes::new())))),
                }
            }
        }
        Ok(())
    }

    /// Handles the end of a handshake.
    fn handshake_done(&mut self, node: NodeLane, connection: ConnectionId, now: Instant) {
        let Some(state) = self.nodes.expected_mut(node) else { return };
        if let Some(channel) = state.channel_mut(connection) {
            let can_renew = channel
                .handshake
                .versions()
                .versions(ApiKey::SaslAuthenticate)
                .is_some_and(|range| range.max > 0);
            self.metrics.note_login(connection, self.security.mechanism.is_some() && !can_renew, now);
            channel.renew_at = channel.handshake.session_lifetime().map_or(Instant::FAR_FUTURE, |lifetime| {
                now + lifetime.mul_f64(self.rng.random_range(0.85..0.95)).max(SESSION_USE_MIN)
            });
        }
        state.note_ready(now);
        self.mark_responsive(node, now);
        self.note_change(node, StateChange::Ready);
        self.drop_retiring(now);
    }

    fn fail_handshake(
        &mut self,
        node: NodeLane,
        connection: ConnectionId,
        error: &HandshakeError,
        now: Instant,
    ) {
        if matches!(error, HandshakeError::Authentication { .. }) {
            self.metrics.note_failed_login(connection, now);
        }
        if let HandshakeError::Misrouted { found: Some(id), .. } = error
            && let Some(state) = self.nodes.get_mut(node)
            && let Some(address) = state.addresses.connected
        {
            state.addresses.other_clusters.note(address, id);
        }
        let cause = match *error {
            HandshakeError::Decode(_) => DisconnectCause::ProtocolViolation,
            HandshakeError::Misrouted { .. } => DisconnectCause::Misrouted,
            // The connection has worked before. Callers get an error only if a new one fails too.
            _ if self.state(node) == ConnectionState::Ready => DisconnectCause::Lost,
            HandshakeError::Authentication { code, is_retriable: false, is_wrong_protocol, .. } => {
                DisconnectCause::AuthenticationFailed { code, is_wrong_protocol }
            }
            _ => DisconnectCause::SetupFailed,
        };
        self.disconnect(node, cause, &error.to_string(), now);
        if matches!(cause, DisconnectCause::AuthenticationFailed { .. }) && !self.is_logged_in() {
            // Find out now whether the other brokers refuse too (behaviours security_30, security_31).
            let untried = self.nodes.mains().filter(|(_, state)| !state.has_failed_to_connect());
            for other in untried.map(|(id, _)| id).collect::<Vec<_>>() {
                self.ready(other, now);
            }
        }
    }

    /// Whether any connection has completed its handshake. A retiring bootstrap connection does not count, because a certificate may be
    /// valid for the bootstrap name but not for the advertised names.
    fn is_logged_in(&self) -> bool {
        self.nodes.iter().any(|(_, state)| !state.broker.is_retiring && state.state == ConnectionState::Ready)
    }

    /// Returns the error for all callers if, after `change`, every node has failed and at least one failure was an authentication error.
    pub(crate) fn authentication_failure_of_all_nodes(
        &self,
        change: &NodeStateChange,
    ) -> Option<AuthenticationFailure> {
        if !matches!(change.change, StateChange::Disconnected { .. }) || self.is_logged_in() {
            return None;
        }
        let has_failed = |id| self.nodes.lanes(id).any(|(_, state)| state.has_failed_to_connect());
        let earlier = || self.nodes.iter().find_map(|(_, state)| state.authentication_failure());
        let failure = change.authentication_failure().or_else(earlier)?;
        self.nodes.mains().all(|(id, state)| state.broker.is_retiring || has_failed(id)).then_some(failure)
    }

    /// Logs in again, or closes the connection if its session is too short for that. No request is in flight.
    pub(super) fn renew_session(&mut self, node: NodeLane, now: Instant) {
        let deadline = now + self.handshake_timeout();
        let Some(state) = self.nodes.expected_mut(node) else { return };
        let Some(channel) = &mut state.channel else { return bug!("{node:?} has a session, but no socket") };
        if channel.handshake.session_lifetime() < Some(RENEWABLE_LIFETIME_MIN) {
            return self.disconnect(
                node,
                DisconnectCause::Dropped,
                "the SASL session is about to expire",
                now,
            );
        }
        tracing::debug!(node = node.id, address = %state.broker.address, "re-authenticating before the SASL session expires");
        state.setup.deadline = Some(deadline);
        channel.handshake.repeat_login(&self.security);
        let connection = channel.id;
        self.metrics.note_renewal(connection, now);
        self.shake_hands(node, connection, HandshakeInput::Start, now);
    }

    /// Handles a connection that the broker or the network has closed, and explains it if the settings may be the cause.
    fn handle_hang_up(&mut self, node: NodeLane, reason: &str, now: Instant) {
        let may_lack_login = self.security.mechanism.is_none() && !self.was_bootstrapped;
        let Some(state) = self.nodes.expected_mut(node) else { return };
        let was_checked = std::mem::take(&mut state.next_handshake.may_require_sasl);
        if state.state == ConnectionState::CheckingApiVersions {
            let explained = state.note_hang_up(reason, self.security.has_tls);
            return self.disconnect(
                node,
                DisconnectCause::SetupFailed,
                explained.as_deref().unwrap_or(reason),
                now,
            );
        }
        let knows_sasl = state
            .channel
            .as_ref()
            .is_some_and(|channel| channel.handshake.versions().versions(ApiKey::SaslHandshake).is_some());
        state.next_handshake.may_require_sasl =
            may_lack_login && knows_sasl && !was_checked && state.in_flight() > 0;
        let cause = if state.next_handshake.may_require_sasl {
            DisconnectCause::FirstRequestDropped
        } else {
            DisconnectCause::Lost
        };
        self.disconnect(node, cause, reason, now);
    }
}
