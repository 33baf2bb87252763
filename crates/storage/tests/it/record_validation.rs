//! The checks of a leader on the records of a producer's batch, compressed or not.

use bytes::Bytes;
use milena_protocol::records::{
    BATCH_HEADER_LEN, BatchBuilder, Compression, LOG_OVERHEAD, RecordBatch, Seal, compression,
};
use milena_storage::{AppendOrigin, ErrorKind, Log, LogConfig, Result, ValidatedRecords};

use crate::support::*;

/// A batch with the records `body`, whose header has the record count `count`.
fn batch_of(codec: Compression, count: i32, body: &[u8]) -> Bytes {
    let mut bytes = BatchBuilder::new(Vec::new()).seal(Seal::default());
    bytes.extend_from_slice(body);
    let length = i32::try_from(bytes.len() - LOG_OVERHEAD).unwrap();
    tampered(&bytes, |header| {
        header.batch_length = length;
        header.attributes = header.attributes.with_compression(codec);
        header.record_count = count;
        header.last_offset_delta = count - 1;
        header.base_timestamp = NOW;
        header.max_timestamp = NOW;
    })
}

/// The encoding of a record without a key.
fn record(offset_delta: u8) -> [u8; 8] {
    // Length 7, no attributes, timestamp delta 0, the offset delta, no key, one byte of value, no
    // headers; as zigzag varints.
    [14, 0, 0, offset_delta << 1, 1, 2, b'v', 0]
}

fn compressed(codec: Compression, body: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    compression::compress(codec, None, body, &mut out).unwrap();
    out
}

fn append_error(batch: Bytes) -> (ErrorKind, String) {
    let mut log = open(&disk(), options(LogConfig::default()));
    let error = log.append_as_leader(batch, 0, AppendOrigin::Client, NOW).unwrap_err();
    assert_eq!((log.log_end_offset(), log.size()), (0, 0), "{error}");
    (error.kind(), error.to_string())
}

#[test]
fn invalid_compressed_data_is_rejected() {
    for codec in Compression::ALL {
        let (kind, error) = append_error(batch_of(codec, 1, b"this is no codec's output"));
        assert_eq!(kind, ErrorKind::InvalidRecord, "{codec}: {error}");
    }
}

#[test]
fn truncated_compressed_records_are_rejected() {
    let body: Vec<u8> = (0..60).flat_map(record).collect();
    for codec in Compression::ALL {
        let whole = compressed(codec, &body);
        for cut in [1, whole.len() / 2, whole.len()] {
            let (kind, error) = append_error(batch_of(codec, 60, &whole[..whole.len() - cut]));
            assert_eq!(kind, ErrorKind::InvalidRecord, "{codec} without {cut} bytes: {error}");
        }
    }
}

#[test]
fn wrong_record_count_is_rejected() {
    let body = [record(0), record(1)].concat();
    for codec in Compression::ALL {
        for count in [1, 3, i32::MAX] {
            let (kind, error) = append_error(batch_of(codec, count, &compressed(codec, &body)));
            assert_eq!(kind, ErrorKind::InvalidRecord, "{codec} with {count}: {error}");
        }
    }
}

#[test]
fn wrong_offset_deltas_are_rejected() {
    for codec in Compression::ALL {
        for deltas in [[0, 0], [1, 2], [1, 0], [0, 2]] {
            let body = deltas.map(record).concat();
            let (kind, error) = append_error(batch_of(codec, 2, &compressed(codec, &body)));
            assert_eq!(kind, ErrorKind::InvalidRecord, "{codec} {deltas:?}: {error}");
            assert!(error.contains("offset delta"), "{error}");
        }
    }
}

#[test]
fn compacted_topic_rejects_compressed_records_without_key() {
    let config = LogConfig::from_pairs([("cleanup.policy", "compact")]).unwrap();
    let mut log = open(&disk(), options(config));
    let batch = batch_of(Compression::Gzip, 1, &compressed(Compression::Gzip, &record(0)));
    let error = log.append_as_leader(batch, 0, AppendOrigin::Client, NOW).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::InvalidRecord);
    assert!(error.to_string().contains("record 0 has no key"), "{error}");
}

