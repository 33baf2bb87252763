//! Batches from the Java client 4.4.0 (see golden_records/README.md). This crate must decode them
//! like Java, and encode the uncompressed ones to the same bytes.

use bytes::Bytes;
use milena_protocol::records::{
    AnyRecordBatch, AnyRecordBatches, BatchBuilder, Compression, ControlType, EndTransactionMarker,
    Header, NO_SEQUENCE, Record, RecordBatch, RecordBatches, Seal, TimestampType,
    batch_size_upper_bound, compression, increment_sequence,
};

use crate::support::allocated;

const LIBRDKAFKA: &str = include_str!("../golden_records/librdkafka.txt");
const GOLDEN: &str = include_str!("../golden_records/golden.txt");
const EXPECTED: &str = include_str!("../golden_records/expected.txt");
const LEGACY: &str = include_str!("../golden_records/legacy.txt");
const LEGACY_EXPECTED: &str = include_str!("../golden_records/legacy_expected.txt");
const LIMIT: usize = 1 << 20;

#[test]
fn batches_of_java_are_decoded_like_in_java() {
    let found: Vec<String> =
        golden().iter().flat_map(|(name, batch)| describe_batch(name, batch)).collect();
    let expected: Vec<&str> = EXPECTED.lines().collect();
    assert_eq!(found.len(), expected.len());
    for (found, expected) in found.iter().zip(expected) {
        assert_eq!(found, expected);
    }
}

/// Message formats 0 and 1, which old segments contain, and which Kafka still returns to consumers.
#[test]
fn messages_of_old_formats_are_decoded_like_in_java() {
    let mut found = Vec::new();
    for (name, hex) in LEGACY.lines().filter_map(|line| line.split_once(' ')) {
        let mut batches = AnyRecordBatches::new(unhex(hex).into());
        for batch in batches.by_ref().map(Result::unwrap) {
            assert_eq!(batch.check_crc(), Ok(()), "{name}");
            let records = batch.records(LIMIT).unwrap().map(Result::unwrap);
            let before = found.len();
            found.extend(records.map(|record| {
                (record.offset, format!("{name} {}", describe(&record, NO_SEQUENCE)))
            }));
            assert!(found.len() > before);
            assert_eq!(
                found.last().map(|(offset, _)| offset + 1),
                Some(batch.next_offset()),
                "{name}"
            );
        }
        assert_eq!(batches.truncated(), None, "{name}");
    }
    let found: Vec<&str> = found.iter().map(|(_, line)| line.as_str()).collect();
    assert_eq!(found, LEGACY_EXPECTED.lines().collect::<Vec<_>>());
}

#[test]
fn consumer_94_records_of_java_and_librdkafka_hold_at_most_twice_their_size() {
    for line in [GOLDEN, LEGACY, LIBRDKAFKA].into_iter().flat_map(str::lines) {
        let (name, hex) = line.split_once(' ').unwrap();
        for batch in AnyRecordBatches::new(unhex(hex).into()) {
            assert_memory_is_proportional(name, &batch.unwrap());
        }
    }
}

/// The sizes lie around the blocks of snappy and lz4, and the values compress very differently.
#[test]
fn consumer_94_records_of_each_codec_hold_at_most_twice_their_size() {
    for codec in Compression::ALL {
        for size in [0, 1, 300, 1_000, 20_000, 32 << 10, 64 << 10, 140_000] {
            for period in [1, 400, u32::MAX] {
                let noise = |index: u32| {
                    ((index % period).wrapping_pow(3).wrapping_mul(0x9E37_79B9) >> 24) as u8
                };
                let value: Vec<u8> = (0..size).map(noise).collect();
                let mut builder = BatchBuilder::new(Vec::new());
                builder.append(0, None, Some(&value), &[]);
                let sealed =
                    builder.compress(codec, None, Vec::new()).unwrap().seal(Seal::default());

                let batch = AnyRecordBatch::parse(&mut sealed.into()).unwrap();
                assert_memory_is_proportional(
                    &format!("{codec:?}, {size} bytes, period {period}"),
                    &batch,
                );
            }
        }
    }
}

