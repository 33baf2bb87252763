//! Replication as pure state machines: events in, decisions out, `now` is an argument.
//!
//! - [`ReplicationState`]: leader or follower state of one partition: in-sync replicas and high
//!   watermark.
//! - [`ReplicaFetcher`]: fetches from one leader: what to request, when to truncate, what to
//!   append.
//!
//! The tasks of `replication.rs` connect them to sockets and to the logs of `milena_storage`.

mod fetcher;
mod partition_state;
#[cfg(test)]
mod tests;

pub(crate) use fetcher::{
    FetcherConfig, FetcherRequest, FollowedPartition, FollowerAppend, FollowerLogs, LogEnd,
    ReplicaFetcher, divergence, truncation_offset,
};
pub(crate) use partition_state::{
    AlterPartition, AlterPartitionResult, Changes, FollowerFetch, ReplicationState, Role, Roles,
    SessionClock,
};
