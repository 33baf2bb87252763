//! [`FetchedBatches`]: the records of a partition in a fetch response, the poll that returned them,
//! and the memory that they hold.
//!
//! Batches are slices of their fetch response, and keep the whole response allocated until the last
//! of them is dropped. The memory limits count only the slices, so a few small ones could hold far
//! more memory than allowed. Small slices are therefore copied immediately, and the
//! [`ResponseCompactor`] copies large ones once most of their response has been read. A consumer
//! that keeps up never copies the large ones (behaviour consumer_94).
//!
//! No limit counts the records of aborted transactions once they are skipped, so the records that
//! the application gets must not keep them alive either. [`FetchedBatches::verify`] copies the
//! batches that could.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};

use bytes::Bytes;
use milena_protocol::Uuid;
use milena_protocol::messages::FetchResponse;
use milena_protocol::messages::fetch_response::{AbortedTransaction, PartitionData};
use milena_protocol::records::{
    AnyRecordBatch, AnyRecordBatches, AnyRecords, ControlType, RecordBatch, RecordsError,
};

use super::{ConsumerConfig, FetchId, FetchPosition, FetchStart};
use crate::cluster::{NodeId, TopicPartition};
use crate::error::Error;
use crate::sync::{AtomicI64, Mutex, Ordering};

/// The maximum size of a decompressed batch in bytes.
pub const DECOMPRESSED_MAX: usize = 256 << 20;

/// The complete batches of a partition in a fetch response (Kafka: `CompletedFetch`). The driver
/// reads only the headers. The application's thread checks the checksums.
#[derive(Clone, Debug)]
pub struct FetchedBatches {
    /// The partition.
    pub partition: TopicPartition,
    /// The topic id, to distinguish topics that were deleted and recreated. [`Uuid::ZERO`] if the
    /// broker does not provide it.
    pub topic_id: Uuid,
    /// The offset after the last record that consumers may read.
    pub high_watermark: i64,
    pub(super) log_start_offset: i64,
    /// The requested offset. The first batch may start before it.
    pub from: i64,
    /// The offset at which the next poll continues. The last batch may end before it (transaction
    /// markers) or after it (max.poll.records).
    pub next_offset: i64,
    /// The batches, in order.
    pub batches: Vec<AnyRecordBatch>,
    /// The aborted transactions with their first offsets. Only with isolation.level=read_committed.
    aborted: Vec<AbortedTransaction>,
    /// The bytes of the batches. A [`part`](Self::part) has its share of them.
    pub(super) size: usize,
    /// The memory used by the whole fetch, including the parsed batch headers, which can be larger
    /// than a small batch. A part reports the same value as the whole.
    memory: usize,
    /// The response that the batches keep in memory. None if they were copied.
    pub(super) response: Option<SharedResponse>,
    /// The leader epoch of the position `from`.
    start_epoch: Option<i32>,
    /// The leader epoch of the position `next_offset`.
    end_epoch: Option<i32>,
    /// Shared by all parts of a response.
    pub decode_position: DecodePosition,
    /// The poll that has returned these batches.
    pub origin: BatchOrigin,
}

/// Where the decoding of a batch has stopped. A batch that is returned by several polls is
/// therefore decompressed and decoded only once.
#[derive(Clone, Debug, Default)]
pub struct DecodePosition(Arc<Mutex<Option<(i64, AnyRecords)>>>);

impl DecodePosition {
    /// Stores the records of a batch from `offset` on.
    pub fn set(&self, offset: i64, rest: &AnyRecords) {
        *self.0.lock() = Some((offset, rest.clone()));
    }

    /// Returns the stored records if they belong to `batch`, and start at `from` or before it.
    pub fn get(&self, batch: &AnyRecordBatch, from: i64) -> Option<AnyRecords> {
        let usable = batch.base_offset()..=from;
        if usable.is_empty() {
            return None;
        }

        match &*self.0.lock() {
            Some((offset, rest)) if usable.contains(offset) => Some(rest.clone()),
            _ => None,
        }
    }
}

/// Estimates from its header how many records a batch has in `from..to`. The result can be too high
/// if compaction has left gaps.
fn records_between(batch: &AnyRecordBatch, from: i64, to: i64) -> i64 {
    let AnyRecordBatch::Current(current) = batch else { return 1 };
    let offsets = batch.next_offset().min(to).saturating_sub(batch.base_offset().max(from));
    offsets.min(current.header().record_count.into()).max(0)
}

