//! The sticky assignors for members with different topics. The result is as balanced as the
//! subscriptions allow.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::claims::{Claims, RackMatch};
use super::java_order::{JavaPartitionSet, iteration_order};
use super::{AssignableTopics, GroupMember};
use crate::cluster::TopicPartition;
use crate::invariant::bug;

/// Lets members keep their partitions, and assigns the others to the members with the fewest
/// partitions. Then moves single partitions from larger to smaller members until no further
/// movement improves the balance.
pub(super) fn assign(
    members: &[GroupMember],
    topics: &AssignableTopics,
    claims: Claims,
    racks: &RackMatch<'_>,
) -> Vec<Vec<TopicPartition>> {
    let earlier = earlier_owners(members, claims.newest_generation);
    let mut balancer = Balancer::new(members, topics);

    let mut gave_up_owned = false;
    for (member, owned) in claims.owned.into_iter().enumerate() {
        for partition in owned {
            if balancer.wants(member, &partition.topic) && !racks.is_mismatch(member, &partition) {
                balancer.assign_to(member, partition);
            } else {
                gave_up_owned = true;
            }
        }
    }

    let all = balancer.partitions_by_choice();
    let unassigned: Vec<TopicPartition> =
        all.iter().filter(|partition| !balancer.owners.contains_key(partition)).cloned().collect();

    // Members in the racks of a partition's replicas get the first choice.
    let mut remaining = unassigned.clone();
    if racks.is_used() {
        remaining.retain(|partition| {
            !balancer.assign_to_smallest(partition, |member| !racks.is_mismatch(member, partition))
        });
    }
    for partition in &remaining {
        balancer.assign_to_smallest(partition, |_| true);
    }

    balancer.set_fixed_aside();
    // As in Kafka, first try to balance with only the newly assigned partitions, so that members
    // keep the ones that they had.
    let mut movements = PartitionMovements::default();
    if !gave_up_owned {
        balancer.balance(&unassigned, &earlier, &mut movements);
    }
    balancer.balance(&all, &earlier, &mut movements);

    balancer.assigned.into_iter().map(|partitions| partitions.into_iter().collect()).collect()
}

/// The owners of partitions in earlier generations. A partition moves back to such an owner if that
/// improves the balance.
fn earlier_owners(
    members: &[GroupMember],
    newest_generation: i32,
) -> BTreeMap<&TopicPartition, usize> {
    let mut owners: BTreeMap<&TopicPartition, EarlierOwner> = BTreeMap::new();
    for index in iteration_order(members.iter().map(|member| member.id.as_str())) {
        let generation = members[index].generation.unwrap_or(-1);
        if generation >= newest_generation {
            continue;
        }

        for partition in &members[index].owned {
            let claim = EarlierOwner { generation, member: index };
            let known = owners.entry(partition).or_insert(claim);
            if generation > known.generation {
                *known = claim;
            }
        }
    }

    owners.into_iter().map(|(partition, owner)| (partition, owner.member)).collect()
}

#[derive(Clone, Copy, Debug)]
struct EarlierOwner {
    generation: i32,
    member: usize,
}

/// A member with its number of partitions. The order of the fields is the order of sorting.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct SizedMember<'a> {
    size: usize,
    id: &'a str,
    member: usize,
}

/// Kafka: `GeneralAssignmentBuilder`.
#[derive(Debug)]
struct Balancer<'a> {
    members: &'a [GroupMember],
    topics: &'a AssignableTopics,
    /// The members that have subscribed to each topic.
    candidates: BTreeMap<&'a Arc<str>, BTreeSet<usize>>,
    assigned: Vec<BTreeSet<TopicPartition>>,
    owners: BTreeMap<TopicPartition, usize>,
    /// The members that can still get or release partitions, with the smallest one first.
    by_size: BTreeSet<SizedMember<'a>>,
}

impl<'a> Balancer<'a> {
    fn new(members: &'a [GroupMember], topics: &'a AssignableTopics) -> Self {
        let mut candidates: BTreeMap<_, BTreeSet<usize>> =
            topics.0.keys().map(|topic| (topic, BTreeSet::new())).collect();
        for (index, member) in members.iter().enumerate() {
            for topic in &member.topics {
                if let Some(candidates) = candidates.get_mut(topic) {
                    candidates.insert(index);
                }
            }
        }

        Self {
            members,
            topics,
            candidates,
            assigned: vec![BTreeSet::new(); members.len()],
            owners: BTreeMap::new(),
            by_size: members
                .iter()
                .enumerate()
                .map(|(index, member)| SizedMember { size: 0, id: &member.id, member: index })
                .collect(),
        }
    }

    fn wants(&self, member: usize, topic: &Arc<str>) -> bool {
        self.candidates.get(topic).is_some_and(|candidates| candidates.contains(&member))
    }

    fn size(&self, member: usize) -> usize {
        self.assigned[member].len()
    }

    /// Changes the partitions of a member, and updates `by_size`.
    fn update(&mut self, member: usize, change: impl FnOnce(&mut BTreeSet<TopicPartition>)) {
        let id = self.members[member].id.as_str();
        let takes_part = self.by_size.remove(&SizedMember { size: self.size(member), id, member });
        change(&mut self.assigned[member]);
        if takes_part {
            self.by_size.insert(SizedMember { size: self.size(member), id, member });
        }
    }

    /// Changes the owner of a partition.
    fn assign_to(&mut self, member: usize, partition: TopicPartition) {
        if let Some(before) = self.owners.insert(partition.clone(), member) {
            self.update(before, |assigned| {
                assigned.remove(&partition);
            });
        }
        self.update(member, |assigned| {
            assigned.insert(partition);
        });
    }

