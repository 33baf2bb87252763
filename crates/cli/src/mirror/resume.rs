//! Finds the place at which each partition continues. A record of the source is skipped only if a checkpoint covers it, or if the target
//! has an equal one.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use milena::admin::{OffsetSpec, TopicDescription};
use milena::consumer::StartAt;
use milena::record::TimestampType;
use milena::{Consumer, ConsumerRecord, ErrorKind, TopicPartition};

use super::Side;
use super::checkpoint::MirrorCheckpoint;
use crate::client::retry_while_topic_unknown;
use crate::offsets::{list_offsets, log_ranges, partitions_of};
use crate::output::count;
use crate::range_reader::RangeReader;
use crate::say;

/// How long the target's logs must not grow before they are compared. Brokers may still be writing the requests of a killed run.
const QUIET_INTERVAL: Duration = Duration::from_secs(1);
const QUIET_ATTEMPTS_MAX: u32 = 30;

pub(super) type MirroredPartitions = BTreeMap<TopicPartition, MirroredPartition>;

pub(super) struct MirroredPartition {
    pub(super) checkpoint: MirrorCheckpoint,
    /// The logs at the start of this run.
    pub(super) source_log: Range<i64>,
    target_log: Range<i64>,
}

/// Why the place at which a partition continues is unknown.
struct UnknownPosition {
    reason: String,
    /// The first offset in the source whose record was not found in the target.
    safe_offset: i64,
}

impl MirroredPartition {
    /// The offsets in the source that are not copied yet.
    pub(super) fn remaining(&self) -> Range<i64> {
        self.checkpoint.source.end.max(self.source_log.start)..self.source_log.end
    }
}

/// Returns the partitions, with checkpoints at the end of the target's logs. `started_at` is in milliseconds since the Unix epoch.
pub(super) async fn resume(
    source: &Side<'_>,
    target: &Side<'_>,
    topics: &[TopicDescription],
    started_at: i64,
) -> anyhow::Result<MirroredPartitions> {
    let ids: Vec<_> = topics.iter().flat_map(partitions_of).collect();
    let stored = target.admin.list_group_offsets([&target.args.checkpoint_group]).await?.all();
    let stored =
        stored.context("cannot read the checkpoints (--checkpoint-group)")?.pop().unwrap_or_default();
    let target_logs = target_logs(target, &ids, ids.iter().any(|id| stored.contains_key(id))).await?;
    let starts = list_offsets(&source.admin, &ids, OffsetSpec::Earliest).await?;
    // Read these first, so that a record that is written meanwhile does not look like an open transaction.
    let high_watermarks = list_offsets(&source.admin, &ids, OffsetSpec::Latest).await?;
    let ends = source.committed_ends(&ids).await?;
    let topic_ids = topics.iter().flat_map(|topic| topic.partitions.iter().map(|_| topic.id.to_string()));
    let (mut partitions, mut unknown) = (BTreeMap::new(), Vec::new());
    for ((id, target_log), topic_id) in ids.into_iter().zip(target_logs).zip(topic_ids) {
        let (&start, &end) =
            starts.get(&id).zip(ends.get(&id)).with_context(|| format!("{id} has no offsets"))?;
        let checkpoint = MirrorCheckpoint::new(topic_id.clone(), 0, 0);
        let mut state = MirroredPartition { checkpoint, source_log: start..end, target_log };
        let parsed = stored
            .get(&id)
            .map(|stored| MirrorCheckpoint::parse(stored, &topic_id, &state.source_log, &state.target_log));
        let problem = match parsed {
            None if state.target_log.end == 0 => {
                state.checkpoint = MirrorCheckpoint::new(topic_id.clone(), start, 0);
                state.checkpoint.tombstones_copied_at = Some(started_at);
                None
            }
            None => compare(source, target, &id, &mut state, false).await?,
            Some(Ok(checkpoint)) if has_replaced_records(source, &id, &checkpoint, start).await? => {
                let reason =
                    format!("cannot continue {id}: the source has replaced records that were already copied");
                Some(UnknownPosition { reason, safe_offset: start })
            }
            Some(Ok(checkpoint)) => {
                state.checkpoint = checkpoint;
                compare(source, target, &id, &mut state, true).await?
            }
            Some(Err(error)) => {
                Some(UnknownPosition { reason: format!("cannot continue {id}: {error}"), safe_offset: start })
            }
        };
        match (problem, target.args.continue_at(&id)) {
            (None, None) => {}
            (None, Some(_)) => say(&format!("{id}: ignoring --continue-at, because the position is known")),
            (Some(problem), None) => unknown.push((id.clone(), problem)),
            (Some(_), Some(offset)) => {
                ensure!(
                    (0..=end).contains(&offset),
                    "--continue-at {id}={offset}: the source has the offsets [{start}, {end})"
                );
                state.checkpoint =
                    MirrorCheckpoint::after_unknown_prefix(topic_id, offset, state.target_log.end);
            }
        }
        partitions.insert(id, state);
    }
    refuse_unknown(&unknown)?;
    for (id, MirroredPartition { checkpoint, source_log, .. }) in &mut partitions {
        if let Some(high_watermark) = high_watermarks.get(id).filter(|offset| **offset > source_log.end) {
            say(&format!(
                "{id}: the offsets [{}, {high_watermark}) are not copied, because a transaction is open there. Run the command \
                 again when it has ended",
                source_log.end
            ));
        }
        if checkpoint.source.end < source_log.start {
            say(&format!(
                "{id}: the source has deleted the offsets [{}, {}) before they were copied",
                checkpoint.source.end, source_log.start
            ));
            checkpoint.source.end = source_log.start;
            checkpoint.tombstones_copied_at = None;
        }
    }
    Ok(partitions)
}

