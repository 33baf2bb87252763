//! `--feed` and `--preload`: writes the lines of files to topics. Every run gets the same keys,
//! partitions and timestamps.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicUsize, Ordering};
use std::time::Duration;

use milena_broker::{ClusterError, EmbeddedCluster, NewRecord};
use milena_schemas::SchemaRegistry;
use tokio::sync::{Mutex, watch};
use tokio::task::JoinSet;

use super::feed_file::{FeedFile, FeedReader};
use super::process::wait_until;
use super::rules::story::{InputPlace, LineIndex};

/// Half of the default of max.message.bytes.
const MAX_BATCH_BYTES: usize = 512 * 1024;
/// Longer than any fault of a scenario.
const WRITE_TIMEOUT: Duration = Duration::from_mins(5);

/// How much of each file is fed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Extent {
    Whole,
    WithoutLastTenth,
}

/// The feed of one run. It writes the lines that have been released. Dropping it ends its tasks.
#[derive(Debug)]
pub(super) struct Feed {
    partitions: Vec<Arc<PartitionFeed>>,
    /// The number of released lines. It is fractional, so that a pace of less than one line per
    /// step still adds up.
    released: parking_lot::Mutex<f64>,
    tasks: Mutex<JoinSet<Result<(), ClusterError>>>,
}

/// Each partition has its own task, so that a partition without a leader does not delay the others.
#[derive(Debug)]
pub(super) struct PartitionFeed {
    /// The topic and the partition.
    pub(super) name: (String, i32),
    records: Vec<FeedRecord>,
    /// The input line of each record.
    lines: Vec<LineIndex>,
    /// The offsets of the records that have been written.
    offsets: parking_lot::Mutex<Vec<i64>>,
    /// The records whose position is below this one may be written.
    released: watch::Sender<usize>,
    written: AtomicUsize,
    end_offset: AtomicI64,
}

#[derive(Debug, Clone)]
struct FeedRecord {
    /// Its position among the lines of all files, which decides when it is released.
    position: usize,
    record: NewRecord,
}

impl Feed {
    /// The timestamps of the records are one millisecond apart, and begin with `first_timestamp`.
    pub(super) async fn start(
        cluster: &Arc<EmbeddedCluster>,
        registry: Option<&SchemaRegistry>,
        reader: &dyn FeedReader,
        files: &[Arc<FeedFile>],
        first_timestamp: i64,
        extent: Extent,
    ) -> anyhow::Result<Self> {
        let total: usize = files.iter().map(|file| file.records.len()).sum();
        let mut partitions = Vec::new();
        let mut tasks = JoinSet::new();
        let mut lines_before = 0;

        for file in files {
            let records = file.encode(reader, registry).await?;
            let count = cluster.partition_count(&file.topic).unwrap_or(1);
            let mut by_partition = vec![(Vec::new(), Vec::new()); count.try_into()?];

            let withheld = if extent == Extent::Whole { 0 } else { records.len().div_ceil(10) };
            for (index, record) in records.iter().enumerate().take(records.len() - withheld) {
                // All files advance together, so that each of them lasts for the whole run.
                let position = index * total / records.len();
                let timestamp = Some(first_timestamp + i64::try_from(position)?);
                let (records, lines) =
                    &mut by_partition[file.partition_of(index, record, count.try_into()?)];
                records.push(FeedRecord {
                    position,
                    record: NewRecord { timestamp, ..record.clone() },
                });
                lines.push(LineIndex(lines_before + index));
            }
            lines_before += records.len();

            for (number, (records, lines)) in (0..).zip(by_partition) {
                let name = (file.topic.clone(), number);
                let feed = Arc::new(PartitionFeed {
                    name,
                    records,
                    lines,
                    offsets: parking_lot::Mutex::default(),
                    released: watch::Sender::new(0),
                    written: 0.into(),
                    end_offset: 0.into(),
                });
                tasks.spawn(Arc::clone(&feed).run(Arc::clone(cluster)));
                partitions.push(feed);
            }
        }

        Ok(Self { partitions, released: 0.0.into(), tasks: tasks.into() })
    }

    pub(super) fn partitions(&self) -> impl Iterator<Item = &PartitionFeed> {
        self.partitions.iter().map(Arc::as_ref)
    }

    /// Where each line has been written.
    pub(super) fn places(&self) -> BTreeMap<LineIndex, InputPlace> {
        let mut places = BTreeMap::new();
        for feed in self.partitions() {
            for (line, offset) in feed.lines.iter().zip(feed.offsets.lock().iter()) {
                places.insert(*line, InputPlace { partition: feed.name.clone(), offset: *offset });
            }
        }
        places
    }

