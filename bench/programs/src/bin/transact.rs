//! `transact BOOTSTRAP TOPIC SECONDS`: commits transactions of 1,000 records of 100 B on six
//! partitions.
//!
//! Prints a line for each transaction, like the programs of the other clients: the start and the
//! end of its commit, and the CPU time so far, in seconds.

use std::fmt::Write as _;
use std::time::Instant;

use clap::Parser;
use milena::{Producer, Record};
use milena_bench_programs::Usage;

#[derive(Parser)]
struct Args {
    bootstrap: String,
    topic: String,
    seconds: u64,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    let args = Args::parse();
    let mut producer =
        Producer::builder(args.bootstrap.as_str()).transactional(&args.topic).build().await?;
    let started = Instant::now();
    let mut lines = String::new();
    while started.elapsed().as_secs() < args.seconds {
        let mut transaction = producer.begin().await?;
        for number in 0..1_000 {
            transaction
                .send(Record::to(&args.topic).partition(number % 6).value(&[b'x'; 100]))
                .await?;
        }
        let queued = started.elapsed().as_secs_f64();
        transaction.commit().await?;
        writeln!(lines, "{queued} {} {}", started.elapsed().as_secs_f64(), Usage::now().cpu_s)?;
    }
    print!("{lines}");
    Ok(())
}
