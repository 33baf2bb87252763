//! The range assignor.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::{AssignableTopics, GroupMember, ReplicaRacks, members_in_order, racks_matter};
use crate::cluster::TopicPartition;

/// Assigns consecutive partitions of each topic to each member. If the number is not divisible, the
/// first members get one more. Prefers partitions with a replica in the member's rack. If several
/// topics have the same members and the same number of partitions, a member gets the same partition
/// ids of all of them.
pub(super) fn assign(
    members: &[GroupMember],
    topics: &AssignableTopics,
) -> Vec<Vec<TopicPartition>> {
    let mut candidates: BTreeMap<&Arc<str>, Vec<usize>> = BTreeMap::new();
    for index in members_in_order(members) {
        for topic in &members[index].topics {
            let candidates = candidates.entry(topic).or_default();
            if candidates.last() != Some(&index) {
                candidates.push(index);
            }
        }
    }

    let shares = topics.0.iter().map(|(topic, racks)| {
        let candidates = candidates.get(topic).map_or(&[][..], Vec::as_slice);
        TopicShares::new(topic, racks, members, candidates)
    });
    let mut shares: Vec<TopicShares<'_>> = shares.collect();

    // First assign the partitions whose racks match, and then the rest regardless of racks.
    let mut assigned = vec![Vec::new(); members.len()];
    if shares.iter().any(|topic| topic.racks_matter) {
        match_racks(&mut shares, &mut assigned);
    }
    for topic in &mut shares {
        topic.assign_ranges(|_, _| true, &mut assigned);
    }
    assigned
}

fn match_racks(shares: &mut [TopicShares<'_>], assigned: &mut [Vec<TopicPartition>]) {
    // Topics are alike if they have the same members and the same number of partitions.
    let mut alike: BTreeMap<(Vec<usize>, usize), Vec<&mut TopicShares<'_>>> = BTreeMap::new();
    for topic in shares {
        let members = topic.members.iter().map(|member| member.index).collect();
        alike.entry((members, topic.racks.len())).or_default().push(topic);
    }

    for ((_, count), mut topics) in alike {
        if let [topic] = &mut topics[..] {
            if topic.racks_matter {
                let racks = topic.racks;
                topic.assign_ranges(|member, id| member.has_replica(racks, id), assigned);
            }
        } else {
            match_racks_together(&mut topics, count, assigned);
        }
    }
}

/// Assigns partitions with the same id to the same member, if their topics have the same members.
fn match_racks_together(
    topics: &mut [&mut TopicShares<'_>],
    partition_count: usize,
    assigned: &mut [Vec<TopicPartition>],
) {
    // A place is an index into a topic's `members`, which is the same list for all these topics.
    let mut places: Vec<usize> =
        (0..topics.first().map_or(0, |topic| topic.members.len())).collect();

    for id in 0..partition_count {
        let fits = |place: &usize| {
            topics.iter().all(|topic| {
                let has_replica = topic.members[*place].has_replica(topic.racks, id);
                has_replica && topic.remaining_quota(*place) > 0
            })
        };
        let Some(place) = places.iter().copied().find(fits) else { continue };

        for topic in topics.iter_mut() {
            topic.assign_to(place, &[id], assigned);
        }
        if topics.iter().all(|topic| topic.remaining_quota(place) == 0) {
            places.retain(|other| *other != place);
        }
    }
}

/// A member that has subscribed to the topic.
struct TopicMember<'a> {
    /// The index in the list of members.
    index: usize,
    rack: Option<&'a str>,
    assigned: usize,
}

impl TopicMember<'_> {
    /// Whether the partition has a replica in the member's rack. Always true for a member without a
    /// rack.
    fn has_replica(&self, racks: &[ReplicaRacks], id: usize) -> bool {
        self.rack.is_none_or(|rack| racks.get(id).is_some_and(|racks| racks.contains(rack)))
    }
}

/// The progress of assigning a topic's partitions (Kafka: `TopicAssignmentState`).
struct TopicShares<'a> {
    topic: &'a Arc<str>,
    racks: &'a [ReplicaRacks],
    members: Vec<TopicMember<'a>>,
    unassigned: BTreeSet<usize>,
    /// The minimum number of partitions per member.
    share: usize,
    /// The number of members that may still get one more.
    larger_shares: usize,
    racks_matter: bool,
}

impl<'a> TopicShares<'a> {
    fn new(
        topic: &'a Arc<str>,
        racks: &'a [ReplicaRacks],
        all: &'a [GroupMember],
        candidates: &[usize],
    ) -> Self {
        let member = |index: &usize| TopicMember {
            index: *index,
            rack: all[*index].rack.as_deref().filter(|rack| !rack.is_empty()),
            assigned: 0,
        };
        let members: Vec<TopicMember<'a>> = candidates.iter().map(member).collect();
        let member_racks = members.iter().filter_map(|member| member.rack).collect();

        Self {
            topic,
            racks,
            unassigned: (0..racks.len()).collect(),
            share: racks.len().checked_div(members.len()).unwrap_or(0),
            larger_shares: racks.len().checked_rem(members.len()).unwrap_or(0),
            racks_matter: racks_matter(&member_racks, racks.iter()),
            members,
        }
    }

    /// How many more partitions the member can get.
    fn remaining_quota(&self, place: usize) -> usize {
        (self.share + usize::from(self.larger_shares > 0))
            .saturating_sub(self.members[place].assigned)
    }

    fn assign_to(&mut self, place: usize, ids: &[usize], assigned: &mut [Vec<TopicPartition>]) {
        let member = &mut self.members[place];
        member.assigned += ids.len();
        if member.assigned > self.share {
            self.larger_shares = self.larger_shares.saturating_sub(1);
        }

        for id in ids {
            self.unassigned.remove(id);
            let id = i32::try_from(*id).unwrap_or(i32::MAX);
            assigned[member.index].push(TopicPartition::new(Arc::clone(self.topic), id));
        }
    }

    fn assign_ranges(
        &mut self,
        fits: impl Fn(&TopicMember<'_>, usize) -> bool,
        assigned: &mut [Vec<TopicPartition>],
    ) {
        for place in 0..self.members.len() {
            let fitting =
                self.unassigned.iter().copied().filter(|id| fits(&self.members[place], *id));
            let ids: Vec<usize> = fitting.take(self.remaining_quota(place)).collect();
            if !ids.is_empty() {
                self.assign_to(place, &ids, assigned);
            }
        }
    }
}
