//! One partition as leader and as follower.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use bytes::Bytes;
use milena_protocol::messages::fetch_response::EpochEndOffset;
use milena_protocol::records::{BatchBuilder, Seal};
use milena_protocol::{ErrorCode, Uuid};
use milena_storage::fs::{FaultyFileSystem, FsOperation, MemoryFileSystem, SharedFileSystem};
use milena_storage::{PRODUCER_ID_EXPIRATION_MS, TopicPartition};
use tokio::time::timeout;

use super::recreation::{OTHER, OWN, leader_append, manager, records, role, stop_replica};
use super::view::append_aborted;
use crate::configs::DEFAULT_REPLICA_LAG_TIME_MAX;
use crate::replica_manager::purgatory::Waiter;
use crate::replica_manager::replica::{
    AlterPartition, FollowedPartition, FollowerAppend, FollowerFetch, FollowerLogs, SessionClock,
};
use crate::replica_manager::replication::LocalLogs;
use crate::replica_manager::{LeaderAppend, Partition, ReplicaManager};

const TOPIC: Uuid = Uuid([1; 16]);

fn followed(leader_epoch: i32) -> FollowedPartition {
    FollowedPartition { name: TopicPartition::new("t", 0), topic_id: TOPIC, leader_epoch }
}

/// Three records from another leader, starting at `offset`.
fn records_at(offset: i64, high_watermark: i64) -> FollowerAppend {
    let mut bytes = records().to_vec();
    bytes[..8].copy_from_slice(&offset.to_be_bytes());
    FollowerAppend { records: Bytes::from(bytes), high_watermark, log_start_offset: 0 }
}

fn append(partition: &Partition, now: Duration) {
    partition.append_and_wait(&leader_append(records(), now)).unwrap();
}

fn fetch_from(offset: i64) -> FollowerFetch {
    FollowerFetch { replica: OTHER, broker_epoch: 1, offset }
}

/// As after an unclean election: the new leader has neither the records nor their deletion.
#[test]
fn replication_28_replaced_deleted_records_survive_a_kill() {
    let fs = MemoryFileSystem::shared();
    let first = manager(&fs);
    first.become_leader_or_follower(&[role(TOPIC, OWN, 0, &[OWN])]);
    let partition = first.partition("t", 0).unwrap();
    for _ in 0..3 {
        append(&partition, Duration::ZERO);
    }
    assert_eq!(partition.delete_records(7), Ok(7));
    first.logs().checkpoint_log_start_offsets().unwrap();

    first.become_leader_or_follower(&[role(TOPIC, OTHER, 1, &[OTHER, OWN])]);
    let mut logs = LocalLogs(&first);
    logs.truncate_to(&followed(1), 3).unwrap();
    logs.append(&followed(1), records_at(3, 6)).unwrap();
    drop((first, partition));

    let second = manager(&fs);
    second.become_leader_or_follower(&[role(TOPIC, OTHER, 2, &[OTHER, OWN])]);
    let end = LocalLogs(&second).log_end(&followed(2)).unwrap();
    assert_eq!((end.start_offset, end.end_offset), (3, 6));
}

