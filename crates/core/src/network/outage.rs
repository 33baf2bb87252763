//! [`Outage`]: how long and why a broker has been unreachable, for errors and warnings.

use std::sync::Arc;
use std::time::Duration;

use crate::authentication::AuthenticationFailure;
use crate::time::Instant;

/// The client warns if a broker has been unreachable for this time.
const WARN_AFTER: Duration = Duration::from_secs(1);
/// The minimum time between two warnings about the same broker.
const WARN_INTERVAL: Duration = Duration::from_secs(30);

/// An outage starts with the first connection attempt and ends with a completed handshake. Errors and warnings describe it.
#[derive(Debug, Default)]
pub(super) struct Outage {
    began_at: Option<Instant>,
    next_warning_at: Instant,
    /// The reason of the last failed attempt, with the address. Before the first attempt: why the last connection ended.
    cause: Option<Arc<str>>,
    /// The last attempt, if it has failed after the client's last working connection has ended. An older failure may be outdated.
    pub(super) recent_failure: Option<FailedAttempt>,
}

#[derive(Debug)]
pub(super) enum FailedAttempt {
    AuthenticationFailed(AuthenticationFailure),
    Unreachable,
}

impl Outage {
    /// Starts the outage with a connection attempt, if it has not started yet.
    pub(super) fn begin(&mut self, now: Instant) {
        if self.began_at.is_none() {
            *self = Self { began_at: Some(now), next_warning_at: now + WARN_AFTER, ..Self::default() };
        }
    }

    pub(super) fn note_failure(&mut self, cause: &str) {
        self.cause = Some(cause.into());
    }

    pub(super) fn cause(&self) -> Option<&Arc<str>> {
        self.cause.as_ref()
    }

    pub(super) fn began_at(&self) -> Option<Instant> {
        self.began_at
    }

    pub(super) fn end(&mut self) {
        *self = Self::default();
    }

    /// When to log the next warning.
    pub(super) fn warn_at(&self) -> Instant {
        self.began_at.map_or(Instant::FAR_FUTURE, |_| self.next_warning_at)
    }

    pub(super) fn note_warning(&mut self, now: Instant) {
        self.next_warning_at = now + WARN_INTERVAL;
    }
}

/// The time since `since`, rounded to milliseconds for messages.
pub(super) fn elapsed(since: Instant, now: Instant) -> Duration {
    Duration::from_millis(u64::try_from((now - since).as_millis()).unwrap_or(u64::MAX))
}
