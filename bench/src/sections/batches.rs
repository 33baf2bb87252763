//! Batch handlers beside hand-written loops.

use anyhow::{Context as _, Result};
use milena_interop::Postgres;

use super::Section;
use super::throughput::{CONSUME, kafka};
use crate::bench::Bench;
use crate::client::Client::{Librdkafka, Milena};
use crate::client::Task;
use crate::workload::{Contestant, Workload};

pub const BATCHES: Section = Section {
    name: "batches",
    title: "Batch handlers",
    text: "The first case compares `process_batches` with a plain poll loop. Both look only at the length of each value.

In the second case, each program copies a topic to a PostgreSQL table with a primary key, with 5,000 rows in each insert. Milena uses a batch
handler, and librdkafka a hand-written loop that commits asynchronously. PostgreSQL runs on the same machine, without `fsync`, and its CPU
time is not included. The rows are counted afterwards.",
    run,
    ..CONSUME
};

const EMPTY_HANDLER: &str = "consume, empty batch handler";
const INTO_POSTGRES: &str = "consume, into PostgreSQL";

fn run(bench: &mut Bench) -> Result<()> {
    let cluster = kafka(bench, 1)?;

    let workload = Workload::new(bench.scaled(5_000_000));
    let topic = workload.fill(&cluster)?;
    let poll_loop = Contestant::new(Milena, 7);
    let contestants = vec![poll_loop.clone(), poll_loop.variant("batches", &["--batches"])];
    bench.in_turns(EMPTY_HANDLER, contestants, |one| workload.consume(&topic, one));

    let postgres = Postgres::start_or_skip()?.context("PostgreSQL is not installed")?;
    let workload =
        Workload { database: Some(postgres.url()), ..Workload::new(bench.scaled(1_000_000)) };
    let topic = workload.fill(&cluster)?;
    let contestants = vec![Contestant::new(Milena, 5), Contestant::new(Librdkafka, 5)];
    bench.in_turns(INTO_POSTGRES, contestants, |one| Ok(workload.run(Task::Sink, &topic, one)?.0));
    Ok(())
}
