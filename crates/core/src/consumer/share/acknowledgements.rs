//! [`Acknowledgements`]: from the application's decision to the broker's response.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

use milena_protocol::ErrorCode;

use super::locked_record::{
    AcknowledgeType, LockPeriod, LockSource, LockedRecord, RecordLock, RecordStage, RenewalTimer,
};
use crate::cluster::TopicPartition;
use crate::error::{Advice, Error, ErrorKind};
use crate::network::RequestFailure;
use crate::time::Instant;

/// The maximum number of ranges of unconfirmed offsets per partition. Only a commit collects them,
/// so without a limit they would pile up in an application that never commits.
const UNCONFIRMED_RANGES_MAX: usize = 1_000;

/// The results of the acknowledgements since the last commit.
pub type AcknowledgementResults = BTreeMap<TopicPartition, Result<(), UnconfirmedOffsets>>;

/// Records whose acknowledgement has failed. They may be delivered again.
#[derive(Clone, Debug)]
pub struct UnconfirmedOffsets {
    /// The first error.
    pub error: Error,
    /// The offsets. After very many failures, the last range also covers offsets between them.
    pub offsets: Vec<RangeInclusive<i64>>,
}

impl UnconfirmedOffsets {
    /// Returns the error for the application. A retry cannot succeed.
    pub fn to_error(&self, partition: &TopicPartition) -> Error {
        let Self { error, offsets } = self;
        let first = offsets.iter().map(|range| *range.start()).min().unwrap_or_default();
        let last = offsets.iter().map(|range| *range.end()).max().unwrap_or_default();
        let (remedy, advice) = match error.code() {
            Some(ErrorCode::INVALID_RECORD_STATE) => (
                ". If the lock is too short, raise the group's `share.record.lock.duration.ms`",
                Some(Advice::KeepLocks),
            ),
            _ => ("", None),
        };

        let text = format!(
            "acknowledgements of {partition} failed, so records from offset {first} to {last} may \
             be processed twice: {error}{remedy}"
        );
        Error::new(ErrorKind::CommitFailed, text)
            .with_code(error.code())
            .at(partition)
            .at_offset(first)
            .with_advice(advice)
    }
}

/// One decision about consecutive offsets.
#[derive(Clone, Debug)]
pub(super) struct Acknowledgement {
    /// The place in the order of all acknowledgements.
    number: u64,
    pub(super) source: Arc<LockSource>,
    pub(super) first: i64,
    pub(super) last: i64,
    pub(super) kind: AcknowledgeType,
    pub(super) deadline: Instant,
    /// The record, if this is a renewal.
    renewed: Option<LockedRecord>,
}

impl Acknowledgement {
    pub(super) fn new(
        source: &Arc<LockSource>,
        offsets: RangeInclusive<i64>,
        kind: AcknowledgeType,
        period: LockPeriod,
    ) -> Self {
        let (first, last) = offsets.into_inner();
        Self {
            number: 0,
            source: Arc::clone(source),
            first,
            last,
            kind,
            deadline: period.deadline(),
            renewed: None,
        }
    }

    pub(super) fn is_renewal(&self) -> bool {
        self.renewed.is_some()
    }

    pub(super) fn offset_count(&self) -> f64 {
        self.last.abs_diff(self.first) as f64 + 1.0
    }

    /// Returns why this acknowledgement must not be sent, if its lock was lost or has expired.
    /// Sending it would make the broker reject all acknowledgements for its partition in the
    /// request.
    pub(super) fn lock_error(&self, now: Instant) -> Option<Error> {
        if let Some(loss) = self.source.loss.get() {
            return Some(loss.clone());
        }
        (now >= self.deadline).then(|| Error::from_code(ErrorCode::INVALID_RECORD_STATE))
    }

    fn is_continued_by(&self, next: &Self) -> bool {
        Arc::ptr_eq(&self.source, &next.source)
            && !self.is_renewal()
            && self.kind == next.kind
            && self.deadline == next.deadline
            && self.last.checked_add(1) == Some(next.first)
    }
}

/// All acknowledgements without a result. Their number is bounded, because brokers limit the number
/// of acquired records.
#[derive(Debug, Default)]
pub(super) struct Acknowledgements {
    pending: BTreeMap<u64, Acknowledgement>,
    /// The number of the next acknowledgement or timer.
    next_number: u64,
    /// The driver has taken all acknowledgements before this number.
    taken_until: u64,
    /// A commit waits for all acknowledgements before this number.
    committed_until: u64,
    results: AcknowledgementResults,
    /// The records that renew themselves, by the time of their next renewal.
    timers: BTreeMap<RenewalTimer, LockedRecord>,
    /// Renewed records for the next poll.
    pub(super) returning: Vec<LockedRecord>,
}

impl Acknowledgements {
    pub(super) fn push(&mut self, new: Acknowledgement) {
        match self.pending.values_mut().next_back() {
            Some(last) if last.number >= self.taken_until && last.is_continued_by(&new) => {
                last.last = new.last;
            }
            _ => {
                self.pending
                    .insert(self.next_number, Acknowledgement { number: self.next_number, ..new });
                self.next_number += 1;
            }
        }
    }

