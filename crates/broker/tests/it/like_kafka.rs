//! Answers that must be Kafka's, in situations that need faults, time or a disk.

use std::time::Duration;

use milena_broker::{Broker, BrokerConfig, EmbeddedCluster, Intercept, InterceptAction};
use milena_protocol::messages::{
    DeleteTopicsRequest, MetadataRequest, MetadataResponse, OffsetCommitRequest,
    OffsetCommitRequestPartition, OffsetCommitRequestTopic, OffsetFetchRequest,
};
use milena_protocol::records::{Compression, RecordBatch};
use milena_protocol::{ApiKey, ErrorCode};

use crate::support::{Client, SOON, batch, eventually, start, values};

async fn connect(cluster: &EmbeddedCluster, id: usize) -> Client {
    Client::connect(cluster.bootstrap().split(',').nth(id - 1).unwrap().parse().unwrap()).await
}

async fn two_brokers() -> EmbeddedCluster {
    EmbeddedCluster::builder().brokers(2).session_timeout(SOON).start().await.unwrap()
}

#[tokio::test]
async fn like_kafka_01_restarted_broker_answers_only_when_it_has_the_metadata() {
    let cluster = two_brokers().await;
    cluster.create_topic("t", 1, 2).await.unwrap();
    cluster.kill(2).unwrap();
    cluster.pause(1).unwrap();
    cluster.restart(2).await.unwrap();
    let mut client = connect(&cluster, 2).await;
    client.send(12, &MetadataRequest { topics: None, ..Default::default() }).await;
    let early = tokio::time::timeout(Duration::from_millis(100), client.receive_frame()).await;
    assert!(early.is_err(), "the broker has answered while the controller was paused");

    cluster.resume(1).unwrap();
    let (_, response) = client.receive::<MetadataResponse>(ApiKey::Metadata, 12).await;
    assert_eq!((response.brokers.len(), response.topics[0].error_code), (2, ErrorCode::NONE));
}

#[tokio::test]
async fn like_kafka_01_clients_that_fill_the_connection_limits_do_not_keep_other_brokers_out() {
    let builder = EmbeddedCluster::builder().brokers(3).session_timeout(SOON);
    let cluster = builder
        .set("max.connections", "1")
        .set("max.connections.per.ip", "1")
        .start()
        .await
        .unwrap();
    cluster.kill(2).unwrap();
    cluster.pause(1).unwrap();
    cluster.restart(2).await.unwrap();
    let mut client = connect(&cluster, 2).await;
    client.send(12, &MetadataRequest { topics: None, ..Default::default() }).await;
    cluster.resume(1).unwrap();
    let (_, response) = client.receive::<MetadataResponse>(ApiKey::Metadata, 12).await;
    assert_eq!(response.brokers.len(), 3);

    // The acknowledgement needs a connection from each of the two followers.
    cluster.create_topic_with("t", 3, 3, &[("min.insync.replicas", "3")]).await.unwrap();
    let partition = (0..3).find(|partition| cluster.leader("t", *partition) == Some(2)).unwrap();
    assert_eq!(client.produce("t", partition, batch(&["a"])).await.error_code, ErrorCode::NONE);
}

async fn commit(client: &mut Client, partition_index: i32, retention_time_ms: i64) -> ErrorCode {
    let partition =
        OffsetCommitRequestPartition { partition_index, committed_offset: 7, ..Default::default() };
    let topic = OffsetCommitRequestTopic {
        name: "t".into(),
        partitions: vec![partition],
        ..Default::default()
    };
    let request = OffsetCommitRequest {
        group_id: "g".into(),
        retention_time_ms,
        topics: vec![topic],
        ..Default::default()
    };
    client.call(4, &request).await.topics[0].partitions[0].error_code
}

