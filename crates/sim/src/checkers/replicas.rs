//! Checks that each replica has exactly the committed batches from its start to its high watermark.
//!
//! Compaction must keep the last record of each key. If that is a tombstone, it may remove it only
//! after all older records of the key.

use std::collections::BTreeMap;
use std::time::Duration;

use milena_protocol::records::{Record, RecordBatch};

use super::verdict::{Check, Verdict};
use crate::history::{ArchivedLog, Excuse, History, StoredLog, batch_at, is_same, records_of};

/// The kind of the violation of a replica that has a record, but not the tombstone that has deleted
/// it.
const REVIVED: &str = "deleted key is back";

pub(super) fn check(history: &History, verdict: &mut Verdict) {
    for stored @ StoredLog { broker, view, .. } in &history.cluster.stored {
        let Some(archived) = history.archive.logs.get(&(view.topic_id, view.partition)) else {
            continue;
        };
        let difference =
            compare_batches(stored, archived).or_else(|| compare_records(stored, archived));
        let is_excused = archived.may_miss_tombstones && matches!(difference, Some((REVIVED, _)));
        let violation = difference.map(|(kind, details)| {
            format!("{kind}: {}-{} of b{broker} {details}", view.topic, view.partition)
        });
        verdict.judge(Check::Replicas, is_excused.then_some(Excuse::MissedTombstone), violation);
    }
}

type Difference = Option<(&'static str, String)>;

fn compare_batches(
    StoredLog { view, batches, .. }: &StoredLog,
    archived: &ArchivedLog,
) -> Difference {
    let end = view.high_watermark.min(archived.end_offset);
    let is_compacted = archived.compactable.is_some();
    for batch in batches.iter().filter(|batch| batch.header().base_offset < end) {
        let committed = archived.batch_at(batch.header().base_offset);
        if !committed.is_some_and(|committed| {
            if is_compacted { is_same(committed, batch) } else { committed == batch }
        }) {
            let committed = committed.map(RecordBatch::header);
            return Some((
                "replicas differ",
                format!("has {:?}, but {committed:?} was committed", batch.header()),
            ));
        }
    }
    let mut offsets = archived.batches.iter().map(|batch| batch.header().last_offset());
    let is_missing = |offset: &i64| {
        (view.log_start_offset..end).contains(offset) && batch_at(batches, *offset).is_none()
    };
    let missing = offsets.find(is_missing).filter(|_| !is_compacted)?;
    Some(("replicas differ", format!("lacks offset {missing}")))
}

fn compare_records(
    StoredLog { view, batches, .. }: &StoredLog,
    archived: &ArchivedLog,
) -> Difference {
    let compactable = archived.compactable.as_ref()?;
    let range = view.log_start_offset..view.high_watermark;
    let kept: BTreeMap<i64, Record> =
        batches.iter().flat_map(records_of).map(|one| (one.offset, one)).collect();
    // A revived key may have an excuse, so it must not hide a later difference.
    let mut revived = None;
    for record in
        archived.batches.iter().flat_map(records_of).filter(|record| range.contains(&record.offset))
    {
        let offset = record.offset;
        let Some(found) = kept.get(&offset) else {
            if archived.may_be_compacted(offset, Duration::MAX) {
                continue;
            }
            return Some((
                "compacted too much",
                format!("lacks the last record of its key: {record:?}"),
            ));
        };
        if (&found.key, &found.value, found.timestamp)
            != (&record.key, &record.value, record.timestamp)
        {
            return Some((
                "replicas differ",
                format!("has {found:?}, but {record:?} was committed"),
            ));
        }
        let last = record.key.as_ref().and_then(|key| compactable.last_offsets.get(key));
        let is_revived =
            |last: &&i64| **last > offset && range.contains(last) && !kept.contains_key(last);
        if let Some(last) = last.filter(is_revived) {
            revived.get_or_insert((
                REVIVED,
                format!("has {record:?} without its tombstone at {last}"),
            ));
        }
    }
    revived
}
