//! Produces records with librdkafka, and prints the results.

use clap::Parser;
use hdrhistogram::Histogram;
use rdkafka::ClientContext;
use rdkafka::config::ClientConfig;
use rdkafka::error::{KafkaError, RDKafkaErrorCode};
use rdkafka::producer::{
    BaseRecord, DeliveryResult, FutureProducer, FutureRecord, ProducerContext, ThreadedProducer,
};
use std::sync::{
    Arc, Mutex,
    atomic::{AtomicU64, Ordering},
};
use std::time::{Duration, Instant};

#[derive(Parser)]
struct Args {
    #[arg(long)]
    bootstrap: String,
    #[arg(long)]
    topic: String,
    #[arg(long)]
    ca: Option<String>,
    #[arg(long, default_value_t = 1_000_000)]
    records: u64,
    #[arg(long, default_value_t = 100)]
    size: usize,
    #[arg(long, default_value_t = 5)]
    linger: u32,
    #[arg(long, default_value_t = 0)]
    rate: u64,
    #[arg(long, default_value = "none")]
    codec: String,
    #[arg(long, default_value = "true")]
    idempotence: String,
    #[arg(long, default_value = "callback")]
    mode: String,
    #[arg(long, default_value_t = 0)]
    partitions: i32,
    #[arg(long, default_value = "")]
    sick: String,
    #[arg(long)]
    values: Option<String>,
    #[arg(long, default_value_t = 0)]
    warm_up: u64,
    /// Milliseconds for requests and connections.
    #[arg(long)]
    timeout: Option<String>,
    /// Keeps the default sizes of batches and buffers.
    #[arg(long)]
    defaults: bool,
    #[arg(long)]
    batch_bytes: Option<String>,
}

struct Deliveries {
    ok: Arc<AtomicU64>,
    err: Arc<AtomicU64>,
    h: Arc<Mutex<Histogram<u64>>>,
    sick_latencies: Arc<Mutex<Histogram<u64>>>,
    sick: Vec<i32>,
    warm_at: Instant,
}

impl ClientContext for Deliveries {}

impl ProducerContext for Deliveries {
    type DeliveryOpaque = Box<(Instant, i32)>;
    fn delivery(&self, r: &DeliveryResult<'_>, t: Box<(Instant, i32)>) {
        match r {
            Ok(_) => {
                self.ok.fetch_add(1, Ordering::Relaxed);
                if t.0 < self.warm_at {
                    return;
                }
                let hh = if self.sick.contains(&t.1) { &self.sick_latencies } else { &self.h };
                hh.lock().unwrap().record(t.0.elapsed().as_micros() as u64).ok();
            }
            Err(_) => {
                self.err.fetch_add(1, Ordering::Relaxed);
            }
        }
    }
}

fn cpu() -> f64 {
    unsafe {
        let mut u: libc::rusage = std::mem::zeroed();
        libc::getrusage(libc::RUSAGE_SELF, &mut u);
        u.ru_utime.tv_sec as f64
            + u.ru_stime.tv_sec as f64
            + (u.ru_utime.tv_usec + u.ru_stime.tv_usec) as f64 / 1e6
    }
}

/// Sleeps until the millisecond in which the record with this number is due. A rate of 0 means full
/// speed.
fn pace(start: Instant, number: u64, rate: u64) {
    let Some(due) = (number * 1_000).checked_div(rate) else { return };
    if let Some(time) = Duration::from_millis(due).checked_sub(start.elapsed()) {
        std::thread::sleep(time);
    }
}

fn maxrss() -> i64 {
    unsafe {
        let mut u: libc::rusage = std::mem::zeroed();
        libc::getrusage(libc::RUSAGE_SELF, &mut u);
        u.ru_maxrss
    }
}

fn report(name: &str, args: &Args, ok: u64, err: u64, wall: f64, c: f64, h: &Histogram<u64>) {
    println!(
        "{{\"client\":\"{name}\",\"records\":{},\"size\":{},\"ok\":{ok},\"err\":{err},\
         \"wall_s\":{wall:.3},\"rec_per_s\":{:.0},\"cpu_s\":{c:.3},\"cpu_us_per_rec\":{:.3},\
         \"p50_ms\":{:.2},\"p99_ms\":{:.2},\"p999_ms\":{:.2},\"max_ms\":{:.2},\"rss_mb\":{}}}",
        args.records,
        args.size,
        ok as f64 / wall,
        c * 1e6 / ok.max(1) as f64,
        h.value_at_quantile(0.5) as f64 / 1e3,
        h.value_at_quantile(0.99) as f64 / 1e3,
        h.value_at_quantile(0.999) as f64 / 1e3,
        h.max() as f64 / 1e3,
        maxrss() / 1024
    );
}

