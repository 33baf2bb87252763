//! Follows each partition of each consumer, and checks its records, its commits and its errors.
//!
//! A poll returns the next record, unless a response or a seek allows another one. A commit covers
//! no record that the program has not handled since it got the partition. The checker trusts the
//! responses: other checkers compare them with the logs.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use milena::ErrorKind;
use milena::consumer::StartAt;
use milena_protocol::ErrorCode;

use super::errors;
use super::evidence::Evidence;
use super::liveness::RECOVERY;
use super::verdict::{Check, Verdict};
use crate::history::{
    CommitResponse, ConsumerEvent, ConsumerState, EventId, Excuse, Failure, History, NO_PARTITION,
    OFFSETS_TOPIC, Release, Step,
};

/// The default of session.timeout.ms, which a KIP-848 member always uses.
const DEFAULT_SESSION_TIMEOUT: Duration = Duration::from_secs(45);

pub(super) fn check(history: &History, verdict: &mut Verdict) {
    let mut tracks = BTreeMap::new();
    for (id, event) in history.consumers.events.iter().enumerate() {
        let track = tracks
            .entry((event.consumer, event.partition))
            .or_insert_with(|| Track::new(history, event));
        let violation = track
            .apply(id, event)
            .map(|what| format!("{what}: c{} {event:?}", track.consumer.machine));
        let (check, excuse) = match event.step {
            Step::Returned(_) | Step::Position(_) => (Check::Positions, None),
            Step::Closed { .. } if event.partition != NO_PARTITION => (Check::Commits, None),
            Step::Commit(..) | Step::Confirmed { .. } => (Check::Commits, None),
            Step::Failed(ref failure) | Step::CommitFailed(ref failure) => {
                track.judge_error(event, failure, verdict);
                continue;
            }
            _ => {
                verdict.violations.extend(violation);
                continue;
            }
        };
        verdict.judge(check, excuse, violation);
    }
}

/// Where the next poll continues.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Cursor {
    #[default]
    Unassigned,
    Start(StartAt),
    /// A new reader starts at the group's offset, or at the last confirmed commit of the reader
    /// before it.
    NewReader,
    Next(i64),
}

/// What a consumer has done with a partition since it got it from its group.
#[derive(Default)]
struct Ownership {
    since: EventId,
    /// The offsets after the handled records.
    handled: BTreeSet<i64>,
    /// The offset after the record that was handled last. After a seek back, it is not the highest
    /// one.
    last_handled: Option<i64>,
    /// The accepted commits.
    accepted: Vec<i64>,
    /// Whether the position may have gone back.
    has_jumped: bool,
}

/// One partition of one consumer.
struct Track<'a> {
    history: &'a History,
    consumer: &'a ConsumerState,
    evidence: Evidence<'a>,
    cursor: Cursor,
    /// The responses from this event on can move the cursor.
    cursor_since: EventId,
    is_paused: bool,
    seeks: Vec<StartAt>,
    /// Whether each OffsetFetch shows a new assignment. A seek or a call of the program hides that.
    shows_assignments: bool,
    /// Whether a listener reports each assignment and its end.
    has_listener: bool,
    ownership: Ownership,
}

impl<'a> Track<'a> {
    fn new(history: &'a History, event: &ConsumerEvent) -> Self {
        let consumer = &history.consumers.consumers[event.consumer.0];
        Self {
            history,
            consumer,
            evidence: Evidence::new(consumer.offset_reset()),
            cursor: Cursor::Unassigned,
            cursor_since: 0,
            is_paused: false,
            seeks: Vec::new(),
            shows_assignments: true,
            has_listener: false,
            ownership: Ownership::default(),
        }
    }

