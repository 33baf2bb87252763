//! The group coordinator: consumer groups and the offsets that they commit (Kafka:
//! `GroupCoordinatorShard`).
//!
//! The hash of its id gives a group a partition of the topic `__consumer_offsets`; the leader of
//! that partition coordinates the group. Members, generations and offsets are in the partition's
//! log, so that the next coordinator can continue with them. The records have Kafka's format, so
//! Kafka's tools can read them.
//!
//! Start with [`GroupCoordinator`], which passes each request to an operation of a shard. The
//! folders `classic`, `consumer` and `share` have the state of each type of group.
//! `classic_membership` and `consumer_membership` have the operations on their members.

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
mod records;
mod shard;
mod share;
mod state;
#[cfg(test)]
mod tests;

pub(crate) use classic::{
    JoinGroup, JoinResult, JoinedGeneration, LeavingMember, MemberInGeneration, SyncGroup,
};
pub(crate) use consumer::TopicIdPartition;
pub(crate) use consumer_membership::{
    ConsumerHeartbeat, ShareHeartbeat, ShareStateChange, share_members, share_state,
};
pub(crate) use consumer_protocol::{CONSUMER_PROTOCOL_TYPE, decode_embedded, encode_embedded};
pub(crate) use coordinator::GroupCoordinator;
pub(crate) use description::GroupDescription;
pub(crate) use offsets::{FetchedOffsets, OffsetToCommit};
