//! [`PartitionOffsets`]: which records of a partition were delivered, handled and committed. It decides what each commit contains.
//!
//! The type is pure, and changes only through its events. These invariants hold after each of them:
//!
//! 1. A commit moves past an offset only if its record was handled, if it holds nothing to deliver (a compacted or aborted record, or a
//!    transaction marker), or if a seek, a reset or an explicitly named offset has skipped it.
//! 2. A seek or a reset never lets a commit move past an earlier record that the application is still processing.
//! 3. A new assignment starts at the group's commit, unless the program chooses a start position.
//! 4. Once everything is handled, the next commit reaches the position. Where the program stores offsets, a seek stores nothing, so commits
//!    move past the skipped range only when the next record is stored.
//!
//! For example, a poll delivers the records 10 to 19, and another task seeks to 50. The position is 50 at once, but auto-commit keeps
//! writing 10, because the work on those records may still fail. When the next poll shows that they are handled, it writes 50.
//!
//! `model.rs` checks the invariants for all short sequences of events.

#[cfg(test)]
mod model;

use std::cmp::Ordering;

use milena_protocol::Uuid;

use super::{FetchId, FetchPosition, FetchStart, RecordOrigin, StartAt};

/// How delivered records become handled, so that commits may cover them. It is chosen when a consumer is built or converted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Handling {
    /// The next poll declares the records of the previous one as handled, and so does a commit.
    #[default]
    NextPoll,
    /// The program stores each handled record (enable.auto.offset.store=false).
    Store,
    /// A processor stores the records that its handlers have finished. The program cannot store or name offsets.
    Processor,
    /// The transactions of a [`TransactLoop`](super::group::TransactLoop) commit the records. There are no other commits.
    Transaction,
    /// The rules of librdkafka. The program may store any offset, and neither a start nor a reset is ever committed.
    Librdkafka {
        /// Whether each record is stored when it is delivered (enable.auto.offset.store).
        stores_on_delivery: bool,
    },
}

impl Handling {
    /// Whether the program may still work on records after its next poll.
    fn stores_offsets(self) -> bool {
        !matches!(self, Self::NextPoll | Self::Transaction)
    }

    pub(super) fn is_librdkafka(self) -> bool {
        matches!(self, Self::Librdkafka { .. })
    }
}

/// Why the stored offsets are committed with [`Handling::Librdkafka`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CommitTrigger {
    /// The timer of auto-commit. It leaves out an offset that the group already has.
    Timer,
    /// A call of the program.
    Call,
    /// The last auto-commit of an assignment. It also writes an offset below the group's, so a program that stores the offset of a
    /// failed record before it closes gets that record again.
    Unassignment,
}

/// The offsets of one assignment of a partition.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct PartitionOffsets {
    handling: Handling,
    origin: OffsetsOrigin,
    /// The next record to deliver. None until the start offset is found.
    position: Option<FetchPosition>,
    /// The offset after the last record that is in work: delivered, but not handled yet.
    work_end: Option<i64>,
    /// All records before this position are handled or skipped. After a seek back, it is ahead of the position until the next delivery.
    handled: Option<FetchPosition>,
    /// The text that the program has stored with `handled`.
    metadata: String,
    /// Where a rewind continues: the last confirmed commit, or else the start of the assignment or of the last seek.
    restart: Option<FetchPosition>,
    /// Whether the program has chosen a start position that `handled` has not reached yet.
    is_skipping: bool,
    /// The program's last commit, until the coordinator confirms it.
    sent: Option<FetchPosition>,
    /// The offset that the group has, from the lookup of the start or from the program's last confirmed commit.
    committed: Option<i64>,
    /// A seek that takes effect if the open transaction commits.
    deferred_seek: Option<StartAt>,
}

/// The assignment, the seek and the topic that offsets belong to. Records and responses from earlier ones may still arrive.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct OffsetsOrigin {
    assignment: FetchId,
    /// The last seek or rewind, or else the assignment.
    seek: FetchId,
    /// The last reset that moved the position backwards, and the lowest offset that any such reset has reached. Records at or after that
    /// offset that were delivered earlier may no longer be in the log.
    truncation: Option<(FetchId, i64)>,
    /// [`Uuid::ZERO`] if the topic is not known.
    topic_id: Uuid,
    /// The topic of the last delivery since `seek`. It lags behind `topic_id` when the topic was recreated.
    delivered_topic_id: Option<Uuid>,
}

