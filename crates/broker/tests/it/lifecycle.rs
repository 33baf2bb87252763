//! Starting, stopping, killing and joining brokers, and the data that is left afterwards.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use milena_broker::config::{FsyncPolicy, ListenerConfig};
use milena_broker::discovery::{DataDirState, StartedOrJoined, running};
use milena_broker::{Broker, BrokerConfig, BrokerError};
use milena_protocol::ErrorCode;
use milena_protocol::messages::{DescribeLogDirsRequest, MetadataRequest};
use milena_storage::fs::{DiskFaults, MemoryFileSystem};

use crate::support::{Client, SOON, batch, config_on, start};

#[tokio::test]
async fn log_31_acknowledged_records_survive_kills_and_shutdowns() {
    let dir = tempfile::tempdir().unwrap();
    let mut expected = Vec::new();
    let mut cluster_id = None;
    let mut epochs = Vec::new();
    for (round, fsync) in [
        FsyncPolicy::Os,
        FsyncPolicy::EveryBatch,
        FsyncPolicy::Interval(Duration::from_secs(1)),
        FsyncPolicy::Os,
    ]
    .into_iter()
    .enumerate()
    {
        let mut config = BrokerConfig::new(dir.path());
        config.fsync = fsync;
        let broker = Broker::start(config).await.unwrap();
        let mut client = Client::to(&broker).await;
        if round == 0 {
            client.create_topic("t", 1, &[]).await;
        }
        let topic = client.metadata(&["t"]).await.topics[0].clone();
        epochs.push(topic.partitions[0].leader_epoch);
        assert_eq!(*cluster_id.get_or_insert(broker.cluster_id()), broker.cluster_id());
        for number in 0..20 {
            let value = format!("round {round}, record {number}");
            let response = client.produce("t", 0, batch(&[&value])).await;
            assert_eq!(
                (response.error_code, response.base_offset),
                (ErrorCode::NONE, expected.len() as i64)
            );
            expected.push((response.base_offset, value));
        }
        assert_eq!(client.read_all("t", 0, 0).await, expected);
        if round % 2 == 0 {
            drop(broker);
        } else {
            broker.shutdown().await.unwrap();
        }
    }
    assert!(
        epochs.is_sorted_by(|one, next| one < next),
        "each start has a new leader epoch: {epochs:?}"
    );
    let broker = start(dir.path()).await;
    let mut client = Client::to(&broker).await;
    assert_eq!(client.read_all("t", 0, 0).await, expected);
    // The indexes were rebuilt too: a fetch from the middle finds its record.
    assert_eq!(client.read_all("t", 0, 55).await, expected[55..]);
}

#[tokio::test]
async fn log_32_retention_increases_the_log_start_offset() {
    let dir = tempfile::tempdir().unwrap();
    let mut config = BrokerConfig::new(dir.path());
    config.retention_check_interval = Duration::from_millis(20);
    let broker = Broker::start(config).await.unwrap();
    let mut client = Client::to(&broker).await;
    client
        .create_topic("t", 1, &[("segment.bytes", "1048576"), ("retention.bytes", "1048576")])
        .await;
    let large = "x".repeat(400_000);
    for _ in 0..10 {
        assert_eq!(client.produce("t", 0, batch(&[&large])).await.error_code, ErrorCode::NONE);
    }
    // Each segment has two records, and the two newest segments are kept. The loop ends when
    // retention has deleted the other ones.
    let start = 6;
    while client.list_offset("t", 0, -2).await.1 < start {}
    assert_eq!(client.list_offset("t", 0, -1).await.1, 10);
    assert_eq!(client.fetch("t", 0, start - 1).await.error_code, ErrorCode::OFFSET_OUT_OF_RANGE);
    assert_eq!(client.fetch("t", 0, start).await.error_code, ErrorCode::NONE);
}

