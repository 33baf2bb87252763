//! The coordinators of consumer groups and of producers. Each partition of an internal topic has one: the broker that leads the partition.
//!
//! - `runtime`: runs the coordinators. It writes each change to the log before it changes the state.
//! - `group`: consumer groups and their offsets (`__consumer_offsets`).
//! - `transaction`: transactions (`__transaction_state`) and producer ids.

pub(crate) mod group;
pub(crate) mod runtime;
pub(crate) mod transaction;