#[track_caller]
fn assert_memory_is_proportional(name: &str, batch: &AnyRecordBatch) {
    /// More than the lengths, offset and timestamp of a record need in any format.
    const RECORD_OVERHEAD: usize = 40;

    // This first pass also lets the codec allocate the tables that it keeps for the thread.
    let mut size = RECORD_OVERHEAD;
    for record in batch.records(LIMIT).unwrap().map(Result::unwrap) {
        size += record.key.map_or(0, |key| key.len()) + record.value.map_or(0, |value| value.len());
        size += record.headers.encoded_len() + RECORD_OVERHEAD;
    }

    let before = allocated();
    let _records = batch.records(LIMIT).unwrap();
    let held = allocated() - before;
    assert!(held <= 2 * size.cast_signed(), "{name}: {size} bytes of records hold {held} bytes");
}

#[test]
fn checksums_equal_those_of_java() {
    for (name, batch) in golden() {
        assert_eq!(batch.check_crc(), Ok(()), "{name}");
        assert_eq!(&batch.header().to_bytes()[..], &batch.bytes()[..61], "{name}");
    }
}

#[test]
fn records_are_encoded_like_in_java() {
    let mut builder = BatchBuilder::new(Vec::new());
    append_mixed(&mut builder);
    let seal = Seal { producer_id: 4711, producer_epoch: 3, base_sequence: 100, ..Seal::default() };
    let sealed = builder.clone().seal(Seal { base_offset: 42, partition_leader_epoch: 5, ..seal });
    assert_eq!(sealed, golden_bytes("mixed-none"));

    // A leader changes the first bytes in the same way as in Java.
    let sent = RecordBatch::parse(&mut Bytes::from(builder.seal(seal))).unwrap();
    let stored = [&sent.patch_prefix(42, 5)[..], &sent.bytes()[16..]].concat();
    assert_eq!(stored, golden_bytes("mixed-none"));

    let mut builder = BatchBuilder::new(sealed);
    builder.append(-1, None, Some(b"no timestamp"), &[]);
    assert_eq!(builder.seal(Seal::default()), golden_bytes("no-timestamp"));

    let mut builder = BatchBuilder::new(Vec::new());
    for (timestamp, value) in [(5, b"a"), (6, b"b"), (7, b"c")] {
        builder.append(timestamp, None, Some(value), &[]);
    }
    let sealed = builder.seal(Seal {
        producer_id: 12,
        producer_epoch: 1,
        base_sequence: i32::MAX - 1,
        transactional: true,
        partition_leader_epoch: 9,
        base_offset: 7,
        ..Seal::default()
    });
    assert_eq!(sealed, golden_bytes("transactional-wrapping-sequence"));
}

#[test]
fn field_24_log_append_time_is_the_timestamp_of_all_records() {
    for codec in Compression::ALL {
        let batch = find(&format!("log-append-time-{codec}"));
        assert_eq!(batch.header().attributes.timestamp_type(), TimestampType::LogAppendTime);
        let timestamps: Vec<i64> = records(&batch).iter().map(|record| record.timestamp).collect();
        assert_eq!(timestamps, [5000, 5000], "{codec}");
    }

    // A broker sets the log append time in the same way as in Java.
    let mut builder = BatchBuilder::new(Vec::new());
    builder.append(1, None, Some(b"one"), &[]);
    builder.append(9_000, None, Some(b"two"), &[]);
    let arrived = builder.seal(Seal { base_offset: 10, ..Seal::default() });
    let stamped = RecordBatch::parse(&mut Bytes::from(arrived)).unwrap().with_log_append_time(5000);
    assert_eq!(stamped, find("log-append-time-none"));
    assert_eq!(stamped.check_crc(), Ok(()));
}

