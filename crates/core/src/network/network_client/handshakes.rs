//! Runs the handshake of each connection, and logs in again before a session ends (KIP-368).

use std::time::Duration;

use bytes::Bytes;
use milena_protocol::ApiKey;
use rand::RngExt;

use super::{
    ConnectionId, ConnectionState, DisconnectCause, InFlightRequest, NetworkClient, NodeLane,
    NodeStateChange, Purpose, StateChange,
};
use crate::authentication::{AuthenticationFailure, SaslBytes, SaslCommand};
use crate::engine::Command;
use crate::network::OutboundRequest;
use crate::network::handshake::{HandshakeAction, HandshakeError, HandshakeInput, frame_token};
use crate::time::Instant;

/// A shorter session gets a new connection, because Kafka refuses two logins on one connection within a second.
const RENEWABLE_LIFETIME_MIN: Duration = Duration::from_secs(2);
/// A connection is used at least this long, so that a very short session cannot cause logins at full speed.
const SESSION_USE_MIN: Duration = Duration::from_millis(100);

impl NetworkClient {
    /// Takes the next step of a connection's handshake.
    pub(super) fn shake_hands(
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
            timeout: self.request_timeout,
            may_wait: Duration::ZERO,
            expects_response: true,
            repeatable: None,
            is_repeated: false,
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

    /// Handles the end of a handshake. A backup connection stays unused until it has to replace the silent one.
    fn handshake_done(&mut self, node: NodeLane, connection: ConnectionId, now: Instant) {
        let is_main = self.is_main(node, connection);
        let Some(state) = self.nodes.get_mut(node) else { return };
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
        if is_main {
            state.ready(now);
            self.clear_suspicion(node);
            self.note_change(node, StateChange::Ready);
            self.drop_retiring(now);
        }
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
            && let Some(address) = state.last_address
        {
            state.other_clusters.note(address, id);
        }
        let cause = match *error {
            HandshakeError::Decode(_) => DisconnectCause::ProtocolViolation,
            HandshakeError::Misrouted { .. } => DisconnectCause::Misrouted,
            // The connection has worked before. Callers get an error only if a new one fails too.
            _ if self.state(node) == ConnectionState::Ready => DisconnectCause::Lost,
            HandshakeError::Authentication { code, is_retriable: false, .. } => {
                DisconnectCause::AuthenticationFailed(code)
            }
            _ => DisconnectCause::SetupFailed,
        };
        self.end_channel(node, connection, cause, &error.to_string(), now);
        if matches!(cause, DisconnectCause::AuthenticationFailed(_)) && !self.is_logged_in() {
            // Find out now whether the other brokers refuse too (security_30, security_31).
            let untried = self.nodes.mains().filter(|(_, state)| !state.has_failed_to_connect());
            for other in untried.map(|(id, _)| id).collect::<Vec<_>>() {
                self.ready(other, now);
            }
        }
    }

    /// A former bootstrap address does not count: a certificate may have its name, but not the names in the metadata.
    fn is_logged_in(&self) -> bool {
        self.nodes.iter().any(|(_, state)| !state.retiring && state.state == ConnectionState::Ready)
    }

    /// Returns the error for all callers, if after `change` all nodes have failed, at least one of them in the authentication.
    pub(crate) fn refusal_of_all_nodes(&self, change: &NodeStateChange) -> Option<AuthenticationFailure> {
        if !matches!(change.change, StateChange::Disconnected { .. }) || self.is_logged_in() {
            return None;
        }
        let has_failed = |id| self.nodes.lanes(id).any(|(_, state)| state.has_failed_to_connect());
        let earlier = || self.nodes.iter().find_map(|(_, state)| state.refusal());
        let failure = change.authentication_failure().or_else(earlier)?;
        self.nodes.mains().all(|(id, state)| state.retiring || has_failed(id)).then_some(failure)
    }

    /// Logs in again, or closes the connection if its session is too short for that. No request is in flight.
    pub(super) fn renew_session(&mut self, node: NodeLane, now: Instant) {
        let deadline = now + self.handshake_timeout();
        let Some(state) = self.nodes.get_mut(node) else { return };
        let Some(channel) = &mut state.channel else { return };
        if channel.handshake.session_lifetime() < Some(RENEWABLE_LIFETIME_MIN) {
            return self.disconnect(node, DisconnectCause::Dropped, "the SASL session ends", now);
        }
        tracing::debug!(node = node.id, address = %state.address, "logging in again before the SASL session ends");
        state.setup_deadline = deadline;
        channel.handshake.repeat_login(&self.security);
        let connection = channel.id;
        self.metrics.note_renewal(connection, now);
        self.shake_hands(node, connection, HandshakeInput::Start, now);
    }

    /// Handles a connection that the broker or the network has closed, and explains it if the settings may be the cause.
    pub(super) fn handle_hang_up(
        &mut self,
        node: NodeLane,
        connection: ConnectionId,
        reason: &str,
        now: Instant,
    ) {
        let may_lack_login =
            self.security.mechanism.is_none() && !self.was_bootstrapped && self.is_main(node, connection);
        let Some(state) = self.nodes.get_mut(node) else { return };
        let was_checked = std::mem::take(&mut state.may_require_sasl);
        if state.state == ConnectionState::CheckingApiVersions {
            let explained = state.note_hang_up(reason, self.security.has_tls);
            return self.end_channel(
                node,
                connection,
                DisconnectCause::SetupFailed,
                explained.as_deref().unwrap_or(reason),
                now,
            );
        }
        let knows_sasl = state
            .channel
            .as_ref()
            .is_some_and(|channel| channel.handshake.versions().versions(ApiKey::SaslHandshake).is_some());
        state.may_require_sasl = may_lack_login && knows_sasl && !was_checked && state.in_flight() > 0;
        let cause =
            if state.may_require_sasl { DisconnectCause::FirstRequestDropped } else { DisconnectCause::Lost };
        self.end_channel(node, connection, cause, reason, now);
    }
}
