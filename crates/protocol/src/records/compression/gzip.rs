//! gzip (RFC 1952) with flate2. This module writes and reads the header and the trailer itself,
//! because flate2 would create a new deflate context for each stream. For small batches, that takes
//! longer than the compression.

use std::cell::Cell;

use flate2::{Compress, Crc, Decompress, FlushCompress, FlushDecompress, Status};

use super::context::{CachedContext, NO_LEVEL, with_kept};
use super::{Compression, RecordsError};

const MAGIC: [u8; 2] = [0x1f, 0x8b];

/// Compression method 8 is deflate, the only one.
const DEFLATE: u8 = 8;

/// No flags, no modification time, unknown operating system: the same header as in Java.
const HEADER: [u8; 10] = [MAGIC[0], MAGIC[1], DEFLATE, 0, 0, 0, 0, 0, 0, 0xff];

const HEADER_CHECKSUM_FLAG: u8 = 0x02;
const EXTRA_FLAG: u8 = 0x04;
const NAME_FLAG: u8 = 0x08;
const COMMENT_FLAG: u8 = 0x10;
const RESERVED_FLAGS: u8 = 0xe0;

/// The free space in the output before the first step, and its minimum growth, in bytes.
const MIN_ROOM: usize = 256;

thread_local! {
    static COMPRESS: CachedContext<Compress> = const { Cell::new(None) };
    static DECOMPRESS: CachedContext<Decompress> = const { Cell::new(None) };
}

pub(super) fn compress(level: Option<i32>, input: &[u8], out: &mut Vec<u8>) {
    let level = level.and_then(|level| u32::try_from(level).ok()).unwrap_or(6);
    out.extend_from_slice(&HEADER);

    let new = || Compress::new(flate2::Compression::new(level), false);
    with_kept(&COMPRESS, level.cast_signed(), new, |deflate| {
        deflate.reset();
        loop {
            out.reserve(MIN_ROOM.max(input.len() / 2));
            let rest = input.get(to_usize(deflate.total_in())..).unwrap_or_default();
            match deflate.compress_vec(rest, out, FlushCompress::Finish) {
                Ok(Status::Ok | Status::BufError) => {}
                Ok(Status::StreamEnd) => break,
                // This cannot fail: the context was reset, and the output has free space.
                Err(error) => break debug_assert!(false, "{error}"),
            }
        }
    });

    // The trailer: the checksum of the content, and its size modulo 2^32.
    out.extend_from_slice(&checksum(input).to_le_bytes());
    out.extend_from_slice(&(input.len() as u32).to_le_bytes());
}

pub(super) fn decompress(
    mut input: &[u8],
    limit: usize,
    out: &mut Vec<u8>,
) -> Result<(), RecordsError> {
    let mut left = limit;
    with_kept(
        &DECOMPRESS,
        NO_LEVEL,
        || Decompress::new(false),
        |inflate| loop {
            skip_header(&mut input)?;

            let start = out.len();
            inflate.reset(false);
            decompress_member(inflate, &mut input, limit, left, out)?;
            let content = out.get(start..).unwrap_or_default();
            left -= content.len();

            // The trailer has the checksum of the content, and its size modulo 2^32.
            if u32::from_le_bytes(take(&mut input)?) != checksum(content) {
                return Err(failed("the checksum does not match the content"));
            }
            if u32::from_le_bytes(take(&mut input)?) != content.len() as u32 {
                return Err(failed("the size in the trailer does not match the content"));
            }

            // Another member may follow.
            if input.is_empty() {
                return Ok(());
            }
        },
    )
}

