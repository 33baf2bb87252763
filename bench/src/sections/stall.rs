//! The only broker pauses under producers whose records keep arriving.

use std::thread;
use std::time::{Duration, UNIX_EPOCH};

use anyhow::{Context as _, Result, ensure};
use milena_interop::RealKafka;

use super::Section;
use crate::bench::Bench;
use crate::client::{Client, Task};
use crate::comparison::MEMORY;
use crate::program::Ended;
use crate::results::Figures;
use crate::wire::{self, Wire};
use crate::workload::{Cluster, ROUNDS, Topic};

pub const STALL: Section = Section {
    name: "stall",
    title: "A broker stalls",
    text: "For 70 s, each producer gets 3,000 records/s with a key and 1 kB, whether or not it keeps up. These are 210,000 records for the 6 partitions
of its own topic. After about 10 s, the only broker is paused with SIGSTOP for 25 s. The backlog then has 75 MB, which is more than the
buffer of any of the clients. All producers run at the same time, so they go through the same stall, and compete for the cores and the broker
while they catch up. The broker runs without the JVM's optimising compiler.

Milena has a task with `send_and_wait` for each record, and franz-go a goroutine with `ProduceSync`. JDK 17 has no virtual threads, so Java's
records wait in an unbounded queue, from which one thread calls `send` with a callback. Java's timeouts begin only with that call. The clients
use their default settings, except that franz-go does not compress. By default, franz-go has no timeout for a record.

A client has caught up when no later record fails, or takes more than a second from the time when it was due. We count from the end of the
stall. Records keep arriving for a little less than 35 s more, so a time of that length means that the client has never caught up under load.
The records of a program share one value, so its memory has only the copies that the client makes. Java's heap may grow to 1 GiB. A run fails
unless the end offsets of its topic cover all acknowledged records. The table has the medians, and the ranges in parentheses.",
    columns: &[
        ("failed_records", "records failed"),
        ("catch_up_s", "catches up after, s"),
        (MEMORY, "peak MiB"),
    ],
    run,
};

pub const CASE: &str = "a broker stalls";
pub const CLIENTS: [Client; 3] = [Client::Milena, Client::FranzGo, Client::Java];

/// Records per second.
const RATE: u64 = 3_000;
const SENDING_SECONDS: u64 = 70;
const SIZE: u64 = 1_000;
const PARTITIONS: usize = 6;
/// The broker pauses when every program has been writing to it for this time.
const WRITING_TIME: Duration = Duration::from_secs(10);
const STALL_TIME: Duration = Duration::from_secs(25);
/// The time that a program has for its first records.
const START_TIMEOUT: Duration = Duration::from_secs(30);
/// If a client never catches up, its last record can wait for max.block.ms and then for
/// delivery.timeout.ms.
const RUN_TIMEOUT: Duration = Duration::from_secs(SENDING_SECONDS + 60 + 120);

fn run(bench: &mut Bench) -> Result<()> {
    // This broker has only the JVM's quick compiler. The optimising one would take CPU time from
    // the clients while they catch up.
    bench.stop_kafka();
    let kafka = RealKafka::builder().start()?;
    (0..bench.rounds(ROUNDS)).try_for_each(|_| one_stall(bench, &kafka))
}

fn one_stall(bench: &mut Bench, kafka: &RealKafka) -> Result<()> {
    let cluster = Cluster::of_kafka(kafka)?;
    let topics = CLIENTS.iter().map(|_| cluster.topic(PARTITIONS as i32));
    let topics = topics.collect::<Result<Vec<_>>>()?;
    let rate = bench.scaled(RATE);
    let records = SENDING_SECONDS * rate;

    thread::scope(|scope| {
        // Each program has a thread that waits for it, because its peak memory can be read only
        // while it runs.
        let mut runs = Vec::new();
        for (client, topic) in CLIENTS.iter().zip(&topics) {
            let program = client.program(Task::Stall).args([&cluster.bootstrap, &topic.name]);
            let running = program.args([records, rate, SIZE]).start_within(RUN_TIMEOUT)?;
            runs.push(scope.spawn(|| running.wait()));
        }

        let mut probe = Wire::connect(&cluster.bootstrap)?;
        for (client, topic) in CLIENTS.iter().zip(&topics) {
            wire::wait_for_writes(&mut probe, &topic.name, &[0], START_TIMEOUT)
                .with_context(|| format!("{} is not writing before the stall", client.name()))?;
        }
        thread::sleep(WRITING_TIME);

        kafka.pause(1)?;
        thread::sleep(STALL_TIME);
        let resumed_at = UNIX_EPOCH.elapsed();
        kafka.resume(1)?;
        let resumed_at = resumed_at?;

        for ((client, topic), run) in CLIENTS.iter().zip(&topics).zip(runs) {
            let ended = run.join().expect("the thread has not panicked");
            let figures = ended.and_then(|ended| judge(&ended, topic, records, resumed_at));
            bench.add_outcome(CASE, client.name(), figures);
        }
        Ok(())
    })
}

/// Checks a program's counts against the broker, and returns its figures. `resumed_at` is a Unix
/// time, because the programs of all languages can read that clock.
fn judge(ended: &Ended, topic: &Topic, records: u64, resumed_at: Duration) -> Result<Figures> {
    let figures = ended.figures()?;
    let acknowledged = figures.get("ok");
    let failed = figures.get("err");
    ensure!(acknowledged + failed == records as f64, "some records have no result: {figures:?}");

    // A record that has failed with a timeout may have been written.
    let mut broker = Wire::connect(&topic.cluster.bootstrap)?;
    let ends = (0..PARTITIONS).map(|partition| broker.end_offset(&topic.name, partition));
    let written = ends.sum::<Result<i64>>()?;
    ensure!(
        (acknowledged as i64..=records as i64).contains(&written),
        "{acknowledged} of {records} records were acknowledged, but the topic has {written}"
    );

    let catch_up_s = figures.get("behind_until_ms") / 1e3 - resumed_at.as_secs_f64();
    ensure!(catch_up_s >= 0.0, "no record has waited for the end of the stall");
    Ok(STALL.figures([failed, catch_up_s, figures.get(MEMORY)]))
}
