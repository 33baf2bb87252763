//! The members of classic groups: their requests and timeouts.

use std::time::Duration;

use milena_protocol::ErrorCode;
use tokio::time::Instant;

use super::classic::{
    ClassicGroup, GroupResponse, JoinGroup, JoinResult, LeavingMember, MAX_MEMBER_BYTES,
    MemberInGeneration, PendingWrite, SyncGroup, SyncResult, held_bytes,
};
use super::context::{GroupContext, GroupTimer};
use super::records::GroupRecord;
use super::state::{GroupState, MAX_STATE_BYTES};
use crate::coordinator::runtime::Responder;

/// When the memory for members is full, a member that has sent no request for this long is removed
/// without waiting for its session timeout, which may be half an hour. With the default
/// `heartbeat.interval.ms`, such a member has missed three heartbeats.
const SILENT_AFTER: Duration = Duration::from_secs(10);
/// The shortest time between two removals of silent members.
const SILENT_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Checks a JoinGroup against the broker's limits.
pub(super) fn check_join(
    context: &mut GroupContext<'_>,
    join: &JoinGroup,
) -> Result<(), ErrorCode> {
    let config = &context.config.broker;
    let session_timeouts = config.min_session_timeout..=config.max_session_timeout;
    if join.group_id.is_empty() {
        return Err(ErrorCode::INVALID_GROUP_ID);
    }
    if !session_timeouts.contains(&join.session_timeout) {
        return Err(ErrorCode::INVALID_SESSION_TIMEOUT);
    }

    let is_new_group = !context.state.groups.contains_key(&join.group_id);
    if is_new_group && context.state.bytes > MAX_STATE_BYTES {
        // The next cleanup removes groups without offsets and members, and makes room.
        return Err(ErrorCode::GROUP_MAX_SIZE_REACHED);
    }

    let bytes = held_bytes(join);
    if bytes > MAX_MEMBER_BYTES {
        let group = &join.group_id;
        tracing::debug!(
            group,
            bytes,
            limit = MAX_MEMBER_BYTES,
            "JoinGroup refused: the member's metadata is too large"
        );
        return Err(ErrorCode::GROUP_MAX_SIZE_REACHED);
    }
    if !context.transient.memory.has_room(bytes) {
        // The client retries this error, and there may be room by then.
        schedule_silent_member_removal(context);
        return Err(ErrorCode::COORDINATOR_NOT_AVAILABLE);
    }
    Ok(())
}

/// Handles a JoinGroup that has passed [`check_join`]. `new_id` is an unused member id.
pub(super) fn join(
    context: &mut GroupContext<'_>,
    to: Responder<JoinResult>,
    join: JoinGroup,
    new_id: String,
) {
    let config = &context.config.broker;
    let now = context.now;
    let group_id = join.group_id.clone();

    let is_stored =
        context.state.groups.get(&group_id).is_some_and(|group| group.consumer.is_none());
    let group_exists = is_stored || context.transient.classic.contains_key(&group_id);
    if !join.member_id.is_empty() && !group_exists {
        return context.respond(to, Err(ErrorCode::UNKNOWN_MEMBER_ID));
    }

    let group = group_of(context, &group_id);
    let instance_id = join.instance_id.clone();
    group.handle_join(to, join, new_id.clone(), config, now);
    if let Some(instance_id) = instance_id
        && group.has_unwritten_id(&instance_id, &new_id)
    {
        write_member_id(context, &group_id, &instance_id, new_id);
    }

    complete_operation(context, &group_id);
}

/// Puts the new id of a static member that returns during a rebalance into the group's last record.
/// Otherwise the next coordinator would load the old id, and fence the member permanently.
fn write_member_id(
    context: &mut GroupContext<'_>,
    group_id: &str,
    instance_id: &str,
    new_id: String,
) {
    let Some(mut record) = context.state.classic(group_id).cloned() else { return };
    let member = record
        .members
        .iter_mut()
        .find(|member| member.group_instance_id.as_deref() == Some(instance_id));
    let Some(member) = member else { return };

    if record.leader.as_ref() == Some(&member.member_id) {
        record.leader = Some(new_id.clone());
    }
    member.member_id.clone_from(&new_id);

    context.write(GroupRecord::classic(group_id, Some(record)));
    let group_id = group_id.to_owned();
    context.after_write(move |context, outcome| {
        let group = context.transient.classic.get_mut(&group_id);
        if let Err(error) = outcome
            && let Some(to) = group.and_then(|group| group.take_join(&new_id))
        {
            context.respond(to, Err(error));
        }
    });
}

