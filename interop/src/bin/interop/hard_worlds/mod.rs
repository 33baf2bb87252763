//! `cargo run -p milena-interop -- hard-worlds [NAME...]`: plays hard worlds on a real Kafka.
//! Milena runs beside Java's client, and the rdkafka package beside librdkafka, with the same
//! settings. Prints a table, and fails where ours is worse. `--help` has the options.
//!
//! Start with `catalog`, which has the worlds. `play` leads one client through one world, and
//! librdkafka then reads the log. `history` has the record checker count the defects, and `verdict`
//! compares them. docs/dev/hard-worlds.md has the rules of that comparison.

mod catalog;
mod client;
mod cluster;
mod history;
mod play;
mod programs;
mod verdict;
mod world;

use std::collections::BTreeSet;
use std::num::NonZeroUsize;
use std::sync::{Mutex, PoisonError};
use std::thread;

use anyhow::{Context as _, Result, ensure};
use clap::Parser;

use self::client::{ClientKind, Launcher, PAIRS};
use self::cluster::{Cluster, FaultBarrier};
use self::history::Figures;
use self::play::{RunEnvironment, WorldRun};
use self::verdict::{FigurePair, Promises, Verdict};
use self::world::{ClusterKind, World};

/// Compares our clients with Java's client and librdkafka in hard worlds.
#[derive(Parser)]
struct Options {
    /// Compares only this client.
    #[arg(long, value_parser = ["milena", "drop-in"])]
    only: Option<String>,
    /// The number of comparisons that run at the same time. Each has up to eight processes, which
    /// mostly wait.
    #[arg(long, default_value = "8")]
    jobs: NonZeroUsize,
    /// Plays only the worlds with one of these texts in their name. A text with `^` before it
    /// excludes worlds.
    names: Vec<String>,
}

/// One of our clients and the client that it is compared with, in one world.
struct ComparisonCase<'a> {
    world: &'a World,
    clients: [ClientKind; 2],
    tries: Vec<FigurePair>,
    /// The test itself has failed.
    error: Option<anyhow::Error>,
}

pub(crate) fn run(arguments: &[&str]) -> Result<()> {
    if let ["--program", client, arguments @ ..] = arguments {
        return programs::run(client, arguments);
    }
    let Options { only, jobs, names } =
        Options::parse_from(["hard-worlds"].iter().chain(arguments));
    let mut worlds = catalog::worlds();
    let (excluded, included): (Vec<_>, Vec<_>) =
        names.iter().partition(|name| name.starts_with('^'));
    worlds.retain(|world| {
        included.is_empty() || included.iter().any(|name| world.name.contains(*name))
    });
    worlds.retain(|world| !excluded.iter().any(|name| world.name.contains(&name[1..])));
    let pairs =
        PAIRS.into_iter().filter(|[ours, _]| only.as_ref().is_none_or(|name| name == ours.name()));
    let cases = worlds.iter().flat_map(|world| {
        pairs.clone().map(move |clients| ComparisonCase {
            world,
            clients,
            tries: Vec::new(),
            error: None,
        })
    });
    let mut cases: Vec<_> = cases.collect();
    ensure!(!cases.is_empty(), "no world and client match {arguments:?}");
    play_all(&mut cases, jobs.get())?;

    println!(
        "\n| world |{}",
        pairs
            .map(|[ours, theirs]| format!(" {} | {} |", ours.name(), theirs.name()))
            .collect::<String>()
    );
    let rows: Vec<_> = cases.chunk_by(|one, other| one.world.name == other.world.name).collect();
    println!("|---|{}", "---|---|".repeat(rows[0].len()));
    for row in rows {
        println!(
            "| {} |{}",
            row[0].world.name,
            row.iter().map(ComparisonCase::cells).collect::<String>()
        );
    }
    let failures: Vec<String> = cases.iter().filter_map(ComparisonCase::failure).collect();
    ensure!(failures.is_empty(), "{}", failures.join("\n"));
    println!("\n{} worlds, and none in which ours is worse", worlds.len());
    Ok(())
}

