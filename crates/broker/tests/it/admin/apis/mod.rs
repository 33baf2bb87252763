//! Admin requests that our own client does not send in this form.

mod web_consoles;

use milena_broker::{Broker, BrokerConfig};
use milena_protocol::messages::*;
use milena_protocol::{ApiKey, ErrorCode};
use milena_storage::fs::MemoryFileSystem;

use crate::support::Client;

const TOPIC: i8 = 2;
const BROKER: i8 = 4;

/// Starts a broker with the topic `t` of three partitions.
async fn start(settings: &[(&str, &str)]) -> (Broker, Client) {
    let mut config = BrokerConfig::new("data");
    config.file_system = MemoryFileSystem::shared();
    settings.iter().for_each(|(name, value)| config.set(name, value).unwrap());
    let broker = Broker::start(config).await.unwrap();
    let mut client = Client::to(&broker).await;
    client.create_topic("t", 3, &[("segment.ms", "5000")]).await;
    (broker, client)
}

fn describe(resources: &[(i8, &str)]) -> DescribeConfigsRequest {
    let resource = |&(resource_type, name): &(i8, &str)| DescribeConfigsResource {
        resource_type,
        resource_name: name.into(),
        configuration_keys: None,
    };
    DescribeConfigsRequest {
        resources: resources.iter().map(resource).collect(),
        include_synonyms: true,
        include_documentation: true,
    }
}

fn replace((resource_type, resource): (i8, &str), name: &str, value: &str) -> AlterConfigsRequest {
    let configs = vec![alter_configs_request::AlterableConfig {
        name: name.into(),
        value: Some(value.into()),
    }];
    let resource = alter_configs_request::AlterConfigsResource {
        resource_type,
        resource_name: resource.into(),
        configs,
    };
    AlterConfigsRequest { resources: vec![resource], validate_only: false }
}

#[tokio::test]
async fn admin_45_secret_settings_have_no_value() {
    let name = "listener.name.sasl_plaintext.plain.sasl.jaas.config";
    let login = "PlainLoginModule required user_ada=hunter2;";
    let listeners = ("listeners", "PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0");
    let (_broker, mut client) =
        start(&[listeners, ("sasl.enabled.mechanisms", "PLAIN"), (name, login)]).await;
    assert_eq!(
        client.call(2, &replace((BROKER, "1"), name, login)).await.responses[0].error_code,
        ErrorCode::NONE
    );
    let configs = client.call(4, &describe(&[(BROKER, "1")])).await.results.remove(0).configs;
    assert!(
        configs
            .iter()
            .any(|entry| entry.name == name && entry.is_sensitive && entry.synonyms.len() == 2)
    );
    assert!(!format!("{configs:?}").contains("hunter2"));
}

#[tokio::test]
async fn admin_29_new_connection_limit_takes_effect() {
    let (broker, mut client) = start(&[]).await;
    client.call(2, &replace((BROKER, ""), "max.connections.per.ip", "1")).await;
    Client::to(&broker).await.expect_closed().await;
}

#[tokio::test]
async fn admin_47_unknown_resource_type_fails_all_resources() {
    let (_broker, mut client) = start(&[]).await;
    let results = client.call(4, &describe(&[(TOPIC, "t"), (99, "t")])).await.results;
    assert!(results.iter().map(|result| result.error_code).eq([ErrorCode::INVALID_REQUEST; 2]));
}

fn quorum(topic: &str) -> DescribeQuorumRequest {
    DescribeQuorumRequest {
        topics: vec![describe_quorum_request::TopicData {
            topic_name: topic.into(),
            partitions: vec![Default::default()],
        }],
    }
}

#[tokio::test]
async fn admin_31_only_the_metadata_log_has_a_quorum() {
    let (_broker, mut client) = start(&[]).await;
    for version in 0..=2 {
        for (topic, code) in
            [("__cluster_metadata", ErrorCode::NONE), ("t", ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)]
        {
            assert_eq!(
                client.call(version, &quorum(topic)).await.topics[0].partitions[0].error_code,
                code
            );
        }
    }
}

#[tokio::test]
async fn admin_34_alter_configs_removes_the_other_settings() {
    let (_broker, mut client) = start(&[]).await;
    client.call(0, &replace((TOPIC, "t"), "retention.ms", "1000")).await;
    let configs = client.call(4, &describe(&[(TOPIC, "t")])).await.results.remove(0).configs;
    assert!(
        configs
            .iter()
            .filter(|entry| entry.config_source == 1)
            .map(|entry| &entry.name)
            .eq(["retention.ms"])
    );
}

#[tokio::test]
async fn admin_40_all_apis_of_clients_are_announced() {
    let (_broker, mut client) = start(&[]).await;
    let announced = client.call(0, &ApiVersionsRequest::default()).await.api_keys;
    for key in (0..=3)
        .chain(8..=51)
        .chain(74..=81)
        .chain([55, 57, 60, 61, 64, 65, 66, 68, 69, 90, 91, 92, 94])
    {
        let api = ApiKey::from_i16(key).unwrap();
        let newest = announced.iter().find(|one| one.api_key == key).map(|one| one.max_version);
        assert!(newest >= Some(api.stable_versions().max), "{api:?}: {newest:?}");
    }
    assert!(!announced.iter().any(|one| matches!(one.api_key, 4..=7 | 56 | 88 | 89 | 93)));
}

#[tokio::test]
async fn admin_40_first_version_lists_only_client_metrics() {
    let (_broker, mut client) = start(&[]).await;
    client.call(2, &replace((16, "m"), "metrics", "*")).await;
    for (version, names) in [(0, vec!["m"]), (1, vec!["t", "1", "1", "m"])] {
        let listed =
            client.call(version, &ListConfigResourcesRequest::default()).await.config_resources;
        assert!(listed.iter().map(|resource| &resource.resource_name).eq(names), "{listed:?}");
    }
}

#[tokio::test]
async fn admin_40_page_of_partitions_has_at_least_one() {
    let (_broker, mut client) = start(&[]).await;
    let page = client
        .call(
            0,
            &DescribeTopicPartitionsRequest { response_partition_limit: -1, ..Default::default() },
        )
        .await;
    assert_eq!(
        (page.topics[0].partitions.len(), page.next_cursor.unwrap().partition_index),
        (1, 1)
    );
}
