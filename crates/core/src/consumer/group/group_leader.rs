//! [`GroupLeader`]: computes the assignment when this member is the group's leader.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use milena_protocol::messages::join_group_response::JoinGroupResponseMember;
use milena_protocol::messages::{JoinGroupResponse, SyncGroupRequestAssignment};
use milena_protocol::{DecodeError, EncodeError};

use super::{AssignableTopics, Assignor, GroupMember, decode_subscription, encode_assignment};
use crate::metadata::Metadata;
use crate::time::Instant;

/// The members of a generation, as its leader sees them.
#[derive(Debug)]
pub(super) struct GroupLeader {
    assignor: Assignor,
    members: Vec<GroupMember>,
    topics: BTreeSet<Arc<str>>,
    /// Whether the coordinator keeps the old assignment, because a static leader has joined again (KIP-814). The
    /// leader then only watches for changed topics.
    skips_assignment: bool,
    /// The partitions and racks that the assignment is based on. When they change, the group must rebalance.
    assigned_for: AssignableTopics,
}

impl GroupLeader {
    /// Reads the members' subscriptions.
    pub(super) fn new(assignor: Assignor, response: JoinGroupResponse) -> Result<Self, DecodeError> {
        let member = |member: JoinGroupResponseMember| {
            decode_subscription(member.member_id, member.group_instance_id, &member.metadata, assignor)
        };
        let members = response.members.into_iter().map(member).collect::<Result<Vec<_>, _>>()?;
        let topics = members.iter().flat_map(|member| member.topics.iter().cloned()).collect();
        let assigned_for = AssignableTopics::default();
        Ok(Self { assignor, members, topics, skips_assignment: response.skip_assignment, assigned_for })
    }

    /// Requests the metadata of all topics of the group. Returns false while the metadata of a topic is missing.
    pub(super) fn want_topics(&self, metadata: &mut Metadata, now: Instant) -> bool {
        let mut are_known = true;
        for topic in &self.topics {
            if let Some(known) = metadata.cluster().topic(topic) {
                known.touch(now);
            } else if metadata.topic_error(topic).is_none() {
                metadata.add_topic(topic, now);
                are_known = false;
            }
        }
        are_known
    }

    /// Assigns the partitions that are in the metadata now.
    pub(super) fn assign(
        &mut self,
        metadata: &Metadata,
    ) -> Result<Vec<SyncGroupRequestAssignment>, EncodeError> {
        self.assigned_for = AssignableTopics::of(&self.topics, metadata.cluster());
        if self.skips_assignment {
            return Ok(Vec::new());
        }
        let assigned: BTreeMap<_, _> = self.assignor.assign(&self.members, &self.assigned_for);
        let encode = |(member_id, partitions): (String, Vec<_>)| {
            let assignment: Bytes = encode_assignment(&partitions)?;
            Ok(SyncGroupRequestAssignment { member_id, assignment })
        };
        assigned.into_iter().map(encode).collect()
    }

    /// Whether partitions, or the racks of their replicas, have changed since the assignment (KIP-881). Racks count only if a
    /// member has one.
    pub(super) fn is_outdated(&self, metadata: &Metadata) -> bool {
        // During a rebootstrap, the brokers and their racks are unknown.
        if metadata.cluster().is_bootstrap() {
            return false;
        }
        let current = AssignableTopics::of(&self.topics, metadata.cluster());
        if self.members.iter().any(|member| member.rack.is_some()) {
            current != self.assigned_for
        } else {
            !current.partitions().eq(self.assigned_for.partitions())
        }
    }
}
