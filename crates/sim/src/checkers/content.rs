//! Checks that a record's key, value, headers and timestamp stay the same from `send` through the
//! log to `poll`.
//!
//! The checkers of transactions and share groups do the same for their records, whose ids include
//! the content.

use std::collections::BTreeSet;

use milena_protocol::records::TimestampType;

use super::verdict::{Check, Verdict};
use crate::history::{History, InputId, RecordId, TOPIC, records_of};
use crate::plan::SIDE_TOPIC;

pub(super) fn check(history: &History, verdict: &mut Verdict) {
    check_logged(history, verdict);
    let mut committed = BTreeSet::new();
    for topic in [TOPIC, SIDE_TOPIC] {
        for ((_, partition), log) in history.archive.logs_of(topic) {
            for record in log.batches.iter().flat_map(records_of) {
                let digest = InputId::of_logged(partition, &record).digest;
                committed.insert((topic, partition, record.offset, (record.timestamp, digest)));
            }
        }
    }
    for read in &history.read {
        let is_committed =
            committed.contains(&(read.topic, read.partition, read.offset, read.content));
        verdict.judge(
            Check::Content,
            None,
            (!is_committed).then(|| format!("read but not committed: {read:?}")),
        );
    }
}

/// Checks that each record that was ever committed to the main topic is the one that its producer
/// has sent.
pub(super) fn check_logged(history: &History, verdict: &mut Verdict) {
    for ((_, partition), log) in history.archive.logs_of(TOPIC) {
        for batch in log.ever_committed() {
            let keeps_timestamps =
                batch.header().attributes.timestamp_type() == TimestampType::CreateTime;
            for record in records_of(batch) {
                let id = RecordId::of(record.key.as_deref(), record.value.as_deref());
                let sent = id.and_then(|id| history.sent.get(&id)).map(|sent| sent.content);
                let is_same = sent.is_some_and(|sent| {
                    sent.digest == InputId::of_logged(partition, &record).digest
                        && (!keeps_timestamps
                            || sent.timestamp.is_none_or(|own| own == record.timestamp))
                });
                let violation = (!is_same)
                    .then(|| format!("changed: {sent:?} was sent, but the log has {record:?}"));
                verdict.judge(Check::Content, None, violation);
            }
        }
    }
}
