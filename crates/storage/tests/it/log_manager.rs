//! The log directory: file names, formats, locks and restarts.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::{Arc, Condvar, Mutex};
use std::time::Duration;

use milena_protocol::Uuid;
use milena_storage::checkpoint::MetaProperties;
use milena_storage::fs::{
    CrashPlan, FaultyFileSystem, FsOperation, MemoryFileSystem, OpenFileCache, RealFileSystem,
    SharedFileSystem, read_file,
};
use milena_storage::{
    ErrorKind, FsyncPolicy, LogConfig, LogIntegrity, LogManager, LogManagerOptions, NewLog, Result,
    TopicPartition,
};

use crate::support::*;

const TOPIC_ID: Uuid = Uuid([7; 16]);

fn manager_options(node_id: i32) -> LogManagerOptions {
    let meta_properties = MetaProperties {
        cluster_id: "test-cluster".to_owned(),
        node_id,
        directory_id: Uuid([9; 16]),
    };
    LogManagerOptions { fsync: FsyncPolicy::EveryBatch, ..LogManagerOptions::new(meta_properties) }
}

fn manager(fs: &SharedFileSystem, dir: &Path) -> Result<LogManager> {
    LogManager::open(fs.clone(), dir, manager_options(1), |_| LogConfig::default(), NOW)
}

fn text(fs: &SharedFileSystem, path: impl AsRef<Path>) -> String {
    String::from_utf8(read_file(&**fs, path.as_ref(), 10_000).unwrap().to_vec()).unwrap()
}

fn fill(manager: &LogManager, partitions: i32) {
    for partition in 0..partitions {
        let topic_partition = TopicPartition::new("orders.v-1", partition);
        let handle = manager
            .get_or_create(&topic_partition, Some(TOPIC_ID), LogConfig::default(), NOW)
            .unwrap();
        append(&mut handle.log().lock(), &Batch::numbered("a", 3)).unwrap();
    }
}

#[test]
fn replication_73_damage_outlasts_a_clean_shutdown() {
    let fs = MemoryFileSystem::shared();
    let dir = Path::new("data");
    let first = manager(&fs, dir).unwrap();
    fill(&first, 1);
    first.shutdown().unwrap();
    drop(first);
    fs.remove_file(&dir.join("orders.v-1-0/00000000000000000000.log")).unwrap();
    let damaged = LogIntegrity::Damaged { from_offset: 0 };
    for (expected, is_repaired) in
        [(damaged, false), (damaged, true), (LogIntegrity::Intact, false)]
    {
        let manager = manager(&fs, dir).unwrap();
        let handle = manager.get(&TopicPartition::new("orders.v-1", 0)).unwrap();
        assert_eq!(handle.log().lock().integrity(), expected);
        if is_repaired {
            handle.log().lock().clear_damage().unwrap();
        }
        manager.shutdown().unwrap();
    }
}

#[test]
fn log_30_files_have_the_names_and_formats_of_kafka() {
    let fs = MemoryFileSystem::shared();
    let manager = manager(&fs, Path::new("data")).unwrap();
    fill(&manager, 2);
    let first = manager.get(&TopicPartition::new("orders.v-1", 0)).unwrap();
    first.log().lock().delete_records(2, 3).unwrap();
    let high_watermarks = BTreeMap::from([(TopicPartition::new("orders.v-1", 1), 3)]);
    manager.checkpoint_high_watermarks(&high_watermarks).unwrap();
    manager.shutdown().unwrap();

    let names = |dir| {
        fs.list(Path::new(dir)).unwrap().into_iter().map(|entry| entry.name).collect::<Vec<_>>()
    };
    assert_eq!(
        names("data"),
        [
            ".kafka_cleanshutdown",
            ".lock",
            "log-start-offset-checkpoint",
            "meta.properties",
            "orders.v-1-0",
            "orders.v-1-1",
            "recovery-point-offset-checkpoint",
            "replication-offset-checkpoint",
            "topic-id-journal",
        ]
    );
    assert_eq!(
        names("data/orders.v-1-0"),
        [
            "00000000000000000000.index",
            "00000000000000000000.log",
            "00000000000000000000.timeindex",
            "00000000000000000003.snapshot",
            "leader-epoch-checkpoint",
            "partition.metadata",
        ]
    );
    assert_eq!(
        text(&fs, "data/recovery-point-offset-checkpoint"),
        "0\n2\norders.v-1 0 3\norders.v-1 1 3\n"
    );
    assert_eq!(text(&fs, "data/log-start-offset-checkpoint"), "0\n1\norders.v-1 0 2\n");
    assert_eq!(text(&fs, "data/replication-offset-checkpoint"), "0\n1\norders.v-1 1 3\n");
    assert_eq!(text(&fs, "data/orders.v-1-1/leader-epoch-checkpoint"), "0\n1\n0 0\n");
    assert_eq!(
        text(&fs, "data/orders.v-1-0/partition.metadata"),
        format!("version: 0\ntopic_id: {TOPIC_ID}\n")
    );
    let meta = text(&fs, "data/meta.properties");
    assert!(
        meta.contains("version=1\ncluster.id=test-cluster\nnode.id=1\ndirectory.id="),
        "{meta}"
    );
    let time_index =
        read_file(&*fs, Path::new("data/orders.v-1-0/00000000000000000000.timeindex"), 100)
            .unwrap();
    assert_eq!(&time_index[..], [&(NOW + 2).to_be_bytes()[..], &2i32.to_be_bytes()].concat());
}

