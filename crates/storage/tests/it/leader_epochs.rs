//! When leader epochs are written to the checkpoint file, and that they are never lost.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use milena_storage::fs::{
    CrashPlan, FaultyFileSystem, FsOperation, MemoryFileSystem, SharedFileSystem,
};
use milena_storage::{AppendOrigin, FsyncPolicy, Log, LogConfig, LogOptions};

use crate::support::*;

fn faulty() -> (FaultyFileSystem, SharedFileSystem) {
    let faulty = FaultyFileSystem::new(disk());
    (faulty.clone(), Arc::new(faulty))
}

fn append_in(log: &mut Log, epoch: i32) {
    log.append_as_leader(Batch::of(&["a"]).bytes(), epoch, AppendOrigin::Client, NOW).unwrap();
}

fn epochs(log: &Log) -> Vec<(i32, i64)> {
    log.leader_epochs().entries().iter().map(|entry| (entry.epoch, entry.start_offset)).collect()
}

/// Appends run on threads that serve connections, so they must not wait for the disk.
#[test]
fn append_of_a_new_epoch_syncs_nothing() {
    let (faulty, fs) = faulty();
    let mut log = open(&fs, options(LogConfig::default()));
    let syncs = Arc::new(AtomicU32::new(0));
    let counted = Arc::clone(&syncs);
    faulty.on_operation(move |operation, _| {
        if matches!(operation, FsOperation::Sync | FsOperation::SyncDir) {
            counted.fetch_add(1, Ordering::Relaxed);
        }
    });
    for epoch in 0..3 {
        append_in(&mut log, epoch);
    }
    assert_eq!(epochs(&log), [(0, 0), (1, 1), (2, 2)]);
    assert_eq!(syncs.load(Ordering::Relaxed), 0);
}

#[test]
fn epochs_of_records_survive_a_power_cut() {
    for fsync in [FsyncPolicy::Os, FsyncPolicy::EveryBatch] {
        let (faulty, fs) = faulty();
        let options =
            |recovery_point| LogOptions { fsync, recovery_point, ..LogOptions::default() };
        let mut log = open(&fs, options(0));
        (0..3).for_each(|epoch| append_in(&mut log, epoch));
        log.flush(i64::MAX).unwrap();
        let recovery_point = log.recovery_point();
        assert_eq!(recovery_point, 3);
        drop(log);
        faulty.restart(CrashPlan::DropUnsynced).unwrap();
        assert_eq!(
            epochs(&open(&fs, options(recovery_point))),
            [(0, 0), (1, 1), (2, 2)],
            "{fsync:?}"
        );
    }
}

/// The log was not flushed: the epochs can only come from the batches.
#[test]
fn epochs_of_records_survive_a_kill() {
    let fs = disk();
    let mut log = open(&fs, options(LogConfig::default()));
    (0..3).for_each(|epoch| append_in(&mut log, epoch));
    log.truncate_to(2, NOW).unwrap();
    append_in(&mut log, 5);
    drop(log);
    assert_eq!(epochs(&open(&fs, options(LogConfig::default()))), [(0, 0), (1, 1), (5, 2)]);
}

#[test]
fn clean_close_writes_the_epochs_of_records_only() {
    let fs = MemoryFileSystem::shared();
    fs.create_dir_all(Path::new("data")).unwrap();
    let mut log = open(&fs, options(LogConfig::default()));
    append_in(&mut log, 1);
    log.assign_leader_epoch(4);
    log.close().unwrap();
    drop(log);
    let options = LogOptions { clean_shutdown: true, ..LogOptions::default() };
    assert_eq!(epochs(&open(&fs, options)), [(1, 0)]);
}

#[test]
fn epochs_of_a_lost_file_are_read_from_the_log() {
    let fs = disk();
    let mut log = open(&fs, options(LogConfig::default()));
    (0..3).for_each(|epoch| append_in(&mut log, epoch));
    log.close().unwrap();
    fs.remove_file(&log.dir().join("leader-epoch-checkpoint")).unwrap();
    drop(log);
    let options = LogOptions { clean_shutdown: true, ..LogOptions::default() };
    assert_eq!(epochs(&open(&fs, options)), [(0, 0), (1, 1), (2, 2)]);
}

