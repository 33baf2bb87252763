//! ListGroups and DescribeGroups.

use std::collections::BTreeSet;

use super::consumer_protocol::{CONSUMER_PROTOCOL_TYPE, topics_of};
use super::context::GroupContext;
use super::description::{GroupDescription, GroupListing};
use super::state::GroupState;
use crate::coordinator::runtime::Responder;

const EMPTY: &str = "Empty";
/// The types of groups.
const CLASSIC: &str = "classic";
const CONSUMER: &str = "consumer";
const SHARE: &str = "share";

/// Lists all groups of this partition, those without members too.
pub(super) fn list(context: &mut GroupContext<'_>, to: Responder<Vec<GroupListing>>) {
    let stored =
        context.state.groups.iter().filter(|(id, _)| !context.transient.classic.contains_key(*id));
    let stored = stored.map(|(id, group)| {
        let (group_type, state) = match (&group.consumer, &group.share) {
            (Some(group), _) => (CONSUMER, group.state_name()),
            (_, Some(group)) => (SHARE, group.state_name()),
            _ => (CLASSIC, EMPTY),
        };
        GroupListing {
            group_id: id.clone(),
            group_type,
            state,
            protocol_type: protocol_type(group),
        }
    });

    let live_classic = context.transient.classic.iter().map(|(id, group)| GroupListing {
        group_id: id.clone(),
        group_type: CLASSIC,
        state: group.state_name(),
        protocol_type: group.protocol_type().to_owned(),
    });

    let mut groups: Vec<GroupListing> = stored.chain(live_classic).collect();
    groups.sort_unstable_by(|a, b| a.group_id.cmp(&b.group_id));
    context.respond(to, Ok(groups));
}

fn protocol_type(group: &GroupState) -> String {
    match (&group.consumer, &group.classic) {
        (Some(_), _) => CONSUMER_PROTOCOL_TYPE.to_owned(),
        (None, Some(classic)) => classic.protocol_type.clone(),
        (None, None) if group.share.is_some() => SHARE.to_owned(),
        (None, None) => String::new(),
    }
}

/// Describes a classic group. The response is None when there is none with this id.
pub(super) fn describe(
    context: &mut GroupContext<'_>,
    to: Responder<Option<GroupDescription>>,
    group_id: &str,
) {
    let description = match context.transient.classic.get(group_id) {
        Some(group) => Some(group.describe()),
        None if context.state.membership(group_id).is_some() => None,
        None => context.state.groups.get(group_id).map(|group| GroupDescription {
            state: EMPTY,
            protocol_type: protocol_type(group),
            protocol: String::new(),
            members: Vec::new(),
        }),
    };
    context.respond(to, Ok(description));
}

/// Returns the topics to which the members of a group of any type subscribe, also during a
/// rebalance. There are none if the subscriptions cannot be read.
pub(super) fn subscribed_topics(context: &GroupContext<'_>, group_id: &str) -> BTreeSet<String> {
    if let Some(group) = context.state.membership(group_id) {
        return group.subscribed_topics().cloned().collect();
    }

    match context.transient.classic.get(group_id) {
        Some(group) if group.protocol_type() == CONSUMER_PROTOCOL_TYPE => {
            topics_of(group.subscriptions()).unwrap_or_default()
        }
        _ => BTreeSet::new(),
    }
}
