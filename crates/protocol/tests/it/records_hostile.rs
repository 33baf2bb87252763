//! Invalid record batches: incomplete, with flipped bits, random, or with an extreme decompressed
//! size. The code must not panic. It must not allocate more than the caller's limit, plus a
//! constant size for the tables of the codecs.

use std::sync::OnceLock;

use bytes::Bytes;
use milena_protocol::records::{
    AnyRecordBatches, Attributes, BatchBuilder, BatchHeader, Compression, Header, RecordBatch,
    RecordBatches, RecordsError, Seal, compression, reseal, split,
};
use proptest::collection::vec;
use proptest::prelude::*;

use crate::support::{allocated, peak_during};

const LIMIT: usize = 1 << 20;

/// Memory in addition to the output: tables, a window and one block. A growing `Vec` has the old
/// and the new buffer.
const OVERHEAD: usize = 4 * LIMIT + (1 << 20);

#[test]
fn decompression_bombs_stop_at_the_limit() {
    for codec in Compression::ALL {
        for (name, bomb) in bombs(codec) {
            let mut out = Vec::new();
            let (result, peak) =
                peak_during(|| compression::decompress(codec, &bomb, LIMIT, &mut out));
            assert_eq!(result, Err(RecordsError::InflatesPast { limit: LIMIT }), "{codec}, {name}");
            assert!(peak < OVERHEAD, "{codec}, {name}: {peak} bytes allocated");
            assert!(out.len() <= LIMIT + 1, "{codec}, {name}: {} bytes written", out.len());
        }
    }
}

#[test]
fn decompression_bomb_in_a_batch_returns_the_limit_error() {
    for codec in Compression::ALL.into_iter().skip(1) {
        for (name, bomb) in bombs(codec) {
            let batch = batch_of(codec, 1, &bomb);
            let refused = batch.records(LIMIT).map(drop);
            assert_eq!(
                refused,
                Err(RecordsError::InflatesPast { limit: LIMIT }),
                "{codec}, {name}"
            );
        }
    }
}

#[test]
fn decompression_bombs_in_old_formats_stop_at_the_limit() {
    for magic in [0, 1] {
        for codec in [Compression::Gzip, Compression::Snappy, Compression::Lz4] {
            for (name, bomb) in bombs(codec) {
                let set = message(magic, codec.id() as u8, &bomb);
                let batch = AnyRecordBatches::new(set.into()).next().unwrap().unwrap();
                let (refused, peak) = peak_during(|| batch.records(LIMIT).map(drop));
                assert_eq!(
                    refused,
                    Err(RecordsError::InflatesPast { limit: LIMIT }),
                    "{magic} {codec}, {name}"
                );
                assert!(peak < OVERHEAD, "{magic} {codec}, {name}: {peak} bytes allocated");
            }
        }
    }
}

#[test]
fn data_of_exactly_the_limit_is_decompressed() {
    for codec in Compression::ALL {
        for size in [0, 1, 1000, 70_000, 300_000] {
            let data = vec![b'x'; size];
            let mut compressed = Vec::new();
            compression::compress(codec, None, &data, &mut compressed).unwrap();
            let mut out = Vec::new();
            compression::decompress(codec, &compressed, size, &mut out).unwrap();
            assert_eq!(out, data, "{codec} {size}");
            if size > 0 {
                let past = compression::decompress(codec, &compressed, size - 1, &mut Vec::new());
                assert_eq!(
                    past,
                    Err(RecordsError::InflatesPast { limit: size - 1 }),
                    "{codec} {size}"
                );
            }
        }
    }
}

/// A thread reuses the context of a codec, even after input that was invalid, incomplete or too
/// large.
#[test]
fn codec_works_after_invalid_input() {
    let data = sample(Compression::None).into_bytes().repeat(10);
    for codec in Compression::ALL {
        let mut good = Vec::new();
        compression::compress(codec, None, &data, &mut good).unwrap();
        let mut damaged = good.clone();
        damaged[good.len() / 2] ^= 0xff;
        for (bad, limit) in
            [(&damaged[..], LIMIT), (&good[..good.len() / 2], LIMIT), (&good, data.len() / 2)]
        {
            let _ = compression::decompress(codec, bad, limit, &mut Vec::new());
            let mut out = Vec::new();
            compression::decompress(codec, &good, data.len(), &mut out).unwrap();
            assert_eq!(out, data, "{codec}");
        }
    }
}

