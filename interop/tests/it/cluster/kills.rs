//! Test steps that all clients share: the leader of a partition is killed while the client
//! produces, and the coordinator of its group while it consumes.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use milena::consumer::StartAt;
use milena::{Admin, Consumer, Producer, Record, TopicPartition};
use milena_broker::EmbeddedCluster;
use milena_interop::record_checker::{DeliverySemantics, ReadHistory, SendStatus};
use milena_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use milena_protocol::messages::{OffsetFetchRequest, OffsetFetchResponse};
use milena_protocol::{ApiKey, Decoder, Message as _, decode_response_header, encode_request};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::task::block_in_place;

use crate::support::{LIMIT, read_topic, ticks};

/// The number of records that a client produces. Their values are the numbers from 0.
pub(crate) const NUMBERS: usize = 3_000;
pub(crate) const PARTITIONS: i32 = 3;

/// Three brokers in memory, and a topic with min.insync.replicas=2.
pub(crate) async fn cluster_with(topic: &str) -> Result<EmbeddedCluster> {
    // kafka-python assigns no partitions if it becomes the leader of its group before it has the
    // metadata, and never joins again. Kafka's default of 3 s hides that.
    let delay = Duration::from_millis(500);
    let cluster = EmbeddedCluster::builder().brokers(3);
    let cluster = cluster
        .configure(move |config| config.groups.initial_rebalance_delay = delay)
        .start()
        .await?;
    cluster.create_topic_with(topic, PARTITIONS, 3, &[("min.insync.replicas", "2")]).await?;
    Ok(cluster)
}

/// Runs blocking code. Other tasks continue meanwhile.
pub(crate) fn waiting<T>(what: impl FnOnce() -> T) -> T {
    block_in_place(what)
}

/// One line for each number of a range.
pub(crate) fn lines(numbers: std::ops::Range<usize>) -> String {
    numbers.map(|number| format!("{number}\n")).collect()
}

/// Kills the leader of the first partition of a topic. Returns its id.
pub(crate) fn kill_leader(cluster: &EmbeddedCluster, topic: &str) -> Result<i32> {
    let leader = cluster.leader(topic, 0).context("no leader")?;
    cluster.kill(leader)?;
    Ok(leader)
}

/// Restarts a killed broker. Waits until it is in sync again.
pub(crate) async fn restart_broker(
    cluster: &EmbeddedCluster,
    broker: i32,
    topic: &str,
) -> Result<()> {
    cluster.restart(broker).await?;
    let is_whole = |cluster: &EmbeddedCluster| {
        (0..PARTITIONS).all(|number| cluster.isr(topic, number).len() == 3)
    };
    cluster.wait("full ISRs", is_whole).await?;
    Ok(())
}

/// Waits until a topic has this number of records below the high watermarks. They include the
/// acknowledged ones.
pub(crate) async fn wait_for_records(bootstrap: &str, topic: &str, wanted: usize) -> Result<()> {
    let consumer = Consumer::builder(bootstrap).build()?;
    let mut ticks = ticks();
    let wait = async {
        loop {
            let partitions =
                (0..PARTITIONS).map(|id| (TopicPartition::new(topic, id), StartAt::End));
            let ends = consumer.offsets_for(partitions).await?;
            if usize::try_from(ends.into_values().sum::<i64>())? >= wanted {
                return anyhow::Ok(());
            }
            ticks.tick().await;
        }
    };
    tokio::time::timeout(LIMIT, wait)
        .await
        .with_context(|| format!("timed out waiting for {wanted} records in {topic}"))??;
    consumer.close().await;
    Ok(())
}

/// The number in each record, by partition and offset.
pub(crate) type Placed = BTreeMap<(i32, i64), usize>;

/// Checks that each number up to `NUMBERS` exists once, and that each partition has the original
/// order.
pub(crate) async fn read_all_numbers_once(bootstrap: &str, topic: &str) -> Result<Placed> {
    let mut placed = Placed::new();
    let mut history = ReadHistory::default();
    for (partition, records) in read_topic(bootstrap, topic).await? {
        for record in records {
            let number: usize =
                std::str::from_utf8(&record.value.context("the value is null")?)?.parse()?;
            history.add_ordered(&partition.to_string(), number);
            placed.insert((partition, record.offset), number);
        }
    }
    history
        .check([(0..NUMBERS, SendStatus::Acknowledged)], DeliverySemantics::ExactlyOnce)
        .into_result()?;
    Ok(placed)
}

