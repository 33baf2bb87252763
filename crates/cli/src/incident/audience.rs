//! [`Audience`]: the receiver of a run's output, which is the terminal or the page of `milena ui`.

use std::io::Write as _;
use std::time::Duration;

use anyhow::Result;
use milena_ui::IncidentProgress;

use super::meter::LongestWait;
use super::summary::Summary;
use super::time_line;
use crate::output::Sink;

/// The number of points of a line in the page's chart.
const CHART_POINTS: u32 = 200;

/// Shows a run. All times are relative to its start.
pub(super) trait Audience {
    /// The interval between calls of [`show_waits`](Self::show_waits).
    fn waits_interval(&self) -> Duration;
    fn show_text(&mut self, text: &str) -> Result<()>;
    fn show_waits(&mut self, at: Duration, old: Option<LongestWait>, new: Option<LongestWait>) -> Result<()>;
    /// Receives the times of the fault and of the leader change.
    fn mark_times(&mut self, _fault_at: Option<Duration>, _moved_at: Option<Duration>) {}
    fn show_summary(&mut self, summary: &Summary) -> Result<()>;
}

impl Audience for Sink {
    fn waits_interval(&self) -> Duration {
        Duration::from_secs(1)
    }

    /// If the output is closed, the run continues, because it still has to write the plot.
    fn show_text(&mut self, text: &str) -> Result<()> {
        self.print(|out| out.write_all(text.as_bytes()))?;
        self.flush()?;
        Ok(())
    }

    fn show_waits(&mut self, at: Duration, old: Option<LongestWait>, new: Option<LongestWait>) -> Result<()> {
        self.show_text(&time_line::second(at, old, new))
    }

    fn show_summary(&mut self, summary: &Summary) -> Result<()> {
        self.show_text(&format!("\n{}\n{}", summary.table(), summary.findings()))
    }
}

pub(super) struct PageAudience<'a> {
    progress: IncidentProgress,
    show: &'a dyn Fn(&IncidentProgress),
}

impl<'a> PageAudience<'a> {
    pub(super) fn new(duration: Duration, show: &'a dyn Fn(&IncidentProgress)) -> Self {
        Self { progress: IncidentProgress { duration_ms: millis(duration), ..Default::default() }, show }
    }
}

impl Audience for PageAudience<'_> {
    fn waits_interval(&self) -> Duration {
        Duration::from_secs_f64(self.progress.duration_ms / 1e3) / CHART_POINTS
    }

    fn show_text(&mut self, text: &str) -> Result<()> {
        self.progress.events.push(text.trim().to_owned());
        Ok(())
    }

    fn show_waits(&mut self, at: Duration, old: Option<LongestWait>, new: Option<LongestWait>) -> Result<()> {
        let point = |longest: LongestWait| (millis(at), millis(longest.wait));
        self.progress.old_waits.extend(old.map(point));
        self.progress.new_waits.extend(new.map(point));
        (self.show)(&self.progress);
        Ok(())
    }

    fn mark_times(&mut self, fault_at: Option<Duration>, moved_at: Option<Duration>) {
        self.progress.fault_at = fault_at.map(millis);
        self.progress.moved_at = moved_at.map(millis);
    }

    fn show_summary(&mut self, summary: &Summary) -> Result<()> {
        self.progress.verdict = Some(summary.verdict());
        self.progress.rows = summary.rows().map(Vec::from).into();
        (self.show)(&self.progress);
        Ok(())
    }
}

fn millis(time: Duration) -> f64 {
    time.as_micros() as f64 / 1e3
}
