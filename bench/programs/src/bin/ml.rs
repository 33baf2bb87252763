//! Sends records with Milena at full speed or at a given rate, and prints a line of results. Arguments and output are the same as
//! those of the other clients' programs. One task sends the records and measures the latency of each. Each value starts with the
//! record's number as eight bytes in big-endian order, so that the records can be checked after reading them back.

use std::fmt::Display;
use std::path::PathBuf;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use anyhow::{Context as _, Result};
use clap::Parser;
use hdrhistogram::Histogram;
use milena::{Delivery, Producer, Record};
use milena_bench_programs::{Figures, Observer, RecordTiming, Sink, Usage, monotonic, property};

/// At full speed, results are checked after this number of sends. The latencies are then accurate to some ten
/// microseconds.
const SENDS_PER_CHECK: u64 = 64;

/// The largest latency that the histogram can store, in microseconds. It is longer than any timeout.
const LATENCY_MAX_MICROS: u64 = 600_000_000;

/// Tokio's timers are no finer.
const TICK: Duration = Duration::from_millis(1);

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
    /// The file for the result of each record: when it was sent and acknowledged, its partition, and the number of attempts.
    #[arg(long)]
    timings: Option<PathBuf>,
    /// Measures each record when it is acknowledged, in any order. Needed if a fault moves records without a
    /// key. Costs CPU time.
    #[arg(long)]
    any_order: bool,
    /// Reads all metrics each second, and writes them as the text for Prometheus.
    #[arg(long)]
    metrics: bool,
    /// A property of the producer, key=value.
    #[arg(long = "set", short = 'X', value_parser = property)]
    set: Vec<(String, String)>,
}

fn main() -> Result<()> {
    let args = Args::parse();
    // The client's driver has its own thread.
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().context("a tokio runtime")?;
    runtime.block_on(run(&args))
}

async fn run(args: &Args) -> Result<()> {
    let mut builder = Producer::builder(&args.bootstrap)
        .set("linger.ms", &args.linger.to_string())
        .set("compression.type", &args.codec);
    for (key, value) in &args.set {
        builder = builder.set(key, value);
    }
    let producer = builder.build().context("building the producer")?;
    if args.metrics {
        let producer = producer.clone();
        std::thread::spawn(move || {
            loop {
                std::hint::black_box(producer.metrics().to_prometheus());
                std::thread::sleep(Duration::from_secs(1));
            }
        });
    }
    let mut payload = vec![b'x'; args.size];
    let sick = args.sick.iter().filter_map(|partition| partition.parse().ok()).collect();
    let (start, before) = (Instant::now(), Usage::now());
    let timings = args.timings.as_ref().map(|_| RecordTimings::from(monotonic()));
    let mut observer = Observer::new(start, Latencies::new(sick, timings)?);
    if args.any_order {
        observer = observer.in_any_order();
    }
    let start_millis =
        SystemTime::now().duration_since(UNIX_EPOCH).context("a clock before 1970")?.as_millis() as i64;
    for number in 0..args.records {
        if let Some(due) = (number * 1_000_000_000).checked_div(args.rate) {
            let due = start + Duration::from_nanos(due);
            if due > Instant::now() + TICK {
                observer.observe_until(due).await;
            }
        }
        if let Some(first) = payload.first_chunk_mut() {
            *first = number.to_be_bytes();
        }
        // Read the clock once, for the start of the latency and for the record's timestamp.
        let sent = start.elapsed();
        let mut record =
            Record::to(&args.topic).value(&payload).timestamp(start_millis + sent.as_millis() as i64);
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
    let (wall_s, after) = (start.elapsed().as_secs_f64(), Usage::now());
    observer.sink.report(args, wall_s, after.cpu_s - before.cpu_s, after.rss_mb)?;
    if let (Some(timings), Some(path)) = (&observer.sink.timings, &args.timings) {
        RecordTiming::write_all(&timings.all, path)?;
    }
    producer.close(Duration::from_secs(10)).await?;
    Ok(())
}

/// The latencies of the acknowledged records.
struct Latencies {
    sick: Vec<i32>,
    healthy_ones: Histogram<u64>,
    sick_ones: Histogram<u64>,
    timings: Option<RecordTimings>,
    errors: u64,
}

/// The result of each record, and the start time.
struct RecordTimings {
    start: Duration,
    all: Vec<RecordTiming>,
}

impl From<Duration> for RecordTimings {
    fn from(start: Duration) -> Self {
        Self { start, all: Vec::new() }
    }
}

impl Sink for Latencies {
    fn acknowledged(&mut self, delivery: &Delivery, sent: u64, now: u64) {
        let micros = (now - sent) / 1_000;
        let is_sick = !self.sick.is_empty() && self.sick.contains(&delivery.partition());
        let latencies = if is_sick { &mut self.sick_ones } else { &mut self.healthy_ones };
        // The histogram grows automatically.
        _ = latencies.record(micros);
        if let Some(timings) = &mut self.timings {
            let [sent, acknowledged] = [sent, now].map(|nanos| timings.start + Duration::from_nanos(nanos));
            let partition = usize::try_from(delivery.partition()).unwrap_or(0);
            timings.all.push(RecordTiming { sent, acknowledged, partition, attempts: delivery.attempts() });
        }
    }

    fn failed(&mut self, error: &dyn Display) {
        if self.errors == 0 {
            eprintln!("{error}");
        }
        self.errors += 1;
    }
}

impl Latencies {
    fn new(sick: Vec<i32>, timings: Option<RecordTimings>) -> Result<Self> {
        let histogram = || Histogram::new_with_bounds(1, LATENCY_MAX_MICROS, 3).context("a histogram");
        Ok(Self { sick, healthy_ones: histogram()?, sick_ones: histogram()?, timings, errors: 0 })
    }

    fn report(&self, args: &Args, wall_s: f64, cpu_s: f64, rss_mb: i64) -> Result<()> {
        let milliseconds = |histogram: &Histogram<u64>, q: f64| {
            (histogram.value_at_quantile(q) as f64 / 10.0).round() / 100.0
        };
        let sick = &self.sick_ones;
        if !sick.is_empty() {
            let at = |q| milliseconds(sick, q);
            println!("sick: n={} p50={:.2} p99={:.2} max={:.2} ms", sick.len(), at(0.5), at(0.99), at(1.0));
        }
        let ok = self.healthy_ones.len() + sick.len();
        let at = |q| milliseconds(&self.healthy_ones, q);
        let round = |value: f64| (value * 1000.0).round() / 1000.0;
        let figures = Figures {
            client: "milena".to_owned(),
            records: args.records,
            size: args.size,
            ok,
            err: self.errors,
            wall_s: round(wall_s),
            rec_per_s: (ok as f64 / wall_s).round(),
            cpu_s: round(cpu_s),
            cpu_us_per_rec: round(cpu_s * 1e6 / ok.max(1) as f64),
            p50_ms: at(0.5),
            p99_ms: at(0.99),
            p999_ms: at(0.999),
            max_ms: at(1.0),
            rss_mb,
        };
        println!("{}", serde_json::to_string(&figures).context("the line of figures")?);
        Ok(())
    }
}