/// Returns the leader epoch in which a batch was written. None if its format has none.
#[inline]
pub fn leader_epoch_of(batch: &AnyRecordBatch) -> Option<i32> {
    let AnyRecordBatch::Current(batch) = batch else { return None };
    Some(batch.header().partition_leader_epoch).filter(|epoch| *epoch >= 0)
}

impl FetchedBatches {
    /// Returns the bytes of the fetch that these batches are from.
    pub fn size(&self) -> usize {
        self.size
    }

    /// Returns the bytes that count against the limits of memory.
    pub(super) fn memory(&self) -> usize {
        self.memory
    }

    /// Returns the batches from an offset on, without keeping any decompressed data.
    pub(super) fn remaining_from(&self, offset: i64) -> Self {
        Self { decode_position: DecodePosition::default(), ..self.part(offset, i64::MAX) }
    }

    /// Returns the offset after the last record in `from..to`, as far as the headers of the
    /// verified batches show it. Returns None if the range has no record, for example only
    /// transaction markers.
    pub fn records_end(&self, from: i64, to: i64) -> Option<i64> {
        let before =
            &self.batches[..self.batches.partition_point(|batch| batch.base_offset() < to)];
        let mut within = before.iter().rev().take_while(|batch| batch.next_offset() > from);
        let last = within.find(|batch| records_between(batch, from, to) > 0)?;
        Some(last.next_offset().min(to))
    }

    /// Notes the response that the batches are slices of. If the batches are small, they are copied
    /// out of it at once.
    pub(super) fn set_response(&mut self, response: SharedResponse) {
        self.response = Some(response);
        if self.size <= COPIED_SLICE_MAX {
            self.leave_response();
        }
    }

    /// Copies the batches, so that they no longer keep their response in memory.
    pub(super) fn leave_response(&mut self) {
        if self.response.is_some() {
            self.copy_batches();
        }
    }

    /// Moves the batches into one new buffer of exactly their size.
    fn copy_batches(&mut self) {
        self.response = None;
        if self.batches.is_empty() {
            return;
        }

        let mut copy =
            Vec::with_capacity(self.batches.iter().map(|batch| batch.bytes().len()).sum());
        self.batches.iter().for_each(|batch| copy.extend_from_slice(batch.bytes()));

        // The same bytes were parsed before, so this cannot fail.
        for (batch, copied) in
            self.batches.iter_mut().zip(AnyRecordBatches::new(copy.into()).flatten())
        {
            *batch = copied;
        }
        self.decode_position = DecodePosition::default();
    }

    /// Returns the origin of the records, after a poll has returned these batches.
    pub fn record_origin(&self) -> RecordOrigin {
        RecordOrigin { topic_id: self.topic_id, id: self.origin.id }
    }

    /// Returns the leader epoch to commit with [`next_offset`](Self::next_offset).
    pub fn last_leader_epoch(&self) -> Option<i32> {
        self.end_epoch
    }

    /// Creates a value without batches, which only carries a position.
    pub(super) fn empty(
        partition: TopicPartition,
        topic_id: Uuid,
        position: FetchPosition,
    ) -> Self {
        Self {
            partition,
            topic_id,
            high_watermark: position.offset,
            log_start_offset: 0,
            from: position.offset,
            next_offset: position.offset,
            batches: Vec::new(),
            aborted: Vec::new(),
            size: 0,
            memory: 0,
            response: None,
            start_epoch: position.offset_epoch,
            end_epoch: position.offset_epoch,
            decode_position: DecodePosition::default(),
            origin: BatchOrigin::default(),
        }
    }

    /// Reads the complete batches of a response.
    ///
    /// If a batch cannot be used, returns the batches before it and its error. It is also an error
    /// if the response has bytes, but no batch after the requested offset. Otherwise the consumer
    /// would fetch the same bytes forever.
    pub(super) fn read(
        partition: TopicPartition,
        topic_id: Uuid,
        from: FetchPosition,
        data: PartitionData,
    ) -> (Self, Option<Error>) {
        let mut aborted = data.aborted_transactions.unwrap_or_default();
        aborted.sort_by_key(|transaction| transaction.first_offset);
        let mut fetched = Self {
            high_watermark: data.high_watermark,
            log_start_offset: data.log_start_offset,
            aborted,
            ..Self::empty(partition, topic_id, from)
        };

        let error = fetched.read_batches(data.records.unwrap_or_default()).err();
        fetched.batches.shrink_to_fit();

        let bytes: usize = fetched.batches.iter().map(|batch| batch.bytes().len()).sum();
        fetched.memory = bytes + size_of_val(&fetched.batches[..]) + size_of::<Self>();

        let error =
            error.map(|error| Error::of_records(&fetched.partition, fetched.next_offset, &error));
        (fetched, error)
    }

