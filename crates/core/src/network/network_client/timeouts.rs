//! Connections that are silent, idle or lost: timeouts, unresponsive brokers, and how requests in flight fail.

use std::sync::Arc;
use std::time::Duration;

use super::{
    ClientResponse, ConnectionId, ConnectionState, DisconnectCause, Lane, NetworkClient, NodeLane,
    NodeStateChange, Purpose, RequestFailure, StateChange,
};
use crate::engine::Command;
use crate::network::Response;
use crate::network::channel::{InFlightRequest, InFlightRequests};
use crate::network::node_connection::{NO_CREDENTIALS, NodeConnection};
use crate::network::outage::FailedAttempt;
use crate::network::size_controller::Failure;
use crate::time::Instant;

impl NetworkClient {
    /// Handles the timeouts that are due. The client calls it in each turn, after the events.
    pub fn poll(&mut self, now: Instant) {
        if self.next_timeout().is_none_or(|at| now < at) {
            return;
        }
        for node in self.nodes.ids() {
            self.check_silence(node, now);
            self.warn_if_unreachable(node, now);
            if self.nodes.get(node).is_some_and(|state| now >= state.lookup_at()) {
                self.resolve(node);
            }
            let Some(state) = self.nodes.get(node) else { continue };
            if state.setup.deadline.is_some_and(|deadline| now >= deadline) {
                self.setup_timed_out(node, now);
            } else if now >= state.addresses.race.next_at() {
                if state.addresses.race.has_untried() {
                    self.begin_attempt(node, now);
                } else {
                    self.retry_address(node, now);
                }
            } else if now >= state.next_deadline() {
                let reason = "no response within the request timeout";
                self.disconnect(node, DisconnectCause::RequestTimedOut, reason, now);
            } else if now >= state.replace_at() {
                tracing::info!(node = node.id, address = %state.broker.address, "the broker keeps denying that it is the leader or coordinator, contrary to the \
                     metadata: reconnecting");
                self.close(node, "it may lead to another broker", now);
            } else if now >= state.renew_at() {
                self.renew_session(node, now);
            }
        }
        self.close_idle(now);
    }

    /// The time of the next [`poll`](Self::poll), if no event comes before.
    pub fn next_timeout(&self) -> Option<Instant> {
        let due = self.nodes.iter().map(|(node, state)| self.next_timeout_of(node, state));
        due.min().filter(|at| *at != Instant::FAR_FUTURE)
    }

    fn next_timeout_of(&self, node: NodeLane, state: &NodeConnection) -> Instant {
        let idle = if is_idle(node, state) {
            state.last_used() + self.connections_max_idle
        } else {
            Instant::FAR_FUTURE
        };
        let unresponsive_at = self.suspicion_floor.and_then(|floor| state.unresponsive_at(floor));
        let timeouts = [
            unresponsive_at.unwrap_or(Instant::FAR_FUTURE),
            state.lookup_at(),
            state.setup.deadline.unwrap_or(Instant::FAR_FUTURE),
            state.addresses.race.next_at(),
            state.next_deadline(),
            state.replace_at(),
            state.renew_at(),
            idle,
            warn_at(state),
        ];
        timeouts.into_iter().min().unwrap_or(Instant::FAR_FUTURE)
    }

    fn check_silence(&mut self, node: NodeLane, now: Instant) {
        let (Some(floor), Some(state)) = (self.suspicion_floor, self.nodes.get_mut(node)) else { return };
        if state.unresponsive_at(floor).is_some_and(|at| now >= at) {
            let since = match state.state {
                ConnectionState::Ready => state.oldest().map_or(now, |oldest| oldest.sent_at),
                _ => state.setup.started_at,
            };
            self.mark_unresponsive(node, now - since, now);
        }
    }

    fn mark_unresponsive(&mut self, node: NodeLane, silent: Duration, now: Instant) {
        let was_unresponsive = self.is_unresponsive(node.id);
        let Some(state) = self.nodes.expected_mut(node) else { return };
        state.responsiveness.unresponsive_since.get_or_insert(now);
        if !was_unresponsive {
            self.responsiveness_changes += 1;
            let address = self.address(node);
            tracing::debug!(node = node.id, %address, ?silent, "the broker has not responded for longer than usual");
            self.note_change(node, StateChange::Unresponsive { silent });
        }
    }

    /// Handles a response on this connection. The node stays unresponsive while another connection to the node is silent.
    pub(super) fn mark_responsive(&mut self, node: NodeLane, now: Instant) {
        let Some(state) = self.nodes.get_mut(node) else { return };
        if state.responsiveness.unresponsive_since.take().is_none() {
            return;
        }
        // The broker was only slow. For a while, its next silence is not taken as a sign that it has moved.
        state.addresses.may_follow_name_at = now + self.request_timeout;
        if !self.is_unresponsive(node.id) {
            self.responsiveness_changes += 1;
            let address = self.address(node);
            tracing::debug!(node = node.id, %address, "the broker is responding again");
            self.note_change(node, StateChange::RespondsAgain);
        }
    }

