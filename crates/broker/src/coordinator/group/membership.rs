//! Passes the requests of classic members to their group, which is a classic group or a consumer
//! group.

use milena_protocol::ErrorCode;

use super::classic::{
    JoinGroup, JoinResult, LeavingMember, MemberInGeneration, SyncGroup, SyncResult,
};
use super::classic_membership;
use super::consumer_membership::{classic_members, replace_empty_group};
use super::context::GroupContext;
use crate::coordinator::runtime::Responder;

/// Handles a JoinGroup. `new_id` is an unused member id.
pub(super) fn join(
    context: &mut GroupContext<'_>,
    to: Responder<JoinResult>,
    join: JoinGroup,
    new_id: String,
) {
    if let Err(error) = classic_membership::check_join(context, &join) {
        return context.respond(to, Err(error));
    }

    match context.state.consumer(&join.group_id) {
        None if context.state.share(&join.group_id).is_some() => {
            context.respond(to, Err(ErrorCode::INCONSISTENT_GROUP_PROTOCOL));
        }
        Some(group) if !group.members.is_empty() => {
            let response = classic_members::join(context, group, &join, new_id);
            context.respond(to, response);
        }
        Some(group) if join.member_id.is_empty() => {
            replace_empty_group(context, &join.group_id, group);
            classic_membership::join(context, to, join, new_id);
        }
        _ => classic_membership::join(context, to, join, new_id),
    }
}

pub(super) fn sync(context: &mut GroupContext<'_>, to: Responder<SyncResult>, sync: &SyncGroup) {
    let Some(group) = context.state.consumer(&sync.group_id) else {
        return classic_membership::sync(context, to, sync);
    };
    let response = classic_members::sync(context, group, sync);
    context.respond(to, response);
}

pub(super) fn heartbeat(
    context: &mut GroupContext<'_>,
    to: Responder<()>,
    member: &MemberInGeneration,
) {
    let response = match context.transient.classic.get_mut(&member.group_id) {
        // The group's timer is not moved: when it fires, it finds the new deadline.
        Some(group) => group.handle_heartbeat(member, context.now),
        None => match context.state.consumer(&member.group_id) {
            Some(group) => classic_members::heartbeat(context, group, member),
            None => Err(ErrorCode::UNKNOWN_MEMBER_ID),
        },
    };
    context.respond(to, response);
}

/// Removes members from a group. The response has one result for each member.
pub(super) fn leave(
    context: &mut GroupContext<'_>,
    to: Responder<Vec<Result<(), ErrorCode>>>,
    group_id: &str,
    leaving: &[LeavingMember],
) {
    let responses = match context.state.consumer(group_id) {
        Some(group) => classic_members::leave(context, group_id, group, leaving),
        None => classic_membership::leave(context, group_id, leaving),
    };
    context.respond(to, Ok(responses));
}
