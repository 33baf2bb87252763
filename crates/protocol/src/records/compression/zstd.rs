//! Zstandard: with zstd-rs, or with the C library if the feature `zstd-c` is enabled.

#[cfg(feature = "zstd-c")]
pub(super) use c::{compress, decompress};
#[cfg(not(feature = "zstd-c"))]
pub(super) use rust::{compress, decompress};

/// The level if none is set. The C library also uses it for level 0.
const DEFAULT_LEVEL: i32 = 3;

/// After a longer input (in bytes), the compressor is not kept: its tables grow with the input, to
/// tens of megabytes at level 22. Compared with the compression of such an input, a new compressor
/// costs little.
const MAX_KEPT_INPUT: usize = 256 * 1024;

#[cfg(not(feature = "zstd-c"))]
mod rust {
    use std::cell::Cell;

    use zstd_rs::{CompressionConfig, Compressor, Decompressor, Error, FrameHeader, MIN_LEVEL};

    use super::super::context::{CachedContext, NO_LEVEL, with_kept};
    use super::super::{Compression, RecordsError};
    use super::{DEFAULT_LEVEL, MAX_KEPT_INPUT};

    /// The limit of the zstd library, and so of Kafka: 128 MiB.
    const MAX_WINDOW: u64 = 1 << 27;

    /// Maximum size of a block, for all window sizes.
    const MAX_BLOCK: usize = 128 * 1024;

    /// The type of a block with one byte and the number of its repetitions.
    const RUN_LENGTH: u32 = 1;

    /// The decoder needs this number of free bytes after the content.
    const SLACK: usize = 32;

    thread_local! {
        static COMPRESSOR: CachedContext<Result<Compressor, Error>> = const { Cell::new(None) };
        static DECOMPRESSOR: CachedContext<Decompressor> = const { Cell::new(None) };
    }

    pub(in super::super) fn compress(
        level: Option<i32>,
        input: &[u8],
        out: &mut Vec<u8>,
    ) -> Result<(), RecordsError> {
        let level = match level.unwrap_or(0) {
            0 => DEFAULT_LEVEL,
            level => level.max(MIN_LEVEL),
        };

        let new = || Compressor::new(CompressionConfig { level, ..CompressionConfig::DEFAULT });
        let result = with_kept(&COMPRESSOR, level, new, |compressor| {
            compressor.as_mut().map_err(|error| *error)?.compress(input, None, out)
        });
        if input.len() > MAX_KEPT_INPUT {
            COMPRESSOR.take();
        }

        result.map_err(|error| RecordsError::Compress {
            codec: Compression::Zstd,
            reason: error.to_string(),
        })
    }

    pub(in super::super) fn decompress(
        mut input: &[u8],
        limit: usize,
        out: &mut Vec<u8>,
    ) -> Result<(), RecordsError> {
        let end = out.len().saturating_add(limit);
        let past_limit = |error| match error {
            Error::OutputLimit => RecordsError::InflatesPast { limit },
            error => failed(&error),
        };

        with_kept(&DECOMPRESSOR, NO_LEVEL, Decompressor::new, |decompressor| {
            while !input.is_empty() {
                if let Some(content) = content_size(input, end - out.len())? {
                    // Reserve everything in one step. The decoder would first reserve the content
                    // and then the slack, and the second step would double the buffer.
                    out.reserve(content + SLACK);
                }
                let read =
                    decompressor.decompress_frame(input, None, end, out).map_err(past_limit)?;
                input = input.get(read..).unwrap_or_default();
            }
            Ok(())
        })
    }

    /// The content size in the header of the first frame of `input`, in bytes, if it is not more
    /// than `room`.
    ///
    /// The decoder allocates this memory before it reads a block, so a size that is impossible for
    /// the blocks of the frame is an error.
    fn content_size(input: &[u8], room: usize) -> Result<Option<usize>, RecordsError> {
        // Skippable frames have no such header. The decoder rejects invalid frames.
        let Ok(header) = FrameHeader::parse(input) else { return Ok(None) };
        if header.window_size > MAX_WINDOW {
            return Err(failed(&"the window of the frame is larger than 128 MiB"));
        }

        let claimed = header.content_size.and_then(|size| usize::try_from(size).ok());
        let Some(content_size) = claimed.filter(|size| *size <= room) else { return Ok(None) };

        let mut blocks = input.get(header.header_len..).unwrap_or_default();
        let mut possible = 0;
        while let Some(([b0, b1, b2], rest)) = blocks.split_first_chunk() {
            possible += MAX_BLOCK;
            // Bit 0 marks the last block, bits 1 and 2 are the type, and the other bits are the
            // size.
            let block = u32::from_le_bytes([*b0, *b1, *b2, 0]);
            let is_last = block & 1 == 1;
            if is_last {
                break;
            }

            let is_run_length = block >> 1 & 3 == RUN_LENGTH;
            let stored = if is_run_length { 1 } else { (block >> 3) as usize };
            blocks = rest.get(stored..).unwrap_or_default();
        }

        if content_size > possible {
            return Err(failed(&"the content size of the frame is impossible for its blocks"));
        }
        Ok(Some(content_size))
    }

