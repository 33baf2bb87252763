//! Producers and consumers at full speed.

use std::fmt::Write as _;

use anyhow::{Result, bail};

use super::Section;
use crate::bench::Bench;
use crate::broker::Broker;
use crate::client::Client::{self, DropIn, FranzGo, Java, Krafka, Librdkafka, Milena};
use crate::program::Program;
use crate::workload::{Cluster, Contestant, Workload};

pub const PRODUCE: Section = Section {
    name: "produce",
    title: "Produce",
    text: "The base case: values of 100 B, no compression, one sending loop, one broker, 6 partitions, acks=all, idempotence, linger 5 ms.
The programs take the latency of each record, which is part of their CPU time. Milena has its defaults. franz-go and librdkafka may buffer
500,000 records, which is most of their memory. Java's memory includes 16 B for each latency. franz-go reuses its records.
Java and krafka get batches of 256 KiB. librdkafka reports by callback, unless the row says `future`.",
    columns: &[("rec_per_s", "records/s"), ("cpu_us_per_rec", "CPU µs/record"), ("broker_cpu_us", "broker's CPU µs/record"), ("rss_mb", "peak MiB"), ("records", "records")],
    has_plot: true,
    run: |bench| {
        let (cluster, mut contestants) = (kafka(bench, 1)?, with_drop_in("future", &["--mode", "future"]));
        contestants.push(Contestant::new(Milena, 3).variant("metrics read", &["--metrics"]));
        produce(bench, "100 B", &cluster, &Workload::new(bench.scaled(3_000_000)), contestants);
        Ok(())
    },
};

pub const CONSUME: Section = Section {
    name: "consume",
    title: "Consume",
    text: "All clients read the same topic of the base case from its beginning. A member joins a new classic group with auto-commit, and its time
includes the join. librdkafka polls, unless the row says `stream`. It has fetch.queue.backoff.ms=10, and by default checks no checksums.
franz-go has pools for its records. Milena has written the topic at full speed, in batches of up to 1 MB, unless the case says otherwise.
The programs read only the length of each value.",
    run: |bench| {
        let (cluster, workload) = (kafka(bench, 1)?, Workload::new(bench.scaled(5_000_000)));
        consume(bench, "in a group", &cluster, &workload, with_drop_in("stream", &["--mode", "stream"]))?;
        consume(bench, "no group", &cluster, &Workload { is_in_group: false, ..workload }, Contestant::all(&Client::FASTEST, 5, 0))?;
        let small_batches = Workload::new(bench.scaled(1_000_000)).producer(&["-Xmilena.batch.max.records=10", "--partitions", "6"]);
        consume(bench, "batches of 10 records", &cluster, &small_batches, Contestant::all(&Client::ALL, 3, 1))
    },
    ..PRODUCE
};

pub const VARIATIONS: Section = Section {
    name: "variations",
    title: "Variations",
    text: "One thing differs from the base case. With a codec, the values are JSON with random numbers. The builds of librdkafka and krafka have no
zstd. Four threads share one producer, or have a consumer each, without a group. In the long runs, a program's start matters less.",
    has_plot: false,
    run: variations,
    ..PRODUCE
};

pub const TLS: Section = Section {
    name: "tls",
    title: "TLS",
    text: "Values of 1 KiB. Each client has its default cipher suites. krafka's program has no TLS.",
    run: |bench| {
        let (cluster, plain) =
            (kafka(bench, 1)?, Workload { size: 1_024, ..Workload::new(bench.scaled(300_000)) });
        let secured = Workload {
            tls: Some((bench.kafka(1)?.bootstrap_of("SSL"), bench.file("ca.pem"))),
            ..plain.clone()
        };
        // The broker's JVM compiles its cipher in this run.
        secured.consume(&secured.fill(&cluster)?, &Contestant::new(Milena, 1))?;
        both(bench, "TLS", &cluster, &secured, &Client::WITHOUT_KRAFKA)?;
        both(bench, "no TLS", &cluster, &plain, &Client::FASTEST)
    },
    ..PRODUCE
};

