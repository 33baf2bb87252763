//! The timers of the connections, and the mark of a broker that has been silent for too long.
//!
//! There is no queue of timers. Each [`ConnectionTimer`] is computed from the present state of its
//! connection, and [`NetworkClient::next_timeout`] and [`NetworkClient::poll`] use the same
//! computation. So the driver wakes up exactly when there is something to do. In return, handling a
//! timer must change the state that made it due, or the driver would never sleep.
//!
//! `responsiveness.rs` decides how long a silence may last, and explains why the mark may trigger
//! only harmless precautions.

use std::fmt::Display;
use std::time::Duration;

use super::NetworkClient;
use super::node_list::is_bootstrap_address;
use super::settings::NetworkSettings;
use super::state_change::{DisconnectCause, StateChange};
use crate::network::node_connection::NodeConnection;
use crate::network::outage::REPORT_INTERVAL;
use crate::network::{ConnectionState, Lane, NodeId, NodeLane};
use crate::time::Instant;
use crate::warnings::Activity;

/// An open connection is reported to the `Warnings` once it has been silent for this time.
const SILENCE_REPORT_DELAY: Duration = Duration::from_secs(5);

/// Something that the client does for a connection at a certain time, unless an event comes first.
#[derive(Clone, Copy, Debug)]
enum ConnectionTimer {
    /// The node has been silent for so long that it counts as unresponsive.
    Silence,
    /// An attempt to connect or a request hangs, which may cause a warning.
    OutageWarning,
    /// An open connection is unresponsive, so the client checks whether its host has a new address
    /// (behaviour connections_60).
    NameLookup,
    /// The DNS lookup, the socket or a step of the handshake has timed out.
    SetupTimeout,
    /// No socket has connected yet, so the client opens another one in parallel.
    NextSocket,
    /// A request in flight has timed out.
    RequestTimeout,
    /// The connection may lead to the wrong broker, and its last request has ended (behaviour
    /// metadata_69).
    Replacement,
    /// The SASL session is about to expire, and the last request has ended.
    SessionRenewal,
}

impl ConnectionTimer {
    /// The timers that leave the sockets as they are. A poll handles all that are due, in this
    /// order, because each can affect the next: a connection that has just become unresponsive can
    /// have its name looked up in the same poll.
    const PRECAUTIONS: [Self; 3] = [Self::Silence, Self::OutageWarning, Self::NameLookup];

    /// The timers that open, close or write to a socket. A poll handles only the first one that is
    /// due, because that one changes the state from which the others were computed.
    const TRANSITIONS: [Self; 5] = [
        Self::SetupTimeout,
        Self::NextSocket,
        Self::RequestTimeout,
        Self::Replacement,
        Self::SessionRenewal,
    ];

    /// When the timer is due. [`Instant::FAR_FUTURE`] if it does not run in this state.
    fn due_at(self, state: &NodeConnection, settings: &NetworkSettings) -> Instant {
        match self {
            Self::Silence => match settings.min_silence {
                Some(min_silence) => {
                    state.unresponsive_at(min_silence).unwrap_or(Instant::FAR_FUTURE)
                }
                None => Instant::FAR_FUTURE,
            },
            // This timer runs only while the client is connecting, because during the backoff it
            // may no longer need the node. An attempt that fails immediately logs its warning when
            // it ends.
            Self::OutageWarning => match state.state {
                ConnectionState::Connecting | ConnectionState::CheckingApiVersions => {
                    state.outage.report_at
                }
                ConnectionState::Ready => match state.silent_since() {
                    Some(since) => state.outage.report_at.max(since + SILENCE_REPORT_DELAY),
                    None => Instant::FAR_FUTURE,
                },
                ConnectionState::Disconnected => Instant::FAR_FUTURE,
            },
            Self::NameLookup => state.lookup_at(),
            Self::SetupTimeout => state.setup.deadline.unwrap_or(Instant::FAR_FUTURE),
            Self::NextSocket => state.addresses.race.next_at(),
            Self::RequestTimeout => state.next_deadline(),
            Self::Replacement => state.replace_at(),
            Self::SessionRenewal => state.renew_at(),
        }
    }
}

impl NetworkClient {
    /// Handles the timeouts that are due. The client calls it in each turn, after the events.
    pub fn poll(&mut self, now: Instant) {
        // In most turns nothing is due, and returning here saves the allocation in `ids`.
        let Some(next_timeout) = self.next_timeout() else { return };
        if now < next_timeout {
            return;
        }

        for node in self.nodes.ids() {
            for timer in ConnectionTimer::PRECAUTIONS {
                if self.is_due(timer, node, now) {
                    self.handle_timer(timer, node, now);
                }
            }

            for timer in ConnectionTimer::TRANSITIONS {
                if self.is_due(timer, node, now) {
                    self.handle_timer(timer, node, now);
                    break;
                }
            }
        }

        self.close_idle(now);
    }

