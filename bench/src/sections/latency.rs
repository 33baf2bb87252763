//! The time that single records and commits take.

use std::thread;
use std::time::Duration;

use anyhow::{Result, bail};

use super::Section;
use super::throughput::kafka;
use crate::bench::Bench;
use crate::client::{Client, Task};
use crate::results::{Figures, median, quantile};
use crate::workload::{Contestant, Workload};

pub const FIXED_RATES: Section = Section {
    name: "latency",
    title: "Latency at fixed rates",
    text: "The latency is the time from the call of `send` to the acknowledgement, with a linger time of 0. We measure for 2 s, after a warm-up of 1 s
(3 s for Java). Each program wakes once a millisecond, and then sends the records that are due.",
    columns: &[
        ("p99_ms", "p99 ms"),
        ("p50_ms", "p50 ms"),
        ("p999_ms", "p99.9 ms"),
        ("cpu_us_per_rec", "CPU µs/record"),
        ("broker_cpu_us", "broker's CPU µs/record"),
    ],
    run: |bench| {
        let topic = kafka(bench, 1)?.topic(6)?;
        for rate in [20_000, 1_000, 100_000] {
            let all = Contestant::all(&Client::ALL);
            let contestants = if rate == 20_000 { all } else { Contestant::screened(all) };
            let case = format!("{rate} records/s");
            let rate = bench.scaled(rate);
            bench.in_turns(&case, contestants, |one| {
                let warm_up = if one.client == Client::Java { 3 } else { 1 };
                let arguments = [
                    "--rate",
                    &rate.to_string(),
                    "--linger",
                    "0",
                    "--warm-up",
                    &warm_up.to_string(),
                ];
                Workload::new((warm_up + MEASURED_SECONDS as u64) * rate)
                    .producer(&arguments)
                    .produce(&topic, one)
            });
        }
        Ok(())
    },
};

pub const TRANSACTIONS: Section = Section {
    name: "transactions",
    title: "Transactions",
    text: "Transactions of 1,000 records of 100 B on 6 partitions, one after the other. A commit includes the flush of its records.
Only the last 2 s of a run count. Java warms up for 6 s before them, the others for 1 s. There is no program for krafka.",
    columns: &[
        ("rec_per_s", "records/s"),
        ("cpu_us_per_rec", "CPU µs/record"),
        ("p50_ms", "commit p50 ms"),
        ("p99_ms", "commit p99 ms"),
    ],
    run: transactions,
};

const MEASURED_SECONDS: f64 = 2.0;
const MARKER_TIME: Duration = Duration::from_millis(300);
const RECORDS_PER_TRANSACTION: f64 = 1_000.0;

fn transactions(bench: &mut Bench) -> Result<()> {
    let cluster = kafka(bench, 1)?;
    let run = |one: &Contestant, seconds: u64| -> Result<Vec<f64>> {
        let topic = cluster.topic(6)?;
        let program =
            one.program(Task::Transact).args([&cluster.bootstrap, &topic.name]).args([seconds]);
        let numbers = program.run()?.numbers()?;
        // The coordinator writes the last markers after its response.
        thread::sleep(MARKER_TIME);
        topic
            .read_new_transactions()?
            .expect(numbers.len() as u64 / 3 * RECORDS_PER_TRANSACTION as u64)?;
        Ok(numbers)
    };
    // The broker's JVM compiles the coordinator in this run.
    run(&Contestant::new(Client::Milena, 1), bench.scaled(8))?;
    bench.in_turns("transactions", Contestant::all(&Client::WITHOUT_KRAFKA), |one| {
        commit_figures(run(one, if one.client == Client::Java { 8 } else { 3 })?.as_chunks().0)
    });
    Ok(())
}

/// Each commit has its start, its end and the CPU time so far, in seconds.
fn commit_figures(commits: &[[f64; 3]]) -> Result<Figures> {
    let from = commits.last().map_or(0.0, |[_, end, _]| end - MEASURED_SECONDS);
    let commits = &commits[commits.partition_point(|[_, end, _]| *end < from)..];
    let [[_, start, cpu_before], .., [_, end, cpu]] = commits else {
        bail!("fewer than two transactions were committed")
    };
    let records = (commits.len() - 1) as f64 * RECORDS_PER_TRANSACTION;
    let millis: Vec<f64> = commits[1..].iter().map(|[start, end, _]| (end - start) * 1e3).collect();
    Ok(TRANSACTIONS.figures([
        records / (end - start),
        (cpu - cpu_before) * 1e6 / records,
        median(&millis),
        quantile(&millis, 0.99),
    ]))
}
