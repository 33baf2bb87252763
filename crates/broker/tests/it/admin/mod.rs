//! ApiVersions, Metadata and the admin APIs over real sockets.

mod apis;

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use milena_broker::config::ListenerConfig;
use milena_broker::{Broker, BrokerConfig};
use milena_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use milena_protocol::messages::{
    ApiVersionsRequest, ApiVersionsResponse, CreatableTopic, CreatePartitionsRequest,
    CreatePartitionsTopic, CreateTopicsRequest, DeleteTopicState, DeleteTopicsRequest,
    DescribeClusterRequest, DescribeConfigsRequest, DescribeConfigsResource,
    FindCoordinatorRequest, IncrementalAlterConfigsRequest, InitProducerIdRequest,
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic, MetadataRequest,
    MetadataRequestTopic,
};
use milena_protocol::{ApiKey, Decoder, ErrorCode, Message, Uuid};
use milena_storage::fs::{FaultyFileSystem, FsOperation, MemoryFileSystem};

use crate::support::{Client, batch, start};

#[tokio::test]
async fn api_versions_lists_the_supported_versions() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path()).await;
    let mut client = Client::to(&broker).await;
    for version in 0..=5 {
        let request = ApiVersionsRequest {
            client_software_name: "milena-test".to_owned(),
            client_software_version: "0.1.0".to_owned(),
            ..Default::default()
        };
        let response = client.call(version, &request).await;
        assert_eq!(response.error_code, ErrorCode::NONE);
        let range = |api: ApiKey| {
            let key = response.api_keys.iter().find(|key| key.api_key == api as i16)?;
            Some((key.min_version, key.max_version))
        };
        // KAFKA-18659: librdkafka needs the old versions of Produce in the list, although no broker
        // supports them any more.
        assert_eq!(range(ApiKey::Produce), Some((0, 13)));
        assert_eq!(range(ApiKey::Fetch), Some((4, 18)));
        assert_eq!(range(ApiKey::Metadata), Some((0, 13)));
        assert_eq!(range(ApiKey::ApiVersions), Some((0, 5)));
        assert_eq!(range(ApiKey::InitProducerId), Some((0, 5)), "version 6 is unstable");
        assert_eq!(range(ApiKey::WriteTxnMarkers), Some((1, 2)));
    }

    let unnamed = ApiVersionsRequest { client_software_name: "-".to_owned(), ..Default::default() };
    assert_eq!(client.call(3, &unnamed).await.error_code, ErrorCode::INVALID_REQUEST);
}

/// The same results as Kafka 4.4.0 (KIP-1242).
#[tokio::test]
async fn api_versions_checks_cluster_and_node_together() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path()).await;
    let mut client = Client::to(&broker).await;
    let own = client.call(12, &MetadataRequest::default()).await.cluster_id;
    let other = Some("another cluster".to_owned());
    let table = [
        (None, -1, ErrorCode::NONE),
        (own.clone(), 1, ErrorCode::NONE),
        (own.clone(), 2, ErrorCode::REBOOTSTRAP_REQUIRED),
        (own.clone(), -5, ErrorCode::REBOOTSTRAP_REQUIRED),
        (other.clone(), 1, ErrorCode::REBOOTSTRAP_REQUIRED),
        (own, -1, ErrorCode::INVALID_REQUEST),
        (other, -1, ErrorCode::INVALID_REQUEST),
        (None, 1, ErrorCode::INVALID_REQUEST),
    ];
    for (cluster_id, node_id, expected) in table {
        let request = ApiVersionsRequest {
            client_software_name: "a".to_owned(),
            client_software_version: "1".to_owned(),
            cluster_id,
            node_id,
        };
        assert_eq!(client.call(5, &request).await.error_code, expected, "{request:?}");
    }
}