pub const BROKER_CPU: Section = Section {
    name: "broker-cpu",
    title: "The embedded broker: CPU",
    text: "The base case on one embedded broker with its logs in files. [Produce](#produce) and [Consume](#consume) have Kafka's figures.",
    run: |bench| {
        both(
            bench,
            "embedded",
            &Broker::on_disk(1)?.cluster(),
            &Workload::new(bench.scaled(5_000_000)),
            &Client::FASTEST,
        )
    },
    ..VARIATIONS
};

pub const PARTITIONS: Section = Section {
    name: "partitions",
    title: "Many partitions",
    text: "Each record goes to the next partition, the worst case for batches. The cases with `embedded` use an embedded broker in memory.",
    run: partitions,
    ..PRODUCE
};

pub const THREE_BROKERS: Section = Section {
    name: "three-brokers",
    title: "Three brokers",
    text: "The base case with three replicas of each partition. The broker's CPU is that of all three.",
    run: |bench| {
        let cluster = kafka(bench, 3)?;
        both(bench, "three brokers", &cluster, &Workload::new(bench.scaled(1_000_000)), &Client::ALL)
    },
    ..VARIATIONS
};

pub const QUICK: Section = Section {
    name: "quick",
    text: "The base case on Apache Kafka: the median and the range of three rounds.",
    run: |bench| {
        let cluster = kafka(bench, 1)?;
        both(bench, "100 B", &cluster, &Workload::new(bench.scaled(3_000_000)), &Client::FASTEST)
    },
    ..VARIATIONS
};

pub const FLOOR: Section = Section {
    name: "floor",
    title: "The floor",
    text: "What this machine needs for a record of 100 B without any Kafka client, in batches of 1 MB over the loopback device.",
    columns: &[("cpu_ns", "CPU ns/record")],
    has_plot: false,
    run: |bench| {
        for _ in 0..bench.rounds(3) {
            for line in Program::own("floor").run()?.stdout.lines() {
                let [work, way, nanos] = line.split('\t').collect::<Vec<_>>()[..] else {
                    bail!("unexpected line: {line}")
                };
                bench.add(work, way, FLOOR.figures([nanos.parse()?]));
            }
        }
        Ok(())
    },
};

const CODECS: [&str; 4] = ["lz4", "snappy", "gzip", "zstd"];

pub fn kafka(bench: &mut Bench, brokers: usize) -> Result<Cluster> {
    Cluster::of_kafka(&*bench.kafka(brokers)?)
}

/// All clients, and librdkafka and the drop-in also in their asynchronous form.
fn with_drop_in(form: &str, arguments: &'static [&'static str]) -> Vec<Contestant> {
    let mut contestants = Contestant::all(&[Milena, FranzGo, Java, Krafka, Librdkafka, DropIn], 5, 5);
    contestants
        .extend([Librdkafka, DropIn].map(|client| Contestant::new(client, 3).variant(form, arguments)));
    contestants
}

/// krafka gets fewer records, so that its runs are about as long as the others.
fn share_of(workload: &Workload, contestant: &Contestant) -> Workload {
    Workload {
        records: workload.records / if contestant.client == Krafka { 4 } else { 1 },
        ..workload.clone()
    }
}

fn produce(
    bench: &mut Bench,
    case: &str,
    cluster: &Cluster,
    workload: &Workload,
    contestants: Vec<Contestant>,
) {
    bench.in_turns(&format!("produce, {case}"), contestants, |one| {
        share_of(workload, one).produce(&cluster.topic(workload.partitions)?, one)
    });
}

fn consume(
    bench: &mut Bench,
    case: &str,
    cluster: &Cluster,
    workload: &Workload,
    contestants: Vec<Contestant>,
) -> Result<()> {
    let topic = workload.fill(cluster)?;
    bench.in_turns(&format!("consume, {case}"), contestants, |one| {
        share_of(workload, one).consume(&topic, one)
    });
    Ok(())
}

