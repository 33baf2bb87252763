//! Exponential backoff with jitter (KIP-580) for retries, reconnects, connects and metadata
//! requests.

use std::time::Duration;

use rand::rngs::SmallRng;
use rand::{Rng, RngExt, SeedableRng};

use crate::time::Instant;
use crate::warnings::FailureStreak;

/// The minimum pause after an error. Otherwise the driver would retry without a pause if
/// retry.backoff.ms is 0.
pub(crate) const RETRY_MIN: Duration = Duration::from_millis(1);

/// `initial × 2^attempts`, at most `max`, with a random difference of ± `jitter` (Kafka:
/// `ExponentialBackoff`).
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct ExponentialBackoff {
    initial: Duration,
    max: Duration,
    jitter: f64,
}

impl ExponentialBackoff {
    /// Kafka's jitter of 20 %.
    pub const JITTER: f64 = 0.2;

    /// Creates a backoff that starts with `initial` and doubles up to `max`.
    pub fn new(initial: Duration, max: Duration) -> Self {
        Self { initial, max: max.max(initial), jitter: Self::JITTER }
    }

    /// The pause after `attempts` consecutive failures. The first pause has `attempts` 0.
    ///
    /// There is no jitter if `initial` and `max` are equal, as in Kafka.
    pub fn after(&self, attempts: u32, rng: &mut impl Rng) -> Duration {
        if self.initial == self.max {
            return self.initial;
        }

        let factor = 2f64.powi(i32::try_from(attempts.min(62)).unwrap_or(62));
        let term = (self.initial.as_secs_f64() * factor).min(self.max.as_secs_f64());
        let spread = 1.0 + self.jitter * (rng.random::<f64>() * 2.0 - 1.0);
        Duration::from_secs_f64(term * spread)
    }
}

/// The pauses from retry.backoff.ms to retry.backoff.max.ms, with the generator of their jitter.
///
/// All request managers of a client use the one of `ClientCore::backoff`.
#[derive(Clone, Debug)]
pub(crate) struct RetryBackoff {
    backoff: ExponentialBackoff,
    rng: SmallRng,
}

impl RetryBackoff {
    pub(crate) fn new(initial: Duration, max: Duration, seed: u64) -> Self {
        Self { backoff: ExponentialBackoff::new(initial, max), rng: SmallRng::seed_from_u64(seed) }
    }

    /// The pause after `failures` earlier consecutive failures.
    pub(crate) fn after(&mut self, failures: u32) -> Duration {
        self.backoff.after(failures, &mut self.rng)
    }

    /// Changes the jitter of the next pause. Clones that were made at the same moment would
    /// otherwise have the same jitter.
    pub(crate) fn change_jitter(&mut self) {
        self.rng.next_u64();
    }
}

/// When to repeat a request that has failed.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct RetrySchedule {
    /// The earliest time of the next attempt.
    pub(crate) next_at: Instant,
    /// The number of consecutive failures.
    pub(crate) failures: u32,
    /// For the warning about work that keeps failing.
    pub(crate) streak: FailureStreak,
}

impl RetrySchedule {
    pub(crate) fn back_off(&mut self, backoff: &mut RetryBackoff, now: Instant) {
        self.next_at = now + backoff.after(self.failures).max(RETRY_MIN);
        self.failures = self.failures.saturating_add(1);
    }

    /// Like [`back_off`](Self::back_off), but there is no pause after the first failure.
    pub(crate) fn back_off_if_repeated(&mut self, backoff: &mut RetryBackoff, now: Instant) {
        if self.failures == 0 {
            self.failures = 1;
        } else {
            self.back_off(backoff, now);
        }
    }

    pub(crate) fn reset(&mut self) {
        *self = Self::default();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backoff_doubles_up_to_the_maximum() {
        let mut rng = SmallRng::seed_from_u64(1);
        let backoff = ExponentialBackoff::new(Duration::from_millis(100), Duration::from_secs(1));
        for (attempts, expected) in
            [(0, 100), (1, 200), (2, 400), (3, 800), (4, 1000), (60, 1000), (u32::MAX, 1000)]
        {
            let wait = backoff.after(attempts, &mut rng).as_secs_f64() * 1e3;
            assert!((wait / f64::from(expected) - 1.0).abs() <= 0.2, "{attempts}: {wait} ms");
        }
    }

    #[test]
    fn fixed_backoff_has_no_jitter() {
        let mut rng = SmallRng::seed_from_u64(1);
        let backoff = ExponentialBackoff::new(Duration::from_millis(50), Duration::from_millis(50));
        assert_eq!(backoff.after(7, &mut rng), Duration::from_millis(50));
    }
}