#[tokio::test]
async fn api_versions_answers_an_unknown_version_in_version_0() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path()).await;
    let mut client = Client::to(&broker).await;
    // Key 18, version 99, correlation id 7, and an unknown header.
    let body = [0, 18, 0, 99, 0, 0, 0, 7, 0xff, 0xff, 0xff];
    client.send_raw(&[&(body.len() as i32).to_be_bytes()[..], &body].concat()).await;
    let mut decoder = Decoder::new(client.receive_frame().await.unwrap());
    assert_eq!(decoder.i32("correlation id").unwrap(), 7);
    let response = ApiVersionsResponse::decode(&mut decoder, 0).unwrap();
    assert_eq!(response.error_code, ErrorCode::UNSUPPORTED_VERSION);
    let keys: Vec<_> =
        response.api_keys.iter().map(|k| (k.api_key, k.min_version, k.max_version)).collect();
    assert_eq!(keys, [(18, 0, 5)]);
    // The connection still works.
    assert_eq!(client.call(0, &ApiVersionsRequest::default()).await.error_code, ErrorCode::NONE);
}

#[tokio::test]
async fn metadata_request_creates_topics() {
    let dir = tempfile::tempdir().unwrap();
    let mut config = BrokerConfig::new(dir.path());
    config.num_partitions = 3;
    let broker = Broker::start(config).await.unwrap();
    let mut client = Client::to(&broker).await;
    client.metadata(&["new"]).await;
    let response = client.metadata(&["new", "a b"]).await;
    assert_eq!(response.topics[0].error_code, ErrorCode::NONE);
    assert_eq!(response.topics[0].partitions.len(), 3);
    assert!(response.topics[0].partitions.iter().all(|partition| partition.leader_id == 1));
    assert_eq!(response.topics[1].error_code, ErrorCode::INVALID_TOPIC_EXCEPTION);
    assert_eq!(client.produce("new", 2, batch(&["a"])).await.error_code, ErrorCode::NONE);
    assert_eq!((response.cluster_id, response.controller_id), (Some(broker.cluster_id()), 1));

    // A name that collides with an existing topic, and a client that does not allow topic creation.
    client.metadata(&["a.b"]).await;
    assert_eq!(
        client.metadata(&["a_b"]).await.topics[0].error_code,
        ErrorCode::INVALID_TOPIC_EXCEPTION
    );
    let topic =
        MetadataRequestTopic { name: Some("not-this-one".to_owned()), ..Default::default() };
    let request = MetadataRequest {
        topics: Some(vec![topic]),
        allow_auto_topic_creation: false,
        ..Default::default()
    };
    let response = client.call(12, &request).await;
    assert_eq!(response.topics[0].error_code, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    let all = client.call(12, &MetadataRequest { topics: None, ..Default::default() }).await;
    let names: Vec<_> = all.topics.iter().filter_map(|topic| topic.name.as_deref()).collect();
    assert_eq!(names, ["a.b", "new"]);

    drop(broker);
    let mut config = BrokerConfig::new(dir.path());
    config.auto_create_topics = false;
    let broker = Broker::start(config).await.unwrap();
    let response = Client::to(&broker).await.metadata(&["another"]).await;
    assert_eq!(response.topics[0].error_code, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
}

#[tokio::test]
async fn concurrent_metadata_requests_create_one_topic() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path()).await;
    let address = broker.address();
    let ask = || {
        tokio::spawn(async move {
            let mut client = Client::connect(address).await;
            client.metadata(&["t"]).await;
            client.metadata(&["t"]).await.topics[0].clone()
        })
    };
    let asking: Vec<_> = (0..10).map(|_| ask()).collect();
    let mut ids = Vec::new();
    for response in asking {
        let topic = response.await.unwrap();
        assert_eq!(topic.error_code, ErrorCode::NONE);
        ids.push(topic.topic_id);
    }
    ids.dedup();
    assert_eq!(ids.len(), 1, "all clients get the same topic");
}

