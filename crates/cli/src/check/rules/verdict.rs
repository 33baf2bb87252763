//! [`judge`]: from the facts of a run to its verdict, with the sentences of the report.

use std::collections::BTreeSet;
use std::fmt;

use milena_broker::report::{Finding, FindingKind, Timeline};
use milena_broker::scenario::Scenario;
use serde::Serialize;

use super::completion::{Commits, Ending, Sample};
use super::difference::{Difference, Source, SourceDifference};
use super::plan::Usage;
use crate::args::fault::{CrashPoint, Fault};
use crate::output::count;

/// From the best to the worst.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum CheckVerdict {
    #[default]
    Passed,
    Undecided,
    Failed,
}

impl fmt::Display for CheckVerdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Passed => "passed",
            Self::Undecided => "undecided",
            Self::Failed => "FAILED",
        })
    }
}

/// What the user requires of the program.
#[derive(Debug, Clone, Default)]
pub(crate) struct Guarantee {
    pub(crate) is_exactly_once: bool,
    pub(crate) dead_letter_topics: Vec<String>,
    pub(crate) ignored_topics: Vec<String>,
}

impl Guarantee {
    /// The number of expected items that are neither in the result nor in a topic of `--dead-letter-topic`.
    pub(crate) fn missing(&self, difference: &Difference) -> u64 {
        let has_dead_letters =
            difference.dead_letter_topics().into_iter().any(|topic| self.is_for_dead_letters(topic));
        if has_dead_letters { 0 } else { difference.missing() }
    }

    pub(crate) fn is_for_dead_letters(&self, topic: &str) -> bool {
        self.dead_letter_topics.iter().any(|name| name == topic)
    }

    /// Whether a finding of the brokers fails a run.
    pub(crate) fn is_broken_by(&self, finding: &Finding) -> bool {
        let is_ignored = !finding.evidence.is_empty()
            && finding.evidence.iter().all(|place| self.ignored_topics.contains(&place.topic));
        finding.fails && !is_ignored
    }
}

/// What happened in a run, apart from its result.
#[derive(Debug, Clone, Default)]
pub(crate) struct RunFacts {
    pub(crate) fault: Option<Fault>,
    /// The reason, if the fault met no request that it could hurt.
    pub(crate) not_played: Option<String>,
    /// The topics whose fetches `stalled-reads` has held.
    pub(crate) held_topics: BTreeSet<String>,
    pub(crate) ending: Ending,
    /// The state at the end of the run.
    pub(crate) last: Sample,
    /// If the program had to be restarted because it left work undone: how the wait before that had ended, and in which state.
    pub(crate) before_restart: Option<(Ending, Sample)>,
    /// Whether the program has exited by itself during the last wait.
    pub(crate) keeps_exiting: bool,
    pub(crate) usage: Usage,
    /// See [`has_unplanned_outage`].
    pub(crate) had_unplanned_outage: bool,
    /// Whether the program has tried to commit a transaction after the check had aborted it.
    pub(crate) resumes_transactions: bool,
}

#[derive(Debug, Clone, Default, Serialize)]
pub(crate) struct Judgement {
    pub(crate) verdict: CheckVerdict,
    pub(crate) facts: Vec<String>,
    pub(crate) advice: Vec<String>,
    /// Whether the program's output is likely to explain the verdict.
    #[serde(skip)]
    pub(crate) shows_output: bool,
}

impl Judgement {
    pub(crate) fn add(&mut self, verdict: CheckVerdict, fact: impl Into<String>) {
        self.verdict = self.verdict.max(verdict);
        self.facts.push(fact.into());
    }

    /// Adds what the brokers know. A loss that they have seen explains the difference better than our advice does.
    pub(crate) fn add_findings(&mut self, findings: &[Finding], guarantee: &Guarantee) {
        if findings.iter().any(|finding| guarantee.is_broken_by(finding) && finding.advice.is_some()) {
            self.advice.clear();
        }
        for finding in findings.iter().filter(|finding| finding.kind != FindingKind::NotTested) {
            let verdict =
                if guarantee.is_broken_by(finding) { CheckVerdict::Failed } else { CheckVerdict::Passed };
            self.add(verdict, &finding.summary);
            let mut advice = Vec::new();
            if finding.is_guess { &mut advice } else { &mut self.facts }.extend(finding.cause.clone());
            advice.extend(finding.advice.clone());
            let advice = advice.join(" ");
            // Under a failure, advice on a harmless finding would be mistaken for the cure.
            if verdict == self.verdict && !advice.is_empty() && !self.advice.contains(&advice) {
                self.advice.push(advice);
            }
        }
    }
}

