//! Reassignments: move replicas to other brokers (KIP-455).
//!
//! First, the new replicas are added and start to fetch. When they are in sync, a target replica
//! becomes the leader, and the old replicas are deleted. Both steps are saved, so a new controller
//! can continue.

use std::collections::BTreeSet;

use milena_protocol::ErrorCode;

use super::engine::{Batch, ControllerEngine};
use super::requests::refuse;
use super::{ControllerError, ElectionKind, elect};
use crate::cluster_state::PartitionRegistration;
use crate::replica_manager::StopReplicaPartition;

/// A reassignment whose old replicas can be removed.
struct CompletedReassignment {
    topic: String,
    number: i32,
    next: PartitionRegistration,
    removed: Vec<i32>,
}

impl ControllerEngine {
    /// Starts to move each partition to its target replicas, with one request to each broker
    /// (AlterPartitionReassignments). `None` cancels a reassignment. With `keeps_factor`, the
    /// number of replicas must not change (KIP-860).
    ///
    /// # Errors
    /// INVALID_REPLICA_ASSIGNMENT, INVALID_REPLICATION_FACTOR, NO_REASSIGNMENT_IN_PROGRESS,
    /// UNKNOWN_TOPIC_OR_PARTITION.
    pub(super) fn handle_alter_reassignments(
        &mut self,
        wanted: Vec<(String, i32, Option<Vec<i32>>)>,
        keeps_factor: bool,
    ) -> Vec<Result<(), ControllerError>> {
        let mut named = BTreeSet::new();
        let results = self.batched(|engine| {
            let start = |(topic, number, target): (String, i32, _)| {
                // A second change of the same partition could add a replica that the first one has
                // dropped. StopReplica is sent last in a batch, so it would delete the new replica.
                if !named.insert((topic.clone(), number)) {
                    return refuse(
                        ErrorCode::INVALID_REQUEST,
                        "The request names the partition more than once.",
                    );
                }
                engine.start_reassignment(&topic, number, target, keeps_factor)
            };
            wanted.into_iter().map(start).collect()
        });

        self.complete_reassignments();
        results
    }

    #[cfg(test)]
    pub(crate) fn handle_alter_reassignment(
        &mut self,
        topic: &str,
        number: i32,
        target: Option<Vec<i32>>,
        keeps_factor: bool,
    ) -> Result<(), ControllerError> {
        self.handle_alter_reassignments(vec![(topic.to_owned(), number, target)], keeps_factor)
            .into_iter()
            .collect()
    }

    fn start_reassignment(
        &mut self,
        topic: &str,
        number: i32,
        target: Option<Vec<i32>>,
        keeps_factor: bool,
    ) -> Result<(), ControllerError> {
        let Some(partition) = self.state.partition(topic, number) else {
            return refuse(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, "The partition does not exist.");
        };
        let target = match target {
            Some(target) => self.validate_target(target)?,
            None if partition.is_reassigning() => partition.original_replicas(),
            None => {
                return refuse(
                    ErrorCode::NO_REASSIGNMENT_IN_PROGRESS,
                    "No reassignment is in progress.",
                );
            }
        };

        let original = partition.original_replicas();
        if keeps_factor && target.len() != original.len() {
            return refuse(
                ErrorCode::INVALID_REPLICATION_FACTOR,
                format!(
                    "The replication factor would change from {} to {}, which the request does \
                     not allow.",
                    original.len(),
                    target.len()
                ),
            );
        }

        let added = target.iter().copied().filter(|id| !original.contains(id));
        let removed = original.iter().copied().filter(|id| !target.contains(id));
        let adding_replicas: Vec<i32> = added.collect();
        let removing_replicas: Vec<i32> = removed.collect();
        let mut replicas = target.clone();
        replicas.extend(&removing_replicas);

        // An earlier reassignment may have added replicas that this one does not want.
        let dropped: Vec<i32> =
            partition.replicas.iter().copied().filter(|id| !replicas.contains(id)).collect();

        let next = PartitionRegistration {
            replicas,
            adding_replicas,
            removing_replicas,
            ..partition.clone()
        };
        let Some(next) = self.limited_to_replicas(topic, number, &next) else {
            return refuse(
                ErrorCode::INVALID_REPLICA_ASSIGNMENT,
                "None of the remaining replicas is alive and in sync, so the partition would have \
                 no leader.",
            );
        };

        self.replace_replicas(topic, number, next, &dropped);
        Ok(())
    }

