//! The only place where the client reads the clock.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::time::{Duration, Instant as StdInstant, UNIX_EPOCH};

use milena_core::time::{Instant, WallClock};

use crate::machine::Machine;
use crate::process::Process;

const NANOS_PER_MILLI: i64 = 1_000_000;

/// A monotonic clock that can also calculate the wall-clock time. So a record's timestamp needs no
/// second clock reading.
#[derive(Debug)]
pub(crate) struct Clock {
    /// The process and the machine of the client. They are here because all handles of a client
    /// have its clock.
    pub(crate) process: Process,
    pub(crate) machine: Machine,
    origin: StdInstant,
    /// The wall-clock time at `origin` in nanoseconds. Updated regularly, because the wall clock
    /// may be adjusted, and the monotonic clock stops while the machine sleeps.
    wall_at_origin: AtomicI64,
    /// The time of the last update, in nanoseconds since `origin`.
    synced_at: AtomicU64,
}

impl Clock {
    /// The time between two updates.
    const RESYNC: Duration = Duration::from_secs(1);

    pub(crate) fn new() -> Self {
        let machine = Machine::current();
        let clock = Self {
            process: Process::default(),
            origin: machine.now(),
            machine,
            wall_at_origin: AtomicI64::new(0),
            synced_at: AtomicU64::new(0),
        };
        clock.resync();
        clock
    }

    /// The time since the clock was created.
    pub(crate) fn now(&self) -> Instant {
        Instant::from_nanos(u64::try_from(self.elapsed().as_nanos()).unwrap_or(u64::MAX))
    }

    fn elapsed(&self) -> Duration {
        self.machine.now().saturating_duration_since(self.origin)
    }

    /// Milliseconds since the Unix epoch at `now`.
    pub(crate) fn wall_millis(&self, now: Instant) -> i64 {
        if now - Instant::from_nanos(self.synced_at.load(Ordering::Relaxed)) >= Self::RESYNC {
            self.resync();
        }

        // Truncate only the sum. Otherwise a record could be dated before a time that its sender
        // has read from the wall clock earlier.
        let nanos =
            self.wall_at_origin.load(Ordering::Relaxed).saturating_add_unsigned(now.as_nanos());
        nanos / NANOS_PER_MILLI
    }

    /// The wall clock for an engine.
    pub(crate) fn wall(self: &Arc<Self>) -> WallClock {
        let clock = Arc::clone(self);
        WallClock::new(move |now| clock.wall_millis(now))
    }

    /// Reads the wall clock again.
    #[cold]
    fn resync(&self) {
        // In this order, a pause between the two readings cannot date a record too early.
        let now = self.now();
        let wall = self.machine.wall_clock().duration_since(UNIX_EPOCH).unwrap_or_default();
        self.set_wall_time(now, wall);
    }

    fn set_wall_time(&self, now: Instant, since_epoch: Duration) {
        let wall = i64::try_from(since_epoch.as_nanos()).unwrap_or(i64::MAX);
        self.wall_at_origin.store(wall.saturating_sub_unsigned(now.as_nanos()), Ordering::Relaxed);
        self.synced_at.store(now.as_nanos(), Ordering::Relaxed);
    }

    /// Converts `instant` to the clock of the standard library.
    pub(crate) fn to_std(&self, instant: Instant) -> StdInstant {
        self.origin + (instant - Instant::ORIGIN)
    }

    /// Converts `instant` to tokio's clock.
    pub(crate) fn to_tokio(&self, instant: Instant) -> tokio::time::Instant {
        // Longer than any timeout, and within the range of tokio's timer.
        const HORIZON: Duration = Duration::from_secs(86_400 * 365);

        let since_origin = Duration::from_nanos(instant.as_nanos());
        let ahead = since_origin.saturating_sub(self.elapsed()).min(HORIZON);
        tokio::time::Instant::now() + ahead
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wall_time_is_what_the_wall_clock_would_show() {
        let clock = Clock::new();
        let fractions = [0, 1, 499, 500, 999].map(Duration::from_micros);

        for of_origin in fractions {
            for of_wall in fractions {
                let synced_at = Instant::ORIGIN + of_origin;
                let wall = Duration::from_secs(1_800_000_000) + of_wall;
                clock.set_wall_time(synced_at, wall);

                for later in fractions {
                    let millis = clock.wall_millis(synced_at + later);
                    assert_eq!(u128::try_from(millis), Ok((wall + later).as_millis()));
                }
            }
        }
    }

    #[test]
    fn wall_clock_jump_is_noticed() {
        let clock = Clock::new();
        let before = clock.wall_millis(clock.now());
        // As after an hour of sleep, during which the monotonic clock stopped.
        clock.wall_at_origin.fetch_sub(3_600_000 * NANOS_PER_MILLI, Ordering::Relaxed);
        assert!(clock.wall_millis(clock.now() + Clock::RESYNC) >= before);
    }
}
