//! Plays all short histories of a program, and checks after each step what we promise to that
//! program.
//!
//! The judge is written from the book, and knows nothing of how [`PartitionOffsets`] works. It
//! keeps only facts that the program can see for itself: which records it has received, which of
//! them it has declared as handled, and which offsets it has asked for. It does not predict the
//! commit. Each [`Promise`] bounds it from one side, so an implementation that never commits fails
//! just as one that commits too much.
//!
//! The search is breadth first and merges equal states, so a failure prints a shortest history.

use std::collections::HashSet;

use super::*;

const STEPS_MAX: usize = 6;
/// The log has the offsets 0 to 5. The group has committed 1, and offset 2 is a transaction marker.
const LOG_END: i64 = 6;
const FIRST_COMMIT: i64 = 1;
const MARKER: i64 = 2;

/// What a history can break.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Promise {
    /// The next record is the one after the last poll, or the one that a seek, a reset or the
    /// group's commit has chosen.
    ReadingContinuesWhereExpected,
    NoCommitPassesAnUnhandledRecord,
    /// This includes the records that a seek back will deliver again.
    NoCommitPassesAnUndeliveredRecord,
    /// With stored offsets, no commit jumps over the range that a seek has skipped until a later
    /// record is stored.
    SeekStoresNothing,
    /// When the program commits a lower offset, auto-commit does not undo that at once.
    LowerCommitTakesEffect,
    /// Auto-commit does not fall back behind what the program has just declared as handled.
    DeclaredRecordsAreCommitted,
    /// A program that has handled everything has no lag, even if the log ends with a marker.
    IdleProgramHasNoLag,
    /// Whatever has happened, commits move again when the program handles another record.
    CommitsResume,
    RewindRedeliversUnhandledRecords,
    /// A rewind undoes neither a seek nor a committed transaction, nor a reset that came before all
    /// of its records.
    RewindGoesNoFurtherThanNeeded,
    /// A seek during a transaction takes effect when that commits, and not otherwise.
    SeekIsPartOfItsTransaction,
    /// A transaction commits the offsets of the records whose results it contains. Otherwise they
    /// would be processed twice.
    TransactionCoversItsRecords,
    /// With librdkafka, a commit contains the last stored offset. A seek back lowers that, and a
    /// reset may do so.
    OnlyStoredOffsetsAreCommitted,
}

type Verdict = Result<(), Promise>;

fn require(holds: bool, promise: Promise) -> Verdict {
    if holds { Ok(()) } else { Err(promise) }
}

/// Something that the program, the driver or the cluster does.
#[derive(Clone, Copy, Debug)]
enum Step {
    /// The partition is revoked, and assigned again.
    Assign(StartAt),
    /// A poll passes this many offsets.
    Poll(i64),
    /// The program asks for more records. In a transaction, it drops its batch.
    PollAgain,
    /// The program stores the last record of the oldest poll that it holds, which may be from
    /// before any other step.
    StoreOldest,
    StoreNewest,
    Seek(StartAt),
    /// This also ends the lookup of a seek. A reset to an earlier offset means that the log was
    /// truncated.
    Reset(i64),
    /// In a transaction, this is an abort.
    Rewind,
    /// The first record of the last poll cannot be decoded.
    Stop,
    Commit,
    CommitOffset(i64),
    /// The oldest commit succeeds. A commit that fails is one that is never confirmed.
    ConfirmCommit,
    RecreateTopic,
}

const STEPS: [Step; 19] = [
    Step::Assign(StartAt::Committed),
    Step::Assign(StartAt::Offset(3)),
    Step::Poll(1),
    Step::Poll(2),
    Step::PollAgain,
    Step::StoreOldest,
    Step::StoreNewest,
    Step::Seek(StartAt::Offset(0)),
    Step::Seek(StartAt::Offset(4)),
    Step::Seek(StartAt::End),
    Step::Reset(0),
    Step::Reset(5),
    Step::Rewind,
    Step::Stop,
    Step::Commit,
    Step::CommitOffset(0),
    Step::CommitOffset(4),
    Step::ConfirmCommit,
    Step::RecreateTopic,
];

