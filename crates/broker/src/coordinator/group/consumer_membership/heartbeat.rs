//! ConsumerGroupHeartbeat: a member joins, changes its subscription, acknowledges an assignment,
//! leaves, or times out.
//!
//! The topics that match the patterns of a group are found on a blocking thread (Kafka:
//! `refreshRegularExpressions`).

use std::sync::Arc;
use std::time::Duration;

use milena_protocol::ErrorCode;
use milena_protocol::messages::consumer_group_heartbeat_response::{Assignment, TopicPartitions};
use milena_protocol::messages::{
    ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse,
    ConsumerGroupRegularExpressionValue,
};

use super::classic_members::create_or_upgrade;
use super::draft::{GroupDraft, RebalanceTimeout, renew_session, start_sessions};
use super::requests::{
    ConsumerHeartbeat, GroupRefusal, JOIN_EPOCH, STATIC_LEAVE_EPOCH, TopicFilter, check_epoch,
    find_group, find_member,
};
use crate::cluster_state::ClusterState;
use crate::configs::compile_pattern;
use crate::coordinator::group::consumer::{
    ConsumerGroupRecord, ConsumerMember, OwnedPartitions, SeenCluster, by_topic, pattern_of,
};
use crate::coordinator::group::context::{GroupContext, GroupTimer};
use crate::coordinator::runtime::{OperationKey, Responder};

pub(crate) fn heartbeat(
    context: &mut GroupContext<'_>,
    to: Responder<ConsumerGroupHeartbeatResponse>,
    heartbeat: &ConsumerHeartbeat,
) {
    let response =
        handle(context, heartbeat).unwrap_or_else(|refusal| ConsumerGroupHeartbeatResponse {
            error_code: refusal.code,
            error_message: Some(refusal.message),
            ..Default::default()
        });
    context.respond(to, Ok(response));
}

