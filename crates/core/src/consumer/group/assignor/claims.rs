//! What both sticky assignors know before they start: the claims of the members, and which racks
//! match (KIP-881).

use std::collections::{BTreeMap, BTreeSet};

use super::{AssignableTopics, GroupMember, racks_matter};
use crate::cluster::TopicPartition;

/// The partitions of each member before the rebalance, without those that it has lost since.
#[derive(Debug)]
pub(super) struct Claims {
    /// In the order of the members.
    pub(super) owned: Vec<BTreeSet<TopicPartition>>,
    /// Partitions that two members claim for the same generation. Neither member keeps the
    /// partition.
    pub(super) disputed: BTreeSet<TopicPartition>,
    pub(super) newest_generation: i32,
}

/// The generation of a member that does not send one.
const NO_GENERATION: i32 = -1;

impl Claims {
    /// Compares the members' claims, visiting the members in `order`. If two members claim a
    /// partition, the one with the newer generation wins.
    pub(super) fn new(members: &[GroupMember], order: &[usize], topics: &AssignableTopics) -> Self {
        let mut owned = vec![BTreeSet::new(); members.len()];
        let mut disputed = BTreeSet::new();
        let mut owners = BTreeMap::<&TopicPartition, usize>::new();
        let generation_of = |index: usize| members[index].generation.unwrap_or(NO_GENERATION);

        for &index in order {
            for partition in members[index].owned.iter().filter(|claim| topics.contains(claim)) {
                let Some(other) = owners.get(partition).copied() else {
                    owned[index].insert(partition.clone());
                    owners.insert(partition, index);
                    continue;
                };

                if generation_of(index) < generation_of(other) {
                    continue;
                }

                // The other member loses its claim. With the same generation, neither claim counts.
                owned[other].remove(partition);
                owners.insert(partition, index);
                if generation_of(index) == generation_of(other) {
                    disputed.insert(partition.clone());
                } else {
                    owned[index].insert(partition.clone());
                }
            }
        }

        let newest_generation =
            (0..members.len()).map(generation_of).max().unwrap_or(NO_GENERATION);
        Self { owned, disputed, newest_generation }
    }
}

/// The racks of members and partitions, if they have an effect.
#[derive(Debug)]
pub(super) struct RackMatch<'a> {
    topics: &'a AssignableTopics,
    /// The rack of each member. Empty if racks have no effect.
    racks: Vec<Option<&'a str>>,
}

impl<'a> RackMatch<'a> {
    pub(super) fn new(members: &'a [GroupMember], topics: &'a AssignableTopics) -> Self {
        let rack_of =
            |member: &'a GroupMember| member.rack.as_deref().filter(|rack| !rack.is_empty());
        let member_racks = members.iter().filter_map(rack_of).collect();
        let is_used = racks_matter(&member_racks, topics.0.values().flatten());

        Self {
            topics,
            racks: members.iter().map(|member| rack_of(member).filter(|_| is_used)).collect(),
        }
    }

    /// Whether racks have an effect.
    pub(super) fn is_used(&self) -> bool {
        self.racks.iter().any(Option::is_some)
    }

    fn has_replica(&self, rack: &str, partition: &TopicPartition) -> bool {
        self.topics.racks(partition).is_some_and(|racks| racks.contains(rack))
    }

    /// Whether the member has a rack in which the partition has no replica.
    pub(super) fn is_mismatch(&self, member: usize, partition: &TopicPartition) -> bool {
        self.racks[member].is_some_and(|rack| !self.has_replica(rack, partition))
    }

    /// Sorts the partitions by the number of members in their racks. Partitions with few nearby
    /// members must be assigned first, while these members still have space.
    pub(super) fn sort_by_near_members(&self, partitions: &mut [TopicPartition]) {
        if !self.is_used() {
            return;
        }

        let mut in_rack: BTreeMap<&str, usize> = BTreeMap::new();
        for rack in self.racks.iter().flatten() {
            *in_rack.entry(rack).or_default() += 1;
        }

        let near = |rack: &std::sync::Arc<str>| in_rack.get(&**rack).copied().unwrap_or(0);
        partitions.sort_by_cached_key(|partition| {
            self.topics.racks(partition).map_or(0, |racks| racks.iter().map(near).sum::<usize>())
        });
    }

    /// Searches `members` for one in whose rack the partition has a replica, and returns its place
    /// in that list. The search begins at place `start` and wraps around.
    pub(super) fn next_near(
        &self,
        partition: &TopicPartition,
        members: impl ExactSizeIterator<Item = usize> + Clone,
        start: usize,
    ) -> Option<usize> {
        let count = members.len();
        let near = |member: usize| {
            self.racks[member].is_some_and(|rack| self.has_replica(rack, partition))
        };
        let places = members.enumerate().cycle().skip(start).take(count);
        places.filter(|(_, member)| near(*member)).map(|(place, _)| place).next()
    }
}