#[test]
fn clean_restart_restores_all_logs() {
    let fs = MemoryFileSystem::shared();
    let first = manager(&fs, Path::new("data")).unwrap();
    fill(&first, 3);
    first
        .get(&TopicPartition::new("orders.v-1", 2))
        .unwrap()
        .log()
        .lock()
        .delete_records(1, 3)
        .unwrap();
    first.shutdown().unwrap();
    drop(first);
    let second = manager(&fs, Path::new("data")).unwrap();
    assert!(
        !fs.exists(Path::new("data/.kafka_cleanshutdown")),
        "the marker file is removed at startup"
    );
    let logs = second.logs();
    assert_eq!(logs.len(), 3);
    for handle in logs {
        let log = handle.log().lock();
        assert_eq!((log.log_end_offset(), log.topic_id()), (3, Some(TOPIC_ID)));
        assert_eq!(log.log_start_offset(), i64::from(handle.topic_partition().partition == 2));
    }
}

#[test]
fn logs_are_opened_on_all_recovery_threads() {
    let disk = FaultyFileSystem::new(MemoryFileSystem::shared());
    let fs: SharedFileSystem = Arc::new(disk.clone());
    fill(&manager(&fs, Path::new("data")).unwrap(), 12);
    let threads = Arc::new(Mutex::new(BTreeSet::new()));
    let seen = Arc::clone(&threads);
    let all_threads_started = Condvar::new();
    disk.on_operation(move |_, path| {
        if path.ends_with("00000000000000000000.log") {
            let mut seen = seen.lock().unwrap();
            if seen.insert(format!("{:?}", std::thread::current().id())) {
                all_threads_started.notify_all();
                let too_few = |seen: &mut BTreeSet<String>| seen.len() < 3;
                drop(
                    all_threads_started
                        .wait_timeout_while(seen, Duration::from_secs(60), too_few)
                        .unwrap(),
                );
            }
        }
    });
    let options = LogManagerOptions { recovery_threads: 3, ..manager_options(1) };
    let manager =
        LogManager::open(fs, Path::new("data"), options, |_| LogConfig::default(), NOW).unwrap();
    assert_eq!((manager.logs().len(), threads.lock().unwrap().len()), (12, 3));
}

#[test]
fn log_31_power_cut_keeps_acknowledged_records_and_topic_ids() {
    let faulty = FaultyFileSystem::new(MemoryFileSystem::shared());
    let fs: SharedFileSystem = Arc::new(faulty.clone());
    let before = manager(&fs, Path::new("data")).unwrap();
    fill(&before, 3);
    drop(before);
    faulty.restart(CrashPlan::DropUnsynced).unwrap();
    let after = manager(&fs, Path::new("data")).unwrap();
    assert_eq!(after.logs().len(), 3);
    for handle in after.logs() {
        let log = handle.log().lock();
        assert_eq!((log.log_end_offset(), log.topic_id()), (3, Some(TOPIC_ID)));
    }
}

