//! Sends records: in one loop, in two loops, or in transactions.

use std::fmt::Write as _;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use confluent_kafka::common::Error;
use confluent_kafka::common::serialization::ByteArraySerializer;
use confluent_kafka::producer::{
    Callback, KafkaProducer, Producer as _, ProducerConfig, ProducerRecord, RecordMetadata,
};
use hdrhistogram::Histogram;
use tokio::runtime::Runtime;

use crate::{Settings, cpu_s};

type BytesProducer = KafkaProducer<Vec<u8>, Vec<u8>>;

/// At full speed, the clock is read once for this number of acknowledgements, as in Milena's
/// program.
const ACKS_PER_CLOCK_READ: u64 = 64;

#[derive(clap::Args)]
pub struct Args {
    #[arg(long)]
    bootstrap: String,
    #[arg(long)]
    topic: String,
    #[arg(long)]
    ca: Option<String>,
    #[arg(long)]
    records: u64,
    #[arg(long, default_value_t = 100)]
    size: usize,
    #[arg(long, default_value_t = 5)]
    linger: u64,
    #[arg(long, default_value_t = 0)]
    rate: u64,
    #[arg(long, default_value_t = 0)]
    partitions: u64,
    #[arg(long, default_value = "none")]
    codec: String,
    #[arg(long, value_delimiter = ',')]
    sick: Vec<i32>,
    #[arg(long)]
    values: Option<String>,
    #[arg(long, default_value_t = 0)]
    warm_up: u64,
    /// Milliseconds for requests and connections.
    #[arg(long)]
    timeout: Option<u64>,
    /// Keeps the default sizes of batches and buffers.
    #[arg(long)]
    defaults: bool,
    #[arg(long)]
    batch_bytes: Option<u32>,
}

struct Outcomes {
    acknowledged: u64,
    errors: u64,
    now: Instant,
    /// Microseconds, of the healthy and of the sick partitions.
    latencies: [Histogram<u64>; 2],
}

fn build(settings: &Settings) -> BytesProducer {
    let config = ProducerConfig::new(&settings.0).unwrap();
    KafkaProducer::new(config, ByteArraySerializer::new(), ByteArraySerializer::new()).unwrap()
}

fn record<'a>(
    topic: &str,
    partition: Option<i32>,
    value: &'a [u8],
) -> ProducerRecord<&'a [u8], &'a [u8]> {
    ProducerRecord::with_partition_key(topic.to_owned(), partition, None, Some(value)).unwrap()
}

fn callback(
    done: impl FnOnce(Option<&Error>) + Send + Sync + 'static,
) -> Option<Box<dyn Callback>> {
    Some(Box::new(move |_: Option<&RecordMetadata>, error: Option<&Error>| done(error)))
}

async fn pace(start: Instant, number: u64, rate: u64) {
    if let Some(nanos) = (number * 1_000_000_000).checked_div(rate) {
        let due = start + Duration::from_nanos(nanos);
        if due > Instant::now() {
            tokio::time::sleep_until(due.into()).await;
        }
    }
}

fn settings_of(args: &Args) -> Settings {
    let mut settings = Settings::new(&args.bootstrap, args.ca.as_deref());
    settings.set("linger.ms", args.linger);
    settings.set("compression.type", &args.codec);
    if !args.defaults {
        settings.set("max.request.size", 8 << 20);
    }
    // With many partitions, large batches would not fit the buffer.
    if !args.defaults && args.rate == 0 && args.partitions == 0 {
        settings.set("batch.size", 1 << 20);
    }
    if let Some(bytes) = args.batch_bytes {
        settings.set("batch.size", bytes);
        settings.set("buffer.memory", 128 << 20);
    }
    if let Some(timeout) = args.timeout {
        settings.set("request.timeout.ms", timeout);
        settings.set("socket.connection.setup.timeout.ms", timeout);
        settings.set("socket.connection.setup.timeout.max.ms", timeout);
    }
    settings
}

