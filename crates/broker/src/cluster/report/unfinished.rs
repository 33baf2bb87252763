//! Finds clients that have stopped for good, although they have fetched all of their input.
//!
//! Many libraries fetch in the background, also while the program hangs. So only commits and writes show that it works.

use std::collections::BTreeMap;

use super::facts::{Facts, count_of, join_places, name_places};
use super::types::{Finding, FindingKind};
use crate::faults::journal::{ClientAction, JournalEvent, JournalPartition, Millis};

/// A client that commits or writes after a number of records leaves a rest. The rest may be this many times its usual step.
const STEP_MARGIN: u64 = 2;
/// The number of writes before a fault that show a steady writer.
const MIN_WRITES: u32 = 3;
/// A program can handle records in any order that were sent within this time.
const REORDER_MS: Millis = 1_000;

/// The commits in one partition. All groups count, because a program can have a new group for each start.
struct CommitProgress {
    offset: i64,
    /// The largest advance of one commit; 0 before the first one.
    step: u64,
}

pub(super) fn unfinished(facts: &Facts) -> Vec<Finding> {
    // A stuck client has a finding already.
    if facts.expected.handled.is_empty() || facts.scenarios.iter().any(|played| played.stuck.is_some()) {
        return Vec::new();
    }
    let ends = facts.journal.faults.iter().map(|fault| fault.to.unwrap_or(facts.journal.now));
    let healed_at = ends.max().unwrap_or(0);
    let commits = facts.expected.handled.iter().filter_map(|topic| stopped_commits(facts, topic, healed_at));
    commits.chain(stopped_writes(facts, healed_at)).collect()
}

fn stopped_commits(facts: &Facts, topic: &str, healed_at: Millis) -> Option<Finding> {
    let (mut partitions, mut last) = (BTreeMap::<JournalPartition, CommitProgress>::new(), None);
    for event in &facts.journal.events {
        match &event.action {
            ClientAction::Fetch(fetch)
                if facts.logs.get(&fetch.partition).is_some_and(|log| log.topic == topic) =>
            {
                partitions.entry(fetch.partition).or_insert(CommitProgress { offset: fetch.from, step: 0 });
            }
            ClientAction::Commit(commit) => {
                let progress = partitions.get_mut(&commit.partition);
                let Some(progress) = progress.filter(|progress| commit.offset > progress.offset) else {
                    continue;
                };
                // The backlog after the faults makes steps that are not the usual ones.
                if progress.step == 0 || event.at <= healed_at {
                    progress.step = progress.step.max(commit.offset.abs_diff(progress.offset));
                }
                (progress.offset, last) = (commit.offset, Some(event));
            }
            _ => {}
        }
    }
    let sent_at = |partition: &JournalPartition, offset: i64| {
        let mut fetches = facts.fetches().filter(|(_, fetch)| fetch.partition == *partition);
        fetches.find(|(_, fetch)| (fetch.from..fetch.to).contains(&offset)).map(|(event, _)| event.at)
    };
    // A member that was reset to the end of a partition never commits there.
    partitions.retain(|_, progress| progress.step > 0);
    let newest_committed_at =
        partitions.iter().filter_map(|(partition, progress)| sent_at(partition, progress.offset - 1)).max();
    let (mut rest, mut steps, mut places, mut is_any_left_behind) = (0, 0, Vec::new(), false);
    for (partition, progress) in &partitions {
        let (log, mut own_rest) = (facts.logs.get(partition)?, 0);
        let batches =
            log.batches_in(progress.offset..log.offsets.end).filter(|batch| log.is_committed(batch));
        for batch in batches {
            let offsets = batch.offsets.start.max(progress.offset)..batch.offsets.end;
            own_rest += offsets.end.abs_diff(offsets.start).min(batch.records);
            places.push(facts.place(*partition, Some(offsets), None));
        }
        (rest, steps) = (rest + own_rest, steps + progress.step);
        // The rest of a client that counts all of its records can be in one partition. But then no later record is committed.
        is_any_left_behind |= own_rest > progress.step * STEP_MARGIN
            && sent_at(partition, progress.offset)
                .is_some_and(|at| Some(at + REORDER_MS) < newest_committed_at);
    }
    let has_stopped = is_any_left_behind || rest > steps * STEP_MARGIN;
    let (last, places) = (last.filter(|_| has_stopped)?, join_places(places));
    let what =
        format!("stopped committing, with {} left: {}", count_of(rest, "record"), name_places(&places));
    let cause = "It probably hangs, while its library fetches in the background.";
    Some(stopped(facts, last, rest, &what)?.at(places).probably(cause))
}

