//! [`CheckReport`]: what a check publishes, as text, JSON and HTML. All its texts have passed
//! [`Secrets::hide`].

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use milena_broker::report::{Report, Verdict};
use serde::Serialize;

use super::outcome::RunOutcome;
use super::rules::judgement::{Advice, CheckVerdict, Fact, Judgement};
use super::secrets::Secrets;
use super::wording::{headline, times};
use crate::html_report::{HtmlReport, HtmlRun, Remark};

/// The content of `--json`.
#[derive(Debug, Default, Serialize)]
pub(super) struct CheckReport {
    /// Its name in milena.toml.
    pub(super) service: Option<String>,
    pub(super) command: Vec<String>,
    pub(super) seed: u64,
    pub(super) exit_code: u8,
    /// The runs without faults as one entry, and then one for each fault.
    pub(super) runs: Vec<RunReport>,
    /// The faults that do not apply, by the reason.
    pub(super) skipped: BTreeMap<&'static str, Vec<&'static str>>,
    /// The faults that apply, by the option that has left them out.
    pub(super) left_out: BTreeMap<&'static str, Vec<&'static str>>,
    /// The faults that have skipped some of their rounds, by the ignored topic that got no write.
    pub(super) rounds_not_played: BTreeMap<String, Vec<&'static str>>,
    /// The runs that have no verdict yet. Only an interruption or an error leaves any at the end.
    pub(super) unfinished: Vec<&'static str>,
    /// What looks wrong in the runs without faults, or what the faults find only by chance. It does
    /// not change the verdict.
    pub(super) warnings: Vec<String>,
    /// The parts of the program's work that no run has compared.
    pub(super) not_compared: Vec<String>,
    /// The kinds of fault of which none was played.
    pub(super) kinds_not_played: Vec<String>,
}

#[derive(Debug, Default, Serialize)]
pub(super) struct RunReport {
    pub(super) scenario: &'static str,
    description: &'static str,
    pub(super) verdict: CheckVerdict,
    /// The time of all runs that this verdict has needed.
    pub(super) seconds: f64,
    pub(super) facts: Vec<String>,
    advice: Vec<String>,
    /// One sentence for each time that the fault has stopped the program.
    stops: Vec<String>,
    /// What one of the `stops` is called.
    #[serde(skip)]
    stop_label: &'static str,
    missing: u64,
    unexpected: u64,
    duplicates: u64,
    /// The command that plays this run again.
    repeat: String,
    /// The end of the program's standard output and standard error.
    pub(super) output_tail: String,
    /// Whether that output is likely to explain the verdict.
    #[serde(skip)]
    shows_output: bool,
    /// All of the above for the HTML page, except for what that page takes from `report`.
    #[serde(skip)]
    remarks: Vec<Remark>,
    /// What the brokers saw.
    report: Report,
}

impl CheckReport {
    /// The worst verdict of its runs. A check that has played no fault, or was interrupted, cannot
    /// pass.
    pub(super) fn verdict(&self) -> CheckVerdict {
        let is_complete = self.runs.len() > 1 && self.unfinished.is_empty();
        let best = if is_complete { CheckVerdict::Passed } else { CheckVerdict::Undecided };
        self.runs.iter().map(|run| run.verdict).fold(best, CheckVerdict::max)
    }

    /// The content of `--html`.
    pub(super) fn to_html(&self) -> String {
        let runs = self.runs.iter().map(|run| HtmlRun {
            name: run.scenario,
            description: run.description,
            verdict: html_verdict(run.verdict),
            report: &run.report,
            headline: run.facts.first().map(|fact| headline(fact)),
            remarks: &run.remarks,
            output_tail: &run.output_tail,
        });

        let command = self.command.join(" ");
        let summary = format!("{}\n{}", self.verdict_line(), self.caveats());
        HtmlReport {
            title: "milena check",
            command: &command,
            verdict: html_verdict(self.verdict()),
            summary: &summary,
            runs: runs.collect(),
        }
        .to_string()
    }

    /// The end of the text.
    pub(super) fn summary(&self) -> String {
        self.caveats() + &self.verdict_line()
    }

    /// The lines that say what the verdict does not cover, and the warnings.
    fn caveats(&self) -> String {
        let mut text = String::new();
        for (reason, names) in &self.skipped {
            text += &format!("Not played, because {reason}: {}.\n", names.join(", "));
        }
        for (topic, names) in &self.rounds_not_played {
            text += &format!(
                "Not played, because the input caused no write to the ignored topic {topic}: its \
                 rounds of {}.\n",
                names.join(", ")
            );
        }
        for (option, names) in &self.left_out {
            text += &format!("Left out by {option}: {}.\n", names.join(", "));
        }

        if !self.unfinished.is_empty() {
            text += &format!("Interrupted before the end of: {}.\n", self.unfinished.join(", "));
        }
        if !self.not_compared.is_empty() {
            text += &format!("Not compared: {}.\n", self.not_compared.join("; "));
        }
        if !self.kinds_not_played.is_empty() {
            text += &format!("Not tried: {}.\n", self.kinds_not_played.join("; "));
        }

        text + &self.warning_lines()
    }