/// Handles a SyncGroup.
pub(super) fn sync(context: &mut GroupContext<'_>, to: Responder<SyncResult>, sync: &SyncGroup) {
    let now = context.now;
    let bytes = sync.assignments.iter().map(|(_, assignment)| assignment.len()).sum();
    let has_room = context.transient.memory.has_room(bytes);

    match context.transient.classic.get_mut(&sync.group_id) {
        None => context.respond(to, Err(ErrorCode::UNKNOWN_MEMBER_ID)),
        // Kafka answers the same when the group's record is too large.
        Some(_) if !has_room => {
            schedule_silent_member_removal(context);
            context.respond(to, Err(ErrorCode::UNKNOWN_SERVER_ERROR));
        }
        Some(group) => {
            group.handle_sync(to, sync, now);
            complete_operation(context, &sync.group_id);
        }
    }
}

/// Removes members from a group. Returns one result for each member.
pub(super) fn leave(
    context: &mut GroupContext<'_>,
    group_id: &str,
    leaving: &[LeavingMember],
) -> Vec<Result<(), ErrorCode>> {
    let now = context.now;
    let responses = match context.transient.classic.get_mut(group_id) {
        Some(group) => leaving.iter().map(|leaving| group.handle_leave(leaving, now)).collect(),
        None => leaving.iter().map(|_| Err(ErrorCode::UNKNOWN_MEMBER_ID)).collect(),
    };

    // If the only member leaves before it has completed its join, the group has no record yet.
    // Write an empty one, so that the group continues to exist.
    let is_in_log = context.state.groups.contains_key(group_id);
    if !is_in_log
        && let Some(group) = context.transient.classic.get(group_id)
        && group.is_unused()
        && group.generation() == 0
        && let Some(record) = GroupState::default().placeholder(group_id)
    {
        context.write(record);
    }

    complete_operation(context, group_id);
    responses
}

/// Checks that the sender may commit offsets now.
///
/// # Errors
/// GROUP_ID_NOT_FOUND for a member of a group that does not exist, or ILLEGAL_GENERATION if the
/// version of the request is too old for that error.
pub(super) fn check_commit(
    context: &mut GroupContext<'_>,
    committer: &MemberInGeneration,
) -> Result<(), ErrorCode> {
    match context.transient.classic.get_mut(&committer.group_id) {
        Some(group) => group.check_commit(committer, context.now),
        // A consumer that assigns partitions to itself can commit before the group exists.
        None if committer.generation < 0 => Ok(()),
        None if context.state.groups.contains_key(&committer.group_id) => {
            Err(ErrorCode::UNKNOWN_MEMBER_ID)
        }
        None if committer.supports_member_epochs => Err(ErrorCode::GROUP_ID_NOT_FOUND),
        None => Err(ErrorCode::ILLEGAL_GENERATION),
    }
}

/// Restores the members of all groups after the partition was loaded.
pub(super) fn load(context: &mut GroupContext<'_>) {
    let has_members = |group: &GroupState| {
        group.classic.as_ref().is_some_and(|record| !record.members.is_empty())
    };
    let with_members = context.state.groups.iter().filter(|(_, group)| has_members(group));
    let ids: Vec<String> = with_members.map(|(id, _)| id.clone()).collect();

    for id in &ids {
        restore(context, id);
    }
}

/// Restores the members of a group from its record.
pub(super) fn restore(context: &mut GroupContext<'_>, group_id: &str) {
    let max_size = context.config.broker.max_size;
    let now = context.now;
    group_of(context, group_id).shrink_to(max_size, now);
    complete_operation(context, group_id);
}

/// Removes a group whose id belongs to a consumer group, and answers its waiting requests with
/// `error`.
pub(super) fn dissolve(context: &mut GroupContext<'_>, group_id: &str, error: ErrorCode) {
    if let Some(group) = context.transient.classic.remove(group_id) {
        send_responses(context, group.fail_requests(error));
    }
}

/// Handles a group's timer.
pub(super) fn handle_timeout(context: &mut GroupContext<'_>, group_id: &str) {
    let now = context.now;
    if let Some(group) = context.transient.classic.get_mut(group_id) {
        group.handle_timeout(now);
        complete_operation(context, group_id);
    }
}

