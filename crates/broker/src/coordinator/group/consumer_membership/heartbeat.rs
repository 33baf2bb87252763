//! ConsumerGroupHeartbeat: a member joins, changes its subscription, acknowledges an assignment, or leaves.

use milena_protocol::ErrorCode;
use milena_protocol::messages::consumer_group_heartbeat_response::{Assignment, TopicPartitions};
use milena_protocol::messages::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse};

use super::checks::{check_epoch, find_group, find_member};
use super::deadlines::{RebalanceTimeout, renew_session};
use super::draft::GroupDraft;
use super::patterns::refresh_patterns;
use super::requests::{ConsumerHeartbeat, GroupRefusal, JOIN_EPOCH, STATIC_LEAVE_EPOCH};
use super::upgrade::create_or_upgrade;
use crate::configs::compile_pattern;
use crate::coordinator::group::consumer::{ConsumerMember, OwnedPartitions, by_topic, pattern_of};
use crate::coordinator::group::context::GroupContext;
use crate::coordinator::runtime::Responder;

pub(crate) fn heartbeat(
    context: &mut GroupContext<'_>,
    to: Responder<ConsumerGroupHeartbeatResponse>,
    heartbeat: &ConsumerHeartbeat,
) {
    let response = handle(context, heartbeat).unwrap_or_else(|refusal| ConsumerGroupHeartbeatResponse {
        error_code: refusal.code,
        error_message: Some(refusal.message),
        ..Default::default()
    });
    context.answer(to, Ok(response));
}

fn handle(
    context: &mut GroupContext<'_>,
    heartbeat: &ConsumerHeartbeat,
) -> Result<ConsumerGroupHeartbeatResponse, GroupRefusal> {
    heartbeat.validate(&context.config.broker.consumer)?;
    let request = &heartbeat.request;
    let mut draft = match find_group(context, &request.group_id) {
        Err(_) if request.member_epoch == JOIN_EPOCH && context.state.share(&request.group_id).is_none() => {
            create_or_upgrade(context, &request.group_id)?
        }
        group => GroupDraft::of(&request.group_id, group?),
    };
    let (member_epoch, assignment) = if request.member_epoch < JOIN_EPOCH {
        leave(context, &mut draft, request)?;
        (request.member_epoch, None)
    } else {
        update_member(context, &mut draft, heartbeat)?;
        draft.update_target(context);
        let reconciled = reconcile(context, &mut draft, heartbeat)?;
        refresh_patterns(context, &draft, &heartbeat.may_describe);
        reconciled
    };
    draft.write(context);
    let interval = context.config.consumer_times(&request.group_id).heartbeat_interval;
    Ok(ConsumerGroupHeartbeatResponse {
        member_id: Some(request.member_id.clone()),
        member_epoch,
        heartbeat_interval_ms: i32::try_from(interval.as_millis()).unwrap_or(i32::MAX),
        assignment,
        ..Default::default()
    })
}

fn leave(
    context: &mut GroupContext<'_>,
    draft: &mut GroupDraft<'_>,
    request: &ConsumerGroupHeartbeatRequest,
) -> Result<(), GroupRefusal> {
    let id = &request.member_id;
    let member = find_member(&draft.group, id, request.instance_id.as_deref())?;
    if request.member_epoch == STATIC_LEAVE_EPOCH {
        renew_session(context, draft.id, (id, member), RebalanceTimeout::Stop);
        draft.set_current(id, draft.group.current(id).for_successor(STATIC_LEAVE_EPOCH));
    } else {
        draft.remove_member(id);
    }
    Ok(())
}

/// Checks the sender, and stores the fields that the request has.
fn update_member(
    context: &GroupContext<'_>,
    draft: &mut GroupDraft<'_>,
    heartbeat: &ConsumerHeartbeat,
) -> Result<(), GroupRefusal> {
    let (request, id) = (&heartbeat.request, &heartbeat.request.member_id);
    let member = if request.member_epoch == JOIN_EPOCH {
        take_over_instance(draft, request)?;
        let unset =
            ConsumerMember { instance_id: None, rack_id: None, server_assignor: None, ..Default::default() };
        merge_fields(&unset, heartbeat)
    } else {
        let before = find_member(&draft.group, id, request.instance_id.as_deref())?;
        let owned = OwnedPartitions(request.topic_partitions.as_deref());
        check_epoch(draft.group.current(id), request.member_epoch, owned)?;
        if !has_member_fields(request) {
            return Ok(());
        }
        merge_fields(before, heartbeat)
    };
    if let Some(pattern) =
        pattern_of(&member).filter(|own| !draft.group.subscribed_patterns().contains_key(*own))
    {
        compile_pattern(pattern).map_err(|reason| {
            let message =
                format!("SubscribedTopicRegex `{pattern:.200}` is not a valid RE2 pattern: {reason:.200}.");
            GroupRefusal::new(ErrorCode::INVALID_REGULAR_EXPRESSION, message)
        })?;
    }
    draft.set_member(context, id, member)
}

