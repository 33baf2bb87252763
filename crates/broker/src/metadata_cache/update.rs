//! [`MetadataUpdate`]: an update from the controller (UpdateMetadata), and how it changes a snapshot.

use std::collections::BTreeMap;
use std::sync::Arc;

use milena_protocol::Uuid;

use super::snapshot::{BrokerInfo, MetadataSnapshot, PartitionMetadata, TopicMetadata};

/// The leader of a partition that is being deleted (`LeaderAndIsr.LEADER_DURING_DELETE`).
pub const LEADER_DURING_DELETE: i32 = -2;

/// An update from the controller.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct MetadataUpdate {
    /// The id of the controller.
    pub controller_id: i32,
    /// The epoch of the controller.
    pub controller_epoch: i32,
    /// All live brokers.
    pub live_brokers: Vec<BrokerInfo>,
    /// The changed topics. Others stay as they are.
    pub topics: Vec<TopicUpdate>,
}

/// A changed topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicUpdate {
    /// Its name.
    pub name: Arc<str>,
    /// Its id.
    pub id: Uuid,
    /// The changed partitions. Others stay as they are.
    pub partitions: Vec<PartitionUpdate>,
}

/// A changed partition. The leader [`LEADER_DURING_DELETE`] means that it was deleted.
pub type PartitionUpdate = PartitionMetadata;

/// The update is from a controller that was replaced.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("controller {controller_id} has the old epoch {epoch}: the current one is {current}")]
pub struct StaleControllerEpoch {
    /// The id of the controller.
    pub controller_id: i32,
    /// The epoch in the update.
    pub epoch: i32,
    /// The latest epoch.
    pub current: i32,
}

impl MetadataSnapshot {
    pub(super) fn updated(&self, update: &MetadataUpdate) -> Result<Self, StaleControllerEpoch> {
        if update.controller_epoch < self.controller_epoch {
            return Err(StaleControllerEpoch {
                controller_id: update.controller_id,
                epoch: update.controller_epoch,
                current: self.controller_epoch,
            });
        }
        let mut next = self.clone();
        next.controller_id = Some(update.controller_id);
        next.controller_epoch = update.controller_epoch;
        let brokers = update.live_brokers.iter().map(|broker| (broker.id, Arc::new(broker.clone())));
        next.brokers = Arc::new(brokers.collect::<BTreeMap<_, _>>());
        let racks = update.live_brokers.iter().filter_map(|broker| Some((broker.id, broker.rack.clone()?)));
        Arc::make_mut(&mut next.racks).extend(racks);
        for topic in &update.topics {
            next.apply(topic);
        }
        Ok(next)
    }

    fn apply(&mut self, update: &TopicUpdate) {
        // A topic with the same name and another id is a new topic: remove everything of the old one.
        let kept = match self.topics.get(&update.name) {
            Some(current) if current.id == update.id => current.partitions.clone(),
            Some(_) if update.partitions.iter().all(|partition| partition.leader == LEADER_DURING_DELETE) => {
                return;
            }
            Some(current) => {
                self.names.remove(&current.id);
                Vec::new()
            }
            None => Vec::new(),
        };
        let mut partitions: BTreeMap<i32, PartitionMetadata> =
            kept.into_iter().map(|partition| (partition.partition, partition)).collect();
        for partition in &update.partitions {
            if partition.leader == LEADER_DURING_DELETE {
                partitions.remove(&partition.partition);
            } else {
                partitions.insert(partition.partition, partition.clone());
            }
        }
        if partitions.is_empty() {
            self.topics.remove(&update.name);
            self.names.remove(&update.id);
            return;
        }
        let topic = TopicMetadata {
            name: update.name.clone(),
            id: update.id,
            partitions: partitions.into_values().collect(),
        };
        self.names.insert(update.id, update.name.clone());
        self.topics.insert(update.name.clone(), Arc::new(topic));
    }
}
