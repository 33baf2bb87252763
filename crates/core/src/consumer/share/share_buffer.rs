//! [`ShareBuffer`]: the state that the application and the driver share. Kafka: `ShareFetchBuffer`.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::task::Waker;
use std::time::Duration;

use super::acknowledgements::Acknowledgements;
use super::acquired_batches::AcquiredBatches;
use super::locked_record::{AcknowledgeType, LockedRecord, PartitionKey, RecordStage};
use super::share_config::ShareConfig;
use crate::client::Turn;
use crate::error::Error;
use crate::sync::Mutex;
use crate::time::Instant;

/// The most errors that wait for a poll. Further ones are only logged.
const ERRORS_MAX: usize = 16;

pub(super) type ShareTurn<'a> = Turn<'a, ShareState>;

/// The state that the managers of a share consumer share.
#[derive(Debug)]
pub struct ShareState {
    pub(super) config: Arc<ShareConfig>,
    /// The member id, which stays the same for the lifetime of the client.
    pub(super) member_id: String,
    pub(super) buffer: Arc<Mutex<ShareBuffer>>,
    pub(super) assignment: BTreeSet<PartitionKey>,
    /// The partitions whose broker the fetcher must determine again.
    pub(super) changed: BTreeSet<PartitionKey>,
}

impl ShareState {
    /// Changes the buffer, and wakes the application.
    pub(super) fn publish(&self, change: impl FnOnce(&mut ShareBuffer)) {
        publish(&self.buffer, change);
    }
}

impl Drop for ShareState {
    /// Ends the application's waits, even if the driver has panicked.
    fn drop(&mut self) {
        self.publish(|buffer| buffer.phase = SharePhase::Ended);
    }
}

/// Changes the buffer, and wakes the application without the lock.
pub(super) fn publish(buffer: &Mutex<ShareBuffer>, change: impl FnOnce(&mut ShareBuffer)) {
    let mut buffer = buffer.lock();
    change(&mut buffer);
    let waker = buffer.waker.take();
    drop(buffer);
    waker.into_iter().for_each(Waker::wake);
}

/// Whether the consumer wants records.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum SharePhase {
    /// The next poll joins the group.
    #[default]
    Idle,
    Active,
    Closing,
    /// The driver has ended.
    Ended,
}

/// The records on their way to the application, and the acknowledgements on their way back.
#[derive(Debug, Default)]
pub(super) struct ShareBuffer {
    pub(super) phase: SharePhase,
    pub(super) topics: Arc<BTreeSet<Arc<str>>>,
    /// Whether the application has unsubscribed since the last turn. The member leaves even if it
    /// has subscribed and polled again.
    pub(super) must_leave: bool,
    /// At most one response of each broker.
    pub(super) unread: VecDeque<AcquiredBatches>,
    /// The records of the last poll whose acknowledgement is not queued.
    pub(super) polled: Vec<LockedRecord>,
    /// The records of the last poll that a close has released. Another task may have closed while
    /// the application handled them.
    pub(super) released_by_close: Vec<LockedRecord>,
    /// The number of detached records without an acknowledgement.
    pub(super) detached: usize,
    pub(super) acknowledgements: Acknowledgements,
    pub(super) errors: VecDeque<Error>,
    pub(super) pace: PollPace,
    /// The poll or the commit that waits.
    pub(super) waker: Option<Waker>,
}

impl ShareBuffer {
    pub(super) fn report(&mut self, error: Error) {
        if self.errors.len() < ERRORS_MAX {
            self.errors.push_back(error);
        } else {
            tracing::warn!("{error}");
        }
    }

    /// Keeps records for a poll, or releases them if the application no longer wants them.
    pub(super) fn push(&mut self, batches: AcquiredBatches) {
        if self.phase == SharePhase::Active && self.topics.contains(&batches.source.partition.topic)
        {
            self.unread.push_back(batches);
        } else {
            batches.release().into_iter().for_each(|release| self.acknowledgements.push(release));
        }
    }

    /// Changes the phase, unless the close has begun. Releases the unread records that are no
    /// longer wanted.
    pub(super) fn enter(&mut self, phase: SharePhase) {
        if self.phase < SharePhase::Closing {
            self.phase = phase;
        }
        // `push` releases the batches that are not wanted in the new phase.
        std::mem::take(&mut self.unread).into_iter().for_each(|batches| self.push(batches));
    }

