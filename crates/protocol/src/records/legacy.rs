//! Message formats 0 and 1, which Kafka used before version 0.11. Brokers can still return such
//! messages.
//!
//! These formats have no batches: each message is independent. Compressed messages are the value of
//! another message, the wrapper. In format 0, the inner messages have absolute offsets. In format
//! 1, their offsets are relative to the first inner message, and the wrapper has the offset of the
//! last one (KIP-31). Format 1 also added timestamps (KIP-32).
//!
//! Kafka: `AbstractLegacyRecordBatch`, `LegacyRecord`.

use std::iter::FusedIterator;

use bytes::{Buf, Bytes, TryGetError};

use super::{
    Attributes, Compression, Headers, LOG_OVERHEAD, NO_TIMESTAMP, Record, RecordsError,
    TimestampType, compression,
};

/// The size of the smallest message in bytes: checksum 4, magic 1, attributes 1, two lengths of 4.
const MIN_MESSAGE_LEN: usize = 14;

/// A message of format 0 or 1. If it is a wrapper, it contains compressed messages.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LegacyRecordBatch {
    /// The offset of the message. A wrapper has the offset of its last inner message.
    offset: i64,
    /// Offset, length and message.
    bytes: Bytes,
    message: LegacyMessage,
}

/// The messages of one [`LegacyRecordBatch`], decoded one by one. The iteration ends after the
/// first error.
#[derive(Debug, Clone)]
pub struct LegacyRecords {
    /// The messages that were not read yet, each with offset, length and message.
    rest: Bytes,
    /// Added to the offsets of the messages.
    base_offset: i64,
    /// The timestamp of all messages, if the broker has set the one of the wrapper.
    log_append_time: Option<i64>,
}

/// One parsed message. Its checksum is not checked.
#[derive(Debug, Clone, PartialEq, Eq)]
struct LegacyMessage {
    crc: u32,
    magic: i8,
    attributes: Attributes,
    timestamp: i64,
    key: Option<Bytes>,
    value: Option<Bytes>,
}

impl LegacyRecordBatch {
    /// Removes one message from the start of `buf`. Does not change `buf` in case of an error.
    ///
    /// # Errors
    /// [`RecordsError::Truncated`] if the message is incomplete, [`RecordsError::UnsupportedMagic`]
    /// for formats other than 0 and 1, [`RecordsError::Malformed`] for invalid lengths.
    pub fn parse(buf: &mut Bytes) -> Result<Self, RecordsError> {
        let truncated = |needed| RecordsError::Truncated { needed, available: buf.len() };
        let prefix =
            buf.first_chunk::<LOG_OVERHEAD>().ok_or(truncated(LOG_OVERHEAD + MIN_MESSAGE_LEN))?;
        let (offset, length) = prefix.split_first_chunk::<8>().unwrap_or((&[0; 8], &[]));
        let length = length.first_chunk().map_or(-1, |length| i32::from_be_bytes(*length));

        let length = match usize::try_from(length) {
            Ok(length) if length >= MIN_MESSAGE_LEN => length,
            _ => return Err(RecordsError::malformed("the length of a message is too small")),
        };
        let size = LOG_OVERHEAD + length;
        if size > buf.len() {
            return Err(truncated(size));
        }

        let message = LegacyMessage::parse(buf.slice(LOG_OVERHEAD..size))?;
        Ok(Self { offset: i64::from_be_bytes(*offset), bytes: buf.split_to(size), message })
    }

    /// Offset, length and message.
    pub fn bytes(&self) -> &Bytes {
        &self.bytes
    }

    /// Checks the CRC-32 of the message.
    ///
    /// # Errors
    /// [`RecordsError::BadCrc`] if it is wrong.
    pub fn check_crc(&self) -> Result<(), RecordsError> {
        let mut crc = flate2::Crc::new();

        // The checksum has 4 bytes, and covers everything after itself.
        crc.update(self.bytes.get(LOG_OVERHEAD + 4..).unwrap_or_default());
        let expected = self.message.crc;
        let found = crc.sum();
        if found == expected { Ok(()) } else { Err(RecordsError::BadCrc { expected, found }) }
    }

    /// The offset. A wrapper has the offset of its last inner message.
    pub fn last_offset(&self) -> i64 {
        self.offset
    }

    /// Whether the producer or the broker has set the timestamps.
    pub fn timestamp_type(&self) -> TimestampType {
        self.message.attributes.timestamp_type()
    }