    fn read_batches(&mut self, records: Bytes) -> Result<(), RecordsError> {
        let length = records.len();
        let mut batches = AnyRecordBatches::new(records);
        for batch in &mut batches {
            let batch = batch?;
            self.next_offset = self.next_offset.max(batch.next_offset());
            self.end_epoch = leader_epoch_of(&batch);
            self.batches.push(batch);
        }
        self.size = length - batches.remaining().len();

        if length == 0 || self.next_offset > self.from {
            return Ok(());
        }
        match batches.truncated() {
            Some(needed) => {
                Err(RecordsError::Truncated { needed, available: batches.remaining().len() })
            }
            None => Err(RecordsError::Malformed {
                what: "it ends before the offset that was asked for",
            }),
        }
    }

    /// Whether `next` continues these batches, and one poll can return both.
    pub(super) fn can_append(&self, next: &Self, config: &ConsumerConfig) -> bool {
        next.topic_id == self.topic_id
            && next.from == self.next_offset
            && next.next_offset.saturating_sub(self.from) <= config.max_poll_records
            && self.size + next.size <= config.partition_limit()
    }

    /// Adds the batches of the next response, and copies both out of their responses. `next` is not
    /// verified yet.
    pub(super) fn append(&mut self, mut next: Self) {
        self.leave_response();
        next.leave_response();

        self.memory += next.memory;
        self.next_offset = next.next_offset;
        self.end_epoch = next.end_epoch;
        self.high_watermark = next.high_watermark;
        self.size += next.size;
        self.batches.extend(next.batches);
        self.aborted.extend(next.aborted);
        self.aborted.sort_by_key(|transaction| transaction.first_offset);
    }

    pub(super) fn start(&self) -> FetchPosition {
        FetchPosition { offset: self.from, offset_epoch: self.start_epoch }
    }

    /// Returns the position from which the driver fetches these batches again.
    pub(super) fn resumption(&self) -> FetchStart {
        FetchStart::Resume(self.start(), self.topic_id)
    }

    pub(super) fn end(&self) -> FetchPosition {
        FetchPosition { offset: self.next_offset, offset_epoch: self.end_epoch }
    }

    /// Returns the position of an offset in these batches.
    pub(super) fn position_at(&self, offset: i64) -> FetchPosition {
        if offset >= self.next_offset {
            return self.end();
        }

        // A position has the epoch of the record before it, so look for the batch with
        // `offset - 1`.
        let batch =
            self.batches.get(self.batches.partition_point(|batch| batch.next_offset() < offset));
        FetchPosition { offset, offset_epoch: batch.map_or(self.end_epoch, leader_epoch_of) }
    }

    /// Returns at most `max_records` records, beginning at `from`. Only a batch with more records
    /// than that is split. A message of the formats before Kafka 0.11 counts as one record.
    pub(super) fn part(&self, from: i64, max_records: i64) -> Self {
        let rest =
            &self.batches[self.batches.partition_point(|batch| batch.next_offset() <= from)..];

        let mut count = rest.len();
        let mut records = 0;
        let mut next_offset = self.next_offset;
        for (index, batch) in rest.iter().enumerate() {
            records += records_between(batch, from, i64::MAX);
            if records <= max_records {
                continue;
            }

            if let Some(previous) = rest[..index].last()
                && previous.next_offset() > from
            {
                // The part ends between two batches.
                count = index;
                next_offset = previous.next_offset();
            } else {
                // This batch alone has too many records.
                let first = batch.base_offset().max(from);
                count = index + 1;
                next_offset = first.saturating_add(max_records).min(next_offset);
            }
            break;
        }

        Self {
            partition: self.partition.clone(),
            from,
            next_offset,
            batches: rest[..count].to_vec(),
            size: self.size_before(next_offset).saturating_sub(self.size_before(from)),
            aborted: Vec::new(),
            start_epoch: self.position_at(from).offset_epoch,
            end_epoch: self.position_at(next_offset).offset_epoch,
            decode_position: self.decode_position.clone(),
            origin: BatchOrigin::default(),
            ..*self
        }
    }

