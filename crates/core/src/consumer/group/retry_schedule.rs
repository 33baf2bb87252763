//! [`RetrySchedule`]: when to repeat a request.

use rand::SeedableRng;
use rand::rngs::SmallRng;

use crate::backoff::ExponentialBackoff;
use crate::config::ClientConfig;
use crate::consumer::subscription_state::RETRY_MIN;
use crate::time::Instant;

/// The backoff after consecutive failures: from retry.backoff.ms to retry.backoff.max.ms.
#[derive(Debug)]
pub(crate) struct RetrySchedule {
    /// The earliest time of the next attempt.
    pub(crate) next_at: Instant,
    pub(crate) failures: u32,
    backoff: ExponentialBackoff,
    rng: SmallRng,
}

impl RetrySchedule {
    pub(crate) fn new(client: &ClientConfig, seed: u64) -> Self {
        let backoff = ExponentialBackoff::new(client.retry_backoff, client.retry_backoff_max);
        Self { next_at: Instant::ORIGIN, failures: 0, backoff, rng: SmallRng::seed_from_u64(seed) }
    }

    pub(crate) fn back_off(&mut self, now: Instant) {
        self.next_at = now + self.backoff.after(self.failures, &mut self.rng).max(RETRY_MIN);
        self.failures = self.failures.saturating_add(1);
    }

    /// Like [`back_off`](Self::back_off), but there is no pause after the first failure.
    pub(crate) fn back_off_if_repeated(&mut self, now: Instant) {
        if self.failures == 0 {
            self.failures = 1;
        } else {
            self.back_off(now);
        }
    }

    pub(crate) fn reset(&mut self) {
        (self.next_at, self.failures) = (Instant::ORIGIN, 0);
    }
}
