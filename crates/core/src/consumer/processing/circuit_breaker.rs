//! [`CircuitBreaker`]: limits the calls that reach a dependency while it is down.

use std::fmt::Display;
use std::time::Duration;

use crate::time::Instant;
use crate::warnings::WARNING_INTERVAL;

/// The breaker opens when this many calls in a row have failed because a dependency is down.
const OUTAGES_TO_OPEN: u32 = 20;
/// The time between two calls while the breaker is open. A call does not wait for the result of the
/// previous one, which may hang.
const PROBE_INTERVAL: Duration = Duration::from_millis(250);

/// Opens after 20 outages in a row, then lets one call start every 250 ms, and closes at the first
/// success.
///
/// There is one breaker for all records, because the client cannot know which dependency a record
/// needs.
#[derive(Debug, Default)]
pub struct CircuitBreaker {
    outages_in_a_row: u32,
    next_probe_at: Instant,
    /// If only one tenant's database is down, the breaker opens and closes all the time. So the log
    /// gets one warning a minute, and one line for the first success after that warning.
    next_warning_at: Instant,
    has_warned_since_success: bool,
}

impl CircuitBreaker {
    /// Whether calls are limited.
    pub fn is_open(&self) -> bool {
        self.outages_in_a_row >= OUTAGES_TO_OPEN
    }

    /// Returns the earliest time at which the next call may start. It is in the past while the
    /// breaker is closed.
    pub fn next_call_at(&self) -> Instant {
        if self.is_open() { self.next_probe_at } else { Instant::ORIGIN }
    }

    /// Notes that a call of the handler starts.
    #[inline]
    pub(super) fn note_call(&mut self, now: Instant) {
        self.next_probe_at = now + PROBE_INTERVAL;
    }

    /// Notes that a call has succeeded, or has at least got past the dependency that was down for
    /// its records before.
    #[inline]
    pub fn note_success(&mut self) {
        self.outages_in_a_row = 0;
        if std::mem::take(&mut self.has_warned_since_success) {
            tracing::warn!(
                "a handler has ended without an outage again, so its dependency is back"
            );
        }
    }

    /// Notes that a call has failed because a dependency is down.
    pub(super) fn note_outage(&mut self) {
        self.outages_in_a_row = self.outages_in_a_row.saturating_add(1);
    }

    /// Logs the error of a dependency, unless the last warning is too recent.
    pub(super) fn warn(&mut self, error: &dyn Display, now: Instant) {
        if now >= self.next_warning_at {
            self.next_warning_at = now + WARNING_INTERVAL;
            self.has_warned_since_success = true;
            tracing::warn!(
                %error,
                is_circuit_breaker_open = self.is_open(),
                "a dependency of a handler is unavailable: its records wait without using up \
                 their retries"
            );
        }
    }
}