#[tokio::test]
async fn topics_can_be_created_extended_and_deleted() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path()).await;
    let mut client = Client::to(&broker).await;
    for version in 2..=7 {
        let name = format!("t{version}");
        let topic = |name: &str| CreatableTopic {
            name: name.to_owned(),
            num_partitions: 2,
            replication_factor: 1,
            ..Default::default()
        };
        let request = CreateTopicsRequest {
            topics: vec![topic(&name), topic("twice"), topic("twice")],
            ..Default::default()
        };
        let response = client.call(version, &request).await;
        let codes: Vec<_> =
            response.topics.iter().map(|t| (t.name.as_str(), t.error_code)).collect();
        assert_eq!(
            codes,
            [(name.as_str(), ErrorCode::NONE), ("twice", ErrorCode::INVALID_REQUEST)]
        );
        if version >= 5 {
            let created = &response.topics[0];
            assert_eq!((created.num_partitions, created.replication_factor), (2, 1));
            let configs = created.configs.as_ref().unwrap();
            assert!(
                configs
                    .iter()
                    .any(|c| c.name == "retention.ms" && c.value.as_deref() == Some("604800000"))
            );
        }
        assert_eq!(response.topics[0].topic_id.is_zero(), version < 7);
    }
    let again = client
        .call(
            7,
            &CreateTopicsRequest {
                topics: vec![CreatableTopic {
                    name: "t2".to_owned(),
                    num_partitions: 1,
                    replication_factor: 1,
                    ..Default::default()
                }],
                ..Default::default()
            },
        )
        .await;
    assert_eq!(again.topics[0].error_code, ErrorCode::TOPIC_ALREADY_EXISTS);

    client.produce("t2", 1, batch(&["kept"])).await;
    let grow = |name: &str, count| CreatePartitionsTopic {
        name: name.to_owned(),
        count,
        assignments: None,
    };
    let request = CreatePartitionsRequest {
        topics: vec![grow("t2", 4), grow("nope", 4)],
        timeout_ms: 60_000,
        ..Default::default()
    };
    let response = client.call(3, &request).await;
    let codes: Vec<_> = response.results.iter().map(|r| (r.name.as_str(), r.error_code)).collect();
    assert_eq!(codes, [("t2", ErrorCode::NONE), ("nope", ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)]);
    assert_eq!(client.metadata(&["t2"]).await.topics[0].partitions.len(), 4);
    assert_eq!(client.produce("t2", 3, batch(&["a"])).await.error_code, ErrorCode::NONE);
    assert_eq!(client.read_all("t2", 1, 0).await, [(0, "kept".to_owned())]);

    let id = client.metadata(&["t3"]).await.topics[0].topic_id;
    let by_name = DeleteTopicsRequest {
        topic_names: vec!["t2".to_owned()],
        timeout_ms: 60_000,
        ..Default::default()
    };
    assert_eq!(client.call(5, &by_name).await.responses[0].error_code, ErrorCode::NONE);
    let state =
        |name: Option<&str>, topic_id| DeleteTopicState { name: name.map(str::to_owned), topic_id };
    let mixed = DeleteTopicsRequest {
        topics: vec![
            state(None, id),
            state(Some("t4"), id),
            state(None, Uuid::ZERO),
            state(Some("t2"), Uuid::ZERO),
        ],
        timeout_ms: 60_000,
        ..Default::default()
    };
    let response = client.call(6, &mixed).await;
    let mut codes: Vec<_> =
        response.responses.iter().map(|r| (r.name.as_deref(), r.error_code)).collect();
    codes.sort();
    let expected = [
        (None, ErrorCode::INVALID_REQUEST),
        (Some("t2"), ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
        (Some("t3"), ErrorCode::NONE),
        (Some("t4"), ErrorCode::INVALID_REQUEST),
    ];
    assert_eq!(codes, expected);
    let left = std::fs::read_dir(dir.path().join("logs")).unwrap();
    let left: Vec<_> = left.filter_map(|e| e.unwrap().file_name().into_string().ok()).collect();
    assert!(
        !left.iter().any(|name| name.starts_with("t2-") || name.starts_with("t3-")),
        "{left:?}"
    );

    // A new topic with the same name is empty.
    client.create_topic("t2", 2, &[]).await;
    assert_eq!(client.list_offset("t2", 1, -1).await.1, 0);
}

