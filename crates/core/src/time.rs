//! Points in time. The core reads no clock: callers pass the time as an argument.

use std::fmt;
use std::ops::{Add, AddAssign, Sub};
use std::sync::Arc;
use std::time::Duration;

/// A point in time: nanoseconds since an origin that the driver has chosen.
///
/// It is a plain number, so that threads can share it with atomics, and tests can choose it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Instant(u64);

impl Instant {
    /// The origin of the clock.
    pub const ORIGIN: Self = Self(0);
    /// A time that never comes. Used for "no timeout" when calculating a minimum.
    pub const FAR_FUTURE: Self = Self(u64::MAX);

    /// The time `nanos` nanoseconds after the origin.
    pub const fn from_nanos(nanos: u64) -> Self {
        Self(nanos)
    }

    /// The time `millis` milliseconds after the origin.
    pub const fn from_millis(millis: u64) -> Self {
        Self(millis.saturating_mul(1_000_000))
    }

    /// The nanoseconds since the origin.
    pub const fn as_nanos(self) -> u64 {
        self.0
    }

    /// Returns this time if it is after `now`, and otherwise [`FAR_FUTURE`](Self::FAR_FUTURE). Use
    /// it to ask for a turn at a deadline that stays set after it has passed.
    pub(crate) fn unless_reached(self, now: Self) -> Self {
        if self > now { self } else { Self::FAR_FUTURE }
    }

    /// The time since `earlier`. Zero if `earlier` is later.
    pub const fn saturating_since(self, earlier: Self) -> Duration {
        Duration::from_nanos(self.0.saturating_sub(earlier.0))
    }
}

/// Converts a point in time to milliseconds since the Unix epoch. The driver provides it.
#[derive(Clone)]
pub struct WallClock(Arc<dyn Fn(Instant) -> i64 + Send + Sync>);

impl WallClock {
    /// Creates a clock that calls `millis_at`.
    pub fn new(millis_at: impl Fn(Instant) -> i64 + Send + Sync + 'static) -> Self {
        Self(Arc::new(millis_at))
    }

    /// Creates a clock for virtual time that shows `millis` at the origin.
    pub fn starting_at(millis: i64) -> Self {
        Self::new(move |now| millis.saturating_add_unsigned(now.0 / 1_000_000))
    }

    pub(crate) fn millis_at(&self, now: Instant) -> i64 {
        self.0(now)
    }
}

impl fmt::Debug for WallClock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("WallClock")
    }
}

/// Converts a duration to nanoseconds. The maximum is 584 years.
fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}

impl Add<Duration> for Instant {
    type Output = Self;

    fn add(self, rhs: Duration) -> Self {
        Self(self.0.saturating_add(nanos(rhs)))
    }
}

impl AddAssign<Duration> for Instant {
    fn add_assign(&mut self, rhs: Duration) {
        *self = *self + rhs;
    }
}

impl Sub for Instant {
    type Output = Duration;

    /// Returns zero instead of a negative duration, like [`Instant::saturating_since`].
    fn sub(self, rhs: Self) -> Duration {
        self.saturating_since(rhs)
    }
}

impl fmt::Debug for Instant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if *self == Self::FAR_FUTURE {
            f.write_str("never")
        } else {
            write!(f, "t+{:?}", Duration::from_nanos(self.0))
        }
    }
}