#[test]
fn replication_28_replaced_records_are_dirty_after_a_kill() {
    let fs = MemoryFileSystem::shared();
    let compacted = |manager: &ReplicaManager| {
        let config = [
            ("cleanup.policy", "compact"),
            ("segment.bytes", "1048576"),
            ("min.cleanable.dirty.ratio", "0"),
        ];
        let config = config.map(|(name, value)| (name.to_owned(), value.to_owned()));
        manager.configs.set_topic("t", &config.into());
    };
    let keyed = |offset: i64| {
        let mut batch = BatchBuilder::new(Vec::new());
        // The size forces a new segment for each record.
        batch.append(0, Some(b"key"), Some(&[7; 600_000]), &[]);
        let mut bytes = batch.seal(Seal::default());
        bytes[..8].copy_from_slice(&offset.to_be_bytes());
        FollowerAppend { records: bytes.into(), high_watermark: offset + 1, log_start_offset: 0 }
    };
    let first = manager(&fs);
    compacted(&first);
    first.become_leader_or_follower(&[role(TOPIC, OTHER, 1, &[OTHER, OWN])]);
    let mut logs = LocalLogs(&first);
    (0..6).for_each(|offset| logs.append(&followed(1), keyed(offset)).unwrap());
    first.clean_logs();
    let first_dirty = |manager: &ReplicaManager| {
        let partition = manager.partition("t", 0).unwrap();
        partition.log().log().lock().first_dirty_offset()
    };
    assert_eq!(first_dirty(&first), 5, "all but the active segment");
    logs.truncate_to(&followed(1), 2).unwrap();
    (2..9).for_each(|offset| logs.append(&followed(1), keyed(offset)).unwrap());
    drop(first);
    let second = manager(&fs);
    compacted(&second);
    second.become_leader_or_follower(&[role(TOPIC, OTHER, 2, &[OTHER, OWN])]);
    assert!(first_dirty(&second) <= 2, "{}", first_dirty(&second));
}

#[test]
fn replication_28_state_is_unlocked_while_a_follower_writes() {
    let disk = FaultyFileSystem::new(MemoryFileSystem::shared());
    let fs: SharedFileSystem = Arc::new(disk.clone());
    let manager = manager(&fs);
    manager.become_leader_or_follower(&[role(TOPIC, OTHER, 1, &[OTHER, OWN])]);
    let partition = manager.partition("t", 0).unwrap();
    let operations = Arc::new(AtomicU32::new(0));
    let count = operations.clone();
    disk.on_operation(move |operation: FsOperation, path: &Path| {
        assert!(!partition.state_is_locked(), "{operation:?} {}", path.display());
        count.fetch_add(1, Ordering::Relaxed);
    });
    let mut logs = LocalLogs(&manager);
    logs.append(&followed(1), records_at(0, 3)).unwrap();
    logs.append(&followed(1), records_at(3, 6)).unwrap();
    logs.truncate_to(&followed(1), 3).unwrap();
    logs.truncate_fully_and_start_at(&followed(1), 9).unwrap();
    assert!(operations.load(Ordering::Relaxed) > 10, "{operations:?}");
}

#[test]
fn replication_24_follower_with_an_old_leader_epoch_is_fenced() {
    let manager = manager(&MemoryFileSystem::shared());
    manager.become_leader_or_follower(&[role(TOPIC, OWN, 1, &[OWN, OTHER])]);
    let partition = manager.partition("t", 0).unwrap();
    append(&partition, Duration::ZERO);
    // The role changes between the check of the fetch and its result.
    manager.become_leader_or_follower(&[role(TOPIC, OWN, 2, &[OWN, OTHER])]);
    let fetched =
        |epoch| partition.update_follower_fetch_state(fetch_from(3), epoch, Duration::ZERO);
    assert_eq!(fetched(1), Err(ErrorCode::FENCED_LEADER_EPOCH));
    assert_eq!(partition.high_watermark(), 0);
    assert_eq!(fetched(2), Ok(()));
    assert_eq!(partition.high_watermark(), 3);
}

#[test]
fn replication_24_replaced_append_is_not_acknowledged() {
    let manager = manager(&MemoryFileSystem::shared());
    manager.become_leader_or_follower(&[role(TOPIC, OWN, 0, &[OWN, OTHER])]);
    let partition = manager.partition("t", 0).unwrap();
    let appended = partition.append_and_wait(&leader_append(records(), Duration::ZERO)).unwrap();
    manager.become_leader_or_follower(&[role(TOPIC, OTHER, 1, &[OWN, OTHER])]);
    let mut logs = LocalLogs(&manager);
    logs.truncate_to(&followed(1), 0).unwrap();
    logs.append(&followed(1), records_at(0, 3)).unwrap();
    manager.become_leader_or_follower(&[role(TOPIC, OWN, 2, &[OWN, OTHER])]);
    assert_eq!(
        partition.check_enough_replicas(&appended),
        Some(Err(ErrorCode::NOT_LEADER_OR_FOLLOWER))
    );
}

