//! The assignors of the coordinator, which compute the target assignment (Kafka:
//! `ConsumerGroupPartitionAssignor`).

#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};

use foldhash::HashMap;
use milena_protocol::Uuid;

use super::current_assignment::PartitionSet;
use crate::configs::ConsumerGroupAssignor;
use crate::coordinator::group::consumer::current_assignment::{TopicIdPartition, of_topic};

/// Returns the target assignment of each member, in the order of `members`.
pub(crate) fn assign(
    assignor: ConsumerGroupAssignor,
    members: &[Subscriber<'_>],
) -> Vec<PartitionSet> {
    match assignor {
        ConsumerGroupAssignor::Uniform => assign_uniform(members),
        ConsumerGroupAssignor::Range => assign_range(members),
    }
}

/// A member, as an assignor sees it.
#[derive(Debug)]
pub(crate) struct Subscriber<'a> {
    pub(crate) member_id: &'a str,
    pub(crate) instance_id: Option<&'a str>,
    /// The subscribed topics that exist, with their partition counts.
    pub(crate) topics: BTreeMap<Uuid, usize>,
    /// The member's part of the last target assignment.
    pub(crate) target: &'a PartitionSet,
}

/// The position of a member in the assignor's input.
pub(super) type MemberIndex = usize;

/// Returns the subscribers of each topic, by topic id and number of partitions.
pub(super) fn subscribers_by_topic(
    members: &[Subscriber<'_>],
) -> BTreeMap<(Uuid, usize), Vec<MemberIndex>> {
    let mut topics = BTreeMap::<_, Vec<_>>::new();
    for (index, member) in members.iter().enumerate() {
        for (topic_id, partitions) in &member.topics {
            topics.entry((*topic_id, *partitions)).or_default().push(index);
        }
    }
    topics
}

/// The assignor `range` (Kafka: `RangeAssignor` of the coordinator).
fn assign_range(members: &[Subscriber<'_>]) -> Vec<PartitionSet> {
    let mut targets = vec![PartitionSet::new(); members.len()];
    for ((topic_id, count), mut subscribers) in subscribers_by_topic(members) {
        // Sort static members by instance id, so that each gets the same range when it returns with
        // a new member id.
        subscribers.sort_by_key(|index| {
            let member = &members[*index];
            (member.instance_id.is_none(), member.instance_id, member.member_id)
        });

        let each = count / subscribers.len();
        let remainder = count % subscribers.len();
        let mut partitions = of_topic(topic_id, 0..);
        for (position, index) in subscribers.into_iter().enumerate() {
            let share = each + usize::from(position < remainder);
            targets[index].extend(partitions.by_ref().take(share));
        }
    }
    targets
}

/// Identifies a pool: the partitions of all topics that have the same subscribers. With equal
/// subscriptions there is one pool.
type PoolIndex = usize;

/// The assignor `uniform` (Kafka: `UniformAssignor`).
///
/// Members keep their partitions, and partitions without an owner go to the subscribers that have
/// the fewest. Then the member with the most partitions passes one to a member that has at least
/// two fewer, directly or through a chain of other members. When no such chain is left, no
/// assignment is more even (Harvey et al., "Semi-matchings for bipartite graphs and load
/// balancing").
fn assign_uniform(members: &[Subscriber<'_>]) -> Vec<PartitionSet> {
    let mut pools = BTreeMap::<_, Vec<_>>::new();
    for ((topic_id, count), subscribers) in subscribers_by_topic(members) {
        // Pools with few subscribers come first, because they leave the least choice.
        pools
            .entry((subscribers.len(), subscribers))
            .or_default()
            .extend(of_topic(topic_id, 0..).take(count));
    }

    let (subscribers, mut partitions): (Vec<_>, Vec<_>) =
        pools.into_iter().map(|((_, subscribers), partitions)| (subscribers, partitions)).unzip();

    let mut balance =
        AssignmentDraft { subscribers, shares: vec![Share::default(); members.len()] };
    balance.keep_owners(members, &mut partitions);
    for (pool, unowned) in partitions.into_iter().enumerate() {
        balance.distribute(pool, unowned);
    }
    balance.even_out();

    balance.shares.into_iter().map(|share| share.pools.into_values().flatten().collect()).collect()
}

/// An assignment that is being computed.
struct AssignmentDraft {
    /// The subscribers of each pool.
    subscribers: Vec<Vec<MemberIndex>>,
    shares: Vec<Share>,
}

/// The partitions of one member.
#[derive(Clone, Default)]
struct Share {
    /// When the member must give up a partition of a pool, it gives up the last one in the list,
    /// which it got most recently.
    pools: BTreeMap<PoolIndex, Vec<TopicIdPartition>>,
    count: usize,
    /// Whether the member can neither give nor take a partition any more.
    is_final: bool,
}

/// Where a member of a chain takes its partition from.
#[derive(Clone, Copy)]
struct Source {
    member: MemberIndex,
    pool: PoolIndex,
}

impl Share {
    fn push(&mut self, pool: PoolIndex, partition: TopicIdPartition) {
        self.pools.entry(pool).or_default().push(partition);
        self.count += 1;
    }

    fn pop(&mut self, pool: PoolIndex) -> Option<TopicIdPartition> {
        let partition = self.pools.get_mut(&pool)?.pop()?;
        self.count -= 1;
        Some(partition)
    }
}

impl AssignmentDraft {
    /// Moves partitions from `pools` to their last owners, if these still subscribe to them.
    fn keep_owners(&mut self, members: &[Subscriber<'_>], pools: &mut [Vec<TopicIdPartition>]) {
        let mut owners = HashMap::default();
        for (index, member) in members.iter().enumerate() {
            let subscribed =
                member.target.iter().filter(|(topic_id, _)| member.topics.contains_key(topic_id));
            owners.extend(subscribed.map(|partition| (*partition, index)));
        }

        for (pool, partitions) in pools.iter_mut().enumerate() {
            let mut owned: Vec<_> =
                partitions.extract_if(.., |partition| owners.contains_key(partition)).collect();
            // Interleave the topics (a-0, b-0, a-1, b-1). Partitions are given up from the end of
            // the list, so the member then loses a part of each topic instead of whole topics.
            owned.sort_unstable_by_key(|(topic_id, number)| (*number, *topic_id));
            for partition in owned {
                self.shares[owners[&partition]].push(pool, partition);
            }
        }
    }

    /// Gives each partition to the subscriber that has the fewest.
    fn distribute(&mut self, pool: PoolIndex, partitions: Vec<TopicIdPartition>) {
        let mut queue: BinaryHeap<_> = self.subscribers[pool]
            .iter()
            .map(|member| Reverse((self.shares[*member].count, *member)))
            .collect();

        for partition in partitions {
            let Some(Reverse((count, member))) = queue.pop() else { return };
            self.shares[member].push(pool, partition);
            queue.push(Reverse((count + 1, member)));
        }
    }

    /// Moves partitions away from the member that has the most, until the counts of the members
    /// that are not final differ by at most one.
    fn even_out(&mut self) {
        loop {
            let open = self.shares.iter().enumerate().filter(|(_, share)| !share.is_final);
            let counts = open.map(|(member, share)| (share.count, member));
            match (counts.clone().min(), counts.max()) {
                (Some((fewest, _)), Some((most, giver))) if most >= fewest + 2 => {
                    self.relieve(giver, fewest);
                }
                _ => return,
            }
        }
    }

    /// Passes one partition of `giver` along the shortest chain of members, each of which takes one
    /// partition and gives one. If there is no such chain, `giver` and all members that the search
    /// has reached become final.
    fn relieve(&mut self, giver: MemberIndex, fewest: usize) {
        let mut sources = vec![None; self.shares.len()];
        let Some(mut taker) = self.find_taker(giver, fewest, &mut sources) else {
            self.shares[giver].is_final = true;
            for (share, source) in self.shares.iter_mut().zip(sources) {
                share.is_final |= source.is_some();
            }
            return;
        };

        // Walk the chain backwards, from the taker to the giver.
        while let Some(Source { member: source, pool }) = sources[taker] {
            if let Some(partition) = self.shares[source].pop(pool) {
                self.shares[taker].push(pool, partition);
            }
            taker = source;
        }
    }

    /// Searches breadth first for a member that has at least two fewer partitions than `giver`.
    /// Notes in `sources` from which member and pool each visited member would take a partition.
    fn find_taker(
        &self,
        giver: MemberIndex,
        fewest: usize,
        sources: &mut [Option<Source>],
    ) -> Option<MemberIndex> {
        let mut is_visited = vec![false; self.subscribers.len()];
        let mut level = vec![giver];
        loop {
            for source in std::mem::take(&mut level) {
                for (&pool, partitions) in &self.shares[source].pools {
                    if partitions.is_empty() || std::mem::replace(&mut is_visited[pool], true) {
                        continue;
                    }
                    for &member in &self.subscribers[pool] {
                        let is_reached = member == giver || sources[member].is_some();
                        if is_reached || self.shares[member].is_final {
                            continue;
                        }

                        sources[member] = Some(Source { member: source, pool });
                        if self.shares[member].count == fewest {
                            return Some(member);
                        }
                        level.push(member);
                    }
                }
            }

            let (count, best) =
                level.iter().map(|member| (self.shares[*member].count, *member)).min()?;
            if count + 2 <= self.shares[giver].count {
                return Some(best);
            }
        }
    }
}
