//! [`Meter`]: measures how long each record of a producer waits.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use crate::schedule::Schedule;

/// The state of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RecordStatus {
    Acknowledged,
    Failed,
    /// Not acknowledged at the end of the run. Its wait is a minimum.
    Waiting,
}

/// A record. `due` is relative to the start of the run, and `wait` is the time from then to the
/// result.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Sample {
    pub(crate) due: Duration,
    pub(crate) wait: Duration,
    pub(crate) partition: i32,
    pub(crate) status: RecordStatus,
}

/// The longest wait within a second.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LongestWait {
    pub(crate) wait: Duration,
    /// Whether the record is still waiting.
    pub(crate) is_waiting: bool,
}

/// The waits of a producer's records. Shared by the senders and the display.
#[derive(Debug)]
pub(crate) struct Meter {
    /// The start of the run.
    start: Instant,
    state: Mutex<State>,
}

/// A record without a result.
#[derive(Clone, Copy, Debug)]
struct WaitingRecord {
    due: Duration,
    partition: i32,
}

#[derive(Debug, Default)]
struct State {
    /// The waiting records by number. The lowest number is the oldest.
    waiting: BTreeMap<u64, WaitingRecord>,
    /// The number of the next record.
    next: u64,
    done: Vec<Sample>,
    worst_since_report: Option<Duration>,
}

impl Meter {
    pub(crate) fn new(start: Instant) -> Self {
        Self { start, state: Mutex::default() }
    }

    /// Adds a record that was given to the producer.
    pub(crate) fn begin(&self, number: u64, due: Duration, partition: i32) {
        let mut state = self.lock();
        state.waiting.insert(number, WaitingRecord { due, partition });
        state.next = number + 1;
    }

    /// Sets the result of a record.
    pub(crate) fn end(&self, number: u64, status: RecordStatus) {
        let now = self.start.elapsed();
        let mut state = self.lock();
        let Some(WaitingRecord { due, partition }) = state.waiting.remove(&number) else { return };

        let wait = now.saturating_sub(due);
        state.done.push(Sample { due, wait, partition, status });
        state.worst_since_report = state.worst_since_report.max(Some(wait));
    }

    /// The longest wait of the records that have finished since the last call or are still waiting.
    /// `None` if there are none.
    pub(crate) fn take_longest_wait(&self, now: Duration) -> Option<LongestWait> {
        let mut state = self.lock();
        let ended =
            state.worst_since_report.take().map(|wait| LongestWait { wait, is_waiting: false });
        let oldest = state.waiting.values().next();
        let waiting = oldest
            .map(|record| LongestWait { wait: now.saturating_sub(record.due), is_waiting: true });
        ended.into_iter().chain(waiting).max_by_key(|worst| worst.wait)
    }

    /// Whether all records have a result.
    pub(crate) fn is_idle(&self) -> bool {
        self.lock().waiting.is_empty()
    }

    /// All records in the order in which they were due, including those that were not sent yet
    /// because the producer is blocked.
    pub(crate) fn samples(&self, now: Duration, schedule: &Schedule) -> Vec<Sample> {
        let state = self.lock();
        let late = schedule
            .due_from(state.next, now)
            .into_iter()
            .map(|record| WaitingRecord { due: record.due, partition: record.partition });
        let waiting = state.waiting.values().copied().chain(late).map(|record| Sample {
            due: record.due,
            wait: now.saturating_sub(record.due),
            partition: record.partition,
            status: RecordStatus::Waiting,
        });

        let mut samples: Vec<Sample> = state.done.iter().copied().chain(waiting).collect();
        samples.sort_by_key(|sample| sample.due);
        samples
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn waiting_records_count() {
        let meter = Meter::new(Instant::now());
        assert_eq!(meter.take_longest_wait(SECOND), None);
        meter.begin(0, SECOND, 0);
        meter.begin(1, SECOND * 2, 1);
        assert_eq!(
            meter.take_longest_wait(SECOND * 5),
            Some(LongestWait { wait: SECOND * 4, is_waiting: true })
        );
        assert!(!meter.is_idle());
        // Two records per second, starting at 0 s. So records 2 to 5 were due, but were not sent.
        let schedule = Schedule::new("t", 2, 2, Instant::now(), SECOND * 10);
        let samples = meter.samples(Duration::from_millis(2_600), &schedule);
        assert_eq!(samples.len(), 6);
        assert_eq!(
            samples.iter().filter(|sample| sample.status == RecordStatus::Waiting).count(),
            6
        );
        let samples = meter.samples(SECOND * 5, &Schedule::new("t", 1, 1, Instant::now(), SECOND));
        assert_eq!(samples.len(), 2);
        assert_eq!(
            samples[1],
            Sample {
                due: SECOND * 2,
                wait: SECOND * 3,
                partition: 1,
                status: RecordStatus::Waiting
            }
        );
    }

    #[test]
    fn finished_record_is_reported_once() {
        let meter = Meter::new(Instant::now());
        meter.begin(0, Duration::ZERO, 3);
        meter.end(0, RecordStatus::Failed);
        meter.end(0, RecordStatus::Acknowledged);
        let seen = meter.take_longest_wait(SECOND).unwrap();
        assert!(!seen.is_waiting);
        assert_eq!(meter.take_longest_wait(SECOND), None);
        let samples = meter.samples(SECOND, &Schedule::new("t", 1, 1, Instant::now(), SECOND));
        assert_eq!(
            (samples.len(), samples[0].status, samples[0].partition),
            (1, RecordStatus::Failed, 3)
        );
        assert!(meter.is_idle());
    }
}
