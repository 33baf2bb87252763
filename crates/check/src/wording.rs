//! The sentences for the facts and the advice of a [`Judgement`]. Nothing here decides anything.

use std::collections::BTreeSet;
use std::fmt;

use indicatif::{HumanCount, HumanDuration};

use super::rules::ids::MIN_ID_CHARS;
use super::rules::items::Excerpt;
use super::rules::judgement::{
    Advice, Alteration, CheckVerdict, Fact, Judgement, ReferencePart, Source,
};
use super::rules::omissions::{FaultKind, Omission};
use super::rules::plan::SlowInput;
use super::rules::steps::{MAX_STEPS, RoundInput, StepAction, StepRound};
use super::rules::story::{ProcessEnd, Story, StoryEvent};
use super::rules::warnings::Warning;
use crate::args::CompareMode;

const MAX_EXAMPLE_CHARS: usize = 160;
const MAKE_REPEATABLE: &str = "\
Only if the difference above is intended, make the result repeatable, or compare less of it:
  --reset COMMAND if the program keeps state outside of Kafka
  --key-separator TEXT if the result depends on the order of related lines, which must then share \
    a key
  --ignore-field PATH or --compare TOPIC=records|latest|keys if a part of each record varies
  --id-field PATH if each record lists its inputs, as a bundle or a digest does
  --ignore-topic TOPIC for housekeeping, such as heartbeats and metrics; for windows of \
    wall-clock time, also an --observe that adds them up
  an --observe that prints no generated ids and no timestamps";

impl fmt::Display for CheckVerdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Passed => "passed",
            Self::Undecided => "undecided",
            Self::Failed => "FAILED",
        })
    }
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Topic(name, CompareMode::Records) => write!(f, "records in {name}"),
            Self::Topic(name, CompareMode::Distinct) => write!(f, "distinct records in {name}"),
            Self::Topic(name, CompareMode::Latest) => write!(f, "latest values of keys in {name}"),
            Self::Topic(name, CompareMode::Keys) => write!(f, "keys in {name}"),
            Self::Topic(name, CompareMode::Ids) => write!(f, "ids in {name}"),
            Self::ObservedIds => f.write_str("ids in the observed lines"),
            Self::Observed => f.write_str("observed lines"),
            Self::Accepted => f.write_str("accepted requests"),
        }
    }
}

impl Fact {
    /// Returns the label of a fact that shows a wrong result or a lack of progress, for the HTML
    /// page.
    pub(super) fn damage_label(&self) -> Option<&'static str> {
        Some(match self {
            Self::Missing { .. } | Self::DiffersBeyondIds(_) => "missing",
            Self::Altered { .. } | Self::Regrouped(_) => "altered",
            Self::Unexpected(..) => "unexpected",
            Self::Duplicates(..) => "duplicated",
            Self::Livelock | Self::StoppedEarly | Self::StoppedForGood | Self::Hung { .. } => {
                "stuck"
            }
            _ => return None,
        })
    }

    /// Returns the label of this fact on the HTML page. `None` if the page shows it anyway, as a
    /// part of the brokers' report.
    pub(super) fn label(&self) -> Option<&'static str> {
        Some(match self {
            Self::SeenByBrokers(_) | Self::MissingEvidence(_) => return None,
            Self::Reference { .. }
            | Self::RevisedReference(_)
            | Self::ReachedInputs { .. }
            | Self::AcceptedRequests(_) => "reference",
            Self::AllowedDuplicates(..) | Self::AdditionalIds(..) | Self::Diverted(..) => "allowed",
            Self::Story(_) | Self::MissingByStop(_) => "story",
            Self::StepsFollowInput(..)
            | Self::StepsPlayed(..)
            | Self::HarmfulRound(..)
            | Self::NoSingleHarmfulRound => "steps",
            Self::HeldFetches(_) | Self::OnlyRestarted | Self::Expired(_) => "fault",
            Self::NotApplicable(_)
            | Self::NotPlayed(_)
            | Self::SkippedRounds(_)
            | Self::BreakHadNoEffect => "not played",
            Self::ExitedAgain
            | Self::RestartDidNotComplete
            | Self::CompletedAfterRestart
            | Self::StoppedAtExpiredOffsets
            | Self::HungInFirstRun
            | Self::SlowStart(_)
            | Self::Exited { .. }
            | Self::IgnoredSigterm { .. } => "program",
            // All other facts say why the runs prove nothing.
            _ => self.damage_label().unwrap_or("doubt"),
        })
    }
}

