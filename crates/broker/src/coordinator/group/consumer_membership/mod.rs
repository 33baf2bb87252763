//! The operations on consumer groups (KIP-848) and share groups (KIP-932; Kafka: `GroupMetadataManager`).
//!
//! A change of members, subscriptions or topics raises the *group epoch*. The assignor computes a target assignment for it, and that
//! becomes the *target epoch*. A member gets this number as its *member epoch* when it has revoked what is not in its target.
//!
//! - `requests`: ConsumerGroupHeartbeat, and its errors.
//! - `checks`: which members may send a request.
//! - `topics`: the subscribed topics in the cluster.
//! - `deadlines`: session and rebalance timeouts.
//! - `downgrade`, `upgrade`: convert a group to the classic protocol, and from it.
//! - `draft`: a group while an operation changes it.
//! - `patterns`: finds the topics that match the members' patterns.
//! - `heartbeat`, `classic_members`, `timeouts`, `describe`: the operations.
//! - `share_members`, `share_state`: the operations that only share groups have.

mod checks;
pub(super) mod classic_members;
mod deadlines;
mod describe;
mod downgrade;
mod draft;
mod heartbeat;
mod patterns;
mod requests;
pub(crate) mod share_members;
pub(crate) mod share_state;
mod timeouts;
mod topics;
mod upgrade;

pub(super) use checks::{check_commit, check_fetch};
pub(super) use describe::describe;
pub(super) use downgrade::replace_empty_group;
pub(super) use heartbeat::heartbeat;
pub(crate) use requests::ConsumerHeartbeat;
pub(crate) use share_members::ShareHeartbeat;
pub(crate) use share_state::ShareStateChange;
pub(super) use timeouts::{expire_member, load, update_target};
