//! BOOTSTRAP TOPIC SECONDS: like programs/src/bin/transact.rs.

use std::time::{Duration, Instant};

use rdkafka::ClientConfig;
use rdkafka::producer::{BaseRecord, DefaultProducerContext, Producer, ThreadedProducer};

fn cpu_s() -> f64 {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: `time` is a valid timespec.
    unsafe { libc::clock_gettime(libc::CLOCK_PROCESS_CPUTIME_ID, &mut time) };
    time.tv_sec as f64 + time.tv_nsec as f64 / 1e9
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let args: Vec<String> = std::env::args().collect();
    let producer: ThreadedProducer<DefaultProducerContext> = ClientConfig::new()
        .set("bootstrap.servers", &args[1])
        .set("transactional.id", &args[2])
        .create()?;
    producer.init_transactions(Duration::from_secs(60))?;
    producer.client().fetch_metadata(Some(&args[2]), Duration::from_secs(60))?;
    let started = Instant::now();
    let mut lines = String::new();
    while started.elapsed().as_secs() < args[3].parse()? {
        producer.begin_transaction()?;
        for number in 0..1_000 {
            let record =
                BaseRecord::<(), [u8]>::to(&args[2]).partition(number % 6).payload(&[b'x'; 100]);
            producer.send(record).map_err(|(error, _)| error)?;
        }
        let queued = started.elapsed().as_secs_f64();
        // The wrapper's commit_transaction adds a flush of its own, which polls. That time is not
        // librdkafka's. SAFETY: the pointer is that of a live producer.
        let error = unsafe {
            rdkafka::bindings::rd_kafka_commit_transaction(producer.client().native_ptr(), -1)
        };
        assert!(error.is_null(), "the commit has failed");
        lines += &format!("{queued} {} {}\n", started.elapsed().as_secs_f64(), cpu_s());
    }
    print!("{lines}");
    Ok(())
}
