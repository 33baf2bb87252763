//! `--feed`: writes the lines of files to topics, at a steady rate while a scenario plays.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context as _, bail};
use milena::producer::partition_for_key;
use milena_broker::scenario::ClientTraffic;
use milena_broker::{ClusterError, EmbeddedCluster, NewRecord};
use milena_schemas::dynamic::JsonEncoder;
use milena_schemas::server::ClusterExt as _;
use milena_schemas::{ParsedSchema, SchemaRegistry, Version};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

/// By default a file lasts this long: more than the scenarios need with a client that does not stall.
const DEFAULT_SECONDS: usize = 30;
const TICK: Duration = Duration::from_millis(50);
/// Half of the default of max.message.bytes.
const MAX_BATCH_BYTES: usize = 512 * 1024;
/// Longer than any fault of a scenario.
const WRITE_TIMEOUT: Duration = Duration::from_mins(5);

/// The records for one topic.
#[derive(Debug)]
pub(super) struct FeedFile {
    topic: String,
    records: Vec<NewRecord>,
    /// Lines per second.
    rate: u32,
    /// If set, the values are JSON that fits it.
    schema: Option<ParsedSchema>,
}

impl FeedFile {
    /// Reads a file, without its empty lines. The key of a line is its number, which counts on from `lines_before`.
    pub(super) fn read(
        (topic, path): (&str, &Path),
        schema: Option<&Path>,
        separator: Option<&str>,
        rate: Option<u32>,
        lines_before: &mut u64,
    ) -> anyhow::Result<Self> {
        let text =
            std::fs::read(path).with_context(|| format!("cannot read {} for --feed", path.display()))?;
        let schema = schema.map(ParsedSchema::from_file).transpose()?;
        let encoder = schema.clone().map(|schema| JsonEncoder::local(schema, None)).transpose()?;
        let (mut records, first_line) = (Vec::new(), *lines_before);
        for line in text.strip_suffix(b"\n").unwrap_or(&text).split(|byte| *byte == b'\n') {
            *lines_before += 1;
            let line = line.strip_suffix(b"\r").unwrap_or(line);
            let key_end = separator.and_then(|separator| {
                Some((memchr::memmem::find(line, separator.as_bytes())?, separator.len()))
            });
            match key_end {
                Some((end, skipped)) => {
                    records.push(NewRecord::new(line[..end].to_vec(), line[end + skipped..].to_vec()));
                }
                None if line.is_empty() => {}
                None => records.push(NewRecord::new(lines_before.to_string(), line.to_vec())),
            }
            if let Some((encoder, record)) = encoder.as_ref().zip(records.last()) {
                let place = || format!("line {} of {}", *lines_before - first_line, path.display());
                encode(encoder, record).with_context(place)?;
            }
        }
        if records.is_empty() {
            bail!("{} has no lines for --feed", path.display());
        }
        let rate = rate.unwrap_or_else(|| {
            u32::try_from((records.len() / DEFAULT_SECONDS).clamp(10, 1_000)).unwrap_or(u32::MAX)
        });
        Ok(Self { topic: topic.to_owned(), records, rate, schema })
    }

    /// Returns the records for a new cluster. With a schema, they need its id in that cluster's registry.
    pub(super) async fn prepare(self: &Arc<Self>, cluster: &EmbeddedCluster) -> anyhow::Result<Arc<Self>> {
        let Some((schema, url)) = self.schema.as_ref().zip(cluster.schema_registry_url()) else {
            return Ok(Arc::clone(self));
        };
        let (registry, subject) = (SchemaRegistry::new(&url)?, format!("{}-value", self.topic));
        registry.register(&subject, &registry.register_imports(schema).await?).await?;
        let encoder = JsonEncoder::for_subject(&registry, &subject, Version::Latest, None).await?;
        let records = self.records.iter().map(|record| encode(&encoder, record)).collect::<Result<_, _>>()?;
        Ok(Arc::new(Self { topic: self.topic.clone(), records, rate: self.rate, schema: None }))
    }
}