    /// Estimates the bytes before an offset, assuming that all records have the same size.
    fn size_before(&self, offset: i64) -> usize {
        let share = offset.saturating_sub(self.from) as f64
            / self.next_offset.saturating_sub(self.from) as f64;
        (self.size as f64 * share) as usize
    }

    pub(super) fn record_count(&self) -> f64 {
        self.batches.iter().fold(0.0, |sum, batch| {
            sum + records_between(batch, self.from, self.next_offset) as f64
        })
    }

    /// Checks the checksums, and removes control batches and batches of aborted transactions.
    ///
    /// # Errors
    /// The error of the first damaged batch. The batches before it stay, and
    /// [`next_offset`](Self::next_offset) is the offset after them.
    pub(super) fn verify(&mut self, check_crcs: bool) -> Result<(), Error> {
        // Do the batches share their buffer with aborted records? That buffer is the whole
        // response, or, if they were already copied, holds only this partition's batches.
        let is_beside_aborted_records = match self.response {
            Some(response) => response.has_aborted_transactions,
            None => !self.aborted.is_empty(),
        };

        let mut aborted = std::mem::take(&mut self.aborted).into_iter().peekable();
        let mut ongoing = BTreeSet::new();
        let mut offset = self.from;
        let mut epoch = self.start_epoch;
        let mut damage = None;

        self.batches.retain(|batch| {
            if check_crcs && damage.is_none() {
                damage = batch.check_crc().err();
            }
            if damage.is_some() {
                return false;
            }

            offset = offset.max(batch.next_offset());
            epoch = leader_epoch_of(batch);
            let AnyRecordBatch::Current(batch) = batch else { return true };

            while let Some(begun) =
                aborted.next_if(|begun| begun.first_offset <= batch.header().last_offset())
            {
                ongoing.insert(begun.producer_id);
            }
            is_visible(batch, &mut ongoing)
        });

        // Suppose that each response has 1 MB of aborted records and one committed record. A batch
        // handler that collects 1,000 of these would hold 1 GB. Few responses have aborted
        // transactions, so the copy costs little.
        if is_beside_aborted_records {
            self.copy_batches();
        }

        let Some(source) = damage else { return Ok(()) };
        self.next_offset = offset;
        self.end_epoch = epoch;
        Err(Error::of_records(&self.partition, offset, &source))
    }
}

/// Whether an application may see the records of a batch. `aborted` contains the producers whose
/// current transaction was aborted.
fn is_visible(batch: &RecordBatch, aborted: &mut BTreeSet<i64>) -> bool {
    let header = batch.header();
    if batch.is_control() {
        if matches!(batch.control_type(), Ok(Some(ControlType::Abort))) {
            aborted.remove(&header.producer_id);
        }
        return false;
    }

    !(header.attributes.is_transactional() && aborted.contains(&header.producer_id))
}

/// The poll that has returned some batches. The application decodes records only after the poll has
/// moved the position.
#[derive(Clone, Debug, Default)]
pub struct BatchOrigin {
    pub(super) buffer: Option<Weak<dyn StopPartition>>,
    pub(super) id: FetchId,
    pub(super) lease: Option<StreamLease>,
}

/// A stream takes many records in a poll, but returns them one by one. It shares the offset of the
/// next one with the buffer, so that the position follows without a lock, and so that a seek, a
/// pause or a revocation can take the rest back.
#[derive(Clone, Debug)]
pub(super) struct StreamLease(Arc<AtomicI64>);

impl StreamLease {
    const ENDED: i64 = i64::MAX;

    pub(super) fn new(next_offset: i64) -> Self {
        Self(Arc::new(AtomicI64::new(next_offset)))
    }

    pub(super) fn next_offset(&self) -> i64 {
        self.0.load(Ordering::Relaxed)
    }

    /// Stops the stream. Returns the offset of the first record that it has not returned.
    pub(super) fn end(self) -> i64 {
        self.0.swap(Self::ENDED, Ordering::Relaxed)
    }
}

/// The topic and the assignment from which a record was read. The default value is used for a plain
/// offset that does not come from a record.
#[derive(Clone, Copy, Debug, Default)]
pub struct RecordOrigin {
    pub(super) topic_id: Uuid,
    pub(super) id: FetchId,
}