    pub(super) fn warning_lines(&self) -> String {
        self.warnings.iter().map(|warning| format!("Warning: {warning}\n")).collect()
    }

    fn verdict_line(&self) -> String {
        // The first run is the reference, which is no fault.
        let count = |verdict| self.runs.iter().skip(1).filter(|run| run.verdict == verdict).count();
        let left_out = match self.left_out.values().map(Vec::len).sum() {
            0_usize => String::new(),
            faults => format!(", {faults} left out"),
        };
        let warnings = match self.warnings.len() {
            0 => String::new(),
            1 => ", with a warning".to_owned(),
            count => format!(", with {count} warnings"),
        };

        format!(
            "Verdict: {}{warnings}. Faults: {} passed, {} failed, {} undecided{left_out}. Seed: \
             {}.",
            self.verdict(),
            count(CheckVerdict::Passed),
            count(CheckVerdict::Failed),
            count(CheckVerdict::Undecided),
            self.seed
        )
    }
}

impl RunReport {
    pub(super) fn new(
        outcome: RunOutcome,
        repeat: &str,
        time: Duration,
        secrets: &Secrets,
    ) -> Self {
        let RunOutcome { scenario, description, mut judgement, stops, rounds, .. } = outcome;
        let are_all_stops = rounds.iter().all(|round| round.action.stops_program());

        // The check ends the program's session after every kill. The user needs to know that only
        // to understand a failure.
        if judgement.verdict != CheckVerdict::Failed {
            judgement.facts.retain(|fact| !matches!(fact, Fact::Expired(_)));
        }

        let mut run = Self {
            scenario,
            description,
            verdict: judgement.verdict,
            seconds: time.as_millis() as f64 / 1_000.0,
            facts: judgement.facts.iter().map(|fact| secrets.hide(&fact.to_string())).collect(),
            advice: judgement
                .advice
                .iter()
                .map(|advice| secrets.hide(&advice.to_string()))
                .collect(),
            stops,
            stop_label: if are_all_stops { "Stop" } else { "Round" },
            missing: outcome.missing,
            unexpected: outcome.unexpected,
            duplicates: outcome.duplicates,
            repeat: secrets.hide(repeat),
            output_tail: secrets.hide(&outcome.output_tail),
            shows_output: judgement.shows_output,
            remarks: Vec::new(),
            report: outcome.report,
        };

        run.remarks = run.label_lines(&judgement);
        run
    }

    /// `judgement` is the source of this report's facts and advice.
    fn label_lines(&self, judgement: &Judgement) -> Vec<Remark> {
        let plain =
            |label, text: &String| Remark { label, text: text.clone(), shows_damage: false };
        let has_passed = self.verdict == CheckVerdict::Passed;
        let mut remarks = Vec::new();

        for (fact, text) in judgement.facts.iter().zip(&self.facts) {
            if let Some(label) = fact.label() {
                remarks.push(Remark {
                    shows_damage: fact.damage_label().is_some(),
                    ..plain(label, text)
                });
            }
        }
        for (advice, text) in judgement.advice.iter().zip(&self.advice) {
            if !matches!(advice, Advice::OfBrokers(_)) {
                remarks.push(plain("advice", text));
            }
        }

        if !has_passed && !self.stops.is_empty() {
            remarks.push(plain("fault", &self.numbered_stops().collect::<Vec<_>>().join("\n")));
        }
        if !has_passed {
            remarks.push(plain("repeat", &self.repeat));
        }
        remarks
    }

    fn numbered_stops(&self) -> impl Iterator<Item = String> {
        self.stops
            .iter()
            .zip(1..)
            .map(|(stop, number)| format!("{} {number}: {stop}", self.stop_label))
    }

    pub(super) fn lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        let has_passed = self.verdict == CheckVerdict::Passed;

        let shows_fault =
            self.verdict == CheckVerdict::Failed || (!has_passed && !self.stops.is_empty());
        if shows_fault {
            lines.push(format!("Fault: {}.", self.description));
            lines.extend(self.numbered_stops().map(|stop| format!("  {stop}")));
        }

        lines.extend(self.facts.iter().cloned());
        lines.extend(self.advice.iter().map(|advice| format!("Advice: {advice}")));
        if !has_passed {
            lines.push(format!("Repeat: {}", self.repeat));
        }
        lines
    }
}

impl fmt::Display for RunReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let rounds = if self.stops.is_empty() {
            String::new()
        } else {
            format!(" (played {})", times(self.stops.len()))
        };
        writeln!(f, "{:<26} {}{rounds}", self.scenario, self.verdict)?;

        for line in self.lines().iter().flat_map(|text| text.lines()) {
            writeln!(f, "  {line}")?;
        }

        if self.shows_output && !self.output_tail.is_empty() {
            writeln!(f, "  The end of the program's output:")?;
            self.output_tail
                .lines()
                .try_for_each(|line| writeln!(f, "  | {}", line.replace('\t', "    ")))?;
        }
        Ok(())
    }
}

