//! [`InFlightRecords`]: the state of each record of a share partition. No clock, no lock, no disk.
//! Kafka: `SharePartition`.
//!
//! ```text
//! Available ◄──► Acquired ──► Acknowledged
//!                    └──► (Archiving, with a dead-letter queue) ──► Archived
//! ```

use std::ops::Range;

use milena_protocol::ErrorCode;
use milena_protocol::messages::share_fetch_response::AcquiredRecords;
use tokio::time::Instant;

use crate::configs::ShareGroupSettings;
use crate::coordinator::share::{OffsetRanges, SavedDelivery};

/// The types of acknowledgements.
pub(super) const GAP: i8 = 0;
pub(super) const ACCEPT: i8 = 1;
pub(super) const RELEASE: i8 = 2;
pub(super) const REJECT: i8 = 3;
pub(super) const RENEW: i8 = 4;
/// The highest value of group.share.max.partition.max.record.locks.
const MAX_LOCKS: i64 = 10_000;

/// The owner of a lock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ShareSessionId(pub(super) u64);

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum RecordState {
    #[default]
    Available,
    Acquired {
        owner: ShareSessionId,
        until: Instant,
    },
    Acknowledged,
    /// The record waits for its copy to the dead-letter queue.
    Archiving {
        is_rejected: bool,
    },
    Archived,
}

/// The acknowledgements of one partition in a request: ascending offsets, each range with its type.
#[derive(Debug)]
pub(crate) struct AcknowledgedRanges(Vec<(Range<i64>, i8)>);

impl AcknowledgedRanges {
    /// Parses the acknowledgement batches of a request. A batch has its first and last offset, and
    /// either one type for all of its offsets or one type for each.
    pub(crate) fn parse<'a>(
        batches: impl Iterator<Item = (i64, i64, &'a [i8])>,
        may_renew: bool,
    ) -> Result<Self, ErrorCode> {
        let known = GAP..=if may_renew { RENEW } else { REJECT };
        let mut ranges = Vec::new();
        let mut next = 0;
        let mut total = 0;

        for (first, last, types) in batches {
            // The order of the checks matters: the first two keep `last - first + 1` from
            // overflowing.
            let is_ascending = (next..=last).contains(&first);
            let is_valid = is_ascending
                && last < i64::MAX
                && [1, last - first + 1].contains(&(types.len() as i64))
                && types.iter().all(|kind| known.contains(kind));
            if !is_valid {
                return Err(ErrorCode::INVALID_REQUEST);
            }

            // A share partition never has more locks than this, so some of these records are not
            // locked.
            total += last - first + 1;
            if total > MAX_LOCKS {
                return Err(ErrorCode::INVALID_RECORD_STATE);
            }

            // Consecutive offsets with the same type become one range.
            next = first;
            for run in types.chunk_by(PartialEq::eq) {
                let end = if types.len() == 1 { last + 1 } else { next + run.len() as i64 };
                ranges.push((next..end, run[0]));
                next = end;
            }
        }

        Ok(Self(ranges))
    }
}

/// How many records a fetch may lock, and for which session.
#[derive(Debug, Clone, Copy)]
pub(crate) struct AcquireLimit {
    pub(crate) owner: ShareSessionId,
    pub(crate) max_records: i64,
    /// Whether the limit also cuts a batch: the mode record_limit (KIP-1206).
    pub(crate) is_exact: bool,
    /// Whether the response has records of another partition already.
    pub(crate) has_records: bool,
}

/// Records to copy to the dead-letter queue.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct DeadLetters {
    pub(crate) offsets: Range<i64>,
    pub(crate) delivery_count: i16,
    /// False if the records have reached the delivery limit.
    pub(crate) is_rejected: bool,
}

/// Available records of one batch that have the same delivery count.
struct AvailableRange {
    offsets: Range<i64>,
    count: i16,
    /// See [`suspect_limit`].
    suspect_limit: Option<i64>,
}

