//! Checks that committed records only disappear as the settings and the faults allow. The other checkers rely on that.
//!
//! - The high watermark moves only past records that have min.insync.replicas copies.
//! - Without unclean elections, no leader lacks a record that the disk of another replica has.
//! - Retention removes only records that have exceeded the retention limits.

use milena_protocol::records::RecordBatch;

use super::verdict::{Check, Verdict};
use crate::history::{
    ArchivedLog, ClusterHistory, Excuse, History, Removal, SHARE_STATE_TOPIC, UnderReplicatedCommit,
    records_of,
};
use crate::sim::client_clock_ms;

pub(super) fn check(history: &History, verdict: &mut Verdict) {
    for ((_, partition), log) in &history.archive.logs {
        let thin = log.thin_commits.first().map(|UnderReplicatedCommit { at, offset, copies, required }| {
            (
                "too few copies",
                format!("has the high watermark {offset} at {at:?} with {copies} of {required} copies"),
            )
        });
        // The share coordinator deletes its old records itself.
        let removal = if log.topic == SHARE_STATE_TOPIC {
            None
        } else {
            check_removals(log, &history.cluster, verdict)
        };
        let found = [thin, check_loss(log, &history.cluster), removal];
        verdict.violations.extend(
            found
                .into_iter()
                .flatten()
                .map(|(kind, what)| format!("{kind}: {}-{partition} {what}", log.topic)),
        );
    }
}

type Violation = Option<(&'static str, String)>;

/// Checks whether a loss of committed records was allowed. After the first loss, replicas have different records at the same offsets, so
/// their offsets no longer show which one is complete.
fn check_loss(log: &ArchivedLog, cluster: &ClusterHistory) -> Violation {
    let loss = log.losses.first()?;
    if cluster.configs_of(&log.topic).any(|config| config.unclean_leader_election_enable) {
        return None;
    }
    let (from, to) =
        (loss.batches.first()?.header().base_offset, loss.batches.last()?.header().next_offset());
    let what = format!("has lost {from}..{to} at {:?} with the leader b{}", loss.at, loss.leader);
    if cluster.disk_losses.iter().all(|(at, _)| *at > loss.at) {
        return Some(("lost committed records", format!("{what}, although no disk has lost data")));
    }
    // A replica counts as having the lost records only if it has the whole batch. After DeleteRecords, an empty log can start and end in
    // the middle of it.
    let first_batch_end = loss.batches.first()?.header().next_offset();
    // A log with a gap may still be the best one.
    let needed =
        if cluster.damaged_brokers.contains(&loss.leader) { log.end_offset.max(to) } else { first_batch_end };
    let (holder, end) = loss.holders.iter().find(|(_, end)| *end >= needed)?;
    Some(("incomplete leader", format!("{what}, although b{holder} has all records below {end}")))
}

fn check_removals(log: &ArchivedLog, cluster: &ClusterHistory, verdict: &mut Verdict) -> Violation {
    let deleting = cluster.configs_of(&log.topic).filter(|config| config.cleanup_policy.delete);
    let retention_ms = deleting.clone().map(|config| config.retention_ms).filter(|ms| *ms >= 0).min();
    let retention_bytes = deleting.filter_map(|config| u64::try_from(config.retention_bytes).ok()).min();
    let lost = || log.losses.iter().flat_map(|loss| &loss.batches);
    let offsets = |batch: &RecordBatch| batch.header().base_offset..batch.header().next_offset();
    let mut from = 0;
    for Removal { at, broker, start_offset, remaining_bytes, is_damage } in log.removals.iter().copied() {
        let range = std::mem::replace(&mut from, start_offset).max(log.deletable_below)..start_offset;
        if !is_damage && start_offset > lost().fold(log.end_offset, |end, batch| end.max(offsets(batch).end))
        {
            return Some((
                "removed too early",
                format!("starts at {start_offset}, behind the committed records"),
            ));
        }
        let (now_ms, mut newer_bytes) = (client_clock_ms(at + cluster.clock_skew_max), remaining_bytes);
        let age_ms = |batch: &RecordBatch| {
            // Compaction may have removed the newest record of the batch.
            let kept = records_of(batch).filter(|record| !log.may_be_compacted(record.offset, at));
            let newest = kept.map(|record| record.timestamp).max().filter(|_| log.compactable.is_some());
            now_ms.saturating_sub(newest.unwrap_or(batch.header().max_timestamp))
        };
        for batch in log.batches.iter().rev().filter(|batch| range.contains(&batch.header().base_offset)) {
            // After a loss, offsets are used twice, and this replica may have had the lost batches instead of the archived ones. So the
            // removal is too early only if it is too early for both.
            let offset = batch.header().base_offset;
            let mut versions = lost().filter(|lost| offsets(lost).contains(&offset)).chain([batch]);
            let newer_lost =
                lost().filter(|lost| (offset + 1..start_offset).contains(&lost.header().base_offset));
            let newer_lost_bytes: u64 = newer_lost.map(|lost| lost.bytes().len() as u64).sum();
            let is_due = versions.any(|version| {
                retention_ms.is_some_and(|limit| age_ms(version) > limit)
                    || offsets(version).all(|offset| log.may_be_compacted(offset, at))
            }) || retention_bytes.is_some_and(|limit| newer_bytes + newer_lost_bytes >= limit);
            let excuse = is_damage.then_some(Excuse::LostRecords);
            records_of(batch).for_each(|_| verdict.judge(Check::Retention, excuse, None));
            if !is_due && excuse.is_none() {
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
