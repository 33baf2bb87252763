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
    let args: &'static Args = Box::leak(Box::new(args));
    let kafka = krafka::Kafka::builder(args.bootstrap.as_str()).connect().await.unwrap();
    let p = kafka
        .producer()
        .linger(Duration::from_millis(args.linger))
        .batch_size(std::env::var("BATCH").ok().and_then(|b| b.parse().ok()).unwrap_or(16384))
        .buffer_memory(64 << 20)
        .build()
        .await
        .unwrap();
    let payload = vec![b'x'; args.size];
    let t = Instant::now();
    let (c0, _) = cpu_and_memory();
    let (tx, mut rx) =
        tokio::sync::mpsc::unbounded_channel::<(Instant, i32, krafka::producer::DeliveryHandle)>();
    let sick: Vec<i32> = args.sick.split(",").filter_map(|x| x.parse().ok()).collect();
    let col = tokio::spawn(async move {
        let st = std::sync::Arc::new(std::sync::Mutex::new((
            0u64,
            0u64,
            Histogram::<u64>::new(3).unwrap(),
            Histogram::<u64>::new(3).unwrap(),
        )));
        let per = args.partitions > 0;
        let mut js = tokio::task::JoinSet::new();
        while let Some((s, part, f)) = rx.recv().await {
            let st = st.clone();
            let sk = sick.contains(&part);
            let fut = async move {
                match f.await {
                    Ok(_) => {
                        let mut g = st.lock().unwrap();
                        g.0 += 1;
                        let us = s.elapsed().as_micros() as u64;
                        if sk {
                            g.3.record(us).ok();
                        } else {
                            g.2.record(us).ok();
                        }
                    }
                    Err(e) => {
                        let mut g = st.lock().unwrap();
                        if g.1 == 0 {
                            eprintln!("{e}");
                        }
                        g.1 += 1
                    }
                }
            };
            if per {
                js.spawn(fut);
                while js.try_join_next().is_some() {}
            } else {
                fut.await
            }
        }
        while js.join_next().await.is_some() {}
        let g = st.lock().unwrap();
        (g.0, g.1, g.2.clone(), g.3.clone())
    });
    for i in 0..args.records {
        if args.rate > 0 {
            let due = Duration::from_nanos(i * 1_000_000_000 / args.rate);
            let e = t.elapsed();
            if due > e + Duration::from_millis(1) {
                tokio::time::sleep(due - e).await;
            }
        }
        let s = Instant::now();
        let part = if args.partitions > 0 { (i % args.partitions as u64) as i32 } else { -1 };
        let mut r = krafka::Record::new(args.topic.as_str(), payload.clone());
        if part >= 0 {
            r = r.partition(part);
        }
        match p.enqueue(r).await {
            Ok(f) => {
                tx.send((s, part, f)).ok();
            }
            Err(e) => eprintln!("enqueue: {e}"),
        }
    }
    drop(tx);
    let (ok, err, h, sick_latencies) = col.await.unwrap();
    if sick_latencies.len() > 0 {
        println!(
            "sick: n={} p50={:.2} p99={:.2} max={:.2} ms",
            sick_latencies.len(),
            sick_latencies.value_at_quantile(0.5) as f64 / 1e3,
            sick_latencies.value_at_quantile(0.99) as f64 / 1e3,
            sick_latencies.max() as f64 / 1e3
        );
    }
    let wall = t.elapsed().as_secs_f64();
    let (c1, rss) = cpu_and_memory();
    let c = c1 - c0;
    println!(
        "{{\"client\":\"krafka\",\"records\":{},\"size\":{},\"ok\":{ok},\"err\":{err},\"wall_s\":{wall:.3},\"rec_per_s\":{:.0},\"cpu_s\":{c:.3},\"cpu_us_per_rec\":{:.3},\"p50_ms\":{:.2},\"p99_ms\":{:.2},\"p999_ms\":{:.2},\"max_ms\":{:.2},\"rss_mb\":{rss}}}",
        args.records,
        args.size,
        ok as f64 / wall,
        c * 1e6 / ok.max(1) as f64,
        h.value_at_quantile(0.5) as f64 / 1e3,
        h.value_at_quantile(0.99) as f64 / 1e3,
        h.value_at_quantile(0.999) as f64 / 1e3,
        h.max() as f64 / 1e3
    );
    p.close().await.ok();
}
