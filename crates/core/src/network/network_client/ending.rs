//! How connections end, and how their requests in flight fail.

use std::sync::Arc;

use super::{
    ClientResponse, ConnectionId, ConnectionState, DisconnectCause, InFlightRequest, NetworkClient, NodeLane,
    NodeStateChange, Purpose, RequestFailure, StateChange,
};
use crate::engine::Command;
use crate::network::Response;
use crate::network::in_flight_requests::InFlightRequests;
use crate::network::outage::FailedAttempt;
use crate::time::Instant;

impl NetworkClient {
    /// Closes a node's connection or connection attempt, and fails all its requests in flight in order (connections_19).
    pub(super) fn disconnect(&mut self, node: NodeLane, cause: DisconnectCause, reason: &str, now: Instant) {
        let Some(state) = self.nodes.get_mut(node) else { return };
        if state.state == ConnectionState::Disconnected {
            return;
        }
        if cause == DisconnectCause::SetupFailed {
            state.other_clusters.clear();
        }
        let unwanted = matches!(cause, DisconnectCause::Idle | DisconnectCause::Dropped);
        // A broker that has unanswered requests or fails the handshake counts as unresponsive.
        let unanswered_since = state.oldest().map(|oldest| oldest.sent_at);
        let has_setup_failed = matches!(
            cause,
            DisconnectCause::SetupFailed
                | DisconnectCause::Misrouted
                | DisconnectCause::AuthenticationFailed(_)
        );
        let unanswered_since = unanswered_since.or(has_setup_failed.then_some(state.connecting_since));
        if unwanted && state.suspected_since.take().is_some() {
            self.suspicion_changes += 1;
        }
        let has_worked =
            state.state == ConnectionState::Ready && cause != DisconnectCause::FirstRequestDropped;
        state.ended(!unwanted, &self.backoffs, &mut self.rng, now);
        let retiring = state.retiring;
        let (channel, backup) = (state.channel.take(), state.backup.take());
        let in_flight = channel.iter().flat_map(|channel| channel.in_flight.iter());
        let largest = in_flight.filter(|request| request.measures_link()).map(|request| request.bytes).max();
        match (cause, largest) {
            (DisconnectCause::RequestTimedOut, Some(_)) => state.link.record_timeout(),
            (DisconnectCause::Lost | DisconnectCause::FirstRequestDropped, Some(bytes)) => {
                state.link.record_disconnect(bytes);
            }
            _ => {}
        }
        let open = channel.iter().map(|channel| channel.id);
        let open = open.chain(backup.and_then(|backup| backup.connection())).chain(state.race.end());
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
                change.authentication_failure().map_or(FailedAttempt::Unreachable, FailedAttempt::Refused),
            );
            self.warn_of_outage(node, now);
        }
        if has_worked {
            self.nodes.forget_recent_failures();
        }
        self.changes.push_back(change);
        if let Some(since) = unanswered_since.filter(|_| !unwanted && self.suspicion_floor.is_some()) {
            self.suspect(node, now - since, now);
        }
        if retiring {
            self.nodes.remove(node);
        }
    }

    /// Closes the node's connection. If `connection` is the backup connection, closes only that one.
    pub(super) fn end_channel(
        &mut self,
        node: NodeLane,
        connection: ConnectionId,
        cause: DisconnectCause,
        reason: &str,
        now: Instant,
    ) {
        let backup = self.nodes.get_mut(node).and_then(|state| state.backup.as_mut());
        match backup.filter(|backup| backup.connection() == Some(connection)) {
            Some(backup) => {
                backup.lost(now);
                self.drop_connection(connection);
            }
            None => self.disconnect(node, cause, reason, now),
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
        let named_ready = self.nodes.iter().any(|(_, s)| !s.retiring && s.state == ConnectionState::Ready);
        if !named_ready {
            return;
        }
        let idle = self.nodes.iter().filter(|(_, state)| state.retiring && state.in_flight() == 0);
        let done: Vec<NodeLane> = idle.map(|(node, _)| node).collect();
        for node in done {
            self.forget(node, "a broker from the metadata is connected now", now);
        }
    }
}
