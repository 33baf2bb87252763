//! Copies the records and writes the checkpoints.

use std::{
    collections::{BTreeMap, VecDeque},
    hash::{DefaultHasher, Hash as _, Hasher as _},
    ops::Range,
    time::{Duration, Instant},
};

use anyhow::{Context as _, ensure};
use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use milena::{
    ConsumerRecord, Delivery, OffsetSpec, Producer, Record, StartAt, TopicDescription, TopicPartition,
    properties::ClientKind,
};

use super::{Side, checkpoint::MirrorCheckpoint, range_reader::RangeReader};
use crate::{
    args::Property,
    client::{self, retry_while_topic_unknown},
    offsets::{list_offsets, log_ranges, partitions_of},
    say,
};

const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(1);
/// How long the target's logs must not grow before they are counted. Brokers may still be writing the requests of a killed run.
const QUIET_INTERVAL: Duration = Duration::from_secs(1);
const QUIET_ATTEMPTS_MAX: u32 = 30;
/// The maximum number of records without a checked acknowledgement.
const IN_FLIGHT_MAX: usize = 200_000;
const CLOSE_TIMEOUT: Duration = Duration::from_secs(10);
const START_AGAIN: &str = "to start again, delete the topic in the target";

pub(super) type MirroredPartitions = BTreeMap<TopicPartition, MirroredPartition>;

pub(super) struct MirroredPartition {
    pub(super) checkpoint: MirrorCheckpoint,
    /// The logs at the start of this run.
    source_log: Range<i64>,
    target_log: Range<i64>,
}

/// Returns the partitions, with checkpoints at the end of the target's logs.
pub(super) async fn resume(
    source: &Side<'_>,
    target: &Side<'_>,
    topics: &[TopicDescription],
) -> anyhow::Result<MirroredPartitions> {
    let ids: Vec<_> = topics.iter().flat_map(partitions_of).collect();
    let stored = target.admin.list_group_offsets([&target.args.checkpoint_group]).await?.all();
    let stored =
        stored.context("cannot read the checkpoints (--checkpoint-group)")?.pop().unwrap_or_default();
    let target_logs = target_logs(target, &ids, ids.iter().any(|id| stored.contains_key(id))).await?;
    let starts = list_offsets(&source.admin, &ids, OffsetSpec::Earliest).await?;
    // Unlike the high watermark, a consumer's end is before open transactions.
    let ends = source.consumer()?.offsets_for(ids.iter().map(|id| (id.clone(), StartAt::End))).await?;
    let topic_ids = topics.iter().flat_map(|topic| topic.partitions.iter().map(|_| topic.id.to_string()));
    let mut partitions = BTreeMap::new();
    for ((id, target_log), topic_id) in ids.into_iter().zip(target_logs).zip(topic_ids) {
        let (&start, &end) =
            starts.get(&id).zip(ends.get(&id)).with_context(|| format!("{id} has no offsets"))?;
        let source_log = start..end;
        let mut checkpoint = MirrorCheckpoint::resume(stored.get(&id), topic_id, &source_log, &target_log)
            .map_err(|error| anyhow::anyhow!("cannot continue {id}: {error}; {START_AGAIN}"))?;
        if checkpoint.source.end < start {
            say(&format!(
                "{id}: the source has deleted the offsets [{}, {start}) before they were copied",
                checkpoint.source.end
            ));
            checkpoint.source.end = start;
        }
        partitions.insert(id, MirroredPartition { checkpoint, source_log, target_log });
    }
    skip_copied_records(source, target, &mut partitions).await?;
    Ok(partitions)
}

async fn target_logs(
    target: &Side<'_>,
    ids: &[TopicPartition],
    is_resumed: bool,
) -> anyhow::Result<Vec<Range<i64>>> {
    let mut logs = retry_while_topic_unknown(async || log_ranges(&target.admin, ids).await).await?;
    if !is_resumed {
        return Ok(logs);
    }
    for _ in 0..QUIET_ATTEMPTS_MAX {
        tokio::time::sleep(QUIET_INTERVAL).await;
        if std::mem::replace(&mut logs, log_ranges(&target.admin, ids).await?) == logs {
            return Ok(logs);
        }
    }
    anyhow::bail!("the topics in the target keep growing: stop the program that writes to them")
}

