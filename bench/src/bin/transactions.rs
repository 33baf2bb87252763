//! Compares transactional producers against one real Kafka broker. See README.md.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Result, anyhow, bail};
use clap::Parser;
use milena::{Admin, NewTopic, blocking::wait};
use milena_bench::contest::{Column, Contestant, in_turns, ratios, spreads};
use milena_bench::{Client, ProgramKind, wire};
use milena_interop::RealKafka;

#[derive(Parser)]
#[command(about = "Compares transactions of 1,000 records, in turns, against one real Kafka broker")]
struct Args {
    /// The clients to run in turns. The ratios compare the first one with each other one
    #[arg(long, value_delimiter = ',', default_value = "milena,franz-go,java,librdkafka")]
    clients: Vec<Client>,
    /// The number of measured rounds
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    /// The duration of a run. Its first third is not measured
    #[arg(long, default_value_t = 7)]
    seconds: u32,
    /// The folder with the sources of the other clients
    #[arg(long, env = "PEERS", default_value = milena_bench::PEERS)]
    peers: PathBuf,
}

const RECORDS_PER_TRANSACTION: f64 = 1_000.0;
/// Without transactions, a longer run would write gigabytes, and the disk would slow down the next run.
const PLAIN_SECONDS: u32 = 2;
const COLUMNS: [Column; 5] = [
    ("records/s", 0),
    ("CPU µs/record", 3),
    ("commit p50 ms", 1),
    ("commit p99 ms", 1),
    ("broker's share %", 0),
];

/// A line of a program, in seconds.
struct Commit {
    started: f64,
    ended: f64,
    cpu: f64,
}

fn main() -> Result<()> {
    let args = Args::parse();
    let mut contestants = Vec::new();
    for client in &args.clients {
        let program = client.program(ProgramKind::Transact, &args.peers)?;
        contestants.push(Contestant::new(client.name().to_owned(), (program, None)));
    }
    let plain = Client::Milena.program(ProgramKind::Transact, &args.peers)?;
    contestants.push(Contestant::new("milena, no transactions".to_owned(), (plain, Some("--plain"))));
    let kafka = RealKafka::builder().jvm(&["-Xmx512m"]).start()?;
    let bootstrap = kafka.bootstrap();
    let admin = Admin::new(bootstrap.as_str())?;
    in_turns(&mut contestants, args.rounds, |contestant, round, at| {
        let ((program, plain), topic) = (&contestant.program, format!("transactions-{round}-{at}"));
        wait(
            admin.create_topic(
                NewTopic::new(topic.as_str()).partitions(6).config("file.delete.delay.ms", "0"),
            ),
        )?;
        wire::wait_until_whole(&bootstrap, &topic, 6)?;
        let seconds = if plain.is_some() { PLAIN_SECONDS } else { args.seconds };
        let duration = seconds.to_string();
        let arguments: Vec<&str> = [&*bootstrap, &*topic, &*duration].into_iter().chain(*plain).collect();
        let ended = program.run(&arguments, Duration::from_secs(u64::from(seconds) + 60))?;
        wire::delete_topic(&bootstrap, &topic)?;
        let mut commits = ended.stdout.lines().map(parse).collect::<Result<Vec<_>>>()?;
        commits.retain(|commit| commit.ended >= f64::from(seconds) / 3.0);
        figures(&commits).map(Some)
    })?;
    println!(
        "transactions of 1,000 records of 100 B on 6 partitions, {} rounds: least / middle / greatest",
        args.rounds
    );
    println!("{}", spreads(&contestants, &COLUMNS));
    println!("{}", ratios(&contestants));
    Ok(())
}

fn parse(line: &str) -> Result<Commit> {
    match line.split(' ').map(str::parse::<f64>).collect::<Result<Vec<_>, _>>().as_deref() {
        Ok(&[started, ended, cpu]) => Ok(Commit { started, ended, cpu }),
        _ => Err(anyhow!("expected three numbers: {line}")),
    }
}

/// The broker's share is the time in which the client uses no CPU: it waits for a response, or until a busy coordinator may be asked again.
fn figures(commits: &[Commit]) -> Result<Vec<f64>> {
    let [first, .., last] = commits else { bail!("fewer than two transactions were committed") };
    let records = (commits.len() - 1) as f64 * RECORDS_PER_TRANSACTION;
    let (wall, cpu) = (last.ended - first.ended, last.cpu - first.cpu);
    let mut latencies: Vec<f64> =
        commits[1..].iter().map(|commit| (commit.ended - commit.started) * 1e3).collect();
    latencies.sort_by(f64::total_cmp);
    let [p50, p99] = [50, 99].map(|percent| latencies[latencies.len() * percent / 100]);
    Ok(vec![records / wall, cpu * 1e6 / records, p50, p99, (1.0 - cpu / wall).max(0.0) * 100.0])
}