#[tokio::test]
async fn topic_named_twice_is_not_deleted() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path()).await;
    let mut client = Client::to(&broker).await;
    for name in ["twice", "by-both", "by-id", "once"] {
        client.create_topic(name, 1, &[]).await;
    }
    let topics = client.metadata(&["by-both", "by-id"]).await.topics;
    let by_name =
        |name: &str| DeleteTopicState { name: Some(name.to_owned()), topic_id: Uuid::ZERO };
    let by_id = |topic_id| DeleteTopicState { name: None, topic_id };
    let both = topics[0].topic_id;
    let id = topics[1].topic_id;
    let request = DeleteTopicsRequest {
        topics: vec![
            by_name("twice"),
            by_id(both),
            by_id(id),
            by_name("once"),
            by_name("by-both"),
            by_id(id),
            by_name("twice"),
            by_name("twice"),
        ],
        timeout_ms: 60_000,
        ..Default::default()
    };
    let response = client.call(6, &request).await;
    let mut codes: Vec<_> =
        response.responses.iter().map(|r| (r.name.as_deref(), r.error_code)).collect();
    codes.sort();
    let expected = [
        (None, ErrorCode::INVALID_REQUEST),
        (None, ErrorCode::INVALID_REQUEST),
        (Some("once"), ErrorCode::NONE),
        (Some("twice"), ErrorCode::INVALID_REQUEST),
    ];
    assert_eq!(codes, expected);
    let left =
        client.call(12, &MetadataRequest { topics: None, ..Default::default() }).await.topics;
    let left: Vec<_> = left.iter().filter_map(|topic| topic.name.as_deref()).collect();
    assert_eq!(left, ["by-both", "by-id", "twice"]);
}

#[tokio::test]
async fn read_only_setting_cannot_be_changed() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path()).await;
    let mut client = Client::to(&broker).await;
    let setting = AlterableConfig {
        name: "log.dirs".to_owned(),
        value: Some("/tmp".to_owned()),
        ..Default::default()
    };
    let resource = AlterConfigsResource {
        resource_type: 4,
        resource_name: "1".to_owned(),
        configs: vec![setting],
    };
    let request =
        IncrementalAlterConfigsRequest { resources: vec![resource], ..Default::default() };
    let response = client.call(1, &request).await.responses.remove(0);
    assert_eq!(response.error_code, ErrorCode::INVALID_REQUEST);
    assert!(response.error_message.is_some_and(|message| message.contains("log.dirs")));
}

#[tokio::test]
async fn admin_27_resource_named_twice_is_not_altered() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path()).await;
    let mut client = Client::to(&broker).await;
    client.create_topic("t", 1, &[]).await;
    let set = |value: &str| {
        let name = "retention.ms".to_owned();
        let value = Some(value.to_owned());
        let setting = AlterableConfig { name, value, ..Default::default() };
        AlterConfigsResource {
            resource_type: 2,
            resource_name: "t".to_owned(),
            configs: vec![setting],
        }
    };
    let resources = vec![set("1000"), set("2000")];
    let request = IncrementalAlterConfigsRequest { resources, ..Default::default() };
    for response in client.call(1, &request).await.responses {
        assert_eq!(response.error_code, ErrorCode::INVALID_REQUEST);
    }
    let resource = DescribeConfigsResource {
        resource_type: 2,
        resource_name: "t".to_owned(),
        configuration_keys: Some(vec!["retention.ms".to_owned()]),
    };
    let request = DescribeConfigsRequest { resources: vec![resource], ..Default::default() };
    let described = client.call(4, &request).await.results.remove(0).configs.remove(0);
    assert_eq!(described.value.as_deref(), Some("604800000"));
}

