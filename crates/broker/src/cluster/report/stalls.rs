//! Finds the times in which a client did not work, although the cluster could serve it.
//!
//! A pause is a stall only if there was work: the record that ends it was created earlier, or was
//! in the log earlier. It must also overlap a fault, and be much longer than the client's pauses
//! without faults. The time in which the cluster could not serve it does not count, nor the time
//! that a slow reader needs for the records that it has.

use std::collections::{BTreeMap, HashMap};
use std::ops::Range;

use milena_protocol::ErrorCode;

use super::advice::AdviceKind;
use super::facts::{ReportInput, count_of, seconds};
use super::types::{Evidence, Finding, FindingKind};
use crate::faults::journal::{
    ClientAction, ClientIndex, ClientRole, FaultScope, JournalEvent, JournalPartition, Millis,
    SeenFault, SeenFetch, to_millis,
};

/// A shorter stall is reported only if it is above the caller's limit.
const MIN_STALL: Millis = 2_000;
/// A client's usual pauses count as known after this many successes without a fault. Before that,
/// no pause is reported.
const MIN_SAMPLES: u32 = 3;
/// A client that gives up on a silent broker sooner has a short timeout already, and needs no
/// advice.
const LONG_TIMEOUT: Millis = 9_000;
/// A reader may need this many times its average time for a record. The average includes the
/// records that never had to wait.
const PACE_MARGIN: u64 = 3;

/// The time before a success.
#[derive(Debug, Clone, Copy)]
struct Pause {
    client: ClientIndex,
    measure: WorkIndicator,
    partition: JournalPartition,
    broker: i32,
    /// Since when the client had work to do.
    wanted_at: Millis,
    /// The success before this one.
    previous_at: Millis,
    /// The number of offsets that a reader received with its previous fetch from this partition.
    previous_offsets: u64,
    at: Millis,
    /// Whether the client needs a coordinator.
    is_coordinated: bool,
}

impl Pause {
    fn length(&self) -> Millis {
        self.at.saturating_sub(self.wanted_at)
    }

    fn overlaps_fault(&self, facts: &ReportInput) -> bool {
        facts.journal.faults.iter().any(|fault| {
            if fault.from > self.at {
                return false;
            }

            // After its first success following a fault, a client may need a long time for its
            // backlog. That is work, not a stall.
            fault.to.is_none_or(|to| self.previous_at <= to && self.wanted_at <= to + MIN_STALL)
        })
    }
}

/// How the cluster knows that the client had work.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum WorkIndicator {
    /// The timestamp of a batch.
    RecordAge,
    /// A guess: the client wrote steadily, and then to no partition.
    Silence,
    /// The records were in the log.
    Backlog,
}

/// A pause that is long enough to be reported.
#[derive(Debug, Clone, Copy)]
struct Stall {
    pause: Pause,
    /// The start of the pause, moved forward by the time for which the client is excused.
    since: Millis,
}

impl Stall {
    fn length(&self) -> Millis {
        self.pause.at.saturating_sub(self.since)
    }
}

/// The pauses of a client outside of faults.
#[derive(Default)]
struct UsualPauses {
    samples: u32,
    longest: Millis,
}

/// The stalls of each client, by the way in which they were detected.
type StallsByClient = BTreeMap<(ClientIndex, WorkIndicator), Vec<Stall>>;

/// Finds the pauses that are at least `floor` long, and twice as long as the client's usual ones.
fn find_stalls(facts: &ReportInput, floor: Millis) -> StallsByClient {
    let pauses = pauses(facts);
    let mut usual = HashMap::<(ClientIndex, WorkIndicator), UsualPauses>::new();
    let mut busy = HashMap::<ClientIndex, Vec<Range<Millis>>>::new();
    let mut stalls = StallsByClient::new();

    for &pause in &pauses {
        let usual = usual.entry((pause.client, pause.measure)).or_default();
        if !pause.overlaps_fault(facts) {
            usual.samples += 1;
            usual.longest = usual.longest.max(pause.length());
            continue;
        }

        let threshold = floor.max(usual.longest.saturating_mul(2));
        let is_long = |since: Millis| pause.at.saturating_sub(since) >= threshold;
        let waits_since = pause.wanted_at.max(pause.previous_at);
        if usual.samples < MIN_SAMPLES || !is_long(waits_since) {
            continue;
        }

        // Leave out the time in which the cluster could not serve the client, and the time in which
        // a reader was busy with its earlier records.
        let mut since = waits_since.max(servable_at(facts, &pause));
        if pause.measure == WorkIndicator::Backlog {
            let times = busy
                .entry(pause.client)
                .or_insert_with(|| busy_times(facts, &pauses, pause.client));
            let overlaps = times
                .iter()
                .map(|time| time.end.min(pause.at).saturating_sub(time.start.max(since)));
            since += overlaps.sum::<Millis>();
        }

        if is_long(since) {
            stalls.entry((pause.client, pause.measure)).or_default().push(Stall { pause, since });
        }
    }

    stalls
}

