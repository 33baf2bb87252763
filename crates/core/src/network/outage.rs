//! [`Outage`]: how long and why a broker has been unreachable, for errors and warnings.

use std::sync::Arc;
use std::time::Duration;

use crate::authentication::AuthenticationFailure;
use crate::time::Instant;
use crate::warnings::FailureStreak;

/// How often an attempt that hangs is reported to the `Warnings`.
pub(super) const REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// An outage starts with the first connection attempt and ends with a completed handshake. Errors
/// and warnings describe it.
#[derive(Debug, Default)]
pub(super) struct Outage {
    began_at: Option<Instant>,
    /// The earliest time at which a timer reports the outage, or the silence of an open connection.
    pub(super) report_at: Instant,
    pub(super) streak: FailureStreak,
    /// Whether a handshake has ever been completed.
    pub(super) has_connected: bool,
    /// The reason of the last failed attempt, with the address. Before the first attempt: why the
    /// last connection ended.
    cause: Option<Arc<str>>,
    /// The last attempt, if it has failed. This is cleared for all nodes when a working connection
    /// ends, because a failure from before that may be outdated.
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
            *self =
                Self { began_at: Some(now), has_connected: self.has_connected, ..Self::default() };
        }
        self.report_at = now + REPORT_INTERVAL;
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
        *self = Self { has_connected: true, ..Self::default() };
    }
}

/// The time since `since`, rounded to milliseconds for messages.
pub(super) fn elapsed(since: Instant, now: Instant) -> Duration {
    Duration::from_millis(u64::try_from((now - since).as_millis()).unwrap_or(u64::MAX))
}