/// The events.
impl PartitionOffsets {
    /// The partition is assigned. Nothing remains of an earlier assignment, because another member may have committed since.
    pub(super) fn assigned(handling: Handling, id: FetchId, start: StartAt, topic_id: Uuid) -> Self {
        let origin = OffsetsOrigin { assignment: id, seek: id, topic_id, ..OffsetsOrigin::default() };
        let mut offsets = Self { handling, origin, ..Self::default() };
        if start != StartAt::Committed {
            offsets.sought(id, start, topic_id);
        }
        offsets
    }

    /// The program assigns a partition that the consumer already has. Its commits in flight stay valid, and a seek follows.
    pub(super) fn reassigned(&mut self) {
        *self = Self { handling: self.handling, origin: self.origin.clone(), ..Self::default() };
    }

    /// The consumer was converted, for example into a processor.
    pub(super) fn converted(&mut self, handling: Handling) {
        self.handling = handling;
    }

    /// The coordinator has returned the group's offset.
    pub(super) fn commit_fetched(&mut self, offset: Option<i64>) {
        self.committed = offset;
    }

    /// A poll has moved the position to `end`. `records_end` is the offset after its last record, or `None` if the poll only skipped
    /// transaction markers.
    pub(super) fn polled(&mut self, end: FetchPosition, records_end: Option<i64>) {
        self.origin.delivered_topic_id = Some(self.origin.topic_id);
        if let Handling::Librdkafka { stores_on_delivery } = self.handling {
            self.position = Some(end);
            if stores_on_delivery {
                self.handled = Some(end);
                self.metadata.clear();
            }
            return;
        }
        // After a seek back, records that were handled before count as unhandled again.
        self.handled = self.handled_position();
        (self.position, self.work_end) = (Some(end), self.work_end.max(records_end));
        self.catch_up();
    }

    /// The program polls again. This marks the earlier records as handled, unless the `Handling` mode uses another signal.
    pub(super) fn handled(&mut self) {
        if self.handling == Handling::NextPoll {
            (self.work_end, self.handled) = (None, None);
            self.catch_up();
        }
    }

    /// The program declares all records before this position as handled. Ignored for an earlier assignment or a deleted topic (behaviour
    /// field_31).
    pub(super) fn stored(&mut self, position: FetchPosition, metadata: &str, origin: RecordOrigin) {
        if !self.owns(origin) || !self.is_of_topic(self.topic_id_of(position.offset, origin)) {
            return;
        }
        if self.handling.is_librdkafka() {
            (self.handled, self.is_skipping) = (Some(position), false);
            return metadata.clone_into(&mut self.metadata);
        }
        // Suppose that record 9 is in work while the log is truncated to 5, and that the consumer then delivers new records 5 to 11. The old
        // record says nothing about those, so storing it must not commit 10.
        if let Some((truncation, log_end)) = self.origin.truncation
            && origin.is_known()
            && origin.id < truncation
            && position.offset > log_end
        {
            return;
        }
        // After a seek back, the program wants the later records again, although it may have handled them.
        let is_before_seek = origin.is_known() && origin.id < self.origin.seek;
        let limit = if is_before_seek { self.restart } else { self.position };
        if limit.is_some_and(|limit| position.offset <= limit.offset) {
            self.finish_work_before(position);
            self.catch_up();
        }
    }

    /// The program asks for a seek. Returns false if the seek must wait, because the open transaction has records of the partition. Seeking
    /// now would erase both the offset to commit with their results, and the one to return to after an abort.
    pub(super) fn seek_requested(&mut self, start: StartAt) -> bool {
        let must_wait = self.is_in_transaction();
        self.deferred_seek = must_wait.then_some(start);
        !must_wait
    }

    /// The program continues at `start`. `topic_id` is the topic that the group has assigned, or zero for any topic with that name.
    pub(super) fn sought(&mut self, id: FetchId, start: StartAt, topic_id: Uuid) {
        let target = start.offset().map(FetchPosition::new);
        match (self.handling, target) {
            (Handling::Librdkafka { .. }, Some(target)) => self.take_back_from(target),
            (Handling::Librdkafka { .. }, None) if start != StartAt::End => self.handled = None,
            (Handling::Transaction, _) => self.handled = None,
            (Handling::NextPoll, _) if self.work_end.is_none() => self.handled = None,
            _ => self.handled = later(self.handled, self.committable()),
        }
        if self.handled.is_none() {
            self.origin.topic_id = topic_id;
        }
        self.is_skipping = true;
        self.start_at(id, target);
    }

