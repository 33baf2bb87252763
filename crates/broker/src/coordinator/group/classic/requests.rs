//! The requests of group members, and their answers, independent of protocol versions.

use std::time::Duration;

use bytes::Bytes;

/// A JoinGroup request.
#[derive(Debug, Clone, Default)]
pub(crate) struct JoinGroup {
    pub(crate) group_id: String,
    /// Empty for a new member.
    pub(crate) member_id: String,
    pub(crate) instance_id: Option<String>,
    pub(crate) client_id: String,
    pub(crate) client_host: String,
    pub(crate) session_timeout: Duration,
    pub(crate) rebalance_timeout: Duration,
    pub(crate) protocol_type: String,
    /// Names and metadata, in the member's order of preference.
    pub(crate) protocols: Vec<(String, Bytes)>,
    /// Whether a new member first gets its id and then joins again with it. A client that fails in between leaves no
    /// member behind (KIP-394).
    pub(crate) require_known_member: bool,
    /// Whether the client understands `skip_assignment`, for a static leader that joins again (KIP-814).
    pub(crate) supports_skipping_assignment: bool,
}

/// The answer to a JoinGroup request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum JoinAnswer {
    Joined(JoinedGeneration),
    /// The new member's id. The member must join again with it.
    MemberIdRequired(String),
}

/// The generation that a member has joined.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct JoinedGeneration {
    pub(crate) generation: i32,
    pub(crate) protocol_type: Option<String>,
    pub(crate) protocol: Option<String>,
    pub(crate) leader: String,
    pub(crate) member_id: String,
    /// Whether the leader must keep the current assignment.
    pub(crate) skip_assignment: bool,
    /// Id, instance id and metadata of each member. Empty unless the receiver is the leader.
    pub(crate) members: Vec<(String, Option<String>, Bytes)>,
}

/// A SyncGroup request: a member fetches its assignment. The leader's request has the assignments of all
/// members.
#[derive(Debug, Clone)]
pub(crate) struct SyncGroup {
    pub(crate) group_id: String,
    pub(crate) member_id: String,
    pub(crate) instance_id: Option<String>,
    pub(crate) generation: i32,
    pub(crate) protocol_type: Option<String>,
    pub(crate) protocol: Option<String>,
    pub(crate) assignments: Vec<(String, Bytes)>,
}

/// The answer to a SyncGroup request: the member's assignment.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct SyncAnswer {
    pub(crate) protocol_type: Option<String>,
    pub(crate) protocol: Option<String>,
    pub(crate) assignment: Bytes,
}

/// A member that leaves the group, named by its member id or its instance id.
#[derive(Debug, Clone)]
pub(crate) struct LeavingMember {
    pub(crate) member_id: String,
    pub(crate) instance_id: Option<String>,
}

/// The sender of a heartbeat or a commit. The generation is −1 for a consumer that assigns partitions to itself.
#[derive(Debug, Clone)]
pub(crate) struct MemberInGeneration {
    pub(crate) group_id: String,
    pub(crate) member_id: String,
    pub(crate) instance_id: Option<String>,
    /// In a consumer group, the member epoch.
    pub(crate) generation: i32,
    /// Whether the version of the request is one that members of the consumer protocol may use.
    pub(crate) supports_member_epochs: bool,
}
