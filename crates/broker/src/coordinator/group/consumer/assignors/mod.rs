//! The assignors of the coordinator, which compute the target assignment (Kafka: `ConsumerGroupPartitionAssignor`).
//!
//! - `subscriber`: the input of an assignor.
//! - `range`: contiguous partitions of each topic.
//! - `uniform`: the same number of partitions for each member, with few moves.

mod range;
mod subscriber;
#[cfg(test)]
mod tests;
mod uniform;

pub(crate) use subscriber::Subscriber;

use super::partitions::PartitionSet;
use crate::configs::ConsumerGroupAssignor;

/// Returns the target assignment of each member, in the order of `members`.
pub(crate) fn assign(assignor: ConsumerGroupAssignor, members: &[Subscriber<'_>]) -> Vec<PartitionSet> {
    match assignor {
        ConsumerGroupAssignor::Uniform => uniform::assign(members),
        ConsumerGroupAssignor::Range => range::assign(members),
    }
}