pub(super) fn stalled(facts: &ReportInput) -> Vec<Finding> {
    let limit = facts.expected.max_stall.map(to_millis);
    let floor = limit.map_or(MIN_STALL, |limit| limit.saturating_add(1).min(MIN_STALL));
    let stalls = find_stalls(facts, floor);

    let longest = |stalls: &[Stall]| stalls.iter().map(Stall::length).max().unwrap_or(0);
    let certain = stalls.iter().filter(|((_, measure), _)| *measure != WorkIndicator::Silence);
    let longest_certain = certain.map(|(_, stalls)| longest(stalls)).max().unwrap_or(0);

    // A program that reads nothing also writes nothing, so a silent producer is usually only the
    // consequence of another stall. Report it only if it is more than twice as long as each of
    // those.
    let reported = stalls.iter().filter(|((_, measure), stalls)| {
        *measure != WorkIndicator::Silence || longest(stalls) > longest_certain * 2
    });

    let mut findings: Vec<_> = reported.filter_map(|(_, stalls)| describe(facts, stalls)).collect();
    for finding in &mut findings {
        finding.fails = limit.is_some_and(|limit| finding.count > limit);
    }
    findings
}

/// Returns the times in which a reader may have been busy with the records that it was sent. They
/// do not overlap.
///
/// The reader's pace is the time for which it lets new records wait while there is no fault,
/// divided by the number of records in its previous fetch. At 10 ms per record, a fetch of 500
/// records excuses up to 15 s: 5 s times [`PACE_MARGIN`].
fn busy_times(facts: &ReportInput, pauses: &[Pause], client: ClientIndex) -> Vec<Range<Millis>> {
    let own = || {
        pauses.iter().filter(|pause| {
            (pause.client, pause.measure) == (client, WorkIndicator::Backlog)
                && pause.previous_offsets > 0
        })
    };

    let mut waited = 0;
    let mut offsets = 0;
    for pause in own().filter(|pause| !pause.overlaps_fault(facts)) {
        waited += pause.length();
        offsets += pause.previous_offsets;
    }
    let time_for = |count: u64| count.saturating_mul(waited * PACE_MARGIN) / offsets.max(1);

    // Assume that the program writes output for each record if the clients wrote at least half as
    // many records as were counted above.
    let written = || facts.appends().filter(|(event, _)| event.client.is_some());
    let writes_each_record =
        written().map(|(_, append)| append.records()).sum::<u64>() * 2 >= offsets;
    let writes: Vec<Millis> = written().map(|(event, _)| event.at).collect();

    // A reader that soon takes the next records of a partition is not behind.
    let behind = own().filter(|pause| pause.length() >= MIN_STALL / 2).map(|pause| {
        let start = pause.previous_at;
        let mut end = pause.at.min(start.saturating_add(time_for(pause.previous_offsets)));

        // A program that writes output for each record is no longer busy when its output ends.
        // Follow the writes after `start` up to the first long gap between two of them.
        if writes_each_record {
            let mut last = start;
            let gap = MIN_STALL.max(time_for(1));
            for &at in &writes[writes.partition_point(|at| *at <= start)..] {
                if last >= end || at - last >= gap {
                    break;
                }
                last = at;
            }
            end = end.min(last + gap / 2);
        }
        start..end
    });

    let mut times: Vec<_> = behind.collect();
    times.sort_by_key(|time| time.start);
    times.dedup_by(|next, joined| {
        let overlaps = next.start <= joined.end;
        if overlaps {
            joined.end = joined.end.max(next.end);
        }
        overlaps
    });
    times
}