fn main() {
    let args = Args::parse();
    let mut c = ClientConfig::new();
    if let Some(ca) = &args.ca {
        c.set("security.protocol", "ssl").set("ssl.ca.location", ca);
    }
    c.set("bootstrap.servers", &args.bootstrap)
        .set("linger.ms", args.linger.to_string())
        .set("enable.idempotence", &args.idempotence)
        .set("acks", "all")
        .set("compression.type", &args.codec);
    if !args.defaults {
        c.set("queue.buffering.max.messages", "500000").set("queue.buffering.max.kbytes", "65536");
    }
    if let Some(bytes) = &args.batch_bytes {
        c.set("batch.size", bytes);
    }
    if let Some(timeout) = &args.timeout {
        for key in ["request.timeout.ms", "socket.timeout.ms", "socket.connection.setup.timeout.ms"]
        {
            c.set(key, timeout);
        }
    }
    let values = args
        .values
        .as_ref()
        .map_or_else(|| vec![b'x'; args.size], |path| std::fs::read(path).unwrap());
    if args.mode == "callback" {
        let ok = Arc::new(AtomicU64::new(0));
        let err = Arc::new(AtomicU64::new(0));
        let h = Arc::new(Mutex::new(Histogram::new(3).unwrap()));
        let sick_latencies = Arc::new(Mutex::new(Histogram::new(3).unwrap()));
        let sick: Vec<i32> = args.sick.split(",").filter_map(|x| x.parse().ok()).collect();
        let p: ThreadedProducer<Deliveries> = c
            .create_with_context(Deliveries {
                ok: ok.clone(),
                err: err.clone(),
                h: h.clone(),
                sick_latencies: sick_latencies.clone(),
                sick,
                warm_at: Instant::now() + Duration::from_secs(args.warm_up),
            })
            .unwrap();
        let t = Instant::now();
        let c0 = cpu();
        for (i, payload) in (0..args.records).zip(values.chunks_exact(args.size).cycle()) {
            pace(t, i, args.rate);
            let part = if args.partitions > 0 { (i % args.partitions as u64) as i32 } else { -1 };
            let mut r = BaseRecord::<(), [u8], Box<(Instant, i32)>>::with_opaque_to(
                &args.topic,
                Box::new((Instant::now(), part)),
            )
            .payload(payload);
            if part >= 0 {
                r = r.partition(part);
            }
            loop {
                match p.send(r) {
                    Ok(()) => break,
                    Err((KafkaError::MessageProduction(RDKafkaErrorCode::QueueFull), rr)) => {
                        r = rr;
                        std::thread::sleep(Duration::from_millis(1));
                    }
                    Err((e, _)) => panic!("{e}"),
                }
            }
        }
        // No flush: the wrapper's flush polls in steps of 100 ms.
        while ok.load(Ordering::Relaxed) + err.load(Ordering::Relaxed) < args.records {
            std::thread::sleep(Duration::from_millis(1));
        }
        report(
            "librdkafka-sick-partitions",
            &args,
            0,
            0,
            1.0,
            0.0,
            &sick_latencies.lock().unwrap(),
        );
        report(
            "librdkafka-callback",
            &args,
            ok.load(Ordering::Relaxed),
            err.load(Ordering::Relaxed),
            t.elapsed().as_secs_f64(),
            cpu() - c0,
            &h.lock().unwrap(),
        );
    } else {
        let rt = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(2)
            .enable_all()
            .build()
            .unwrap();
        rt.block_on(async {
            let p: FutureProducer = c.create().unwrap();
            let t = Instant::now();
            let c0 = cpu();
            let (tx, mut rx) = tokio::sync::mpsc::unbounded_channel();
            let col = tokio::spawn(async move {
                let mut ok = 0u64;
                let mut err = 0u64;
                let mut h = Histogram::<u64>::new(3).unwrap();
                while let Some((s, f)) = rx.recv().await {
                    let f: rdkafka::producer::DeliveryFuture = f;
                    let s: Instant = s;
                    match f.await {
                        Ok(Ok(_)) => {
                            ok += 1;
                            h.record(s.elapsed().as_micros() as u64).ok();
                        }
                        _ => err += 1,
                    }
                }
                (ok, err, h)
            });
            for (i, payload) in (0..args.records).zip(values.chunks_exact(args.size).cycle()) {
                pace(t, i, args.rate);
                let s = Instant::now();
                let mut r = FutureRecord::<(), [u8]>::to(&args.topic).payload(payload);
                loop {
                    match p.send_result(r) {
                        Ok(f) => {
                            tx.send((s, f)).ok();
                            break;
                        }
                        Err((KafkaError::MessageProduction(RDKafkaErrorCode::QueueFull), rr)) => {
                            r = rr;
                            tokio::time::sleep(Duration::from_millis(1)).await;
                        }
                        Err((e, _)) => panic!("{e}"),
                    }
                }
            }
            drop(tx);
            let (ok, err, h) = col.await.unwrap();
            report("librdkafka-future", &args, ok, err, t.elapsed().as_secs_f64(), cpu() - c0, &h);
        });
    }
}
