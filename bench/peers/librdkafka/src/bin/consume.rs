//! Reads a topic with librdkafka, and prints the results.

use clap::Parser;
use rdkafka::config::ClientConfig;
use rdkafka::consumer::{BaseConsumer, Consumer, StreamConsumer};
use rdkafka::topic_partition_list::{Offset, TopicPartitionList};
use std::time::{Duration, Instant};

#[derive(Parser)]
struct Args {
    #[arg(long)]
    bootstrap: String,
    #[arg(long)]
    topic: String,
    #[arg(long)]
    ca: Option<String>,
    #[arg(long)]
    group: Option<String>,
    #[arg(long)]
    records: u64,
    #[arg(long, default_value_t = 6)]
    partitions: i32,
    #[arg(long, default_value = "poll")]
    mode: String,
    /// The limit of a fetch, also for one partition.
    #[arg(long)]
    fetch_bytes: Option<String>,
    #[arg(long)]
    check_crcs: bool,
    /// Keeps the default of fetch.queue.backoff.ms.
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

/// Returns the number of records, and the bytes of their values.
fn read(args: &Args, c: &ClientConfig) -> (u64, u64) {
    let mut assignment = TopicPartitionList::new();
    for p in 0..args.partitions {
        assignment.add_partition_offset(&args.topic, p, Offset::Beginning).unwrap();
    }
    let mut n = 0u64;
    let mut bytes = 0u64;
    if args.mode == "poll" {
        let consumer: BaseConsumer = c.create().unwrap();
        if args.group.is_some() {
            consumer.subscribe(&[&args.topic])
        } else {
            consumer.assign(&assignment)
        }
        .unwrap();
        while n < args.records {
            if let Some(Ok(m)) = consumer.poll(Duration::from_millis(100)) {
                n += 1;
                bytes += m.payload_len() as u64;
            }
        }
        // The time for closing does not count.
        std::mem::forget(consumer);
    } else {
        tokio::runtime::Builder::new_multi_thread()
            .worker_threads(2)
            .enable_all()
            .build()
            .unwrap()
            .block_on(async {
                let consumer: StreamConsumer = c.create().unwrap();
                if args.group.is_some() {
                    consumer.subscribe(&[&args.topic])
                } else {
                    consumer.assign(&assignment)
                }
                .unwrap();
                while n < args.records {
                    let m = consumer.recv().await.unwrap();
                    n += 1;
                    bytes += m.payload_len() as u64;
                }
                std::mem::forget(consumer);
            });
    }
    (n, bytes)
}

fn main() {
    let args = Args::parse();
    let mut c = ClientConfig::new();
    if let Some(ca) = &args.ca {
        c.set("security.protocol", "ssl").set("ssl.ca.location", ca);
    }
    c.set("bootstrap.servers", &args.bootstrap)
        .set("group.id", args.group.as_deref().unwrap_or("bench-none"))
        .set("enable.auto.commit", args.group.is_some().to_string())
        .set("auto.offset.reset", "earliest");
    // With the default, fetching pauses for a second whenever 100,000 records are queued.
    if !args.defaults {
        c.set("fetch.queue.backoff.ms", "10");
    }
    if let Some(bytes) = &args.fetch_bytes {
        // librdkafka refuses a fetch.max.bytes below message.max.bytes.
        for key in ["fetch.max.bytes", "max.partition.fetch.bytes", "message.max.bytes"] {
            c.set(key, bytes);
        }
    }
    if args.check_crcs {
        c.set("check.crcs", "true");
    }
    let t = Instant::now();
    let c0 = cpu_and_memory().0;
    let (n, bytes) = read(&args, &c);
    let w = t.elapsed().as_secs_f64();
    let (c1, rss) = cpu_and_memory();
    println!(
        "{{\"client\":\"librdkafka-{}\",\"consumed\":{n},\"bytes\":{bytes},\"wall_s\":{w:.3},\
         \"rec_per_s\":{:.0},\"cpu_us_per_rec\":{:.3},\"rss_mb\":{rss}}}",
        args.mode,
        n as f64 / w,
        (c1 - c0) * 1e6 / n as f64
    );
}
