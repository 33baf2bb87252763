//! [`derive_report`]: the pure function from the facts to the report.

use std::collections::BTreeMap;

use super::facts::{ReportInput, count_of, seconds};
use super::types::{
    ClientRate, ClientSummary, FaultSpan, Finding, FindingKind, LeaderChange, Report, Timeline,
    Verdict,
};
use super::{left_open, reads, stalls, writes};
use crate::cluster::scenario::PlayedScenario;
use crate::faults::journal::{ClientAction, ClientIndex};

/// The timeline has at most this many steps. The length of a step is a multiple of [`MIN_STEP_MS`].
const MAX_STEPS: u64 = 600;
const MIN_STEP_MS: u64 = 250;

/// Builds the report. `gaps` names the evidence that could not be collected.
pub(super) fn derive_report(facts: &ReportInput, mut gaps: Vec<String>) -> Report {
    let mut findings = writes::lost(facts, &mut gaps);
    findings.extend(writes::written_twice(facts));
    findings.extend(reads::skipped(facts));
    for (input, output) in &facts.expected.keys {
        let compared = reads::compare_keys(facts, (input, output), &findings, &mut gaps);
        findings.extend(compared);
    }
    findings.extend(stalls::stalled(facts));
    findings.extend(left_open::transactions(facts));
    findings.extend(left_open::members(facts));
    findings.extend(facts.scenarios.iter().filter_map(scenario_finding));
    findings.sort_by_key(|finding| (!finding.fails, finding.kind));

    if facts.journal.dropped > 0 {
        gaps.push(format!(
            "the journal was full, and has dropped {}: use a shorter run",
            count_of(facts.journal.dropped, "event")
        ));
    }

    let (clients, timeline) = summarize(facts);
    if clients.is_empty() && findings.is_empty() && gaps.is_empty() {
        let summary = "No client wrote or read a record since the journal started.".to_owned();
        findings.push(Finding::new(FindingKind::NotTested, None, 0, summary));
    }

    let verdict_of = |finding: &Finding| match finding.kind {
        _ if finding.fails => Verdict::Failed,
        FindingKind::NotTested => Verdict::NotTested,
        FindingKind::Stalled => Verdict::Slow,
        _ => Verdict::Passed,
    };
    let best_possible = if gaps.is_empty() { Verdict::Passed } else { Verdict::Incomplete };
    let verdict = findings.iter().map(verdict_of).fold(best_possible, Verdict::max);

    Report {
        verdict,
        started_at_unix_ms: facts.journal.started_at_unix_ms,
        duration_ms: facts.journal.now,
        scenarios: facts.scenarios.clone(),
        findings,
        gaps,
        clients,
        timeline,
    }
}

fn scenario_finding(played: &PlayedScenario) -> Option<Finding> {
    if let Some(reason) = &played.not_tested {
        let summary = format!("{} was not tested: {reason}.", played.scenario);
        return Some(Finding::new(FindingKind::NotTested, None, 0, summary));
    }

    let (client, waited) = played.stalled_client.as_ref()?;
    let summary = format!(
        "{client} did not work again within {} after {} had healed.",
        seconds(*waited),
        played.scenario
    );
    let finding =
        Finding::new(FindingKind::Stalled, Some(client.clone()), *waited, summary).failing(true);
    Some(finding.probably("It probably took an error as fatal, unless it had nothing more to do."))
}

fn summarize(facts: &ReportInput) -> (Vec<ClientSummary>, Timeline) {
    let journal = &facts.journal;
    let step_ms = (journal.now / MAX_STEPS / MIN_STEP_MS + 1) * MIN_STEP_MS;
    let step_of = |at: u64| usize::try_from(at.min(journal.now) / step_ms).unwrap_or(0);

    let mut clients = BTreeMap::<ClientIndex, (ClientSummary, ClientRate)>::new();
    for event in &journal.events {
        let Some(client) = event.client else { continue };
        let is_work = matches!(
            event.action,
            ClientAction::Append(_) | ClientAction::Fetch(_) | ClientAction::Commit(_)
        );
        if !is_work {
            continue;
        }

        let (summary, rate) = clients.entry(client).or_insert_with(|| {
            let name = facts.name(client);
            let steps = vec![0; step_of(journal.now) + 1];
            let rate = ClientRate {
                client: name.clone(),
                records_written: steps.clone(),
                offsets_read: steps,
            };
            (ClientSummary { name, ..ClientSummary::default() }, rate)
        });

        match &event.action {
            ClientAction::Append(append) if !append.is_duplicate => {
                summary.records_written += append.records();
                rate.records_written[step_of(event.at)] += append.records();
                summary.acks = Some(append.acks);
                summary.is_idempotent = append.producer_id >= 0;
                summary.is_transactional |= append.is_transactional;
            }
            ClientAction::Fetch(fetch) => {
                summary.offsets_read += fetch.to.abs_diff(fetch.from);
                rate.offsets_read[step_of(event.at)] += fetch.to.abs_diff(fetch.from);
                summary.reads_committed = fetch.reads_committed;
            }
            ClientAction::Commit(_) => summary.commits += 1,
            _ => {}
        }
    }

    let faults = journal.faults.iter().map(|fault| FaultSpan {
        description: fault.what.clone(),
        brokers: fault.scope.brokers().to_vec(),
        from_ms: fault.from,
        to_ms: fault.to,
    });
    let leaders = leader_changes(facts);
    let (clients, rates) = clients.into_values().unzip();
    (clients, Timeline { step_ms, faults: faults.collect(), leaders, rates })
}

/// Returns the first leader of each partition, and each change. A new epoch of the same leader is
/// not a change.
fn leader_changes(facts: &ReportInput) -> Vec<LeaderChange> {
    let mut current = BTreeMap::new();
    let mut changes = Vec::new();

    for seen in &facts.journal.leaders {
        let Some(log) = facts.logs.get(&seen.partition) else { continue };
        let previous = current.insert(seen.partition, seen.leader);
        if previous != Some(seen.leader) {
            changes.push(LeaderChange {
                at_ms: seen.at,
                topic: log.topic.clone(),
                partition: seen.partition.number,
                leader: seen.leader,
            });
        }
    }

    changes
}
