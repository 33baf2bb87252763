//! [`CheckOutcome`]: the result of a check. It is the content of `--json`.

use std::fmt;

use milena_broker::report::{FindingKind, Report, Verdict};
use milena_broker::scenario::Scenario;
use serde::{Deserialize, Serialize};

use crate::html_report::{HtmlReport, HtmlRun};

/// The result of all scenarios.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct CheckOutcome {
    pub(crate) command: Vec<String>,
    pub(crate) seed: u64,
    pub(crate) exit_code: u8,
    pub(crate) runs: Vec<ScenarioRun>,
}

/// The result of one scenario.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct ScenarioRun {
    pub(crate) scenario: Scenario,
    /// The verdict of the report, unless the program has failed.
    pub(crate) verdict: Verdict,
    pub(crate) program_failure: Option<String>,
    /// How the program's last run ended, such as `exit status: 0`.
    pub(crate) program_exit: Option<String>,
    pub(crate) notes: Vec<String>,
    /// The end of the program's standard output and standard error.
    pub(crate) output_tail: String,
    /// The number of lines that `--feed` has written.
    pub(crate) fed: u64,
    pub(crate) report: Report,
}

/// Returns the exit code of a check. `is_named` if the user has chosen the scenarios.
pub(super) fn exit_code(verdicts: &[Verdict], is_named: bool) -> u8 {
    let has = |verdict| verdicts.contains(&verdict);
    let is_any_tested = has(Verdict::Passed) || has(Verdict::Slow);
    if has(Verdict::Failed) {
        1
    } else if has(Verdict::Incomplete) || !is_any_tested || (is_named && has(Verdict::NotTested)) {
        3
    } else {
        0
    }
}

impl CheckOutcome {
    /// The content of `--html`.
    pub(super) fn to_html(&self) -> String {
        let runs = self.runs.iter().map(|run| HtmlRun {
            name: run.scenario.name(),
            description: run.scenario.description(),
            verdict: run.verdict,
            report: &run.report,
            notes: &run.notes,
            program_failure: run.program_failure.as_deref(),
            output_tail: &run.output_tail,
        });
        let (command, summary) = (self.command.join(" "), self.summary());
        HtmlReport { title: "milena check", command: &command, summary: &summary, runs: runs.collect() }
            .to_string()
    }

    /// The last line of the text.
    pub(super) fn summary(&self) -> String {
        let count = |verdicts: &[Verdict], name: &str| {
            let count = self.runs.iter().filter(|run| verdicts.contains(&run.verdict)).count();
            (count > 0).then(|| format!("{count} {name}"))
        };
        let parts = [
            count(&[Verdict::Failed], "failed"),
            count(&[Verdict::Passed, Verdict::Slow], "passed"),
            count(&[Verdict::Incomplete], "incomplete"),
            count(&[Verdict::NotTested], "not tested"),
        ];
        let parts: Vec<String> = parts.into_iter().flatten().collect();
        format!("{}. Repeat the choices with --seed {}.", parts.join(", "), self.seed)
    }
}

impl fmt::Display for ScenarioRun {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{:<26} {}", self.scenario, self.verdict)?;
        for line in self.program_failure.iter().chain(&self.report.lines()).chain(&self.notes) {
            writeln!(f, "  {}", printable(line))?;
        }
        let has_hung = self.report.findings.iter().any(|finding| {
            finding.fails && matches!(finding.kind, FindingKind::Stalled | FindingKind::Unfinished)
        });
        let is_unexplained = self.program_failure.is_some() || has_hung || self.report.clients.is_empty();
        if is_unexplained && !self.output_tail.is_empty() {
            writeln!(f, "  The end of its output:")?;
            self.output_tail.lines().try_for_each(|line| writeln!(f, "  | {}", printable(line)))?;
        }
        Ok(())
    }
}

/// The program chooses its client.id and its output, and must not control the terminal with them.
fn printable(line: &str) -> String {
    line.replace(|character: char| character.is_control() && character != '\t', "\u{fffd}")
}

#[cfg(test)]
mod tests {
    use Verdict::{Failed, Incomplete, NotTested, Passed, Slow};

    use super::*;

    #[test]
    fn check_14_exit_code_is_0_only_if_something_was_tested() {
        let cases: [(&[Verdict], bool, u8); 7] = [
            (&[Passed, Slow], true, 0),
            (&[Passed, NotTested], false, 0),
            (&[Passed, NotTested], true, 3),
            (&[NotTested, NotTested], false, 3),
            (&[Passed, Incomplete], false, 3),
            (&[], false, 3),
            (&[Failed, NotTested, Passed], true, 1),
        ];
        for (verdicts, is_named, code) in cases {
            assert_eq!(exit_code(verdicts, is_named), code, "{verdicts:?}, named: {is_named}");
        }
    }
}
