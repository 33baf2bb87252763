//! The programs for Confluent's Rust client. Arguments and output are those of Milena's programs.
//!
//! The sizes of batches and requests are those of the client's own performance test. Its consumer
//! benchmark advises a larger max.poll.records for throughput. Values take the paths without a
//! copy: `send` with slices, and `BytesDeserializer`.

mod consume;
mod produce;

use std::collections::HashMap;

use clap::Parser;
use tokio::runtime::Runtime;

#[derive(Parser)]
enum Task {
    Produce(produce::Args),
    Consume(consume::Args),
    Iso { bootstrap: String, topic: String, seconds: u64, rate: u64, size: usize },
    Transact { bootstrap: String, topic: String, seconds: u64 },
}

struct Settings(HashMap<String, String>);

impl Settings {
    fn new(bootstrap: &str, ca: Option<&str>) -> Self {
        let mut settings = Self(HashMap::new());
        settings.set("bootstrap.servers", bootstrap);
        if let Some(ca) = ca {
            settings.set("security.protocol", "SSL");
            settings.set("ssl.truststore.type", "PEM");
            settings.set("ssl.truststore.location", ca);
        }
        settings
    }

    fn set(&mut self, key: &str, value: impl ToString) {
        self.0.insert(key.to_owned(), value.to_string());
    }
}

fn main() {
    let runtime = Runtime::new().unwrap();
    let _context = runtime.enter();
    match Task::parse() {
        Task::Produce(args) => produce::run(&args, &runtime),
        Task::Consume(args) => consume::run(&args, &runtime),
        Task::Iso { bootstrap, topic, seconds, rate, size } => {
            runtime.block_on(produce::two_loops(&bootstrap, &topic, seconds, rate, size));
        }
        Task::Transact { bootstrap, topic, seconds } => {
            runtime.block_on(produce::transact(&bootstrap, &topic, seconds));
        }
    }
    // The time for closing does not count.
    std::process::exit(0);
}

fn cpu_s() -> f64 {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: `time` is a valid timespec.
    unsafe { libc::clock_gettime(libc::CLOCK_PROCESS_CPUTIME_ID, &mut time) };
    time.tv_sec as f64 + time.tv_nsec as f64 / 1e9
}
