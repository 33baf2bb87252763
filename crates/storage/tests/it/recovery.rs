//! The log after a kill -9, a power cut, a full disk, a failed sync, and with invalid data in any
//! file.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use milena_protocol::records::{Compression, RecordBatches, Seal};
use milena_storage::fs::{
    CrashPlan, FaultyFileSystem, FsOperation, MemoryFileSystem, OpenMode, SharedFileSystem,
    read_file,
};
use milena_storage::{
    AppendOrigin, ErrorKind, FsyncPolicy, Log, LogConfig, LogIntegrity, LogOptions, StorageError,
};
use proptest::prelude::*;

use crate::support::*;

fn faulty() -> (FaultyFileSystem, SharedFileSystem) {
    let faulty = FaultyFileSystem::new(MemoryFileSystem::shared());
    let shared: SharedFileSystem = Arc::new(faulty.clone());
    shared.create_dir_all(Path::new("data")).unwrap();
    shared.sync_dir(Path::new("")).unwrap();
    (faulty, shared)
}

fn every_batch(config: LogConfig) -> LogOptions {
    LogOptions { fsync: FsyncPolicy::EveryBatch, ..options(config) }
}

fn log_file(base: i64, suffix: &str) -> PathBuf {
    Path::new("data/orders-0").join(format!("{base:020}.{suffix}"))
}

fn fill(log: &mut Log, batches: usize) {
    for n in 0..batches {
        let compression = if n % 3 == 0 { Compression::Snappy } else { Compression::None };
        append(log, &Batch::numbered(&format!("batch-{n}"), 3).compressed(compression)).unwrap();
    }
}

#[test]
fn log_31_recovery_removes_an_incomplete_last_batch() {
    let fs = disk();
    let mut log = open(&fs, options(LogConfig::default()));
    fill(&mut log, 4);
    let keep = log.size();
    fill(&mut log, 1);
    let whole = read_file(&*fs, &log_file(0, "log"), 1 << 20).unwrap();
    drop(log);
    for len in usize::try_from(keep).unwrap()..whole.len() {
        fs.open(&log_file(0, "log"), OpenMode::ReadWrite).unwrap().truncate(len as u64).unwrap();
        let mut log = open(&fs, options(LogConfig::default()));
        assert_eq!((log.log_end_offset(), log.size()), (12, keep), "cut at {len}");
        fill(&mut log, 1);
        assert_eq!(read_all(&log, 100).len(), 15);
    }
}

/// The second recovery does not check the first segment, because it ends at the recovery point of
/// the old checkpoint.
#[test]
fn log_31_repaired_batch_survives_a_power_cut() {
    let (faulty, fs) = faulty();
    let checkpointed = LogOptions { recovery_point: 1, ..options(small_segments(100)) };
    let mut log = open(&fs, every_batch(small_segments(100)));
    append(&mut log, &Batch::of(&["v"])).unwrap();
    drop(log);
    let file = fs.open(&log_file(0, "log"), OpenMode::ReadWrite).unwrap();
    file.write_all_at(&mut [std::io::IoSlice::new(b"?")], file.len().unwrap() - 2).unwrap();
    file.sync_all().unwrap();
    drop(file);

    let mut log = open(&fs, checkpointed.clone());
    assert_eq!(log.log_end_offset(), 0);
    append(&mut log, &Batch::of(&["v"])).unwrap();
    append(&mut log, &Batch::of(&["w"])).unwrap();
    fs.sync_dir(Path::new("data/orders-0")).unwrap();
    faulty.restart(CrashPlan::DropUnsynced).unwrap();
    assert_eq!(read_all(&open(&fs, checkpointed), 100), [(0, "v".to_owned())]);
}

/// The CRC does not cover the base offset. With a higher one, the log would look more complete than
/// those of the other replicas.
#[test]
fn elections_74_log_with_a_changed_base_offset_is_damaged() {
    for (number, from_offset) in [(0, 0), (1, 3), (2, 6)] {
        let fs = disk();
        let mut log = open(&fs, options(LogConfig::default()));
        fill(&mut log, 3);
        drop(log);
        assert_eq!(open(&fs, options(LogConfig::default())).integrity(), LogIntegrity::Unverified);
        let whole = read_file(&*fs, &log_file(0, "log"), 1 << 20).unwrap();
        let start: usize =
            RecordBatches::new(whole).take(number).map(|batch| batch.unwrap().bytes().len()).sum();
        let file = fs.open(&log_file(0, "log"), OpenMode::ReadWrite).unwrap();
        file.write_all_at(&mut [std::io::IoSlice::new(&[1])], start as u64 + 6).unwrap();
        assert_eq!(
            open(&fs, options(LogConfig::default())).integrity(),
            LogIntegrity::Damaged { from_offset }
        );
    }
}

