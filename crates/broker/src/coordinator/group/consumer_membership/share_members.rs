//! ShareGroupHeartbeat and ShareGroupDescribe.

use std::time::Duration;

use milena_protocol::ErrorCode;
use milena_protocol::messages::share_group_describe_response::{self as described, DescribedGroup};
use milena_protocol::messages::share_group_heartbeat_response::{Assignment, TopicPartitions};
use milena_protocol::messages::{
    ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse, ShareGroupMemberMetadataValue,
};

use super::draft::{GroupDraft, RebalanceTimeout, renew_session};
use super::requests::{GroupRefusal, JOIN_EPOCH, check_epoch, find_member, group_not_found};
use super::share_state::{
    ShareStateChange, begin_initialization, find_or_create, has_uninitialized_topic,
};
use super::topics::AssignedTopicNames;
use crate::coordinator::group::consumer::{OwnedPartitions, by_topic};
use crate::coordinator::group::context::GroupContext;
use crate::coordinator::group::share::group::to_member;
use crate::coordinator::group::share::simple_assignor;

const LEAVE_EPOCH: i32 = -1;
/// The heartbeat interval while an assignment is being prepared, so that a new member gets its
/// partitions soon. In Kafka, it waits for a full heartbeat interval.
const ASSIGNING_INTERVAL: Duration = Duration::from_millis(200);
/// The owned partitions of a share group's member: always none, because such members do not own
/// partitions.
const NOT_OWNED: OwnedPartitions<'_> = OwnedPartitions(Some(&[]));

/// A ShareGroupHeartbeat request, and its sender.
pub(crate) struct ShareHeartbeat {
    pub(crate) request: ShareGroupHeartbeatRequest,
    pub(crate) client_id: String,
    pub(crate) client_host: String,
}

/// The response, and a change that the caller must apply.
type ShareHeartbeatResult = (ShareGroupHeartbeatResponse, Option<ShareStateChange>);

pub(crate) fn heartbeat(
    context: &mut GroupContext<'_>,
    heartbeat: &ShareHeartbeat,
) -> ShareHeartbeatResult {
    handle(context, heartbeat).unwrap_or_else(|refusal| {
        let error_code = refusal.code;
        let error_message = Some(refusal.message);
        (ShareGroupHeartbeatResponse { error_code, error_message, ..Default::default() }, None)
    })
}

fn validate(request: &ShareGroupHeartbeatRequest) -> Result<(), GroupRefusal> {
    let has_topics = request.subscribed_topic_names.as_ref().is_some_and(|names| !names.is_empty());
    let message = match request.member_epoch {
        _ if request.member_id.trim().is_empty() => "MemberId is empty.",
        _ if request.group_id.trim().is_empty() => "GroupId is empty.",
        _ if request.rack_id.as_ref().is_some_and(|rack| rack.trim().is_empty()) => {
            "RackId is empty."
        }
        epoch if epoch < LEAVE_EPOCH => "MemberEpoch is below -1.",
        JOIN_EPOCH if !has_topics => "A request to join needs SubscribedTopicNames.",
        _ => return Ok(()),
    };
    Err(GroupRefusal::new(ErrorCode::INVALID_REQUEST, message))
}

