//! Checks that a record's key, value, headers and timestamp stay the same from `send` through the log to `poll`.
//!
//! The checkers of transactions and share groups do the same for their records, whose ids include the content.

use std::collections::BTreeSet;

use milena_protocol::records::TimestampType;

use super::verdict::{Check, Verdict};
use crate::history::{History, InputId, RecordId, TOPIC, records_of};

pub(super) fn check(history: &History, verdict: &mut Verdict) {
    let mut committed = BTreeSet::new();
    for (&(topic_id, partition), log) in
        history.archive.logs.iter().filter(|(_, log)| !log.topic.starts_with("__"))
    {
        for batch in log.batches.iter().chain(history.archive.lost(topic_id, partition)) {
            let keeps_timestamps = batch.header().attributes.timestamp_type() == TimestampType::CreateTime;
            for record in records_of(batch) {
                let digest = InputId::of_logged(partition, &record).digest;
                committed.insert((topic_id, partition, record.offset, (record.timestamp, digest)));
                if log.topic != TOPIC {
                    continue;
                }
                let id = RecordId::of(record.key.as_deref(), record.value.as_deref());
                let sent = id.and_then(|id| history.sent.get(&id)).map(|sent| sent.content);
                let is_same = sent.is_some_and(|sent| {
                    sent.digest == digest
                        && (!keeps_timestamps || sent.timestamp.is_none_or(|own| own == record.timestamp))
                });
                let violation =
                    (!is_same).then(|| format!("changed: {sent:?} was sent, but the log has {record:?}"));
                verdict.judge(Check::Content, None, violation);
            }
        }
    }
    for read in &history.read {
        let mut ids = history
            .archive
            .topic_ids(read.topic)
            .filter(|id| read.topic_id.is_zero() || *id == read.topic_id);
        let is_committed = ids.any(|id| committed.contains(&(id, read.partition, read.offset, read.content)));
        verdict.judge(
            Check::Content,
            None,
            (!is_committed).then(|| format!("read but not committed: {read:?}")),
        );
    }
}