    /// The time of the next [`poll`](Self::poll), if no event comes before.
    pub fn next_timeout(&self) -> Option<Instant> {
        let mut earliest = Instant::FAR_FUTURE;
        for (node, state) in self.nodes.iter() {
            for timer in ConnectionTimer::PRECAUTIONS {
                earliest = earliest.min(timer.due_at(state, &self.settings));
            }
            for timer in ConnectionTimer::TRANSITIONS {
                earliest = earliest.min(timer.due_at(state, &self.settings));
            }

            if is_idle(node, state) {
                earliest = earliest.min(state.last_used() + self.settings.connections_max_idle);
            }
        }

        if earliest == Instant::FAR_FUTURE { None } else { Some(earliest) }
    }

    fn is_due(&self, timer: ConnectionTimer, node: NodeLane, now: Instant) -> bool {
        self.nodes.get(node).is_some_and(|state| now >= timer.due_at(state, &self.settings))
    }

    fn handle_timer(&mut self, timer: ConnectionTimer, node: NodeLane, now: Instant) {
        let Some(state) = self.nodes.expected_mut(node) else { return };
        match timer {
            ConnectionTimer::Silence => {
                let waiting_since = match state.state {
                    ConnectionState::Ready => state.oldest().map_or(now, |oldest| oldest.sent_at),
                    _ => state.setup.started_at,
                };
                self.mark_unresponsive(node, now - waiting_since, now);
            }
            ConnectionTimer::OutageWarning => {
                state.outage.report_at = now + REPORT_INTERVAL;
                match state.silent_since() {
                    Some(since) => {
                        let cause = format_args!(
                            "the connection to {} is open, but silent",
                            state.broker.address
                        );
                        self.warnings.note_failing(
                            Activity::AwaitResponse,
                            node.id,
                            cause,
                            since,
                            now,
                        );
                    }
                    None => self.report_outage(node, now),
                }
            }
            ConnectionTimer::NameLookup => self.start_lookup(node),
            ConnectionTimer::SetupTimeout => self.handle_setup_timeout(node, now),
            ConnectionTimer::NextSocket if state.addresses.race.has_untried() => {
                self.begin_attempt(node, now);
            }
            ConnectionTimer::NextSocket => self.retry_address(node, now),
            ConnectionTimer::RequestTimeout => {
                let reason = "no response within the request timeout";
                self.disconnect(node, DisconnectCause::RequestTimedOut, reason, now);
            }
            ConnectionTimer::Replacement => {
                tracing::info!(
                    node = node.id,
                    address = %state.broker.address,
                    "the broker keeps denying that it is the leader or coordinator, contrary to \
                     the metadata: reconnecting"
                );
                self.close(node, "it may lead to another broker", now);
            }
            ConnectionTimer::SessionRenewal => self.renew_session(node, now),
        }
    }

    /// Closes the connection that has been idle longest, if connections.max.idle.ms has passed. If
    /// several have expired, the next timeout is due at once, and each poll closes one. Kafka:
    /// `Selector.IdleExpiryManager`.
    fn close_idle(&mut self, now: Instant) {
        let idle = self.nodes.iter().filter(|(node, state)| is_idle(*node, state));
        let Some((node, state)) = idle.min_by_key(|(_, state)| state.last_used()) else { return };
        if now >= state.last_used() + self.settings.connections_max_idle {
            self.disconnect(node, DisconnectCause::Idle, "idle for connections.max.idle.ms", now);
        }
    }

    /// Reports an attempt to connect that has failed or hangs (behaviour connections_42).
    pub(super) fn report_outage(&mut self, node: NodeLane, now: Instant) {
        let has_connected = self.nodes.lanes(node.id).any(|(_, state)| state.outage.has_connected);
        let Some(state) = self.nodes.expected_mut(node) else { return };

        // The loss of a working connection is no outage yet. That begins with the next attempt.
        let (Some(_), Some(cause)) = (state.outage.began_at(), state.unavailability(now)) else {
            return;
        };

        let (activity, subject): (_, &dyn Display) = if is_bootstrap_address(node.id) {
            let activity =
                if self.was_bootstrapped { Activity::Rebootstrap } else { Activity::Bootstrap };
            (activity, &state.broker.address)
        } else {
            let activity = if has_connected { Activity::Reconnect } else { Activity::FirstConnect };
            (activity, &node.id)
        };

        // Count the start of the attempt as a failure too, so that the duration of the outage
        // includes the time for which the attempt has hung.
        self.warnings.extend(&mut state.outage.streak, state.setup.started_at);
        self.warnings.note_failure(&mut state.outage.streak, activity, subject, cause, now);
    }
}

