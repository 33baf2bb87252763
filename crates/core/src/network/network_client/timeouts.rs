//! Everything that happens at a certain time: timeouts, suspicion, warnings, backup connections, closing idle connections.

use std::time::Duration;

use super::{ConnectionState, DisconnectCause, Lane, NetworkClient, NodeLane, StateChange};
use crate::network::cluster_connection_states::{NO_CREDENTIALS, NodeConnection};
use crate::time::Instant;

impl NetworkClient {
    /// Handles the timeouts that are due. The client calls it in each turn, after the events.
    pub fn poll(&mut self, now: Instant) {
        if self.next_timeout().is_none_or(|at| now < at) {
            return;
        }
        for node in self.nodes.ids() {
            self.suspect_if_silent(node, now);
            self.warn_if_unreachable(node, now);
            self.race_if_silent(node, now);
            let Some(state) = self.nodes.get(node) else { continue };
            if now >= state.setup_deadline {
                self.setup_timed_out(node, now);
            } else if now >= state.race.next_at() {
                if state.race.has_untried() {
                    self.begin_attempt(node, now);
                } else {
                    self.retry_address(node, now);
                }
            } else if now >= state.next_deadline() {
                let reason = "no response within the request timeout";
                self.disconnect(node, DisconnectCause::RequestTimedOut, reason, now);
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
            state.last_used + self.connections_max_idle
        } else {
            Instant::FAR_FUTURE
        };
        let floor = self.suspicion_floor;
        let by_silence =
            [floor.and_then(|floor| state.suspect_at(floor)), floor.and_then(|floor| state.backup_at(floor))];
        let by_state = [
            state.setup_deadline,
            state.race.next_at(),
            state.next_deadline(),
            state.renew_at(),
            idle,
            warn_at(state),
        ];
        by_silence.into_iter().flatten().chain(by_state).min().unwrap_or(Instant::FAR_FUTURE)
    }

    fn suspect_if_silent(&mut self, node: NodeLane, now: Instant) {
        let (Some(floor), Some(state)) = (self.suspicion_floor, self.nodes.get_mut(node)) else { return };
        if state.suspect_at(floor).is_some_and(|at| now >= at) {
            let since = match state.state {
                ConnectionState::Ready => state.oldest().map_or(now, |oldest| oldest.sent_at),
                _ => state.connecting_since,
            };
            self.suspect(node, now - since, now);
        }
    }

    pub(super) fn suspect(&mut self, node: NodeLane, silent: Duration, now: Instant) {
        let was_suspected = self.is_suspected(node.id);
        let Some(state) = self.nodes.get_mut(node) else { return };
        state.suspected_since.get_or_insert(now);
        if !was_suspected {
            self.suspicion_changes += 1;
            let address = self.address(node);
            tracing::debug!(node = node.id, %address, ?silent, "the broker has not responded for longer than usual");
            self.note_change(node, StateChange::Suspected { silent });
        }
    }

    /// Ends the suspicion after a response on this connection, unless another connection to the node is still silent.
    pub(super) fn clear_suspicion(&mut self, node: NodeLane) {
        let suspicion = self.nodes.get_mut(node).and_then(|state| state.suspected_since.take());
        if suspicion.is_some() && !self.is_suspected(node.id) {
            self.suspicion_changes += 1;
            let address = self.address(node);
            tracing::debug!(node = node.id, %address, "the broker responds again");
            self.note_change(node, StateChange::Cleared);
        }
    }

    fn warn_if_unreachable(&mut self, node: NodeLane, now: Instant) {
        if self.nodes.get(node).is_some_and(|state| now >= warn_at(state)) {
            self.warn_of_outage(node, now);
        }
    }

    /// Logs a warning that the node cannot be reached, if one is due.
    pub(super) fn warn_of_outage(&mut self, node: NodeLane, now: Instant) {
        let Some(state) = self.nodes.get_mut(node).filter(|state| now >= state.outage.warn_at()) else {
            return;
        };
        match state.unavailability(now) {
            // Its own log target lets a program hide this warning if it reports the problem itself, like the `milena` command.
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
        let state = self.nodes.get(node).map(|state| (state.state, state.race.is_empty()));
        match state {
            Some((ConnectionState::Connecting, false)) => {
                // Give up the last address, so that the next one can start.
                let last = self.nodes.get_mut(node).and_then(|state| state.race.give_up_last());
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
            idle.min_by_key(|(_, state)| state.last_used).map(|(node, state)| (node, state.last_used));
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