impl fmt::Display for Fact {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Reference { input_lines, parts } => {
                write!(f, "{} records in; out: {}.", HumanCount(*input_lines as u64), list(parts))
            }
            Self::RevisedReference(parts) => {
                write!(f, "After one more run without faults, the reference is: {}.", list(parts))
            }
            Self::ReachedInputs { source, inputs, total } => write!(
                f,
                "The {source} come from {} of the {} inputs.",
                HumanCount(*inputs as u64),
                HumanCount(*total as u64)
            ),
            Self::AcceptedRequests(total) => {
                write!(f, "{} accepted requests were looked for in the result.", HumanCount(*total))
            }
            Self::Missing { source, items, expected } => write!(
                f,
                "Missing {source}: {} of {}{}",
                HumanCount(items.total),
                HumanCount(*expected),
                examples(items)
            ),
            Self::Unexpected(source, items) => {
                write!(f, "Unexpected {source}: {}{}", HumanCount(items.total), examples(items))
            }
            Self::Duplicates(source, items) => {
                write!(f, "Duplicate {source}: {}{}", HumanCount(items.total), examples(items))
            }
            Self::AllowedDuplicates(source, total) => {
                write!(f, "Duplicate {source}: {}, which at-least-once allows.", HumanCount(*total))
            }
            Self::Diverted(source, total) => write!(
                f,
                "Additional {source}: {}, which are taken for retries or dead letters.",
                HumanCount(*total)
            ),
            Self::BlindComparison(part) => write!(
                f,
                "The runs without faults agree only on {part}. A control run without the last \
                tenth of the input had all of those too, so this comparison may not notice a \
                loss."
            ),
            Self::LineWithoutId { field, line } => write!(
                f,
                "--id-field needs an id in each line of the input, but this one has no field \
                {field}:\n  {}",
                shorten(line)
            ),
            Self::ShortId(id) => write!(
                f,
                "The id `{id}` could occur in a result by chance. --id-field needs ids with at \
                least {MIN_ID_CHARS} characters, such as order-0017."
            ),
            Self::RepeatedId(id) => write!(
                f,
                "The id `{}` is in two lines of the input, so one of them could hide the loss of \
                the other. --id-field needs unique ids.",
                shorten(id)
            ),
            Self::NoOutputHasIds => f.write_str(
                "No topic and no observed line contains an id of --id-field as a whole word. That \
                option suits only outputs that list their inputs.",
            ),
            Self::Altered { source, total, expected, examples } => {
                write!(
                    f,
                    "Altered {source}: {} of {}, for example",
                    HumanCount(*total),
                    HumanCount(*expected)
                )?;
                examples.iter().try_for_each(|example| write!(f, "\n  {example}"))
            }
            Self::Regrouped(source) => write!(
                f,
                "The {source} differ from the reference, but they still list all of its inputs."
            ),
            Self::DiffersBeyondIds(source) => write!(
                f,
                "All {source} are accounted for, but that output lacks something else that each \
                run without faults has."
            ),
            Self::AdditionalIds(source, total) => {
                write!(f, "Additional {source}: {}, which --id-field allows.", HumanCount(*total))
            }
            Self::Story(story) => story.fmt(f),
            Self::MissingByStop(stops) => {
                let stops: Vec<_> = stops
                    .iter()
                    .map(|(number, records)| format!("{} at stop {number}", HumanCount(*records)))
                    .collect();
                write!(
                    f,
                    "Missing records whose input the stopped process had received: {}.",
                    stops.join(", ")
                )
            }
            Self::SeenByBrokers(sentence) => f.write_str(sentence),
            Self::Hung { missing } => {
                let left = match missing {
                    0 => "input left".to_owned(),
                    _ => format!("{} records or lines missing", HumanCount(*missing)),
                };
                write!(
                    f,
                    "The program hung: with {left}, it made no progress on a healthy cluster for \
                    the whole --timeout. A restart cured it."
                )
            }
            Self::SlowStart(delay) => write!(
                f,
                "The program began to work {:.1} s later than without faults.",
                delay.as_secs_f64()
            ),
            Self::Exited { times: exits, last } => {
                write!(f, "The program exited {} ({last}), and was restarted.", times(*exits))
            }
            Self::IgnoredSigterm { grace, is_in_container } => {
                write!(
                    f,
                    "The program did not end within {grace:?} after SIGTERM, and was killed."
                )?;
                if *is_in_container {
                    f.write_str(
                        " The first process of a container ignores that signal unless it has a \
                        handler; `--init`, or `init: true` in a compose file, changes that.",
                    )?;
                }
                Ok(())
            }
            Self::HeldFetches(topics) => {
                write!(f, "The fetches from these topics were held: {}.", names(topics))
            }
            Self::Expired(expired) => {
                let steps = [
                    ("ended a session", expired.members),
                    ("aborted a transaction", expired.transactions),
                ];
                let steps = steps.iter().filter(|(_, count)| *count > 0);
                let steps: Vec<_> =
                    steps.map(|(what, count)| format!("{what} {}", times(*count))).collect();
                write!(f, "The cluster {}, without waiting for the timeout.", steps.join(" and "))
            }
            Self::StepsFollowInput(name, 1) => write!(f, "One step at {name} follows the input."),
            Self::StepsFollowInput(name, steps) if *steps > MAX_STEPS => write!(
                f,
                "{} steps at {name} follow the input, of which only the first {MAX_STEPS} are \
                played.",
                HumanCount(*steps)
            ),
            Self::StepsFollowInput(name, steps) => {
                write!(f, "{steps} steps at {name} follow the input.")
            }
            Self::StepsPlayed(name, 1) => write!(f, "Played at {name}: step 1."),
            Self::StepsPlayed(name, last) => write!(f, "Played at {name}: steps 1 to {last}."),
            Self::HarmfulRound(round, name) => write!(
                f,
                "The damage happens when {}. A run with only that round has failed.",
                describe_round(*round, name)
            ),
            Self::NoSingleHarmfulRound => f.write_str(
                "Runs with fewer rounds did not find a single step at which the damage happens.",
            ),
            Self::MayWaitForLease => f.write_str(
                "However, its input is not committed, so it may only be waiting for a lock or a \
                lease of its own. If that expires, make --timeout longer than it lasts.",
            ),
            Self::MayBeAlteredByDeadLetters(topic) => write!(
                f,
                "However, the program has written to {topic}. If those are dead letters, the \
                result may differ only because it lacks their records."
            ),
            Self::BreakHadNoEffect => f.write_str(
                "Between --break and --repair, the program went on storing its results and \
                committing its input, so --break has probably broken nothing that it needs. The \
                command must also affect the connections that are already open, as renaming a \
                table does.",
            ),
            Self::StoppedAtExpiredOffsets => f.write_str(
                "The program stopped at its expired offsets, and committed nothing beyond them. \
                That loses no surviving record, but an operator has to reset its offsets. Its \
                result is unfinished, so only what can be traced to committed input was looked \
                for.",
            ),
            Self::LacksCommittedResult => f.write_str(
                "However, the result of a record that it had committed before is missing too. It \
                may have lost that at its shutdown, which the fault `deploy` tests, or it may \
                need the expired records to rebuild its state.",
            ),
            Self::MayNeedExpiredRecords => f.write_str(
                "However, the program has read the surviving records. Its result may differ \
                because it also needs those that it had committed before they expired, for \
                example to rebuild its state, or because it contains offsets, which this fault \
                shifts.",
            ),
            Self::NotApplicable(reason) => write!(f, "The fault does not apply: {reason}."),
            Self::NotPlayed(reason) => {
                write!(f, "The fault could not be played to its end: {reason}.")
            }
            Self::SkippedRounds(skipped) => write!(
                f,
                "Rounds not played: {} of {}, because the input caused no write to these ignored \
                topics: {}.",
                skipped.count,
                skipped.total,
                names(&skipped.topics)
            ),
            Self::MissingEvidence(gap) => write!(f, "Evidence is missing: {gap}."),
            Self::NoVerdict(error) => write!(f, "No verdict: {error}."),
            Self::UnplannedOutage => {
                f.write_str("However, the brokers were also unavailable outside of the fault.")
            }
            Self::ResumedTransaction => f.write_str(
                "However, the program tried to commit a transaction that the check had aborted \
                when the program ended. The check cannot judge a program that resumes its \
                transactions.",
            ),
            Self::OnlyRestarted => f.write_str(
                "The program began its work without a fetch from another topic, so it was only \
                restarted.",
            ),
            Self::Livelock => f.write_str(
                "The program is in a livelock: it reads the same records again and again, and its \
                commits do not advance.",
            ),
            Self::StoppedEarly => f.write_str("The program stopped before the end of its input."),
            Self::StoppedForGood => {
                f.write_str("The program stopped taking input, and a restart did not cure that.")
            }
            Self::ExitedAgain => f.write_str("The program exited again after another restart."),
            Self::RestartDidNotComplete => {
                f.write_str("Another restart did not complete the result.")
            }
            Self::CompletedAfterRestart => {
                f.write_str("The program stopped, and completed its work after a restart.")
            }
            Self::CommittedAfterRestart => f.write_str(
                "The result is complete, but the program committed the end of its input only \
                after a restart. It may have hung after its last output, or given up its last \
                commit.",
            ),
            Self::CompletedAfterShortWait => f.write_str(
                "The result was complete only after a restart, but the program was not given the \
                whole --timeout before.",
            ),
            Self::NeverSettles(changing) => {
                let mut outputs: Vec<_> = changing.topics.iter().map(String::as_str).collect();
                if changing.has_observed_lines {
                    outputs.push("the lines of --observe");
                }
                write!(
                    f,
                    "The result never stops changing, so there is none to compare with. Still \
                    changing without any new input: {}.",
                    outputs.join(", ")
                )
            }
            Self::WrittenBeforeInput(topics) => {
                write!(f, "Before it had any input, the program wrote to: {}.", names(topics))
            }
            Self::ReferencesDisagree => f.write_str(
                "The runs without faults disagree. Compared with the first one, the last one has:",
            ),
            Self::HungInFirstRun => f.write_str(
                "This was the second run with this fault. In the first one, the program hung.",
            ),
            Self::HangNotConfirmed => {
                f.write_str("A second run with this fault did not confirm the hang.")
            }
        }
    }
}

