//! Runs all long checks on the current commit, and writes their results to a page of the book.
//!
//! The checks are ordinary commands, which `steps` lists. Together they take most of a day, so each step is divided into parts, and the
//! results are saved after each part. An interrupted run continues with the part that it had not finished.
//!
//! An [`Attempt`] is one run of a step on one version of the code. Attempts are never deleted or overwritten, so repeating a step until
//! it passes does not hide its earlier failures.

#![allow(clippy::print_stdout, reason = "the command prints its results")]

mod attempt;
mod page;
mod steps;
#[cfg(test)]
#[cfg(unix)]
mod tests;

use std::fs::File;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::{Instant, SystemTime};

use anyhow::{Context as _, Result, ensure};

use self::attempt::{Attempt, Outcome, PartResult};
use self::steps::{Part, Parts, STEPS, Step};
use crate::source;

const RESULTS: &str = "docs/results/qualification.json";
const PAGE: &str = "docs/qualification.md";
const LOGS: &str = "target/qualify";

/// Selects all files except the documents, in a command of git.
const CODE: [&str; 4] = ["--", ".", ":!docs", ":!*.md"];

#[derive(clap::Args, Default)]
pub(crate) struct Args {
    /// Run only these steps.
    names: Vec<String>,
    /// Begin the named steps again with new seeds, for example after a fix that can affect them.
    #[arg(long, requires = "names")]
    again: bool,
    /// Print the steps with their commands, and run nothing.
    #[arg(long)]
    list: bool,
    /// Write the page from the saved results, and run nothing.
    #[arg(long)]
    render: bool,
}

pub(crate) fn run(args: &Args) -> Result<()> {
    Qualification::load(source::root(), STEPS)?.run(args)
}

struct Qualification {
    root: PathBuf,
    steps: &'static [Step],
    /// In the order in which they began.
    attempts: Vec<Attempt>,
}