#[test]
fn elections_73_log_without_its_first_segment_is_damaged() {
    for (config, deleted) in [(small_segments(200), 0), (small_segments(200), 2), (compacted(), 0)]
    {
        let fs = disk();
        let mut log = open(&fs, options(config.clone()));
        fill(&mut log, 12);
        let from_offset = log.segment_base_offsets()[deleted];
        log.delete_records(from_offset, i64::MAX).unwrap();
        assert_eq!(log.delete_old_segments(NOW, i64::MAX).unwrap(), deleted);
        drop(log);
        for suffix in ["log", "index", "timeindex"] {
            fs.remove_file(&log_file(from_offset, suffix)).unwrap();
        }
        // A crash before the repair does not hide the loss.
        drop(open(&fs, options(config.clone())));
        let mut log = open(&fs, options(config.clone()));
        assert_eq!(log.integrity(), LogIntegrity::Damaged { from_offset });
        log.truncate_to(from_offset, NOW).unwrap();
        log.clear_damage().unwrap();
        drop(log);
        assert_eq!(open(&fs, options(config)).integrity(), LogIntegrity::Unverified);
    }
}

/// Recovery leaves only a gap in the offsets, which compaction could have made too.
#[test]
fn elections_73_compacted_log_stays_damaged_through_crashes_until_its_repair() {
    for (is_deleted, operations) in
        (0..30).flat_map(|operations| [(true, operations), (false, operations)])
    {
        let fs = disk();
        let mut log = open(&fs, options(small_segments(200)));
        fill(&mut log, 6);
        log.flush(i64::MAX).unwrap();
        let from_offset = log.segment_base_offsets()[1];
        let recovery_point = log.log_end_offset();
        drop(log);
        let segment = log_file(from_offset, "log");
        if is_deleted {
            fs.remove_file(&segment).unwrap();
        } else {
            fs.open(&segment, OpenMode::ReadWrite).unwrap().truncate(55).unwrap();
        }
        let mut options = options(compacted());
        options.recovery_point = recovery_point;
        // The first recovery is killed after this number of changes, all of which have reached the
        // disk.
        let faulty = FaultyFileSystem::new(Arc::clone(&fs));
        faulty.cut_power_after(operations);
        let first =
            Log::open(Arc::new(faulty), Path::new("data"), topic_partition(), options.clone(), NOW);
        assert!(first.is_ok() || operations < 29, "the loop must cover the whole recovery");
        drop(first);
        for _ in 0..3 {
            assert_eq!(
                open(&fs, options.clone()).integrity(),
                LogIntegrity::Damaged { from_offset }
            );
        }
        open(&fs, options.clone()).clear_damage().unwrap();
        assert_eq!(open(&fs, options).integrity(), LogIntegrity::Unverified);
    }
}