    fn failed(reason: &dyn std::fmt::Display) -> RecordsError {
        RecordsError::Decompress { codec: Compression::Zstd, reason: reason.to_string() }
    }

    #[cfg(test)]
    mod tests {
        use super::*;

        /// A frame of 12 bytes with a content size of 64 MiB.
        #[test]
        fn impossible_content_size_allocates_no_memory() {
            let liar = [0x28, 0xb5, 0x2f, 0xfd, 0xa0, 0, 0, 0, 4, 0x01, 0, 0];
            let mut out = Vec::new();
            let error = decompress(&liar, usize::MAX, &mut out).unwrap_err();
            assert!(error.to_string().contains("impossible"), "{error}");
            assert_eq!(out.capacity(), 0);
        }

        #[test]
        fn skippable_and_joined_frames_are_supported() {
            let mut joined = vec![0x50, 0x2a, 0x4d, 0x18, 3, 0, 0, 0, 1, 2, 3];
            compress(None, b"one ", &mut joined).unwrap();
            compress(Some(-100), b"two", &mut joined).unwrap();
            let mut out = b"zero ".to_vec();
            decompress(&joined, 7, &mut out).unwrap();
            assert_eq!(out, b"zero one two");
            assert_eq!(
                decompress(&joined, 6, &mut Vec::new()),
                Err(RecordsError::InflatesPast { limit: 6 })
            );
        }
    }
}

#[cfg(feature = "zstd-c")]
mod c {
    use std::cell::Cell;
    use std::io::{self, Cursor, Read};

    use zstd::bulk::Compressor;
    use zstd::stream::read::Decoder;
    use zstd::zstd_safe::{DCtx, compress_bound};

    use super::super::context::{CachedContext, NO_LEVEL, with_kept};
    use super::super::{Compression, RecordsError};
    use super::{DEFAULT_LEVEL, MAX_KEPT_INPUT};

    /// A larger decompressor (in bytes) is not kept: the header of a frame determines the size of
    /// its window, up to 128 MiB.
    const MAX_KEPT_DECOMPRESSOR: usize = 4 * 1024 * 1024;

    thread_local! {
        static COMPRESSOR: CachedContext<io::Result<Compressor<'static>>> =
            const { Cell::new(None) };
        static DECOMPRESSOR: CachedContext<DCtx<'static>> = const { Cell::new(None) };
    }

    pub(in super::super) fn compress(
        level: Option<i32>,
        input: &[u8],
        out: &mut Vec<u8>,
    ) -> Result<(), RecordsError> {
        let level = level.unwrap_or(DEFAULT_LEVEL);
        let start = out.len() as u64;
        out.reserve(compress_bound(input.len()));
        let mut end = Cursor::new(out);
        end.set_position(start);

        let result = with_kept(
            &COMPRESSOR,
            level,
            || Compressor::new(level),
            |compressor| {
                let compressor = compressor.as_mut().map_err(|error| error.to_string())?;
                compressor.compress_to_buffer(input, &mut end).map_err(|error| error.to_string())
            },
        );
        if input.len() > MAX_KEPT_INPUT {
            COMPRESSOR.take();
        }

        result
            .map(drop)
            .map_err(|reason| RecordsError::Compress { codec: Compression::Zstd, reason })
    }

    pub(in super::super) fn decompress(
        input: &[u8],
        limit: usize,
        out: &mut Vec<u8>,
    ) -> Result<(), RecordsError> {
        let (read, held) = with_kept(&DECOMPRESSOR, NO_LEVEL, DCtx::create, |context| {
            // One byte above the limit shows whether the data is larger than the limit.
            let limit = (limit as u64).saturating_add(1);
            let read = Decoder::with_context(input, context).take(limit).read_to_end(out);
            (read, context.sizeof())
        });
        if held > MAX_KEPT_DECOMPRESSOR {
            DECOMPRESSOR.take();
        }

        let read = read.map_err(|error| RecordsError::Decompress {
            codec: Compression::Zstd,
            reason: error.to_string(),
        })?;
        if read > limit { Err(RecordsError::InflatesPast { limit }) } else { Ok(()) }
    }
}
