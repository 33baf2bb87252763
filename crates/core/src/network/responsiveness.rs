//! When a silent broker counts as unresponsive, and how long and why a broker has been unreachable.
//!
//! A broker is unresponsive after a multiple of the usual response time, but at least after a fixed minimum. The estimate is the one that
//! TCP uses for retransmissions (RFC 6298). Kafka's clients notice a silent broker only after request.timeout.ms.

use std::sync::Arc;
use std::time::Duration;

use crate::authentication::AuthenticationFailure;
use crate::time::Instant;

/// Limits the influence of one slow response to this multiple of the current bound. So a single outage does not hide the next one, but the
/// bound still adapts to a broker that stays slow.
const SAMPLE_LIMIT: u32 = 2;

/// The usual response time of a broker.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ResponseTimes {
    /// `None` before the first response.
    estimate: Option<Estimate>,
}

#[derive(Clone, Copy, Debug)]
struct Estimate {
    /// Smoothed, like `deviation`.
    mean: Duration,
    deviation: Duration,
}

impl ResponseTimes {
    /// Adds the duration of a request.
    pub(super) fn record_response_time(&mut self, took: Duration, floor: Duration) {
        let took = took.min(self.bound(floor) * SAMPLE_LIMIT);
        let Some(Estimate { mean, deviation }) = &mut self.estimate else {
            self.estimate = Some(Estimate { mean: took, deviation: took / 2 });
            return;
        };
        *deviation = (*deviation * 3 + mean.abs_diff(took)) / 4;
        *mean = (*mean * 7 + took) / 8;
    }

    /// The silence after which the broker is unresponsive.
    pub(super) fn bound(&self, floor: Duration) -> Duration {
        self.estimate.map_or(floor, |Estimate { mean, deviation }| floor.max(mean + deviation * 4))
    }
}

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

#[cfg(test)]
mod tests {
    use super::*;

    const FLOOR: Duration = Duration::from_millis(500);

    fn after(responses: impl IntoIterator<Item = u64>) -> Duration {
        let mut times = ResponseTimes::default();
        responses
            .into_iter()
            .for_each(|millis| times.record_response_time(Duration::from_millis(millis), FLOOR));
        times.bound(FLOOR)
    }

    #[test]
    fn fast_broker_has_the_minimum_bound() {
        assert_eq!(after([]), FLOOR);
        assert_eq!(after([2, 3, 2, 40, 2]), FLOOR);
    }

    #[test]
    fn slow_broker_has_a_higher_bound() {
        let steady = after([700; 50]);
        assert!(steady > Duration::from_millis(700) && steady < Duration::from_millis(720), "{steady:?}");
        let unsteady = after([100, 900].repeat(50));
        assert!(unsteady > Duration::from_millis(1_500), "{unsteady:?}");
    }

    #[test]
    fn one_outage_does_not_hide_the_next() {
        let outage = after([2; 50].into_iter().chain([60_000]));
        assert!(outage < Duration::from_millis(1_500), "{outage:?}");
    }
}
