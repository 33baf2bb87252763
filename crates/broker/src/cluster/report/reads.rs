//! The findings about consumers: skipped records, and keys that are missing or repeated in the
//! output.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::ops::Range;

use bytes::Bytes;

use super::advice::AdviceKind;
use super::facts::{ReportInput, count_of, join_places, name_places};
use super::types::{Evidence, Finding, FindingKind};
use crate::faults::journal::{
    ClientAction, ClientIndex, JournalEvent, JournalPartition, Millis, SeenCommit, SeenFetch,
};

type Fetches<'a> = Vec<(&'a JournalEvent, &'a SeenFetch)>;
type Commits<'a> = Vec<(&'a JournalEvent, &'a SeenCommit)>;

fn commits(facts: &ReportInput) -> impl Iterator<Item = (&JournalEvent, &SeenCommit)> {
    facts.journal.events.iter().filter_map(|event| match &event.action {
        ClientAction::Commit(commit) => Some((event, commit)),
        _ => None,
    })
}

fn fetches_by_partition(facts: &ReportInput) -> BTreeMap<JournalPartition, Fetches<'_>> {
    let mut fetches = BTreeMap::<JournalPartition, Fetches<'_>>::new();
    for (event, fetch) in facts.fetches() {
        fetches.entry(fetch.partition).or_default().push((event, fetch));
    }
    fetches
}

/// Who has skipped records, and how. There is one finding for each.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct SkipCause<'a> {
    group: &'a str,
    client: ClientIndex,
    /// See [`Skip::is_reset`].
    is_reset: bool,
}

#[derive(Default)]
struct SkippedRecords {
    count: u64,
    places: Vec<Evidence>,
}

/// Finds committed data records that lie before a group's committed offset, but were never sent to
/// any client.
pub(super) fn skipped(facts: &ReportInput) -> Vec<Finding> {
    let fetches = fetches_by_partition(facts);
    let mut groups = BTreeMap::<(&str, JournalPartition), Commits<'_>>::new();
    for (event, commit) in commits(facts) {
        groups.entry((&commit.group, commit.partition)).or_default().push((event, commit));
    }

    let mut found = BTreeMap::<SkipCause<'_>, SkippedRecords>::new();
    for ((group, partition), commits) in &groups {
        let (Some(log), Some(fetches)) = (facts.logs.get(partition), fetches.get(partition)) else {
            continue;
        };

        for Skip { offsets, client, at, is_reset } in skips(facts, group, commits, fetches) {
            for batch in log.batches_in(offsets.clone()).filter(|batch| log.is_committed(batch)) {
                let start = batch.offsets.start.max(offsets.start).max(log.offsets.start);
                let passed = start..batch.offsets.end.min(offsets.end);

                // If compaction has removed records from the batch, we do not know which. Assume
                // that all of them were in the skipped part, so that the count is never too high.
                let removed =
                    batch.offsets.end.abs_diff(batch.offsets.start).saturating_sub(batch.records);
                let records =
                    u64::try_from(passed.end - passed.start).unwrap_or(0).saturating_sub(removed);

                if records > 0 {
                    let skipped = found.entry(SkipCause { group, client, is_reset }).or_default();
                    skipped.count += records;
                    skipped.places.push(facts.place(*partition, Some(passed), Some(at)));
                }
            }
        }
    }

    found.into_iter().map(|(cause, skipped)| describe_skip(facts, cause, skipped)).collect()
}

fn describe_skip(facts: &ReportInput, cause: SkipCause<'_>, skipped: SkippedRecords) -> Finding {
    let SkipCause { group, client, is_reset } = cause;
    let SkippedRecords { count, places } = skipped;

    let name = facts.name(client);
    let places = join_places(places);
    let records = count_of(count, "record");
    let named = name_places(&places);
    let summary = format!("{name} skipped {records} that no client was sent: {named}.");
    let finding = Finding::new(FindingKind::Skipped, Some(name), count, summary).at(places);

    if is_reset {
        let cause = format!(
            "It looked up its position, and went on behind them: group {group} probably had \
             no valid offset."
        );
        finding.probably(cause).with_advice(AdviceKind::OffsetReset)
    } else {
        finding
            .because(format!("It committed an offset behind them for group {group}."))
            .with_advice(AdviceKind::CommitAfterWork)
    }
}