impl fmt::Display for Advice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::StoresPositionTooEarly => f.write_str(
                "The restarted program did not read the record again. It probably stores its \
                 position before the result is durable. Store both in one transaction.",
            ),
            Self::UseIdField { field, are_ids_long } => {
                write!(
                    f,
                    "The results list several inputs each, and timing can change how those are \
                     grouped. If the order or a total within a result is wrong, that is a bug, \
                     which a comparison of ids would hide. Only if any grouping is right as long \
                     as each input arrives, as in a bundle or a digest, add --id-field {field}"
                )?;
                if *are_ids_long {
                    f.write_str(".")
                } else {
                    write!(f, ", and use ids with at least {MIN_ID_CHARS} characters.")
                }
            }
            Self::DropIdFieldOrIgnore => f.write_str(
                "If what is missing or altered matters, this is a loss that --id-field cannot see. \
                 Leave that option out, or add --compare TOPIC=records. If a field may change \
                 after a fault, add --ignore-field, or leave it out of --observe.",
            ),
            Self::ChooseForm(part) => {
                f.write_str(
                    "If the records list their inputs, add --id-field PATH. If what is left out \
                     does not matter, and the last tenth of the input really adds nothing, say so \
                     with",
                )?;
                part.ignored_fields
                    .iter()
                    .try_for_each(|field| write!(f, " --ignore-field {field}"))?;
                match &part.source {
                    Source::Topic(name, CompareMode::Keys) => write!(f, " --compare {name}=keys."),
                    Source::Topic(name, CompareMode::Latest | CompareMode::Distinct) => {
                        write!(f, " --compare {name}=latest.")
                    }
                    _ => f.write_str("."),
                }
            }
            Self::OfBrokers(sentences) => f.write_str(&sentences.join(" ")),
            Self::NameDeadLetterTopic(topic) => write!(
                f,
                "What is missing is lost, unless {topic} holds its dead letters. If it does, add \
                 --dead-letter-topic {topic}."
            ),
            Self::MakeDeadLettersTraceable => write!(
                f,
                "The dead letters may account for what is missing, but the check cannot tell which \
                 input each of them and each missing result belongs to. Give each line of the \
                 input a unique id with at least {MIN_ID_CHARS} characters, and keep it in the \
                 results and in the dead letters."
            ),
            Self::Overloaded => f.write_str("The machine is probably overloaded."),
            Self::MoreInput => f.write_str("If the program ran out of work, give it more input."),
            Self::FlushIncompleteBatch => f.write_str(
                "The end of the input is not committed, so what is missing may not be lost. If the \
                 program waits for a full batch, let it also flush after some time or at SIGTERM.",
            ),
            Self::ChooseLatestOrRecords => f.write_str(
                "If every record matters, this is a loss, and --compare TOPIC=records makes it \
                 fail. But each key has its right latest value, and no fewer records. If readers \
                 need only those values, add --compare TOPIC=latest.",
            ),
            Self::MishandlesRetry => f.write_str(
                "The fault makes writes fail or time out, and the program went on without these \
                 results. Check the result of each write, and look at how it is retried. A client \
                 library may also report success for a batch that was written only in part.",
            ),
            Self::ExitsAtSameRecord => f.write_str(
                "The program probably exits at the same record after each restart. Its output may \
                 show why.",
            ),
            Self::ExceedsPollInterval => f.write_str(
                "If a batch takes longer than max.poll.interval.ms, the group removes the member \
                 and refuses its commit. Poll fewer records at a time, or raise that limit. It may \
                 also seek back to a record that always fails, such as one that it has already \
                 stored.",
            ),
            Self::LibrdkafkaHang(fault) => write!(
                f,
                "If the program uses librdkafka, this may be \
                 https://github.com/confluentinc/librdkafka/issues/5511. Give it a liveness probe \
                 that watches its progress, and add --skip {fault}."
            ),
            Self::AcceptsTooEarly => f.write_str(
                "The program probably accepts a request before its record is durable. Wait for the \
                 acknowledgement, check it, and only then respond.",
            ),
            Self::StateNotLoaded => f.write_str(
                "The program probably takes an empty poll for the end of a topic, begins its work \
                 before it has loaded its state, or resumes its table from a stored offset. At \
                 each start, read all of its partitions from the beginning up to their end \
                 offsets.",
            ),
            Self::DropsWhenStalled => f.write_str(
                "The program probably drops records when a queue is full, or when a write times \
                 out. Wait, pause the consumer, or exit instead.",
            ),
            Self::DropsAtShutdown => f.write_str(
                "The program probably drops unfinished work when it shuts down. Finish the work \
                 and flush the producer before its input counts as done.",
            ),
            Self::LosesWorkAtRestart => f.write_str(
                "The values are too low, so a restart has probably lost work. Look for totals that \
                 are kept only in memory, and for a record that counts as done before its effect \
                 is stored.",
            ),
            Self::SkipsRedelivered => f.write_str(
                "The record was redelivered, and still has no result. The program probably marks a \
                 record as done before its result is durable, and then skips it.",
            ),
            Self::DropsAtRevocation => f.write_str(
                "The program probably commits or drops unfinished work when its partitions are \
                 revoked. In the revocation callback, commit only the work that is finished.",
            ),
            Self::NoRewindAfterAbort => f.write_str(
                "The program probably goes on reading after it has aborted a transaction. Seek \
                 back to the committed offsets, or exit.",
            ),
            Self::IgnoresDependencyError => f.write_str(
                "The program probably goes on with the next record after an error of its \
                 dependency or an error status in its response, at once, after a few retries or at \
                 a shutdown, or it keeps the failed record only in memory. Retry until it \
                 succeeds, write a dead letter, or exit.",
            ),
            Self::SkipsAfterRetries => f.write_str(
                "The program probably skips a record whose work fails, at once or when its retries \
                 are exhausted. The default error handler of Spring Kafka does so after ten \
                 attempts. Retry with a backoff until it succeeds, write a dead letter, or exit.",
            ),
            Self::MishandlesExpiry => f.write_str(
                "Retention deleted only records that the program had committed, so its result \
                 should not have changed. Look at what it does when its offset is out of range. It \
                 may drop the records that it receives after the reset, expect offsets without \
                 gaps, or need state that it can rebuild only from the deleted records.",
            ),
            Self::DependsOnExpiredRecords => f.write_str(
                "Add --skip records-expire only if the input topic keeps its records forever in \
                 production, or if the results differ only in offsets that they contain. \
                 --ignore-field can leave those out too.",
            ),
            Self::ResetsToLatest => f.write_str(
                "When its committed offsets had expired, the program jumped over records that were \
                 still there. Set auto.offset.reset=earliest, because most clients default to \
                 latest. If latest is intended, add --skip records-expire.",
            ),
            Self::NeverReconnects => f.write_str(
                "The dependency was back, and the process was alive. It probably retries on a dead \
                 connection, or an error has ended the thread that does its work. Reconnect after \
                 an error, or exit. If it waits for a lease or a backoff, make --timeout longer \
                 than that.",
            ),
            Self::RetryNotIdempotent => f.write_str(
                "No record was redelivered, so the program or its library has probably repeated a \
                 request that had already succeeded. Give all attempts the same idempotency key, \
                 or use a unique key.",
            ),
            Self::IgnoresFailedWrite => f.write_str(
                "The program probably goes on after a failed write. Check the result of each write \
                 to each topic, and retry or exit if one fails.",
            ),
            Self::CommitsTooEarly => f.write_str(
                "The offset of the record was committed, but its result was not durable when the \
                 process ended. Commit only after the result is stored. Look for automatic \
                 commits, results that wait in memory, and a flush that is missing or can time \
                 out.",
            ),
            Self::NotIdempotent => f.write_str(
                "Records were redelivered, and the program has probably repeated work that is not \
                 idempotent. Use a unique key, or store the offset in the same database \
                 transaction as the result.",
            ),
            Self::CommitsOutsideTransaction => f.write_str(
                "The program probably commits its offsets outside of its transaction. Send them to \
                 the transaction instead.",
            ),
            Self::CommitsLastOffset => f.write_str(
                "The program's commits never reach the end of its input, so each restart repeats \
                 records. It probably commits the offset of the last record instead of the next \
                 offset.",
            ),
            Self::StateOutsideTransaction => f.write_str(
                "The program probably keeps state or a position that is not rolled back with its \
                 transaction. If it reads its own topics, it could also be reading aborted \
                 records.",
            ),
            Self::ProcessesTwice => f.write_str(
                "Records were redelivered, and the program has probably processed them a second \
                 time. That needs exactly-once processing, with the output, the state and the \
                 offsets in one transaction.",
            ),
            Self::SuspectRaceOrHang => f.write_str(
                "The runs had the same input and no fault, and differed only in its pace. So first \
                 suspect a race, such as workers that handle the records of one key at the same \
                 time, or a hang that has left work undone. Comparing less would hide such a bug.",
            ),
            Self::MakeRepeatable => f.write_str(MAKE_REPEATABLE),
            Self::SuspectEndlessWork => f.write_str(
                "This may be the defect: the program may repeat its work without end, for example \
                 because it reads its own output, or never marks a result as sent. If it was only \
                 still at work, raise --timeout.",
            ),
            Self::IgnoreHousekeeping(topics) => {
                f.write_str(
                    "Only if a topic holds no results, but housekeeping such as heartbeats, \
                     metrics or a framework's own state, leave it out with its option:\n ",
                )?;
                topics.iter().try_for_each(|topic| write!(f, " --ignore-topic {topic}"))
            }
            Self::ObserveLess => f.write_str(
                "If --observe also prints housekeeping, such as a heartbeat or the current time, \
                 let it print only the results.",
            ),
            Self::OverloadedOrRace => f.write_str(
                "The machine may have been overloaded. Otherwise it is a rare race, in the program \
                 or in its client library.",
            ),
        }
    }
}

impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Duplicates(source, items) => write!(
                f,
                "Without any fault, the program wrote duplicate {source}: {}{}",
                HumanCount(items.total),
                examples(items)
            ),
            Self::Reordered(source, items) => write!(
                f,
                "Without any fault, {source} changed their order within a key. Records that came \
                after the result of a later input: {}{}",
                HumanCount(items.total),
                examples(items)
            ),
            Self::NoCommits => f.write_str(
                "The program committed no offsets while it ran. Unless it stores them elsewhere, \
                a crash makes it repeat or skip its input.",
            ),
            Self::UncommittedEnd(records) => write!(
                f,
                "The program never committed the end of its input, so it has a lag of {} when it \
                is idle. It may commit the offset of the last record instead of the next one, or \
                commit only full batches.",
                HumanCount(*records)
            ),
            Self::WritesNotHeld => f.write_str(
                "The check cannot hold the writes whose results --observe prints, so a commit that \
                comes too early is found only by chance. If they go to a database server or an \
                API, add --dependency NAME=HOST:PORT, and let the program connect to {NAME}.",
            ),
        }
    }
}

impl fmt::Display for Omission {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Topic(name) => write!(f, "the topic {name}"),
            Self::Fields(topic, fields) => write!(f, "{} in {topic}", names(fields)),
            Self::RestOf(Source::Topic(name, CompareMode::Distinct)) => {
                write!(f, "the number of copies of each record in {name}")
            }
            Self::RestOf(Source::Accepted) => {
                f.write_str("everything but the ids of the accepted requests")
            }
            Self::RestOf(source) => write!(f, "everything but the {source}"),
            Self::OrderAndHeaders => f.write_str("the order and the headers of records"),
            Self::OutsideOfKafka => f.write_str("effects outside of Kafka (--observe)"),
        }
    }
}

