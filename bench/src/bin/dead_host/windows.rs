//! Compares a client's results before the fault and across it within one run, so that the start of the program has no effect.

use std::time::Duration;

use anyhow::{Context as _, Result};
use milena_bench::{Pace, Process, RecordTiming, Waits, monotonic};

use crate::SICK;

/// A record that was sent later than this after the fault cannot be in flight to the dead broker, which has been suspected for half a
/// second.
const SUSPECTED_AFTER: Duration = Duration::from_secs(1);

/// A time, with the CPU time that the client had used by then.
#[derive(Debug, Clone, Copy, Default)]
pub struct Mark {
    pub at: Duration,
    cpu: Duration,
}

/// The times of the measurements.
#[derive(Debug, Clone, Copy, Default)]
pub struct Marks {
    /// The end of the program's start phase.
    pub settled: Mark,
    /// The host dies.
    pub fault: Mark,
    /// The partitions have new leaders.
    pub moved: Mark,
    /// Shortly before the end of sending.
    pub end: Mark,
}

/// The waits of records between two times, and the rate.
#[derive(Debug, Clone, Copy)]
pub struct Window {
    pub seconds: f64,
    pub waits: Waits,
    pub pace: Pace,
}

/// The records that were in flight to the dead broker when it was suspected.
#[derive(Debug, Clone, Copy)]
pub struct InFlight {
    pub count: usize,
    pub worst_s: f64,
}

impl Mark {
    pub fn now(process: Process) -> Result<Self> {
        let cpu = process.cpu().context("the program has ended early: is --seconds too short?")?;
        Ok(Self { at: monotonic(), cpu })
    }

    /// A time without a CPU measurement.
    pub fn at(at: Duration) -> Self {
        Self { at, ..Self::default() }
    }

    /// The CPU microseconds per record, calculated from the intended rate.
    fn per_record(&self, from: &Self, rate: u64) -> f64 {
        let records = (self.at - from.at).as_secs_f64() * rate as f64;
        (self.cpu - from.cpu).as_secs_f64() * 1e6 / records
    }
}

impl Marks {
    /// The CPU microseconds per record before the fault, until the leader change, and after it.
    pub fn cpu_per_record(&self, rate: u64) -> [f64; 3] {
        let Self { settled, fault, moved, end } = self;
        [(settled, fault), (fault, moved), (moved, end)].map(|(from, to)| to.per_record(from, rate))
    }

    /// The results before the fault, for the records that `counts` selects.
    pub fn before(&self, timings: &[RecordTiming], counts: impl Fn(&RecordTiming) -> bool) -> Window {
        let (from, to) = (self.settled.at, self.fault.at);
        let inside =
            |timing: &&RecordTiming| timing.sent >= from && timing.acknowledged < to && counts(timing);
        Window::of(timings.iter().filter(inside), from, to)
    }

    /// The results after the fault, for the records that `counts` selects. They were sent before `end` and acknowledged after the fault.
    pub fn across(&self, timings: &[RecordTiming], counts: impl Fn(&RecordTiming) -> bool) -> Window {
        let (from, to) = (self.fault.at, self.end.at);
        let inside =
            |timing: &&RecordTiming| timing.acknowledged >= from && timing.sent < to && counts(timing);
        Window::of(timings.iter().filter(inside), from, to)
    }

    /// Whether the record was in flight to the dead broker when that was suspected: it was sent before the suspicion, was sent again, and
    /// the dead broker was its leader. A record that waited in the client's queue was sent only once.
    pub fn is_in_flight(&self, timing: &RecordTiming) -> bool {
        timing.acknowledged >= self.fault.at
            && timing.sent < self.fault.at + SUSPECTED_AFTER
            && timing.attempts > 1
            && SICK.contains(&timing.partition)
    }

    pub fn in_flight(&self, timings: &[RecordTiming]) -> InFlight {
        let waits = Waits::of(timings.iter().filter(|timing| self.is_in_flight(timing)));
        InFlight { count: waits.count, worst_s: waits.max / 1e3 }
    }
}

impl Window {
    fn of<'a>(timings: impl Iterator<Item = &'a RecordTiming> + Clone, from: Duration, to: Duration) -> Self {
        Self {
            seconds: (to - from).as_secs_f64(),
            waits: Waits::of(timings.clone()),
            pace: Pace::of(timings, from, to),
        }
    }
}

/// Whether the record's partition has no replica on the dead host.
pub fn is_healthy(timing: &RecordTiming) -> bool {
    !SICK.contains(&timing.partition)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mark(at: u64, cpu: u64) -> Mark {
        Mark { at: Duration::from_secs(at), cpu: Duration::from_millis(cpu) }
    }

    fn marks() -> Marks {
        Marks { settled: mark(5, 100), fault: mark(15, 300), moved: mark(25, 400), end: mark(35, 1_000) }
    }

    fn timing(sent: u64, wait: u64, partition: usize, attempts: u32) -> RecordTiming {
        let [sent, wait] = [sent, wait].map(Duration::from_millis);
        RecordTiming { sent, acknowledged: sent + wait, partition, attempts }
    }

    #[test]
    fn cpu_time_is_the_difference_of_two_marks() {
        assert_eq!(marks().cpu_per_record(1_000), [20.0, 10.0, 60.0]);
    }

    #[test]
    fn delayed_record_counts_as_across_the_fault() {
        let timings = [
            timing(4_999, 9, 1, 1),
            timing(5_000, 3, 1, 1),
            timing(14_999, 11, 1, 1),
            timing(20_000, 5, 2, 1),
        ];
        let before = marks().before(&timings, is_healthy);
        assert_eq!((before.waits.count, before.waits.max, before.seconds), (1, 3.0, 10.0));
        let across = marks().across(&timings, is_healthy);
        assert_eq!((across.waits.count, across.waits.max, across.seconds), (2, 11.0, 20.0));
        let late = [timing(35_000, 1, 1, 1), timing(20_000, 5, 0, 1)];
        assert_eq!(marks().across(&late, is_healthy).waits.count, 0);
    }

    #[test]
    fn record_is_in_flight_if_sent_before_the_suspicion() {
        let in_flight = [timing(14_990, 9_000, 0, 2), timing(15_400, 8_000, 3, 3)];
        let others = [
            // Acknowledged before the fault; queued until the leader change; on another partition; sent long after the suspicion.
            timing(14_900, 20, 0, 2),
            timing(15_400, 8_000, 3, 1),
            timing(15_400, 8_000, 1, 2),
            timing(16_000, 8_000, 0, 2),
        ];
        let is = |timing: &RecordTiming| marks().is_in_flight(timing);
        assert!(in_flight.iter().all(is) && !others.iter().any(is));
        let found = marks().in_flight(&[in_flight, [others[0], others[1]]].concat());
        assert_eq!((found.count, found.worst_s), (2, 9.0));
    }
}
