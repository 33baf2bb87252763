//! How connections end, and how their requests in flight fail.
//!
//! Every connection and every attempt to connect ends in `disconnect`, whether the broker, a
//! timeout or the client ends it. The [`DisconnectCause`] decides what follows for the node:
//!
//! | cause | reconnect backoff | unresponsive afterwards | smaller requests and fetches |
//! |---|---|---|---|
//! | `Idle`, `Dropped` | no | no, and an earlier mark is removed | no |
//! | `SetupFailed`, `AuthenticationFailed`, `LoginRefused`, `Misrouted` | yes | yes | no |
//! | `Lost`, `FirstRequestDropped`, `RequestTimedOut` | yes | if a request was in flight | if a produce request or a fetch was in flight |
//! | `ProtocolViolation`, `Abandoned` | yes | if a request was in flight | no |
//!
//! Except in the first row, a node that was already unresponsive stays so. Nothing is sent again
//! here: the owner of a failed request decides that, because the broker may have processed it.

use std::sync::Arc;

use milena_protocol::{ApiKey, DecodeError};

use super::NetworkClient;
use super::state_change::{DisconnectCause, NodeStateChange, StateChange};
use crate::engine::Command;
use crate::network::channel::{Channel, InFlightRequests};
use crate::network::node_connection::NodeConnection;
use crate::network::outage::FailedAttempt;
use crate::network::size_controller::Failure;
use crate::network::{
    ConnectionId, ConnectionState, NodeId, NodeLane, RequestFailure, SizeController,
};
use crate::time::Instant;

impl NetworkClient {
    /// Closes the connection to a node and fails its requests in flight.
    pub fn close(&mut self, node: impl Into<NodeLane>, reason: &str, now: Instant) {
        self.disconnect(node.into(), DisconnectCause::Dropped, reason, now);
    }

    /// Closes all connections and fails their requests in flight.
    pub fn close_all(&mut self, now: Instant) {
        for node in self.nodes.ids() {
            self.disconnect(node, DisconnectCause::Dropped, "the client was closed", now);
        }
    }

    /// Returns the time until which closing the client could lose batches that were sent with
    /// acks=0 (behaviour unhealthy_69).
    ///
    /// Such batches can still be in the socket when they count as delivered. If a response then
    /// arrives at the closed socket, TCP resets the connection, and the broker loses what it has
    /// not read yet.
    ///
    /// That includes a broker that counts as unresponsive. On a slow link, a metadata request waits
    /// behind our own batches for seconds, so the broker gets that mark exactly when the most
    /// batches are at risk. If it is really dead, the request times out and ends the wait.
    pub(crate) fn may_lose_writes_until(&self) -> Instant {
        let mut until = Instant::ORIGIN;
        for channel in self.nodes.iter().filter_map(|(_, state)| state.channel.as_ref()) {
            let answer_by = channel.last_used + self.settings.request_timeout;
            until = until.max(channel.in_flight.may_lose_writes_until(answer_by));
        }
        until
    }

    /// Closes a connection after a response that cannot be decoded. What follows on it cannot be
    /// trusted.
    pub fn undecodable(&mut self, node: impl Into<NodeLane>, error: &DecodeError, now: Instant) {
        let advice = match error {
            DecodeError::ElementLimit { .. } => "; raise milena.response.max.bytes",
            _ => "",
        };
        let reason = format!("cannot decode a response: {error}{advice}");
        self.disconnect(node.into(), DisconnectCause::ProtocolViolation, &reason, now);
    }

    /// Closes the connection to an unresponsive node whose responses are no longer needed. The node
    /// stays unresponsive. A new connection then checks whether it responds again. The old
    /// connection cannot show that, because the host may have restarted and forgotten it.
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

    /// Closes a connection on which a response arrives much more slowly than earlier ones did. The
    /// next fetch is then small.
    ///
    /// Returns when to call again, if no event comes before (behaviour consumer_77).
    pub(crate) fn abandon_slow_response(
        &mut self,
        node: impl Into<NodeLane>,
        now: Instant,
    ) -> Instant {
        let node = node.into();
        let Some(state) = self.nodes.get_mut(node) else { return Instant::FAR_FUTURE };
        let Some(Channel { receiving_since: Some(since), in_flight, .. }) = &state.channel else {
            return Instant::FAR_FUTURE;
        };

        let overdue_at = *since + state.sizes.fetch_patience();
        if now < overdue_at {
            return overdue_at;
        }

        tracing::info!(
            node = node.id,
            address = %state.broker.address,
            "the connection has slowed down: reducing the fetch size"
        );
        if let Some(bytes) = in_flight.largest_controlled_size() {
            state.sizes.on_failure(Failure::TimedOut, bytes);
        }
        self.close(node, "its response is too large for the link", now);
        Instant::FAR_FUTURE
    }

