//! Consumer groups and their lag.
//!
//! - `snapshot`: [`GroupsSnapshot`], and the requests that read it.
//! - `poll`: the task that creates the snapshots.
//! - `offsets`: moves the offsets of a group.

mod offsets;
mod poll;
mod snapshot;

pub(crate) use offsets::move_offsets;
pub(crate) use poll::poll;
pub(crate) use snapshot::{GroupsSnapshot, get, list};
