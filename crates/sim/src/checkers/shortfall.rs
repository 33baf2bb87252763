//! Finds the producers that have not delivered each record once and in order, whatever their settings promise. That is no error, but
//! `no_harm` compares it between two runs.

use std::collections::{BTreeMap, BTreeSet};

use milena::{ErrorCode, ErrorKind};

use super::order;
use super::producers::{Conditions, Place, places};
use crate::history::{Failure, History, Outcome, ProducerHistory};

/// Whether each record that a producer has reported as sent is in the log.
pub(crate) fn has_lost_nothing(history: &History, producer: u32) -> bool {
    let committed: BTreeSet<_> = places(history).map(|place| place.record).collect();
    let mut own = history.sent.iter().filter(|(id, _)| id.producer == producer);
    own.all(|(id, sent)| {
        committed.contains(id) || !matches!(sent.outcome, Some((_, Outcome::Acknowledged { .. })))
    })
}

/// One example for each such producer.
pub(crate) fn shortfalls(history: &History) -> BTreeMap<u32, String> {
    let conditions = Conditions::of_all(history);
    let committed: BTreeSet<_> = places(history).map(|place| place.record).collect();
    // Without idempotence, each lost response costs a duplicate. Which request gets one is luck that no schedule changes.
    let is_compared = |producer| {
        let machine = history.producers.get(&producer);
        machine.is_some_and(|machine| machine.promises.is_idempotent || !machine.world.has_bad_connections)
    };
    // Whether a record may have a later copy is decided below. That copy has no order.
    let mut first_copies = BTreeMap::new();
    for place in places(history).filter(|place| !place.is_lost) {
        first_copies.entry((place.topic_id, place.record)).or_insert(place.offset);
    }
    let has_order = |_: &_, place: &Place| {
        is_compared(place.record.producer)
            && first_copies.get(&(place.topic_id, place.record)) == Some(&place.offset)
    };
    // A broker that has forgotten the producer writes an early retry too (docs/produce.md).
    let is_once = |producer| {
        let is_forgotten =
            |of: &Conditions<'_>| of.machine.promises.is_idempotent && of.machine.world.expires_producers;
        let accepts_duplicates = |of: &Conditions<'_>| of.machine.promises.accepts_duplicates;
        is_compared(producer)
            && !conditions.get(&producer).is_some_and(|of| is_forgotten(of) || accepts_duplicates(of))
    };
    let mut found = BTreeMap::from_iter(order::find(history, is_once, has_order));
    // Which request gets an injected error depends on the number of earlier requests, so it is luck that no schedule changes.
    let is_injected = |producer, failure: &Failure| {
        history
            .injected_errors
            .iter()
            .any(|(client, _, code)| *client == producer && failure.code == Some(*code))
    };
    for (id, sent) in history.sent.iter().rev() {
        let is_short = match sent.outcome.as_ref().map(|(_, outcome)| outcome) {
            // Records for a broker with a fault get only a part of the buffer (docs/limits.md).
            Some(Outcome::Failed(failure)) if failure.kind == ErrorKind::BufferFull => {
                let is_limited = failure.text.contains("milena.suspect.memory.percent");
                history.producers.get(&id.producer).is_some_and(|machine| {
                    !(machine.promises.has_own_suspect_limit || is_limited && machine.world.has_faults)
                })
            }
            // With few retries, every producer gives up that sends while a partition has no working leader. A slower one may miss that time.
            Some(Outcome::Failed(failure))
                if failure.code.is_some_and(lacks_leader)
                    && history.producers.get(&id.producer).is_some_and(|machine| {
                        machine.world.has_faults && machine.promises.retries < 100
                    }) =>
            {
                false
            }
            // The record may be for a partition that the new topic lacks.
            Some(Outcome::Failed(failure))
                if failure.kind == ErrorKind::Timeout && !history.deleted.is_empty() =>
            {
                false
            }
            // Kafka's producer fails too as soon as enough batches are ready for one request.
            Some(Outcome::Failed(failure))
                if matches!(failure.kind, ErrorKind::Timeout | ErrorKind::Unreachable)
                    && conditions.get(&id.producer).is_some_and(|of| !of.fits_connection) =>
            {
                false
            }
            Some(Outcome::Failed(failure)) if !failure.is_retriable && is_injected(id.producer, failure) => {
                false
            }
            Some(Outcome::Failed(failure)) => {
                conditions.get(&id.producer).is_some_and(|conditions| !conditions.explains(sent, failure))
            }
            // With fewer acks, a fault loses whatever happens to be under way.
            Some(Outcome::Acknowledged { .. }) => {
                let is_safe =
                    |machine: &ProducerHistory| machine.promises.acks == -1 || !machine.world.has_faults;
                !committed.contains(id) && history.producers.get(&id.producer).is_some_and(is_safe)
            }
            None => false,
        };
        if is_short {
            found.insert(id.producer, format!("{id:?}: {sent:?}"));
        }
    }
    found
}

fn lacks_leader(code: ErrorCode) -> bool {
    code.is_invalid_metadata()
        || matches!(code, ErrorCode::NOT_ENOUGH_REPLICAS | ErrorCode::NOT_ENOUGH_REPLICAS_AFTER_APPEND)
}
