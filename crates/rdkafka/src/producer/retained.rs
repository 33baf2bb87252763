//! [`RetainedRecord`]: the copy of a record that its delivery callback gets.

use std::ffi::c_void;
use std::sync::Arc;
use std::sync::atomic::AtomicPtr;

use bytes::{Bytes, BytesMut};
use milena::record::TimestampType;
use milena::{ConsumerRecord, Record};

use crate::error::{KafkaError, RDKafkaErrorCode};
use crate::message::{BorrowedMessage, DeliveryResult, Headers as _, OwnedHeaders};

/// The largest block that several records share.
const BLOCK_MAX: usize = 32 << 10;

/// The memory of a record in its queue and in its batch, without key, value and headers.
const OVERHEAD: usize = 128;

pub(super) struct RetainedRecord {
    /// The key, and then the value.
    bytes: Bytes,
    key_len: Option<u32>,
    has_value: bool,
    pub(super) timestamp: i64,
    pub(super) timestamp_type: TimestampType,
    pub(super) headers: Option<OwnedHeaders>,
    /// The pointer for the delivery callback. It is atomic only because a raw pointer is not
    /// `Send`. The value behind it is `Send`.
    opaque: AtomicPtr<c_void>,
}

impl RetainedRecord {
    /// Copies a record into `block`, an allocation that the records of one queue share.
    ///
    /// If the block is full, the new one has room for as many records of this size as are `queued`,
    /// up to [`BLOCK_MAX`] bytes. So a busy queue allocates rarely, and a quiet one stays small.
    pub(super) fn new(
        record: &Record<'_>,
        headers: Option<OwnedHeaders>,
        opaque: *mut c_void,
        block: &mut BytesMut,
        queued: usize,
    ) -> Self {
        let size = size_of_record(record, None);
        if block.capacity() < size {
            *block = BytesMut::with_capacity(size * queued.min(BLOCK_MAX / size).max(1));
        }

        block.extend_from_slice(record.key.unwrap_or_default());
        block.extend_from_slice(record.value.unwrap_or_default());

        Self {
            bytes: block.split().freeze(),
            key_len: record.key.map(|key| key.len() as u32),
            has_value: record.value.is_some(),
            timestamp: record.timestamp.unwrap_or(-1),
            timestamp_type: TimestampType::CreateTime,
            headers,
            opaque: opaque.into(),
        }
    }

    /// Returns the record without its headers.
    pub(super) fn as_record<'a>(&'a self, topic: &'a str, partition: Option<i32>) -> Record<'a> {
        let (key, value) = self.bytes.split_at(self.key_len.unwrap_or(0) as usize);
        Record {
            partition,
            timestamp: Some(self.timestamp),
            key: self.key_len.and(Some(key)),
            value: self.has_value.then_some(value),
            ..Record::to(topic)
        }
    }

    pub(super) fn size(&self) -> usize {
        self.bytes.len() + self.headers.as_ref().map_or(0, OwnedHeaders::size)
    }
}

pub(super) fn size_of_record(record: &Record<'_>, headers: Option<&OwnedHeaders>) -> usize {
    record.key.map_or(0, <[u8]>::len)
        + record.value.map_or(0, <[u8]>::len)
        + headers.map_or(0, OwnedHeaders::size)
}

/// Returns what librdkafka adds to [`size_of_record`] before it compares a record with
/// message.max.bytes. Unlike Java's producer, it does not count the header of the batch.
pub(super) fn wire_overhead(headers: Option<&OwnedHeaders>) -> usize {
    /// The attributes, deltas and lengths that every record has, each at its largest.
    const FIXED_FIELDS: usize = 36;

    let mut overhead = FIXED_FIELDS;
    for header in headers.into_iter().flat_map(OwnedHeaders::iter) {
        overhead += varint_size(header.key.len());
        overhead += varint_size(header.value.map_or(0, <[u8]>::len));
    }
    overhead
}

/// Returns the encoded size of a length, which has a sign bit, and seven bits in each byte.
fn varint_size(length: usize) -> usize {
    let bits = 1 + usize::BITS - length.leading_zeros();
    bits.div_ceil(7) as usize
}

/// Returns the memory of queued records. Each is there twice: in its batch, and for its callback.
pub(super) fn memory_of(records: usize, bytes: usize) -> usize {
    records * OVERHEAD + 2 * bytes
}

/// A record whose callback is due.
pub(super) struct DeliveryReport {
    pub(super) topic: Arc<str>,
    pub(super) partition: i32,
    pub(super) offset: Result<i64, RDKafkaErrorCode>,
    pub(super) record: RetainedRecord,
}

impl DeliveryReport {
    /// Returns the arguments of the callback.
    #[inline]
    pub(super) fn into_result(self) -> (DeliveryResult<'static>, *mut c_void) {
        let RetainedRecord {
            mut bytes,
            key_len,
            has_value,
            timestamp,
            timestamp_type,
            headers,
            opaque,
        } = self.record;

        let mut record = ConsumerRecord::new(self.topic, self.partition, self.offset.unwrap_or(-1));
        record.key = key_len.map(|len| bytes.split_to(len as usize));
        record.value = has_value.then_some(bytes);
        record.timestamp = timestamp;
        record.timestamp_type = timestamp_type;

        let message = BorrowedMessage::new(record, headers);
        let result = match self.offset {
            Ok(_) => Ok(message),
            Err(code) => Err((KafkaError::MessageProduction(code), message)),
        };
        (result, opaque.into_inner())
    }
}
