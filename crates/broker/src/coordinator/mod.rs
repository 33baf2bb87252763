//! The coordinators of consumer groups and of producers. Each partition of an internal topic has one: the broker that leads the partition.
//!
//! - `runtime`: runs the coordinators. It writes each change to the log before it changes the state.
//! - `group`: consumer groups with their offsets, and share groups (`__consumer_offsets`).
//! - `share`: which records each share group has finished (`__share_group_state`).
//! - `transaction`: transactions (`__transaction_state`) and producer ids.

pub(crate) mod group;
pub(crate) mod runtime;
pub(crate) mod share;
pub(crate) mod transaction;