    /// The program abandons the records that it has not handled, and wants them redelivered. Returns where to fetch from, unless the start
    /// is still being looked up.
    ///
    /// With auto-commit, the handled records count as committed.
    pub(super) fn rewound(&mut self, id: FetchId, has_auto_commit: bool) -> Option<FetchStart> {
        let target = later(self.restart, self.handled_position().filter(|_| has_auto_commit));
        let target = target.filter(|_| self.position.is_some());
        if !self.handling.stores_offsets() {
            (self.work_end, self.handled) = (None, None);
        }
        self.start_at(id, target);
        Some(FetchStart::Resume(target?, self.origin.topic_id))
    }

    /// The driver has moved the position without passing records: it has found the start, applied auto.offset.reset, or seen a truncation.
    /// If the position moves backwards, later records get a new id from `ids`.
    pub(super) fn reset(&mut self, position: FetchPosition, ids: &mut FetchId) {
        let before = offset_of(self.position.replace(position));
        if before == Some(position.offset) {
            return;
        }
        if before > Some(position.offset) {
            let lowest = self.origin.truncation.map_or(position.offset, |(_, end)| end.min(position.offset));
            self.origin.truncation = Some((ids.advance(), lowest));
        }
        // A seek whose target had to be looked up may also move the position backwards.
        let may_be_back = before.map_or(self.is_skipping, |before| before > position.offset);
        if may_be_back {
            self.take_back_from(position);
        }
        let restart = offset_of(self.restart);
        if before.is_none()
            || restart == before && !self.is_in_transaction()
            || may_be_back && restart > Some(position.offset)
        {
            self.restart = Some(position);
        }
        self.catch_up();
    }

    /// The driver reads the topic with this id, from `position` on. If that replaces a deleted topic, the old offsets mean nothing in it.
    pub(super) fn topic_found(&mut self, topic_id: Uuid, position: Option<FetchPosition>) {
        if !self.is_of_topic(topic_id) {
            (self.work_end, self.handled, self.sent, self.committed) = (None, None, None, None);
            (self.position, self.restart) = (position, position);
            self.catch_up();
        }
        if !topic_id.is_zero() {
            self.origin.topic_id = topic_id;
        }
    }

    /// The records from this position on count as not delivered, for example because the first one cannot be decoded.
    pub(super) fn stopped(&mut self, position: FetchPosition) {
        self.position = Some(self.position.map_or(position, |current| earlier(current, position)));
        self.take_back_from(position);
        if self.uncommitted().is_none() {
            self.batch_ended();
        }
    }

    /// The program commits this position. A lower offset than before also takes back what was handled.
    pub(super) fn commit_sent(&mut self, position: FetchPosition, topic_id: Uuid) {
        if !self.is_of_topic(topic_id) {
            return;
        }
        if !self.handling.is_librdkafka() {
            self.take_back_from(position);
        }
        self.sent = Some(position);
    }

    /// The coordinator has accepted a commit that was made when `id` was the newest id. A later commit of a lower offset has priority.
    pub(super) fn commit_confirmed(&mut self, position: FetchPosition, topic_id: Uuid, id: FetchId) {
        if !self.is_owned_since(id) || !self.is_of_topic(topic_id) {
            return;
        }
        self.committed = Some(position.offset);
        let Some(last) = self.sent.filter(|_| !self.has_sought_since(id)) else { return };
        self.sent.take_if(|last| last.offset == position.offset);
        let confirmed = earlier(position, last);
        // Committing records from before a seek must not undo that seek. The rewind target moves backwards only if the commit explicitly
        // lowered the handled offset.
        let is_taken_back = !self.is_skipping && offset_of(self.handled) < offset_of(self.restart);
        self.restart = later(Some(confirmed), self.restart.filter(|_| !is_taken_back));
        if !self.handling.is_librdkafka() {
            self.finish_work_before(confirmed);
        }
    }

    /// A transaction has committed a position that it took when `id` was the newest id. Returns the seek that has waited for this.
    pub(super) fn transaction_committed(
        &mut self,
        position: FetchPosition,
        topic_id: Uuid,
        id: FetchId,
    ) -> Option<StartAt> {
        // A partition without records in the transaction may have had a seek or a reset meanwhile, which a rewind must not undo.
        let is_reset = self.uncommitted().is_none() && offset_of(self.position) != Some(position.offset);
        if !self.has_sought_since(id) && !is_reset {
            self.commit_sent(position, topic_id);
            self.batch_ended();
        }
        self.commit_confirmed(position, topic_id, id);
        self.deferred_seek.take_if(|_| self.work_end.is_none())
    }

    /// The program has committed or dropped the batch of a transaction. Its records are no longer being processed, so a seek may skip them.
    pub(super) fn batch_ended(&mut self) {
        if self.handling == Handling::Transaction {
            self.work_end = None;
        }
    }

