//! Measures the cost of idle partitions: sends records with acks=all while many other partitions exist.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use bytes::Bytes;
use milena_protocol::ErrorCode;
use milena_protocol::messages::{PartitionProduceData, ProduceRequest, TopicProduceData};
use milena_protocol::records::{BatchBuilder, Seal};

use super::Section;
use crate::bench::Bench;
use crate::broker::Broker;
use crate::results::median;
use crate::wire::{self, Placement, Wire};

pub const SECTION: Section = Section {
    name: "idle-partitions",
    title: "The embedded broker: idle partitions",
    text: "Single records with acks=all, one after the other, on three brokers. The idle partitions have a replica on each.
The two clusters run in turns.",
    columns: &[("broker_cpu_us", "brokers' CPU µs/record"), ("p50_ms", "p50 ms")],
    has_plot: false,
    run,
};

const PRODUCE: i16 = 12;
const ACKS_ALL: i16 = -1;
/// The time to wait after the last topic, until its replicas have finished starting.
const REST: Duration = Duration::from_secs(2);

fn run(bench: &mut Bench) -> Result<()> {
    let records = bench.scaled(1_000);
    let mut clusters = [("no idle partitions", start(0)?), ("1,500 idle partitions", start(1_500)?)];
    std::thread::sleep(REST);
    for _ in 0..bench.rounds(25) {
        for (case, (cluster, leader)) in &mut clusters {
            let before = cluster.process.cpu()?;
            let latencies = produce(leader, records)?;
            let cpu_us = (cluster.process.cpu()? - before).as_secs_f64() * 1e6 / records as f64;
            bench.add(case, "milena", SECTION.figures([cpu_us, median(&latencies)]));
        }
        clusters.reverse();
    }
    Ok(())
}

/// Returns three brokers, and a connection to the leader of the topic `busy`.
fn start(idle_partitions: i32) -> Result<(Broker, Wire)> {
    let cluster = Broker::on_disk(3)?;
    wire::create_topic(&cluster.bootstrap, "busy", &Placement::Given(vec![vec![1, 2, 3]]))?;
    if idle_partitions > 0 {
        wire::create_topic(&cluster.bootstrap, "idle", &Placement::Any(idle_partitions, 3))?;
    }
    let leader = Wire::connect(cluster.bootstrap.split(',').next().context("no broker")?)?;
    Ok((cluster, leader))
}

/// Sends records one after the other. Returns the milliseconds of each one.
fn produce(wire: &mut Wire, records: u64) -> Result<Vec<f64>> {
    let mut latencies = Vec::new();
    for _ in 0..records {
        let mut batch = BatchBuilder::new(Vec::new());
        batch.append(0, None, Some(&[7; 100]), &[]);
        let records = Some(Bytes::from(batch.seal(Seal::default())));
        let partition = PartitionProduceData { index: 0, records };
        let topic = TopicProduceData {
            name: "busy".to_owned(),
            partition_data: vec![partition],
            ..Default::default()
        };
        let request = ProduceRequest {
            acks: ACKS_ALL,
            timeout_ms: 30_000,
            topic_data: vec![topic],
            ..Default::default()
        };
        let begun = Instant::now();
        let response = wire.ask(&request, PRODUCE)?;
        latencies.push(begun.elapsed().as_secs_f64() * 1e3);
        let response = response.responses.first().and_then(|topic| topic.partition_responses.first());
        let code = response.context("no answer for the partition")?.error_code;
        ensure!(code == ErrorCode::NONE, "a record failed: {code}");
    }
    Ok(latencies)
}