#[test]
fn field_23_headers_keep_bytes_order_and_duplicates() {
    for codec in Compression::ALL {
        let records = records(&find(&format!("mixed-{codec}")));
        let headers = &records[1].headers;
        let keys: Vec<String> = headers.iter().map(|header| header.key.to_string()).collect();
        assert_eq!(keys, ["a", "a", "null", "", "bytes", "ключ"]);
        let values: Vec<Option<Bytes>> = headers.iter().map(|header| header.value).collect();
        assert_eq!(values[0].as_deref(), Some(&b"1"[..]));
        assert_eq!(values[1].as_deref(), Some(&b"2"[..]));
        assert_eq!(values[2], None);
        assert_eq!(values[3].as_deref(), Some(&b""[..]));
        assert_eq!(values[4].as_deref(), Some(&[0xff, 0, 0xc3][..]));
        assert_eq!(headers.last("a").unwrap().value.as_deref(), Some(&b"2"[..]));
    }
}

#[test]
fn control_batches_are_encoded_and_decoded_like_in_java() {
    for (name, commit, offset, timestamp, epoch) in
        [("commit", true, 20, 1_600_000_000_000, 8), ("abort", false, 21, 1_600_000_000_001, 9)]
    {
        let batch = find(name);
        assert!(batch.is_control() && batch.header().attributes.is_transactional());
        let kind = if commit { ControlType::Commit } else { ControlType::Abort };
        assert_eq!(batch.control_type(), Ok(Some(kind)));
        let record = records(&batch).remove(0);
        let marker = EndTransactionMarker { commit, coordinator_epoch: epoch };
        assert_eq!(
            EndTransactionMarker::from_record(&record.key.unwrap(), &record.value.unwrap()),
            Ok(marker)
        );

        let ours = marker.to_batch(timestamp, 12, 1, Vec::new());
        let ours = RecordBatch::parse(&mut Bytes::from(ours)).unwrap();
        assert_eq!(
            [&ours.patch_prefix(offset, 4)[..], &ours.bytes()[16..]].concat(),
            batch.bytes()[..]
        );
    }
    assert_eq!(find("mixed-none").control_type(), Ok(None));
}

#[test]
fn sequence_numbers_wrap_like_in_java() {
    let header = *find("transactional-wrapping-sequence").header();
    assert_eq!(
        (header.base_sequence, header.last_sequence(), header.last_offset()),
        (i32::MAX - 1, 0, 9)
    );
}

#[test]
fn batch_without_records_keeps_its_offsets() {
    let batch = find("emptied-by-compaction");
    let header = batch.header();
    assert_eq!((header.base_offset, header.last_offset(), header.record_count), (30, 35, 0));
    assert_eq!(header.last_sequence(), 45);
    assert!(records(&batch).is_empty());
}

#[test]
fn delete_horizon_is_the_base_timestamp() {
    let batch = find("delete-horizon");
    assert!(batch.header().attributes.has_delete_horizon());
    assert_eq!(batch.header().base_timestamp, 123_456);
    assert_eq!(records(&batch)[0].timestamp, 100_000);
}

#[test]
fn incomplete_last_batch_ends_the_iteration() {
    let all: Vec<u8> = golden().iter().flat_map(|(_, batch)| batch.bytes().to_vec()).collect();
    let last = golden().last().unwrap().1.bytes().len();
    for cut in 1..last {
        let mut batches = RecordBatches::new(Bytes::copy_from_slice(&all[..all.len() - cut]));
        let whole = batches.by_ref().map(Result::unwrap).count();
        assert_eq!(whole, golden().len() - 1);
        assert_eq!(batches.remaining().len(), last - cut);
        assert_eq!(batches.truncated(), Some(last));
        assert!(batches.next().is_none());
    }
    let mut batches = RecordBatches::new(Bytes::from(all));
    assert_eq!(batches.by_ref().map(Result::unwrap).count(), golden().len());
    assert_eq!(batches.truncated(), None);
}

#[test]
fn compressed_data_has_the_same_header_as_in_java() {
    // The headers of snappy and lz4 contain the settings of the writer: format, block size,
    // checksums.
    for (codec, length) in
        [(Compression::Snappy, 16), (Compression::Lz4, 7), (Compression::Gzip, 4)]
    {
        let java = find(&format!("mixed-{codec}"));
        let mut ours = Vec::new();
        compression::compress(codec, None, b"anything", &mut ours).unwrap();
        assert_eq!(ours[..length], java.bytes()[61..61 + length], "{codec}");
    }
}