fn encode(encoder: &JsonEncoder, record: &NewRecord) -> milena_schemas::Result<NewRecord> {
    let mut value = Vec::new();
    encoder.encode(record.value.as_deref().unwrap_or_default(), &mut value)?;
    Ok(NewRecord { value: Some(value.into()), ..record.clone() })
}

/// The feed of one run. Dropping it ends its tasks.
#[derive(Debug)]
pub(super) struct Feed {
    partitions: Vec<Arc<PartitionFeed>>,
    has_rate_limit: Arc<AtomicBool>,
    tasks: parking_lot::Mutex<JoinSet<Result<(), ClusterError>>>,
}

/// Each partition has its own task, so that a partition without a leader does not delay the others.
#[derive(Debug)]
struct PartitionFeed {
    file: Arc<FeedFile>,
    partition: i32,
    /// Positions in the file's records.
    indexes: Vec<usize>,
    written: AtomicU64,
    end_offset: AtomicI64,
}

impl Feed {
    pub(super) async fn start(
        cluster: &Arc<EmbeddedCluster>,
        files: &[Arc<FeedFile>],
    ) -> anyhow::Result<Self> {
        let (mut partitions, mut tasks, has_rate_limit) =
            (Vec::new(), JoinSet::new(), Arc::new(AtomicBool::new(true)));
        for file in files {
            let file = &file.prepare(cluster).await?;
            let count = cluster.partition_count(&file.topic).unwrap_or(1);
            let partition_of = |record: &NewRecord| {
                partition_for_key(record.key.as_deref().unwrap_or_default(), count.try_into().unwrap_or(1))
            };
            let chosen: Vec<i32> = file.records.iter().map(partition_of).collect();
            for partition in 0..count {
                let indexes = (0..chosen.len()).filter(|index| chosen[*index] == partition).collect();
                let (file, written, end_offset) = (Arc::clone(file), AtomicU64::new(0), AtomicI64::new(0));
                let feed = Arc::new(PartitionFeed { file, partition, indexes, written, end_offset });
                tasks.spawn(Arc::clone(&feed).run(Arc::clone(cluster), Arc::clone(&has_rate_limit)));
                partitions.push(feed);
            }
        }
        Ok(Self { partitions, has_rate_limit, tasks: tasks.into() })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.partitions.is_empty()
    }

    pub(super) fn has_topic(&self, topic: &str) -> bool {
        self.partitions.iter().any(|feed| feed.file.topic == topic)
    }

    pub(super) fn write_rest_at_once(&self) {
        self.has_rate_limit.store(false, Ordering::Relaxed);
    }

    /// Writes the last line of each partition once more. These records do not count as [`written`](Self::written).
    pub(super) async fn repeat_last_lines(&self, cluster: &EmbeddedCluster) -> Result<(), ClusterError> {
        for feed in &self.partitions {
            if let Some(&last) = feed.indexes.last() {
                let FeedFile { topic, records, .. } = &*feed.file;
                cluster.produce_within(topic, feed.partition, &records[last..=last], WRITE_TIMEOUT).await?;
            }
        }
        Ok(())
    }

    pub(super) fn stop(&self) {
        self.tasks.lock().abort_all();
    }

    pub(super) fn written(&self) -> u64 {
        self.partitions.iter().map(|feed| feed.written.load(Ordering::Acquire)).sum()
    }

    pub(super) fn is_written(&self) -> bool {
        self.written() == self.partitions.iter().map(|feed| feed.indexes.len() as u64).sum::<u64>()
    }

    /// # Errors
    /// A topic has refused a record.
    pub(super) fn check(&self) -> anyhow::Result<()> {
        while let Some(ended) = self.tasks.lock().try_join_next() {
            ended?.context("cannot write the lines of --feed")?;
        }
        Ok(())
    }

