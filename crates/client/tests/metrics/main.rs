//! The metrics, telemetry and spans of clients and brokers, with real sockets.

mod names;
mod spans;

use std::time::Duration;

use milena::admin::{ConfigAlteration, ConfigResource};
use milena::consumer::StartAt;
use milena::metrics::Metrics;
use milena::{Admin, Consumer, GroupConsumer, Producer, Record, TopicPartition};
use milena_broker::EmbeddedCluster;
use milena_broker::telemetry::TelemetryReceiver;
use tokio::sync::mpsc;
use tokio::time::timeout;

type TestResult<T = ()> = Result<T, Box<dyn std::error::Error>>;

const LIMIT: Duration = Duration::from_secs(60);
const RECORDS: usize = 100;

/// A broker, a producer that has sent [`RECORDS`] to `t`, and a member of the group `g` that has
/// read and committed them.
struct Service {
    cluster: EmbeddedCluster,
    producer: Producer,
    member: GroupConsumer,
}

impl Service {
    async fn start(protocol: &str) -> TestResult<Self> {
        Self::on(cluster(1, None).await?, protocol).await
    }

    async fn on(cluster: EmbeddedCluster, protocol: &str) -> TestResult<Self> {
        let producer = Producer::builder(cluster.bootstrap()).build()?;
        let deliveries = producer.send_all(vec![Record::to("t").value("value"); RECORDS]).await?;
        producer.flush().await?;
        deliveries.all().await?;
        let member = Consumer::builder(cluster.bootstrap())
            .group("g")
            .auto_commit(false)
            .set("group.protocol", protocol);
        let mut member =
            member.set("auto.offset.reset", "earliest").set("max.poll.records", "7").build()?;
        member.subscribe(["t"])?;
        let mut read = 0;
        while read < RECORDS {
            read += timeout(LIMIT, member.poll()).await??.ok_or("closed")?.iter().count();
        }
        member.commit().await?;
        Ok(Self { cluster, producer, member })
    }
}

async fn cluster(brokers: i16, receiver: Option<TelemetryReceiver>) -> TestResult<EmbeddedCluster> {
    spans::collect();
    let builder = EmbeddedCluster::builder().brokers(brokers.into());
    let cluster = builder
        .configure(move |config| config.telemetry_receiver.clone_from(&receiver))
        .start()
        .await?;
    cluster.create_topic("t", 1, brokers).await?;
    Ok(cluster)
}

#[track_caller]
fn assert_positive(metrics: &Metrics, names: &str) {
    for name in names.split_whitespace() {
        assert!(metrics.get(name) > Some(0.0), "{name}: {:?}", metrics.get(name));
    }
}

#[tokio::test]
async fn metrics_02_clients_and_broker_count_the_same() -> TestResult {
    for protocol in ["classic", "consumer"] {
        let Service { cluster, producer, member } = Service::start(protocol).await?;
        let broker = cluster.metrics().await;
        let producer = producer.metrics();
        let member = member.control().metrics();
        assert_eq!(
            [broker.get("MessagesInPerSec"), member.get("records-consumed-total")],
            [Some(RECORDS as f64); 2]
        );
        let size = broker.get_with("Size", &[("topic", "t"), ("partition", "0")]);
        assert_eq!([broker.get("BytesInPerSec"), member.get("bytes-consumed-total")], [size; 2]);
        assert!(broker.get("BytesOutPerSec") >= size && producer.get("byte-total") >= size);
        assert_eq!(broker.get_with("group-count", &[("protocol", protocol)]), Some(1.0));
        assert_eq!(
            broker.get_with(&format!("{protocol}-group-count"), &[("state", "Stable")]),
            Some(1.0)
        );
        assert_positive(&broker, "Size connection-count RequestsPerSec LeaderCount");
        assert_positive(
            &producer,
            "flush-time-ns-total metadata-wait-time-ns-total io-time-ns-total start-time-ms \
             buffer-available-bytes",
        );
        assert_positive(
            &member,
            "assigned-partitions rebalance-total rebalance-latency-total commit-total \
             commit-sync-time-ns-total",
        );
        assert_positive(
            &member,
            "fetch-total fetch-size-max time-between-poll-max poll-idle-ratio-avg \
             partition-assigned-latency-max",
        );
        assert_positive(
            &member,
            if protocol == "classic" { "join-total sync-total" } else { "heartbeat-total" },
        );
    }
    Ok(())
}

