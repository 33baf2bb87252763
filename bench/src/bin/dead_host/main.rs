//! One of three hosts dies while a producer sends, one client after the other. Measures how long the records of its partitions wait, the
//! effect on other partitions, and whether all acknowledged records exist afterwards. See README.md.

mod tables;
mod two_loops;
mod windows;

use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use clap::Parser;
use milena_bench::plot::{self, Bar};
use milena_bench::wire::{self, Placement, Wire};
use milena_bench::{
    Client, ClusterKind, Found, Program, ProgramKind, RecordTiming, Report, Running, Stage, Verdict,
    monotonic,
};
use windows::{Mark, Marks};

/// The broker whose host dies.
const DEAD: i32 = 3;
/// The replicas of each partition, the leader first. Four partitions have no replica on host 3.
const REPLICAS: [[i32; 2]; 6] = [[3, 1], [1, 2], [2, 1], [3, 2], [1, 2], [2, 1]];
/// The partitions whose leader is on host 3.
const SICK: [usize; 2] = [0, 3];
/// How long before the end of sending to take the last measurement, so that the program is still working.
const BEFORE_THE_END: Duration = Duration::from_millis(200);
/// The timeout for a client to recover.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(200);

#[derive(Parser)]
#[command(about = "A host dies under each client in turn (needs root and iptables, with --on real)")]
struct Args {
    /// The cluster to use
    #[arg(long, value_enum, default_value_t = ClusterKind::Real)]
    on: ClusterKind,
    /// The clients to run, one after the other
    #[arg(long, value_delimiter = ',', value_enum, default_values_t = [Client::Milena, Client::Java, Client::FranzGo])]
    clients: Vec<Client>,
    /// The number of records per second [default: 2,000; with two loops 6,000]
    #[arg(long)]
    rate: Option<u64>,
    /// The size of a record's value in bytes [default: 100; with two loops 1,024]
    #[arg(long)]
    size: Option<usize>,
    /// The seconds of sending to warm up the brokers [default: 20; embedded 3]
    #[arg(long)]
    warm_up: Option<u64>,
    /// The seconds at the start of a program that are not measured
    #[arg(long, default_value_t = 5)]
    settle: u64,
    /// The seconds from the start of a program to the fault
    #[arg(long, default_value_t = 15)]
    fault_after: u64,
    /// The seconds of sending in a run without and in one with the fault [default: 36; with two loops 45]
    #[arg(long)]
    seconds: Option<u64>,
    /// Let the client's partitioner select the partitions
    #[arg(long)]
    keyless: bool,
    /// Two loops share a producer with default settings: one for healthy partitions, one for partitions of the dead host
    #[arg(long, conflicts_with = "keyless")]
    two_loops: bool,
    /// The file for the plot
    #[arg(long)]
    svg: Option<PathBuf>,
    /// A text for the plot that says when and where it was made
    #[arg(long, default_value = "")]
    note: String,
    /// The folder with the sources of the other clients
    #[arg(long, env = "PEERS", default_value = milena_bench::PEERS)]
    peers: PathBuf,
    /// Further arguments for Milena's program, such as `-X milena.suspicion.floor.ms=250`
    #[arg(last = true)]
    milena: Vec<String>,
}

fn main() -> Result<()> {
    let args = Args::parse();
    ensure!(
        args.settle < args.fault_after && args.fault_after < args.seconds(),
        "--settle, --fault-after, --seconds: in this order"
    );
    let kind = if args.two_loops { ProgramKind::TwoLoops } else { ProgramKind::Produce };
    let mut programs = Vec::new();
    for client in &args.clients {
        programs.push((*client, client.program(kind, &args.peers)?));
    }
    let stage = Stage::start(args.on)?;
    eprintln!("serving: {}", stage.bootstrap());
    warm_up(&args, &stage)?;
    if args.two_loops { two_loops::run(&args, &stage, &programs) } else { one_loop(&args, &stage, &programs) }
}

