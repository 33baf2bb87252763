//! Runs all long checks on the current commit, and writes a report to `target/qualify`.
//!
//! The checks are ordinary commands, which `steps` lists. Together they take hours, so each step is
//! divided into parts, and the results are saved after each part. An interrupted run continues with
//! the part that it had not finished. Each step has a file of its own, so several processes can run
//! different steps side by side.
//!
//! An [`Attempt`] is one run of a step on one version of the code. Attempts are never deleted or
//! overwritten, so repeating a step until it passes does not hide its earlier failures.

#![allow(clippy::print_stdout, reason = "the command prints its results")]

mod attempt;
mod report;
mod steps;
#[cfg(test)]
#[cfg(unix)]
mod tests;

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Instant, SystemTime};

use anyhow::{Context as _, Result, ensure};

use self::attempt::{Attempt, Outcome, PartResult};
use self::steps::{Part, Parts, STEPS, Step};
use crate::source;

/// The results, the logs and the report.
const FOLDER: &str = "target/qualify";
const REPORT: &str = "target/qualify/report.md";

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
    /// Write the report from the saved results, and run nothing.
    #[arg(long)]
    render: bool,
}

pub(crate) fn run(args: &Args) -> Result<()> {
    Qualification { root: source::root(), steps: STEPS }.run(args)
}

struct Qualification {
    root: PathBuf,
    steps: &'static [Step],
}

