//! A log that changes while a request reads it.

use std::sync::Arc;
use std::thread;
use std::time::Duration;

use bytes::Bytes;
use milena_protocol::ErrorCode;
use milena_protocol::messages::FetchRequest;
use milena_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use milena_protocol::messages::fetch_response::PartitionData;
use milena_protocol::records::{EndTransactionMarker, Seal};
use milena_storage::AppendOrigin;
use milena_storage::fs::{FaultyFileSystem, FsOperation, MemoryFileSystem, SharedFileSystem};
use parking_lot::Mutex;

use super::recreation::{OLD, OTHER, OWN, leader_append, manager, role};
use crate::replica_manager::{LeaderAppend, Partition, ReplicaManager};
use crate::tests::test_cluster::{connect, record};
use crate::{Broker, BrokerConfig};

/// Returns a manager that leads partition 0 of the topic `t`, with the topic's settings.
pub(crate) fn leader_on(disk: &FaultyFileSystem, settings: &[(&str, &str)]) -> ReplicaManager {
    let manager = manager(&(Arc::new(disk.clone()) as SharedFileSystem));
    let settings = settings.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
    manager.configs.set_topic("t", &settings.collect());
    manager.become_leader_or_follower(&[role(OLD, OWN, 0, &[OWN])]);
    manager
}

pub(crate) fn append(partition: &Partition, records: Bytes, origin: AppendOrigin) {
    partition
        .append_and_wait(&LeaderAppend { origin, ..leader_append(records, Duration::ZERO) })
        .unwrap();
}

/// Appends a record of producer 5, and the marker that aborts it.
pub(crate) fn append_aborted(partition: &Partition) {
    let seal = Seal {
        producer_id: 5,
        producer_epoch: 0,
        base_sequence: 0,
        transactional: true,
        ..Seal::default()
    };
    append(partition, record(b"aborted", seal), AppendOrigin::Client);
    let marker =
        EndTransactionMarker { commit: false, coordinator_epoch: 0 }.to_batch(0, 5, 0, Vec::new());
    append(partition, marker.into(), AppendOrigin::Coordinator);
}

/// Runs `change` once, when the next read of batches has started.
pub(crate) fn during_next_read(disk: &FaultyFileSystem, change: impl FnOnce() + Send + 'static) {
    let change = Mutex::new(Some(change));
    disk.on_operation(move |operation, path| {
        if operation == FsOperation::Read && path.extension().is_some_and(|suffix| suffix == "log")
        {
            let change = change.lock().take();
            change.into_iter().for_each(|change| change());
        }
    });
}

/// Lets retention remove all records.
pub(crate) fn expire_all(partition: Arc<Partition>) {
    let reader = partition.reader().clone();
    // A file that is being read cannot be deleted before the read ends.
    thread::spawn(move || partition.log().delete_old_segments(i64::MAX, || i64::MAX));
    while reader.size() > 0 {
        thread::yield_now();
    }
}

/// Fetches an aborted record with `read_committed`, and runs `change` during the read.
async fn fetch_during(change: fn(&ReplicaManager, Arc<Partition>)) -> PartitionData {
    let disk = FaultyFileSystem::new(MemoryFileSystem::shared());
    let config =
        BrokerConfig { file_system: Arc::new(disk.clone()), ..BrokerConfig::new("broker") };
    let broker = Broker::start(config).await.unwrap();
    let manager = Arc::clone(&broker.context().replica_manager);
    manager.become_leader_or_follower(&[role(OLD, OWN, 0, &[OWN])]);
    let partition = manager.partition("t", 0).unwrap();
    append_aborted(&partition);
    during_next_read(&disk, move || change(&manager, partition));
    let partitions = vec![FetchPartition { partition_max_bytes: 1_000, ..Default::default() }];
    let topics = vec![FetchTopic { topic: "t".to_owned(), partitions, ..Default::default() }];
    let request =
        FetchRequest { isolation_level: 1, max_bytes: 1_000, topics, ..Default::default() };
    let mut response = connect(broker.address()).await.unwrap().call(12, &request).await.unwrap();
    response.responses.remove(0).partitions.remove(0)
}

#[tokio::test]
async fn log_70_fetch_during_retention_lists_its_aborts() {
    let data = fetch_during(|_, partition| expire_all(partition)).await;
    assert!(!data.records.unwrap().is_empty());
    assert_eq!(data.aborted_transactions.unwrap().len(), 1);
}

#[tokio::test]
async fn log_70_fetch_during_truncation_is_refused() {
    let data = fetch_during(|manager, partition| {
        manager.become_leader_or_follower(&[role(OLD, OTHER, 1, &[OTHER, OWN])]);
        partition.truncate_to(1, 1, 0).unwrap();
    });
    assert_eq!(data.await.error_code, ErrorCode::NOT_LEADER_OR_FOLLOWER);
}
