//! The LZ4 frame format. This module reads and writes the frames, and lz4_flex the blocks. The
//! frame reader of lz4_flex would allocate a whole block of up to 4 MiB for the smallest batch.
//!
//! Kafka writes independent blocks of 64 KiB without checksums. (KIP-57 fixed the checksum of the
//! header.) Other clients use larger blocks, linked blocks and checksums. This module reads all of
//! these frames, except frames that need a dictionary.

use std::cell::Cell;

use lz4_flex::block::{
    CompressTable, DecompressError, compress_into_with_table, decompress_into_with_dict,
    get_maximum_output_size,
};
use twox_hash::XxHash32;

use super::context::{CachedContext, NO_LEVEL, with_kept};
use super::{Compression, RecordsError};

thread_local! {
    static TABLE: CachedContext<CompressTable> = const { Cell::new(None) };
}

const MAGIC: u32 = 0x184D_2204;

/// The low four bits of this magic number can have any value.
const SKIPPABLE_MAGIC: u32 = 0x184D_2A50;

const VERSION_MASK: u8 = 0xC0;
const VERSION: u8 = 0x40;
const INDEPENDENT_FLAG: u8 = 0x20;
const BLOCK_CHECKSUM_FLAG: u8 = 0x10;
const CONTENT_SIZE_FLAG: u8 = 0x08;
const CONTENT_CHECKSUM_FLAG: u8 = 0x04;
const RESERVED_FLAG: u8 = 0x02;
const DICTIONARY_FLAG: u8 = 0x01;

/// The code for blocks of 64 KiB in the frame header.
const BLOCK_CODE: u8 = 4;
const BLOCK: usize = 64 * 1024;

/// The high bit of the block size marks an uncompressed block.
const STORED: u32 = 1 << 31;

/// A linked block can refer to this many bytes before it.
const WINDOW: usize = 64 * 1024;

/// The maximum number of output bytes per compressed byte.
const MAX_RATIO: usize = 255;

pub(super) fn compress(input: &[u8], out: &mut Vec<u8>) {
    let descriptor = [VERSION | INDEPENDENT_FLAG, BLOCK_CODE << 4];
    out.extend_from_slice(&MAGIC.to_le_bytes());
    out.extend_from_slice(&descriptor);
    out.push(checksum_of(&descriptor));

    with_kept(&TABLE, NO_LEVEL, CompressTable::large, |table| {
        input.chunks(BLOCK).for_each(|block| compress_block(block, table, out));
    });

    // An empty block marks the end.
    out.extend_from_slice(&0u32.to_le_bytes());
}

fn compress_block(block: &[u8], table: &mut CompressTable, out: &mut Vec<u8>) {
    // Each block follows its size of 4 bytes, which is filled in at the end.
    let start = out.len();
    out.resize(start + 4 + get_maximum_output_size(block.len()), 0);
    let written = out
        .get_mut(start + 4..)
        .and_then(|room| compress_into_with_table(block, room, table).ok())
        .filter(|written| *written < block.len());

    // A block that compression does not make smaller is stored as it is.
    let size = match written {
        Some(written) => {
            out.truncate(start + 4 + written);
            written as u32
        }
        None => {
            out.truncate(start + 4);
            out.extend_from_slice(block);
            block.len() as u32 | STORED
        }
    };

    if let Some(field) = out.get_mut(start..start + 4) {
        field.copy_from_slice(&size.to_le_bytes());
    }
}

/// Whether the checksum of the frame header is checked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum HeaderChecksum {
    Checked,
    Ignored,
}

pub(super) fn decompress(
    mut input: &[u8],
    header_checksum: HeaderChecksum,
    limit: usize,
    out: &mut Vec<u8>,
) -> Result<(), RecordsError> {
    let mut left = limit;
    while !input.is_empty() {
        match u32::from_le_bytes(take(&mut input)?) {
            MAGIC => {
                let frame = Lz4Frame::read(&mut input, header_checksum)?;
                frame.decompress(&mut input, limit, &mut left, out)?;
            }
            magic if magic & 0xFFFF_FFF0 == SKIPPABLE_MAGIC => {
                let length = u32::from_le_bytes(take(&mut input)?) as usize;
                take_slice(&mut input, length)?;
            }
            _ => return Err(failed("not an lz4 frame")),
        }
    }
    Ok(())
}

/// The settings in the header of a frame.
struct Lz4Frame {
    independent: bool,
    block_checksums: bool,
    content_checksum: bool,
    content_size: Option<u64>,
    max_block: usize,
}