    fn warn_if_unreachable(&mut self, node: NodeLane, now: Instant) {
        if self.nodes.get(node).is_some_and(|state| now >= warn_at(state)) {
            self.warn_of_outage(node, now);
        }
    }

    /// Logs a warning that the node cannot be reached, if one is due.
    fn warn_of_outage(&mut self, node: NodeLane, now: Instant) {
        let Some(state) = self.nodes.expected_mut(node).filter(|state| now >= state.outage.warn_at()) else {
            return;
        };
        match state.unavailability(now) {
            // A separate log target lets a program hide this warning if it reports the problem itself, like the `milena` command.
            Some(cause) if node.id < 0 && !self.was_bootstrapped => {
                tracing::warn!(target: "milena_core::bootstrap", "cannot reach a bootstrap address: {cause}");
            }
            Some(cause) if node.id < 0 => {
                tracing::warn!("cannot reach any known broker, nor a bootstrap address: {cause}");
            }
            Some(cause) => tracing::warn!("cannot reach broker {node}: {cause}"),
            None => {}
        }
        state.outage.note_warning(now);
    }

    fn setup_timed_out(&mut self, node: NodeLane, now: Instant) {
        let state = self.nodes.get(node).map(|state| (state.state, state.addresses.race.is_empty()));
        match state {
            Some((ConnectionState::Connecting, false)) => {
                // Give up the last address, so that the next one can start.
                let last = self.nodes.get_mut(node).and_then(|state| state.addresses.race.give_up_last());
                last.into_iter().for_each(|connection| self.drop_connection(connection));
                self.connect_failed(node, "no answer to the connection request", now);
            }
            Some((ConnectionState::Connecting, true)) => {
                self.connect_failed(node, "no answer from DNS", now);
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

    /// Closes the connection that has been idle longest, if connections.max.idle.ms has passed (Kafka: `Selector.IdleExpiryManager`).
    fn close_idle(&mut self, now: Instant) {
        let idle = self.nodes.iter().filter(|(node, state)| is_idle(*node, state));
        let oldest =
            idle.min_by_key(|(_, state)| state.last_used()).map(|(node, state)| (node, state.last_used()));
        if let Some((node, _)) = oldest.filter(|(_, used)| now >= *used + self.connections_max_idle) {
            self.disconnect(node, DisconnectCause::Idle, "idle for connections.max.idle.ms", now);
        }
    }
}

fn is_idle(node: NodeLane, state: &NodeConnection) -> bool {
    node.lane != Lane::Share && state.state == ConnectionState::Ready && state.in_flight() == 0
}

/// When to warn that the node cannot be reached. Only while the client is connecting: during the backoff it may no longer need the node. An
/// attempt that fails immediately logs its warning when it ends.
fn warn_at(state: &NodeConnection) -> Instant {
    match state.state {
        ConnectionState::Connecting | ConnectionState::CheckingApiVersions => state.outage.warn_at(),
        ConnectionState::Disconnected | ConnectionState::Ready => Instant::FAR_FUTURE,
    }
}

/// How connections end, and how their requests in flight fail.
impl NetworkClient {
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
        let channel = state.note_end(!unwanted, &self.backoffs, &mut self.rng, now);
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
            self.drop_connection(connection);
        }
        if let Some(channel) = channel {
            self.fail_all(node, channel.in_flight, cause, reason, now);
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
        self.changes.push_back(change);
        if let Some(since) = unanswered_since.filter(|_| !unwanted && self.suspicion_floor.is_some()) {
            self.mark_unresponsive(node, now - since, now);
        }
        if retiring {
            self.nodes.remove(node);
        }
    }

    pub(super) fn drop_connection(&mut self, connection: ConnectionId) {
        self.nodes.unbind(connection);
        // The driver ignores this command if the connection has already ended.
        self.commands.push_back(Command::Close { connection });
    }

    fn fail_all(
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
            self.complete(node, &request, Err(failure));
        }
    }

    pub(super) fn complete(
        &mut self,
        node: NodeLane,
        request: &InFlightRequest,
        result: Result<Response, RequestFailure>,
    ) {
        if let Purpose::Client(token) = request.purpose {
            let InFlightRequest { api, sent_at, .. } = *request;
            self.completed.push_back(ClientResponse { token, node, api, sent_at, result });
        }
    }

    /// Closes idle connections to bootstrap addresses when a broker from the metadata is ready.
    pub(super) fn drop_retiring(&mut self, now: Instant) {
        let named_ready =
            self.nodes.iter().any(|(_, s)| !s.broker.is_retiring && s.state == ConnectionState::Ready);
        if !named_ready {
            return;
        }
        let idle = self.nodes.iter().filter(|(_, state)| state.broker.is_retiring && state.in_flight() == 0);
        let done: Vec<NodeLane> = idle.map(|(node, _)| node).collect();
        for node in done {
            self.forget(node, "a broker from the metadata is connected now", now);
        }
    }
}