/// Tries every combination of intact, emptied, cut and deleted segments, and then truncates at the
/// start of the last two. `read_all` fails unless the batches lead to the log end offset, as they
/// must for a follower.
#[test]
fn log_38_log_never_ends_in_a_gap() {
    const DAMAGES: [Option<u64>; 3] = [Some(0), Some(55), None];
    for (config, start) in [(small_segments(200), 0), (small_segments(200), 4), (compacted(), 0)] {
        for (combination, clean_shutdown) in
            (0..64).flat_map(|number| [(number, false), (number, true)])
        {
            let fs = disk();
            let mut log = open(&fs, options(config.clone()));
            fill(&mut log, 3);
            log.flush(i64::MAX).unwrap();
            assert_eq!(log.segment_base_offsets(), [0, 3, 6]);
            drop(log);
            for number in 0..3 {
                let segment = log_file(3 * number, "log");
                match DAMAGES.get((combination >> (2 * number)) & 3) {
                    Some(Some(len)) => {
                        fs.open(&segment, OpenMode::ReadWrite).unwrap().truncate(*len).unwrap();
                    }
                    Some(None) => fs.remove_file(&segment).unwrap(),
                    None => {}
                }
            }
            let mut options = options(config.clone());
            options.recovery_point = 9;
            options.log_start_offset = start;
            options.clean_shutdown = clean_shutdown;
            let mut log = open(&fs, options);
            let mut records = read_all(&log, 100);
            let is_intact = |offset: i64| (combination >> (2 * (offset / 3))) & 3 == 3;
            let offsets: Vec<_> = records.iter().map(|(offset, _)| *offset).collect();
            assert_eq!(
                offsets,
                Vec::from_iter((start..9).filter(|offset| is_intact(*offset))),
                "{combination}"
            );
            assert!(log.log_start_offset() >= start, "{combination}");
            for offset in [6, 3] {
                log.truncate_to(offset, NOW).unwrap();
                records.retain(|(kept, _)| *kept < offset);
                assert_eq!(read_all(&log, 100), records, "{combination}");
            }
        }
    }
}

#[test]
fn log_31_start_of_an_empty_log_survives_a_power_cut() {
    let (faulty, fs) = faulty();
    open(&fs, every_batch(LogConfig::default())).truncate_fully_and_start_at(7, NOW).unwrap();
    faulty.restart(CrashPlan::DropUnsynced).unwrap();
    assert_eq!(open(&fs, every_batch(LogConfig::default())).log_end_offset(), 7);
}

#[test]
fn elections_73_power_cut_during_a_deletion_is_no_damage() {
    type Deletion = fn(&mut Log) -> Result<(), StorageError>;
    let deletions: [Deletion; 2] = [
        |log| log.delete_old_segments(i64::MAX, i64::MAX).map(drop),
        |log| log.truncate_fully_and_start_at(100, NOW),
    ];
    for (delete, seed) in
        deletions.into_iter().flat_map(|delete| (0..3).map(move |seed| (delete, seed)))
    {
        for operations in 0.. {
            let (faulty, fs) = faulty();
            let mut log = open(&fs, every_batch(small_segments(200)));
            fill(&mut log, 2);
            assert_eq!(log.segment_base_offsets(), [0, 3]);
            faulty.cut_power_after(operations);
            let is_done = delete(&mut log).is_ok();
            drop(log);
            faulty.restart(CrashPlan::Torn(seed)).unwrap();
            let integrity = open(&fs, every_batch(small_segments(200))).integrity();
            assert_eq!(integrity, LogIntegrity::Unverified, "seed {seed}, {operations} operations");
            if is_done {
                break;
            }
        }
    }
}

#[test]
fn log_31_recovery_truncates_before_a_corrupt_batch() {
    let fs = disk();
    let mut log = open(&fs, options(LogConfig::default()));
    fill(&mut log, 5);
    drop(log);
    let whole = read_file(&*fs, &log_file(0, "log"), 1 << 20).unwrap();
    let sizes: Vec<_> =
        RecordBatches::new(whole.clone()).map(|batch| batch.unwrap().bytes().len()).collect();
    let mut start = 0;
    for (number, size) in sizes.into_iter().enumerate() {
        for at in 0..size {
            let mut broken = whole.to_vec();
            broken[start + at] ^= 0x10;
            let file = fs.open(&log_file(0, "log"), OpenMode::CreateEmpty).unwrap();
            file.write_all_at(&mut [std::io::IoSlice::new(&broken)], 0).unwrap();
            let log = open(&fs, options(LogConfig::default()));
            let records = read_all(&log, 1000);
            assert!(records.is_sorted_by_key(|record| record.0), "byte {at} of batch {number}");
            // The CRC does not cover the base offset and the leader epoch: a flipped bit there
            // looks like a gap or another epoch.
            if (8..12).contains(&at) || at >= 16 {
                assert_eq!(records.len(), number * 3, "byte {at} of batch {number}");
            }
        }
        start += size;
    }
}

