//! Checks the share group: each record is accepted, rejected or exhausted, and a confirmed one is never delivered again.

use super::leader_logs;
use crate::history::{History, ShareHistory};
use crate::plan::DELIVERY_LIMIT;

/// How many of its last deliveries an exhausted record may have had in responses that no client has received.
const UNSEEN_DELIVERIES_MAX: i16 = 3;

/// Whether the group owes this record no further delivery.
pub(crate) fn is_finished(history: &ShareHistory, partition: i32, offset: i64) -> bool {
    let record = history.records.get(&(partition, offset));
    !history.has_workers
        || record.is_some_and(|record| {
            record.is_handled || record.delivery_count + UNSEEN_DELIVERIES_MAX >= DELIVERY_LIMIT
        })
}

pub(super) fn check(history: &History) -> Vec<String> {
    let share = &history.share;
    let mut violations: Vec<_> = share.errors.iter().map(|error| format!("worker failed: {error}")).collect();
    for (partition, log) in leader_logs(history) {
        for logged in &log.records {
            let key = (partition, logged.offset);
            let record = share.records.get(&key);
            let kind = match record {
                _ if !is_finished(share, partition, logged.offset) => "dropped from the queue",
                Some(record) if record.confirmed_at.is_some() && record.fetched_at > record.confirmed_at => {
                    "delivered after its commit"
                }
                Some(record) if record.delivery_count > DELIVERY_LIMIT => "delivered too often",
                Some(record) if record.contents.iter().any(|content| *content != Some(logged.record)) => {
                    "wrong content"
                }
                _ => continue,
            };
            violations.push(format!("{kind}: {key:?}: {record:?}"));
        }
    }
    violations
}
