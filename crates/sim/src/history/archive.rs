//! [`Archive`]: all batches that were ever committed, even if retention, compaction or a deletion
//! has removed them since.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use milena_protocol::Uuid;
use milena_protocol::records::{Record, RecordBatch};

use super::excuse::Excuse;

/// The key of a commit marker: version 0, type 1.
const COMMIT_KEY: &[u8] = &[0, 0, 0, 1];

/// The committed batches of all topics. A batch is added when the high watermark of a leader passes
/// it.
#[derive(Debug, Clone, Default)]
pub struct Archive {
    /// By topic id and partition.
    pub logs: BTreeMap<(Uuid, i32), ArchivedLog>,
    /// The id of each topic, by its name. If a destructive world has recreated a topic, it is that
    /// of the first one.
    pub topic_ids: BTreeMap<String, Uuid>,
}

impl Archive {
    /// The committed batches of a partition in order.
    pub fn batches(&self, topic_id: Uuid, partition: i32) -> impl Iterator<Item = &RecordBatch> {
        self.logs.get(&(topic_id, partition)).into_iter().flat_map(|log| &log.batches)
    }

    /// The offset after the last committed batch.
    #[must_use]
    pub fn end_offset(&self, topic_id: Uuid, partition: i32) -> i64 {
        self.logs.get(&(topic_id, partition)).map_or(0, |log| log.end_offset)
    }

    /// The id of a topic, or [`Uuid::ZERO`] if no broker has had a log of it.
    #[must_use]
    pub fn topic_id(&self, topic: &str) -> Uuid {
        self.topic_ids.get(topic).copied().unwrap_or_default()
    }

    /// The logs of a topic, with their topic ids and partitions.
    pub fn logs_of<'a>(
        &'a self,
        topic: &'a str,
    ) -> impl Iterator<Item = ((Uuid, i32), &'a ArchivedLog)> {
        self.logs.iter().filter(move |(_, log)| log.topic == topic).map(|(key, log)| (*key, log))
    }

    /// The log of a partition. Creates it if it is new.
    pub fn log_mut(&mut self, topic: &str, topic_id: Uuid, partition: i32) -> &mut ArchivedLog {
        if !self.topic_ids.contains_key(topic) {
            self.topic_ids.insert(topic.to_owned(), topic_id);
        }
        let new = || ArchivedLog { topic: topic.to_owned(), ..ArchivedLog::default() };
        self.logs.entry((topic_id, partition)).or_insert_with(new)
    }
}

/// Committed batches that a later leader did not have.
#[derive(Debug, Clone, Default)]
pub struct Loss {
    /// When that leader took over, since the start of the run.
    pub at: Duration,
    /// That leader.
    pub leader: i32,
    /// The batches, in order.
    pub batches: Vec<RecordBatch>,
}

/// A leader has received a batch of a producer whose earlier batches it no longer knew.
#[derive(Debug, Clone, Copy)]
pub struct ForgottenProducer {
    /// The time since the start of the run.
    pub at: Duration,
    /// The producer id.
    pub producer_id: i64,
    /// The end of the leader's log.
    pub offset: i64,
    /// Why the leader was allowed to forget it.
    pub cause: Excuse,
}

/// An advance of the log start offset beyond that of any replica so far.
#[derive(Debug, Clone, Copy, Default)]
pub struct Removal {
    /// The time since the start of the run.
    pub at: Duration,
    /// The replica.
    pub broker: i32,
    /// The new log start offset.
    pub start_offset: i64,
    /// The size of the rest of that replica's log.
    pub remaining_bytes: u64,
}

/// A high watermark that moved past records that had too few copies.
#[derive(Debug, Clone, Copy)]
pub struct UnderReplicatedCommit {
    /// The time since the start of the run.
    pub at: Duration,
    /// The high watermark.
    pub offset: i64,
    /// The number of replicas that had the records.
    pub copies: usize,
    /// min.insync.replicas, but at most the number of replicas.
    pub required: usize,
}

/// The history of one partition.
#[derive(Debug, Clone, Default)]
pub struct ArchivedLog {
    /// The topic's name.
    pub topic: String,
    /// The committed batches in order, without the lost ones.
    pub batches: Vec<RecordBatch>,
    /// The offset after them.
    pub end_offset: i64,
    /// The end offset of each of these batches, and when it was committed.
    pub advances: Vec<(i64, Duration)>,
    /// The newest epoch of a leader.
    pub leader_epoch: i32,
    /// The losses, oldest first. In a world that keeps its data, each one is a violation.
    pub losses: Vec<Loss>,
    /// The producers that leaders have forgotten, oldest first.
    pub forgotten_producers: Vec<ForgottenProducer>,
    /// The advances of the log start offset, oldest first.
    pub removals: Vec<Removal>,
    /// The highest offset in a DeleteRecords request.
    pub deletable_below: i64,
    /// The high watermarks that came too early.
    pub thin_commits: Vec<UnderReplicatedCommit>,
    /// What compaction may remove. `None` if the topic is not compacted.
    pub compactable: Option<Compactable>,
    /// Whether a follower may have fetched later than delete.retention.ms. As in Kafka, it may then
    /// lack tombstones and markers.
    pub may_miss_tombstones: bool,
}

