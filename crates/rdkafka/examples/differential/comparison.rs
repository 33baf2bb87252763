//! Compares two transcripts of a script.

use std::collections::BTreeSet;
use std::fmt;

use crate::listed::{LISTED_DIFFERENCES, Mismatch};
use crate::transcript::Transcript;

#[derive(Default)]
pub(crate) struct Comparison {
    /// The number of steps before the comparison had to end.
    pub(crate) compared_steps: usize,
    /// The names of the listed differences that have occurred.
    pub(crate) listed: BTreeSet<&'static str>,
    pub(crate) unlisted: Option<UnlistedDifference>,
}

/// The first observation that differs without a reason in the book.
pub(crate) struct UnlistedDifference {
    pub(crate) step: usize,
    pub(crate) subject: String,
    description: String,
}

impl fmt::Display for UnlistedDifference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "step {}, {}", self.step + 1, self.description)
    }
}

pub(crate) fn compare(reference: &Transcript, candidate: &Transcript) -> Comparison {
    let mut comparison = Comparison::default();
    for (step, (expected, actual)) in reference.0.iter().zip(&candidate.0).enumerate() {
        let subjects: BTreeSet<_> =
            expected.observations.keys().chain(actual.observations.keys()).collect();
        for subject in subjects {
            let theirs = expected.value(subject);
            let ours = actual.value(subject);
            // The package must never be stuck, even where librdkafka is.
            if theirs == ours && subject != "stuck" {
                continue;
            }
            let mismatch = Mismatch {
                subject,
                theirs,
                ours,
                their_steps: &reference.0[..=step],
                our_steps: &candidate.0[..=step],
            };
            if let Some(listed) = LISTED_DIFFERENCES
                .iter()
                .find(|listed| theirs != ours && (listed.explains)(&mismatch))
            {
                comparison.listed.insert(listed.name);
                if listed.changes_state && actual.value("stuck").is_empty() {
                    // The other mismatches of this step may already be its consequences.
                    return Comparison { unlisted: None, ..comparison };
                }
            } else if comparison.unlisted.is_none() {
                let description =
                    format!("`{}`: {subject}: expected `{theirs}`, got `{ours}`", actual.line);
                comparison.unlisted =
                    Some(UnlistedDifference { step, subject: subject.clone(), description });
            }
        }
        if comparison.unlisted.is_some() {
            break;
        }
        comparison.compared_steps += 1;
    }
    comparison
}