impl fmt::Display for FaultKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Crash => "crashes",
            Self::Shutdown => "shutdowns",
            Self::FailingWrites => "failing writes to Kafka",
            Self::SlowReads => "slow reads",
            Self::Rebalance => "rebalances",
            Self::Retention => "retention that overtakes the program",
            Self::BrokerFailure => "broker failures",
            Self::DependencyConnection => "broken connections to a dependency (--dependency)",
            Self::DependencyError => {
                "a dependency that fails the same work many times (--break and --repair)"
            }
        })
    }
}

impl fmt::Display for Alteration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        /// A record of which everything has changed must not fill the screen.
        const MAX_CHANGES: usize = 3;

        let show =
            |value: &Option<String>| value.as_deref().map_or_else(|| "nothing".to_owned(), shorten);
        let changes = self.changes.iter().take(MAX_CHANGES).map(|change| {
            let field =
                change.field.as_ref().map(|field| format!(" in {field}")).unwrap_or_default();
            format!("expected {}, got {}{field}", show(&change.expected), show(&change.actual))
        });

        write!(
            f,
            "{}: {}",
            shorten(&self.identity.join(" ")),
            changes.collect::<Vec<_>>().join("; ")
        )
    }
}

impl fmt::Display for Story {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seconds = |ms: u64| format!("{}.{:03} s", ms / 1_000, ms % 1_000);
        let (topic, partition) = &self.place.partition;
        let offset = self.place.offset;
        write!(f, "The story of one of them, {}", shorten(&self.result))?;
        write!(f, "\n  Its input is offset {offset} of {topic}-{partition}.")?;

