//! [`PartitionOffsets`]: the decision which offset a commit contains (Kafka:
//! `SubscriptionState.allConsumed`).
//!
//! This file and its neighbours decide whether a crash redelivers a record or skips it. Java's
//! consumer commits its position, which also covers the records that the program is still working
//! on. So we keep two offsets apart:
//!
//! ```text
//!  ────────────┬─────────────────────┬────────────────────────┬──────────────────────►
//!              │ handled, but not    │ in work: delivered,    │ perhaps fetched,
//!              │ committed yet       │ but not handled yet    │ but not delivered
//!          committed              handled                  position
//! ```
//!
//! # The rules
//!
//! 1. A commit passes a record only if the program has handled it, or if a seek, a reset or a
//!    commit of an explicit offset has skipped it. Offsets without a record, such as transaction
//!    markers, are passed as soon as no record is in work, so that the lag reaches zero.
//! 2. A seek or a reset never lets a commit pass an earlier record that is still in work.
//! 3. When the position moves back, the records after it are wanted again, so no commit passes them
//!    until they are handled again.
//! 4. A rewind returns to the last confirmed commit or to the target of the last seek, whichever
//!    happened later. With auto-commit, the handled records count as committed.
//! 5. A record or a commit from an earlier assignment, or from a deleted topic, says nothing about
//!    the partition as it is now. A new assignment remembers nothing, and starts at the group's
//!    commit unless the program chooses a start. The one exception is a [`ResumePoint`]: it
//!    replaces `latest` for a partition that returns after a session timeout, and has no commit.
//!
//! For example, a poll delivers the records 10 to 19, and another task seeks to 50. The position is
//! 50 at once, but auto-commit keeps writing 10, because the work on those records may still fail.
//! When the next poll shows that they are handled, it writes 50.
//!
//! # Who decides what
//!
//! The position moves in the same way for every consumer ([`ReadPosition`]). What differs is how a
//! record becomes handled, and each way has a type whose `apply` lists the effect of every
//! [`OffsetEvent`]. These types can read the position, but they cannot move it.
//!
//! | [`Handling`] | type | a record is handled when |
//! |---|---|---|
//! | `NextPoll` | [`NextPollMode`] | the program polls again, or commits |
//! | `Store`, `Processor` | [`StoreMode`] | that record or a later one is stored |
//! | `Transaction` | [`TransactionMode`] | its transaction commits |
//! | `Librdkafka` | [`LibrdkafkaMode`] | it is stored, by default on delivery. This mode is exempt from rules 1 and 2. |
//!
//! The methods below drop stale events (rule 5), move the position, and pass the event to the mode.
//! Auto-commit writes [`committable`](PartitionOffsets::committable), a call of `commit` writes
//! [`committable_by_reader`](PartitionOffsets::committable_by_reader), and a transaction writes
//! [`uncommitted`](PartitionOffsets::uncommitted).
//!
//! `model.rs` checks the promises to the user for all short histories.

mod event;
mod librdkafka;
#[cfg(test)]
mod model;
mod next_poll;
mod origin;
mod position;
mod progress;
mod resume_point;
mod store;
mod transaction;

use milena_protocol::Uuid;

use super::{FetchId, FetchPosition, FetchStart, RecordOrigin, StartAt};
use event::OffsetEvent;
use librdkafka::LibrdkafkaMode;
use next_poll::NextPollMode;
use origin::OffsetsOrigin;
use position::{ReadPosition, earlier, later, offset_of};
use progress::WorkProgress;
use store::StoreMode;
use transaction::TransactionMode;

pub use librdkafka::CommitTrigger;
pub(super) use resume_point::ResumePoint;

/// How delivered records become handled, so that commits may cover them. It is chosen when a
/// consumer is built or converted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Handling {
    /// The next poll declares the records of the previous one as handled, and so does a commit.
    #[default]
    NextPoll,
    /// The program stores each handled record (enable.auto.offset.store=false).
    Store,
    /// A processor stores the records that its handlers have finished. The program cannot store or
    /// name offsets.
    Processor,
    /// The transactions of a [`TransactLoop`](super::group::TransactLoop) commit the records. There
    /// are no other commits.
    Transaction,
    /// The rules of librdkafka. The program may store any offset, and neither a start nor a reset
    /// is ever committed.
    Librdkafka {
        /// Whether each record is stored when it is delivered (enable.auto.offset.store).
        stores_on_delivery: bool,
    },
}

