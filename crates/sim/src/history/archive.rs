//! [`Archive`]: all batches that were ever committed, even if retention, compaction, a deletion or a fault has removed them since.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use milena_protocol::Uuid;
use milena_protocol::records::{Record, RecordBatch};

use super::excuse::Excuse;

/// The key of a commit marker: version 0, type 1.
const COMMIT_KEY: &[u8] = &[0, 0, 0, 1];

/// The committed batches of all topics. A batch is added when the high watermark of a leader passes it.
#[derive(Debug, Clone, Default)]
pub struct Archive {
    /// By topic id and partition.
    pub logs: BTreeMap<(Uuid, i32), ArchivedLog>,
    /// The names and ids of all topics, oldest first.
    pub topics: Vec<(String, Uuid)>,
}

impl Archive {
    /// The committed batches of a partition in order, without those that were lost later.
    pub fn batches(&self, topic_id: Uuid, partition: i32) -> impl Iterator<Item = &RecordBatch> {
        self.logs.get(&(topic_id, partition)).into_iter().flat_map(|log| &log.batches)
    }

    /// The batches that were committed and then lost.
    pub fn lost(&self, topic_id: Uuid, partition: i32) -> impl Iterator<Item = &RecordBatch> {
        let losses = self.logs.get(&(topic_id, partition)).into_iter().flat_map(|log| &log.losses);
        losses.flat_map(|loss| &loss.batches)
    }

    /// The offset after the last committed batch.
    #[must_use]
    pub fn end_offset(&self, topic_id: Uuid, partition: i32) -> i64 {
        self.logs.get(&(topic_id, partition)).map_or(0, |log| log.end_offset)
    }

    /// The ids of the topics with this name, oldest first.
    pub fn topic_ids<'a>(&'a self, topic: &'a str) -> impl Iterator<Item = Uuid> + 'a {
        self.topics.iter().filter(move |(name, _)| name == topic).map(|(_, id)| *id)
    }

