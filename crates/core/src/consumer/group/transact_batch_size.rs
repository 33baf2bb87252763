//! [`TransactBatchSize`]: how many records the next transaction of a session takes.
//!
//! Without a backlog, batches are small, and a slow handler goes unnoticed. With one, each batch
//! has max.poll.records. At 130 ms for each record, 500 records need 65 s, so with the default
//! transaction.timeout.ms of 60 s the same batch would be aborted and redelivered forever.
//!
//! So a timeout limits the next batches to half the size of the aborted one. A batch that is
//! committed within half of the timeout shows that twice its size would fit, and raises the limit
//! to that. In the example, the session settles at 250 records in 32.5 s, without further timeouts,
//! and returns to 500 when the handler has become faster.
//!
//! max.poll.interval.ms limits a batch in the same way. The timeout of a transaction starts with
//! its first request, so a handler that does its work first and sends afterwards never reaches it.
//! Instead, its member leaves the group, and that aborts the transaction.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::cluster::TopicPartition;
use crate::consumer::errors;
use crate::error::Error;
use crate::producer::TransactionEnd;

/// The application gets an error when this many transactions with only the same single record have
/// timed out. One timeout is not enough, because a broker or a freeze may have caused it.
const TIMEOUTS_ALONE_MAX: u32 = 3;

/// The offsets of one poll in a batch.
#[derive(Clone, Debug)]
pub(super) struct PolledRange {
    pub(super) partition: TopicPartition,
    pub(super) from: i64,
    pub(super) next_offset: i64,
    /// The offset after its last record. Transaction markers and aborted records can follow.
    pub(super) records_end: i64,
}

/// The first record of a partition in a transaction that has timed out.
#[derive(Clone, Copy, Debug)]
struct TimedOutRecord {
    position: i64,
    /// How often it was the only record of such a transaction.
    timeouts_alone: u32,
}

/// Chooses the size of a session's batches from the way in which their transactions end.
#[derive(Debug)]
pub(super) struct TransactBatchSize {
    max_poll_records: i64,
    max_poll_interval: Duration,
    limit: i64,
    /// The partitions that have not been committed since they were in a transaction that timed out.
    timed_out: BTreeMap<TopicPartition, TimedOutRecord>,
}

impl TransactBatchSize {
    pub(super) fn new(max_poll_records: i64, max_poll_interval: Duration) -> Self {
        Self {
            max_poll_records,
            max_poll_interval,
            limit: max_poll_records,
            timed_out: BTreeMap::new(),
        }
    }

    /// Returns the most records that the next batch may have. It is at least 1.
    pub(super) fn limit(&self) -> i64 {
        self.limit
    }