fn html_verdict(verdict: CheckVerdict) -> Verdict {
    match verdict {
        CheckVerdict::Passed => Verdict::Passed,
        CheckVerdict::Undecided => Verdict::Incomplete,
        CheckVerdict::Failed => Verdict::Failed,
    }
}

#[cfg(test)]
mod tests {
    use CheckVerdict::{Failed, Passed, Undecided};
    use milena_broker::internal::ExpiredSessions;

    use super::super::junit::JunitReport;
    use super::*;
    use crate::rules::items::Excerpt;
    use crate::rules::judgement::Source;

    fn report(verdicts: &[CheckVerdict]) -> CheckReport {
        let run = |&verdict| RunReport { scenario: "outage", verdict, ..Default::default() };
        CheckReport { runs: verdicts.iter().map(run).collect(), ..Default::default() }
    }

    #[test]
    fn check_14_check_passes_only_if_a_fault_was_played_and_all_runs_passed() {
        let cases: [(&[CheckVerdict], _); 5] = [
            (&[Passed, Passed], Passed),
            (&[Passed], Undecided),
            (&[Undecided, Passed], Undecided),
            (&[Failed], Failed),
            (&[Passed, Failed, Undecided], Failed),
        ];
        for (verdicts, expected) in cases {
            assert_eq!(report(verdicts).verdict(), expected, "{verdicts:?}");
        }
    }

    #[test]
    fn check_29_page_shows_missing_records_once_and_labels_each_paragraph() {
        let items = Excerpt { total: 1, examples: vec!["order-0017".to_owned()] };
        let facts = vec![
            Fact::Missing { source: Source::Observed, items, expected: 9 },
            Fact::RestartDidNotComplete,
        ];
        let judgement = Judgement {
            verdict: Failed,
            facts,
            advice: vec![Advice::CommitsTooEarly],
            shows_output: false,
        };
        let outcome = RunOutcome { judgement, ..RunOutcome::default() };
        let run = RunReport::new(outcome, "milena check", Duration::ZERO, &Secrets::default());

        let html = CheckReport { runs: vec![run], ..CheckReport::default() }.to_html();
        for part in ["order-0017", r#""tag bad">missing<"#, ">program<", ">advice<", ">repeat<"] {
            assert_eq!(html.matches(part).count(), 1, "{part}");
        }
    }

    #[test]
    fn check_47_warning_is_in_each_report_and_does_not_change_the_verdict() {
        let check =
            CheckReport { warnings: vec!["No commits.".to_owned()], ..report(&[Passed, Passed]) };
        assert!(
            check.summary().starts_with("Warning: No commits.\nVerdict: passed, with a warning.")
        );
        for text in [
            check.to_html(),
            serde_json::to_string(&check).unwrap(),
            JunitReport(&[&check]).to_string(),
        ] {
            assert!(text.contains("No commits."), "{text}");
        }
    }

    #[test]
    fn check_57_ended_sessions_are_shown_only_with_a_failure() {
        for verdict in [Passed, Undecided, Failed] {
            let facts = vec![Fact::Expired(ExpiredSessions { members: 2, transactions: 0 })];
            let judgement = Judgement { verdict, facts, ..Judgement::default() };
            let outcome = RunOutcome { judgement, ..RunOutcome::default() };
            let run = RunReport::new(outcome, "milena check", Duration::ZERO, &Secrets::default());

            let check = CheckReport { runs: vec![run], ..CheckReport::default() };
            for text in [
                check.runs[0].to_string(),
                check.to_html(),
                serde_json::to_string(&check).unwrap(),
                JunitReport(&[&check]).to_string(),
            ] {
                assert_eq!(text.contains("ended a session"), verdict == Failed, "{text}");
            }
        }
    }

    /// Tries all checks with up to three runs, both finished and interrupted.
    #[test]
    fn check_39_junit_report_is_green_exactly_if_the_check_has_passed() {
        for length in 0..=3 {
            for number in 0..3_usize.pow(length) {
                let digit = |place| [Passed, Undecided, Failed][number / 3_usize.pow(place) % 3];
                let verdicts: Vec<_> = (0..length).map(digit).collect();
                for unfinished in [vec![], vec!["deploy"]] {
                    let check = CheckReport { unfinished, ..report(&verdicts) };
                    let xml = JunitReport(&[&check]).to_string();
                    let shown = match (xml.contains("<failure"), xml.contains("<error")) {
                        (true, _) => Failed,
                        (false, true) => Undecided,
                        (false, false) => Passed,
                    };
                    assert_eq!(shown, check.verdict(), "{xml}");
                    assert!(check.unfinished.is_empty() || shown != Passed, "{xml}");
                }
            }
        }
    }
}
