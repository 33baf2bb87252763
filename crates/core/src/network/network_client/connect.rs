//! How a connection becomes ready: the DNS lookup, the sockets and the handshake.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use milena_protocol::ApiKey;
use rand::RngExt;

use super::NetworkClient;
use super::state_change::{DisconnectCause, NodeStateChange, StateChange};
use crate::authentication::{AuthenticationFailure, SaslBytes, SaslCommand};
use crate::engine::Command;
use crate::invariant::bug;
use crate::network::channel::{InFlightRequest, Purpose};
use crate::network::connect_race::ConnectRace;
use crate::network::handshake::{HandshakeAction, HandshakeError, HandshakeInput, frame_token};
use crate::network::node_connection::{NO_CREDENTIALS, NodeConnection};
use crate::network::{ConnectionId, ConnectionState, Lane, NodeId, NodeLane, OutboundRequest};
use crate::time::Instant;

/// The shortest SASL session that is renewed on its connection. A shorter one needs a new connection, because Kafka refuses two logins on
/// one connection within a second.
const RENEWABLE_LIFETIME_MIN: Duration = Duration::from_secs(2);

/// A connection is used at least this long, so that a very short session cannot cause logins at full speed.
const SESSION_USE_MIN: Duration = Duration::from_millis(100);

impl NetworkClient {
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

    pub(super) fn begin_attempt(&mut self, node: NodeLane, now: Instant) {
        let Some(state) = self.nodes.expected_mut(node) else { return };
        match state.begin_attempt(&self.settings.backoffs, &mut self.rng, now) {
            None => self.start_lookup(node),
            Some(address) => self.open_socket(node, address, ConnectRace::began),
        }
    }

    pub(super) fn start_lookup(&mut self, node: NodeLane) {
        let Some(state) = self.nodes.expected_mut(node) else { return };
        state.addresses.is_resolving = true;
        let (host, port) = (Arc::clone(&state.broker.node.host), state.broker.node.port);
        self.output.push_command(Command::Resolve { node: node.id, host, port });
    }

    /// Passes the addresses to all connections of the node that wait for them.
    pub(super) fn handle_resolved(
        &mut self,
        id: NodeId,
        host: &str,
        result: &Result<Vec<SocketAddr>, String>,
        now: Instant,
    ) {
        let lanes: Vec<NodeLane> = self.nodes.lanes(id).map(|(node, _)| node).collect();
        for node in lanes {
            self.handle_lookup_result(node, host, result, now);
        }
    }