#[test]
fn replication_24_append_waits_for_its_last_record() {
    let manager = manager(&MemoryFileSystem::shared());
    manager.become_leader_or_follower(&[role(TOPIC, OWN, 0, &[OWN, OTHER])]);
    let partition = manager.partition("t", 0).unwrap();
    let appended = partition.append_and_wait(&leader_append(records(), Duration::ZERO)).unwrap();
    for (offset, outcome) in [(2, None), (3, Some(Ok(())))] {
        partition.update_follower_fetch_state(fetch_from(offset), 0, Duration::ZERO).unwrap();
        assert_eq!(partition.check_enough_replicas(&appended), outcome);
    }
}

#[test]
fn replication_28_response_of_a_former_leader_is_ignored() {
    let manager = manager(&MemoryFileSystem::shared());
    manager.become_leader_or_follower(&[role(TOPIC, OTHER, 2, &[OWN, OTHER])]);
    let mut logs = LocalLogs(&manager);
    logs.append(&followed(2), records_at(0, 0)).unwrap();
    assert_eq!(logs.append(&followed(1), records_at(3, 0)), Err(ErrorCode::FENCED_LEADER_EPOCH));
    assert_eq!(logs.truncate_to(&followed(1), 0), Err(ErrorCode::FENCED_LEADER_EPOCH));
}

/// Before that, ListOffsets could return a lower end offset than the previous leader (KIP-207).
#[test]
fn new_leader_knows_its_high_watermark_after_a_fetch() {
    let manager = manager(&MemoryFileSystem::shared());
    manager.become_leader_or_follower(&[role(TOPIC, OTHER, 0, &[OWN, OTHER])]);
    LocalLogs(&manager).append(&followed(0), records_at(0, 0)).unwrap();
    manager.become_leader_or_follower(&[role(TOPIC, OWN, 1, &[OWN, OTHER])]);
    let partition = manager.partition("t", 0).unwrap();
    assert!(!partition.knows_high_watermark());
    partition.update_follower_fetch_state(fetch_from(3), 1, Duration::ZERO).unwrap();
    assert!(partition.knows_high_watermark());
}

#[test]
fn append_decided_before_a_leader_change_is_rejected() {
    let manager = manager(&MemoryFileSystem::shared());
    let leads = |epoch, leader| {
        manager.become_leader_or_follower(&[role(TOPIC, leader, epoch, &[OWN, OTHER])]);
    };
    leads(1, OWN);
    let partition = manager.partition("t", 0).unwrap();
    let append = |led_since| {
        let append = LeaderAppend { led_since, ..leader_append(records(), Duration::ZERO) };
        partition
            .append_and_wait(&append)
            .map(|appended| appended.led_since)
            .map_err(|refusal| refusal.code)
    };
    leads(2, OWN);
    assert_eq!(append(partition.leads_since()), Ok(1), "the broker was the leader all the time");
    leads(3, OTHER);
    leads(4, OWN);
    assert_eq!(append(Some(1)), Err(ErrorCode::NOT_LEADER_OR_FOLLOWER));
    assert_eq!((append(Some(4)), append(None)), (Ok(4), Ok(4)));
    leads(6, OWN);
    assert_eq!(
        append(Some(4)),
        Err(ErrorCode::NOT_LEADER_OR_FOLLOWER),
        "another broker may have led"
    );
}