/// Judges a run by the difference of its final result, and by the program's progress.
pub(crate) fn judge(run: &RunFacts, difference: &Difference, guarantee: &Guarantee) -> Judgement {
    let mut judgement = Judgement::default();
    judge_difference(run, difference, guarantee, &mut judgement);
    let is_complete = guarantee.missing(difference) == 0;
    judge_progress(run, is_complete, &mut judgement);
    let has_run_out_of_time = match run.last.commits {
        Commits::AtEnd => is_complete && run.before_restart.is_some(),
        _ => run.before_restart.is_some() || !run.ending.is_early(),
    };
    if judgement.verdict == CheckVerdict::Failed && has_run_out_of_time && run.had_unplanned_outage {
        judgement.facts.push("However, the brokers were also unavailable outside of the fault.".to_owned());
        (judgement.verdict, judgement.advice) =
            (CheckVerdict::Undecided, vec!["The machine is probably overloaded.".to_owned()]);
    }
    // A sink like Flink's stores its open transaction in a checkpoint, and commits it after a restart. In production, that transaction
    // would still be open then, so the check itself may have caused this loss.
    if judgement.verdict == CheckVerdict::Failed && !is_complete && run.resumes_transactions {
        judgement.facts.push("However, the program tried to commit a transaction that the check had aborted when the program ended. The check cannot judge a program that resumes its transactions.".to_owned());
        (judgement.verdict, judgement.advice) = (CheckVerdict::Undecided, Vec::new());
    }
    if !run.held_topics.is_empty() {
        let topics: Vec<_> = run.held_topics.iter().map(String::as_str).collect();
        judgement.facts.push(format!("The fetches from these topics were held: {}.", topics.join(", ")));
    } else if run.fault == Some(Fault::StalledReads) && run.not_played.is_none() {
        judgement.facts.push(
            "The program began its work without a fetch from another topic, so it was only restarted."
                .to_owned(),
        );
    }
    if let Some(reason) = &run.not_played {
        judgement
            .add(CheckVerdict::Undecided, format!("The fault could not be played to its end: {reason}."));
        if judgement.verdict == CheckVerdict::Undecided {
            judgement.advice.push("If the program ran out of work, give it more input.".to_owned());
        }
    }
    judgement
}

/// Whether a partition lost its leader while no broker had a fault. On an overloaded machine, the brokers miss their heartbeats. A lack of
/// progress is then not the program's failure.
pub(crate) fn has_unplanned_outage(timeline: &Timeline) -> bool {
    /// The controller notices a fault only after a session timeout.
    const DELAY_MS: u64 = 5_000;
    let is_planned = |at| {
        let mut faults = timeline.faults.iter().filter(|fault| !fault.brokers.is_empty());
        faults.any(|fault| fault.from_ms <= at && fault.to_ms.is_none_or(|to| at <= to + DELAY_MS))
    };
    timeline.leaders.iter().any(|change| change.leader < 0 && !is_planned(change.at_ms))
}

