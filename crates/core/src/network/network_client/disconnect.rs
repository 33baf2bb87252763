//! How connections end, and how their requests in flight fail.

use std::sync::Arc;

use milena_protocol::{ApiKey, DecodeError};

use super::NetworkClient;
use super::state_change::{DisconnectCause, NodeStateChange, StateChange};
use crate::engine::Command;
use crate::network::channel::{Channel, InFlightRequests};
use crate::network::node_connection::NodeConnection;
use crate::network::outage::FailedAttempt;
use crate::network::size_controller::Failure;
use crate::network::{ConnectionId, ConnectionState, NodeId, NodeLane, RequestFailure};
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

    /// Whether a connection that has carried batches with acks=0 still expects a response. An unresponsive broker does not count.
    pub(crate) fn may_lose_writes(&self) -> bool {
        let responsive = self.nodes.iter().filter(|(_, state)| !state.responsiveness.is_unresponsive());
        responsive
            .filter_map(|(_, state)| state.channel.as_ref())
            .any(|channel| channel.in_flight.may_lose_writes())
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

    pub(super) fn handle_disconnected(&mut self, connection: ConnectionId, reason: &str, now: Instant) {
        let Some((node, state)) = self.nodes.of_socket(connection) else { return };
        if state.addresses.race.sockets().any(|opening| opening == connection) {
            let others = state.addresses.race.lost(connection);
            self.metrics.note_end(connection, reason);
            self.close_socket(connection);
            if !others {
                self.handle_failed_connect(node, reason, now);
            }
        } else {
            self.handle_hang_up(node, reason, now);
        }
    }

    /// Handles a connection that the broker or the network has closed, and explains it if the settings may be the cause.
    fn handle_hang_up(&mut self, node: NodeLane, reason: &str, now: Instant) {
        let may_lack_login = !self.settings.has_sasl() && !self.was_bootstrapped;
        let Some(state) = self.nodes.expected_mut(node) else { return };
        let was_checked = std::mem::take(&mut state.next_handshake.may_require_sasl);
        if state.state == ConnectionState::CheckingApiVersions {
            let explained = state.note_hang_up(reason, self.settings.security.has_tls);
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

    /// Closes a node's connection or connection attempt, and fails all its requests in flight in order (behaviour connections_19).
    pub(super) fn disconnect(&mut self, node: NodeLane, cause: DisconnectCause, reason: &str, now: Instant) {
        let Some(state) = self.nodes.get_mut(node) else { return };
        if state.state == ConnectionState::Disconnected {
            return;
        }
        if cause == DisconnectCause::SetupFailed {
            state.addresses.other_clusters.clear();
        }
        let unwanted = matches!(cause, DisconnectCause::Idle | DisconnectCause::Dropped);
        // A broker that has unanswered requests or fails the handshake counts as unresponsive.
        let unanswered_since = state.oldest().map(|oldest| oldest.sent_at);
        let has_setup_failed = matches!(
            cause,
            DisconnectCause::SetupFailed
                | DisconnectCause::Misrouted
                | DisconnectCause::AuthenticationFailed { .. }
        );
        let unanswered_since = unanswered_since.or(has_setup_failed.then_some(state.setup.started_at));
        if unwanted && state.responsiveness.unresponsive_since.take().is_some() {
            self.responsiveness_changes += 1;
        }
        let has_worked =
            state.state == ConnectionState::Ready && cause != DisconnectCause::FirstRequestDropped;
        let channel = state.note_end(!unwanted, &self.settings.backoffs, &mut self.rng, now);
        let retiring = state.broker.is_retiring;
        if let Some(bytes) = channel.as_ref().and_then(|channel| channel.in_flight.largest_controlled_size())
        {
            match cause {
                DisconnectCause::RequestTimedOut => state.sizes.on_failure(Failure::TimedOut, bytes),
                DisconnectCause::Lost | DisconnectCause::FirstRequestDropped => {
                    state.sizes.on_failure(Failure::Closed, bytes);
                }
                _ => {}
            }
        }
        let open = channel.iter().map(|channel| channel.id).chain(state.addresses.race.end());
        for connection in open.collect::<Vec<_>>() {
            self.metrics.note_end(connection, reason);
            self.close_socket(connection);
        }
        if let Some(channel) = channel {
            self.fail_requests(node, channel.in_flight, cause, reason, now);
        }
        let change = StateChange::Disconnected { cause, reason: reason.into() };
        let change = NodeStateChange { node, address: self.address(node), change };
        if let (Some(failure), Some(state)) = (change.failure(), self.nodes.get_mut(node)) {
            state.outage.note_failure(&failure);
            state.outage.recent_failure = Some(
                change
                    .authentication_failure()
                    .map_or(FailedAttempt::Unreachable, FailedAttempt::AuthenticationFailed),
            );
            self.warn_of_outage(node, now);
        }
        if has_worked {
            self.nodes.forget_recent_failures();
        }
        self.output.push_state_change(change);
        if let Some(since) = unanswered_since.filter(|_| !unwanted && self.settings.min_silence.is_some()) {
            self.mark_unresponsive(node, now - since, now);
        }
        if retiring {
            self.nodes.remove(node);
        }
    }

    pub(super) fn close_socket(&mut self, connection: ConnectionId) {
        self.nodes.unbind(connection);
        // The driver ignores this command if the connection has already ended.
        self.output.push_command(Command::Close { connection });
    }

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
            let timed_out = cause == DisconnectCause::RequestTimedOut && now >= request.deadline();
            if cause != DisconnectCause::Dropped {
                self.metrics.note_failure(node.id, request.api, timed_out);
            }
            let node_address = Arc::clone(&node_address);
            let failure = if timed_out {
                RequestFailure::TimedOut { node_address, timeout: request.timeout }
            } else {
                RequestFailure::Disconnected { node_address, reason: Arc::clone(&reason) }
            };
            self.output.complete_request(node, &request, Err(failure));
        }
    }
}
