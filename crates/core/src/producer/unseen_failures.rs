//! [`UnseenFailures`]: failed records whose error no caller has read.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use super::ProduceError;
use crate::client::{Completion, RequestManager, Turn};
use crate::error::Error;
use crate::sync::{AtomicBool, Mutex, Ordering};
use crate::time::Instant;

/// The pause between two warnings about the same topic.
const WARN_INTERVAL: Duration = Duration::from_secs(1);

/// The number of unread failures below which they are not merged.
const MERGE_AT_MIN: usize = 16;

/// Records that were not delivered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Undelivered {
    /// The number of records.
    pub records: usize,
    /// The error of the first one.
    pub error: ProduceError,
    /// Whether a broker may have written any of them.
    pub maybe_written: bool,
}

impl From<Undelivered> for Error {
    fn from(Undelivered { records, error, maybe_written }: Undelivered) -> Self {
        let error = Self::of_delivery(&error, maybe_written);
        match records {
            1 => error.context("1 record was not delivered"),
            _ => error.context(format!("{records} records were not delivered; the first one")),
        }
    }
}

impl Undelivered {
    /// Adds failed records to `total`.
    pub(super) fn add(
        total: &mut Option<Self>,
        records: usize,
        error: &ProduceError,
        maybe_written: bool,
    ) {
        let total =
            total.get_or_insert_with(|| Self { records: 0, error: error.clone(), maybe_written });
        total.records += records;
        total.maybe_written |= maybe_written;
    }
}

/// Counts the failed records that the application does not know about, in two ways.
///
/// * *Dropped* records are those whose [`Delivery`](super::Delivery) was dropped before its result
///   was read. No caller can learn of them any more, so they are logged.
/// * *Unread* records are all whose error has not been read so far: the dropped ones, and those
///   whose `Delivery` still exists.
#[derive(Debug, Default)]
pub(crate) struct UnseenFailures {
    /// The dropped records, by topic. The count may be slightly off when deliveries are dropped at
    /// the moment when their batch fails.
    topics: Mutex<BTreeMap<Arc<str>, TopicFailures>>,
    /// Whether `topics` has entries. It lets the driver skip the lock in most turns.
    has_topics: AtomicBool,
    /// The unread records. Their number is exact.
    unread: Mutex<UnreadFailures>,
}

/// Identifies the records of a failed batch that have the same error.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct FailureId {
    pub(super) batch: u64,
    /// The index of a record with an error of its own, or [`Self::OTHER_RECORDS`].
    pub(super) record: u32,
}

impl FailureId {
    /// The records that the broker has not named as invalid. Usually these are all records.
    pub(super) const OTHER_RECORDS: u32 = u32::MAX;
}

/// Keeps each error until all of its records are read, so that `close` names an error that the
/// application has not had.
#[derive(Debug, Default)]
struct UnreadFailures {
    failures: BTreeMap<FailureId, UnreadFailure>,
    /// The number of failures at which those without a delivery are merged.
    merge_at: usize,
}

#[derive(Debug)]
struct UnreadFailure {
    unread: Undelivered,
    /// The batch's completion, which lives for as long as a delivery can read the error.
    batch: Weak<dyn Send + Sync>,
}

impl UnreadFailures {
    /// Merges the failures that can never be read into the oldest of them. Otherwise a program that
    /// drops its deliveries would use more memory with each failed batch.
    fn merge_abandoned(&mut self) {
        let mut abandoned = self.failures.extract_if(.., |_, it| it.batch.strong_count() == 0);
        if let Some((id, mut oldest)) = abandoned.next() {
            for (_, UnreadFailure { unread, .. }) in abandoned {
                oldest.unread.records += unread.records;
                oldest.unread.maybe_written |= unread.maybe_written;
            }
            self.failures.insert(id, oldest);
        }
    }
}

#[derive(Debug)]
struct TopicFailures {
    /// The number of failures since the last warning.
    records: usize,
    last_error: ProduceError,
    next_warning_at: Instant,
}

impl UnseenFailures {
    /// Counts failed records. Call this before their deliveries can read the error.
    #[cold]
    pub(super) fn add_unread(
        &self,
        id: FailureId,
        unread: Undelivered,
        batch: &Arc<impl Send + Sync + 'static>,
    ) {
        let mut all = self.unread.lock();
        if all.failures.len() >= all.merge_at.max(MERGE_AT_MIN) {
            all.merge_abandoned();
            all.merge_at = 2 * all.failures.len();
        }

        let batch = Arc::downgrade(batch);
        all.failures.insert(id, UnreadFailure { unread, batch });
    }

