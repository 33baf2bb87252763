//! Subscribes to topics with one record in each partition. Prints the milliseconds until the first record and the last one, and of CPU.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use clap::Parser;
use milena::Consumer;
use milena::consumer::OffsetReset;
use milena_bench_programs::Usage;

#[derive(Parser)]
struct Args {
    bootstrap: String,
    group: String,
    /// group.protocol.
    protocol: String,
    /// The number of partitions of all topics.
    partitions: usize,
    topics: Vec<String>,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let args = Args::parse();
    let start = Instant::now();
    let millis = || start.elapsed().as_secs_f64() * 1e3;
    let builder = Consumer::builder(&args.bootstrap).group(&args.group).set("group.protocol", &args.protocol);
    let mut consumer = builder.auto_offset_reset(OffsetReset::Earliest).auto_commit(false).build()?;
    consumer.subscribe(&args.topics)?;
    let (mut first, mut records) = (None, 0);
    while records < args.partitions {
        records += consumer.poll().await?.context("the consumer was closed")?.iter().count();
        first.get_or_insert_with(millis);
    }
    println!("{} {} {}", first.unwrap_or_default(), millis(), Usage::now().cpu_s * 1e3);
    Ok(consumer.close(Duration::from_secs(30)).await?)
}
