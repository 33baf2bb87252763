//! Producers and consumers at full speed.

use std::fmt::Write as _;

use anyhow::{Context as _, Result, bail};

use super::Section;
use crate::bench::Bench;
use crate::client::Client::{self, Confluent, DropIn, FranzGo, Java, Krafka, Librdkafka, Milena};
use crate::program::Program;
use crate::workload::{Cluster, Contestant, ROUNDS, Workload};

pub const PRODUCE: Section = Section {
    name: "produce",
    title: "Produce",
    text: "In the base case, one loop sends uncompressed values of 100 B to 6 partitions on one broker, with acks=all, idempotence and a linger time of
5 ms. The programs also measure the latency of each record, and their CPU time includes that work.

Milena uses its default settings. franz-go and librdkafka may buffer 500,000 records, which accounts for most of their memory, and Java's
memory includes 16 B for each measured latency. franz-go reuses its record objects. The batch size is 256 KiB for Java and krafka. For
confluent it is 1 MiB, as in its own performance test. librdkafka reports deliveries through a callback, unless the row says `future`.",
    columns: &[
        ("rec_per_s", "records/s"),
        ("cpu_us_per_rec", "CPU µs/record"),
        ("broker_cpu_us", "broker's CPU µs/record"),
        ("rss_mb", "peak MiB"),
        ("records", "records"),
    ],
    run: |bench| {
        let cluster = kafka(bench, 1)?;
        let contestants = with_drop_in("future", &["--mode", "future"]);
        produce(bench, "100 B", &cluster, &Workload::new(bench.scaled(3_000_000)), contestants);
        Ok(())
    },
};

pub const CONSUME: Section = Section {
    name: "consume",
    title: "Consume",
    text: "All clients read the same topic from its beginning, and look only at the length of each value. Milena has filled the topic at full speed
with the records of the base case, in batches of up to 1 MB. Each client joins a new group with auto-commit, and its time includes the join.
The groups use the classic protocol, except that confluent supports only KIP-848.

librdkafka uses `poll`, unless the row says `stream`. It runs with fetch.queue.backoff.ms=10, and by default verifies no checksums. A poll
returns up to 10,000 records with confluent, and all buffered records with krafka. franz-go takes its records from pools. In the rows with
`borrowed`, Milena uses `for_each_borrowed`.",
    run: |bench| {
        let cluster = kafka(bench, 1)?;
        let workload = Workload::new(bench.scaled(5_000_000));
        let mut contestants = with_drop_in("stream", &["--mode", "stream"]);
        contestants.insert(1, Contestant::new(Milena, 5).variant("borrowed", &["--borrowed"]));
        consume(bench, "in a group", &cluster, &workload, contestants)
    },
    ..PRODUCE
};

pub const VARIATIONS: Section = Section {
    name: "variations",
    title: "Variations",
    text: "One thing differs from the base case. With 16 KiB, the checksum is much of a consumer's work, so librdkafka checks it too. With lz4, the values
are JSON with random numbers.",
    run: variations,
    ..PRODUCE
};

pub const TLS: Section = Section {
    name: "tls",
    title: "TLS",
    text: "Values of 1 KiB. Each client has its default cipher suites. krafka's program has no \
        TLS.",
    run: |bench| {
        let cluster = kafka(bench, 1)?;
        let plain = Workload { size: 1_024, ..Workload::new(bench.scaled(300_000)) };
        let secured = Workload {
            tls: Some((bench.kafka(1)?.bootstrap_of("SSL"), bench.file("ca.pem"))),
            ..plain.clone()
        };
        // The broker's JVM compiles its cipher in this run.
        secured.consume(&secured.fill(&cluster)?, &Contestant::new(Milena, 1))?;
        let mut contestants = screened(&Client::WITHOUT_KRAFKA);
        contestants.insert(1, Contestant::new(Milena, ROUNDS).variant("no TLS", &[]));
        let workload =
            |one: &Contestant| if one.name.ends_with("no TLS") { &plain } else { &secured };
        bench.in_turns("produce, TLS", contestants.clone(), |one| {
            workload(one).produce(&cluster.topic(6)?, one)
        });
        let topic = plain.fill(&cluster)?;
        bench.in_turns("consume, TLS", contestants, |one| workload(one).consume(&topic, one));
        Ok(())
    },
    ..PRODUCE
};

pub const PARTITIONS: Section = Section {
    name: "partitions",
    title: "Many partitions",
    text: "Each record goes to the next partition, the worst case for batches.",
    run: partitions,
    ..PRODUCE
};

pub const PRODUCTION: Section = Section {
    name: "production",
    title: "Produce to three brokers",
    text: "This case resembles production: three brokers, 48 partitions with three replicas, acks=all and idempotence. Each record has one of a million
keys and a JSON value of 100 B, and batches are compressed with lz4. Milena and franz-go first make an unmeasured run to warm the brokers up.
Java has its default batch size. Some peers are missing because our programs for them cannot set keys.",
    run: production,
    ..PRODUCE
};

const KEYS_AND_LZ4: &str = "produce, three brokers, keys and lz4";