fn both(
    bench: &mut Bench,
    case: &str,
    cluster: &Cluster,
    workload: &Workload,
    clients: &[Client],
) -> Result<()> {
    produce(bench, case, cluster, workload, Contestant::all(clients, 3, 1));
    consume(bench, case, cluster, workload, Contestant::all(clients, 3, 1))
}

fn variations(bench: &mut Bench) -> Result<()> {
    let (cluster, values, base) =
        (kafka(bench, 1)?, write_values(bench)?, Workload::new(bench.scaled(1_000_000)));
    for (case, size, records) in [("1 KiB", 1 << 10, 400_000), ("16 KiB", 16 << 10, 20_000)] {
        both(
            bench,
            case,
            &cluster,
            &Workload { size, ..Workload::new(bench.scaled(records)) },
            &Client::ALL,
        )?;
    }
    for codec in CODECS {
        let clients: &[Client] = if codec == "zstd" { &[Milena, FranzGo, Java] } else { &Client::ALL };
        let workload = Workload::new(base.records / if codec == "gzip" { 2 } else { 1 });
        both(bench, codec, &cluster, &workload.producer(&["--codec", codec, "--values", &values]), clients)?;
    }
    let threads = Workload { threads: 4, is_in_group: false, ..Workload::new(2 * base.records) };
    both(bench, "4 threads", &cluster, &threads, &Client::WITHOUT_KRAFKA)?;
    let (long, contestants) =
        (Workload::new(10 * base.records), Contestant::all(&Client::WITHOUT_KRAFKA, 1, 1));
    produce(bench, "a long run", &cluster, &long, contestants.clone());
    consume(bench, "a long run", &cluster, &long, contestants)
}

fn partitions(bench: &mut Bench) -> Result<()> {
    let (records, values) = (bench.scaled(1_000_000), write_values(bench)?);
    let spread = |partitions: i32, records| {
        Workload { partitions, ..Workload::new(records) }.producer(&["--partitions", &partitions.to_string()])
    };
    // Kafka needs seconds to create this topic, so all runs share it.
    let workload = spread(1_000, records);
    let (topic, contestants) = (workload.fill(&kafka(bench, 1)?)?, Contestant::all(&Client::ALL, 3, 1));
    bench.in_turns("consume, 1000 partitions", contestants.clone(), |one| {
        share_of(&workload, one).consume(&topic, one)
    });
    bench.in_turns("produce, 1000 partitions", contestants, |one| {
        share_of(&workload, one).produce(&topic, one)
    });
    drop(topic);
    bench.stop_kafka();
    for partitions in [1_000, 10_000] {
        let broker = Broker::in_memory()?;
        let topic = spread(partitions, partitions as u64).fill(&broker.cluster())?;
        for codec in ["none"].into_iter().chain(CODECS) {
            let (records, rounds) = if codec == "none" { (records, 3) } else { (records / 2, 1) };
            let workload = spread(partitions, records).producer(&["--codec", codec, "--values", &values]);
            let case = format!("produce, {partitions} partitions, embedded, codec {codec}");
            bench.in_turns(&case, Contestant::all(&Client::FASTEST, rounds, 0), |one| {
                workload.produce(&topic, one)
            });
        }
    }
    Ok(())
}

/// Writes the text for the values, and returns its path. It is longer than a batch, so that a codec cannot just repeat it.
fn write_values(bench: &Bench) -> Result<String> {
    let (mut text, mut random) = (String::new(), 1_u64);
    while text.len() < 4 << 20 {
        random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        let (order, customer, cents) = (random >> 24, random % 999_983, random % 9_973);
        let state = ["created", "paid", "shipped"][(random % 3) as usize];
        write!(
            text,
            r#"{{"order":"{order:x}","customer":{customer},"cents":{cents},"currency":"EUR","state":"{state}"}}"#
        )?;
    }
    std::fs::write(bench.file("values"), text)?;
    Ok(bench.file("values"))
}