#[test]
fn log_35_failed_sync_poisons_the_log_until_recovery() {
    let (faulty, fs) = faulty();
    let mut log = open(&fs, every_batch(LogConfig::default()));
    fill(&mut log, 2);
    faulty.fail_syncs(true);
    let batch = Batch::of(&["lost?"]).produced_by(1, 0, 0);
    let error = append(&mut log, &batch).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Storage);
    faulty.fail_syncs(false);
    for _ in 0..3 {
        let error = append(&mut log, &batch).unwrap_err();
        assert!(matches!(error, StorageError::Poisoned { .. }), "{error}");
    }
    assert!(
        log.flush(i64::MAX).is_err() && log.close().is_err(),
        "a poisoned log has no clean shutdown"
    );
    assert_eq!(read_all(&log, 100).len(), 6, "reads still work, without the failed batch");
    drop(log);

    let mut log = open(&fs, every_batch(LogConfig::default()));
    let end = append(&mut log, &batch).unwrap().last_offset;
    drop(log);
    faulty.restart(CrashPlan::DropUnsynced).unwrap();
    let log = open(&fs, every_batch(LogConfig::default()));
    assert_eq!(log.log_end_offset(), end + 1, "the batch was acknowledged after the recovery");
}

#[test]
fn log_31_recovery_keeps_a_truncation_with_a_failed_sync() {
    let (faulty, fs) = faulty();
    let mut log = open(&fs, every_batch(LogConfig::default()));
    fill(&mut log, 2);
    faulty.fail_syncs(true);
    assert_eq!(log.truncate_to(3, NOW).unwrap_err().kind(), ErrorKind::Storage);
    faulty.fail_syncs(false);
    drop(log);
    let at_recovery_point =
        || LogOptions { recovery_point: 6, ..every_batch(LogConfig::default()) };
    assert_eq!(open(&fs, at_recovery_point()).log_end_offset(), 3);
    faulty.restart(CrashPlan::DropUnsynced).unwrap();
    assert_eq!(
        open(&fs, at_recovery_point()).log_end_offset(),
        3,
        "readers have seen this log end"
    );
}

#[test]
fn log_31_power_cut_restores_no_truncated_records() {
    let (faulty, fs) = faulty();
    let mut log = open(&fs, options(LogConfig::default()));
    fill(&mut log, 2);
    log.flush(i64::MAX).unwrap();
    // The truncation is synced, the append is not.
    log.truncate_to(3, NOW).unwrap();
    log.append_as_leader(Batch::of(&["with a newer epoch"]).bytes(), 1, AppendOrigin::Client, NOW)
        .unwrap();
    assert_eq!(log.leader_epochs().latest_epoch(), Some(1));
    drop(log);
    faulty.restart(CrashPlan::DropUnsynced).unwrap();
    let log = open(&fs, options(LogConfig::default()));
    assert_eq!(log.log_end_offset(), 3);
    let epochs = log.leader_epochs();
    let epochs = epochs.entries().iter().map(|entry| (entry.epoch, entry.start_offset));
    assert_eq!(epochs.collect::<Vec<_>>(), [(0, 0)], "the epoch of the lost batch is ignored");
}

#[test]
fn full_disk_rejects_appends_but_keeps_the_log() {
    let (faulty, fs) = faulty();
    let mut log = open(&fs, every_batch(LogConfig::default()));
    fill(&mut log, 2);
    let size = log.size();
    for free in [0, 1, 50] {
        faulty.set_free_space(Some(free));
        let error = append(&mut log, &Batch::numbered("large", 50)).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Storage);
        assert_eq!((log.size(), log.log_end_offset()), (size, 6));
    }
    faulty.set_free_space(None);
    append(&mut log, &Batch::of(&["space again"])).unwrap();
    assert_eq!(read_all(&log, 1000).len(), 7);
    faulty.set_free_space(Some(10));
    faulty.fail_truncates(true);
    append(&mut log, &Batch::numbered("large", 50)).unwrap_err();
    faulty.set_free_space(None);
    assert!(log.poisoned().is_some(), "an incomplete batch that cannot be removed poisons the log");
}

#[test]
fn unsaved_leader_epoch_is_saved_with_the_next_append() {
    let (faulty, fs) = faulty();
    let mut log = open(&fs, every_batch(LogConfig::default()));
    faulty.set_free_space(Some(3));
    append(&mut log, &Batch::of(&["a"])).unwrap_err();
    faulty.set_free_space(None);
    append(&mut log, &Batch::of(&["a"])).unwrap();
    let text = read_file(&*fs, Path::new("data/orders-0/leader-epoch-checkpoint"), 100).unwrap();
    assert_eq!(&text[..], b"0\n1\n0 0\n");
}