#[test]
fn replication_27_append_ignores_a_late_follower() {
    let manager = manager(&MemoryFileSystem::shared());
    let mut roles = role(TOPIC, OWN, 1, &[OWN, OTHER]);
    roles.partitions[0].1.isr = vec![OWN];
    manager.become_leader_or_follower(&[roles]);
    let partition = manager.partition("t", 0).unwrap();
    append(&partition, Duration::ZERO);
    partition.update_follower_fetch_state(fetch_from(0), 1, Duration::ZERO).unwrap();
    append(&partition, Duration::ZERO);
    // The follower has all records of its previous fetch and may join the ISR soon, so the high
    // watermark waits for it.
    partition.update_follower_fetch_state(fetch_from(3), 1, Duration::ZERO).unwrap();
    append(&partition, Duration::ZERO);
    assert_eq!((partition.high_watermark(), partition.reader().log_end_offset()), (6, 9));
    let before = partition.progress(false).bytes;
    append(&partition, DEFAULT_REPLICA_LAG_TIME_MAX * 2);
    assert_eq!(partition.high_watermark(), 12);
    let both = 2 * records().len() as u64;
    assert!(partition.progress(false).bytes - before >= both, "both have become visible");
}

#[test]
fn replication_29_expired_producers_are_removed() {
    let manager = manager(&MemoryFileSystem::shared());
    manager.become_leader_or_follower(&[role(TOPIC, OWN, 1, &[OWN])]);
    let partition = manager.partition("t", 0).unwrap();
    let seal = Seal { producer_id: 5, producer_epoch: 0, base_sequence: 0, ..Seal::default() };
    let mut batch = BatchBuilder::new(Vec::new());
    batch.append(manager.clock.now_ms(), None, Some(b"a"), &[]);
    partition.append_and_wait(&leader_append(batch.seal(seal).into(), Duration::ZERO)).unwrap();
    let is_known = || partition.log().log().lock().producer_state().last_entry(5).is_some();
    manager.remove_expired_producers();
    assert!(is_known());
    manager.clock.set_skew(PRODUCER_ID_EXPIRATION_MS);
    manager.remove_expired_producers();
    assert!(!is_known());
}

#[tokio::test(start_paused = true)]
async fn log_32_broker_failure_wakes_requests_for_all_replicas() {
    let manager = manager(&MemoryFileSystem::shared());
    manager.become_leader_or_follower(&[role(TOPIC, OWN, 1, &[OWN, OTHER])]);
    let partition = manager.partition("t", 0).unwrap();
    let waiter = Arc::new(Waiter::default());
    let _registration = partition.register(&waiter, 7);
    manager.handle_broker_failures(&[OTHER]);
    assert_eq!(timeout(Duration::from_secs(1), waiter.wait_for_changes()).await.unwrap(), [7]);
    assert_eq!(partition.low_watermark(|id| id != OTHER), Ok(0));
}

#[tokio::test]
async fn role_watch_is_notified_for_its_own_topic_only() {
    let manager = manager(&MemoryFileSystem::shared());
    let own = manager.watch_roles("t");
    let other = manager.watch_roles("u");
    manager.become_leader_or_follower(&[role(TOPIC, OWN, 0, &[OWN])]);
    own.notified().await;
    tokio::select! {
        biased;
        () = other.notified() => panic!("no role of `u` has changed"),
        () = std::future::ready(()) => {}
    }
}

#[test]
fn transactions_45_index_without_its_count_is_rebuilt() {
    let fs = MemoryFileSystem::shared();
    let first = manager(&fs);
    first.become_leader_or_follower(&[role(TOPIC, OWN, 0, &[OWN])]);
    append_aborted(&first.partition("t", 0).unwrap());
    first.checkpoint_high_watermarks();
    first.logs().shutdown().unwrap();
    drop(first);
    for suffix in ["txnindex", "hasaborts"] {
        fs.remove_file(&Path::new("logs/t-0/00000000000000000000").with_extension(suffix)).unwrap();
    }
    assert_eq!(manager(&fs).logs().logs()[0].reader().aborted_transactions(0, 2).len(), 1);
}

