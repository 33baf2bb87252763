//! Sends records as a service does. The program of Milena with the same name describes the
//! arguments.

use clap::Parser;
use rdkafka::ClientContext;
use rdkafka::config::ClientConfig;
use rdkafka::message::{Header, OwnedHeaders};
use rdkafka::producer::{
    BaseRecord, DeliveryResult, FutureProducer, FutureRecord, ProducerContext, ThreadedProducer,
};
use rdkafka::util::Timeout;
use std::sync::mpsc;
use std::time::{Duration, Instant};

const KEYS: usize = 100_003;

#[derive(Parser)]
struct Args {
    #[arg(long)]
    bootstrap: String,
    #[arg(long)]
    topic: String,
    #[arg(long)]
    ca: Option<String>,
    #[arg(long)]
    records: usize,
    #[arg(long)]
    values: String,
    #[arg(long)]
    size: usize,
    #[arg(long)]
    codec: String,
    #[arg(long, default_value_t = 1)]
    tasks: usize,
    /// Sets linger.ms to 0, because librdkafka has no call for a caller that waits.
    #[arg(long)]
    no_linger: bool,
    #[arg(long)]
    rate: Option<u64>,
}

struct Service {
    args: Args,
    keys: Vec<String>,
    values: Vec<u8>,
}

/// Passes on the latency of each record.
struct Latencies(mpsc::Sender<Duration>);

impl ClientContext for Latencies {}

impl ProducerContext for Latencies {
    type DeliveryOpaque = Box<Instant>;

    fn delivery(&self, result: &DeliveryResult<'_>, sent_at: Box<Instant>) {
        result.as_ref().unwrap();
        self.0.send(sent_at.elapsed()).unwrap();
    }
}

/// The start of the measurement.
struct Start {
    at: Instant,
    cpu_s: f64,
}

impl Start {
    fn now() -> Self {
        Self { at: Instant::now(), cpu_s: cpu_s() }
    }

    /// The first `warm_up` latencies do not count.
    fn report(&self, mut latencies: Vec<Duration>, warm_up: usize) {
        let wall_s = self.at.elapsed().as_secs_f64();
        let cpu_s = cpu_s() - self.cpu_s;
        let count = latencies.len();
        let latencies = &mut latencies[warm_up.min(count / 2)..];
        latencies.sort_unstable();
        println!(
            r#"{{"ok":{},"rec_per_s":{},"cpu_us_per_rec":{},"p50_ms":{},"p99_ms":{}}}"#,
            count + 1,
            count as f64 / wall_s,
            cpu_s * 1e6 / count as f64,
            latencies[latencies.len() / 2].as_secs_f64() * 1e3,
            latencies[latencies.len() * 99 / 100].as_secs_f64() * 1e3,
        );
    }
}

fn cpu_s() -> f64 {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: `time` is a valid timespec.
    unsafe { libc::clock_gettime(libc::CLOCK_PROCESS_CPUTIME_ID, &mut time) };
    time.tv_sec as f64 + time.tv_nsec as f64 / 1e9
}

fn headers() -> OwnedHeaders {
    let trace = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";
    OwnedHeaders::new_with_capacity(2)
        .insert(Header { key: "traceparent", value: Some(trace) })
        .insert(Header { key: "content-type", value: Some("application/json") })
}

fn main() {
    let args = Args::parse();
    let keys = (0..KEYS).map(|number| format!("customer-{number}")).collect();
    let values = std::fs::read(&args.values).unwrap();
    let service: &Service = Box::leak(Box::new(Service { args, keys, values }));
    match service.args.rate {
        Some(rate) => service.send_at_rate(rate),
        None => tokio::runtime::Runtime::new().unwrap().block_on(service.send_from_tasks()),
    }
}

impl Service {
    fn config(&self) -> ClientConfig {
        let mut config = ClientConfig::new();
        if let Some(ca) = &self.args.ca {
            config.set("security.protocol", "ssl").set("ssl.ca.location", ca);
        }
        config
            .set("bootstrap.servers", &self.args.bootstrap)
            .set("linger.ms", if self.args.no_linger { "0" } else { "5" })
            .set("enable.idempotence", "true")
            .set("compression.type", &self.args.codec);
        config
    }

    fn value(&self, number: usize) -> &[u8] {
        let size = self.args.size;
        let start = number % (self.values.len() / size) * size;
        &self.values[start..start + size]
    }

    async fn send_from_tasks(&'static self) {
        let producer: &FutureProducer = Box::leak(Box::new(self.config().create().unwrap()));
        let send = move |number: usize| async move {
            let sent_at = Instant::now();
            let record = FutureRecord::to(&self.args.topic)
                .key(&self.keys[number % KEYS])
                .payload(self.value(number))
                .headers(headers());
            producer.send(record, Timeout::Never).await.unwrap();
            sent_at.elapsed()
        };
        send(0).await;

        let start = Start::now();
        let mut tasks = tokio::task::JoinSet::new();
        for task in 0..self.args.tasks {
            tasks.spawn(async move {
                let mut latencies = Vec::with_capacity(self.args.records / self.args.tasks + 1);
                for number in (1 + task..self.args.records).step_by(self.args.tasks) {
                    latencies.push(send(number).await);
                }
                latencies
            });
        }
        start.report(tasks.join_all().await.concat(), 0);
    }

    fn send_at_rate(&self, rate: u64) {
        let (sender, latencies) = mpsc::channel();
        let producer: ThreadedProducer<_> =
            self.config().create_with_context(Latencies(sender)).unwrap();
        let send = |number: usize| {
            let record = BaseRecord::with_opaque_to(&self.args.topic, Box::new(Instant::now()))
                .key(&self.keys[number % KEYS])
                .payload(self.value(number))
                .headers(headers());
            producer.send(record).map_err(|(error, _)| error).unwrap();
        };
        send(0);
        latencies.recv().unwrap();

        let start = Start::now();
        for number in 1..self.args.records {
            let due = Duration::from_millis(number as u64 * 1_000 / rate);
            if let Some(time) = due.checked_sub(start.at.elapsed()) {
                std::thread::sleep(time);
            }
            send(number);
        }
        start.report(latencies.iter().take(self.args.records - 1).collect(), rate as usize);
    }
}