#[test]
fn emptied_log_keeps_the_epoch_of_its_last_record() {
    // Each bit says whether the log is flushed at one point: after its first record, after its last
    // one, and after their deletion.
    for flushes in 0..8 {
        for fsync in [FsyncPolicy::Os, FsyncPolicy::EveryBatch] {
            let (faulty, fs) = faulty();
            let options = || LogOptions { fsync, ..LogOptions::default() };
            let flush_at = |point: u8, log: &mut Log| {
                if flushes & (1 << point) != 0 {
                    log.flush(i64::MAX).unwrap();
                }
            };
            let mut log = open(&fs, options());
            // A log whose directory was never synced disappears with the power.
            log.truncate_fully_and_start_at(0, NOW).unwrap();
            append_in(&mut log, 1);
            flush_at(0, &mut log);
            append_in(&mut log, 3);
            flush_at(1, &mut log);
            assert_eq!(log.delete_old_segments(i64::MAX, 2).unwrap(), 1);
            flush_at(2, &mut log);
            drop(log);

            faulty.restart(CrashPlan::DropUnsynced).unwrap();
            let mut log = open(&fs, options());
            assert_eq!((log.log_start_offset(), log.log_end_offset()), (2, 2));
            assert_eq!(
                epochs(&log),
                [(3, 2)],
                "after the power cut, with {fsync:?} and {flushes:03b}"
            );
            log.close().unwrap();
            drop(log);

            let log = open(&fs, LogOptions { clean_shutdown: true, ..options() });
            assert_eq!(
                epochs(&log),
                [(3, 2)],
                "after the shutdown, with {fsync:?} and {flushes:03b}"
            );
        }
    }
}

#[test]
fn log_that_restarts_at_a_later_offset_has_no_epoch_after_a_power_cut() {
    let (faulty, fs) = faulty();
    let mut log = open(&fs, LogOptions::default());
    append_in(&mut log, 1);
    log.flush(i64::MAX).unwrap();
    log.truncate_fully_and_start_at(7, NOW).unwrap();
    drop(log);
    faulty.restart(CrashPlan::DropUnsynced).unwrap();
    let log = open(&fs, LogOptions::default());
    assert_eq!((log.log_end_offset(), epochs(&log)), (7, Vec::new()));
}

#[test]
fn truncated_epoch_of_an_empty_log_does_not_return_after_a_power_cut() {
    for has_record in [false, true] {
        let (faulty, fs) = faulty();
        let mut log = open(&fs, LogOptions::default());
        (0..2).for_each(|_| append_in(&mut log, 4));
        log.assign_leader_epoch(5);
        if has_record {
            append_in(&mut log, 5);
        }
        log.delete_records(2, 2).unwrap();
        log.flush(i64::MAX).unwrap();
        log.truncate_to(2, NOW).unwrap();
        drop(log);
        faulty.restart(CrashPlan::DropUnsynced).unwrap();
        let log = open(
            &fs,
            LogOptions { log_start_offset: 2, recovery_point: 2, ..LogOptions::default() },
        );
        assert_eq!(log.log_end_offset(), 2);
        assert_ne!(log.leader_epochs().latest_epoch(), Some(5), "with a record: {has_record}");
    }
}

#[test]
fn deleted_records_that_return_after_a_crash_have_their_epochs() {
    let fs = disk();
    let mut config = LogConfig::default();
    config.segment_bytes = 100;
    let mut log = open(&fs, options(config));
    (0..3).for_each(|epoch| append_in(&mut log, epoch));
    assert_eq!(log.segment_base_offsets(), [0, 1, 2]);
    log.delete_records(3, 3).unwrap();
    log.flush(i64::MAX).unwrap();
    drop(log);
    let log = open(&fs, LogOptions { recovery_point: 3, ..LogOptions::default() });
    assert_eq!(epochs(&log), [(0, 0), (1, 1), (2, 2)]);
}
