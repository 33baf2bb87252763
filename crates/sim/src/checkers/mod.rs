//! The checkers. Each one searches the [`History`] for a certain kind of error.

pub mod acknowledged;
#[cfg(test)]
mod cluster_tests;
pub mod consumed;
pub mod delayed;
pub mod durability;
pub mod exactly_once;
pub mod group;
pub mod high_watermark;
pub mod incarnations;
pub mod leaders;
pub mod liveness;
mod markers;
pub mod order;
#[cfg(test)]
mod producer_tests;
pub mod producers;
pub mod program_errors;
pub mod replicas;
pub mod share_group;
mod shortfall;
#[cfg(test)]
mod tests;

pub(crate) use self::shortfall::shortfalls;
use crate::history::{FinalLog, History};

/// All errors in a history.
#[must_use]
pub fn check(history: &mut History) -> Vec<String> {
    let mut violations = std::mem::take(&mut history.broken);
    violations.extend(durability::check(history));
    violations.extend(acknowledged::check(history));
    violations.extend(consumed::check(history));
    violations.extend(delayed::check(history));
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

/// The log of the partition's leader at the end of the run.
fn leader_log(history: &History, partition: i32) -> Option<&FinalLog> {
    let (leader, _) = history.in_sync.get(&partition)?;
    log_of(history, *leader, partition)
}

/// A broker's log of a partition of the topic that exists at the end.
fn log_of(history: &History, broker: i32, partition: i32) -> Option<&FinalLog> {
    history.logs.get(&(broker, partition)).filter(|log| log.view.topic_id == history.topic_id)
}

/// The partitions whose leader's log is known, with this log.
fn leader_logs(history: &History) -> impl Iterator<Item = (i32, &FinalLog)> {
    let partitions = history.in_sync.keys();
    partitions.filter_map(|partition| Some((*partition, leader_log(history, *partition)?)))
}
