//! Clients that violate the Kafka protocol.

use std::time::Duration;

use milena_broker::{Broker, BrokerConfig};
use milena_protocol::messages::offset_fetch_request::{OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use milena_protocol::messages::{
    ApiVersionsRequest, ApiVersionsResponse, DescribeConfigsRequest, DescribeConfigsResource,
    DescribeGroupsRequest, MetadataRequest, MetadataRequestTopic, OffsetFetchRequest,
};
use milena_protocol::{ApiKey, ErrorCode, encode_request};
use tokio::time::{Instant, sleep};

use crate::support::{Client, batch, config_on, fetch_request, start, without_threads};

async fn broker() -> (tempfile::TempDir, Broker) {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path()).await;
    (dir, broker)
}

/// Checks that `bytes` close their own connection, but no other connection.
async fn assert_closes(broker: &Broker, what: &str, bytes: &[u8]) {
    let mut bystander = Client::to(broker).await;
    bystander.call(0, &ApiVersionsRequest::default()).await;
    let mut client = Client::to(broker).await;
    client.send_raw(bytes).await;
    assert_eq!(client.receive_frame().await, None, "{what}");
    bystander.call(0, &ApiVersionsRequest::default()).await;
}

fn framed(body: &[u8]) -> Vec<u8> {
    [&(body.len() as i32).to_be_bytes()[..], body].concat()
}

