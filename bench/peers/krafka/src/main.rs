//! Produces records with krafka, and prints the results.

use clap::Parser;
use hdrhistogram::Histogram;
use std::time::{Duration, Instant};

#[derive(Parser)]
struct Args {
    #[arg(long)]
    bootstrap: String,
    #[arg(long)]
    topic: String,
    #[arg(long, default_value_t = 1_000_000)]
    records: u64,
    #[arg(long, default_value_t = 100)]
    size: usize,
    #[arg(long, default_value_t = 5)]
    linger: u64,
    #[arg(long, default_value_t = 0)]
    rate: u64,
    #[arg(long, default_value_t = 0)]
    partitions: i32,
    #[arg(long, default_value = "")]
    sick: String,
    #[arg(long)]
    values: Option<String>,
    #[arg(long, default_value_t = 0)]
    warm_up: u64,
    #[arg(long, default_value = "none")]
    codec: String,
    /// Milliseconds for requests and connections.
    #[arg(long)]
    timeout: Option<u64>,
    /// Keeps the default sizes of batches and buffers.
    #[arg(long)]
    defaults: bool,
    #[arg(long)]
    batch_bytes: Option<usize>,
}

fn cpu_and_memory() -> (f64, i64) {
    unsafe {
        let mut usage: libc::rusage = std::mem::zeroed();
        libc::getrusage(libc::RUSAGE_SELF, &mut usage);
        (
            usage.ru_utime.tv_sec as f64
                + usage.ru_stime.tv_sec as f64
                + (usage.ru_utime.tv_usec + usage.ru_stime.tv_usec) as f64 / 1e6,
            usage.ru_maxrss / 1024,
        )
    }
}

#[tokio::main(worker_threads = 2)]
async fn main() {
    let args = Args::parse();
    let args: &'static Args = Box::leak(Box::new(args));
    let values = args
        .values
        .as_ref()
        .map_or_else(|| vec![b'x'; args.size], |path| std::fs::read(path).unwrap());
    // The other clients connect within the measured time too.
    let started_at = Instant::now();
    let (cpu_before, _) = cpu_and_memory();
    let mut builder = krafka::Kafka::builder(args.bootstrap.as_str());
    if let Some(timeout) = args.timeout.map(Duration::from_millis) {
        builder = builder.request_timeout(timeout).connect_timeout(timeout);
    }
    let kafka = builder.connect().await.unwrap();
    let mut builder = kafka.producer();
    if !args.defaults {
        let batch_bytes = if args.rate == 0 && args.partitions == 0 { 256 << 10 } else { 16 << 10 };
        builder =
            builder.batch_size(args.batch_bytes.unwrap_or(batch_bytes)).buffer_memory(64 << 20);
    }
    let producer = builder
        .linger(Duration::from_millis(args.linger))
        .compression(match args.codec.as_str() {
            "none" => krafka::Compression::None,
            "lz4" => krafka::Compression::Lz4,
            other => panic!("no codec {other}"),
        })
        .build()
        .await
        .unwrap();
    let (tx, mut rx) =
        tokio::sync::mpsc::unbounded_channel::<(Instant, i32, krafka::producer::DeliveryHandle)>();
    let sick: Vec<i32> = args.sick.split(",").filter_map(|x| x.parse().ok()).collect();
    let collector = tokio::spawn(async move {
        let stats = std::sync::Arc::new(std::sync::Mutex::new((
            0u64,
            0u64,
            Histogram::<u64>::new(3).unwrap(),
            Histogram::<u64>::new(3).unwrap(),
        )));
        let has_partitions = args.partitions > 0;
        let mut tasks = tokio::task::JoinSet::new();
        while let Some((sent_at, partition, delivery)) = rx.recv().await {
            let stats = stats.clone();
            let is_sick = sick.contains(&partition);
            let fut = async move {
                match delivery.await {
                    Ok(_) => {
                        let mut totals = stats.lock().unwrap();
                        totals.0 += 1;
                        if (sent_at - started_at).as_secs() < args.warm_up {
                            return;
                        }
                        let us = sent_at.elapsed().as_micros() as u64;
                        if is_sick {
                            totals.3.record(us).ok();
                        } else {
                            totals.2.record(us).ok();
                        }
                    }
                    Err(e) => {
                        let mut totals = stats.lock().unwrap();
                        if totals.1 == 0 {
                            eprintln!("{e}");
                        }
                        totals.1 += 1
                    }
                }
            };
            if has_partitions {
                tasks.spawn(fut);
                while tasks.try_join_next().is_some() {}
            } else {
                fut.await
            }
        }
        while tasks.join_next().await.is_some() {}
        let totals = stats.lock().unwrap();
        (totals.0, totals.1, totals.2.clone(), totals.3.clone())
    });
    for (i, payload) in (0..args.records).zip(values.chunks_exact(args.size).cycle()) {
        if args.rate > 0 {
            let due = Duration::from_millis(i * 1_000 / args.rate);
            let e = started_at.elapsed();
            if due > e {
                // Tokio's timer would often sleep a millisecond too long. This thread runs no other
                // task.
                std::thread::sleep(due - e);
            }
        }
        let sent_at = Instant::now();
        let partition = if args.partitions > 0 { (i % args.partitions as u64) as i32 } else { -1 };
        let mut message = krafka::Record::new(args.topic.as_str(), payload.to_vec());
        if partition >= 0 {
            message = message.partition(partition);
        }
        match producer.enqueue(message).await {
            Ok(delivery) => {
                tx.send((sent_at, partition, delivery)).ok();
            }
            Err(e) => eprintln!("enqueue: {e}"),
        }
    }
    drop(tx);
    let (ok, err, latencies, sick_latencies) = collector.await.unwrap();
    if sick_latencies.len() > 0 {
        println!(
            "sick: n={} p50={:.2} p99={:.2} max={:.2} ms",
            sick_latencies.len(),
            sick_latencies.value_at_quantile(0.5) as f64 / 1e3,
            sick_latencies.value_at_quantile(0.99) as f64 / 1e3,
            sick_latencies.max() as f64 / 1e3
        );
    }
    let wall = started_at.elapsed().as_secs_f64();
    let (cpu_after, rss) = cpu_and_memory();
    let cpu = cpu_after - cpu_before;
    println!(
        "{{\"client\":\"krafka\",\"records\":{},\"size\":{},\"ok\":{ok},\"err\":{err},\
         \"wall_s\":{wall:.3},\"rec_per_s\":{:.0},\"cpu_s\":{cpu:.3},\"cpu_us_per_rec\":{:.3},\
         \"p50_ms\":{:.2},\"p99_ms\":{:.2},\"p999_ms\":{:.2},\"max_ms\":{:.2},\"rss_mb\":{rss}}}",
        args.records,
        args.size,
        ok as f64 / wall,
        cpu * 1e6 / ok.max(1) as f64,
        latencies.value_at_quantile(0.5) as f64 / 1e3,
        latencies.value_at_quantile(0.99) as f64 / 1e3,
        latencies.value_at_quantile(0.999) as f64 / 1e3,
        latencies.max() as f64 / 1e3
    );
    producer.close().await.ok();
}