#[test]
fn fsync_interval_syncs_when_it_is_due() {
    let (faulty, fs) = faulty();
    let policy = FsyncPolicy::Interval(Duration::from_millis(500));
    let with_policy = || LogOptions { fsync: policy, ..options(small_segments(1000)) };
    let mut log = open(&fs, with_policy());
    fill(&mut log, 20);
    assert_eq!(log.flush_due(NOW + 499).unwrap(), Some(1));
    assert_eq!(log.recovery_point(), 0);
    assert_eq!(log.flush_due(NOW + 500).unwrap(), Some(500));
    assert_eq!(log.recovery_point(), 60);
    fill(&mut log, 5);
    // After the clock was set back, the elapsed time is unknown.
    assert_eq!(log.flush_due(NOW - 3_600_000).unwrap(), Some(500));
    assert_eq!(log.recovery_point(), 75);
    fill(&mut log, 5);
    drop(log);
    faulty.restart(CrashPlan::DropUnsynced).unwrap();
    let log = open(&fs, LogOptions { recovery_point: 75, ..with_policy() });
    assert_eq!(read_all(&log, 1000).len(), 75);
}

#[test]
fn flush_messages_syncs_after_that_many_records() {
    let mut config = LogConfig::default();
    config.flush_messages = 10;
    let mut log = open(&disk(), options(config));
    fill(&mut log, 3);
    assert_eq!(log.recovery_point(), 0);
    fill(&mut log, 1);
    assert_eq!(log.recovery_point(), 12);
}

/// The leader's log was compacted, and the follower's topic is no longer compacted.
#[test]
fn log_31_recovery_keeps_segments_after_an_offset_gap() {
    let fs = disk();
    let mut log = open(&fs, options(small_segments(300)));
    for number in 0..20 {
        let base_offset = number * 10;
        let batch = Batch::numbered("a", 3).sealed(Seal { base_offset, ..Seal::default() });
        log.append_as_follower(batch, NOW).unwrap();
    }
    let segments = log.segment_base_offsets();
    let records = read_all(&log, 1000);
    assert!(segments.len() > 5 && records.len() == 60);
    // Like a kill -9.
    drop(log);
    let log = open(&fs, options(small_segments(300)));
    assert_eq!((log.segment_base_offsets(), read_all(&log, 1000)), (segments, records));
}

#[test]
fn log_31_offset_gap_larger_than_an_index_entry_is_kept() {
    let fs = disk();
    let mut log = open(&fs, options(LogConfig::default()));
    for base_offset in [0, 5_000_000_000, 5_000_000_003] {
        let batch = Batch::numbered("a", 3).sealed(Seal { base_offset, ..Seal::default() });
        log.append_as_follower(batch, NOW).unwrap();
    }
    drop(log);
    let log = open(&fs, options(LogConfig::default()));
    assert_eq!(log.segment_base_offsets(), [0, 5_000_000_000]);
    assert_eq!(read_all(&log, 1000).len(), 9);
}

/// The disk lost a sector of an old segment, and the index of this segment.
#[test]
fn log_31_damaged_old_segment_does_not_remove_later_ones() {
    let fs = disk();
    let mut log = open(&fs, options(small_segments(2000)));
    fill(&mut log, 60);
    let bases = log.segment_base_offsets();
    log.close().unwrap();
    let write = |suffix, mode, position| {
        let file = fs.open(&log_file(bases[1], suffix), mode).unwrap();
        file.write_all_at(&mut [std::io::IoSlice::new(b"garbage")], position).unwrap();
    };
    write("log", OpenMode::ReadWrite, 200);
    write("index", OpenMode::CreateEmpty, 0);
    let recovery_point = log.log_end_offset();
    for clean_shutdown in [true, false] {
        let log = open(
            &fs,
            LogOptions { clean_shutdown, recovery_point, ..options(small_segments(2000)) },
        );
        assert_eq!(log.segment_base_offsets(), bases);
        let offsets: Vec<_> = read_all(&log, 1000).iter().map(|record| record.0).collect();
        let missing: Vec<_> = (0..180).filter(|offset| !offsets.contains(offset)).collect();
        assert!(
            !missing.is_empty()
                && missing.iter().all(|offset| (bases[1]..bases[2]).contains(offset))
        );
    }
}

