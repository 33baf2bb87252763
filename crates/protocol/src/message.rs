//! [`Message`], [`Request`] and [`RecordKey`], the traits of all generated messages.

use std::fmt;

pub use crate::version_range::VersionRange;
use crate::{ApiKey, DecodeError, Decoder, EncodeError, Encoder};

/// A message of the protocol, in all valid versions.
pub trait Message: Default + Clone + PartialEq + fmt::Debug + Send + Sync + 'static {
    /// The name in the schema, for example `MetadataRequest`.
    const NAME: &'static str;
    /// The versions that can be encoded and decoded.
    const VERSIONS: VersionRange;

    /// Appends the message to `enc`, without a header.
    ///
    /// # Errors
    /// [`EncodeError`] if the version is unknown, if a field is set that this version does not
    /// have, or if a field is too long.
    fn encode(&self, enc: &mut Encoder, version: i16) -> Result<(), EncodeError>;

    /// Reads the message from `dec`. Bytes after the message stay in `dec` (see
    /// [`Decoder::expect_empty`]).
    ///
    /// # Errors
    /// [`DecodeError`] if the version is unknown or the bytes are invalid.
    fn decode(dec: &mut Decoder, version: i16) -> Result<Self, DecodeError>;
}

/// A request, with the type of its response.
pub trait Request: Message {
    /// The API that the request belongs to.
    const API_KEY: ApiKey;
    /// The response, in the same version.
    type Response: Message;
}

/// The key of a record with state of a coordinator. In the log, the record type precedes the key as
/// an `int16`, and the version precedes the value.
pub trait RecordKey: Message {
    /// Kafka: `CoordinatorRecordType`.
    const RECORD_TYPE: i16;
    /// The value that belongs to the key. A record without a value is a tombstone.
    type Value: Message;
}

impl VersionRange {
    pub(crate) fn check_encode(
        self,
        message: &'static str,
        version: i16,
    ) -> Result<(), EncodeError> {
        if self.contains(version) {
            return Ok(());
        }
        Err(EncodeError::UnsupportedVersion { message, version, supported: self })
    }

    pub(crate) fn check_decode(
        self,
        message: &'static str,
        version: i16,
    ) -> Result<(), DecodeError> {
        if self.contains(version) {
            return Ok(());
        }
        Err(DecodeError::UnsupportedVersion { message, version, supported: self })
    }
}
