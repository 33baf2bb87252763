//! Record batches of all message formats. Consumers get old formats from logs with old records.

use std::iter::FusedIterator;

use bytes::Bytes;

use super::{
    LegacyRecordBatch, LegacyRecords, Record, RecordBatch, Records, RecordsError, TimestampType,
};

/// The position of the format number (magic), which is the same in all formats.
const MAGIC_OFFSET: usize = 16;

/// One complete batch of any message format.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AnyRecordBatch {
    /// Format 2.
    Current(RecordBatch),
    /// A message of format 0 or 1, with its inner messages if it is compressed.
    Legacy(LegacyRecordBatch),
}

/// Consecutive batches of any message format. [`RecordBatches`](super::RecordBatches) supports only
/// format 2.
#[derive(Debug, Clone)]
pub struct AnyRecordBatches {
    rest: Bytes,
    failed: bool,
}

/// The records of one [`AnyRecordBatch`], decoded one by one.
#[derive(Debug, Clone)]
pub enum AnyRecords {
    /// Format 2.
    Current(Records),
    /// Format 0 or 1.
    Legacy(LegacyRecords),
}

impl AnyRecordBatch {
    /// Removes one batch from the start of `buf`. Does not change `buf` in case of an error.
    ///
    /// # Errors
    /// See [`RecordBatch::parse`]. [`RecordsError::UnsupportedMagic`] for formats above 2.
    pub fn parse(buf: &mut Bytes) -> Result<Self, RecordsError> {
        match buf.get(MAGIC_OFFSET) {
            Some(0 | 1) => LegacyRecordBatch::parse(buf).map(Self::Legacy),
            _ => RecordBatch::parse(buf).map(Self::Current),
        }
    }

    /// The complete batch with its header.
    pub fn bytes(&self) -> &Bytes {
        match self {
            Self::Current(batch) => batch.bytes(),
            Self::Legacy(batch) => batch.bytes(),
        }
    }

    /// Checks the CRC of the batch.
    ///
    /// # Errors
    /// [`RecordsError::BadCrc`] if it is wrong.
    pub fn check_crc(&self) -> Result<(), RecordsError> {
        match self {
            Self::Current(batch) => batch.check_crc(),
            Self::Legacy(batch) => batch.check_crc(),
        }
    }

    /// The original first offset of the batch. For compressed messages of formats 0 and 1, only the
    /// last offset is known before decompression, so this returns the last offset.
    pub fn base_offset(&self) -> i64 {
        match self {
            Self::Current(batch) => batch.header().base_offset,
            Self::Legacy(batch) => batch.last_offset(),
        }
    }

    /// The original last offset of the batch.
    pub fn last_offset(&self) -> i64 {
        match self {
            Self::Current(batch) => batch.header().last_offset(),
            Self::Legacy(batch) => batch.last_offset(),
        }
    }

    /// The offset after the batch, where the next batch starts.
    pub fn next_offset(&self) -> i64 {
        self.last_offset().wrapping_add(1)
    }

    /// Whether the producer or the broker has set the timestamps.
    #[inline]
    pub fn timestamp_type(&self) -> TimestampType {
        match self {
            Self::Current(batch) => batch.header().attributes.timestamp_type(),
            Self::Legacy(batch) => batch.timestamp_type(),
        }
    }

    /// Whether this is a control batch. Consumers do not return control records.
    pub fn is_control(&self) -> bool {
        matches!(self, Self::Current(batch) if batch.is_control())
    }

    /// The records, decoded one by one.
    ///
    /// # Errors
    /// See [`RecordBatch::records`].
    pub fn records(&self, limit_inflated: usize) -> Result<AnyRecords, RecordsError> {
        match self {
            Self::Current(batch) => batch.records(limit_inflated).map(AnyRecords::Current),
            Self::Legacy(batch) => batch.records(limit_inflated).map(AnyRecords::Legacy),
        }
    }
}

impl AnyRecordBatches {
    /// Creates an iterator over the batches in `bytes`.
    pub fn new(bytes: Bytes) -> Self {
        Self { rest: bytes, failed: false }
    }

    /// The bytes that were not read. After the end of the iteration, this is an incomplete batch.
    pub fn remaining(&self) -> &Bytes {
        &self.rest
    }

    /// After the end of the iteration: the size in bytes of the incomplete batch, or of its header
    /// if that is incomplete too.
    pub fn truncated(&self) -> Option<usize> {
        if self.failed || self.rest.is_empty() {
            return None;
        }

        match AnyRecordBatch::parse(&mut self.rest.clone()) {
            Err(RecordsError::Truncated { needed, .. }) => Some(needed),
            _ => None,
        }
    }
}

impl Iterator for AnyRecordBatches {
    type Item = Result<AnyRecordBatch, RecordsError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.failed || self.rest.is_empty() {
            return None;
        }

        let batch = AnyRecordBatch::parse(&mut self.rest);
        if matches!(batch, Err(RecordsError::Truncated { .. })) {
            return None;
        }

        self.failed = batch.is_err();
        Some(batch)
    }
}

impl FusedIterator for AnyRecordBatches {}

impl Iterator for AnyRecords {
    type Item = Result<Record, RecordsError>;

    fn next(&mut self) -> Option<Self::Item> {
        match self {
            Self::Current(records) => records.next(),
            Self::Legacy(records) => records.next(),
        }
    }
}

impl FusedIterator for AnyRecords {}
