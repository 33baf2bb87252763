//! Groups of the classic protocol: members join, the group's leader computes the assignment, and
//! each member fetches its part.
//!
//! The state machine is not written to the log. A new coordinator rebuilds it from the group's last
//! record, so that members keep their membership. A group without members has no state machine.

mod group;
mod member;

pub(super) use group::{ClassicGroup, GroupResponse, PendingWrite};
#[cfg(test)]
pub(super) use member::MAX_BYTES;
pub(super) use member::{GroupMemory, MAX_MEMBER_BYTES, held_bytes};
pub(crate) use member::{
    JoinGroup, JoinResult, JoinedGeneration, LeavingMember, MemberInGeneration, SyncGroup,
    SyncResult,
};