fn judge_difference(
    run: &RunFacts,
    difference: &Difference,
    guarantee: &Guarantee,
    judgement: &mut Judgement,
) {
    use CheckVerdict::{Failed, Passed, Undecided};

    let letter_topics = if difference.missing() > 0 { difference.dead_letter_topics() } else { Vec::new() };
    let mut if_missing = Failed;
    if guarantee.missing(difference) == 0 {
        if_missing = Passed;
    } else if let Some(topic) = letter_topics.first() {
        if_missing = Undecided;
        judgement.advice.push(format!(
            "If {topic} holds the dead letters of what is missing, add --dead-letter-topic {topic}."
        ));
    } else if may_be_buffered(run, difference) {
        if_missing = Undecided;
        judgement.advice.push("The end of the input is not committed, so what is missing may not be lost. If the program waits for a full batch, let it also flush after some time or at SIGTERM.".to_owned());
    }
    for part in difference.sources.iter().filter(|part| !part.is_empty()) {
        let (allows_duplicates, allows_others) = match &part.source {
            // A topic that only a fault makes the program write, such as one for retries, is no part of its result.
            Source::Topic(name, _) => (
                !guarantee.is_exactly_once,
                part.expected == 0
                    || guarantee.is_for_dead_letters(name)
                    || letter_topics.contains(&name.as_str()),
            ),
            Source::Observed | Source::Accepted => (false, false),
        };
        let has_too_much = (!allows_duplicates && !part.duplicates.is_empty())
            || (!allows_others && !part.unexpected.is_empty());
        let verdict = match (has_too_much, part.missing.is_empty()) {
            (true, _) => Failed,
            (false, false) if part.may_be_superseded && if_missing == Failed => {
                judgement.advice.push("Each key has its right latest value, and no fewer records. If only the latest values matter, add --compare TOPIC=latest. If every record matters, add --compare TOPIC=records, and this is a loss.".to_owned());
                Undecided
            }
            (false, false) => if_missing,
            (false, true) => Passed,
        };
        let mut shown = part.clone();
        let allowed_duplicates =
            if allows_duplicates { std::mem::take(&mut shown.duplicates).total() } else { 0 };
        let diverted = if allows_others { std::mem::take(&mut shown.unexpected).total() } else { 0 };
        for fact in shown.describe() {
            judgement.add(verdict, fact);
        }
        if allowed_duplicates > 0 {
            judgement.add(
                Passed,
                format!(
                    "Duplicate {}: {}, which at-least-once allows.",
                    part.source,
                    count(allowed_duplicates)
                ),
            );
        }
        if diverted > 0 {
            judgement.add(
                Passed,
                format!(
                    "Additional {}: {}, which are taken for retries or dead letters.",
                    part.source,
                    count(diverted)
                ),
            );
        }
        let has_finished = run.ending != Ending::Livelock && run.last.is_fetched && !run.keeps_exiting;
        if verdict == Failed && has_finished && judgement.advice.is_empty() {
            judgement.advice.push(advice(run, part).to_owned());
            if matches!(run.fault, Some(Fault::Cluster(scenario)) if scenario != Scenario::Rebalance)
                && !part.missing.is_empty()
            {
                judgement.advice.push("If the program already does that, look at how it handles a retry. Its client library may also report success for a batch that was written only in part.".to_owned());
            }
        }
    }
}

/// Whether the uncommitted end of the input is long enough to account for all that is missing.
///
/// Suppose that a program writes and commits only full batches of 100 records. A fault shifts its batches, so the last 40 records wait for
/// more input, also after a restart. They are missing from the result, but in production they would follow with the next batch.
fn may_be_buffered(run: &RunFacts, difference: &Difference) -> bool {
    let Commits::Behind(uncommitted) = run.last.commits else { return false };
    let is_covered = |part: &SourceDifference| {
        let outputs_per_input = part.expected.div_ceil(run.last.fed.max(1) as u64);
        part.missing.total() <= uncommitted * outputs_per_input
    };
    run.last.is_fetched
        && !run.keeps_exiting
        && run.ending != Ending::Livelock
        && difference.sources.iter().all(is_covered)
}

fn judge_progress(run: &RunFacts, is_complete: bool, judgement: &mut Judgement) {
    use CheckVerdict::{Failed, Passed, Undecided};

    let (verdict, fact) = match run.before_restart {
        _ if run.ending == Ending::Livelock => {
            let advice = if run.keeps_exiting {
                "The program probably exits at the same record after each restart. Its output may show why."
            } else {
                "If a batch takes longer than max.poll.interval.ms, the group removes the member and refuses its commit. Poll fewer records at a time, or raise that limit."
            };
            judgement.advice.push(advice.to_owned());
            (Failed, "The program is in a livelock: it reads the same records again and again, and its commits do not advance.".to_owned())
        }
        None if run.last.is_fetched => return,
        None => (Failed, "The program stopped before the end of its input.".to_owned()),
        Some(_) if !run.last.is_fetched => (Failed, "The program stopped taking input, and a restart did not cure that.".to_owned()),
        Some(_) if !is_complete && run.keeps_exiting => (Passed, "The program exited again after another restart.".to_owned()),
        Some(_) if !is_complete => (Passed, "Another restart did not complete the result.".to_owned()),
        Some(_) if run.fault == Some(Fault::RefusedWrites) => (Passed, "The program stopped, and completed its work after a restart.".to_owned()),
        // Only commits were outstanding. If a restart does not bring them either, the program commits only after a number of records.
        Some((_, Sample { missing: Some(0), is_fetched: true, .. })) => match run.last.commits {
            Commits::AtEnd => (Undecided, "The result is complete, but the program committed the end of its input only after a restart. It may have hung after its last output, or given up its last commit.".to_owned()),
            _ => return,
        },
        Some((ending, _)) if ending.is_early() => (Undecided, "The result was complete only after a restart, but the program was not given the whole --timeout before.".to_owned()),
        Some((_, Sample { missing, .. })) => {
            let left = match missing {
                Some(missing @ 1..) => format!("{} records or lines missing", count(missing)),
                _ => "input left".to_owned(),
            };
            if run.usage.has_transactions && run.fault == Some(Fault::Cluster(Scenario::Outage)) {
                judgement.advice.push("If the program uses librdkafka, this may be https://github.com/confluentinc/librdkafka/issues/5511.".to_owned());
            }
            (Failed, format!("The program hung: with {left}, it made no progress on a healthy cluster for the whole --timeout. A restart cured it."))
        }
    };
    judgement.shows_output = verdict != Passed || run.keeps_exiting;
    judgement.add(verdict, fact);
}