    pub(super) fn has_topic(&self, topic: &str) -> bool {
        self.partitions().any(|feed| feed.name.0 == topic)
    }

    pub(super) fn total(&self) -> usize {
        self.partitions().map(|feed| feed.records.len()).sum()
    }

    pub(super) fn written(&self) -> usize {
        self.partitions().map(|feed| feed.written.load(Ordering::Acquire)).sum()
    }

    pub(super) fn released(&self) -> f64 {
        *self.released.lock()
    }

    pub(super) fn release(&self, lines: f64) {
        self.release_up_to(self.released() + lines);
    }

    pub(super) fn release_up_to(&self, lines: f64) {
        let released = &mut *self.released.lock();
        *released = lines.clamp(*released, self.total() as f64);
        for feed in self.partitions() {
            feed.release_before(released.ceil() as usize);
        }
    }

    /// Releases up to `lines` further lines, but none at or after the position `end`. Returns
    /// whether any line was released.
    pub(super) fn release_lines(&self, lines: usize, end: usize) -> bool {
        let before = self.released_lines();
        while self.released_lines() - before < lines && self.released() < end as f64 {
            self.release(1.0);
        }
        self.released_lines() > before
    }

    /// The number of lines that are written, or about to be. With several files, a position can
    /// have several lines or none.
    pub(super) fn released_lines(&self) -> usize {
        let released_of = |feed: &PartitionFeed| {
            let end = *feed.released.borrow();
            feed.records.partition_point(|record| record.position < end)
        };
        self.partitions().map(released_of).sum()
    }

    pub(super) fn release_one_of_each_partition(&self) {
        for feed in self.partitions() {
            feed.release_before(feed.records.first().map_or(0, |first| first.position + 1));
        }
    }

    /// Writes whole partitions, beginning with the last. A result that depends on the order between
    /// partitions then differs from that of a steady feed, and is not mistaken for the effect of a
    /// fault.
    pub(super) async fn write_as_backlog(&self) {
        for feed in self.partitions.iter().rev() {
            feed.release_before(usize::MAX);
            wait_until(WRITE_TIMEOUT, || {
                feed.written.load(Ordering::Acquire) == feed.records.len()
            })
            .await;
        }
    }

    /// Returns when all lines are written, or a topic has refused one.
    pub(super) async fn wait_for_writers(&self) -> anyhow::Result<()> {
        let mut tasks = self.tasks.lock().await;
        while let Some(ended) = tasks.join_next().await {
            ended??;
        }
        Ok(())
    }
}

impl PartitionFeed {
    /// The offset after the last line that has been written.
    pub(super) fn end_offset(&self) -> i64 {
        self.end_offset.load(Ordering::Acquire)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.records.is_empty()
    }

    /// Whether it has further lines, and has written all that are released.
    pub(super) fn is_waiting_for_release(&self) -> bool {
        let next = self.records.get(self.written.load(Ordering::Acquire));
        next.is_some_and(|next| next.position >= *self.released.borrow())
    }

    fn release_before(&self, position: usize) {
        self.released.send_modify(|released| *released = position.max(*released));
    }

    async fn run(self: Arc<Self>, cluster: Arc<EmbeddedCluster>) -> Result<(), ClusterError> {
        let mut released = self.released.subscribe();
        let mut rest = &self.records[..];
        while let Some(FeedRecord { position: next, .. }) = rest.first() {
            let due = released.wait_for(|due| due > next).await.map_or(usize::MAX, |due| *due);

            let mut batch = Vec::new();
            let mut bytes = 0;
            for FeedRecord { record, .. } in rest.iter().take_while(|record| record.position < due)
            {
                bytes += estimated_size(record);
                if bytes > MAX_BATCH_BYTES && !batch.is_empty() {
                    break;
                }
                batch.push(record.clone());
            }

            let (topic, partition) = &self.name;
            let first = cluster.produce_within(topic, *partition, &batch, WRITE_TIMEOUT).await?;

            self.offsets.lock().extend((first..).take(batch.len()));
            self.end_offset
                .store(first.saturating_add_unsigned(batch.len() as u64), Ordering::Release);
            self.written.fetch_add(batch.len(), Ordering::Release);
            rest = &rest[batch.len()..];
        }
        Ok(())
    }
}

/// Returns the size of a record in a batch. The constants are estimates for the fields that the
/// format adds to each record and to each header.
fn estimated_size(record: &NewRecord) -> usize {
    let mut bytes = 16;
    bytes += record.key.as_deref().map_or(0, <[u8]>::len);
    bytes += record.value.as_deref().map_or(0, <[u8]>::len);
    for (name, value) in &record.headers {
        bytes += name.len() + value.as_deref().map_or(0, <[u8]>::len) + 8;
    }
    bytes
}
