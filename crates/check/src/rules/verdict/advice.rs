//! Names the cause of a wrong result, but only if the facts of the run point to one. Wrong advice
//! costs more time than none.

use std::cmp::Ordering;

use milena_broker::scenario::Scenario;

use super::RunFacts;
use crate::args::fault::{CrashPoint, DependencyFault, Fault};
use crate::rules::alteration::direction;
use crate::rules::completion::Commits;
use crate::rules::difference::SourceDifference;
use crate::rules::judgement::{Advice, Source};
use crate::rules::story::{ProcessEnd, Story};

const OUTAGE: Fault = Fault::Dependency(DependencyFault::Outage);

/// `story` is the one that the report tells about this difference.
pub(super) fn likely_cause(
    run: &RunFacts,
    part: &SourceDifference,
    story: Option<&Story>,
) -> Option<Advice> {
    if part.source == Source::Accepted {
        Some(Advice::AcceptsTooEarly)
    } else if !part.altered.is_empty() {
        cause_of_alteration(run, part)
    } else if !part.unexpected.is_empty() {
        None
    } else if !part.missing.is_empty() {
        cause_of_loss(run, story)
    } else {
        cause_of_repetition(run, part)
    }
}

fn cause_of_alteration(run: &RunFacts, part: &SourceDifference) -> Option<Advice> {
    match direction(&part.altered) {
        _ if !run.held_topics.is_empty() => Some(Advice::StateNotLoaded),
        // `dependency-down` also kills the program, but a swallowed error lowers a total just as
        // well as work that is lost at a restart. We cannot tell which it was.
        Some(Ordering::Less) if run.fault == Some(OUTAGE) => None,
        Some(Ordering::Less) if run.history.process_ends().next().is_some() => {
            Some(Advice::LosesWorkAtRestart)
        }
        Some(Ordering::Greater) => cause_of_repetition(run, part),
        _ => None,
    }
}

fn cause_of_repetition(run: &RunFacts, part: &SourceDifference) -> Option<Advice> {
    if !run.history.has_redelivery() {
        let has_lost_response = run.fault == Some(Fault::Dependency(DependencyFault::LostResponse));
        return has_lost_response.then_some(Advice::RetryNotIdempotent);
    }

    let is_between_commits = matches!(
        run.fault,
        Some(Fault::Crash(CrashPoint::BeforeCommit | CrashPoint::AfterTransaction))
    );
    match (part.source.topic(), run.usage.has_transactions) {
        (None, _) => Some(Advice::NotIdempotent),
        (Some(_), true) if run.usage.commits && is_between_commits => {
            Some(Advice::CommitsOutsideTransaction)
        }
        _ if part.altered.is_empty() && matches!(run.last.commits, Commits::Behind(_)) => {
            Some(Advice::CommitsLastOffset)
        }
        (Some(_), true) if part.altered.is_empty() => None,
        (Some(_), true) => Some(Advice::StateOutsideTransaction),
        (Some(_), false) => Some(Advice::ProcessesTwice),
    }
}

fn cause_of_loss(run: &RunFacts, story: Option<&Story>) -> Option<Advice> {
    let fault = run.fault?;
    let Some(story) = story else {
        // Without a story, an exit leaves two explanations: the program has mishandled the fault,
        // or its own exit has lost the records.
        let has_exited = run.history.process_ends().any(|end| end == ProcessEnd::Exit);
        return if has_exited { None } else { mishandling_of(fault, run) };
    };

    let stops_with_sigterm =
        matches!(fault, Fault::Deploy | Fault::RefusedWrites | Fault::StalledReads);
    // Whether the last process that received the record ended abruptly, by its own exit or by a
    // kill.
    let is_cut_off = match story.deliveries.last()? {
        Some(ProcessEnd::Exit) => true,
        // The kill during an outage of a dependency does not count. It loses only records that the
        // program has failed to store and has committed anyway, so the mistake is in the handling
        // of that error.
        Some(ProcessEnd::Stop(_)) => !stops_with_sigterm && fault != OUTAGE,
        None => false,
    };
    let is_redelivered = story.deliveries.len() > 1;
    let was_skipped = (story.is_redelivered_after_restart && !stops_with_sigterm)
        || (is_redelivered && fault == Fault::SessionExpires);

    if was_skipped {
        Some(Advice::SkipsRedelivered)
    } else if !is_cut_off {
        // A shutdown can have dropped only a record that the stopped process had.
        let has_reached_stopped_process = story.deliveries.iter().any(Option::is_some);
        if fault == Fault::Deploy && !has_reached_stopped_process {
            None
        } else {
            mishandling_of(fault, run)
        }
    } else if is_redelivered {
        None
    } else if story.is_committed {
        Some(Advice::CommitsTooEarly)
    } else {
        (run.last.commits == Commits::None).then_some(Advice::StoresPositionTooEarly)
    }
}

/// The mistake by which a program loses records in this fault although it is never cut off.
fn mishandling_of(fault: Fault, run: &RunFacts) -> Option<Advice> {
    use Scenario::{CoordinatorDies, DeadBootstrapHost, Rebalance};

    let commits = run.last.commits != Commits::None;
    let makes_writes_fail = match fault {
        Fault::Cluster(scenario) => {
            !matches!(scenario, CoordinatorDies | DeadBootstrapHost | Rebalance)
        }
        _ => matches!(fault, Fault::RefusedWrites | Fault::StalledWrites),
    };

    match fault {
        Fault::Deploy => Some(Advice::DropsAtShutdown),
        OUTAGE => Some(Advice::IgnoresDependencyError),
        Fault::BrokenDependency => Some(Advice::SkipsAfterRetries),
        Fault::Cluster(Rebalance) if commits => Some(Advice::DropsAtRevocation),
        _ if !makes_writes_fail || run.usage.written_topics.is_empty() => None,
        _ if run.usage.has_transactions => commits.then_some(Advice::NoRewindAfterAbort),
        Fault::StalledWrites => Some(Advice::DropsWhenStalled),
        Fault::RefusedWrites => Some(Advice::IgnoresFailedWrite),
        _ => Some(Advice::MishandlesRetry),
    }
}