/// Appends the decompressed data of one deflate stream, at most `left` bytes. Moves `input` to the
/// end of the stream.
fn decompress_member(
    inflate: &mut Decompress,
    input: &mut &[u8],
    limit: usize,
    left: usize,
    out: &mut Vec<u8>,
) -> Result<(), RecordsError> {
    let start = out.len();
    loop {
        // Text grows by a factor of about four. One byte above the limit shows whether the data is
        // larger than the limit.
        let wanted = input.len().saturating_mul(4).max(MIN_ROOM);
        out.reserve(wanted.min((left - (out.len() - start)).saturating_add(1)));

        let read = inflate.total_in();
        let written = out.len();
        let status = inflate
            .decompress_vec(input, out, FlushDecompress::None)
            .map_err(|error| failed(&error.to_string()))?;
        *input = input.get(to_usize(inflate.total_in() - read)..).unwrap_or_default();

        if out.len() - start > left {
            out.truncate(start + left);
            return Err(RecordsError::InflatesPast { limit });
        }
        if status == Status::StreamEnd {
            return Ok(());
        }

        // Without progress, the input has ended in the middle of the stream.
        if inflate.total_in() == read && out.len() == written {
            return Err(cut_off());
        }
    }
}

fn skip_header(input: &mut &[u8]) -> Result<(), RecordsError> {
    let whole = *input;
    let [magic @ .., method, flags] = take::<4>(input)?;
    if magic != MAGIC || method != DEFLATE || flags & RESERVED_FLAGS != 0 {
        return Err(failed("not a gzip stream"));
    }

    // Time of modification, extra flags, operating system.
    take::<6>(input)?;
    if flags & EXTRA_FLAG != 0 {
        let length = u16::from_le_bytes(take(input)?);
        *input = input.get(usize::from(length)..).ok_or_else(cut_off)?;
    }

    // The name and the comment each end with a zero byte.
    for flag in [NAME_FLAG, COMMENT_FLAG] {
        if flags & flag != 0 {
            let end = input.iter().position(|byte| *byte == 0).ok_or_else(cut_off)?;
            *input = input.get(end + 1..).unwrap_or_default();
        }
    }

    if flags & HEADER_CHECKSUM_FLAG != 0 {
        let header = whole.get(..whole.len() - input.len()).unwrap_or_default();
        if u16::from_le_bytes(take(input)?) != checksum(header) as u16 {
            return Err(failed("the checksum does not match the header"));
        }
    }
    Ok(())
}

fn to_usize(total: u64) -> usize {
    usize::try_from(total).unwrap_or(usize::MAX)
}

fn checksum(content: &[u8]) -> u32 {
    let mut crc = Crc::new();
    crc.update(content);
    crc.sum()
}

fn take<const N: usize>(input: &mut &[u8]) -> Result<[u8; N], RecordsError> {
    let (taken, rest) = input.split_first_chunk().ok_or_else(cut_off)?;
    *input = rest;
    Ok(*taken)
}

fn cut_off() -> RecordsError {
    failed("the stream is incomplete")
}

fn failed(reason: &str) -> RecordsError {
    RecordsError::Decompress { codec: Compression::Gzip, reason: reason.to_owned() }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use flate2::GzBuilder;

    use super::*;

    #[test]
    fn optional_header_fields_and_several_members_are_supported() {
        let mut joined = Vec::new();
        for content in ["one ", "two"] {
            let builder = GzBuilder::new().filename("a name").comment("a comment").extra("extra");
            let mut encoder = builder.write(&mut joined, flate2::Compression::fast());
            encoder.write_all(content.as_bytes()).unwrap();
            encoder.finish().unwrap();
        }
        compress(None, b" three", &mut joined);
        let mut out = Vec::new();
        decompress(&joined, 13, &mut out).unwrap();
        assert_eq!(out, b"one two three");
        assert_eq!(
            decompress(&joined, 12, &mut Vec::new()),
            Err(RecordsError::InflatesPast { limit: 12 })
        );
    }

    #[test]
    fn wrong_trailers_are_rejected() {
        let mut good = Vec::new();
        compress(None, b"content", &mut good);
        for back in [1, 5] {
            let mut bad = good.clone();
            let at = bad.len() - back;
            bad[at] ^= 1;
            assert!(matches!(
                decompress(&bad, 100, &mut Vec::new()),
                Err(RecordsError::Decompress { .. })
            ));
        }
    }
}
