//! Compares produce programs against one broker. Every run uses a new topic, and the order changes from round to round. Prints the minimum,
//! median and maximum of each value. See README.md.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use clap::Parser;
use milena_bench::contest::{Column, Contestant, in_turns, ratios, spreads};
use milena_bench::wire::{self, Placement};
use milena_bench::{Client, Figures, Program, ProgramKind};
use milena_interop::RealKafka;

#[derive(Parser)]
#[command(about = "Compares produce programs, in turns, against one real Kafka broker")]
struct Args {
    /// The clients to run in turns. The ratios compare the first one with each other one. A client may be listed twice. Java is not
    /// supported, because it prints other values
    #[arg(long, value_delimiter = ',', default_value = "milena,franz-go")]
    clients: Vec<Client>,
    /// Another build of `ml`, for example from before a change
    #[arg(long)]
    against: Option<PathBuf>,
    /// Also runs Milena with a thread that reads its metrics each second
    #[arg(long)]
    metrics: bool,
    /// The number of measured rounds
    #[arg(long, default_value_t = 5)]
    rounds: usize,
    /// The number of records per run
    #[arg(long, default_value_t = 5_000_000)]
    records: u64,
    /// The size of a record's value in bytes
    #[arg(long, default_value_t = 100)]
    size: usize,
    /// linger.ms
    #[arg(long, default_value_t = 5)]
    linger: u64,
    /// The number of records per second. 0 for as fast as possible
    #[arg(long, default_value_t = 0)]
    rate: u64,
    /// The number of partitions of each topic
    #[arg(long, default_value_t = 6)]
    topic_partitions: i32,
    /// The number of records of a first run per client that is not measured. It warms up the broker's JVM
    #[arg(long, default_value_t = 1_000_000)]
    warm_up: u64,
    /// Use this running cluster instead of starting one
    #[arg(long)]
    bootstrap: Option<String>,
    /// The folder with the sources of the other clients
    #[arg(long, env = "PEERS", default_value = milena_bench::PEERS)]
    peers: PathBuf,
    /// Further arguments for `ml`, such as `-X batch.size=65536`.
    #[arg(last = true)]
    milena: Vec<String>,
}

/// The timeout of a run.
const RUN_TIMEOUT: Duration = Duration::from_secs(1_200);

/// A program with its own arguments.
struct Sends {
    program: Program,
    extra: Vec<String>,
}

fn main() -> Result<()> {
    let args = Args::parse();
    let mut contestants: Vec<Contestant<Sends>> = Vec::new();
    for client in &args.clients {
        let twice = contestants.iter().filter(|other| other.name.starts_with(client.name())).count();
        let name = client.name().to_owned();
        let name = if twice == 0 { name } else { format!("{name} ({})", twice + 1) };
        let extra = if *client == Client::Milena { args.milena.clone() } else { Vec::new() };
        let program = client.program(ProgramKind::Produce, &args.peers)?;
        contestants.push(Contestant::new(name, Sends { program, extra }));
    }
    if let Some(against) = &args.against {
        let sends = Sends { program: Program::new(against.clone()), extra: args.milena.clone() };
        contestants.push(Contestant::new("milena, other build".to_owned(), sends));
    }
    if args.metrics {
        let program = Client::Milena.program(ProgramKind::Produce, &args.peers)?;
        let extra = [args.milena.clone(), vec!["--metrics".to_owned()]].concat();
        contestants.push(Contestant::new("milena, metrics read".to_owned(), Sends { program, extra }));
    }
    let kafka = match args.bootstrap {
        Some(_) => None,
        // The same JVM settings as for the other clients. Deleted topics free their disk space immediately.
        None => {
            Some(RealKafka::builder().jvm(&["-Xmx512m"]).property("file.delete.delay.ms", "1000").start()?)
        }
    };
    let bootstrap =
        args.bootstrap.clone().or_else(|| kafka.as_ref().map(RealKafka::bootstrap)).context("no cluster")?;

    in_turns(&mut contestants, args.rounds, |contestant, round, at| {
        let records = if round == 0 { args.warm_up } else { args.records };
        if records == 0 {
            return Ok(None);
        }
        let topic = format!("compare-{}-{round}-{at}", std::process::id());
        run(&args, contestant, &bootstrap, &topic, records).map(|figures| Some(row(&figures)))
    })?;
    println!(
        "{} records of {} B, linger {} ms, rate {}, {} rounds: least / middle / greatest",
        args.records, args.size, args.linger, args.rate, args.rounds
    );
    println!("{}", spreads(&contestants, &COLUMNS));
    println!("{}", ratios(&contestants));
    Ok(())
}

/// Runs a program once with a new topic, and deletes the topic.
fn run(
    args: &Args,
    contestant: &Contestant<Sends>,
    bootstrap: &str,
    topic: &str,
    records: u64,
) -> Result<Figures> {
    wire::create_topic(bootstrap, topic, &Placement::Any(args.topic_partitions, 1))?;
    let (count, size) = (records.to_string(), args.size.to_string());
    let (linger, rate) = (args.linger.to_string(), args.rate.to_string());
    let mut arguments =
        vec!["--bootstrap", bootstrap, "--topic", topic, "--records", &count, "--size", &size];
    arguments.extend(["--linger", &linger, "--rate", &rate]);
    arguments.extend(contestant.program.extra.iter().map(String::as_str));
    let ended = contestant.program.program.run(&arguments, RUN_TIMEOUT)?;
    let (stdout, errors) = (ended.stdout, ended.stderr);
    let line = stdout.lines().rev().find(|line| line.starts_with('{'));
    let line = line.with_context(|| format!("{} printed no figures: {stdout}\n{errors}", contestant.name))?;
    let figures: Figures = serde_json::from_str(line).with_context(|| format!("reading {line}"))?;
    ensure!(figures.ok == records && figures.err == 0, "{} lost records: {line}\n{errors}", contestant.name);
    wire::delete_topic(bootstrap, topic)?;
    Ok(figures)
}

const COLUMNS: [Column; 7] = [
    ("records/s", 0),
    ("CPU µs/record", 3),
    ("p50 ms", 2),
    ("p99 ms", 2),
    ("p99.9 ms", 2),
    ("max ms", 2),
    ("peak MB", 0),
];

fn row(figures: &Figures) -> Vec<f64> {
    let Figures { rec_per_s, cpu_us_per_rec, p50_ms, p99_ms, p999_ms, max_ms, rss_mb, .. } = *figures;
    vec![rec_per_s, cpu_us_per_rec, p50_ms, p99_ms, p999_ms, max_ms, rss_mb as f64]
}