    /// Notes that a caller has read the error of one record.
    #[cold]
    pub(super) fn remove_unread(&self, id: FailureId) {
        let failures = &mut self.unread.lock().failures;
        let Some(UnreadFailure { unread, .. }) = failures.get_mut(&id) else { return };

        unread.records -= 1;
        if unread.records == 0 {
            failures.remove(&id);
        }
    }

    /// Returns all unread records, with the error of the oldest.
    pub(super) fn unread(&self) -> Option<Undelivered> {
        let mut total = None;
        for UnreadFailure { unread, .. } in self.unread.lock().failures.values() {
            Undelivered::add(&mut total, unread.records, &unread.error, unread.maybe_written);
        }
        total
    }

    /// Counts failed records whose `Delivery` was dropped, for the next warning.
    #[cold]
    pub(super) fn add_dropped(&self, topic: &Arc<str>, records: usize, error: ProduceError) {
        let mut topics = self.topics.lock();
        if let Some(known) = topics.get_mut(topic) {
            known.records += records;
            known.last_error = error;
        } else {
            let next_warning_at = Instant::ORIGIN;
            let failures = TopicFailures { records, last_error: error, next_warning_at };
            topics.insert(Arc::clone(topic), failures);
        }
        drop(topics);

        self.has_topics.store(true, Ordering::Release);
    }

    /// Warns about each topic with new failures, unless it did so less than a second ago. Returns
    /// when to call again.
    fn warn(&self, now: Instant) -> Instant {
        if !self.has_topics.load(Ordering::Acquire) {
            return Instant::FAR_FUTURE;
        }

        let mut topics = self.topics.lock();
        topics.retain(|topic, failures| {
            if now < failures.next_warning_at {
                return true;
            }

            // A topic stays for one more interval after its warning, because its entry enforces the
            // pause. It is removed if that interval passes without a failure.
            let is_new = failures.records > 0;
            if is_new {
                failures.warn(topic);
                failures.next_warning_at = now + WARN_INTERVAL;
            }
            is_new
        });

        self.has_topics.store(!topics.is_empty(), Ordering::Release);
        topics
            .values()
            .map(|failures| failures.next_warning_at)
            .min()
            .unwrap_or(Instant::FAR_FUTURE)
    }
}

impl TopicFailures {
    fn warn(&mut self, topic: &str) {
        let records = std::mem::take(&mut self.records);
        let error = &self.last_error;
        tracing::warn!(
            topic,
            records,
            %error,
            "records were not delivered, and no caller awaited their delivery"
        );
    }
}

/// Logs the [`UnseenFailures`] of a producer.
#[derive(Debug)]
pub(super) struct UnseenFailuresLog(pub(super) Arc<UnseenFailures>);

impl<S> RequestManager<S> for UnseenFailuresLog {
    fn poll(&mut self, turn: &mut Turn<'_, S>) -> Instant {
        self.0.warn(turn.now)
    }

