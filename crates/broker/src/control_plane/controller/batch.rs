//! [`Batch`]: the changes of one event.

use std::collections::{BTreeMap, BTreeSet};

use crate::replica_manager::StopReplicaPartition;

/// Partition numbers by topic.
pub(super) type Partitions = BTreeMap<String, BTreeSet<i32>>;

/// The changes of one event. The engine's state already contains them.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct Batch {
    /// New brokers. They get all roles and all metadata.
    pub(super) joined: BTreeSet<i32>,
    /// Whether all brokers get the list of live brokers, even without another change.
    pub(super) brokers_changed: bool,
    /// Whether settings of a topic changed. Brokers read them from the saved state.
    pub(super) configs_changed: bool,
    /// Deleted topics.
    pub(super) deleted: BTreeSet<String>,
    /// Partitions whose changes go to their replicas and to all metadata caches.
    pub(super) changed: Partitions,
    /// Partitions whose changes go to all metadata caches. Contains `changed`.
    pub(super) announced: Partitions,
    /// Replicas that must be stopped, by broker.
    pub(super) stopped: BTreeMap<i32, BTreeMap<String, Vec<StopReplicaPartition>>>,
}

impl Batch {
    /// Whether no partition changed.
    pub(super) fn is_empty(&self) -> bool {
        self.announced.is_empty()
    }

    pub(super) fn change(&mut self, topic: &str, partition: i32) {
        self.changed.entry(topic.to_owned()).or_default().insert(partition);
        self.announce(topic, partition);
    }

    pub(super) fn announce(&mut self, topic: &str, partition: i32) {
        self.announced.entry(topic.to_owned()).or_default().insert(partition);
    }

    pub(super) fn stop(&mut self, broker: i32, topic: &str, partition: StopReplicaPartition) {
        self.stopped.entry(broker).or_default().entry(topic.to_owned()).or_default().push(partition);
    }

    /// Adds the changes of a later event.
    pub(super) fn merge(&mut self, later: &Self) {
        self.joined.extend(&later.joined);
        self.brokers_changed |= later.brokers_changed;
        self.configs_changed |= later.configs_changed;
        self.deleted.extend(later.deleted.iter().cloned());
        merge_partitions(&mut self.changed, &later.changed);
        merge_partitions(&mut self.announced, &later.announced);
        for (broker, topics) in &later.stopped {
            let stopped = self.stopped.entry(*broker).or_default();
            for (topic, partitions) in topics {
                stopped.entry(topic.clone()).or_default().extend(partitions);
            }
        }
    }
}

fn merge_partitions(own: &mut Partitions, later: &Partitions) {
    for (topic, partitions) in later {
        own.entry(topic.clone()).or_default().extend(partitions);
    }
}