    /// Takes the batches for one poll, with at most `max_records` records. The first entry is taken
    /// even if it has more. Batches whose locks have expired or were lost are dropped.
    pub(super) fn take_unread(&mut self, max_records: i64, now: Instant) -> Vec<AcquiredBatches> {
        let mut taken = Vec::new();
        let mut count = 0;

        while let Some(next) =
            self.unread.pop_front_if(|next| count == 0 || count + next.count <= max_records)
        {
            if now >= next.period.deadline() {
                tracing::warn!(
                    partition = %next.source.partition,
                    "the acquisition locks of fetched records expired before the records were \
                     read; read records faster, or set `share.acquire.mode=record_limit`"
                );
            } else if next.source.loss.get().is_none() {
                count += next.count;
                taken.push(next);
            }
        }

        taken
    }

    /// Takes the renewed records that the application has not acknowledged meanwhile.
    pub(super) fn take_returning(&mut self, max_records: i64) -> Vec<LockedRecord> {
        let returning = &mut self.acknowledgements.returning;
        returning.retain(|record| record.lock.lock().stage == RecordStage::Returning);
        returning.sort_by_key(|record| (record.source.key, record.record.offset));

        let count = returning.len().min(usize::try_from(max_records).unwrap_or(usize::MAX));
        returning
            .drain(..count)
            .inspect(|record| record.lock.lock().stage = RecordStage::Polled(None))
            .collect()
    }

    /// Queues the acknowledgements of the last poll. Unacknowledged records get `default`, or
    /// remain unacknowledged if that is `None`.
    pub(super) fn flush(&mut self, default: Option<AcknowledgeType>) {
        let mut renewals = Vec::new();
        self.polled.retain(|record| {
            let mut lock = record.lock.lock();
            let RecordStage::Polled(chosen) = lock.stage else { return false };
            let fallback =
                if lock.is_unreadable { Some(AcknowledgeType::Release) } else { default };
            match chosen.or(fallback) {
                Some(AcknowledgeType::Renew) => renewals.push(record.clone()),
                Some(kind) => self.acknowledgements.push_record(record, &mut lock, kind),
                None => return true,
            }
            false
        });

        // Renewals have their own request, so they are queued together.
        for record in renewals {
            let mut lock = record.lock.lock();
            lock.stage = RecordStage::Returning;
            self.acknowledgements.push_record(&record, &mut lock, AcknowledgeType::Renew);
        }
    }
}

/// The polls of the application. Each fetch locks records, so the consumer fetches only what the
/// application will handle soon.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct PollPace {
    /// Whether a poll has found no records, and waits.
    pub(super) is_waiting: bool,
    /// The last start or end of a poll.
    pub(super) polled_at: Instant,
    /// When the application last got records, or came back for more.
    pub(super) progressed_at: Instant,
    /// The number of polls that have returned records.
    pub(super) deliveries: u64,
    /// The number of records that the application is handling.
    pub(super) in_hand: u32,
    /// None until the application has handled records.
    time_per_record: Option<Duration>,
}

impl PollPace {
    pub(super) fn begin_poll(&mut self, now: Instant) {
        self.polled_at = now;
        let handled = std::mem::take(&mut self.in_hand);
        if let Some(latest) = (now - self.progressed_at).checked_div(handled) {
            // The estimate rises immediately when the application slows down, but falls only
            // gradually when it speeds up.
            let average = self.time_per_record.map_or(latest, |before| (before * 3 + latest) / 4);
            self.time_per_record = Some(average.max(latest));
            self.progressed_at = now;
        }
    }

    pub(super) fn note_delivery(&mut self, records: usize, now: Instant) {
        self.deliveries += 1;
        self.in_hand = u32::try_from(records).unwrap_or(u32::MAX);
        self.progressed_at = now;
    }

    /// Whether the application is known to handle its records and `more` others within `time`.
    pub(super) fn handles_within(&self, more: i64, time: Duration) -> bool {
        let records = u32::try_from(more).unwrap_or(u32::MAX).saturating_add(self.in_hand);
        self.time_per_record.is_some_and(|each| each.saturating_mul(records) <= time)
    }
}
