//! The members of classic groups (Kafka: `ClassicGroupMember`): their state, their memory, and
//! their requests in a form for all versions.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use milena_protocol::messages::group_metadata_value::MemberMetadata;
use tokio::time::Instant;

use crate::coordinator::runtime::Responder;

/// One member of a group of the classic protocol (Kafka: `ClassicGroupMember`).
#[derive(Debug)]
pub(crate) struct Member {
    pub(super) instance_id: Option<String>,
    pub(super) client_id: String,
    pub(super) client_host: String,
    pub(super) session_timeout: Duration,
    pub(super) rebalance_timeout: Duration,
    pub(super) protocols: Vec<(String, Bytes)>,
    assignment: Bytes,
    /// A JoinGroup request that waits for the generation to begin.
    pub(super) joining: Option<Responder<JoinResult>>,
    /// A SyncGroup request that waits for the leader's assignments.
    pub(super) syncing: Option<Responder<SyncResult>>,
    /// Whether the member has sent SyncGroup in this generation.
    pub(super) synced: bool,
    /// When the session ends. It does not end while a request of the member waits.
    pub(super) expires: Instant,
    _held: HeldBytes,
    _held_assignment: Option<HeldBytes>,
}

/// Estimates the memory that the member will take.
pub(crate) fn held_bytes(join: &JoinGroup) -> usize {
    let instance = join.instance_id.as_ref().map_or(0, String::len);
    let protocols = join
        .protocols
        .iter()
        .map(|(name, metadata)| size_of::<(String, Bytes)>() + name.len() + metadata.len());
    let names = join.member_id.len() + join.client_id.len() + join.client_host.len() + instance;
    size_of::<Member>() + names + protocols.sum::<usize>()
}

impl Member {
    pub(super) fn new(join: JoinGroup, memory: &GroupMemory, now: Instant) -> Self {
        let _held = memory.hold(held_bytes(&join));
        Self {
            instance_id: join.instance_id,
            client_id: join.client_id,
            client_host: join.client_host,
            session_timeout: join.session_timeout,
            rebalance_timeout: join.rebalance_timeout,
            protocols: join
                .protocols
                .into_iter()
                .map(|(name, metadata)| (name, copied(&metadata)))
                .collect(),
            assignment: Bytes::new(),
            joining: None,
            syncing: None,
            synced: false,
            expires: now + join.session_timeout,
            _held,
            _held_assignment: None,
        }
    }

    pub(super) fn assignment(&self) -> &Bytes {
        &self.assignment
    }

    pub(super) fn assign(&mut self, assignment: &Bytes, memory: &GroupMemory) {
        self._held_assignment = Some(memory.hold(assignment.len()));
        self.assignment = copied(assignment);
    }

    /// Whether the member has joined the current rebalance. A JoinGroup whose connection is closed
    /// does not count.
    pub(super) fn has_joined(&self) -> bool {
        self.joining.as_ref().is_some_and(|joining| !joining.is_closed())
    }

    /// Whether a JoinGroup or SyncGroup of the member waits for its response, on an open
    /// connection.
    pub(super) fn waits(&self) -> bool {
        self.has_joined() || self.syncing.as_ref().is_some_and(|syncing| !syncing.is_closed())
    }

    /// Begins a new session timeout, because the member has sent a request.
    pub(super) fn renew_session(&mut self, now: Instant) {
        self.expires = now + self.session_timeout;
    }

    pub(super) fn knows(&self, protocol: &str) -> bool {
        self.protocols.iter().any(|(own, _)| own == protocol)
    }

    pub(super) fn metadata(&self, protocol: &str) -> Bytes {
        let found = self.protocols.iter().find(|(name, _)| name == protocol);
        found.map(|(_, metadata)| metadata.clone()).unwrap_or_default()
    }

    /// The member's part of the group's record.
    pub(super) fn record(&self, member_id: &str, protocol: &str) -> MemberMetadata {
        let millis = |timeout: Duration| i32::try_from(timeout.as_millis()).unwrap_or(i32::MAX);
        MemberMetadata {
            member_id: member_id.to_owned(),
            group_instance_id: self.instance_id.clone(),
            client_id: self.client_id.clone(),
            client_host: self.client_host.clone(),
            rebalance_timeout: millis(self.rebalance_timeout),
            session_timeout: millis(self.session_timeout),
            subscription: self.metadata(protocol),
            assignment: self.assignment.clone(),
        }
    }
}

/// Copies the bytes, because a slice would keep the whole request in memory.
fn copied(slice: &Bytes) -> Bytes {
    Bytes::copy_from_slice(slice)
}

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
    /// Whether a new member first gets its id and then joins again with it. A client that fails in
    /// between leaves no member behind (KIP-394).
    pub(crate) require_known_member: bool,
    /// Whether the client understands `skip_assignment`, for a static leader that joins again
    /// (KIP-814).
    pub(crate) supports_skipping_assignment: bool,
}

/// The response to a JoinGroup request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum JoinResult {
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
    /// Empty unless the receiver is the leader.
    pub(crate) members: Vec<JoinedMember>,
}

/// A member of a generation, as its leader sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct JoinedMember {
    pub(crate) member_id: String,
    pub(crate) instance_id: Option<String>,
    pub(crate) metadata: Bytes,
}

/// A SyncGroup request: a member fetches its assignment. The leader's request has the assignments
/// of all members.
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

/// The response to a SyncGroup request: the member's assignment.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct SyncResult {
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

/// The sender of a heartbeat or a commit. The generation is −1 for a consumer that assigns
/// partitions to itself.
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

/// The memory limit for all classic groups of one partition of `__consumer_offsets`.
pub(crate) const MAX_BYTES: usize = 32 << 20;
/// The limit for the metadata of one member. A group's record must fit into one batch, which has
/// the same limit by default.
pub(crate) const MAX_MEMBER_BYTES: usize = 1 << 20;
/// The limit for a group's protocol type, such as `consumer`. It needs its own limit, because it
/// does not count against the memory limit and stays in the record of an empty group.
pub(super) const MAX_PROTOCOL_TYPE_BYTES: usize = 255;

/// Counts the bytes that the groups of one partition hold.
#[derive(Debug, Default, Clone)]
pub(crate) struct GroupMemory(Arc<AtomicUsize>);

/// A share of [`GroupMemory`], which is released when this value is dropped.
#[derive(Debug)]
pub(super) struct HeldBytes {
    memory: GroupMemory,
    bytes: usize,
}

impl GroupMemory {
    pub(crate) fn has_room(&self, bytes: usize) -> bool {
        self.held() + bytes <= MAX_BYTES
    }

    pub(super) fn held(&self) -> usize {
        self.0.load(Ordering::Relaxed)
    }

    pub(super) fn hold(&self, bytes: usize) -> HeldBytes {
        self.0.fetch_add(bytes, Ordering::Relaxed);
        HeldBytes { memory: self.clone(), bytes }
    }
}

impl Drop for HeldBytes {
    fn drop(&mut self) {
        self.memory.0.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}
