//! Checks Milena's main guarantee: when a host dies, its clients move to the new leaders without
//! waiting for `request.timeout.ms`.
//!
//! This is the only check of speed that fails a seed. It runs only for seeds in which nothing else
//! is wrong, because only then no other cause can explain a delay.

use std::collections::BTreeMap;
use std::time::Duration;

use milena::ErrorCode;

use super::producers::places;
use super::verdict::{Check, Verdict};
use crate::history::{Excuse, History, ProduceAttempt, Sent};

/// The time for the election of a controller and of the leaders, and for a client to notice them.
const ELECTION_TIME: Duration = Duration::from_secs(2);
/// The time for a few of a consumer's default backoffs.
const CONSUMER_BACKOFFS: Duration = Duration::from_secs(3);
/// For how long a producer confirms a leader that denies having a batch in doubt (behaviour
/// unhealthy_36).
const CONFIRMATION_TIME: Duration = Duration::from_secs(5);

pub(super) fn check(history: &History, verdict: &mut Verdict) {
    let Some(failed_over_at) = history.failed_over_at else { return };
    // By client and partition: when the previous record arrived. We allow for the time that a
    // backlog of small requests needs.
    let mut arrivals = BTreeMap::new();
    let mut judge = |(client, partition, offset),
                     ready_at: Duration,
                     at: Duration,
                     backoffs: Duration,
                     sent: Option<&Sent>| {
        let before = arrivals.insert((client, partition), at).unwrap_or_default();
        let due_at = ready_at.max(failed_over_at).max(before) + ELECTION_TIME + backoffs;
        let violation = (at > due_at).then(|| {
            format!(
                "slow failover: offset {offset} of partition {partition} takes c{client} until \
                 {at:?}, not {due_at:?}"
            )
        });
        let is_excused = violation.is_some()
            && at <= due_at + CONFIRMATION_TIME
            && sent.is_some_and(|sent| is_in_doubt_behind_gap(history, client, sent));
        verdict.judge(Check::Failover, is_excused.then_some(Excuse::LeaderConfirmation), violation);
    };
    for place in places(history) {
        let client = place.record.producer;
        if let Some(machine) =
            history.producers.get(&client).filter(|machine| machine.freezes.is_empty())
            && let Some(backoffs) = machine.promises.failover_time
            && let Some(sent) = history.sent.get(&place.record)
            && let Some(queued) = sent.queued
            && let Some(at) = history.committed_at(place.topic_id, place.partition, place.offset)
        {
            judge((client, place.partition, place.offset), queued.at, at, backoffs, Some(sent));
        }
    }
    for read in history.read.iter().filter(|read| history.prompt_consumers.contains(&read.consumer))
    {
        if let Some(committed_at) =
            history.committed_at(history.archive.topic_id(read.topic), read.partition, read.offset)
        {
            judge(
                (read.consumer, read.partition, read.offset),
                committed_at,
                read.at,
                CONSUMER_BACKOFFS,
                None,
            );
        }
    }
}

/// Whether the record was in flight to the dead broker, and the new leader has then reported a gap
/// that a refused batch had left.
///
/// Suppose that 32..=39 and 40..=42 had no response, and that the new leader refuses 32..=39 with
/// INVALID_TIMESTAMP. It then answers 40..=42 with OUT_OF_ORDER_SEQUENCE_NUMBER, exactly as a
/// former leader would whose successor has written that batch.
fn is_in_doubt_behind_gap(history: &History, producer: u32, sent: &Sent) -> bool {
    const GAP: ErrorCode = ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER;
    let Some(lost) = sent.attempts.iter().find(|attempt| attempt.response.is_none()) else {
        return false;
    };
    let has_left_gap = |attempt: &ProduceAttempt| {
        let Some((_, code)) = attempt.response else { return false };
        let is_refused = !code.is_ok() && !code.is_retriable() && code != GAP;
        let is_earlier =
            attempt.sequence.0 == lost.sequence.0 && attempt.sequence.1 < lost.sequence.1;
        is_refused && is_earlier && attempt.partition == lost.partition
    };
    let own = history.sent.iter().filter(|(id, _)| id.producer == producer);
    sent.has_response(GAP) && own.flat_map(|(_, sent)| &sent.attempts).any(has_left_gap)
}