pub fn run(args: &Args, runtime: &Runtime) {
    let values = args
        .values
        .as_ref()
        .map_or_else(|| vec![b'x'; args.size], |path| std::fs::read(path).unwrap());
    let producer = build(&settings_of(args));
    let start = Instant::now();
    let cpu_before = cpu_s();
    let latencies = [(); 2].map(|()| Histogram::new(3).unwrap());
    let outcomes: &Mutex<_> = Box::leak(Box::new(Mutex::new(Outcomes {
        acknowledged: 0,
        errors: 0,
        now: start,
        latencies,
    })));
    let warm_at = start + Duration::from_secs(args.warm_up);
    let is_paced = args.rate > 0;
    runtime.block_on(async {
        for (number, value) in (0..args.records).zip(values.chunks_exact(args.size).cycle()) {
            // Tokio's timer would often sleep a millisecond too long. This thread runs no other
            // task.
            if let Some(due) = (number * 1_000).checked_div(args.rate) {
                std::thread::sleep(Duration::from_millis(due).saturating_sub(start.elapsed()));
            }
            let partition = number.checked_rem(args.partitions).map(|id| id as i32);
            let sent_at = Instant::now();
            let is_sick = partition.is_some_and(|id| args.sick.contains(&id));
            let done = callback(move |error| {
                let outcomes = &mut *outcomes.lock().unwrap();
                if let Some(error) = error {
                    if outcomes.errors == 0 {
                        eprintln!("{error}");
                    }
                    outcomes.errors += 1;
                    return;
                }
                if is_paced || outcomes.acknowledged % ACKS_PER_CLOCK_READ == 0 {
                    outcomes.now = Instant::now();
                }
                outcomes.acknowledged += 1;
                if sent_at >= warm_at {
                    _ = outcomes.latencies[usize::from(is_sick)]
                        .record((outcomes.now - sent_at).as_micros() as u64);
                }
            });
            producer.send(record(&args.topic, partition, value), done).await.unwrap();
        }
    });
    runtime.block_on(producer.flush()).unwrap();
    let wall_s = start.elapsed().as_secs_f64();
    let cpu_s = cpu_s() - cpu_before;
    let Outcomes { acknowledged, errors, latencies: [healthy, sick], .. } =
        &*outcomes.lock().unwrap();
    let [p50, p99, p999, max] =
        [0.5, 0.99, 0.999, 1.0].map(|at| healthy.value_at_quantile(at) as f64 / 1e3);
    println!("sick: max={} ms", sick.max() as f64 / 1e3);
    println!(
        r#"{{"ok":{acknowledged},"err":{errors},"wall_s":{wall_s},"rec_per_s":{},"cpu_us_per_rec":{},"p50_ms":{p50},"p99_ms":{p99},"p999_ms":{p999},"max_ms":{max}}}"#,
        *acknowledged as f64 / wall_s,
        cpu_s * 1e6 / (*acknowledged).max(1) as f64
    );
    std::mem::forget(producer);
}

pub async fn two_loops(bootstrap: &str, topic: &str, seconds: u64, rate: u64, size: usize) {
    let producer = build(&Settings::new(bootstrap, None));
    let value = vec![b'x'; size];
    let start = Instant::now();
    let send = async |partitions: &[i32], rate| {
        let acknowledged: &[AtomicU64] =
            (0..seconds).map(|_| AtomicU64::new(0)).collect::<Vec<_>>().leak();
        let sending = async {
            for (number, partition) in (0..).zip(partitions.iter().cycle()) {
                pace(start, number, rate).await;
                let done = callback(move |error| {
                    if let (None, Some(count)) =
                        (error, acknowledged.get(start.elapsed().as_secs() as usize))
                    {
                        count.fetch_add(1, Ordering::Relaxed);
                    }
                });
                producer.send(record(topic, Some(*partition), &value), done).await.unwrap();
            }
        };
        _ = tokio::time::timeout(Duration::from_secs(seconds), sending).await;
        acknowledged.iter().map(|count| count.load(Ordering::Relaxed)).collect::<Vec<_>>()
    };
    let (healthy, sick) = tokio::join!(send(&[1, 2, 4, 5], rate * 2 / 3), send(&[0, 3], rate / 3));
    println!("confluent healthy/s: {healthy:?} | sick/s: {sick:?}");
    std::mem::forget(producer);
}

pub async fn transact(bootstrap: &str, topic: &str, seconds: u64) {
    let mut settings = Settings::new(bootstrap, None);
    settings.set("transactional.id", topic);
    // One batch holds a partition's records of a transaction, as in the other clients.
    settings.set("batch.size", 32_768);
    let producer = build(&settings);
    producer.init_transactions().await.unwrap();
    let start = Instant::now();
    let mut lines = String::new();
    while start.elapsed().as_secs() < seconds {
        producer.begin_transaction().unwrap();
        for number in 0..1_000 {
            producer.send(record(topic, Some(number % 6), &[b'x'; 100]), None).await.unwrap();
        }
        let queued = start.elapsed().as_secs_f64();
        producer.commit_transaction().await.unwrap();
        _ = writeln!(lines, "{queued} {} {}", start.elapsed().as_secs_f64(), cpu_s());
    }
    print!("{lines}");
    std::mem::forget(producer);
}