        for (at, event) in &self.events {
            write!(f, "\n  {:>9}  ", seconds(*at))?;
            match event {
                StoryEvent::Delivered => f.write_str("it is delivered to the program")?,
                StoryEvent::DeliveredAgain => f.write_str("it is delivered again")?,
                // A commit that was on its way can be accepted after the program was killed.
                StoryEvent::Committed(offset) => {
                    write!(f, "a commit of offset {offset} is accepted, which covers it")?;
                }
                StoryEvent::Omitted(events) => write!(f, "({events} events are left out)")?,
                StoryEvent::Fault(fault) => match (fault.end, fault.to_ms) {
                    (Some(ProcessEnd::Stop(Some(number))), _) => {
                        write!(f, "{} (stop {number})", fault.description)?;
                    }
                    (Some(_), _) => f.write_str(&fault.description)?,
                    (None, Some(to)) => {
                        write!(f, "fault until {}: {}", seconds(to), fault.description)?;
                    }
                    (None, None) => write!(f, "fault: {}", fault.description)?,
                },
            }
        }

        match self.deliveries.len() {
            0 => f.write_str("\n  It was never delivered."),
            1 => f.write_str("\n  It was not delivered again."),
            _ => Ok(()),
        }
    }
}

impl fmt::Display for ReferencePart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", HumanCount(self.total), self.source)?;
        if !self.ignored_fields.is_empty() {
            write!(f, " (ignoring {})", names(&self.ignored_fields))?;
        }
        Ok(())
    }
}

