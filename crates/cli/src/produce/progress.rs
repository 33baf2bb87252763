//! The progress bar on standard error. Shown only in a terminal.

use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};

use crate::input::Source;
use crate::output::count;
use crate::say;

/// The minimum time between two updates of the bar.
pub(super) const INTERVAL: Duration = Duration::from_millis(100);

#[derive(Debug)]
pub(super) struct Progress {
    bar: ProgressBar,
    drawn_at: Instant,
}

impl Progress {
    /// Creates the bar. The size of the input may be unknown. Hidden if the user types the input.
    pub(super) fn new(source: &Source) -> Self {
        let (bar, template) = match source.size() {
            Some(size) => {
                let template =
                    "{bar:16} {decimal_bytes}/{decimal_total_bytes}, {eta} left, {wide_msg}";
                (ProgressBar::new(size), template)
            }
            None => {
                (ProgressBar::new_spinner(), "{spinner} {decimal_bytes} in {elapsed}, {wide_msg}")
            }
        };

        if let Ok(style) = ProgressStyle::with_template(template) {
            bar.set_style(style);
        }
        if source.is_typed() {
            bar.set_draw_target(ProgressDrawTarget::hidden());
        }
        Self { bar, drawn_at: Instant::now() }
    }

    /// Updates the bar, unless it was updated recently.
    pub(super) fn show(
        &mut self,
        bytes_read: u64,
        acknowledged: u64,
        outstanding: usize,
        failed: u64,
    ) {
        if self.bar.is_hidden() || self.drawn_at.elapsed() < INTERVAL {
            return;
        }

        self.drawn_at = Instant::now();
        self.bar.set_position(bytes_read);

        let failures =
            if failed > 0 { format!(", {} failed", count(failed)) } else { String::new() };
        let acknowledged = count(acknowledged);
        let outstanding = count(outstanding as u64);
        self.bar
            .set_message(format!("{acknowledged} acknowledged, {outstanding} in flight{failures}"));
    }

    /// Prints a line above the bar.
    pub(super) fn say(&self, text: &str) {
        self.bar.suspend(|| say(text));
    }

    /// Removes the bar.
    pub(super) fn clear(&self) {
        self.bar.finish_and_clear();
    }
}