impl Lz4Frame {
    /// Reads the header after its magic number from the start of `input`.
    fn read(input: &mut &[u8], header_checksum: HeaderChecksum) -> Result<Self, RecordsError> {
        let whole = *input;
        let [flags, block] = take(input)?;
        if flags & VERSION_MASK != VERSION || flags & RESERVED_FLAG != 0 {
            return Err(failed("unknown version of the frame header"));
        }

        let has_content_size = flags & CONTENT_SIZE_FLAG != 0;
        let content_size =
            if has_content_size { Some(u64::from_le_bytes(take(input)?)) } else { None };
        if flags & DICTIONARY_FLAG != 0 {
            return Err(failed("the frame needs a dictionary, which is not supported"));
        }

        let descriptor = whole.get(..whole.len() - input.len()).unwrap_or_default();
        let [checksum] = take(input)?;
        if header_checksum == HeaderChecksum::Checked && checksum != checksum_of(descriptor) {
            return Err(failed("the checksum does not match the frame header"));
        }

        // The codes 4 to 7 stand for 64 KiB, 256 KiB, 1 MiB and 4 MiB.
        let max_block = match block >> 4 {
            code @ 4..=7 => BLOCK << (2 * (code - BLOCK_CODE)),
            _ => return Err(failed("unknown block size")),
        };

        Ok(Self {
            independent: flags & INDEPENDENT_FLAG != 0,
            block_checksums: flags & BLOCK_CHECKSUM_FLAG != 0,
            content_checksum: flags & CONTENT_CHECKSUM_FLAG != 0,
            content_size,
            max_block,
        })
    }

    /// Reads the blocks and the end of the frame from `input`, and appends their data to `out`.
    /// `left` is the part of `limit` that is not used up yet.
    fn decompress(
        &self,
        input: &mut &[u8],
        limit: usize,
        left: &mut usize,
        out: &mut Vec<u8>,
    ) -> Result<(), RecordsError> {
        let start = out.len();
        loop {
            let size = u32::from_le_bytes(take(input)?);
            if size == 0 {
                break;
            }

            let block = take_slice(input, (size & !STORED) as usize)?;
            if block.len() > self.max_block {
                return Err(failed("a block is larger than the frame allows"));
            }
            if self.block_checksums
                && u32::from_le_bytes(take(input)?) != XxHash32::oneshot(0, block)
            {
                return Err(failed("the checksum does not match the block"));
            }

            let before = out.len();
            if size & STORED == 0 {
                let history = if self.independent {
                    before
                } else {
                    start.max(before.saturating_sub(WINDOW))
                };
                self.decompress_block(block, history, limit, *left, out)?;
            } else if block.len() > *left {
                return Err(RecordsError::InflatesPast { limit });
            } else {
                out.extend_from_slice(block);
            }
            *left -= out.len() - before;
        }

        let content = out.get(start..).unwrap_or_default();
        if self.content_checksum
            && u32::from_le_bytes(take(input)?) != XxHash32::oneshot(0, content)
        {
            return Err(failed("the checksum does not match the content"));
        }
        if self.content_size.is_some_and(|size| size != content.len() as u64) {
            return Err(failed("the size in the frame header does not match the content"));
        }
        Ok(())
    }

    /// Appends the decompressed data of a block. The block can refer to the data in `out` from
    /// `history` on.
    fn decompress_block(
        &self,
        block: &[u8],
        history: usize,
        limit: usize,
        left: usize,
        out: &mut Vec<u8>,
    ) -> Result<(), RecordsError> {
        let start = out.len();
        let possible = self.max_block.min(block.len().saturating_mul(MAX_RATIO));
        out.resize(start + possible.min(left), 0);

        let (before, room) = out.split_at_mut_checked(start).unwrap_or_default();
        let history = before.get(history..).unwrap_or_default();
        match decompress_into_with_dict(block, room, history) {
            Ok(written) => {
                out.truncate(start + written);
                Ok(())
            }
            Err(DecompressError::OutputTooSmall { .. }) if left < possible => {
                Err(RecordsError::InflatesPast { limit })
            }
            Err(error) => Err(failed(&error.to_string())),
        }
    }
}

/// The second byte of the XXH32 of the frame descriptor.
fn checksum_of(descriptor: &[u8]) -> u8 {
    (XxHash32::oneshot(0, descriptor) >> 8) as u8
}

fn take<const N: usize>(input: &mut &[u8]) -> Result<[u8; N], RecordsError> {
    let (taken, rest) = input.split_first_chunk().ok_or_else(cut_off)?;
    *input = rest;
    Ok(*taken)
}

fn take_slice<'a>(input: &mut &'a [u8], length: usize) -> Result<&'a [u8], RecordsError> {
    let (taken, rest) = input.split_at_checked(length).ok_or_else(cut_off)?;
    *input = rest;
    Ok(taken)
}

fn cut_off() -> RecordsError {
    failed("the frame is incomplete")
}

fn failed(reason: &str) -> RecordsError {
    RecordsError::Decompress { codec: Compression::Lz4, reason: reason.to_owned() }
}
