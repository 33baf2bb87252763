//! Checks that no record is in a topic twice, and that the records of a producer are in the order of sending within each partition, as
//! far as its settings promise that.
//!
//! A topic that was recreated counts as another topic. A producer may send a record with an unknown result to both.

use std::collections::BTreeMap;

use milena_protocol::Uuid;

use super::producers::{Conditions, Place, places};
use super::verdict::{Check, Verdict};
use crate::history::{Excuse, History, Outcome, ProduceAttempt, RecordId, Sent, TOPIC};

pub(super) fn check(history: &History, verdict: &mut Verdict) {
    let conditions = Conditions::of_all(history);
    let mut first_copies: BTreeMap<(Uuid, RecordId), Place> = BTreeMap::new();
    // By topic, partition, machine and producer.
    let mut sequences: BTreeMap<(Uuid, i32, u32, u32), Sequence> = BTreeMap::new();
    for place in places(history).filter(|place| !place.is_lost) {
        let Place { topic_id, partition, record, .. } = place;
        let (Some(conditions), Some(sent)) = (conditions.get(&record.producer), history.sent.get(&record))
        else {
            continue;
        };
        let promises = &conditions.machine.promises;
        let forgotten = history.forgotten_during(sent);
        let forgotten = || forgotten.iter().filter(|(id, _)| *id == topic_id).map(|(_, forgotten)| forgotten);
        let earlier = first_copies.insert((topic_id, record), place);
        if promises.is_idempotent || promises.retries == 0 || conditions.is_undisturbed {
            // If the leader forgot the producer before the first copy, that is no excuse, because writing the first copy restored its
            // state.
            let excuse = forgotten().find(|forgotten| forgotten.offset > earlier.unwrap_or(place).offset);
            let violation = earlier.map(|earlier| format!("twice: {earlier:?} and {place:?}: {sent:?}"));
            let excuse = match earlier {
                Some(earlier) if is_moved_by_damage(&earlier, &place, history) => Some(Excuse::BatchMoved),
                Some(earlier)
                    if promises.skips_cluster_check
                        && has_changed_cluster(sent, &earlier, &place, history) =>
                {
                    Some(Excuse::UncheckedCluster)
                }
                _ => excuse.map(|forgotten| forgotten.cause),
            };
            verdict.judge(Check::Duplicates, excuse, violation);
            if earlier.is_some() {
                continue;
            }
        }
        let Some(queued) = sent.queued else { continue };
        let sequence = sequences.entry((topic_id, partition, record.producer, queued.client)).or_default();
        let excuse = if promises.is_idempotent || conditions.is_fault_free() {
            // The first batch that a leader accepts after forgetting the producer sets the sequence number that it expects next. If that
            // batch was queued before this record, the leader protects the record's order again.
            let is_overtaken = |offset| sequence.first_order_from(offset) > Some(queued.order);
            // After a record has failed, the producer goes on in a new epoch. Only the memory of that epoch stops a delayed copy of the record.
            let has_failed = matches!(sent.outcome, Some((_, Outcome::Failed(_))));
            let overtaker = sequence.newest.filter(|(order, _)| has_failed && *order > queued.order);
            let lets_it_in = |offset| {
                overtaker.is_some_and(|(_, before)| before.offset < offset && offset <= place.offset)
            };
            forgotten()
                .find(|forgotten| is_overtaken(forgotten.offset) || lets_it_in(forgotten.offset))
                .map(|forgotten| forgotten.cause)
        } else if promises.max_in_flight == 1 && promises.acks == -1 && is_acknowledged_copy(sent, &place) {
            reused_offset(sent, &place, history)
        } else {
            continue;
        };
        let overtaker = sequence.newest.filter(|(order, _)| *order > queued.order);
        if overtaker.is_none() && (excuse.is_none() || promises.is_idempotent) {
            sequence.newest = Some((queued.order, place));
        }
        sequence.written.push((place.offset, queued.order));
        let violation = overtaker
            .map(|(_, before)| format!("out of order: {place:?} was queued before {before:?}: {sent:?}"));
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

/// Whether both places are in one batch that was written once, and whose base offset disk damage has changed.
///
/// The archive normally marks the old place as lost. In a compacted topic it cannot, because the moved record has the same key and a higher
/// offset, so the old one looks compacted. A producer's retry has the same checksum too, but it follows the previous batch without a gap.
fn is_moved_by_damage(earlier: &Place, later: &Place, history: &History) -> bool {
    let Some(log) = history.archive.logs.get(&(later.topic_id, later.partition)) else { return false };
    let (Some(old), Some(new)) = (log.batch_at(earlier.offset), log.batch_at(later.offset)) else {
        return false;
    };
    let (old, new) = (old.header(), new.header());
    let is_same_batch = earlier.partition == later.partition
        && (old.crc, old.partition_leader_epoch) == (new.crc, new.partition_leader_epoch);
    let follows_gap = old.base_offset < new.base_offset && log.batch_at(new.base_offset - 1).is_none();
    !history.cluster.damaged_brokers.is_empty() && is_same_batch && follows_gap
}

/// Whether the copies have different producer ids, and the cluster was replaced before the last attempt. A producer asks for a new id when it learns of that,
/// and sends the batches without a response again. docs/limits.md lists the duplicate that this can cause.
fn has_changed_cluster(sent: &Sent, earlier: &Place, later: &Place, history: &History) -> bool {
    let producer_id = |place: &Place| {
        let log = history.archive.logs.get(&(place.topic_id, place.partition))?;
        Some(log.batch_at(place.offset)?.header().producer_id)
    };
    let follows_wipe = |attempt: &ProduceAttempt| history.cluster.wipes.iter().any(|at| *at <= attempt.at);
    sent.attempts.last().is_some_and(follows_wipe) && producer_id(earlier) != producer_id(later)
}

/// Whether this is the copy of the record that was acknowledged. With one request in flight, only the acknowledged copies have an order. An
/// attempt whose response was lost may still be written late.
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