#[tokio::test]
async fn bad_input_33_invalid_frame_closes_the_connection() {
    let (_dir, broker) = broker().await;
    assert_closes(&broker, "a negative length", &(-1i32).to_be_bytes()).await;
    assert_closes(&broker, "a length above the limit", &(100 * 1024 * 1024 + 1i32).to_be_bytes()).await;
    assert_closes(&broker, "the longest length", &i32::MAX.to_be_bytes()).await;
    assert_closes(&broker, "HTTP", b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n").await;
    assert_closes(&broker, "TLS", &[0x16, 3, 1, 2, 0, 1, 0, 1, 0xfc, 3, 3]).await;
    assert_closes(&broker, "an empty frame", &framed(&[])).await;
    assert_closes(&broker, "garbage in a frame", &framed(&[0xff; 64])).await;
    assert_closes(&broker, "half a header", &framed(&[0, 3, 0])).await;
}

#[tokio::test]
async fn bad_input_33_unknown_api_or_version_closes_the_connection() {
    let (_dir, broker) = broker().await;
    let head = |key: i16, version: i16| {
        framed(&[&key.to_be_bytes()[..], &version.to_be_bytes(), &[0, 0, 0, 1, 0xff, 0xff]].concat())
    };
    assert_closes(&broker, "an API that Kafka does not have", &head(9_999, 0)).await;
    assert_closes(&broker, "an API below zero", &head(-5, 0)).await;
    assert_closes(&broker, "a control request", &head(6, 0)).await;
    assert_closes(&broker, "a version too high", &head(3, 99)).await;
    assert_closes(&broker, "a version below zero", &head(3, -1)).await;
    // ApiVersions has this version only for librdkafka. Kafka removed it in 4.0.
    assert_closes(&broker, "a removed version of Produce", &head(0, 2)).await;
}

#[tokio::test]
async fn bad_input_33_invalid_array_length_closes_the_connection() {
    let (_dir, broker) = broker().await;
    let request = MetadataRequest { topics: Some(Vec::new()), ..Default::default() };
    for count in [i32::MAX, 1_000_000, -2] {
        let mut bytes = encode_request(&request, 1, 7, Some("c")).unwrap().to_bytes().to_vec();
        let at = bytes.len() - 4;
        bytes[at..].copy_from_slice(&count.to_be_bytes());
        assert_closes(&broker, &format!("{count} topics"), &bytes).await;
    }
}

#[tokio::test]
async fn bad_input_33_too_many_elements_close_the_connection() {
    let (_dir, broker) = broker().await;
    let names = |count| {
        let name = MetadataRequestTopic { name: Some("a".to_owned()), ..Default::default() };
        MetadataRequest { topics: Some(vec![name; count]), ..Default::default() }
    };
    let mut client = Client::to(&broker).await;
    assert_eq!(client.call(12, &names(30_000)).await.topics.len(), 1);
    let too_many = encode_request(&names(100_001), 12, 0, None).unwrap().to_bytes();
    assert_closes(&broker, "100,001 topics", &too_many).await;
}

#[tokio::test]
async fn bad_input_33_requests_before_an_invalid_one_are_answered() {
    let (_dir, broker) = broker().await;
    let request = ApiVersionsRequest::default();
    let good: Vec<u8> =
        (0..50).flat_map(|id| encode_request(&request, 0, id, None).unwrap().to_bytes()).collect();
    let unserved = framed(&[&9_999i16.to_be_bytes()[..], &[0, 0, 0, 0, 0, 50, 0xff, 0xff]].concat());
    for bad in [unserved, (-7i32).to_be_bytes().to_vec()] {
        let mut client = Client::to(&broker).await;
        client.send_raw(&[&good[..], &bad].concat()).await;
        for id in 0..50 {
            assert_eq!(client.receive::<ApiVersionsResponse>(ApiKey::ApiVersions, 0).await.0, id);
        }
        client.expect_closed().await;
    }
}

#[tokio::test]
async fn bad_input_34_repeated_items_of_a_request_are_answered_once() {
    let (_dir, broker) = broker().await;
    let mut client = Client::to(&broker).await;
    client.create_topic("t", 1, &[]).await;
    client.coordinator("g").await;
    let topic =
        DescribeConfigsResource { resource_type: 2, resource_name: "t".to_owned(), configuration_keys: None };
    let request = DescribeConfigsRequest { resources: vec![topic; 3], ..Default::default() };
    assert_eq!(client.call(4, &request).await.results.len(), 1);
    let request = DescribeGroupsRequest { groups: vec!["g".to_owned(); 3], ..Default::default() };
    assert_eq!(client.call(5, &request).await.groups.len(), 1);
    let topic = OffsetFetchRequestTopics {
        name: "t".to_owned(),
        partition_indexes: vec![0; 3],
        ..Default::default()
    };
    let group = OffsetFetchRequestGroup {
        group_id: "g".to_owned(),
        topics: Some(vec![topic; 3]),
        ..Default::default()
    };
    let request = OffsetFetchRequest { groups: vec![group; 3], ..Default::default() };
    let groups = client.call(8, &request).await.groups;
    let partitions = groups.iter().flat_map(|group| &group.topics).flat_map(|topic| &topic.partitions);
    assert_eq!((groups.len(), partitions.count()), (1, 1));
}

#[tokio::test]
async fn bad_input_33_request_max_bytes_limits_the_frame_size() {
    let dir = tempfile::tempdir().unwrap();
    let request = MetadataRequest { topics: Some(Vec::new()), ..Default::default() };
    let frame = encode_request(&request, 12, 0, Some("test")).unwrap().to_bytes();
    let mut config = BrokerConfig::new(dir.path());
    config.socket.request_max_bytes = frame.len() - 4;
    let broker = Broker::start(config).await.unwrap();
    assert_eq!(Client::to(&broker).await.call(12, &request).await.error_code, ErrorCode::NONE);
    let longer = encode_request(&request, 12, 0, Some("test1")).unwrap().to_bytes();
    assert_closes(&broker, "one byte more", &longer).await;
}

#[tokio::test(start_paused = true)]
async fn bad_input_34_clients_that_do_not_read_share_fetch_memory() {
    const BATCH: usize = 100_000;
    let _one_thread = without_threads();
    let dir = tempfile::tempdir().unwrap();
    let mut config = config_on(dir.path(), 0);
    config.fetch_memory = 4 * BATCH;
    let broker = Broker::start(config).await.unwrap();
    let mut client = Client::in_memory(&broker);
    client.create_topic("t", 1, &[]).await;
    let value = "x".repeat(BATCH);
    for _ in 0..20 {
        assert!(client.produce("t", 0, batch(&[&value])).await.error_code.is_ok());
    }
    let healthy = client.fetch("t", 0, 0).await.records.unwrap().len();
    assert!((2 * BATCH..5 * BATCH).contains(&healthy), "{healthy}");
    // A batch that is larger than the fetch memory.
    client.create_topic("large", 1, &[]).await;
    let large = batch(&["x".repeat(8 * BATCH).as_str()]);
    assert!(client.produce("large", 0, large.clone()).await.error_code.is_ok());
    let topics = ["t", "t", "large", "t", "large"];
    let mut silent = Vec::new();
    for topic in topics {
        let mut one = Client::in_memory(&broker);
        for _ in 0..3 {
            one.send(12, &fetch_request(topic, 0, 0, 0)).await;
        }
        silent.push(one);
    }
    // No response fits into its connection. So each of these clients now has fetch memory, or waits for it.
    sleep(Duration::from_millis(100)).await;
    // Small fetches and all produce requests are not affected.
    let started = Instant::now();
    client.create_topic("small", 1, &[]).await;
    assert!(client.produce("small", 0, batch(&["a", "b"])).await.error_code.is_ok());
    assert_eq!(client.read_all("small", 0, 0).await.len(), 2);
    assert_eq!(started.elapsed(), Duration::ZERO, "small requests do not wait");
    // Larger fetches close the connections of the clients that do not read. Each fetch gets at least one batch.
    assert_eq!(client.read_all("t", 0, 0).await.len(), 20);
    assert_eq!(client.fetch("large", 0, 0).await.records.unwrap().len(), large.len());
    for mut one in silent {
        one.expect_closed().await;
    }
    assert_eq!(client.fetch("t", 0, 0).await.records.unwrap().len(), healthy);
}

#[tokio::test(start_paused = true)]
async fn bad_input_34_incomplete_requests_share_request_memory() {
    const MB: usize = 1 << 20;
    let _one_thread = without_threads();
    let dir = tempfile::tempdir().unwrap();
    let mut config = BrokerConfig::new(dir.path());
    config.socket.queued_max_request_bytes = 4 * MB;
    let broker = Broker::start(config).await.unwrap();
    let mut client = Client::in_memory(&broker);
    client.create_topic("t", 1, &[]).await;
    let mut half = Client::in_memory(&broker);
    half.send_raw(&framed(&vec![0; 3 * MB])[..100_000]).await;
    sleep(Duration::from_secs(10)).await;
    let started = Instant::now();
    assert!(client.produce("t", 0, batch(&["x".repeat(MB / 2).as_str()])).await.error_code.is_ok());
    assert_eq!(started.elapsed(), Duration::from_secs(1));
    half.expect_closed().await;
}

#[tokio::test(start_paused = true)]
async fn bad_input_34_waiting_fetch_holds_no_fetch_memory() {
    const BATCH: usize = 100_000;
    let _one_thread = without_threads();
    let dir = tempfile::tempdir().unwrap();
    let mut config = config_on(dir.path(), 0);
    config.fetch_memory = 4 * BATCH;
    let broker = Broker::start(config).await.unwrap();
    let mut client = Client::in_memory(&broker);
    client.create_topic("t", 1, &[]).await;
    let value = "x".repeat(BATCH);
    for _ in 0..2 {
        assert!(client.produce("t", 0, batch(&[&value])).await.error_code.is_ok());
    }
    let whole = client.fetch("t", 0, 0).await.records.unwrap().len();
    let mut waiting = Vec::new();
    for _ in 0..10 {
        let mut one = Client::in_memory(&broker);
        let mut request = fetch_request("t", 0, 0, 60_000);
        request.min_bytes = 10_000_000;
        one.send(12, &request).await;
        waiting.push(one);
    }
    sleep(Duration::from_secs(10)).await;
    let started = Instant::now();
    assert_eq!(client.fetch("t", 0, 0).await.records.unwrap().len(), whole);
    assert_eq!(started.elapsed(), Duration::ZERO);
}