#[test]
fn start_after_a_clean_shutdown_does_not_read_all_records() {
    let (faulty, fs) = faulty();
    let mut log = open(&fs, options(LogConfig::default()));
    let produce = |log: &mut Log, n: i32| {
        append(log, &Batch::numbered("a", 1_000).produced_by(1, 0, n * 1_000))
    };
    let appended: Vec<_> = (0..200).map(|n| produce(&mut log, n).unwrap()).collect();
    assert!(log.size() > 4_000_000);
    log.close().unwrap();

    let reads = Arc::new(AtomicU32::new(0));
    let count = Arc::clone(&reads);
    faulty.on_operation(move |operation, path| {
        if operation == FsOperation::Read
            && path.extension().is_some_and(|extension| extension == "log")
        {
            count.fetch_add(1, Ordering::Relaxed);
        }
    });
    let mut log = open(&fs, LogOptions { clean_shutdown: true, ..options(LogConfig::default()) });
    assert!(reads.load(Ordering::Relaxed) <= 3, "{reads:?}");
    // The last five batches are known nevertheless.
    let again = produce(&mut log, 196).unwrap();
    assert!(again.duplicate);
    assert_eq!(again.first_offset, appended[196].first_offset);
    produce(&mut log, 198).unwrap();
    produce(&mut log, 201).unwrap_err();
    produce(&mut log, 200).unwrap();
}

#[test]
fn log_31_missing_index_is_rebuilt_after_a_clean_shutdown() {
    let build = || {
        let fs = disk();
        let mut log = open(&fs, options(small_segments(2000)));
        for n in 0..60 {
            append(&mut log, &Batch::numbered("a", 3).at(NOW + n * 10)).unwrap();
        }
        let bases = log.segment_base_offsets();
        log.close().unwrap();
        (fs, bases)
    };
    let (good, bases) = build();
    for suffix in ["index", "timeindex"] {
        let (fs, _) = build();
        bases.iter().for_each(|base| fs.remove_file(&log_file(*base, suffix)).unwrap());
        let mut log =
            open(&fs, LogOptions { clean_shutdown: true, ..options(small_segments(2000)) });
        log.close().unwrap();
        for base in &bases {
            let path = log_file(*base, suffix);
            assert_eq!(
                read_file(&*fs, &path, 1 << 20).unwrap(),
                read_file(&*good, &path, 1 << 20).unwrap()
            );
        }
    }
}

#[test]
fn log_31_invalid_indexes_are_rebuilt() {
    let build = || {
        let fs = disk();
        let mut log = open(&fs, options(small_segments(2000)));
        for n in 0..60 {
            append(&mut log, &Batch::numbered("a", 3).at(NOW + n * 10)).unwrap();
        }
        let bases = log.segment_base_offsets();
        log.close().unwrap();
        (fs, bases)
    };
    let (good, bases) = build();
    assert!(bases.len() > 3);
    for suffix in ["index", "timeindex"] {
        for content in [None, Some(&b""[..]), Some(b"123"), Some(&[0xff; 48]), Some(&[0; 48])] {
            let (fs, _) = build();
            for base in &bases {
                let path = log_file(*base, suffix);
                match content {
                    None => fs.remove_file(&path).unwrap(),
                    Some(content) => {
                        let file = fs.open(&path, OpenMode::CreateEmpty).unwrap();
                        file.write_all_at(&mut [std::io::IoSlice::new(content)], 0).unwrap();
                    }
                }
            }
            let opened = LogOptions { clean_shutdown: true, ..options(small_segments(2000)) };
            let mut log = open(&fs, opened);
            assert_eq!(read_all(&log, 500).len(), 180);
            let found = log.reader().offset_for_timestamp(NOW + 333).unwrap().unwrap();
            assert_eq!((found.timestamp, found.offset), (NOW + 340, 102), "{suffix} {content:?}");
            log.close().unwrap();
        }
        // Recovery without an index writes the same bytes as the appends did.
        let (fs, _) = build();
        for base in &bases {
            fs.remove_file(&log_file(*base, suffix)).unwrap();
        }
        let mut log = open(&fs, options(small_segments(2000)));
        log.close().unwrap();
        for base in &bases {
            let path = log_file(*base, suffix);
            assert_eq!(
                read_file(&*fs, &path, 1 << 20).unwrap(),
                read_file(&*good, &path, 1 << 20).unwrap()
            );
        }
    }
}

