//! Measures the processor against its three targets, on a running Kafka. It creates two topics with 6 partitions, and deletes them again.
//!
//! Each case runs in a process of its own, on one thread beside the consumer's, and prints a line of results.

use std::cell::Cell;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use clap::{Parser, ValueEnum};
use milena::admin::NewTopic;
use milena::consumer::OffsetReset;
use milena::processor::Order;
use milena::{Admin, Consumer, GroupConsumer, Producer, Record};
use milena_bench_programs::{Process, Usage};
use serde_json::{Value, json};
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::sleep;

const KEYS: u64 = 10_000;
const CONCURRENCY: u32 = 1_000;
const WAIT: Duration = Duration::from_millis(10);
/// How often each of the concurrent handlers waits.
const WAITS: u32 = 500;
const RECORDS: u32 = 3_000_000;

#[derive(Clone, Copy, ValueEnum)]
enum Case {
    /// Handlers that wait 10 ms, with and without Kafka. The target is 90 % of the rate.
    Waiting,
    /// Empty handlers. The target is 1 µs of CPU for a record, including the consumer.
    Empty,
    /// One key has half of all records. The memory must not grow.
    HotKey,
}

#[derive(Parser)]
struct Args {
    #[arg(long)]
    bootstrap: String,
    /// How often the cases `waiting` and `empty` run.
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    /// Runs only this case, on the filled `--topic`.
    #[arg(long, requires = "topic")]
    case: Option<Case>,
    #[arg(long)]
    topic: Option<String>,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let args = Args::parse();
    let Some((case, topic)) = args.case.zip(args.topic.as_deref()) else { return run_all(&args).await };
    let builder = Consumer::builder(&args.bootstrap).group(format!("process-{}", std::process::id()));
    let mut consumer = builder.auto_offset_reset(OffsetReset::Earliest).build()?;
    consumer.subscribe([topic])?;
    let figures = match case {
        Case::Waiting => waiting(consumer).await?,
        Case::Empty => {
            let (wall_s, cpu_s) = measure(consumer, RECORDS, async || {}).await?;
            let records = f64::from(RECORDS);
            json!({ "case": "empty", "rec_per_s": records / wall_s, "cpu_us_per_rec": cpu_s * 1e6 / records })
        }
        Case::HotKey => hot_key(consumer).await?,
    };
    println!("{figures}");
    Ok(())
}

async fn run_all(args: &Args) -> Result<()> {
    let admin = Admin::new(&args.bootstrap)?;
    let [even, hot] = ["even", "hot"].map(|name| format!("process-{name}-{}", std::process::id()));
    for (topic, hot_percent) in [(&even, 0), (&hot, 50)] {
        admin.create_topic(NewTopic::new(topic).partitions(6)).await?;
        fill(&args.bootstrap, topic, hot_percent).await?;
    }
    let cases = [("waiting", &even), ("empty", &even)].repeat(args.rounds);
    for (case, topic) in cases.into_iter().chain([("hot-key", &hot)]) {
        let arguments = ["--bootstrap", &args.bootstrap, "--case", case, "--topic", topic];
        ensure!(
            Command::new(std::env::current_exe()?).args(arguments).status()?.success(),
            "{case} has failed"
        );
    }
    admin.delete_topics([even, hot]).await?.all()?;
    Ok(())
}

/// Writes records of 100 bytes with random keys.
async fn fill(bootstrap: &str, topic: &str, hot_percent: u64) -> Result<()> {
    let producer = Producer::builder(bootstrap).build()?;
    let mut random = 1_u64;
    for _ in 0..RECORDS {
        random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        let key = if (random >> 20) % 100 < hot_percent { 0 } else { (random >> 40) % KEYS };
        drop(producer.send(Record::to(topic).key(&key.to_be_bytes()).value(&[7; 100])).await?);
    }
    Ok(producer.close(Duration::from_secs(120)).await?)
}

/// Returns the seconds and the CPU seconds from the start of the first handler until `records` are handled.
async fn measure(consumer: GroupConsumer, records: u32, work: impl AsyncFn()) -> Result<(f64, f64)> {
    let (began, ended, count, done) = (Cell::new(None), Cell::new(None), Cell::new(0), Notify::new());
    let now = || Some((Instant::now(), Usage::now().cpu_s));
    let processor = consumer.process(Order::ByKey).concurrency(CONCURRENCY as usize);
    let run = processor.run_until(done.notified(), async |_| {
        if began.get().is_none() {
            began.set(now());
        }
        work().await;
        count.set(count.get() + 1);
        if count.get() == records {
            ended.set(now());
            done.notify_one();
        }
        Ok(())
    });
    run.await?;
    let (began, ended) = began.get().zip(ended.get()).context("the run has ended early")?;
    Ok(((ended.0 - began.0).as_secs_f64(), ended.1 - began.1))
}

async fn waiting(consumer: GroupConsumer) -> Result<Value> {
    let start = Instant::now();
    let repeat = |_| async {
        for _ in 0..WAITS {
            sleep(WAIT).await;
        }
    };
    JoinSet::from_iter((0..CONCURRENCY).map(repeat)).join_all().await;
    let alone_s = start.elapsed().as_secs_f64();
    let (wall_s, cpu_s) = measure(consumer, CONCURRENCY * WAITS, async || sleep(WAIT).await).await?;
    let records = f64::from(CONCURRENCY * WAITS);
    Ok(json!({
        "case": "waiting",
        "rec_per_s": records / wall_s,
        "rec_per_s_without_kafka": records / alone_s,
        "percent": 100.0 * alone_s / wall_s,
        "cpu_us_per_rec": cpu_s * 1e6 / records,
    }))
}

async fn hot_key(consumer: GroupConsumer) -> Result<Value> {
    let (control, mut resident_mb, mut handled) = (consumer.control(), Vec::new(), Vec::new());
    let sample = async {
        for _ in 0..8 {
            sleep(Duration::from_secs(5)).await;
            resident_mb
                .push(Process(std::process::id()).resident_mb().map_or(f64::NAN, |(now, _)| now.round()));
            handled.push(control.metrics().get("records-succeeded-total"));
        }
    };
    let processor = consumer.process(Order::ByKey).concurrency(CONCURRENCY as usize);
    let run = processor.run_until(sample, async |_| {
        sleep(WAIT).await;
        Ok(())
    });
    run.await?;
    Ok(json!({ "case": "hot-key", "resident_mb_every_5_s": resident_mb, "handled": handled }))
}
