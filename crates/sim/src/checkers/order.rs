//! Checks that no record is in a topic twice, and that the records of a producer are in the order of sending within each partition, as
//! far as its settings promise that.
//!
//! A topic that was created again counts as another topic. A producer may send a record with an unknown result to both.

use std::collections::BTreeMap;

use milena_protocol::Uuid;

use super::producers::{Conditions, Place, places};
use super::verdict::{Check, Verdict};
use crate::history::{Excuse, History, Outcome, RecordId, Sent, TOPIC};

pub(super) fn check(history: &History, verdict: &mut Verdict) {
    let conditions = Conditions::of_all(history);
    let mut first_copies: BTreeMap<(Uuid, RecordId), Place> = BTreeMap::new();
    // By topic, partition, machine and producer: of the records so far, the one that was queued last.
    let mut newest: BTreeMap<(Uuid, i32, u32, u32), (u64, Place)> = BTreeMap::new();
    for place in places(history).filter(|place| !place.is_lost) {
        let Place { topic_id, partition, record, .. } = place;
        let (Some(conditions), Some(sent)) = (conditions.get(&record.producer), history.sent.get(&record))
        else {
            continue;
        };
        let promises = &conditions.machine.promises;
        let excuse = if promises.is_idempotent { history.forgotten_producer(sent) } else { None };
        let earlier = first_copies.insert((topic_id, record), place);
        if promises.is_idempotent || promises.retries == 0 || conditions.is_undisturbed {
            let violation = earlier.map(|earlier| format!("twice: {earlier:?} and {place:?}: {sent:?}"));
            verdict.judge(Check::Duplicates, excuse, violation);
            if earlier.is_some() {
                continue;
            }
        }
        let Some(queued) = sent.queued else { continue };
        let excuse = if promises.is_idempotent || conditions.is_untroubled() {
            excuse
        } else if promises.max_in_flight == 1 && promises.acks == -1 && is_acknowledged_copy(sent, &place) {
            reused_offset(sent, &place, history)
        } else {
            continue;
        };
        let key = (topic_id, partition, record.producer, queued.client);
        let (order, before) = newest.entry(key).or_insert((queued.order, place));
        let violation = (*order > queued.order)
            .then(|| format!("out of order: {place:?} was queued before {before:?}: {sent:?}"));
        if violation.is_none() && (excuse.is_none() || promises.is_idempotent) {
            (*order, *before) = (queued.order, place);
        }
        verdict.judge(Check::Order, excuse, violation);
    }
}

/// With one request in flight, only the acknowledged copies have an order. An attempt whose response was lost may still be written late.
fn is_acknowledged_copy(sent: &Sent, place: &Place) -> bool {
    let outcome = Outcome::Acknowledged { partition: Some(place.partition), offset: Some(place.offset) };
    sent.outcome.as_ref().is_some_and(|(_, known)| *known == outcome)
}

/// The excuse for a copy that may have the acknowledged offset only by chance, because another log has used that offset too.
fn reused_offset(sent: &Sent, place: &Place, history: &History) -> Option<Excuse> {
    if sent.attempts.len() == 1 {
        None
    } else if history.lost_from(place.topic_id, place.partition).is_some_and(|lost| lost <= place.offset) {
        Some(Excuse::LostRecords)
    } else {
        let mut others = history.archive.topic_ids(TOPIC).filter(|id| *id != place.topic_id);
        others
            .any(|id| history.archive.end_offset(id, place.partition) > place.offset)
            .then_some(Excuse::TopicRecreated)
    }
}