    /// Follows an event. Returns what is wrong with it.
    fn apply(&mut self, id: EventId, event: &'a ConsumerEvent) -> Option<String> {
        self.evidence.add(id, &event.step);
        if matches!(event.step, Step::LookedUp(offset, _) if offset < 0) {
            self.allow_resumption(id, event);
        }

        match event.step {
            Step::Assigned(start) => {
                self.has_listener = true;
                return self.assign(Cursor::Start(start), id);
            }
            Step::GotReader => return self.assign(Cursor::NewReader, self.ownership.since),
            Step::Released(_) => {
                self.cursor = Cursor::Unassigned;
                self.is_paused = false;
                // The end of a reader goes back to the last confirmed commit, and the program may
                // commit a record that it has kept.
                self.ownership.has_jumped = true;
            }
            Step::Sought(start) => {
                self.cursor = Cursor::Start(start);
                self.cursor_since = id;
                self.shows_assignments = false;
                self.ownership.has_jumped = true;
                self.seeks.push(start);
            }
            Step::AsksForCommitted => {
                (self.shows_assignments, self.ownership.has_jumped) = (false, true);
            }
            Step::Paused(is_paused) => self.is_paused = is_paused,
            Step::Returned(offset) => return self.read(offset),
            Step::Position(offset) => return self.check_final_position(offset),
            Step::Handled(returned) if returned >= self.ownership.since => {
                if let Step::Returned(offset) = self.history.consumers.events[returned].step {
                    self.ownership.handled.insert(offset + 1);
                    self.ownership.last_handled = Some(offset + 1);
                }
            }
            Step::OutOfRange(_) => self.ownership.has_jumped = true,
            Step::EpochEnd(end) => {
                self.ownership.has_jumped |=
                    !matches!(self.cursor, Cursor::Next(next) if next <= end);
            }
            // The partition returns records and was not released, so this is a late copy of the
            // request.
            Step::LookedUp(..) if self.has_listener && matches!(self.cursor, Cursor::Next(_)) => {}
            // A late response to an earlier attempt does not indicate a new assignment.
            Step::LookedUp(_, sent) if self.shows_assignments && sent >= self.ownership.since => {
                self.ownership = Ownership { since: id, ..Ownership::default() };
            }
            Step::Commit(offset, response) => return self.commit(offset, response),
            Step::Confirmed { called, offset } => {
                return self.check_confirmed(event, called..id, offset);
            }
            Step::Closed { called } => return self.check_closed(event, called..id),
            _ => {}
        }
        None
    }

    /// Handles an OffsetFetch without a commit. After a session timeout, a member with `latest` may
    /// then continue where a commit of its previous ownership could have pointed (behaviour
    /// consumer_103).
    fn allow_resumption(&mut self, id: EventId, event: &ConsumerEvent) {
        if self.consumer.offset_reset() != "latest" {
            return;
        }

        // One assignment can have several lookups, and the checker takes each for a new ownership.
        let since = self.ownership.since;
        let is_repeated_lookup = self.evidence.resume_points(since).next().is_some()
            && !self.steps(event, since..id).any(|step| matches!(step, Step::Returned(_)));
        if !is_repeated_lookup && !self.may_have_timed_out(event, since..id) {
            return;
        }

        let mut offsets = self.ownership.handled.clone();
        offsets.extend(self.evidence.resolve(StartAt::Committed, since));
        offsets.extend(self.seek_targets());
        offsets.extend(self.evidence.epoch_ends(since));
        // The next poll declares a record as handled, even if it still waits in an open batch of
        // the program.
        if !self.consumer.stores_offsets() {
            for step in self.steps(event, since..id) {
                if let Step::Returned(offset) = step {
                    offsets.insert(offset + 1);
                }
            }
        }
        self.evidence.add_resume_points(id, offsets);
    }

    /// Whether the member's session may have timed out in a range of the history, because no
    /// heartbeat was accepted for a long time.
    ///
    /// Half of the session timeout is enough. If the process freezes after it has read a slow
    /// response from its socket, that response divides the timeout in two, although the driver sees
    /// it too late.
    fn may_have_timed_out(&self, of: &ConsumerEvent, ids: std::ops::Range<EventId>) -> bool {
        let timeout = self.consumer.setting("session.timeout.ms").and_then(|ms| ms.parse().ok());
        let silence_min = timeout.map_or(DEFAULT_SESSION_TIMEOUT, Duration::from_millis) / 2;

        let mut silent_since = self.consumer.started_at;
        for (id, event) in self.history.consumers.events[..ids.end].iter().enumerate() {
            if event.consumer == of.consumer && matches!(event.step, Step::Alive(_)) {
                if id >= ids.start && event.at >= silent_since + silence_min {
                    return true;
                }
                silent_since = event.at;
            }
        }
        of.at >= silent_since + silence_min
    }