#[tokio::test]
async fn offsets_of_an_empty_partition_have_its_leader_epoch() {
    let dir = tempfile::tempdir().unwrap();
    let mut broker = start(dir.path()).await;
    Client::to(&broker).await.create_topic("t", 1, &[]).await;
    for _ in 0..2 {
        let mut client = Client::to(&broker).await;
        let leader_epoch = client.metadata(&["t"]).await.topics[0].partitions[0].leader_epoch;
        for timestamp in [-1, -2] {
            let partition = ListOffsetsPartition { timestamp, ..Default::default() };
            let request = ListOffsetsRequest {
                replica_id: -1,
                topics: vec![ListOffsetsTopic {
                    name: "t".to_owned(),
                    partitions: vec![partition],
                }],
                ..Default::default()
            };
            let response = client.call(8, &request).await.topics[0].partitions[0].clone();
            assert_eq!((response.offset, response.leader_epoch), (0, leader_epoch), "{timestamp}");
        }
        drop(broker);
        broker = start(dir.path()).await;
    }
}

#[tokio::test]
async fn waiting_fetch_gets_an_error_when_the_topic_is_deleted() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path()).await;
    let mut client = Client::to(&broker).await;
    let mut waiting = Client::to(&broker).await;
    client.create_topic("t", 1, &[]).await;
    let request = crate::support::fetch_request("t", 0, 0, 3_600_000);
    waiting.send(12, &request).await;
    let delete = DeleteTopicsRequest {
        topic_names: vec!["t".to_owned()],
        timeout_ms: 60_000,
        ..Default::default()
    };
    client.call(5, &delete).await;
    let (_, response) =
        waiting.receive::<milena_protocol::messages::FetchResponse>(ApiKey::Fetch, 12).await;
    assert_eq!(
        response.responses[0].partitions[0].error_code,
        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
    );
}

#[tokio::test]
async fn configs_are_described_with_their_sources() {
    let dir = tempfile::tempdir().unwrap();
    let mut config = BrokerConfig::new(dir.path());
    config.log.set("segment.bytes", "2000000").unwrap();
    let broker = Broker::start(config).await.unwrap();
    let mut client = Client::to(&broker).await;
    client.create_topic("t", 1, &[("retention.ms", "1000")]).await;
    let resource = |resource_type, name: &str, keys: Option<Vec<String>>| DescribeConfigsResource {
        resource_type,
        resource_name: name.to_owned(),
        configuration_keys: keys,
    };
    let request = DescribeConfigsRequest {
        resources: vec![
            resource(2, "t", None),
            resource(2, "t", Some(vec!["segment.bytes".to_owned()])),
            resource(4, "1", None),
            resource(4, "2", None),
            resource(2, "nope", None),
            resource(32, "", None),
        ],
        include_synonyms: true,
        include_documentation: true,
    };
    for version in 1..=4 {
        let mut request = request.clone();
        request.include_documentation = version >= 3;
        let results = client.call(version, &request).await.results;
        let config = |result: usize, name: &str| {
            let found = results[result].configs.iter().find(|config| config.name == name);
            found.map(|config| (config.value.clone().unwrap(), config.config_source))
        };
        assert_eq!(config(0, "retention.ms"), Some(("1000".to_owned(), 1)));
        assert_eq!(config(0, "segment.bytes"), Some(("2000000".to_owned(), 4)));
        assert_eq!(config(0, "cleanup.policy"), Some(("delete".to_owned(), 5)));
        assert_eq!(results[1].configs.len(), 1);
        assert_eq!(config(2, "log.segment.bytes"), Some(("2000000".to_owned(), 4)));
        assert_eq!(config(2, "node.id"), Some(("1".to_owned(), 4)));
        let codes: Vec<_> = results[3..].iter().map(|result| result.error_code).collect();
        let expected = [
            ErrorCode::INVALID_REQUEST,
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
            ErrorCode::INVALID_REQUEST,
        ];
        assert_eq!(codes, expected);
        if version >= 3 {
            let retention =
                results[0].configs.iter().find(|config| config.name == "retention.ms").unwrap();
            assert_eq!(retention.config_type, 5);
            assert_eq!(retention.synonyms[1].name, "log.retention.ms");
            assert!(retention.documentation.is_some());
        }
    }
}

