//! Measures the cost of idle partitions: sends records with acks=all while many other partitions exist.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use bytes::Bytes;
use milena_bench::wire::{self, Placement, Wire};
use milena_bench::{median, table};
use milena_protocol::ErrorCode;
use milena_protocol::messages::{PartitionProduceData, ProduceRequest, TopicProduceData};
use milena_protocol::records::{BatchBuilder, Seal};

use crate::{MilenaBroker, milena};

const PRODUCE: i16 = 12;
const ACKS_ALL: i16 = -1;
/// The number of partitions per CreateTopics request.
const PARTITIONS_OF_A_TOPIC: i32 = 500;
/// The time to wait after the last topic, until its replicas have finished starting.
const REST: Duration = Duration::from_secs(2);

#[derive(clap::Args)]
pub struct Args {
    /// The number of idle partitions on three brokers, with a replica on each. One cluster for each value
    #[arg(long, value_delimiter = ',', default_values_t = [0, 1_500, 10_000])]
    partitions: Vec<i32>,
    /// The number of records, sent one after the other
    #[arg(long, default_value_t = 3_000)]
    records: u32,
    /// The `milena` command [default: built from this source tree]
    #[arg(long)]
    milena: Option<PathBuf>,
}

pub fn run(args: &Args) -> Result<()> {
    let program = milena(args.milena.as_deref())?;
    let mut rows = Vec::new();
    for &partitions in &args.partitions {
        let cluster = MilenaBroker::start(&program, 3)?;
        let busy = Placement::Given(vec![vec![1, 2, 3]]);
        wire::create_topic(&cluster.bootstrap, "busy", &busy)?;
        for first in (0..partitions).step_by(PARTITIONS_OF_A_TOPIC as usize) {
            let placement = Placement::Any(PARTITIONS_OF_A_TOPIC.min(partitions - first), 3);
            wire::create_topic(&cluster.bootstrap, &format!("idle-{first}"), &placement)?;
        }
        let leader = cluster.bootstrap.split(',').next().context("no broker")?;
        let mut wire = Wire::connect(leader)?;
        produce(&mut wire, args.records / 10)?;
        std::thread::sleep(REST);
        let process = cluster.process();
        let (cpu, begun) = (process.cpu_s()?, Instant::now());
        std::thread::sleep(REST);
        let idle_per_second = (process.cpu_s()? - cpu) / begun.elapsed().as_secs_f64();
        let cpu = process.cpu_s()?;
        let latencies = produce(&mut wire, args.records)?;
        let per_record = (process.cpu_s()? - cpu) / f64::from(args.records);
        rows.push([
            partitions.to_string(),
            format!("{:.3}", median(&latencies)),
            format!("{:.0}", per_record * 1e6),
            format!("{:.1}", idle_per_second * 1e3),
        ]);
    }
    println!("Three brokers, acks=all, {} records one after the other\n", args.records);
    let heads = ["idle partitions", "p50 ms", "CPU µs per record", "CPU ms per second of silence"];
    println!("{}", table(heads, &rows));
    Ok(())
}

/// Sends records one after the other. Returns the milliseconds of each one.
fn produce(wire: &mut Wire, records: u32) -> Result<Vec<f64>> {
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
        let answer = wire.ask(&request, PRODUCE)?;
        latencies.push(begun.elapsed().as_secs_f64() * 1e3);
        let answer = answer.responses.first().and_then(|topic| topic.partition_responses.first());
        let code = answer.context("no answer for the partition")?.error_code;
        ensure!(code == ErrorCode::NONE, "a record failed: {code}");
    }
    Ok(latencies)
}
