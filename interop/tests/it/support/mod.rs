//! Shared by the tests with a real Kafka and with embedded brokers.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result};
use milena::admin::NewTopic;
use milena::consumer::StartAt;
use milena::{Admin, Consumer, ConsumerRecord, TopicPartition};
use milena_protocol::messages::{MetadataRequest, MetadataResponse, MetadataResponseTopic};
use milena_protocol::{Decoder, Message as _, Request, decode_response_header, encode_request};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::{Interval, MissedTickBehavior, interval, timeout};

/// A timeout that is much longer than any operation in these tests.
pub(crate) const LIMIT: Duration = Duration::from_secs(300);

/// The names of Kafka's codecs.
pub(crate) const CODECS: [&str; 5] = ["none", "gzip", "snappy", "lz4", "zstd"];

/// The pace of a loop that waits for a condition. Without pauses, the loop would take the processor
/// from the programs that it waits for.
pub(crate) fn ticks() -> Interval {
    let mut ticks = interval(Duration::from_millis(20));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    ticks
}

/// The sample data of the README.
pub(crate) fn earthquakes() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../examples/data/earthquakes.jsonl")
}

/// Creates a new topic, and waits until all brokers know it.
pub(crate) async fn create_topic(bootstrap: &str, topic: NewTopic) -> Result<()> {
    let admin = Admin::new(bootstrap)?;
    let created = admin.create_topic(topic).await.context("creating a topic")?;
    admin.close().await;
    let is_created = |topic: &MetadataResponseTopic| topic.topic_id == created.id;
    wait_for_metadata(bootstrap, |topics| topics.iter().any(is_created)).await
}

/// Waits until the topics of each broker meet a condition. Kafka's brokers apply a change some time
/// after the controller has confirmed it.
pub(crate) async fn wait_for_metadata(
    bootstrap: &str,
    is_expected: impl Fn(&[MetadataResponseTopic]) -> bool,
) -> Result<()> {
    let mut ticks = ticks();
    for address in bootstrap.split(',') {
        let expected = async {
            let mut broker = TcpStream::connect(address).await?;
            while !is_expected(&metadata(&mut broker).await?.topics) {
                ticks.tick().await;
            }
            anyhow::Ok(())
        };
        timeout(LIMIT, expected)
            .await
            .with_context(|| format!("{address} still has old metadata"))??;
    }
    Ok(())
}

/// Asks one broker for all topics. A client would select the broker itself.
async fn metadata(broker: &mut TcpStream) -> Result<MetadataResponse> {
    call(broker, 11, &MetadataRequest { topics: None, ..Default::default() }).await
}

/// Sends one request, and waits for its response.
pub(crate) async fn call<R: Request>(
    broker: &mut TcpStream,
    version: i16,
    request: &R,
) -> Result<R::Response> {
    broker.write_all(&encode_request(request, version, 0, None)?.to_bytes()).await?;
    let mut frame = vec![0; usize::try_from(broker.read_i32().await?)?];
    broker.read_exact(&mut frame).await?;
    let mut decoder = Decoder::new(frame.into());
    decode_response_header(&mut decoder, R::API_KEY, version)?;
    Ok(R::Response::decode(&mut decoder, version)?)
}

/// All records that a topic has now, by partition, as our consumer reads them.
pub(crate) async fn read_topic(
    bootstrap: &str,
    topic: &str,
) -> Result<BTreeMap<i32, Vec<ConsumerRecord>>> {
    let mut consumer = Consumer::builder(bootstrap).build()?;
    let partitions = consumer.partitions_for(topic).await?;
    let all_at =
        |start| partitions.iter().map(move |p| (TopicPartition::new(topic, p.partition), start));
    let starts = consumer.offsets_for(all_at(StartAt::Beginning)).await?;
    let ends = consumer.offsets_for(all_at(StartAt::End)).await?;
    let filled = ends.into_iter().filter(|(partition, end)| starts[partition] < *end);
    let mut ends: BTreeMap<i32, i64> =
        filled.map(|(partition, end)| (partition.partition, end)).collect();
    consumer.assign(all_at(StartAt::Beginning))?;
    let mut records: BTreeMap<i32, Vec<ConsumerRecord>> = BTreeMap::new();
    while !ends.is_empty() {
        let fetched = timeout(LIMIT, consumer.poll())
            .await
            .with_context(|| format!("the records of {topic} up to the offsets {ends:?}"))??
            .context("the consumer was closed")?;
        let partition = records.entry(fetched.partition).or_default();
        for record in &fetched {
            partition.push(record?);
        }
        if ends.get(&fetched.partition).is_some_and(|&end| end <= fetched.next_offset) {
            ends.remove(&fetched.partition);
        }
    }
    consumer.close().await;
    Ok(records)
}