    /// The assignment has ended. Returns the position if there are uncommitted records, which the next owner gets again.
    /// With librdkafka, the hook of a lost partition also sees a position that is committed.
    pub(super) fn revoked(&self) -> Option<i64> {
        if self.handling.is_librdkafka() { self.delivered() } else { offset_of(self.uncommitted()) }
    }

    fn is_in_transaction(&self) -> bool {
        self.handling == Handling::Transaction && self.work_end.is_some()
    }

    fn start_at(&mut self, id: FetchId, start: Option<FetchPosition>) {
        (self.origin.seek, self.origin.delivered_topic_id) = (id, None);
        (self.position, self.restart, self.sent, self.deferred_seek) = (start, start, None, None);
        self.catch_up();
    }

    fn finish_work_before(&mut self, position: FetchPosition) {
        self.handled = later(Some(position), self.handled);
        if self.work_end.take_if(|end| *end <= position.offset).is_some() {
            self.catch_up();
        } else {
            self.note_end_of_skip();
        }
    }

    /// Moves `handled` over the offsets that the program has never received. This is the only place that does so, and it waits until no
    /// record is in work (invariants 2 and 4).
    fn catch_up(&mut self) {
        self.note_end_of_skip();
        // Suppose that records 0 to 9 are followed by a transaction marker at 10. Once record 9 is handled, the commit must be 11, or the
        // group would show a lag of 1 forever. But while record 9 is in work, a commit of 11 would skip it after a crash.
        //
        // A program that stores its offsets expects commits to contain only what it has stored. If it has stored 300 and seeks to 700,
        // `is_skipping` therefore keeps the commit at 300 until it stores a record from after the seek (behaviour consumer_82).
        let follows_position = match self.handling {
            Handling::NextPoll => true,
            Handling::Store | Handling::Processor => !self.is_skipping,
            Handling::Transaction | Handling::Librdkafka { .. } => false,
        };
        if follows_position && self.work_end.is_none() {
            self.handled = later(self.position, self.handled);
            self.note_end_of_skip();
        }
    }

    fn note_end_of_skip(&mut self) {
        if self.position.is_some() && offset_of(self.handled) >= offset_of(self.restart) {
            self.is_skipping = false;
        }
    }

    /// Makes sure that no record from this position on counts as handled.
    fn take_back_from(&mut self, position: FetchPosition) {
        self.sent = self.sent.map(|sent| earlier(sent, position));
        if offset_of(self.handled) > Some(position.offset) {
            // With librdkafka, a seek alone never lowers the group's offset.
            let is_committed = self.handling.is_librdkafka() && self.committed >= Some(position.offset);
            self.handled = (!is_committed).then_some(position);
            self.metadata.clear();
        }
    }
}

/// What to commit.
impl PartitionOffsets {
    /// Returns the position up to which the program has declared its records as handled, including by a commit that is still in flight.
    pub(super) fn committable(&self) -> Option<FetchPosition> {
        match (self.sent, self.position) {
            (Some(sent), Some(position)) if !self.handling.is_librdkafka() => {
                later(Some(earlier(sent, position)), self.handled_position())
            }
            _ => self.handled_position(),
        }
    }

    /// Returns what a commit covers if the reader of the partition makes it. Unless it stores offsets, that includes its last poll.
    pub(super) fn committable_by_reader(&self) -> Option<FetchPosition> {
        if self.handling == Handling::NextPoll { self.position } else { self.committable() }
    }

    /// Returns the stored offset with its metadata, for librdkafka's commits. It must not undo a higher commit of the program, unless the
    /// partition has since moved back to before that commit, or the assignment ends.
    pub(super) fn stored_offset(&self, occasion: CommitTrigger) -> Option<(FetchPosition, &str)> {
        let stored = self.handled?;
        let has_gone_back = self.restart.is_some() && offset_of(self.restart) < self.committed;
        let is_included = match (occasion, Some(stored.offset).cmp(&self.committed)) {
            (CommitTrigger::Unassignment, _) | (_, Ordering::Greater) => true,
            (_, Ordering::Equal) => occasion == CommitTrigger::Call,
            (_, Ordering::Less) => has_gone_back,
        };
        is_included.then_some((stored, &self.metadata))
    }

    /// Returns where to fetch the undelivered records again, unless the start is still being looked up.
    pub(super) fn resumption(&self) -> Option<FetchStart> {
        Some(FetchStart::Resume(self.position?, self.origin.topic_id))
    }

