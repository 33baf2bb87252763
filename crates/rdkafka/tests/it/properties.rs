//! Properties, versions and admin calls.

use milena::blocking::wait;
use rdkafka::Offset;
use rdkafka::admin::{
    AdminClient, AdminOptions, AlterConfig, NewTopic, ResourceSpecifier, TopicReplication,
};
use rdkafka::consumer::BaseConsumer;
use rdkafka::error::RDKafkaErrorCode;
use rdkafka::producer::{BaseProducer, FutureRecord};

use crate::support::*;

#[test]
fn rdkafka_01_names_and_defaults_are_those_of_librdkafka() {
    let native = config(&[("queue.buffering.max.ms", "0.5"), ("security.protocol", "SSL")])
        .create_native_config()
        .unwrap();
    for (key, value) in [
        ("linger.ms", "0.5"),
        ("security.protocol", "ssl"),
        ("client.id", "rdkafka"),
        ("enable.idempotence", "false"),
        ("isolation.level", "read_committed"),
        ("delivery.timeout.ms", "300000"),
    ] {
        assert_eq!(native.get(key).unwrap(), value);
    }
}

#[test]
fn rdkafka_29_extreme_values_are_accepted() {
    let config = config(&[
        ("queue.buffering.max.kbytes", "2147483647"),
        ("queue.buffering.max.messages", "0"),
        ("message.timeout.ms", "0"),
        ("topic.metadata.refresh.interval.ms", "-1"),
        ("auto.commit.interval.ms", "0"),
        ("debug", "broker, cgrp"),
        ("compression.codec", "zstd"),
        ("compression.level", "3"),
        ("sasl.oauthbearer.assertion.algorithm", "ES256"),
        ("group.protocol", "consumer"),
    ]);
    config.create::<BaseProducer>().unwrap().send(record("v")).unwrap();
    assert!(config.create::<BaseConsumer>().unwrap().poll(SHORT).is_none());
}

#[test]
fn rdkafka_02_refused_property_has_a_reason() {
    for (key, value, reason) in [
        ("buffer.memory", "1", "\"buffer.memory\""),
        ("acks", "2", "one of -1,all,0,1"),
        ("debug", "brokers", "one of generic"),
        ("api.version.request", "false", "before 0.10"),
        ("security.protocol", "sasl_plaintext", "set sasl.mechanisms"),
        ("max.in.flight", "6", "at most 5"),
        ("bootstrap.servers", "a, SSL://b", "does not match security.protocol"),
    ] {
        let error = config(&[("enable.idempotence", "true"), (key, value)])
            .create::<BaseProducer>()
            .err()
            .unwrap();
        assert!(error.to_string().contains(reason), "{error}");
    }
}

#[test]
fn rdkafka_03_debug_output_hides_secrets() {
    for key in
        ["sasl.password", "ssl.key.pem", "sasl.oauthbearer.client.secret", "misspelled.password"]
    {
        let config = config(&[(key, "hunter2")]);
        let text = format!("{config:?} {:?}", config.create_native_config().err());
        assert!(text.contains(key) && !text.contains("hunter2"), "{text}");
    }
}

#[test]
fn rdkafka_04_each_version_has_its_own_signatures() {
    let cluster = TestCluster::new(1, 1);
    let mut config = rdkafka_0_37::ClientConfig::new();
    let map: &std::collections::HashMap<String, String> =
        config.set("bootstrap.servers", cluster.0.bootstrap_servers()).config_map();
    let newer: rdkafka_0_38::producer::FutureProducer =
        rdkafka_0_38::ClientConfig::from_iter(map.clone()).create().unwrap();
    let _: rdkafka_0_39::producer::FutureProducer =
        rdkafka_0_39::ClientConfig::from_iter(map.clone()).create().unwrap();
    let older: rdkafka_0_37::producer::FutureProducer = config.create().unwrap();
    let record = || FutureRecord::<(), ()>::to("t");
    assert_eq!(wait(older.send(record(), LONG)).unwrap(), (0, 0));
    assert_eq!(wait(newer.send(record(), LONG)).unwrap().offset, 1);
    let (error, _) = wait(newer.send(record().partition(1), LONG)).unwrap_err();
    assert_eq!(error.rdkafka_error_code(), Some(rdkafka_sys::RDKafkaErrorCode::UnknownPartition));
}

#[test]
fn rdkafka_05_only_create_topics_creates_a_topic() {
    let cluster = TestCluster::new(1, 1);
    let admin: AdminClient<_> = cluster.config(&[]).create().unwrap();
    let describe = || admin.inner().fetch_metadata(Some("new"), LONG).unwrap();
    let create = || {
        wait(admin.create_topics(
            &[NewTopic::new("new", 2, TopicReplication::Fixed(1))],
            &AdminOptions::new(),
        ))
        .unwrap()
    };
    assert!(describe().topics()[0].error().is_some());
    assert_eq!(create(), [Ok("new".to_owned())]);
    assert_eq!(describe().topics()[0].partitions()[1].leader(), 1);
    assert_eq!(create(), [Err(("new".to_owned(), RDKafkaErrorCode::TopicAlreadyExists))]);
}

#[test]
fn admin_changes_settings_and_deletes_records() {
    let cluster = TestCluster::new(1, 1);
    let options = AdminOptions::new();
    let topic = ResourceSpecifier::Topic("t");
    cluster.fill(1, 5, 1);
    let admin: AdminClient<_> = cluster.config(&[]).create().unwrap();
    wait(admin.alter_configs(&[AlterConfig::new(topic).set("retention.ms", "-1")], &options))
        .unwrap()
        .remove(0)
        .unwrap();
    assert_eventually(|| {
        !wait(admin.describe_configs(&[topic], &options))
            .unwrap()
            .remove(0)
            .unwrap()
            .get("retention.ms")
            .unwrap()
            .is_default
    });
    let results = wait(admin.delete_records(&list(2, Offset::Offset(3)), &options)).unwrap();
    assert!(results.elements()[1].error().is_err());
    assert_eq!(admin.inner().fetch_watermarks("t", 0, LONG), Ok((3, 5)));
}

#[test]
fn settings_11_errors_of_the_rdkafka_package_do_not_repeat_a_secret() {
    let secret = rand::random_range(10_u64.pow(14)..10_u64.pow(15)).to_string();
    let url = format!("ada:{secret}@kafka:9092");
    let rows = include_str!("../../src/config/properties.tsv").lines().skip(1);
    let mut refused = 0;
    for name in rows.filter_map(|row| row.split('\t').next()).chain([&*secret, &*url]) {
        for value in [&secret, &url, &format!("SASL_SSL://{url}")] {
            if let Err(error) = config(&[(name, value.as_str())]).create::<BaseProducer>() {
                refused += 1;
                assert!(!format!("{error} {error:?}").contains(&secret), "{error}");
            }
        }
    }
    assert!(refused > 100, "only {refused} values were refused");
}