#[tokio::test]
async fn transactions_39_producer_ids_are_unique_after_restarts() {
    let dir = tempfile::tempdir().unwrap();
    let mut ids = Vec::new();
    for kill in [true, false, true] {
        let broker = start(dir.path()).await;
        let mut client = Client::to(&broker).await;
        // More than one block.
        for version in (0..=5).cycle().take(1_010) {
            let request = InitProducerIdRequest { transactional_id: None, ..Default::default() };
            let response = client.call(version, &request).await;
            assert_eq!((response.error_code, response.producer_epoch), (ErrorCode::NONE, 0));
            ids.push(response.producer_id);
        }
        if kill {
            drop(broker);
        } else {
            broker.shutdown().await.unwrap();
        }
    }
    let count = ids.len();
    ids.sort_unstable();
    ids.dedup();
    assert_eq!(ids.len(), count);

    let broker = start(dir.path()).await;
    let request =
        InitProducerIdRequest { transactional_id: Some("tx".to_owned()), ..Default::default() };
    let response = Client::to(&broker).await.call(4, &request).await;
    assert_eq!((response.error_code, response.producer_id), (ErrorCode::NOT_COORDINATOR, -1));
}

#[tokio::test]
async fn describe_cluster_and_find_coordinator_return_the_broker() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path()).await;
    let mut client = Client::to(&broker).await;
    for version in 0..=2 {
        let response = client.call(version, &DescribeClusterRequest::default()).await;
        assert_eq!((response.error_code, response.controller_id), (ErrorCode::NONE, 1));
        assert_eq!(response.cluster_id, broker.cluster_id());
        assert_eq!(response.brokers[0].port, i32::from(broker.address().port()));
    }
    let controllers = DescribeClusterRequest { endpoint_type: 2, ..Default::default() };
    assert_eq!(client.call(1, &controllers).await.error_code, ErrorCode::MISMATCHED_ENDPOINT_TYPE);

    for version in 0..=6 {
        let mut request = FindCoordinatorRequest::default();
        if version >= 4 {
            request.coordinator_keys = vec!["a".to_owned(), "b".to_owned()];
        } else {
            request.key = "a".to_owned();
        }
        let response = client.call(version, &request).await;
        if version >= 4 {
            let found: Vec<_> =
                response.coordinators.iter().map(|c| (c.key.as_str(), c.node_id)).collect();
            assert_eq!(found, [("a", 1), ("b", 1)]);
        } else {
            assert_eq!((response.error_code, response.node_id), (ErrorCode::NONE, 1));
        }
    }
    let transactions =
        FindCoordinatorRequest { key: "tx".to_owned(), key_type: 1, ..Default::default() };
    assert_eq!(client.call(3, &transactions).await.error_code, ErrorCode::NONE);
}

#[tokio::test]
async fn metadata_has_the_address_of_the_same_listener() {
    let dir = tempfile::tempdir().unwrap();
    let listener = |name: &str, host: Option<&str>, port| {
        let mut listener = ListenerConfig::loopback(0);
        listener.name = name.to_owned();
        listener.advertised_host = host.map(str::to_owned);
        listener.advertised_port = port;
        listener
    };
    let listeners = vec![
        listener("INTERNAL", None, None),
        listener("EXTERNAL", Some("kafka.example"), Some(9_999)),
    ];
    let mut config = BrokerConfig::new(dir.path());
    config.listeners = listeners;
    let broker = Broker::start(config).await.unwrap();
    let internal =
        Client::connect(broker.listener_address("INTERNAL").unwrap()).await.metadata(&["t"]).await;
    let external =
        Client::connect(broker.listener_address("EXTERNAL").unwrap()).await.metadata(&["t"]).await;
    let own_port = i32::from(broker.address().port());
    assert_eq!(
        (internal.brokers[0].host.as_str(), internal.brokers[0].port),
        ("127.0.0.1", own_port)
    );
    assert_eq!(
        (external.brokers[0].host.as_str(), external.brokers[0].port),
        ("kafka.example", 9_999)
    );
    assert_eq!(external.topics[0].partitions[0].error_code, ErrorCode::NONE);
}