impl RecordOrigin {
    pub(super) fn is_known(self) -> bool {
        self.id != FetchId::default()
    }
}

/// All origins are equal, so that a record equals the same record from another poll or consumer.
impl PartialEq for RecordOrigin {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for RecordOrigin {}

/// The consumer's buffer, as the batches see it. The buffer holds the batches, so this trait avoids
/// a circular dependency.
pub(super) trait StopPartition: Send + Sync {
    fn stop_at(&self, id: FetchId, partition: &TopicPartition, offset: i64);
}

impl BatchOrigin {
    /// Moves the position within the records of a [stream's](super::ConsumerHandle::set_streaming)
    /// poll, without a lock. Returns false after a seek, a pause or a revocation: the stream must
    /// then drop these records.
    #[inline]
    pub fn advance_stream(&self, next_offset: i64) -> bool {
        let Some(lease) = &self.lease else { return false };
        lease.0.fetch_max(next_offset, Ordering::Relaxed) != StreamLease::ENDED
    }

    /// Moves the position back to a record that cannot be decoded, and stops the partition until a
    /// seek (behaviour consumer_27).
    ///
    /// Does nothing if the partition has had a seek or a new assignment since the poll.
    pub fn stop_at(&self, partition: &TopicPartition, offset: i64) {
        if let Some(buffer) = self.buffer.as_ref().and_then(Weak::upgrade) {
            buffer.stop_at(self.id, partition, offset);
        }
    }
}

/// Up to this size, a partition's batches are copied out of the response immediately. That costs
/// little compared with the other work for a partition.
pub(super) const COPIED_SLICE_MAX: usize = 4 << 10;

/// A fetch response whose memory the batches of its partitions share.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct SharedResponse {
    /// Counts the responses of a consumer, from 1.
    pub(super) number: u64,
    pub(super) node: NodeId,
    pub(super) size: usize,
    /// Whether any of its partitions has records that isolation.level=read_committed skips.
    pub(super) has_aborted_transactions: bool,
}

impl SharedResponse {
    pub(super) fn new(number: u64, node: NodeId, size: usize, response: &FetchResponse) -> Self {
        let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
        let mut aborted =
            partitions.flat_map(|partition| partition.aborted_transactions.iter().flatten());
        Self { number, node, size, has_aborted_transactions: aborted.next().is_some() }
    }
}

/// A search for sparse responses visits all partitions. To amortize that cost, it runs only after
/// this many bytes per partition have been received.
const SEARCH_BYTES_PER_PARTITION: usize = 1 << 10;

/// Decides when a holder of unread batches searches for [`SparseResponses`].
#[derive(Debug, Default)]
pub(super) struct ResponseCompactor {
    newest_number: u64,
    /// The size of the responses since the last search.
    received_bytes: usize,
}

impl ResponseCompactor {
    /// Returns whether to search before `next` is queued. The search runs only before the first
    /// batches of a new response, because it would mistake a partly queued response for a sparse
    /// one.
    pub(super) fn is_due(&mut self, next: &FetchedBatches, partitions: usize) -> bool {
        let Some(response) = next.response else { return false };
        if response.number <= self.newest_number {
            return false;
        }

        self.newest_number = response.number;
        self.received_bytes += response.size;

        let is_due = self.received_bytes / SEARCH_BYTES_PER_PARTITION >= partitions;
        if is_due {
            self.received_bytes = 0;
        }
        is_due
    }
}

/// The responses of which less than half is still needed.
#[derive(Debug)]
pub(super) struct SparseResponses(BTreeSet<SharedResponse>);