#[tokio::test]
async fn restarted_broker_has_the_same_port_and_topics() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path()).await;
    let port = broker.address().port();
    let mut client = Client::to(&broker).await;
    client.create_topic("kept", 3, &[("retention.ms", "12345")]).await;
    client.create_topic("gone", 1, &[]).await;
    let id = client.metadata(&["kept"]).await.topics[0].topic_id;
    let delete = milena_protocol::messages::DeleteTopicsRequest {
        topic_names: vec!["gone".to_owned()],
        timeout_ms: 60_000,
        ..Default::default()
    };
    client.call(5, &delete).await;
    drop(broker);

    let broker = Broker::start(config_on(dir.path(), port)).await.unwrap();
    assert_eq!(broker.address().port(), port);
    let response = Client::to(&broker)
        .await
        .call(12, &MetadataRequest { topics: None, ..Default::default() })
        .await;
    assert_eq!(response.topics.len(), 1);
    assert_eq!((response.topics[0].topic_id, response.topics[0].partitions.len()), (id, 3));
}

#[tokio::test]
async fn log_of_a_deleted_topic_is_removed_at_the_next_start() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path()).await;
    Client::to(&broker).await.create_topic("t", 2, &[]).await;
    broker.shutdown().await.unwrap();
    // The state after a crash between the decision to delete the topic and the deletion of its
    // logs.
    edit_state(dir.path(), |state| {
        state["deleting"] = state["topics"].take();
        state["topics"] = serde_json::json!({});
    })
    .await;

    let broker = start(dir.path()).await;
    assert!(logs_of(dir.path(), "t").is_empty());
    Client::to(&broker).await.create_topic("t", 1, &[]).await;
}

/// Edits the saved state of a stopped broker.
async fn edit_state(dir: &Path, edit: impl Fn(&mut serde_json::Value)) {
    // After a torn line, a start writes the whole state into the snapshot.
    let log = dir.join("controller.log");
    std::fs::write(&log, std::fs::read_to_string(&log).unwrap() + "torn").unwrap();
    start(dir).await.shutdown().await.unwrap();
    std::fs::write(&log, "").unwrap();
    let path = dir.join("controller.json");
    let mut file: serde_json::Value =
        serde_json::from_slice(&std::fs::read(&path).unwrap()).unwrap();
    edit(&mut file["state"]);
    std::fs::write(&path, file.to_string()).unwrap();
}

/// The log directories of a topic, including deleted and stray ones.
fn logs_of(dir: &Path, topic: &str) -> Vec<String> {
    let entries = std::fs::read_dir(dir.join("logs")).unwrap();
    let names = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap());
    let mut found: Vec<_> = names
        .filter(|name| {
            name.starts_with(&format!("{topic}-")) || name.starts_with(&format!("{topic}."))
        })
        .collect();
    found.sort();
    found
}

#[tokio::test]
async fn log_of_an_unknown_topic_is_kept_as_a_stray() {
    let dir = tempfile::tempdir().unwrap();
    // Twice: the stray log of the second topic must not replace the first one.
    for strays in 1..3 {
        let broker = start(dir.path()).await;
        let mut client = Client::to(&broker).await;
        client.create_topic("lost", 1, &[]).await;
        client.produce("lost", 0, batch(&["precious"])).await;
        broker.shutdown().await.unwrap();
        edit_state(dir.path(), |state| state["topics"] = serde_json::json!({})).await;
        drop(start(dir.path()).await);
        let kept = logs_of(dir.path(), "lost");
        assert_eq!(kept.len(), strays, "{kept:?}");
        for name in kept {
            assert!(name.ends_with("-stray"), "{name}");
            let log = dir.path().join("logs").join(name).join("00000000000000000000.log");
            assert!(String::from_utf8_lossy(&std::fs::read(log).unwrap()).contains("precious"));
        }
    }
}

