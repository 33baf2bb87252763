//! [`AcquiredBatches`]: the locked offsets of a partition in a response. Kafka:
//! `ShareCompletedFetch`.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use milena_protocol::messages::AcquiredRecords;
use milena_protocol::records::{AnyRecordBatch, AnyRecordBatches, RecordsError};

use super::acknowledgements::Acknowledgement;
use super::locked_record::{AcknowledgeType, AcquiredRecord, LockPeriod, LockSource, RecordLock};
use crate::consumer::{DECOMPRESSED_MAX, leader_epoch_of};
use crate::error::Error;
use crate::sync::Mutex;

/// Batches with the offsets in them that are locked for this member. The application's thread
/// decodes them.
#[derive(Debug)]
pub(super) struct AcquiredBatches {
    pub(super) source: Arc<LockSource>,
    pub(super) period: LockPeriod,
    pub(super) bytes: Bytes,
    /// The number of locked offsets.
    pub(super) count: i64,
    /// The locked offsets that are not decoded yet, in order.
    ranges: VecDeque<AcquiredRecords>,
}

/// The content of [`AcquiredBatches`].
#[derive(Debug, Default)]
pub(super) struct DecodedBatches {
    pub(super) records: Vec<AcquiredRecord>,
    /// The acknowledgements for locked offsets that are not delivered to the application.
    pub(super) acknowledgements: Vec<Acknowledgement>,
    pub(super) errors: Vec<Error>,
    /// The bytes of the records after decompression.
    pub(super) inflated: usize,
    /// The batches for a later poll.
    pub(super) rest: Option<AcquiredBatches>,
}

impl AcquiredBatches {
    pub(super) fn new(
        source: Arc<LockSource>,
        period: LockPeriod,
        bytes: Bytes,
        mut ranges: Vec<AcquiredRecords>,
    ) -> Self {
        ranges.sort_by_key(|range| range.first_offset);
        let mut next = 0;
        let mut count = 0;
        // Drop invalid ranges, because a faulty broker could send ranges that overlap or run
        // backwards.
        ranges.retain_mut(|range| {
            range.first_offset = range.first_offset.max(next);
            let is_valid = (range.first_offset..i64::MAX).contains(&range.last_offset);
            if is_valid {
                next = range.last_offset + 1;
                count += next - range.first_offset;
            }
            is_valid
        });

        Self { source, period, bytes, count: count.min(i32::MAX.into()), ranges: ranges.into() }
    }

    /// Returns the acknowledgements that release all records.
    pub(super) fn release(mut self) -> Vec<Acknowledgement> {
        let mut decoded = DecodedBatches::default();
        self.skip_to(i64::MAX, AcknowledgeType::Release, &mut decoded);
        decoded.acknowledgements
    }

    /// Decodes batches until their records have `budget` bytes.
    pub(super) fn decode(mut self, check_crcs: bool, budget: usize) -> DecodedBatches {
        let mut decoded = DecodedBatches::default();
        let mut batches = AnyRecordBatches::new(self.bytes.clone());

        loop {
            if decoded.inflated >= budget && !self.ranges.is_empty() {
                self.bytes = batches.remaining().clone();
                self.count -= decoded.records.len() as i64;
                return DecodedBatches { rest: Some(self), ..decoded };
            }

            let Some(Ok(batch)) = batches.next() else { break };
            // A batch with a wrong checksum is rejected, so that it is never delivered again. An
            // intact batch that this client cannot decode is released, because another client may
            // be able to.
            let (kind, result) = if check_crcs && let Err(error) = batch.check_crc() {
                (AcknowledgeType::Reject, Err(error))
            } else {
                (AcknowledgeType::Release, self.decode_batch(&batch, &mut decoded))
            };
            if let Err(error) = result {
                // The last offset in a damaged header may be wrong. We must not let it make us
                // reject the records of later batches.
                let end = match batches.clone().next() {
                    Some(Ok(next @ AnyRecordBatch::Current(_))) => next.base_offset(),
                    _ => batch.next_offset(),
                };
                self.fail_to(end, kind, &error, &mut decoded);
            }
        }

        // Release the offsets in unreadable bytes. They must not be acknowledged as gaps, because
        // the leader never delivers a gap again.
        if !batches.remaining().is_empty()
            && let Err(error) = AnyRecordBatch::parse(&mut batches.remaining().clone())
        {
            self.fail_to(i64::MAX, AcknowledgeType::Release, &error, &mut decoded);
        }

        // The remaining locked offsets have no record, for example because of compaction.
        self.skip_to(i64::MAX, AcknowledgeType::Gap, &mut decoded);
        decoded
    }

    fn decode_batch(
        &mut self,
        batch: &AnyRecordBatch,
        decoded: &mut DecodedBatches,
    ) -> Result<(), RecordsError> {
        if batch.is_control() {
            return Ok(());
        }
        let has_locked_offsets =
            self.ranges.front().is_some_and(|range| range.first_offset <= batch.last_offset());
        if !has_locked_offsets {
            return Ok(());
        }

        for record in batch.records(DECOMPRESSED_MAX)? {
            let record = record?;
            let payload: usize = record.key.iter().chain(&record.value).map(Bytes::len).sum();
            decoded.inflated +=
                size_of::<AcquiredRecord>() + payload + record.headers.encoded_len();

            self.skip_to(record.offset, AcknowledgeType::Gap, decoded);
            if let Some(range) = self.take_before(record.offset.saturating_add(1)) {
                decoded.records.push(AcquiredRecord {
                    record,
                    leader_epoch: leader_epoch_of(batch),
                    timestamp_type: batch.timestamp_type(),
                    delivery_count: range.delivery_count,
                    source: Arc::clone(&self.source),
                    lock: Mutex::new(RecordLock::new(self.period)),
                });
            }
        }
        Ok(())
    }

    /// Removes the part of the first range that lies before `end`.
    fn take_before(&mut self, end: i64) -> Option<AcquiredRecords> {
        let range = self.ranges.front_mut().filter(|range| range.first_offset < end)?;
        if range.last_offset < end {
            return self.ranges.pop_front();
        }

        let part = AcquiredRecords { last_offset: end - 1, ..*range };
        range.first_offset = end;
        Some(part)
    }

    /// Acknowledges the locked offsets before `end` as `kind`, without delivering them.
    fn skip_to(&mut self, end: i64, kind: AcknowledgeType, decoded: &mut DecodedBatches) {
        while let Some(range) = self.take_before(end) {
            let offsets = range.first_offset..=range.last_offset;
            let skipped = Acknowledgement::new(&self.source, offsets, kind, self.period);
            decoded.acknowledgements.push(skipped);
        }
    }

    /// Like [`skip_to`](Self::skip_to), and reports the error if any locked offset is affected.
    fn fail_to(
        &mut self,
        end: i64,
        kind: AcknowledgeType,
        error: &RecordsError,
        decoded: &mut DecodedBatches,
    ) {
        if let Some(range) = self.ranges.front().filter(|range| range.first_offset < end) {
            let error = Error::of_records(&self.source.partition, range.first_offset, error);
            decoded.errors.push(error);
        }

        self.skip_to(end, kind, decoded);
    }
}