pub const THREE_BROKERS: Section = Section {
    name: "three-brokers",
    title: "Three brokers",
    text: "The base case with three replicas of each partition. The broker's CPU is that of all \
        three.",
    run: |bench| {
        let cluster = kafka(bench, 3)?;
        both(
            bench,
            "three brokers",
            &cluster,
            &Workload::new(bench.scaled(1_000_000)),
            &Client::ALL,
        )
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
    text: "What this machine needs for a record of 100 B without any Kafka client, in batches of 1 MB over the loopback device.
The rows for TLS are for 1 KiB, with the cipher of Milena's default provider.",
    columns: &[("cpu_ns", "CPU ns/record")],
    run: |bench| {
        for _ in 0..bench.rounds(5) {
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

pub fn kafka(bench: &mut Bench, brokers: usize) -> Result<Cluster> {
    Cluster::of_kafka(&*bench.kafka(brokers)?)
}

fn screened(clients: &[Client]) -> Vec<Contestant> {
    Contestant::screened(Contestant::all(clients))
}

/// All clients, and librdkafka and the drop-in also in their asynchronous form. The runs of the two
/// fastest are short, so they get more.
fn with_drop_in(form: &str, arguments: &'static [&'static str]) -> Vec<Contestant> {
    let mut contestants = Vec::from(Client::FASTEST.map(|client| Contestant::new(client, 5)));
    contestants.extend(Contestant::all(&[Java, Confluent, Krafka, Librdkafka, DropIn]));
    contestants.extend(
        Contestant::all(&[Librdkafka, DropIn]).into_iter().map(|one| one.variant(form, arguments)),
    );
    contestants
}

/// Slow clients get fewer records. Java gets all, because its start would weigh more.
fn share_of(workload: &Workload, contestant: &Contestant) -> Workload {
    let divisor = match contestant.client {
        Krafka => 4,
        Librdkafka | DropIn
            if contestant.name.ends_with("future") || contestant.name.ends_with("stream") =>
        {
            2
        }
        _ => 1,
    };
    Workload { records: workload.records / divisor, ..workload.clone() }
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
    produce(bench, case, cluster, workload, screened(clients));
    consume(bench, case, cluster, workload, screened(clients))
}

fn production(bench: &mut Bench) -> Result<()> {
    let cluster = kafka(bench, 3)?;
    let values = write_values(bench)?;
    // A run must end within its timeout also on two slow cores, where a peer may send less than
    // 100,000 records a second.
    let records = bench.scaled(3_000_000);
    let run = |records: u64, one: &Contestant| {
        let records = if one.client == Java { records / 3 } else { records };
        let arguments = ["--keys", "1000000", "--codec", "lz4", "--values", &values];
        let workload = Workload { partitions: 48, ..Workload::new(records) }.producer(&arguments);
        workload.produce(&cluster.topic(workload.partitions)?, one)
    };
    let contestants = vec![
        Contestant::new(Milena, 5),
        Contestant::new(FranzGo, 5),
        Contestant::new(Java, ROUNDS),
    ];
    for one in contestants.iter().filter(|one| Client::FASTEST.contains(&one.client)) {
        run(records / 2, one).with_context(|| format!("the warm-up of {}", one.name))?;
    }
    bench.in_turns(KEYS_AND_LZ4, contestants, |one| run(records, one));
    Ok(())
}

fn variations(bench: &mut Bench) -> Result<()> {
    let cluster = kafka(bench, 1)?;
    let values = write_values(bench)?;
    let workload = Workload { size: 16 << 10, ..Workload::new(bench.scaled(30_000)) };
    produce(bench, "16 KiB", &cluster, &workload, screened(&Client::ALL));
    let with_checksums = screened(&Client::ALL).into_iter().map(|one| match one.client {
        Librdkafka => one.variant("check.crcs", &["--check-crcs"]),
        _ => one,
    });
    consume(bench, "16 KiB", &cluster, &workload, with_checksums.collect())?;
    let workload =
        Workload::new(bench.scaled(1_000_000)).producer(&["--codec", "lz4", "--values", &values]);
    both(bench, "lz4", &cluster, &workload, &Client::ALL)
}

fn partitions(bench: &mut Bench) -> Result<()> {
    let partitions = bench.scaled(1_000) as i32;
    let workload = Workload { partitions, ..Workload::new(bench.scaled(1_000_000)) }
        .producer(&["--partitions", &partitions.to_string()]);
    // Kafka needs seconds to create this topic, so all runs share it.
    let topic = workload.fill(&kafka(bench, 1)?)?;
    bench.in_turns("consume, 1000 partitions", screened(&Client::ALL), |one| {
        share_of(&workload, one).consume(&topic, one)
    });
    topic.read_new()?.expect(workload.records)?;
    bench.in_turns("produce, 1000 partitions", screened(&Client::ALL), |one| {
        share_of(&workload, one).produce(&topic, one)
    });
    Ok(())
}

/// Writes the text for the values, and returns its path. It is longer than a batch, so that a codec
/// cannot just repeat it.
pub fn write_values(bench: &Bench) -> Result<String> {
    let mut text = String::new();
    let mut random = 1_u64;
    while text.len() < 4 << 20 {
        random =
            random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        let order = random >> 24;
        let customer = random % 999_983;
        let cents = random % 9_973;
        let state = ["created", "paid", "shipped"][(random % 3) as usize];
        write!(
            text,
            r#"{{"order":"{order:x}","customer":{customer},"cents":{cents},"currency":"EUR","state":"{state}"}}"#
        )?;
    }
    std::fs::write(bench.file("values"), text)?;
    Ok(bench.file("values"))
}
