//! Checks what holds even if data was destroyed: no record is invented or altered, and the replicas
//! agree in the end.
//!
//! Kafka promises little else after a lost disk or an unclean election. Records and offsets may
//! vanish, offsets are used twice, and transactions hang. A check of those would need a model of
//! everything that each kind of damage can cause, so the scripts test them instead, with damage
//! that they know.

use std::collections::{BTreeMap, BTreeSet};

use milena_protocol::records::RecordBatch;

use super::content;
use super::verdict::{Check, Verdict};
use crate::history::{Excuse, History, InputId, StoredLog, TOPIC, batch_at, is_same, records_of};
use crate::plan::{LEDGER, OUTPUT, SIDE_TOPIC};

pub(super) fn check(history: &History, verdict: &mut Verdict) {
    check_origins(history, verdict);
    for (index, one) in history.cluster.stored.iter().enumerate() {
        for (other_index, other) in history.cluster.stored.iter().enumerate() {
            let partition = |log: &StoredLog| (log.view.topic_id, log.view.partition);
            if index != other_index && partition(one) == partition(other) {
                compare_replicas(history, one, other, verdict);
            }
        }
    }
}

/// Checks that a program has sent each record that was ever committed, or that a program has got.
fn check_origins(history: &History, verdict: &mut Verdict) {
    let mut sent: BTreeSet<u64> = history.sent.values().map(|sent| sent.content.digest).collect();
    sent.extend(history.transactions.records.iter().map(|record| record.digest));
    sent.extend(&history.consumers.side_topic_digests);
    content::check_logged(history, verdict);
    let mut found = Vec::new();
    for topic in [SIDE_TOPIC, LEDGER, OUTPUT] {
        for ((_, partition), log) in history.archive.logs_of(topic) {
            let records =
                log.ever_committed().filter(|batch| !batch.is_control()).flat_map(records_of);
            found.extend(records.map(|record| (topic, InputId::of_logged(partition, &record))));
        }
    }
    for read in &history.read {
        found.push((
            read.topic,
            InputId { partition: read.partition, offset: read.offset, digest: read.content.1 },
        ));
    }
    for pass in &history.transactions.passes {
        found.extend(pass.reads.iter().map(|read| (pass.topic, read.id)));
    }
    let inputs = history.transactions.records.iter().filter_map(|record| record.input);
    let delivered =
        history.share.records.iter().filter(|(_, record)| record.is_returned).map(|(id, _)| *id);
    found.extend(inputs.chain(delivered).map(|id| (TOPIC, id)));
    for (topic, id) in found {
        let violation = (!sent.contains(&id.digest))
            .then(|| format!("invented: no program has sent {id:?} to {topic}"));
        verdict.judge(Check::Content, None, violation);
    }
}

/// Checks that `other` has each committed batch of `one` that lies within its own log.
fn compare_replicas(history: &History, one: &StoredLog, other: &StoredLog, verdict: &mut Verdict) {
    let is_compacted = history
        .archive
        .logs
        .get(&(one.view.topic_id, one.view.partition))
        .is_some_and(|log| log.compactable.is_some());
    let shared =
        other.view.log_start_offset..one.view.high_watermark.min(other.view.high_watermark);
    for batch in one.batches.iter().filter(|batch| shared.contains(&batch.header().base_offset)) {
        let found = batch_at(&other.batches, batch.header().base_offset);
        let (differs, excuse) = match found {
            Some(found) if is_compacted => {
                (!is_same(found, batch) || !have_same_records(found, batch), None)
            }
            Some(found) => (found != batch, None),
            // Each replica compacts its log at its own time.
            None if is_compacted => continue,
            // This excuse is broader than its cause: it covers any missing batch in a run in which
            // any segment was damaged.
            None => (true, history.cluster.has_damaged_segments.then_some(Excuse::GapInLeader)),
        };
        let violation = differs.then(|| {
            let view = &one.view;
            let own = batch.header();
            let found = found.map(RecordBatch::header);
            format!(
                "replicas differ: {}-{} of b{} has {own:?}, but b{} has {found:?}",
                view.topic, view.partition, one.broker, other.broker
            )
        });
        verdict.judge(Check::Replicas, excuse, violation);
    }
}

/// Whether two compacted copies of a batch agree on the records that both have kept.
fn have_same_records(one: &RecordBatch, other: &RecordBatch) -> bool {
    let own: BTreeMap<_, _> =
        records_of(one).map(|record| (record.offset, InputId::of_logged(0, &record))).collect();
    records_of(other).all(|record| {
        own.get(&record.offset).is_none_or(|id| *id == InputId::of_logged(0, &record))
    })
}