    fn handle_completion(&mut self, _: Completion, _: &mut Turn<'_, S>) {}
}

impl Drop for UnseenFailuresLog {
    /// Logs the failures since the last warning, including those from closing the producer.
    fn drop(&mut self) {
        for (topic, failures) in self.0.topics.lock().iter_mut() {
            if failures.records > 0 {
                failures.warn(topic);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use milena_protocol::ErrorCode;

    use super::super::completion::{Delivery, IncompleteBatches, Outcome, Piece, RefusedRecord};
    use super::*;

    fn dropped_records(incomplete: &IncompleteBatches) -> usize {
        incomplete.unseen().topics.lock().values().map(|failures| failures.records).sum()
    }

    #[test]
    fn failures_count_unless_their_outcome_is_read() {
        let incomplete = Arc::<IncompleteBatches>::default();
        // Of five records, three have no delivery from the start. Of the other two, one is read,
        // and one is dropped unread.
        for (outcome, before_drop, after_drop) in [
            (Outcome::Acknowledged { base_offset: None, log_append_time: None }, 0, 0),
            (Outcome::Failed(ProduceError::Closed), 3, 4),
        ] {
            let completer = incomplete.open("t".into(), 0);
            completer.set_records(5);
            let delivery = |index| Delivery::new(Arc::clone(completer.completion()), index, 0);
            let mut read = delivery(0);
            let dropped = delivery(1);
            completer.complete(outcome);
            assert_eq!(
                dropped_records(&incomplete),
                before_drop,
                "records whose delivery was dropped"
            );
            assert!(read.result().is_some() && read.result().is_some());
            drop((read, dropped));
            assert_eq!(incomplete.unseen().unread().map_or(0, |unread| unread.records), after_drop);
            assert_eq!(dropped_records(&incomplete), after_drop);
        }
    }

    /// As after MESSAGE_TOO_LARGE.
    #[test]
    fn failures_of_a_split_batch_count() {
        // While any delivery refers to the split batch, none of the three records counts as
        // dropped. That delivery then counts only its own record.
        for (has_delivery, before_drop, after_drop) in [(false, 3, 3), (true, 0, 1)] {
            let incomplete = Arc::<IncompleteBatches>::default();
            let whole = incomplete.open("t".into(), 0);
            whole.set_records(3);
            let delivery =
                has_delivery.then(|| Delivery::new(Arc::clone(whole.completion()), 0, 0));
            let piece = whole.piece();
            piece.set_records(3);
            let completion = Arc::clone(piece.completion());
            whole.complete(Outcome::Split([Piece { first: 0, base: 0, completion }].into()));
            drop(whole);
            piece.complete(Outcome::Failed(ProduceError::Closed));
            assert_eq!(dropped_records(&incomplete), before_drop);
            drop(delivery);
            assert_eq!(incomplete.unseen().unread().map(|unread| unread.records), Some(3));
            assert_eq!(dropped_records(&incomplete), after_drop);
        }
    }

    /// Two batches of three records fail. In the second one, two records have their own errors.
    #[test]
    fn accumulator_83_unread_failures_name_an_error_that_was_not_read() {
        let named =
            [0, 2].map(|index| RefusedRecord { index, message: Some(format!("{index}").into()) });
        let refused = Outcome::Refused { code: ErrorCode::INVALID_RECORD, records: named.into() };

        for read_records in 0..1 << 6 {
            let incomplete = Arc::<IncompleteBatches>::default();
            let mut deliveries = Vec::new();
            for outcome in [Outcome::Failed(ProduceError::Closed), refused.clone()] {
                let completer = incomplete.open("t".into(), 0);
                completer.set_records(3);
                let delivery = |index| Delivery::new(Arc::clone(completer.completion()), index, 0);
                deliveries.extend((0..3).map(delivery));
                completer.complete(outcome);
            }

            let mut unread = Vec::new();
            for (number, mut delivery) in deliveries.into_iter().enumerate() {
                if read_records & (1 << number) == 0 {
                    unread.push(delivery);
                } else {
                    delivery.result();
                }
            }

            let total = incomplete.unseen().unread();
            let errors: Vec<_> = unread.iter_mut().filter_map(|it| it.result()?.err()).collect();
            assert_eq!(total.as_ref().map_or(0, |total| total.records), errors.len());
            assert!(total.is_none_or(|total| errors.contains(&total.error)), "{read_records:06b}");
        }
    }

    #[test]
    fn failures_without_a_delivery_use_limited_memory() {
        let incomplete = Arc::<IncompleteBatches>::default();
        let mut first = None;
        for _ in 0..1_000 {
            let completer = incomplete.open("t".into(), 0);
            completer.set_records(1);
            first.get_or_insert_with(|| Delivery::new(Arc::clone(completer.completion()), 0, 0));
        }

        assert!(incomplete.unseen().unread.lock().failures.len() <= MERGE_AT_MIN);
        assert!(first.and_then(|mut first| first.result()).is_some());
        assert_eq!(incomplete.unseen().unread().map(|unread| unread.records), Some(999));
    }

    #[test]
    fn each_topic_is_logged_once_a_second() {
        let failures = UnseenFailures::default();
        let start = Instant::from_millis(5_000);
        assert_eq!(failures.warn(start), Instant::FAR_FUTURE);
        failures.add_dropped(&"t".into(), 1, ProduceError::Closed);
        assert_eq!(failures.warn(start), start + WARN_INTERVAL);
        failures.add_dropped(&"t".into(), 2, ProduceError::Closed);
        let later = start + WARN_INTERVAL / 2;
        assert_eq!(failures.warn(later), start + WARN_INTERVAL, "it waits");
        assert_eq!(failures.warn(start + WARN_INTERVAL), start + 2 * WARN_INTERVAL);
        assert_eq!(
            failures.warn(start + 2 * WARN_INTERVAL),
            Instant::FAR_FUTURE,
            "nothing is left"
        );
    }

    #[test]
    fn total_may_be_written_if_any_part_may_be() {
        for parts in [[false, false], [true, false], [false, true]] {
            let mut total = None;
            parts
                .iter()
                .for_each(|part| Undelivered::add(&mut total, 2, &ProduceError::Closed, *part));
            assert_eq!(
                total.map(|it| (it.records, it.maybe_written)),
                Some((4, parts.contains(&true)))
            );
        }
    }
}
