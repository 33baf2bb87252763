//! The sticky assignors for members with the same topics. The members' partition counts differ by
//! at most one, and as few partitions as possible move.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::claims::{Claims, RackMatch};
use super::java_order::iteration_order;
use super::{AssignableTopics, GroupMember, sticky_general};
use crate::cluster::TopicPartition;
use crate::invariant::bug;

/// If a rack-aware assignment has not become stable after this many rebalances, we assume that it
/// never will.
const REBALANCES_MAX: usize = 8;

/// A balanced assignment.
#[derive(Debug, Default)]
pub(super) struct StickyAssignment {
    /// The partitions of each member.
    pub(super) assigned: Vec<Vec<TopicPartition>>,
    /// The partitions with a new owner. `None` if the algorithm does not track them, in which case
    /// `moved_from` computes them.
    transferred: Option<BTreeSet<TopicPartition>>,
}

impl StickyAssignment {
    pub(super) fn new(assigned: Vec<Vec<TopicPartition>>) -> Self {
        Self { assigned, transferred: None }
    }

    /// Removes partitions with a new owner from the assignment, so that the old owner releases them
    /// first. The next rebalance assigns them. Returns whether there were any.
    fn withhold_transferred(&mut self, members: &[GroupMember]) -> bool {
        let transferred = self.transferred.take().unwrap_or_else(|| self.moved_from(members));
        for assigned in &mut self.assigned {
            assigned.retain(|partition| !transferred.contains(partition));
        }
        !transferred.is_empty()
    }

    /// The partitions that move from one member to another.
    fn moved_from(&self, members: &[GroupMember]) -> BTreeSet<TopicPartition> {
        let mut given_up = BTreeSet::new();
        let mut added = BTreeSet::new();
        for (member, assigned) in members.iter().zip(&self.assigned) {
            let owned: BTreeSet<&TopicPartition> = member.owned.iter().collect();
            let assigned: BTreeSet<&TopicPartition> = assigned.iter().collect();
            given_up.extend(owned.difference(&assigned).copied());
            added.extend(assigned.difference(&owned).copied());
        }
        given_up.intersection(&added).copied().cloned().collect()
    }
}

/// Returns the assignment without the partitions that their old owners must release first.
///
/// Each rebalance starts by taking from members the partitions without a replica in their rack,
/// although the balance may need them there. Such a member looks empty, and gets the free
/// partitions that were meant for another one. When its distant partitions return to it, the
/// balance needs another revocation. With Kafka's assignor, that can repeat forever (behaviour
/// consumer_90). So we compute the following rebalances in advance, and ignore the racks if those
/// would not end.
pub(super) fn assign_cooperatively(
    members: &[GroupMember],
    topics: &AssignableTopics,
) -> Vec<Vec<TopicPartition>> {
    let mut result = assign(members, topics);
    let has_withheld = result.withhold_transferred(members);
    if has_withheld
        && RackMatch::new(members, topics).is_used()
        && !becomes_stable(members, &result.assigned, topics)
    {
        let without_racks = Vec::from_iter(
            members.iter().map(|member| GroupMember { rack: None, ..member.clone() }),
        );
        return assign_cooperatively(&without_racks, topics);
    }

    result.assigned
}

/// Whether the rebalances that follow this assignment reach one that revokes nothing.
///
/// A member that also offers an eager assignor, for example during an upgrade, gives up all its
/// partitions before each join. The leader cannot see which assignors a member offers, so it treats
/// every member that has a generation but no partitions as eager.
fn becomes_stable(
    members: &[GroupMember],
    assigned: &[Vec<TopicPartition>],
    topics: &AssignableTopics,
) -> bool {
    let are_eager = Vec::from_iter(
        members.iter().map(|member| member.generation.is_some() && member.owned.is_empty()),
    );
    let mut members = members.to_vec();
    let mut assigned = assigned.to_vec();

    for _ in 1..REBALANCES_MAX {
        for ((member, owned), is_eager) in members.iter_mut().zip(assigned).zip(&are_eager) {
            member.owned = if *is_eager { Vec::new() } else { owned };
            member.generation = Some(0);
        }

        let mut next = assign(&members, topics);
        if !next.withhold_transferred(&members) {
            return true;
        }
        assigned = next.assigned;
    }
    false
}

pub(super) fn assign(members: &[GroupMember], topics: &AssignableTopics) -> StickyAssignment {
    let order = iteration_order(members.iter().map(|member| member.id.as_str()));
    let claims = Claims::new(members, &order, topics);
    let racks = RackMatch::new(members, topics);

    let wanted: Vec<BTreeSet<_>> =
        members.iter().map(|member| member.topics.iter().collect()).collect();
    let have_different_topics = wanted.windows(2).any(|pair| pair[0] != pair[1]);
    if have_different_topics {
        return StickyAssignment::new(sticky_general::assign(members, topics, claims, &racks));
    }
    if members.is_empty() {
        return StickyAssignment::default();
    }

    let mut builder = EqualShares::new(members, topics, claims, &racks);
    builder.keep_owned(&order);
    builder.assign_rest();
    StickyAssignment { assigned: builder.assigned, transferred: Some(builder.transferred) }
}