    /// The messages, decoded one by one. Also checks their checksums, as does Java's consumer.
    ///
    /// # Errors
    /// See [`RecordBatch::records`](super::RecordBatch::records).
    pub fn records(&self, limit_inflated: usize) -> Result<LegacyRecords, RecordsError> {
        let LegacyMessage { magic, attributes, timestamp, ref value, .. } = self.message;
        let codec = attributes.compression()?;
        if codec == Compression::None {
            return Ok(LegacyRecords {
                rest: self.bytes.clone(),
                base_offset: 0,
                log_append_time: None,
            });
        }
        if codec == Compression::Zstd {
            return Err(RecordsError::malformed("message formats 0 and 1 do not support zstd"));
        }

        let value =
            value.as_ref().ok_or(RecordsError::malformed("a compressed message has no value"))?;
        let decompress =
            if magic == 0 { compression::decompress_format_0 } else { compression::decompress };
        let mut inflated = Vec::new();
        decompress(codec, value, limit_inflated, &mut inflated)?;

        let last = last_offset(&inflated)
            .ok_or(RecordsError::malformed("a compressed message contains no messages"))?;
        // Some versions of librdkafka wrote 0 as the offset of the wrapper.
        let base_offset =
            if magic == 0 || self.offset == 0 { 0 } else { self.offset.wrapping_sub(last) };
        if base_offset < 0 {
            return Err(RecordsError::malformed(
                "the offset of a compressed message is less than the offsets inside",
            ));
        }

        let is_set_by_broker = attributes.timestamp_type() == TimestampType::LogAppendTime;
        let log_append_time = is_set_by_broker.then_some(timestamp);
        Ok(LegacyRecords { rest: compression::into_shared(inflated), base_offset, log_append_time })
    }
}

/// The offset of the last complete message in `set`.
fn last_offset(mut set: &[u8]) -> Option<i64> {
    let mut last = None;
    while let Some((offset, rest)) = set.split_first_chunk() {
        let Some((length, rest)) = rest.split_first_chunk() else { break };
        let Ok(length) = usize::try_from(i32::from_be_bytes(*length)) else { break };
        let Some(after) = rest.get(length..) else { break };

        last = Some(i64::from_be_bytes(*offset));
        set = after;
    }
    last
}

impl LegacyRecords {
    fn read(&mut self) -> Result<Record, RecordsError> {
        let single = LegacyRecordBatch::parse(&mut self.rest)?;
        single.check_crc()?;
        let LegacyRecordBatch { offset, message, .. } = single;
        if message.attributes.compression()? != Compression::None {
            return Err(RecordsError::malformed(
                "a compressed message contains a compressed message",
            ));
        }

        Ok(Record {
            offset: self.base_offset.wrapping_add(offset),
            timestamp: match self.log_append_time {
                Some(timestamp) if message.magic > 0 => timestamp,
                _ => message.timestamp,
            },
            key: message.key,
            value: message.value,
            headers: Headers::default(),
        })
    }
}

impl Iterator for LegacyRecords {
    type Item = Result<Record, RecordsError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.rest.is_empty() {
            return None;
        }

        let record = self.read();
        if record.is_err() {
            self.rest.clear();
        }

        // Old producers could write an incomplete last message into a wrapper. Java's consumer
        // ignores it too.
        if matches!(record, Err(RecordsError::Truncated { .. })) {
            return None;
        }
        Some(record)
    }
}

impl FusedIterator for LegacyRecords {}

impl LegacyMessage {
    fn parse(mut bytes: Bytes) -> Result<Self, RecordsError> {
        let crc = bytes.try_get_u32()?;
        let magic = bytes.try_get_i8()?;
        let attributes = Attributes(bytes.try_get_u8()?.into());
        let (attributes, timestamp) = match magic {
            0 => (attributes.with_timestamp_type(TimestampType::CreateTime), NO_TIMESTAMP),
            1 => (attributes, bytes.try_get_i64()?),
            other => return Err(RecordsError::UnsupportedMagic(other)),
        };

        let key = take_nullable(&mut bytes)?;
        let value = take_nullable(&mut bytes)?;
        Ok(Self { crc, magic, attributes, timestamp, key, value })
    }
}

/// Reads a length and this number of bytes. A negative length means null.
fn take_nullable(bytes: &mut Bytes) -> Result<Option<Bytes>, RecordsError> {
    let Ok(length) = usize::try_from(bytes.try_get_i32()?) else { return Ok(None) };
    if length > bytes.len() {
        return Err(RecordsError::malformed(
            "the key or value of a message is longer than the message",
        ));
    }
    Ok(Some(bytes.split_to(length)))
}

impl From<TryGetError> for RecordsError {
    fn from(_: TryGetError) -> Self {
        Self::malformed("a message is too short for its fields")
    }
}