    /// The partitions with a reassignment in progress (ListPartitionReassignments).
    pub(crate) fn reassignments(
        &self,
    ) -> impl Iterator<Item = (&str, i32, &PartitionRegistration)> {
        self.state.topics.iter().flat_map(|(name, topic)| {
            let moving =
                (0i32..).zip(&topic.partitions).filter(|(_, partition)| partition.is_reassigning());
            moving.map(move |(number, partition)| (name.as_str(), number, partition))
        })
    }

    /// Completes the reassignments whose new replicas have caught up.
    pub(super) fn complete_reassignments(&mut self) {
        let mut completed = Vec::new();
        for (topic, number, partition) in self.reassignments() {
            if !can_complete(partition) {
                continue;
            }

            let target = PartitionRegistration {
                replicas: partition.target_replicas(),
                adding_replicas: Vec::new(),
                removing_replicas: Vec::new(),
                ..partition.clone()
            };
            if let Some(next) = self.limited_to_replicas(topic, number, &target) {
                let removed = partition.removing_replicas.clone();
                completed.push(CompletedReassignment {
                    topic: topic.to_owned(),
                    number,
                    next,
                    removed,
                });
            }
        }

        self.batched(|engine| {
            for CompletedReassignment { topic, number, next, removed } in completed {
                engine.replace_replicas(&topic, number, next, &removed);
            }
        });
    }

    /// Returns the partition in its next epoch, after removing from the ISR the brokers that are no
    /// longer replicas, and electing a new leader if the old one is among them. Returns `None` if
    /// the partition would lose its leader, or if it has no leader and would have an empty ISR.
    fn limited_to_replicas(
        &self,
        topic: &str,
        number: i32,
        partition: &PartitionRegistration,
    ) -> Option<PartitionRegistration> {
        let isr = partition.isr.iter().copied().filter(|id| partition.replicas.contains(id));
        let isr: Vec<i32> = isr.collect();
        if isr.contains(&partition.leader) {
            return Some(partition.with_leader(partition.leader, isr));
        }

        let eligible = |id| self.is_eligible(id, topic, number);
        let election = elect(ElectionKind::Clean, &partition.replicas, &isr, eligible);
        match election {
            Some(election) => Some(partition.with_leader(election.leader, election.isr)),
            None if partition.leader < 0 && !isr.is_empty() => {
                Some(partition.with_leader(partition.leader, isr))
            }
            None => None,
        }
    }

    fn replace_replicas(
        &mut self,
        topic: &str,
        number: i32,
        next: PartitionRegistration,
        dropped: &[i32],
    ) {
        let mut batch = Batch::default();
        let stop = StopReplicaPartition {
            partition: number,
            leader_epoch: next.leader_epoch,
            delete: true,
        };
        for broker in dropped {
            batch.stop(*broker, topic, stop);
        }

        batch.change(topic, number);
        self.set_partition(topic, number, next);
        self.commit(&batch);
    }

    fn validate_target(&self, target: Vec<i32>) -> Result<Vec<i32>, ControllerError> {
        let invalid = |message: String| refuse(ErrorCode::INVALID_REPLICA_ASSIGNMENT, message);
        if target.is_empty() {
            return invalid("Replica assignment is empty.".to_owned());
        }
        if target.iter().collect::<BTreeSet<_>>().len() < target.len() {
            return invalid(format!("Replica assignment {target:?} contains a broker twice."));
        }
        self.check_registered(&target)?;
        Ok(target)
    }
}

/// Whether the old replicas of a reassignment can be removed (Kafka:
/// `PartitionReassignmentReplicas.maybeCompleteReassignment`).
///
/// The new replicas must be in sync. A replica that stays may be down, unless the replication
/// factor decreases. For example, if the replicas change from 1, 2 and 3 to 1 and 3 while broker 3
/// is down, removing broker 2 would leave a single copy.
fn can_complete(partition: &PartitionRegistration) -> bool {
    let are_in_sync = |replicas: &[i32]| replicas.iter().all(|id| partition.isr.contains(id));
    if partition.adding_replicas.len() < partition.removing_replicas.len() {
        are_in_sync(&partition.target_replicas())
    } else {
        are_in_sync(&partition.adding_replicas)
    }
}