fn handle(
    context: &mut GroupContext<'_>,
    heartbeat: &ConsumerHeartbeat,
) -> Result<ConsumerGroupHeartbeatResponse, GroupRefusal> {
    heartbeat.validate(&context.config.broker.consumer)?;

    let request = &heartbeat.request;
    let may_create =
        || request.member_epoch == JOIN_EPOCH && context.state.share(&request.group_id).is_none();
    let mut draft = match find_group(context, &request.group_id) {
        Ok(group) => GroupDraft::of(&request.group_id, group),
        Err(_) if may_create() => create_or_upgrade(context, &request.group_id)?,
        Err(refusal) => return Err(refusal),
    };

    let is_leaving = request.member_epoch < JOIN_EPOCH;
    let (member_epoch, assignment) = if is_leaving {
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

    let interval = if is_leaving {
        Duration::ZERO
    } else {
        context.config.consumer_times(&request.group_id).heartbeat_interval
    };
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
        renew_session(context, draft.id, id, member, RebalanceTimeout::Stop);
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
    let request = &heartbeat.request;
    let id = &heartbeat.request.member_id;
    let member = if request.member_epoch == JOIN_EPOCH {
        take_over_instance(draft, request)?;
        // A member that joins again states its whole subscription. As in Kafka, it keeps any other
        // field that it leaves out.
        let before = draft.group.members.get(id);
        let kept = ConsumerMember {
            instance_id: before.and_then(|before| before.instance_id.clone()),
            rack_id: before.and_then(|before| before.rack_id.clone()),
            server_assignor: before.and_then(|before| before.server_assignor.clone()),
            ..Default::default()
        };
        merge_fields(&kept, heartbeat)
    } else {
        let before = find_member(&draft.group, id, request.instance_id.as_deref())?;
        let owned = OwnedPartitions(request.topic_partitions.as_deref());
        check_epoch(draft.group.current(id), request.member_epoch, owned)?;
        if !has_member_fields(request) {
            return Ok(());
        }
        merge_fields(before, heartbeat)
    };

    // A pattern that the group already has was checked when its first member sent it.
    if let Some(pattern) = pattern_of(&member)
        && !draft.group.subscribed_patterns().contains_key(pattern)
    {
        compile_pattern(pattern).map_err(|reason| {
            let message = format!(
                "SubscribedTopicRegex `{pattern:.200}` is not a valid RE2 pattern: {reason:.200}."
            );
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

    // The previous member must have left. A static member of the classic protocol sends no request
    // when it stops, so it can be replaced at any time.
    if draft.group.current(&owner).epoch == STATIC_LEAVE_EPOCH || draft.group.is_classic(&owner) {
        draft.replace_member(&owner, &request.member_id);
    } else if owner != request.member_id {
        let message = format!(
            "Member {owner:.200} still uses the instance id {instance:.200}. It must leave first."
        );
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

/// Moves the member towards its target, and renews its session. Returns its epoch, and also its
/// assignment unless the member certainly knows it.
fn reconcile(
    context: &mut GroupContext<'_>,
    draft: &mut GroupDraft<'_>,
    heartbeat: &ConsumerHeartbeat,
) -> Result<(i32, Option<Assignment>), GroupRefusal> {
    let request = &heartbeat.request;
    let id = &heartbeat.request.member_id;
    let has_missed_response = request.member_epoch != draft.group.current(id).epoch;
    let has_changed =
        draft.reconcile(context, id, OwnedPartitions(request.topic_partitions.as_deref()));

    let current = draft.group.current(id);
    let rebalance = if current.revoking.is_empty() {
        RebalanceTimeout::Stop
    } else if has_changed {
        RebalanceTimeout::Restart
    } else {
        RebalanceTimeout::Start
    };
    let member = find_member(&draft.group, id, None)?;
    renew_session(context, draft.id, id, member, rebalance);

    let needs_assignment = has_changed || has_missed_response || heartbeat.is_full();
    if !needs_assignment {
        return Ok((current.epoch, None));
    }

    let topics = by_topic(current.assigned.keys());
    let topics = topics.map(|(topic_id, partitions)| TopicPartitions { topic_id, partitions });
    Ok((current.epoch, Some(Assignment { topic_partitions: topics.collect() })))
}

/// After the cluster has changed, patterns are resolved again only if their last result is at least
/// this old.
const MIN_REFRESH_INTERVAL: Duration = Duration::from_secs(10);

/// Starts to find the topics that match the group's patterns, if a pattern is new, the last result
/// is too old, or an ACL has changed. As in Kafka, the topics are filtered by the permissions of
/// the member that sent this heartbeat, and the result applies to the whole group.
pub(super) fn refresh_patterns(
    context: &mut GroupContext<'_>,
    draft: &GroupDraft<'_>,
    may_describe: &TopicFilter,
) {
    let patterns = draft.group.subscribed_patterns();
    if patterns.is_empty() {
        return;
    }
    let Some(sessions) = context.transient.consumer.get_mut(draft.id) else { return };

    let is_old = sessions.resolved.as_ref().is_none_or(|(at, cluster)| {
        let age = context.now - *at;
        age >= context.config.broker.consumer.regex_refresh_interval
            || (age >= MIN_REFRESH_INTERVAL && !cluster.is(context.cluster))
    });
    let has_new = patterns.keys().any(|pattern| !draft.group.patterns.contains_key(pattern));
    let acls = context.config.overrides.load().acls.version;
    let is_due = is_old || has_new || acls != sessions.resolved_acls;
    if sessions.is_resolving || !is_due {
        return;
    }

    sessions.is_resolving = true;
    sessions.resolved_acls = acls;
    sessions.resolved = Some((context.now, SeenCluster::new(context.cluster)));

    let group_id = draft.id.to_owned();
    let patterns = patterns.clone();
    let cluster = Arc::clone(context.cluster);
    let may_describe = Arc::clone(may_describe);
    let resolve = move |pattern: &String| {
        (pattern.clone(), matching_topics(pattern, &cluster, &may_describe))
    };
    context.run_aside(
        OperationKey::Exclusive(group_id.clone()),
        move || patterns.keys().map(resolve).collect(),
        move |context, resolved| write_resolved(context, group_id, resolved),
    );
}

fn matching_topics(
    pattern: &str,
    cluster: &ClusterState,
    may_describe: &TopicFilter,
) -> Vec<String> {
    match compile_pattern(pattern) {
        Ok(pattern) => cluster
            .topics
            .keys()
            .filter(|topic| pattern.is_match(topic) && may_describe(topic))
            .cloned()
            .collect(),
        Err(reason) => {
            tracing::warn!(
                pattern,
                reason,
                "a pattern in __consumer_offsets is invalid, and matches no topic"
            );
            Vec::new()
        }
    }
}

fn write_resolved(
    context: &mut GroupContext<'_>,
    group_id: String,
    resolved: Vec<(String, Vec<String>)>,
) {
    if let Some(group) = context.state.consumer(&group_id) {
        let mut draft = GroupDraft::of(&group_id, group);
        for (pattern, topics) in resolved {
            let has_changed =
                group.patterns.get(&pattern).is_none_or(|before| before.topics != topics);
            if has_changed && group.subscribed_patterns().contains_key(&pattern) {
                // Kafka stores an offset of its metadata log as the version. We write 0, so that a
                // Kafka broker that loads this record resolves the pattern again.
                let value = ConsumerGroupRegularExpressionValue {
                    topics,
                    version: 0,
                    timestamp: context.now_ms,
                };
                draft.apply(ConsumerGroupRecord::Pattern(pattern, Some(value)));
                draft.needs_epoch = true;
            }
        }
        draft.write(context);
    }

    context.after_write(move |context, outcome| {
        if let Some(sessions) = context.transient.consumer.get_mut(&group_id) {
            sessions.is_resolving = false;
            if outcome.is_err() {
                sessions.resolved = None;
            }
        }
    });
}

/// Pause before the removal of a member is retried after a refused write.
const RETRY_BACKOFF: Duration = Duration::from_secs(1);

/// Starts the sessions of all members after the partition was loaded.
pub(crate) fn load(context: &mut GroupContext<'_>) {
    for group_id in context.state.groups.keys() {
        start_sessions(context, group_id);
    }
}

/// Removes a member if its session timeout or its rebalance timeout has passed.
pub(crate) fn expire_member(context: &mut GroupContext<'_>, group_id: String, member_id: String) {
    let Some(sessions) = context.transient.consumer.get_mut(&group_id) else { return };
    let group = context.state.membership(&group_id).filter(|group| group.knows(&member_id));
    let (Some(group), Some(deadlines)) = (group, sessions.deadlines.get_mut(&member_id)) else {
        sessions.deadlines.remove(&member_id);
        if sessions.deadlines.is_empty() {
            context.transient.consumer.remove(&group_id);
        }
        return;
    };

    if !group.is_classic(&member_id) && group.current(&member_id).revoking.is_empty() {
        // The member has nothing to revoke, so its rebalance timeout does not apply. One may still
        // be set, if the write that began a revocation was refused.
        deadlines.rebalance = None;
    }

    let mut next = deadlines.first();
    if next <= context.now {
        let timeout = if deadlines.session <= context.now { "session" } else { "rebalance" };
        tracing::info!(group_id, member_id, "removing a member after its {timeout} timeout");
        let mut draft = GroupDraft::of_any_type(context, &group_id, group);
        draft.remove_member(&member_id);
        draft.write(context);
        // Fire again in any case: to retry a refused write, or else to remove the member's
        // deadlines.
        next = context.now + RETRY_BACKOFF;
    }
    context.set_timer(GroupTimer::ConsumerMember(group_id, member_id), next);
}

/// Computes the target assignment if it is due. If the write is refused, the next heartbeat tries
/// again.
pub(crate) fn update_target(context: &mut GroupContext<'_>, group_id: &str) {
    if let Some(group) = context.state.membership(group_id) {
        let mut draft = GroupDraft::of_any_type(context, group_id, group);
        draft.update_target(context);
        draft.write(context);
    }
}
