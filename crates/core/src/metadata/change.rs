//! [`MetadataChange`]: the differences between two metadata snapshots.

use std::collections::BTreeSet;
use std::sync::Arc;

/// The changes since the last call of `take_change`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MetadataChange {
    /// Topics that were added or removed, or have a new id, partition, leader or replica.
    pub topics: BTreeSet<Arc<str>>,
    /// Whether brokers were added or removed, or have a new address.
    pub nodes_changed: bool,
}

impl MetadataChange {
    pub(super) fn is_empty(&self) -> bool {
        self.topics.is_empty() && !self.nodes_changed
    }

    pub(super) fn add_topic(&mut self, topic: &str) {
        if !self.topics.contains(topic) {
            self.topics.insert(topic.into());
        }
    }

    pub(super) fn add(&mut self, mut later: Self) {
        self.topics.append(&mut later.topics);
        self.nodes_changed |= later.nodes_changed;
    }
}