impl Qualification {
    fn load(root: PathBuf, steps: &'static [Step]) -> Result<Self> {
        let attempts = match std::fs::read(root.join(RESULTS)) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Vec::new(),
            bytes => serde_json::from_slice(&bytes?).with_context(|| format!("cannot read {RESULTS}"))?,
        };
        Ok(Self { root, steps, attempts })
    }

    fn run(&mut self, args: &Args) -> Result<()> {
        for name in &args.names {
            ensure!(
                self.steps.iter().any(|step| step.name == name),
                "no step `{name}`: --list shows the steps"
            );
        }
        let is_selected =
            |step: &&Step| args.names.is_empty() || args.names.iter().any(|name| name == step.name);
        let selected = self.steps.iter().filter(is_selected);
        if args.list {
            selected.for_each(|step| println!("{step}"));
            return Ok(());
        }
        self.save()?;
        if args.render {
            return Ok(());
        }
        let mut failed = Vec::new();
        for step in selected {
            // A missing tool must not cost the other steps a night.
            if let Err(error) = self.run_step(step, args.again) {
                println!("{}: {error:#}", step.name);
                failed.push(step.name);
            }
        }
        ensure!(
            failed.is_empty(),
            "these steps have not passed: {}. See {PAGE} and {LOGS}",
            failed.join(", ")
        );
        Ok(())
    }

    fn run_step(&mut self, step: &Step, again: bool) -> Result<()> {
        let index = self.select_attempt(step, again)?;
        let parts = step.parts(self.attempts[index].seeds.start);
        let remaining = parts.get(self.attempts[index].results.len()..).unwrap_or_default();
        if !remaining.is_empty() {
            self.ensure_unchanged(&self.attempts[index].commit)?;
            println!("{}: preparing", step.name);
            let is_prepared = self.shell(step.preparation).status()?.success();
            ensure!(is_prepared, "`{}` has failed. Install what it needs, and run again", step.preparation);
        }
        for part in remaining {
            let result = self.run_part(step, part)?;
            self.ensure_unchanged(&self.attempts[index].commit)?;
            println!(
                "{} {}: {} after {} s. {}",
                step.name, part.name, result.outcome, result.seconds, result.summary
            );
            self.attempts[index].results.push(result);
            self.save()?;
        }
        let failures = self.attempts[index].count(Outcome::Failed);
        ensure!(failures == 0, "{failures} of {} parts have failed", parts.len());
        Ok(())
    }

    /// Returns the index of the attempt to continue, which is a new one if necessary.
    ///
    /// A complete attempt stays valid after a change of the code, because only a person can tell whether the change affects it. The page
    /// lists such changes. An incomplete attempt is abandoned, so that its results never mix two versions.
    fn select_attempt(&mut self, step: &Step, again: bool) -> Result<usize> {
        if !again && let Some(index) = self.attempts.iter().rposition(|attempt| attempt.step == step.name) {
            let last = &self.attempts[index];
            if last.results.len() >= last.part_count || self.changes_since(&last.commit)?.is_empty() {
                return Ok(index);
            }
        }
        // Starting at the Unix time avoids the small seeds that developers use, and those of earlier releases.
        let now = SystemTime::UNIX_EPOCH.elapsed()?.as_secs();
        let first_seed = self.attempts.iter().map(|attempt| attempt.seeds.end).fold(now, u64::max);
        let parts = step.parts(first_seed);
        self.attempts.push(Attempt {
            step: step.name.to_owned(),
            commit: self.git(&["rev-parse", "--short=10", "HEAD"])?,
            seeds: first_seed..parts.last().map_or(first_seed, |part| part.seeds.end),
            part_count: parts.len(),
            results: Vec::new(),
        });
        Ok(self.attempts.len() - 1)
    }

    fn run_part(&self, step: &Step, part: &Part) -> Result<PartResult> {
        let started = Instant::now();
        let (has_passed, summary) = self.run_command(step, part, "first")?;
        let may_depend_on_timing = matches!(step.parts, Parts::Cases(_));
        let outcome = if has_passed {
            Outcome::Passed
        } else if may_depend_on_timing && self.run_command(step, part, "second")?.0 {
            Outcome::PassedWhenRepeated
        } else {
            Outcome::Failed
        };
        Ok(PartResult { name: part.name.clone(), outcome, seconds: started.elapsed().as_secs(), summary })
    }

    /// Returns whether the command has passed, and the last line of its output.
    fn run_command(&self, step: &Step, part: &Part, label: &str) -> Result<(bool, String)> {
        let folder = self.root.join(LOGS).join(format!("{}-{}-{label}", step.name, part.seeds.start));
        if folder.exists() {
            std::fs::remove_dir_all(&folder)?;
        }
        std::fs::create_dir_all(&folder)?;
        let log = File::create(folder.join("output.log"))?;
        let mut command = self.shell(step.command);
        command.env("PART", &part.name).env("SCRATCH", &folder);
        command.env("SEED", part.seeds.start.to_string()).env("END", part.seeds.end.to_string());
        let status = command.stdout(log.try_clone()?).stderr(log).status().context("cannot run bash")?;
        let output = std::fs::read(folder.join("output.log"))?;
        let output = String::from_utf8_lossy(&output);
        let last_line = output.trim_end().lines().next_back().unwrap_or_default();
        Ok((
            status.success(),
            format!("{:.300}", last_line.trim().replace(&*self.root.to_string_lossy(), ".")),
        ))
    }

    fn shell(&self, script: &str) -> Command {
        let mut command = Command::new("bash");
        command.args(["-euo", "pipefail", "-c", script]).current_dir(&self.root).stdin(Stdio::null());
        command.env("MILENA", self.root.join("target/release/milena")).env_remove("CARGO_TARGET_DIR");
        // The page quotes the last line of the output, which must be the error and not the end of its backtrace.
        command.env("RUST_LIB_BACKTRACE", "0");
        command
    }

    fn ensure_unchanged(&self, commit: &str) -> Result<()> {
        let files = self.git(&[&["status", "--porcelain"][..], &CODE].concat())?;
        ensure!(files.is_empty(), "results must belong to a commit, so commit these changes first:\n{files}");
        ensure!(self.changes_since(commit)?.is_empty(), "the code has changed during the step: run it again");
        Ok(())
    }

    /// Returns a line for each commit by which the current code differs from that of `commit`.
    fn changes_since(&self, commit: &str) -> Result<String> {
        let range = format!("{commit}...HEAD");
        self.git(&[&["log", "--reverse", "--format=- `%h` %s", &range][..], &CODE].concat())
    }

    fn git(&self, arguments: &[&str]) -> Result<String> {
        let output = Command::new("git").args(arguments).current_dir(&self.root).output()?;
        ensure!(output.status.success(), "git {}: {}", arguments[0], String::from_utf8_lossy(&output.stderr));
        Ok(String::from_utf8_lossy(&output.stdout).trim_end().to_owned())
    }

    fn save(&self) -> Result<()> {
        // With a rename, an interruption cannot destroy the earlier results.
        let temporary = self.root.join(RESULTS).with_extension("tmp");
        std::fs::write(&temporary, serde_json::to_string(&self.attempts)? + "\n")?;
        std::fs::rename(&temporary, self.root.join(RESULTS))?;
        let former = std::fs::read_to_string(self.root.join(PAGE)).unwrap_or_default();
        let page = page::render(&former, self.steps, &self.attempts, |commit| self.changes_since(commit))?;
        Ok(std::fs::write(self.root.join(PAGE), page)?)
    }
}
