//! Checks the metadata requests of producers: an idle one creates no topic, and one that a broker keeps refusing asks another broker.

use std::time::Duration;

use crate::history::{Exchange, ExchangeKind, History, ProducerHistory};

/// A wish to create the topic ends with a response. A creation needs two requests, and each of them may be hedged.
const RESPONSES_UNTIL_IDLE: usize = 4;
/// The number of refreshes in a row that may go to a broker which refuses the records.
const USELESS_REFRESHES_MAX: usize = 4;
/// More of them are allowed for this time, in which a connection to another broker opens.
const CONNECT_TIME: Duration = Duration::from_secs(3);
/// How long a client may avoid a broker after its fault.
const SETTLING_TIME: Duration = Duration::from_secs(30);

pub(super) fn check(history: &History) -> Vec<String> {
    let mut violations = Vec::new();
    for (id, machine) in &history.producers {
        if let Some(at) = find_idle_creation(*id, machine, history) {
            violations.push(format!("an idle producer creates the topic: producer {id} at {at:?}"));
        }
        if let Some(exchange) = find_useless_refreshes(machine, history) {
            violations
                .push(format!("all refreshes go to a refusing broker: producer {id} until {exchange:?}"));
        }
    }
    violations
}

/// The time of a request that may create the topic, although no record has waited since the last responses (metadata_65).
fn find_idle_creation(id: u32, machine: &ProducerHistory, history: &History) -> Option<Duration> {
    if machine.world.has_bad_connections {
        return None;
    }
    let mut responses: Vec<Duration> = Vec::new();
    // Afterwards the program calls `partitions_for`.
    for Exchange { at, kind, .. } in
        machine.exchanges.iter().filter(|exchange| exchange.at < history.healed_at)
    {
        match kind {
            // A response without brokers is a failed refresh.
            ExchangeKind::Metadata { brokers } if !brokers.is_empty() => responses.push(*at),
            ExchangeKind::Refresh { may_create: true } => {
                let Some(since) = responses.iter().nth_back(RESPONSES_UNTIL_IDLE - 1) else { continue };
                let mut earlier = history.sent_by(id).filter(|sent| sent.at <= *at);
                if earlier.all(|sent| sent.outcome.as_ref().is_some_and(|(ended_at, _)| ended_at < since)) {
                    return Some(*at);
                }
            }
            _ => {}
        }
    }
    None
}

/// The last of many refreshes at a broker that refused records before each of them, while another broker was healthy (metadata_63).
fn find_useless_refreshes<'a>(machine: &'a ProducerHistory, history: &History) -> Option<&'a Exchange> {
    let is_healthy = |broker: i32, from: Duration, until: Duration| {
        let mut own = history.disturbances.iter().filter(|disturbance| disturbance.broker == broker);
        own.all(|disturbance| {
            until < disturbance.from || disturbance.until.saturating_add(SETTLING_TIME) < from
        })
    };
    let (mut refuser, mut known): (Option<i32>, &[i32]) = (None, &[]);
    let (mut useless, mut known_at_first): (Vec<&Exchange>, &[i32]) = (Vec::new(), &[]);
    for exchange in machine.exchanges.iter().filter(|_| !machine.world.has_bad_connections) {
        match &exchange.kind {
            ExchangeKind::Refusal => refuser = Some(exchange.broker),
            ExchangeKind::Metadata { brokers } => known = brokers,
            ExchangeKind::Refresh { .. } => {
                let is_same_streak =
                    |last: &&Exchange| last.broker == exchange.broker && exchange.at < last.at + CONNECT_TIME;
                if !useless.last().is_some_and(is_same_streak) {
                    useless.clear();
                    known_at_first = known;
                }
                if refuser.take() == Some(exchange.broker) {
                    useless.push(exchange);
                }
            }
        }
        if let [first, .., last] = useless[..]
            && useless.len() > USELESS_REFRESHES_MAX
            && last.at > first.at + CONNECT_TIME
            && known
                .iter()
                .filter(|other| known_at_first.contains(other))
                .any(|other| *other != first.broker && is_healthy(*other, first.at, exchange.at))
        {
            return Some(exchange);
        }
    }
    None
}