#[tokio::test]
async fn ipv6_host_is_advertised_without_brackets() {
    let dir = tempfile::tempdir().unwrap();
    let mut listener = ListenerConfig::loopback(0);
    listener.advertised_host = Some("[::1]".to_owned());
    let mut config = BrokerConfig::new(dir.path());
    config.listeners = vec![listener];
    let broker = Broker::start(config).await.unwrap();
    let metadata = Client::to(&broker).await.metadata(&[]).await;
    assert_eq!(metadata.brokers[0].host, "::1");
    assert_eq!(broker.bootstrap(), format!("[::1]:{}", broker.address().port()));
}

#[tokio::test]
async fn request_with_more_than_10000_partitions_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path()).await;
    let mut client = Client::to(&broker).await;
    let topic = |name: String, num_partitions| CreatableTopic {
        name,
        num_partitions,
        replication_factor: 1,
        ..Default::default()
    };
    let many = (0..50).map(|number| topic(format!("many{number}"), 10_000));
    let one_more =
        [topic("half".to_owned(), 9_999), topic("one".to_owned(), 1), topic("more".to_owned(), 1)];
    for topics in [many.collect(), one_more.to_vec()] {
        let count = topics.len();
        let response = client.call(7, &CreateTopicsRequest { topics, ..Default::default() }).await;
        assert_eq!(response.topics.len(), count);
        for topic in response.topics {
            assert_eq!(topic.error_code, ErrorCode::POLICY_VIOLATION, "{topic:?}");
        }
    }
    client.create_topic("a", 2, &[]).await;
    client.create_topic("b", 2, &[]).await;
    let grow = |name: &str, count| CreatePartitionsTopic {
        name: name.to_owned(),
        count,
        assignments: None,
    };
    let topics = vec![grow("a", 5_002), grow("b", 5_003)];
    let response = client
        .call(3, &CreatePartitionsRequest { topics, timeout_ms: 60_000, ..Default::default() })
        .await;
    let codes: Vec<_> = response.results.iter().map(|topic| topic.error_code).collect();
    assert_eq!(codes, [ErrorCode::POLICY_VIOLATION; 2]);
    // Topics that get no new partitions do not count.
    let topics = vec![grow("a", 3), grow("b", 1), grow("nope", 10_000)];
    let response = client
        .call(3, &CreatePartitionsRequest { topics, timeout_ms: 60_000, ..Default::default() })
        .await;
    let codes: Vec<_> = response.results.iter().map(|topic| topic.error_code).collect();
    let expected =
        [ErrorCode::NONE, ErrorCode::INVALID_PARTITIONS, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION];
    assert_eq!(codes, expected);
    let all = client.call(12, &MetadataRequest { topics: None, ..Default::default() }).await;
    let partitions = all.topics.iter().map(|topic| (topic.name.as_deref(), topic.partitions.len()));
    assert_eq!(partitions.collect::<Vec<_>>(), [(Some("a"), 3), (Some("b"), 2)]);
}

/// A sync takes milliseconds, so their number must not increase with the number of partitions.
#[tokio::test]
async fn many_partitions_are_created_and_deleted_with_few_syncs() {
    let disk = FaultyFileSystem::new(MemoryFileSystem::shared());
    let mut config = BrokerConfig::new("data");
    config.file_system = Arc::new(disk.clone());
    let broker = Broker::start(config).await.unwrap();
    let mut client = Client::to(&broker).await;
    let syncs = Arc::new(AtomicU32::new(0));
    let counted = Arc::clone(&syncs);
    disk.on_operation(move |operation, _| {
        if matches!(operation, FsOperation::Sync | FsOperation::SyncDir) {
            counted.fetch_add(1, Ordering::Relaxed);
        }
    });
    client.create_topic("t", 100, &[]).await;
    assert!(syncs.swap(0, Ordering::Relaxed) < 20);
    let delete = DeleteTopicsRequest {
        topic_names: vec!["t".to_owned()],
        timeout_ms: 60_000,
        ..Default::default()
    };
    assert_eq!(client.call(5, &delete).await.responses[0].error_code, ErrorCode::NONE);
    assert!(syncs.swap(0, Ordering::Relaxed) < 20);
}