/// A run that is not measured. It warms up the brokers' JVMs and all caches.
fn warm_up(args: &Args, stage: &Stage) -> Result<()> {
    let seconds = args.warm_up.unwrap_or(if args.on == ClusterKind::Real { 20 } else { 3 });
    let topic = Topic::create(stage, "warm-up")?;
    let program = Client::Milena.program(ProgramKind::Produce, &args.peers)?;
    let run = Run { args, stage, client: Client::Milena, program: &program, topic: &topic };
    let records = args.rate() * seconds;
    run.start(records, None)?.wait(RECOVERY_TIMEOUT)?;
    Ok(())
}

/// A topic of this process. Four of its partitions have no replica on host 3.
struct Topic {
    name: String,
}

impl Topic {
    fn create(stage: &Stage, name: &str) -> Result<Self> {
        let name = format!("dead-host-{}-{name}", std::process::id());
        let placement = Placement::Given(REPLICAS.map(Vec::from).into());
        wire::create_topic(&stage.bootstrap(), &name, &placement)?;
        Ok(Self { name })
    }
}

/// The results of a client.
struct Outcome {
    client: Client,
    healthy: Healthy,
    fault: Faulty,
}

/// The results of a run without a fault.
struct Healthy {
    report: Report,
    /// The times at which the host would have died.
    marks: Marks,
    timings: Option<Vec<RecordTiming>>,
    verdict: Verdict,
}

/// The results of a run with the fault.
struct Faulty {
    report: Report,
    /// The seconds from the fault to the leader change.
    moved_s: f64,
    marks: Marks,
    /// The result of each record. `None` for other clients, whose programs do not provide it.
    timings: Option<Vec<RecordTiming>>,
    verdict: Verdict,
}

fn one_loop(args: &Args, stage: &Stage, programs: &[(Client, Program)]) -> Result<()> {
    let mut outcomes = Vec::new();
    for (client, program) in programs {
        let topic = |what: &str| Topic::create(stage, &format!("{}-{what}", client.name()));
        let (before, across) = (topic("healthy")?, topic("fault")?);
        let run = |topic| Run { args, stage, client: *client, program, topic };
        eprintln!("{}: {} s without a fault", client.name(), args.seconds());
        let healthy = run(&before).healthy()?;
        eprintln!("{}: {} s with one", client.name(), args.seconds());
        let fault = run(&across).with_fault()?;
        let outcome = Outcome { client: *client, healthy, fault };
        eprintln!(
            "{}: worst {} s, leaders moved after {:.2} s, lost / twice / out of order {}",
            client.name(),
            outcome.worst_s().map_or_else(|| "?".to_owned(), |worst| format!("{worst:.2}")),
            outcome.fault.moved_s,
            outcome.fault.verdict.describe()
        );
        outcomes.push(outcome);
    }
    println!("{}", tables::all(args, &outcomes));
    if let Some(path) = &args.svg {
        let bars: Vec<Bar> = outcomes.iter().filter_map(Outcome::bar).collect();
        let load = format!("{} records/s over 6 partitions, 2 led by that host", args.rate());
        let place = match args.note.as_str() {
            "" => args.on.describe().to_owned(),
            note => format!("{}; {note}", args.on.describe()),
        };
        std::fs::write(path, plot::svg(&bars, &[load, place]))
            .with_context(|| format!("writing {}", path.display()))?;
    }
    Ok(())
}

impl Args {
    fn size(&self) -> usize {
        self.size.unwrap_or(if self.two_loops { 1_024 } else { 100 })
    }

    /// The rate of both loops together.
    fn rate(&self) -> u64 {
        self.rate.unwrap_or(if self.two_loops { 6_000 } else { 2_000 })
    }

    fn seconds(&self) -> u64 {
        self.seconds.unwrap_or(if self.two_loops { 45 } else { 36 })
    }
}

impl Outcome {
    /// The longest wait on a partition of the dead host, or on any partition if the client selects the partitions.
    fn worst_s(&self) -> Option<f64> {
        Some(self.fault.report.sick_max_ms? / 1e3)
    }

    fn bar(&self) -> Option<Bar> {
        Some(Bar {
            client: self.client.name().to_owned(),
            worst_s: self.worst_s()?,
            moved_s: self.fault.moved_s,
            ours: self.client == Client::Milena,
        })
    }
}

/// The run of a client's program with a topic.
struct Run<'a> {
    args: &'a Args,
    stage: &'a Stage,
    client: Client,
    program: &'a Program,
    topic: &'a Topic,
}

