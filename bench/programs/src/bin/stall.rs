//! Starts a task with `send_and_wait` for each record, at a fixed rate, however many earlier tasks
//! are still waiting. Arguments and output are the same as those of the other clients' programs.
//! The producer has its default settings.
//!
//! The output has the number of acknowledged records (`ok`), the number of failed ones (`err`), and
//! the Unix time in milliseconds of the last result that was late or a failure (`behind_until_ms`).

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant, UNIX_EPOCH};

use anyhow::Result;
use clap::Parser;
use milena::{Producer, Record};
use milena_bench_programs::Pacer;
use tokio::task::JoinSet;

/// A result is late if it comes more than this time after its record was due.
const LATE: Duration = Duration::from_secs(1);

#[derive(Parser)]
struct Args {
    bootstrap: String,
    topic: String,
    records: u64,
    /// Records per second.
    rate: u64,
    /// Bytes of a record's value.
    size: usize,
}

struct Service {
    producer: Producer,
    topic: String,
    value: Vec<u8>,
    acknowledged: AtomicU64,
    failed: AtomicU64,
    behind_until_ms: AtomicU64,
}

#[tokio::main]
async fn main() -> Result<()> {
    let args = Args::parse();
    let service: &Service = Box::leak(Box::new(Service {
        producer: Producer::builder(&args.bootstrap).build()?,
        topic: args.topic,
        value: vec![b'x'; args.size],
        acknowledged: AtomicU64::new(0),
        failed: AtomicU64::new(0),
        behind_until_ms: AtomicU64::new(0),
    }));

    let start = Instant::now();
    let pacer = Pacer::new(start, args.rate)?;
    let mut tasks = JoinSet::new();
    for number in 0..args.records {
        if let Some(time) = pacer.time_until(number) {
            pacer.sleep(time).await?;
        }
        let due_at = start + Duration::from_millis(number * 1_000 / args.rate);
        tasks.spawn(service.send(number, due_at));

        // A finished task keeps its memory until it is joined.
        while let Some(ended) = tasks.try_join_next() {
            ended??;
        }
    }
    while let Some(ended) = tasks.join_next().await {
        ended??;
    }

    let figures = serde_json::json!({
        "ok": service.acknowledged.load(Relaxed),
        "err": service.failed.load(Relaxed),
        "behind_until_ms": service.behind_until_ms.load(Relaxed),
    });
    println!("{figures}");
    Ok(())
}

impl Service {
    async fn send(&self, number: u64, due_at: Instant) -> Result<()> {
        let key = number.to_be_bytes();
        let record = Record::to(&self.topic).key(&key).value(&self.value);
        let has_failed = self.producer.send_and_wait(record).await.is_err();

        let count = if has_failed { &self.failed } else { &self.acknowledged };
        count.fetch_add(1, Relaxed);
        if has_failed || due_at.elapsed() > LATE {
            self.behind_until_ms.fetch_max(UNIX_EPOCH.elapsed()?.as_millis() as u64, Relaxed);
        }
        Ok(())
    }
}
