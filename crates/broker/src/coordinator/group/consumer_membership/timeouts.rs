//! The timers of consumer groups and share groups.

use std::time::Duration;

use super::deadlines::start_sessions;
use super::draft::GroupDraft;
use crate::coordinator::group::context::{GroupContext, GroupTimer};

/// Pause before a member is removed again, if the write was refused.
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
    let group = context.state.membership(&group_id).filter(|group| group.members.contains_key(&member_id));
    let (Some(group), Some(deadlines)) = (group, sessions.deadlines.get_mut(&member_id)) else {
        sessions.deadlines.remove(&member_id);
        if sessions.deadlines.is_empty() {
            context.transient.consumer.remove(&group_id);
        }
        return;
    };
    if !group.is_classic(&member_id) && group.current(&member_id).revoking.is_empty() {
        // The write that began the revocation may have been refused.
        deadlines.rebalance = None;
    }
    let mut next = deadlines.first();
    if next <= context.now {
        let timeout = if deadlines.session <= context.now { "session" } else { "rebalance" };
        tracing::info!(group_id, member_id, "removing a member after its {timeout} timeout");
        let mut draft = GroupDraft::of_any_type(context, &group_id, group);
        draft.remove_member(&member_id);
        draft.write(context);
        next = context.now + RETRY_BACKOFF;
    }
    context.set_timer(GroupTimer::ConsumerMember(group_id, member_id), next);
}

/// Computes the target assignment if it is due. If the write is refused, the next heartbeat tries again.
pub(crate) fn update_target(context: &mut GroupContext<'_>, group_id: &str) {
    if let Some(group) = context.state.membership(group_id) {
        let mut draft = GroupDraft::of_any_type(context, group_id, group);
        draft.update_target(context);
        draft.write(context);
    }
}