impl fmt::Display for SlowInput {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "the program needs about {} ms for each line, so each run takes {} with this input, \
             and a check makes up to 25 runs. About {} lines would do",
            HumanCount(self.line_time.as_millis().try_into().unwrap_or(u64::MAX)),
            HumanDuration(self.run_time),
            HumanCount(self.enough_lines as u64)
        )
    }
}

/// Returns a clause that begins in lower case.
pub(super) fn describe_round(round: StepRound, dependency: &str) -> String {
    let step = match round.input {
        RoundInput::Line | RoundInput::Tail => round.step.to_string(),
        RoundInput::Burst => format!("{} of a burst", round.step),
    };

    match round.action {
        StepAction::KillBefore => {
            format!("the program is killed before step {step} at {dependency}")
        }
        StepAction::KillAfter => format!("the program is killed after step {step} at {dependency}"),
        StepAction::LoseResponse => format!("the response to step {step} at {dependency} is lost"),
        StepAction::BriefOutage => format!("{dependency} goes down briefly before step {step}"),
        StepAction::ErrorResponses => {
            format!("{dependency} briefly answers with the status 503, starting at step {step}")
        }
        StepAction::LongOutage => {
            format!("{dependency} goes down for a long time before step {step}")
        }
        StepAction::KillDuringOutage => {
            format!(
                "{dependency} goes down before step {step}, and the program is killed before it \
                 is back"
            )
        }
        StepAction::TerminateDuringOutage => {
            format!(
                "{dependency} goes down before step {step}, and the program gets SIGTERM before \
                 it is back"
            )
        }
    }
}