/// The topic was deleted and recreated. With the old recovery point, recovery would skip new
/// records. With the old log start offset, it would treat them as deleted.
#[test]
fn field_10_recreated_log_ignores_checkpoints_of_the_old_one() {
    for restarts_in_between in [false, true] {
        let fs = MemoryFileSystem::shared();
        let mut manager = self::manager(&fs, Path::new("data")).unwrap();
        fill(&manager, 1);
        let name = TopicPartition::new("orders.v-1", 0);
        manager.get(&name).unwrap().log().lock().delete_records(2, 3).unwrap();
        manager.checkpoint().unwrap();
        manager.checkpoint_log_start_offsets().unwrap();
        assert_eq!(text(&fs, "data/log-start-offset-checkpoint"), "0\n1\norders.v-1 0 2\n");
        assert!(manager.delete(&name).unwrap());
        if restarts_in_between {
            drop(manager);
            manager = self::manager(&fs, Path::new("data")).unwrap();
        }
        let new =
            manager.get_or_create(&name, Some(Uuid([8; 16])), LogConfig::default(), NOW).unwrap();
        append(&mut new.log().lock(), &Batch::numbered("a", 3)).unwrap();
        for file in ["data/log-start-offset-checkpoint", "data/recovery-point-offset-checkpoint"] {
            assert_eq!(text(&fs, file), "0\n0\n", "{file}");
        }
        drop((new, manager));
        let after = self::manager(&fs, Path::new("data")).unwrap();
        let handle = after.get(&name).unwrap();
        let log = handle.log().lock();
        assert_eq!((log.log_start_offset(), log.log_end_offset()), (0, 3));
    }
}

#[test]
fn log_directory_belongs_to_one_broker() {
    let fs = MemoryFileSystem::shared();
    let held = manager(&fs, Path::new("data")).unwrap();
    let error = manager(&fs, Path::new("data")).unwrap_err();
    assert!(error.to_string().contains("in use by another broker"), "{error}");
    drop(held);
    let other = LogManager::open(
        fs.clone(),
        Path::new("data"),
        manager_options(2),
        |_| LogConfig::default(),
        NOW,
    );
    let error = other.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::InvalidState);
    assert!(error.to_string().contains("belongs to node 1"), "{error}");
    manager(&fs, Path::new("data")).unwrap();
}

/// A killed broker may still have an append in progress on a hanging disk.
#[test]
fn handle_without_its_manager_keeps_the_directory_locked() {
    let fs = MemoryFileSystem::shared();
    let killed = manager(&fs, Path::new("data")).unwrap();
    let handle = killed
        .get_or_create(&TopicPartition::new("orders", 0), None, LogConfig::default(), NOW)
        .unwrap();
    drop(killed);
    let error = manager(&fs, Path::new("data")).unwrap_err();
    assert!(error.to_string().contains("in use by another broker"), "{error}");
    drop(handle);
    manager(&fs, Path::new("data")).unwrap();
}

#[test]
fn directory_of_a_later_version_is_rejected() {
    let fs = MemoryFileSystem::shared();
    drop(manager(&fs, Path::new("data")).unwrap());
    let path = Path::new("data").join("meta.properties");
    let newer = text(&fs, &path).replace("version=1", "version=2");
    milena_storage::fs::write_file_atomically(&*fs, &path, newer.as_bytes()).unwrap();
    let error = manager(&fs, Path::new("data")).unwrap_err().to_string();
    assert!(error.contains("version 2"), "{error}");
    assert_eq!(text(&fs, &path), newer);
}

#[test]
fn deleted_log_can_be_created_with_another_topic_id() {
    let fs = MemoryFileSystem::shared();
    let manager_ = manager(&fs, Path::new("data")).unwrap();
    fill(&manager_, 1);
    let topic_partition = TopicPartition::new("orders.v-1", 0);
    let other_id = Some(Uuid([8; 16]));
    let error =
        manager_.get_or_create(&topic_partition, other_id, LogConfig::default(), NOW).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::InvalidState);
    let old = manager_.get(&topic_partition).unwrap();
    assert!(manager_.delete(&topic_partition).unwrap());
    assert!(!manager_.delete(&topic_partition).unwrap());
    append(&mut old.log().lock(), &Batch::of(&["late"])).unwrap_err();
    let new =
        manager_.get_or_create(&topic_partition, other_id, LogConfig::default(), NOW).unwrap();
    assert_eq!(new.log().lock().log_end_offset(), 0);
}

