//! The settings of Java's clients. `java-4.4.tsv` has the `ConfigDef`s of producer, consumer and
//! admin client; `-` is no default.

use milena::producer::Acks;
use milena::properties::ConfigProviders;
use milena::{Admin, Consumer, GroupConsumer, Producer, ShareConsumer, blocking};
use milena_broker::EmbeddedCluster;
use milena_core::catalog::{CatalogEntry, Support, is_security_setting};
use milena_core::config::ClientScope;

/// The settings whose default is not Java's. docs/configuration.md has the reasons.
const OTHER_DEFAULTS: [&str; 10] = [
    "allow.auto.create.topics",
    "auto.offset.reset",
    "compression.lz4.level",
    "compression.zstd.level",
    "connections.max.idle.ms",
    "enable.metrics.push",
    "max.partition.fetch.bytes",
    "partition.assignment.strategy",
    "receive.buffer.bytes",
    "send.buffer.bytes",
];

/// Returns client, name, type and default of each setting.
fn java_settings() -> impl Iterator<Item = [&'static str; 4]> {
    let lines = include_str!("java-4.4.tsv").lines().skip(1);
    lines.map(|line| line.split('\t').collect::<Vec<_>>().try_into().expect("four columns"))
}

fn build(client: &str, settings: &[(&str, &str)]) -> Result<(), String> {
    let settings = [&[("bootstrap.servers", "127.0.0.1:1")], settings].concat();
    let built = match client {
        "producer" => Producer::from_properties(settings).build().map(drop),
        "consumer" => {
            GroupConsumer::from_properties(settings).set("group.id", "g").build().map(drop)
        }
        "share" => ShareConsumer::from_properties(settings).set("group.id", "g").build().map(drop),
        _ => Admin::from_properties(settings).build().map(drop),
    };
    built.map_err(|error| error.to_string())
}

#[test]
fn settings_01_all_defaults_of_java_are_accepted_together() {
    for client in ["producer", "consumer", "admin"] {
        let settings =
            java_settings().filter(|[of, _, _, default]| *of == client && *default != "-");
        let settings: Vec<_> = settings.map(|[_, name, _, default]| (name, default)).collect();
        assert_eq!(build(client, &settings), Ok(()), "{client}");
    }
}

#[test]
fn settings_01_each_one_works_or_is_accepted_or_refused() {
    assert_eq!(java_settings().count(), 335);
    for [client, name, kind, default] in java_settings() {
        let entry = CatalogEntry::find(name).expect(name);
        let has_same_default = default == "-" || default.eq_ignore_ascii_case(&entry.default);
        assert!(has_same_default || OTHER_DEFAULTS.contains(&name), "{name}");
        let client = if entry.clients == [ClientScope::Share] { "share" } else { client };
        let error = build(client, &[(name, "?")]).err().unwrap_or_default();
        let is_as_listed = match entry.support {
            Support::Refused if is_security_setting(name) => error.contains("remove the setting"),
            Support::Refused => error.contains(entry.note),
            Support::Accepted => error.is_empty() || error.starts_with(&format!("`{name}=?`")),
            // The client reads most settings of a login only for their mechanism.
            Support::Works if is_security_setting(name) || ["string", "list"].contains(&kind) => {
                !error.contains("is a setting of") && !error.contains("unknown setting")
            }
            Support::Works => error.starts_with(&format!("`{name}=?`")),
        };
        assert!(is_as_listed, "{name} of the {client}: {error}");
    }
}

#[test]
fn settings_01_only_serializers_of_bytes_are_accepted() {
    let with = |class| build("producer", &[("value.serializer", class)]);
    assert_eq!(with("org.apache.kafka.common.serialization.StringSerializer"), Ok(()));
    let error = with("org.apache.kafka.common.serialization.LongSerializer").unwrap_err();
    assert!(error.contains("`Producer::typed`"), "{error}");
}

#[test]
fn settings_05_only_defaults_give_way_to_other_settings() {
    for (setting, default) in [
        (("acks", "1"), ("enable.idempotence", "true")),
        (("retries", "0"), ("enable.idempotence", "true")),
        (("request.timeout.ms", "200000"), ("delivery.timeout.ms", "120000")),
    ] {
        assert_eq!(build("producer", &[setting]), Ok(()));
        assert!(build("producer", &[setting, default]).unwrap_err().contains(default.0));
    }
    assert!(Producer::builder("127.0.0.1:1").acks(Acks::Leader).build().is_ok());
}