    fn handle_lookup_result(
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
            Ok(_) => self.handle_failed_connect(node, &format!("the name `{host}` has no address"), now),
            Err(reason) => {
                self.handle_failed_connect(node, &format!("cannot resolve `{host}`: {reason}"), now)
            }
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
                state.addresses.may_follow_name_at = now + self.settings.request_timeout;
                tracing::info!(node = node.id, address = %state.broker.address, "the broker is not responding, and its host name now resolves to a new address: \
                     reconnecting");
                let reason = "it does not respond, and its name has a new address";
                self.disconnect(node, DisconnectCause::Abandoned, reason, now);
            }
        } else if state.state == ConnectionState::Connecting && state.addresses.race.update(addresses) {
            self.begin_attempt(node, now);
        }
    }

    fn open_socket(
        &mut self,
        node: NodeLane,
        address: SocketAddr,
        began: impl Fn(&mut ConnectRace, ConnectionId, SocketAddr),
    ) {
        let Some(state) = self.nodes.expected_mut(node) else { return };
        let connection = self.ids.next_connection();
        began(&mut state.addresses.race, connection, address);
        let host = Arc::clone(&state.broker.node.host);
        self.nodes.bind(node, connection);
        self.output.push_command(Command::Connect { connection, node: node.id, host, address });
    }

    /// Tries an address of the host again in parallel, because none of them has responded.
    pub(super) fn retry_address(&mut self, node: NodeLane, now: Instant) {
        let next = self.nodes.expected_mut(node).and_then(|state| state.addresses.race.next_retry(now));
        let Some((address, before)) = next else { return };
        if let Some(before) = before {
            self.close_socket(before);
        }
        self.open_socket(node, address, ConnectRace::record_retry);
        // The host may have a new address (behaviour connections_60). The attempts do not wait for the response, because DNS may be down too.
        if self.nodes.get(node).is_some_and(|state| !state.addresses.is_resolving) {
            self.start_lookup(node);
        }
    }

    /// Handles a failed attempt: tries the next address immediately. After the last one, waits for the backoff and looks the name up again
    /// (behaviour connections_16).
    pub(super) fn handle_failed_connect(&mut self, node: NodeLane, reason: &str, now: Instant) {
        let Some(state) = self.nodes.expected_mut(node) else { return };
        state.setup.note_failed_connect();
        if state.addresses.race.has_untried() {
            self.begin_attempt(node, now);
        } else {
            self.disconnect(node, DisconnectCause::SetupFailed, reason, now);
        }
    }

    pub(super) fn handle_setup_timeout(&mut self, node: NodeLane, now: Instant) {
        let state = self.nodes.get(node).map(|state| (state.state, state.addresses.race.is_empty()));
        match state {
            Some((ConnectionState::Connecting, false)) => {
                // Give up the last address, so that the next one can start.
                let last = self.nodes.get_mut(node).and_then(|state| state.addresses.race.give_up_last());
                last.into_iter().for_each(|connection| self.close_socket(connection));
                self.handle_failed_connect(node, "no answer to the connection request", now);
            }
            Some((ConnectionState::Connecting, true)) => {
                self.handle_failed_connect(node, "no answer from DNS", now);
            }
            _ if self.nodes.get(node).is_some_and(NodeConnection::awaits_credentials) => {
                self.disconnect(node, DisconnectCause::SetupFailed, NO_CREDENTIALS, now);
            }
            _ => {
                let reason = "it accepts connections, but does not answer on them";
                self.disconnect(node, DisconnectCause::SetupFailed, reason, now);
            }
        }
    }

    pub(super) fn handle_connected(&mut self, connection: ConnectionId, now: Instant) {
        let timeout = self.settings.handshake_timeout();
        let Some((node, state)) = self.nodes.of_socket(connection) else { return };
        if state.state != ConnectionState::Connecting {
            return bug!("{connection:?} has connected, but {node:?} does not wait for it");
        }
        let others = state.open_channel(connection, &self.settings.security, timeout, now);
        others.into_iter().for_each(|other| self.close_socket(other));
        self.continue_handshake(node, connection, HandshakeInput::Start, now);
    }

    /// Takes the next step of a connection's handshake.
    pub(super) fn continue_handshake(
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
        let correlation_id = self.ids.next_correlation();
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
            timeout: self.settings.request_timeout,
            may_wait: Duration::ZERO,
            expects_response: true,
            may_repeat: true,
        };
        let sasl = |command| Command::Sasl { connection, command };
        match channel.handshake.next(input)? {
            None => self.finish_handshake(node, connection, now),
            Some(HandshakeAction::Send(request, version)) => {
                let frame = request.encode(version, correlation_id, &self.settings.client_id)?;
                self.output.push_command(
                    channel.transmit(in_flight(Purpose::Handshake, request.api_key(), version), frame),
                );
            }
            Some(HandshakeAction::AskMechanism(command)) => self.output.push_command(sasl(command)),
            Some(HandshakeAction::SendToken(token, version)) => {
                self.output.push_command(sasl(frame_token(
                    token.bytes,
                    version,
                    correlation_id,
                    &self.settings.client_id,
                )?));
                let api = ApiKey::SaslAuthenticate;
                match version {
                    Some(version) => channel.in_flight.push(in_flight(Purpose::Handshake, api, version)),
                    None if token.has_reply => channel.in_flight.push(in_flight(Purpose::BareToken, api, 0)),
                    None => self.output.push_command(sasl(SaslCommand::Reply(SaslBytes(Bytes::new())))),
                }
            }
        }
        Ok(())
    }

    /// Handles the end of a handshake.
    fn finish_handshake(&mut self, node: NodeLane, connection: ConnectionId, now: Instant) {
        let Some(state) = self.nodes.expected_mut(node) else { return };
        if let Some(channel) = state.channel_mut(connection) {
            let can_renew = channel
                .handshake
                .versions()
                .versions(ApiKey::SaslAuthenticate)
                .is_some_and(|range| range.max > 0);
            self.metrics.note_login(connection, self.settings.has_sasl() && !can_renew, now);
            channel.renew_at = channel.handshake.session_lifetime().map_or(Instant::FAR_FUTURE, |lifetime| {
                now + lifetime.mul_f64(self.rng.random_range(0.85..0.95)).max(SESSION_USE_MIN)
            });
        }
        state.note_ready(now);
        self.mark_responsive(node, now);
        self.note_change(node, StateChange::Ready);
        self.remove_retired_nodes(now);
    }

    pub(super) fn fail_handshake(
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
        let deadline = now + self.settings.handshake_timeout();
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
        channel.handshake.repeat_login(&self.settings.security);
        let connection = channel.id;
        self.metrics.note_renewal(connection, now);
        self.continue_handshake(node, connection, HandshakeInput::Start, now);
    }
}