    /// The partitions from which the program has never fetched.
    pub(super) fn ignored_partitions(&self, traffic: &ClientTraffic) -> Vec<String> {
        let ignored = self
            .partitions
            .iter()
            .filter(|feed| position(traffic, &feed.file.topic, feed.partition).is_none());
        ignored.map(|feed| format!("{}-{}", feed.file.topic, feed.partition)).collect()
    }

    /// Whether all lines are written, and the program has fetched up to their end.
    pub(super) fn is_fetched(&self, traffic: &ClientTraffic) -> bool {
        self.is_written() && self.is_fetched_to(traffic, &self.end_offsets())
    }

    /// The end of what is written to each partition so far.
    pub(super) fn end_offsets(&self) -> Vec<i64> {
        self.partitions.iter().map(|feed| feed.end_offset.load(Ordering::Acquire)).collect()
    }

    /// Whether the program has fetched up to a result of [`end_offsets`](Self::end_offsets).
    pub(super) fn is_fetched_to(&self, traffic: &ClientTraffic, ends: &[i64]) -> bool {
        let mut partitions = self.partitions.iter().zip(ends);
        partitions.all(|(feed, end)| position(traffic, &feed.file.topic, feed.partition) >= Some(*end))
    }
}

fn position(traffic: &ClientTraffic, topic: &str, partition: i32) -> Option<i64> {
    let positions =
        traffic.positions.iter().filter(|(name, number, _)| name == topic && *number == partition);
    positions.map(|(_, _, offset)| *offset).max()
}

impl PartitionFeed {
    async fn run(
        self: Arc<Self>,
        cluster: Arc<EmbeddedCluster>,
        has_rate_limit: Arc<AtomicBool>,
    ) -> Result<(), ClusterError> {
        let FeedFile { topic, records, rate, .. } = &*self.file;
        // A new group reads from the end by default, and would miss earlier lines.
        let is_awaited = || {
            let traffic = cluster.traffic();
            (0..cluster.partition_count(topic).unwrap_or(0))
                .all(|partition| position(&traffic, topic, partition).is_some())
        };
        while !is_awaited() {
            sleep(TICK).await;
        }
        let (started_at, mut rest) = (Instant::now(), &self.indexes[..]);
        while !rest.is_empty() {
            let due = match has_rate_limit.load(Ordering::Relaxed) {
                true => usize::try_from(started_at.elapsed().as_millis() * u128::from(*rate) / 1_000)
                    .unwrap_or(usize::MAX),
                false => usize::MAX,
            };
            let (mut batch, mut bytes) = (Vec::new(), 0);
            for record in rest.iter().take_while(|index| **index <= due).map(|index| &records[*index]) {
                // With an estimate of the record's own fields.
                bytes += record.key.iter().chain(&record.value).map(|part| part.len() + 8).sum::<usize>();
                if bytes > MAX_BATCH_BYTES && !batch.is_empty() {
                    break;
                }
                batch.push(record.clone());
            }
            if !batch.is_empty() {
                let first = cluster.produce_within(topic, self.partition, &batch, WRITE_TIMEOUT).await?;
                self.end_offset.store(first.saturating_add_unsigned(batch.len() as u64), Ordering::Release);
                self.written.fetch_add(batch.len() as u64, Ordering::Release);
                rest = &rest[batch.len()..];
            }
            sleep(TICK).await;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn check_15_lines_without_a_key_get_unique_ones() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "a\r\n\nk:b:c\n").unwrap();
        let mut lines_before = 0;
        let mut read = |separator| {
            FeedFile::read(("t", file.path()), None, separator, None, &mut lines_before).unwrap().records
        };
        assert_eq!(read(None), [NewRecord::new("1", "a"), NewRecord::new("3", "k:b:c")]);
        assert_eq!(read(Some(":")), [NewRecord::new("4", "a"), NewRecord::new("k", "b:c")]);
    }
}