    /// Handles a socket that could not connect, or an open connection that the driver has lost.
    pub(super) fn handle_disconnected(
        &mut self,
        connection: ConnectionId,
        reason: &str,
        now: Instant,
    ) {
        let Some((node, state)) = self.nodes.of_socket(connection) else { return };
        let was_connecting = state.addresses.race.sockets().any(|socket| socket == connection);
        if !was_connecting {
            return self.handle_hang_up(node, reason, now);
        }

        let waits_for_other_sockets = state.addresses.race.lost(connection);
        self.metrics.note_end(connection, reason);
        self.close_socket(connection);
        if !waits_for_other_sockets {
            self.handle_failed_connect(node, reason, now);
        }
    }

    /// Handles a connection that the broker or the network has closed, and explains it if the
    /// settings may be the cause.
    fn handle_hang_up(&mut self, node: NodeLane, reason: &str, now: Instant) {
        let Some(state) = self.nodes.expected_mut(node) else { return };
        let has_asked_about_sasl = std::mem::take(&mut state.next_handshake.may_require_sasl);
        if state.state == ConnectionState::CheckingApiVersions {
            let explanation = state.note_hang_up(reason, self.settings.security.has_tls);
            let reason = explanation.as_deref().unwrap_or(reason);
            return self.disconnect(node, DisconnectCause::SetupFailed, reason, now);
        }

        // A SASL listener answers ApiVersions without a login, so the handshake of a client without
        // SASL succeeds. The broker then closes the connection at the first real request, and does
        // not say why. A broker that stops looks the same. So the next handshake asks whether the
        // listener requires a login, and the user gets an error that names security.protocol
        // instead of a timeout.
        //
        // There is no need to ask once a broker has returned metadata without a login, or if this
        // connection has already asked.
        let may_lack_login = !self.settings.has_sasl() && !self.was_bootstrapped;
        let can_ask_about_sasl = match &state.channel {
            Some(channel) => channel.handshake.versions().versions(ApiKey::SaslHandshake).is_some(),
            None => false,
        };
        if may_lack_login && can_ask_about_sasl && !has_asked_about_sasl && state.in_flight() > 0 {
            state.next_handshake.may_require_sasl = true;
            self.disconnect(node, DisconnectCause::FirstRequestDropped, reason, now);
        } else {
            self.disconnect(node, DisconnectCause::Lost, reason, now);
        }
    }

    /// Closes a node's connection or connection attempt, and fails all its requests in flight in
    /// order (behaviour connections_19). Does nothing if the node is unknown or already
    /// disconnected.
    pub(super) fn disconnect(
        &mut self,
        node: NodeLane,
        cause: DisconnectCause,
        reason: &str,
        now: Instant,
    ) {
        let Some(state) = self.nodes.get_mut(node) else { return };
        if state.state == ConnectionState::Disconnected {
            return;
        }

        // `note_end` resets the state and takes the requests in flight, so these facts are read
        // first.
        let unanswered_since = unanswered_since(state, cause);
        let has_worked =
            state.state == ConnectionState::Ready && cause != DisconnectCause::FirstRequestDropped;
        let is_retiring = state.broker.is_retiring;

        // If the host has reported another cluster earlier, this attempt has not confirmed that. An
        // outdated report must not make the client change its cluster.
        if cause == DisconnectCause::SetupFailed {
            state.addresses.other_clusters.clear();
        }

        // Remove the mark "unresponsive" when the client closes the connection by choice. It may
        // never use this connection again, and then no response could remove the mark.
        if cause.is_voluntary() && state.responsiveness.is_unresponsive() {
            state.responsiveness.unresponsive_since = None;
            self.responsiveness_changes += 1;
        }

        let is_wanted = !cause.is_voluntary();
        let channel = state.note_end(is_wanted, &self.settings.backoffs, &mut self.rng, now);
        let connecting_sockets = state.addresses.race.end();
        if let Some(channel) = channel {
            reduce_sizes(&mut state.sizes, &channel.in_flight, cause);
            self.metrics.note_end(channel.id, reason);
            self.close_socket(channel.id);
            self.fail_requests(node, channel.in_flight, cause, reason, now);
        }
        for socket in connecting_sockets {
            self.metrics.note_end(socket, reason);
            self.close_socket(socket);
        }

        let change = StateChange::Disconnected { cause, reason: reason.into() };
        let change = self.state_change(node, change);
        self.record_failure(&change, now);

        // The client concludes that no broker is reachable, or that none accepts its login, from
        // the last failure of each node. While this connection worked, the client may have had no
        // reason to try the others again. Suppose that broker 2 refused the login an hour ago, and
        // broker 1 restarts now. If that refusal still counted, all queued records would fail with
        // an authentication error.
        if has_worked {
            self.nodes.forget_recent_failures();
            self.login_outage.note_end_of_working_connection();
        }
        self.output.push_state_change(change);

        if let Some(since) = unanswered_since
            && self.settings.min_silence.is_some()
        {
            self.mark_unresponsive(node, now - since, now);
        }

        if is_retiring {
            self.nodes.remove(node);
        }
    }

