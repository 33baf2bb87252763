//! A topic that is deleted and recreated with the same name.

use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use milena_protocol::records::{BatchBuilder, Seal};
use milena_protocol::{ErrorCode, Uuid};
use milena_storage::checkpoint::MetaProperties;
use milena_storage::fs::{MemoryFileSystem, SharedFileSystem};
use milena_storage::{AppendOrigin, LogConfig, LogManager, LogManagerOptions, TopicPartition};

use crate::cluster_state::{ClusterState, PartitionRegistration};
use crate::configs::SharedConfigs;
use crate::replica_manager::replica::{FollowedPartition, FollowerAppend, FollowerLogs};
use crate::replica_manager::replication::LocalLogs;
use crate::replica_manager::{
    LeaderAndIsrTopic, LeaderAppend, ReplicaManager, StopReplica, StopReplicaPartition,
    StopReplicaTopic,
};
use crate::tasks::Clock;

pub(super) const OWN: i32 = 1;
pub(super) const OTHER: i32 = 2;
pub(super) const OLD: Uuid = Uuid([1; 16]);
const NEW: Uuid = Uuid([2; 16]);

pub(super) fn manager(fs: &SharedFileSystem) -> ReplicaManager {
    let meta_properties =
        MetaProperties { cluster_id: "c".to_owned(), node_id: OWN, directory_id: Uuid([9; 16]) };
    let options = LogManagerOptions::new(meta_properties);
    let logs =
        LogManager::open(fs.clone(), Path::new("logs"), options, |_| LogConfig::default(), 0)
            .unwrap();
    ReplicaManager::new(OWN, logs, LogConfig::default(), SharedConfigs::default(), Clock::default())
}

/// LeaderAndIsr for partition 0 of topic `t`.
pub(super) fn role(
    id: Uuid,
    leader: i32,
    leader_epoch: i32,
    replicas: &[i32],
) -> LeaderAndIsrTopic {
    let state = PartitionRegistration {
        leader,
        leader_epoch,
        partition_epoch: leader_epoch,
        ..PartitionRegistration::new(replicas.to_vec(), |_| true)
    };
    LeaderAndIsrTopic { name: "t".into(), id, partitions: vec![(0, state)] }
}

fn delete(manager: &ReplicaManager) {
    stop_replica(manager, true);
}

pub(super) fn stop_replica(manager: &ReplicaManager, delete: bool) {
    let partition = StopReplicaPartition { partition: 0, leader_epoch: -2, delete };
    let topic = StopReplicaTopic { name: "t".into(), partitions: vec![partition] };
    manager.stop_replicas(&StopReplica { topics: vec![topic] });
}

pub(super) fn records() -> Bytes {
    let mut batch = BatchBuilder::new(Vec::new());
    for value in [b"a", b"b", b"c"] {
        batch.append(Clock::default().now_ms(), None, Some(value), &[]);
    }
    batch.seal(Seal::default()).into()
}

/// A producer's append with acks=1.
pub(super) fn leader_append(records: Bytes, now: Duration) -> LeaderAppend {
    let origin = AppendOrigin::Client;
    let now_ms = Clock::default().now_ms();
    LeaderAppend { records, origin, check: None, led_since: None, acks_all: false, now_ms, now }
}

#[test]
fn field_10_follower_rejects_fetched_records_of_a_deleted_topic() {
    let manager = manager(&MemoryFileSystem::shared());
    let followed = |topic_id| FollowedPartition {
        name: TopicPartition::new("t", 0),
        topic_id,
        leader_epoch: 0,
    };
    let append = || FollowerAppend { records: records(), high_watermark: 0, log_start_offset: 0 };
    manager.become_leader_or_follower(&[role(OLD, OTHER, 0, &[OTHER, OWN])]);
    delete(&manager);
    // Same leader, same leader epoch. A response for the old topic is still being processed.
    manager.become_leader_or_follower(&[role(NEW, OTHER, 0, &[OTHER, OWN])]);
    let mut logs = LocalLogs(&manager);
    assert_eq!(logs.append(&followed(OLD), append()), Err(ErrorCode::UNKNOWN_TOPIC_ID));
    assert_eq!(logs.truncate_to(&followed(OLD), 0), Err(ErrorCode::UNKNOWN_TOPIC_ID));
    assert_eq!(
        logs.truncate_fully_and_start_at(&followed(OLD), 7),
        Err(ErrorCode::UNKNOWN_TOPIC_ID)
    );
    assert_eq!(logs.log_end(&followed(NEW)).unwrap().end_offset, 0);
    assert_eq!(logs.append(&followed(NEW), append()), Ok(()));
    assert_eq!(logs.log_end(&followed(NEW)).unwrap().end_offset, 3);
}

#[test]
fn field_10_recreated_topic_ignores_the_old_high_watermark() {
    let fs = MemoryFileSystem::shared();
    let first = manager(&fs);
    let append = |manager: &ReplicaManager| {
        let partition = manager.partition("t", 0).unwrap();
        partition.append_and_wait(&leader_append(records(), Duration::ZERO)).unwrap();
        partition.high_watermark()
    };
    first.become_leader_or_follower(&[role(OLD, OWN, 0, &[OWN])]);
    assert_eq!(append(&first), 3);
    first.checkpoint_high_watermarks();
    delete(&first);
    first.become_leader_or_follower(&[role(NEW, OWN, 0, &[OWN, OTHER])]);
    assert_eq!(append(&first), 0, "the other replica has not fetched yet");
    // The broker dies before it writes replication-offset-checkpoint again.
    drop(first);
    let second = manager(&fs);
    second.become_leader_or_follower(&[role(NEW, OWN, 1, &[OWN, OTHER])]);
    let partition = second.partition_of("t", NEW, 0).unwrap();
    assert_eq!((partition.log_end().end_offset, partition.high_watermark()), (3, 0));
    assert_eq!(second.partition_of("t", OLD, 0).err(), Some(ErrorCode::UNKNOWN_TOPIC_ID));
}

#[test]
fn field_10_empty_update_of_a_deleted_topic_keeps_the_new_one() {
    let manager = manager(&MemoryFileSystem::shared());
    manager.become_leader_or_follower(&[role(NEW, OWN, 0, &[OWN])]);
    let nothing = LeaderAndIsrTopic { partitions: Vec::new(), ..role(OLD, OWN, 0, &[OWN]) };
    manager.become_leader_or_follower(&[nothing]);
    assert!(manager.partition_of("t", NEW, 0).is_ok());
}

/// The topic was deleted after a restarted broker registered, and before the controller sent it any
/// roles.
#[test]
fn field_10_log_of_a_deleted_topic_is_removed_before_any_role() {
    let fs = MemoryFileSystem::shared();
    let first = manager(&fs);
    first.become_leader_or_follower(&[role(OLD, OTHER, 0, &[OTHER, OWN])]);
    drop(first);
    let second = manager(&fs);
    assert_eq!((second.partitions().len(), second.logs().logs().len()), (0, 1));
    second.remove_stray_logs(&ClusterState::new("c".to_owned()));
    assert!(second.logs().logs().is_empty());
    second.become_leader_or_follower(&[role(NEW, OWN, 0, &[OWN])]);
    assert!(second.partition_of("t", NEW, 0).is_ok());
}
