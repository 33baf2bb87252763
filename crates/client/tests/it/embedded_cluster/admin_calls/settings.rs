//! Settings that change while the cluster runs.

use milena::admin::ConfigResource::{
    self, Broker, BrokerDefaults, BrokerLogger, ClientMetrics, Group,
};
use milena::admin::{ConfigAlteration, ConfigEntry, ConfigSource, OffsetSpec};
use milena::security::Tls;
use milena::{Admin, ClientConfig, ErrorCode, ErrorKind, Producer, Record};
use milena_broker::EmbeddedCluster;
use milena_broker::security::CertificateAuthority;

use super::{code, start, t0};
use crate::embedded_cluster::{LIMIT, TestResult};

fn topic() -> ConfigResource {
    ConfigResource::topic("t")
}

async fn alter(admin: &Admin, alteration: ConfigAlteration) -> milena::Result<()> {
    admin.incremental_alter_configs([alteration]).await?.one()
}

async fn set(
    admin: &Admin,
    resource: ConfigResource,
    name: &str,
    value: &str,
) -> milena::Result<()> {
    alter(admin, ConfigAlteration::new(resource).set(name, value)).await
}

async fn get(admin: &Admin, resource: ConfigResource, name: &str) -> milena::Result<ConfigEntry> {
    Ok(admin
        .describe_configs([resource])
        .await?
        .one()?
        .into_iter()
        .find(|entry| entry.name == name)
        .expect(name))
}

async fn produce(cluster: &EmbeddedCluster, bytes: usize) -> milena::Result<()> {
    let producer = Producer::builder(cluster.bootstrap())
        .set("enable.idempotence", "false")
        .set("retries", "4")
        .build()?;
    producer.send(Record::to("t").value(&"x".repeat(bytes))).await?.await.map(drop)
}

#[tokio::test]
async fn admin_25_synonyms_list_the_sources_in_order() -> TestResult {
    let (_cluster, admin) = start().await?;
    set(&admin, topic(), "max.message.bytes", "1").await?;
    for id in 1..=3 {
        set(&admin, Broker(id), "message.max.bytes", "2").await?;
    }
    set(&admin, BrokerDefaults, "message.max.bytes", "3").await?;
    let synonyms = get(&admin, topic(), "max.message.bytes").await?.synonyms.into_iter();
    let synonyms: Vec<_> = synonyms
        .map(|one| format!("{} {}={}", one.source, one.name, one.value.unwrap_or_default()))
        .collect();
    assert_eq!(
        synonyms,
        [
            "topic max.message.bytes=1",
            "broker message.max.bytes=2",
            "broker-defaults message.max.bytes=3",
            "static message.max.bytes=400000",
            "default message.max.bytes=1048588"
        ]
    );
    assert_eq!(
        get(&admin, BrokerLogger(1), "root").await?.source,
        ConfigSource::DynamicBrokerLogger
    );
    Ok(())
}

#[tokio::test]
async fn admin_26_setting_survives_a_restart_until_it_is_deleted() -> TestResult {
    let dir = tempfile::tempdir()?;
    let start = async || EmbeddedCluster::builder().brokers(1).data_dir(dir.path()).start().await;
    let cluster = start().await?;
    cluster.create_topic("t", 1, 1).await?;
    set(&Admin::new(cluster.bootstrap())?, Broker(1), "message.max.bytes", "100").await?;
    cluster.shutdown().await?;
    let cluster = start().await?;
    let admin = Admin::new(cluster.bootstrap())?;
    admin.list_offsets([(t0(), OffsetSpec::Latest)]).await?.one()?;
    assert_eq!(code(produce(&cluster, 200).await), Some(ErrorCode::MESSAGE_TOO_LARGE));
    alter(&admin, ConfigAlteration::new(Broker(1)).delete("message.max.bytes")).await?;
    Ok(produce(&cluster, 200).await?)
}