/// Offsets that a group has passed.
struct Skip {
    offsets: Range<i64>,
    client: ClientIndex,
    at: Millis,
    /// Whether a fetch jumped over these offsets before a commit passed them, which suggests an
    /// offset reset.
    is_reset: bool,
}

/// Returns the offsets of one partition that a group has committed past, although no fetch has
/// returned them.
fn skips(
    facts: &ReportInput,
    group: &str,
    commits: &Commits<'_>,
    fetches: &Fetches<'_>,
) -> Vec<Skip> {
    // A fetch does not name its group, so find the group's fetches through the clients of its
    // members.
    let members = facts
        .journal
        .members
        .iter()
        .filter(|member| member.group == group)
        .map(|member| member.client);
    let clients: BTreeSet<ClientIndex> =
        members.chain(commits.iter().filter_map(|(event, _)| event.client)).collect();
    let own: Fetches<'_> = fetches
        .iter()
        .filter(|(event, _)| event.client.is_some_and(|client| clients.contains(&client)))
        .copied()
        .collect();
    let Some((first_event, first_fetch)) = own.first() else { return Vec::new() };

    // A commit that comes neither from a member nor from one of the readers is an operator's reset
    // of the offsets.
    let readers: BTreeSet<_> = own.iter().map(|(event, _)| event.client).collect();
    let (commits, resets): (Commits<'_>, Commits<'_>) = commits
        .iter()
        .filter(|(event, _)| event.at >= first_event.at)
        .partition(|(event, commit)| commit.is_by_member || readers.contains(&event.client));
    let end = commits.iter().map(|(_, commit)| commit.offset).max().unwrap_or(0);
    // An operator who resets the offsets skips records on purpose, so look only beyond the furthest
    // reset.
    let start = resets.iter().map(|(_, commit)| commit.offset).fold(first_fetch.from, i64::max);

    // Finds the client that is responsible for a range of unsent offsets; `None` if no client is to
    // blame.
    let skip = |offsets: Range<i64>| {
        let (committed, _) = commits.iter().find(|(_, commit)| commit.offset > offsets.start)?;
        let Some(position) = own.iter().position(|(_, fetch)| fetch.from > offsets.start) else {
            return Some(Skip {
                offsets,
                client: committed.client?,
                at: committed.at,
                is_reset: false,
            });
        };

        // A client that jumps ahead without looking up its position has called `seek`, so it skips
        // the records on purpose.
        let (jump, _) = own[position];
        let before = own[..position].last().map(|(event, _)| *event);
        let is_lookup = |event: &JournalEvent| {
            matches!(event.action, ClientAction::PositionLookup)
                && event.client == jump.client
                && (before.map_or(0, |before| before.at)..=jump.at).contains(&event.at)
        };
        let is_seek = before.is_some_and(|before| before.client == jump.client)
            && !facts.journal.events.iter().any(is_lookup);
        if is_seek {
            return None;
        }

        let is_reset = jump.at <= committed.at;
        let client = if is_reset { jump.client? } else { committed.client? };
        Some(Skip { offsets, client, at: committed.at, is_reset })
    };

    unsent(start..end, fetches).into_iter().filter_map(skip).collect()
}

/// The parts of `offsets` that no fetch has returned.
fn unsent(offsets: Range<i64>, fetches: &Fetches<'_>) -> Vec<Range<i64>> {
    let mut sent: Vec<_> = fetches
        .iter()
        .map(|(_, fetch)| (fetch.from, fetch.to))
        .filter(|(from, to)| from < to)
        .collect();
    // An empty range at the end makes the loop also report the part after the last fetch.
    sent.push((offsets.end, offsets.end));
    sent.sort_unstable();

    let mut next = offsets.start;
    let mut parts = Vec::new();
    for (from, to) in sent {
        if next < from.min(offsets.end) {
            parts.push(next..from.min(offsets.end));
        }
        next = next.max(to);
    }

    parts
}

/// Where a record is.
#[derive(Clone, Copy)]
struct RecordPlace {
    partition: JournalPartition,
    offset: i64,
}

/// The places of each key in the committed records of a topic.
type KeyPlaces<'a> = HashMap<&'a Bytes, Vec<RecordPlace>>;

