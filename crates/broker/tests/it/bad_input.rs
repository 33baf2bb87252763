//! Clients that violate the Kafka protocol.

use milena_broker::{Broker, BrokerConfig};
use milena_protocol::messages::offset_fetch_request::{
    OffsetFetchRequestGroup, OffsetFetchRequestTopics,
};
use milena_protocol::messages::{
    ApiVersionsRequest, ApiVersionsResponse, DescribeConfigsRequest, DescribeConfigsResource,
    DescribeGroupsRequest, MetadataRequest, MetadataRequestTopic, OffsetFetchRequest,
};
use milena_protocol::{ApiKey, ErrorCode, encode_request};

use crate::support::{Client, start};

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
    assert_closes(&broker, "a length above the limit", &(100 * 1024 * 1024 + 1i32).to_be_bytes())
        .await;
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
        framed(
            &[&key.to_be_bytes()[..], &version.to_be_bytes(), &[0, 0, 0, 1, 0xff, 0xff]].concat(),
        )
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
    let unserved =
        framed(&[&9_999i16.to_be_bytes()[..], &[0, 0, 0, 0, 0, 50, 0xff, 0xff]].concat());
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
    let topic = DescribeConfigsResource {
        resource_type: 2,
        resource_name: "t".to_owned(),
        configuration_keys: None,
    };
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
    let partitions =
        groups.iter().flat_map(|group| &group.topics).flat_map(|topic| &topic.partitions);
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