    /// All partitions, beginning with those whose topic has the fewest subscribers.
    fn partitions_by_choice(&self) -> Vec<TopicPartition> {
        let mut topics: Vec<_> = self
            .candidates
            .iter()
            .map(|(topic, subscribers)| (subscribers.len(), *topic))
            .collect();
        topics.sort_unstable();
        topics.into_iter().flat_map(|(_, topic)| self.topics.partitions_of(topic)).collect()
    }

    /// The smallest suitable member that has subscribed to the partition's topic.
    fn smallest(
        &self,
        partition: &TopicPartition,
        is_fit: impl Fn(usize) -> bool,
    ) -> Option<usize> {
        let members = self.by_size.iter().map(|sized| sized.member);
        members
            .filter(|member| self.wants(*member, &partition.topic))
            .find(|member| is_fit(*member))
    }

    fn assign_to_smallest(
        &mut self,
        partition: &TopicPartition,
        is_fit: impl Fn(usize) -> bool,
    ) -> bool {
        let Some(member) = self.smallest(partition, is_fit) else { return false };
        self.assign_to(member, partition.clone());
        true
    }

    /// Whether several members have subscribed to the topic.
    fn is_movable(&self, topic: &Arc<str>) -> bool {
        self.candidates.get(topic).is_some_and(|candidates| candidates.len() > 1)
    }

    /// Excludes the members that can neither get nor release partitions.
    fn set_fixed_aside(&mut self) {
        let mut most = vec![0; self.members.len()];
        for (topic, candidates) in &self.candidates {
            for member in candidates {
                most[*member] += self.topics.partition_count(topic);
            }
        }

        let takes_part = |member: usize| {
            let assigned = &self.assigned[member];
            assigned.len() < most[member]
                || assigned.iter().any(|partition| self.is_movable(&partition.topic))
        };
        let by_size =
            self.by_size.iter().filter(|sized| takes_part(sized.member)).copied().collect();
        self.by_size = by_size;
    }

    /// Moves these partitions until no movement improves the balance.
    ///
    /// The loop terminates (behaviour consumer_90), because each move to a member with at least two
    /// fewer partitions lowers the sum of the squares of all sizes. Only a substitute from
    /// [`PartitionMovements`] can come from a smaller member, and the number of such detours is
    /// limited. Kafka's assignor has no limit, and can move two partitions back and forth forever.
    fn balance(
        &mut self,
        partitions: &[TopicPartition],
        earlier: &BTreeMap<&TopicPartition, usize>,
        movements: &mut PartitionMovements,
    ) {
        let mut has_moved = true;
        let mut detours_left = self.owners.len();
        while std::mem::take(&mut has_moved) {
            for partition in partitions {
                if !self.is_movable(&partition.topic) {
                    continue;
                }
                let Some(owner) = self.owners.get(partition).copied() else {
                    bug!("{partition} has subscribers, but no owner");
                    continue;
                };

                // Prefer an earlier owner to the smallest member, to keep the assignment sticky.
                let improves = |from: usize, to: usize| self.size(from) > self.size(to) + 1;
                let earlier = earlier.get(partition).copied();
                let earlier = earlier.filter(|other| {
                    self.wants(*other, &partition.topic) && improves(owner, *other)
                });
                let smallest =
                    || self.smallest(partition, |_| true).filter(|other| improves(owner, *other));
                let Some(target) = earlier.or_else(smallest) else { continue };

                // If a partition of this topic has moved the opposite way, move that one back
                // instead.
                let substitute = movements.partition_to_move(partition, owner, target);
                let (moved, from) = match self.owners.get(&substitute).copied() {
                    Some(from) if improves(from, target) => (substitute, from),
                    Some(from) if detours_left > 0 => {
                        detours_left -= 1;
                        (substitute, from)
                    }
                    _ => (partition.clone(), owner),
                };

                movements.add(&moved, from, target);
                self.assign_to(target, moved);
                has_moved = true;
            }
        }
    }
}

/// A movement between two members, identified by their indices.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Route {
    from: usize,
    to: usize,
}

/// Avoids unnecessary movements: if a partition of a topic has moved from A to B, and another one
/// should move from B to A, the first one moves back instead.
#[derive(Debug, Default)]
struct PartitionMovements {
    routes: BTreeMap<TopicPartition, Route>,
    by_route: BTreeMap<(Arc<str>, Route), JavaPartitionSet>,
}

impl PartitionMovements {
    /// The partition to move instead of `partition`, which should move from `from` to `to`.
    fn partition_to_move(
        &self,
        partition: &TopicPartition,
        from: usize,
        to: usize,
    ) -> TopicPartition {
        let origin = self.routes.get(partition).map_or(from, |route| route.from);
        let way_back = Route { from: to, to: origin };
        let opposite = self.by_route.get(&(Arc::clone(&partition.topic), way_back));
        opposite.and_then(JavaPartitionSet::first).unwrap_or(partition).clone()
    }

    /// Adds a movement. If the partition has moved before, combines both movements.
    fn add(&mut self, partition: &TopicPartition, from: usize, to: usize) {
        let origin = match self.routes.remove(partition) {
            Some(route) => {
                let key = (Arc::clone(&partition.topic), route);
                if let Some(moved) = self.by_route.get_mut(&key) {
                    moved.remove(partition);
                    if moved.is_empty() {
                        self.by_route.remove(&key);
                    }
                }
                route.from
            }
            None => from,
        };

        if origin != to {
            let route = Route { from: origin, to };
            self.routes.insert(partition.clone(), route);
            let key = (Arc::clone(&partition.topic), route);
            self.by_route.entry(key).or_default().insert(partition.clone());
        }
    }
}
