//! The start of the embedded cluster, compared with Kafka's.

use std::time::{Duration, Instant};

use anyhow::Result;
use milena::{Producer, Record};
use milena_broker::EmbeddedCluster;
use milena_interop::RealKafka;

use super::Section;
use crate::bench::Bench;
use crate::program::{Program, programs_folder};
use crate::runtime::block_on;
use crate::wire::{self, Placement};
use crate::workload::ROUNDS;

pub const START: Section = Section {
    name: "broker-start",
    title: "The embedded broker: start",
    text: "We measure the time to start three brokers, create a topic with three replicas, and get a record acknowledged. Kafka's time includes
formatting its storage, and its JVMs use options for a quick start.",
    columns: &[("ms", "ms to the first acknowledgement")],
    run: start,
};

pub const KAFKA_START: &str = "Apache Kafka";

/// Sends a record with a new producer. Returns the milliseconds from `start` to its
/// acknowledgement.
async fn first_ack_ms(bootstrap: &str, topic: &str, start: Instant) -> Result<f64> {
    let producer = Producer::builder(bootstrap).set("linger.ms", "0").build()?;
    producer.send(Record::to(topic).value("first")).await?.await?;
    let millis = start.elapsed().as_secs_f64() * 1e3;
    producer.close(Duration::from_secs(1)).await?;
    Ok(millis)
}

fn start(bench: &mut Bench) -> Result<()> {
    bench.stop_kafka();
    // Each sync of a start would otherwise wait for the data of earlier sections.
    Program::new("sync").run()?;
    for (case, is_on_disk) in [("in memory", false), ("on disk", true)] {
        for _ in 0..20 {
            // The temporary folder may be in memory.
            let data = tempfile::tempdir_in(programs_folder())?;
            let millis = block_on(async {
                let start = Instant::now();
                let builder = EmbeddedCluster::builder();
                let cluster = if is_on_disk { builder.data_dir(data.path()) } else { builder }
                    .start()
                    .await?;
                cluster.create_topic("first", 1, 3).await?;
                first_ack_ms(&cluster.bootstrap(), "first", start).await
            })?;
            bench.add(case, "milena", START.figures([millis]));
        }
    }
    for _ in 0..bench.rounds(ROUNDS) {
        let start = Instant::now();
        let kafka = RealKafka::builder().brokers(3).start()?;
        wire::create_topic(&kafka.bootstrap(), "first", &Placement::Any(1, 3))?;
        let millis = block_on(first_ack_ms(&kafka.bootstrap(), "first", start))?;
        bench.add(KAFKA_START, "kafka", START.figures([millis]));
    }
    Ok(())
}
