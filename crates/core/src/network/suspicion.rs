//! Decides when a broker's silence is suspicious: after a multiple of its usual response time, but at least after a fixed minimum.
//!
//! The estimate is the one that TCP uses for retransmissions (RFC 6298). Kafka's clients notice a silent broker only after
//! request.timeout.ms.

use std::time::Duration;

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

    /// The silence after which the broker is suspected.
    pub(super) fn bound(&self, floor: Duration) -> Duration {
        self.estimate.map_or(floor, |Estimate { mean, deviation }| floor.max(mean + deviation * 4))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FLOOR: Duration = Duration::from_millis(500);

    fn after(answers: impl IntoIterator<Item = u64>) -> Duration {
        let mut times = ResponseTimes::default();
        answers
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
