//! Produce, Fetch and ListOffsets over real sockets.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use milena_broker::{Broker, BrokerConfig, EmbeddedCluster};
use milena_protocol::messages::fetch_request::FetchPartition;
use milena_protocol::messages::{
    ApiVersionsRequest, FetchRequest, FetchResponse, InitProducerIdRequest, ListOffsetsPartition,
    ListOffsetsRequest, ListOffsetsTopic,
};
use milena_protocol::records::{BatchBuilder, Compression, RecordBatches, Seal};
use milena_protocol::{ApiKey, ErrorCode};
use milena_storage::fs::{FaultyFileSystem, FsOperation, MemoryFileSystem};

use crate::support::{
    Client, SOON, batch, fetch_request, idempotent, now_ms, produce_request, sealed, start, values,
};

async fn broker_with_topic(configs: &[(&str, &str)]) -> (tempfile::TempDir, Broker, Client) {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path()).await;
    let mut client = Client::to(&broker).await;
    client.create_topic("t", 2, configs).await;
    (dir, broker, client)
}

#[tokio::test]
async fn all_versions_of_produce_and_fetch_work() {
    let (_dir, _broker, mut client) = broker_with_topic(&[]).await;
    let topic_id = client.metadata(&["t"]).await.topics[0].topic_id;
    let mut expected = Vec::new();
    for version in 3..=13 {
        let value = format!("version {version}");
        let mut request = produce_request("t", 0, batch(&[&value]), -1);
        if version >= 13 {
            request.topic_data[0].name = String::new();
            request.topic_data[0].topic_id = topic_id;
        }
        let response = client.call(version, &request).await;
        let outcome = &response.responses[0].partition_responses[0];
        assert_eq!(
            (outcome.error_code, outcome.base_offset),
            (ErrorCode::NONE, expected.len() as i64)
        );
        expected.push((outcome.base_offset, value));
    }
    for version in 4..=18 {
        let mut request = fetch_request("t", 0, 0, 0);
        if version >= 13 {
            request.topics[0].topic = String::new();
            request.topics[0].topic_id = topic_id;
        }
        let response = client.call(version, &request).await;
        assert_eq!((response.error_code, response.session_id), (ErrorCode::NONE, 0));
        let outcome = &response.responses[0].partitions[0];
        assert_eq!(outcome.error_code, ErrorCode::NONE);
        assert_eq!(outcome.high_watermark, expected.len() as i64);
        assert_eq!(values(outcome.records.clone().unwrap()), expected, "version {version}");
    }
}

#[tokio::test]
async fn compressed_batches_are_stored_unchanged() {
    let (_dir, _broker, mut client) = broker_with_topic(&[]).await;
    let mut builder = BatchBuilder::new(Vec::new());
    for value in 0..100 {
        builder.append(now_ms(), None, Some(format!("value {value}").as_bytes()), &[]);
    }
    let mut offset = 0;
    for codec in [Compression::Gzip, Compression::Snappy, Compression::Lz4, Compression::Zstd] {
        let sent =
            Bytes::from(builder.compress(codec, None, Vec::new()).unwrap().seal(Seal::default()));
        let outcome = client.produce("t", 0, sent.clone()).await;
        assert_eq!((outcome.error_code, outcome.base_offset), (ErrorCode::NONE, offset));
        let fetched = client.fetch("t", 0, offset).await.records.unwrap();
        // The broker changes only the base offset and the leader epoch.
        assert_eq!(fetched[16..], sent[16..], "{codec:?}");
        offset += 100;
    }
    // Zstd needs version 7 of Produce.
    let zstd = Bytes::from(
        builder.compress(Compression::Zstd, None, Vec::new()).unwrap().seal(Seal::default()),
    );
    let response = client.call(6, &produce_request("t", 0, zstd, -1)).await;
    let outcome = &response.responses[0].partition_responses[0];
    assert_eq!(outcome.error_code, ErrorCode::UNSUPPORTED_COMPRESSION_TYPE);
}

