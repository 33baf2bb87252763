//! The checkers. Each one searches the [`History`] for a certain kind of error.

pub mod acknowledged;
#[cfg(test)]
mod cluster_tests;
pub mod consumed;
#[cfg(test)]
mod consumer_tests;
pub mod durability;
mod evidence;
pub mod exactly_once;
pub mod failover;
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

use crate::history::History;

/// All errors in a history.
#[must_use]
pub fn check(history: &mut History) -> Vec<String> {
    let mut violations = std::mem::take(&mut history.broken);
    violations.extend(durability::check(history));
    violations.extend(acknowledged::check(history));
    violations.extend(consumed::check(history));
    violations.extend(positions::check(history));
    violations.extend(processor::check(history));
    violations.extend(failover::check(history));
    violations.extend(exactly_once::check(history));
    violations.extend(group::check(history));
    violations.extend(program_errors::check(history));
    violations.extend(share_group::check(history));
    violations.extend(order::check(history));
    violations.extend(high_watermark::check(history));
    violations.extend(leaders::check(history));
    violations.extend(incarnations::check(history));
    violations.extend(replicas::check(history));
    violations.extend(producers::check(history));
    violations.extend(liveness::check(history));
    violations
}
