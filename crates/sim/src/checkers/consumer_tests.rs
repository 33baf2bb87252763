//! Tests the checkers of consumers with short histories of one partition.

use std::time::Duration;

use milena::ErrorKind;
use milena::consumer::StartAt;

use super::{Verdict, consumed, group, positions};
use crate::history::Step::{
    Assigned, EpochEnd, GotReader, Handled, OutOfRange, Paused, Released, Sought,
};
use crate::history::{CommitResponse, ConsumerId, ConsumerState, Failure, History, Release, Step};

const STORES: (&str, &str) = ("enable.auto.offset.store", "false");

fn returned(offset: i64) -> Step {
    Step::Returned(offset)
}

fn commit(offset: i64) -> Step {
    Step::Commit(offset, CommitResponse::Accepted(0))
}

fn failure(kind: ErrorKind) -> Failure {
    let text = String::new();
    Failure {
        kind,
        code: None,
        partition: None,
        is_retriable: true,
        is_fatal: false,
        maybe_written: false,
        text,
    }
}

fn first(offset: i64) -> Step {
    Step::Listed { timestamp: -2, offset }
}

/// A member starts at 0, gets two records and handles the first one. `steps` follow, of which
/// `rival` are those of a second member.
fn history(
    setting: (&'static str, &str),
    steps: &[Step],
    rival: std::ops::Range<usize>,
) -> History {
    let settings = [("group.id", "g"), ("auto.offset.reset", "earliest"), setting];
    let settings = settings.into_iter().map(|(name, value)| (name, value.to_owned())).collect();
    let mut history = History::default();
    history.consumers.consumers = vec![ConsumerState { settings, ..ConsumerState::default() }; 2];
    let start = [
        Assigned(StartAt::Committed),
        Step::LookedUp(-1, 1),
        first(0),
        returned(0),
        returned(1),
        Handled(3),
    ];
    for (id, step) in start.iter().chain(steps).enumerate() {
        let consumer = ConsumerId(usize::from(
            id.checked_sub(start.len()).is_some_and(|index| rival.contains(&index)),
        ));
        let step = match step {
            Step::Commit(offset, CommitResponse::Accepted(_)) => {
                Step::Commit(*offset, CommitResponse::Accepted(id + 1))
            }
            Step::LookedUp(offset, _) => Step::LookedUp(*offset, id),
            Step::Alive(_) => Step::Alive(id),
            step => step.clone(),
        };
        history.consumers.push(Duration::ZERO, consumer, ("orders", 0), step);
    }
    history
}

/// The first violation, or an empty text.
fn violation(history: &History) -> String {
    let violations = Verdict::of(history, &[positions::check, group::check]);
    violations.into_iter().chain(consumed::check(history)).next().unwrap_or_default()
}

#[track_caller]
fn check(setting: (&'static str, &str), steps: &[Step], expected: &str) {
    let found = violation(&history(setting, steps, 0..0));
    assert!(
        found.starts_with(expected) && found.is_empty() == expected.is_empty(),
        "{steps:?}: {found}"
    );
}

#[test]
fn record_must_be_the_next_one_or_have_a_reason() {
    let passed = |is_hole| Step::Passed { offsets: 2..3, is_hole };
    for (steps, expected) in [
        (vec![returned(2)], ""),
        (vec![returned(3)], "skipped, 2 is next"),
        (vec![returned(1)], "delivered again"),
        (vec![passed(false), returned(3)], ""),
        (vec![passed(true), returned(3)], "skipped by a broker"),
        (vec![OutOfRange(2), first(7), returned(7)], ""),
        (vec![OutOfRange(4), first(7), returned(7)], "skipped"),
        (vec![EpochEnd(1), returned(1)], ""),
        (vec![Sought(StartAt::Offset(9)), returned(9)], ""),
        (vec![Sought(StartAt::Offset(9)), returned(2)], "wrong first record"),
        (vec![Paused(true), returned(2)], "returned while paused"),
        (vec![Released(Release::Revoked), returned(2)], "not assigned"),
        (vec![Step::Position(3)], "skipped"),
        (vec![Step::Failed(failure(ErrorKind::OffsetOutOfRange))], "unexplained error"),
    ] {
        check(STORES, &steps, expected);
    }
}

#[test]
fn error_needs_a_cause_unless_it_is_safe_and_under_faults() {
    let is_reported = |failure, has_faults, is_extreme| {
        let mut history = history(STORES, &[Step::Failed(failure)], 0..0);
        history.has_faults = has_faults;
        history.consumers.consumers[0].is_extreme = is_extreme;
        !violation(&history).is_empty()
    };
    let timeout = || failure(ErrorKind::Timeout);
    assert!(!is_reported(timeout(), true, false));
    assert!(!is_reported(timeout(), false, true));
    assert!(is_reported(timeout(), false, false));
    assert!(is_reported(Failure { is_fatal: true, ..timeout() }, true, false));
    assert!(is_reported(failure(ErrorKind::Corrupt), true, false));
    assert!(is_reported(failure(ErrorKind::Bug), true, true));
}

#[test]
fn commit_must_cover_only_handled_records() {
    let confirmed = Step::Confirmed { called: 7, offset: 1 };
    let again =
        [Released(Release::Revoked), Assigned(StartAt::Committed), Step::LookedUp(-1, 0), first(0)];
    for (steps, expected) in [
        (vec![commit(1)], ""),
        (vec![commit(2)], "committed before it was handled"),
        (vec![Step::Commit(2, CommitResponse::Unknown)], "committed before"),
        (vec![Sought(StartAt::Offset(9)), commit(9)], "committed before"),
        (
            vec![
                returned(2),
                Sought(StartAt::Offset(0)),
                returned(0),
                returned(1),
                Handled(6),
                commit(2),
            ],
            "",
        ),
        (
            vec![returned(2), Sought(StartAt::Offset(0)), returned(0), returned(1), commit(2)],
            "committed before",
        ),
        ([&again[..], &[commit(1)]].concat(), "committed before"),
        (vec![commit(1), commit(0)], "commit went back"),
        (vec![commit(1), commit(1), confirmed.clone()], ""),
        (vec![commit(1), confirmed], "made up"),
        (vec![Step::Closed { called: 6 }], "closed without a commit"),
    ] {
        check(STORES, &steps, expected);
    }
    check(("enable.auto.offset.store", "true"), &[Sought(StartAt::Offset(9)), commit(9)], "");
}

#[test]
fn new_reader_must_start_at_a_confirmed_commit() {
    let steps =
        |response| [Step::Commit(1, response), Released(Release::Dropped), GotReader, returned(1)];
    check(("enable.auto.commit", "false"), &steps(CommitResponse::Accepted(0)), "");
    check(("enable.auto.commit", "false"), &steps(CommitResponse::Refused), "wrong first record");
}

/// The member has handled record 0, and still works on record 1, when it loses its partition. It
/// gets the partition back after `silence` without an accepted heartbeat.
#[test]
fn member_may_continue_without_a_commit_only_with_latest_after_a_session_timeout() {
    let is_allowed = |reset: &str, silence, committed, first_record| {
        let end = Step::Listed { timestamp: -1, offset: 0 };
        let mut history = history(STORES, &[], 0..0);
        history.consumers.consumers[0].settings.insert("auto.offset.reset", reset.to_owned());
        if reset == "latest" {
            history.consumers.events[2].step = end;
        }

        let lookup = Step::LookedUp(committed, history.consumers.events.len());
        let again =
            [Released(Release::Lost), Assigned(StartAt::Committed), lookup, returned(first_record)];
        for step in again {
            let at = Duration::from_secs(silence);
            history.consumers.push(at, ConsumerId(0), ("orders", 0), step);
        }
        Verdict::of(&history, &[positions::check]).is_empty()
    };

    assert!(is_allowed("latest", 45, -1, 1));
    assert!(!is_allowed("latest", 45, -1, 2), "record 1 was not handled");
    assert!(!is_allowed("latest", 5, -1, 1), "the session has not timed out");
    assert!(!is_allowed("latest", 45, 0, 1), "the group has a commit");
    assert!(!is_allowed("earliest", 45, -1, 1), "the policy applies");
}

#[test]
fn partition_must_have_one_owner_that_starts_at_the_commit() {
    let found = |steps: &[Step], rival| violation(&history(STORES, steps, rival));
    let takeover = |offset| {
        [
            commit(1),
            Assigned(StartAt::Committed),
            Step::LookedUp(offset, 0),
            commit(offset),
            commit(1),
        ]
    };
    assert_eq!(found(&takeover(1)[..4], 1..4), "");
    assert!(found(&takeover(0)[..4], 1..4).starts_with("wrong start"));
    assert!(found(&takeover(1), 1..4).starts_with("two owners at a time"));
    let revoked = Released(Release::Revoked);
    let both = [Assigned(StartAt::Committed), Step::Alive(0), revoked.clone(), revoked];
    let mut history = history(STORES, &both, 0..3);
    assert_eq!(violation(&history), "");
    let alive = crate::history::ConsumerEvent {
        consumer: ConsumerId(0),
        ..history.consumers.events[7].clone()
    };
    history.consumers.events.insert(8, alive);
    assert!(violation(&history).starts_with("two owners in callbacks"));
}