/// A set of records, with one bit for each offset.
type Records = u8;

fn records_before(offset: i64) -> Records {
    ((1 << offset) - 1) & !(1 << MARKER)
}

fn records_between(from: i64, end: i64) -> Records {
    records_before(end) & !records_before(from)
}

/// What the program knows about the present assignment and topic.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Knowledge {
    /// The offset of the next record that it expects. None while a seek is being looked up.
    expected: Option<i64>,
    /// The records that it has received, and has not declared as handled since.
    unhandled: Records,
    /// The records that it has received since its last seek or rewind. A rewind owes it only these,
    /// because it has left the others itself.
    received_since_seek: Records,
    /// The highest offset that it has named in a commit, unless it has gone back since. It takes
    /// the responsibility for all earlier records.
    named: Option<i64>,
    /// The lowest offset that it, or a reset, has asked for since the last seek, that seek
    /// included, or since its last transaction.
    lowest_wanted: i64,
    /// The target of the last seek or of the assignment, if the program has chosen one.
    seek_target: Option<i64>,
    /// The highest offset that it has stored or committed, or that a commit could have contained
    /// before the present step.
    furthest_declared: Option<i64>,
    /// Whether it has only polled, handled and committed what it has received, without choosing an
    /// offset or rewinding.
    is_plain_reader: bool,
    /// With librdkafka: the offset that it has stored last, or the target of a seek back since
    /// then, and the lowest position since then.
    last_store: Option<(i64, i64)>,
    /// The records that it has received since it has last asked for more, or since its last
    /// transaction has ended.
    batch: Records,
    /// Whether it has polled, or had a commit confirmed, since its last seek, rewind or
    /// transaction. If not, a rewind has nothing to undo.
    has_advanced: bool,
    /// The seek that it has made during a transaction.
    waiting_seek: Option<StartAt>,
}

