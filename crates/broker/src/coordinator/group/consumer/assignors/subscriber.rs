//! [`Subscriber`]: a member, as an assignor sees it.

use std::collections::BTreeMap;

use milena_protocol::Uuid;

use crate::coordinator::group::consumer::partitions::PartitionSet;

/// A member, as an assignor sees it.
#[derive(Debug)]
pub(crate) struct Subscriber<'a> {
    pub(crate) member_id: &'a str,
    pub(crate) instance_id: Option<&'a str>,
    /// The subscribed topics that exist, with their numbers of partitions.
    pub(crate) topics: BTreeMap<Uuid, usize>,
    /// The member's part of the last target assignment.
    pub(crate) target: &'a PartitionSet,
}

/// The position of a member in the assignor's input.
pub(super) type MemberIndex = usize;

/// Returns the subscribers of each topic, by topic id and number of partitions.
pub(super) fn subscribers_by_topic(members: &[Subscriber<'_>]) -> BTreeMap<(Uuid, usize), Vec<MemberIndex>> {
    let mut topics = BTreeMap::<_, Vec<_>>::new();
    for (index, member) in members.iter().enumerate() {
        for (topic_id, partitions) in &member.topics {
            topics.entry((*topic_id, *partitions)).or_default().push(index);
        }
    }
    topics
}