#[test]
fn invalid_data_in_any_file_does_not_stop_the_log() {
    let names = ["log", "index", "timeindex", "snapshot"].map(|suffix| log_file(0, suffix));
    let others = [
        "leader-epoch-checkpoint",
        "00000000000000000000.log.tmp",
        "x.log",
        "-1.index",
        "17.snapshot",
    ]
    .map(|name| Path::new("data/orders-0").join(name));
    // Batch lengths: 2 GB, negative, less than a header. Then text and zeros.
    let garbage: [Vec<u8>; 6] = [
        [&[0; 8][..], &i32::MAX.to_be_bytes(), &[0, 0, 0, 0, 2], &[1; 100]].concat(),
        [&[0; 8][..], &(-1i32).to_be_bytes(), &[0, 0, 0, 0, 2], &[1; 100]].concat(),
        [&[0; 8][..], &7i32.to_be_bytes(), &[0, 0, 0, 0, 2], &[1; 100]].concat(),
        [&[0xff; 8][..], &49i32.to_be_bytes(), &[0, 0, 0, 0, 2], &[0xff; 100]].concat(),
        b"0\n3\nx y z\n\xff".repeat(9),
        vec![0; 4096],
    ];
    for path in names.iter().chain(&others) {
        for (number, content) in garbage.iter().enumerate() {
            for clean_shutdown in [false, true] {
                let fs = disk();
                let mut log = open(&fs, options(LogConfig::default()));
                fill(&mut log, 5);
                log.close().unwrap();
                let file = fs.open(path, OpenMode::CreateEmpty).unwrap();
                file.write_all_at(&mut [std::io::IoSlice::new(content)], 0).unwrap();
                let mut log =
                    open(&fs, LogOptions { clean_shutdown, ..options(LogConfig::default()) });
                let before = read_all(&log, 1000).len();
                assert!(
                    before == 15 || path.ends_with("00000000000000000000.log"),
                    "{path:?} {number}"
                );
                fill(&mut log, 1);
                assert_eq!(read_all(&log, 1000).len(), before + 3, "{path:?} {number}");
            }
        }
    }
}

#[test]
fn segments_at_the_highest_offset_do_not_panic() {
    let sealed = |base_offset| {
        let bytes = Batch::of(&["a"]).sealed(Seal { base_offset, ..Seal::default() });
        bytes.to_vec()
    };
    for content in [sealed(i64::MAX), sealed(i64::MAX - 1), vec![0xff; 100], Vec::new()] {
        for clean_shutdown in [false, true] {
            let fs = disk();
            fill(&mut open(&fs, options(LogConfig::default())), 1);
            for suffix in ["log", "index", "timeindex"] {
                let file = fs.open(&log_file(i64::MAX, suffix), OpenMode::CreateEmpty).unwrap();
                file.write_all_at(&mut [std::io::IoSlice::new(&content)], 0).unwrap();
            }
            let mut log = open(&fs, LogOptions { clean_shutdown, ..options(LogConfig::default()) });
            assert!(log.log_end_offset() >= log.log_start_offset());
            log.reader().read(0, 1000, i64::MAX, true).unwrap();
            log.reader().offset_for_timestamp(0).unwrap();
            log.reader().offset_for_timestamp(i64::MAX).unwrap();
            log.append_as_follower(sealed(i64::MAX).into(), NOW).unwrap_err();
            log.delete_old_segments(i64::MAX, i64::MAX).unwrap();
        }
    }
}

#[test]
fn log_start_offset_after_the_log_end_gives_an_empty_log() {
    let fs = disk();
    fill(&mut open(&fs, options(LogConfig::default())), 2);
    let log = open(&fs, LogOptions { log_start_offset: 100, ..options(LogConfig::default()) });
    assert_eq!(
        (log.log_start_offset(), log.log_end_offset(), log.segment_base_offsets()),
        (100, 100, vec![100])
    );
}

