//! Decides which replicas move.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use anyhow::{Context as _, ensure};
use milena::metadata::NodeId;
use milena::{Admin, TopicPartition};
use serde::Deserialize;

use crate::args::admin::ReassignArgs;
use crate::offsets::{partitions_of, select_partitions};

/// The replicas of a partition before and after its reassignment.
#[derive(Clone, Debug)]
pub(super) struct ReplicaMove {
    pub(super) from: Vec<NodeId>,
    pub(super) to: Vec<NodeId>,
}

pub(super) type Moves = BTreeMap<TopicPartition, ReplicaMove>;
type Replicas = BTreeMap<TopicPartition, Vec<NodeId>>;

impl ReplicaMove {
    pub(super) fn added(&self) -> impl Iterator<Item = NodeId> {
        self.to.iter().copied().filter(|id| !self.from.contains(id))
    }
}

#[derive(Deserialize)]
struct PlanFile {
    partitions: Vec<PlannedPartition>,
}

#[derive(Deserialize)]
struct PlannedPartition {
    topic: String,
    partition: i32,
    replicas: Vec<NodeId>,
    #[serde(default)]
    log_dirs: Vec<String>,
}

pub(super) async fn moves_in_progress(admin: &Admin) -> milena::Result<Moves> {
    let moves = admin.list_partition_reassignments().await?.into_iter().map(|(at, one)| {
        let without = |others: &[NodeId]| {
            one.replicas.iter().copied().filter(|id| !others.contains(id)).collect()
        };
        let from = without(&one.adding_replicas);
        let to = without(&one.removing_replicas);
        (at, ReplicaMove { from, to })
    });
    Ok(moves.collect())
}

/// Returns the replicas of all partitions of the topics of `partitions`.
pub(super) async fn replicas_of(
    admin: &Admin,
    partitions: impl Iterator<Item = &TopicPartition>,
) -> milena::Result<Replicas> {
    let topics =
        admin.describe_topics(BTreeSet::from_iter(partitions.map(|at| &at.topic))).await?.all()?;
    let all = topics.iter().flat_map(|topic| partitions_of(topic).zip(&topic.partitions));
    Ok(all.map(|(at, partition)| (at, partition.replicas.clone())).collect())
}

pub(super) async fn planned_moves(
    admin: &Admin,
    args: &ReassignArgs,
    running: &Moves,
) -> anyhow::Result<Moves> {
    let targets = match &args.file {
        Some(path) => {
            read_plan(path).with_context(|| format!("cannot read the plan {}", path.display()))?
        }
        // Without a file, the targets start empty, and `spread` fills them in below.
        None => select_partitions(admin, &args.topic)
            .await?
            .into_iter()
            .map(|at| (at, Vec::new()))
            .collect(),
    };

    let mut current = replicas_of(admin, targets.keys()).await?;
    let mut moves = Moves::new();
    for (at, to) in targets {
        ensure!(
            !running.contains_key(&at),
            "{at} is already being reassigned: wait for it, or stop it with --cancel"
        );
        let from = current.remove(&at).with_context(|| format!("there is no partition {at}"))?;
        moves.insert(at, ReplicaMove { from, to });
    }

    let alive = admin.describe_cluster().await?.brokers;
    if args.file.is_none() {
        let racks =
            alive.iter().filter_map(|broker| Some((broker.id, broker.rack.as_deref()?))).collect();
        spread(&mut moves, &args.brokers, &racks, args.replication_factor.map(usize::from))?;
    }

    moves.retain(|_, one| one.from != one.to);
    for id in moves.values().flat_map(ReplicaMove::added) {
        ensure!(
            alive.iter().any(|broker| broker.id == id),
            "the cluster has no live broker {id}: check the id, or start that broker first"
        );
    }
    Ok(moves)
}

fn read_plan(path: &Path) -> anyhow::Result<Replicas> {
    let mut targets = Replicas::new();
    for one in serde_json::from_slice::<PlanFile>(&std::fs::read(path)?)?.partitions {
        let at = TopicPartition::new(one.topic, one.partition);
        ensure!(
            one.log_dirs.iter().all(|dir| dir == "any"),
            "{at}: log_dirs other than \"any\" are not supported"
        );
        ensure!(targets.insert(at.clone(), one.replicas).is_none(), "it names {at} twice");
    }
    Ok(targets)
}