#[test]
fn batch_size_is_never_above_the_upper_bound() {
    for (value, headers) in [(0, 0), (1, 1), (63, 3), (64, 70), (9000, 2)] {
        let value = vec![7; value];
        let header = Header { key: "key", value: Some(b"value") };
        let headers = vec![header; headers];
        let mut builder = BatchBuilder::new(Vec::new());
        builder.append(i64::MAX, Some(b"key"), Some(&value), &headers);
        assert!(builder.len() <= batch_size_upper_bound(Some(b"key"), Some(&value), &headers));
    }
}

fn golden() -> Vec<(String, RecordBatch)> {
    let parse = |(name, hex): (&str, &str)| {
        let mut bytes = Bytes::from(unhex(hex));
        let batch = RecordBatch::parse(&mut bytes).unwrap();
        assert!(bytes.is_empty(), "{name} has more than one batch");
        (name.to_owned(), batch)
    };
    GOLDEN.lines().map(|line| parse(line.split_once(' ').unwrap())).collect()
}

fn find(name: &str) -> RecordBatch {
    golden().into_iter().find(|(found, _)| found == name).unwrap().1
}

fn golden_bytes(name: &str) -> Vec<u8> {
    find(name).into_bytes().to_vec()
}

fn records(batch: &RecordBatch) -> Vec<Record> {
    batch.records(LIMIT).unwrap().map(Result::unwrap).collect()
}

/// The same records as `appendMixed` in GenerateRecords.java.
fn append_mixed(builder: &mut BatchBuilder) {
    let headers = [
        Header { key: "a", value: Some(b"1") },
        Header { key: "a", value: Some(b"2") },
        Header { key: "null", value: None },
        Header { key: "", value: Some(b"") },
        Header { key: "bytes", value: Some(&[0xff, 0, 0xc3]) },
        Header { key: "ключ", value: Some("значение".as_bytes()) },
    ];
    builder.append(1000, Some(b"k0"), Some(b"v0"), &[]);
    builder.append(999, None, Some(b"v1"), &headers);
    builder.append(1_700_000_000_000, Some(b""), None, &[]);
    let pattern: Vec<u8> = (0..9000u32).map(|i| (i * 31 % 251) as u8).collect();
    builder.append(1001, Some(&[0xff, 0]), Some(&pattern), &[]);
    for i in 0..100 {
        builder.append(1002 + i, None, Some(format!("record {i}").as_bytes()), &[]);
    }
}

/// The same lines that CheckRecords.java prints for this batch.
fn describe_batch(name: &str, batch: &RecordBatch) -> Vec<String> {
    let header = batch.header();
    let sequence = |record: &Record| match header.base_sequence {
        ..0 => NO_SEQUENCE,
        base => increment_sequence(base, (record.offset - header.base_offset) as i32),
    };
    records(batch)
        .iter()
        .map(|record| format!("{name} {}", describe(record, sequence(record))))
        .collect()
}

fn describe(record: &Record, sequence: i32) -> String {
    let headers: Vec<String> = record
        .headers
        .iter()
        .map(|header| {
            format!("{}={}", bytes(Some(header.key.as_bytes())), bytes(header.value.as_deref()))
        })
        .collect();
    let headers = if headers.is_empty() { "-".to_owned() } else { headers.join(",") };
    let key = bytes(record.key.as_deref());
    let value = bytes(record.value.as_deref());
    format!("{} {} {sequence} {key} {value} {headers}", record.offset, record.timestamp)
}

fn bytes(bytes: Option<&[u8]>) -> String {
    match bytes {
        None => "-".to_owned(),
        Some([]) => "\"\"".to_owned(),
        Some(bytes) if bytes.len() > 32 => format!("{}#{:08x}", bytes.len(), crc32c::crc32c(bytes)),
        Some(bytes) => bytes.iter().map(|byte| format!("{byte:02x}")).collect(),
    }
}

fn unhex(hex: &str) -> Vec<u8> {
    let digits = hex.as_bytes().chunks_exact(2);
    digits.map(|pair| u8::from_str_radix(std::str::from_utf8(pair).unwrap(), 16).unwrap()).collect()
}
