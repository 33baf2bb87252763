//! `transact BOOTSTRAP TOPIC SECONDS [--plain]`: commits transactions of 1,000 records of 100 B on six partitions.
//!
//! Prints a line for each transaction, like the programs of the other clients: the start and the end of its commit, and the CPU time so
//! far, in seconds.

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
    /// Use no transactions, and flush instead of each commit
    #[arg(long)]
    plain: bool,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    let args = Args::parse();
    let builder = Producer::builder(args.bootstrap.as_str());
    let records =
        || (0..1_000).map(|number| Record::to(&args.topic).partition(number % 6).value(&[b'x'; 100]));
    if args.plain {
        let producer = builder.build()?;
        return repeat(args.seconds, async || {
            for record in records() {
                drop(producer.send(record).await?);
            }
            let queued_at = Instant::now();
            producer.flush().await.map(|()| queued_at)
        })
        .await;
    }
    let mut producer = builder.transactional(&args.topic).build().await?;
    repeat(args.seconds, async || {
        let mut transaction = producer.begin().await?;
        for record in records() {
            transaction.send(record).await?;
        }
        let queued_at = Instant::now();
        transaction.commit().await.map(|()| queued_at)
    })
    .await
}

/// `transact` returns when its commit began.
async fn repeat(
    seconds: u64,
    mut transact: impl AsyncFnMut() -> milena::Result<Instant>,
) -> anyhow::Result<()> {
    let (started, mut lines) = (Instant::now(), String::new());
    while started.elapsed().as_secs() < seconds {
        let queued = (transact().await? - started).as_secs_f64();
        writeln!(lines, "{queued} {} {}", started.elapsed().as_secs_f64(), Usage::now().cpu_s)?;
    }
    print!("{lines}");
    Ok(())
}