/// The usual cause of a difference.
fn advice(run: &RunFacts, part: &SourceDifference) -> &'static str {
    let is_loss = part.unexpected.is_empty() && !part.missing.is_empty();
    match (&part.source, run.fault) {
        (Source::Accepted, _) => {
            "The program probably accepts a request before its record is durable. Wait for the acknowledgement, check it, and only then respond."
        }
        _ if !run.held_topics.is_empty() => {
            "The program probably takes an empty poll for the end of a topic, begins its work before it has loaded its state, or resumes its table from a committed offset. At each start, read all of its partitions from the beginning up to their end offsets."
        }
        (_, Some(Fault::StalledWrites)) if is_loss && !run.usage.has_transactions => {
            "The program probably drops records when a queue is full, or when a write times out. Wait, pause the consumer, or exit before their input is committed."
        }
        (_, Some(Fault::Deploy | Fault::StalledReads)) if is_loss => {
            "The program probably commits or drops unfinished work when it shuts down. Finish the work and flush the producer before the last commit."
        }
        (_, Some(Fault::Deploy | Fault::StalledReads)) if !part.unexpected.is_empty() => {
            "The program probably writes a wrong result for work that its shutdown has cancelled, or loses state that it keeps in memory."
        }
        (_, Some(Fault::SessionExpires | Fault::Crash(CrashPoint::BeforeCommit))) if is_loss => {
            "The program probably mishandles redelivered records. It may skip a whole batch of which it has handled only a part, or remember a record as done before its result is durable."
        }
        (_, Some(Fault::Cluster(Scenario::Rebalance))) if is_loss => {
            "The program probably commits or drops unfinished work when its partitions are revoked. In the revocation callback, commit only the work that is finished."
        }
        (_, Some(Fault::RefusedWrites | Fault::StalledWrites | Fault::Cluster(_)))
            if is_loss && run.usage.has_transactions =>
        {
            "The program probably goes on reading after it has aborted a transaction. Seek back to the committed offsets, or exit."
        }
        (Source::Topic(..), Some(Fault::RefusedWrites | Fault::Cluster(_))) if is_loss => {
            "The program probably goes on after a failed write. Check the result of each write, and retry or exit before its input is committed."
        }
        _ if is_loss => {
            "The program probably commits an offset or marks a record as done before the result is durable, or keeps state only in memory. Look for asynchronous work, and for a flush that is missing or can time out."
        }
        (Source::Observed, _) => {
            "The program probably repeats work that is not idempotent when a record is redelivered. Use a unique key, or store the offset in the same database transaction as the result."
        }
        (_, Some(Fault::Crash(CrashPoint::BeforeCommit | CrashPoint::AfterTransaction)))
            if run.usage.has_transactions && run.usage.commits && part.unexpected.is_empty() =>
        {
            "The program probably commits its offsets outside of its transaction. Send them to the transaction instead."
        }
        _ if part.unexpected.is_empty() && matches!(run.last.commits, Commits::Behind(_)) => {
            "The program's commits never reach the end of its input, so each restart repeats records. It probably commits the offset of the last record instead of the next offset."
        }
        _ if run.usage.has_transactions => {
            "The program probably keeps state or a position that is not rolled back with its transaction. If it reads its own topics, it could also be reading aborted records."
        }
        _ => {
            "The program probably processes redelivered records a second time, or loses state that it keeps in memory. That needs exactly-once processing: commit the output, the state and the offsets in one transaction. If only a field differs that does not matter, use --ignore-field."
        }
    }
}