/// The last record of a poll, which the program keeps in order to store it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct HeldRecord {
    end: i64,
    topic_id: Uuid,
    id: FetchId,
    /// The records that storing it declares as handled: the earlier ones, unless they were
    /// delivered again or replaced since.
    declares: Records,
    /// False after a new assignment, or if the topic was recreated.
    is_owned: bool,
    /// False once the position has moved back to this record or an earlier one.
    is_current: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct CommitInFlight {
    offset: i64,
    topic_id: Uuid,
    last_id: FetchId,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct World {
    handling: Handling,
    offsets: PartitionOffsets,
    last_id: FetchId,
    topic_id: Uuid,
    group_offset: i64,
    commits: Vec<CommitInFlight>,
    program: Knowledge,
    held: Vec<HeldRecord>,
    /// Where the last poll began, until the next step.
    last_poll: Option<i64>,
}

/// The steps. Each one calls the code under test, notes what the program knows, and checks the
/// promises about that step.
impl World {
    fn new(handling: Handling) -> Self {
        let topic_id = Uuid([1; 16]);
        let mut world = Self {
            handling,
            offsets: PartitionOffsets::assigned(
                handling,
                FetchId::default(),
                StartAt::Committed,
                topic_id,
            ),
            last_id: FetchId::default(),
            topic_id,
            group_offset: FIRST_COMMIT,
            commits: Vec::new(),
            program: Knowledge::default(),
            held: Vec::new(),
            last_poll: None,
        };

        world.assign(StartAt::Committed);
        world
    }

    /// Whether the API offers this step now.
    fn allows(&self, step: Step) -> bool {
        match step {
            Step::Poll(count) => self.program.expected.is_some_and(|from| from + count <= LOG_END),
            Step::StoreOldest => !self.held.is_empty(),
            Step::StoreNewest => self.held.len() > 1,
            Step::Rewind => !self.handling.is_librdkafka(),
            Step::Stop => self.last_poll.is_some(),
            Step::CommitOffset(_) => {
                !matches!(self.handling, Handling::Transaction | Handling::Processor)
            }
            Step::ConfirmCommit => !self.commits.is_empty(),
            _ => true,
        }
    }

    fn take(&mut self, step: Step) -> Verdict {
        let last_poll = self.last_poll.take();
        self.program.furthest_declared = self.program.furthest_declared.max(self.auto_commit());

        match step {
            Step::Assign(start) => self.assign(start),
            Step::Poll(count) => self.poll(count),
            Step::PollAgain => self.poll_again()?,
            Step::StoreOldest => self.store(0)?,
            Step::StoreNewest => self.store(self.held.len() - 1)?,
            Step::Seek(start) => self.request_seek(start)?,
            Step::Reset(offset) => self.reset(offset),
            Step::Rewind => self.rewind()?,
            Step::Stop => self.stop(last_poll.expect("the last step was a poll")),
            Step::Commit if self.handling == Handling::Transaction => self.commit_transaction()?,
            Step::Commit => self.commit()?,
            Step::CommitOffset(offset) => self.commit_offset(offset)?,
            Step::ConfirmCommit => self.confirm_commit(),
            Step::RecreateTopic => self.recreate_topic(),
        }

        self.check_state()
    }

    fn assign(&mut self, start: StartAt) {
        self.offsets =
            PartitionOffsets::assigned(self.handling, self.last_id.advance(), start, self.topic_id);
        if start == StartAt::Committed {
            self.offsets.commit_fetched(Some(self.group_offset));
            self.offsets.reset(FetchPosition::new(self.group_offset), &mut self.last_id);
        }

        self.start_afresh(start.offset().unwrap_or(self.group_offset));
        self.program.seek_target = start.offset();
        self.program.is_plain_reader = start == StartAt::Committed;
    }

    fn recreate_topic(&mut self) {
        self.topic_id = Uuid([self.topic_id.0[0] + 1; 16]);
        self.group_offset = 0;
        self.offsets.topic_found(self.topic_id, Some(FetchPosition::new(0)));

        let Knowledge { is_plain_reader, waiting_seek, .. } = self.program;
        self.start_afresh(0);
        self.program.is_plain_reader = is_plain_reader;
        self.program.waiting_seek = waiting_seek;
    }

    fn start_afresh(&mut self, start: i64) {
        self.program =
            Knowledge { expected: Some(start), lowest_wanted: start, ..Knowledge::default() };
        for record in &mut self.held {
            *record = HeldRecord { declares: 0, is_owned: false, is_current: false, ..*record };
        }
    }

    fn poll(&mut self, count: i64) {
        let from = self.program.expected.expect("the position is known");
        let end = from + count;
        let records_end = (from..end).rfind(|offset| *offset != MARKER).map(|last| last + 1);
        self.offsets.polled(FetchPosition::new(end), records_end);
        self.last_poll = Some(from);

        self.program.expected = Some(end);
        self.program.unhandled |= records_between(from.max(self.program.named.unwrap_or(0)), end);
        self.program.received_since_seek |= records_between(from, end);
        self.program.batch |= records_between(from, end);
        self.program.has_advanced = true;

        for record in &mut self.held {
            record.declares &= !records_between(from, end);
        }

        match (self.handling, records_end) {
            (Handling::NextPoll | Handling::Transaction, _) => {}
            (Handling::Librdkafka { stores_on_delivery: true }, _) => {
                self.program.last_store = Some((end, end));
            }
            (_, None) => {}
            (_, Some(end)) => {
                let RecordOrigin { topic_id, id } = self.offsets.origin();
                let declares = records_before(end);
                self.held.push(HeldRecord {
                    end,
                    topic_id,
                    id,
                    declares,
                    is_owned: true,
                    is_current: true,
                });
            }
        }
    }

    fn poll_again(&mut self) -> Verdict {
        self.offsets.handled();
        self.offsets.batch_ended();
        self.program.batch = 0;
        if self.handling != Handling::NextPoll {
            return Ok(());
        }

        self.program.unhandled = 0;
        require(self.auto_commit() >= self.program.expected, Promise::DeclaredRecordsAreCommitted)
    }

    fn store(&mut self, index: usize) -> Verdict {
        let HeldRecord { end, topic_id, id, declares, is_owned, is_current } =
            self.held.remove(index);
        self.offsets.stored(FetchPosition::new(end), "", RecordOrigin { topic_id, id });

        self.program.unhandled &= !declares;
        if is_owned {
            self.program.last_store = Some((end, end));
            self.program.furthest_declared = self.program.furthest_declared.max(Some(end));
        }

        // While a seek is being looked up, it may still turn out to be a seek back.
        let must_count = is_current && self.program.expected.is_some();
        require(
            !must_count || self.auto_commit() >= Some(end),
            Promise::DeclaredRecordsAreCommitted,
        )
    }

    fn request_seek(&mut self, start: StartAt) -> Verdict {
        let holds_batch = self.handling == Handling::Transaction && self.program.batch != 0;
        let takes_effect = self.offsets.seek_requested(start);
        // If all records of the batch were truncated away or could not be decoded, both answers are
        // harmless.
        let is_right =
            if takes_effect { !holds_batch || self.program.unhandled == 0 } else { holds_batch };

        if takes_effect {
            self.seek(start);
        } else {
            self.program.waiting_seek = Some(start);
        }
        require(is_right, Promise::SeekIsPartOfItsTransaction)
    }

    fn seek(&mut self, start: StartAt) {
        self.offsets.sought(self.last_id.advance(), start, self.topic_id);

        let target = start.offset().unwrap_or(LOG_END);
        self.note_jump(target);
        if let Some((stored, _)) = &mut self.program.last_store {
            *stored = target.min(*stored);
        }

        self.program.expected = start.offset();
        self.program.seek_target = Some(target);
        self.program.lowest_wanted = target;
        self.program.received_since_seek = 0;
        self.program.has_advanced = false;
        self.program.is_plain_reader = false;
        self.program.waiting_seek = None;
        self.program.named = self.program.named.min(Some(target));

        if self.handling == Handling::Transaction {
            // The program has dropped its batch, and has chosen to go on elsewhere.
            self.program.batch = 0;
            self.program.unhandled = 0;
        }
    }

    fn reset(&mut self, offset: i64) {
        self.offsets.reset(FetchPosition::new(offset), &mut self.last_id);
        if offset < self.program.expected.unwrap_or(LOG_END) {
            self.program.named = self.program.named.min(Some(offset));
        }

        if Some(offset) < self.program.expected {
            // A limit that `StoreMode` documents: storing a truncated record is ignored, so the
            // program does not count as idle.
            if self.held.iter().any(|record| record.is_owned && record.end > offset) {
                self.program.is_plain_reader = false;
            }
            // The truncated records are gone, so they need no handling, and they say nothing about
            // their successors.
            self.program.unhandled &= records_before(offset);
            self.held.iter_mut().for_each(|record| record.declares &= records_before(offset));
        }

        self.note_jump(offset);
        self.program.expected = Some(offset);
        self.program.seek_target = self.program.seek_target.min(Some(offset));
    }

    fn stop(&mut self, offset: i64) {
        self.offsets.stopped(FetchPosition::new(offset));
        let has_records =
            records_between(offset, self.program.expected.expect("the last step was a poll")) != 0;

        self.note_jump(offset);
        self.program.expected = Some(offset);
        self.program.unhandled &= records_before(offset);
        // The program has never seen a record of that poll, so it cannot store one.
        if has_records {
            self.held.pop();
        }
        self.program.received_since_seek &= records_before(offset);

        self.program.is_plain_reader = false;
    }

    /// Notes that the position has moved to this offset without a poll.
    fn note_jump(&mut self, offset: i64) {
        self.program.lowest_wanted = self.program.lowest_wanted.min(offset);
        if let Some((_, lowest)) = &mut self.program.last_store {
            *lowest = offset.min(*lowest);
        }
        self.held.iter_mut().for_each(|record| record.is_current &= record.end <= offset);
    }

    fn rewind(&mut self) -> Verdict {
        // A processor always has auto-commit, so its rewinds cover that case.
        self.offsets.rewound(self.last_id.advance(), self.handling == Handling::Processor);

        let program = &mut self.program;
        // While a seek is being looked up, the position must stay unknown.
        if let (Some(from), Some(to)) = (program.expected, offset_of(self.offsets.position())) {
            let mut wanted =
                (program.unhandled & program.received_since_seek) | records_between(from, LOG_END);
            if self.handling == Handling::Transaction {
                // An abort returns to the offsets of its batch even if resets have moved the
                // position back and forth.
                wanted |= program.batch & program.received_since_seek;
            }

            let passed = records_between(program.named.unwrap_or(0), to);
            require(passed & wanted == 0, Promise::RewindRedeliversUnhandledRecords)?;
            let is_needed = to >= program.lowest_wanted && (to == from || program.has_advanced);
            require(is_needed, Promise::RewindGoesNoFurtherThanNeeded)?;

            program.expected = Some(to);
            program.has_advanced = false;
            self.note_jump(to);
        }

        let program = &mut self.program;
        program.received_since_seek = 0;
        program.is_plain_reader = false;
        program.batch = 0;
        program.waiting_seek = None;
        if matches!(self.handling, Handling::NextPoll | Handling::Transaction) {
            // The only reader has given its records up. With stored offsets, other tasks may still
            // be working on them.
            program.unhandled = 0;
        }

        require(self.offsets.deferred_seek().is_none(), Promise::SeekIsPartOfItsTransaction)
    }

    fn commit(&mut self) -> Verdict {
        let Some(position) = self.offsets.committable_by_reader() else { return Ok(()) };
        if self.handling == Handling::NextPoll {
            self.program.unhandled = 0;
            require(
                Some(position.offset) == self.program.expected,
                Promise::DeclaredRecordsAreCommitted,
            )?;
        }

        self.check_commit(position.offset)?;
        self.send_commit(position.offset);
        require(self.auto_commit() >= Some(position.offset), Promise::DeclaredRecordsAreCommitted)
    }

    fn commit_offset(&mut self, offset: i64) -> Verdict {
        self.send_commit(offset);

        self.program.unhandled &= !records_before(offset);
        self.program.named = self.program.named.max(Some(offset));
        self.program.lowest_wanted = self.program.lowest_wanted.min(offset);
        self.program.furthest_declared = self.program.furthest_declared.max(Some(offset));
        self.program.is_plain_reader = false;

        let is_undone = self.auto_commit() > Some(offset) && !self.handling.is_librdkafka();
        require(!is_undone, Promise::LowerCommitTakesEffect)
    }

    fn send_commit(&mut self, offset: i64) {
        self.offsets.commit_sent(FetchPosition::new(offset), self.topic_id);
        self.commits.push(CommitInFlight {
            offset,
            topic_id: self.topic_id,
            last_id: self.last_id,
        });
    }

    fn confirm_commit(&mut self) {
        let CommitInFlight { offset, topic_id, last_id } = self.commits.remove(0);
        self.offsets.commit_confirmed(FetchPosition::new(offset), topic_id, last_id);
        self.program.has_advanced = true;
        if topic_id == self.topic_id {
            self.group_offset = offset;
        }
    }

    fn commit_transaction(&mut self) -> Verdict {
        let Some(position) = self.offsets.uncommitted().or(self.offsets.unsaved_start(false))
        else {
            require(self.program.unhandled == 0, Promise::TransactionCoversItsRecords)?;
            return require(
                self.program.waiting_seek.is_none(),
                Promise::SeekIsPartOfItsTransaction,
            );
        };

        require(
            Some(position.offset) == self.program.expected,
            Promise::TransactionCoversItsRecords,
        )?;

        let seek = self.offsets.transaction_committed(position, self.topic_id, self.last_id);
        require(seek == self.program.waiting_seek, Promise::SeekIsPartOfItsTransaction)?;

        self.group_offset = position.offset;
        self.program.unhandled = 0;
        self.program.batch = 0;
        self.program.has_advanced = false;
        self.program.lowest_wanted = position.offset;

        if let Some(start) = seek {
            self.seek(start);
        }
        Ok(())
    }
}

/// The promises that hold after every step.
impl World {
    /// Returns the offset that is committed without a call of the program. A `TransactSession` does
    /// that only for a start.
    fn auto_commit(&self) -> Option<i64> {
        offset_of(match self.handling {
            Handling::Transaction => self.offsets.unsaved_start(true),
            _ => self.offsets.committable(),
        })
    }

    fn check_state(&self) -> Verdict {
        let program = &self.program;
        require(
            offset_of(self.offsets.position()) == program.expected,
            Promise::ReadingContinuesWhereExpected,
        )?;

        if let Some(offset) = self.auto_commit() {
            self.check_commit(offset)?;
        }

        let follows_position =
            matches!(self.handling, Handling::NextPoll | Handling::Store | Handling::Processor);
        if follows_position && program.is_plain_reader && self.is_idle() {
            require(self.auto_commit() == program.expected, Promise::IdleProgramHasNoLag)?;
        }

        self.clone().check_that_commits_resume()
    }

    /// Whether the program has declared each of its polls as handled, and has no commit in flight.
    fn is_idle(&self) -> bool {
        let has_declared_all = if self.handling == Handling::NextPoll {
            self.program.batch == 0
        } else {
            self.held.is_empty()
        };
        has_declared_all && self.commits.is_empty()
    }

    fn check_commit(&self, offset: i64) -> Verdict {
        let program = &self.program;
        if self.handling.is_librdkafka() {
            let is_stored = program
                .last_store
                .is_some_and(|(stored, lowest)| (lowest..=stored).contains(&offset));
            return require(is_stored, Promise::OnlyStoredOffsetsAreCommitted);
        }

        let passed = records_between(program.named.unwrap_or(0), offset);
        require(passed & program.unhandled == 0, Promise::NoCommitPassesAnUnhandledRecord)?;
        let undelivered = records_between(program.expected.unwrap_or(LOG_END), LOG_END);
        require(passed & undelivered == 0, Promise::NoCommitPassesAnUndeliveredRecord)?;

        let stores_offsets = matches!(self.handling, Handling::Store | Handling::Processor);
        let has_not_reached_seek = program.furthest_declared < program.seek_target;
        if stores_offsets && has_not_reached_seek {
            require(Some(offset) <= program.furthest_declared, Promise::SeekStoresNothing)?;
        }
        Ok(())
    }

    /// Appends a record to the log, lets the program read up to it and handle it, and expects the
    /// commit after that record.
    fn check_that_commits_resume(mut self) -> Verdict {
        if self.program.expected.is_none() {
            self.reset(LOG_END);
        }

        let end = FetchPosition::new(LOG_END + 1);
        self.offsets.polled(end, Some(end.offset));

        let commit = match self.handling {
            Handling::Transaction => self.offsets.uncommitted(),
            Handling::NextPoll => {
                self.offsets.handled();
                self.offsets.committable()
            }
            Handling::Store | Handling::Processor => {
                self.offsets.stored(end, "", self.offsets.origin());
                self.offsets.committable()
            }
            Handling::Librdkafka { stores_on_delivery } => {
                if !stores_on_delivery {
                    self.offsets.stored(end, "", self.offsets.origin());
                }
                self.offsets.stored_offset(CommitTrigger::Timer).map(|(position, _)| position)
            }
        };

        require(commit == Some(end), Promise::CommitsResume)
    }
}

fn find_violation(handling: Handling) -> Option<String> {
    search(handling, &STEPS, STEPS_MAX)
}

/// Returns a shortest history of these steps that breaks a promise.
fn search(handling: Handling, steps: &[Step], length_max: usize) -> Option<String> {
    let mut seen = HashSet::new();
    let mut level = vec![(World::new(handling), Vec::new())];

    for length in 1..=length_max {
        for (world, history) in std::mem::take(&mut level) {
            for &step in steps.iter().filter(|step| world.allows(**step)) {
                let mut next = world.clone();
                if let Err(promise) = next.take(step) {
                    return Some(format!(
                        "{promise:?} is broken by {history:?} and {step:?}: {next:?}"
                    ));
                }
                if length < length_max && seen.insert(next.clone()) {
                    level.push((next, [&history[..], &[step]].concat()));
                }
            }
        }
    }

    None
}

/// Some mistakes need more steps than the full search can afford, such as a store that comes after
/// two seeks and after a later store.
#[test]
#[ignore = "second tier: it is slow"]
fn consumer_82_model_of_longer_histories_of_stores_and_seeks() {
    let seeks = [Step::Seek(StartAt::Offset(0)), Step::Seek(StartAt::Offset(4))];
    let steps = [[Step::Poll(1), Step::Poll(2)], [Step::StoreOldest, Step::StoreNewest], seeks];
    assert_eq!(search(Handling::Store, steps.as_flattened(), 9), None);
}

/// A program that seeks back for each retry makes more steps back than `OffsetsOrigin` remembers.
#[test]
fn consumer_82_record_from_before_many_seeks_back_is_not_stored() {
    let World { mut offsets, topic_id, mut last_id, .. } = World::new(Handling::Store);
    offsets.polled(FetchPosition::new(3), Some(3));
    let old_record = offsets.origin();

    for target in 1..100 {
        offsets.sought(last_id.advance(), StartAt::Offset(target), topic_id);
        offsets.polled(FetchPosition::new(100), Some(100));
    }

    offsets.stored(FetchPosition::new(3), "", old_record);
    assert_eq!(offset_of(offsets.committable()), Some(FIRST_COMMIT));
}

#[test]
#[ignore = "second tier: it is slow"]
fn consumer_83_model_of_handling_by_the_next_poll() {
    assert_eq!(find_violation(Handling::NextPoll), None);
}

#[test]
#[ignore = "second tier: it is slow"]
fn consumer_82_model_of_stored_offsets() {
    assert_eq!([Handling::Store, Handling::Processor].map(find_violation), [None, None]);
}

#[test]
fn transactions_16_model_of_handling_by_transactions() {
    assert_eq!(find_violation(Handling::Transaction), None);
}

#[test]
#[ignore = "second tier: it is slow"]
fn rdkafka_62_model_of_the_rules_of_librdkafka() {
    for stores_on_delivery in [false, true] {
        assert_eq!(find_violation(Handling::Librdkafka { stores_on_delivery }), None);
    }
}

/// In the model, a transaction commits at once. Here its start turns out to be beyond the log while
/// the commit is in flight.
#[test]
fn transactions_80_commit_of_a_start_does_not_undo_a_reset() {
    let World { mut offsets, topic_id, last_id, .. } = World::new(Handling::Transaction);
    offsets.reset(FetchPosition::new(0), &mut last_id.clone());
    offsets.transaction_committed(FetchPosition::new(FIRST_COMMIT), topic_id, last_id);
    assert_eq!((offsets.uncommitted(), offset_of(offsets.unsaved_start(true))), (None, Some(0)));
}
