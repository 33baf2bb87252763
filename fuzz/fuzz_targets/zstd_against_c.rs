//! Compares this crate's zstd with the C library: both must decompress the same data, and C must
//! decompress our output.

#![no_main]

use libfuzzer_sys::fuzz_target;
use milena_protocol::records::Compression::Zstd;
use milena_protocol::records::compression::{compress, decompress};

const LIMIT: usize = 1 << 20;

fuzz_target!(|data: &[u8]| {
    let mut ours = Vec::new();
    if decompress(Zstd, data, LIMIT, &mut ours).is_ok() {
        assert_eq!(
            zstd::bulk::decompress(data, ours.len())
                .expect("Milena's zstd has decompressed this data"),
            ours
        );
    }
    let Some((&level, content)) = data.split_first() else { return };
    let mut compressed = Vec::new();
    compress(Zstd, Some(i32::from(level % 27) - 7), content, &mut compressed)
        .expect("a valid zstd level");
    assert_eq!(
        zstd::bulk::decompress(&compressed, content.len())
            .expect("Milena's zstd has compressed this data"),
        content
    );
});
