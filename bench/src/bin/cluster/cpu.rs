//! Measures the broker's CPU time per record, in comparison with Apache Kafka.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use milena_bench::wire::{self, Placement};
use milena_bench::{Client, Process, Program, ProgramKind, Report, median, table};
use milena_interop::RealKafka;

use crate::{MilenaBroker, milena};

/// The timeout of a run.
const RUN_TIMEOUT: Duration = Duration::from_secs(600);

#[derive(clap::Args)]
pub struct Args {
    /// The clients that send
    #[arg(long, value_delimiter = ',', value_enum, default_values_t = [Client::Milena, Client::FranzGo])]
    clients: Vec<Client>,
    /// The number of measured rounds
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    /// The number of records per run
    #[arg(long, default_value_t = 5_000_000)]
    records: u64,
    /// The size of a record's value in bytes
    #[arg(long, default_value_t = 100)]
    size: usize,
    /// The number of records of a first run per client that is not measured. It warms up the JVM
    #[arg(long, default_value_t = 2_000_000)]
    warm_up: u64,
    /// The `milena` command [default: built from this source tree]
    #[arg(long)]
    milena: Option<PathBuf>,
    /// The folder with the sources of the other clients
    #[arg(long, env = "PEERS", default_value = milena_bench::PEERS)]
    peers: PathBuf,
}

/// The process of a broker.
struct Side {
    name: &'static str,
    bootstrap: String,
    process: Process,
}

/// For each round: the broker's CPU microseconds per record, and the records per second.
#[derive(Default)]
struct Runs {
    produced: Vec<f64>,
    speed: Vec<f64>,
    consumed: Vec<f64>,
}

pub fn run(args: &Args) -> Result<()> {
    let program = milena(args.milena.as_deref())?;
    let embedded = MilenaBroker::start(&program, 1)?;
    // Default JVM settings. Deleted topics free their disk space immediately.
    let kafka = RealKafka::builder().jvm(&["-Xmx512m"]).property("file.delete.delay.ms", "1000").start()?;
    let home = kafka.log_dir(1);
    let home = home.parent().context("the broker's folder")?;
    let sides = [
        Side { name: "milena broker", bootstrap: embedded.bootstrap.clone(), process: embedded.process() },
        Side { name: "real Kafka", bootstrap: kafka.bootstrap(), process: real(home)? },
    ];
    let reader = Client::Milena.program(ProgramKind::Consume, &args.peers)?;
    let mut rows = Vec::new();
    for &client in &args.clients {
        let sender = client.program(ProgramKind::Produce, &args.peers)?;
        let mut runs = [Runs::default(), Runs::default()];
        for round in 0..=args.rounds {
            let mut order = [0, 1];
            if round % 2 == 1 {
                order.reverse();
            }
            for at in order {
                let records = if round == 0 { args.warm_up } else { args.records };
                let mut warm_up = Runs::default();
                let runs = if round == 0 { &mut warm_up } else { &mut runs[at] };
                let topic = format!("cpu-{}-{round}", client.name());
                turn(&sides[at], &sender, &reader, args, &topic, records, runs)?;
            }
        }
        for (side, runs) in sides.iter().zip(&runs) {
            rows.push([
                format!("{}, {} sending", side.name, client.name()),
                format!("{:.3}", median(&runs.produced)),
                format!("{:.0}", median(&runs.speed)),
                format!("{:.3}", median(&runs.consumed)),
            ]);
        }
    }
    println!(
        "One broker, 6 partitions, {} records of {} B a run, acks=all, median of {} rounds; `consume` reads\n",
        args.records, args.size, args.rounds
    );
    let heads =
        ["broker", "broker CPU µs per produced record", "records/s", "broker CPU µs per consumed record"];
    println!("{}", table(heads, &rows));
    Ok(())
}

/// The JVM of the broker with its data in this folder, not the shell that has started it.
fn real(home: &Path) -> Result<Process> {
    Process::find("java", &home.join("server.properties"))
}

fn turn(
    side: &Side,
    sender: &Program,
    reader: &Program,
    args: &Args,
    topic: &str,
    records: u64,
    runs: &mut Runs,
) -> Result<()> {
    wire::create_topic(&side.bootstrap, topic, &Placement::Any(6, 1))?;
    let (count, size) = (records.to_string(), args.size.to_string());
    let common = ["--bootstrap", &side.bootstrap, "--topic", topic, "--records", &count];
    let per_record = |cpu_s: f64| cpu_s * 1e6 / records as f64;

    let before = side.process.cpu_s()?;
    let ended = sender.run(&[&common[..], &["--size", &size]].concat(), RUN_TIMEOUT)?;
    let sent = side.process.cpu_s()?;
    let report = Report::read(&ended.stdout, records)?;
    ensure!(report.ok == records, "records failed: {}", ended.stderr);
    reader.run(&common, RUN_TIMEOUT)?;
    let read = side.process.cpu_s()?;

    runs.produced.push(per_record(sent - before));
    runs.speed.push(report.ok as f64 / report.wall_s);
    runs.consumed.push(per_record(read - sent));
    eprintln!(
        "{topic} on {}: {:.3} µs produced, {:.3} µs consumed",
        side.name,
        per_record(sent - before),
        per_record(read - sent)
    );
    wire::delete_topic(&side.bootstrap, topic)
}