impl Run<'_> {
    fn healthy(&self) -> Result<Healthy> {
        let records = self.records();
        let folder = tempfile::tempdir().context("cannot create a folder")?;
        let timings = (self.client == Client::Milena).then(|| folder.path().join("timings"));
        let running = self.start(records, timings.as_deref())?;
        let started = monotonic();
        let mark = |since_start: Duration| Mark::at(started + since_start);
        let fault = mark(Duration::from_secs(self.args.fault_after));
        let marks = Marks {
            settled: mark(Duration::from_secs(self.args.settle)),
            fault,
            moved: fault,
            end: mark(Duration::from_secs(self.args.seconds()) - BEFORE_THE_END),
        };
        let ended = running.wait(RECOVERY_TIMEOUT)?;
        let report = Report::read(&ended.stdout, records)?;
        let timings = timings.map(|path| RecordTiming::read_all(&path)).transpose()?;
        let verdict = self.check(records, &report)?;
        Ok(Healthy { report, marks, timings, verdict })
    }

    fn with_fault(&self) -> Result<Faulty> {
        let records = self.records();
        let bootstrap = self.stage.bootstrap();
        let mut probe = Wire::connect(bootstrap.split(',').next().unwrap_or_default())?;
        let folder = tempfile::tempdir().context("cannot create a folder")?;
        let timings = (self.client == Client::Milena).then(|| folder.path().join("timings"));
        let running = self.start(records, timings.as_deref())?;
        let (started, process) = (Instant::now(), running.process());
        let mark_at = |since_start: Duration| {
            thread::sleep(since_start.saturating_sub(started.elapsed()));
            Mark::now(process)
        };
        let settled = mark_at(Duration::from_secs(self.args.settle))?;
        let fault = mark_at(Duration::from_secs(self.args.fault_after))?;
        let down = self.stage.host_down(DEAD)?;
        let moved_at = wire::wait_for_leaders(&mut probe, &self.topic.name, &SICK, DEAD)?;
        let moved = Mark::now(process)?;
        let end = mark_at(Duration::from_secs(self.args.seconds()) - BEFORE_THE_END)?;
        let moved_s = (moved_at - down.since).as_secs_f64();
        let ended = running.wait(RECOVERY_TIMEOUT)?;
        drop(down);
        if !ended.stderr.is_empty() {
            eprintln!("stderr of {}: {}", self.client.name(), ended.stderr.trim());
        }
        let report = Report::read(&ended.stdout, records)?;
        let timings = timings.map(|path| RecordTiming::read_all(&path)).transpose()?;
        // Wait until the cluster is in its original state again, so that all clients have the same conditions.
        wire::wait_until_whole(&bootstrap, &self.topic.name, REPLICAS.len())?;
        let verdict = self.check(records, &report)?;
        Ok(Faulty { report, moved_s, marks: Marks { settled, fault, moved, end }, timings, verdict })
    }

    fn records(&self) -> u64 {
        self.args.rate() * self.args.seconds()
    }

    fn start(&self, records: u64, timings: Option<&Path>) -> Result<Running> {
        let bootstrap = self.stage.bootstrap();
        let (records, size, rate) =
            (records.to_string(), self.args.size().to_string(), self.args.rate().to_string());
        let mut arguments =
            vec!["--bootstrap", &bootstrap, "--topic", &self.topic.name, "--records", &records];
        arguments.extend(["--size", &size, "--rate", &rate]);
        if !self.args.keyless {
            arguments.extend(["--partitions", "6", "--sick", "0,3"]);
        }
        if let Some(timings) = timings {
            arguments.extend(["--timings", timings.to_str().context("a path that is not UTF-8")?]);
        }
        if self.client == Client::Milena {
            if self.args.keyless {
                arguments.push("--any-order");
            }
            arguments.extend(self.args.milena.iter().map(String::as_str));
        }
        self.program.start(&arguments)
    }

    fn check(&self, sent: u64, report: &Report) -> Result<Verdict> {
        let found = Found::read(&self.stage.bootstrap(), &self.topic.name, REPLICAS.len())?;
        Ok(match self.client {
            Client::Milena => found.judge_numbered(sent, report.ok, !self.args.keyless),
            _ => found.judge_counted(sent, report.ok),
        })
    }
}