fn key_places<'a>(
    facts: &'a ReportInput,
    topic: &str,
    is_input: bool,
    gaps: &mut Vec<String>,
) -> KeyPlaces<'a> {
    let mut places = KeyPlaces::new();
    let mut without_key = 0;

    for (partition, log) in facts.logs.iter().filter(|(_, log)| log.topic == topic) {
        if log.offsets.start > 0 {
            gaps.push(format!(
                "{topic}-{} has lost its records before offset {}",
                partition.number, log.offsets.start
            ));
        }

        for record in log.committed_records() {
            let place = RecordPlace { partition: *partition, offset: record.offset };
            match &record.key {
                Some(key) => places.entry(key).or_default().push(place),
                None => without_key += 1,
            }
        }
    }

    if is_input && without_key > 0 {
        gaps.push(format!(
            "{topic} has {} without a key to look for",
            count_of(without_key, "record")
        ));
    } else if is_input && places.is_empty() {
        gaps.push(format!("{topic} has no keys to look for"));
    }

    places
}

/// Compares the keys of an input with those of its output. `earlier` has the findings that can
/// explain a difference.
pub(super) fn compare_keys(
    facts: &ReportInput,
    (input, output): (&str, &str),
    earlier: &[Finding],
    gaps: &mut Vec<String>,
) -> Vec<Finding> {
    let is_input = true;
    let inputs = key_places(facts, input, is_input, gaps);
    let outputs = key_places(facts, output, !is_input, gaps);

    let client = program_client(facts, input, output).map(|client| facts.name(client));

    // The number of records of a topic that the earlier findings of one kind account for.
    let explained = |kind, topic: &str| -> u64 {
        let is_about = |finding: &&Finding| {
            finding.kind == kind && finding.evidence.iter().any(|place| place.topic == topic)
        };
        earlier.iter().filter(is_about).map(|finding| finding.count).sum()
    };
    let to_places = |records: &[RecordPlace]| {
        let places = records.iter().map(|&RecordPlace { partition, offset }| {
            facts.place(partition, Some(offset..offset + 1), None)
        });
        join_places(places.collect())
    };

    let mut findings = Vec::new();

    // If the start of an output topic was deleted, a missing key may have been in the deleted part.
    let is_whole = facts.logs.values().all(|log| log.topic != output || log.offsets.start == 0);
    let missing: Vec<_> = inputs
        .iter()
        .filter(|(key, _)| is_whole && !outputs.contains_key(*key))
        .filter_map(|(_, places)| places.first().copied())
        .collect();
    if !missing.is_empty() {
        let count = missing.len() as u64;
        let places = to_places(&missing);
        let summary = format!(
            "{} of {input} never reached {output}: {}.",
            count_of(count, "key"),
            name_places(&places)
        );
        let finding = Finding::new(FindingKind::Missing, client.clone(), count, summary).at(places);

        let known = explained(FindingKind::Lost, output) + explained(FindingKind::Skipped, input);
        let uncommitted = count_uncommitted(facts, output, &inputs, &outputs);
        findings.push(if uncommitted * 2 > missing.len() {
            finding.because(format!(
                "The program wrote {uncommitted} of them in a transaction that was not committed."
            ))
        } else {
            explain_missing(facts, finding, &missing, known)
        });
    }

    // A key is in the output, but less often than in the input. The program may have lost the other
    // records, or may combine the records of a key on purpose. So this is a gap, not a finding.
    let fewer = inputs
        .iter()
        .filter_map(|(key, places)| places.len().checked_sub(outputs.get(*key)?.len()));
    let fewer = fewer.sum::<usize>() as u64;
    if is_whole && fewer > 0 {
        gaps.push(format!(
            "{output} has {} fewer than {input} has with the same keys. Give each record its own \
             key to see which are lost",
            count_of(fewer, "record")
        ));
    }

    // If a key is twice in the input and five times in the output, its last three output records
    // are extra.
    let extra: Vec<_> = outputs
        .iter()
        .filter_map(|(key, places)| places.get(inputs.get(*key)?.len()..))
        .flatten()
        .copied()
        .collect();
    if extra.len() as u64 > explained(FindingKind::Duplicated, output) {
        let count = extra.len() as u64;
        let places = to_places(&extra);
        let records = count_of(count, "record");
        let summary = format!(
            "{output} has {records} more than {input} has with the same keys: {}.",
            name_places(&places)
        );

        let finding = Finding::new(FindingKind::Duplicated, client, count, summary).at(places);
        let cause = "The program probably read records again whose offsets it had not committed.";
        findings.push(
            finding
                .failing(facts.expected.is_exactly_once)
                .probably(cause)
                .with_advice(AdviceKind::Transactions),
        );
    }

    findings
}

