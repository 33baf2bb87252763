//! [`MetadataCache`]: the state of the cluster as this broker knows it. All metadata responses come from it.
//!
//! Readers get the current [`MetadataSnapshot`], which never changes. An update creates a new one and replaces it (Kafka:
//! `ZkMetadataCache`). So a lookup takes no lock, and each response has one consistent state of the cluster.

mod snapshot;
mod update;

use std::sync::Arc;

use arc_swap::{ArcSwap, Guard};
use parking_lot::Mutex;
use tokio::sync::Notify;

pub use snapshot::{
    BrokerEndpoint, BrokerInfo, MetadataSnapshot, NO_LEADER, OFFSETS_TOPIC, PartitionMetadata, TopicMetadata,
    is_internal_topic,
};
pub(crate) use snapshot::{SHARE_STATE_TOPIC, TRANSACTION_STATE_TOPIC};
pub use update::{LEADER_DURING_DELETE, MetadataUpdate, PartitionUpdate, StaleControllerEpoch, TopicUpdate};

/// The state of the cluster as one broker knows it.
#[derive(Debug)]
pub struct MetadataCache {
    snapshot: ArcSwap<MetadataSnapshot>,
    /// Locked while a new snapshot is created, so that concurrent updates are not lost.
    update_lock: Mutex<()>,
    /// Notified when a topic was deleted.
    topics_deleted: Notify,
}

impl MetadataCache {
    /// Creates a cache that contains only the cluster id.
    #[must_use]
    pub fn new(cluster_id: impl Into<Arc<str>>) -> Self {
        Self {
            snapshot: ArcSwap::from_pointee(MetadataSnapshot::new(cluster_id)),
            update_lock: Mutex::new(()),
            topics_deleted: Notify::new(),
        }
    }

    /// The current snapshot, for short use.
    pub fn load(&self) -> Guard<Arc<MetadataSnapshot>> {
        self.snapshot.load()
    }

    /// The current snapshot, to keep for longer.
    pub fn snapshot(&self) -> Arc<MetadataSnapshot> {
        self.snapshot.load_full()
    }

    /// Applies an update from the controller (Kafka: `maybeUpdateMetadataCache`). It replaces all live brokers, and the partitions in the
    /// update. It removes partitions whose leader is [`LEADER_DURING_DELETE`], and keeps all others.
    ///
    /// # Errors
    /// If the update is from an older controller than the last one. Nothing changes then.
    pub fn update(&self, update: &MetadataUpdate) -> Result<(), StaleControllerEpoch> {
        let _update_lock = self.update_lock.lock();
        let before = self.snapshot();
        let next = before.updated(update)?;
        let is_gone = |id| next.topic_by_id(id).is_none();
        let is_any_gone =
            update.topics.iter().any(|topic| before.topic(&topic.name).is_some_and(|old| is_gone(old.id)));
        self.snapshot.store(Arc::new(next));
        if is_any_gone {
            self.topics_deleted.notify_one();
        }
        Ok(())
    }

    /// Waits until a topic was deleted since the last call, even if there is a new one with its name. For one waiter.
    pub(crate) async fn wait_for_deleted_topic(&self) {
        self.topics_deleted.notified().await;
    }
}