    /// If `change` is a failure, remembers it as the reason why its node is unavailable, and logs a
    /// warning if one is due.
    fn record_failure(&mut self, change: &NodeStateChange, now: Instant) {
        let Some(description) = change.failure() else { return };
        let Some(state) = self.nodes.get_mut(change.node) else { return };

        state.outage.note_failure(&description);
        state.outage.recent_failure = Some(match change.authentication_failure() {
            Some(failure) => FailedAttempt::AuthenticationFailed(failure),
            None => FailedAttempt::Unreachable,
        });
        self.report_outage(change.node, now);
    }

    /// Closes one socket, and ignores its later events. The state of its node does not change.
    pub(super) fn close_socket(&mut self, connection: ConnectionId) {
        self.nodes.unbind(connection);
        // The driver ignores this command if the connection has already ended.
        self.output.push_command(Command::Close { connection });
    }

    /// Fails the requests of a connection that has ended, oldest first.
    ///
    /// A timeout closes the whole connection, because responses come in order and none can overtake
    /// the missing one. But only a request whose own timeout has passed is reported as timed out.
    /// If requests with a timeout of 30 s were sent at 0 s and at 20 s, the first one fails with
    /// `TimedOut` at 30 s, and the second one with `Disconnected`.
    fn fail_requests(
        &mut self,
        node: NodeLane,
        mut requests: InFlightRequests,
        cause: DisconnectCause,
        reason: &str,
        now: Instant,
    ) {
        let node_address = self.address(node);
        let reason: Arc<str> = reason.into();

        while let Some(request) = requests.pop_oldest() {
            let has_timed_out =
                cause == DisconnectCause::RequestTimedOut && now >= request.deadline();
            if cause != DisconnectCause::Dropped {
                self.metrics.note_failure(node.id, request.api, has_timed_out);
            }

            let node_address = Arc::clone(&node_address);
            let failure = if has_timed_out {
                RequestFailure::TimedOut { node_address, timeout: request.timeout }
            } else {
                RequestFailure::Disconnected { node_address, reason: Arc::clone(&reason) }
            };
            self.output.complete_request(node, &request, Err(failure));

            // The acks=0 requests that were written behind this one do not fail. The broker may
            // have read them, so a retry could duplicate their records, whereas acks=0 accepts the
            // loss of what was in a broken connection.
            self.output.complete_written_requests(node, &mut requests);
        }
    }
}

/// Returns since when the client has been waiting in vain on a connection that ends now. `None` if
/// the end does not make the node unresponsive. For example, a broker that closes an idle
/// connection has left nothing unanswered.
fn unanswered_since(state: &NodeConnection, cause: DisconnectCause) -> Option<Instant> {
    if cause.is_voluntary() {
        return None;
    }
    match state.oldest() {
        Some(oldest) => Some(oldest.sent_at),
        None if cause.is_setup_failure() => Some(state.setup.started_at),
        None => None,
    }
}

/// Makes the next produce requests or fetches smaller if the size of those in flight may have ended
/// the connection. A link can be too slow for a large request, and a proxy can close the connection
/// at a large response. The same size would then fail again forever.
fn reduce_sizes(sizes: &mut SizeController, in_flight: &InFlightRequests, cause: DisconnectCause) {
    let failure = match cause {
        DisconnectCause::RequestTimedOut => Failure::TimedOut,
        DisconnectCause::Lost | DisconnectCause::FirstRequestDropped => Failure::Closed,
        _ => return,
    };

    if let Some(bytes) = in_flight.largest_controlled_size() {
        sizes.on_failure(failure, bytes);
    }
}