/// Unresponsive brokers. Each connection has its own mark, but the rest of the client asks about
/// brokers: a broker is unresponsive while any of its lanes is marked, except for the lane to a
/// transaction coordinator.
impl NetworkClient {
    /// Whether the node has not responded for longer than usual. The client then avoids the node,
    /// and only checks whether it responds again.
    pub fn is_unresponsive(&self, node: NodeId) -> bool {
        self.is_unresponsive_for((node, Lane::Main).into())
    }

    /// Whether the node is unresponsive for requests on this connection: either the whole broker
    /// is, or this connection is marked.
    pub(crate) fn is_unresponsive_for(&self, node: NodeLane) -> bool {
        self.nodes.lanes(node.id).any(|(other, state)| {
            let is_relevant = other == node || counts_for_whole_broker(other.lane);
            is_relevant && state.responsiveness.is_unresponsive()
        })
    }

    /// Whether any node is unresponsive.
    pub fn has_unresponsive_node(&self) -> bool {
        self.nodes.iter().any(|(node, state)| {
            counts_for_whole_broker(node.lane) && state.responsiveness.is_unresponsive()
        })
    }

    /// A number that changes when a node becomes unresponsive or is no longer unresponsive. The
    /// `Sender` compares it with an earlier value, so that it need not look at all partitions in
    /// each turn. It may also change without such a reason.
    pub(crate) fn responsiveness_changes(&self) -> u64 {
        self.responsiveness_changes
    }

    /// Connects again wherever a connection that has ended keeps its broker unresponsive (behaviour
    /// unhealthy_72).
    ///
    /// Only a response on that connection removes its mark. But the client avoids an unresponsive
    /// broker, and may have nothing left to send there, for example because its partitions are
    /// paused or revoked. Without this, the broker would count as unresponsive for good.
    pub(crate) fn probe_unresponsive_nodes(&mut self, now: Instant) {
        let marked = self.nodes.iter().filter(|(node, state)| {
            counts_for_whole_broker(node.lane)
                && state.responsiveness.is_unresponsive()
                && state.may_connect(now)
        });

        for node in Vec::from_iter(marked.map(|(node, _)| node)) {
            self.ready(node, now);
        }
    }

    /// Marks a connection that has been waiting for `silent`. Reports that, unless the broker is
    /// unresponsive already.
    pub(super) fn mark_unresponsive(&mut self, node: NodeLane, silent: Duration, now: Instant) {
        let was_unresponsive = self.is_unresponsive(node.id);
        let Some(state) = self.nodes.expected_mut(node) else { return };
        state.responsiveness.unresponsive_since.get_or_insert(now);

        if !was_unresponsive {
            self.responsiveness_changes += 1;
            let address = self.address(node);
            tracing::debug!(
                node = node.id,
                %address,
                ?silent,
                "the broker has not responded for longer than usual"
            );
            self.note_change(node, StateChange::Unresponsive { silent });
        }
    }

    /// Removes the mark of a connection after a sign of life. The broker stays unresponsive while
    /// another of its lanes is marked.
    pub(super) fn mark_responsive(&mut self, node: NodeLane, now: Instant) {
        let Some(state) = self.nodes.get_mut(node) else { return };
        if !state.responsiveness.is_unresponsive() {
            return;
        }

        state.responsiveness.unresponsive_since = None;
        // The broker was only slow. For a while, its next silence is not taken as a sign that it
        // has moved.
        state.addresses.may_follow_name_at = now + self.settings.request_timeout;

        if !self.is_unresponsive(node.id) {
            self.responsiveness_changes += 1;
            let address = self.address(node);
            tracing::debug!(node = node.id, %address, "the broker is responding again");
            self.note_change(node, StateChange::RespondsAgain);
        }
    }
}

/// Whether silence on this lane makes the broker unresponsive for all requests. A silent
/// transaction coordinator may only be waiting for its replicas, so it must not hold up the batches
/// for the same broker.
fn counts_for_whole_broker(lane: Lane) -> bool {
    lane != Lane::Transaction
}

/// Whether connections.max.idle.ms applies to the connection now. It never applies to a share
/// session, whose end would release the records that the application is still processing.
fn is_idle(node: NodeLane, state: &NodeConnection) -> bool {
    node.lane != Lane::Share && state.state == ConnectionState::Ready && state.in_flight() == 0
}
