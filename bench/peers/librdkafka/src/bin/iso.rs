//! Produces in two loops with librdkafka, and prints the results.

use rdkafka::ClientContext;
use rdkafka::config::ClientConfig;
use rdkafka::error::{KafkaError, RDKafkaErrorCode};
use rdkafka::producer::{BaseRecord, DeliveryResult, ProducerContext, ThreadedProducer};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

struct Deliveries {
    t: Instant,
    acks: Arc<Vec<Vec<AtomicU64>>>,
}

impl ClientContext for Deliveries {}

impl ProducerContext for Deliveries {
    type DeliveryOpaque = Box<usize>;
    fn delivery(&self, r: &DeliveryResult<'_>, k: Box<usize>) {
        if r.is_ok() {
            self.acks[*k][self.t.elapsed().as_secs() as usize].fetch_add(1, Ordering::Relaxed);
        }
    }
}

fn main() {
    let args: Vec<String> = std::env::args().collect();
    let secs: u64 = args[3].parse().unwrap();
    let rate: u64 = args[4].parse().unwrap();
    let size: usize = args[5].parse().unwrap();
    let acks: Arc<Vec<Vec<AtomicU64>>> =
        Arc::new((0..2).map(|_| (0..secs + 400).map(|_| AtomicU64::new(0)).collect()).collect());
    let t = Instant::now();
    let mut c = ClientConfig::new();
    c.set("bootstrap.servers", &args[1]).set("enable.idempotence", "true").set("acks", "all");
    let p: Arc<ThreadedProducer<Deliveries>> =
        Arc::new(c.create_with_context(Deliveries { t, acks: acks.clone() }).unwrap());
    let sick_latencies: Vec<_> =
        [(0usize, vec![1, 2, 4, 5], rate * 2 / 3), (1, vec![0, 3], rate / 3)]
            .into_iter()
            .map(|(k, parts, r)| {
                let p = p.clone();
                let topic = args[2].clone();
                std::thread::spawn(move || {
                    let v = vec![b'x'; size];
                    let mut i = 0u64;
                    while t.elapsed() < Duration::from_secs(secs) {
                        let due = Duration::from_nanos(i * 1_000_000_000 / r);
                        let e = t.elapsed();
                        if due > e + Duration::from_micros(500) {
                            std::thread::sleep(due - e);
                        }
                        let mut rec =
                            BaseRecord::<(), [u8], Box<usize>>::with_opaque_to(&topic, Box::new(k))
                                .payload(&v[..])
                                .partition(parts[(i % parts.len() as u64) as usize]);
                        loop {
                            match p.send(rec) {
                                Ok(()) => break,
                                Err((
                                    KafkaError::MessageProduction(RDKafkaErrorCode::QueueFull),
                                    rr,
                                )) => {
                                    rec = rr;
                                    std::thread::sleep(Duration::from_millis(1));
                                    if t.elapsed() > Duration::from_secs(secs) {
                                        break;
                                    }
                                }
                                Err((e, _)) => panic!("{e}"),
                            }
                        }
                        i += 1;
                    }
                })
            })
            .collect();
    for h in sick_latencies {
        h.join().ok();
    }
    let f = |k: usize| {
        acks[k][..secs as usize]
            .iter()
            .map(|x| x.load(Ordering::Relaxed).to_string())
            .collect::<Vec<_>>()
            .join(" ")
    };
    println!("librdkafka healthy/s: {} | sick/s: {}", f(0), f(1));
    std::process::exit(0);
}
