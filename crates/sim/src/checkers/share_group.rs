//! Checks the share group: each record is accepted, rejected or exhausted, only a program accepts
//! one, and a confirmed one is never delivered again.

use std::collections::BTreeMap;
use std::time::Duration;

use super::markers::{TransactionState, Written, first_unknown, written};
use super::verdict::{Check, Verdict};
use crate::history::{Excuse, History, QueuedRecord, ShareRules};
use crate::plan::{LEDGER, TOPIC};

/// The longest time from the sending of a fetch until it locks records, with delays and its wait.
const FETCH_LIFETIME: Duration = Duration::from_secs(20);
/// A fetch without a response may still be waiting for records until this age.
const FETCH_WAIT_MAX: Duration = Duration::from_secs(6);

pub(super) fn check(history: &History, verdict: &mut Verdict) {
    let Some(rules) = history.share.rules else { return };
    verdict.violations.extend_from_slice(&history.share.unfounded);
    let all = written(history, &[TOPIC, LEDGER]);
    let log: BTreeMap<_, _> = all.into_iter().map(|written| (written.id, written)).collect();
    for (id, record) in &history.share.records {
        let (kind, excuse) = match log.get(id) {
            None => (Some("delivered but not in the log"), None),
            Some(written)
                if rules.is_read_committed
                    && record.is_returned
                    && written.transaction_state != TransactionState::Committed =>
            {
                (Some("aborted record was delivered"), written.excuse())
            }
            Some(_) if record.confirmed_at.is_some() && record.fetched_at > record.confirmed_at => {
                (Some("delivered after its commit"), None)
            }
            _ => (
                (record.delivery_count > rules.delivery_limit).then_some("delivered too often"),
                None,
            ),
        };
        verdict.judge(
            Check::ShareGroup,
            excuse,
            kind.map(|kind| format!("{kind}: {id:?}: {record:?}")),
        );
    }
    for (written, excuse) in unhandled(history, rules) {
        let record = history.share.records.get(&written.id);
        if record.is_some_and(|record| record.delivery_count >= rules.delivery_limit) {
            continue;
        }
        let is_unseen = may_be_exhausted(history, rules, &written, history.cluster.lasted);
        let violation = format!("dropped from the queue: {written:?}: {record:?}");
        verdict.judge(
            Check::ShareGroup,
            excuse.or(is_unseen.then_some(Excuse::UnseenDeliveries)),
            Some(violation),
        );
    }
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

/// The records that the group must deliver, and that no program has accepted or rejected, with
/// their excuses.
fn unhandled(history: &History, rules: ShareRules) -> Vec<(Written, Option<Excuse>)> {
    let is_handled =
        |record: &QueuedRecord| !record.accepted_on.is_empty() || !record.rejected_on.is_empty();
    let mut started = None;
    let mut all = written(history, &[TOPIC, LEDGER]);
    let firsts = first_unknown(&all);
    all.retain(|written| {
        let record = history.share.records.get(&written.id);
        let partition = Some((written.topic_id, written.id.partition));
        let is_added =
            history.share.added_partitions.contains(&(written.topic_id, written.id.partition));
        if rules.starts_at_beginning || is_added || record.is_some() {
            started = partition;
        }
        started == partition
            && !record.is_some_and(is_handled)
            && (written.transaction_state == TransactionState::Committed
                || !rules.is_read_committed)
            && written.is_kept(history)
    });
    all.iter().map(|written| (*written, written.blocked_by(&firsts))).collect()
}

/// Whether the record may have had its last delivery, counting deliveries in responses that no
/// client has received.
fn may_be_exhausted(
    history: &History,
    rules: ShareRules,
    written: &Written,
    now: Duration,
) -> bool {
    let record = history.share.records.get(&written.id);
    let (count, delivered_at) =
        record.map_or((0, Duration::ZERO), |record| (record.delivery_count, record.delivered_at));
    let lost = history
        .share
        .fetches
        .iter()
        .filter(|fetch| !fetch.has_response && fetch.at + FETCH_WAIT_MAX < now);
    let lost = lost.filter(|fetch| {
        fetch.at + FETCH_LIFETIME >= delivered_at
            && fetch.partitions.contains(&(written.topic_id, written.id.partition))
    });
    usize::try_from(rules.delivery_limit - count).unwrap_or(0) <= lost.count()
}
