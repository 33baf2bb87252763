//! Reads a topic from its beginning. A group has `group.protocol=consumer`, the only one of this
//! client.

use std::time::{Duration, Instant};

use confluent_kafka::common::TopicPartition;
use confluent_kafka::common::serialization::BytesDeserializer;
use confluent_kafka::consumer::{Consumer as _, ConsumerConfig, KafkaConsumer};
use tokio::runtime::Runtime;

use crate::{Settings, cpu_s};

#[derive(clap::Args)]
pub struct Args {
    #[arg(long)]
    bootstrap: String,
    #[arg(long)]
    topic: String,
    #[arg(long)]
    ca: Option<String>,
    #[arg(long)]
    group: Option<String>,
    #[arg(long)]
    records: u64,
    #[arg(long, default_value_t = 6)]
    partitions: i32,
    /// The limit of a fetch, also for one partition.
    #[arg(long)]
    fetch_bytes: Option<u32>,
    /// Keeps the default of max.poll.records.
    #[arg(long)]
    defaults: bool,
}

pub fn run(args: &Args, runtime: &Runtime) {
    let mut settings = Settings::new(&args.bootstrap, args.ca.as_deref());
    settings.set("group.protocol", "consumer");
    settings.set("auto.offset.reset", "earliest");
    settings.set("enable.auto.commit", args.group.is_some());
    if let Some(group) = &args.group {
        settings.set("group.id", group);
    }
    if !args.defaults {
        settings.set("max.poll.records", 10_000);
    }
    if let Some(bytes) = args.fetch_bytes {
        settings.set("fetch.max.bytes", bytes);
        settings.set("max.partition.fetch.bytes", bytes);
        settings.set("receive.buffer.bytes", -1);
    }
    let start = Instant::now();
    let cpu_before = cpu_s();
    let [records, bytes] = runtime.block_on(read(args, &settings));
    let wall_s = start.elapsed().as_secs_f64();
    let cpu_s = cpu_s() - cpu_before;
    println!(
        r#"{{"consumed":{records},"bytes":{bytes},"rec_per_s":{},"cpu_us_per_rec":{}}}"#,
        records as f64 / wall_s,
        cpu_s * 1e6 / records as f64
    );
}

/// Returns the number of records, and the bytes of their values.
async fn read(args: &Args, settings: &Settings) -> [u64; 2] {
    let config = ConsumerConfig::new(&settings.0).unwrap();
    let mut consumer =
        KafkaConsumer::new(config, BytesDeserializer::new(), BytesDeserializer::new()).unwrap();
    if args.group.is_some() {
        consumer.subscribe_with_topics(vec![args.topic.clone()]).await.unwrap();
    } else {
        let partitions = (0..args.partitions).map(|id| TopicPartition::new(&*args.topic, id));
        consumer.assign(partitions.collect()).await.unwrap();
    }
    let mut records = 0;
    let mut bytes = 0;
    while records < args.records {
        for record in &consumer.poll(Duration::from_millis(100)).await.unwrap() {
            records += 1;
            bytes += record.value().map_or(0, |value| value.len() as u64);
        }
    }
    std::mem::forget(consumer);
    [records, bytes]
}
