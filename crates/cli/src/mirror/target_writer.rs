//! [`TargetWriter`]: writes records so that none follows one that the target has refused.
//!
//! A producer continues after a failed batch, and splits a batch to save its valid records. So a partition gets its next batch only after
//! the acknowledgement of the last one, and a record that the target may refuse is sent alone.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use anyhow::{Context as _, anyhow, ensure};
use milena::producer::RecordMetadata;
use milena::properties::ClientKind;
use milena::{ConsumerRecord, ErrorKind, Producer, Record, TopicPartition};

use super::checkpoint::MirrorCheckpoint;
use super::resume::MirroredPartitions;
use super::target_limits::{TargetLimits, count_fitting, payload_size};
use super::{Side, now_millis};
use crate::client;
use crate::settings::Property;

const BATCH_SIZE: usize = 512 << 10;
/// The maximum number of partitions with a batch in flight.
const ROUND_PARTITIONS_MAX: usize = 32;
/// A producer's limits count the bytes before the compression. Its memory is allocated only when a record needs it.
const LONE_RECORD_SIZE_MAX: &str = "2147483647";
/// For a record that fits only when compressed. A consumer does not see the codec that it had in the source.
const FALLBACK_CODECS: [&str; 4] = ["gzip", "zstd", "lz4", "snappy"];
const CLOSE_TIMEOUT: Duration = Duration::from_secs(10);

/// The records that wait for the target, in the order of each partition.
pub(super) type QueuedRecords = BTreeMap<TopicPartition, VecDeque<ConsumerRecord>>;

pub(super) struct TargetWriter<'a> {
    target: &'a Side<'a>,
    limits: BTreeMap<String, TargetLimits>,
    batch_size: usize,
    batch_producer: Producer,
    /// The producers for single records, by their codec. `None` is the codec of the user.
    lone_producers: BTreeMap<Option<&'static str>, Producer>,
}

impl<'a> TargetWriter<'a> {
    pub(super) fn new(target: &'a Side<'a>, limits: BTreeMap<String, TargetLimits>) -> anyhow::Result<Self> {
        let overrides = target.args.properties.of(ClientKind::Producer);
        let request_size = client::producer_setting(target.cluster, &overrides, "max.request.size");
        // The batch.size of a file is ignored: it is meant for a producer with many batches in flight.
        let chosen = overrides.iter().rfind(|setting| setting.key == "batch.size");
        let batch_size = [chosen.map(|setting| setting.value.as_str()), request_size]
            .into_iter()
            .filter_map(|size| size?.parse().ok())
            .fold(BATCH_SIZE, usize::min);
        let (size, memory) = (batch_size.to_string(), (4 * ROUND_PARTITIONS_MAX * BATCH_SIZE).to_string());
        // Only the flush sends a batch, so the records of a round stay together.
        let settings = [("batch.size", &*size), ("buffer.memory", &memory), ("linger.ms", "60000")];
        let batch_producer = producer(target, &settings)?;
        Ok(Self { target, limits, batch_size, batch_producer, lone_producers: BTreeMap::new() })
    }

    /// Writes all queued records. Moves the checkpoints over the acknowledged ones, also if it fails.
    pub(super) async fn write(
        &mut self,
        queued: &mut QueuedRecords,
        partitions: &mut MirroredPartitions,
    ) -> anyhow::Result<()> {
        while !queued.is_empty() {
            self.write_batches(queued, partitions).await?;
            for (id, records) in queued.iter_mut().take(ROUND_PARTITIONS_MAX) {
                let state = partitions.get_mut(id).with_context(|| format!("{id} is not copied"))?;
                while self.count_batchable(id, records.iter().take(1)) == 0
                    && let Some(record) = records.pop_front()
                {
                    let result = self.write_alone(&record).await?;
                    confirm(
                        &mut state.checkpoint,
                        &record,
                        result.map_err(|error| refusal(&record, &error, false))?,
                    )?;
                }
            }
            queued.retain(|_, records| !records.is_empty());
        }
        Ok(())
    }