/// Moves each checkpoint over as many records as the target holds after it. The last of them must be the same on both sides.
async fn skip_copied_records(
    source: &Side<'_>,
    target: &Side<'_>,
    partitions: &mut MirroredPartitions,
) -> anyhow::Result<()> {
    let is_behind = |(_, state): &(_, &MirroredPartition)| state.checkpoint.target.end < state.target_log.end;
    let last_offsets =
        partitions.iter().filter(is_behind).map(|(id, MirroredPartition { target_log: log, .. })| {
            (id.clone(), log.start.max(log.end - 1)..log.end)
        });
    let mut reader = RangeReader::new(target.consumer()?, last_offsets)?;
    let mut last_records = BTreeMap::new();
    while let Some(part) = reader.next_part().await? {
        let last = part.records().next().transpose()?;
        last_records.insert(part.partition, last.as_ref().map(fingerprint));
    }
    let mismatch = |id: &TopicPartition| {
        format!(
            "{id} in the target does not match the source: another program has written to it, or the source has removed \
             records after the last checkpoint; {START_AGAIN}"
        )
    };
    let remaining = partitions.iter().filter(is_behind).map(|(id, state)| (id.clone(), state.remaining()));
    let mut reader = RangeReader::new(source.consumer()?, remaining)?;
    while let Some(part) = reader.next_part().await? {
        let id = &part.partition;
        let Some(MirroredPartition { checkpoint, target_log, .. }) = partitions.get_mut(id) else { continue };
        for record in part.records() {
            let record = record?;
            checkpoint.source.end = record.offset + 1;
            checkpoint.target.end += 1;
            if checkpoint.target.end == target_log.end {
                ensure!(
                    last_records.get(id).is_none_or(|last| *last == Some(fingerprint(&record))),
                    mismatch(id)
                );
                reader.end_partition(id)?;
                break;
            }
        }
    }
    for (id, state) in partitions {
        ensure!(state.checkpoint.target.end == state.target_log.end, mismatch(id));
    }
    Ok(())
}

/// A record keeps its whole fetch response in memory, so only this hash is kept.
fn fingerprint(record: &ConsumerRecord) -> u64 {
    let mut hasher = DefaultHasher::new();
    (&record.key, &record.value).hash(&mut hasher);
    hasher.finish()
}

impl MirroredPartition {
    fn remaining(&self) -> Range<i64> {
        self.checkpoint.source.end..self.source_log.end
    }
}

/// Copies the records after the checkpoints, and returns their number.
pub(super) async fn copy(
    source: &Side<'_>,
    target: &Side<'_>,
    partitions: &mut MirroredPartitions,
    batch_size_max: usize,
) -> anyhow::Result<u64> {
    let checkpoints = partitions.iter().map(|(id, state)| (id.clone(), state.checkpoint.clone())).collect();
    let mut writer = TargetWriter {
        target,
        producer: producer(target, batch_size_max)?,
        in_flight: VecDeque::new(),
        checkpoints,
    };
    writer.commit_checkpoints().await?;
    let mut reader = RangeReader::new(
        source.consumer()?,
        partitions.iter().map(|(id, state)| (id.clone(), state.remaining())),
    )?;
    let bar = progress_bar(
        partitions.values().map(|state| state.source_log.end.abs_diff(state.checkpoint.source.end)).sum(),
    )?;
    let (mut copied, mut committed_at) = (0, Instant::now());
    while let Some(part) = reader.next_part().await.context("cannot read the source")? {
        let Some(MirroredPartition { checkpoint, .. }) = partitions.get_mut(&part.partition) else {
            continue;
        };
        for record in part.records() {
            writer.send(&record?, checkpoint.target.end).await?;
            checkpoint.target.end += 1;
            copied += 1;
        }
        bar.inc(part.end.abs_diff(checkpoint.source.end));
        checkpoint.source.end = part.end;
        writer.checkpoints.insert(part.partition, checkpoint.clone());
        if committed_at.elapsed() >= CHECKPOINT_INTERVAL {
            writer.commit_checkpoints().await?;
            committed_at = Instant::now();
        }
    }
    writer.commit_checkpoints().await?;
    writer.producer.close(CLOSE_TIMEOUT).await?;
    Ok(copied)
}

