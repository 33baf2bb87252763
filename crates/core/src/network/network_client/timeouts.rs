//! The timers of the connections, and brokers that are silent.

use std::time::Duration;

use super::NetworkClient;
use super::state_change::{DisconnectCause, StateChange};
use crate::network::node_connection::NodeConnection;
use crate::network::{ConnectionState, Lane, NodeId, NodeLane};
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
                self.start_lookup(node);
            }
            let Some(state) = self.nodes.get(node) else { continue };
            if state.setup.deadline.is_some_and(|deadline| now >= deadline) {
                self.handle_setup_timeout(node, now);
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
            state.last_used() + self.settings.connections_max_idle
        } else {
            Instant::FAR_FUTURE
        };
        let unresponsive_at = self.settings.min_silence.and_then(|floor| state.unresponsive_at(floor));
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

    /// Closes the connection that has been idle longest, if connections.max.idle.ms has passed (Kafka: `Selector.IdleExpiryManager`).
    fn close_idle(&mut self, now: Instant) {
        let idle = self.nodes.iter().filter(|(node, state)| is_idle(*node, state));
        let oldest =
            idle.min_by_key(|(_, state)| state.last_used()).map(|(node, state)| (node, state.last_used()));
        if let Some((node, _)) = oldest.filter(|(_, used)| now >= *used + self.settings.connections_max_idle)
        {
            self.disconnect(node, DisconnectCause::Idle, "idle for connections.max.idle.ms", now);
        }
    }

    fn check_silence(&mut self, node: NodeLane, now: Instant) {
        let (Some(floor), Some(state)) = (self.settings.min_silence, self.nodes.get_mut(node)) else {
            return;
        };
        if state.unresponsive_at(floor).is_some_and(|at| now >= at) {
            let since = match state.state {
                ConnectionState::Ready => state.oldest().map_or(now, |oldest| oldest.sent_at),
                _ => state.setup.started_at,
            };
            self.mark_unresponsive(node, now - since, now);
        }
    }

    pub(super) fn mark_unresponsive(&mut self, node: NodeLane, silent: Duration, now: Instant) {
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
        state.addresses.may_follow_name_at = now + self.settings.request_timeout;
        if !self.is_unresponsive(node.id) {
            self.responsiveness_changes += 1;
            let address = self.address(node);
            tracing::debug!(node = node.id, %address, "the broker is responding again");
            self.note_change(node, StateChange::RespondsAgain);
        }
    }

    /// Whether the node has not responded for longer than usual. The client then avoids the node, and only checks whether it responds
    /// again.
    pub fn is_unresponsive(&self, node: NodeId) -> bool {
        self.is_unresponsive_for((node, Lane::Main).into())
    }

    /// Whether the node is unresponsive for requests on this connection. A silent transaction coordinator may only wait for its
    /// replicas, so it does not hold up the batches for the same broker.
    pub(crate) fn is_unresponsive_for(&self, node: NodeLane) -> bool {
        let mut lanes =
            self.nodes.lanes(node.id).filter(|(other, _)| *other == node || other.lane != Lane::Transaction);
        lanes.any(|(_, state)| state.responsiveness.is_unresponsive())
    }

    /// Whether any node is unresponsive.
    pub fn has_unresponsive_node(&self) -> bool {
        self.nodes
            .iter()
            .any(|(node, state)| node.lane != Lane::Transaction && state.responsiveness.is_unresponsive())
    }

    /// Changes whenever a node becomes unresponsive or is no longer unresponsive.
    pub(crate) fn responsiveness_changes(&self) -> u64 {
        self.responsiveness_changes
    }

    fn warn_if_unreachable(&mut self, node: NodeLane, now: Instant) {
        if self.nodes.get(node).is_some_and(|state| now >= warn_at(state)) {
            self.warn_of_outage(node, now);
        }
    }

    /// Logs a warning that the node cannot be reached, if one is due.
    pub(super) fn warn_of_outage(&mut self, node: NodeLane, now: Instant) {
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
