//! [`ConnectionSetup`]: the timeouts of attempts to connect, and the backoff between them (KIP-580,
//! KIP-601).

use std::time::Duration;

use rand::rngs::SmallRng;

use crate::backoff::ExponentialBackoff;
use crate::config::ClientConfig;
use crate::time::Instant;

/// The backoffs and timeouts of all nodes.
#[derive(Clone, Copy, Debug)]
pub(super) struct Backoffs {
    reconnect: ExponentialBackoff,
    setup: ExponentialBackoff,
    setup_base: Duration,
}

impl Backoffs {
    pub(super) fn new(config: &ClientConfig) -> Self {
        // A timeout of 0 would never grow, so no attempt could succeed. Without a backoff, the
        // failed attempts would also form a busy loop.
        let setup_base = config.connection_setup_timeout.max(Duration::from_millis(1));
        Self {
            reconnect: ExponentialBackoff::new(
                config.reconnect_backoff,
                config.reconnect_backoff_max,
            ),
            setup: ExponentialBackoff::new(setup_base, config.connection_setup_timeout_max),
            setup_base,
        }
    }

    /// The initial value of socket.connection.setup.timeout.ms. It grows with each failure.
    pub(super) fn setup_base(&self) -> Duration {
        self.setup_base
    }
}

/// The attempts to connect to one node.
#[derive(Debug, Default)]
pub(super) struct ConnectionSetup {
    /// When the current attempt has started.
    pub(super) started_at: Instant,
    /// When the current attempt, or a repeated login, times out.
    pub(super) deadline: Option<Instant>,
    /// The end of this connection's own reconnect backoff.
    reconnect_at: Instant,
    /// After a failed login: the end of the backoff that all such connections share. See
    /// `LoginOutage`.
    pub(super) login_retry_at: Instant,
    /// How long the open connection has needed until it was ready.
    pub(super) duration: Duration,
    /// The number of consecutive attempts that did not become `Ready`.
    pub(super) failed_attempts: u32,
    /// The number of consecutive attempts whose socket did not connect.
    failed_connects: u32,
}

impl ConnectionSetup {
    /// When the next attempt may start.
    pub(super) fn retry_at(&self) -> Instant {
        self.reconnect_at.max(self.login_retry_at)
    }

    /// Allows the next attempt at once.
    pub(super) fn skip_backoffs(&mut self) {
        self.reconnect_at = Instant::ORIGIN;
        self.login_retry_at = Instant::ORIGIN;
    }

    /// Starts the timeout for a DNS lookup, or for a socket to the next address.
    pub(super) fn start_timeout(&mut self, backoffs: &Backoffs, rng: &mut SmallRng, now: Instant) {
        self.deadline = Some(now + backoffs.setup.after(self.failed_connects, rng));
    }

    /// Handles a socket that could not connect.
    pub(super) fn note_failed_connect(&mut self) {
        self.failed_connects = self.failed_connects.saturating_add(1);
    }

    /// Handles a connected socket. Later failures do not count as failed connects.
    pub(super) fn note_connected(&mut self, handshake_deadline: Instant) {
        self.failed_connects = 0;
        self.deadline = Some(handshake_deadline);
    }

    /// Handles a completed handshake. Only this resets the reconnect backoff.
    pub(super) fn note_ready(&mut self) {
        self.failed_attempts = 0;
        self.deadline = None;
    }

    /// Handles the end of a connection or attempt. Starts the backoff, unless the client no longer
    /// wants the connection.
    pub(super) fn note_end(
        &mut self,
        is_wanted: bool,
        backoffs: &Backoffs,
        rng: &mut SmallRng,
        now: Instant,
    ) {
        self.reconnect_at = now;
        self.deadline = None;
        if is_wanted {
            self.reconnect_at += backoffs.reconnect.after(self.failed_attempts, rng);
            self.failed_attempts = self.failed_attempts.saturating_add(1);
        }
    }
}