impl Qualification {
    fn run(&self, args: &Args) -> Result<()> {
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
        std::fs::create_dir_all(self.root.join(FOLDER))?;
        self.write_report()?;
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
            "these steps have not passed: {}. See {REPORT}, and the logs beside it",
            failed.join(", ")
        );
        Ok(())
    }

    fn run_step(&self, step: &Step, again: bool) -> Result<()> {
        let mut attempts = self.load(step)?;
        if again || !self.can_continue(attempts.last())? {
            attempts.push(self.new_attempt(step, attempts.last())?);
        }
        let index = attempts.len() - 1;
        let parts = step.parts(attempts[index].seeds.start);
        let remaining = parts.get(attempts[index].results.len()..).unwrap_or_default();
        if !remaining.is_empty() {
            self.ensure_unchanged(&attempts[index].commit)?;
            println!("{}: preparing", step.name);
            let is_prepared = self.shell(step.preparation).status()?.success();
            ensure!(
                is_prepared,
                "`{}` has failed. Install what it needs, and run again",
                step.preparation
            );
        }
        for part in remaining {
            let result = self.run_part(step, part)?;
            self.ensure_unchanged(&attempts[index].commit)?;
            println!(
                "{} {}: {} after {} s. {}",
                step.name, part.name, result.outcome, result.seconds, result.summary
            );
            attempts[index].results.push(result);
            self.replace_file(&self.results_of(step), &serde_json::to_string(&attempts)?)?;
            self.write_report()?;
        }
        let failures = attempts[index].count(Outcome::Failed);
        ensure!(failures == 0, "{failures} of {} parts have failed", parts.len());
        Ok(())
    }

    /// A complete attempt stays valid after a change of the code, because only a person can tell
    /// whether the change affects it. The report lists such changes. An incomplete attempt is
    /// abandoned, so that its results never mix two versions.
    fn can_continue(&self, last: Option<&Attempt>) -> Result<bool> {
        let Some(last) = last else { return Ok(false) };
        Ok(last.results.len() >= last.part_count || self.changes_since(&last.commit)?.is_empty())
    }

    fn new_attempt(&self, step: &Step, last: Option<&Attempt>) -> Result<Attempt> {
        // Starting at the Unix time avoids the small seeds that developers use, and those of
        // earlier releases.
        let now = SystemTime::UNIX_EPOCH.elapsed()?.as_secs();
        let first_seed = last.map_or(now, |last| now.max(last.seeds.end));
        let parts = step.parts(first_seed);
        Ok(Attempt {
            commit: self.git(&["rev-parse", "--short=10", "HEAD"])?,
            seeds: first_seed..parts.last().map_or(first_seed, |part| part.seeds.end),
            part_count: parts.len(),
            results: Vec::new(),
        })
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
        Ok(PartResult {
            name: part.name.clone(),
            outcome,
            seconds: started.elapsed().as_secs(),
            summary,
        })
    }

    /// Returns whether the command has passed, and the last line of its output.
    fn run_command(&self, step: &Step, part: &Part, label: &str) -> Result<(bool, String)> {
        let folder =
            self.root.join(FOLDER).join(format!("{}-{}-{label}", step.name, part.seeds.start));
        if folder.exists() {
            std::fs::remove_dir_all(&folder)?;
        }
        std::fs::create_dir_all(&folder)?;
        let log = File::create(folder.join("output.log"))?;
        let mut command = self.shell(step.command);
        command.env("PART", &part.name).env("SCRATCH", &folder);
        command.env("SEED", part.seeds.start.to_string()).env("END", part.seeds.end.to_string());
        let status =
            command.stdout(log.try_clone()?).stderr(log).status().context("cannot run bash")?;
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
        command
            .args(["-euo", "pipefail", "-c", script])
            .current_dir(&self.root)
            .stdin(Stdio::null());
        command
            .env("MILENA", self.root.join("target/release/milena"))
            .env_remove("CARGO_TARGET_DIR");
        // The report quotes the last line of the output, which must be the error and not the end of
        // its backtrace.
        command.env("RUST_LIB_BACKTRACE", "0");
        command
    }

    fn ensure_unchanged(&self, commit: &str) -> Result<()> {
        let files = self.git(&[&["status", "--porcelain"][..], &CODE].concat())?;
        ensure!(
            files.is_empty(),
            "results must belong to a commit, so commit these changes first:\n{files}"
        );
        ensure!(
            self.changes_since(commit)?.is_empty(),
            "the code has changed during the step: run it again"
        );
        Ok(())
    }

    /// Returns a line for each commit by which the current code differs from that of `commit`.
    fn changes_since(&self, commit: &str) -> Result<String> {
        let range = format!("{commit}...HEAD");
        self.git(&[&["log", "--reverse", "--format=- `%h` %s", &range][..], &CODE].concat())
    }

    fn git(&self, arguments: &[&str]) -> Result<String> {
        let output = Command::new("git").args(arguments).current_dir(&self.root).output()?;
        ensure!(
            output.status.success(),
            "git {}: {}",
            arguments[0],
            String::from_utf8_lossy(&output.stderr)
        );
        Ok(String::from_utf8_lossy(&output.stdout).trim_end().to_owned())
    }

    fn results_of(&self, step: &Step) -> PathBuf {
        self.root.join(FOLDER).join(format!("{}.json", step.name))
    }

    /// Returns the attempts of a step, in the order in which they began.
    fn load(&self, step: &Step) -> Result<Vec<Attempt>> {
        let path = self.results_of(step);
        match std::fs::read(&path) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(Vec::new()),
            bytes => serde_json::from_slice(&bytes?)
                .with_context(|| format!("cannot read {}", path.display())),
        }
    }

    fn write_report(&self) -> Result<()> {
        let results = self
            .steps
            .iter()
            .map(|step| Ok((step, self.load(step)?)))
            .collect::<Result<Vec<_>>>()?;
        self.replace_file(
            &self.root.join(REPORT),
            &report::render(&results, |commit| self.changes_since(commit))?,
        )
    }

    /// Uses a rename, so that an interruption cannot destroy earlier results, and another process
    /// never reads half of a file.
    fn replace_file(&self, path: &Path, content: &str) -> Result<()> {
        let temporary = self.root.join(FOLDER).join(format!("{}.tmp", std::process::id()));
        std::fs::write(&temporary, content)?;
        Ok(std::fs::rename(&temporary, path)?)
    }
}
