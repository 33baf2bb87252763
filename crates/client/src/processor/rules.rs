//! [`Rules`]: the settings of a processor.

use std::time::Duration;

use milena_core::backoff::ExponentialBackoff;
use milena_core::consumer::processing::{CallLimits, CommitRules, FailureRules};

/// Which records run one after the other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Order {
    /// The records with the same key in the same partition. Records without a key have no order.
    ByKey,
    /// All records of a partition. So at most one handler runs for each partition.
    ByPartition,
    /// No record waits for another one.
    Unordered,
}

/// How often a handler is called for a record, and the pauses between the calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use]
pub struct Backoff {
    first_pause: Duration,
    max_pause: Duration,
    pub(super) attempts: u32,
}

impl Backoff {
    /// Without a pause, a failing handler would use a whole CPU core.
    const PAUSE_MIN: Duration = Duration::from_millis(1);
    /// An upper limit for pauses, which keeps their arithmetic from overflowing.
    const PAUSE_MAX: Duration = Duration::from_hours(24 * 365);

    /// Five attempts, with pauses that begin with `first_pause` and double up to 10 s. Each differs
    /// by up to 20 % at random.
    pub const fn exponential(first_pause: Duration) -> Self {
        Self { first_pause, max_pause: Duration::from_secs(10), attempts: 5 }
    }

    /// Sets the number of calls for a record, including the first one. With 1 there is no retry,
    /// and `u32::MAX` never gives up.
    pub const fn attempts(mut self, attempts: u32) -> Self {
        self.attempts = attempts;
        self
    }

    /// Sets the pause at which the doubling ends. If it is not longer than the first pause, all
    /// pauses are that first one.
    pub const fn max_pause(mut self, pause: Duration) -> Self {
        self.max_pause = pause;
        self
    }

    pub(super) fn pauses(self) -> ExponentialBackoff {
        let [first, max] = [self.first_pause, self.max_pause]
            .map(|pause| pause.clamp(Self::PAUSE_MIN, Self::PAUSE_MAX));
        ExponentialBackoff::new(first, max)
    }
}

/// The bound on the waiting records of one partition.
#[derive(Clone, Copy, Debug)]
pub(super) struct WaitingLimit {
    pub(super) records: usize,
    pub(super) bytes: usize,
}

/// The checked settings, with all defaults.
#[derive(Clone, Debug)]
pub(super) struct Rules {
    pub(super) order: Order,
    pub(super) concurrency: usize,
    pub(super) waiting_limit: WaitingLimit,
    pub(super) failures: FailureRules,
    pub(super) calls: CallLimits,
    pub(super) commits: CommitRules,
}