/// Returns the text of a fact without its examples.
pub(super) fn headline(fact: &str) -> &str {
    fact.lines().next().unwrap_or_default().trim_end_matches(", for example")
}

/// Returns the reason for a failure in one line, without a full stop. Harmless facts can precede
/// it, such as the allowed duplicates in another topic.
pub(super) fn describe_damage(judgement: &Judgement) -> String {
    let damage = judgement.facts.iter().find(|fact| fact.damage_label().is_some());
    let text = damage.or(judgement.facts.first()).map(ToString::to_string).unwrap_or_default();
    headline(&text).trim_end_matches('.').to_owned()
}

pub(super) fn times(count: usize) -> String {
    if count == 1 { "once".to_owned() } else { format!("{count} times") }
}

fn list(parts: &[ReferencePart]) -> String {
    parts.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}

pub(super) fn names(names: &BTreeSet<String>) -> String {
    names.iter().map(String::as_str).collect::<Vec<_>>().join(", ")
}

/// Puts each example in a line of its own.
fn examples(items: &Excerpt) -> String {
    let lines: Vec<_> = items.examples.iter().map(|text| shorten(text)).collect();
    format!(", for example\n  {}", lines.join("\n  "))
}

fn shorten(text: &str) -> String {
    match text.char_indices().nth(MAX_EXAMPLE_CHARS) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}
