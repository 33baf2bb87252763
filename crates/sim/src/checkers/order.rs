//! Checks that no record is in a topic twice, and that the records of a producer are in the order
//! of sending within each partition, as far as its settings promise that.

use std::collections::BTreeMap;

use super::producers::{Conditions, Place, places};
use super::verdict::{Check, Verdict};
use crate::history::{History, Outcome, RecordId, Sent};

pub(super) fn check(history: &History, verdict: &mut Verdict) {
    let conditions = Conditions::of_all(history);
    let mut first_copies: BTreeMap<RecordId, Place> = BTreeMap::new();
    // By partition, machine and producer.
    let mut sequences: BTreeMap<(i32, u32, u32), Sequence> = BTreeMap::new();
    for place in places(history) {
        let Place { partition, record, .. } = place;
        let (Some(conditions), Some(sent)) =
            (conditions.get(&record.producer), history.sent.get(&record))
        else {
            continue;
        };
        let promises = &conditions.machine.promises;
        let forgotten = history.forgotten_during(sent);
        let earlier = first_copies.insert(record, place);
        if promises.is_idempotent || promises.retries == 0 || conditions.is_undisturbed {
            // If the leader forgot the producer before the first copy, that is no excuse, because
            // writing the first copy restored its state. Nor is it one if it did so only after the
            // second copy.
            let excuse = forgotten.iter().find(|forgotten| match earlier {
                Some(earlier) => (earlier.offset + 1..=place.offset).contains(&forgotten.offset),
                None => forgotten.offset > place.offset,
            });
            let violation =
                earlier.map(|earlier| format!("twice: {earlier:?} and {place:?}: {sent:?}"));
            verdict.judge(Check::Duplicates, excuse.map(|forgotten| forgotten.cause), violation);
            if earlier.is_some() {
                continue;
            }
        }
        let Some(queued) = sent.queued else { continue };
        let sequence = sequences.entry((partition, record.producer, queued.client)).or_default();
        let excuse = if promises.is_idempotent || conditions.is_fault_free() {
            // The first batch that a leader accepts after forgetting the producer sets the sequence
            // number that it expects next. If that batch was queued before this record, the leader
            // protects the record's order again.
            let is_overtaken = |offset| sequence.first_order_from(offset) > Some(queued.order);
            // After a record has failed, the producer goes on in a new epoch. Only the memory of
            // that epoch stops a delayed copy of the record.
            let has_failed = matches!(sent.outcome, Some((_, Outcome::Failed(_))));
            let overtaker =
                sequence.newest.filter(|(order, _)| has_failed && *order > queued.order);
            let lets_it_in = |offset| {
                overtaker
                    .is_some_and(|(_, before)| before.offset < offset && offset <= place.offset)
            };
            forgotten
                .iter()
                .find(|forgotten| is_overtaken(forgotten.offset) || lets_it_in(forgotten.offset))
                .map(|forgotten| forgotten.cause)
        } else if promises.max_in_flight == 1
            && promises.acks == -1
            && is_acknowledged_copy(sent, &place)
        {
            None
        } else {
            continue;
        };
        let overtaker = sequence.newest.filter(|(order, _)| *order > queued.order);
        if overtaker.is_none() && (excuse.is_none() || promises.is_idempotent) {
            sequence.newest = Some((queued.order, place));
        }
        sequence.written.push((place.offset, queued.order));
        let violation = overtaker.map(|(_, before)| {
            format!("out of order: {place:?} was queued before {before:?}: {sent:?}")
        });
        verdict.judge(Check::Order, excuse, violation);
    }
}

/// The records of one producer in one partition, as far as the check has come.
#[derive(Default)]
struct Sequence {
    /// The offset of each record, and its position in the order of queueing.
    written: Vec<(i64, u64)>,
    /// The record that was queued last, with that position.
    newest: Option<(u64, Place)>,
}

impl Sequence {
    /// The position in the order of queueing of the first record at or after an offset.
    fn first_order_from(&self, offset: i64) -> Option<u64> {
        let index = self.written.partition_point(|(written, _)| *written < offset);
        self.written.get(index).map(|(_, order)| *order)
    }
}

/// Whether this is the copy of the record that was acknowledged. With one request in flight, only
/// the acknowledged copies have an order. An attempt whose response was lost may still be written
/// late.
fn is_acknowledged_copy(sent: &Sent, place: &Place) -> bool {
    let outcome =
        Outcome::Acknowledged { partition: Some(place.partition), offset: Some(place.offset) };
    sent.outcome.as_ref().is_some_and(|(_, known)| *known == outcome)
}
