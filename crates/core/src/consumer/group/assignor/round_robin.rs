//! The roundrobin assignor.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::{AssignableTopics, GroupMember, members_in_order};
use crate::cluster::TopicPartition;

/// Assigns all partitions of all topics to the members in turn. Skips members that have not
/// subscribed to the topic.
pub(super) fn assign(
    members: &[GroupMember],
    topics: &AssignableTopics,
) -> Vec<Vec<TopicPartition>> {
    let wanted: Vec<BTreeSet<&Arc<str>>> =
        members.iter().map(|member| member.topics.iter().collect()).collect();

    let mut assigned = vec![Vec::new(); members.len()];
    let mut turns = members_in_order(members).into_iter().cycle();
    for topic in topics.0.keys().filter(|topic| wanted.iter().any(|wanted| wanted.contains(topic)))
    {
        for partition in topics.partitions_of(topic) {
            if let Some(index) = turns.find(|index| wanted[*index].contains(topic)) {
                assigned[index].push(partition);
            }
        }
    }
    assigned
}
