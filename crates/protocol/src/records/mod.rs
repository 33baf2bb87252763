//! Record batches of message format 2 (KIP-98) for producers, brokers and consumers. Consumers may
//! also get the old message formats 0 and 1.
//!
//! A batch has a header of 61 bytes and the records, which can be compressed together. The format
//! is the same on the disk and on the network. A broker stores the batch of a producer and changes
//! only the first 16 bytes, which the CRC does not cover.
//!
//! - Writing: [`BatchBuilder`] encodes records into one buffer, and [`BatchBuilder::seal`] adds the
//!   header. [`BatchBuilder::compress`] compresses the records. [`reseal`] changes the producer id,
//!   epoch and sequence of a complete batch. [`split`] divides a batch into smaller ones.
//! - Reading: [`RecordBatches`] iterates over the batches of a fetch response or a file.
//!   [`RecordBatch::records`] decodes its records one by one. Keys and values are slices of the
//!   received bytes. [`AnyRecordBatches`] supports all message formats.
//!
//! All lengths and counts are checked, and the caller limits the decompressed size. Formats 0 and 1
//! can only be read, as in Kafka 4 (KIP-724).
//!
//! Kafka: `DefaultRecordBatch`, `DefaultRecord`, `MemoryRecordsBuilder`, `ByteUtils`,
//! `CompressionType`.

mod any;
mod attributes;
mod batch;
mod builder;
mod codec;
mod control;
mod error;
mod header;
mod legacy;
mod record;
mod retain;
mod split;
mod validate;
mod varint;

pub mod compression;

pub use any::{AnyRecordBatch, AnyRecordBatches, AnyRecords};
pub use attributes::{Attributes, TimestampType};
pub use batch::{RecordBatch, RecordBatches};
pub use builder::{BatchBuilder, CompressedBatch, Seal, reseal};
pub use codec::Compression;
pub use control::{ControlType, EndTransactionMarker};
pub use error::RecordsError;
pub use header::BatchHeader;
pub use legacy::{LegacyRecordBatch, LegacyRecords};
pub use record::{
    BorrowedRecord, Header, HeaderIter, HeaderKey, Headers, Record, RecordHeader, Records,
};
pub use retain::Retained;
pub use split::split;
pub use validate::RecordsInfo;

/// The size of a batch header in bytes (message format 2).
pub const BATCH_HEADER_LEN: usize = 61;

/// The bytes of a batch that `batch_length` does not count: the base offset and the length itself.
pub const LOG_OVERHEAD: usize = 12;

/// The message format of new batches.
pub const MAGIC: i8 = 2;

/// An unknown timestamp (`RecordBatch.NO_TIMESTAMP`).
pub const NO_TIMESTAMP: i64 = -1;

/// The producer id in batches without idempotence.
pub const NO_PRODUCER_ID: i64 = -1;

/// The producer epoch in batches without idempotence.
pub const NO_PRODUCER_EPOCH: i16 = -1;

/// The base sequence in batches without idempotence.
pub const NO_SEQUENCE: i32 = -1;

/// The leader epoch in batches that no leader has stored yet.
pub const NO_PARTITION_LEADER_EPOCH: i32 = -1;

/// The maximum size of a record without its key, value and headers
/// (`DefaultRecord.MAX_RECORD_OVERHEAD`): length 5, attributes 1, timestamp delta 10, offset
/// delta 5.
pub const MAX_RECORD_OVERHEAD: usize = 21;

/// The maximum uncompressed size of a batch with only this record, for all timestamps and indexes.
/// `send` compares it with `max.request.size` (`AbstractRecords.estimateSizeInBytesUpperBound`).
#[inline]
pub fn batch_size_upper_bound(
    key: Option<&[u8]>,
    value: Option<&[u8]>,
    headers: &[Header<'_>],
) -> usize {
    BATCH_HEADER_LEN + MAX_RECORD_OVERHEAD + builder::payload_size(key, value, headers)
}

/// The sequence number `increment` steps after `sequence`. 0 follows `i32::MAX`
/// (`DefaultRecordBatch.incrementSequence`).
pub fn increment_sequence(sequence: i32, increment: i32) -> i32 {
    if sequence > i32::MAX - increment {
        increment - (i32::MAX - sequence) - 1
    } else {
        sequence + increment
    }
}

/// The sequence number `decrement` steps before `sequence`. `i32::MAX` comes before 0
/// (`DefaultRecordBatch.decrementSequence`).
pub fn decrement_sequence(sequence: i32, decrement: i32) -> i32 {
    if sequence < decrement { i32::MAX - (decrement - sequence) + 1 } else { sequence - decrement }
}
