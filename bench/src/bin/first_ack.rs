//! Measures the time from the start of a producer until its first record is acknowledged. There are three bootstrap addresses.
//! Either all brokers are alive, or one host is dead, whose address is the first, second and third in turn. See README.md.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use clap::Parser;
use milena::{Producer, Record};
use milena_bench::wire::{self, Placement, Wire};
use milena_bench::{Client, ClusterKind, Program, ProgramKind, Report, Stage, greatest, median, table};

/// The dead host.
const DEAD: i32 = 3;
/// The timeout of a start.
const RUN_TIMEOUT: Duration = Duration::from_secs(130);

#[derive(Parser)]
#[command(
    about = "The first acknowledged record with a dead bootstrap host (needs root and iptables, with --on real)"
)]
struct Args {
    /// The cluster.
    #[arg(long, value_enum, default_value_t = ClusterKind::Embedded)]
    on: ClusterKind,
    /// The clients to measure.
    #[arg(long, value_delimiter = ',', value_enum, default_values_t = [Client::Milena, Client::FranzGo, Client::Java])]
    clients: Vec<Client>,
    /// The number of starts of Milena, both with and without the dead host. All run in this process, each with a
    /// new producer.
    #[arg(long, default_value_t = 100)]
    starts: usize,
    /// The number of starts of the other clients. Each runs in a new process.
    #[arg(long, default_value_t = 12)]
    peer_starts: usize,
    /// The number of starts that are not measured.
    #[arg(long, default_value_t = 100)]
    warm_up: usize,
    /// The folder with the sources of the other clients.
    #[arg(long, env = "PEERS", default_value = milena_bench::PEERS)]
    peers: PathBuf,
}

/// A client, with the duration of each start in milliseconds.
struct Contestant {
    client: Client,
    /// None for Milena, which starts in this process.
    program: Option<Program>,
    healthy: Vec<f64>,
    dead: Vec<f64>,
}

fn main() -> Result<()> {
    let args = Args::parse();
    let mut contestants = Vec::new();
    for &client in &args.clients {
        let program = match client {
            Client::Milena => None,
            _ => Some(client.program(ProgramKind::Produce, &args.peers)?),
        };
        contestants.push(Contestant { client, program, healthy: Vec::new(), dead: Vec::new() });
    }
    let stage = Stage::start(args.on)?;
    let bootstrap = stage.bootstrap();
    let addresses: Vec<&str> = bootstrap.split(',').collect();
    let topic = format!("first-ack-{}", std::process::id());
    // Host 3 has no replica of this topic, because the start is measured, not the leader change.
    let mut replicas = vec![vec![1, 2], vec![2, 1]];
    wire::create_topic(&bootstrap, &topic, &Placement::Given(replicas.clone()))?;
    // Host 3 leads this other topic, so that the program notices when the host is dead.
    let witness = format!("{topic}-witness");
    replicas[0] = vec![DEAD, 1];
    wire::create_topic(&bootstrap, &witness, &Placement::Given(replicas))?;

    // The brokers are slow after their start, until Java has compiled the code.
    for _ in 0..args.warm_up {
        start_here(&bootstrap, &topic)?;
    }
    for contestant in &mut contestants {
        contestant.healthy = starts(&args, contestant, &addresses, &topic)?;
    }
    let down = stage.host_down(DEAD)?;
    wire::wait_for_leaders(&mut Wire::connect(addresses[0])?, &witness, &[0], DEAD)?;
    for contestant in &mut contestants {
        contestant.dead = starts(&args, contestant, &addresses, &topic)?;
    }
    drop(down);
    println!(
        "First acknowledged record, milliseconds; {}; host {DEAD} of three bootstrap addresses dead, its place changing from start to start\n",
        args.on.describe()
    );
    println!("{}", report(&contestants));
    Ok(())
}

/// Runs all starts of a client. The order of the addresses is rotated by one for each start.
fn starts(args: &Args, contestant: &Contestant, addresses: &[&str], topic: &str) -> Result<Vec<f64>> {
    let count = if contestant.program.is_none() { args.starts } else { args.peer_starts };
    let mut turned = addresses.to_vec();
    let mut millis = Vec::new();
    for _ in 0..count {
        millis.push(start(contestant, &turned, topic)?.as_secs_f64() * 1e3);
        turned.rotate_left(1);
    }
    let name = contestant.client.name();
    eprintln!("{name}: {count} starts, median {:.1} ms, worst {:.1} ms", median(&millis), greatest(&millis));
    Ok(millis)
}

fn start(contestant: &Contestant, addresses: &[&str], topic: &str) -> Result<Duration> {
    let bootstrap = addresses.join(",");
    let Some(program) = &contestant.program else { return start_here(&bootstrap, topic) };
    let arguments = ["--bootstrap", &bootstrap, "--topic", topic, "--records", "1", "--linger", "0"];
    let ended = program.run(&arguments, RUN_TIMEOUT)?;
    let report = Report::read(&ended.stdout, 1)?;
    ensure!(report.ok == 1, "{} did not deliver its record: {}", contestant.client.name(), ended.stderr);
    Ok(Duration::from_secs_f64(report.wall_s))
}

/// Runs one start of Milena. Measures the time from creating the producer to the acknowledgement.
fn start_here(bootstrap: &str, topic: &str) -> Result<Duration> {
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().context("a tokio runtime")?;
    runtime.block_on(async {
        let started = Instant::now();
        let producer =
            Producer::builder(bootstrap).set("linger.ms", "0").build().context("building the producer")?;
        producer.send(Record::to(topic).value("first")).await?.await?;
        let took = started.elapsed();
        producer.close(Duration::from_secs(1)).await?;
        Ok(took)
    })
}

fn report(contestants: &[Contestant]) -> comfy_table::Table {
    let heads = [
        "client",
        "starts",
        "healthy: median / p90 / worst",
        "one host dead: median / p90 / worst",
        "dead : healthy, median / p90",
        "over 25 ms",
    ];
    let row = |contestant: &Contestant| {
        let over = contestant.dead.iter().filter(|millis| **millis > 25.0).count();
        let [healthy, dead] = [&contestant.healthy, &contestant.dead].map(|millis| Spread::of(millis));
        [
            contestant.client.name().to_owned(),
            contestant.dead.len().to_string(),
            healthy.describe(),
            dead.describe(),
            format!("{:.2} / {:.2}", dead.median / healthy.median, dead.p90 / healthy.p90),
            over.to_string(),
        ]
    };
    table(heads, &contestants.iter().map(row).collect::<Vec<_>>())
}

/// Statistics of several starts in milliseconds.
struct Spread {
    median: f64,
    /// The 90th percentile. With a dead host in the list, a third of the starts may try it first.
    p90: f64,
    worst: f64,
}

impl Spread {
    fn of(millis: &[f64]) -> Self {
        let mut sorted = millis.to_vec();
        sorted.sort_by(f64::total_cmp);
        let p90 = sorted.get((sorted.len() * 9).div_ceil(10).saturating_sub(1)).copied().unwrap_or(f64::NAN);
        Self { median: median(millis), p90, worst: greatest(millis) }
    }

    fn describe(&self) -> String {
        format!("{:.1} / {:.1} / {:.1}", self.median, self.p90, self.worst)
    }
}