/// Kafka: `ConstrainedAssignmentBuilder`.
struct EqualShares<'a> {
    members: &'a [GroupMember],
    topics: &'a AssignableTopics,
    racks: &'a RackMatch<'a>,
    claims: Claims,
    /// The minimum number of partitions per member. The maximum is the same or one more.
    min_share: usize,
    max_share: usize,
    /// How many more members may get `max_share`.
    larger_shares: usize,
    assigned: Vec<Vec<TopicPartition>>,
    /// Partitions that a member must release unless they are assigned to it again, with that
    /// member's index.
    given_up: BTreeMap<TopicPartition, usize>,
    transferred: BTreeSet<TopicPartition>,
    /// The members with fewer than `min_share` partitions.
    below_min: Vec<usize>,
    /// The members with exactly `min_share` partitions, which may get one more.
    at_min: VecDeque<usize>,
}

impl<'a> EqualShares<'a> {
    fn new(
        members: &'a [GroupMember],
        topics: &'a AssignableTopics,
        claims: Claims,
        racks: &'a RackMatch<'a>,
    ) -> Self {
        let total = topics.total_count();
        let count = members.len();
        Self {
            members,
            topics,
            racks,
            claims,
            min_share: total / count,
            max_share: total.div_ceil(count),
            larger_shares: total % count,
            assigned: vec![Vec::new(); count],
            given_up: BTreeMap::new(),
            transferred: BTreeSet::new(),
            below_min: Vec::new(),
            at_min: VecDeque::new(),
        }
    }

    /// Lets members keep their partitions up to their share.
    fn keep_owned(&mut self, order: &[usize]) {
        for &member in order {
            let (far, mut near): (Vec<_>, Vec<_>) = std::mem::take(&mut self.claims.owned[member])
                .into_iter()
                .partition(|partition| self.racks.is_mismatch(member, partition));
            self.given_up.extend(far.into_iter().map(|partition| (partition, member)));
            near.retain(|partition| !self.claims.disputed.contains(partition));
            near.sort_by(|a, b| (a.partition, &a.topic).cmp(&(b.partition, &b.topic)));

            // Kafka's three cases: a member below the minimum keeps all its partitions, a member
            // with enough keeps the larger share while those are available, and any other keeps the
            // minimum.
            let kept = if near.len() < self.min_share {
                self.below_min.push(member);
                near.len()
            } else if near.len() >= self.max_share && self.larger_shares > 0 {
                self.larger_shares -= 1;
                if self.larger_shares == 0 {
                    self.at_min.clear();
                }
                self.max_share
            } else {
                if self.larger_shares > 0 {
                    self.at_min.push_back(member);
                }
                self.min_share
            };

            self.given_up
                .extend(near.split_off(kept).into_iter().map(|partition| (partition, member)));
            self.assigned[member] = near;
        }
    }

    fn assign_rest(&mut self) {
        let assigned: BTreeSet<&TopicPartition> = self.assigned.iter().flatten().collect();
        let mut unassigned: Vec<TopicPartition> =
            self.topics.partitions().filter(|partition| !assigned.contains(partition)).collect();

        let members = self.members;
        self.below_min.sort_by_key(|member| &members[*member].id);
        self.at_min.make_contiguous().sort_by_key(|member| &members[*member].id);
        self.racks.sort_by_near_members(&mut unassigned);

        if self.racks.is_used() {
            self.assign_near(&mut unassigned);
        }
        self.assign_in_turn(unassigned);
    }

    /// Assigns partitions to members in the racks of their replicas. Leaves the other partitions in
    /// the list.
    fn assign_near(&mut self, unassigned: &mut Vec<TopicPartition>) {
        let mut next = 0;
        unassigned.retain(|partition| {
            if let Some(place) =
                self.racks.next_near(partition, self.below_min.iter().copied(), next)
            {
                let member = self.below_min[place];
                next = place + 1;
                if self.assign_to(member, partition) >= self.min_share {
                    self.below_min.remove(place);
                    next = place;
                    if self.min_share < self.max_share && self.larger_shares > 0 {
                        self.at_min.push_back(member);
                    }
                }
                next = next.checked_rem(self.below_min.len()).unwrap_or(0);
                return false;
            }

            let Some(place) = self.racks.next_near(partition, self.at_min.iter().copied(), 0)
            else {
                return true;
            };
            let member = self.at_min[place];
            if self.assign_to(member, partition) == self.max_share {
                self.at_min.remove(place);
                self.larger_shares = self.larger_shares.saturating_sub(1);
                if self.larger_shares == 0 {
                    self.at_min.clear();
                }
            }
            false
        });
    }

    /// Assigns partitions in turn to the members below `min_share`, then to those that get one
    /// more.
    fn assign_in_turn(&mut self, unassigned: Vec<TopicPartition>) {
        let mut next = 0;
        for partition in unassigned {
            if self.below_min.is_empty() {
                let Some(member) = self.at_min.pop_front() else {
                    return bug!(
                        "the shares do not add up to the number of partitions: no member takes \
                         {partition}"
                    );
                };
                self.assign_to(member, &partition);
                continue;
            }

            if next >= self.below_min.len() {
                next = 0;
            }
            let member = self.below_min[next];
            if self.assign_to(member, &partition) == self.min_share {
                self.below_min.remove(next);
                self.at_min.push_back(member);
            } else {
                next += 1;
            }
        }
    }

    /// Assigns a partition to a member. Returns the member's number of partitions.
    fn assign_to(&mut self, member: usize, partition: &TopicPartition) -> usize {
        let was_of_other = self.given_up.get(partition).is_some_and(|owner| *owner != member);
        if was_of_other || self.claims.disputed.contains(partition) {
            self.transferred.insert(partition.clone());
        }

        self.assigned[member].push(partition.clone());
        self.assigned[member].len()
    }
}