fn producer(target: &Side<'_>, batch_size_max: usize) -> anyhow::Result<Producer> {
    let request_size = batch_size_max.clamp(1 << 20, 64 << 20);
    let (buffer_size, request_size) =
        ((4 * request_size).max(32 << 20).to_string(), request_size.to_string());
    let mut overrides = target.args.properties.of(ClientKind::Producer);
    // A batch that the producer gives up would leave a gap before the later batches.
    let unlimited = i32::MAX.to_string();
    let required = [
        ("enable.idempotence", "true"),
        ("acks", "all"),
        ("retries", &unlimited),
        ("delivery.timeout.ms", &unlimited),
    ];
    overrides.extend(required.map(|(key, value)| Property::new(key, value)));
    client::producer(
        target.cluster,
        &[("max.request.size", &request_size), ("buffer.memory", &buffer_size)],
        &overrides,
    )
}

/// Creates a bar on standard error. It is shown only in a terminal.
fn progress_bar(offsets: u64) -> anyhow::Result<ProgressBar> {
    let style = ProgressStyle::with_template("{bar:24} {human_pos}/{human_len} records, {eta} left")?;
    Ok(ProgressBar::new(offsets).with_style(style).with_finish(ProgressFinish::AndClear))
}

struct TargetWriter<'a> {
    target: &'a Side<'a>,
    producer: Producer,
    /// The sent records, with the offsets that they must get.
    in_flight: VecDeque<(Delivery, i64)>,
    /// The changed checkpoints. They are valid when all records in flight are acknowledged.
    checkpoints: BTreeMap<TopicPartition, MirrorCheckpoint>,
}

impl TargetWriter<'_> {
    async fn send(&mut self, record: &ConsumerRecord, target_offset: i64) -> anyhow::Result<()> {
        let ConsumerRecord { topic, partition, offset, .. } = record;
        let sent = self.producer.send(Record::from(record).partition(*partition)).await;
        let delivery = sent.with_context(|| format!("cannot copy offset {offset} of {topic}-{partition}"))?;
        self.in_flight.push_back((delivery, target_offset));
        self.await_deliveries(IN_FLIGHT_MAX).await
    }

    async fn await_deliveries(&mut self, in_flight_max: usize) -> anyhow::Result<()> {
        while self.in_flight.len() > in_flight_max
            && let Some((delivery, expected)) = self.in_flight.pop_front()
        {
            let written = delivery.await.context("cannot write to the target")?;
            ensure!(
                written.offset.is_none_or(|offset| offset == expected),
                "another program has written to {}-{} in the target, at offset {expected}; {START_AGAIN}",
                written.topic,
                written.partition
            );
        }
        Ok(())
    }

    async fn commit_checkpoints(&mut self) -> anyhow::Result<()> {
        self.await_deliveries(0).await?;
        let (Side { admin, args, .. }, checkpoints) = (self.target, std::mem::take(&mut self.checkpoints));
        let commit = async || {
            let offsets = checkpoints.iter().map(|(id, checkpoint)| (id.clone(), checkpoint.to_offset()));
            Ok(admin.alter_group_offsets(&args.checkpoint_group, offsets).await?.all()?)
        };
        retry_while_topic_unknown(commit)
            .await
            .context("cannot write the checkpoints (--checkpoint-group)")
            .map(drop)
    }
}
