//! Compares this crate's zstd with the C library in both directions. `.ci/run` compiles no C code,
//! so run it by hand: `cargo test --release --manifest-path fuzz/Cargo.toml --test
//! zstd_against_c`. Set `PROPTEST_CASES=100000` for a longer run.

use milena_protocol::records::Compression::Zstd;
use milena_protocol::records::compression::{compress, decompress};
use proptest::collection::vec;
use proptest::prelude::*;

const LIMIT: usize = 8 << 20;

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    /// Compresses several contents with the same compressor, because it is reused.
    #[test]
    fn c_library_decompresses_our_output(contents in vec(content(), 1..5), level in -10..=19) {
        for content in contents {
            let mut ours = Vec::new();
            compress(Zstd, Some(level), &content, &mut ours).unwrap();
            prop_assert_eq!(zstd::bulk::decompress(&ours, content.len()).unwrap(), content);
        }
    }

    #[test]
    fn output_of_the_c_library_is_decompressed(
        content in content(),
        level in -10..=19,
        checksum: bool,
        size: bool,
    ) {
        let mut out = Vec::new();
        decompress(Zstd, &by_c(&content, level, checksum, size), content.len(), &mut out).unwrap();
        prop_assert_eq!(out, content);
    }

    /// Our decoder may reject more than the C library, but must not accept what C rejects, and must
    /// return the same data.
    #[test]
    fn damaged_frames_read_as_c_reads_them(
        content in content(),
        (level, checksum, size) in (1..=9, any::<bool>(), any::<bool>()),
        damage in vec((any::<prop::sample::Index>(), any::<u8>()), 1..4),
    ) {
        let mut frame = by_c(&content, level, checksum, size);
        for (at, byte) in damage {
            let at = at.index(frame.len());
            frame[at] = byte;
        }
        let mut ours = Vec::new();
        if decompress(Zstd, &frame, LIMIT, &mut ours).is_ok() {
            prop_assert_eq!(zstd::stream::decode_all(&frame[..]).unwrap(), ours);
        }
    }
}

/// Compresses with the C library's streaming encoder, which Java also uses.
fn by_c(content: &[u8], level: i32, checksum: bool, size: bool) -> Vec<u8> {
    let mut encoder = zstd::stream::write::Encoder::new(Vec::new(), level).unwrap();
    encoder.include_checksum(checksum).unwrap();
    if size {
        encoder.set_pledged_src_size(Some(content.len() as u64)).unwrap();
    }
    std::io::copy(&mut &content[..], &mut encoder).unwrap();
    encoder.finish().unwrap()
}

/// Random bytes, repeated bytes, repeated parts and text in any order, with a size of up to a few
/// blocks of 128 KiB.
fn content() -> impl Strategy<Value = Vec<u8>> {
    let noise = vec(any::<u8>(), 0..5000);
    let run = (any::<u8>(), 0usize..200_000).prop_map(|(byte, length)| vec![byte; length]);
    let repetition =
        (vec(any::<u8>(), 1..100), 1usize..2000).prop_map(|(piece, times)| piece.repeat(times));
    let text = vec((0u64..1000, 0u32..50), 0..2000).prop_map(|lines| {
        lines
            .iter()
            .map(|(id, n)| format!("{{\"id\":{id},\"place\":\"{n} km NW of Somewhere\"}}\n"))
            .collect::<String>()
            .into_bytes()
    });
    vec(prop_oneof![noise, run, repetition, text], 0..5).prop_map(|parts| parts.concat())
}