/// The target may hold the only copy of its records, so the advice never removes any.
fn refuse_unknown(unknown: &[(TopicPartition, UnknownPosition)]) -> anyhow::Result<()> {
    let Some((_, first)) = unknown.first() else { return Ok(()) };
    let offsets: Vec<_> =
        unknown.iter().map(|(id, problem)| format!("{id}={}", problem.safe_offset)).collect();
    bail!(
        "{}. Nothing was copied. Use another target, or append to this one from offsets of the source that you choose: \
         `--continue-at {}` skips no record, but may repeat some",
        first.reason,
        offsets.join(",")
    )
}

async fn target_logs(
    target: &Side<'_>,
    ids: &[TopicPartition],
    is_resumed: bool,
) -> anyhow::Result<Vec<Range<i64>>> {
    let mut logs = retry_while_topic_unknown(async || log_ranges(&target.admin, ids).await).await?;
    // No request is on its way to a broker that has just started.
    if !is_resumed || target.cluster.is_started() {
        return Ok(logs);
    }
    for attempt in 1..=QUIET_ATTEMPTS_MAX {
        tokio::time::sleep(QUIET_INTERVAL).await;
        if std::mem::replace(&mut logs, log_ranges(&target.admin, ids).await?) == logs {
            // The timeout grows, because a slow link needs time to connect.
            if confirm_log_ends(target.consumer()?, ids, &logs, QUIET_INTERVAL * attempt).await? {
                return Ok(logs);
            }
            tracing::info!("the target may have records that are not replicated yet: waiting for them");
        }
    }
    bail!(
        "the topics in the target keep growing, or have records that are not replicated: stop the program that writes to them, or \
         repair their replicas"
    )
}

/// Returns whether all leaders have confirmed that they have no records after `logs`. `timeout` is for each confirmation.
///
/// `logs` end at the high watermarks. The last batch of a stopped run can wait there for a follower, and would be copied twice. Only a leader
/// without such a batch refuses a fetch after the high watermark. `consumer` must have `auto.offset.reset=none`.
async fn confirm_log_ends(
    mut consumer: Consumer,
    ids: &[TopicPartition],
    logs: &[Range<i64>],
    timeout: Duration,
) -> milena::Result<bool> {
    let starts = logs.iter().map(|log| StartAt::Offset(log.end.saturating_add(1)));
    consumer.assign(ids.iter().cloned().zip(starts))?;
    let mut unconfirmed: BTreeSet<_> = ids.iter().cloned().collect();
    while !unconfirmed.is_empty() {
        let Ok(Err(error)) = tokio::time::timeout(timeout, consumer.poll()).await else { return Ok(false) };
        let (ErrorKind::OffsetOutOfRange, Some(topic), Some(partition)) =
            (error.kind(), error.topic(), error.partition())
        else {
            return Err(error);
        };
        unconfirmed.remove(&TopicPartition::new(topic, partition));
    }
    Ok(true)
}

/// A source that was restored from a backup, or had an unclean election, uses its last offsets again.
async fn has_replaced_records(
    source: &Side<'_>,
    id: &TopicPartition,
    checkpoint: &MirrorCheckpoint,
    source_start: i64,
) -> anyhow::Result<bool> {
    let Some((offset, timestamp)) = checkpoint.last_record else { return Ok(false) };
    let mut records = PartitionRecords::new(source, id, offset.max(source_start)..offset + 1)?;
    Ok(records.next().await?.is_some_and(|record| record.timestamp != timestamp))
}