    /// Returns the position, if it has moved since the last commit or seek, or if a seek waits for its commit.
    pub(super) fn uncommitted(&self) -> Option<FetchPosition> {
        let has_moved = offset_of(self.position) != offset_of(self.restart);
        self.position.filter(|_| has_moved || self.deferred_seek.is_some())
    }

    /// Returns a start that a transaction must commit although it has no record, because the next member would start elsewhere.
    ///
    /// That is so after a seek, and if auto.offset.reset depends on the time (behaviour transactions_80). With `latest`, the next member
    /// would start later, and skip the records in between.
    pub(super) fn unsaved_start(&self, reset_depends_on_time: bool) -> Option<FetchPosition> {
        let is_sought = self.handling == Handling::Transaction && self.is_skipping;
        let must_save = (reset_depends_on_time || is_sought) && self.uncommitted().is_none();
        self.position.filter(|position| must_save && self.committed != Some(position.offset))
    }

    /// Returns the position if the group already has it. Transactions commit it again from time to time (behaviour transactions_82): with
    /// KIP-848, and for a group without members, an offset expires offsets.retention.minutes after its commit, however active the consumer
    /// is.
    pub(super) fn renewable(&self) -> Option<FetchPosition> {
        self.position
            .filter(|position| self.uncommitted().is_none() && self.committed == Some(position.offset))
    }

    /// Returns `handled` without the records that a seek back will deliver again.
    fn handled_position(&self) -> Option<FetchPosition> {
        match later(self.position, self.restart) {
            Some(limit) if !self.handling.is_librdkafka() => Some(earlier(self.handled?, limit)),
            _ => self.handled,
        }
    }
}

/// The position, and the origin of records.
impl PartitionOffsets {
    pub(super) fn position(&self) -> Option<FetchPosition> {
        self.position
    }

    /// Returns the position, if a poll has moved it since the last seek.
    pub(super) fn delivered(&self) -> Option<i64> {
        offset_of(self.position)
            .filter(|_| self.origin.delivered_topic_id.is_some_and(|id| self.is_of_topic(id)))
    }

    /// Returns where the records of the last poll begin, if the next poll would declare them as handled.
    pub(super) fn poll_in_work(&self) -> Option<FetchPosition> {
        let first = self.committable()?;
        (self.handling == Handling::NextPoll && Some(first.offset) < self.work_end).then_some(first)
    }

    pub(super) fn committed(&self) -> Option<i64> {
        self.committed
    }

    pub(super) fn deferred_seek(&self) -> Option<StartAt> {
        self.deferred_seek
    }

    /// Returns the origin of the records that are delivered now.
    pub(super) fn origin(&self) -> RecordOrigin {
        let (truncation, _) = self.origin.truncation.unwrap_or_default();
        RecordOrigin { topic_id: self.origin.topic_id, id: self.origin.seek.max(truncation) }
    }

    /// Whether a record is from this assignment.
    pub(super) fn owns(&self, origin: RecordOrigin) -> bool {
        !origin.is_known() || (self.origin.assignment..=self.origin().id).contains(&origin.id)
    }

    pub(super) fn is_owned_since(&self, id: FetchId) -> bool {
        self.origin.assignment <= id
    }

    pub(super) fn has_sought_since(&self, id: FetchId) -> bool {
        self.origin.seek > id
    }

    /// Whether the offsets can belong to this topic.
    pub(super) fn is_of_topic(&self, topic_id: Uuid) -> bool {
        self.origin.topic_id == topic_id || self.origin.topic_id.is_zero() || topic_id.is_zero()
    }

    /// Returns the id of the topic that an offset belongs to. A plain offset without a record belongs to the topic of the last delivery,
    /// unless it equals the current position.
    pub(super) fn topic_id_of(&self, offset: i64, origin: RecordOrigin) -> Uuid {
        match self.origin.delivered_topic_id {
            _ if !origin.topic_id.is_zero() => origin.topic_id,
            Some(delivered) if !delivered.is_zero() && offset_of(self.position) != Some(offset) => delivered,
            _ => self.origin.topic_id,
        }
    }
}

fn offset_of(position: Option<FetchPosition>) -> Option<i64> {
    Some(position?.offset)
}

/// Returns the lower position, or the first of two at the same offset.
fn earlier(first: FetchPosition, second: FetchPosition) -> FetchPosition {
    if second.offset < first.offset { second } else { first }
}

/// Returns the higher position that is known, or the first of two at the same offset.
fn later(first: Option<FetchPosition>, second: Option<FetchPosition>) -> Option<FetchPosition> {
    if offset_of(second) > offset_of(first) { second } else { first }
}
