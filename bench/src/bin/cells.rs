//! Measures the cost of many partitions. Runs produce programs in turns against an embedded broker in memory, and prints a row for each
//! combination of partitions, partitioning, buffer size and client. See README.md.

use std::io;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use clap::{Parser, ValueEnum};
use milena_bench::contest::{Contestant, in_turns, ratios, spreads};
use milena_bench::wire::{self, Placement};
use milena_bench::{Client, Figures, Process, Program, ProgramKind, table};
use milena_broker::EmbeddedCluster;
use serde::Deserialize;

#[derive(Parser)]
#[command(
    about = "Compares produce programs with 1 to 10,000 partitions, in turns, against one embedded broker"
)]
struct Args {
    /// The clients to run in turns. They must support --keys and --codec
    #[arg(long, value_delimiter = ',', default_value = "milena,franz-go")]
    clients: Vec<Client>,
    /// Another build of `ml`, for example from before a change
    #[arg(long)]
    against: Option<PathBuf>,
    #[arg(long, value_delimiter = ',', default_value = "1,6,100,1000,10000")]
    partitions: Vec<i32>,
    #[arg(long, value_delimiter = ',', default_value = "explicit,keyed")]
    placement: Vec<Placed>,
    /// Milena's buffer.memory in MiB. franz-go always buffers 500,000 records
    #[arg(long, value_delimiter = ',', default_value = "32")]
    buffer_mib: Vec<u64>,
    /// none, gzip, snappy, lz4 or zstd.
    #[arg(long, default_value = "none")]
    codec: String,
    /// The number of rounds
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    /// The number of records per run. Each has 100 bytes
    #[arg(long, default_value_t = 3_000_000)]
    records: u64,
    /// Measures consumers instead, while this number of records per second is sent
    #[arg(long)]
    read_rate: Option<u64>,
    /// The folder with the sources of the other clients
    #[arg(long, env = "PEERS", default_value = milena_bench::PEERS)]
    peers: PathBuf,
    /// Runs only the broker until standard input ends. The program starts itself with this option
    #[arg(long, hide = true)]
    broker: bool,
}

/// How the partition of a record is selected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Placed {
    /// The program selects all partitions in turn.
    Explicit,
    /// By the record's key.
    Keyed,
}

/// The timeout of a run.
const RUN_TIMEOUT: Duration = Duration::from_secs(600);

/// The number of keys. At least ten for each partition.
const KEYS: &str = "1000000";

/// The number of partitions whose batches are counted.
const COUNTED_PARTITIONS: usize = 100;

const TOPIC: &str = "cells";

/// The last output line of a consume program.
#[derive(Deserialize)]
struct Consumed {
    consumed: u64,
    rec_per_s: f64,
    cpu_us_per_rec: f64,
    rss_mb: f64,
}

/// The parameters of a table row.
struct Cell<'a> {
    args: &'a Args,
    partitions: i32,
    placed: Placed,
    buffer_mib: u64,
}

fn main() -> Result<()> {
    let args = Args::parse();
    if args.broker {
        return run_broker();
    }
    if let Some(rate) = args.read_rate {
        return compare_consumers(&args, rate);
    }
    let mut programs = Vec::new();
    for client in &args.clients {
        programs.push((client.name().to_owned(), client.program(ProgramKind::Produce, &args.peers)?));
    }
    if let Some(against) = &args.against {
        programs.push(("milena, other build".to_owned(), Program::new(against.clone())));
    }
    let mut rows = Vec::new();
    for &buffer_mib in &args.buffer_mib {
        for &placed in &args.placement {
            for &partitions in &args.partitions {
                let cell = Cell { args: &args, partitions, placed, buffer_mib };
                rows.extend(cell.measure(&programs)?);
            }
        }
    }
    println!(
        "{} records of 100 B, linger 5 ms, codec {}, one embedded broker in memory; medians of {} runs\n",
        args.records, args.codec, args.rounds
    );
    let heads = [
        "partitions",
        "buffer MiB",
        "client",
        "records/s",
        "CPU µs/record",
        "records/batch",
        "p99 ms",
        "peak MB",
        "broker CPU µs/record",
    ];
    println!("{}", table(heads, &rows));
    Ok(())
}

/// The consumer of each client reads a topic to which `rate` records are sent per second, one partition after the other.
fn compare_consumers(args: &Args, rate: u64) -> Result<()> {
    let producer = Client::Milena.program(ProgramKind::Produce, &args.peers)?;
    let (records, rate) = (args.records.to_string(), rate.to_string());
    for partitions in &args.partitions {
        let count = partitions.to_string();
        let contestant = |client: &Client| {
            Ok(Contestant::new(client.name().to_owned(), client.program(ProgramKind::Consume, &args.peers)?))
        };
        let mut contestants = args.clients.iter().map(contestant).collect::<Result<Vec<_>>>()?;
        in_turns(&mut contestants, args.rounds, |contestant, _, _| {
            let broker = Broker::start()?;
            wire::create_topic(&broker.bootstrap, TOPIC, &Placement::Any(*partitions, 1))?;
            let mut arguments =
                vec!["--bootstrap", &broker.bootstrap, "--topic", TOPIC, "--records", &records];
            let mut reads = arguments.clone();
            if contestant.name == Client::Milena.name() {
                reads.extend(["--partitions", &count]);
            }
            let consumer = contestant.program.start(&reads)?;
            arguments.extend(["--partitions", &count, "--rate", &rate]);
            producer.run(&arguments, RUN_TIMEOUT)?;
            let ended = consumer.wait(RUN_TIMEOUT)?;
            let line = ended.stdout.lines().rev().find(|line| line.starts_with('{')).context("no figures")?;
            let read: Consumed = serde_json::from_str(line).with_context(|| format!("reading {line}"))?;
            ensure!(read.consumed == args.records, "{} read something else: {line}", contestant.name);
            Ok(Some(vec![read.rec_per_s, read.cpu_us_per_rec, read.rss_mb]))
        })?;
        let columns = [("records/s", 0), ("CPU µs/record", 1), ("peak MB", 0)];
        println!("{partitions} partitions, {rate} records/s of 100 B, one embedded broker in memory\n");
        println!("{}\n\n{}\n", spreads(&contestants, &columns), ratios(&contestants));
    }
    Ok(())
}