/// Appends until the power cut. Returns the acknowledged values in order.
fn write_until_power_cut(fs: &SharedFileSystem, options: LogOptions, first: usize) -> Vec<String> {
    let mut acknowledged = Vec::new();
    let Ok(mut log) = Log::open(fs.clone(), Path::new("data"), topic_partition(), options, NOW)
    else {
        return acknowledged;
    };
    for n in first..first + 40 {
        let batch = Batch::numbered(&format!("batch-{n}"), n % 4 + 1);
        if append(&mut log, &batch).is_err() {
            break;
        }
        acknowledged.extend(batch.values);
    }
    acknowledged
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 256,
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    /// Several power cuts, each at any operation and with any kind of incomplete last write. All
    /// acknowledged records are there once and in order. After them, there can only be a prefix of
    /// the records that were being written.
    #[test]
    fn log_31_power_cuts_lose_no_acknowledged_records(
        cuts in prop::collection::vec((0u64..260, any::<u64>()), 1..4),
        segment_bytes in 200i32..1500,
    ) {
        let (faulty, fs) = faulty();
        let mut config = small_segments(segment_bytes);
config.segment_bytes = segment_bytes;
        let mut expected: Vec<String> = Vec::new();
        let mut first = 0;
        for (operations, seed) in cuts {
            faulty.cut_power_after(operations);
            expected.extend(write_until_power_cut(&fs, every_batch(config.clone()), first));
            faulty.restart(CrashPlan::Torn(seed)).unwrap();
            let log = open(&fs, every_batch(config.clone()));
            let found: Vec<_> = read_all(&log, 777).into_iter().map(|(_, value)| value).collect();
            prop_assert!(
                found.starts_with(&expected),
                "{} acknowledged, found {found:?}",
                expected.len()
            );
            prop_assert!(
                found.len() <= expected.len() + 4,
                "only the batch in progress can be added"
            );
            expected = found;
            first += 100;
        }
    }

    /// Without syncs, any number of records can be lost, but only at the end: the log has no gaps
    /// and no damage.
    #[test]
    fn log_31_other_policies_keep_a_prefix(
        operations in 0u64..200,
        seed: u64,
        segment_bytes in 200i32..1500,
    ) {
        let (faulty, fs) = faulty();
        let config = small_segments(segment_bytes);
        faulty.cut_power_after(operations);
        let written = write_until_power_cut(&fs, options(config.clone()), 0);
        faulty.restart(CrashPlan::Torn(seed)).unwrap();
        let log = open(&fs, options(config));
        let found: Vec<_> = read_all(&log, 777).into_iter().map(|(_, value)| value).collect();
        prop_assert!(written.starts_with(&found) || found.starts_with(&written));
    }

    #[test]
    fn arbitrary_bytes_after_the_last_batch_are_cut(tail: Vec<u8>) {
        let fs = disk();
        let mut log = open(&fs, options(LogConfig::default()));
        fill(&mut log, 3);
        let size = log.size();
        drop(log);
        let file = fs.open(&log_file(0, "log"), OpenMode::ReadWrite).unwrap();
        file.write_all_at(&mut [std::io::IoSlice::new(&tail)], size).unwrap();
        let log = open(&fs, options(LogConfig::default()));
        prop_assert_eq!((log.size(), log.log_end_offset()), (size, 9));
    }
}

#[test]
fn truncation_invalidates_a_running_flush() {
    let (faulty, fs) = faulty();
    let mut log = open(&fs, options(LogConfig::default()));
    fill(&mut log, 3);
    let pending = log.begin_flush(i64::MAX).unwrap().unwrap();
    fill(&mut log, 1);
    log.complete_flush(&pending, pending.sync()).unwrap();
    assert_eq!((log.recovery_point(), log.log_end_offset()), (9, 12));
    assert!(log.begin_flush(9).unwrap().is_none());

    let pending = log.begin_flush(i64::MAX).unwrap().unwrap();
    log.truncate_to(3, NOW).unwrap();
    fill(&mut log, 5);
    log.complete_flush(&pending, pending.sync()).unwrap();
    assert_eq!(log.recovery_point(), 3, "the synced records may have been replaced");

    faulty.fail_syncs(true);
    let pending = log.begin_flush(i64::MAX).unwrap().unwrap();
    log.complete_flush(&pending, pending.sync()).unwrap_err();
    assert!(log.poisoned().is_some());
}
