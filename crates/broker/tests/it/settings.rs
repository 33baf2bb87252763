//! The effects of broker settings on clients.

use std::path::Path;

use milena_broker::{Broker, BrokerConfig};
use milena_protocol::ErrorCode;
use milena_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use milena_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use milena_protocol::messages::{
    DescribeConfigsRequest, DescribeConfigsResource, IncrementalAlterConfigsRequest,
    JoinGroupRequest, JoinGroupRequestProtocol, OffsetCommitRequest,
};

use crate::support::{Client, SOON, idempotent};

async fn start(dir: &Path, settings: &[(&str, &str)]) -> Broker {
    let mut config = BrokerConfig::new(dir);
    for (name, value) in settings {
        config.set(name, value).unwrap();
    }
    Broker::start(config).await.unwrap()
}

#[tokio::test]
async fn min_session_timeout_setting_is_applied() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path(), &[("group.min.session.timeout.ms", "100")]).await;
    let mut client = Client::to(&broker).await;
    client.coordinator("g").await;
    for (session_timeout_ms, expected) in
        [(100, ErrorCode::NONE), (99, ErrorCode::INVALID_SESSION_TIMEOUT)]
    {
        let join = JoinGroupRequest {
            group_id: format!("g{session_timeout_ms}"),
            session_timeout_ms,
            protocol_type: "consumer".to_owned(),
            protocols: vec![JoinGroupRequestProtocol {
                name: "range".to_owned(),
                ..Default::default()
            }],
            ..Default::default()
        };
        assert_eq!(client.call(3, &join).await.error_code, expected, "{session_timeout_ms}");
    }
}

#[tokio::test]
async fn max_offset_metadata_setting_is_applied() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path(), &[("offset.metadata.max.bytes", "3")]).await;
    let mut client = Client::to(&broker).await;
    client.create_topic("t", 1, &[]).await;
    client.coordinator("g").await;
    for (metadata, expected) in
        [("abc", ErrorCode::NONE), ("abcd", ErrorCode::OFFSET_METADATA_TOO_LARGE)]
    {
        let partition = OffsetCommitRequestPartition {
            committed_metadata: Some(metadata.to_owned()),
            ..Default::default()
        };
        let topic = OffsetCommitRequestTopic {
            name: "t".to_owned(),
            partitions: vec![partition],
            ..Default::default()
        };
        let commit = OffsetCommitRequest {
            group_id: "g".to_owned(),
            generation_id_or_member_epoch: -1,
            topics: vec![topic],
            ..Default::default()
        };
        let response = client.call(8, &commit).await;
        assert_eq!(response.topics[0].partitions[0].error_code, expected, "{metadata}");
    }
}

/// A broker accepts any first sequence number of an unknown producer.
#[tokio::test]
async fn idle_producer_state_expires() {
    let dir = tempfile::tempdir().unwrap();
    let often = ("producer.id.expiration.check.interval.ms", "1");
    let broker = start(dir.path(), &[("producer.id.expiration.ms", "1"), often]).await;
    let mut client = Client::to(&broker).await;
    client.create_topic("t", 1, &[]).await;
    assert_eq!(
        client.produce("t", 0, idempotent(&["a"], 7, 0, 0)).await.error_code,
        ErrorCode::NONE
    );
    let forgotten = async {
        loop {
            match client.produce("t", 0, idempotent(&["b"], 7, 0, 5)).await.error_code {
                ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER => tokio::task::yield_now().await,
                code => return code,
            }
        }
    };
    assert_eq!(
        tokio::time::timeout(SOON, forgotten).await.expect("the producer state did not expire"),
        ErrorCode::NONE
    );
}

const SESSION_TIMEOUT: &str = "consumer.session.timeout.ms";

/// Sets a setting of group `g`, or deletes it.
async fn alter_group(
    broker: &Broker,
    name: &str,
    value: Option<&str>,
    validate_only: bool,
) -> ErrorCode {
    let config = AlterableConfig {
        name: name.to_owned(),
        config_operation: value.is_none().into(),
        value: value.map(str::to_owned),
    };
    let group = AlterConfigsResource {
        resource_type: 32,
        resource_name: "g".to_owned(),
        configs: vec![config],
    };
    let request = IncrementalAlterConfigsRequest { resources: vec![group], validate_only };
    Client::to(broker).await.call(1, &request).await.responses[0].error_code
}

