//! The cluster, a producer with very long timeouts, and checks of the written records.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use milena::consumer::StartAt;
use milena::metadata::RefreshReason;
use milena::producer::RecordMetadata;
use milena::{Consumer, Delivery, Producer, ProducerBuilder, Record, TopicPartition};
use milena_broker::{EmbeddedCluster, EmbeddedClusterBuilder};

pub(crate) type Error = Box<dyn std::error::Error>;
pub(crate) type TestResult = Result<(), Error>;

/// Longer than a test takes on any machine.
pub(crate) const LIMIT: Duration = Duration::from_secs(120);
pub(crate) const AN_HOUR: Duration = Duration::from_hours(1);

/// Each broker leads one partition of this topic, and follows two.
pub(crate) const TOPIC: &str = "orders";
/// The partitions of a cluster with three brokers.
pub(crate) const PARTITIONS: Range<i32> = 0..3;

/// Starts three brokers, each with one partition. A dead broker is replaced after `session`. As a
/// follower, it delays the partitions of the others until then, or by half a second if it is never
/// replaced.
pub(crate) async fn cluster(session: Duration) -> Result<EmbeddedCluster, Error> {
    // On a busy machine, a short lag time also removes healthy followers from the ISR. Then none
    // can replace the leader.
    let lag_time = if session < AN_HOUR { AN_HOUR } else { Duration::from_millis(500) };
    let builder = EmbeddedCluster::builder().session_timeout(session);
    start(builder.configure(move |config| config.replica_lag_time_max = lag_time), 3).await
}

/// Starts this number of brokers, each with one partition.
pub(crate) async fn start(
    builder: EmbeddedClusterBuilder,
    brokers: i32,
) -> Result<EmbeddedCluster, Error> {
    let cluster = builder.brokers(brokers).start().await?;
    cluster.create_topic_with(TOPIC, brokers, 3, &[("min.insync.replicas", "1")]).await?;
    let leaders: BTreeSet<_> =
        (0..brokers).filter_map(|partition| cluster.leader(TOPIC, partition)).collect();
    assert!(leaders.into_iter().eq(1..=brokers), "each broker leads one partition");
    Ok(cluster)
}

/// Returns a builder with timeouts of an hour or more, so that no test passes because of a timeout.
pub(crate) fn patient(cluster: &EmbeddedCluster) -> ProducerBuilder {
    let timeouts = [
        "request.timeout.ms",
        "max.block.ms",
        "socket.connection.setup.timeout.ms",
        "socket.connection.setup.timeout.max.ms",
    ];
    let builder = Producer::builder(cluster.bootstrap()).set("delivery.timeout.ms", "7200000");
    let hour = AN_HOUR.as_millis().to_string();
    timeouts.into_iter().fold(builder, |builder, key| builder.set(key, &hour))
}

pub(crate) async fn send(
    producer: &Producer,
    partition: i32,
    number: u32,
) -> Result<Delivery, Error> {
    let value = number.to_string();
    Ok(producer.send(Record::to(TOPIC).partition(partition).value(&value)).await?)
}

pub(crate) async fn acknowledged(delivery: Delivery) -> Result<RecordMetadata, Error> {
    Ok(tokio::time::timeout(LIMIT, delivery).await??)
}

/// Reads the numbers in a partition, in order, up to and including `last`.
pub(crate) async fn read(
    cluster: &EmbeddedCluster,
    partition: i32,
    last: u32,
) -> Result<Vec<u32>, Error> {
    let mut consumer = Consumer::builder(cluster.bootstrap()).build()?;
    consumer.assign([(TopicPartition::new(TOPIC, partition), StartAt::Beginning)])?;
    let mut numbers = Vec::new();
    while numbers.last() != Some(&last) {
        let fetched = tokio::time::timeout(LIMIT, consumer.poll()).await??.ok_or("closed")?;
        for record in &fetched {
            numbers.push(
                std::str::from_utf8(&record?.value.ok_or("a record without a value")?)?.parse()?,
            );
        }
    }
    consumer.close().await;
    Ok(numbers)
}

/// Checks that each partition has the numbers below `count`, each once and in order.
pub(crate) async fn assert_written(
    cluster: &EmbeddedCluster,
    partitions: Range<i32>,
    count: u32,
) -> TestResult {
    for partition in partitions {
        let found = read(cluster, partition, count - 1).await?;
        assert_eq!(found, (0..count).collect::<Vec<u32>>(), "each once, in order");
    }
    Ok(())
}

/// The partition, number and delivery of a record in flight.
pub(crate) type Sent = (i32, u32, Delivery);

/// Sends the numbers to each of the partitions.
pub(crate) async fn send_all(
    producer: &Producer,
    partitions: Range<i32>,
    numbers: Range<u32>,
) -> Result<Vec<Sent>, Error> {
    let mut sent = Vec::new();
    for number in numbers {
        for partition in partitions.clone() {
            sent.push((partition, number, send(producer, partition, number).await?));
        }
    }
    Ok(sent)
}

/// Waits for the acknowledgements: record n of a partition is at offset n.
pub(crate) async fn all_acknowledged(sent: Vec<Sent>) -> TestResult {
    for (partition, number, delivery) in sent {
        let placed = acknowledged(delivery).await?;
        assert_eq!((placed.partition, placed.offset), (partition, Some(i64::from(number))));
    }
    Ok(())
}

/// The partition that broker `id` leads.
pub(crate) fn led_by(cluster: &EmbeddedCluster, id: i32) -> i32 {
    PARTITIONS
        .into_iter()
        .find(|partition| cluster.leader(TOPIC, *partition) == Some(id))
        .unwrap_or(-1)
}

/// Waits until the producer has refreshed its metadata because the broker does not answer.
pub(crate) async fn suspected(producer: &Producer, broker: i32) -> TestResult {
    asked_because(producer, |reason| reason == RefreshReason::Unresponsive(broker)).await
}

/// Waits until the producer has completed a metadata refresh with this reason.
pub(crate) async fn asked_because(
    producer: &Producer,
    is_it: impl Fn(RefreshReason) -> bool,
) -> TestResult {
    let metadata = producer.metadata();
    let asks = async {
        let mut version = 0;
        loop {
            version = metadata.changed(version).await.version;
            if metadata.take_refreshes().iter().any(|refresh| is_it(refresh.reason)) {
                return;
            }
        }
    };
    Ok(tokio::time::timeout(LIMIT, asks).await?)
}
