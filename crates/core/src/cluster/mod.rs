//! An immutable snapshot of the cluster's brokers, topics and partitions (Kafka: `Cluster`,
//! `MetadataSnapshot`).
//!
//! `Metadata` builds each snapshot from the previous one and a metadata response. Both share the
//! topics that did not change.

mod topic;
mod topic_map;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fmt;
use std::sync::Arc;

use milena_protocol::{HostPort, Uuid};

pub(crate) use topic::touch;
pub use topic::{IntoTopicName, PartitionInfo, TopicInfo, TopicPartition};
pub(crate) use topic_map::TopicMap;

use crate::sync::OnceLock;
use crate::work;

/// The id of a broker. Addresses from bootstrap.servers have negative ids (−1, −2, …), because
/// their broker ids are not known yet.
pub type NodeId = i32;

/// The address of a broker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Node {
    /// The broker's id. Negative for an address from bootstrap.servers.
    pub id: NodeId,
    /// The host name or IP address that the broker advertises.
    pub host: Arc<str>,
    /// The port.
    pub port: u16,
    /// The rack, if the broker has one.
    pub rack: Option<Arc<str>>,
}

impl fmt::Display for Node {
    /// Writes `host:port`, with an IPv6 address in brackets.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        HostPort { host: &self.host, port: self.port }.fmt(f)
    }
}

/// A snapshot of the cluster's brokers, topics and partitions.
#[derive(Clone, Debug, Default)]
pub struct Cluster {
    id: Option<Arc<str>>,
    is_bootstrap: bool,
    /// During a rebootstrap: the id of the cluster that the client looks for.
    former_id: Option<Arc<str>>,
    nodes: BTreeMap<NodeId, Arc<Node>>,
    controller: Option<NodeId>,
    /// The iteration order of this map is never visible, because [`Cluster::topics`] sorts the
    /// topics.
    topics: TopicMap<Arc<TopicInfo>>,
    unauthorized: BTreeSet<Arc<str>>,
    invalid: BTreeSet<Arc<str>>,
    indexes: OnceLock<Arc<Indexes>>,
}

/// Indexes over the topics. They are built at the first lookup, so that a snapshot without lookups
/// costs nothing.
#[derive(Debug, Default)]
struct Indexes {
    by_name: Vec<Arc<TopicInfo>>,
    by_id: HashMap<Uuid, Arc<TopicInfo>, foldhash::fast::FixedState>,
    by_leader: BTreeMap<NodeId, Vec<(Arc<TopicInfo>, i32)>>,
}

impl Cluster {
    /// A cluster of which only bootstrap.servers are known. The addresses get the ids −1, −2, ….
    #[doc(hidden)]
    pub fn bootstrap<'a>(addresses: impl IntoIterator<Item = (&'a str, u16)>) -> Self {
        let mut cluster = Self { is_bootstrap: true, ..Self::default() };
        addresses.into_iter().for_each(|(host, port)| cluster.add_address(host, port));
        cluster
    }

    /// Adds addresses of former brokers of the cluster `id` to a bootstrap cluster.
    #[must_use]
    pub(crate) fn with_learned<'a>(
        mut self,
        id: Option<Arc<str>>,
        addresses: impl IntoIterator<Item = (&'a str, u16)>,
    ) -> Self {
        self.former_id = id;
        addresses.into_iter().for_each(|(host, port)| self.add_address(host, port));
        self
    }

    fn next_address_id(&self) -> NodeId {
        self.nodes.first_key_value().map_or(0, |(id, _)| *id) - 1
    }

    fn add_address(&mut self, host: &str, port: u16) {
        let id = self.next_address_id();
        self.nodes.insert(id, Arc::new(Node { id, host: host.into(), port, rack: None }));
    }

    /// Whether no broker has sent metadata yet.
    pub fn is_bootstrap(&self) -> bool {
        self.is_bootstrap
    }

    /// The cluster id, if the brokers have sent one.
    pub fn cluster_id(&self) -> Option<&Arc<str>> {
        self.id.as_ref()
    }

    /// The cluster id that all nodes must have, even during a rebootstrap. `None` until a broker
    /// has sent one.
    pub(crate) fn expected_id(&self) -> Option<&Arc<str>> {
        self.id.as_ref().or(self.former_id.as_ref())
    }

    /// All nodes, sorted by id.
    pub fn nodes(&self) -> impl ExactSizeIterator<Item = &Arc<Node>> {
        self.nodes.values()
    }

    /// The node with this id.
    pub fn node(&self, id: NodeId) -> Option<&Arc<Node>> {
        self.nodes.get(&id)
    }

    /// The controller, if it is known and one of the nodes.
    pub fn controller(&self) -> Option<&Arc<Node>> {
        self.controller.and_then(|id| self.node(id))
    }

    /// The topic with this name.
    #[inline]
    pub fn topic(&self, name: &str) -> Option<&Arc<TopicInfo>> {
        self.topics.get(name)
    }

    /// The number of known topics.
    pub fn topic_count(&self) -> usize {
        self.topics.len()
    }

    /// All topics, sorted by name.
    pub fn topics(&self) -> impl ExactSizeIterator<Item = &Arc<TopicInfo>> {
        self.indexes().by_name.iter()
    }

    /// Kafka's internal topics, sorted by name.
    pub fn internal_topics(&self) -> impl Iterator<Item = &Arc<TopicInfo>> {
        self.topics().filter(|topic| topic.is_internal)
    }

    /// The topics that this client is not authorized to describe, sorted by name.
    pub fn unauthorized_topics(&self) -> impl ExactSizeIterator<Item = &Arc<str>> {
        self.unauthorized.iter()
    }

    /// The topics whose names are invalid, sorted by name.
    pub fn invalid_topics(&self) -> impl ExactSizeIterator<Item = &Arc<str>> {
        self.invalid.iter()
    }

    /// The partition, if it is known.
    pub fn partition(&self, topic: &str, partition: i32) -> Option<&PartitionInfo> {
        self.topic(topic)?.partition(partition)
    }

    /// The leader of a partition, if it is known.
    pub fn leader(&self, topic: &str, partition: i32) -> Option<&Arc<Node>> {
        self.node(self.partition(topic, partition)?.leader?)
    }

    /// The partitions that this node leads, sorted by topic and partition.
    pub fn partitions_by_node(&self, id: NodeId) -> impl Iterator<Item = &PartitionInfo> {
        let led = self.indexes().by_leader.get(&id);
        led.into_iter().flatten().filter_map(|(topic, partition)| topic.partition(*partition))
    }

    /// The topic with this id.
    pub fn topic_by_id(&self, id: Uuid) -> Option<&Arc<TopicInfo>> {
        self.indexes().by_id.get(&id)
    }

    /// The name of the topic with this id.
    pub fn topic_name(&self, id: Uuid) -> Option<&Arc<str>> {
        self.topic_by_id(id).map(|topic| &topic.name)
    }

    /// The id of the topic with this name. `None` if the broker uses a Metadata version below 10,
    /// which has no topic ids.
    pub fn topic_id(&self, name: &str) -> Option<Uuid> {
        self.topic(name).map(|topic| topic.id).filter(|id| *id != Uuid::ZERO)
    }

    fn indexes(&self) -> &Indexes {
        self.indexes.get_or_init(|| {
            let mut by_name: Vec<_> = self.topics.values().cloned().collect();
            by_name.sort_unstable_by(|a, b| a.name.cmp(&b.name));

            let mut indexes = Indexes::default();
            for topic in &by_name {
                if topic.id != Uuid::ZERO {
                    indexes.by_id.insert(topic.id, Arc::clone(topic));
                }
                for partition in &topic.partitions {
                    if let Some(leader) = partition.leader {
                        let led = indexes.by_leader.entry(leader).or_default();
                        led.push((Arc::clone(topic), partition.partition));
                    }
                }
            }

            indexes.by_name = by_name;
            Arc::new(indexes)
        })
    }
}

