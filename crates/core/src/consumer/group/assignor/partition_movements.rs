//! [`PartitionMovements`]: the partitions that have moved while an assignment is balanced.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::java_order::JavaPartitionSet;
use crate::cluster::TopicPartition;

/// A movement between two members, identified by their indices.
type Route = (usize, usize);

/// Avoids unnecessary movements: if a partition of a topic has moved from A to B, and another one should move from B to A, the first one
/// moves back instead.
#[derive(Debug, Default)]
pub(super) struct PartitionMovements {
    routes: BTreeMap<TopicPartition, Route>,
    by_route: BTreeMap<(Arc<str>, Route), JavaPartitionSet>,
}

impl PartitionMovements {
    /// The partition to move instead of `partition`, which should move from `from` to `to`.
    pub(super) fn partition_to_move(
        &self,
        partition: &TopicPartition,
        from: usize,
        to: usize,
    ) -> TopicPartition {
        let origin = self.routes.get(partition).map_or(from, |route| route.0);
        let opposite = self.by_route.get(&(Arc::clone(&partition.topic), (to, origin)));
        opposite.and_then(JavaPartitionSet::first).unwrap_or(partition).clone()
    }

    /// Adds a movement. If the partition has moved before, combines both movements.
    pub(super) fn add(&mut self, partition: &TopicPartition, from: usize, to: usize) {
        let origin = match self.routes.remove(partition) {
            Some(route) => {
                let key = (Arc::clone(&partition.topic), route);
                if let Some(moved) = self.by_route.get_mut(&key) {
                    moved.remove(partition);
                    if moved.is_empty() {
                        self.by_route.remove(&key);
                    }
                }
                route.0
            }
            None => from,
        };
        if origin != to {
            self.routes.insert(partition.clone(), (origin, to));
            let key = (Arc::clone(&partition.topic), (origin, to));
            self.by_route.entry(key).or_default().insert(partition.clone());
        }
    }
}