#[test]
fn threads_keep_little_memory_after_large_batches() {
    let data = vec![0; 4 << 20];
    for codec in Compression::ALL {
        let level = codec.levels().map(|levels| *levels.end());
        let before = allocated();
        for size in [64 * 1024, data.len()] {
            let mut out = Vec::new();
            compression::compress(codec, level, &data[..size], &mut out).unwrap();
            compression::decompress(codec, &out, size, &mut Vec::new()).unwrap();
        }
        let kept = allocated() - before;
        assert!(kept < 1 << 20, "{codec}: {kept} bytes");
    }
}

#[test]
fn field_25_record_count_alone_allocates_no_memory() {
    let sealed = sample(Compression::None).into_bytes();
    let mut header = BatchHeader::parse(&sealed).unwrap();
    header.record_count = i32::MAX;
    let bytes = [&header.to_bytes()[..], &sealed[61..]].concat();
    let batch = RecordBatch::parse(&mut Bytes::from(bytes)).unwrap();
    let (records, peak) = peak_during(|| batch.records(LIMIT).unwrap().collect::<Vec<_>>());
    assert!(records.last().unwrap().is_err());
    assert_eq!(
        records.iter().filter(|record| record.is_err()).count(),
        1,
        "the first error is the last item"
    );
    assert!(peak < 64 * 1024, "{peak} bytes allocated");
}

#[test]
fn invalid_lengths_in_records_are_rejected() {
    // length, attributes, timestamp delta, offset delta, key, value, header count
    let cases: [(&str, &[u8]); 12] = [
        ("a record that ends before its length", &[40, 0, 0, 0, 1, 1, 0]),
        ("a negative length", &[1, 0, 0, 0, 1, 1, 0]),
        ("an empty record", &[0]),
        ("a record longer than its fields", &[14, 0, 0, 0, 1, 1, 0, 0]),
        ("a key past the end", &[12, 0, 0, 0, 100, 1, 0]),
        ("a value past the record, inside the batch", &[12, 0, 0, 0, 1, 4, 0, 0, 0, 0]),
        ("headers that are not there", &[12, 0, 0, 0, 1, 1, 2]),
        ("2^30 headers", &[20, 0, 0, 0, 1, 1, 0xfe, 0xff, 0xff, 0xff, 0x0f]),
        ("a negative header count", &[12, 0, 0, 0, 1, 1, 1]),
        ("a header with a null key", &[16, 0, 0, 0, 1, 1, 2, 1, 1]),
        ("a varint without end", &[22, 0, 0, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0, 0, 0]),
        ("bytes after the last record", &[12, 0, 0, 0, 1, 1, 0, 0]),
    ];
    for (name, body) in cases {
        let last = batch_of(Compression::None, 1, body).records(LIMIT).unwrap().last();
        assert!(matches!(last, Some(Err(RecordsError::Malformed { .. }))), "{name}: {last:?}");
    }
    let good = batch_of(Compression::None, 1, &[12, 0, 0, 0, 1, 1, 0]);
    assert!(good.records(LIMIT).unwrap().all(|record| record.is_ok()));
}

#[test]
fn incomplete_batches_are_recognized() {
    for codec in Compression::ALL {
        let whole = sample(codec).into_bytes();
        for length in 0..whole.len() {
            let cut = whole.slice(..length);
            let parsed = RecordBatch::parse(&mut cut.clone());
            assert!(matches!(parsed, Err(RecordsError::Truncated { .. })), "{codec} {length}");
            let mut batches = RecordBatches::new(cut);
            assert!(batches.next().is_none(), "{codec} {length}");
            assert_eq!(batches.truncated().is_some(), length > 0);
        }
        // Shorter records with a matching length in the header: the codec or the record decoder
        // must return an error.
        for length in 1..whole.len() - 61 {
            let batch = batch_of(codec, 3, &whole[61..whole.len() - length]);
            let complete =
                batch.records(LIMIT).is_ok_and(|mut records| records.all(|record| record.is_ok()));
            // The checksums of gzip and zstd and the end mark of lz4 come after the content. They
            // must be complete too.
            assert!(!complete, "{codec}: {length} bytes less");
        }
    }
}

