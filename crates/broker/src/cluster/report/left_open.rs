//! Finds transactions that blocked readers, and members that ended without leaving.

use std::collections::{BTreeMap, HashMap};

use super::advice::AdviceKind;
use super::facts::{ReportInput, name_places, seconds};
use super::types::{Evidence, Finding, FindingKind};
use crate::faults::journal::{ClientAction, ClientIndex, FaultScope, Millis, SeenMember};

/// A running client's transaction is reported only if it stays open this long while there is no
/// fault.
const MIN_BLOCK: Millis = 5_000;

pub(super) fn transactions(facts: &ReportInput) -> Vec<Finding> {
    let transactional =
        || facts.appends().filter(|(_, append)| append.is_transactional && !append.is_duplicate);
    let appends: HashMap<_, _> = transactional()
        .map(|(event, append)| ((append.partition, *append.offsets.start()), event))
        .collect();
    let mut ended_at = HashMap::new();
    for event in &facts.journal.events {
        if let ClientAction::EndTransaction { producer_id } = event.action {
            ended_at.insert(producer_id, event.at);
        }
    }
    let mut found = BTreeMap::<ClientIndex, (Millis, bool, Vec<Evidence>)>::new();
    for (partition, log) in &facts.logs {
        for txn in log.transactions.iter().filter(|txn| !matches!(txn.end, Some((true, _)))) {
            let Some(first) = appends.get(&(*partition, txn.offsets.start)) else { continue };
            let (Some(client), is_open) = (first.client, txn.end.is_none()) else { continue };
            // The transaction has ended, and only its markers are still missing. They are written
            // after the response to EndTxn.
            if is_open && ended_at.get(&txn.producer_id) > Some(&first.at) {
                continue;
            }
            let end = txn.end.map_or(facts.journal.now, |(_, unix_ms)| facts.time_of(unix_ms));
            let Some(since) = fault_free_since(facts, client, first.at, end) else { continue };
            let has_ended =
                facts.journal.clients.get(client.0).is_some_and(|client| client.has_ended);
            if end.saturating_sub(since) >= MIN_BLOCK || (is_open && has_ended) {
                let (longest, is_any_open, places) = found.entry(client).or_default();
                *longest = (*longest).max(end.saturating_sub(first.at));
                *is_any_open = *is_any_open || is_open;
                let place = facts.place(
                    *partition,
                    Some(txn.offsets.start..txn.offsets.start + 1),
                    Some(first.at),
                );
                places.push(Evidence { to_ms: Some(end), ..place });
            }
        }
    }
    let findings = found.into_iter().map(|(client, (longest, is_open, places))| {
        let name = facts.name(client);
        let time = seconds(longest);
        let named = name_places(&places);
        let summary = match is_open {
            true => format!("{name} left a transaction open, for {time} so far: {named}."),
            false => {
                format!("{name} left a transaction open for {time}, until it was aborted: {named}.")
            }
        };
        Finding::new(FindingKind::LeftOpen, Some(name), longest, summary)
            .at(places)
            .because(
                "Consumers with isolation.level=read_committed get no later record while it is \
                open.",
            )
            .with_advice(AdviceKind::EndTransactions)
    });
    findings.collect()
}

/// The end of the last fault between two times, or the first time. `None` if a fault lasted until
/// the second one.
fn fault_free_since(
    facts: &ReportInput,
    client: ClientIndex,
    from: Millis,
    to: Millis,
) -> Option<Millis> {
    let mut since = from;
    for fault in facts.journal.faults.iter().filter(|fault| fault.from <= to) {
        match (&fault.scope, fault.to) {
            (FaultScope::Nothing, _) => {}
            (FaultScope::Client(id), _) if facts.name(client).id != *id => {}
            (_, Some(end)) if end <= to => since = since.max(end),
            // The cluster goes on without a broker that stays down.
            (scope, None) if !scope.brokers().is_empty() && fault.from + MIN_BLOCK < from => {}
            _ => return None,
        }
    }
    Some(since)
}

pub(super) fn members(facts: &ReportInput) -> Vec<Finding> {
    let journal = &facts.journal;
    let has_not_left = |member: &&SeenMember| {
        let has_ended = journal.clients.get(member.client.0).is_some_and(|client| client.has_ended);
        let expired_at = member
            .session_timeout_ms
            .map(|timeout| member.seen_at + timeout)
            .filter(|at| *at < journal.now);
        // A member that a fault keeps from its coordinator cannot leave. It joins again with
        // another id.
        let is_fault_free = fault_free_since(
            facts,
            member.client,
            member.seen_at,
            expired_at.unwrap_or(journal.now),
        ) == Some(member.seen_at);
        // A client whose member was removed learns that with its next request, and then joins with
        // another id.
        let is_successor = |other: &SeenMember| {
            (other.client, &other.group) == (member.client, &member.group)
                && other.first_seen_at > member.seen_at
        };
        let is_gone = member.has_hung_up && (has_ended || expired_at.is_some());
        member.must_leave && is_gone && is_fault_free && !journal.members.iter().any(is_successor)
    };
    let found: BTreeMap<_, _> = journal
        .members
        .iter()
        .filter(has_not_left)
        .map(|member| ((member.client, &member.group), member))
        .collect();
    let findings = found.values().map(|member| {
        let name = facts.name(member.client);
        let timeout = member.session_timeout_ms;
        let summary = format!("{name} ended without leaving group {}.", member.group);
        let time = timeout.map_or_else(String::new, |timeout| format!(" of {}", seconds(timeout)));
        Finding::new(FindingKind::LeftOpen, Some(name), timeout.unwrap_or(0), summary)
            .because(format!("Its partitions wait for its session timeout{time}."))
            .with_advice(AdviceKind::Close)
    });
    findings.collect()
}