    /// Queues the acknowledgement of a record. `lock` is its lock.
    pub(super) fn push_record(
        &mut self,
        record: &LockedRecord,
        lock: &mut RecordLock,
        kind: AcknowledgeType,
    ) {
        if let Some(timer) = lock.timer.take() {
            self.timers.remove(&timer);
        }

        let offset = record.record.offset;
        let new = Acknowledgement::new(&record.source, offset..=offset, kind, lock.period);
        if kind != AcknowledgeType::Renew {
            lock.stage = RecordStage::Acknowledged;
            self.push(new);
        } else if !std::mem::replace(&mut lock.is_renewing, true) {
            self.push(Acknowledgement { renewed: Some(record.clone()), ..new });
        }
    }

    /// Schedules a renewal for when half of the lock's duration has passed, if the record needs
    /// one.
    pub(super) fn schedule_renewal(&mut self, record: &LockedRecord, lock: &mut RecordLock) {
        let is_needed =
            lock.stage != RecordStage::Acknowledged && lock.keep_until > lock.period.deadline();
        if is_needed && !lock.is_renewing && lock.timer.is_none() {
            let due_at = lock.period.began_at + lock.period.timeout / 2;
            let timer = RenewalTimer { due_at, number: self.next_number };
            self.next_number += 1;
            lock.timer = Some(timer);
            self.timers.insert(timer, record.clone());
        }
    }

    pub(super) fn next_renewal_at(&self) -> Instant {
        self.timers.keys().next().map_or(Instant::FAR_FUTURE, |timer| timer.due_at)
    }

    /// Returns the new acknowledgements, including the renewals that are due. The driver must
    /// complete each of them.
    pub(super) fn take_new(&mut self, now: Instant) -> Vec<Acknowledgement> {
        while let Some(timer) = self.timers.first_entry()
            && timer.key().due_at <= now
        {
            let record = timer.remove();
            self.push_record(&record, &mut record.lock.lock(), AcknowledgeType::Renew);
        }

        let from = std::mem::replace(&mut self.taken_until, self.next_number);
        self.pending.range(from..).map(|(_, new)| new.clone()).collect()
    }

    /// Stores the result of an acknowledgement. A renewal gets the new period.
    pub(super) fn complete(&mut self, ended: &Acknowledgement, result: Result<LockPeriod, Error>) {
        self.pending.remove(&ended.number);
        if let Some(record) = &ended.renewed {
            let mut lock = record.lock.lock();
            lock.is_renewing = false;
            if let Ok(period) = result {
                lock.period = period;
                self.schedule_renewal(record, &mut lock);
                if lock.stage == RecordStage::Returning {
                    self.returning.push(record.clone());
                }
            }
        }

        self.results.entry(ended.source.partition.clone()).or_insert(Ok(()));
        // A failed release has the same effect as a successful one, so it is not reported.
        let is_harmless = matches!(ended.kind, AcknowledgeType::Gap | AcknowledgeType::Release);
        if let Err(error) = result
            && !is_harmless
        {
            self.add_failure(&ended.source.partition, ended.first..=ended.last, error);
        }
    }

    /// Notes that a record cannot be acknowledged, because the consumer is closed.
    pub(super) fn fail_record(&mut self, record: &LockedRecord) {
        let offset = record.record.offset;
        self.add_failure(record.partition(), offset..=offset, RequestFailure::Closed.into());
    }

    fn add_failure(
        &mut self,
        partition: &TopicPartition,
        failed: RangeInclusive<i64>,
        error: Error,
    ) {
        match self.results.entry(partition.clone()).or_insert(Ok(())) {
            known @ Ok(()) => *known = Err(UnconfirmedOffsets { error, offsets: vec![failed] }),
            Err(UnconfirmedOffsets { offsets, .. }) => {
                // Extend the last range if the new one follows it directly, or if the list is full.
                let is_full = offsets.len() >= UNCONFIRMED_RANGES_MAX;
                let joined = offsets
                    .pop_if(|last| is_full || last.end().checked_add(1) == Some(*failed.start()));
                let (first, last) = joined.unwrap_or_else(|| failed.clone()).into_inner();
                offsets.push(first.min(*failed.start())..=last.max(*failed.end()));
            }
        }
    }

    pub(super) fn begin_commit(&mut self) {
        self.committed_until = self.next_number;
    }

    pub(super) fn is_committing(&self) -> bool {
        self.pending.keys().next().is_some_and(|oldest| *oldest < self.committed_until)
    }

    pub(super) fn take_results(&mut self) -> AcknowledgementResults {
        std::mem::take(&mut self.results)
    }

    /// Fails all acknowledgements, because the driver has ended.
    pub(super) fn fail_all(&mut self) {
        for pending in std::mem::take(&mut self.pending).values() {
            self.complete(pending, Err(RequestFailure::Closed.into()));
        }
    }
}
