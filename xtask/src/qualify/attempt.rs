//! [`Attempt`]: the saved results of one run of a step.

use std::fmt;
use std::ops::Range;

use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize)]
pub(super) struct Attempt {
    pub(super) commit: String,
    /// No other attempt of the step uses these seeds.
    pub(super) seeds: Range<u64>,
    pub(super) part_count: usize,
    /// The results of the parts that have ended, in the order of the step.
    pub(super) results: Vec<PartResult>,
}

impl Attempt {
    pub(super) fn count(&self, outcome: Outcome) -> usize {
        self.results.iter().filter(|result| result.outcome == outcome).count()
    }
}

#[derive(Serialize, Deserialize)]
pub(super) struct PartResult {
    pub(super) name: String,
    pub(super) outcome: Outcome,
    pub(super) seconds: u64,
    /// The last line that the command has printed. If the part was repeated, it is that of the
    /// first run.
    pub(super) summary: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Outcome {
    Passed,
    PassedWhenRepeated,
    Failed,
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Passed => "passed",
            Self::PassedWhenRepeated => "passed only when repeated",
            Self::Failed => "failed",
        })
    }
}