#[test]
fn interrupted_deletion_is_completed_at_startup() {
    let fs = MemoryFileSystem::shared();
    fill(&manager(&fs, Path::new("data")).unwrap(), 1);
    fs.rename(Path::new("data/orders.v-1-0"), Path::new("data/orders.v-1-0-delete")).unwrap();
    assert!(manager(&fs, Path::new("data")).unwrap().logs().is_empty());
    assert!(!fs.exists(Path::new("data/orders.v-1-0-delete")));
}

#[test]
fn topic_names_with_path_separators_are_rejected() {
    let manager = manager(&MemoryFileSystem::shared(), Path::new("data")).unwrap();
    for topic in ["../up", "a/b", "", ".."] {
        let topic_partition = TopicPartition::new(topic, 0);
        manager.get_or_create(&topic_partition, None, LogConfig::default(), NOW).unwrap_err();
    }
}

#[test]
fn invalid_checkpoint_files_are_ignored() {
    let fs = MemoryFileSystem::shared();
    let first = manager(&fs, Path::new("data")).unwrap();
    fill(&first, 1);
    first.checkpoint().unwrap();
    drop(first);
    for name in [
        "recovery-point-offset-checkpoint",
        "log-start-offset-checkpoint",
        "replication-offset-checkpoint",
    ] {
        milena_storage::fs::write_file_atomically(
            &*fs,
            &Path::new("data").join(name),
            b"0\n7\nx\n",
        )
        .unwrap();
    }
    let second = manager(&fs, Path::new("data")).unwrap();
    assert_eq!(second.logs()[0].reader().log_end_offset(), 3);
    assert!(second.read_high_watermarks().is_empty());
}

#[test]
fn real_disk_keeps_all_records_after_restarts() {
    let dir = tempfile::tempdir().unwrap();
    let fs = RealFileSystem::shared();
    let data = dir.path().join("data");
    let first = manager(&fs, &data).unwrap();
    fill(&first, 2);
    manager(&fs, &data).unwrap_err();
    let handle = first.get(&TopicPartition::new("orders.v-1", 1)).unwrap();
    {
        let mut log = handle.log().lock();
        log.set_config(small_segments(500));
        for n in 0..50 {
            append(&mut log, &Batch::numbered(&format!("batch-{n}"), 3)).unwrap();
        }
        log.truncate_to(100, NOW).unwrap();
        assert!(log.segment_base_offsets().len() > 10);
    }
    let expected = read_all(&handle.log().lock(), 300);
    first.shutdown().unwrap();
    drop((first, handle));
    // The second restart is not after a clean shutdown.
    for _ in 0..2 {
        let again = manager(&fs, &data).unwrap();
        let handle = again.get(&TopicPartition::new("orders.v-1", 1)).unwrap();
        assert_eq!(read_all(&handle.log().lock(), 300), expected);
    }
}

#[test]
fn checkpoint_syncs_all_segments_but_the_active_one() {
    let fs = MemoryFileSystem::shared();
    let faulty = FaultyFileSystem::new(fs);
    let fs: SharedFileSystem = Arc::new(faulty.clone());
    let os = LogManagerOptions { fsync: FsyncPolicy::Os, ..manager_options(1) };
    let open_manager = || {
        LogManager::open(fs.clone(), Path::new("data"), os.clone(), |_| small_segments(500), NOW)
            .unwrap()
    };
    let first = open_manager();
    let topic_partition = TopicPartition::new("orders", 0);
    let handle = first.get_or_create(&topic_partition, None, small_segments(500), NOW).unwrap();
    for n in 0..30 {
        append(&mut handle.log().lock(), &Batch::numbered(&format!("batch-{n}"), 3)).unwrap();
    }
    assert_eq!(handle.log().lock().recovery_point(), 0);
    first.checkpoint().unwrap();
    let active = *handle.log().lock().segment_base_offsets().last().unwrap();
    assert_eq!(handle.log().lock().recovery_point(), active);
    assert_eq!(
        text(&fs, "data/recovery-point-offset-checkpoint"),
        format!("0\n1\norders 0 {active}\n")
    );
    drop((first, handle));

    faulty.restart(CrashPlan::DropUnsynced).unwrap();
    let second = open_manager();
    let handle = second.get(&topic_partition).unwrap();
    assert_eq!(
        read_all(&handle.log().lock(), 500).len() as i64,
        active,
        "the inactive segments survive a power cut"
    );
    // A sync error is returned, and poisons the log.
    for n in 0..30 {
        append(&mut handle.log().lock(), &Batch::numbered(&format!("more-{n}"), 3)).unwrap();
    }
    faulty.fail_syncs(true);
    assert_eq!(second.checkpoint().unwrap_err().kind(), ErrorKind::Storage);
    assert!(handle.log().lock().poisoned().is_some());
}