fn handle(
    context: &mut GroupContext<'_>,
    heartbeat: &ShareHeartbeat,
) -> Result<ShareHeartbeatResult, GroupRefusal> {
    let request = &heartbeat.request;
    let id = &heartbeat.request.member_id;
    validate(request)?;
    if request.member_epoch != JOIN_EPOCH && context.state.share(&request.group_id).is_none() {
        return Err(group_not_found(context, &request.group_id, "share"));
    }

    let mut draft = find_or_create(context, &request.group_id)?;
    let member_id = Some(id.clone());
    if request.member_epoch == LEAVE_EPOCH {
        find_member(&draft.group, id, None)?;
        draft.remove_member(id);
        draft.write(context);
        let response = ShareGroupHeartbeatResponse {
            member_id,
            member_epoch: LEAVE_EPOCH,
            ..Default::default()
        };
        return Ok((response, None));
    }

    update_member(context, &mut draft, heartbeat)?;
    draft.update_target(context);
    let has_changed = draft.reconcile(context, id, NOT_OWNED);

    let current = draft.group.current(id);
    let needs_assignment = has_changed
        || request.member_epoch != current.epoch
        || request.subscribed_topic_names.is_some();
    let assignment = needs_assignment.then(|| Assignment {
        topic_partitions: by_topic(current.held())
            .map(|(topic_id, partitions)| TopicPartitions { topic_id, partitions })
            .collect(),
    });

    let mut interval = context.config.share_times(draft.id).heartbeat_interval;
    if draft.group.is_assigning() || has_uninitialized_topic(context, &draft) {
        interval = interval.min(ASSIGNING_INTERVAL);
    }
    let response = ShareGroupHeartbeatResponse {
        member_id,
        member_epoch: current.epoch,
        heartbeat_interval_ms: i32::try_from(interval.as_millis()).unwrap_or(i32::MAX),
        assignment,
        ..Default::default()
    };

    let change = begin_initialization(context, &draft);
    draft.write(context);

    // Renew the session after the write. The session timeout depends on the type of the group, and
    // the state knows a new group as a share group only then.
    let group_id = request.group_id.clone();
    let id = id.clone();
    context.after_write(move |context, _| {
        if let Some(group) = context.state.membership(&group_id)
            && let Some(member) = group.members.get(&id)
        {
            renew_session(context, &group_id, &id, member, RebalanceTimeout::Stop);
        }
    });
    Ok((response, change))
}

/// Checks the sender, and stores the fields that the request has.
fn update_member(
    context: &GroupContext<'_>,
    draft: &mut GroupDraft<'_>,
    heartbeat: &ShareHeartbeat,
) -> Result<(), GroupRefusal> {
    let request = &heartbeat.request;
    let id = &heartbeat.request.member_id;
    if request.member_epoch != JOIN_EPOCH {
        find_member(&draft.group, id, None)?;
        check_epoch(draft.group.current(id), request.member_epoch, NOT_OWNED)?;
    }

    let before = draft.group.members.get(id);
    let names = request
        .subscribed_topic_names
        .as_ref()
        .or(before.map(|member| &member.subscribed_topic_names));
    let member = ShareGroupMemberMetadataValue {
        rack_id: request.rack_id.clone().or_else(|| before?.rack_id.clone()),
        client_id: heartbeat.client_id.clone(),
        client_host: heartbeat.client_host.clone(),
        subscribed_topic_names: names.cloned().unwrap_or_default(),
    };
    draft.set_member(context, id, to_member(member))
}

pub(crate) fn describe(context: &GroupContext<'_>, group_id: &str) -> DescribedGroup {
    let dead = DescribedGroup {
        group_id: group_id.to_owned(),
        group_state: "Dead".to_owned(),
        ..Default::default()
    };
    let Some(share) = context.state.share(group_id) else {
        let refusal = group_not_found(context, group_id, "share");
        return DescribedGroup {
            error_code: refusal.code,
            error_message: Some(refusal.message),
            ..dead
        };
    };

    let group = &share.membership;
    let names = AssignedTopicNames::new(context.cluster, group);
    let members = group.members.iter().map(|(id, member)| {
        let topics = by_topic(group.current(id).held()).filter_map(|(topic_id, partitions)| {
            Some(described::TopicPartitions {
                topic_id,
                topic_name: names.get(topic_id)?,
                partitions,
            })
        });
        described::Member {
            member_id: id.clone(),
            member_epoch: group.current(id).epoch,
            rack_id: member.rack_id.clone(),
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            subscribed_topic_names: member.subscribed_topic_names.clone(),
            assignment: described::Assignment { topic_partitions: topics.collect() },
        }
    });

    DescribedGroup {
        group_state: share.state_name().to_owned(),
        group_epoch: group.epoch(),
        assignment_epoch: group.target_epoch(),
        assignor_name: simple_assignor::NAME.to_owned(),
        members: members.collect(),
        ..dead
    }
}
