//! Reads a topic from its beginning with Milena, with or without a group, and prints a line of results. Arguments and output are the same
//! as those of the other clients' programs.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use clap::Parser;
use milena::{Consumer, ConsumerRecords, OffsetReset, StartAt, TopicPartition};
use milena_bench_programs::{Usage, property};

#[derive(Parser)]
struct Args {
    #[arg(long)]
    bootstrap: String,
    #[arg(long)]
    topic: String,
    /// The number of records to read.
    #[arg(long, default_value_t = 1_000_000)]
    records: u64,
    /// The number of partitions of the topic.
    #[arg(long, default_value_t = 6)]
    partitions: i32,
    /// Subscribes in this new group, with auto-commit.
    #[arg(long)]
    group: Option<String>,
    /// A property of the consumer, key=value.
    #[arg(long = "set", short = 'X', value_parser = property)]
    set: Vec<(String, String)>,
}

fn main() -> Result<()> {
    let args = Args::parse();
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().context("a tokio runtime")?;
    runtime.block_on(run(&args))
}

async fn run(args: &Args) -> Result<()> {
    let builder = Consumer::builder(&args.bootstrap);
    if let Some(group) = &args.group {
        let builder =
            args.set.iter().fold(builder.group(group), |builder, (key, value)| builder.set(key, value));
        let mut consumer = builder.auto_offset_reset(OffsetReset::Earliest).build()?;
        consumer.subscribe([&args.topic])?;
        measure(args, async || consumer.poll().await).await?;
        return Ok(consumer.close(Duration::from_secs(10)).await?);
    }
    let mut consumer =
        args.set.iter().fold(builder, |builder, (key, value)| builder.set(key, value)).build()?;
    let partitions = (0..args.partitions).map(|id| TopicPartition::new(&*args.topic, id));
    consumer.assign(partitions.map(|partition| (partition, StartAt::Beginning)))?;
    measure(args, async || consumer.poll().await).await?;
    consumer.close().await;
    Ok(())
}

async fn measure(
    args: &Args,
    mut poll: impl AsyncFnMut() -> milena::Result<Option<ConsumerRecords>>,
) -> Result<()> {
    let (start, before) = (Instant::now(), Usage::now());
    let (mut records, mut bytes) = (0u64, 0u64);
    while records < args.records {
        for record in &poll().await.context("fetching")?.context("the consumer was closed")? {
            records += 1;
            bytes += record.context("reading a record")?.value.map_or(0, |value| value.len() as u64);
        }
    }
    let (wall_s, after) = (start.elapsed().as_secs_f64(), Usage::now());
    let (speed, cpu) = (records as f64 / wall_s, (after.cpu_s - before.cpu_s) * 1e6 / records as f64);
    println!(
        "{{\"client\":\"milena\",\"consumed\":{records},\"bytes\":{bytes},\"wall_s\":{wall_s:.3},\"rec_per_s\":{speed:.0},\
         \"cpu_us_per_rec\":{cpu:.3},\"rss_mb\":{}}}",
        after.rss_mb
    );
    Ok(())
}