#[tokio::test]
async fn admin_27_resource_changes_as_a_whole() -> TestResult {
    let (_cluster, admin) = start().await?;
    for (resource, list) in [(topic(), "cleanup.policy"), (Broker(1), "log.cleanup.policy")] {
        let valid = ConfigAlteration::new(resource.clone()).append(list, "compact");
        assert_eq!(
            code(alter(&admin, valid.clone().append("min.insync.replicas", "2")).await),
            Some(ErrorCode::INVALID_CONFIG)
        );
        assert!(get(&admin, resource.clone(), list).await?.is_default);
        alter(&admin, valid).await?;
        assert_eq!(get(&admin, resource, list).await?.value.as_deref(), Some("delete,compact"));
    }
    Ok(())
}

#[tokio::test]
async fn admin_28_invalid_settings_have_kafkas_errors() -> TestResult {
    let (_cluster, admin) = start().await?;
    let invalid = ErrorCode::INVALID_CONFIG;
    for (resource, name, value, error) in [
        (topic(), "nonsense", "1", invalid),
        (topic(), "leader.replication.throttled.replicas", "0", invalid),
        (topic(), "remote.storage.enable", "true", invalid),
        (ConfigResource::topic("u"), "retention.ms", "1", ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
        (Group("g".into()), "share.session.timeout.ms", "1", invalid),
        (ClientMetrics("m".into()), "match", "client_id=(", invalid),
        (BrokerLogger(1), "root", "LOUD", invalid),
    ] {
        assert_eq!(code(set(&admin, resource, name, value).await), Some(error), "{name}");
    }
    assert_eq!(
        admin
            .describe_configs([Group("g".into())])
            .await?
            .one()?
            .iter()
            .filter(|entry| entry.is_default)
            .count(),
        21
    );
    Ok(())
}

#[tokio::test]
async fn admin_29_broker_refuses_what_cannot_change() -> TestResult {
    let (_cluster, admin) = start().await?;
    for (name, value) in [
        ("num.partitions", "2"),
        ("log.retention.hours", "1"),
        ("log.retention.ms", "soon"),
        ("num.io.threads", "17"),
        ("ssl.client.auth", "none"),
        ("listener.name.absent.ssl.client.auth", "none"),
        ("max.connections", "0"),
    ] {
        assert_eq!(
            code(set(&admin, Broker(1), name, value).await),
            Some(ErrorCode::INVALID_REQUEST),
            "{name}"
        );
    }
    set(&admin, Broker(1), "num.io.threads", "16").await?;
    set(&admin, Broker(1), "plugin.setting", "x").await?;
    assert_eq!(get(&admin, Broker(1), "plugin.setting").await?.source, ConfigSource::DynamicBroker);
    Ok(())
}

#[tokio::test]
async fn admin_29_listener_takes_and_keeps_a_new_certificate() -> TestResult {
    let old = CertificateAuthority::new()?;
    let new = CertificateAuthority::new()?;
    let first = old.issue("CN=broker", &["127.0.0.1"])?;
    let second = new.issue("CN=broker", &["127.0.0.1"])?;
    let builder = EmbeddedCluster::builder().brokers(1).configure(move |config| {
        for (name, value) in [
            ("listeners", "SSL://127.0.0.1:0"),
            ("ssl.keystore.type", "PEM"),
            ("ssl.keystore.key", first.key.expose().as_str()),
            ("ssl.keystore.certificate.chain", &first.certificate),
        ] {
            config.set(name, value).expect(name);
        }
    });
    let cluster = builder.start().await?;
    let trusting = |ca: &CertificateAuthority| {
        ClientConfig::new(cluster.bootstrap()).tls(Tls::new().ca_pem(ca.certificate()))
    };
    let admin = Admin::new(trusting(&old))?;
    assert_eq!(get(&admin, Broker(1), "ssl.keystore.type").await?.value.as_deref(), Some("PEM"));
    let key = "listener.name.ssl.ssl.keystore.key";
    assert_eq!(code(set(&admin, Broker(1), key, "no key").await), Some(ErrorCode::INVALID_REQUEST));
    let renewal = ConfigAlteration::new(Broker(1))
        .set(key, second.key.expose())
        .set("listener.name.ssl.ssl.keystore.certificate.chain", second.certificate);
    assert!(!format!("{renewal:?}").contains("PRIVATE"));
    alter(&admin, renewal).await?;
    assert_eq!(
        trusting(&old).check().await.map_err(|error| error.kind()),
        Err(ErrorKind::NotAuthenticated)
    );
    cluster.stop(1).await?;
    cluster.restart(1).await?;
    Ok(trusting(&new).check().await?)
}

#[tokio::test]
async fn admin_30_topics_follow_the_limits_of_the_cluster() -> TestResult {
    let (cluster, admin) = start().await?;
    set(&admin, BrokerDefaults, "message.max.bytes", "100").await?;
    assert_eq!(code(produce(&cluster, 200).await), Some(ErrorCode::MESSAGE_TOO_LARGE));
    cluster.stop(2).await?;
    produce(&cluster, 1).await?;
    set(&admin, BrokerDefaults, "min.insync.replicas", "2").await?;
    assert_eq!(code(produce(&cluster, 1).await), Some(ErrorCode::NOT_ENOUGH_REPLICAS));
    Ok(())
}

#[tokio::test]
async fn admin_30_topics_follow_the_retention_of_the_cluster() -> TestResult {
    let builder = EmbeddedCluster::builder()
        .brokers(1)
        .configure(|config| config.set("log.retention.check.interval.ms", "10").expect("valid"));
    let cluster = builder.start().await?;
    cluster.create_topic("t", 1, 1).await?;
    produce(&cluster, 1).await?;
    let admin = Admin::new(cluster.bootstrap())?;
    let earliest = async || admin.list_offsets([(t0(), OffsetSpec::Earliest)]).await?.one();
    assert_eq!(earliest().await?, Some(0));
    set(&admin, BrokerDefaults, "log.retention.ms", "1").await?;
    let deleted = async {
        while earliest().await? != Some(1) {}
        Ok(())
    };
    tokio::time::timeout(LIMIT, deleted).await?
}

#[tokio::test]
async fn admin_30_unclean_default_elects_a_missing_leader() -> TestResult {
    let (cluster, admin) = start().await?;
    cluster.stop(2).await?;
    cluster.wait("a smaller ISR", |cluster| cluster.isr("t", 0) == [1]).await?;
    cluster.stop(1).await?;
    cluster.restart(2).await?;
    cluster.wait("no leader", |cluster| cluster.leader("t", 0).is_none()).await?;
    set(&admin, BrokerDefaults, "unclean.leader.election.enable", "true").await?;
    cluster.wait("the election", |cluster| cluster.leader("t", 0) == Some(2)).await?;
    assert_eq!(cluster.isr("t", 0), [2]);
    Ok(())
}

async fn check_throttle(role: &str, broker: i32) -> TestResult {
    let (cluster, admin) = start().await?;
    let rate = format!("{role}.replication.throttled.rate");
    set(
        &admin,
        topic(),
        &format!("{role}.replication.throttled.replicas"),
        &format!("0:2,0:{broker}"),
    )
    .await?;
    set(&admin, BrokerDefaults, &rate, "10").await?;
    // More than one fetch. The in-sync replica must not be throttled.
    for _ in 0..5 {
        produce(&cluster, 300_000).await?;
    }
    admin.alter_partition_reassignments([(t0(), Some(vec![1, 3]))]).await?.one()?;
    while admin.describe_log_dirs([3]).await?.one()?[0].replicas.values().all(|log| log.size == 0) {
    }
    // Each record takes two fetches of the other follower. Without a throttle, the new replica
    // needs only two more.
    for _ in 0..20 {
        produce(&cluster, 1).await?;
    }
    assert_eq!(admin.list_partition_reassignments().await?[&t0()].adding_replicas, [3]);
    alter(&admin, ConfigAlteration::new(BrokerDefaults).delete(rate)).await?;
    Ok(cluster.wait("the new replica", |cluster| cluster.isr("t", 0).contains(&3)).await?)
}

#[tokio::test]
async fn admin_38_leader_throttles_a_new_replica() -> TestResult {
    check_throttle("leader", 1).await
}

#[tokio::test]
async fn admin_38_follower_throttles_a_new_replica() -> TestResult {
    check_throttle("follower", 3).await
}
