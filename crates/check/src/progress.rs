//! [`Progress`]: tells the user what a check is doing, on a terminal and in the log of a CI system.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::time::Duration;

use indicatif::{FormattedDuration, ProgressBar, ProgressStyle};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};

use super::secrets::Secrets;
use crate::printer::Printer;

/// The longest silence without a terminal. CI systems end a job that prints nothing for some
/// minutes.
const MAX_SILENCE: Duration = Duration::from_secs(30);

/// Something that may be wrong with the set-up, although the check cannot be sure yet. Each is
/// printed only once.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Notice {
    NotAtWork,
    ObserveFails,
    NoResult,
    SlowInput,
}

pub(super) struct Progress {
    bar: ProgressBar,
    printer: &'static dyn Printer,
    secrets: Secrets,
    printed_at: Mutex<Instant>,
    printed_notices: Mutex<BTreeSet<Notice>>,
}

impl Progress {
    pub(super) fn start(printer: &'static dyn Printer, secrets: Secrets) -> anyhow::Result<Self> {
        let style = ProgressStyle::with_template("{spinner} {elapsed}{prefix}; {wide_msg}")?;
        let bar = ProgressBar::new_spinner().with_style(style);
        bar.enable_steady_tick(Duration::from_millis(200));
        Ok(Self {
            bar,
            printer,
            secrets,
            printed_at: Instant::now().into(),
            printed_notices: Mutex::default(),
        })
    }

    pub(super) fn has_terminal(&self) -> bool {
        !self.bar.is_hidden()
    }

    /// Shows what a run is waiting for. The state must not contain text of the program.
    pub(super) fn show_run(&self, run: &str, state: &str) {
        self.bar.set_message(format!("{run}: {state}"));
    }

    /// Shows how far the whole check is.
    pub(super) fn show_total(&self, text: &str) {
        self.bar.set_prefix(format!(", {text}"));
    }

    /// Prints a part of the report to standard output.
    pub(super) fn print(&self, text: &str) -> anyhow::Result<()> {
        *self.printed_at.lock() = Instant::now();
        self.bar.suspend(|| self.printer.print(text))
    }

    /// Prints a line to standard error.
    pub(super) fn say(&self, text: &str) {
        *self.printed_at.lock() = Instant::now();
        self.bar.suspend(|| self.printer.say(&self.secrets.hide(text)));
    }

    pub(super) fn notify(&self, notice: Notice, text: &str) {
        if self.printed_notices.lock().insert(notice) {
            self.say(text);
        }
    }

    /// Without a terminal, prints the state of the check whenever nothing else has been printed for
    /// a while.
    pub(super) async fn break_silence(&self) -> Infallible {
        while !self.has_terminal() {
            let printed_at = *self.printed_at.lock();
            sleep_until(printed_at + MAX_SILENCE).await;
            if *self.printed_at.lock() == printed_at {
                let elapsed = FormattedDuration(self.bar.elapsed());
                self.say(&format!("{elapsed}{}; {}", self.bar.prefix(), self.bar.message()));
            }
        }
        std::future::pending().await
    }

    pub(super) fn finish(&self) {
        self.bar.finish_and_clear();
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::timeout;

    use super::*;
    use crate::printer::SilentPrinter;

    #[tokio::test(start_paused = true)]
    async fn check_41_no_minute_passes_without_a_line() {
        let progress = Progress {
            bar: ProgressBar::hidden(),
            ..Progress::start(&SilentPrinter, Secrets::default()).unwrap()
        };
        for _ in 0..2 {
            let before = *progress.printed_at.lock();
            timeout(Duration::from_secs(59), progress.break_silence()).await.unwrap_err();
            assert!(*progress.printed_at.lock() > before);
        }
    }
}