fn run_broker() -> Result<()> {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
    let cluster = runtime.block_on(EmbeddedCluster::builder().brokers(1).memory().start())?;
    println!("{} {}", std::process::id(), cluster.bootstrap());
    io::copy(&mut io::stdin(), &mut io::sink())?;
    runtime.block_on(cluster.shutdown())?;
    Ok(())
}

/// A broker in its own process. The memory of a program would otherwise include the memory of the process that started it.
struct Broker {
    process: Process,
    bootstrap: String,
    _program: milena_interop::Program,
}

impl Broker {
    fn start() -> Result<Self> {
        let mut command = Command::new(std::env::current_exe()?);
        command.arg("--broker");
        let mut program = milena_interop::Program::start(command)?;
        let line = program.wait_for(|_| true)?;
        let (id, bootstrap) = line.split_once(' ').context("the broker's first line")?;
        Ok(Self { process: Process(id.parse()?), bootstrap: bootstrap.to_owned(), _program: program })
    }
}

impl Cell<'_> {
    /// Measures a row for each program.
    fn measure(&self, programs: &[(String, Program)]) -> Result<Vec<[String; 9]>> {
        let Self { partitions, placed, buffer_mib, .. } = self;
        eprintln!("{partitions} partitions, {placed:?}, {buffer_mib} MiB");
        let mut contestants: Vec<_> =
            programs.iter().map(|(name, program)| Contestant::new(name.clone(), program)).collect();
        in_turns(&mut contestants, self.args.rounds, |contestant, round, _| match round {
            0 => Ok(None),
            _ => self.run(contestant).map(Some),
        })?;
        let row = |contestant: &Contestant<&Program>| {
            let medians = contestant.medians();
            let digits = [0, 2, 1, 0, 0, 2];
            let mut figures = medians.iter().zip(digits).map(|(figure, digits)| format!("{figure:.digits$}"));
            let mut next = || figures.next().unwrap_or_default();
            let name = contestant.name.clone();
            let placed = if *placed == Placed::Keyed { "keyed" } else { "explicit" };
            let partitions = format!("{partitions} {placed}");
            [partitions, buffer_mib.to_string(), name, next(), next(), next(), next(), next(), next()]
        };
        Ok(contestants.iter().map(row).collect())
    }

    /// Runs a program once against a new broker.
    fn run(&self, contestant: &Contestant<&Program>) -> Result<Vec<f64>> {
        let broker = Broker::start()?;
        let bootstrap = &broker.bootstrap;
        wire::create_topic(bootstrap, TOPIC, &Placement::Any(self.partitions, 1))?;

        let (records, partitions) = (self.args.records.to_string(), self.partitions.to_string());
        let buffer = format!("buffer.memory={}", self.buffer_mib << 20);
        let mut arguments = vec!["--bootstrap", bootstrap, "--topic", TOPIC, "--records", &records];
        arguments.extend(["--codec", &self.args.codec]);
        match self.placed {
            Placed::Explicit => arguments.extend(["--partitions", &partitions]),
            Placed::Keyed => arguments.extend(["--keys", KEYS]),
        }
        if contestant.name.starts_with("milena") {
            arguments.extend(["-X", &buffer]);
        }
        let before = broker.process.cpu()?;
        let ended = contestant.program.run(&arguments, RUN_TIMEOUT)?;
        let broker_cpu_s = (broker.process.cpu()? - before).as_secs_f64();

        let line = ended.stdout.lines().rev().find(|line| line.starts_with('{')).context("no figures")?;
        let figures: Figures = serde_json::from_str(line).with_context(|| format!("reading {line}"))?;
        ensure!(figures.ok == self.args.records, "records were lost: {line}\n{}", ended.stderr);
        let step = usize::try_from(self.partitions)?.div_ceil(COUNTED_PARTITIONS);
        let counted: Vec<i32> = (0..self.partitions).step_by(step).collect();
        let (batches, in_them) = wire::count_batches(bootstrap, TOPIC, &counted)?;
        Ok(vec![
            figures.rec_per_s,
            figures.cpu_us_per_rec,
            in_them as f64 / batches as f64,
            figures.p99_ms,
            figures.rss_mb as f64,
            broker_cpu_s * 1e6 / self.args.records as f64,
        ])
    }
}
