//! Snappy in the format of snappy-java, which Kafka's clients write: a 16-byte header, then blocks
//! of at most 32 KiB, each after its compressed length (i32, big-endian). Some clients write a
//! single raw snappy block instead. This module reads both, like snappy-java.

use std::cell::Cell;

use snap::raw::{Decoder, Encoder, decompress_len, max_compress_len};

use super::context::{CachedContext, NO_LEVEL, with_kept};
use super::{Compression, RecordsError};

thread_local! {
    static ENCODER: CachedContext<Encoder> = const { Cell::new(None) };
}

/// "\x82SNAPPY\0", the version, and the oldest compatible version.
const HEADER: [u8; 16] = *b"\x82SNAPPY\0\0\0\0\x01\0\0\0\x01";

/// The first bytes of the header. If several streams were concatenated, they also appear in the
/// middle of the input.
const MAGIC: [u8; 8] = *b"\x82SNAPPY\0";

/// The block size of snappy-java.
const BLOCK: usize = 32 * 1024;

/// The maximum number of output bytes per compressed byte: a copy of 64 bytes takes 3 bytes.
const MAX_RATIO: usize = 22;

pub(super) fn compress(input: &[u8], out: &mut Vec<u8>) {
    out.extend_from_slice(&HEADER);
    with_kept(&ENCODER, NO_LEVEL, Encoder::new, |encoder| {
        input.chunks(BLOCK).for_each(|block| compress_block(block, encoder, out));
    });
}

fn compress_block(block: &[u8], encoder: &mut Encoder, out: &mut Vec<u8>) {
    // Each block follows its length of 4 bytes, which is filled in at the end.
    let start = out.len();
    out.resize(start + 4 + max_compress_len(block.len()), 0);

    // This cannot fail: the output has space for the worst case, and the input is short.
    let written =
        out.get_mut(start + 4..).map_or(0, |room| encoder.compress(block, room).unwrap_or(0));
    out.truncate(start + 4 + written);

    if let Some(length) = out.get_mut(start..start + 4) {
        length.copy_from_slice(&(written as u32).to_be_bytes());
    }
}

pub(super) fn decompress(
    input: &[u8],
    limit: usize,
    out: &mut Vec<u8>,
) -> Result<(), RecordsError> {
    let mut left = limit;
    if !input.starts_with(&MAGIC) {
        return decompress_block(input, limit, &mut left, out);
    }

    let mut rest = input;
    while !rest.is_empty() {
        if rest.starts_with(&MAGIC) {
            rest = rest.get(HEADER.len()..).ok_or_else(|| failed("the header is incomplete"))?;
            continue;
        }

        let (length, after) = rest
            .split_first_chunk()
            .ok_or_else(|| failed("the length of a block is incomplete"))?;
        let length = u32::from_be_bytes(*length) as usize;
        let (compressed, after) = after
            .split_at_checked(length)
            .ok_or_else(|| failed("a block is longer than the stream"))?;

        decompress_block(compressed, limit, &mut left, out)?;
        rest = after;
    }
    Ok(())
}

/// Appends the data of one raw block. `left` is the part of `limit` that is not used up yet.
fn decompress_block(
    compressed: &[u8],
    limit: usize,
    left: &mut usize,
    out: &mut Vec<u8>,
) -> Result<(), RecordsError> {
    let length = decompress_len(compressed).map_err(|error| failed(&error.to_string()))?;
    *left = left.checked_sub(length).ok_or(RecordsError::InflatesPast { limit })?;
    if length > compressed.len().saturating_mul(MAX_RATIO) {
        return Err(failed("a block claims more uncompressed bytes than it can hold"));
    }

    let start = out.len();
    out.resize(start + length, 0);
    let room = out.get_mut(start..).unwrap_or_default();
    Decoder::new().decompress(compressed, room).map_err(|error| failed(&error.to_string()))?;
    Ok(())
}

fn failed(reason: &str) -> RecordsError {
    RecordsError::Decompress { codec: Compression::Snappy, reason: reason.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn format_equals_that_of_snappy_java() {
        let input = vec![7u8; BLOCK + 1];
        let mut out = Vec::new();
        compress(&input, &mut out);
        assert_eq!(out[..8], MAGIC);
        assert_eq!(out[8..16], [0, 0, 0, 1, 0, 0, 0, 1]);
        let first = u32::from_be_bytes(out[16..20].try_into().unwrap()) as usize;
        assert_eq!(decompress_len(&out[20..20 + first]).unwrap(), BLOCK);
        assert_eq!(decompress_len(&out[24 + first..]).unwrap(), 1);
    }

    #[test]
    fn raw_blocks_and_joined_streams_are_supported() {
        let raw = Encoder::new().compress_vec(b"raw snappy").unwrap();
        let mut out = Vec::new();
        decompress(&raw, 100, &mut out).unwrap();
        assert_eq!(out, b"raw snappy");

        let mut joined = Vec::new();
        compress(b"one ", &mut joined);
        compress(b"two", &mut joined);
        let mut out = Vec::new();
        decompress(&joined, 100, &mut out).unwrap();
        assert_eq!(out, b"one two");
    }

    #[test]
    fn impossible_size_allocates_no_memory() {
        // The header has a size of 1 GiB, but there are only four bytes.
        let liar = [0x80, 0x80, 0x80, 0x80, 0x04, 0, 0, 0, 0];
        let mut out = Vec::new();
        assert_eq!(
            decompress(&liar, 1 << 20, &mut out),
            Err(RecordsError::InflatesPast { limit: 1 << 20 })
        );
        assert!(matches!(
            decompress(&liar, usize::MAX, &mut out),
            Err(RecordsError::Decompress { .. })
        ));
        assert_eq!(out.capacity(), 0);
    }
}
