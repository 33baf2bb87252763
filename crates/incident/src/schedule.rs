//! [`Schedule`]: when each record of a producer is due. It does not depend on the results of
//! earlier records.

use std::sync::Arc;
use std::time::{Duration, Instant};

/// The value of each record: 100 bytes, as in the benchmarks.
pub(crate) const RECORD: &[u8] = &[b'.'; 100];

/// The number of records that each producer sends to each partition before the run.
pub(crate) const WARM_UP: u32 = 10;

/// Records at equal intervals, distributed over all partitions.
#[derive(Clone, Debug)]
pub(crate) struct Schedule {
    pub(crate) topic: Arc<str>,
    partitions: u32,
    /// Records per second.
    rate: u32,
    start: Instant,
    /// Relative to `start`.
    end: Duration,
    next: u64,
}

/// A record to send now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Due {
    pub(crate) number: u64,
    /// Relative to the start of the run.
    pub(crate) due: Duration,
    pub(crate) partition: i32,
}

impl Schedule {
    pub(crate) fn new(
        topic: &str,
        partitions: u32,
        rate: u32,
        start: Instant,
        end: Duration,
    ) -> Self {
        Self { topic: topic.into(), partitions: partitions.max(1), rate, start, end, next: 0 }
    }

    /// The time since the start of the run.
    pub(crate) fn now(&self) -> Duration {
        self.start.elapsed()
    }

    /// The time until the next record is due. `None` if there are no more records.
    pub(crate) fn until_next(&self) -> Option<Duration> {
        let due = self.due(self.next);
        (due < self.end).then(|| due.saturating_sub(self.now()))
    }

    /// Takes the records that are due.
    pub(crate) fn take_due(&mut self) -> Vec<Due> {
        self.take_due_at(self.now())
    }

    fn take_due_at(&mut self, now: Duration) -> Vec<Due> {
        let taken = self.due_from(self.next, now);
        self.next += taken.len() as u64;
        taken
    }

    /// The records from `number` on that are due at `now`.
    pub(crate) fn due_from(&self, number: u64, now: Duration) -> Vec<Due> {
        let partition = |number: u64| (number % u64::from(self.partitions)) as i32;
        (number..)
            .map(|number| Due { number, due: self.due(number), partition: partition(number) })
            .take_while(|record| record.due <= now && record.due < self.end)
            .collect()
    }

    fn due(&self, number: u64) -> Duration {
        Duration::from_secs_f64(number as f64 / f64::from(self.rate))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_record_is_due_once_before_the_end() {
        let second = Duration::from_secs(1);
        let mut schedule = Schedule::new("t", 3, 4, Instant::now(), second * 2);
        let first = schedule.take_due_at(Duration::from_millis(300));
        let at = |number, millis| Due {
            number,
            due: Duration::from_millis(millis),
            partition: (number % 3) as i32,
        };
        assert_eq!(first, [at(0, 0), at(1, 250)]);
        assert_eq!(schedule.take_due_at(Duration::from_millis(300)), []);
        let rest = schedule.take_due_at(second * 10);
        assert_eq!((rest.len(), rest[0], rest[5]), (6, at(2, 500), at(7, 1750)));
        assert_eq!(schedule.until_next(), None);
    }
}