/// The session timeout of group `g`, and its source.
async fn session_timeout(broker: &Broker) -> (i32, i8) {
    let configuration_keys = Some(vec![SESSION_TIMEOUT.to_owned()]);
    let group = DescribeConfigsResource {
        resource_type: 32,
        resource_name: "g".to_owned(),
        configuration_keys,
    };
    let request = DescribeConfigsRequest { resources: vec![group], ..Default::default() };
    let config =
        Client::to(broker).await.call(4, &request).await.results.remove(0).configs.remove(0);
    (config.value.unwrap().parse().unwrap(), config.config_source)
}

#[tokio::test]
async fn registry_06_group_setting_survives_a_kill() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path(), &[]).await;
    assert_eq!(alter_group(&broker, SESSION_TIMEOUT, Some("50000"), false).await, ErrorCode::NONE);
    drop(broker);
    let broker = start(dir.path(), &[]).await;
    assert_eq!(session_timeout(&broker).await, (50_000, 8));
    assert_eq!(alter_group(&broker, SESSION_TIMEOUT, None, false).await, ErrorCode::NONE);
    assert_eq!(session_timeout(&broker).await, (45_000, 5));
}

#[tokio::test]
async fn registry_06_rejected_group_setting_changes_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path(), &[("group.consumer.min.session.timeout.ms", "100")]).await;
    // The second one is shorter than the heartbeat interval.
    for (name, value) in [(SESSION_TIMEOUT, "60001"), (SESSION_TIMEOUT, "4000"), ("no.such", "1")] {
        assert_eq!(
            alter_group(&broker, name, Some(value), false).await,
            ErrorCode::INVALID_CONFIG,
            "{value}"
        );
    }
    assert_eq!(alter_group(&broker, SESSION_TIMEOUT, Some("50000"), true).await, ErrorCode::NONE);
    assert_eq!(session_timeout(&broker).await, (45_000, 5));
}

#[tokio::test]
async fn admin_29_kerberos_login_setting_needs_no_listener() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path(), &[("node.id", "1")]).await;
    for (value, expected) in [("58000", ErrorCode::NONE), ("soon", ErrorCode::INVALID_REQUEST)] {
        let name = "sasl.kerberos.min.time.before.relogin".to_owned();
        let configs =
            vec![AlterableConfig { name, config_operation: 0, value: Some(value.to_owned()) }];
        let resources =
            vec![AlterConfigsResource { resource_type: 4, resource_name: "1".to_owned(), configs }];
        let request = IncrementalAlterConfigsRequest { resources, validate_only: false };
        assert_eq!(
            Client::to(&broker).await.call(1, &request).await.responses[0].error_code,
            expected
        );
    }
}

#[tokio::test]
async fn admin_28_unknown_topic_setting_has_kafkas_text() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path(), &[]).await;
    broker.create_topic("t", 1, 1).await.unwrap();
    let configs = vec![AlterableConfig {
        name: "no.such".to_owned(),
        config_operation: 0,
        value: Some("1".to_owned()),
    }];
    let resources =
        vec![AlterConfigsResource { resource_type: 2, resource_name: "t".to_owned(), configs }];
    let request = IncrementalAlterConfigsRequest { resources, validate_only: false };
    let response = Client::to(&broker).await.call(1, &request).await.responses.remove(0);
    assert_eq!(response.error_code, ErrorCode::INVALID_CONFIG);
    assert_eq!(response.error_message.as_deref(), Some("Unknown topic config name: no.such"));
}

#[tokio::test]
async fn error_about_a_very_long_name_or_value_is_sent() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path(), &[]).await;
    broker.create_topic("t", 1, 1).await.unwrap();
    let mut client = Client::to(&broker).await;
    let long = "é".repeat(16_383);
    let mut messages = Vec::new();
    for (resource_type, resource_name, name, value) in [
        (2, "t", "retention.ms", &*long),
        (2, "t", &*long, "1"),
        (2, &*long, "retention.ms", "1"),
        (4, "1", "listener.name.a.ssl.protocol", &*long),
        (4, &*long, "log.retention.ms", "1"),
    ] {
        let configs = vec![AlterableConfig {
            name: name.to_owned(),
            config_operation: 0,
            value: Some(value.to_owned()),
        }];
        let resources = vec![AlterConfigsResource {
            resource_type,
            resource_name: resource_name.to_owned(),
            configs,
        }];
        let request = IncrementalAlterConfigsRequest { resources, validate_only: false };
        messages.push(client.call(0, &request).await.responses.remove(0).error_message.unwrap());
    }
    assert!(messages.iter().all(|message| message.len() <= 4_096), "{messages:?}");
    assert!(messages.iter().any(|message| message.ends_with("é...")), "{messages:?}");
}