impl Handling {
    pub(super) fn is_librdkafka(self) -> bool {
        matches!(self, Self::Librdkafka { .. })
    }
}

/// The offsets of one assignment of a partition. The type is pure, and changes only through its
/// events.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct PartitionOffsets {
    origin: OffsetsOrigin,
    position: ReadPosition,
    mode: Mode,
    /// Where the previous assignment has ended, if a session timeout has ended it. A seek discards
    /// it.
    inherited_start: Option<ResumePoint>,
}

/// The state of a [`Handling`].
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Mode {
    NextPoll(NextPollMode),
    Store(StoreMode),
    Transaction(TransactionMode),
    Librdkafka(LibrdkafkaMode),
}

impl Mode {
    fn new(handling: Handling, progress: WorkProgress) -> Self {
        match handling {
            Handling::NextPoll => Self::NextPoll(NextPollMode { progress }),
            Handling::Store | Handling::Processor => Self::Store(StoreMode { progress }),
            Handling::Transaction => {
                Self::Transaction(TransactionMode { progress, deferred_seek: None })
            }
            Handling::Librdkafka { stores_on_delivery } => Self::Librdkafka(LibrdkafkaMode {
                progress,
                metadata: String::new(),
                stores_on_delivery,
            }),
        }
    }

    fn progress(&self) -> &WorkProgress {
        match self {
            Self::NextPoll(mode) => &mode.progress,
            Self::Store(mode) => &mode.progress,
            Self::Transaction(mode) => &mode.progress,
            Self::Librdkafka(mode) => &mode.progress,
        }
    }
}

/// Assignments.
impl PartitionOffsets {
    /// The partition is assigned. Nothing remains of an earlier assignment, because another member
    /// may have committed since.
    pub(super) fn assigned(
        handling: Handling,
        id: FetchId,
        start: StartAt,
        topic_id: Uuid,
    ) -> Self {
        let mut offsets = Self {
            origin: OffsetsOrigin::new(id, topic_id),
            position: ReadPosition::default(),
            mode: Mode::new(handling, WorkProgress::default()),
            inherited_start: None,
        };
        if start != StartAt::Committed {
            offsets.sought(id, start, topic_id);
        }
        offsets
    }

    /// The program assigns a partition that the consumer already has. Its commits in flight stay
    /// valid, and a seek follows.
    pub(super) fn reassigned(&mut self, handling: Handling) {
        self.position = ReadPosition::default();
        self.mode = Mode::new(handling, WorkProgress::default());
    }

    /// The consumer was converted, for example into a processor. Records that are in work stay in
    /// work.
    pub(super) fn converted(&mut self, handling: Handling) {
        self.mode = Mode::new(handling, *self.mode.progress());
    }

    /// The coordinator has returned the group's offset. The driver then moves the position there
    /// with [`reset`](Self::reset).
    pub(super) fn commit_fetched(&mut self, offset: Option<i64>) {
        self.position.committed = offset;
    }

    /// The assignment has ended. Returns the position if there are uncommitted records, which the
    /// next owner gets again.
    pub(super) fn revoked(&self) -> Option<i64> {
        match self.mode {
            // librdkafka's callback for a lost partition sees the position even if it is already
            // committed.
            Mode::Librdkafka(_) => self.delivered(),
            _ => offset_of(self.uncommitted()),
        }
    }

    fn apply(&mut self, event: OffsetEvent<'_>) {
        match &mut self.mode {
            Mode::NextPoll(mode) => mode.apply(event, &self.position),
            Mode::Store(mode) => mode.apply(event, &self.position),
            Mode::Transaction(mode) => mode.apply(event, &self.position),
            Mode::Librdkafka(mode) => mode.apply(event, &self.position),
        }
    }
}

/// The program's work on its records.
impl PartitionOffsets {
    /// A poll has moved the position to `end`. `records_end` is the offset after its last record,
    /// or `None` if the poll only skipped transaction markers.
    pub(super) fn polled(&mut self, end: FetchPosition, records_end: Option<i64>) {
        self.origin.note_delivery(offset_of(self.position.next), end.offset);
        let previous_limit = self.position.commit_limit();
        self.position.next = Some(end);
        self.apply(OffsetEvent::Polled { previous_limit, end, records_end });
    }

