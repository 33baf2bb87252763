//! The format of all coordinators' records: a key starts with the record type, and a value with its version.

use bytes::Bytes;
use milena_protocol::{DecodeError, Decoder, EncodeError, Encoder, Message, RecordKey};

use super::shard::EncodedRecord;

/// All keys have only this version.
pub(crate) const KEY_VERSION: i16 = 0;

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

fn encode_with_prefix<M: Message>(prefix: i16, message: &M, version: i16) -> Result<Vec<u8>, EncodeError> {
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
