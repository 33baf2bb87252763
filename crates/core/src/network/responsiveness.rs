//! [`Responsiveness`]: decides when a silent broker counts as unresponsive.
//!
//! A broker is unresponsive after a multiple of the usual response time, but at least after a fixed
//! minimum. The estimate is the one that TCP uses for retransmissions (RFC 6298). Kafka's clients
//! notice a silent broker only after request.timeout.ms.
//!
//! The mark is a guess, and is often wrong: a garbage collection of 700 ms looks exactly like a
//! dead host. So it may trigger only precautions that are harmless for a live broker. The client
//! asks other brokers for metadata, sends this one no new batches, and limits the memory of its
//! partitions. The mark alone never fails or resends a batch. Batches in flight move when the
//! metadata shows a leader with a higher epoch. That is why the bound can be 500 ms, whereas a
//! request timeout of 500 ms would keep cutting off slow brokers. See "Detecting a dead broker" in
//! docs/dev/design.md.

use std::time::Duration;

use super::channel::InFlightRequest;
use crate::time::Instant;

/// Limits the influence of one slow response to this multiple of the current bound. So a single
/// outage does not hide the next one, but the bound still adapts to a broker that stays slow.
const SAMPLE_LIMIT: u32 = 2;

/// The signs of life on one connection to a broker. They outlive the connection.
#[derive(Debug, Default)]
pub(super) struct Responsiveness {
    response_times: ResponseTimes,
    /// The time of the last response.
    pub(super) answered_at: Instant,
    /// When bytes or batches have last moved, or will move again after a throttle time. Silence and
    /// timeouts count from here.
    pub(super) moved_at: Instant,
    /// Until this time, the broker has asked not to get requests (KIP-219).
    pub(super) throttled_until: Instant,
    /// When the broker became unresponsive. `None` after its next response.
    pub(super) unresponsive_since: Option<Instant>,
}

impl Responsiveness {
    pub(super) fn is_unresponsive(&self) -> bool {
        self.unresponsive_since.is_some()
    }

    /// Returns the time from which the response to the oldest in-flight request has been due.
    /// Responses arrive in order, so this is never before the previous response.
    pub(super) fn silent_since(&self, oldest: &InFlightRequest) -> Instant {
        oldest.sent_at.max(self.answered_at).max(self.moved_at).max(self.throttled_until)
            + oldest.may_wait
    }

    /// Returns the silence after which the broker is unresponsive.
    pub(super) fn silence_bound(&self, floor: Duration) -> Duration {
        self.response_times.bound(floor)
    }

    pub(super) fn note_response(
        &mut self,
        request: &InFlightRequest,
        floor: Option<Duration>,
        now: Instant,
    ) {
        if let Some(floor) = floor {
            let took = now - request.sent_at.max(self.answered_at).max(self.throttled_until);
            self.response_times.record_response_time(took.saturating_sub(request.may_wait), floor);
        }
        self.answered_at = now;
    }

    /// Starts the timeouts of the requests in flight again, because they only wait for their turn
    /// on the link (behaviour unhealthy_60).
    pub(super) fn note_progress(&mut self, at: Instant) {
        self.moved_at = self.moved_at.max(at);
    }

    /// Notes that the broker throttles this client until the given time. Never shortens an earlier
    /// throttling.
    pub(super) fn throttle_until(&mut self, until: Instant) {
        self.throttled_until = self.throttled_until.max(until);
    }
}

/// The usual response time of a broker.
#[derive(Clone, Copy, Debug, Default)]
struct ResponseTimes {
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
    fn record_response_time(&mut self, took: Duration, floor: Duration) {
        let took = took.min(self.bound(floor) * SAMPLE_LIMIT);
        let Some(Estimate { mean, deviation }) = &mut self.estimate else {
            self.estimate = Some(Estimate { mean: took, deviation: took / 2 });
            return;
        };

        // The weights of 1/4 and 1/8 are those of RFC 6298.
        *deviation = (*deviation * 3 + mean.abs_diff(took)) / 4;
        *mean = (*mean * 7 + took) / 8;
    }

    /// The silence after which the broker is unresponsive.
    fn bound(&self, floor: Duration) -> Duration {
        self.estimate.map_or(floor, |Estimate { mean, deviation }| floor.max(mean + deviation * 4))
    }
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
        assert!(
            steady > Duration::from_millis(700) && steady < Duration::from_millis(720),
            "{steady:?}"
        );
        let unsteady = after([100, 900].repeat(50));
        assert!(unsteady > Duration::from_millis(1_500), "{unsteady:?}");
    }

    #[test]
    fn one_outage_does_not_hide_the_next() {
        let outage = after([2; 50].into_iter().chain([60_000]));
        assert!(outage < Duration::from_millis(1_500), "{outage:?}");
    }
}