    /// The logs of all topics that have had this name, with their topic ids and partitions.
    pub fn logs_of<'a>(&'a self, topic: &'a str) -> impl Iterator<Item = ((Uuid, i32), &'a ArchivedLog)> {
        self.logs.iter().filter(move |(_, log)| log.topic == topic).map(|(key, log)| (*key, log))
    }

    /// The log of a partition. Creates it if it is new.
    pub fn log_mut(&mut self, topic: &str, topic_id: Uuid, partition: i32) -> &mut ArchivedLog {
        if self.topics.iter().all(|(_, id)| *id != topic_id) {
            self.topics.push((topic.to_owned(), topic_id));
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
    /// The other replicas, each with the offset up to which its disk had all committed records.
    pub holders: Vec<(i32, i64)>,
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
    /// Whether the replica has found this start on a damaged disk, instead of deleting segments itself.
    pub is_damage: bool,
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
    /// The losses, oldest first.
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
    /// Whether a follower may have fetched later than delete.retention.ms. As in Kafka, it may then lack tombstones and markers.
    pub may_miss_tombstones: bool,
    /// What a leader has committed after the next one had taken over.
    pub late_commits: Vec<RecordBatch>,
    /// When it has done that.
    pub late_commit_times: Vec<Duration>,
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

    /// Whether a replica that has a deleted record must also have its tombstone.
    #[must_use]
    pub fn promises_tombstones(&self) -> bool {
        self.losses.is_empty() && !self.may_miss_tombstones
    }

    /// Whether this is the last record of a key whose older records are still in `stored`. Compaction removes those first, so if such a
    /// tombstone is missing, it was lost, for example with the end of a damaged segment.
    fn is_needed_by(&self, record: &Record, stored: &[RecordBatch]) -> bool {
        let (Some(compactable), Some(key)) = (&self.compactable, &record.key) else { return false };
        let is_older = |other: Record| other.offset < record.offset && other.key == record.key;
        self.promises_tombstones()
            && compactable.last_offsets.get(key) == Some(&record.offset)
            && stored.iter().flat_map(records_of).any(is_older)
    }

    /// Removes and returns the batches that a new leader lacks. `stored` is its log from `start_offset` to `end_offset`.
    pub fn take_missing(
        &mut self,
        stored: &[RecordBatch],
        start_offset: i64,
        end_offset: i64,
    ) -> Vec<RecordBatch> {
        let (mut missing, mut has_diverged) = (Vec::new(), false);
        for batch in std::mem::take(&mut self.batches) {
            let header = *batch.header();
            let found = batch_at(stored, header.base_offset);
            let is_replaced =
                header.next_offset() > end_offset || found.is_some_and(|found| !is_same(found, &batch));
            // The new leader may have deleted these offsets. Leader epochs never decrease within a log, so if its first batch is from an
            // older epoch, its log has never had this one.
            let is_from_other_log = header.next_offset() <= start_offset
                && stored.first().is_some_and(|first| {
                    first.header().partition_leader_epoch < header.partition_leader_epoch
                });
            has_diverged |= is_replaced || is_from_other_log;
            let is_removed = || {
                // A former leader may have compacted with records that the archive does not have yet.
                let is_replaced = |record: &Record| {
                    let unknown = stored.iter().filter(|batch| batch.header().base_offset >= self.end_offset);
                    let mut later = unknown.flat_map(records_of);
                    self.compactable.is_some()
                        && record.key.is_some()
                        && later.any(|later| later.offset > record.offset && later.key == record.key)
                };
                records_of(&batch).all(|record| {
                    record.offset < start_offset
                        || self.may_be_compacted(record.offset, Duration::MAX)
                            && !self.is_needed_by(&record, stored)
                        || is_replaced(&record)
                })
            };
            if !has_diverged && (found.is_some() || header.next_offset() <= start_offset || is_removed()) {
                self.batches.push(batch);
            } else {
                missing.push(batch);
            }
        }
        if !missing.is_empty() || !self.losses.is_empty() {
            self.end_offset = self.batches.last().map_or(0, |batch| batch.header().next_offset());
            self.advances.retain(|(end, _)| *end <= self.end_offset);
        }
        if let Some(compactable) = self.compactable.as_mut().filter(|_| !missing.is_empty()) {
            // A transaction whose marker is lost may still be aborted.
            (compactable.last_offsets, compactable.open) = Default::default();
            self.batches.iter().for_each(|batch| compactable.add(batch, Duration::ZERO));
        }
        missing
    }

    /// Whether a late commit can be the next batch of this log.
    ///
    /// The offset alone does not prove that. After a loss, the new leader's log can grow to exactly the offset at which the former leader
    /// has committed. But the leader epochs within a log never decrease.
    fn is_continued_by(&self, late: &RecordBatch) -> bool {
        let epoch = |batch: &RecordBatch| batch.header().partition_leader_epoch;
        late.header().base_offset == self.end_offset
            && self.batches.last().is_none_or(|last| epoch(last) <= epoch(late))
    }

    /// Adds the late commits below the start of the present leader's log. That leader can no longer confirm them.
    pub fn adopt_late_commits(&mut self, start_offset: i64, at: Duration) {
        while self.end_offset < start_offset
            && let Some(index) = self.late_commits.iter().position(|batch| self.is_continued_by(batch))
        {
            let batch = self.late_commits.remove(index);
            self.push(batch, at);
        }
    }

    /// At the end of the run: adds the late commits that the next leader has not confirmed. They are lost if it has other batches.
    pub fn resolve_late_commits(&mut self, at: Duration) {
        let mut lost = Vec::new();
        for batch in std::mem::take(&mut self.late_commits) {
            match self.batch_at(batch.header().base_offset) {
                Some(archived) if is_same(archived, &batch) => {}
                None if self.is_continued_by(&batch) => self.push(batch, at),
                _ => lost.push(batch),
            }
        }
        if !lost.is_empty() {
            self.losses.push(Loss { at, leader: -1, batches: lost, holders: Vec::new() });
        }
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
                    self.add_record(Record { key: ended.key.filter(|_| is_committed), ..ended }, at);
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
        (header.base_offset, header.last_offset_delta, header.partition_leader_epoch, header.producer_id)
    };
    identity(one) == identity(other)
}

/// The batch that has this offset, among sorted ones.
#[must_use]
pub fn batch_at(batches: &[RecordBatch], offset: i64) -> Option<&RecordBatch> {
    let index = batches.partition_point(|batch| batch.header().next_offset() <= offset);
    batches.get(index).filter(|batch| batch.header().base_offset <= offset)
}
