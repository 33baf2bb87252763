//! Groups of the consumer protocol (KIP-848): the coordinator computes a target assignment, and each member moves towards its part
//! with its own heartbeats. Nothing here knows the shard or the clock; the operations are in `consumer_membership`.
//!
//! - `partitions`: sets of partitions.
//! - `current_assignment`: what a member holds, and its next step towards the target.
//! - `group`: the state of one group, and the records that change it.
//! - `assignors`: compute the target assignment.
//! - `sessions`: the state of a group that is not in the log.

mod assignors;
mod current_assignment;
mod group;
mod partitions;
mod sessions;

pub(super) use assignors::{Subscriber, assign};
pub(super) use current_assignment::{CurrentAssignment, ReconciliationState};
pub(super) use group::{ConsumerGroup, ConsumerGroupRecord, ConsumerMember, INITIAL_EPOCH, pattern_of};
pub(crate) use partitions::TopicIdPartition;
pub(super) use partitions::{OwnedPartitions, PartitionSet, by_topic, of_topic};
pub(super) use sessions::{ConsumerGroupSessions, MemberDeadlines, SeenCluster};