/// In a controlled shutdown, StopReplica races with the closing of the logs.
#[test]
fn replication_24_stopped_replica_keeps_its_high_watermark() {
    let fs = MemoryFileSystem::shared();
    let first = manager(&fs);
    first.become_leader_or_follower(&[role(TOPIC, OWN, 0, &[OWN])]);
    first
        .partition("t", 0)
        .unwrap()
        .append_and_wait(&leader_append(records(), Duration::ZERO))
        .unwrap();
    stop_replica(&first, false);
    first.close_logs().unwrap();
    drop(first);
    let second = manager(&fs);
    second.become_leader_or_follower(&[role(TOPIC, OTHER, 1, &[OTHER, OWN])]);
    assert_eq!(second.partition("t", 0).unwrap().high_watermark(), 3);
}

/// Returns a leader with three replicas, of which `isr` are in sync.
fn leader_with_min_isr(min_isr: &str, isr: &[i32]) -> (ReplicaManager, Arc<Partition>) {
    let manager = manager(&MemoryFileSystem::shared());
    set_min_isr(&manager, min_isr);
    lead_with_isr(&manager, 0, isr);
    let partition = manager.partition("t", 0).unwrap();
    (manager, partition)
}

fn lead_with_isr(manager: &ReplicaManager, leader_epoch: i32, isr: &[i32]) {
    let mut roles = role(TOPIC, OWN, leader_epoch, &[OWN, OTHER, 3]);
    roles.partitions[0].1.isr = isr.to_vec();
    manager.become_leader_or_follower(&[roles]);
}

fn set_min_isr(manager: &ReplicaManager, min_isr: &str) {
    manager
        .configs
        .set_topic("t", &[("min.insync.replicas".to_owned(), min_isr.to_owned())].into());
    manager.topic_configs_changed("t");
}

#[test]
fn replication_70_high_watermark_follows_the_setting() {
    let (manager, partition) = leader_with_min_isr("2", &[OWN]);
    append(&partition, Duration::ZERO);
    assert_eq!(partition.high_watermark(), 0);
    set_min_isr(&manager, "1");
    assert_eq!(partition.high_watermark(), 3);
    set_min_isr(&manager, "2");
    append(&partition, Duration::ZERO);
    assert_eq!(partition.high_watermark(), 3);
}

/// Coordinators answer by the same high watermark.
#[test]
fn replication_70_isr_shrink_acknowledges_no_single_copy() {
    let (manager, partition) = leader_with_min_isr("2", &[OWN, OTHER]);
    let appended = partition.append_and_wait(&leader_append(records(), Duration::ZERO)).unwrap();
    lead_with_isr(&manager, 1, &[OWN]);
    assert_eq!((partition.high_watermark(), partition.check_enough_replicas(&appended)), (0, None));
    assert!(partition.knows_high_watermark(), "no other leader has returned a higher one");
    lead_with_isr(&manager, 2, &[OWN, OTHER]);
    partition.update_follower_fetch_state(fetch_from(3), 2, Duration::ZERO).unwrap();
    assert_eq!(partition.check_enough_replicas(&appended), Some(Ok(())));
}

#[test]
fn requests_are_checked_against_the_leader_epoch() {
    let manager = manager(&MemoryFileSystem::shared());
    manager.become_leader_or_follower(&[role(TOPIC, OWN, 3, &[OWN, OTHER])]);
    let partition = manager.partition("t", 0).unwrap();
    let fenced = Err(ErrorCode::FENCED_LEADER_EPOCH);
    let unknown = Err(ErrorCode::UNKNOWN_LEADER_EPOCH);
    assert_eq!(
        [-1, 0, 2, 3, 4].map(|epoch| partition.check_leader(epoch)),
        [Ok(()), fenced, fenced, Ok(()), unknown]
    );
    assert_eq!(
        (partition.leader(), partition.leader_epoch(), partition.leads_since()),
        ((OWN, 3), 3, Some(3))
    );
    assert_eq!([OTHER, 3].map(|replica| partition.is_in_sync(replica)), [true, false]);

    manager.become_leader_or_follower(&[role(TOPIC, OWN, 4, &[OWN, OTHER])]);
    assert_eq!(partition.leads_since(), Some(3));
    manager.become_leader_or_follower(&[role(TOPIC, OTHER, 5, &[OWN, OTHER])]);
    assert_eq!(
        (partition.check_leader(5), partition.leads_since()),
        (Err(ErrorCode::NOT_LEADER_OR_FOLLOWER), None)
    );
    assert_eq!(partition.low_watermark(|_| true), Err(ErrorCode::NOT_LEADER_OR_FOLLOWER));
}