#[test]
fn log_35_failed_directory_recovers_without_a_restart() {
    let disk = FaultyFileSystem::new(MemoryFileSystem::shared());
    let fs: SharedFileSystem = Arc::new(disk.clone());
    let manager = manager(&fs, Path::new("data")).unwrap();
    fill(&manager, 2);
    let name = |partition| TopicPartition::new("orders.v-1", partition);
    let failed = manager.get(&name(0)).unwrap();
    disk.fail_syncs(true);
    append(&mut failed.log().lock(), &Batch::of(&["not acknowledged"])).unwrap_err();
    assert!(manager.failures().failure().is_some());
    manager.probe().unwrap_err();
    disk.fail_syncs(false);
    disk.set_free_space(Some(100));
    manager.probe().unwrap_err();
    disk.set_free_space(None);
    manager.probe().unwrap();
    append(&mut failed.log().lock(), &Batch::of(&["poisoned"])).unwrap_err();

    manager.recover(|_| LogConfig::default(), NOW).unwrap();
    assert_eq!(manager.failures().failure(), None);
    assert_eq!(manager.logs().len(), 2);
    let old = manager.get(&name(1)).unwrap();
    for partition in 0..2 {
        let handle = manager.get(&name(partition)).unwrap();
        let mut log = handle.log().lock();
        assert_eq!(log.topic_id(), Some(TOPIC_ID));
        let end = log.log_end_offset();
        append(&mut log, &Batch::of(&["later"])).unwrap();
        let all = read_all(&log, 1_000);
        let acknowledged = [(0, "a-0"), (1, "a-1"), (2, "a-2"), (end, "later")];
        for (offset, value) in acknowledged {
            assert!(all.contains(&(offset, value.to_owned())), "{all:?}");
        }
    }
    assert!(failed.log().lock().poisoned().is_some());
    // After another recovery, the old handle of a log without errors is closed too: the new log has
    // its files.
    manager.recover(|_| LogConfig::default(), NOW).unwrap();
    append(&mut old.log().lock(), &Batch::of(&["too late"])).unwrap_err();
}

#[test]
fn recovery_respects_the_limit_of_open_files() {
    let disk = FaultyFileSystem::new(MemoryFileSystem::shared());
    let fs = OpenFileCache::new(10).wrap(Arc::new(disk.clone()));
    disk.limit_open_files(Some(15));
    let manager = manager(&fs, Path::new("data")).unwrap();
    fill(&manager, 20);
    // Requests may still have handles of the old logs.
    let before = manager.logs();
    disk.fail_syncs(true);
    manager.checkpoint_recovery_points().unwrap_err();
    assert!(manager.failures().failure().is_some());
    disk.fail_syncs(false);
    manager.recover(|_| LogConfig::default(), NOW).unwrap();
    for handle in manager.logs().iter().chain(&before) {
        assert_eq!(read_all(&handle.log().lock(), 1_000).len(), 3);
    }
    assert_eq!(manager.failures().failure(), None);
}

#[test]
fn topic_with_the_longest_name_can_be_deleted() {
    let dir = tempfile::tempdir().unwrap();
    // As in the broker, the cache closes the files of a directory before a rename. Windows needs
    // that.
    let manager =
        manager(&OpenFileCache::new(100).wrap(RealFileSystem::shared()), dir.path()).unwrap();
    let name = TopicPartition::new("x".repeat(249), 12_345);
    for id in [TOPIC_ID, Uuid([8; 16])] {
        manager.get_or_create(&name, Some(id), LogConfig::default(), NOW).unwrap();
        assert!(manager.delete(&name).unwrap());
        let left = std::fs::read_dir(dir.path()).unwrap();
        assert!(left.flatten().all(|entry| !entry.path().is_dir()), "a directory was not deleted");
    }
    assert_eq!(manager.failures().failure(), None);
}