#[tokio::test]
async fn damaged_state_files_are_recovered() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path()).await;
    let mut client = Client::to(&broker).await;
    let cluster_id = broker.cluster_id();
    client.create_topic("t", 1, &[]).await;
    client.produce("t", 0, batch(&["a"])).await;
    broker.shutdown().await.unwrap();
    for file in ["controller.json", "logs/meta.properties"] {
        let path = dir.path().join(file);
        let whole = std::fs::read(&path).unwrap();
        for damaged in [&b""[..], &whole[..whole.len() / 2], b"\xff\x00garbage"] {
            std::fs::write(&path, damaged).unwrap();
            let broker = start(dir.path()).await;
            assert_eq!(broker.cluster_id(), cluster_id);
            assert_eq!(
                Client::to(&broker).await.read_all("t", 0, 0).await,
                [(0, "a".to_owned())],
                "{file}"
            );
            broker.shutdown().await.unwrap();
        }
    }
    for file in ["controller.json", "controller.json.copy"] {
        std::fs::write(dir.path().join(file), "").unwrap();
    }
    let error = Broker::start(BrokerConfig::new(dir.path())).await.unwrap_err().to_string();
    assert!(error.contains("controller.json") && error.contains("Restore a backup"), "{error}");
    assert_eq!(logs_of(dir.path(), "t").len(), 1, "the logs are not changed");
}

#[tokio::test]
async fn logs_of_another_cluster_are_not_changed() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path()).await;
    Client::to(&broker).await.create_topic("t", 1, &[]).await;
    broker.shutdown().await.unwrap();
    let path = dir.path().join("controller.json");
    let mut state: serde_json::Value =
        serde_json::from_slice(&std::fs::read(&path).unwrap()).unwrap();
    state["state"]["cluster_id"] = "another".into();
    std::fs::write(&path, state.to_string()).unwrap();
    let error = Broker::start(BrokerConfig::new(dir.path())).await.unwrap_err();
    assert!(error.to_string().contains("belongs to"), "{error}");

    std::fs::remove_file(&path).unwrap();
    let error = Broker::start(BrokerConfig::new(dir.path())).await.unwrap_err();
    assert!(error.to_string().contains("missing, but there are logs"), "{error}");
    assert!(!path.exists(), "no new cluster is created");
    assert!(dir.path().join("logs/t-0").exists());
}

#[tokio::test]
async fn error_names_the_port_that_is_in_use() {
    let taken = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let dir = tempfile::tempdir().unwrap();
    let port = taken.local_addr().unwrap().port();
    let error = Broker::start(config_on(dir.path(), port)).await.unwrap_err().to_string();
    assert!(error.contains("PLAINTEXT") && error.contains(&port.to_string()), "{error}");
    // The directory is unlocked again.
    assert_eq!(DataDirState::of(dir.path()).unwrap(), DataDirState::Free);
}

#[tokio::test]
async fn invalid_configurations_are_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let changes: [fn(&mut BrokerConfig); 4] = [
        |config| config.node_id = -1,
        |config| config.num_partitions = 0,
        |config| config.listeners.clear(),
        |config| config.listeners = vec![ListenerConfig::loopback(0), ListenerConfig::loopback(0)],
    ];
    for change in changes {
        let mut config = BrokerConfig::new(dir.path());
        change(&mut config);
        assert!(matches!(Broker::start(config).await, Err(BrokerError::InvalidConfig(_))));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_start_or_join_starts_one_broker() {
    let dir = tempfile::tempdir().unwrap();
    let commands: Vec<_> = (0..8)
        .map(|_| {
            let config = BrokerConfig::new(dir.path());
            tokio::spawn(async move { Broker::start_or_join(config).await.unwrap() })
        })
        .collect();
    let mut brokers = Vec::new();
    let mut joined = 0;
    let mut bootstraps = Vec::new();
    for command in commands {
        let command = command.await.unwrap();
        bootstraps.push(command.bootstrap());
        match command {
            StartedOrJoined::Started(broker) => brokers.push(broker),
            StartedOrJoined::Joined(broker) => {
                assert_eq!(broker.pid, std::process::id());
                joined += 1;
            }
        }
    }
    assert_eq!((brokers.len(), joined), (1, 7));
    bootstraps.dedup();
    assert_eq!(bootstraps.len(), 1);

    let broker = brokers.remove(0);
    assert_eq!(running(dir.path()), Some(broker.announcement()));
    broker.shutdown().await.unwrap();
    assert_eq!(running(dir.path()), None);
}

#[tokio::test]
async fn brokers_in_one_process_are_independent() {
    let one = tempfile::tempdir().unwrap();
    let other = tempfile::tempdir().unwrap();
    let one = start(one.path()).await;
    let other = start(other.path()).await;
    assert_ne!(one.cluster_id(), other.cluster_id());
    Client::to(&one).await.create_topic("t", 1, &[]).await;
    let all = MetadataRequest { topics: None, ..Default::default() };
    assert!(Client::to(&other).await.call(12, &all).await.topics.is_empty());
}

#[tokio::test]
async fn broker_in_memory_does_not_write_to_disk() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("never-created");
    let disk = Arc::new(MemoryFileSystem::new());
    let mut config = BrokerConfig::new(&path);
    config.file_system = disk;
    let broker = Broker::start(config.clone()).await.unwrap();
    Client::to(&broker).await.metadata(&["t"]).await;
    assert_eq!(
        Client::to(&broker).await.produce("t", 0, batch(&["a"])).await.error_code,
        ErrorCode::NONE
    );
    broker.shutdown().await.unwrap();
    // With the same memory file system, the broker has the same data.
    let broker = Broker::start(config).await.unwrap();
    assert_eq!(Client::to(&broker).await.read_all("t", 0, 0).await, [(0, "a".to_owned())]);
    assert!(!path.exists());
}