#[tokio::test]
async fn cancelled_poll_counts_as_ended() -> TestResult {
    let cluster = cluster(1, None).await?;
    let mut consumer = Consumer::builder(cluster.bootstrap()).build()?;
    consumer.assign([(TopicPartition::new("t", 0), StartAt::End)])?;
    assert_eq!(consumer.metrics().get("last-poll-seconds-ago"), Some(-1.0));
    timeout(Duration::ZERO, consumer.poll()).await.expect_err("there are no records");
    assert_positive(&consumer.metrics(), "last-poll-seconds-ago");
    let mut worker = Consumer::builder(cluster.bootstrap()).share_group("q").build()?;
    worker.subscribe(["t"])?;
    timeout(Duration::ZERO, worker.poll()).await.expect_err("there are no records");
    assert_positive(&worker.metrics(), "last-poll-seconds-ago");
    Ok(())
}

#[tokio::test]
async fn metrics_07_broker_counts_errors_by_api() -> TestResult {
    let cluster = cluster(1, None).await?;
    Admin::new(cluster.bootstrap())?
        .delete_topics(["a", "b"])
        .await?
        .all()
        .expect_err("no such topics");
    let labels = [("request", "DeleteTopics"), ("error", "UNKNOWN_TOPIC_OR_PARTITION")];
    let metrics = cluster.metrics().await;
    let requests =
        metrics.get_with("TotalTimeMs", &[labels[0], ("le", "+Inf")]).ok_or("no times")?;
    assert_eq!(metrics.get_with("ErrorsPerSec", &labels), Some(2.0 * requests));
    Ok(())
}

#[tokio::test]
async fn metrics_07_stopped_broker_shows_in_the_partition_counts() -> TestResult {
    let cluster = cluster(2, None).await?;
    cluster.create_topic("single", 2, 1).await?;
    let names = [
        "ActiveControllerCount",
        "LeaderCount",
        "UnderReplicatedPartitions",
        "OfflinePartitionsCount",
    ];
    let wait_for = async |expected: [f64; 4]| loop {
        let metrics = cluster.metrics().await;
        let sum = |name| {
            metrics
                .iter()
                .filter(|metric| metric.name == name)
                .map(|metric| metric.value)
                .sum::<f64>()
        };
        if names.map(sum) == expected {
            return;
        }
    };
    assert!(timeout(LIMIT, wait_for([1.0, 3.0, 0.0, 0.0])).await.is_ok());
    cluster.stop(2).await?;
    assert!(timeout(LIMIT, wait_for([1.0, 2.0, 1.0, 1.0])).await.is_ok());
    Ok(())
}

#[tokio::test]
async fn admin_17_receiver_gets_the_metrics_with_the_group() -> TestResult {
    let (sender, mut pushes) = mpsc::unbounded_channel();
    let cluster =
        cluster(1, Some(TelemetryReceiver::new(move |push| drop(sender.send(push))))).await?;
    let subscription = ConfigAlteration::new(ConfigResource::ClientMetrics("all".into()))
        .set("metrics", "*")
        .set("interval.ms", "100")
        .set("match", "client_software_name=milena.*,client_source_address=127.0.0.1");
    Admin::new(cluster.bootstrap())?.incremental_alter_configs([subscription]).await?.all()?;
    let service = Service::on(cluster, "classic").await?;
    let member_id = service.member.control().group_metadata().member_id;
    let labels = [("group_id", "g"), ("group_member_id", &member_id), ("topic", "t")];
    let consumed = async {
        while let Some(Ok(metrics)) = pushes.recv().await.map(|push| push.metrics()) {
            if metrics
                .get_with("org.apache.kafka.consumer.fetch.manager.records.consumed.total", &labels)
                == Some(RECORDS as f64)
            {
                return true;
            }
        }
        false
    };
    assert!(timeout(LIMIT, consumed).await?);
    Ok(())
}
