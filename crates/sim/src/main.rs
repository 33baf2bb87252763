//! `sim`: runs seeds and reports those that find an error.

use std::collections::BTreeMap;
use std::io::Write;
use std::ops::Range;
use std::process::ExitCode;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use clap::Parser;
use milena_core::consumer::share::AcknowledgeType::{Accept, Release};
use milena_sim::branches::BranchCounter;
use milena_sim::checkers::Tally;
use milena_sim::choices::Forced;
use milena_sim::defect::Defect;
use milena_sim::statistics::Statistics;
use milena_sim::trace::TraceMode;
use milena_sim::{Options, Report, count_panics};
use parking_lot::Mutex;
use tracing_subscriber::layer::SubscriberExt;

/// The seeds that are running, with their start in real time.
static RUNNING: Mutex<BTreeMap<u64, Instant>> = Mutex::new(BTreeMap::new());

/// Simulates a complete cluster with faults in virtual time. The seed determines everything
#[derive(Debug, Parser)]
#[command(name = "sim", version)]
struct Arguments {
    /// Run only this seed
    #[arg(long, conflicts_with = "seeds")]
    seed: Option<u64>,
    /// Run these seeds, without the last one
    #[arg(long, value_name = "A..B", default_value = "0..200")]
    seeds: String,
    /// Print the log of the run
    #[arg(long, requires = "seed")]
    trace: bool,
    /// Also print the log messages of the brokers
    #[arg(long, requires = "trace")]
    logs: bool,
    /// Give the brokers an error that the checkers must find: early-acknowledgement, swapped-end,
    /// accepted-release, released-accept
    #[arg(long, value_name = "NAME", requires = "seed", value_parser = parse_defect)]
    defect: Option<Defect>,
    /// Turn a feature on, or set a choice or a setting
    #[arg(long, value_name = "NAME[=VALUE]", value_delimiter = ',')]
    with: Vec<String>,
    /// Turn a feature off, or leave a setting at its default. A name that ends with * is a prefix
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    without: Vec<String>,
    /// Turn off all features and settings that the seed's first error does not need, and list the
    /// others
    #[arg(long, requires = "seed")]
    shrink: bool,
    /// Run each seed again without the features that Java's client lacks, such as growing batches,
    /// and count how often they help or hurt
    #[arg(long, conflicts_with = "seed")]
    compare: bool,
    /// Start no further seed after one has failed
    #[arg(long)]
    fail_fast: bool,
    /// Count the visits of the rare branches in client and broker, and name those without a visit
    #[arg(long, conflicts_with = "logs")]
    branches: bool,
    /// End with an error when one seed runs for this many seconds of real time
    #[arg(long, value_name = "SECONDS", default_value_t = 300)]
    hang_timeout: u64,
    /// The number of seeds to run in parallel
    #[arg(long, default_value_t = 1)]
    jobs: usize,
}