fn play_all(cases: &mut [ComparisonCase<'_>], jobs: usize) -> Result<()> {
    let runtime =
        tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
    let launcher = Launcher::new()?;
    let cluster_kinds: BTreeSet<ClusterKind> =
        cases.iter().map(|case| case.world.cluster_kind).collect();
    let cluster_kinds = Vec::from_iter(cluster_kinds);
    for cluster_kinds in
        cluster_kinds.chunk_by(|one, other| one.without_fault() == other.without_fault())
    {
        let cluster = Cluster::start(cluster_kinds[0], runtime.handle().clone())?;
        for &cluster_kind in cluster_kinds {
            loop {
                let open = cases
                    .iter_mut()
                    .filter(|case| case.world.cluster_kind == cluster_kind && case.needs_try());
                // All contests of a round must meet its fault.
                let open: Vec<_> = open
                    .take(if matches!(cluster_kind, ClusterKind::Faulty(_)) {
                        jobs
                    } else {
                        usize::MAX
                    })
                    .collect();
                if open.is_empty() {
                    break;
                }
                let barrier = &FaultBarrier::default();
                play_round(
                    open,
                    jobs,
                    cluster_kind,
                    RunEnvironment { cluster: &cluster, launcher: &launcher, barrier },
                )?;
            }
        }
    }
    Ok(())
}

/// Plays one try of each contest.
fn play_round(
    cases: Vec<&mut ComparisonCase<'_>>,
    jobs: usize,
    cluster_kind: ClusterKind,
    environment: RunEnvironment<'_>,
) -> Result<()> {
    let runs = 2 * cases.len();
    let queue = Mutex::new(cases.into_iter());
    let next = || queue.lock().unwrap_or_else(PoisonError::into_inner).next();
    thread::scope(|scope| {
        for _ in 0..jobs {
            scope.spawn(|| {
                while let Some(case) = next() {
                    case.error = case.play_try(environment).err();
                    case.error.iter().for_each(|error| eprintln!("{}: {error:#}", case.world.name));
                }
            });
        }
        match cluster_kind {
            ClusterKind::Faulty(fault) => {
                environment.cluster.play_fault(fault, environment.barrier, runs)
            }
            ClusterKind::ThreeBrokers | ClusterKind::OneBroker | ClusterKind::Strict => Ok(()),
        }
    })
}

impl ComparisonCase<'_> {
    /// Both clients run at the same time, so that a busy machine slows down both.
    fn play_try(&mut self, environment: RunEnvironment<'_>) -> Result<()> {
        let world = self.world;
        let play = |client: ClientKind| {
            let result = WorldRun::play(world, client, environment).context(client.name())?;
            let remark = result.remark.map(|remark| format!(" ({remark})")).unwrap_or_default();
            let figures = describe(&result.figures);
            let kilobytes = result.figures.kilobytes;
            let name = client.name();
            let report = result.report;
            eprintln!("{:40} {name:10} {kilobytes} kB, {figures}{remark}; {report}", world.name);
            anyhow::Ok(result.figures)
        };
        let [ours, theirs] = thread::scope(|scope| {
            let runs = self.clients.map(|client| scope.spawn(move || play(client)));
            runs.map(|run| run.join().expect("a run does not panic"))
        });
        self.tries.push([ours?, theirs?]);
        if let Verdict::Worse(names) | Verdict::NeedsAnotherTry(names) = self.verdict() {
            eprintln!(
                "{:40} {:10} worse in try {}: {}",
                world.name,
                self.clients[0].name(),
                self.tries.len(),
                names.join(", ")
            );
        }
        Ok(())
    }

    fn verdict(&self) -> Verdict {
        Verdict::of(
            &self.tries,
            Promises::of(self.world, !self.clients[0].has_librdkafka_settings()),
        )
    }

    fn needs_try(&self) -> bool {
        self.error.is_none()
            && (self.tries.is_empty() || matches!(self.verdict(), Verdict::NeedsAnotherTry(_)))
    }

    fn failure(&self) -> Option<String> {
        let world = &self.world.name;
        let [ours, theirs] = self.clients.map(ClientKind::name);
        match (&self.error, self.verdict()) {
            (Some(error), _) => Some(format!("{world} could not be played: {error:#}")),
            (None, Verdict::Worse(names)) => {
                Some(format!("{world}: {ours} is worse than {theirs}: {}", names.join(", ")))
            }
            // Such a world compares nothing, for example because both programs refuse a setting.
            (None, _) if self.tries.iter().flatten().all(|figures| figures.stalled > 0) => {
                Some(format!("{world}: both {ours} and {theirs} have stalled"))
            }
            (None, _) => None,
        }
    }

    /// The figures of the last try, as two cells of a Markdown table.
    fn cells(&self) -> String {
        let Some([ours, theirs]) = self.tries.last() else { return " error | error |".to_owned() };
        let mark = if self.failure().is_some() { "**FAILED** " } else { "" };
        let tries = if self.tries.len() > 1 {
            format!(" (try {})", self.tries.len())
        } else {
            String::new()
        };
        format!(" {mark}{}{tries} | {} |", describe(ours), describe(theirs))
    }
}

fn describe(figures: &Figures) -> String {
    let Figures { lost, doubled, reordered, phantom, failed, restarts, stalled, seconds, .. } =
        *figures;
    let defects = [
        (lost, "lost"),
        (doubled, "doubled"),
        (reordered, "reordered"),
        (phantom, "phantom"),
        (figures.redelivered, "redelivered after a session timeout"),
        (failed, "failed"),
        (restarts, "fatal"),
        (stalled, "stall"),
    ];
    let defects = defects
        .iter()
        .filter(|(count, _)| *count > 0)
        .map(|(count, name)| format!(", {count} {name}"));
    format!("{seconds} s{}", defects.collect::<String>())
}