/// Finds a program that wrote steadily until a fault, and wrote nothing after it for most of its input.
fn stopped_writes(facts: &Facts, healed_at: Millis) -> Option<Finding> {
    let began_at = facts.journal.faults.first()?.from;
    let last = facts.appends().map(|(event, _)| event).filter(|event| event.client.is_some()).last()?;
    let stopped_at = last_send_at(facts, began_at).unwrap_or(last.at);
    if stopped_at > healed_at {
        return None;
    }
    let mut positions = BTreeMap::<JournalPartition, i64>::new();
    // For each input, the new records that were sent up to the last write, and after it.
    let mut sent: BTreeMap<&str, (u64, u64)> =
        facts.expected.handled.iter().map(|topic| (topic.as_str(), (0, 0))).collect();
    // These count only the time before the first fault.
    let (mut writes, mut step, mut since_write) = (0, 0, 0);
    for event in &facts.journal.events {
        match &event.action {
            ClientAction::Fetch(fetch) => {
                let log = facts.logs.get(&fetch.partition);
                let Some((before, after)) = log.and_then(|log| sent.get_mut(log.topic.as_str())) else {
                    continue;
                };
                let position = positions.entry(fetch.partition).or_default();
                let records = u64::try_from(fetch.to - fetch.from.max(*position)).unwrap_or(0);
                *position = fetch.to.max(*position);
                *(if event.at <= stopped_at { before } else { after }) += records;
                if event.at < began_at {
                    since_write += records;
                }
            }
            ClientAction::Append(_) if event.client.is_some() && event.at < began_at && since_write > 0 => {
                (writes, step, since_write) = (writes + 1, since_write.max(step), 0);
            }
            _ => {}
        }
    }
    let was_steady = writes >= MIN_WRITES && since_write <= step * STEP_MARGIN;
    if !was_steady || sent.values().any(|(before, after)| after <= before) {
        return None;
    }
    let rest: u64 = sent.values().map(|(_, after)| after).sum();
    let records = count_of(rest, "more record");
    let what = format!("stopped writing at the fault, although the program was sent {records}");
    let cause = "It probably took an error as fatal, unless these records have no output.";
    Some(stopped(facts, last, rest, &what)?.probably(cause))
}

/// Returns the time at which the program last gave a record to its library, which can deliver it long after the program has stopped.
///
/// That is its timestamp, unless the program copies those of its input. So this is `None` if the output has kept up with the input.
fn last_send_at(facts: &Facts, fault_began_at: Millis) -> Option<Millis> {
    // Each has the records before the fault, and all records.
    let (mut input, mut output, mut newest) = ((0_u64, 0_u64), (0_u64, 0_u64), 0_u64);
    for (event, append) in facts.appends() {
        let log = facts.logs.get(&append.partition);
        let (before, all) = if event.client.is_some() {
            let created_at = facts.time_of(append.created_at_unix_ms);
            newest = newest.max(if created_at > 0 { created_at.min(event.at) } else { event.at });
            &mut output
        } else if log.is_some_and(|log| facts.expected.handled.contains(&log.topic)) {
            &mut input
        } else {
            continue;
        };
        *all += append.records();
        if event.at < fault_began_at {
            *before += append.records();
        }
    }
    let has_fallen_by_half = output.1 * input.0 * 2 < output.0 * input.1;
    has_fallen_by_half.then_some(newest)
}

/// `last` is the client's last sign of work.
fn stopped(facts: &Facts, last: &JournalEvent, records: u64, what: &str) -> Option<Finding> {
    let name = facts.name(last.client?);
    let summary = format!("{name} {what}.");
    Some(Finding::new(FindingKind::Unfinished, Some(name), records, summary))
}
