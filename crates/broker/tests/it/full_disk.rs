//! With a completely full disk, a broker still starts and deletes topics, and retention still runs.

use std::sync::Arc;

use milena_broker::{Broker, BrokerConfig};
use milena_protocol::ErrorCode;
use milena_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use milena_protocol::messages::{DeleteTopicsRequest, IncrementalAlterConfigsRequest};
use milena_storage::fs::{
    DiskFaults, FaultyFileSystem, FsOperation, MemoryFileSystem, SharedFileSystem,
};

use crate::support::{Client, SOON, batch};

/// More than the free space that a broker needs before it accepts records again.
const MEGABYTES: usize = 12;

async fn start(disk: &SharedFileSystem) -> (Broker, Client) {
    let mut config = BrokerConfig::new("data");
    config.file_system = Arc::clone(disk);
    let broker = Broker::start(config).await.unwrap();
    let client = Client::to(&broker).await;
    (broker, client)
}

async fn fill(client: &mut Client, topic: &str) {
    for _ in 0..MEGABYTES {
        let produced = client.produce(topic, 0, batch(&[&"x".repeat(1_000_000)])).await;
        assert_eq!(produced.error_code, ErrorCode::NONE);
    }
}

/// Produces until the broker accepts a record.
async fn produce_until_accepted(client: &mut Client, topic: &str) -> i64 {
    let taken = async {
        loop {
            let produced = client.produce(topic, 0, batch(&["b"])).await;
            if produced.error_code.is_ok() {
                return produced.base_offset;
            }
        }
    };
    tokio::time::timeout(SOON, taken).await.expect("the broker accepts no records")
}

#[tokio::test]
async fn deleting_a_topic_frees_space_on_a_full_disk() {
    let faults = DiskFaults::default();
    let disk = faults.wrap(MemoryFileSystem::shared());
    let (broker, mut client) = start(&disk).await;
    for topic in ["large", "small"] {
        client.create_topic(topic, 1, &[]).await;
    }
    fill(&mut client, "large").await;
    assert_eq!(client.produce("small", 0, batch(&["a"])).await.error_code, ErrorCode::NONE);
    faults.set_full(true);
    drop((broker, client));

    let (_broker, mut client) = start(&disk).await;
    assert_eq!(
        client.produce("small", 0, batch(&["b"])).await.error_code,
        ErrorCode::KAFKA_STORAGE_ERROR
    );
    let delete = DeleteTopicsRequest {
        topic_names: vec!["large".to_owned()],
        timeout_ms: 60_000,
        ..Default::default()
    };
    assert_eq!(client.call(5, &delete).await.responses[0].error_code, ErrorCode::NONE);
    let offset = produce_until_accepted(&mut client, "small").await;
    assert_eq!(client.read_all("small", 0, 0).await[0], (0, "a".to_owned()));
    assert_eq!(offset, 1);
}

#[tokio::test]
async fn broker_starts_when_the_disk_fills_up_during_the_start() {
    let inner = FaultyFileSystem::new(MemoryFileSystem::shared());
    let faults = DiskFaults::default();
    let disk = faults.wrap(Arc::new(inner.clone()));
    // The file with the address of the broker is written last.
    inner.on_operation(move |operation, path| {
        if operation == FsOperation::Open && path.to_string_lossy().contains("milena.json") {
            faults.set_full(true);
        }
    });
    let (broker, _client) = start(&disk).await;
    assert!(disk.exists(&broker.data_dir().join("milena.json")));
}

#[tokio::test]
async fn broker_starts_without_its_address_file_when_no_space_is_left() {
    let memory = MemoryFileSystem::shared();
    let faults = DiskFaults::default();
    let inner = FaultyFileSystem::new(Arc::clone(&memory));
    let disk = faults.wrap(Arc::new(inner.clone()));
    inner.on_operation(move |operation, path| {
        if operation == FsOperation::Open && path.to_string_lossy().contains("milena.json") {
            // Bypass the wrapper, which would count the space as free.
            _ = memory.remove_file("data/.reserve".as_ref());
            faults.set_full(true);
        }
    });
    let (broker, _client) = start(&disk).await;
    assert!(!disk.exists(&broker.data_dir().join("milena.json")));
}

#[tokio::test]
async fn metrics_07_failed_disk_makes_partitions_offline() {
    let faults = DiskFaults::default();
    let (broker, mut client) = start(&faults.wrap(MemoryFileSystem::shared())).await;
    client.create_topic("t", 2, &[]).await;
    assert_eq!(broker.metrics().await.get("OfflinePartitionsCount"), Some(0.0));
    faults.set_full(true);
    assert_eq!(
        client.produce("t", 0, batch(&["a"])).await.error_code,
        ErrorCode::KAFKA_STORAGE_ERROR
    );
    let counted =
        async { while broker.metrics().await.get("OfflinePartitionsCount") != Some(2.0) {} };
    tokio::time::timeout(SOON, counted).await.expect("the partitions are not counted");
}

#[tokio::test]
async fn retention_frees_space_on_a_full_disk() {
    let faults = DiskFaults::default();
    let disk = faults.wrap(MemoryFileSystem::shared());
    let (_broker, mut client) = start(&disk).await;
    // Without a full disk, retention would run only after five minutes.
    client.create_topic("t", 1, &[("segment.bytes", "1048576"), ("retention.bytes", "0")]).await;
    fill(&mut client, "t").await;
    faults.set_full(true);
    assert_eq!(
        client.produce("t", 0, batch(&["a"])).await.error_code,
        ErrorCode::KAFKA_STORAGE_ERROR
    );
    assert_eq!(produce_until_accepted(&mut client, "t").await, MEGABYTES as i64);
}

#[tokio::test]
async fn retention_can_be_lowered_on_a_full_disk() {
    let faults = DiskFaults::default();
    let disk = faults.wrap(MemoryFileSystem::shared());
    let (_broker, mut client) = start(&disk).await;
    client.create_topic("t", 1, &[("segment.bytes", "1048576")]).await;
    client.create_topic("expired", 1, &[("retention.bytes", "0")]).await;
    fill(&mut client, "t").await;
    assert_eq!(client.produce("expired", 0, batch(&["a"])).await.error_code, ErrorCode::NONE);
    faults.set_full(true);
    // When this segment is deleted, the broker has recovered its logs with the old settings.
    let recovered = async {
        while disk.exists("data/logs/expired-0/00000000000000000000.log".as_ref()) {
            client.produce("t", 0, batch(&["a"])).await;
        }
    };
    tokio::time::timeout(SOON, recovered).await.unwrap();
    assert_eq!(
        client.produce("t", 0, batch(&["a"])).await.error_code,
        ErrorCode::KAFKA_STORAGE_ERROR
    );

    let setting = AlterableConfig {
        name: "retention.bytes".into(),
        value: Some("0".into()),
        ..Default::default()
    };
    let topic = AlterConfigsResource {
        resource_type: 2,
        resource_name: "t".into(),
        configs: vec![setting],
    };
    let alter = IncrementalAlterConfigsRequest { resources: vec![topic], ..Default::default() };
    assert_eq!(client.call(1, &alter).await.responses[0].error_code, ErrorCode::NONE);
    assert_eq!(produce_until_accepted(&mut client, "t").await, MEGABYTES as i64);
}