/// How `Metadata` changes a snapshot before publishing it.
impl Cluster {
    /// A cluster as described by a metadata response, without topics.
    pub(crate) fn without_topics(
        id: Option<Arc<str>>,
        nodes: BTreeMap<NodeId, Arc<Node>>,
        controller: Option<NodeId>,
    ) -> Self {
        Self { id, nodes, controller, ..Self::default() }
    }

    /// Copies the topics of `other` into this cluster.
    pub(crate) fn with_topics_of(mut self, other: &Self) -> Self {
        self.topics = other.topics.clone();
        self.unauthorized = other.unauthorized.clone();
        self.invalid = other.invalid.clone();
        self
    }

    /// Adds a node, or replaces the node with the same id.
    pub(crate) fn insert_node(&mut self, node: Arc<Node>) {
        self.nodes.insert(node.id, node);
    }

    /// Adds a topic, or replaces the topic with the same name.
    pub(crate) fn insert_topic(&mut self, topic: Arc<TopicInfo>) {
        self.unauthorized.remove(&*topic.name);
        self.invalid.remove(&*topic.name);

        if !self.topic(&topic.name).is_some_and(|known| Arc::ptr_eq(known, &topic)) {
            self.topics.insert(Arc::clone(&topic.name), topic);
            self.indexes = OnceLock::new();
        }
    }

    /// A topic to change in place. If another snapshot shares it, it is copied first.
    pub(crate) fn topic_mut(&mut self, name: &str) -> Option<&mut TopicInfo> {
        self.indexes = OnceLock::new();
        self.topics.get_mut(name).map(Arc::make_mut)
    }

    /// Removes the topics for which `keep` returns false.
    pub(crate) fn retain_topics(&mut self, mut keep: impl FnMut(&TopicInfo) -> bool) {
        work::count(self.topics.len());
        let removed: Vec<_> = self
            .topics
            .values()
            .filter(|topic| !keep(topic))
            .map(|topic| Arc::clone(&topic.name))
            .collect();

        for name in removed {
            self.topics.remove(&name);
            self.indexes = OnceLock::new();
        }
    }

    /// Removes a topic and remembers whether it was unauthorized or its name invalid.
    pub(crate) fn remove_topic(&mut self, name: &Arc<str>, reason: Removal) {
        self.topics.remove(name);
        self.indexes = OnceLock::new();
        self.unauthorized.remove(name);
        self.invalid.remove(name);

        match reason {
            Removal::Gone => {}
            Removal::Unauthorized => drop(self.unauthorized.insert(Arc::clone(name))),
            Removal::Invalid => drop(self.invalid.insert(Arc::clone(name))),
        }
    }
}

/// The reason for removing a topic from the snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Removal {
    /// The topic does not exist, or the client no longer uses it.
    Gone,
    /// TOPIC_AUTHORIZATION_FAILED.
    Unauthorized,
    /// INVALID_TOPIC_EXCEPTION.
    Invalid,
}