/// Returns the client that last wrote to `output`, or else the one that first read `input`.
fn program_client(facts: &ReportInput, input: &str, output: &str) -> Option<ClientIndex> {
    let is_in =
        |partition, topic: &str| facts.logs.get(partition).is_some_and(|log| log.topic == topic);

    let writer = facts
        .appends()
        .filter(|(_, append)| is_in(&append.partition, output))
        .filter_map(|(event, _)| event.client)
        .last();
    if writer.is_some() {
        return writer;
    }

    facts
        .fetches()
        .filter(|(_, fetch)| is_in(&fetch.partition, input))
        .find_map(|(event, _)| event.client)
}

/// Counts the keys of the input that the topic `output` has only in open or aborted transactions.
fn count_uncommitted(
    facts: &ReportInput,
    output: &str,
    inputs: &KeyPlaces<'_>,
    outputs: &KeyPlaces<'_>,
) -> usize {
    let records =
        facts.logs.values().filter(|log| log.topic == output).flat_map(|log| &log.records);
    let written: HashSet<_> = records.filter_map(|record| record.key.as_ref()).collect();
    inputs.keys().filter(|key| !outputs.contains_key(*key) && written.contains(*key)).count()
}

/// The number of these records that no fetch has returned, although one began at a later offset.
fn count_jumped(facts: &ReportInput, records: &[RecordPlace]) -> usize {
    let fetches = fetches_by_partition(facts);
    let gaps_of = |(partition, fetches): (&JournalPartition, &Fetches<'_>)| {
        let furthest = fetches.iter().map(|(_, fetch)| fetch.from).max().unwrap_or(0);
        (*partition, unsent(0..furthest, fetches))
    };
    let gaps: BTreeMap<_, _> = fetches.iter().map(gaps_of).collect();

    let is_in_gap = |RecordPlace { partition, offset }: &&RecordPlace| {
        gaps.get(partition).is_some_and(|gaps| gaps.iter().any(|gap| gap.contains(offset)))
    };
    records.iter().filter(is_in_gap).count()
}

/// Adds the most likely cause to a finding about missing keys. `known` is the number of records
/// that other findings report as lost or skipped.
fn explain_missing(
    facts: &ReportInput,
    finding: Finding,
    missing: &[RecordPlace],
    known: u64,
) -> Finding {
    if known >= finding.count {
        return finding.probably("They are probably the lost or skipped records.");
    }

    let jumped = count_jumped(facts, missing);
    if jumped * 2 > missing.len() {
        let cause = format!(
            "No client was sent {jumped} of them, and a fetch began behind them: the group \
             probably had no valid offset."
        );
        return finding.probably(cause).with_advice(AdviceKind::OffsetReset);
    }

    let committed: BTreeMap<_, _> =
        commits(facts).map(|(_, commit)| (commit.partition, commit.offset)).collect();
    let passed = missing
        .iter()
        .filter(|place| committed.get(&place.partition) > Some(&place.offset))
        .count();
    if passed == 0 {
        return finding.because(
            "No commit has passed them: the program has not handled them yet, or does not commit.",
        );
    }
    if passed * 2 < missing.len() {
        return finding.because(format!(
            "A commit has passed only {passed} of them: the program has not finished the others."
        ));
    }

    let fact = format!("A commit has passed {passed} of them.");
    if facts.has_crashed(None, 0, facts.journal.now) {
        let cause = format!(
            "{fact} The program probably commits before its output is acknowledged, and the crash \
             came in between."
        );
        finding.probably(cause).with_advice(AdviceKind::CommitAfterWork)
    } else {
        finding
            .probably(format!("{fact} Their sends probably failed unseen, or were never made."))
            .with_advice(AdviceKind::CheckDeliveries)
    }
}
