//! Finds transactions that blocked readers, and members that ended without leaving.

use std::collections::{BTreeMap, HashMap};

use super::advice::AdviceKind;
use super::facts::{ReportInput, name_places, seconds};
use super::types::{Evidence, Finding, FindingKind};
use crate::faults::journal::{ClientAction, ClientIndex, FaultScope, Millis, SeenMember};

/// A running client's transaction is reported only if it stays open this long while there is no
/// fault.
const MIN_BLOCK: Millis = 5_000;

/// The transactions of one client that blocked readers.
#[derive(Default)]
struct BlockingTransactions {
    /// The longest time for which one of them was open.
    longest: Millis,
    is_any_open: bool,
    places: Vec<Evidence>,
}

/// Finds transactions that stayed open for a long time without a fault, or whose client has ended.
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

    let mut found = BTreeMap::<ClientIndex, BlockingTransactions>::new();
    for (partition, log) in &facts.logs {
        for txn in log.transactions.iter().filter(|txn| !txn.is_committed()) {
            let Some(first) = appends.get(&(*partition, txn.offsets.start)) else { continue };
            let Some(client) = first.client else { continue };
            let is_open = txn.marker.is_none();

            // The transaction has ended, and only its markers are still missing. They are written
            // after the response to EndTxn.
            if is_open && ended_at.get(&txn.producer_id) > Some(&first.at) {
                continue;
            }

            let end = match txn.marker {
                Some(marker) => facts.time_of(marker.timestamp),
                None => facts.journal.now,
            };
            let Some(since) = fault_free_since(facts, client, first.at, end) else { continue };
            let has_ended =
                facts.journal.clients.get(client.0).is_some_and(|client| client.has_ended);
            let is_long = end.saturating_sub(since) >= MIN_BLOCK;
            let is_abandoned = is_open && has_ended;
            if !is_long && !is_abandoned {
                continue;
            }

            let first_record = txn.offsets.start..txn.offsets.start + 1;
            let place = facts.place(*partition, Some(first_record), Some(first.at));
            let blocking = found.entry(client).or_default();
            blocking.longest = blocking.longest.max(end.saturating_sub(first.at));
            blocking.is_any_open |= is_open;
            blocking.places.push(Evidence { to_ms: Some(end), ..place });
        }
    }

    found.into_iter().map(|(client, blocking)| describe(facts, client, blocking)).collect()
}

fn describe(facts: &ReportInput, client: ClientIndex, blocking: BlockingTransactions) -> Finding {
    let BlockingTransactions { longest, is_any_open, places } = blocking;
    let name = facts.name(client);
    let time = seconds(longest);
    let named = name_places(&places);

    let summary = if is_any_open {
        format!("{name} left a transaction open, for {time} so far: {named}.")
    } else {
        format!("{name} left a transaction open for {time}, until it was aborted: {named}.")
    };
    let cause =
        "Consumers with isolation.level=read_committed get no later record while it is open.";
    Finding::new(FindingKind::LeftOpen, Some(name), longest, summary)
        .at(places)
        .because(cause)
        .with_advice(AdviceKind::EndTransactions)
}

/// Returns the end of the last fault between `from` and `to`, or `from` if there was none. Returns
/// `None` if a fault lasted until `to`.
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
            // A broker fault that has not ended is no excuse if it began long before `from`,
            // because the cluster has had the time to fail over.
            (scope, None) if !scope.brokers().is_empty() && fault.from + MIN_BLOCK < from => {}
            _ => return None,
        }
    }

    Some(since)
}

/// Finds group members whose client ended without leaving the group.
pub(super) fn members(facts: &ReportInput) -> Vec<Finding> {
    let journal = &facts.journal;
    let has_not_left = |member: &&SeenMember| {
        let has_ended = journal.clients.get(member.client.0).is_some_and(|client| client.has_ended);
        let expired_at = member
            .session_timeout_ms
            .map(|timeout| member.seen_at + timeout)
            .filter(|at| *at < journal.now);

        // A member cannot leave while a fault keeps it from its coordinator, and its client later
        // rejoins with another member id. So report a member only if there was no fault between its
        // last request and its expiry.
        let until = expired_at.unwrap_or(journal.now);
        let is_fault_free =
            fault_free_since(facts, member.client, member.seen_at, until) == Some(member.seen_at);

        // A client whose member was removed learns that with its next request, and then rejoins
        // with another member id. So if the same client has a later member in this group, it has
        // not ended without leaving.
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
