//! The assignor `simple`. Each partition first gets one member, as with `uniform`. Each member that
//! is left over then joins a partition with the fewest members.

use std::collections::{BTreeMap, BTreeSet};

use milena_protocol::Uuid;

use crate::configs::ConsumerGroupAssignor;
use crate::coordinator::group::consumer::{self, PartitionSet, Subscriber, TopicIdPartition};

pub(crate) const NAME: &str = "simple";

/// A partition that an unassigned member could share with others. The smallest choice is taken
/// first. So the order of the fields prefers members that can keep their previous partition, then
/// new members, and last the members that have to move.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Choice {
    gets_other_partition: bool,
    had_partitions: bool,
    /// The number of additional members that the partition already has.
    load: usize,
    member: usize,
    partition: TopicIdPartition,
}

/// Returns the target assignment of each member, in the order of `members`.
pub(crate) fn assign(members: &[Subscriber<'_>]) -> Vec<PartitionSet> {
    // `uniform` expects one owner for each partition, so a shared one counts for its first member.
    let mut seen = PartitionSet::new();
    let disjoint: Vec<PartitionSet> = members
        .iter()
        .map(|member| {
            member.target.iter().copied().filter(|partition| seen.insert(*partition)).collect()
        })
        .collect();
    let owners = members.iter().zip(&disjoint).map(|(member, target)| Subscriber {
        topics: member.topics.clone(),
        target,
        ..*member
    });
    let mut targets = consumer::assign(ConsumerGroupAssignor::Uniform, &owners.collect::<Vec<_>>());

    let mut unassigned: BTreeSet<usize> =
        (0..members.len()).filter(|index| targets[*index].is_empty()).collect();
    // For each topic, its partitions as (number of additional members, partition number), so that
    // the first entry is the least shared partition.
    let mut loads = BTreeMap::<Uuid, BTreeSet<(usize, i32)>>::new();
    for (topic_id, size) in unassigned.iter().flat_map(|index| &members[*index].topics) {
        loads.entry(*topic_id).or_insert_with(|| std::iter::repeat_n(0, *size).zip(0..).collect());
    }

    loop {
        let choices = unassigned.iter().filter_map(|index| {
            let Subscriber { topics, target, .. } = &members[*index];
            let ((load, number), topic_id) =
                topics.keys().filter_map(|id| Some((*loads[id].first()?, *id))).min()?;
            // Prefer a partition of the member's previous target, if it is among the least shared.
            let kept = target.iter().find(|(id, number)| {
                topics.contains_key(id) && loads[id].contains(&(load, *number))
            });
            Some(Choice {
                gets_other_partition: kept.is_none(),
                had_partitions: !target.is_empty(),
                load,
                member: *index,
                partition: kept.copied().unwrap_or((topic_id, number)),
            })
        });
        let Some(Choice { load, member, partition, .. }) = choices.min() else { return targets };

        unassigned.remove(&member);
        targets[member].insert(partition);

        let (topic_id, number) = partition;
        let partitions = loads.entry(topic_id).or_default();
        partitions.remove(&(load, number));
        partitions.insert((load + 1, number));
    }
}
