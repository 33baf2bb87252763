//! Each limit of an append, at its last allowed value and one beyond.

use bytes::Bytes;
use milena_protocol::records::{BatchBuilder, BatchHeader, Compression, Seal};
use milena_storage::{
    AppendOrigin, ErrorKind, FsyncPolicy, Log, LogConfig, LogOptions, ValidatedRecords,
};

use crate::support::*;

fn log_with(change: impl FnOnce(&mut LogConfig)) -> Log {
    open(&disk(), options(changed(LogConfig::default(), change)))
}

fn three() -> Bytes {
    Batch::numbered("v", 3).bytes()
}

fn three_at(base_offset: i64) -> Bytes {
    Batch::numbered("v", 3).sealed(Seal { base_offset, ..Seal::default() })
}

fn error_of(log: &mut Log, batch: Bytes) -> Option<ErrorKind> {
    log.append_as_leader(batch, 0, AppendOrigin::Client, NOW).err().map(|error| error.kind())
}

#[test]
fn log_37_batch_at_a_limit_is_accepted() {
    let size = i32::try_from(three().len()).unwrap();
    for excess in [0, 1] {
        let errors = [
            error_of(&mut log_with(|config| config.max_message_bytes = size - excess), three()),
            error_of(&mut log_with(|config| config.segment_bytes = size - excess), three()),
            error_of(
                &mut log_with(|config| config.message_timestamp_before_max_ms = 10),
                Batch::numbered("v", 3).at(NOW - 10 - i64::from(excess)).bytes(),
            ),
        ];
        let kinds = [
            ErrorKind::MessageTooLarge,
            ErrorKind::RecordListTooLarge,
            ErrorKind::InvalidTimestamp,
        ];
        assert_eq!(errors, kinds.map(|kind| (excess == 1).then_some(kind)));
    }
}

#[test]
fn producer_id_needs_an_epoch_and_a_sequence() {
    for (epoch, sequence, is_valid) in [(0, 0, true), (1, 1, true), (-1, 0, false), (0, -1, false)]
    {
        let error = error_of(
            &mut log_with(|_| {}),
            Batch::of(&["v"]).produced_by(1, epoch, sequence).bytes(),
        );
        assert_eq!(error, (!is_valid).then_some(ErrorKind::InvalidRecord), "{epoch}, {sequence}");
    }
    let without_id = Batch::of(&["v"]).sealed(Seal { transactional: true, ..Seal::default() });
    assert_eq!(error_of(&mut log_with(|_| {}), without_id), Some(ErrorKind::InvalidRecord));
}

#[test]
fn only_a_follower_ignores_a_truncated_batch() {
    let cut = Bytes::from([three_at(0), three_at(3).slice(..70)].concat());
    assert!(ValidatedRecords::new(cut.clone(), AppendOrigin::Coordinator).is_err());
    assert_eq!(log_with(|_| {}).append_as_follower(cut, NOW).unwrap().unwrap().last_offset, 2);
}

#[test]
fn batch_that_inflates_to_many_megabytes_is_accepted() {
    let large = Batch::of(&["v".repeat(9 << 20).as_str()]).compressed(Compression::Lz4).bytes();
    assert_eq!(error_of(&mut log_with(|_| {}), large), None);
}

#[test]
fn refused_records_are_listed_unless_the_list_is_too_long() {
    let config = changed(compacted(), |config| config.message_timestamp_before_max_ms = 10);
    let mut batch = BatchBuilder::new(Vec::new());
    for (timestamp, key) in
        [(NOW, Some(&b"k"[..])), (NOW - 11, Some(b"k")), (-1, Some(b"k")), (NOW, None)]
    {
        batch.append(timestamp, key, None, &[]);
    }
    let find = |batch: Vec<u8>| ValidatedRecords::find_refused(batch.into(), &config, NOW);
    assert_eq!(find(batch.seal(Seal::default())), Some(vec![1, 3]));

    let without_keys = || {
        let mut batch = BatchBuilder::new(Vec::new());
        for _ in 0..1_000 {
            batch.append(NOW, None, None, &[]);
        }
        batch
    };
    assert_eq!(find(without_keys().seal(Seal::default())), Some((0..1_000).collect()));
    let compressed = without_keys().compress(Compression::Gzip, None, Vec::new()).unwrap();
    assert_eq!(find(compressed.seal(Seal::default())), None);
}

