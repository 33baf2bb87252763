//! [`MisroutingDetector`]: notices a connection that may lead to a different broker than the metadata says.
//!
//! Brokers can exchange their addresses, for example pods that restart together. Before KIP-1242, a
//! client cannot ask a broker for its id. Kafka's clients keep such a connection, and its
//! partitions stall until it ends.

use std::time::Duration;

use crate::time::Instant;

/// The client connects again after this many "not the leader" or "not the coordinator" errors over
/// at least [`DURATION_MIN`]. An ordinary leader change causes fewer.
const COUNT_MIN: u32 = 5;
const DURATION_MIN: Duration = Duration::from_secs(5);

/// A denial after a longer pause starts a new series.
const PAUSE_MAX: Duration = Duration::from_secs(6);

/// A series of responses in which a broker denies that it is the leader or the coordinator.
#[derive(Debug, Default)]
pub(super) struct MisroutingDetector {
    count: u32,
    /// The times of the first and the last one.
    times: Option<(Instant, Instant)>,
}

impl MisroutingDetector {
    /// Counts a denial. Those at the same time count once. Returns true if the client should
    /// connect again, which ends the series.
    pub(super) fn note(&mut self, now: Instant) -> bool {
        let Some((first, last)) = self.times.filter(|(_, last)| now < *last + PAUSE_MAX) else {
            *self = Self { count: 1, times: Some((now, now)) };
            return false;
        };
        self.count += u32::from(now > last);
        let is_enough = self.count >= COUNT_MIN && now >= first + DURATION_MIN;
        self.times = (!is_enough).then_some((first, now));
        is_enough
    }
}
