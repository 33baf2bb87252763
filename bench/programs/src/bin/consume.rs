//! Reads a topic from its beginning with Milena, with or without a group, and prints a line of
//! results. Arguments and output are the same as those of the other clients' programs.

use std::time::Instant;

use anyhow::{Context as _, Result};
use clap::Parser;
use milena::consumer::{OffsetReset, StartAt};
use milena::{Consumer, ConsumerRecords, GroupConsumer, TopicPartition};
use milena_bench_programs::{Usage, property};
use tokio::sync::Notify;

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
    /// Reads with `for_each_borrowed`.
    #[arg(long)]
    borrowed: bool,
    /// Reads with a batch handler.
    #[arg(long, requires = "group", conflicts_with = "borrowed")]
    batches: bool,
    /// A property of the consumer, key=value.
    #[arg(long = "set", short = 'X', value_parser = property)]
    set: Vec<(String, String)>,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let args = Args::parse();
    let start = Instant::now();
    let before = Usage::now();
    let [records, bytes] = run(&args).await?.map(|count| count as f64);
    let wall_s = start.elapsed().as_secs_f64();
    let cpu_s = Usage::now().cpu_s - before.cpu_s;
    let figures = serde_json::json!({
        "consumed": records,
        "bytes": bytes,
        "rec_per_s": records / wall_s,
        "cpu_us_per_rec": cpu_s * 1e6 / records,
    });
    println!("{figures}");
    Ok(())
}

/// Returns the number of records, and the bytes of their values.
async fn run(args: &Args) -> Result<[u64; 2]> {
    let builder = Consumer::builder(&args.bootstrap);
    if let Some(group) = &args.group {
        let builder = args
            .set
            .iter()
            .fold(builder.group(group), |builder, (key, value)| builder.set(key, value));
        let mut consumer = builder.auto_offset_reset(OffsetReset::Earliest).build()?;
        consumer.subscribe([&args.topic])?;
        if args.batches {
            return count_in_batches(args, consumer).await;
        }
        return count(args, async || consumer.poll().await).await;
    }
    let mut consumer =
        args.set.iter().fold(builder, |builder, (key, value)| builder.set(key, value)).build()?;
    let partitions = (0..args.partitions).map(|id| TopicPartition::new(&*args.topic, id));
    consumer.assign(partitions.map(|partition| (partition, StartAt::Beginning)))?;
    count(args, async || consumer.poll().await).await
}

async fn count(
    args: &Args,
    mut poll: impl AsyncFnMut() -> milena::Result<Option<ConsumerRecords>>,
) -> Result<[u64; 2]> {
    let mut records = 0u64;
    let mut bytes = 0u64;
    while records < args.records {
        let polled = poll().await.context("fetching")?.context("the consumer was closed")?;
        if args.borrowed {
            polled.for_each_borrowed(|record| {
                records += 1;
                bytes += record.value.map_or(0, |value| value.len() as u64);
                anyhow::Ok(())
            })?;
        } else {
            for record in &polled {
                records += 1;
                bytes += record?.value.map_or(0, |value| value.len() as u64);
            }
        }
    }
    Ok([records, bytes])
}

async fn count_in_batches(args: &Args, consumer: GroupConsumer) -> Result<[u64; 2]> {
    let mut records = 0u64;
    let mut bytes = 0u64;
    let done = Notify::new();
    let run = consumer.process_batches().run_until(done.notified(), |batch| {
        for record in &batch {
            records += 1;
            bytes += record.value.as_ref().map_or(0, |value| value.len() as u64);
        }
        if records >= args.records {
            done.notify_one();
        }
        std::future::ready(Ok(()))
    });
    run.await?;
    Ok([records, bytes])
}