    /// Returns how many of the first records can share a batch.
    fn count_batchable<'r>(
        &self,
        id: &TopicPartition,
        records: impl Iterator<Item = &'r ConsumerRecord>,
    ) -> usize {
        let Some(limits) = self.limits.get(&*id.topic) else { return 0 };
        let now = now_millis();
        let accepted = records.take_while(|record| limits.accepts(record, now));
        count_fitting(accepted, self.batch_size.min(limits.batch_size_max()))
    }

    /// Sends at most one batch to each partition of a round, and waits for all results.
    async fn write_batches(
        &self,
        queued: &mut QueuedRecords,
        partitions: &mut MirroredPartitions,
    ) -> anyhow::Result<()> {
        let mut batches = Vec::new();
        for (id, records) in queued.iter_mut().take(ROUND_PARTITIONS_MAX) {
            let count = self.count_batchable(id, records.iter());
            let mut batch = Vec::with_capacity(count);
            for record in records.drain(..count) {
                let sent = self.batch_producer.send(copy_of(&record)).await;
                batch.push((sent.map_err(|error| refusal(&record, &error, false))?, record));
            }
            batches.push((id, batch));
        }
        // Ignore the error: each record has its own result.
        let _ = self.batch_producer.flush().await;
        let mut outcome = Ok(());
        for (id, batch) in batches {
            let state = partitions.get_mut(id).with_context(|| format!("{id} is not copied"))?;
            let mut batch = batch.into_iter();
            while let Some((delivery, record)) = batch.next() {
                let confirmed = match delivery.await {
                    Ok(written) => confirm(&mut state.checkpoint, &record, written),
                    Err(error) => {
                        let has_gap = batch.any(|(mut later, _)| matches!(later.result(), Some(Ok(_))));
                        Err(refusal(&record, &error, has_gap))
                    }
                };
                if confirmed.is_err() {
                    outcome = outcome.and(confirmed);
                    break;
                }
            }
        }
        outcome
    }

    /// Sends one record, compressed if it is too large otherwise. The inner result is that of the last attempt.
    async fn write_alone(
        &mut self,
        record: &ConsumerRecord,
    ) -> anyhow::Result<milena::Result<RecordMetadata>> {
        let size_max = self.limits.get(&*record.topic).map_or(0, TargetLimits::batch_size_max);
        let mut fallbacks = FALLBACK_CODECS.into_iter();
        // A broker closes the connection after a request that is far too large, and the producer would repeat it for ever.
        let mut codec = if payload_size(record) > size_max { fallbacks.next() } else { None };
        loop {
            let producer = self.lone_producer(codec)?;
            let result = async { producer.send(copy_of(record)).await?.await }.await;
            if result.as_ref().is_err_and(|error| error.kind() == ErrorKind::RecordTooLarge)
                && let Some(next) = fallbacks.next()
            {
                codec = Some(next);
                continue;
            }
            if let Some(limits) = self.limits.get_mut(&*record.topic).filter(|_| result.is_ok()) {
                limits.learn(record, codec.is_some());
            }
            return Ok(result);
        }
    }

    fn lone_producer(&mut self, codec: Option<&'static str>) -> anyhow::Result<&Producer> {
        Ok(match self.lone_producers.entry(codec) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(missing) => {
                let mut settings = vec![
                    ("buffer.memory", LONE_RECORD_SIZE_MAX),
                    ("linger.ms", "0"),
                    ("max.request.size", LONE_RECORD_SIZE_MAX),
                ];
                settings.extend(codec.map(|codec| ("compression.type", codec)));
                missing.insert(producer(self.target, &settings)?)
            }
        })
    }

    /// Closes the producers. No record is in flight, and each result was read.
    pub(super) async fn close(self) {
        for producer in self.lone_producers.into_values().chain([self.batch_producer]) {
            let _ = producer.close(CLOSE_TIMEOUT).await;
        }
    }
}

fn producer(target: &Side<'_>, settings: &[(&str, &str)]) -> anyhow::Result<Producer> {
    let unlimited = i32::MAX.to_string();
    let required = [
        ("enable.idempotence", "true"),
        ("acks", "all"),
        // A batch that the producer gives up may still be written.
        ("retries", &unlimited),
        ("delivery.timeout.ms", &unlimited),
        // Keeps the pieces of a split batch in order, also on a broker without the producer's state.
        ("max.in.flight.requests.per.connection", "1"),
    ];
    let mut overrides = target.args.properties.of(ClientKind::Producer);
    overrides.extend(required.iter().chain(settings).map(|(key, value)| Property::new(key, value)));
    client::producer(target.cluster, &[], &overrides)
}

fn copy_of(record: &ConsumerRecord) -> Record<'_> {
    Record::from(record).partition(record.partition)
}

/// Moves the checkpoint over an acknowledged record.
fn confirm(
    checkpoint: &mut MirrorCheckpoint,
    record: &ConsumerRecord,
    written: RecordMetadata,
) -> anyhow::Result<()> {
    let (RecordMetadata { topic, partition, offset, .. }, expected) = (written, checkpoint.target.end);
    ensure!(
        offset.is_none_or(|offset| offset == expected),
        "another program has written to {topic}-{partition} in the target, at offset {expected}: stop it, and run the command again"
    );
    checkpoint.advance(record.offset, record.timestamp, expected);
    Ok(())
}

fn refusal(record: &ConsumerRecord, error: &milena::Error, has_gap: bool) -> anyhow::Error {
    let ConsumerRecord { topic, partition, offset, .. } = record;
    let state = match has_gap {
        true => "The target has accepted later records of the same batch, so it has a gap there",
        false => "The copy stops before this record: correct the cause, and run the command again",
    };
    anyhow!("cannot copy offset {offset} of {topic}-{partition} to the target: {error}. {state}")
}