    fn assign(&mut self, cursor: Cursor, since: EventId) -> Option<String> {
        self.cursor_since = since;
        (std::mem::replace(&mut self.cursor, cursor) != Cursor::Unassigned)
            .then(|| "assigned twice".to_owned())
    }

    fn read(&mut self, offset: i64) -> Option<String> {
        let violation = self.check_position(offset);
        self.cursor = Cursor::Next(offset + 1);
        violation.or_else(|| self.is_paused.then(|| "returned while paused".to_owned()))
    }

    /// A task that is busy with a record has not seen the end of its reader yet. The position then
    /// belongs to the next assignment.
    fn check_final_position(&self, offset: i64) -> Option<String> {
        let starts = self.evidence.resolve(StartAt::Committed, self.ownership.since);
        let is_at_start = starts.iter().any(|start| self.evidence.leads_to(*start, offset));
        self.check_position(offset).filter(|_| self.has_listener || !is_at_start)
    }

    fn check_position(&self, offset: i64) -> Option<String> {
        let from = match self.cursor {
            Cursor::Unassigned => return Some("not assigned".to_owned()),
            Cursor::Next(next) if next == offset => return None,
            Cursor::Next(next) => vec![next],
            Cursor::Start(start) => self.evidence.resolve(start, self.cursor_since),
            Cursor::NewReader => {
                let Ownership { handled, accepted, .. } = &self.ownership;
                let handled = handled.iter().filter(|_| self.consumer.has_auto_commit());
                let starts = self.evidence.resolve(StartAt::Committed, self.ownership.since);
                handled.chain(accepted).copied().chain(starts).chain(self.seek_targets()).collect()
            }
        };
        if self.evidence.allows(from, offset, self.cursor_since) {
            return None;
        }
        Some(match self.cursor {
            Cursor::Next(next) if next > offset => format!("delivered again, {next} is next"),
            Cursor::Next(next) => format!("skipped, {next} is next"),
            cursor => format!("wrong first record, after {cursor:?}"),
        })
    }

    fn seek_targets(&self) -> impl Iterator<Item = i64> {
        self.seeks.iter().flat_map(|start| self.evidence.resolve(*start, self.ownership.since))
    }

    fn commit(&mut self, offset: i64, response: CommitResponse) -> Option<String> {
        if !self.ownership.handled.contains(&offset) && !self.is_handled(offset) {
            return Some("committed before it was handled".to_owned());
        }
        let CommitResponse::Accepted(_) = response else { return None };
        let before = self.ownership.accepted.last().copied().filter(|_| self.is_steady());
        self.ownership.accepted.push(offset);
        let before =
            before.filter(|before| *before > offset && !self.evidence.leads_to(offset, *before))?;
        Some(format!("commit went back from {before}"))
    }

    /// Whether the program has handled the records before an offset, or has chosen to skip them.
    fn is_handled(&self, offset: i64) -> bool {
        let Ownership { since, handled, last_handled, .. } = &self.ownership;
        let covers = |known: &i64| offset <= *known;
        // A worker may commit its record after another task has sought back. That commit covers all
        // offsets before it.
        if self.consumer.stores_offsets() && last_handled.as_ref().is_some_and(covers) {
            return true;
        }
        let mut from = self.evidence.resolve(StartAt::Committed, *since);
        from.extend(handled);
        // A late OffsetFetch of an earlier assignment looks like a new assignment.
        if self.cursor == Cursor::Start(StartAt::Committed) {
            from.extend(self.evidence.resolve(StartAt::Committed, self.cursor_since));
        }
        if self.evidence.allows(from.clone(), offset, *since) {
            return true;
        }
        // A seek stores no offset, but seeking backward lowers the stored one.
        let resets = [StartAt::Beginning, StartAt::End, StartAt::Timestamp(0)].into_iter();
        let resets = resets.filter(|_| self.evidence.has_lost_position());
        let resets: Vec<_> =
            resets.flat_map(|start| self.evidence.resolve(start, *since)).collect();
        // A reset after a seek may move the committed offset backward. That skips nothing.
        if from.iter().any(covers)
            && resets.iter().any(|reset| self.evidence.leads_to(*reset, offset))
        {
            return true;
        }
        from.extend(resets);
        // A processor also finishes a poll that has only markers and aborted records. After a seek,
        // that counts like its next record.
        let has_passed = |target: i64| target < offset && self.evidence.leads_to(target, offset);
        if self.consumer.processor.is_some() && self.seek_targets().any(has_passed) {
            return true;
        }
        let stored = from.iter().copied().max().filter(|_| self.consumer.stores_offsets());
        let is_skipped = |target: &i64| {
            !self.consumer.stores_offsets()
                || stored.is_some_and(|stored| {
                    *target <= stored || self.evidence.leads_to(stored, *target)
                })
        };
        self.evidence.allows(self.seek_targets().filter(is_skipped).collect(), offset, *since)
    }

