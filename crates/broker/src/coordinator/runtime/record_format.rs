//! The format of all coordinators' records: a key starts with the record type, and a value with its
//! version.

use std::fmt::Debug;

use bytes::Bytes;
use milena_protocol::{DecodeError, Decoder, EncodeError, Encoder, Message, RecordKey};

/// All keys have only this version.
pub(crate) const KEY_VERSION: i16 = 0;

/// A record of an internal topic.
pub(crate) trait CoordinatorRecord: Debug + Sized + Send + 'static {
    /// The key and value in Kafka's format.
    fn encode(&self) -> Result<EncodedRecord, EncodeError>;

    /// Reads a record; a tombstone has no value. Returns None for a record type that this version
    /// does not know.
    ///
    /// `key` and `value` are slices of a large buffer. Copy what you keep, or the whole buffer
    /// stays in memory.
    fn decode(key: Bytes, value: Option<Bytes>) -> Result<Option<Self>, DecodeError>;
}

/// A record's bytes.
#[derive(Debug)]
pub(crate) struct EncodedRecord {
    pub(crate) key: Vec<u8>,
    /// None for a tombstone.
    pub(crate) value: Option<Vec<u8>>,
}

pub(crate) fn encode<K: RecordKey>(
    key: &K,
    value: Option<&K::Value>,
    version: i16,
) -> Result<EncodedRecord, EncodeError> {
    Ok(EncodedRecord {
        key: encode_with_prefix(K::RECORD_TYPE, key, KEY_VERSION)?,
        value: value.map(|value| encode_with_prefix(version, value, version)).transpose()?,
    })
}

fn encode_with_prefix<M: Message>(
    prefix: i16,
    message: &M,
    version: i16,
) -> Result<Vec<u8>, EncodeError> {
    let mut encoder = Encoder::new();
    encoder.i16(prefix);
    message.encode(&mut encoder, version)?;
    Ok(encoder.finish().concat())
}

pub(crate) fn decode_value<M: Message>(value: Option<Bytes>) -> Result<Option<M>, DecodeError> {
    let decode = |value| {
        let mut value = Decoder::new(value);
        let version = value.i16("record version")?;
        M::decode(&mut value, version)
    };
    value.map(decode).transpose()
}