/// Chooses the target replicas of each move among `brokers`. The goals, in this order, are
/// different racks within a partition, the same number of replicas on each broker, and few moves.
fn spread(
    moves: &mut Moves,
    brokers: &[NodeId],
    racks: &BTreeMap<NodeId, &str>,
    factor: Option<usize>,
) -> anyhow::Result<()> {
    let mut load: BTreeMap<NodeId, usize> = brokers.iter().map(|id| (*id, 0)).collect();
    let in_same_rack = |id: NodeId, replicas: &[NodeId]| {
        racks.get(&id).map_or(0, |rack| {
            replicas.iter().filter(|other| racks.get(other) == Some(rack)).count()
        })
    };
    let best_broker = |load: &BTreeMap<NodeId, usize>, taken: &[NodeId]| {
        load.keys()
            .copied()
            .filter(|id| !taken.contains(id))
            .min_by_key(|id| (in_same_rack(*id, taken), load[id]))
    };

    // Keep the replicas that are already on one of the brokers.
    for one in moves.values_mut() {
        one.to = one
            .from
            .iter()
            .copied()
            .filter(|id| brokers.contains(id))
            .take(factor.unwrap_or(usize::MAX))
            .collect();
        one.to.iter().for_each(|id| *load.entry(*id).or_default() += 1);
    }

    // Give each partition the replicas that it lacks.
    for (at, one) in moves.iter_mut() {
        let factor = factor.unwrap_or(one.from.len());
        while one.to.len() < factor {
            let id = best_broker(&load, &one.to)
                .with_context(|| format!("{at} needs {factor} brokers: list more, or use -r"))?;
            *load.entry(id).or_default() += 1;
            one.to.push(id);
        }
    }

    // Replace replicas for as long as that improves the racks or the balance.
    let mut has_changed = true;
    while has_changed {
        has_changed = false;
        for one in moves.values_mut() {
            let improvements = one.to.iter().enumerate().filter_map(|(index, &old)| {
                let others: Vec<_> = one.to.iter().copied().filter(|id| *id != old).collect();
                let new = best_broker(&load, &others)?;
                let cost = (in_same_rack(old, &others), load[&old]);
                let new_cost = (in_same_rack(new, &others), load[&new] + 1);
                (new_cost < cost).then_some((cost, index, new))
            });

            // Of the replicas that have a better place, move the one whose current place is worst.
            if let Some((_, index, new)) = improvements.max() {
                let old = std::mem::replace(&mut one.to[index], new);
                *load.entry(old).or_default() -= 1;
                *load.entry(new).or_default() += 1;
                has_changed = true;
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replicas_go_to_different_racks() {
        let racks = BTreeMap::from([(1, "a"), (2, "a"), (3, "a"), (4, "b")]);
        for from in [vec![1], vec![1, 2], vec![1, 2, 4]] {
            let one = ReplicaMove { from, to: Vec::new() };
            let mut moves: Moves =
                (0..12).map(|id| (TopicPartition::new("t", id), one.clone())).collect();
            spread(&mut moves, &[1, 2, 3, 4], &racks, Some(2)).unwrap();
            let replicas =
                [1, 2, 3, 4].map(|id| moves.values().filter(|one| one.to.contains(&id)).count());
            assert_eq!(replicas, [4, 4, 4, 12], "{one:?}");
        }
    }

    #[test]
    fn only_the_share_of_a_new_broker_moves() {
        let on_three =
            |id: i32| ReplicaMove { from: vec![id % 3 + 1, (id + 1) % 3 + 1], to: Vec::new() };
        let mut moves: Moves =
            (0..12_000).map(|id| (TopicPartition::new("t", id), on_three(id))).collect();
        spread(&mut moves, &[1, 2, 3, 4], &BTreeMap::new(), None).unwrap();
        assert_eq!(
            [1, 2, 3, 4].map(|id| moves.values().filter(|one| one.to.contains(&id)).count()),
            [6_000; 4]
        );
        assert_eq!(moves.values().flat_map(ReplicaMove::added).count(), 6_000);
        assert!(
            spread(&mut moves, &[1], &BTreeMap::new(), None)
                .unwrap_err()
                .to_string()
                .contains("needs 2 brokers")
        );
    }
}
