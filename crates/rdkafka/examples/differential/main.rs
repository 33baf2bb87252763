//! The differential test: runs random scripts with librdkafka and with this package, and compares
//! what a program can observe.
//!
//! docs/dev/differential.md explains the scripts and the commands. Start reading at
//! [`ClientPair::judge`].

#![allow(clippy::print_stdout, reason = "a command")]

mod cluster;
mod comparison;
mod generator;
mod interpreter;
mod listed;
mod runner;
#[cfg(test)]
mod tests;
mod transcript;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::{fs, thread};

use anyhow::{Context, Result, ensure};
use clap::{Parser, Subcommand};
use parking_lot::Mutex;

use crate::comparison::{Comparison, compare};
use crate::runner::ScriptRunner;
use crate::transcript::Transcript;

/// Compares the rdkafka package with librdkafka
#[derive(Parser)]
struct Arguments {
    #[command(subcommand)]
    action: DifferentialAction,
    /// The number of scripts that run at the same time
    #[arg(long, global = true, default_value = "24")]
    jobs: std::num::NonZeroUsize,
    /// How often librdkafka repeats a script that differs, to show whether its own result depends
    /// on timing
    #[arg(long, global = true, default_value_t = 5)]
    repeats: usize,
    /// Compare librdkafka with itself
    #[arg(long, global = true)]
    against_itself: bool,
    /// A build of interop/clients/rdkafka [default: build it]
    #[arg(long, global = true, value_name = "PROGRAM")]
    librdkafka: Option<PathBuf>,
}

#[derive(Subcommand)]
enum DifferentialAction {
    /// Run the scripts of some seeds, and write both transcripts of those that differ to
    /// target/differential
    Seeds {
        first: u64,
        count: u64,
        /// Only the scripts that contain this text
        #[arg(long, default_value = "")]
        with: String,
    },
    /// Remove lines from a script for as long as it differs, and print the rest
    Shrink { file: PathBuf },
    /// Write librdkafka's observations into scripts
    Record { files: Vec<PathBuf> },
}

fn main() -> Result<()> {
    let Arguments { action, jobs, repeats, against_itself, librdkafka } = Arguments::parse();
    let reference = match librdkafka {
        Some(program) => ScriptRunner::Librdkafka(program),
        None => ScriptRunner::build_librdkafka()?,
    };
    let candidate = if against_itself { reference.clone() } else { ScriptRunner::Package };
    let pair = ClientPair { reference, candidate, jobs: jobs.get(), repeats };
    match action {
        DifferentialAction::Seeds { first, count, with } => {
            let is_selected = |seed: &u64| generator::generate(*seed).join("\n").contains(&with);
            pair.run_seeds(&Vec::from_iter((first..first + count).filter(is_selected)))
        }
        DifferentialAction::Shrink { file } => {
            pair.shrink(Transcript::parse(&read_file(&file)?)?.script())
        }
        DifferentialAction::Record { files } => {
            in_parallel(&files, pair.jobs, |file| pair.record(file)).map(drop)
        }
    }
}

/// The two clients that are compared.
struct ClientPair {
    reference: ScriptRunner,
    candidate: ScriptRunner,
    jobs: usize,
    repeats: usize,
}

struct ScriptVerdict {
    expected: Transcript,
    actual: Transcript,
    comparison: Comparison,
    /// Whether librdkafka has contradicted its own first run.
    depends_on_timing: bool,
}

impl ClientPair {
    /// Checks that the candidate does something that librdkafka can do.
    ///
    /// Where librdkafka has a race, each of its outcomes is acceptable, so it gets several runs.
    /// The candidate gets only one: a rare outcome of the package that librdkafka never has is
    /// exactly what this test looks for.
    fn judge(&self, script: &[String]) -> Result<ScriptVerdict> {
        let expected = self.reference.run(script)?;
        let actual = self.candidate.run(script)?;
        let comparison = compare(&expected, &actual);
        let mut verdict = ScriptVerdict { expected, actual, comparison, depends_on_timing: false };
        for _ in 0..self.repeats {
            let Some(difference) = &verdict.comparison.unlisted else { break };
            let expected = self.reference.run(script)?;
            let comparison = compare(&expected, &verdict.actual);
            verdict.depends_on_timing |= expected != verdict.expected;
            if comparison.unlisted.as_ref().is_none_or(|other| other.step > difference.step) {
                verdict.expected = expected;
                verdict.comparison = comparison;
            }
        }
        Ok(verdict)
    }