    /// The program polls again, or calls `mark_handled`.
    pub(super) fn handled(&mut self) {
        self.apply(OffsetEvent::PolledAgain);
    }

    /// The program declares all records before `end` as handled. Ignored for an earlier assignment
    /// or a deleted topic (behaviour field_31).
    pub(super) fn stored(&mut self, end: FetchPosition, metadata: &str, origin: RecordOrigin) {
        if self.owns(origin) && self.is_of_topic(self.topic_id_of(end.offset, origin)) {
            let age = self.origin.age_of(origin, end.offset);
            self.apply(OffsetEvent::Stored { end, metadata, age });
        }
    }

    /// The program has committed or dropped the batch of a transaction.
    pub(super) fn batch_ended(&mut self) {
        if let Mode::Transaction(transaction) = &mut self.mode {
            transaction.end_batch();
        }
    }

    /// The records from this position on count as not delivered, for example because the first one
    /// cannot be decoded.
    pub(super) fn stopped(&mut self, position: FetchPosition) {
        self.position.next = match self.position.next {
            Some(next) => Some(earlier(next, position)),
            None => Some(position),
        };
        self.take_back_from(position);

        // If that was the first record of a transaction's batch, the batch has nothing of this
        // partition left.
        if self.uncommitted().is_none() {
            self.batch_ended();
        }
    }
}

/// Moves of the position that pass no record to the program.
impl PartitionOffsets {
    /// The program asks for a seek. Returns false if the seek must wait for the commit of the open
    /// transaction.
    pub(super) fn seek_requested(&mut self, start: StartAt) -> bool {
        match &mut self.mode {
            Mode::Transaction(transaction) => transaction.request_seek(start),
            _ => true,
        }
    }

    /// The program continues at `start`. `topic_id` is the topic that the group has assigned, or
    /// zero for any topic with that name.
    pub(super) fn sought(&mut self, id: FetchId, start: StartAt, topic_id: Uuid) {
        self.inherited_start = None;
        self.apply(OffsetEvent::Seeking(start));
        // A handled offset that outlives the seek belongs to the topic that was read so far. We
        // keep that id with it, so that it is never committed for a recreated topic.
        if self.mode.progress().handled().is_none() {
            self.origin.topic_id = topic_id;
        }

        self.start_at(id, start.offset().map(FetchPosition::new));
    }

    /// The program abandons the records that it has not handled, and wants them redelivered (rule
    /// 4). Returns where to fetch from, unless the start is still being looked up. The consumer's
    /// `rewind` calls this only if something is [`uncommitted`](Self::uncommitted).
    pub(super) fn rewound(&mut self, id: FetchId, has_auto_commit: bool) -> Option<FetchStart> {
        let target = if self.position.next.is_none() {
            None
        } else if has_auto_commit {
            // Auto-commit may have written the handled offset at any moment, so those records count
            // as committed.
            later(self.position.rewind_target, self.mode.progress().handled_within(&self.position))
        } else {
            self.position.rewind_target
        };

        self.apply(OffsetEvent::Rewinding);
        self.start_at(id, target);
        self.resumption()
    }

    /// The driver continues at this position: it has found the start, applied auto.offset.reset, or
    /// seen a truncation. If the position moves backwards, later records get a new id from `ids`.
    pub(super) fn reset(&mut self, to: FetchPosition, ids: &mut FetchId) {
        match self.position.next.replace(to) {
            // Each fetch reports where it begins, and that is usually the position.
            Some(from) if from.offset == to.offset => return,
            Some(from) => {
                if to.offset < from.offset {
                    self.origin.note_step_back(ids.advance(), to.offset);
                    self.take_back_from(to);
                }
                self.position.move_rewind_target_after_reset(from, to, self.has_open_batch());
            }
            // The lookup of the start has ended. If it was for a seek, this may have been a seek
            // back.
            None => {
                if self.mode.progress().is_seek_ahead() {
                    self.take_back_from(to);
                }
                self.position.rewind_target = Some(to);
            }
        }

        self.apply(OffsetEvent::Moved);
    }

    /// The driver reads the topic with this id, from `position` on. If that replaces a deleted
    /// topic, the old offsets mean nothing in it.
    pub(super) fn topic_found(&mut self, topic_id: Uuid, position: Option<FetchPosition>) {
        if !self.is_of_topic(topic_id) {
            self.position.start_at(position);
            self.position.committed = None;
            self.apply(OffsetEvent::TopicReplaced);
            self.apply(OffsetEvent::Moved);
        }

        if !topic_id.is_zero() {
            self.origin.topic_id = topic_id;
        }
    }