#[test]
fn settings_06_only_declared_providers_are_used() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "linger=7").unwrap();
    let reference = format!("${{secrets:{}:linger}}", file.path().display());
    let settings = [
        ("linger.ms", reference.as_str()),
        (
            "config.providers.secrets.class",
            "org.apache.kafka.common.config.provider.FileConfigProvider",
        ),
        ("config.providers", "secrets"),
    ];
    assert!(format!("{:?}", Producer::from_properties(settings)).contains("linger: 7ms"));
    assert!(build("producer", &settings[..2]).unwrap_err().contains("expected a whole number"));
}

#[test]
fn settings_06_providers_keep_to_their_limits() {
    for (option, value, reference, expected) in [
        ("env.param.allowlist.pattern", "PAT", "${env:PATH}", "allowlist.pattern"),
        ("file.param.allowed.paths", "src", "${file:Cargo.toml:name}", "allowed.paths"),
        ("directory.param.allowed.paths", "src", "${directory:src:../Cargo.toml}", "allowed.paths"),
        ("env.class", "com.example.Vault", "${env:PATH}", "cannot load the Java class"),
    ] {
        let mut providers = ConfigProviders::standard();
        assert!(providers.resolve(reference).is_ok(), "{reference}");
        providers.set(&format!("config.providers.{option}"), value).unwrap();
        assert!(
            providers.resolve(reference).unwrap_err().to_string().contains(expected),
            "{reference}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn settings_10_consumer_creates_a_topic_only_if_allowed() -> super::TestResult {
    let cluster = EmbeddedCluster::builder().brokers(1).start().await?;
    let builder = || Consumer::builder(cluster.bootstrap());
    assert!(builder().build()?.partitions_for("misspelled").await.is_err());
    let consumer = builder().set("allow.auto.create.topics", "true").build()?;
    // The broker may answer before the topic exists.
    let _partitions = consumer.partitions_for("wanted").await;
    cluster.wait("the new topic", |cluster| cluster.leader("wanted", 0).is_some()).await?;
    assert_eq!(cluster.leader("misspelled", 0), None);
    Ok(())
}

#[test]
fn settings_12_group_settings_are_accepted_before_the_group() {
    let properties = [("bootstrap.servers", "a:1"), ("max.poll.interval.ms", "77000")];
    let has_interval = |builder: &dyn std::fmt::Debug| format!("{builder:?}").contains("77s");

    let member = Consumer::from_properties(properties).set("session.timeout.ms", "6000").group("g");
    assert!(has_interval(&member));
    member.build().expect("a member of a consumer group");

    let member = blocking::Consumer::builder("a:1").set("max.poll.interval.ms", "77000").group("g");
    assert!(has_interval(&member));
    member.build().expect("a blocking member");

    let member = Consumer::from_properties(properties)
        .set("share.acquire.mode", "record_limit")
        .share_group("g");
    assert!(has_interval(&member));
    member.build().expect("a member of a share group");
}

#[test]
fn settings_12_group_settings_are_checked_by_the_consumer_that_is_built() {
    let with = |value| Consumer::builder("a:1").set("session.timeout.ms", value);
    for (error, expected) in [
        (with("6000").build().err(), "`session.timeout.ms` is a setting of consumers in a group"),
        (with("?").group("g").build().err(), "`session.timeout.ms=?`"),
        (
            with("6000").share_group("g").build().err(),
            "`session.timeout.ms` is not a setting of share consumers",
        ),
    ] {
        let error = error.expect(expected).to_string();
        assert!(error.starts_with(expected), "{error}");
    }
}

#[test]
fn settings_12_group_id_in_the_settings_must_match_the_group() {
    let builder = || Consumer::from_properties([("bootstrap.servers", "a:1"), ("group.id", "g")]);
    builder().group("g").build().expect("the same group");
    builder().share_group("g").build().expect("the same share group");

    for error in
        [builder().group("other").build().err(), builder().share_group("other").build().err()]
    {
        let error = error.expect("two different groups").to_string();
        assert!(error.starts_with("`group.id` differs from the group"), "{error}");
    }
}

#[test]
fn share_47_settings_of_consumer_groups_are_refused() {
    for (key, value) in [
        ("auto.offset.reset", "latest"),
        ("isolation.level", "read_uncommitted"),
        ("enable.auto.commit", "true"),
        ("group.instance.id", "a"),
        ("group.protocol", "consumer"),
        ("session.timeout.ms", "45000"),
        ("heartbeat.interval.ms", "3000"),
        ("partition.assignment.strategy", "range"),
        ("group.remote.assignor", "range"),
        ("share.auto.offset.reset", "earliest"),
    ] {
        let error = build("share", &[(key, value)]).unwrap_err();
        assert!(
            error.starts_with(&format!("`{key}` is not a setting of share consumers")),
            "{error}"
        );
    }
    let built =
        Consumer::builder("a:1").set("auto.offset.reset", "earliest").share_group("g").build();
    assert!(built.unwrap_err().to_string().contains("`share.auto.offset.reset`"));
}