#[tokio::test]
async fn shutdown_does_not_wait_for_waiting_fetches() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path()).await;
    let mut client = Client::to(&broker).await;
    client.create_topic("t", 1, &[]).await;
    client.send(12, &crate::support::fetch_request("t", 0, 0, 3_600_000)).await;
    // The broker shuts down while the fetch is still waiting.
    broker.shutdown().await.unwrap();
    // The broker has either read the fetch and sent an empty response, or it has closed the
    // connection.
    if let Some(frame) = client.receive_frame().await {
        assert!(frame.len() > 4);
        client.expect_closed().await;
    }
}

#[tokio::test]
async fn single_broker_recovers_after_a_disk_failure() {
    let disk = DiskFaults::default();
    let file_system = disk.wrap(MemoryFileSystem::shared());
    let mut config = BrokerConfig::new("data");
    config.file_system = file_system;
    config.fsync = FsyncPolicy::EveryBatch;
    let broker = Broker::start(config).await.unwrap();
    let mut client = Client::to(&broker).await;
    client.create_topic("orders", 1, &[]).await;
    assert_eq!(client.produce("orders", 0, batch(&["one"])).await.error_code, ErrorCode::NONE);
    type Break = fn(&DiskFaults, bool);
    for (fault, value) in
        [(DiskFaults::set_full as Break, "two"), (DiskFaults::set_failing_syncs, "three")]
    {
        fault(&disk, true);
        let refused = client.produce("orders", 0, batch(&["rejected"])).await;
        assert_eq!(refused.error_code, ErrorCode::KAFKA_STORAGE_ERROR);
        let offline = async {
            let ask = DescribeLogDirsRequest::default();
            while client.call(4, &ask).await.results[0].error_code != ErrorCode::KAFKA_STORAGE_ERROR
            {
            }
        };
        tokio::time::timeout(SOON, offline).await.unwrap();
        assert_eq!(client.fetch("orders", 0, 0).await.error_code, ErrorCode::KAFKA_STORAGE_ERROR);
        fault(&disk, false);
        let served = async {
            while client.produce("orders", 0, batch(&[value])).await.error_code != ErrorCode::NONE {
                tokio::task::yield_now().await;
            }
        };
        tokio::time::timeout(SOON, served).await.unwrap();
    }
    let values = client.read_all("orders", 0, 0).await.into_iter().map(|(_, value)| value);
    // The rejected record may have been written before the error.
    let values: Vec<String> = values.filter(|value| value != "rejected").collect();
    assert_eq!(values, ["one", "two", "three"]);
    broker.shutdown().await.unwrap();
}
