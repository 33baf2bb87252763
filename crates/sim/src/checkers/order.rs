//! Checks that no record is duplicated, and that the records of a producer are in the order of sending within each partition. Records
//! without a fixed partition have no order, because unsent ones may move to another partition.
//!
//! The same applies to records that were read from deleted topics. A producer does not send them again to the next topic with the same
//! name.

use std::collections::{BTreeMap, BTreeSet};

use milena_protocol::Uuid;

use super::leader_logs;
use crate::history::{History, RecordId};

pub(super) fn check(history: &History) -> Vec<String> {
    let placed: BTreeSet<u32> =
        history.sent.iter().filter(|sent| sent.is_placed).map(|sent| sent.producer).collect();
    let mut found = Topic::new(placed.clone());
    for (partition, log) in leader_logs(history) {
        let mut expected = 0;
        for logged in &log.records {
            if logged.offset != expected {
                found.violations.push(format!("a hole: partition {partition} has no offset {expected}"));
            }
            expected = logged.offset + 1;
            found.take(partition, logged.offset, logged.record);
        }
    }
    let mut violations = found.violations;
    // Consumers may read a record again after a new assignment.
    let of_deleted = history.read.iter().filter(|read| read.topic_id != history.topic_id);
    let logs: BTreeSet<_> =
        of_deleted.map(|read| (read.topic_id, read.partition, read.offset, read.record)).collect();
    let mut deleted: BTreeMap<Uuid, Topic> = BTreeMap::new();
    for (id, partition, offset, record) in logs {
        let topic = deleted.entry(id).or_insert_with(|| Topic::new(placed.clone()));
        topic.take(partition, offset, record);
    }
    for (id, topic) in deleted {
        let of_this = |violation| format!("{violation} (read from {id}, which was deleted)");
        violations.extend(topic.violations.into_iter().map(of_this));
    }
    violations
}

/// The records of one topic.
struct Topic {
    /// The producers that select the partition of each record.
    placed: BTreeSet<u32>,
    seen: BTreeMap<RecordId, (i32, i64)>,
    last: BTreeMap<(i32, u32), u64>,
    violations: Vec<String>,
}

impl Topic {
    fn new(placed: BTreeSet<u32>) -> Self {
        Self { placed, seen: BTreeMap::new(), last: BTreeMap::new(), violations: Vec::new() }
    }

    fn take(&mut self, partition: i32, offset: i64, record: RecordId) {
        let now = (partition, offset);
        if let Some(before) = self.seen.insert(record, now) {
            self.violations.push(format!("twice: {record:?} is at {before:?} and at {now:?}"));
            return;
        }
        if !self.placed.contains(&record.producer) {
            return;
        }
        let before = self.last.insert((partition, record.producer), record.number);
        if let Some(before) = before.filter(|before| *before > record.number) {
            self.violations.push(format!(
                "out of order: in partition {partition}, {record:?} at {offset} is behind number {before}"
            ));
        }
    }
}