#[tokio::test]
async fn like_kafka_02_commit_for_a_deleted_topic_fails_on_a_broker_with_old_metadata() {
    let cluster =
        EmbeddedCluster::builder().brokers(1).session_timeout(SOON).start().await.unwrap();
    cluster.create_topic("t", 1, 1).await.unwrap();
    let mut client = connect(&cluster, 1).await;
    client.coordinator("g").await;
    assert_eq!(commit(&mut client, 0, -1).await, ErrorCode::NONE);

    let updates = Intercept::on(ApiKey::UpdateMetadata).include_inter_broker();
    let _delayed = cluster.intercept(updates, InterceptAction::delay(SOON)).unwrap();
    client
        .call(
            5,
            &DeleteTopicsRequest {
                topic_names: vec!["t".into()],
                timeout_ms: 1,
                ..Default::default()
            },
        )
        .await;
    assert_eq!(client.metadata(&["t"]).await.topics[0].error_code, ErrorCode::NONE);
    assert_eq!(commit(&mut client, 0, -1).await, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
}

#[tokio::test]
async fn like_kafka_03_offset_expires_after_the_retention_time_of_its_commit() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path()).await;
    let mut client = Client::to(&broker).await;
    client.create_topic("t", 3, &[]).await;
    client.coordinator("g").await;
    for (partition, retention_ms) in [(0, 1), (1, -1), (2, i64::MAX)] {
        assert_eq!(commit(&mut client, partition, retention_ms).await, ErrorCode::NONE);
    }
    drop(broker);

    let mut config = BrokerConfig::new(dir.path());
    config.set("offsets.retention.check.interval.ms", "5").unwrap();
    let broker = Broker::start(config).await.unwrap();
    let mut client = Client::to(&broker).await;
    let request = OffsetFetchRequest { group_id: "g".into(), topics: None, ..Default::default() };
    eventually(async || {
        let partitions = client.call(7, &request).await.topics.remove(0).partitions;
        let left = Vec::from_iter(partitions.iter().map(|partition| partition.partition_index));
        if left == [1, 2] { Ok(()) } else { Err(format!("partitions with offsets: {left:?}")) }
    })
    .await;
}

#[tokio::test]
async fn like_kafka_04_boolean_of_a_topic_can_have_capitals() {
    let cluster = EmbeddedCluster::builder().brokers(1).start().await.unwrap();
    let settings = [
        ("unclean.leader.election.enable", "True"),
        ("preallocate", "FALSE"),
        ("remote.storage.enable", "False"),
    ];
    let created = cluster.create_topic_with("t", 1, 1, &settings).await;
    assert!(created.is_ok(), "{created:?}");
}

#[tokio::test]
async fn like_kafka_05_batch_is_stored_and_limited_with_the_codec_of_its_topic() {
    let cluster = EmbeddedCluster::builder().brokers(1).start().await.unwrap();
    let mut client = connect(&cluster, 1).await;
    let gzip = |value: &str| {
        let plain = RecordBatch::parse(&mut batch(&[value])).unwrap();
        plain.with_compression(Compression::Gzip, usize::MAX).unwrap().into_bytes()
    };
    for (name, codec, of_large_record) in [
        ("uncompressed", Compression::None, ErrorCode::MESSAGE_TOO_LARGE),
        ("zstd", Compression::Zstd, ErrorCode::NONE),
        ("producer", Compression::Gzip, ErrorCode::NONE),
    ] {
        client
            .create_topic(name, 1, &[("compression.type", name), ("max.message.bytes", "500")])
            .await;
        client.produce(name, 0, gzip("a")).await;
        let stored =
            RecordBatch::parse(&mut client.fetch(name, 0, 0).await.records.unwrap()).unwrap();
        assert_eq!(
            (stored.header().attributes.compression(), stored.check_crc()),
            (Ok(codec), Ok(()))
        );
        assert_eq!(values(stored.into_bytes()), [(0, "a".to_owned())]);

        let large = "a".repeat(1_000);
        assert_eq!(
            client.produce(name, 0, gzip(&large)).await.error_code,
            of_large_record,
            "{name}"
        );
        assert_eq!(
            client.produce(name, 0, batch(&[&large])).await.error_code,
            ErrorCode::MESSAGE_TOO_LARGE
        );
    }
}

#[tokio::test]
async fn like_kafka_06_incomplete_batch_is_an_invalid_record() {
    let cluster = EmbeddedCluster::builder().brokers(1).start().await.unwrap();
    let mut client = connect(&cluster, 1).await;
    client.create_topic("t", 1, &[]).await;
    let whole = batch(&["a"]);
    for records in (0..whole.len()).map(|length| whole.slice(..length)).chain([batch(&[])]) {
        let code = client.produce("t", 0, records.clone()).await.error_code;
        assert_eq!(code, ErrorCode::INVALID_RECORD, "{records:?}");
    }
}

