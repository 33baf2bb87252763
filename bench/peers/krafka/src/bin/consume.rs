//! Reads a topic with krafka, and prints the results.

use clap::Parser;
use std::time::{Duration, Instant};

#[derive(Parser)]
struct Args {
    #[arg(long)]
    bootstrap: String,
    #[arg(long)]
    topic: String,
    #[arg(long)]
    group: Option<String>,
    #[arg(long)]
    records: u64,
    #[arg(long, default_value_t = 6)]
    partitions: i32,
    /// The limit of a fetch, also for one partition.
    #[arg(long)]
    fetch_bytes: Option<i32>,
    /// Keeps the default number of records for a poll.
    #[arg(long)]
    defaults: bool,
}

fn cpu_and_memory() -> (f64, i64) {
    unsafe {
        let mut u: libc::rusage = std::mem::zeroed();
        libc::getrusage(libc::RUSAGE_SELF, &mut u);
        (
            u.ru_utime.tv_sec as f64
                + u.ru_stime.tv_sec as f64
                + (u.ru_utime.tv_usec + u.ru_stime.tv_usec) as f64 / 1e6,
            u.ru_maxrss / 1024,
        )
    }
}

#[tokio::main(worker_threads = 2)]
async fn main() {
    let args = Args::parse();
    let kafka = krafka::Kafka::builder(args.bootstrap.as_str()).connect().await.unwrap();
    let mut builder = args
        .group
        .as_deref()
        .map_or_else(|| kafka.consumer_without_group(), |group| kafka.consumer(group));
    if !args.defaults {
        // The guide advises large polls for throughput. With any limit, the rest of a response
        // would be fetched again.
        builder = builder.max_poll_records(-1);
    }
    if let Some(bytes) = args.fetch_bytes {
        builder = builder.fetch_max_bytes(bytes).max_partition_fetch_bytes(bytes);
    }
    let consumer = builder
        .auto_offset_reset(krafka::consumer::AutoOffsetReset::Earliest)
        .build()
        .await
        .unwrap();
    let t = Instant::now();
    let c0 = cpu_and_memory().0;
    if args.group.is_some() {
        consumer.subscribe([args.topic.as_str()]).await.unwrap();
    } else {
        consumer.assign(&args.topic, (0..args.partitions).collect::<Vec<_>>()).await.unwrap();
    }
    let mut n = 0u64;
    let mut bytes = 0u64;
    while n < args.records {
        for r in consumer.poll(Duration::from_millis(100)).await.unwrap() {
            n += 1;
            bytes += r.value.as_ref().map_or(0, |v| v.len()) as u64;
        }
    }
    let w = t.elapsed().as_secs_f64();
    let (c1, rss) = cpu_and_memory();
    println!(
        "{{\"client\":\"krafka\",\"consumed\":{n},\"bytes\":{bytes},\"wall_s\":{w:.3},\
         \"rec_per_s\":{:.0},\"cpu_us_per_rec\":{:.3},\"rss_mb\":{rss}}}",
        n as f64 / w,
        (c1 - c0) * 1e6 / n as f64
    );
}