#[derive(Debug, Default)]
pub(crate) struct InFlightRecords {
    /// All records before it are Acknowledged or Archived.
    start_offset: i64,
    /// The state and the delivery count.
    records: OffsetRanges<(RecordState, i16)>,
    unsaved: OffsetRanges<SavedDelivery>,
    /// Counts the changes that must be saved.
    version: u64,
    /// No lock ends before this time.
    next_expiry: Option<Instant>,
}

impl InFlightRecords {
    /// Continues with a saved state, which has no locks.
    pub(crate) fn load(
        start_offset: i64,
        saved: &OffsetRanges<SavedDelivery>,
        settings: &ShareGroupSettings,
    ) -> Self {
        let mut loaded = Self { start_offset, ..Self::default() };
        for (offsets, SavedDelivery { state, count }) in saved.iter() {
            let state = match state {
                SavedDelivery::ACKNOWLEDGED => RecordState::Acknowledged,
                SavedDelivery::ARCHIVING => {
                    RecordState::Archiving { is_rejected: count < settings.delivery_limit }
                }
                SavedDelivery::ARCHIVED => RecordState::Archived,
                _ => RecordState::Available,
            };
            loaded.records.set(offsets, (state, count));
        }

        loaded.advance_start_offset();
        loaded
    }

    pub(crate) fn version(&self) -> u64 {
        self.version
    }

    pub(crate) fn next_expiry(&self) -> Option<Instant> {
        self.next_expiry
    }

    /// Returns the start offset, and the changes after it since the last call.
    pub(crate) fn take_changes(&mut self) -> (i64, OffsetRanges<SavedDelivery>) {
        (self.start_offset, std::mem::take(&mut self.unsaved))
    }

    /// Returns the Available records among `offsets`, with their delivery counts.
    fn available(&self, offsets: Range<i64>) -> impl Iterator<Item = (Range<i64>, i16)> {
        let parts = self.records.split(offsets.start.max(self.start_offset)..offsets.end);
        parts.filter_map(|(offsets, (state, count))| {
            (state == RecordState::Available).then_some((offsets, count))
        })
    }

    /// Returns the end of the delivery window. No record at or above it is delivered, which limits
    /// the locks and the size of the state.
    fn window_end(&self, settings: &ShareGroupSettings) -> i64 {
        self.start_offset.saturating_add(settings.max_locks)
    }

    /// Returns the offsets before `end` that contain the next `max_records` records to deliver.
    pub(super) fn next_fetch(
        &self,
        end: i64,
        max_records: i64,
        settings: &ShareGroupSettings,
    ) -> Option<Range<i64>> {
        let mut fetched = None;
        let mut missing = max_records;

        for (offsets, _) in self.available(0..end.min(self.window_end(settings))) {
            let records = missing.min(offsets.end - offsets.start);
            // The range begins at the first available record, and is extended over each later part.
            let range = fetched.get_or_insert(offsets.clone());
            range.end = offsets.start + records;
            missing -= records;
            if missing == 0 {
                break;
            }
        }

        fetched
    }

