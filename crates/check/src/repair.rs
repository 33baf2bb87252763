//! [`PendingRepair`]: makes sure that `--repair` follows `--break`, however a run ends.

use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::time::sleep;

use super::process::{ChildProcess, Environment, Output};
use super::setup::Setup;
use crate::error::usage_error;
use crate::os::ExitGuard;

/// The time in which a database notices that the program is gone, and runs a statement of `--break`
/// that has waited for its locks.
const LATE_BREAK_TIME: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The duty to run `--repair`. If the run is cancelled, for example by Ctrl-C, dropping this runs
/// the command, and blocks until it ends.
///
/// A run that ends early repairs only after its program has stopped. Suppose that `--break` renames
/// a table, but waits for a lock that the program holds. Killing the command does not withdraw its
/// statement. An immediate repair would find nothing to do, and the table would be renamed as soon
/// as the program ends.
pub(super) struct PendingRepair<'a> {
    setup: &'a Setup,
    environment: &'a Environment,
    /// Set while the repair is due. It repairs if the check itself is killed.
    guard: Mutex<Option<ExitGuard>>,
}

impl<'a> PendingRepair<'a> {
    pub(super) fn new(setup: &'a Setup, environment: &'a Environment) -> Self {
        Self { setup, environment, guard: Mutex::default() }
    }

    fn script(&self) -> &str {
        self.setup.args.repair_script.as_deref().unwrap_or_default()
    }

    pub(super) fn make_due(&self) {
        *self.guard.lock() = Some(ExitGuard::for_command(&self.environment.shell(self.script())));
    }

    fn is_due(&self) -> bool {
        self.guard.lock().is_some()
    }

    /// Repairs if the run has ended with an error before it could. The program must have stopped.
    pub(super) async fn finish(&self) -> anyhow::Result<()> {
        if self.is_due() {
            sleep(LATE_BREAK_TIME).await;
            self.run().await?;
        }
        Ok(())
    }

    /// A failure ends the whole check, because each later run would blame the program for a
    /// dependency that is still broken.
    pub(super) async fn run(&self) -> anyhow::Result<()> {
        let repaired = self.setup.run_script("--repair", self.script(), self.environment).await;
        *self.guard.lock() = None;
        match repaired {
            Ok(_) => Ok(()),
            Err(error) => Err(usage_error(format!(
                "the dependency may still be broken: {}",
                self.setup.printer.describe(&error)
            ))),
        }
    }

    /// Returns whether the command has succeeded.
    fn run_blocking(&self) -> bool {
        let output = Output::tail_only(None);
        let Ok(mut child) =
            ChildProcess::spawn(self.environment.shell(self.script()), &output, &output)
        else {
            return false;
        };

        let started_at = Instant::now();
        while !child.has_ended() && started_at.elapsed() < self.setup.args.timeout {
            std::thread::sleep(POLL_INTERVAL);
        }
        child.exit_status().is_some_and(|status| status.success())
    }
}

impl Drop for PendingRepair<'_> {
    fn drop(&mut self) {
        if !self.is_due() {
            return;
        }

        std::thread::sleep(LATE_BREAK_TIME);
        if !self.run_blocking() {
            self.setup
                .printer
                .say("the dependency may still be broken: --repair failed, so run it by hand");
        }
    }
}
