//! Compares consume programs against one broker. All of them read the same topic from its beginning. Prints the minimum, median and maximum
//! of each value. See README.md.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use clap::Parser;
use milena_bench::contest::{Column, Contestant, in_turns, ratios, spreads};
use milena_bench::{Client, Program, ProgramKind};
use milena_interop::{RealKafka, tools};
use serde::Deserialize;

#[derive(Parser)]
#[command(about = "Compares consume programs, in turns, against one real Kafka broker")]
struct Args {
    /// The clients to run in turns. The ratios compare the first one with each other one
    #[arg(long, value_delimiter = ',', default_value = "milena,franz-go")]
    clients: Vec<Client>,
    /// Another build of `consume`, for example from before a change
    #[arg(long)]
    against: Option<PathBuf>,
    /// Run each client also as the only member of a new classic group, with auto-commit
    #[arg(long)]
    groups: bool,
    /// The number of measured rounds
    #[arg(long, default_value_t = 5)]
    rounds: usize,
    /// The number of records in the topic
    #[arg(long, default_value_t = 5_000_000)]
    records: u64,
    /// The size of a record's value in bytes
    #[arg(long, default_value_t = 100)]
    size: usize,
    /// The number of partitions of the topic
    #[arg(long, default_value_t = 6)]
    topic_partitions: u32,
    /// The folder with the sources of the other clients
    #[arg(long, env = "PEERS", default_value = milena_bench::PEERS)]
    peers: PathBuf,
}

/// The timeout of a run.
const RUN_TIMEOUT: Duration = Duration::from_secs(1_200);
const TOPIC: &str = "compare-consumers";
const COLUMNS: [Column; 3] = [("records/s", 0), ("CPU µs/record", 3), ("peak MB", 0)];

/// The last output line of a program. Java's does not contain the memory.
#[derive(Deserialize)]
struct Consumed {
    consumed: u64,
    bytes: u64,
    rec_per_s: f64,
    cpu_us_per_rec: f64,
    #[serde(default)]
    rss_mb: Option<f64>,
}

fn main() -> Result<()> {
    let args = Args::parse();
    let mut contestants = Vec::new();
    for client in &args.clients {
        let program = client.program(ProgramKind::Consume, &args.peers)?;
        if args.groups {
            contestants
                .push(Contestant::new(format!("{} in a group", client.name()), (program.clone(), true)));
        }
        contestants.push(Contestant::new(client.name().to_owned(), (program, false)));
    }
    if let Some(against) = &args.against {
        contestants
            .push(Contestant::new("milena, other build".to_owned(), (Program::new(against.clone()), false)));
    }
    let kafka = RealKafka::builder().jvm(&["-Xmx512m"]).start()?;
    let bootstrap = kafka.bootstrap();
    let (records, size) = (args.records.to_string(), args.size.to_string());
    let partitions = args.topic_partitions.to_string();
    tools::create_topic(&bootstrap, TOPIC, args.topic_partitions, 1)?;
    let fill = ["--bootstrap", &bootstrap, "--topic", TOPIC, "--records", &records, "--size", &size];
    Client::Milena.program(ProgramKind::Produce, &args.peers)?.run(&fill, RUN_TIMEOUT)?;

    in_turns(&mut contestants, args.rounds, |contestant, round, at| {
        let ((program, is_member), group) = (&contestant.program, format!("group-{round}-{at}"));
        let mut arguments = vec!["--bootstrap", &bootstrap, "--topic", TOPIC, "--records", &records];
        if contestant.name.starts_with(Client::Milena.name()) {
            arguments.extend(["--partitions", &partitions]);
        }
        if *is_member {
            arguments.extend(["--group", &group]);
        }
        let ended = program.run(&arguments, RUN_TIMEOUT)?;
        let line = ended.stdout.lines().rev().find(|line| line.starts_with('{'));
        let line =
            line.with_context(|| format!("{} printed no figures: {}", contestant.name, ended.stdout))?;
        let told: Consumed = serde_json::from_str(line).with_context(|| format!("reading {line}"))?;
        let expected = (args.records, args.records * args.size as u64);
        ensure!((told.consumed, told.bytes) == expected, "{} read something else: {line}", contestant.name);
        Ok(Some(vec![told.rec_per_s, told.cpu_us_per_rec, told.rss_mb.unwrap_or(f64::NAN)]))
    })?;
    println!(
        "{} records of {} B from the beginning of {} partitions, {} rounds: least / middle / greatest",
        args.records, args.size, args.topic_partitions, args.rounds
    );
    println!("{}", spreads(&contestants, &COLUMNS));
    println!("{}", ratios(&contestants));
    Ok(())
}