    /// Locks Available records of these batches of the log.
    pub(super) fn acquire(
        &mut self,
        batches: &[Range<i64>],
        limit: AcquireLimit,
        now: Instant,
        settings: &ShareGroupSettings,
    ) -> Vec<AcquiredRecords> {
        let mut acquired = Vec::<AcquiredRecords>::new();
        let mut missing = limit.max_records;

        let parts = batches.iter().flat_map(|batch| {
            let available = self.available(batch.start..batch.end.min(self.window_end(settings)));
            available.map(|(offsets, count)| AvailableRange {
                offsets,
                count,
                suspect_limit: suspect_limit(
                    batch.end - batch.start,
                    count,
                    settings.delivery_limit,
                ),
            })
        });

        for AvailableRange { offsets, count, suspect_limit } in parts {
            // Records that may crash their consumer are delivered in a response of their own.
            let has_other_records = limit.has_records || !acquired.is_empty();
            if missing <= 0 || (suspect_limit.is_some() && has_other_records) {
                break;
            }

            let mut records = offsets.end - offsets.start;
            if let Some(suspect_limit) = suspect_limit {
                records = records.min(suspect_limit);
            }
            if limit.is_exact {
                records = records.min(missing);
            }

            let first_offset = offsets.start;
            let last_offset = offsets.start + records - 1;
            let delivery_count = count.saturating_add(1);
            match acquired.last_mut() {
                Some(last)
                    if last.last_offset + 1 == first_offset
                        && last.delivery_count == delivery_count =>
                {
                    last.last_offset = last_offset;
                }
                _ => acquired.push(AcquiredRecords { first_offset, last_offset, delivery_count }),
            }

            missing = if suspect_limit.is_some() { 0 } else { missing - records };
        }

        let locked =
            RecordState::Acquired { owner: limit.owner, until: now + settings.lock_duration };
        for records in &acquired {
            self.set(records.first_offset..records.last_offset + 1, locked, records.delivery_count);
        }
        acquired
    }

    /// Archives the Available records among offsets that have nothing to deliver: markers, and
    /// deleted, compacted or aborted records.
    pub(super) fn skip(&mut self, offsets: Range<i64>) {
        for (offsets, count) in self.available(offsets).collect::<Vec<_>>() {
            self.set(offsets, RecordState::Archived, count);
        }
    }

    /// Applies all acknowledgements, or none.
    pub(super) fn acknowledge(
        &mut self,
        owner: ShareSessionId,
        ranges: &AcknowledgedRanges,
        now: Instant,
        settings: &ShareGroupSettings,
    ) -> Result<(), ErrorCode> {
        self.expire_locks(now, settings);

        let mut changes = Vec::new();
        // As in Kafka, records below the start offset are ignored, so a late or repeated
        // acknowledgement of them succeeds.
        for (offsets, kind) in
            ranges.0.iter().filter(|(offsets, _)| offsets.end > self.start_offset)
        {
            let in_flight = offsets.start.max(self.start_offset)..offsets.end;
            for (offsets, (state, count)) in self.records.split(in_flight) {
                if !state.is_locked_by(owner) {
                    return Err(ErrorCode::INVALID_RECORD_STATE);
                }

                let next = match *kind {
                    GAP => RecordState::Archived,
                    ACCEPT => RecordState::Acknowledged,
                    RELEASE => RecordState::released(count, settings),
                    REJECT => {
                        let is_rejected = true;
                        RecordState::failed(is_rejected, settings)
                    }
                    // `parse` has left RENEW as the only other type.
                    _ if settings.can_renew => {
                        RecordState::Acquired { owner, until: now + settings.lock_duration }
                    }
                    _ => return Err(ErrorCode::INVALID_RECORD_STATE),
                };
                changes.push((offsets, next, count));
            }
        }

        for (offsets, state, count) in changes {
            self.set(offsets, state, count);
        }
        Ok(())
    }

    pub(super) fn has_locks_of(&self, owner: ShareSessionId) -> bool {
        self.records.iter().any(|(_, (state, _))| state.is_locked_by(owner))
    }

    pub(super) fn release_locks_of(
        &mut self,
        owner: ShareSessionId,
        settings: &ShareGroupSettings,
    ) {
        self.release(|state| state.is_locked_by(owner), settings);
    }

    pub(crate) fn expire_locks(&mut self, now: Instant, settings: &ShareGroupSettings) {
        if self.next_expiry.is_some_and(|at| at <= now) {
            self.release(|state| state.locked_until().is_some_and(|until| until <= now), settings);
            self.next_expiry =
                self.records.iter().filter_map(|(_, (state, _))| state.locked_until()).min();
        }
    }

