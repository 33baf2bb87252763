//! The work that services do: keyed and compressed records of 1 kB over TLS, which are awaited or
//! come at a moderate rate.

use std::thread;
use std::time::Duration;

use anyhow::{Context as _, Result};
use milena_interop::proxy::{Link, ListenOptions, Proxy};

use super::Section;
use super::throughput::{kafka, write_values};
use crate::bench::Bench;
use crate::client::{Client, Task};
use crate::workload::{Cluster, Contestant, ROUNDS, Topic, Workload};

pub const SERVICE: Section = Section {
    name: "service",
    title: "The work of a service",
    text: "Each record has a key, two headers and 1 kB of JSON, and goes over TLS to one broker, with acks=all, idempotence and a linger time of 5 ms.
Unless a case says otherwise, the topic has 48 partitions and the codec is lz4. The time starts after the first acknowledgement, and the CPU
time includes the program's own work.

The *tasks* each await one record before they send the next. *Without linger*, Milena uses `send_and_wait` and franz-go `ProduceSync`.
librdkafka has no such call, so it gets a linger time of 0. At a fixed rate, each program wakes once a millisecond and sends the records that
are due. It notices each result as it arrives, and the latencies of the first second do not count. The case with a round trip of 200 ms goes
through a proxy, and has no TLS. In its first round trip, Milena has only one batch of each partition in flight, so some of the records that
do not count take two round trips. The same happens [after each pause](limits.md#producers-and-transactions).

librdkafka puts only one partition into each Produce request, and with idempotence it has at most five requests in flight. So it needs about
ten round trips to serve 48 partitions once, which explains its latency at 200 ms and adds to its costs with 2,000 partitions.

The consumers read in a group what Milena writes at the same time with zstd. Their CPU time includes their start.",
    columns: &[
        ("rec_per_s", "records/s"),
        ("cpu_us_per_rec", "CPU µs/record"),
        ("p50_ms", "p50 ms"),
        ("p99_ms", "p99 ms"),
        ("rss_mb", "peak MiB"),
    ],
    run,
};

pub const ONE_TASK_WITHOUT_LINGER: &str = "1 task, without linger";
const ONE_TASK: &str = "1 task";
const MANY_TASKS_WITHOUT_LINGER: &str = "256 tasks, without linger";
pub const MANY_TASKS: &str = "256 tasks";
const LOW_RATE: &str = "1,000 records/s, zstd";
const LONG_LINK: &str = "1,000 records/s, 200 ms away";
const MANY_PARTITIONS: &str = "20,000 records/s, 2,000 partitions";
const FOLLOWER: &str = "a consumer follows 1,000 records/s";

pub const CLIENTS: [Client; 3] = [Client::Milena, Client::FranzGo, Client::Librdkafka];
const PARTITIONS: i32 = 48;
const LONG_ROUND_TRIP: Duration = Duration::from_millis(200);

/// The cluster and the files that all cases share.
struct Setup {
    cluster: Cluster,
    tls: (String, String),
    values: String,
}

impl Setup {
    fn workload(&self, records: u64, codec: &str, arguments: &[&str]) -> Workload {
        // The first record is not measured.
        let plain = Workload::new(records + 1);
        Workload { size: 1_000, partitions: PARTITIONS, tls: Some(self.tls.clone()), ..plain }
            .producer(&["--values", &self.values, "--codec", codec])
            .producer(arguments)
    }
}

/// Most claims compare Milena with franz-go, so these two get more rounds.
fn contestants() -> Vec<Contestant> {
    let rounds = |client| if Client::FASTEST.contains(&client) { 5 } else { ROUNDS };
    CLIENTS.map(|client| Contestant::new(client, rounds(client))).into()
}

fn run(bench: &mut Bench) -> Result<()> {
    let cluster = kafka(bench, 1)?;
    let tls = (bench.kafka(1)?.bootstrap_of("SSL"), bench.file("ca.pem"));
    let setup = Setup { cluster, tls, values: write_values(bench)? };
    let topic = setup.cluster.topic(PARTITIONS)?;

    // The broker's JVM compiles its cipher and its codecs in these runs.
    for (records, codec, tasks) in
        [(150_000, "lz4", "256"), (20_000, "zstd", "16"), (10_000, "lz4", "1")]
    {
        let workload =
            setup.workload(bench.scaled(records), codec, &["--tasks", tasks, "--no-linger"]);
        workload
            .run(Task::Service, &topic, &Contestant::new(Client::Milena, 1))
            .context("the warm-up")?;
    }

    let cases: [(&str, u64, &str, &[&str]); 5] = [
        (ONE_TASK_WITHOUT_LINGER, 3_000, "lz4", &["--no-linger"]),
        (ONE_TASK, 250, "lz4", &[]),
        (MANY_TASKS_WITHOUT_LINGER, 60_000, "lz4", &["--tasks", "256", "--no-linger"]),
        (MANY_TASKS, 50_000, "lz4", &["--tasks", "256"]),
        (LOW_RATE, 2_500, "zstd", &["--rate", "1000"]),
    ];
    for (case, records, codec, arguments) in cases {
        produce(bench, case, &setup.workload(bench.scaled(records), codec, arguments), &topic);
    }

    let link = Link { round_trip: LONG_ROUND_TRIP, ..Link::default() };
    let proxy = Proxy::start(&setup.cluster.bootstrap, link, ListenOptions::default())?;
    let workload =
        Workload { tls: None, ..setup.workload(bench.scaled(3_000), "lz4", &["--rate", "1000"]) };
    produce(bench, LONG_LINK, &workload.behind(&proxy), &topic);

    follow(bench, &setup);

    // The first run gives each partition its first batch, for which the broker must prepare the
    // log.
    let topic = setup.cluster.topic(bench.scaled(2_000) as i32)?;
    let workload = setup.workload(bench.scaled(60_000), "lz4", &["--rate", "20000"]);
    workload
        .run(Task::Service, &topic, &Contestant::new(Client::Milena, 1))
        .context("the warm-up")?;
    produce(bench, MANY_PARTITIONS, &workload, &topic);
    Ok(())
}

fn produce(bench: &mut Bench, case: &str, workload: &Workload, topic: &Topic) {
    let has_fixed_rate = workload.producer_arguments.iter().any(|argument| argument == "--rate");
    bench.in_turns(case, contestants(), |one| {
        let (mut figures, _) = workload.run(Task::Service, topic, one)?;
        if has_fixed_rate {
            figures.remove("rec_per_s");
        }
        Ok(figures)
    });
}

fn follow(bench: &mut Bench, setup: &Setup) {
    let workload = setup.workload(bench.scaled(5_000), "zstd", &["--rate", "1000"]);
    let writer = Contestant::new(Client::Milena, 1);
    bench.in_turns(FOLLOWER, Contestant::all(&CLIENTS), |one| {
        let topic = setup.cluster.topic(PARTITIONS)?;
        let writing = workload.program(Task::Service, &topic, &writer).start()?;
        let mut figures = thread::scope(|scope| {
            let reading = scope.spawn(|| workload.consume(&topic, one));
            writing.wait()?;
            reading.join().expect("the run has not panicked")
        })?;
        figures.remove("rec_per_s");
        Ok(figures)
    });
}
