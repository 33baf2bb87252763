//! The compression codecs for record batches, compatible with Kafka.
//!
//! | codec | writes | reads |
//! |---|---|---|
//! | gzip | one member | any number of members |
//! | snappy | xerial framing, blocks of 32 KiB | xerial framing, or one raw snappy block |
//! | lz4 | one frame with independent blocks of 64 KiB, without a content checksum | any frame |
//! | zstd | one frame | any number of frames |
//!
//! Decompression stops at the caller's limit. A claimed size that is impossible for the length of
//! the input is an error.

use std::str::FromStr;

use bytes::Bytes;

use super::RecordsError;
pub use super::codec::Compression;

mod context;
mod gzip;
mod lz4;
mod snappy;
mod zstd;

impl Compression {
    /// The codec with this id in the attributes of a batch.
    ///
    /// # Errors
    /// [`RecordsError::UnknownCompression`] for an unknown id.
    #[doc(hidden)]
    pub fn from_id(id: i16) -> Result<Self, RecordsError> {
        match id {
            0 => Ok(Self::None),
            1 => Ok(Self::Gzip),
            2 => Ok(Self::Snappy),
            3 => Ok(Self::Lz4),
            4 => Ok(Self::Zstd),
            other => Err(RecordsError::UnknownCompression(other)),
        }
    }

    fn validate_level(self, level: Option<i32>) -> Result<Option<i32>, RecordsError> {
        let Some(level) = level else { return Ok(self.default_level()) };
        match self.levels() {
            Some(levels) if !levels.contains(&level) => Err(RecordsError::Level {
                codec: self,
                level,
                min: *levels.start(),
                max: *levels.end(),
            }),
            Some(_) => Ok(Some(level)),
            // A level for a codec without levels is ignored, as in Kafka.
            None => Ok(None),
        }
    }
}

/// The codec name does not exist in Kafka.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("unknown compression type {0:?}: use none, gzip, snappy, lz4 or zstd")]
pub struct UnknownCompressionName(String);

impl FromStr for Compression {
    type Err = UnknownCompressionName;

    fn from_str(name: &str) -> Result<Self, Self::Err> {
        Self::ALL
            .into_iter()
            .find(|codec| codec.name() == name)
            .ok_or_else(|| UnknownCompressionName(name.to_owned()))
    }
}

/// Compresses `input` and appends the result to `out`. [`Compression::levels`] has the valid
/// levels.
///
/// Each thread keeps the tables of its codecs for the next call. They take a few hundred kilobytes,
/// and a few megabytes with the highest zstd levels.
///
/// # Errors
/// [`RecordsError::Level`]. Zstd also fails with [`RecordsError::Compress`] for more than 1 GiB.
pub fn compress(
    codec: Compression,
    level: Option<i32>,
    input: &[u8],
    out: &mut Vec<u8>,
) -> Result<(), RecordsError> {
    let level = codec.validate_level(level)?;
    match codec {
        Compression::None => out.extend_from_slice(input),
        Compression::Gzip => gzip::compress(level, input, out),
        Compression::Snappy => snappy::compress(input, out),
        Compression::Lz4 => lz4::compress(input, out),
        Compression::Zstd => return zstd::compress(level, input, out),
    }
    Ok(())
}

/// Decompresses `input` and appends the result to `out`.
///
/// # Errors
/// [`RecordsError::InflatesPast`] for more than `limit` bytes, [`RecordsError::Decompress`] for
/// invalid input. `out` then contains the data before the error.
pub fn decompress(
    codec: Compression,
    input: &[u8],
    limit: usize,
    out: &mut Vec<u8>,
) -> Result<(), RecordsError> {
    match codec {
        Compression::None if input.len() > limit => Err(RecordsError::InflatesPast { limit }),
        Compression::None => {
            out.extend_from_slice(input);
            Ok(())
        }
        Compression::Gzip => gzip::decompress(input, limit, out),
        Compression::Snappy => snappy::decompress(input, limit, out),
        Compression::Lz4 => lz4::decompress(input, lz4::HeaderChecksum::Checked, limit, out),
        Compression::Zstd => zstd::decompress(input, limit, out),
    }
}

/// Turns decompressed data into the bytes that its records share. These hold at most twice their
/// size in memory.
///
/// A codec that does not know the size of its output reserves room for the worst case, which is a
/// block of 64 KiB with lz4. A record keeps the whole buffer alive, but the limits of a consumer
/// count only the record. So 5,000 batches of 1 kB would hold over 300 MiB (behaviour consumer_94).
/// A buffer that has merely grown by doubling is not copied, so large batches cost nothing here.
pub(super) fn into_shared(decompressed: Vec<u8>) -> Bytes {
    if decompressed.capacity() > decompressed.len().saturating_mul(2) {
        // Unlike `shrink_to_fit`, a copy frees the large buffer in one piece with every allocator,
        // so the next batch can reuse it.
        Bytes::copy_from_slice(&decompressed)
    } else {
        Bytes::from(decompressed)
    }
}

/// Like [`decompress`], for messages of format 0. Kafka wrote a wrong checksum into the headers of
/// their lz4 frames, and ignores it when it reads them (KIP-57).
pub(super) fn decompress_format_0(
    codec: Compression,
    input: &[u8],
    limit: usize,
    out: &mut Vec<u8>,
) -> Result<(), RecordsError> {
    match codec {
        Compression::Lz4 => lz4::decompress(input, lz4::HeaderChecksum::Ignored, limit, out),
        other => decompress(other, input, limit, out),
    }
}