#[test]
fn batch_of_another_format_ends_the_iteration() {
    let mut bytes = sample(Compression::None).into_bytes().to_vec();
    let good = bytes.clone();
    for magic in [0, 1, 3] {
        bytes[16] = magic;
        let mut batches = RecordBatches::new(Bytes::from([&good[..], &bytes, &good].concat()));
        assert!(batches.next().unwrap().is_ok());
        assert_eq!(batches.next(), Some(Err(RecordsError::UnsupportedMagic(magic.cast_signed()))));
        assert_eq!(batches.next(), None);
        assert_eq!(batches.truncated(), None);
    }
}

#[test]
fn error_has_the_unknown_codec() {
    let mut header = *sample(Compression::None).header();
    header.attributes = Attributes(6);
    let batch =
        RecordBatch::parse(&mut Bytes::from([&header.to_bytes()[..], &[0; 400]].concat())).unwrap();
    assert_eq!(batch.records(LIMIT).map(drop), Err(RecordsError::UnknownCompression(6)));
}

#[test]
fn crc_detects_all_flipped_bits() {
    let whole = sample(Compression::None).into_bytes();
    for at in 17..whole.len() {
        for bit in 0..8 {
            let mut flipped = whole.to_vec();
            flipped[at] ^= 1 << bit;
            // `parse` may reject a flipped bit in the counts.
            if let Ok(batch) = RecordBatch::parse(&mut Bytes::from(flipped)) {
                assert!(
                    matches!(batch.check_crc(), Err(RecordsError::BadCrc { .. })),
                    "bit {bit} of byte {at}"
                );
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 2000,
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn flipped_bits_never_panic(
        codec in codec(),
        flips in vec((any::<prop::sample::Index>(), 0u8..8), 1..8),
    ) {
        let mut bytes = sample(codec).into_bytes().to_vec();
        for (index, bit) in flips {
            let at = index.index(bytes.len());
            bytes[at] ^= 1 << bit;
        }
        use_all(&bytes);
    }

    #[test]
    fn random_bodies_never_panic(codec in codec(), body in vec(any::<u8>(), 0..300)) {
        use_all(batch_of(codec, 3, &body).bytes());
        let _ = compression::decompress(codec, &body, 10_000, &mut Vec::new());
    }

    #[test]
    fn random_bytes_after_a_valid_start_never_panic(
        codec in codec(),
        keep in 0usize..40,
        tail in vec(any::<u8>(), 0..300),
    ) {
        let good = sample(codec).into_bytes();
        let body = [&good[61..good.len().min(61 + keep)], &tail].concat();
        use_all(batch_of(codec, 3, &body).bytes());
    }

    #[test]
    fn random_messages_of_old_formats_never_panic(
        (magic, attributes) in (0u8..2, 0u8..16),
        keep in 0usize..60,
        tail in vec(any::<u8>(), 0..100),
    ) {
        // An inner message that is valid up to a random position.
        let inner = message(magic, 0, b"value");
        let inner = [&inner[..keep.min(inner.len())], &tail].concat();
        use_all(&message(magic, attributes, &inner));
        let codec = Compression::from_id(i16::from(attributes & 3)).unwrap();
        let mut value = Vec::new();
        compression::compress(codec, None, &inner, &mut value).unwrap();
        use_all(&message(magic, attributes & 0x0b, &value));
    }

    #[test]
    fn random_bytes_never_panic(bytes in vec(any::<u8>(), 0..400)) {
        use_all(&bytes);
    }
}

/// Calls all functions that read batches with these bytes.
fn use_all(bytes: &[u8]) {
    let _ = reseal(bytes, 1, 1, 1, Vec::new());
    let mut batches = RecordBatches::new(Bytes::copy_from_slice(bytes));
    for batch in batches.by_ref().flatten() {
        let _ = (batch.check_crc(), batch.control_type(), split(&batch, 100, None, LIMIT));
        if let Ok(records) = batch.records(LIMIT) {
            for record in records.flatten() {
                let _ = format!("{record:?}");
            }
        }
        let _ = batch.with_log_append_time(7).check_crc();
    }
    let _ = batches.truncated();

    let mut batches = AnyRecordBatches::new(Bytes::copy_from_slice(bytes));
    for batch in batches.by_ref().flatten() {
        let _ =
            (batch.check_crc(), batch.next_offset(), batch.timestamp_type(), batch.is_control());
        for record in batch.records(LIMIT).into_iter().flatten().flatten() {
            let _ = format!("{record:?}");
        }
    }
    let _ = batches.truncated();
}

/// A message of format 0 or 1 without a key, with a valid checksum.
fn message(magic: u8, attributes: u8, value: &[u8]) -> Vec<u8> {
    let mut message = vec![magic, attributes];
    if magic == 1 {
        message.extend(1000i64.to_be_bytes());
    }
    message.extend((-1i32).to_be_bytes());
    message.extend((value.len() as i32).to_be_bytes());
    message.extend(value);
    let mut crc = flate2::Crc::new();
    crc.update(&message);
    let length = message.len() as i32 + 4;
    [&7i64.to_be_bytes()[..], &length.to_be_bytes(), &crc.sum().to_be_bytes(), &message].concat()
}

/// Small inputs whose decompressed size is much larger than the limit, or is claimed to be.
fn bombs(codec: Compression) -> Vec<(&'static str, Vec<u8>)> {
    static HONEST: [OnceLock<Vec<u8>>; Compression::ALL.len()] = [const { OnceLock::new() }; _];
    let honest = HONEST[codec.id() as usize].get_or_init(|| {
        let mut honest = Vec::new();
        compression::compress(codec, None, &vec![0; 64 << 20], &mut honest).unwrap();
        honest
    });
    let mut bombs = vec![("64 MiB of zeroes", honest.clone())];
    match codec {
        // Zstd: windows of 16 MiB and 128 MiB, a content size of 64 MiB, and blocks that expand 4
        // bytes to 128 KiB of zeros.
        Compression::Zstd => {
            let blocks = [0x02, 0x00, 0x10, 0x00].repeat(256);
            for (name, header) in [
                (
                    "32 MiB in 1 KiB, a window of 16 MiB",
                    &[0x28, 0xb5, 0x2f, 0xfd, 0x00, 14 << 3][..],
                ),
                ("32 MiB in 1 KiB, a window of 128 MiB", &[0x28, 0xb5, 0x2f, 0xfd, 0x00, 17 << 3]),
                (
                    "32 MiB in 1 KiB, a content size of 64 MiB",
                    &[0x28, 0xb5, 0x2f, 0xfd, 0xa0, 0, 0, 0, 4],
                ),
            ] {
                bombs.push((name, [header, &blocks].concat()));
            }
        }
        Compression::Snappy => {
            bombs.push((
                "a raw block with a size of 1 GiB",
                vec![0x80, 0x80, 0x80, 0x80, 0x04, 0, 0, 0, 0],
            ));
        }
        Compression::Lz4 => {
            // A block of 4 MiB with one match, whose length grows by 255 for each byte.
            let mut block = vec![0x1f, 0, 1, 0];
            block.extend([0xff; 16_000]);
            block.extend([0, 0x50, 0, 0, 0, 0, 0]);
            let mut frame = vec![0x04, 0x22, 0x4d, 0x18, 0x60, 0x70, 0x73];
            for _ in 0..20 {
                frame.extend((block.len() as u32).to_le_bytes());
                frame.extend(&block);
            }
            bombs.push(("4 MiB blocks", frame));
        }
        Compression::None | Compression::Gzip => {}
    }
    bombs
}

fn sample(codec: Compression) -> RecordBatch {
    let mut builder = BatchBuilder::new(Vec::new());
    let headers = [Header { key: "a", value: Some(b"1") }, Header { key: "a", value: None }];
    builder.append(1000, Some(b"key"), Some(b"value"), &headers);
    builder.append(900, None, None, &[]);
    builder.append(5_000_000, None, Some(&[b'x'; 200]), &[]);
    let sealed = builder.compress(codec, None, Vec::new()).unwrap().seal(Seal::default());
    RecordBatch::parse(&mut Bytes::from(sealed)).unwrap()
}

/// A batch with this record count in its header and with these encoded records.
fn batch_of(codec: Compression, record_count: i32, body: &[u8]) -> RecordBatch {
    let mut header = *sample(codec).header();
    header.batch_length = 49 + body.len() as i32;
    header.record_count = record_count;
    RecordBatch::parse(&mut Bytes::from([&header.to_bytes()[..], body].concat())).unwrap()
}

fn codec() -> impl Strategy<Value = Compression> {
    proptest::sample::select(&Compression::ALL)
}
