//! [`RetrySchedule`]: when to repeat a request to the coordinator.

use rand::{SeedableRng, rngs::SmallRng};

use super::GroupConfig;
use crate::{backoff::ExponentialBackoff, consumer::subscription_state::RETRY_MIN, time::Instant};

/// The backoff after consecutive failures: from retry.backoff.ms to retry.backoff.max.ms.
#[derive(Debug)]
pub(super) struct RetrySchedule {
    /// The earliest time of the next attempt.
    pub(super) next_at: Instant,
    pub(super) failures: u32,
    backoff: ExponentialBackoff,
    rng: SmallRng,
}

impl RetrySchedule {
    pub(super) fn new(config: &GroupConfig, seed: u64) -> Self {
        let client = &config.consumer.client;
        let backoff = ExponentialBackoff::new(client.retry_backoff, client.retry_backoff_max);
        Self { next_at: Instant::ORIGIN, failures: 0, backoff, rng: SmallRng::seed_from_u64(seed) }
    }

    pub(super) fn back_off(&mut self, now: Instant) {
        self.next_at = now + self.backoff.after(self.failures, &mut self.rng).max(RETRY_MIN);
        self.failures = self.failures.saturating_add(1);
    }

    /// Like [`back_off`](Self::back_off), but there is no pause after the first failure.
    pub(super) fn back_off_if_repeated(&mut self, now: Instant) {
        if self.failures == 0 {
            self.failures = 1;
        } else {
            self.back_off(now);
        }
    }

    pub(super) fn reset(&mut self) {
        (self.next_at, self.failures) = (Instant::ORIGIN, 0);
    }
}
