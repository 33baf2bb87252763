//! Checks that no record is in a topic twice, and that the records of a producer are in the order of sending within each partition, as
//! far as its settings promise that. Records without a fixed partition have no order, because unsent ones may move to another partition.
//!
//! A topic that was created again counts as another topic. A producer may send a record with an unknown result to both.

use std::collections::BTreeMap;

use milena_protocol::Uuid;

use super::producers::{Conditions, Place, places};
use crate::history::{History, Outcome, RecordId, Sent};

pub(super) fn check(history: &History) -> Vec<String> {
    let conditions = Conditions::of_all(history);
    let mut violations = Vec::new();
    let mut seen: BTreeMap<(Uuid, RecordId), Place> = BTreeMap::new();
    // By topic, partition, machine and producer: the last record that has an order.
    let mut last: BTreeMap<(Uuid, i32, u32, u32), (u64, Place)> = BTreeMap::new();
    for place in places(history).filter(|place| !place.is_lost) {
        let Place { topic_id, partition, record, .. } = place;
        let Some(conditions) = conditions.get(&record.producer) else { continue };
        if let Some(before) = seen.insert((topic_id, record), place)
            && is_written_once(conditions)
        {
            violations.push(format!("twice: {before:?} and {place:?}"));
            continue;
        }
        let sent = history
            .sent
            .get(&record)
            .filter(|sent| sent.is_placed && has_order(sent, &place, conditions, history));
        if let Some(queued) = sent.and_then(|sent| sent.queued)
            && let Some((order, before)) =
                last.insert((topic_id, partition, record.producer, queued.client), (queued.order, place))
            && order > queued.order
        {
            violations.push(format!("out of order: {place:?} was queued before {before:?}"));
        }
    }
    violations
}

fn is_written_once(conditions: &Conditions<'_>) -> bool {
    conditions.has_sequences() || conditions.machine.promises.retries == 0 || conditions.is_undisturbed
}

/// Whether this copy of the record must be behind those that were queued before it.
fn has_order(sent: &Sent, place: &Place, conditions: &Conditions<'_>, history: &History) -> bool {
    let promises = &conditions.machine.promises;
    // With one request in flight, an attempt whose response was lost may still be written late.
    let is_acknowledged_copy = || {
        let outcome = Outcome::Acknowledged { partition: Some(place.partition), offset: Some(place.offset) };
        sent.outcome.as_ref().is_some_and(|(_, known)| *known == outcome)
            && !history.has_lost_any()
            && history.deleted.is_empty()
    };
    conditions.has_sequences()
        || conditions.is_untroubled()
        || (promises.max_in_flight == 1 && promises.acks == -1 && is_acknowledged_copy())
}
