//! [`BackupConnection`]: a second connection to a broker that does not respond on the first one.
//!
//! A firewall or load balancer may forget a connection and then drop its packets without a reset. The broker is healthy, but the next
//! request would wait for request.timeout.ms. So the client opens a second connection to the same broker and sends the requests there too.
//! If the first response arrives on the second connection, that one replaces the first. Kafka's clients do not do this.
//!
//! It requires that all requests in flight may be sent twice, like produce requests with idempotence. Otherwise some requests would wait on
//! the first connection while later ones overtake them on the second.

use std::time::Duration;

use super::ConnectionId;
use super::channel::Channel;
use super::handshake::Handshake;
use crate::time::Instant;

/// The client opens the backup connection after this multiple of the time after which it suspects the broker.
pub(super) const OPEN_AFTER: u32 = 2;
/// The client repeats the requests on the backup connection after this multiple of that time. Not earlier: an acks=all produce request may
/// wait for a slow follower on a healthy connection, and repeating it costs both sides.
pub(super) const REPEAT_AFTER: u32 = 6;

/// The client opens the backup connection only when a link of this speed would have carried all requests in flight. A slow link looks like
/// a dead one, and a second copy would take half of it. Kafka's producer needs about this speed too (unhealthy_63).
const SLOWEST_BYTES_PER_SECOND: u64 = 4 << 10;

/// Returns how long these bytes may be on a slow link.
pub(super) fn slowest_transfer(bytes: usize) -> Duration {
    Duration::from_millis(bytes as u64 * 1_000 / SLOWEST_BYTES_PER_SECOND)
}

/// The client replaces a socket that does not connect within this time, because TCP repeats a lost SYN at growing intervals.
const OPEN_INTERVAL: Duration = Duration::from_secs(1);

/// A racing connection that has moved bytes is kept for this time.
pub(super) const PROGRESS_TIME: Duration = Duration::from_secs(3);

/// The state of the backup connection.
#[derive(Debug)]
enum BackupState {
    /// The socket is connecting.
    Opening(ConnectionId),
    /// The socket is connected. The handshake is running or done.
    Open(Channel),
    /// The requests of the first connection were also sent here.
    Racing(Channel),
    /// The connection has failed.
    Lost,
}

/// A backup connection.
#[derive(Debug)]
pub(super) struct BackupConnection {
    state: BackupState,
    /// When to try another socket, if the handshake is not done by then, or if the race has no winner.
    retry_at: Instant,
}

impl BackupConnection {
    pub(super) fn new(opening: ConnectionId, now: Instant) -> Self {
        Self { state: BackupState::Opening(opening), retry_at: now + OPEN_INTERVAL }
    }

    pub(super) fn is_opening(&self, connection: ConnectionId) -> bool {
        matches!(self.state, BackupState::Opening(opening) if opening == connection)
    }

    /// Handles the connected socket. The handshake must be done at `deadline`.
    pub(super) fn opened(&mut self, connection: ConnectionId, handshake: Handshake, deadline: Instant) {
        self.state = BackupState::Open(Channel::new(connection, handshake));
        self.retry_at = deadline;
    }

    /// Handles a failed connection. The next attempt starts after a pause.
    pub(super) fn lost(&mut self, now: Instant) {
        self.state = BackupState::Lost;
        self.retry_at = now + OPEN_INTERVAL;
    }

    /// The connection, if the handshake is done and the requests were not sent on it yet.
    pub(super) fn ready_channel(&mut self) -> Option<&mut Channel> {
        match &mut self.state {
            BackupState::Open(channel) if channel.handshake.is_done() => Some(channel),
            _ => None,
        }
    }

    /// Marks that the requests of the first connection were sent here too. At `retry_at`, a new connection takes this one's place: the
    /// broker's host may have started again, and then knows neither of them.
    pub(super) fn begin_race(&mut self, retry_at: Instant) {
        self.retry_at = retry_at;
        self.state = match std::mem::replace(&mut self.state, BackupState::Lost) {
            BackupState::Open(channel) => BackupState::Racing(channel),
            other => other,
        };
    }

    /// Keeps a racing connection for at least this long.
    pub(super) fn keep_until(&mut self, at: Instant) {
        if matches!(self.state, BackupState::Racing(_)) {
            self.retry_at = self.retry_at.max(at);
        }
    }

    /// When the backup connection needs attention again. `repeat_at` is when to repeat the requests of the first connection.
    pub(super) fn next_at(&self, repeat_at: Instant) -> Instant {
        match &self.state {
            BackupState::Open(channel) if channel.handshake.is_done() => repeat_at,
            _ => self.retry_at,
        }
    }

    pub(super) fn channel_mut(&mut self) -> Option<&mut Channel> {
        match &mut self.state {
            BackupState::Open(channel) | BackupState::Racing(channel) => Some(channel),
            BackupState::Opening(_) | BackupState::Lost => None,
        }
    }

    /// The connection's id, for closing it.
    pub(super) fn connection(&self) -> Option<ConnectionId> {
        match &self.state {
            BackupState::Opening(connection) => Some(*connection),
            BackupState::Open(channel) | BackupState::Racing(channel) => Some(channel.id),
            BackupState::Lost => None,
        }
    }

    pub(super) fn into_channel(self) -> Option<Channel> {
        match self.state {
            BackupState::Open(channel) | BackupState::Racing(channel) => Some(channel),
            BackupState::Opening(_) | BackupState::Lost => None,
        }
    }
}
