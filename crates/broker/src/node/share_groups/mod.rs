//! The work for share groups that involves other brokers.
//!
//! Start with `partition_task`, which loads and saves the state of a `share_partition`. Every
//! request for a share coordinator goes through the `persister`.

mod dead_letters;
mod offsets;
mod partition_task;
mod persister;
mod pruning;

pub(crate) use offsets::{apply_state_change, delete_share_group, describe_offsets};
pub(crate) use partition_task::attach;
pub(super) use pruning::prune_state_topic;