#[test]
fn leader_finds_the_offsets_of_its_epochs() {
    let manager = manager(&MemoryFileSystem::shared());
    for epoch in [0, 2, 5] {
        manager.become_leader_or_follower(&[role(TOPIC, OWN, epoch, &[OWN])]);
        append(&manager.partition("t", 0).unwrap(), Duration::ZERO);
    }
    let partition = manager.partition("t", 0).unwrap();
    assert_eq!(
        [0, 3, 5, 6].map(|epoch| partition.end_offset_for_epoch(epoch)),
        [(0, 3), (2, 6), (5, 9), (-1, -1)]
    );
    assert_eq!([2, 3, 9].map(|offset| partition.epoch_for_offset(offset)), [0, 2, 5]);
    let diverging = |(epoch, offset)| {
        partition.diverging_epoch(epoch, offset).map(|end| (end.epoch, end.end_offset))
    };
    assert_eq!(
        [(-1, 4), (0, 3), (0, 4), (1, 2)].map(diverging),
        [None, None, Some((0, 3)), Some((0, 3))]
    );
    assert_eq!((partition.last_stable_offset(), partition.delete_records(-1)), (9, Ok(9)));
    assert_eq!(partition.low_watermark(|_| true), Ok(9));
}

#[test]
fn waiting_append_fails_when_its_partition_is_given_up() {
    for (give_up, code) in [
        (Partition::stop as fn(&Partition), ErrorCode::NOT_LEADER_OR_FOLLOWER),
        (Partition::go_offline, ErrorCode::KAFKA_STORAGE_ERROR),
    ] {
        let (_manager, partition) = leader_with_min_isr("1", &[OWN, OTHER]);
        let appended =
            partition.append_and_wait(&leader_append(records(), Duration::ZERO)).unwrap();
        let events = partition.progress(false).events;
        give_up(&partition);
        assert_eq!(
            (partition.check_enough_replicas(&appended), partition.leads_since()),
            (Some(Err(code)), None)
        );
        assert!(partition.progress(false).events > events, "waiting fetches look again");
    }
}

#[test]
fn follower_that_is_given_up_accepts_no_records() {
    for give_up in [Partition::stop, Partition::go_offline, Partition::stop_following] {
        let manager = manager(&MemoryFileSystem::shared());
        manager.become_leader_or_follower(&[role(TOPIC, OTHER, 1, &[OTHER, OWN])]);
        let partition = manager.partition("t", 0).unwrap();
        give_up(&partition);
        assert_eq!(
            partition.append_as_follower(1, records_at(0, 3), 0),
            Err(ErrorCode::FENCED_LEADER_EPOCH)
        );
    }
}

#[test]
fn follower_moves_its_start_with_the_leader() {
    let manager = manager(&MemoryFileSystem::shared());
    manager.become_leader_or_follower(&[role(TOPIC, OTHER, 1, &[OTHER, OWN])]);
    let partition = manager.partition("t", 0).unwrap();
    assert!(partition.follower_append_may_wait(&records(), 0), "an empty log may have to restart");
    partition
        .append_as_follower(1, FollowerAppend { log_start_offset: 2, ..records_at(0, 3) }, 0)
        .unwrap();
    assert_eq!(partition.log_end().start_offset, 2);
    assert!(!partition.follower_append_may_wait(&records_at(3, 3).records, 0));
    partition.truncate_fully_and_start_at(1, 20, 0).unwrap();
    let end = partition.log_end();
    assert_eq!((end.start_offset, end.end_offset, end.high_watermark), (20, 20, 20));
}

