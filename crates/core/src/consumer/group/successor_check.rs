//! [`SuccessorCheck`]: finds partitions without an owner after a static member has started again.
//!
//! The new instance gets the assignment of the old one without a rebalance, even if the old one was
//! about to start one. That happens in two cases. In a cooperative rebalance, the leader withholds
//! a partition until its owner has revoked it and joins again, and the owner may stop in between.
//! Or the leader is down while a topic gets more partitions.
//!
//! Neither the assignment nor the leader's list of members shows that, so the new instance sends
//! DescribeGroups. A follower checks its own topics, and the leader those of all members. Kafka's
//! consumer does not do this (behaviour consumer_97).

use std::collections::BTreeSet;
use std::sync::Arc;

use milena_protocol::ErrorCode;
use milena_protocol::messages::DescribeGroupsRequest;
use milena_protocol::messages::describe_groups_response::DescribedGroup;

use super::member_lifecycle::MemberLifecycle;
use super::{AssignableTopics, Assignor, ConsumerTurn, decode_assignment, decode_subscription};
use crate::client::{ClientCore, Completion, UnsentRequest};
use crate::cluster::TopicPartition;
use crate::network::{Lane, RequestToken};
use crate::time::Instant;

/// Checks for partitions without an owner after a static member's first assignment. The check runs
/// only once, so it causes at most one rebalance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SuccessorCheck {
    Done,
    /// The check waits for the assignment, and for the metadata of the subscribed topics.
    Due,
    Describing(RequestToken),
}

impl SuccessorCheck {
    /// Sends the request if it is due. The member must have its assignment.
    pub(super) fn poll(&mut self, lifecycle: &MemberLifecycle, turn: &mut ConsumerTurn<'_>) {
        if *self != Self::Due {
            return;
        }

        let metadata = &turn.client.metadata;
        let is_known = |topic| {
            metadata.cluster().topic(topic).is_some() || metadata.topic_error(topic).is_some()
        };
        if !lifecycle.topics.names().iter().map(AsRef::as_ref).all(is_known) {
            return;
        }

        let groups = vec![lifecycle.config.group_id.clone()];
        let request = UnsentRequest {
            retries_lost: true,
            lane: Lane::Rebalance,
            ..UnsentRequest::new(
                DescribeGroupsRequest { groups, ..Default::default() },
                Instant::FAR_FUTURE,
            )
        };
        *self =
            Self::Describing(turn.client.submit(lifecycle.coordinator.clone(), request, turn.now));
    }

    pub(super) fn cancel(&mut self, client: &mut ClientCore) {
        if let Self::Describing(request) = std::mem::replace(self, Self::Done) {
            client.cancel(request);
        }
    }

    /// Returns true if a partition of `topics` has no owner, and no other member will ask for a
    /// rebalance.
    pub(super) fn handle_completion(
        &mut self,
        completion: Completion,
        topics: &BTreeSet<Arc<str>>,
        turn: &mut ConsumerTurn<'_>,
    ) -> bool {
        let response = turn.client.decode::<DescribeGroupsRequest>(&completion, turn.now);
        let group = response.ok().and_then(|mut response| response.groups.pop());

        // An error says nothing about the owners, so retry, unless a permission is missing and
        // every attempt would fail.
        if let Some(code) = group.as_ref().map(|group| group.error_code)
            && ![ErrorCode::NONE, ErrorCode::GROUP_AUTHORIZATION_FAILED].contains(&code)
        {
            turn.client.retry(completion, code, turn.now);
            return false;
        }
        *self = Self::Done;

        let Some(group) = group else { return false };
        let own_id = &turn.state.group.member.member_id;
        let Some(taken) = taken_partitions(group, own_id) else { return false };
        let topics = AssignableTopics::of(topics, turn.client.metadata.cluster());
        topics.partitions().any(|partition| !taken.contains(&partition))
    }
}

/// Returns the partitions that are assigned, or that another member owned before. Such a member
/// triggers a rebalance itself once it has revoked them.
///
/// None if the group is rebalancing, or its description is unusable.
fn taken_partitions(group: DescribedGroup, own_id: &str) -> Option<BTreeSet<TopicPartition>> {
    if !group.error_code.is_ok() || group.group_state != "Stable" {
        return None;
    }

    let mut taken = Vec::new();
    for member in group.members {
        taken.extend(decode_assignment(&member.member_assignment).ok()?);
        if member.member_id != own_id {
            let subscription = decode_subscription(
                member.member_id,
                None,
                &member.member_metadata,
                Assignor::CooperativeSticky,
            );
            taken.extend(subscription.ok()?.owned);
        }
    }
    Some(taken.into_iter().collect())
}
