//! Checks that committed records only disappear as the settings allow. The other checkers rely on
//! that.
//!
//! - The high watermark moves only past records that have min.insync.replicas copies.
//! - No leader lacks a committed record.
//! - Retention removes only records that have exceeded the retention limits.

use milena_protocol::records::RecordBatch;

use super::verdict::{Check, Verdict};
use crate::history::{
    ArchivedLog, ClusterHistory, History, Removal, SHARE_STATE_TOPIC, UnderReplicatedCommit,
    records_of,
};
use crate::sim::client_clock_ms;

pub(super) fn check(history: &History, verdict: &mut Verdict) {
    for ((_, partition), log) in &history.archive.logs {
        let thin = log.thin_commits.first().map(|commit| {
            let UnderReplicatedCommit { at, offset, copies, required } = commit;
            let text = format!(
                "has the high watermark {offset} at {at:?} with {copies} of {required} copies"
            );
            ("too few copies", text)
        });
        // The share coordinator deletes its old records itself.
        let removal = if log.topic == SHARE_STATE_TOPIC {
            None
        } else {
            check_removals(log, &history.cluster, verdict)
        };
        let found = [thin, check_loss(log), removal];
        verdict.violations.extend(
            found
                .into_iter()
                .flatten()
                .map(|(kind, what)| format!("{kind}: {}-{partition} {what}", log.topic)),
        );
    }
}

type Violation = Option<(&'static str, String)>;

fn check_loss(log: &ArchivedLog) -> Violation {
    let loss = log.losses.first()?;
    let from = loss.batches.first()?.header().base_offset;
    let to = loss.batches.last()?.header().next_offset();
    Some((
        "lost committed records",
        format!("has lost {from}..{to} at {:?} with the leader b{}", loss.at, loss.leader),
    ))
}

fn check_removals(log: &ArchivedLog, cluster: &ClusterHistory, verdict: &mut Verdict) -> Violation {
    let deleting = cluster.configs_of(&log.topic).filter(|config| config.cleanup_policy.delete);
    let retention_ms =
        deleting.clone().map(|config| config.retention_ms).filter(|ms| *ms >= 0).min();
    let retention_bytes =
        deleting.filter_map(|config| u64::try_from(config.retention_bytes).ok()).min();
    let offsets = |batch: &RecordBatch| batch.header().base_offset..batch.header().next_offset();
    let mut from = 0;
    for Removal { at, broker, start_offset, remaining_bytes } in log.removals.iter().copied() {
        let range =
            std::mem::replace(&mut from, start_offset).max(log.deletable_below)..start_offset;
        if start_offset > log.end_offset {
            return Some((
                "removed too early",
                format!("starts at {start_offset}, behind the committed records"),
            ));
        }
        let now_ms = client_clock_ms(at + cluster.clock_skew_max);
        let mut newer_bytes = remaining_bytes;
        let age_ms = |batch: &RecordBatch| {
            // Compaction may have removed the newest record of the batch.
            let kept = records_of(batch).filter(|record| !log.may_be_compacted(record.offset, at));
            let newest =
                kept.map(|record| record.timestamp).max().filter(|_| log.compactable.is_some());
            now_ms.saturating_sub(newest.unwrap_or(batch.header().max_timestamp))
        };
        for batch in
            log.batches.iter().rev().filter(|batch| range.contains(&batch.header().base_offset))
        {
            let offset = batch.header().base_offset;
            let is_due = retention_ms.is_some_and(|limit| age_ms(batch) > limit)
                || retention_bytes.is_some_and(|limit| newer_bytes >= limit)
                || offsets(batch).all(|offset| log.may_be_compacted(offset, at));
            records_of(batch).for_each(|_| verdict.judge(Check::Retention, None, None));
            if !is_due {
                let what = format!(
                    "lacks {offset} on b{broker} at {at:?}: {} ms old, before {newer_bytes} bytes",
                    age_ms(batch)
                );
                return Some(("removed too early", what));
            }
            newer_bytes += batch.bytes().len() as u64;
        }
    }
    None
}
