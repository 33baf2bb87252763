//! The work for share groups that involves other brokers.
//!
//! - `persister`: sends requests to the share coordinators.
//! - `offsets`: initializes, alters, deletes and describes the state of a group.
//! - `dead_letters`: copies failed records to a dead-letter topic.
//! - `partition_task`: loads and saves a share partition, and ends its locks.
//! - `pruning`: deletes old records of `__share_group_state`.

mod dead_letters;
mod offsets;
mod partition_task;
mod persister;
mod pruning;

pub(crate) use offsets::{apply_state_change, delete_share_group, describe_offsets};
pub(crate) use partition_task::attach;
pub(super) use pruning::prune_state_topic;