fn stored_batch(log: &Log, offset: i64) -> RecordBatch {
    let mut bytes = log.reader().read(offset, 1, i64::MAX, true).unwrap().records;
    let batch = RecordBatch::parse(&mut bytes).unwrap();
    batch.check_crc().unwrap();
    batch
}

/// Retention and lookups by timestamp use the header.
#[test]
fn max_timestamp_is_computed_from_the_records() {
    let mut log = open(&disk(), options(LogConfig::default()));
    for codec in Compression::ALL {
        for claimed in [0, -1, i64::MAX] {
            let sent = Batch::numbered("v", 3).compressed(codec).bytes();
            let sent = tampered(&sent, |header| header.max_timestamp = claimed);
            let info = log.append_as_leader(sent, 0, AppendOrigin::Client, NOW).unwrap();
            assert_eq!(info.max_timestamp, NOW + 2, "{codec}, {claimed}");
            let header = *stored_batch(&log, info.first_offset).header();
            assert_eq!(header.max_timestamp, NOW + 2, "{codec}, {claimed}");
        }
    }
    let found = log.reader().offset_for_timestamp(NOW + 2).unwrap().unwrap();
    assert_eq!((found.timestamp, found.offset), (NOW + 2, 2));
}

#[test]
fn timestamps_of_compressed_records_must_be_in_range() {
    let mut config = LogConfig::default();
    config.message_timestamp_after_max_ms = 2000;
    let mut log = open(&disk(), options(config));
    let mut append = |timestamp: i64| -> Result<_> {
        let sent = Batch::numbered("v", 3).at(timestamp).compressed(Compression::Zstd).bytes();
        // The header has a maximum timestamp that is too low.
        let sent = tampered(&sent, |header| header.max_timestamp = timestamp);
        log.append_as_leader(sent, 0, AppendOrigin::Client, NOW)
    };
    append(NOW + 1998).unwrap();
    assert_eq!(append(NOW + 1999).unwrap_err().kind(), ErrorKind::InvalidTimestamp);
}

/// Older leaders did not check compressed batches. Their followers must still accept the stored
/// batches.
#[test]
fn follower_accepts_invalid_compressed_records() {
    let mut follower = open(&disk(), options(LogConfig::default()));
    let garbage = batch_of(Compression::Lz4, 5, b"this is no codec's output");
    assert_eq!(follower.append_as_follower(garbage.clone(), NOW).unwrap().unwrap().last_offset, 4);
    assert_eq!(stored_batch(&follower, 0).bytes(), &garbage);
}

#[test]
fn large_appends_are_reported_as_slow() {
    let log = open(&disk(), options(LogConfig::default()));
    let small = Batch::numbered("v", 3);
    assert!(!log.leader_append_may_wait(&small.bytes(), NOW));
    assert!(!log.leader_append_may_wait(&small.compressed(Compression::Snappy).bytes(), NOW));
    let many = Batch::numbered("v", 10_000);
    assert!(!log.leader_append_may_wait(&many.bytes(), NOW));
    assert!(log.leader_append_may_wait(&many.compressed(Compression::Snappy).bytes(), NOW));
    assert!(log.leader_append_may_wait(&Batch::of(&["v".repeat(1 << 20).as_str()]).bytes(), NOW));
    assert!(
        !log.leader_append_may_wait(&[0; BATCH_HEADER_LEN], NOW),
        "an invalid batch is rejected at once"
    );
}

#[test]
fn small_batch_that_inflates_far_is_not_validated_at_once() {
    for (bytes, is_quick) in [(100, true), (100_000, false)] {
        let batch = Batch::of(&["v".repeat(bytes).as_str()]).compressed(Compression::Lz4).bytes();
        assert_eq!(
            ValidatedRecords::at_once(batch.clone(), AppendOrigin::Client).is_some(),
            is_quick
        );
        assert!(ValidatedRecords::new(batch, AppendOrigin::Client).is_ok());
    }
}
