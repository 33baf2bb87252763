//! The checkers. Each one searches the [`History`] for a certain kind of error.

pub mod acknowledged;
#[cfg(test)]
mod cluster_tests;
pub mod consumed;
#[cfg(test)]
mod consumer_tests;
pub mod content;
pub mod durability;
mod evidence;
pub mod exactly_once;
pub mod failover;
pub mod failures;
pub mod group;
pub mod high_watermark;
pub mod incarnations;
pub mod leaders;
pub mod liveness;
mod markers;
pub mod order;
pub mod positions;
pub mod processor;
#[cfg(test)]
mod processor_tests;
#[cfg(test)]
mod producer_tests;
pub mod producers;
pub mod program_errors;
pub mod replicas;
pub mod share_group;
#[cfg(test)]
mod tests;
mod verdict;

use self::verdict::Check;
pub use self::verdict::{Tally, Verdict};
use crate::history::{Excuse, History};

/// A checker that counts what it judges and excuses.
type Checker = fn(&History, &mut Verdict);

const CHECKERS: [Checker; 12] = [
    durability::check,
    processor::check,
    acknowledged::check,
    order::check,
    content::check,
    failures::check,
    failover::check,
    positions::check,
    group::check,
    exactly_once::check,
    program_errors::check,
    share_group::check,
];

/// Judges a history.
#[must_use]
pub fn check(history: &mut History) -> Verdict {
    let mut violations = std::mem::take(&mut history.broken);
    violations.extend(consumed::check(history));
    violations.extend(high_watermark::check(history));
    violations.extend(leaders::check(history));
    violations.extend(incarnations::check(history));
    violations.extend(replicas::check(history));
    violations.extend(producers::check(history));
    let mut verdict = Verdict { violations, ..Verdict::default() };
    CHECKERS.iter().for_each(|check| check(history, &mut verdict));
    verdict.violations.extend(liveness::check(history));
    verdict.judge(Check::Runs, None, None);
    verdict
}

/// The verdict on a run that has used up its budget. Its history is incomplete, so only what the programs have seen themselves counts.
#[must_use]
pub fn abandon(history: &History) -> Verdict {
    let violations = [&history.broken[..], &history.consumers.violations].concat();
    let mut verdict = Verdict { violations, ..Verdict::default() };
    verdict.judge(Check::Runs, Some(Excuse::StepBudget), None);
    verdict
}