/// Gives a joining static member the place of the previous member with its instance id.
fn take_over_instance(
    draft: &mut GroupDraft<'_>,
    request: &ConsumerGroupHeartbeatRequest,
) -> Result<(), GroupRefusal> {
    let Some(instance) = &request.instance_id else { return Ok(()) };
    let Some(owner) = draft.group.static_member(instance).cloned() else { return Ok(()) };
    // A static classic member sends no request when it stops.
    if draft.group.current(&owner).epoch == STATIC_LEAVE_EPOCH || draft.group.is_classic(&owner) {
        draft.replace_member(&owner, &request.member_id);
    } else if owner != request.member_id {
        let message =
            format!("Member {owner:.200} still uses the instance id {instance:.200}. It must leave first.");
        return Err(GroupRefusal::new(ErrorCode::UNRELEASED_INSTANCE_ID, message));
    }
    Ok(())
}

fn has_member_fields(request: &ConsumerGroupHeartbeatRequest) -> bool {
    let texts = [&request.rack_id, &request.subscribed_topic_regex, &request.server_assignor];
    request.rebalance_timeout_ms >= 0
        || request.subscribed_topic_names.is_some()
        || texts.into_iter().any(Option::is_some)
}

/// Returns the member after a request, which leaves out the fields that have not changed.
fn merge_fields(before: &ConsumerMember, heartbeat: &ConsumerHeartbeat) -> ConsumerMember {
    let request = &heartbeat.request;
    let merge = |new: &Option<String>, old: &Option<String>| new.as_ref().or(old.as_ref()).cloned();
    let pattern = merge(&request.subscribed_topic_regex, &before.subscribed_topic_regex);
    let names = request.subscribed_topic_names.as_ref().unwrap_or(&before.subscribed_topic_names);
    ConsumerMember {
        instance_id: merge(&request.instance_id, &before.instance_id),
        rack_id: merge(&request.rack_id, &before.rack_id),
        client_id: heartbeat.client_id.clone(),
        client_host: heartbeat.client_host.clone(),
        subscribed_topic_names: names.clone(),
        subscribed_topic_regex: Some(pattern.unwrap_or_default()),
        rebalance_timeout_ms: match request.rebalance_timeout_ms {
            ..0 => before.rebalance_timeout_ms,
            timeout => timeout,
        },
        server_assignor: merge(&request.server_assignor, &before.server_assignor),
        classic_member_metadata: None,
    }
}

/// Moves the member towards its target, and renews its session. Returns its epoch, and its assignment if it may not know that.
fn reconcile(
    context: &mut GroupContext<'_>,
    draft: &mut GroupDraft<'_>,
    heartbeat: &ConsumerHeartbeat,
) -> Result<(i32, Option<Assignment>), GroupRefusal> {
    let (request, id) = (&heartbeat.request, &heartbeat.request.member_id);
    let has_missed_answer = request.member_epoch != draft.group.current(id).epoch;
    let has_changed = draft.reconcile(context, id, OwnedPartitions(request.topic_partitions.as_deref()));
    let current = draft.group.current(id);
    let rebalance = match (current.revoking.is_empty(), has_changed) {
        (true, _) => RebalanceTimeout::Stop,
        (false, true) => RebalanceTimeout::Restart,
        (false, false) => RebalanceTimeout::Start,
    };
    renew_session(context, draft.id, (id, find_member(&draft.group, id, None)?), rebalance);
    let assignment = (has_changed || has_missed_answer || heartbeat.is_full()).then(|| {
        let topics = by_topic(current.assigned.keys());
        let topics = topics.map(|(topic_id, partitions)| TopicPartitions { topic_id, partitions });
        Assignment { topic_partitions: topics.collect() }
    });
    Ok((current.epoch, assignment))
}