#[tokio::test]
async fn like_kafka_07_automatically_created_topic_is_in_the_second_response() {
    let cluster = two_brokers().await;
    let mut client = connect(&cluster, 2).await;
    assert_eq!(
        client.metadata(&["t"]).await.topics[0].error_code,
        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
    );
    assert_eq!(client.metadata(&["t"]).await.topics[0].partitions.len(), 1);
}

#[tokio::test]
async fn like_kafka_08_admin_request_reaches_the_controller_also_during_a_failover() {
    let cluster = EmbeddedCluster::start().await.unwrap();
    cluster.create_topic("t", 1, 3).await.unwrap();
    cluster.create_topic("u", 1, 3).await.unwrap();
    let mut client = connect(&cluster, 3).await;
    let mut delete = async |name: &str| {
        let request = DeleteTopicsRequest {
            topic_names: vec![name.into()],
            timeout_ms: 60_000,
            ..Default::default()
        };
        client.call(5, &request).await.responses[0].error_code
    };
    assert_eq!(delete("t").await, ErrorCode::NONE);
    cluster.kill(1).unwrap();
    assert_eq!(delete("u").await, ErrorCode::NONE);
    assert_eq!((cluster.leader("t", 0), cluster.leader("u", 0)), (None, None));
}

#[cfg(unix)]
#[tokio::test]
async fn like_kafka_10_broker_without_its_data_directory_acknowledges_no_write() {
    check_writes_fail_after(|dir| std::fs::remove_dir_all(dir)).await;
}

/// `rm -rf logs/*` leaves the hidden lock file.
#[cfg(unix)]
#[tokio::test]
async fn like_kafka_10_broker_with_an_emptied_log_directory_acknowledges_no_write() {
    check_writes_fail_after(|dir| {
        for entry in std::fs::read_dir(dir.join("broker-1/logs"))? {
            match entry?.path() {
                path if path.ends_with(".lock") => {}
                path if path.is_dir() => std::fs::remove_dir_all(path)?,
                path => std::fs::remove_file(path)?,
            }
        }
        Ok(())
    })
    .await;
}

#[cfg(unix)]
async fn check_writes_fail_after(delete: fn(&std::path::Path) -> std::io::Result<()>) {
    let dir = tempfile::tempdir().unwrap();
    let cluster = EmbeddedCluster::builder()
        .brokers(1)
        .session_timeout(SOON)
        .data_dir(dir.path())
        .start()
        .await
        .unwrap();
    cluster.create_topic("t", 1, 1).await.unwrap();
    let mut client = connect(&cluster, 1).await;
    client.coordinator("g").await;
    assert_eq!(client.produce("t", 0, batch(&["a"])).await.error_code, ErrorCode::NONE);

    // The deletion fails if the broker writes a checkpoint meanwhile.
    eventually(async || delete(dir.path()).map_err(|error| error.to_string())).await;
    assert_eq!(
        client.produce("t", 0, batch(&["b"])).await.error_code,
        ErrorCode::KAFKA_STORAGE_ERROR
    );
    assert_ne!(commit(&mut client, 0, -1).await, ErrorCode::NONE);
}

#[tokio::test]
async fn like_kafka_11_error_names_the_trust_store_that_cannot_be_read() {
    let dir = tempfile::tempdir().unwrap();
    let damaged = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";
    std::fs::write(dir.path().join("damaged.pem"), damaged).unwrap();
    for (file, client_auth) in
        [("missing.pem", "none"), ("missing.pem", "required"), ("damaged.pem", "required")]
    {
        let path = dir.path().join(file).display().to_string();
        let builder =
            EmbeddedCluster::builder().brokers(1).secured().set("ssl.truststore.location", &path);
        let builder = builder.set("listener.name.sasl_ssl.ssl.client.auth", client_auth);
        let error = builder.start().await.unwrap_err().to_string();
        assert!(error.contains("ssl.truststore.location") && error.contains(&path), "{error}");
    }
}