/// The broker runs only such appends on a blocking thread.
#[test]
fn append_may_wait_if_it_syncs_or_rolls() {
    let size = i32::try_from(three().len()).unwrap();
    let every_batch =
        LogOptions { fsync: FsyncPolicy::EveryBatch, ..options(LogConfig::default()) };
    for (mut log, may_wait, is_synced) in [
        (log_with(|_| {}), false, false),
        (open(&disk(), every_batch), true, true),
        (log_with(|config| config.flush_messages = 7), false, false),
        (log_with(|config| config.flush_messages = 6), true, true),
        (log_with(|config| config.segment_bytes = 2 * size), false, false),
        (log_with(|config| config.segment_bytes = 2 * size - 1), true, false),
    ] {
        assert!(log.follower_append_may_wait(&three(), NOW), "an empty log may have to restart");
        assert_eq!(error_of(&mut log, three()), None);
        assert!(!log.follower_append_may_wait(&[], NOW));
        assert_eq!(log.follower_append_may_wait(&three_at(3), NOW), may_wait);
        assert_eq!(log.leader_append_may_wait(&three(), NOW), may_wait);
        assert_eq!(error_of(&mut log, three()), None);
        assert_eq!(log.recovery_point() == 6, is_synced);
    }
}

/// The leader of a compacted topic can have any gap between two batches.
#[test]
fn segment_starts_at_the_batch_only_after_a_huge_gap() {
    let wide = |header: &mut BatchHeader| header.last_offset_delta = i32::MAX;
    for (batch, base) in [
        (three_at(3 + (1 << 30)), 3),
        (three_at(4 + (1 << 30)), 4 + (1 << 30)),
        (tampered(&three_at(4), wide), 4),
    ] {
        let mut log = log_with(|config| config.segment_bytes = 100);
        log.append_as_follower(three_at(0), NOW).unwrap();
        log.append_as_follower(batch, NOW).unwrap();
        assert_eq!(log.segment_base_offsets(), [0, base]);
    }
}

#[test]
fn replication_29_producer_expires_after_exactly_its_time() {
    let mut log = log_with(|_| {});
    log.set_producer_id_expiration(100);
    append(&mut log, &Batch::of(&["v"]).produced_by(1, 0, 0)).unwrap();
    for (idle, is_known) in [(0, true), (99, true), (100, false)] {
        log.remove_expired_producers(NOW + idle);
        assert_eq!(log.producer_state().last_entry(1).is_some(), is_known, "after {idle} ms");
    }
}

#[test]
fn log_32_delete_records_accepts_both_ends_of_the_log() {
    let mut log = log_with(|_| {});
    assert_eq!(error_of(&mut log, three()), None);
    assert_eq!([0, 3].map(|offset| log.delete_records(offset, 3).ok()), [Some(0), Some(3)]);
}

#[test]
fn restarted_follower_has_only_the_batches_of_its_leader() {
    for start in [3, 4] {
        let mut log = log_with(|_| {});
        log.append_as_leader(three(), 5, AppendOrigin::Client, NOW).unwrap();
        log.truncate_fully_and_start_at(start, NOW).unwrap();
        assert_eq!(log.leader_epochs().latest_epoch(), None);
        log.append_as_follower(three_at(3), NOW).unwrap();
        assert_eq!((log.segment_base_offsets(), log.log_start_offset()), (vec![3], start));
    }
}

#[test]
fn duplicate_has_the_time_of_its_first_append() {
    for (kind, expected) in [("CreateTime", None), ("LogAppendTime", Some(NOW))] {
        let mut log = log_with(|config| config.set("message.timestamp.type", kind).unwrap());
        for now_ms in [NOW, NOW + 9] {
            let batch = Batch::of(&["v"]).produced_by(1, 0, 0).bytes();
            let info = log.append_as_leader(batch, 0, AppendOrigin::Client, now_ms).unwrap();
            assert_eq!((info.duplicate, info.log_append_time), (now_ms > NOW, expected));
        }
    }
}

#[test]
fn batches_of_one_append_get_consecutive_offsets() {
    let mut log = log_with(|_| {});
    log.append_as_leader([three(), three()].concat().into(), 0, AppendOrigin::Coordinator, NOW)
        .unwrap();
    assert!(read_all(&log, 1_000).iter().map(|(offset, _)| *offset).eq(0..6));
}