#[tokio::test]
async fn invalid_batches_get_the_same_errors_as_in_kafka() {
    let (_dir, _broker, mut client) = broker_with_topic(&[
        ("max.message.bytes", "1000"),
        ("message.timestamp.after.max.ms", "1000"),
    ])
    .await;
    let good = batch(&["a"]);

    let mut bad_crc = good.to_vec();
    bad_crc[17] ^= 1;
    let mut old_magic = good.to_vec();
    old_magic[16] = 1;
    let two = [good.clone(), good.clone()].concat();
    let large = batch(&["x".repeat(2_000).as_str()]);
    let mut early = BatchBuilder::new(Vec::new());
    early.append(now_ms() + 3_600_000, None, Some(b"a"), &[]);
    let transactional = Seal {
        producer_id: 1,
        producer_epoch: 0,
        base_sequence: 0,
        transactional: true,
        ..Default::default()
    };
    let cases: [(&str, Bytes, ErrorCode); 8] = [
        ("crc", bad_crc.into(), ErrorCode::CORRUPT_MESSAGE),
        ("cut off", good.slice(..good.len() - 1), ErrorCode::INVALID_RECORD),
        ("magic 1", old_magic.into(), ErrorCode::INVALID_RECORD),
        ("two batches", two.into(), ErrorCode::INVALID_RECORD),
        ("no records", Bytes::new(), ErrorCode::INVALID_RECORD),
        ("too large", large, ErrorCode::MESSAGE_TOO_LARGE),
        ("from the future", early.seal(Seal::default()).into(), ErrorCode::INVALID_TIMESTAMP),
        (
            "transaction",
            sealed(&["a"], transactional),
            ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
        ),
    ];
    for (what, records, expected) in cases {
        let outcome = client.produce("t", 0, records).await;
        assert_eq!((outcome.error_code, outcome.base_offset), (expected, -1), "{what}");
        assert!(outcome.error_message.is_some(), "{what}");
    }
    for (topic, partition, expected) in [
        ("t", 2, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
        ("t", -1, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
        ("unknown", 0, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
        ("__consumer_offsets", 0, ErrorCode::INVALID_TOPIC_EXCEPTION),
    ] {
        assert_eq!(
            client.produce(topic, partition, good.clone()).await.error_code,
            expected,
            "{topic}"
        );
    }
    let response = client.call(9, &produce_request("t", 0, good.clone(), 2)).await;
    assert_eq!(
        response.responses[0].partition_responses[0].error_code,
        ErrorCode::INVALID_REQUIRED_ACKS
    );
    let mut unknown_id = produce_request("", 0, good, -1);
    unknown_id.topic_data[0].topic_id = milena_protocol::Uuid([7; 16]);
    let response = client.call(13, &unknown_id).await;
    assert_eq!(
        response.responses[0].partition_responses[0].error_code,
        ErrorCode::UNKNOWN_TOPIC_ID
    );

    assert_eq!(client.fetch("t", 0, 0).await.high_watermark, 0, "a rejected batch was stored");
}

#[tokio::test]
async fn acks_0_closes_the_connection_after_an_error() {
    let (_dir, broker, mut client) = broker_with_topic(&[]).await;
    client.send(9, &produce_request("t", 0, batch(&["a"]), 0)).await;
    // The broker sends no response with acks=0, so the next response belongs to the next request.
    assert_eq!(client.produce("t", 0, batch(&["b"])).await.base_offset, 1);

    client.send(9, &produce_request("t", 9, batch(&["a"]), 0)).await;
    client.expect_closed().await;
    let mut client = Client::to(&broker).await;
    assert_eq!(client.read_all("t", 0, 0).await, [(0, "a".to_owned()), (1, "b".to_owned())]);
}

#[tokio::test]
async fn replication_71_min_isr_is_at_most_the_replica_count() {
    let (_dir, _broker, mut client) = broker_with_topic(&[("min.insync.replicas", "2")]).await;
    let response = client.produce("t", 0, batch(&["a"])).await;
    assert_eq!(response.error_code, ErrorCode::NONE);
    assert_eq!(client.read_all("t", 0, 0).await, [(0, "a".to_owned())]);
}

#[tokio::test]
async fn replication_29_sequences_are_checked_per_producer() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path()).await;
    let mut client = Client::to(&broker).await;
    client.create_topic("t", 1, &[]).await;
    let request = InitProducerIdRequest { transactional_id: None, ..Default::default() };
    let id = client.call(4, &request).await.producer_id;
    assert!(id >= 0);
    for sequence in 0..7 {
        let response = client.produce("t", 0, idempotent(&["a"], id, 3, sequence)).await;
        assert_eq!(
            (response.error_code, response.base_offset),
            (ErrorCode::NONE, i64::from(sequence))
        );
    }
    let checks = async |client: &mut Client| {
        // The last five batches are known. They are acknowledged again with their original offsets.
        for sequence in 2..7 {
            let again = client.produce("t", 0, idempotent(&["a"], id, 3, sequence)).await;
            assert_eq!(
                (again.error_code, again.base_offset),
                (ErrorCode::NONE, i64::from(sequence))
            );
        }
        let gap = client.produce("t", 0, idempotent(&["a"], id, 3, 8)).await;
        assert_eq!(gap.error_code, ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER);
        let new_epoch_not_from_0 = client.produce("t", 0, idempotent(&["a"], id, 4, 1)).await;
        assert_eq!(new_epoch_not_from_0.error_code, ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER);
        let old_epoch = client.produce("t", 0, idempotent(&["a"], id, 2, 7)).await;
        assert_eq!(old_epoch.error_code, ErrorCode::INVALID_PRODUCER_EPOCH);
        assert_eq!(
            client.list_offset("t", 0, -1).await.1,
            7,
            "a rejected or duplicate batch was appended"
        );
    };
    checks(&mut client).await;

    // The producer state survives a controlled shutdown and a kill.
    broker.shutdown().await.unwrap();
    let broker = start(dir.path()).await;
    checks(&mut Client::to(&broker).await).await;
    drop(broker);
    let broker = start(dir.path()).await;
    let mut client = Client::to(&broker).await;
    checks(&mut client).await;
    assert_eq!(client.produce("t", 0, idempotent(&["a"], id, 3, 7)).await.base_offset, 7);
}

#[tokio::test]
async fn log_append_time_is_the_time_of_the_broker() {
    let (_dir, _broker, mut client) =
        broker_with_topic(&[("message.timestamp.type", "LogAppendTime")]).await;
    let mut builder = BatchBuilder::new(Vec::new());
    builder.append(1_000, None, Some(b"a"), &[]);
    let before = now_ms();
    let response = client.produce("t", 0, builder.seal(Seal::default()).into()).await;
    assert!(response.log_append_time_ms >= before, "{response:?}");
    let fetched = client.fetch("t", 0, 0).await.records.unwrap();
    let batch = RecordBatches::new(fetched).next().unwrap().unwrap();
    batch.check_crc().unwrap();
    assert_eq!(batch.header().max_timestamp, response.log_append_time_ms);
}

#[tokio::test]
async fn fetch_limits_apply_after_the_first_batch() {
    let (_dir, _broker, mut client) = broker_with_topic(&[]).await;
    let size = batch(&["0"]).len() as i32;
    for partition in 0..2 {
        for value in ["0", "1", "2"] {
            client.produce("t", partition, batch(&[value])).await;
        }
    }
    let fetch = async |client: &mut Client, max_bytes: i32, partition_max_bytes: i32| {
        let mut request = fetch_request("t", 0, 0, 0);
        request.max_bytes = max_bytes;
        let partition =
            |partition| FetchPartition { partition, partition_max_bytes, ..Default::default() };
        request.topics[0].partitions = vec![partition(0), partition(1)];
        let response = client.call(11, &request).await;
        let counts = response.responses[0]
            .partitions
            .iter()
            .map(|p| values(p.records.clone().unwrap()).len());
        counts.collect::<Vec<_>>()
    };
    assert_eq!(fetch(&mut client, i32::MAX, i32::MAX).await, [3, 3]);
    assert_eq!(fetch(&mut client, i32::MAX, size).await, [1, 1]);
    assert_eq!(fetch(&mut client, 4 * size, i32::MAX).await, [3, 1]);
    assert_eq!(fetch(&mut client, 2 * size, i32::MAX).await, [2, 0]);
    // One batch is always returned. Otherwise, a consumer with a small limit could not continue.
    assert_eq!(fetch(&mut client, 1, 1).await, [1, 0]);
    assert_eq!(fetch(&mut client, 0, 0).await, [1, 0]);
}

#[tokio::test]
async fn fetch_returns_the_same_errors_as_kafka() {
    let (_dir, _broker, mut client) = broker_with_topic(&[]).await;
    client.produce("t", 0, batch(&["a"])).await;
    assert_eq!(client.fetch("t", 0, 2).await.error_code, ErrorCode::OFFSET_OUT_OF_RANGE);
    assert_eq!(client.fetch("t", 0, -1).await.error_code, ErrorCode::OFFSET_OUT_OF_RANGE);
    assert_eq!(client.fetch("t", 0, 1).await.error_code, ErrorCode::NONE);
    assert_eq!(client.fetch("t", 7, 0).await.error_code, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    assert_eq!(client.fetch("u", 0, 0).await.error_code, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);

    let mut request = fetch_request("t", 0, 0, 0);
    request.topics[0].partitions[0].current_leader_epoch = 5;
    let response = client.call(12, &request).await;
    assert_eq!(response.responses[0].partitions[0].error_code, ErrorCode::UNKNOWN_LEADER_EPOCH);
    request.topics[0].partitions[0].current_leader_epoch = -1;
    request.topics[0].topic_id = milena_protocol::Uuid([9; 16]);
    request.topics[0].topic = String::new();
    let response = client.call(13, &request).await;
    assert_eq!(response.responses[0].partitions[0].error_code, ErrorCode::UNKNOWN_TOPIC_ID);

    // An unknown fetch session, and an unknown follower.
    let mut request = fetch_request("t", 0, 0, 0);
    request.session_id = 77;
    request.session_epoch = 5;
    let response = client.call(12, &request).await;
    assert_eq!(response.error_code, ErrorCode::FETCH_SESSION_ID_NOT_FOUND);
    let mut request = fetch_request("t", 0, 0, 0);
    request.replica_id = 2;
    let response = client.call(12, &request).await;
    assert_eq!(
        response.responses[0].partitions[0].error_code,
        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn broker_without_a_replica_returns_the_leader() {
    let cluster = EmbeddedCluster::builder().brokers(2).start().await.unwrap();
    cluster.create_topic("t", 1, 1).await.unwrap();
    let leader = cluster.leader("t", 0).unwrap();
    let bootstrap = cluster.bootstrap();
    let others = bootstrap.split(',').zip(cluster.broker_ids()).find(|(_, id)| *id != leader);
    let mut client = Client::connect(others.unwrap().0.parse().unwrap()).await;

    let produced = client.call(12, &produce_request("t", 0, batch(&["a"]), 1)).await;
    let response = &produced.responses[0].partition_responses[0];
    assert_eq!(response.error_code, ErrorCode::NOT_LEADER_OR_FOLLOWER);
    assert_eq!(
        (response.current_leader.leader_id, produced.node_endpoints[0].node_id),
        (leader, leader)
    );
    let topic_id = client.metadata(&["t"]).await.topics[0].topic_id;
    let mut request = fetch_request("t", 0, 0, 0);
    request.topics[0].topic = String::new();
    request.topics[0].topic_id = topic_id;
    let fetched = client.call(17, &request).await;
    let response = &fetched.responses[0].partitions[0];
    assert_eq!(response.error_code, ErrorCode::NOT_LEADER_OR_FOLLOWER);
    assert_eq!(
        (response.current_leader.leader_id, fetched.node_endpoints[0].node_id),
        (leader, leader)
    );
    assert_eq!(client.fetch("t", 0, 0).await.error_code, ErrorCode::NOT_LEADER_OR_FOLLOWER);
    assert_eq!(client.list_offset("t", 0, -1).await.0, ErrorCode::NOT_LEADER_OR_FOLLOWER);
    assert_eq!(client.fetch("t", 1, 0).await.error_code, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    cluster.shutdown().await.unwrap();
}

#[tokio::test]
async fn fetch_waits_for_min_bytes() {
    let (_dir, broker, mut client) = broker_with_topic(&[]).await;
    let mut producer = Client::to(&broker).await;
    // The wait time is longer than the test timeout: only an append can complete the fetch.
    let id = client.send(12, &fetch_request("t", 1, 0, 3_600_000)).await;
    producer.produce("t", 1, batch(&["a"])).await;
    let (answered, response) = tokio::time::timeout(
        SOON,
        client.receive::<milena_protocol::messages::FetchResponse>(
            milena_protocol::ApiKey::Fetch,
            12,
        ),
    )
    .await
    .unwrap();
    assert_eq!(answered, id);
    assert_eq!(
        values(response.responses[0].partitions[0].records.clone().unwrap()),
        [(0, "a".to_owned())]
    );

    // min_bytes needs two more batches.
    let size = batch(&["b"]).len() as i32;
    let mut request = fetch_request("t", 1, 1, 3_600_000);
    request.min_bytes = 2 * size;
    client.send(12, &request).await;
    producer.produce("t", 1, batch(&["b"])).await;
    producer.produce("t", 1, batch(&["c"])).await;
    let (_, response) = client
        .receive::<milena_protocol::messages::FetchResponse>(milena_protocol::ApiKey::Fetch, 12)
        .await;
    assert_eq!(values(response.responses[0].partitions[0].records.clone().unwrap()).len(), 2);
}

#[tokio::test]
async fn fetch_from_an_older_segment_does_not_wait_for_min_bytes() {
    let (_dir, _broker, mut client) = broker_with_topic(&[("segment.bytes", "1048576")]).await;
    let half_a_segment = "x".repeat(600_000);
    for _ in 0..2 {
        assert_eq!(
            client.produce("t", 1, batch(&[&half_a_segment])).await.error_code,
            ErrorCode::NONE
        );
    }
    let request = FetchRequest { min_bytes: i32::MAX, ..fetch_request("t", 1, 0, 3_600_000) };
    let response = tokio::time::timeout(SOON, client.call(12, &request)).await.unwrap();
    assert_eq!(values(response.responses[0].partitions[0].records.clone().unwrap()).len(), 1);

    // In the last segment, more records can still arrive.
    let started = std::time::Instant::now();
    client.call(12, &FetchRequest { min_bytes: i32::MAX, ..fetch_request("t", 1, 1, 50) }).await;
    assert!(started.elapsed() >= Duration::from_millis(50));
}

#[tokio::test]
async fn fetch_without_records_ends_after_max_wait_ms() {
    let (_dir, _broker, mut client) = broker_with_topic(&[]).await;
    let started = std::time::Instant::now();
    let response = client.call(12, &fetch_request("t", 0, 0, 50)).await;
    assert!(started.elapsed() >= Duration::from_millis(50));
    let outcome = &response.responses[0].partitions[0];
    assert_eq!(
        (outcome.error_code, outcome.records.clone()),
        (ErrorCode::NONE, Some(Bytes::new()))
    );
}

#[tokio::test]
async fn list_offsets_finds_offsets_by_position_and_timestamp() {
    let (_dir, _broker, mut client) = broker_with_topic(&[]).await;
    let base = now_ms() - 10_000;
    for (value, at) in [("a", 0), ("b", 2_000), ("c", 1_000)] {
        let mut builder = BatchBuilder::new(Vec::new());
        builder.append(base + at, None, Some(value.as_bytes()), &[]);
        client.produce("t", 0, builder.seal(Seal::default()).into()).await;
    }
    let ok = ErrorCode::NONE;
    assert_eq!(client.list_offset("t", 0, -1).await, (ok, 3, -1));
    assert_eq!(client.list_offset("t", 0, -2).await, (ok, 0, -1));
    assert_eq!(client.list_offset("t", 0, -3).await, (ok, 1, base + 2_000));
    assert_eq!(client.list_offset("t", 0, -4).await, (ok, 0, -1));
    assert_eq!(client.list_offset("t", 0, base + 1).await, (ok, 1, base + 2_000));
    assert_eq!(client.list_offset("t", 0, base + 2_001).await, (ok, -1, -1));
    // -5 needs version 9. `list_offset` uses version 8.
    assert_eq!(client.list_offset("t", 0, -5).await.0, ErrorCode::UNSUPPORTED_VERSION);
    assert_eq!(client.list_offset("t", 5, -1).await.0, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    assert_eq!(client.list_offset("t", 1, -3).await, (ok, -1, -1), "an empty partition");
}

#[tokio::test]
async fn list_offsets_refuses_a_repeated_partition() {
    let (_dir, _broker, mut client) = broker_with_topic(&[]).await;
    let partitions = [0, 1, 0]
        .map(|partition_index| ListOffsetsPartition { partition_index, ..Default::default() });
    let topics = vec![ListOffsetsTopic { name: "t".to_owned(), partitions: partitions.into() }];
    let response =
        client.call(8, &ListOffsetsRequest { replica_id: -1, topics, ..Default::default() }).await;
    let codes: Vec<_> =
        response.topics[0].partitions.iter().map(|partition| partition.error_code).collect();
    assert_eq!(codes, [ErrorCode::INVALID_REQUEST, ErrorCode::NONE, ErrorCode::INVALID_REQUEST]);
}

#[tokio::test]
async fn all_fsync_policies_work() {
    for fsync in [
        milena_broker::config::FsyncPolicy::EveryBatch,
        milena_broker::config::FsyncPolicy::Interval(Duration::from_millis(1)),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let mut config = BrokerConfig::new(dir.path());
        config.fsync = fsync;
        let broker = Broker::start(config).await.unwrap();
        let mut client = Client::to(&broker).await;
        client.create_topic("t", 1, &[]).await;
        for (offset, value) in ["a", "b"].into_iter().enumerate() {
            assert_eq!(client.produce("t", 0, batch(&[value])).await.base_offset, offset as i64);
        }
        assert_eq!(client.read_all("t", 0, 0).await, [(0, "a".to_owned()), (1, "b".to_owned())]);
        broker.shutdown().await.unwrap();
    }
}

#[tokio::test]
async fn large_fetch_from_a_slow_disk_does_not_block_other_clients() {
    let disk = FaultyFileSystem::new(MemoryFileSystem::shared());
    let mut config = BrokerConfig::new("data");
    config.file_system = Arc::new(disk.clone());
    let broker = Broker::start(config).await.unwrap();
    let mut client = Client::to(&broker).await;
    let mut bystander = Client::to(&broker).await;
    client.create_topic("t", 1, &[]).await;
    for _ in 0..3 {
        assert!(client.produce("t", 0, batch(&[&"x".repeat(200_000)])).await.error_code.is_ok());
    }
    // The next read of a log file waits until the test continues it.
    let (release, held) = std::sync::mpsc::channel::<()>();
    let held = Mutex::new(Some(held));
    disk.on_operation(move |operation, path| {
        if operation == FsOperation::Read
            && path.extension().is_some_and(|extension| extension == "log")
        {
            // If the read blocked the only runtime thread, the bystander would get no response.
            if let Some(held) = held.lock().unwrap().take() {
                held.recv_timeout(SOON).unwrap();
            }
        }
    });
    client.send(12, &fetch_request("t", 0, 0, 0)).await;
    for _ in 0..10 {
        bystander.call(0, &ApiVersionsRequest::default()).await;
    }
    release.send(()).unwrap();
    let (_, fetched) = client.receive::<FetchResponse>(ApiKey::Fetch, 12).await;
    let records = fetched.responses[0].partitions[0].records.clone().unwrap();
    assert_eq!(values(records).len(), 3);
}
