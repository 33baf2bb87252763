//! The errors for messages: [`DecodeError`] for invalid received data, [`EncodeError`] for invalid
//! messages of the caller.

use crate::version_range::VersionRange;

/// The received bytes violate the protocol. A retry does not help.
///
/// `field` has the message and the field, for example `FetchResponse.PartitionData.high_watermark`.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum DecodeError {
    /// The bytes end inside a field.
    #[error("{field}: needs {needed} bytes, but only {remaining} are left")]
    Truncated {
        /// The field that was being read.
        field: &'static str,
        /// The size of the field in bytes.
        needed: usize,
        /// The number of bytes that were left.
        remaining: usize,
    },
    /// A negative length other than -1, which means null.
    #[error("{field}: negative length {length}")]
    NegativeLength {
        /// The field that was being read.
        field: &'static str,
        /// The received length.
        length: i64,
    },
    /// The array has more elements than the remaining bytes can hold.
    #[error("{field}: {count} elements, but only {remaining} bytes are left")]
    TooManyElements {
        /// The array that was being read.
        field: &'static str,
        /// The received number of elements.
        count: usize,
        /// The number of bytes that were left.
        remaining: usize,
    },
    /// More elements than the reader allows: see
    /// [`Decoder::limit_elements`](crate::Decoder::limit_elements).
    #[error("{field}: {count} elements, but the limit allows only {left} more")]
    ElementLimit {
        /// The array that was being read.
        field: &'static str,
        /// The received number of elements.
        count: usize,
        /// The number of elements that the limit still allows.
        left: usize,
    },
    /// A variable-length integer with more than 5 (or 10) bytes, or with a value that is too large.
    #[error("{field}: variable-length integer too long")]
    VarintTooLong {
        /// The field that was being read.
        field: &'static str,
    },
    /// A string with more than 32,767 bytes. Kafka has this limit although compact lengths could be
    /// larger.
    #[error("{field}: string of {length} bytes, but the protocol allows only 32767")]
    StringTooLong {
        /// The field that was being read.
        field: &'static str,
        /// The received length in bytes.
        length: usize,
    },
    /// A string that is not UTF-8.
    #[error("{field}: not UTF-8")]
    InvalidUtf8 {
        /// The field that was being read.
        field: &'static str,
    },
    /// Null in a field that cannot be null in this version.
    #[error("{field}: must not be null in this version")]
    UnexpectedNull {
        /// The field that was being read.
        field: &'static str,
    },
    /// A tagged field is larger than its value (KIP-482).
    #[error("{field}: tagged field {tag} has {unread} bytes after its value")]
    TaggedFieldSize {
        /// The struct with the tagged field.
        field: &'static str,
        /// The tag.
        tag: u32,
        /// The number of bytes after the value.
        unread: usize,
    },
    /// There are bytes after the end of the message.
    #[error("{message}: {count} bytes after the end of the message")]
    TrailingBytes {
        /// The message.
        message: &'static str,
        /// The number of bytes.
        count: usize,
    },
    /// An unknown version of the message.
    #[error("{message}: version {version} is not supported, only {supported}")]
    UnsupportedVersion {
        /// The message.
        message: &'static str,
        /// The requested version.
        version: i16,
        /// The supported versions.
        supported: VersionRange,
    },
    /// The API key does not exist in Kafka.
    #[error("unknown API key {0}")]
    UnknownApiKey(i16),
}

/// The message cannot be encoded in the requested version.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum EncodeError {
    /// An unknown version of the message.
    #[error("{message}: version {version} is not supported, only {supported}")]
    UnsupportedVersion {
        /// The message.
        message: &'static str,
        /// The requested version.
        version: i16,
        /// The supported versions.
        supported: VersionRange,
    },
    /// The version does not have a field that is set. Without the field, the message would have
    /// another meaning.
    #[error(
        "{message}: {field} does not exist in version {version}: keep its default value, or use \
         another version"
    )]
    UnsupportedField {
        /// The message.
        message: &'static str,
        /// The field, with the name of its struct if that is nested.
        field: &'static str,
        /// The requested version.
        version: i16,
    },
    /// A field is `None`, but it cannot be null in this version.
    #[error("{message}: {field} cannot be null in version {version}")]
    NullNotAllowed {
        /// The message.
        message: &'static str,
        /// The field, with the name of its struct if that is nested.
        field: &'static str,
        /// The requested version.
        version: i16,
    },
    /// A string, a byte field, an array or the whole frame is too long for its length field.
    #[error("{field}: the length {len} is greater than the maximum of {max}")]
    TooLong {
        /// The field, or `frame`.
        field: &'static str,
        /// Its length in bytes, or the number of elements for an array.
        len: usize,
        /// The maximum length.
        max: usize,
    },
}
