//! More partitions than the limit of open files.

use std::sync::Arc;

use milena_broker::{Broker, BrokerConfig};
use milena_protocol::ErrorCode;
use milena_protocol::messages::{CreatableTopic, CreateTopicsRequest, DescribeLogDirsRequest};
use milena_storage::fs::{FaultyFileSystem, MemoryFileSystem};

use crate::support::{Client, batch};

const PARTITIONS: i32 = 150;

/// A disk on which the broker may keep `max` log files open, and the process twice as many files.
fn disk_with_file_limit(max: usize) -> (FaultyFileSystem, BrokerConfig) {
    let disk = FaultyFileSystem::new(MemoryFileSystem::shared());
    disk.limit_open_files(Some(2 * max));
    let file_system = Arc::new(disk.clone());
    let mut config = BrokerConfig::new("data");
    config.file_system = file_system;
    config.max_open_log_files = Some(max);
    (disk, config)
}

async fn expect_records(client: &mut Client, values: &[&str]) {
    for partition in 0..PARTITIONS {
        let found = client.read_all("t", partition, 0).await;
        let found: Vec<&str> = found.iter().map(|(_, value)| value.as_str()).collect();
        assert_eq!(found, values, "partition {partition}");
    }
}

#[tokio::test]
async fn more_partitions_than_open_files_survive_a_kill() {
    let (disk, config) = disk_with_file_limit(12);
    let broker = Broker::start(config.clone()).await.unwrap();
    let mut client = Client::to(&broker).await;
    client.create_topic("t", PARTITIONS, &[]).await;
    for value in ["one", "two"] {
        for partition in 0..PARTITIONS {
            let produced = client.produce("t", partition, batch(&[value])).await;
            assert_eq!(produced.error_code, ErrorCode::NONE, "partition {partition}");
        }
    }
    expect_records(&mut client, &["one", "two"]).await;
    // Like a kill -9.
    drop(broker);
    let broker = Broker::start(config.clone()).await.unwrap();
    let mut client = Client::to(&broker).await;
    expect_records(&mut client, &["one", "two"]).await;
    assert_eq!(client.produce("t", PARTITIONS - 1, batch(&["three"])).await.base_offset, 2);
    broker.shutdown().await.unwrap();
    let broker = Broker::start(config).await.unwrap();
    assert_eq!(Client::to(&broker).await.read_all("t", PARTITIONS - 1, 0).await.len(), 3);
    assert!(disk.open_files() <= 12, "{}", disk.open_files());
}

#[tokio::test]
async fn broker_recovers_after_a_lack_of_file_descriptors() {
    let (disk, config) = disk_with_file_limit(12);
    let broker = Broker::start(config).await.unwrap();
    let mut client = Client::to(&broker).await;
    client.create_topic("t", 20, &[]).await;
    assert_eq!(client.produce("t", 0, batch(&["one"])).await.error_code, ErrorCode::NONE);

    disk.limit_open_files(Some(0));
    let topic = CreatableTopic {
        name: "new".to_owned(),
        num_partitions: 1,
        replication_factor: 1,
        ..Default::default()
    };
    let create = CreateTopicsRequest { topics: vec![topic], ..Default::default() };
    let refused = client.call(7, &create).await.topics[0].clone();
    assert_ne!(refused.error_code, ErrorCode::NONE);
    let reason = refused.error_message.unwrap();
    assert!(reason.contains(if cfg!(windows) { "(os error 4)" } else { "open files" }), "{reason}");
    assert_eq!(
        client.produce("t", 0, batch(&["rejected"])).await.error_code,
        ErrorCode::KAFKA_STORAGE_ERROR
    );

    disk.limit_open_files(None);
    assert_eq!(client.produce("t", 0, batch(&["two"])).await.base_offset, 1);
    let log_dirs = client.call(4, &DescribeLogDirsRequest::default()).await;
    assert_eq!(
        log_dirs.results[0].error_code,
        ErrorCode::NONE,
        "a lack of descriptors is not a disk failure"
    );
    assert_eq!(client.call(7, &create).await.topics[0].error_code, ErrorCode::NONE);
    assert_eq!(client.produce("new", 0, batch(&["three"])).await.error_code, ErrorCode::NONE);
}
