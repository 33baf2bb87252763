//! The group coordinator: consumer groups and the offsets that they commit (Kafka: `GroupCoordinatorShard`).
//!
//! The hash of its id gives a group a partition of the topic `__consumer_offsets`; the leader of that partition coordinates the
//! group. Members, generations and offsets are in the partition's log, so that the next coordinator can continue with them. The
//! records have Kafka's format, so Kafka's tools can read them.
//!
//! - `coordinator`: [`GroupCoordinator`] passes requests to the groups.
//! - `shard`: all groups of one partition, as a shard of the coordinator runtime.
//! - `membership`, `offsets`, `listing`, `expiry`: the operations of a shard.
//! - `classic_membership`, `consumer_membership`: the operations on the members of each type of group.
//! - `context`: what an operation can read and change.
//! - `classic`: the state machine of groups of the classic protocol.
//! - `consumer`: the state and the assignors of groups of the consumer protocol (KIP-848).
//! - `share`: the state, the records and the assignor of share groups (KIP-932).
//! - `consumer_protocol`: the subscriptions and assignments of classic consumers.
//! - `records`, `state`: the records, and the state that they build.
//! - `description`: groups as clients see them.
//! - `pending_offsets`: the offsets of open transactions.

mod classic;
mod classic_membership;
mod consumer;
mod consumer_membership;
mod consumer_protocol;
mod context;
mod coordinator;
mod description;
mod expiry;
mod listing;
mod membership;
mod offsets;
mod pending_offsets;
mod records;
mod shard;
mod share;
mod state;
#[cfg(test)]
mod tests;

pub(crate) use classic::{
    JoinAnswer, JoinGroup, JoinedGeneration, LeavingMember, MemberInGeneration, SyncGroup,
};
pub(crate) use consumer::TopicIdPartition;
pub(crate) use consumer_membership::{
    ConsumerHeartbeat, ShareHeartbeat, ShareStateChange, share_members, share_state,
};
pub(crate) use coordinator::GroupCoordinator;
pub(crate) use description::GroupDescription;
pub(crate) use offsets::FetchedOffsets;
