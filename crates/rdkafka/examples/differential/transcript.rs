//! [`Transcript`]: a script with what a client has observed in each step.

use std::collections::BTreeMap;
use std::fmt;

use anyhow::{Context, Result};

/// In its text form, the observations are indented below their step, and comments begin with `#`.
#[derive(Clone, PartialEq)]
pub(crate) struct Transcript(pub(crate) Vec<ObservedStep>);

#[derive(Clone, PartialEq)]
pub(crate) struct ObservedStep {
    pub(crate) line: String,
    /// The values of each subject, separated by commas.
    pub(crate) observations: BTreeMap<String, String>,
}

impl ObservedStep {
    pub(crate) fn new(line: &str) -> Self {
        Self { line: line.to_owned(), observations: BTreeMap::new() }
    }

    pub(crate) fn observe(&mut self, subject: &str, value: &str) {
        let values = self.observations.entry(subject.to_owned()).or_default();
        if !values.is_empty() {
            values.push_str(", ");
        }
        values.push_str(value);
    }

    pub(crate) fn value(&self, subject: &str) -> &str {
        self.observations.get(subject).map_or("", String::as_str)
    }
}

impl Transcript {
    pub(crate) fn parse(text: &str) -> Result<Self> {
        let mut steps: Vec<ObservedStep> = Vec::new();
        for line in text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
            if line.starts_with(' ') {
                let (subject, value) = line
                    .trim()
                    .split_once(": ")
                    .with_context(|| format!("no value in `{line}`"))?;
                steps
                    .last_mut()
                    .context("an observation stands before the first step")?
                    .observe(subject, value);
            } else {
                steps.push(ObservedStep::new(line));
            }
        }
        Ok(Self(steps))
    }

    pub(crate) fn script(&self) -> Vec<String> {
        self.0.iter().map(|step| step.line.clone()).collect()
    }
}

impl fmt::Display for Transcript {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for step in &self.0 {
            writeln!(f, "{}", step.line)?;
            for (subject, value) in &step.observations {
                writeln!(f, "    {subject}: {value}")?;
            }
        }
        Ok(())
    }
}
