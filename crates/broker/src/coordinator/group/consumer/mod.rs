//! Groups of the consumer protocol (KIP-848): the coordinator computes a target assignment, and
//! each member moves towards its part with its own heartbeats. Nothing here knows the shard or the
//! clock; the operations are in `consumer_membership`.

mod assignors;
mod current_assignment;
mod group;

pub(super) use assignors::{Subscriber, assign};
pub(crate) use current_assignment::TopicIdPartition;
pub(super) use current_assignment::{
    CurrentAssignment, OwnedPartitions, PartitionSet, ReconciliationState, by_topic, of_topic,
};
pub(super) use group::{
    ConsumerGroup, ConsumerGroupRecord, ConsumerGroupSessions, ConsumerMember, INITIAL_EPOCH,
    MemberDeadlines, SeenCluster, pattern_of,
};
