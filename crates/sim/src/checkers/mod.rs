//! The checkers. Each one searches the [`History`] for a certain kind of error.

pub mod acknowledged;
#[cfg(test)]
mod cluster_tests;
pub mod consumed;
#[cfg(test)]
mod consumer_tests;
pub mod content;
pub mod damage;
pub mod durability;
pub mod errors;
mod evidence;
pub mod exactly_once;
pub mod failover;
pub mod failures;
pub mod group;
pub mod high_watermark;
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

const CHECKERS: [Checker; 15] = [
    liveness::check,
    replicas::check,
    producers::check,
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
    errors::check,
    share_group::check,
];

/// Judges the history of a world that has kept its data.
#[must_use]
pub fn check(history: &History) -> Verdict {
    let mut verdict = seen_by_programs(history);
    verdict.violations.extend(consumed::check(history));
    verdict.violations.extend(high_watermark::check(history));
    verdict.violations.extend(leaders::check(history));
    CHECKERS.iter().for_each(|check| check(history, &mut verdict));
    verdict.judge(Check::Runs, None, None);
    verdict
}

/// Judges a history in which data was destroyed, by the checks that need no model of the damage.
#[must_use]
pub fn check_after_damage(history: &History) -> Verdict {
    let mut verdict = seen_by_programs(history);
    damage::check(history, &mut verdict);
    verdict.judge(Check::Runs, None, None);
    verdict
}

/// The verdict on a run that has used up its budget. Its history is incomplete, so only what the
/// programs have seen themselves counts.
#[must_use]
pub fn abandon(history: &History) -> Verdict {
    let mut verdict = seen_by_programs(history);
    verdict.judge(Check::Runs, Some(Excuse::StepBudget), None);
    verdict
}

/// The violations that need no further evidence, such as a call that has missed its deadline.
fn seen_by_programs(history: &History) -> Verdict {
    let mut violations = [&history.broken[..], &history.consumers.violations].concat();
    violations.extend(producers::find_missed_deadlines(history));
    violations.extend(errors::find_bugs(history));
    Verdict { violations, ..Verdict::default() }
}
