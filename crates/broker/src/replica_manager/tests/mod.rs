//! Tests of partitions with their logs.

mod failover;
mod partition;
mod recreation;
mod replication;
pub(crate) mod view;