fn main() -> Result<ExitCode> {
    let arguments = Arguments::parse();
    if arguments.logs {
        tracing_subscriber::fmt()
            .with_env_filter(tracing_subscriber::EnvFilter::new(
                "milena_broker=debug,milena_storage=debug,milena_core=debug",
            ))
            .without_time()
            .with_writer(std::io::stdout)
            .init();
    }
    let branches = arguments.branches.then(BranchCounter::default);
    if let Some(branches) = &branches {
        tracing::subscriber::set_global_default(
            tracing_subscriber::registry().with(branches.clone()),
        )?;
    }
    count_panics();
    std::thread::spawn(move || end_at_hang(Duration::from_secs(arguments.hang_timeout)));
    let mut forced = Forced::default();
    arguments.without.iter().for_each(|name| forced.turn_off(name));
    arguments.with.iter().for_each(|choice| forced.turn_on(choice));
    let options = Options { forced, defect: arguments.defect, ..Options::default() };
    let failed = match arguments.seed {
        Some(seed) => {
            let trace = if arguments.trace { TraceMode::Print } else { TraceMode::Hash };
            let options = if arguments.shrink { shrink(seed, options) } else { options };
            let report = run(seed, Options { trace, ..options });
            summarise(&report)?;
            if arguments.shrink || arguments.trace {
                let choices = report.choices.iter().map(|(name, value)| format!("{name}={value}"));
                writeln!(
                    std::io::stdout(),
                    "  its world: --without '*' --with '{}'",
                    choices.collect::<Vec<_>>().join(",")
                )?;
            }
            usize::from(!report.violations.is_empty())
        }
        None => play_all(parse_range(&arguments.seeds)?, &options, &arguments)?,
    };
    if let Some(branches) = branches {
        branches.report(&mut std::io::stdout())?;
    }
    Ok(if failed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn run(seed: u64, options: Options) -> Report {
    RUNNING.lock().insert(seed, Instant::now());
    let report = milena_sim::run(seed, options);
    RUNNING.lock().remove(&seed);
    report
}

/// Ends the process when a seed hangs. Virtual time cannot end an endless loop or a deadlock,
/// because it stands still then.
fn end_at_hang(timeout: Duration) {
    loop {
        std::thread::sleep(Duration::from_secs(1));
        if let Some((seed, _)) =
            RUNNING.lock().iter().find(|(_, started)| started.elapsed() > timeout)
        {
            // Avoid standard output, because the hanging thread may be holding its lock.
            let _unread = writeln!(
                std::io::stderr(),
                "seed {seed} hangs: it has not ended after {timeout:?} of real time"
            );
            std::process::exit(2);
        }
    }
}

/// Turns off as many choices as possible, as long as the run has the same kind of error. Tries
/// large groups of choices first.
fn shrink(seed: u64, mut options: Options) -> Options {
    let mut report = run(seed, options.clone());
    let Some(wanted) = report.violations.first().map(|violation| kind(violation)) else {
        return options;
    };
    let mut group_size = report.choices.len();
    while group_size > 1 {
        group_size = group_size.div_ceil(3);
        let names: Vec<String> = report.choices.keys().cloned().collect();
        for group in names.chunks(group_size) {
            let mut smaller = options.clone();
            group.iter().for_each(|name| smaller.forced.turn_off(name));
            let tried = run(seed, smaller.clone());
            if tried.violations.iter().any(|violation| kind(violation) == wanted) {
                options = smaller;
                report = tried;
            }
        }
    }
    options
}

/// The kind of an error: its text up to the first colon, without numbers.
fn kind(violation: &str) -> String {
    violation
        .chars()
        .take_while(|letter| *letter != ':')
        .filter(|letter| !letter.is_ascii_digit())
        .collect()
}

fn parse_defect(name: &str) -> Result<Defect, String> {
    match name {
        "early-acknowledgement" => Ok(Defect::EarlyAcknowledgement),
        "swapped-end" => Ok(Defect::SwappedEnd),
        "accepted-release" => Ok(Defect::MistakenAcknowledgement(Release, Accept)),
        "released-accept" => Ok(Defect::MistakenAcknowledgement(Accept, Release)),
        _ => Err("unknown defect: --help lists the names".to_owned()),
    }
}

fn parse_range(text: &str) -> Result<Range<u64>> {
    let (first, last) =
        text.split_once("..").context("--seeds wants a range, for instance 0..200")?;
    let range = first.parse()?..last.parse()?;
    if range.is_empty() {
        bail!("--seeds {text} is empty");
    }
    Ok(range)
}

fn play_all(seeds: Range<u64>, options: &Options, arguments: &Arguments) -> Result<usize> {
    let next = AtomicU64::new(seeds.start);
    let started = Instant::now();
    let failed = Mutex::new(Vec::new());
    let times = Mutex::new(Vec::new());
    let tally = Mutex::new(Tally::default());
    let coverage = Mutex::new(BTreeMap::<String, u64>::new());
    let statistics = Mutex::new(Statistics::default());
    let mut plain = options.clone();
    plain.forced.turn_on("no-inventions");
    std::thread::scope(|scope| {
        for _ in 0..arguments.jobs.max(1) {
            scope.spawn(|| {
                loop {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    if seed >= seeds.end || (arguments.fail_fast && !failed.lock().is_empty()) {
                        return;
                    }
                    let seed_started = Instant::now();
                    let report = run(seed, options.clone());
                    times.lock().push((seed_started.elapsed(), seed, report.steps));
                    if !report.violations.is_empty() {
                        let _unread = summarise(&report);
                        failed.lock().push(seed);
                    }
                    let other = arguments.compare.then(|| run(seed, plain.clone()).history);
                    statistics.lock().add(seed, &report.history, other.as_ref());
                    tally.lock().add(&report.tally);
                    for what in report.visits {
                        *coverage.lock().entry(what).or_default() += 1;
                    }
                }
            });
        }
    });
    let mut failed = failed.into_inner();
    let count = times.lock().len();
    let took = started.elapsed();
    failed.sort_unstable();
    let mut out = std::io::stdout().lock();
    for (what, seeds) in coverage.into_inner() {
        writeln!(out, "{seeds:>7} seeds: {what}")?;
    }
    write!(out, "{}{}", tally.into_inner(), statistics.into_inner())?;
    let mut times = times.into_inner();
    times.sort_unstable();
    let slowest = times
        .iter()
        .rev()
        .take(5)
        .map(|(took, seed, steps)| format!("{seed} ({took:.1?}, {steps} steps)"));
    writeln!(out, "the slowest seeds: {}", slowest.collect::<Vec<_>>().join(", "))?;
    writeln!(
        out,
        "{count} seeds in {took:.1?}, {:.0} a second",
        count as f64 / took.as_secs_f64()
    )?;
    if !failed.is_empty() {
        writeln!(out, "{} failed: {failed:?}", failed.len())?;
    }
    Ok(failed.len())
}

fn summarise(report: &Report) -> Result<()> {
    let mut out = std::io::stdout().lock();
    let history = &report.history;
    writeln!(
        out,
        "seed {}: {} records sent, {} read, {:?} of virtual time, {} steps, history {:016x}",
        report.seed,
        history.sent.len(),
        history.read.len() + history.share.records.len(),
        report.lasted,
        report.steps,
        report.hash
    )?;
    // Print only one error of each kind.
    let mut kinds = BTreeMap::new();
    for violation in &report.violations {
        kinds.entry(kind(violation)).or_insert((violation, 0)).1 += 1;
    }
    for (violation, count) in kinds.into_values() {
        let others = if count > 1 { format!(" (and {} more)", count - 1) } else { String::new() };
        writeln!(out, "  {violation:.1500}{others}")?;
    }
    Ok(())
}