#[test]
fn shutdown_does_not_sync_empty_logs() {
    let faulty = FaultyFileSystem::new(MemoryFileSystem::shared());
    let fs: SharedFileSystem = Arc::new(faulty.clone());
    let first = manager(&fs, Path::new("data")).unwrap();
    for partition in 0..20 {
        let empty = TopicPartition::new("empty", partition);
        first.get_or_create(&empty, Some(TOPIC_ID), LogConfig::default(), NOW).unwrap();
    }
    fill(&first, 1);
    let syncs = Arc::new(Mutex::new(Vec::new()));
    let seen = Arc::clone(&syncs);
    faulty.on_operation(move |operation, path| {
        if matches!(operation, FsOperation::Sync | FsOperation::SyncDir) {
            seen.lock().unwrap().push(path.to_owned());
        }
    });
    first.shutdown().unwrap();
    drop(first);
    let synced = std::mem::take(&mut *syncs.lock().unwrap());
    let below =
        |name: &str| synced.iter().filter(|path| path.to_string_lossy().contains(name)).count();
    assert_eq!(below("empty-"), 0, "{synced:?}");
    assert!(
        below("orders.v-1-0") > 0 && synced.iter().any(|path| path.ends_with("data")),
        "{synced:?}"
    );

    // All logs survive a power cut after the shutdown.
    faulty.restart(CrashPlan::DropUnsynced).unwrap();
    let second = manager(&fs, Path::new("data")).unwrap();
    assert_eq!(second.logs().len(), 21);
    let full = second.get(&TopicPartition::new("orders.v-1", 0)).unwrap();
    assert_eq!(read_all(&full.log().lock(), 300).len(), 3);
    let empty = second.get(&TopicPartition::new("empty", 7)).unwrap();
    assert_eq!(empty.log().lock().log_end_offset(), 0);
}

#[test]
fn logs_created_or_deleted_together_need_one_sync() {
    let faulty = FaultyFileSystem::new(MemoryFileSystem::shared());
    let fs: SharedFileSystem = Arc::new(faulty.clone());
    let logs = manager(&fs, Path::new("data")).unwrap();
    let syncs = Arc::new(Mutex::new(0));
    let seen = Arc::clone(&syncs);
    faulty.on_operation(move |operation, _| {
        *seen.lock().unwrap() +=
            i32::from(matches!(operation, FsOperation::Sync | FsOperation::SyncDir));
    });
    let syncs_since = || std::mem::take(&mut *syncs.lock().unwrap());
    let name = |partition| TopicPartition::new("orders", partition);
    let new = |partition| {
        (name(partition), NewLog { topic_id: Some(TOPIC_ID), config: LogConfig::default() })
    };
    assert!(logs.get_or_create_all((0..100).map(new).collect(), NOW).values().all(Result::is_ok));
    assert!(syncs_since() <= 2, "one for the journal, one for its directory entry");
    assert!(logs.get_or_create_all((50..200).map(new).collect(), NOW).values().all(Result::is_ok));
    assert_eq!(syncs_since(), 1);
    assert_eq!(logs.delete_all(&(0..100).map(name).collect()).len(), 0);
    assert_eq!(syncs_since(), 1);
    assert_eq!(logs.logs().len(), 100);
}

/// A power cut emptied `partition.metadata`. The log still belongs to its topic, and not to a new
/// topic with the same name.
#[test]
fn new_log_knows_its_topic_after_a_power_cut() {
    let faulty = FaultyFileSystem::new(MemoryFileSystem::shared());
    let fs: SharedFileSystem = Arc::new(faulty.clone());
    let first = manager(&fs, Path::new("data")).unwrap();
    fill(&first, 1);
    drop(first);
    faulty.restart(CrashPlan::DropUnsynced).unwrap();
    assert_eq!(text(&fs, "data/orders.v-1-0/partition.metadata"), "");
    let second = manager(&fs, Path::new("data")).unwrap();
    assert_eq!(second.logs()[0].log().lock().topic_id(), Some(TOPIC_ID));
    assert!(text(&fs, "data/orders.v-1-0/partition.metadata").contains(&TOPIC_ID.to_string()));
}