/// Compares each record that the target has after the checkpoint with the source, and moves the checkpoint over the equal ones.
///
/// The target may have records that the source has removed, but only where the offsets of the source have a gap for them.
async fn compare(
    source: &Side<'_>,
    target: &Side<'_>,
    id: &TopicPartition,
    state: &mut MirroredPartition,
    has_checkpoint: bool,
) -> anyhow::Result<Option<UnknownPosition>> {
    if state.checkpoint.target.end == state.target_log.end {
        return Ok(None);
    }
    let mut originals = PartitionRecords::new(source, id, state.remaining())?;
    let MirroredPartition { checkpoint, source_log, target_log } = state;
    let mut copies =
        PartitionRecords::new(target, id, checkpoint.target.end.max(target_log.start)..target_log.end)?;
    let unknown = |cause: &str, safe_offset| {
        let expiry = if has_checkpoint { "" } else { " (it has no checkpoint: offsets of groups expire)" };
        let reason = format!("{id} in the target does not match the source{expiry}: {cause}");
        Ok(Some(UnknownPosition { reason, safe_offset }))
    };
    let mut original = originals.next().await?;
    // If this record has two copies, the deleted start of the source could end at either one.
    let first = original.clone().filter(|_| source_log.start > checkpoint.source.end);
    let (target_from, mut matched, mut unmatched) = (checkpoint.target.end, 0_u64, 0_u64);
    let source_from = checkpoint.source.end;
    while let Some(copy) = copies.next().await? {
        if let Some(first) = &first
            && matched > 0
            && copy.offset - target_from <= first.offset - source_from
            && is_copy_of(&copy, first)
        {
            let cause = format!("offset {} of the source is equal to several of its records", first.offset);
            return unknown(&cause, first.offset);
        }
        let next_offset = original.as_ref().map_or(source_log.end, |original| original.offset);
        let (source_gap, target_gap) =
            (next_offset - checkpoint.source.end, copy.offset - checkpoint.target.end);
        // Without the timestamp, an equal record behind unknown ones may be a coincidence.
        let is_plausible = target_gap <= source_gap && (target_gap == 0 || has_original_timestamp(&copy));
        if let Some(equal) = original.take_if(|original| is_plausible && is_copy_of(&copy, original)) {
            checkpoint.advance(equal.offset, equal.timestamp, copy.offset);
            matched += 1;
            original = originals.next().await?;
        } else if target_gap < source_gap {
            unmatched += 1;
        } else {
            let cause = format!(
                "its offset {} is not the copy of offset {next_offset}. Another program has written to it, or one side has \
                 removed records",
                copy.offset
            );
            return unknown(&cause, next_offset);
        }
    }
    let rest = target_log.end - checkpoint.target.end;
    if rest > 0 {
        if original.is_some() || rest > source_log.end - checkpoint.source.end {
            let cause = format!(
                "it is unknown which records its offsets [{}, {}) stand for, because the two sides do not both have them",
                checkpoint.target.end, target_log.end
            );
            return unknown(&cause, original.map_or(source_log.end, |original| original.offset));
        }
        // The source has no record that could be skipped or repeated.
        (checkpoint.source.end, checkpoint.target.end) = (source_log.end, target_log.end);
    }
    if unmatched > 0 {
        say(&format!(
            "{id}: the source no longer has {} of the target's records, so they were not compared",
            count(unmatched)
        ));
    }
    Ok(None)
}

fn has_original_timestamp(copy: &ConsumerRecord) -> bool {
    copy.timestamp_type != TimestampType::LogAppendTime
}

fn is_copy_of(copy: &ConsumerRecord, original: &ConsumerRecord) -> bool {
    // A record without a timestamp gets one from the producer.
    let keeps_timestamp = has_original_timestamp(copy) && original.timestamp >= 0;
    (&copy.key, &copy.value, &copy.headers) == (&original.key, &original.value, &original.headers)
        && (!keeps_timestamp || copy.timestamp == original.timestamp)
}

/// The records in a range of one partition.
struct PartitionRecords {
    reader: RangeReader,
    fetched: VecDeque<ConsumerRecord>,
}

impl PartitionRecords {
    fn new(side: &Side<'_>, id: &TopicPartition, range: Range<i64>) -> anyhow::Result<Self> {
        let reader = RangeReader::new(side.consumer()?, [(id.clone(), range)].into_iter())?;
        Ok(Self { reader, fetched: VecDeque::new() })
    }

    async fn next(&mut self) -> anyhow::Result<Option<ConsumerRecord>> {
        while self.fetched.is_empty()
            && let Some(part) = self.reader.next_part().await?
        {
            self.fetched = part.records().collect::<milena::Result<_>>()?;
        }
        Ok(self.fetched.pop_front())
    }
}
