//! The report, from which a person writes docs/qualification.md.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use anyhow::Result;

use super::attempt::{Attempt, Outcome};
use super::steps::{Parts, Step};

const INTRODUCTION: &str = "\
# Release qualification

Each step consists of parts, such as a thousand seeds or one version of Kafka. The table counts the parts of each step's latest attempt, and
the details below it include all earlier attempts.

| step | what it checks | commit | result |
|---|---|---|---|
";

/// Returns the report on the attempts of each step. `changes_since` lists the changes of the code
/// after a commit.
pub(super) fn render(
    results: &[(&Step, Vec<Attempt>)],
    changes_since: impl Fn(&str) -> Result<String>,
) -> Result<String> {
    let mut page = INTRODUCTION.to_owned();
    let mut details = String::new();
    let mut steps_by_commit = BTreeMap::<&str, Vec<&str>>::new();
    for (step, own) in results {
        write!(page, "| {} | {} | ", step.name, step.description)?;
        let Some(latest) = own.last() else {
            writeln!(page, "| **not run** |")?;
            continue;
        };
        writeln!(page, "`{}` | {} |", latest.commit, counts(latest))?;
        steps_by_commit.entry(&latest.commit).or_default().push(step.name);
        for (index, attempt) in own.iter().enumerate() {
            write_attempt(&mut details, step, index + 1, attempt)?;
        }
    }
    for (commit, names) in steps_by_commit {
        let changes = changes_since(commit)?;
        if !changes.is_empty() {
            writeln!(
                page,
                "\nThe following changes were made after {} had run:\n\n{changes}",
                names.join(", ")
            )?;
        }
    }
    Ok(page + &details)
}

fn counts(attempt: &Attempt) -> String {
    let mut counts =
        vec![format!("{} of {} passed", attempt.count(Outcome::Passed), attempt.part_count)];
    for outcome in [Outcome::PassedWhenRepeated, Outcome::Failed] {
        if attempt.count(outcome) > 0 {
            counts.push(format!("**{} {outcome}**", attempt.count(outcome)));
        }
    }
    if attempt.results.len() < attempt.part_count {
        counts.push(format!("**{} not run**", attempt.part_count - attempt.results.len()));
    }
    counts.join(", ")
}

fn write_attempt(page: &mut String, step: &Step, number: usize, attempt: &Attempt) -> Result<()> {
    let minutes = attempt.results.iter().map(|result| result.seconds).sum::<u64>().div_ceil(60);
    writeln!(page, "\n## {}, attempt {number}\n", step.name)?;
    write!(page, "On commit `{}`, in {minutes} min: {}.", attempt.commit, counts(attempt))?;
    if step.command.contains("$SEED") {
        write!(page, " The first seed was {}.", attempt.seeds.start)?;
    }
    writeln!(page, "\n")?;
    for result in &attempt.results {
        if result.outcome != Outcome::Passed || !matches!(step.parts, Parts::Seeds { .. }) {
            let name = if result.name.is_empty() { step.name } else { &result.name };
            // Maven resets the terminal's colours even if its output is a file.
            let summary = result.summary.replace("\x1b[0m", "").replace('`', "'");
            writeln!(page, "- {name} {}: `{summary}`", result.outcome)?;
        }
    }
    Ok(())
}