    fn start_at(&mut self, id: FetchId, start: Option<FetchPosition>) {
        self.origin.note_seek(id);
        self.position.start_at(start);
        self.apply(OffsetEvent::Moved);
    }

    /// Makes sure that no record from this position on counts as handled, not even when a commit in
    /// flight is confirmed (rule 3).
    fn take_back_from(&mut self, position: FetchPosition) {
        if let Some(commit) = self.position.unconfirmed_commit {
            self.position.unconfirmed_commit = Some(earlier(commit, position));
        }
        self.apply(OffsetEvent::TakenBack(position));
    }
}

/// The program's commits. Auto-commit only reads [`committable`](Self::committable), and is not
/// reported here.
impl PartitionOffsets {
    /// The program commits this position, which it may have named itself.
    pub(super) fn commit_sent(&mut self, position: FetchPosition, topic_id: Uuid) {
        if self.is_of_topic(topic_id) {
            self.position.unconfirmed_commit = Some(position);
            self.apply(OffsetEvent::CommitSent(position));
        }
    }

    /// The coordinator has accepted a commit that was made when `id` was the newest id.
    pub(super) fn commit_confirmed(
        &mut self,
        position: FetchPosition,
        topic_id: Uuid,
        id: FetchId,
    ) {
        if !self.is_owned_since(id) || !self.is_of_topic(topic_id) {
            return;
        }

        self.position.committed = Some(position.offset);

        // Suppose that the program commits 20, and then seeks back to 10. The confirmation must not
        // mark 10 to 19 as handled again.
        if self.has_sought_since(id) {
            return;
        }
        let Some(confirmed) = self.position.confirm_commit(position) else { return };

        // A commit below the rewind target has one of two meanings. Usually, it covers the records
        // from before a seek forward, and a rewind must not undo that seek. But if the program has
        // already reached the target, and has then named a lower offset, it wants to go back.
        let progress = self.mode.progress();
        let is_below_target =
            offset_of(progress.handled()) < offset_of(self.position.rewind_target);
        self.position.rewind_target = if is_below_target && !progress.is_seek_ahead() {
            Some(confirmed)
        } else {
            later(Some(confirmed), self.position.rewind_target)
        };

        self.apply(OffsetEvent::CommitConfirmed(confirmed));
    }

    /// A transaction has committed a position that it took when `id` was the newest id. Returns the
    /// seek that has waited for this.
    ///
    /// This happens in other modes too, if the program adds its offsets to a transaction of its
    /// own.
    pub(super) fn transaction_committed(
        &mut self,
        position: FetchPosition,
        topic_id: Uuid,
        id: FetchId,
    ) -> Option<StartAt> {
        // A transaction also commits offsets of partitions from which it has no records, such as a
        // start offset. A seek or a reset can move such a partition while the commit is in flight,
        // and in that case the commit must not become its rewind target.
        let was_reset =
            self.uncommitted().is_none() && offset_of(self.position.next) != Some(position.offset);
        if !self.has_sought_since(id) && !was_reset {
            self.commit_sent(position, topic_id);
            self.batch_ended();
        }

        self.commit_confirmed(position, topic_id, id);

        match &mut self.mode {
            Mode::Transaction(transaction) => transaction.take_due_seek(),
            _ => None,
        }
    }
}

/// What to commit.
impl PartitionOffsets {
    /// Returns the position up to which the program has declared its records as handled.
    pub(super) fn committable(&self) -> Option<FetchPosition> {
        match &self.mode {
            Mode::Librdkafka(mode) => mode.progress.handled(),
            mode => mode.progress().committable(&self.position),
        }
    }

    /// Returns what a commit covers if the reader of the partition makes it.
    pub(super) fn committable_by_reader(&self) -> Option<FetchPosition> {
        match self.mode {
            // The commit itself declares the last poll as handled.
            Mode::NextPoll(_) => self.position.next,
            _ => self.committable(),
        }
    }

    /// Returns the stored offset with its metadata, if librdkafka would commit it on this occasion.
    pub(super) fn stored_offset(&self, occasion: CommitTrigger) -> Option<(FetchPosition, &str)> {
        match &self.mode {
            Mode::Librdkafka(mode) => mode.offset_to_commit(occasion, &self.position),
            _ => None,
        }
    }