/// A fetch with fetch.min.bytes waits for these counters.
#[test]
fn progress_counts_the_bytes_that_each_reader_can_fetch() {
    let size = records().len() as u64;
    let bytes = |partition: &Partition| {
        [true, false].map(|is_follower| partition.progress(is_follower).bytes)
    };
    let (_manager, alone) = leader_with_min_isr("1", &[OWN]);
    append(&alone, Duration::ZERO);
    assert_eq!(bytes(&alone), [size, size]);

    let (_manager, replicated) = leader_with_min_isr("1", &[OWN, OTHER]);
    append(&replicated, Duration::ZERO);
    assert_eq!(bytes(&replicated), [size, 0]);
    replicated.update_follower_fetch_state(fetch_from(3), 0, Duration::ZERO).unwrap();
    assert!(
        bytes(&replicated).iter().all(|bytes| *bytes > i32::MAX as u64),
        "enough for any fetch"
    );
}

#[test]
fn replication_25_idle_follower_is_in_sync_only_in_its_session() {
    for has_left in [false, true] {
        let (_manager, partition) = leader_with_min_isr("1", &[OWN, OTHER]);
        let session = Arc::new(SessionClock::default());
        let later = DEFAULT_REPLICA_LAG_TIME_MAX * 9;
        partition.update_follower_fetch_state(fetch_from(0), 0, Duration::ZERO).unwrap();
        partition.set_follower_idle(OTHER, &session);
        if has_left {
            partition.end_follower_session(OTHER);
        }
        session.set(later);
        append(&partition, later);
        partition.maybe_shrink_isr(later);
        let shrink = AlterPartition { leader_epoch: 0, partition_epoch: 0, isr: vec![(OWN, -1)] };
        assert_eq!(partition.is_pending(&shrink), has_left);
    }
}

#[test]
fn log_32_low_watermark_waits_for_the_followers() {
    let (_manager, partition) = leader_with_min_isr("1", &[OWN]);
    append(&partition, Duration::ZERO);
    assert_eq!(partition.delete_records(3), Ok(3));
    for start in [1, 3] {
        partition.update_follower_log_start(OTHER, start);
        assert_eq!(partition.low_watermark(|id| id == OTHER), Ok(start));
    }
}

#[test]
fn log_32_only_a_purely_compacted_topic_refuses_a_deletion() {
    for (policy, expected) in [
        ("compact", Err(ErrorCode::POLICY_VIOLATION)),
        ("compact,delete", Ok(0)),
        ("delete", Ok(0)),
        ("", Ok(0)),
    ] {
        let (manager, partition) = leader_with_min_isr("1", &[OWN]);
        manager.configs.set_topic("t", &[("cleanup.policy".to_owned(), policy.to_owned())].into());
        manager.topic_configs_changed("t");
        assert_eq!(partition.delete_records(0), expected, "{policy}");
    }
}

#[test]
fn registration_belongs_to_one_partition() {
    let [(_first, own), (_second, other)] = [(); 2].map(|()| leader_with_min_isr("1", &[OWN]));
    let registration = own.register(&Arc::default(), 0);
    assert!(own.has_registered(&registration) && !other.has_registered(&registration));
}

/// The follower has three records in each of the epochs 1, 3 and 5.
#[test]
fn replication_28_follower_truncates_to_the_common_epoch() {
    for (epoch, end_offset, expected) in [(3, 9, 6), (3, 3, 3), (4, 3, 6), (5, 99, 9), (0, 0, 0)] {
        let manager = manager(&MemoryFileSystem::shared());
        for epoch in [1, 3, 5] {
            manager.become_leader_or_follower(&[role(TOPIC, OWN, epoch, &[OWN, OTHER])]);
            append(&manager.partition("t", 0).unwrap(), Duration::ZERO);
        }
        manager.become_leader_or_follower(&[role(TOPIC, OTHER, 6, &[OWN, OTHER])]);
        let partition = manager.partition("t", 0).unwrap();
        partition.truncate(6, &EpochEndOffset { epoch, end_offset }, 0).unwrap();
        assert_eq!(partition.log_end().end_offset, expected, "epoch {epoch} ends at {end_offset}");
    }
}
