//! The coordinators of consumer groups and of producers. Each partition of an internal topic has
//! one: the broker that leads the partition.
//!
//! Start with `runtime`, which runs all three. `group` writes to `__consumer_offsets`, `share` to
//! `__share_group_state`, and `transaction` to `__transaction_state`.

pub(crate) mod group;
pub(crate) mod runtime;
pub(crate) mod share;
pub(crate) mod transaction;
