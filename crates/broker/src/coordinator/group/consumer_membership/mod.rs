//! The operations on consumer groups (KIP-848) and share groups (KIP-932; Kafka:
//! `GroupMetadataManager`).
//!
//! A change of members, subscriptions or topics raises the *group epoch*. The assignor computes a
//! target assignment for it, and that becomes the *target epoch*. A member gets this number as its
//! *member epoch* when it has revoked what is not in its target.
//!
//! Start with `heartbeat`. Each operation changes a `GroupDraft`, which collects its records.

pub(super) mod classic_members;
mod describe;
mod draft;
mod heartbeat;
mod requests;
pub(crate) mod share_members;
pub(crate) mod share_state;
mod topics;

pub(super) use describe::describe;
pub(super) use draft::replace_empty_group;
pub(super) use heartbeat::{expire_member, heartbeat, load, update_target};
pub(crate) use requests::ConsumerHeartbeat;
pub(super) use requests::{check_commit, check_fetch};
pub(crate) use share_members::ShareHeartbeat;
pub(crate) use share_state::ShareStateChange;
