//! [`MisroutingDetector`]: notices a connection that may lead to a different broker than the
//! metadata says.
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

/// Counts the responses in which a broker denies that it is the leader or the coordinator.
#[derive(Debug, Default)]
pub(super) struct MisroutingDetector {
    series: Option<DenialSeries>,
}

#[derive(Clone, Copy, Debug)]
struct DenialSeries {
    count: u32,
    first_at: Instant,
    last_at: Instant,
}

impl MisroutingDetector {
    /// Counts a denial. Those at the same time count once. Returns true if the client should
    /// connect again, which ends the series.
    pub(super) fn note(&mut self, now: Instant) -> bool {
        let series = match &mut self.series {
            Some(series) if now < series.last_at + PAUSE_MAX => series,
            _ => {
                self.series = Some(DenialSeries { count: 1, first_at: now, last_at: now });
                return false;
            }
        };

        series.count += u32::from(now > series.last_at);
        series.last_at = now;

        let is_enough = series.count >= COUNT_MIN && now >= series.first_at + DURATION_MIN;
        if is_enough {
            self.series = None;
        }
        is_enough
    }
}
