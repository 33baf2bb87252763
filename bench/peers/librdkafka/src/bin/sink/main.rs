//! Copies a topic to PostgreSQL with a hand-written loop on librdkafka, and prints the results.
//!
//! The loop does as little as it can: it copies no value, commits asynchronously, and handles
//! neither errors nor rebalances.

mod table;

use clap::Parser;
use rdkafka::Message;
use rdkafka::config::ClientConfig;
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer};
use std::time::{Duration, Instant};
use table::{Rows, Table};

const MAX_WAIT: Duration = Duration::from_millis(500);

#[derive(Parser)]
struct Args {
    #[arg(long)]
    bootstrap: String,
    #[arg(long)]
    topic: String,
    #[arg(long)]
    group: String,
    #[arg(long)]
    records: usize,
    #[arg(long)]
    database: String,
    #[arg(long)]
    max_records: usize,
}

fn cpu_seconds() -> f64 {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: `time` is valid for the write.
    unsafe { libc::clock_gettime(libc::CLOCK_PROCESS_CPUTIME_ID, &mut time) };
    time.tv_sec as f64 + time.tv_nsec as f64 / 1e9
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let args = Args::parse();
    let table = Table::create(&args.database).await?;
    let start = Instant::now();
    let cpu_before = cpu_seconds();
    let consumer: BaseConsumer = ClientConfig::new()
        .set("bootstrap.servers", &args.bootstrap)
        .set("group.id", &args.group)
        .set("enable.auto.commit", "false")
        .set("auto.offset.reset", "earliest")
        .set("fetch.queue.backoff.ms", "10")
        .create()?;
    consumer.subscribe(&[&args.topic])?;
    let mut batch = Vec::new();
    let mut stored = 0;
    while stored < args.records {
        while batch.len() < args.max_records {
            let Some(message) = consumer.poll(MAX_WAIT) else { break };
            batch.push(message?);
        }
        if batch.is_empty() {
            continue;
        }
        let mut rows = Rows::default();
        for message in &batch {
            rows.push(message.partition(), message.offset(), message.payload());
        }
        table.insert(&rows).await?;
        consumer.commit_consumer_state(CommitMode::Async)?;
        stored += batch.len();
        batch.clear();
    }
    Ok(table.print_results(start.elapsed().as_secs_f64(), cpu_seconds() - cpu_before).await?)
}