#[test]
fn power_cut_gives_a_new_log_no_records_of_a_deleted_one() {
    for seed in 0..40 {
        let faulty = FaultyFileSystem::new(MemoryFileSystem::shared());
        let fs: SharedFileSystem = Arc::new(faulty.clone());
        let options = LogManagerOptions { fsync: FsyncPolicy::Os, ..manager_options(1) };
        let first =
            LogManager::open(fs.clone(), Path::new("data"), options, |_| LogConfig::default(), NOW);
        let first = first.unwrap();
        let name = TopicPartition::new("orders.v-1", 0);
        for _ in 0..10 {
            fill(&first, 1);
        }
        first.delete(&name).unwrap();
        first.get_or_create(&name, Some(TOPIC_ID), LogConfig::default(), NOW).unwrap();
        fs.sync_dir(Path::new("data")).unwrap();
        drop(first);
        faulty.restart(CrashPlan::Torn(seed)).unwrap();
        let log = manager(&fs, Path::new("data")).unwrap().get(&name).unwrap();
        assert_eq!(log.reader().log_end_offset(), 0, "seed {seed}");
    }
}

/// Removing a large file takes long. Producers must not wait for it.
#[test]
fn retention_waits_for_the_disk_with_the_log_unlocked() {
    let faulty = FaultyFileSystem::new(MemoryFileSystem::shared());
    let fs: SharedFileSystem = Arc::new(faulty.clone());
    let logs = manager(&fs, Path::new("data")).unwrap();
    fill(&logs, 1);
    let handle = logs.logs().remove(0);
    handle
        .log()
        .lock()
        .set_config(changed(small_segments(500), |config| config.retention_bytes = 1));
    for _ in 0..30 {
        append(&mut handle.log().lock(), &Batch::numbered("a", 3)).unwrap();
    }
    let log = Arc::clone(&handle);
    let operations = Arc::new(Mutex::new(0));
    let counted = Arc::clone(&operations);
    faulty.on_operation(move |operation, path| {
        assert!(log.log().try_lock().is_some(), "{operation:?} {}", path.display());
        *counted.lock().unwrap() += 1;
    });
    assert!(handle.delete_old_segments(NOW, || i64::MAX).unwrap() > 3);
    assert!(*operations.lock().unwrap() > 10);
}

#[test]
fn compaction_waits_for_the_disk_with_the_log_unlocked() {
    let faulty = FaultyFileSystem::new(MemoryFileSystem::shared());
    let fs: SharedFileSystem = Arc::new(faulty.clone());
    let logs = manager(&fs, Path::new("data")).unwrap();
    fill(&logs, 1);
    let handle = logs.logs().remove(0);
    let mut config = small_segments(500);
    config.set("cleanup.policy", "compact").unwrap();
    config.set("min.cleanable.dirty.ratio", "0").unwrap();
    handle.log().lock().set_config(config);
    for _ in 0..30 {
        append(&mut handle.log().lock(), &Batch::numbered("a", 3)).unwrap();
    }
    let log = Arc::clone(&handle);
    let operations = Arc::new(Mutex::new(0));
    let counted = Arc::clone(&operations);
    faulty.on_operation(move |operation, path| {
        assert!(log.log().try_lock().is_some(), "{operation:?} {}", path.display());
        *counted.lock().unwrap() += 1;
    });
    assert!(logs.clean_logs(NOW, |_| Some(i64::MAX)).unwrap() > 0);
    assert!(*operations.lock().unwrap() > 10);
}

/// A roll removes snapshots without a segment. Retention may have removed the same file just
/// before.
#[test]
fn roll_during_retention_does_not_fail_appends() {
    let faulty = FaultyFileSystem::new(MemoryFileSystem::shared());
    let fs: SharedFileSystem = Arc::new(faulty.clone());
    let logs = manager(&fs, Path::new("data")).unwrap();
    fill(&logs, 1);
    let handle = logs.logs().remove(0);
    handle
        .log()
        .lock()
        .set_config(changed(small_segments(500), |config| config.retention_bytes = 1));
    for _ in 0..30 {
        append(&mut handle.log().lock(), &Batch::numbered("a", 3)).unwrap();
    }
    // Each time before retention removes a snapshot, a producer fills a segment.
    let log = Arc::clone(&handle);
    let is_appending = Mutex::new(());
    faulty.on_operation(move |operation, path| {
        let is_removal = operation == FsOperation::ChangeEntry
            && path.extension().is_some_and(|suffix| suffix == "snapshot");
        let Ok(_appending) = is_appending.try_lock() else { return };
        if is_removal {
            for _ in 0..5 {
                append(&mut log.log().lock(), &Batch::numbered("b", 3)).unwrap();
            }
        }
    });
    assert!(handle.delete_old_segments(NOW, || 60).unwrap() > 3);
}