/// Returns the pause before each successful write and fetch of a client, in the order of time.
fn pauses(facts: &ReportInput) -> Vec<Pause> {
    // For each partition, when each batch was appended, by its last offset.
    let mut appended = HashMap::<JournalPartition, BTreeMap<i64, Millis>>::new();
    // The last success of a client in a partition, or with `None` in any partition.
    let mut last = HashMap::<(ClientIndex, ClientRole, Option<JournalPartition>), Millis>::new();
    // The number of offsets in a client's last fetch from a partition.
    let mut last_sent = HashMap::<(ClientIndex, JournalPartition), u64>::new();
    let mut pauses = Vec::new();

    for JournalEvent { at, client, broker, action } in &facts.journal.events {
        if let ClientAction::Append(append) = action
            && !append.is_duplicate
        {
            appended.entry(append.partition).or_default().insert(*append.offsets.end(), *at);
        }

        let Some(client) = *client else { continue };
        let at = *at;
        let previous_offsets = match action {
            ClientAction::Fetch(fetch) => {
                last_sent.insert((client, fetch.partition), fetch.to.abs_diff(fetch.from))
            }
            _ => None,
        };
        let mut add = |measure, partition, wanted_at, previous_at, is_coordinated| {
            pauses.push(Pause {
                client,
                measure,
                partition,
                broker: *broker,
                wanted_at,
                previous_at,
                previous_offsets: previous_offsets.unwrap_or(0),
                at,
                is_coordinated,
            });
        };

        match action {
            ClientAction::Append(append) => {
                let created_at = facts.time_of(append.created_at_unix_ms);
                let previous =
                    last.insert((client, ClientRole::Writer, Some(append.partition)), at);
                // A timestamp from before the journal, or none, does not tell when the client had
                // the record.
                if created_at > 0 {
                    add(
                        WorkIndicator::RecordAge,
                        append.partition,
                        created_at,
                        previous.unwrap_or(created_at),
                        append.is_transactional,
                    );
                }
                if let Some(previous) = last.insert((client, ClientRole::Writer, None), at) {
                    let is_coordinated = true;
                    add(
                        WorkIndicator::Silence,
                        append.partition,
                        previous,
                        previous,
                        is_coordinated,
                    );
                }
            }
            ClientAction::Fetch(fetch) => {
                // There is no pause before a client's first fetch from a partition, because another
                // member may have owned the partition until then.
                let previous = last.insert((client, ClientRole::Reader, Some(fetch.partition)), at);
                let batch = appended
                    .get(&fetch.partition)
                    .and_then(|batches| batches.range(fetch.from..).next());
                if let Some(previous) = previous
                    && let Some((_, appended_at)) = batch
                    && fetch.to > fetch.from
                {
                    let wanted_at = previous.max(*appended_at).max(stable_at(facts, fetch));
                    let is_coordinated = true;
                    add(
                        WorkIndicator::Backlog,
                        fetch.partition,
                        wanted_at,
                        previous,
                        is_coordinated,
                    );
                }
            }
            _ => {}
        }
    }

    pauses
}

/// When the last transaction ended that kept a `read_committed` consumer from this fetch's records.
fn stable_at(facts: &ReportInput, fetch: &SeenFetch) -> Millis {
    if !fetch.reads_committed {
        return 0;
    }
    let Some(log) = facts.logs.get(&fetch.partition) else { return 0 };

    let blocking = log.transactions.iter().filter(|txn| txn.offsets.contains(&fetch.from));
    let markers = blocking.filter_map(|txn| txn.marker);
    markers.map(|marker| facts.time_of(marker.timestamp)).max().unwrap_or(0)
}

/// Since when the cluster could have served the request that ends a pause.
fn servable_at(facts: &ReportInput, pause: &Pause) -> Millis {
    let journal = &facts.journal;
    // Each new leader epoch counts, even with the same leader, because a write with acks=all also
    // has to wait until a dead follower has left the ISR.
    let elections = journal.leaders.iter().filter(|seen| {
        seen.partition == pause.partition || (seen.is_internal && pause.is_coordinated)
    });

    let faults = journal
        .faults
        .iter()
        .filter(|fault| fault.from <= pause.at && affects(facts, fault, pause));

    let first = journal.events.partition_point(|event| event.at < pause.previous_at);
    let lacks_replicas = |event: &&JournalEvent| match event.action {
        ClientAction::Refusal { partition, code: ErrorCode::NOT_ENOUGH_REPLICAS, .. } => {
            partition == pause.partition
        }
        _ => false,
    };
    let refusals = journal.events[first..]
        .iter()
        .take_while(|event| event.at <= pause.at)
        .filter(lacks_replicas);

    let times = elections
        .map(|seen| seen.at)
        .filter(|at| *at <= pause.at)
        .chain(refusals.map(|event| event.at));
    let end_of = |fault: &SeenFault| fault.to.map_or(pause.at, |to| to.min(pause.at));
    times.chain(faults.map(end_of)).max().unwrap_or(0)
}

