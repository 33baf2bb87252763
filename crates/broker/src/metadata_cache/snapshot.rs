//! [`MetadataSnapshot`]: an immutable state of the cluster.

use std::collections::BTreeMap;
use std::sync::Arc;

use foldhash::{HashMap, HashMapExt};
use milena_protocol::Uuid;

/// The leader id of a partition without a leader.
pub const NO_LEADER: i32 = -1;

/// The topic of committed offsets (`Topic.GROUP_METADATA_TOPIC_NAME`).
pub const OFFSETS_TOPIC: &str = "__consumer_offsets";

/// The topic of the transaction coordinators (`Topic.TRANSACTION_STATE_TOPIC_NAME`).
pub(crate) const TRANSACTION_STATE_TOPIC: &str = "__transaction_state";
/// The topic of the share coordinators (`Topic.SHARE_GROUP_STATE_TOPIC_NAME`).
pub(crate) const SHARE_STATE_TOPIC: &str = "__share_group_state";

/// Whether Kafka uses the topic for its own records (`Topic.isInternal`).
pub fn is_internal_topic(name: &str) -> bool {
    matches!(name, OFFSETS_TOPIC | TRANSACTION_STATE_TOPIC | SHARE_STATE_TOPIC)
}

/// The state of the cluster at one moment.
#[derive(Debug, Clone)]
pub struct MetadataSnapshot {
    pub(super) cluster_id: Arc<str>,
    pub(super) controller_id: Option<i32>,
    pub(super) controller_epoch: i32,
    pub(super) brokers: Arc<BTreeMap<i32, Arc<BrokerInfo>>>,
    /// The racks by broker id. Dead brokers stay, so that a failure does not look like a move to another rack.
    pub(crate) racks: Arc<BTreeMap<i32, String>>,
    pub(super) topics: HashMap<Arc<str>, Arc<TopicMetadata>>,
    /// The names of all `topics`, by id.
    pub(super) names: HashMap<Uuid, Arc<str>>,
}

impl MetadataSnapshot {
    pub(super) fn new(cluster_id: impl Into<Arc<str>>) -> Self {
        Self {
            cluster_id: cluster_id.into(),
            controller_id: None,
            controller_epoch: 0,
            brokers: Arc::default(),
            racks: Arc::default(),
            topics: HashMap::new(),
            names: HashMap::new(),
        }
    }

    /// The cluster's id.
    pub fn cluster_id(&self) -> &str {
        &self.cluster_id
    }

    /// The id of the controller, after its first update.
    pub fn controller_id(&self) -> Option<i32> {
        self.controller_id
    }

    /// The epoch of the controller that sent the last update.
    pub fn controller_epoch(&self) -> i32 {
        self.controller_epoch
    }

    /// All live brokers, sorted by id.
    pub fn brokers(&self) -> impl Iterator<Item = &BrokerInfo> {
        self.brokers.values().map(AsRef::as_ref)
    }

    /// The broker with this id, if it is alive.
    pub fn broker(&self, id: i32) -> Option<&BrokerInfo> {
        self.brokers.get(&id).map(AsRef::as_ref)
    }

    /// All topics, in no particular order.
    pub fn topics(&self) -> impl Iterator<Item = &Arc<TopicMetadata>> {
        self.topics.values()
    }

    /// A topic by name.
    pub fn topic(&self, name: &str) -> Option<&Arc<TopicMetadata>> {
        self.topics.get(name)
    }

    /// The leader of a partition, if it is alive.
    pub(crate) fn leader(&self, topic: &str, partition: i32) -> Option<&BrokerInfo> {
        self.broker(self.topic(topic)?.partition(partition)?.leader)
    }

    /// A topic by id.
    pub fn topic_by_id(&self, id: Uuid) -> Option<&Arc<TopicMetadata>> {
        self.topics.get(self.names.get(&id)?)
    }
}

/// A live broker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BrokerInfo {
    /// Its id.
    pub id: i32,
    /// Its rack.
    pub rack: Option<String>,
    /// One endpoint for each listener.
    pub endpoints: Vec<BrokerEndpoint>,
}

impl BrokerInfo {
    /// The endpoint of `listener`, if the broker has that listener.
    pub fn endpoint(&self, listener: &str) -> Option<&BrokerEndpoint> {
        self.endpoints.iter().find(|endpoint| endpoint.listener == listener)
    }
}

/// The address of a broker for the clients of one listener.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BrokerEndpoint {
    /// The listener's name.
    pub listener: String,
    /// The advertised host.
    pub host: String,
    /// The advertised port.
    pub port: u16,
}

/// A topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicMetadata {
    /// Its name.
    pub name: Arc<str>,
    /// Its id.
    pub id: Uuid,
    /// The partitions, sorted by number; there may be gaps.
    pub(super) partitions: Vec<PartitionMetadata>,
}

impl TopicMetadata {
    /// The partitions, sorted by number.
    pub fn partitions(&self) -> &[PartitionMetadata] {
        &self.partitions
    }

    /// A partition by its number.
    pub fn partition(&self, number: i32) -> Option<&PartitionMetadata> {
        let found = self.partitions.binary_search_by_key(&number, |partition| partition.partition).ok()?;
        self.partitions.get(found)
    }
}

/// A partition as the controller sent it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionMetadata {
    /// Its number.
    pub partition: i32,
    /// The leader's id, or [`NO_LEADER`].
    pub leader: i32,
    /// The leader epoch.
    pub leader_epoch: i32,
    /// All replicas, including those on dead brokers. The first one is the preferred leader.
    pub replicas: Vec<i32>,
    /// The in-sync replicas, including those on dead brokers.
    pub isr: Vec<i32>,
    /// Replicas with a failed disk, as the controller sent them. Does not contain dead brokers; see
    /// [`offline_replicas`](Self::offline_replicas).
    pub offline: Vec<i32>,
}

impl PartitionMetadata {
    /// The replicas that cannot be read: their disk has failed, their broker is dead, or it does not have the `listener`.
    pub fn offline_replicas(&self, snapshot: &MetadataSnapshot, listener: &str) -> Vec<i32> {
        let reachable =
            |id: i32| snapshot.broker(id).is_some_and(|broker| broker.endpoint(listener).is_some());
        self.replicas.iter().copied().filter(|id| self.offline.contains(id) || !reachable(*id)).collect()
    }
}
