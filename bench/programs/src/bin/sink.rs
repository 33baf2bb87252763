//! Copies a topic to PostgreSQL with a batch handler, and prints a line of results. Arguments and
//! output are the same as those of librdkafka's program.

#[path = "../../../peers/librdkafka/src/bin/sink/table.rs"]
mod table;

use std::cell::Cell;
use std::time::Instant;

use anyhow::Result;
use clap::Parser;
use milena::Consumer;
use milena::consumer::OffsetReset;
use milena_bench_programs::Usage;
use table::{Rows, Table};
use tokio::sync::Notify;

#[derive(Parser)]
struct Args {
    #[arg(long)]
    bootstrap: String,
    #[arg(long)]
    topic: String,
    #[arg(long)]
    group: String,
    /// The number of records to store.
    #[arg(long)]
    records: usize,
    /// The connection string of PostgreSQL.
    #[arg(long)]
    database: String,
    /// The number of rows in one insert.
    #[arg(long)]
    max_records: usize,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let args = Args::parse();
    let table = Table::create(&args.database).await?;
    let start = Instant::now();
    let before = Usage::now();
    let builder = Consumer::builder(&args.bootstrap).group(&args.group);
    let mut consumer = builder.auto_offset_reset(OffsetReset::Earliest).build()?;
    consumer.subscribe([&args.topic])?;
    let stored = Cell::new(0);
    let done = Notify::new();
    let sink = consumer.process_batches().max_records(args.max_records);
    sink.run_until(done.notified(), async |records| {
        let mut rows = Rows::default();
        for record in &records {
            rows.push(record.partition, record.offset, record.value.as_deref());
        }
        milena::dependency(table.insert(&rows)).await?;
        stored.set(stored.get() + records.len());
        if stored.get() >= args.records {
            done.notify_one();
        }
        Ok(())
    })
    .await?;
    Ok(table
        .print_results(start.elapsed().as_secs_f64(), Usage::now().cpu_s - before.cpu_s)
        .await?)
}
