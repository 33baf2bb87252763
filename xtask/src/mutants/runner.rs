//! Runs single tests, each in its own process, with or without a mutant.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::Result;
use serde::{Deserialize, Serialize};

use super::mutant::{MutantId, hash};
use super::scratch::Program;

/// A test that needs longer without a mutant is not used.
const BASELINE_TIMEOUT: Duration = Duration::from_secs(300);
/// A test hangs if it needs `HANG_FACTOR` times its usual time, and `HANG_MARGIN` more.
const HANG_FACTOR: u32 = 4;
const HANG_MARGIN: Duration = Duration::from_secs(15);

/// One test, or one seed of the simulation.
pub(super) struct Test<'a> {
    pub(super) name: String,
    pub(super) program: &'a Program,
    arguments: [String; 2],
}

/// What a test does without a mutant.
#[derive(Deserialize, Serialize)]
pub(super) struct Baseline {
    pub(super) has_passed: bool,
    pub(super) duration: Duration,
    pub(super) reached: BTreeSet<MutantId>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Outcome {
    Passed,
    Failed,
    Hung,
}

/// Returns the tests of a program, or the first `seeds` seeds if it is the simulation.
pub(super) fn list(program: &Program, seeds: u64) -> Result<Vec<Test<'_>>> {
    let test = |option: &str, name: &str| Test {
        name: format!("{} {} {name}", program.package, program.target),
        program,
        arguments: [option.to_owned(), name.to_owned()],
    };
    if program.is_simulation() {
        return Ok((0..seeds).map(|seed| test("--seed", &seed.to_string())).collect());
    }
    let names = String::from_utf8(Command::new(&program.path).arg("--list").output()?.stdout)?;
    Ok(names
        .lines()
        .filter_map(|line| line.strip_suffix(": test"))
        .map(|name| test("--exact", name))
        .collect())
}

impl Test<'_> {
    /// Runs the test without a mutant. `directory` is for a temporary file.
    pub(super) fn baseline(&self, directory: &Path) -> Result<Baseline> {
        let file = directory.join(format!("reached-{}", hash(&self.name)));
        std::fs::write(&file, [])?;
        let (outcome, duration) =
            wait(self.command().env("MILENA_MUTANTS_REACHED", &file), BASELINE_TIMEOUT)?;
        let reached = std::fs::read(&file)?.as_chunks().0.iter().copied().map(u32::from_le_bytes).collect();
        std::fs::remove_file(file)?;
        Ok(Baseline { has_passed: outcome == Outcome::Passed, duration, reached })
    }

    /// Runs the test with a mutant. A failure counts only if it repeats, and if the test still passes without the mutant.
    pub(super) fn run_with(&self, id: MutantId, baseline: &Baseline) -> Result<Outcome> {
        let timeout = baseline.duration * HANG_FACTOR + HANG_MARGIN;
        let mutated = || wait(self.command().env("MILENA_MUTANT", id.to_string()), timeout);
        let (outcome, _) = mutated()?;
        if outcome == Outcome::Passed || mutated()?.0 == Outcome::Passed {
            return Ok(Outcome::Passed);
        }
        // The short timeout shows whether the machine has become slow.
        let (control, _) = wait(&mut self.command(), timeout / 2)?;
        Ok(if control == Outcome::Passed { outcome } else { Outcome::Passed })
    }

    fn command(&self) -> Command {
        let mut command = Command::new(&self.program.path);
        command.args(&self.arguments).current_dir(&self.program.directory);
        // The smallest failing case is of no interest, and its search could look like a hang.
        command.env("PROPTEST_MAX_SHRINK_ITERS", "0");
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        command
    }
}

fn wait(command: &mut Command, timeout: Duration) -> Result<(Outcome, Duration)> {
    let started_at = Instant::now();
    let mut child = command.spawn()?;
    while started_at.elapsed() < timeout {
        if let Some(status) = child.try_wait()? {
            return Ok((
                if status.success() { Outcome::Passed } else { Outcome::Failed },
                started_at.elapsed(),
            ));
        }
        std::thread::sleep(Duration::from_millis(2) + started_at.elapsed() / 50);
    }
    child.kill()?;
    child.wait()?;
    Ok((Outcome::Hung, timeout))
}