/// Parses `WORD PARTITION OFFSET NUMBER` in the output of a client.
pub(crate) fn placed(line: &str, word: &str) -> Result<((i32, i64), usize)> {
    let fields: Vec<&str> = line.split_whitespace().collect();
    let [found, partition, offset, number] = fields[..] else {
        anyhow::bail!("not a record: {line}")
    };
    ensure!(found == word, "not {word}: {line}");
    Ok(((partition.parse()?, offset.parse()?), number.parse()?))
}

/// Kills the coordinator of a group. Returns its id.
pub(crate) async fn kill_coordinator(cluster: &EmbeddedCluster, group: &str) -> Result<i32> {
    let number = offsets_partition(&cluster.bootstrap(), group).await?;
    let whole = |cluster: &EmbeddedCluster| cluster.isr("__consumer_offsets", number).len() == 3;
    cluster.wait("a complete ISR of the group's partition", whole).await?;
    let coordinator = cluster.leader("__consumer_offsets", number).context("no coordinator")?;
    cluster.kill(coordinator)?;
    Ok(coordinator)
}

/// The partition of a group: `Utils.abs(groupId.hashCode()) % partitions`.
async fn offsets_partition(bootstrap: &str, group: &str) -> Result<i32> {
    let admin = Admin::builder(bootstrap).build()?;
    let described = admin.describe_topics(["__consumer_offsets"]).await?.all()?;
    let partitions = described.first().context("the topic of offsets")?.partitions.len();
    admin.close().await;
    let hash = group
        .encode_utf16()
        .fold(0i32, |hash, unit| hash.wrapping_mul(31).wrapping_add(i32::from(unit)));
    Ok(hash.checked_abs().unwrap_or(0) % i32::try_from(partitions)?)
}

/// Waits until a group has committed this number of consumed records to its current coordinator.
pub(crate) async fn wait_for_commits(
    cluster: &EmbeddedCluster,
    group: &str,
    topic: &str,
    wanted: usize,
) -> Result<()> {
    let mut ticks = ticks();
    let wait = async {
        loop {
            // The request fails while the coordinator moves to another broker.
            if let Ok(offsets) = committed_offsets(cluster, group, topic).await
                && usize::try_from(offsets)? == wanted
            {
                return anyhow::Ok(());
            }
            ticks.tick().await;
        }
    };
    tokio::time::timeout(LIMIT, wait)
        .await
        .with_context(|| format!("timed out waiting for {wanted} committed records of {group}"))?
}

async fn committed_offsets(cluster: &EmbeddedCluster, group: &str, topic: &str) -> Result<i64> {
    const VERSION: i16 = 7;
    let number = offsets_partition(&cluster.bootstrap(), group).await?;
    let coordinator = cluster.leader("__consumer_offsets", number).context("no coordinator")?;
    let bootstrap = cluster.bootstrap();
    let address =
        bootstrap.split(',').nth(usize::try_from(coordinator - 1)?).context("no address")?;
    let mut stream = tokio::net::TcpStream::connect(address).await?;
    let asked = OffsetFetchRequestTopic {
        name: topic.to_owned(),
        partition_indexes: (0..PARTITIONS).collect(),
    };
    let request = OffsetFetchRequest {
        group_id: group.to_owned(),
        topics: Some(vec![asked]),
        ..Default::default()
    };
    stream.write_all(&encode_request(&request, VERSION, 1, Some("test"))?.to_bytes()).await?;
    let mut outcome = vec![0; usize::try_from(stream.read_i32().await?)?];
    stream.read_exact(&mut outcome).await?;
    let mut decoder = Decoder::new(outcome.into());
    decode_response_header(&mut decoder, ApiKey::OffsetFetch, VERSION)?;
    let response = OffsetFetchResponse::decode(&mut decoder, VERSION)?;
    ensure!(response.error_code.is_ok(), "{}", response.error_code);
    let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
    Ok(partitions.map(|partition| partition.committed_offset.max(0)).sum())
}

/// Sends `number` to each partition, with acks=all.
pub(crate) async fn send_to_each(bootstrap: &str, topic: &str, number: usize) -> Result<()> {
    let producer = Producer::builder(bootstrap).set("acks", "all").build()?;
    for partition in 0..PARTITIONS {
        let value = number.to_string();
        producer.send(Record::to(topic).partition(partition).value(&value)).await?.await?;
    }
    producer.close(LIMIT).await?;
    Ok(())
}