    fn release(
        &mut self,
        is_released: impl Fn(RecordState) -> bool,
        settings: &ShareGroupSettings,
    ) {
        let released: Vec<_> =
            self.records.iter().filter(|(_, (state, _))| is_released(*state)).collect();
        for (offsets, (_, count)) in released {
            self.set(offsets, RecordState::released(count, settings), count);
        }
    }

    pub(crate) fn dead_letters(&self) -> impl Iterator<Item = DeadLetters> {
        self.records.iter().filter_map(|(offsets, (state, delivery_count))| match state {
            RecordState::Archiving { is_rejected } => {
                Some(DeadLetters { offsets, delivery_count, is_rejected })
            }
            _ => None,
        })
    }

    /// Archives records after their copy has succeeded or failed.
    pub(crate) fn archive(&mut self, letters: DeadLetters) {
        self.set(letters.offsets, RecordState::Archived, letters.delivery_count);
    }

    fn set(&mut self, offsets: Range<i64>, state: RecordState, count: i16) {
        self.records.set(offsets.clone(), (state, count));

        let state = match state {
            // Locks are not saved: after a change of the leader, the records are available again.
            RecordState::Acquired { until, .. } => {
                self.next_expiry = Some(self.next_expiry.map_or(until, |next| next.min(until)));
                return;
            }
            RecordState::Available => SavedDelivery::AVAILABLE,
            RecordState::Acknowledged => SavedDelivery::ACKNOWLEDGED,
            RecordState::Archiving { .. } => SavedDelivery::ARCHIVING,
            RecordState::Archived => SavedDelivery::ARCHIVED,
        };

        self.unsaved.set(offsets, SavedDelivery { state, count });
        self.version += 1;
        self.advance_start_offset();
    }

    fn advance_start_offset(&mut self) {
        let is_complete =
            |state| matches!(state, RecordState::Acknowledged | RecordState::Archived);
        let complete = self
            .records
            .split(self.start_offset..i64::MAX)
            .take_while(|(_, (state, _))| is_complete(*state));

        if let Some((offsets, _)) = complete.last() {
            self.start_offset = offsets.end;
            self.records.clear_before(offsets.end);
            self.unsaved.clear_before(offsets.end);
        }
    }
}

impl RecordState {
    fn released(count: i16, settings: &ShareGroupSettings) -> Self {
        if count < settings.delivery_limit {
            Self::Available
        } else {
            let is_rejected = false;
            Self::failed(is_rejected, settings)
        }
    }

    fn failed(is_rejected: bool, settings: &ShareGroupSettings) -> Self {
        if settings.dead_letter_topic.is_some() {
            Self::Archiving { is_rejected }
        } else {
            Self::Archived
        }
    }

    fn is_locked_by(self, session: ShareSessionId) -> bool {
        matches!(self, Self::Acquired { owner, .. } if owner == session)
    }

    fn locked_until(self) -> Option<Instant> {
        if let Self::Acquired { until, .. } = self { Some(until) } else { None }
    }
}

/// Returns how many records of a batch are delivered together after `count` failed deliveries; None
/// if there is no limit yet.
///
/// One record that crashes its consumer must not use up the delivery attempts of the other records
/// in its batch (behaviour share_24).
pub(super) fn suspect_limit(batch_records: i64, count: i16, delivery_limit: i16) -> Option<i64> {
    if delivery_limit <= 2 {
        return None;
    }

    // The limit begins when half of the deliveries have failed, and halves with each further
    // failure. With a delivery limit of 10, a batch of 100 records is delivered 50 at a time after
    // 5 failures, 25 at a time after 6, and singly after 9.
    let failures_past_half = u32::try_from(count.saturating_sub((delivery_limit + 1) / 2)).ok()?;
    let is_last_delivery = count >= delivery_limit - 1;
    if is_last_delivery {
        return Some(1);
    }
    Some(batch_records.checked_shr(failures_past_half + 1).unwrap_or(0).max(1))
}
