//! Measures the cost of the first record to a topic if a producer uses many topics. One caller sends one record to each topic,
//! and awaits each `send`. See README.md.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use clap::Parser;
use milena_bench::Program;
use milena_bench::contest::{Contestant, in_turns, spreads};
use milena_bench::wire::{self, Placement, Wire};
use milena_broker::EmbeddedCluster;
use milena_protocol::messages::{CreatableTopic, CreateTopicsRequest};

const PREFIX: &str = "topic-";
/// The number of topics to create with one request.
const TOPICS_CREATED_TOGETHER: u32 = 1_000;
const CREATE_TOPICS: i16 = 7;
/// The timeout of a run.
const RUN_TIMEOUT: Duration = Duration::from_secs(120);

#[derive(Parser)]
struct Args {
    /// Builds of the program `first_records`, which run in turns. By default the one in the folder of this
    /// program.
    programs: Vec<PathBuf>,
    #[arg(long, value_delimiter = ',', default_values_t = [1_000, 10_000])]
    topics: Vec<u32>,
    /// The number of rounds.
    #[arg(long, default_value_t = 3)]
    rounds: usize,
}

fn main() -> Result<()> {
    let mut args = Args::parse();
    if args.programs.is_empty() {
        args.programs.push(std::env::current_exe()?.with_file_name("first_records"));
    }
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
    let cluster = runtime.block_on(EmbeddedCluster::builder().brokers(1).memory().start())?;
    let bootstrap = cluster.bootstrap();
    create(&bootstrap, args.topics.iter().copied().max().unwrap_or(0))?;
    for topics in &args.topics {
        let program =
            |path: &PathBuf| Contestant::new(path.display().to_string(), Program::new(path.clone()));
        let mut contestants: Vec<_> = args.programs.iter().map(program).collect();
        let count = topics.to_string();
        // The first round is not measured. In it, the broker creates the log of each topic.
        in_turns(&mut contestants, args.rounds, |contestant, _, _| {
            let arguments = ["--bootstrap", &bootstrap, "--prefix", PREFIX, "--topics", &count];
            let stdout = contestant.program.run(&arguments, RUN_TIMEOUT)?.stdout;
            let (seconds, cpu) =
                stdout.trim().split_once(' ').with_context(|| format!("no figures: {stdout}"))?;
            let seconds: f64 = seconds.parse()?;
            Ok(Some(vec![f64::from(*topics) / seconds, cpu.parse()?, seconds]))
        })?;
        println!("One record to each of {topics} topics\n");
        println!("{}\n", spreads(&contestants, &[("topics/s", 0), ("CPU µs per topic", 1), ("s", 2)]));
    }
    runtime.block_on(cluster.shutdown())?;
    Ok(())
}

/// Creates topics of one partition.
fn create(bootstrap: &str, topics: u32) -> Result<()> {
    let mut wire = Wire::connect(bootstrap)?;
    for first in (0..topics).step_by(TOPICS_CREATED_TOGETHER as usize) {
        let numbers = first..topics.min(first + TOPICS_CREATED_TOGETHER);
        let topic = |number| CreatableTopic {
            name: format!("{PREFIX}{number}"),
            num_partitions: 1,
            replication_factor: 1,
            ..Default::default()
        };
        let request = CreateTopicsRequest {
            topics: numbers.map(topic).collect(),
            timeout_ms: 30_000,
            ..Default::default()
        };
        for result in wire.ask(&request, CREATE_TOPICS)?.topics {
            ensure!(result.error_code.is_ok(), "creating {}: {}", result.name, result.error_code);
        }
    }
    if let Some(last) = topics.checked_sub(1) {
        wire::wait_until_whole(bootstrap, &format!("{PREFIX}{last}"), Placement::Any(1, 1).partitions())?;
    }
    Ok(())
}