impl SparseResponses {
    /// Searches all batches of a holder. Skips the newest sparse response of each broker, because
    /// the application may be reading it.
    pub(super) fn find<'a>(held: impl Iterator<Item = &'a FetchedBatches>) -> Self {
        let mut needed: BTreeMap<SharedResponse, usize> = BTreeMap::new();
        for fetched in held {
            if let Some(response) = fetched.response {
                *needed.entry(response).or_default() += fetched.size;
            }
        }

        let mut sparse = BTreeSet::new();
        let mut seen_nodes = BTreeSet::new();
        for (response, bytes) in needed.into_iter().rev() {
            if bytes >= response.size / 2 {
                continue;
            }
            let is_newest = seen_nodes.insert(response.node);
            if !is_newest {
                sparse.insert(response);
            }
        }
        Self(sparse)
    }

    /// Copies batches if they are part of a sparse response.
    pub(super) fn release(&self, fetched: &mut FetchedBatches) {
        if fetched.response.is_some_and(|response| self.0.contains(&response)) {
            fetched.leave_response();
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use milena_protocol::records::{BatchBuilder, EndTransactionMarker, Seal};

    use super::*;

    pub(crate) fn batch(seal: Seal) -> Vec<u8> {
        let mut batch = BatchBuilder::new(Vec::new());
        batch.append(0, None, Some(b"v"), &[]);
        batch.seal(seal)
    }

    pub(crate) fn batch_at(base_offset: i64) -> Vec<u8> {
        batch(Seal { base_offset, ..Default::default() })
    }

    fn read(from: i64, records: Vec<u8>) -> (FetchedBatches, Option<Error>) {
        let data = PartitionData { records: Some(records.into()), ..Default::default() };
        FetchedBatches::read(
            TopicPartition::new("t", 0),
            Uuid::ZERO,
            FetchPosition::new(from),
            data,
        )
    }

    /// Otherwise the consumer would fetch the same bytes again and again.
    #[test]
    fn response_without_newer_batches_is_an_error() {
        for (records, reason) in [
            (
                batch_at(10)[..50].to_vec(),
                "the batch is incomplete: it needs 61 bytes, but there are only 50",
            ),
            (batch_at(10)[..65].to_vec(), "the batch is incomplete"),
            (batch_at(3), "it ends before the offset"),
            (batch_at(i64::MAX), "it ends before the offset"),
        ] {
            let (_, error) = read(10, records);
            let error = error.expect(reason).to_string();
            assert!(error.contains(reason), "{error}");
        }
    }

    #[test]
    fn consumer_22_batch_that_is_cut_off_is_left_for_the_next_fetch() {
        let (fetched, error) = read(10, [&batch_at(10)[..], &batch_at(11)[..65]].concat());
        assert!(error.is_none());
        assert_eq!((fetched.next_offset, fetched.batches.len()), (11, 1));
        assert_eq!(fetched.size, batch_at(10).len());
    }

    #[test]
    fn consumer_27_no_records_are_returned_after_a_damaged_batch() {
        let mut damaged = batch_at(11);
        *damaged.last_mut().expect("a byte") ^= 1;
        let (mut fetched, error) = read(10, [batch_at(10), damaged, batch_at(12)].concat());
        assert!(error.is_none(), "the driver checks only the headers");

        let error = fetched.verify(true).expect_err("a wrong checksum");
        assert_eq!(
            (error.kind(), error.offset()),
            (crate::error::ErrorKind::Corrupt, Some(11)),
            "{error}"
        );
        assert_eq!((fetched.next_offset, fetched.batches.len()), (11, 1));
    }

    /// Producers 1 and 2 write alternately. The first transaction of producer 1 is aborted, the
    /// next one is committed.
    #[test]
    fn consumer_28_aborted_and_control_batches_are_left_out() {
        let data = |base_offset, producer_id| {
            batch(Seal { base_offset, producer_id, transactional: true, ..Default::default() })
        };
        let end = |base_offset: i64, producer_id, commit| {
            let marker = EndTransactionMarker { commit, coordinator_epoch: 0 };
            let mut batch = marker.to_batch(0, producer_id, 0, Vec::new());
            batch[..8].copy_from_slice(&base_offset.to_be_bytes());
            batch
        };
        let log = [
            data(0, 1),
            data(1, 2),
            end(2, 1, false),
            data(3, 1),
            end(4, 2, true),
            end(5, 1, true),
        ];

        let aborted = AbortedTransaction { producer_id: 1, first_offset: 0 };
        for (aborted, visible) in [(Some(vec![aborted]), vec![1, 3]), (None, vec![0, 1, 3])] {
            let records = Some(log.concat().into());
            let data =
                PartitionData { records, aborted_transactions: aborted, ..Default::default() };
            let (mut fetched, error) = FetchedBatches::read(
                TopicPartition::new("t", 0),
                Uuid::ZERO,
                FetchPosition::new(0),
                data,
            );
            assert!(error.is_none() && fetched.verify(true).is_ok());
            let offsets: Vec<_> = fetched.batches.iter().map(AnyRecordBatch::base_offset).collect();
            assert_eq!(offsets, visible);
            assert_eq!(fetched.next_offset, 6, "consumer_19: beyond the markers");
        }
    }
}
