//! [`JunitReport`]: the content of `--junit`, in the XML format that CI systems display.
//!
//! Each service is a test suite, and each fault is a test case. An undecided run is an error, so
//! that a report is green only if the check has passed.

use std::fmt::{self, Display, Formatter};

use super::report::CheckReport;
use super::rules::judgement::CheckVerdict;
use super::wording::headline;
use crate::html_report::Escaped;

pub(super) struct JunitReport<'a>(pub(super) &'a [&'a CheckReport]);

#[derive(Default)]
struct TestCase<'a> {
    name: &'a str,
    seconds: f64,
    /// `failure`, `error` or `skipped`; `None` if it has passed.
    element: Option<&'static str>,
    message: String,
    details: String,
    output: &'a str,
}

impl Display for JunitReport<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites name=\"milena check\">"
        )?;
        for check in self.0 {
            write_suite(f, check)?;
        }
        writeln!(f, "</testsuites>")
    }
}

fn write_suite(f: &mut Formatter<'_>, check: &CheckReport) -> fmt::Result {
    let name = check.service.as_deref().unwrap_or("milena check");
    let cases = test_cases(check);
    let count = |element| cases.iter().filter(|case| case.element == Some(element)).count();

    write!(f, r#"  <testsuite name="{}" tests="{}" "#, Escaped(name), cases.len())?;
    writeln!(
        f,
        r#"failures="{}" errors="{}" skipped="{}" time="{:.3}">"#,
        count("failure"),
        count("error"),
        count("skipped"),
        cases.iter().fold(0.0, |sum, case| sum + case.seconds)
    )?;

    for case in &cases {
        write_case(f, name, case)?;
    }

    writeln!(f, "    <system-out>{}</system-out>", Escaped(check.summary()))?;
    writeln!(f, "  </testsuite>")
}

fn write_case(f: &mut Formatter<'_>, suite: &str, case: &TestCase<'_>) -> fmt::Result {
    let suite = Escaped(suite);
    writeln!(
        f,
        r#"    <testcase classname="{suite}" name="{}" time="{:.3}">"#,
        case.name, case.seconds
    )?;

    let output = match case.element {
        Some(element) => {
            let message = Escaped(&case.message);
            let details = Escaped(&case.details);
            writeln!(f, r#"      <{element} message="{message}">{details}</{element}>"#)?;
            case.output
        }
        // A case that has passed has no element for its details.
        None => &case.details,
    };
    if !output.is_empty() {
        writeln!(f, "      <system-out>{}</system-out>", Escaped(output))?;
    }

    writeln!(f, "    </testcase>")
}

fn test_cases(check: &CheckReport) -> Vec<TestCase<'_>> {
    let mut cases = Vec::new();
    for run in &check.runs {
        let headline = run.facts.first().map_or("", |fact| headline(fact));
        let (element, message) = match run.verdict {
            CheckVerdict::Passed => (None, String::new()),
            CheckVerdict::Undecided => (Some("error"), format!("Undecided. {headline}")),
            CheckVerdict::Failed => (Some("failure"), headline.to_owned()),
        };
        let name = run.scenario;
        let details = run.lines().join("\n");
        cases.push(TestCase {
            name,
            seconds: run.seconds,
            element,
            message,
            details,
            output: &run.output_tail,
        });
    }

    // Most CI systems show only the output of a test case, and not that of its suite.
    if let Some(reference) = cases.first_mut() {
        reference.details.insert_str(0, &check.warning_lines());
    }

    let mut add = |names: &[&'static str], element, message: String| {
        let case = |name| TestCase {
            name,
            element: Some(element),
            message: message.clone(),
            ..TestCase::default()
        };
        cases.extend(names.iter().copied().map(case));
    };

    add(&check.unfinished, "error", "The check ended before this run.".to_owned());

    let has_played_no_fault = check.verdict() != CheckVerdict::Passed
        && check.unfinished.is_empty()
        && check.runs.iter().all(|run| run.verdict == CheckVerdict::Passed);
    if has_played_no_fault {
        add(&["faults"], "error", "Undecided. No fault was played.".to_owned());
    }

    for (option, names) in &check.left_out {
        add(names, "skipped", format!("Left out by {option}."));
    }
    for (reason, names) in &check.skipped {
        add(names, "skipped", format!("Not played, because {reason}."));
    }
    cases
}
