use super::Compression;

/// Record batches are invalid, or a function got invalid arguments for them.
///
/// [`Compress`](RecordsError::Compress) and [`Level`](RecordsError::Level) are errors of the
/// caller. All other errors mean that the bytes are not valid. Kafka then returns CORRUPT_MESSAGE
/// (wrong checksum or length), UNSUPPORTED_FOR_MESSAGE_FORMAT (old format) or INVALID_RECORD.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RecordsError {
    /// The batch is incomplete. This is normal at the end of a fetch response. Elsewhere, the data
    /// is damaged.
    #[error("the batch is incomplete: it needs {needed} bytes, but there are only {available}")]
    Truncated {
        /// The size of the batch in its header, or the size of a header if that is incomplete too.
        needed: usize,
        /// The number of available bytes.
        available: usize,
    },
    /// The checksum in the header does not match the bytes: they were damaged in transit or on the
    /// disk.
    #[error("wrong checksum: {expected:#010x} in the header, {found:#010x} for the received bytes")]
    BadCrc {
        /// The checksum in the header.
        expected: u32,
        /// The computed checksum.
        found: u32,
    },
    /// The message format is not 2. Functions that read old formats return this error for formats
    /// other than 0, 1 and 2.
    #[error("message format {0} is not supported")]
    UnsupportedMagic(i8),
    /// The codec id is unknown.
    #[error("unknown compression codec {0}")]
    UnknownCompression(i16),
    /// The decompressed records are larger than the reader's limit.
    #[error("the decompressed batch is larger than the limit of {limit} bytes")]
    InflatesPast {
        /// The limit in bytes.
        limit: usize,
    },
    /// The codec cannot decompress the records.
    #[error("cannot decompress {codec}: {reason}")]
    Decompress {
        /// The codec of the batch.
        codec: Compression,
        /// The error of the decoder.
        reason: String,
    },
    /// The codec cannot compress the records. Zstd supports at most 1 GiB.
    #[error("cannot compress with {codec}: {reason}")]
    Compress {
        /// The requested codec.
        codec: Compression,
        /// The error of the encoder.
        reason: String,
    },
    /// A length, a count or a varint is invalid.
    #[error("invalid batch: {what}")]
    Malformed {
        /// The field, and what is wrong.
        what: &'static str,
    },
    /// A record is invalid, or a producer must not write it in this way.
    #[error("invalid record {index} of the batch: {what}")]
    InvalidRecord {
        /// The index of the record in the batch, starting at 0.
        index: i32,
        /// What is wrong.
        what: &'static str,
    },
    /// The codec does not have the requested compression level.
    #[error("invalid compression level {level} for {codec}: use {min} to {max}")]
    Level {
        /// The codec.
        codec: Compression,
        /// The requested level.
        level: i32,
        /// The lowest level of the codec.
        min: i32,
        /// The highest level of the codec.
        max: i32,
    },
}

impl RecordsError {
    pub(super) const fn malformed(what: &'static str) -> Self {
        Self::Malformed { what }
    }

    /// The same error for the record at `index`.
    pub(super) fn of_record(self, index: i32) -> Self {
        match self {
            Self::Malformed { what } => Self::InvalidRecord { index, what },
            other => other,
        }
    }
}