    /// Whether the position has only moved forward.
    fn is_steady(&self) -> bool {
        !self.ownership.has_jumped
    }

    /// The steps of this track in a range of the history.
    fn steps(
        &self,
        of: &ConsumerEvent,
        ids: std::ops::Range<EventId>,
    ) -> impl Iterator<Item = &'a Step> {
        let key = (of.consumer, of.partition);
        let events = self.history.consumers.events[ids].iter();
        events
            .filter(move |event| (event.consumer, event.partition) == key)
            .map(|event| &event.step)
    }

    fn check_confirmed(
        &self,
        event: &ConsumerEvent,
        call: std::ops::Range<EventId>,
        offset: i64,
    ) -> Option<String> {
        let returned = call.end;
        let is_covered = self.steps(event, call).any(|step| match step {
            Step::Commit(committed, CommitResponse::Accepted(at)) => {
                *at <= returned && (*committed >= offset || !self.is_steady())
            }
            _ => false,
        });
        (!is_covered).then(|| "made up a commit that the coordinator has not accepted".to_owned())
    }

    fn check_closed(
        &self,
        event: &ConsumerEvent,
        call: std::ops::Range<EventId>,
    ) -> Option<String> {
        let mut steps = self.steps(event, call);
        if event.partition == NO_PARTITION {
            return (!steps.any(|step| *step == Step::Leaves))
                .then(|| "closed without leaving".to_owned());
        }
        let is_committed = steps.any(|step| matches!(step, Step::Commit(..)));
        (!is_committed).then(|| "closed without a commit".to_owned())
    }

    /// Judges an error of a poll or of a commit by the rules of [`errors`].
    fn judge_error(&self, event: &ConsumerEvent, failure: &Failure, verdict: &mut Verdict) {
        let history = self.history;
        let is_of_commit = matches!(event.step, Step::CommitFailed(_));
        // A consumer retries by itself, so no fault of a small world should reach its polls. And a
        // member that is still refused long after the faults counts as settled, so its error must
        // have a cause.
        let is_under_faults = history.has_faults
            && (is_of_commit
                || (!history.is_small_world && event.at <= history.healed_at + RECOVERY));
        if is_under_faults && errors::is_safe(failure) {
            return verdict.judge(Check::SafeErrors, None, None);
        }
        if self.has_cause(event, failure) {
            return verdict.judge(Check::Errors, None, None);
        }
        let violation = format!("unexplained error: c{} {event:?}", self.consumer.machine);
        verdict.judge(Check::Errors, self.excuse_error(event, failure), Some(violation));
    }

    /// Whether the member has given up a partition since its last accepted commit, or its group is
    /// about to assign partitions.
    fn is_in_rebalance(&self, event: &ConsumerEvent) -> bool {
        let events = self.history.consumers.events.iter().rev();
        let own = events.filter(|other| other.consumer == event.consumer && other.at <= event.at);
        let mut since_commit = own.take_while(|other| {
            !matches!(other.step, Step::Commit(_, CommitResponse::Accepted(_)))
        });
        since_commit.any(|other| matches!(other.step, Step::Released(_)))
            || self.history.group.has_assigned_since(event.at)
    }

    /// Whether a commit was refused for a partition that a rebalance has taken from a stalled
    /// reader. That reader learns of the loss only from this error, and the member may have
    /// committed other partitions since the rebalance.
    fn is_from_overdue_reader(&self, event: &ConsumerEvent, failure: &Failure) -> bool {
        let mut reader_since = BTreeMap::new();
        for other in &self.history.consumers.events {
            if other.consumer != event.consumer || Some(other.partition.1) != failure.partition {
                continue;
            }
            match other.step {
                Step::GotReader if other.at < event.at => {
                    reader_since.insert(other.partition, other.at);
                }
                Step::Released(release) => {
                    if let Some(since) = reader_since.remove(&other.partition)
                        && release == Release::Lost
                        && other.at == event.at
                    {
                        return self.history.group.has_assigned_since(since);
                    }
                }
                _ => {}
            }
        }
        false
    }

    /// Whether the injected faults or the settings explain an error.
    fn has_cause(&self, event: &ConsumerEvent, failure: &Failure) -> bool {
        let Failure { kind, code, .. } = *failure;
        let Self { history, consumer, .. } = self;
        let is_static = consumer.setting("group.instance.id").is_some();
        let is_expected = match (kind, code) {
            (ErrorKind::OffsetOutOfRange | ErrorKind::LogTruncated, _) => {
                consumer.offset_reset() == "none" && self.evidence.has_lost_position()
            }
            (ErrorKind::Unsupported, _) => history.lacks_version_for(&failure.text),
            (ErrorKind::UnknownTopic, _) => {
                consumer.setting("milena.missing.topic.timeout.ms").is_some()
            }
            // Another task of the program has closed the consumer.
            (ErrorKind::Closed, _) => {
                matches!(event.step, Step::CommitFailed(_)) && consumer.topics.is_empty()
            }
            // The static member before this one has crashed, and its session has not ended yet.
            (_, Some(ErrorCode::UNRELEASED_INSTANCE_ID)) => is_static,
            _ => false,
        };
        is_expected
            || history
                .injected_into(consumer.machine, Duration::ZERO, event.at)
                .filter(|injected| !injected.is_recoverable)
                .any(|injected| {
                    code == Some(injected.code)
                        || injected.code == ErrorCode::GROUP_ID_NOT_FOUND
                            && code == Some(ErrorCode::INCONSISTENT_GROUP_PROTOCOL)
                        || injected.code == ErrorCode::CORRUPT_MESSAGE && kind == ErrorKind::Corrupt
                })
            || code.is_some_and(|code| history.expected_errors.contains(&code))
    }

    fn excuse_error(&self, event: &ConsumerEvent, failure: &Failure) -> Option<Excuse> {
        let Self { history, consumer, .. } = self;
        let is_fenced = failure.code == Some(ErrorCode::FENCED_INSTANCE_ID)
            && consumer.setting("group.instance.id").is_some();
        let has_moved = |since| history.has_moved(OFFSETS_TOPIC, since, event.at);
        // Like Kafka's, a new coordinator knows only the assignor that the group uses, and not the
        // others that its members support.
        let lacks_assignor = failure.code == Some(ErrorCode::INCONSISTENT_GROUP_PROTOCOL)
            && history.consumers.consumers.iter().any(|member| {
                member
                    .setting("partition.assignment.strategy")
                    .is_some_and(|list| list.contains(','))
            });
        let is_refused_commit = matches!(event.step, Step::CommitFailed(_))
            && matches!(failure.kind, ErrorKind::CommitFailed | ErrorKind::RebalanceInProgress);
        let names_setting = consumer.settings.keys().any(|name| failure.text.contains(name));
        if failure.kind == ErrorKind::Bug {
            None
        } else if is_refused_commit
            && (failure.code == Some(ErrorCode::REBALANCE_IN_PROGRESS)
                || self.is_in_rebalance(event)
                || self.is_from_overdue_reader(event, failure))
        {
            Some(Excuse::Rebalance)
        } else if is_fenced && history.group.has_unanswered_join(consumer.machine) {
            Some(Excuse::LateJoin)
        } else if is_fenced && has_moved(consumer.started_at) {
            // As in Kafka, the next coordinator knows a static member's new id only if its
            // rebalance was complete. A former coordinator that is cut off may still have an
            // earlier id.
            Some(Excuse::CoordinatorMoved)
        } else if lacks_assignor && has_moved(Duration::ZERO) {
            Some(Excuse::CoordinatorMoved)
        } else if lacks_assignor && history.group.protocols.len() > 1 {
            Some(Excuse::GroupRecreated)
        } else {
            (consumer.is_extreme && (errors::is_safe(failure) || names_setting))
                .then_some(Excuse::ExtremeSetting)
        }
    }
}
