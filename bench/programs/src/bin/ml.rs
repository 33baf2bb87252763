//! Sends records with Milena at full speed or at a given rate, and prints a line of results.
//! Arguments and output are the same as those of the other clients' programs. One task sends the
//! records and measures the latency of each. Each value starts with the record's number as eight
//! bytes in big-endian order, so that the records can be checked after reading them back.

use std::fmt::Display;
use std::path::PathBuf;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use anyhow::{Context as _, Result};
use clap::Parser;
use hdrhistogram::Histogram;
use milena::{Delivery, Producer, Record};
use milena_bench_programs::{Observer, Pacer, Sink, Usage, property};

/// At full speed, results are checked after this number of sends. The latencies are then accurate
/// to some ten microseconds.
const SENDS_PER_CHECK: u64 = 64;

/// The largest latency that the histogram can store, in microseconds. It is longer than any
/// timeout.
const LATENCY_MAX_MICROS: u64 = 600_000_000;

/// Makes the keys of consecutive records differ, like in the other clients' programs.
const KEY_FACTOR: u64 = 0x9e37_79b9_7f4a_7c15;

#[derive(Parser)]
struct Args {
    #[arg(long)]
    bootstrap: String,
    #[arg(long)]
    topic: String,
    #[arg(long, default_value_t = 1_000_000)]
    records: u64,
    /// Bytes of a record's value.
    #[arg(long, default_value_t = 100)]
    size: usize,
    /// Milliseconds.
    #[arg(long, default_value_t = 5)]
    linger: u64,
    /// Records per second; 0: as fast as possible.
    #[arg(long, default_value_t = 0)]
    rate: u64,
    /// Record i goes to partition i modulo this; 0: the partitioner chooses.
    #[arg(long, default_value_t = 0)]
    partitions: i32,
    /// The number of different keys, which determine the partitions; 0: no keys.
    #[arg(long, default_value_t = 0)]
    keys: u64,
    /// The codec: none, gzip, snappy, lz4 or zstd.
    #[arg(long, default_value = "none")]
    codec: String,
    /// Partitions to report separately.
    #[arg(long, default_value = "", value_delimiter = ',')]
    sick: Vec<String>,
    /// Takes the values from this file, piece by piece. They have no numbers then.
    #[arg(long)]
    values: Option<PathBuf>,
    /// The seconds at the start whose latencies do not count.
    #[arg(long, default_value_t = 0)]
    warm_up: u64,
    /// A property of the producer, key=value.
    #[arg(long = "set", short = 'X', value_parser = property)]
    set: Vec<(String, String)>,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let args = &Args::parse();
    let mut builder = Producer::builder(&args.bootstrap)
        .set("linger.ms", &args.linger.to_string())
        .set("compression.type", &args.codec);
    for (key, value) in &args.set {
        builder = builder.set(key, value);
    }
    let producer = builder.build().context("building the producer")?;
    let values = args.values.as_ref().map(std::fs::read).transpose()?.unwrap_or_default();
    let start = Instant::now();
    let before = Usage::now();
    let latencies = send(args, &producer, &values, start).await?;
    let wall_s = start.elapsed().as_secs_f64();
    let cpu_s = Usage::now().cpu_s - before.cpu_s;
    latencies.report(wall_s, cpu_s);
    Ok(producer.close(Duration::from_secs(10)).await?)
}

async fn send(
    args: &Args,
    producer: &Producer,
    values: &[u8],
    start: Instant,
) -> Result<Latencies> {
    let mut payload = vec![b'x'; args.size];
    let mut values = values.chunks_exact(args.size.max(1)).cycle();
    let mut observer = Observer::new(start, Latencies::new(args)?);
    let pacer = Pacer::new(start, args.rate)?;
    let start_millis =
        SystemTime::now().duration_since(UNIX_EPOCH).context("a clock before 1970")?.as_millis()
            as i64;
    for number in 0..args.records {
        if let Some(time) = pacer.time_until(number) {
            observer.observe_while(pacer.sleep(time)).await?;
        }
        if let Some(first) = payload.first_chunk_mut() {
            *first = number.to_be_bytes();
        }
        // Read the clock once, for the start of the latency and for the record's timestamp.
        let sent = start.elapsed();
        let mut record = Record::to(&args.topic)
            .value(values.next().unwrap_or(&payload))
            .timestamp(start_millis + sent.as_millis() as i64);
        if args.partitions > 0 {
            record = record.partition((number % args.partitions as u64) as i32);
        }
        let key = number.wrapping_mul(KEY_FACTOR).checked_rem(args.keys).map(u64::to_be_bytes);
        if let Some(key) = &key {
            record = record.key(key);
        }
        match producer.send(record).await {
            Ok(delivery) => observer.add(sent, delivery),
            Err(error) => observer.sink.failed(&error),
        }
        if number % SENDS_PER_CHECK == 0 {
            observer.collect_results();
        }
    }
    // The observer counts the failures.
    let (_failure, ()) = tokio::join!(producer.flush(), observer.observe_all());
    Ok(observer.sink)
}

/// The latencies of the acknowledged records.
struct Latencies {
    sick: Vec<i32>,
    healthy_ones: Histogram<u64>,
    sick_ones: Histogram<u64>,
    warm_up_nanos: u64,
    acknowledged: u64,
    errors: u64,
}

impl Sink for Latencies {
    fn acknowledged(&mut self, delivery: &Delivery, sent: u64, now: u64) {
        self.acknowledged += 1;
        if sent < self.warm_up_nanos {
            return;
        }
        let micros = (now - sent) / 1_000;
        let is_sick = !self.sick.is_empty() && self.sick.contains(&delivery.partition());
        let latencies = if is_sick { &mut self.sick_ones } else { &mut self.healthy_ones };
        // The histogram grows automatically.
        _ = latencies.record(micros);
    }

    fn failed(&mut self, error: &dyn Display) {
        if self.errors == 0 {
            eprintln!("{error}");
        }
        self.errors += 1;
    }
}

impl Latencies {
    fn new(args: &Args) -> Result<Self> {
        let histogram =
            || Histogram::new_with_bounds(1, LATENCY_MAX_MICROS, 3).context("a histogram");
        Ok(Self {
            sick: args.sick.iter().filter_map(|partition| partition.parse().ok()).collect(),
            healthy_ones: histogram()?,
            sick_ones: histogram()?,
            warm_up_nanos: args.warm_up * 1_000_000_000,
            acknowledged: 0,
            errors: 0,
        })
    }

    fn report(&self, wall_s: f64, cpu_s: f64) {
        let at = |quantile| self.healthy_ones.value_at_quantile(quantile) as f64 / 1e3;
        let figures = serde_json::json!({
            "ok": self.acknowledged,
            "err": self.errors,
            "wall_s": wall_s,
            "rec_per_s": self.acknowledged as f64 / wall_s,
            "cpu_us_per_rec": cpu_s * 1e6 / self.acknowledged as f64,
            "p50_ms": at(0.5),
            "p99_ms": at(0.99),
            "p999_ms": at(0.999),
            "max_ms": at(1.0),
            "sick_max_ms": self.sick_ones.max() as f64 / 1e3,
        });
        println!("{figures}");
    }
}
