//! Checks the share group: each record is accepted, rejected or exhausted, only a program accepts one, and a confirmed one is never
//! delivered again.

use std::collections::BTreeMap;
use std::time::Duration;

use super::markers::{Fate, Written, written};
use crate::history::{History, QueuedRecord, ShareRules};
use crate::plan::{LEDGER, TOPIC};

/// The longest time from the sending of a fetch until it locks records, with delays and its wait.
const FETCH_LIFETIME: Duration = Duration::from_secs(20);
/// A fetch without a response may still be waiting for records until this age.
const FETCH_WAIT_MAX: Duration = Duration::from_secs(6);

pub(super) fn check(history: &History) -> Vec<String> {
    let Some(rules) = history.share.rules else { return Vec::new() };
    let mut violations = history.share.unfounded.clone();
    // As in Kafka, the state of a share group has no leader epochs to notice that offsets are used again.
    if history.has_lost_any() {
        return violations;
    }
    let log: BTreeMap<_, _> =
        written(history, &[TOPIC, LEDGER]).into_iter().map(|written| (written.id, written)).collect();
    for (id, record) in &history.share.records {
        let kind = match log.get(id) {
            None => "delivered but not in the log",
            Some(written)
                if rules.is_read_committed && record.is_returned && written.fate != Fate::Committed =>
            {
                "aborted record was delivered"
            }
            _ if record.confirmed_at.is_some() && record.fetched_at > record.confirmed_at => {
                "delivered after its commit"
            }
            _ if record.delivery_count > rules.delivery_limit => "delivered too often",
            _ => continue,
        };
        violations.push(format!("{kind}: {id:?}: {record:?}"));
    }
    let dropped = unhandled(history, rules)
        .into_iter()
        .filter(|written| !may_be_exhausted(history, rules, written, history.cluster.lasted));
    violations.extend(dropped.map(|written| {
        format!("dropped from the queue: {written:?}: {:?}", history.share.records.get(&written.id))
    }));
    violations
}

/// Whether the group has nothing left to deliver at `now`, as far as its members can tell.
pub(crate) fn is_finished(history: &History, now: Duration) -> bool {
    let Some(rules) = history.share.rules.filter(|_| !history.has_lost_any()) else { return true };
    let last_delivery =
        history.share.records.values().map(|record| record.delivered_at).max().unwrap_or_default();
    let is_quiet = now > last_delivery + rules.lock_timeout;
    unhandled(history, rules).iter().all(|written| is_quiet && may_be_exhausted(history, rules, written, now))
}

/// The records that the group must deliver, and that no program has accepted or rejected.
fn unhandled(history: &History, rules: ShareRules) -> Vec<Written> {
    let is_handled = |record: &QueuedRecord| !record.accepted_on.is_empty() || !record.rejected_on.is_empty();
    let mut started = None;
    let mut all = written(history, &[TOPIC, LEDGER]);
    all.retain(|written| {
        let (record, partition) =
            (history.share.records.get(&written.id), Some((written.topic_id, written.id.partition)));
        let is_added = history.share.added_partitions.contains(&(written.topic_id, written.id.partition));
        if rules.starts_at_beginning || is_added || record.is_some() {
            started = partition;
        }
        started == partition
            && !record.is_some_and(is_handled)
            && (written.fate == Fate::Committed || !rules.is_read_committed)
            && written.is_kept(history)
    });
    all
}

/// Whether the record may have had its last delivery, also in responses that no client has received.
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
    usize::try_from(rules.delivery_limit - count).unwrap_or(0) <= lost.count()
}
