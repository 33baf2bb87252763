//! Measures the metadata cache with 100,000 partitions.

use std::hint::black_box;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::Result;
use milena_broker::simulation::{
    BrokerEndpoint, BrokerInfo, MetadataCache, MetadataUpdate, PartitionUpdate, TopicUpdate,
};
use milena_protocol::messages::{MetadataResponse, MetadataResponsePartition, MetadataResponseTopic};
use milena_protocol::{ApiKey, Uuid, encode_response};

use super::Section;
use crate::bench::Bench;

pub const SECTION: Section = Section {
    name: "metadata-cache",
    title: "The embedded broker: metadata",
    text: "10,000 topics of 10 partitions with three replicas. Lookups take no lock: another thread changes a topic every 10 ms meanwhile.
The last column is the encoding of a complete Metadata response, without building it.",
    columns: &[("lookup_us", "lookup of a topic, µs"), ("update_ms", "complete update, ms"), ("encoded_mb_per_s", "encoding, MB/s")],
    has_plot: false,
    run,
};

const BROKERS: i32 = 3;
const TOPICS: usize = 10_000;
const PER_TOPIC: usize = 10;
/// A prime, so that consecutive lookups are far apart in memory.
const STRIDE: usize = 7_919;

fn run(bench: &mut Bench) -> Result<()> {
    let everything = update(0..TOPICS, PER_TOPIC, 1);
    let response =
        MetadataResponse { topics: everything.topics.iter().map(describe).collect(), ..Default::default() };
    for _ in 0..bench.rounds(5) {
        let (cache, start) = (MetadataCache::new("bench"), Instant::now());
        cache.update(&everything)?;
        let (update_ms, start) = (start.elapsed().as_secs_f64() * 1e3, Instant::now());
        let bytes = encode_response(ApiKey::Metadata, 12, 0, &response)?.len();
        let speed = bytes as f64 / 1e6 / start.elapsed().as_secs_f64();
        bench.add("100,000 partitions", "milena", SECTION.figures([lookup_micros(&cache), update_ms, speed]));
    }
    Ok(())
}

fn lookup_micros(cache: &MetadataCache) -> f64 {
    let names: Vec<String> = (0..TOPICS).map(|topic| name(topic * STRIDE % TOPICS)).collect();
    thread::scope(|scope| {
        let updates = scope.spawn(|| {
            for topic in 0..30 {
                cache.update(&update(topic..topic + 1, PER_TOPIC, 2)).expect("the same controller epoch");
                thread::sleep(Duration::from_millis(10));
            }
        });
        let (start, mut lookups) = (Instant::now(), 0);
        while !updates.is_finished() {
            for name in &names {
                black_box(cache.load().topic(name).map(|topic| (topic.id, topic.partitions().len())));
            }
            lookups += TOPICS;
        }
        start.elapsed().as_secs_f64() * 1e6 / lookups as f64
    })
}

fn describe(topic: &TopicUpdate) -> MetadataResponseTopic {
    let partitions = topic.partitions.iter().map(|partition| MetadataResponsePartition {
        partition_index: partition.partition,
        leader_id: partition.leader,
        replica_nodes: partition.replicas.clone(),
        isr_nodes: partition.isr.clone(),
        ..Default::default()
    });
    MetadataResponseTopic {
        name: Some(topic.name.to_string()),
        partitions: partitions.collect(),
        ..Default::default()
    }
}

fn update(topics: std::ops::Range<usize>, per_topic: usize, epoch: i32) -> MetadataUpdate {
    let broker = |id| {
        let listener = "PLAINTEXT".to_owned();
        let endpoint = BrokerEndpoint { listener, host: "127.0.0.1".to_owned(), port: 9092 };
        BrokerInfo { id, rack: None, endpoints: vec![endpoint] }
    };
    let partition = |number: usize| {
        let leader = (number as i32 + epoch) % BROKERS + 1;
        let replicas: Vec<i32> = (1..=BROKERS).collect();
        PartitionUpdate {
            partition: number as i32,
            leader,
            leader_epoch: epoch,
            isr: replicas.clone(),
            replicas,
            offline: Vec::new(),
        }
    };
    let topic = |number: usize| TopicUpdate {
        name: Arc::from(name(number)),
        id: Uuid((number as u128 + 1).to_be_bytes()),
        partitions: (0..per_topic).map(partition).collect(),
    };
    MetadataUpdate {
        controller_id: 1,
        controller_epoch: 1,
        live_brokers: (1..=BROKERS).map(broker).collect(),
        topics: topics.map(topic).collect(),
    }
}

fn name(topic: usize) -> String {
    format!("topic-{topic:06}")
}
