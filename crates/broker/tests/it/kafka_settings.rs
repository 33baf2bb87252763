//! What Kafka accepts as a setting, this broker accepts too.

use milena_broker::{Broker, BrokerConfig, EmbeddedCluster};
use milena_protocol::ErrorCode;

use crate::support::{Client, SOON, batch};

const TABLE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/kafka-settings.tsv");

/// Returns values of a setting, each with whether Kafka accepts it.
fn probes(config_type: &str, default: &str, valid: &str) -> Vec<(String, bool)> {
    let listed = valid.split_once('[').and_then(|(_, rest)| rest.split_once(']'));
    let listed: Vec<&str> =
        listed.iter().flat_map(|(list, _)| list.split(',')).map(str::trim).collect();
    let max_of_type = match config_type {
        "short" => i16::MAX.to_string(),
        "int" => i32::MAX.to_string(),
        _ => i64::MAX.to_string(),
    };
    let beside =
        |limit: &str, step: i64| limit.parse::<i64>().ok().map(|limit| (limit + step).to_string());
    let (mut accepted, refused) = match (config_type, &listed[..]) {
        ("boolean", _) => (vec!["true", "false", "TRUE"], vec![Some("yes".to_owned())]),
        ("class", _) => (vec!["org.example.Plugin"], vec![]),
        ("double", &[min, "...", max]) => (vec![min, max], vec![]),
        (_, &[min, "...", max]) => (vec![min, max], vec![beside(min, -1), beside(max, 1)]),
        (_, &[min, "..."]) => (vec![min, &*max_of_type], vec![beside(min, -1)]),
        ("short" | "int" | "long", _) => {
            (vec!["0", "1", &*max_of_type], vec![Some("many".to_owned())])
        }
        (_, names) => (names.to_vec(), vec![]),
    };
    if !["null", "required"].contains(&default) {
        accepted.push(default.trim_matches('"'));
    }
    let accepted = accepted.into_iter().map(|value| (value.to_owned(), true));
    accepted.chain(refused.into_iter().flatten().map(|value| (value, false))).collect()
}

#[test]
fn cluster_05_each_setting_has_kafkas_range() {
    let table = std::fs::read_to_string(TABLE).unwrap();
    let defaults = BrokerConfig::new("unused");
    let mut rows = 0;
    let mut wrong = Vec::new();
    for line in table.lines().filter(|line| !line.starts_with('#')) {
        let column = |index| line.split('\t').nth(index).unwrap_or_default();
        let name = column(0);
        for (value, is_accepted_by_kafka) in probes(column(1), column(2), column(3)) {
            let differs =
                !value.is_empty() && column(4).split(' ').any(|exception| exception == value);
            let outcome = defaults.clone().set(name, &value);
            if outcome.is_ok() != (is_accepted_by_kafka != differs) {
                wrong.push(format!("{name}={value}: {outcome:?}"));
            }
        }
        // A setting without a probe must at least be known.
        if defaults
            .clone()
            .set(name, "")
            .is_err_and(|error| error.to_string().contains("unknown broker setting"))
        {
            wrong.push(format!("{name} is unknown"));
        }
        rows += 1;
    }
    assert!(rows > 300 && wrong.is_empty(), "{wrong:#?}");
}

#[tokio::test]
async fn cluster_05_cluster_starts_with_kafkas_security_defaults() {
    let table = std::fs::read_to_string(TABLE).unwrap();
    let mut builder = EmbeddedCluster::builder().brokers(1);
    let is_for_security = |line: &&str| {
        ["ssl.", "sasl.", "security.", "connections."].iter().any(|start| line.starts_with(start))
    };
    for line in table.lines().filter(is_for_security) {
        let column = |index| line.split('\t').nth(index).unwrap();
        if column(2) != "null" {
            builder = builder.set(column(0), column(2).trim_matches('"'));
        }
    }
    let cluster = builder.set("ssl.keystore.location", "").start().await.unwrap();
    assert_eq!(cluster.client_config().get("security.protocol"), None);
}

/// Values that the test clusters of other projects use.
const OF_TESTS: [(&str, &str); 12] = [
    ("auto.create.topics.enable", "True"),
    ("broker.id", "-1"),
    ("connections.max.idle.ms", "-1"),
    ("fetch.max.bytes", "1048576"),
    ("group.min.session.timeout.ms", "0"),
    ("log.cleaner.backoff.ms", "0"),
    ("log.flush.offset.checkpoint.interval.ms", "0"),
    ("log.retention.ms", "-1"),
    ("metric.reporters", ""),
    ("offsets.topic.num.partitions", "1"),
    ("offsets.topic.segment.bytes", "1024"),
    ("queued.max.request.bytes", "-1"),
];

#[tokio::test]
async fn cluster_05_broker_works_with_the_settings_of_tests() {
    let dir = tempfile::tempdir().unwrap();
    let mut config = BrokerConfig::new("unused");
    for (name, value) in OF_TESTS.into_iter().chain([("log.dirs", dir.path().to_str().unwrap())]) {
        config.set(name, value).unwrap();
    }
    let broker = Broker::start(config).await.unwrap();
    broker.create_topic("t", 1, 1).await.unwrap();
    let mut client = Client::to(&broker).await;
    assert_eq!(client.produce("t", 0, batch(&["a"])).await.error_code, ErrorCode::NONE);
    client.coordinator("g").await;
    broker.shutdown().await.unwrap();
    assert!(dir.path().join("logs/__consumer_offsets-0").exists());
}

#[tokio::test]
async fn cluster_05_brokers_do_not_share_log_dirs() {
    let builder = EmbeddedCluster::builder()
        .brokers(2)
        .session_timeout(SOON)
        .set("log.dirs", "/tmp/kafka-logs");
    let cluster = builder.start().await.unwrap();
    cluster.create_topic("t", 1, 2).await.unwrap();
    assert_eq!(cluster.isr("t", 0).len(), 2);
}

#[tokio::test]
async fn cluster_09_directory_keeps_its_cluster_id() {
    let dir = tempfile::tempdir().unwrap();
    let start = async |id: Option<&str>| {
        let mut config = BrokerConfig::new(dir.path());
        config.cluster_id = id.map(str::to_owned);
        let broker = Broker::start(config).await.map_err(|error| error.to_string())?;
        let id = broker.cluster_id();
        broker.shutdown().await.map(|()| id).map_err(|error| error.to_string())
    };
    assert!(start(Some("two\nlines")).await.unwrap_err().contains("invalid cluster id"));
    for id in [Some("first"), Some("first"), None] {
        assert_eq!(start(id).await.unwrap(), "first");
    }
    assert!(start(Some("second")).await.unwrap_err().contains("belongs to first"));
}