    /// Notes how the transaction of a batch has ended. `end` is None if it was aborted before its
    /// timeout. `time_since_poll` is how long the application has had the batch. `is_next` says
    /// whether the consumer is going to read a partition from an offset.
    ///
    /// Returns an error for the application if the batch was a single record that keeps timing out.
    pub(super) fn note_end(
        &mut self,
        batch: &[PolledRange],
        end: Option<TransactionEnd>,
        time_since_poll: Duration,
        is_next: impl Fn(&TopicPartition, i64) -> bool,
    ) -> Option<Error> {
        // The offsets overstate the number of records if the log is compacted, so cap them at the
        // limit.
        let offsets = batch
            .iter()
            .fold(0, |sum: i64, polled| sum.saturating_add(polled.next_offset - polled.from));
        let size = offsets.min(self.limit);

        let (setting, timeout) = match end {
            Some(TransactionEnd::Committed { duration, timeout }) => {
                // Quick transactions of other partitions say nothing about the records that have
                // timed out. Suppose that one record of partition 0 never finishes in time, and
                // that partition 1 has a backlog. If each commit of partition 1 doubled the limit
                // again, that record would never be alone in a batch, and the application would
                // never get its error.
                //
                // So raise the limit only when the consumer has moved past all records that timed
                // out.
                self.timed_out.retain(|partition, record| is_next(partition, record.position));
                let fits_twice =
                    duration < timeout / 2 && time_since_poll < self.max_poll_interval / 2;
                if self.timed_out.is_empty() && fits_twice {
                    self.limit = (size * 2).clamp(self.limit, self.max_poll_records);
                }
                return None;
            }
            Some(TransactionEnd::TimedOut { timeout }) => ("transaction.timeout.ms", timeout),
            None if time_since_poll >= self.max_poll_interval => {
                ("max.poll.interval.ms", self.max_poll_interval)
            }
            None => return None,
        };

        self.limit = (size / 2).max(1);

        // A partition can have several polls in the batch. They are visited in reverse order, so
        // that the first one determines the position.
        for polled in batch.iter().rev() {
            let known = self.timed_out.get(&polled.partition);
            let is_same_record = known.is_some_and(|known| known.position == polled.from);
            if !is_same_record {
                let record = TimedOutRecord { position: polled.from, timeouts_alone: 0 };
                self.timed_out.insert(polled.partition.clone(), record);
            }
        }

        // Only a record that was alone in its batch can be blamed for the timeout.
        let [polled] = batch else { return None };
        if size != 1 {
            return None;
        }
        let record = self.timed_out.get_mut(&polled.partition)?;
        record.timeouts_alone = record.timeouts_alone.saturating_add(1);
        if record.timeouts_alone < TIMEOUTS_ALONE_MAX {
            return None;
        }

        let offset = polled.records_end - 1;
        Some(errors::record_keeps_timing_out(
            &polled.partition,
            offset,
            record.timeouts_alone,
            setting,
            timeout,
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The value of the setting that limits a batch.
    const TIMEOUT: Duration = Duration::from_secs(60);
    const SETTINGS: [&str; 2] = ["transaction.timeout.ms", "max.poll.interval.ms"];

    /// A session with an endless backlog. Its partitions take turns, and each batch has the records
    /// of one of them.
    struct Backlog {
        size: TransactBatchSize,
        /// Whether the handler sends only after its work, so that its transactions are short.
        sends_last: bool,
        positions: Vec<i64>,
        turn: usize,
        timeouts: u32,
    }

    impl Backlog {
        fn new(setting: &str, max_poll_records: i64, partitions: usize) -> Self {
            let sends_last = setting == "max.poll.interval.ms";
            Self {
                size: TransactBatchSize::new(
                    max_poll_records,
                    if sends_last { TIMEOUT } else { TIMEOUT * 5 },
                ),
                sends_last,
                positions: vec![0; partitions],
                turn: 0,
                timeouts: 0,
            }
        }

        /// Runs one transaction. `work_ms` is the time for a record, by its partition and offset.
        fn transact(&mut self, work_ms: impl Fn(usize, i64) -> u64) -> Option<Error> {
            self.turn = (self.turn + 1) % self.positions.len();
            let from = self.positions[self.turn];
            let next_offset = from + self.size.limit();
            let commit_ms = 20;
            let all_ms: u64 = (from..next_offset).map(|offset| work_ms(self.turn, offset)).sum();
            let duration = Duration::from_millis(all_ms + commit_ms);
            let end = if duration < TIMEOUT {
                self.positions[self.turn] = next_offset;
                let duration =
                    if self.sends_last { Duration::from_millis(commit_ms) } else { duration };
                Some(TransactionEnd::Committed { duration, timeout: TIMEOUT })
            } else {
                self.timeouts += 1;
                (!self.sends_last).then_some(TransactionEnd::TimedOut { timeout: TIMEOUT })
            };
            let partition = TopicPartition::new("t", i32::try_from(self.turn).unwrap());
            let is_next = |of: &TopicPartition, offset| {
                self.positions[usize::try_from(of.partition).unwrap()] == offset
            };
            self.size.note_end(
                &[PolledRange { partition, from, next_offset, records_end: next_offset }],
                end,
                duration,
                is_next,
            )
        }
    }

    #[test]
    fn transactions_83_steady_handler_settles_at_a_size_that_fits_and_recovers() {
        for (setting, max) in SETTINGS
            .into_iter()
            .flat_map(|setting| [1, 2, 3, 7, 500, 1_000].map(|max| (setting, max)))
        {
            for record_ms in [0, 1, 59, 60, 119, 120, 130, 999, 7_000, 29_980, 30_000, 59_000] {
                let mut backlog = Backlog::new(setting, max, 2);
                for _ in 0..40 {
                    assert!(backlog.transact(|_, _| record_ms).is_none());
                }
                let limit = backlog.size.limit();
                let case = format!("{setting}: {max} records of {record_ms} ms");
                assert!(backlog.timeouts <= max.ilog2(), "{case}: {} timeouts", backlog.timeouts);
                assert!(
                    limit == max || limit.unsigned_abs() * record_ms >= 29_000,
                    "{case}: only {limit}"
                );
                for _ in 0..10 {
                    backlog.transact(|_, _| 1);
                }
                assert_eq!(backlog.size.limit(), max, "{case}");
            }
        }
    }

    #[test]
    fn transactions_84_record_that_never_fits_is_named_after_all_before_it_are_committed() {
        for (setting, partitions) in
            SETTINGS.into_iter().flat_map(|setting| [1, 2, 3].map(|count| (setting, count)))
        {
            for slow_offset in [0, 1, 2, 249, 250, 333, 499, 500, 1_234] {
                let mut backlog = Backlog::new(setting, 500, partitions);
                let work_ms = |partition, offset| {
                    if (partition, offset) == (0, slow_offset) { 61_000 } else { 1 }
                };
                let error = (0..200).find_map(|_| backlog.transact(work_ms)).expect("an error");
                assert_eq!((error.partition(), error.offset()), (Some(0), Some(slow_offset)));
                assert_eq!(backlog.positions[0], slow_offset);
                assert!(error.to_string().contains(&format!("`{setting}` (60s)")), "{error}");
                assert!(error.to_string().ends_with("skip that offset in the handler"), "{error}");
            }
        }
    }

    #[test]
    fn transactions_83_abort_within_both_limits_keeps_the_size() {
        let mut size = TransactBatchSize::new(500, TIMEOUT);
        let partition = TopicPartition::new("t", 0);
        let batch = [PolledRange { partition, from: 0, next_offset: 500, records_end: 500 }];
        assert!(size.note_end(&batch, None, TIMEOUT * 9 / 10, |_, _| true).is_none());
        assert_eq!(size.limit(), 500);
    }

    #[test]
    fn transactions_84_timeouts_of_different_records_do_not_add_up() {
        let mut backlog = Backlog::new("transaction.timeout.ms", 1, 1);
        for record_ms in [61_000, 61_000, 1].repeat(5) {
            assert!(backlog.transact(|_, _| record_ms).is_none());
        }
    }
}
