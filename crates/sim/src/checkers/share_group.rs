//! Checks the share group: each record is accepted, rejected or exhausted, only a program accepts one, and a confirmed one is never
//! delivered again.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use super::markers::{TransactionState, Written, first_unknown, in_two_topics, written};
use super::verdict::{Check, Verdict};
use crate::history::{Excuse, History, QueuedRecord, SHARE_STATE_TOPIC, ShareRules};
use crate::plan::{LEDGER, TOPIC};

/// The longest time from the sending of a fetch until it locks records, with delays and its wait.
const FETCH_LIFETIME: Duration = Duration::from_secs(20);
/// A fetch without a response may still be waiting for records until this age.
const FETCH_WAIT_MAX: Duration = Duration::from_secs(6);

pub(super) fn check(history: &History, verdict: &mut Verdict) {
    let Some(rules) = history.share.rules else { return };
    verdict.violations.extend_from_slice(&history.share.unfounded);
    let all = written(history, &[TOPIC, LEDGER]);
    let ambiguous = in_two_topics(&all);
    let log: BTreeMap<_, _> = all.into_iter().map(|written| (written.id, written)).collect();
    for (id, record) in &history.share.records {
        let (kind, excuse) = match log.get(id) {
            None => (Some("delivered but not in the log"), None),
            Some(written)
                if rules.is_read_committed
                    && record.is_returned
                    && written.transaction_state != TransactionState::Committed =>
            {
                // A new cluster lacks the group's share.isolation.level.
                let is_after_wipe = history.cluster.wipes.iter().any(|at| *at < record.delivered_at);
                let lost_setting = is_after_wipe.then_some(Excuse::LostCoordinatorState);
                (Some("aborted record was delivered"), written.excuse().or(lost_setting))
            }
            Some(written) if record.confirmed_at.is_some() && record.fetched_at > record.confirmed_at => {
                let other_copy = ambiguous.contains(id).then_some(Excuse::TopicRecreated);
                (Some("delivered after its commit"), lost_progress(history, written, record).or(other_copy))
            }
            _ => (
                (record.delivery_count > *delivery_limits(history, rules).end())
                    .then_some("delivered too often"),
                None,
            ),
        };
        verdict.judge(Check::ShareGroup, excuse, kind.map(|kind| format!("{kind}: {id:?}: {record:?}")));
    }
    for (written, excuse) in unhandled(history, rules) {
        if !may_be_exhausted(history, rules, &written, history.cluster.lasted) {
            let violation =
                format!("dropped from the queue: {written:?}: {:?}", history.share.records.get(&written.id));
            verdict.judge(Check::ShareGroup, excuse, Some(violation));
        }
    }
}

/// The values that share.delivery.count.limit has had. A cluster that was wiped lacks the group's own setting.
fn delivery_limits(history: &History, rules: ShareRules) -> RangeInclusive<i16> {
    let last =
        if history.cluster.wipes.is_empty() { rules.delivery_limit } else { rules.default_delivery_limit };
    last.min(rules.delivery_limit)..=last.max(rules.delivery_limit)
}

/// The excuse for a record whose state the group may have lost before its last delivery. As in Kafka, that state has no leader epochs, so the group
/// also does not notice that a partition uses its offsets again.
fn lost_progress(history: &History, written: &Written, record: &QueuedRecord) -> Option<Excuse> {
    // If the record was lost later, the first time is that of its successor at this offset.
    let committed_at = history.committed_at(written.topic_id, written.id.partition, written.id.offset);
    let (written_at, at) = (committed_at.min(record.confirmed_at).unwrap_or_default(), record.delivered_at);
    let has_lost_records = history.has_lost(written.topic, Some(written.id.partition), written_at, at);
    written
        .excuse()
        .or(history.lost_state(SHARE_STATE_TOPIC, written_at, at))
        .or(has_lost_records.then_some(Excuse::LostRecords))
}

/// Whether the group has nothing left to deliver at `now`, as far as its members can tell.
pub(crate) fn is_finished(history: &History, now: Duration) -> bool {
    let Some(rules) = history.share.rules else { return true };
    let last_delivery =
        history.share.records.values().map(|record| record.delivered_at).max().unwrap_or_default();
    let is_quiet = now > last_delivery + rules.lock_timeout;
    let mut unhandled = unhandled(history, rules).into_iter();
    unhandled.all(|(written, excuse)| {
        is_quiet && (excuse.is_some() || may_be_exhausted(history, rules, &written, now))
    })
}

/// The records that the group must deliver, and that no program has accepted or rejected, with their excuses.
fn unhandled(history: &History, rules: ShareRules) -> Vec<(Written, Option<Excuse>)> {
    let is_handled = |record: &QueuedRecord| !record.accepted_on.is_empty() || !record.rejected_on.is_empty();
    // A new cluster lacks the group's share.auto.offset.reset. Only its own topics still exist.
    let wiped_at = history.cluster.wipes.last();
    let starts_at_beginning = rules.starts_at_beginning && wiped_at.is_none();
    let mut started = None;
    let mut all = written(history, &[TOPIC, LEDGER]);
    let firsts = first_unknown(&all);
    all.retain(|written| {
        let (record, partition) =
            (history.share.records.get(&written.id), Some((written.topic_id, written.id.partition)));
        let is_added = history.share.added_partitions.contains(&(written.topic_id, written.id.partition));
        // A producer can repeat a batch in a recreated topic. A delivery from the old topic does not show where the group starts in the new one.
        let committed_at = history.committed_at(written.topic_id, written.id.partition, written.id.offset);
        let was_delivered =
            record.is_some_and(|record| written.is_lost || committed_at <= Some(record.delivered_at));
        if starts_at_beginning || is_added || was_delivered {
            started = partition;
        }
        started == partition
            && !record.is_some_and(is_handled)
            && (written.transaction_state == TransactionState::Committed || !rules.is_read_committed)
            && written.is_kept(history)
    });
    let since = wiped_at.map_or(Duration::ZERO, |at| *at + Duration::from_millis(1));
    let excuse = |written: &Written| {
        // A group without a state starts again where share.auto.offset.reset says.
        let restart = history.lost_state(SHARE_STATE_TOPIC, since, Duration::MAX);
        written.blocked_by(history, &firsts).or(restart.filter(|_| !starts_at_beginning))
    };
    all.iter().map(|written| (*written, excuse(written))).collect()
}

/// Whether the record may have had its last delivery, counting deliveries in responses that no client has received.
fn may_be_exhausted(history: &History, rules: ShareRules, written: &Written, now: Duration) -> bool {
    let record = history.share.records.get(&written.id);
    let (count, delivered_at) =
        record.map_or((0, Duration::ZERO), |record| (record.delivery_count, record.delivered_at));
    let lost =
        history.share.fetches.iter().filter(|fetch| !fetch.has_response && fetch.at + FETCH_WAIT_MAX < now);
    let lost = lost.filter(|fetch| {
        fetch.at + FETCH_LIFETIME >= delivered_at
            && fetch.partitions.contains(&(written.topic_id, written.id.partition))
    });
    usize::try_from(delivery_limits(history, rules).start() - count).unwrap_or(0) <= lost.count()
}
