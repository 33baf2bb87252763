//! Checks Milena's main guarantee: when a host dies, its clients move to the new leaders without waiting for `request.timeout.ms`.
//!
//! This is the only check of speed that fails a seed. It runs only for seeds in which nothing else is wrong, because only then no other
//! cause can explain a delay.

use std::collections::BTreeMap;
use std::time::Duration;

use super::producers::places;
use super::verdict::{Check, Verdict};
use crate::history::History;

/// The time for the election of a controller and of the leaders, and for a client to notice them.
const ELECTION_TIME: Duration = Duration::from_secs(2);
/// The time for a few of a consumer's default backoffs.
const CONSUMER_BACKOFFS: Duration = Duration::from_secs(3);

pub(super) fn check(history: &History, verdict: &mut Verdict) {
    let Some(failed_over_at) = history.failed_over_at else { return };
    // By client and partition: when the previous record arrived. We allow for the time that a backlog of small requests needs.
    let mut arrivals = BTreeMap::new();
    let mut judge = |(client, partition, offset), ready_at: Duration, at: Duration, backoffs: Duration| {
        let before = arrivals.insert((client, partition), at).unwrap_or_default();
        let due_at = ready_at.max(failed_over_at).max(before) + ELECTION_TIME + backoffs;
        let violation = (at > due_at).then(|| { format!(
                "slow failover: offset {offset} of partition {partition} takes c{client} until {at:?}, not {due_at:?}") });
        verdict.judge(Check::Failover, None, violation);
    };
    for place in places(history) {
        let client = place.record.producer;
        if let Some(machine) = history.producers.get(&client).filter(|machine| machine.freezes.is_empty())
            && let Some(backoffs) = machine.promises.failover_time
            && let Some(queued) = history.sent.get(&place.record).and_then(|sent| sent.queued)
            && let Some(at) = history.committed_at(place.topic_id, place.partition, place.offset)
        {
            judge((client, place.partition, place.offset), queued.at, at, backoffs);
        }
    }
    for read in history.read.iter().filter(|read| history.prompt_consumers.contains(&read.consumer)) {
        if let Some(committed_at) = history.committed_at(read.topic_id, read.partition, read.offset) {
            judge((read.consumer, read.partition, read.offset), committed_at, read.at, CONSUMER_BACKOFFS);
        }
    }
}
