use std::iter::FusedIterator;

use bytes::{Buf, Bytes};

use super::builder::write_header;
use super::header::checksum;
use super::{
    BATCH_HEADER_LEN, BatchHeader, Compression, Records, RecordsError, TimestampType, compression,
};

/// One complete batch: its parsed header and its bytes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecordBatch {
    header: BatchHeader,
    /// Exactly `header.size_in_bytes()` bytes.
    bytes: Bytes,
}

/// Consecutive batches, for example from a fetch response or a part of a segment.
///
/// Brokers limit fetch responses by bytes, so the last batch is often incomplete. The iteration
/// ends there without an error, and [`truncated`](Self::truncated) returns the size of this batch.
/// It also ends after the first error.
#[derive(Debug, Clone)]
pub struct RecordBatches {
    rest: Bytes,
    failed: bool,
}

impl RecordBatch {
    /// Removes one batch from the start of `buf`. Does not change `buf` in case of an error.
    ///
    /// Does not check the CRC: see [`check_crc`](Self::check_crc).
    ///
    /// # Errors
    /// [`RecordsError::Truncated`] if the batch is incomplete, [`RecordsError::UnsupportedMagic`]
    /// for another format, [`RecordsError::Malformed`] for invalid lengths and counts.
    pub fn parse(buf: &mut Bytes) -> Result<Self, RecordsError> {
        let header = BatchHeader::parse(buf)?;
        let size = header.size_in_bytes();
        if size > buf.len() {
            return Err(RecordsError::Truncated { needed: size, available: buf.len() });
        }
        Ok(Self { header, bytes: buf.split_to(size) })
    }

    /// Creates a batch from its header and its bytes.
    pub(super) fn of_parts(header: BatchHeader, bytes: Bytes) -> Self {
        Self { header, bytes }
    }

    /// The header.
    #[inline]
    pub fn header(&self) -> &BatchHeader {
        &self.header
    }

    /// The complete batch with its header.
    pub fn bytes(&self) -> &Bytes {
        &self.bytes
    }

    /// The complete batch with its header.
    pub fn into_bytes(self) -> Bytes {
        self.bytes
    }

    /// Checks the CRC-32C of the batch.
    ///
    /// # Errors
    /// [`RecordsError::BadCrc`] if it is wrong.
    pub fn check_crc(&self) -> Result<(), RecordsError> {
        let found = checksum(&self.bytes);
        let expected = self.header.crc;
        if found == expected { Ok(()) } else { Err(RecordsError::BadCrc { expected, found }) }
    }

    /// The records, decoded one by one. Decompresses a compressed batch first. Does not copy an
    /// uncompressed one.
    ///
    /// # Errors
    /// [`RecordsError::UnknownCompression`], [`RecordsError::Decompress`], or
    /// [`RecordsError::InflatesPast`] if the records have more than `limit_inflated` bytes. Memory
    /// grows with the decompressed data, and does not depend on a size in the batch.
    pub fn records(&self, limit_inflated: usize) -> Result<Records, RecordsError> {
        Ok(Records::new(&self.header, self.body(limit_inflated)?))
    }

    /// The encoded records, decompressed.
    pub(super) fn body(&self, limit_inflated: usize) -> Result<Bytes, RecordsError> {
        let body = self.bytes.slice(BATCH_HEADER_LEN..);
        match self.header.attributes.compression()? {
            Compression::None => Ok(body),
            // Compaction can leave an empty batch, which has only a header and no codec frame.
            _ if self.header.record_count == 0 && body.is_empty() => Ok(body),
            codec => {
                let mut out = Vec::new();
                compression::decompress(codec, &body, limit_inflated, &mut out)?;
                Ok(compression::into_shared(out))
            }
        }
    }

    /// Whether this is a control batch. Consumers do not return control records.
    pub fn is_control(&self) -> bool {
        self.header.attributes.is_control()
    }

    /// The first 16 bytes with another base offset and leader epoch. A leader changes only these
    /// bytes when it stores a batch. The CRC does not cover them, so it writes the other
    /// [`bytes`](Self::bytes) unchanged, from byte 16 on.
    pub fn patch_prefix(&self, base_offset: i64, leader_epoch: i32) -> [u8; 16] {
        let mut prefix = [0; 16];
        prefix[..8].copy_from_slice(&base_offset.to_be_bytes());
        prefix[8..12].copy_from_slice(&self.header.batch_length.to_be_bytes());
        prefix[12..].copy_from_slice(&leader_epoch.to_be_bytes());
        prefix
    }

    /// A copy with another timestamp type and maximum timestamp, and a new CRC.
    pub(super) fn with_timestamps(
        &self,
        timestamp_type: TimestampType,
        max_timestamp: i64,
    ) -> Self {
        let attributes = self.header.attributes.with_timestamp_type(timestamp_type);
        let mut header = BatchHeader { attributes, max_timestamp, ..self.header };

        let mut bytes = self.bytes.to_vec();
        header.crc = write_header(&mut bytes, header);
        Self { header, bytes: Bytes::from(bytes) }
    }
}

impl RecordBatches {
    /// Creates an iterator over the batches in `bytes`.
    pub fn new(bytes: Bytes) -> Self {
        Self { rest: bytes, failed: false }
    }

    /// The bytes that were not read. After the end of the iteration, this is an incomplete batch.
    pub fn remaining(&self) -> &Bytes {
        &self.rest
    }

    /// After the end of the iteration: the size of the incomplete batch in bytes, or 61 if its
    /// header is incomplete too.
    pub fn truncated(&self) -> Option<usize> {
        if self.failed || !self.rest.has_remaining() {
            return None;
        }

        match BatchHeader::parse(&self.rest) {
            Ok(header) => {
                let size = header.size_in_bytes();
                (size > self.rest.len()).then_some(size)
            }
            Err(RecordsError::Truncated { needed, .. }) => Some(needed),
            Err(_) => None,
        }
    }
}

impl Iterator for RecordBatches {
    type Item = Result<RecordBatch, RecordsError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.failed || self.rest.is_empty() {
            return None;
        }

        match RecordBatch::parse(&mut self.rest) {
            Ok(batch) => Some(Ok(batch)),
            Err(RecordsError::Truncated { .. }) => None,
            Err(error) => {
                self.failed = true;
                Some(Err(error))
            }
        }
    }
}

impl FusedIterator for RecordBatches {}