    /// Returns the position if a rewind would change something: it has moved since the last commit
    /// or seek, or a seek waits for its commit.
    pub(super) fn uncommitted(&self) -> Option<FetchPosition> {
        let has_moved = offset_of(self.position.next) != offset_of(self.position.rewind_target);
        if has_moved || self.deferred_seek().is_some() { self.position.next } else { None }
    }

    /// Returns a start that a transaction must commit although it has no record, because the next
    /// member would start elsewhere.
    ///
    /// That is so after a seek, and if auto.offset.reset depends on the time (behaviour
    /// transactions_80). With `latest`, the next member would start later, and skip the records in
    /// between.
    pub(super) fn unsaved_start(&self, reset_depends_on_time: bool) -> Option<FetchPosition> {
        let is_after_seek =
            matches!(&self.mode, Mode::Transaction(mode) if mode.progress.is_seek_ahead());
        let is_at_start = self.uncommitted().is_none();
        let must_save = (is_after_seek || reset_depends_on_time)
            && is_at_start
            && !self.position.is_committed();
        if must_save { self.position.next } else { None }
    }

    /// Returns the position if the group already has it. Transactions commit it again from time to
    /// time (behaviour transactions_82): with KIP-848, and for a group without members, an offset
    /// expires offsets.retention.minutes after its commit, however active the consumer is.
    pub(super) fn renewable(&self) -> Option<FetchPosition> {
        if self.uncommitted().is_none() && self.position.is_committed() {
            self.position.next
        } else {
            None
        }
    }
}

/// The position, and the origin of records.
impl PartitionOffsets {
    /// Returns the next record to deliver, unless the start is still being looked up.
    pub(super) fn position(&self) -> Option<FetchPosition> {
        self.position.next
    }

    /// Returns where to fetch the undelivered records again, unless the start is still being looked
    /// up.
    pub(super) fn resumption(&self) -> Option<FetchStart> {
        Some(FetchStart::Resume(self.position.next?, self.origin.topic_id))
    }

    /// Returns the position, if a poll of the present topic has moved it since the last seek.
    pub(super) fn delivered(&self) -> Option<i64> {
        if self.origin.has_delivered() { offset_of(self.position.next) } else { None }
    }

    /// Returns where the records of the last poll begin, if the next poll would declare them as
    /// handled.
    pub(super) fn poll_in_work(&self) -> Option<FetchPosition> {
        match &self.mode {
            Mode::NextPoll(mode) => mode.poll_in_work(&self.position),
            _ => None,
        }
    }

    pub(super) fn committed(&self) -> Option<i64> {
        self.position.committed
    }

    /// Returns the seek that takes effect if the open transaction commits.
    pub(super) fn deferred_seek(&self) -> Option<StartAt> {
        match &self.mode {
            Mode::Transaction(transaction) => transaction.deferred_seek,
            _ => None,
        }
    }

    fn has_open_batch(&self) -> bool {
        matches!(&self.mode, Mode::Transaction(transaction) if transaction.has_open_batch())
    }

    /// Returns the origin of the records that are delivered now.
    pub(super) fn origin(&self) -> RecordOrigin {
        self.origin.current()
    }

    /// Whether a record is from this assignment.
    pub(super) fn owns(&self, origin: RecordOrigin) -> bool {
        self.origin.owns(origin)
    }

    pub(super) fn is_owned_since(&self, id: FetchId) -> bool {
        self.origin.assignment <= id
    }

    pub(super) fn has_sought_since(&self, id: FetchId) -> bool {
        self.origin.seek > id
    }

    /// Whether the offsets can belong to this topic.
    pub(super) fn is_of_topic(&self, topic_id: Uuid) -> bool {
        self.origin.is_of_topic(topic_id)
    }

    /// Returns the id of the topic that an offset belongs to.
    pub(super) fn topic_id_of(&self, offset: i64, origin: RecordOrigin) -> Uuid {
        if !origin.topic_id.is_zero() {
            origin.topic_id
        } else if offset_of(self.position.next) == Some(offset) {
            self.origin.topic_id
        } else {
            // The program has computed a plain offset from a record. If the topic was recreated
            // since, it is an offset of the old one.
            self.origin.last_delivered_topic_id()
        }
    }
}
