//! [`IncidentOutput`]: the receiver of a run's output, which is the terminal or the page of
//! `milena ui`.

use std::time::Duration;

use anyhow::Result;
use milena_ui::IncidentProgress;

use crate::meter::LongestWait;
use crate::summary::Summary;
use crate::time_line;

/// The number of points of a line in the page's chart.
const CHART_POINTS: u32 = 200;

/// Shows a run. All times are relative to its start.
pub trait IncidentOutput {
    /// The interval between calls of [`show_waits`](Self::show_waits).
    fn waits_interval(&self) -> Duration {
        Duration::from_secs(1)
    }

    /// Shows whole lines.
    fn show_text(&mut self, text: &str) -> Result<()>;

    /// Shows the longest wait of each producer since the last call.
    fn show_waits(
        &mut self,
        at: Duration,
        old: Option<LongestWait>,
        new: Option<LongestWait>,
    ) -> Result<()> {
        self.show_text(&time_line::second(at, old, new))
    }

    /// Receives the times of the fault and of the leader change.
    fn mark_times(&mut self, _fault_at: Option<Duration>, _moved_at: Option<Duration>) {}

    /// Shows the results at the end of the run.
    fn show_summary(&mut self, summary: &Summary) -> Result<()>;
}

/// Collects a run for the page of `milena ui`.
pub struct PageOutput<'a> {
    progress: IncidentProgress,
    show: &'a dyn Fn(&IncidentProgress),
}

impl<'a> PageOutput<'a> {
    /// `show` receives the whole run so far, for each new point of the chart.
    pub fn new(duration: Duration, show: &'a dyn Fn(&IncidentProgress)) -> Self {
        Self {
            progress: IncidentProgress { duration_ms: millis(duration), ..Default::default() },
            show,
        }
    }
}

impl IncidentOutput for PageOutput<'_> {
    fn waits_interval(&self) -> Duration {
        Duration::from_secs_f64(self.progress.duration_ms / 1e3) / CHART_POINTS
    }

    fn show_text(&mut self, text: &str) -> Result<()> {
        self.progress.events.push(text.trim().to_owned());
        Ok(())
    }

    fn show_waits(
        &mut self,
        at: Duration,
        old: Option<LongestWait>,
        new: Option<LongestWait>,
    ) -> Result<()> {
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
