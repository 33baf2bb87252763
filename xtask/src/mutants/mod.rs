//! `cargo xtask mutants`: plants random defects, and prints those that no test finds.
//!
//! cargo-mutants lists the mutants. It would compile each one, which takes minutes. Here one build has all of them, each behind a
//! switch ([`schemata`]). A first run without a mutant records which switches each test reaches. A mutant then gets only those tests,
//! the quickest first, until one fails.

#![allow(clippy::print_stdout, reason = "the command prints its results")]

mod mutant;
mod runner;
mod schemata;
mod scratch;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Result, ensure};
use serde::{Deserialize, Serialize};

use self::mutant::{Mutant, MutantId};
use self::runner::{Baseline, Outcome, Test};
use crate::source;

#[derive(clap::Args)]
pub(crate) struct Args {
    /// How many mutants to draw. A third of them is in the core.
    #[arg(long, default_value_t = 60)]
    count: usize,
    /// Selects the mutants.
    #[arg(long, default_value_t = 0)]
    seed: u64,
    /// Tests these mutants instead of random ones.
    #[arg(long, value_name = "ID,ID", value_delimiter = ',')]
    only: Vec<MutantId>,
    /// A mutant survives if it passes its quickest tests for this many seconds.
    #[arg(long, default_value_t = 120)]
    seconds: u64,
    /// How many seeds of the simulation count as tests.
    #[arg(long, default_value_t = 20)]
    sim_seeds: u64,
    /// Keeps what the last run has learned, and records only tests that are new or have failed. Use it after adding tests.
    #[arg(long)]
    reuse: bool,
    /// How many tests run at the same time.
    #[arg(long, default_value_t = 2)]
    jobs: usize,
}

/// What `--reuse` keeps.
#[derive(Default, Deserialize, Serialize)]
struct Cache {
    unviable: BTreeSet<MutantId>,
    baselines: BTreeMap<String, Baseline>,
}

/// Tests the mutants, and prints each result and the sums for each crate.
///
/// # Errors
/// If a mutant survives, or cargo-mutants or the build fails.
pub(crate) fn run(args: &Args) -> Result<()> {
    let directory = source::root().join("target/mutants");
    std::fs::create_dir_all(&directory)?;
    let cache_file = directory.join("cache.json");
    let mut cache: Cache =
        if args.reuse { serde_json::from_slice(&std::fs::read(&cache_file)?)? } else { Cache::default() };

    let mut mutants = mutant::list(&source::root())?;
    let build = scratch::build(&directory.join("tree"), &mutants, &mut cache.unviable);
    std::fs::write(&cache_file, serde_json::to_vec(&cache)?)?;
    let build = build?;
    println!("{} of {} mutants compile", build.viable.len(), mutants.len());
    mutants.retain(|mutant| build.viable.contains(&mutant.id));

    let mut tests = Vec::new();
    for program in &build.programs {
        tests.extend(runner::list(program, args.sim_seeds)?);
    }
    cache.baselines.retain(|_, baseline| baseline.has_passed);
    let new: Vec<&Test<'_>> = tests.iter().filter(|test| !cache.baselines.contains_key(&test.name)).collect();
    println!("recording what {} tests reach", new.len());
    let baseline = |test: &&Test<'_>| Ok((test.name.clone(), test.baseline(&directory)?));
    cache.baselines.extend(in_parallel(&new, args.jobs, baseline)?);
    std::fs::write(&cache_file, serde_json::to_vec(&cache)?)?;
    let (mut tests, failed): (Vec<_>, Vec<_>) =
        tests.iter().map(|test| (test, &cache.baselines[&test.name])).partition(|(_, it)| it.has_passed);
    for (test, _) in failed {
        println!("not used, because it fails without a mutant: {}", test.name);
    }
    tests.sort_by_key(|(_, baseline)| baseline.duration);
    let lines: Vec<String> = mutants.iter().map(|it| format!("{:7} {}\n", it.id, it.name)).collect();
    std::fs::write(directory.join("all.txt"), lines.concat())?;
    write_unreached(&directory.join("unreached.txt"), &mutants, &tests)?;

    let time_limit = Duration::from_secs(args.seconds);
    let judge = |mutant: &&Mutant| Ok((mutant.package.clone(), is_caught(mutant, &tests, time_limit)?));
    let results = in_parallel(&draw(&mutants, args), args.jobs, judge)?;
    for package in results.iter().map(|(package, _)| package).collect::<BTreeSet<_>>() {
        let count = |is_caught| results.iter().filter(|it| it.0 == *package && it.1 == is_caught).count();
        println!("{package}: {} caught, {} survived", count(true), count(false));
    }
    ensure!(results.iter().all(|it| it.1), "each survivor needs a test, unless it changes no behaviour");
    Ok(())
}