fn affects(facts: &ReportInput, fault: &SeenFault, pause: &Pause) -> bool {
    match &fault.scope {
        FaultScope::Nothing => false,
        FaultScope::Brokers(ids) => ids.contains(&pause.broker),
        FaultScope::BlackHole(id) | FaultScope::NotRunning(id) => *id == pause.broker,
        FaultScope::AllBrokers | FaultScope::Crash => true,
        FaultScope::Client(id) => facts.name(pause.client).id == *id,
    }
}

/// Whether the partition had another leader or none during a pause.
fn has_moved(facts: &ReportInput, pause: &Pause) -> bool {
    let leaders = || facts.journal.leaders.iter().filter(|seen| seen.partition == pause.partition);
    let before = leaders().rfind(|seen| seen.at <= pause.previous_at);
    let during = leaders().filter(|seen| (pause.previous_at..=pause.at).contains(&seen.at));
    before.into_iter().chain(during).any(|seen| seen.leader != pause.broker)
}

/// Describes the longest of a client's stalls. The evidence is the longest stall of each partition.
fn describe(facts: &ReportInput, stalls: &[Stall]) -> Option<Finding> {
    let mut worst = BTreeMap::<JournalPartition, Stall>::new();
    for stall in stalls {
        let known = worst.entry(stall.pause.partition).or_insert(*stall);
        if stall.length() > known.length() {
            *known = *stall;
        }
    }

    let mut worst: Vec<Stall> = worst.values().copied().collect();
    worst.sort_by_key(|stall| std::cmp::Reverse(stall.length()));
    let to_place = |stall: &Stall| Evidence {
        from_ms: Some(stall.since),
        ..facts.place(stall.pause.partition, None, Some(stall.pause.at))
    };

    let (stall, others) = worst.split_first()?;
    let pause = stall.pause;
    let name = facts.name(stall.pause.client);
    let time = seconds(stall.length());
    let place = to_place(stall);
    let after = if has_moved(facts, &pause) {
        "after it had a new leader"
    } else {
        "although its leader was there"
    };

    let mut summary = match pause.measure {
        WorkIndicator::RecordAge => format!("{name} wrote nothing to {place} for {time} {after}."),
        WorkIndicator::Backlog => format!("{name} read nothing from {place} for {time} {after}."),
        WorkIndicator::Silence => {
            format!("{name} wrote nothing for {time} while the cluster could serve it.")
        }
    };

    let untouched = others.iter().filter(|stall| !has_moved(facts, &stall.pause)).count() as u64;
    if untouched > 0 && pause.measure != WorkIndicator::Silence {
        summary = format!(
            "{summary} It also stalled on {} whose leader did not change.",
            count_of(untouched, "partition")
        );
    }

    let finding = Finding::new(FindingKind::Stalled, Some(name), stall.length(), summary)
        .at(worst.iter().map(to_place).collect());
    Some(explain(facts, stall, finding))
}

/// Adds the probable cause of a stall, if the faults during it suggest one.
fn explain(facts: &ReportInput, stall: &Stall, finding: Finding) -> Finding {
    let pause = stall.pause;
    let faults = || {
        facts.journal.faults.iter().filter(|fault| {
            fault.from <= pause.at && fault.to.is_none_or(|to| to >= pause.previous_at)
        })
    };

    let silent = faults().find(|fault| matches!(fault.scope, FaultScope::BlackHole(_)));
    if let Some(fault @ SeenFault { scope: FaultScope::BlackHole(broker), .. }) = silent {
        let has_outlasted_fault = fault.to.is_some_and(|to| to <= pause.at);
        let end =
            if has_outlasted_fault { ", and went on only after that host was back" } else { "" };
        let finding =
            finding.probably(format!("It probably waited for the silent broker {broker}{end}."));
        if stall.length() < LONG_TIMEOUT {
            return finding;
        }

        let is_reader = pause.measure == WorkIndicator::Backlog;
        let advice_kind =
            if is_reader { AdviceKind::ReadTimeout } else { AdviceKind::WriteTimeout };
        return finding.with_advice(advice_kind);
    }

    let was_broker_hit =
        faults().any(|fault| affects(facts, fault, &pause) && !fault.scope.brokers().is_empty());
    if was_broker_hit {
        let cause =
            format!("It probably waited before it connected to broker {} again.", pause.broker);
        return finding.probably(cause).with_advice(AdviceKind::ReconnectBackoff);
    }

    if pause.measure == WorkIndicator::Silence {
        return finding
            .probably("It probably had records to write: before the fault it wrote steadily.");
    }

    finding
}