/// Three records. Those of partition 0 make its segment long.
fn batch_of(partition: i32) -> Batch {
    Batch::numbered(&"a".repeat(if partition == 0 { 30_000 } else { 1 }), 3).produced_by(7, 0, 0)
}

/// Three logs with records that are not synced.
fn unsynced_logs(volume_sync_logs: usize) -> (FaultyFileSystem, LogManager) {
    let disk = FaultyFileSystem::new(MemoryFileSystem::shared());
    let options = LogManagerOptions {
        fsync: FsyncPolicy::Os,
        recovery_threads: 1,
        volume_sync_logs,
        ..manager_options(1)
    };
    let manager = LogManager::open(
        Arc::new(disk.clone()),
        Path::new("data"),
        options,
        |_| LogConfig::default(),
        NOW,
    )
    .unwrap();
    for partition in 0..3 {
        let name = TopicPartition::new("t", partition);
        let handle =
            manager.get_or_create(&name, Some(TOPIC_ID), LogConfig::default(), NOW).unwrap();
        append(&mut handle.log().lock(), &batch_of(partition)).unwrap();
    }
    (disk, manager)
}

#[test]
fn log_34_many_logs_are_closed_with_two_syncs() {
    // Seven more: of the directory, and two for each of the two checkpoints and the marker.
    for (volume_sync_logs, expected) in [(3, 2 + 7), (4, 3 * 6 + 7)] {
        let (disk, manager) = unsynced_logs(volume_sync_logs);
        let syncs = Arc::new(Mutex::new(0));
        let seen = Arc::clone(&syncs);
        disk.on_operation(move |operation, _| {
            *seen.lock().unwrap() +=
                i32::from(matches!(operation, FsOperation::Sync | FsOperation::SyncDir));
        });
        manager.shutdown().unwrap();
        assert_eq!(*syncs.lock().unwrap(), expected);
    }
}

#[test]
fn log_34_marker_of_a_shutdown_comes_after_all_data() {
    let plans = || (0..4).map(CrashPlan::Torn).chain([CrashPlan::DropUnsynced]);
    for (volume_sync_logs, plan) in
        [3, 4].into_iter().flat_map(|logs| plans().map(move |plan| (logs, plan)))
    {
        for operations in 0.. {
            let (disk, first) = unsynced_logs(volume_sync_logs);
            disk.cut_power_after(operations);
            let is_done = first.shutdown_in_epoch(Some(1)).is_ok();
            drop(first);
            disk.restart(plan).unwrap();
            let fs: SharedFileSystem = Arc::new(disk);
            let next = manager(&fs, Path::new("data")).unwrap();
            let is_clean = next.clean_shutdown_epoch().is_some();
            assert!(is_clean || !is_done, "{plan:?}");
            assert!(!is_clean || next.logs().len() == 3, "{plan:?} after {operations}");
            for handle in next.logs().into_iter().filter(|_| is_clean) {
                let mut log = handle.log().lock();
                let partition = handle.topic_partition().partition;
                assert_eq!(
                    (read_all(&log, 1 << 20).len(), log.integrity()),
                    (3, LogIntegrity::Intact)
                );
                assert!(text(&fs, log.dir().join("leader-epoch-checkpoint")).starts_with("0\n1\n"));
                let has_snapshot = fs.exists(&log.dir().join("00000000000000000003.snapshot"));
                assert_eq!(has_snapshot, partition == 0 || volume_sync_logs == 4);
                assert!(
                    append(&mut log, &batch_of(partition)).unwrap().duplicate,
                    "the producer is known"
                );
            }
            if is_done {
                break;
            }
        }
    }
}

#[test]
fn log_34_failed_sync_of_the_volume_writes_no_marker() {
    let (disk, manager) = unsynced_logs(3);
    // Only the syncs for the logs fail, and those of the checkpoints and the marker would work.
    let switch = disk.clone();
    disk.on_operation(move |_, path| {
        switch.fail_syncs(path.ends_with(".lock") || path.iter().count() > 2);
    });
    assert!(manager.shutdown().is_err());
    assert!(!milena_storage::fs::FileSystem::exists(&disk, Path::new("data/.kafka_cleanshutdown")));
}