impl ArchivedLog {
    /// Adds the next committed batch.
    pub fn push(&mut self, batch: RecordBatch, at: Duration) {
        if let Some(compactable) = &mut self.compactable {
            compactable.add(&batch, at);
        }
        self.end_offset = batch.header().next_offset();
        self.advances.push((self.end_offset, at));
        self.batches.push(batch);
    }

    /// The batch that has this offset.
    #[must_use]
    pub fn batch_at(&self, offset: i64) -> Option<&RecordBatch> {
        batch_at(&self.batches, offset)
    }

    /// Whether compaction may have removed the record by this time.
    #[must_use]
    pub fn may_be_compacted(&self, offset: i64, at: Duration) -> bool {
        self.compactable
            .as_ref()
            .and_then(|of| of.removable_at.get(&offset))
            .is_some_and(|since| *since <= at)
    }

    /// The committed batches, followed by the lost ones.
    pub fn ever_committed(&self) -> impl Iterator<Item = &RecordBatch> {
        self.batches.iter().chain(self.losses.iter().flat_map(|loss| &loss.batches))
    }

    /// Removes and returns the batches from the first one that a new leader lacks. `stored` is its
    /// log at these `offsets`.
    ///
    /// A gap in a compacted log does not count here. `checkers::replicas` decides whether
    /// compaction was allowed to leave it.
    pub fn take_missing(
        &mut self,
        stored: &[RecordBatch],
        offsets: Range<i64>,
    ) -> Vec<RecordBatch> {
        let is_missing = |batch: &RecordBatch| {
            let last_offset = batch.header().last_offset();
            match batch_at(stored, last_offset) {
                Some(found) => !is_same(found, batch),
                None => {
                    last_offset >= offsets.end
                        || (last_offset >= offsets.start && self.compactable.is_none())
                }
            }
        };
        let Some(first) = self.batches.iter().position(is_missing) else { return Vec::new() };
        self.end_offset = self.batches[first].header().base_offset;
        self.advances.truncate(first);
        self.batches.split_off(first)
    }
}

/// The records that compaction may remove: replaced ones, tombstones, aborted ones and markers.
#[derive(Debug, Clone, Default)]
pub struct Compactable {
    /// By offset: since when.
    removable_at: BTreeMap<i64, Duration>,
    /// By key: the offset of the last record that is not aborted.
    pub last_offsets: BTreeMap<Bytes, i64>,
    /// The records of open transactions, by producer id.
    open: BTreeMap<i64, Vec<Record>>,
}

impl Compactable {
    fn add(&mut self, batch: &RecordBatch, at: Duration) {
        let producer_id = batch.header().producer_id;
        for record in records_of(batch) {
            if batch.is_control() {
                self.removable_at.entry(record.offset).or_insert(at);
                for ended in self.open.remove(&producer_id).unwrap_or_default() {
                    let is_committed = record.key.as_deref() == Some(COMMIT_KEY);
                    self.add_record(
                        Record { key: ended.key.filter(|_| is_committed), ..ended },
                        at,
                    );
                }
            } else if batch.header().attributes.is_transactional() {
                self.open.entry(producer_id).or_default().push(record);
            } else {
                self.add_record(record, at);
            }
        }
    }

    fn add_record(&mut self, Record { offset, key, value, .. }: Record, at: Duration) {
        if key.is_none() || value.is_none() {
            self.removable_at.entry(offset).or_insert(at);
        }
        let Some(key) = key else { return };
        let last = self.last_offsets.entry(key).or_insert(offset);
        if *last != offset {
            self.removable_at.entry(offset.min(*last)).or_insert(at);
            *last = offset.max(*last);
        }
    }
}

/// The records of a batch.
pub fn records_of(batch: &RecordBatch) -> impl Iterator<Item = Record> + use<> {
    batch.records(usize::MAX).into_iter().flatten().flatten()
}

/// Whether both are the same batch, perhaps after a compaction.
#[must_use]
pub fn is_same(one: &RecordBatch, other: &RecordBatch) -> bool {
    let identity = |batch: &RecordBatch| {
        let header = batch.header();
        (
            header.base_offset,
            header.last_offset_delta,
            header.partition_leader_epoch,
            header.producer_id,
        )
    };
    identity(one) == identity(other)
}

/// The batch that has this offset, among sorted ones.
#[must_use]
pub fn batch_at(batches: &[RecordBatch], offset: i64) -> Option<&RecordBatch> {
    let index = batches.partition_point(|batch| batch.header().next_offset() <= offset);
    batches.get(index).filter(|batch| batch.header().base_offset <= offset)
}
