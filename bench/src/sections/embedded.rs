//! Measurements on the embedded cluster.

use std::time::{Duration, Instant};

use anyhow::Result;
use milena::admin::NewTopic;
use milena::{Admin, Producer, Record, TopicPartition};
use milena_bench_programs::monotonic;
use milena_broker::EmbeddedCluster;
use milena_interop::RealKafka;

use super::Section;
use super::throughput::spread;
use crate::bench::Bench;
use crate::broker::Broker;
use crate::check::Found;
use crate::program::{Program, programs_folder};
use crate::runtime::block_on;
use crate::wire::{self, Placement};
use crate::workload::{ROUNDS, Workload, unique_name};

pub const START: Section = Section {
    name: "broker-start",
    title: "The embedded broker: start",
    text: "We measure the time to start three brokers, create a topic with three replicas, and get a record acknowledged. Kafka's time includes
formatting its storage, and its JVMs use options for a quick start. In the last case, the cluster is already running, and we measure only
how long a client takes to start and log in.",
    columns: &[("ms", "ms to the first acknowledgement")],
    has_plot: false,
    run: start,
};

pub const MEMORY: Section = Section {
    name: "broker-memory",
    title: "The embedded broker: memory",
    text: "A process with the system's allocator gets 15 M records of 100 B. Each of its brokers has a replica in files.",
    columns: &[("before_mb", "MiB before"), ("after_mb", "after"), ("peak_mb", "peak")],
    has_plot: false,
    run: |bench| {
        for (case, brokers) in [("one broker", 1), ("three brokers", 3)] {
            let broker = Broker::on_disk(brokers)?;
            let (before, _) = broker.process.resident_mb()?;
            let _topic = Workload::new(bench.scaled(15_000_000)).fill(&broker.cluster())?;
            let (after, peak) = broker.process.resident_mb()?;
            bench.add(case, "milena", MEMORY.figures([before, after, peak]));
        }
        Ok(())
    },
};

pub const LARGE_CLUSTER: Section = Section {
    name: "large-clusters",
    title: "A client of a large cluster",
    text: "A new process against an embedded broker in memory. A subscription ends with a record of each partition.",
    columns: &[("ms", "ms"), ("rss_mb", "MiB")],
    has_plot: false,
    run: large_cluster,
};

pub const KAFKA_START: &str = "Apache Kafka";
pub const FIRST_RECORDS: [&str; 3] = [
    "a record to each of 10,000 topics",
    "a record to each of 10,000 topics, after asking for all at once",
    "a record to each of 10,000 partitions of one topic",
];

/// Sends a record with a new producer. Returns the milliseconds from `start` to its acknowledgement.
async fn first_ack_ms(bootstrap: &str, topic: &str, start: Instant) -> Result<f64> {
    let producer = Producer::builder(bootstrap).set("linger.ms", "0").build()?;
    producer.send(Record::to(topic).value("first")).await?.await?;
    let millis = start.elapsed().as_secs_f64() * 1e3;
    producer.close(Duration::from_secs(1)).await?;
    Ok(millis)
}

fn start(bench: &mut Bench) -> Result<()> {
    bench.stop_kafka();
    // Each sync of a start would otherwise wait for the data of earlier sections.
    Program::new("sync").run()?;
    for (case, is_on_disk) in [("in memory", false), ("on disk", true)] {
        for _ in 0..20 {
            // The temporary folder may be in memory.
            let data = tempfile::tempdir_in(programs_folder())?;
            let millis = block_on(async {
                let (start, builder) = (Instant::now(), EmbeddedCluster::builder());
                let cluster =
                    if is_on_disk { builder.data_dir(data.path()) } else { builder }.start().await?;
                cluster.create_topic("first", 1, 3).await?;
                first_ack_ms(&cluster.bootstrap(), "first", start).await
            })?;
            bench.add(case, "milena", START.figures([millis]));
        }
    }
    for _ in 0..bench.rounds(ROUNDS) {
        let start = Instant::now();
        let kafka = RealKafka::builder().brokers(3).start()?;
        wire::create_topic(&kafka.bootstrap(), "first", &Placement::Any(1, 3))?;
        let millis = block_on(first_ack_ms(&kafka.bootstrap(), "first", start))?;
        bench.add(KAFKA_START, "kafka", START.figures([millis]));
    }
    let data = tempfile::tempdir()?;
    let program =
        Program::own("one_record").args([data.path().join("client.properties").display()]).args(["first"]);
    block_on(async {
        let cluster = EmbeddedCluster::builder().data_dir(data.path()).secured().start().await?;
        cluster.create_topic("first", 6, 3).await?;
        for _ in 0..bench.rounds(20) {
            let started_at = monotonic().as_secs_f64();
            bench.add(
                "a new process, SASL_SSL",
                "milena",
                START.figures([(program.run()?.numbers()?[0] - started_at) * 1e3]),
            );
        }
        Ok(())
    })
}

fn large_cluster(bench: &mut Bench) -> Result<()> {
    bench.stop_kafka();
    let (broker, count) = (Broker::in_memory()?, bench.scaled(10_000));
    let (bootstrap, partitions) = (&broker.bootstrap, &count.to_string());
    let topic = spread(count as i32, count).fill(&broker.cluster())?;
    for protocol in ["classic", "consumer"] {
        let millis = Program::own("subscribe")
            .args([bootstrap, &unique_name(), protocol, partitions, &topic.name])
            .run()?
            .numbers()?[1];
        bench.add(
            &format!("subscribe to {count} partitions, group.protocol={protocol}"),
            "milena",
            LARGE_CLUSTER.figures([millis]),
        );
    }
    let idle = Program::own("idle")
        .option("bootstrap", bootstrap)
        .option("topic", &topic.name)
        .option("partitions", count);
    let megabytes = idle.option("records", 300 * count).option("idle", bench.scaled(15)).run()?.numbers()?[0];
    bench.add(
        &format!("a producer, 15 s after 300 records to each of {count} partitions"),
        "milena",
        LARGE_CLUSTER.figures([f64::NAN, megabytes]),
    );
    drop(topic);

    let admin = Admin::new(bootstrap)?;
    for numbers in (0..count).collect::<Vec<_>>().chunks(1_000) {
        let topics = numbers.iter().map(|number| NewTopic::new(format!("topic-{number}")).partitions(1));
        block_on(async { Ok(admin.create_topics(topics).await?.all()?) })?;
    }
    wire::create_topic(bootstrap, "wide-0", &Placement::Any(count as i32, 1))?;
    let program = |prefix: &str, topics: u64| {
        let program = Program::own("first_records").option("bootstrap", bootstrap).option("prefix", prefix);
        program.option("topics", topics).option("partitions", count / topics)
    };
    let programs =
        [program("topic-", count), program("topic-", count).args(["--ask-first"]), program("wide-", 1)];
    let (mut cases, rounds): (Vec<_>, _) =
        (FIRST_RECORDS.into_iter().zip(programs).collect(), bench.rounds(ROUNDS));
    for _ in 0..rounds {
        for (case, program) in &cases {
            bench.add(case, "milena", LARGE_CLUSTER.figures([program.run()?.numbers()?[0] * 1e3]));
        }
        cases.reverse();
    }
    let partitions =
        |at| [TopicPartition::new(format!("topic-{at}"), 0), TopicPartition::new("wide-0", at as i32)];
    let mut positions = (0..count).flat_map(partitions).map(|partition| (partition, 0)).collect();
    Found::read(bootstrap, &mut positions)?.expect(count * (cases.len() * rounds) as u64)
}
