//! The session timeout and the rebalance timeout of the members of consumer groups.

use std::time::Duration;

use crate::configs::ConsumerGroupTimes;
use crate::coordinator::group::consumer::{ConsumerMember, MemberDeadlines};
use crate::coordinator::group::context::{GroupContext, GroupTimer};
use crate::tasks::MAX_TIMEOUT;

/// What a request does to the rebalance timeout of its member.
#[derive(Debug, Clone, Copy)]
pub(super) enum RebalanceTimeout {
    Stop,
    /// Starts it, unless it is running.
    Start,
    Restart,
    Keep,
}

pub(super) fn times_of(context: &GroupContext<'_>, group_id: &str) -> ConsumerGroupTimes {
    match context.state.share(group_id) {
        Some(_) => context.config.share_times(group_id),
        None => context.config.consumer_times(group_id),
    }
}

/// Begins a new session timeout for a member.
pub(super) fn renew_session(
    context: &mut GroupContext<'_>,
    group_id: &str,
    (member_id, member): (&str, &ConsumerMember),
    rebalance: RebalanceTimeout,
) {
    let now = context.now;
    let after = |millis: i32| now + Duration::from_millis(u64::try_from(millis).unwrap_or(0));
    let session = match &member.classic_member_metadata {
        Some(classic) => after(classic.session_timeout_ms),
        None => now + times_of(context, group_id).session_timeout.min(MAX_TIMEOUT),
    };
    let deadlines = &mut context.transient.consumer.entry(group_id.to_owned()).or_default().deadlines;
    let running = deadlines.get(member_id).and_then(|before| before.rebalance);
    let rebalance = match rebalance {
        RebalanceTimeout::Stop => None,
        RebalanceTimeout::Start => running.or(Some(after(member.rebalance_timeout_ms))),
        RebalanceTimeout::Restart => Some(after(member.rebalance_timeout_ms)),
        RebalanceTimeout::Keep => running,
    };
    let next = MemberDeadlines { session, rebalance };
    // A later deadline does not move the timer: when that fires, it finds the new deadline.
    if deadlines.insert(member_id.to_owned(), next).is_none_or(|before| next.first() < before.first()) {
        context
            .set_timer(GroupTimer::ConsumerMember(group_id.to_owned(), member_id.to_owned()), next.first());
    }
}

/// Gives all members of a loaded or upgraded group their full timeouts.
pub(super) fn start_sessions(context: &mut GroupContext<'_>, group_id: &str) {
    let Some(group) = context.state.membership(group_id) else { return };
    for (id, member) in &group.members {
        let is_revoking = !group.current(id).revoking.is_empty();
        let rebalance = if is_revoking { RebalanceTimeout::Restart } else { RebalanceTimeout::Stop };
        renew_session(context, group_id, (id, member), rebalance);
    }
}