fn draw<'a>(mutants: &'a [Mutant], args: &Args) -> Vec<&'a Mutant> {
    if !args.only.is_empty() {
        return mutants.iter().filter(|mutant| args.only.contains(&mutant.id)).collect();
    }
    let mut shuffled: Vec<&Mutant> = mutants.iter().collect();
    shuffled.sort_by_key(|mutant| mutant::hash((args.seed, mutant.id)));
    let (core, others): (Vec<_>, Vec<_>) = shuffled.into_iter().partition(|it| it.package == "milena-core");
    core.into_iter()
        .take(args.count / 3)
        .chain(others.into_iter().take(args.count - args.count / 3))
        .collect()
}

/// Runs the tests that reach the mutant, those of its own module and crate first, and prints the result.
fn is_caught(mutant: &Mutant, tests: &[(&Test<'_>, &Baseline)], time_limit: Duration) -> Result<bool> {
    let mut reaching: Vec<_> = tests.iter().filter(|(_, it)| it.reached.contains(&mutant.id)).collect();
    let (total, mut spent) = (reaching.len(), Duration::ZERO);
    let folder = mutant.file.rsplit('/').nth(1).unwrap_or_default();
    let module = Path::new(&mutant.file).file_stem().unwrap_or_default().to_string_lossy();
    let module = if module == "mod" { folder } else { &module };
    reaching.sort_by_key(|(test, _)| (test.program.package != mutant.package, !test.name.contains(module)));
    reaching.retain(|(_, baseline)| {
        let fits = spent + baseline.duration <= time_limit;
        spent += baseline.duration * u32::from(fits);
        fits
    });
    for (test, baseline) in &reaching {
        let outcome = test.run_with(mutant.id, baseline)?;
        if outcome != Outcome::Passed {
            println!("caught   {:7} {} ({outcome:?}: {})", mutant.id, mutant.name, test.name);
            return Ok(true);
        }
    }
    println!("SURVIVED {:7} {} ({} of {total} tests ran)", mutant.id, mutant.name, reaching.len());
    Ok(false)
}

/// Lists all mutants that no test reaches, also those that are not drawn. They show where tests are missing.
fn write_unreached(file: &Path, mutants: &[Mutant], tests: &[(&Test<'_>, &Baseline)]) -> Result<()> {
    let is_unreached = |mutant: &&Mutant| !tests.iter().any(|(_, it)| it.reached.contains(&mutant.id));
    let lines: Vec<String> = mutants
        .iter()
        .filter(is_unreached)
        .map(|mutant| format!("{:7} {}\n", mutant.id, mutant.name))
        .collect();
    println!("no test reaches the {} mutants in {}", lines.len(), file.display());
    Ok(std::fs::write(file, lines.concat())?)
}

/// Returns the results of `work` for all items, in any order.
fn in_parallel<T: Sync, R: Send>(
    items: &[T],
    jobs: usize,
    work: impl Fn(&T) -> Result<R> + Sync,
) -> Result<Vec<R>> {
    let next = AtomicUsize::new(0);
    let (sender, results) = std::sync::mpsc::channel();
    std::thread::scope(|scope| {
        for _ in 0..jobs.max(1) {
            scope.spawn(|| {
                while let Some(item) = items.get(next.fetch_add(1, Ordering::Relaxed)) {
                    let _never_closed = sender.send(work(item));
                }
            });
        }
    });
    results.try_iter().collect()
}