    fn run_seeds(&self, seeds: &[u64]) -> Result<()> {
        let folder = Path::new("target/differential");
        fs::create_dir_all(folder)?;
        let verdicts = in_parallel(seeds, self.jobs, |seed| {
            let verdict =
                self.judge(&generator::generate(*seed)).with_context(|| format!("seed {seed}"))?;
            if let Some(difference) = &verdict.comparison.unlisted {
                let remark = if verdict.depends_on_timing { " (librdkafka varies)" } else { "" };
                println!("seed {seed}{remark}: {difference}");
                fs::write(folder.join(format!("{seed}.expected")), verdict.expected.to_string())?;
                fs::write(folder.join(format!("{seed}.actual")), verdict.actual.to_string())?;
            }
            Ok(verdict)
        })?;
        let total = |count: fn(&ScriptVerdict) -> usize| verdicts.iter().map(count).sum::<usize>();
        let mut listed = BTreeMap::<_, usize>::new();
        for name in verdicts.iter().flat_map(|verdict| &verdict.comparison.listed) {
            *listed.entry(name).or_default() += 1;
        }
        println!("{:>6} scripts", verdicts.len());
        println!(
            "{:>6} of their {} steps were compared",
            total(|verdict| verdict.comparison.compared_steps),
            total(|verdict| verdict.actual.0.len())
        );
        println!(
            "{:>6} scripts in which librdkafka differed from itself",
            total(|verdict| verdict.depends_on_timing.into())
        );
        for (name, count) in listed {
            println!("{count:>6} scripts with the listed difference \"{name}\"");
        }
        let failed = total(|verdict| verdict.comparison.unlisted.is_some().into());
        ensure!(
            failed == 0,
            "{failed} scripts have an unlisted difference: see {}",
            folder.display()
        );
        Ok(())
    }

    fn shrink(&self, mut script: Vec<String>) -> Result<()> {
        let difference = self
            .judge(&script)?
            .comparison
            .unlisted
            .context("the script shows no unlisted difference")?;
        script.truncate(difference.step + 1);
        let differs_without = |script: &[String], index: usize| {
            let verdict = self.judge(&[&script[..index], &script[index + 1..]].concat())?;
            Ok(!verdict.depends_on_timing
                && verdict
                    .comparison
                    .unlisted
                    .is_some_and(|other| other.subject == difference.subject))
        };
        loop {
            // Scripts mostly wait, so all lines are tried at once. Two lines may each be needless
            // only while the other one is there.
            let is_needless = in_parallel(&Vec::from_iter(0..script.len()), self.jobs, |index| {
                differs_without(&script, *index)
            })?;
            let mut needless = (0..script.len()).rev().filter(|index| is_needless[*index]);
            let Some(last) = needless.next() else { break };
            script.remove(last);
            for index in needless {
                if differs_without(&script, index)? {
                    script.remove(index);
                }
            }
        }
        println!(
            "# librdkafka\n{}\n# the package\n{}",
            self.reference.run(&script)?,
            self.candidate.run(&script)?
        );
        Ok(())
    }

    fn record(&self, file: &Path) -> Result<()> {
        let text = read_file(file)?;
        let script = Transcript::parse(&text)?.script();
        let transcript = self.reference.run(&script)?;
        for _ in 0..self.repeats {
            let other = self.reference.run(&script)?;
            ensure!(
                other == transcript,
                "{} depends on timing:\n{transcript}\n{other}",
                file.display()
            );
        }
        let comments: String =
            text.split_inclusive('\n').filter(|line| line.starts_with('#')).collect();
        Ok(fs::write(file, format!("{comments}{transcript}"))?)
    }
}

fn read_file(file: &Path) -> Result<String> {
    fs::read_to_string(file).with_context(|| format!("cannot read {}", file.display()))
}

/// Returns the results in the order of the items.
fn in_parallel<T: Sync, R: Send>(
    items: &[T],
    jobs: usize,
    work: impl Fn(&T) -> Result<R> + Sync,
) -> Result<Vec<R>> {
    let next_index = AtomicUsize::new(0);
    let results = Mutex::new(BTreeMap::new());
    thread::scope(|scope| {
        for _ in 0..jobs {
            scope.spawn(|| {
                loop {
                    let index = next_index.fetch_add(1, Ordering::Relaxed);
                    let Some(item) = items.get(index) else { break };
                    let result = work(item);
                    results.lock().insert(index, result);
                }
            });
        }
    });
    results.into_inner().into_values().collect()
}
