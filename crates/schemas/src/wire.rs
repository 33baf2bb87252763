//! Confluent's wire format: how a record names its schema.
//!
//! The data begins with a 0 and the id in four bytes. Or a header has a 1 and a GUID. For Protobuf,
//! the indexes of the message follow.

use std::fmt;

use bytes::Bytes;
use milena::ConsumerRecord;
use milena::record::Part;

use crate::error::{Error, ErrorKind, Result};

/// The maximum number of message indexes in a record, which is the deepest possible nesting of
/// messages.
const INDEXES_MAX: usize = 32;

/// Names a schema in a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum SchemaId {
    Number(i32),
    Guid(u128),
}

impl SchemaId {
    pub(crate) fn parse_guid(text: &str) -> Option<Self> {
        let digits = text.replace('-', "");
        if digits.len() != 32 {
            return None;
        }
        u128::from_str_radix(&digits, 16).ok().map(Self::Guid)
    }

    /// Returns the prefix, or the value of the header. `message` is empty unless the format is
    /// Protobuf.
    pub(crate) fn to_bytes(self, message: &[i32]) -> Vec<u8> {
        let mut bytes = match self {
            Self::Number(id) => [&[0][..], &id.to_be_bytes()].concat(),
            Self::Guid(guid) => [&[1][..], &guid.to_be_bytes()].concat(),
        };

        match message {
            [] => {}
            // The first message of a file is the usual case, and has a short form.
            [0] => bytes.push(0),
            _ => {
                let count = message.len() as u64;
                let indexes = message.iter().map(|index| *index as u64);
                for number in [count].into_iter().chain(indexes) {
                    let mut zigzag = number << 1;
                    while zigzag >= 0x80 {
                        bytes.push(zigzag as u8 | 0x80);
                        zigzag >>= 7;
                    }
                    bytes.push(zigzag as u8);
                }
            }
        }

        bytes
    }

    #[inline]
    fn split_off(bytes: &mut &[u8]) -> Result<Self> {
        let (id, rest) = match *bytes {
            [0, rest @ ..] => {
                let (id, rest) = rest.split_first_chunk().ok_or_else(no_schema)?;
                (Self::Number(i32::from_be_bytes(*id)), rest)
            }
            [1, rest @ ..] => {
                let (guid, rest) = rest.split_first_chunk().ok_or_else(no_schema)?;
                (Self::Guid(u128::from_be_bytes(*guid)), rest)
            }
            _ => return Err(no_schema()),
        };
        if matches!(id, Self::Number(..0)) {
            return Err(no_schema());
        }

        *bytes = rest;
        Ok(id)
    }
}

impl fmt::Display for SchemaId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Number(id) => id.fmt(f),
            Self::Guid(guid) => {
                let hex = format!("{guid:032x}");
                f.write_str(
                    &[&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]].join("-"),
                )
            }
        }
    }
}

fn no_schema() -> Error {
    Error::new(
        ErrorKind::NoSchema,
        "it has no schema id, neither in its first five bytes nor in a header",
    )
}

pub(crate) fn header_name(part: Part) -> &'static str {
    match part {
        Part::Key => "__key_schema_id",
        Part::Value => "__value_schema_id",
    }
}

/// Returns `None` for Kafka's null.
#[inline]
pub(crate) fn data_of(record: &ConsumerRecord, part: Part) -> Option<&[u8]> {
    match part {
        Part::Key => record.key.as_deref(),
        Part::Value => record.value.as_deref(),
    }
}

#[cold]
pub(crate) fn in_record(error: Error, record: &ConsumerRecord, part: Part) -> Error {
    let ConsumerRecord { topic, partition, offset, .. } = record;
    error.context(format_args!(
        "cannot read the {part} of the record at offset {offset} of {topic}-{partition}"
    ))
}

/// A key or a value, without its schema id.
pub(crate) struct Framed<'a> {
    pub(crate) id: SchemaId,
    /// The rest of the header, if that has the id.
    header: Option<Bytes>,
    pub(crate) payload: &'a [u8],
}

impl<'a> Framed<'a> {
    #[inline]
    pub(crate) fn new(record: &ConsumerRecord, part: Part, mut data: &'a [u8]) -> Result<Self> {
        if !record.headers.is_empty()
            && let Some(header) =
                record.headers.last(header_name(part)).and_then(|header| header.value)
        {
            let mut rest = &header[..];
            let id = SchemaId::split_off(&mut rest)?;
            return Ok(Self { id, header: Some(header.slice_ref(rest)), payload: data });
        }

        // The marker 1 is accepted only in a header, because data without a schema often begins
        // with a 1.
        if data.first() != Some(&0) {
            return Err(no_schema());
        }

        Ok(Self { id: SchemaId::split_off(&mut data)?, header: None, payload: data })
    }

    pub(crate) fn has_header(&self) -> bool {
        self.header.is_some()
    }

    /// Calls `read` with the indexes of a Protobuf message, and its payload.
    #[inline]
    pub(crate) fn with_message<T>(
        &self,
        read: impl FnOnce(&[i32], &'a [u8]) -> Result<T>,
    ) -> Result<T> {
        let mut payload = self.payload;
        let mut indexes = [0; INDEXES_MAX];
        let count = match &self.header {
            Some(header) => read_indexes(&mut &header[..], &mut indexes),
            None => read_indexes(&mut payload, &mut indexes),
        };

        let invalid = || {
            Error::invalid_record(
                "the message indexes after the schema id are truncated or invalid",
            )
        };
        read(&indexes[..count.ok_or_else(invalid)?], payload)
    }
}

/// Reads the message indexes, and returns how many there are. A count of 0 stands for the path
/// `[0]`.
#[inline]
fn read_indexes(bytes: &mut &[u8], indexes: &mut [i32]) -> Option<usize> {
    let mut next = || {
        let mut zigzag = 0;
        for shift in [0, 7, 14, 21] {
            let byte = *bytes.split_off_first()?;
            zigzag |= i32::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return (zigzag % 2 == 0).then_some(zigzag >> 1);
            }
        }
        None
    };

    let count = usize::try_from(next()?).ok()?;
    for index in indexes.get_mut(..count)? {
        *index = next()?;
    }
    Some(count.max(1))
}