/// Schedules the removal of silent members, because the memory for members is full. The removal
/// checks all groups, so it runs at most once per [`SILENT_CHECK_INTERVAL`].
fn schedule_silent_member_removal(context: &mut GroupContext<'_>) {
    let at = match context.transient.silent_removed_at {
        Some(last) => last + SILENT_CHECK_INTERVAL,
        None => context.now,
    };
    context.set_timer(GroupTimer::SilentMembers, at.max(context.now));
}

/// Removes silent members from all groups.
pub(super) fn remove_silent_members(context: &mut GroupContext<'_>) {
    context.transient.silent_removed_at = Some(context.now);
    context.allow_several_batches();

    let mut ids: Vec<String> = context.transient.classic.keys().cloned().collect();

    // Sort the ids, because the simulation needs the same order of records in each run.
    ids.sort_unstable();
    for id in ids {
        if let Some(group) = context.transient.classic.get_mut(&id) {
            group.remove_silent(SILENT_AFTER, context.now);
        }
        complete_operation(context, &id);
    }
}

/// Returns the state machine of a group. If there is none, it is restored from the group's last
/// record, or else created empty.
fn group_of<'a>(context: &'a mut GroupContext<'_>, group_id: &str) -> &'a mut ClassicGroup {
    let state = context.state;
    let memory = &context.transient.memory;
    let now = context.now;
    context.transient.classic.entry(group_id.to_owned()).or_insert_with(|| {
        match state.classic(group_id) {
            Some(record) => ClassicGroup::loaded(group_id, record, memory, now),
            None => ClassicGroup::new(group_id, memory),
        }
    })
}

/// Completes an operation on a group: writes the group's record if it has changed, sends the
/// responses, and sets the timer.
fn complete_operation(context: &mut GroupContext<'_>, group_id: &str) {
    let Some(group) = context.transient.classic.get_mut(group_id) else { return };
    let responses = group.take_responses();
    let pending_write = group.take_pending_write();
    let next = group.next_timeout();
    let is_unused = group.is_unused();

    if let Some(pending_write) = pending_write {
        let record = group.record(context.now_ms);
        context.write(GroupRecord::classic(group_id, Some(record)));
        let group_id = group_id.to_owned();
        context.after_write(move |context, outcome| {
            complete_write(context, &group_id, pending_write, outcome);
        });
    } else if is_unused && !has_members_in_log(context, group_id) {
        context.transient.classic.remove(group_id);
    }

    send_responses(context, responses);
    set_timer(context, group_id, next);
}

/// Continues after the group's record was written or refused.
fn complete_write(
    context: &mut GroupContext<'_>,
    group_id: &str,
    write: PendingWrite,
    outcome: Result<(), ErrorCode>,
) {
    let Some(group) = context.transient.classic.get_mut(group_id) else { return };
    let is_static_member = matches!(write, PendingWrite::StaticMember { .. });
    group.complete_write(write, outcome, context.now);
    let responses = group.take_responses();
    let next = group.next_timeout();
    let is_unused = group.is_unused();

    match outcome {
        Ok(()) if is_unused => {
            context.transient.classic.remove(group_id);
        }
        Ok(()) => {}
        Err(error) => {
            tracing::warn!(group_id, %error, "the group's record cannot be written");
            if is_static_member {
                // The log still has the old member id, so the group is restored from the log.
                context.transient.classic.remove(group_id);
                group_of(context, group_id);
            }
        }
    }

    send_responses(context, responses);
    set_timer(context, group_id, next);
}

/// Whether the group's last record has members. For an empty group, this means that the write of
/// its empty record has failed. Its state machine must then stay, or [`group_of`] would restore the
/// old members.
fn has_members_in_log(context: &GroupContext<'_>, group_id: &str) -> bool {
    context.state.classic(group_id).is_some_and(|record| !record.members.is_empty())
}

fn send_responses(context: &mut GroupContext<'_>, responses: Vec<GroupResponse>) {
    for response in responses {
        match response {
            GroupResponse::Join(to, response) => context.respond(to, response),
            GroupResponse::Sync(to, response) => context.respond(to, response),
        }
    }
}

fn set_timer(context: &mut GroupContext<'_>, group_id: &str, at: Option<Instant>) {
    if let Some(at) = at {
        context.set_timer(GroupTimer::Group(group_id.to_owned()), at);
    }
}
