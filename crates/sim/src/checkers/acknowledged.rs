//! Checks that the result of each record is true: an acknowledged one was committed at its offset,
//! and a failed one that claims to be unwritten was never committed.

use std::collections::BTreeMap;

use milena::ErrorCode;

use super::producers::{Conditions, Place, places};
use super::verdict::{Check, Verdict};
use crate::history::{History, Outcome, RecordId, Sent};

pub(super) fn check(history: &History, verdict: &mut Verdict) {
    let mut found: BTreeMap<RecordId, Vec<Place>> = BTreeMap::new();
    places(history).for_each(|place| found.entry(place.record).or_default().push(place));
    let conditions = Conditions::of_all(history);
    for (id, sent) in &history.sent {
        let Some(conditions) = conditions.get(&id.producer) else { continue };
        let places = found.get(id).map_or(&[][..], Vec::as_slice);
        let violation = judge(sent, places, conditions)
            .map(|kind| format!("{kind}: {id:?} is at {places:?}: {sent:?}"));
        verdict.judge(Check::RecordResults, None, violation);
    }
}

/// The kind of the violation, if there is one.
fn judge(sent: &Sent, places: &[Place], conditions: &Conditions<'_>) -> Option<&'static str> {
    if places
        .iter()
        .any(|place| sent.partition.is_some_and(|partition| partition != place.partition))
    {
        return Some("in another partition");
    }
    let Some(queued) = sent.queued else {
        return (!places.is_empty()).then_some("written but not queued");
    };
    let (partition, offset) = match &sent.outcome.as_ref()?.1 {
        Outcome::Failed(failure) => {
            return (!failure.maybe_written && !places.is_empty())
                .then_some("written but reported as not written");
        }
        Outcome::Acknowledged { partition, offset } => (*partition, *offset),
    };
    let machine = conditions.machine;
    let acks = machine.promises.acks;
    if acks != 0
        && !sent.has_response(ErrorCode::NONE)
        && !sent.has_response(ErrorCode::DUPLICATE_SEQUENCE_NUMBER)
    {
        return Some("made up");
    }
    // With acks=0, a producer that ends abruptly may still have records in its socket buffers that
    // it has already reported as successful.
    let is_kept = acks == -1
        || (conditions.is_fault_free() && (acks == 1 || queued.client + 1 == machine.clients));
    let is_reported = |place: &Place| {
        partition.is_none_or(|partition| partition == place.partition)
            && offset.is_none_or(|offset| offset == place.offset)
    };
    if !is_kept || places.iter().any(is_reported) {
        return None;
    }
    Some(if places.is_empty() { "lost" } else { "moved" })
}
