//! Decides which replicas move.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

use anyhow::{Context as _, ensure};
use milena::{Admin, NodeId, TopicPartition};
use serde::Deserialize;

use crate::{
    args::admin::ReassignArgs,
    offsets::{partitions_of, select_partitions},
};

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
        let without =
            |others: &[NodeId]| one.replicas.iter().copied().filter(|id| !others.contains(id)).collect();
        (at, ReplicaMove { from: without(&one.adding_replicas), to: without(&one.removing_replicas) })
    });
    Ok(moves.collect())
}

/// Returns the replicas of all partitions of the topics of `partitions`.
pub(super) async fn replicas_of(
    admin: &Admin,
    partitions: impl Iterator<Item = &TopicPartition>,
) -> milena::Result<Replicas> {
    let topics = admin.describe_topics(BTreeSet::from_iter(partitions.map(|at| &at.topic))).await?.all()?;
    let all = topics.iter().flat_map(|topic| partitions_of(topic).zip(&topic.partitions));
    Ok(all.map(|(at, partition)| (at, partition.replicas.clone())).collect())
}

pub(super) async fn planned_moves(
    admin: &Admin,
    args: &ReassignArgs,
    running: &Moves,
) -> anyhow::Result<Moves> {
    let targets = match &args.file {
        Some(path) => read_plan(path).with_context(|| format!("cannot read the plan {}", path.display()))?,
        None => select_partitions(admin, &args.topic).await?.into_iter().map(|at| (at, Vec::new())).collect(),
    };
    let mut current = replicas_of(admin, targets.keys()).await?;
    let mut moves = Moves::new();
    for (at, to) in targets {
        ensure!(!running.contains_key(&at), "{at} is moving already: wait for it, or stop it with --cancel");
        let from = current.remove(&at).with_context(|| format!("there is no partition {at}"))?;
        moves.insert(at, ReplicaMove { from, to });
    }
    if args.file.is_none() {
        spread(&mut moves, &args.brokers, args.replication_factor.map(usize::from))?;
    }
    moves.retain(|_, one| one.from != one.to);
    let alive = admin.describe_cluster().await?.brokers;
    for id in moves.values().flat_map(ReplicaMove::added) {
        ensure!(alive.iter().any(|broker| broker.id == id), "the cluster has no live broker {id}");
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

/// Sets the targets so that the brokers differ by at most one replica. Replicas stay where that allows it.
fn spread(moves: &mut Moves, brokers: &[NodeId], factor: Option<usize>) -> anyhow::Result<()> {
    let mut load: BTreeMap<NodeId, usize> = brokers.iter().map(|id| (*id, 0)).collect();
    let emptiest = |load: &BTreeMap<NodeId, usize>, taken: &[NodeId]| {
        load.keys().copied().filter(|id| !taken.contains(id)).min_by_key(|id| load[id])
    };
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
    for (at, one) in moves.iter_mut() {
        let factor = factor.unwrap_or(one.from.len());
        while one.to.len() < factor {
            let id = emptiest(&load, &one.to)
                .with_context(|| format!("{at} needs {factor} brokers: name more, or use -r"))?;
            *load.entry(id).or_default() += 1;
            one.to.push(id);
        }
    }
    let mut has_changed = true;
    while std::mem::take(&mut has_changed) {
        for one in moves.values_mut() {
            if let Some(new) = emptiest(&load, &one.to)
                && let Some(old) = one.to.iter_mut().max_by_key(|id| load[&**id])
                && load[&*old] > load[&new] + 1
            {
                *load.entry(std::mem::replace(old, new)).or_default() -= 1;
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
    fn only_the_share_of_a_new_broker_moves() {
        let on_three = |id: i32| ReplicaMove { from: vec![id % 3 + 1, (id + 1) % 3 + 1], to: Vec::new() };
        let mut moves: Moves = (0..12_000).map(|id| (TopicPartition::new("t", id), on_three(id))).collect();
        spread(&mut moves, &[1, 2, 3, 4], None).unwrap();
        assert_eq!(
            [1, 2, 3, 4].map(|id| moves.values().filter(|one| one.to.contains(&id)).count()),
            [6_000; 4]
        );
        assert_eq!(moves.values().flat_map(ReplicaMove::added).count(), 6_000);
        assert!(spread(&mut moves, &[1], None).unwrap_err().to_string().contains("needs 2 brokers"));
    }
}
