//! Topics as an [`Admin`](super::Admin) client creates and describes them.

use milena_protocol::Uuid;
use milena_protocol::messages::{DescribeTopicPartitionsResponsePartition, MetadataResponseTopic};

/// A topic to create.
///
/// ```
/// let topic = milena::admin::NewTopic::new("orders").partitions(6).replication_factor(3).config("retention.ms", "604800000");
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewTopic {
    pub(super) name: String,
    pub(super) partitions: i32,
    pub(super) replication_factor: i16,
    pub(super) assignments: Vec<Vec<i32>>,
    pub(super) configs: Vec<(String, String)>,
}

impl NewTopic {
    /// A topic with the broker's default partitions, replicas and settings.
    pub fn new(name: impl Into<String>) -> Self {
        let name = name.into();
        Self { name, partitions: -1, replication_factor: -1, assignments: Vec::new(), configs: Vec::new() }
    }

    /// How many partitions it gets.
    #[must_use]
    pub fn partitions(mut self, count: i32) -> Self {
        self.partitions = count;
        self
    }

    /// How many replicas each partition gets.
    #[must_use]
    pub fn replication_factor(mut self, count: i16) -> Self {
        self.replication_factor = count;
        self
    }

    /// The brokers that hold each partition, the preferred leader first: in place of the numbers of partitions and replicas.
    #[must_use]
    pub fn assignments(mut self, brokers: Vec<Vec<i32>>) -> Self {
        self.assignments = brokers;
        self
    }

    /// A setting that differs from the broker's default, by its Kafka name.
    #[must_use]
    pub fn config(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.configs.push((name.into(), value.into()));
        self
    }

    /// Several such settings.
    #[must_use]
    pub fn configs<K: Into<String>, V: Into<String>>(
        mut self,
        configs: impl IntoIterator<Item = (K, V)>,
    ) -> Self {
        self.configs.extend(configs.into_iter().map(|(name, value)| (name.into(), value.into())));
        self
    }
}

/// More partitions for a topic. Records with a key go to other partitions afterwards.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewPartitions {
    pub(super) topic: String,
    pub(super) total: i32,
    pub(super) assignments: Option<Vec<Vec<i32>>>,
}

impl NewPartitions {
    /// Grows a topic to `total` partitions.
    pub fn new(topic: impl Into<String>, total: i32) -> Self {
        Self { topic: topic.into(), total, assignments: None }
    }

    /// The brokers that hold each new partition, the preferred leader first.
    #[must_use]
    pub fn assignments(self, brokers: Vec<Vec<i32>>) -> Self {
        Self { assignments: Some(brokers), ..self }
    }
}

/// The controller's response for a created topic.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct CreatedTopic {
    /// Its id; zero from brokers before Kafka 2.8.
    pub id: Uuid,
    /// Its number of partitions. None from brokers before Kafka 2.4, and without the right to describe the topic.
    pub partitions: Option<i32>,
    /// The number of replicas of each partition. None in the same cases.
    pub replication_factor: Option<i16>,
}

/// A topic and its partitions.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct TopicDescription {
    /// Its name.
    pub name: String,
    /// Its id; zero from brokers before Kafka 2.8.
    pub id: Uuid,
    /// Whether it is one of Kafka's own.
    pub is_internal: bool,
    /// Its partitions, by id.
    pub partitions: Vec<PartitionDescription>,
}

/// A partition: its leader and its replicas.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct PartitionDescription {
    /// Its id.
    pub partition: i32,
    /// The leader's id, if there is a leader.
    pub leader: Option<i32>,
    /// The leader's epoch; -1 from old brokers.
    pub leader_epoch: i32,
    /// The ids of the brokers that hold it.
    pub replicas: Vec<i32>,
    /// The ids of the in-sync replicas.
    pub isr: Vec<i32>,
    /// The ids of the offline replicas.
    pub offline_replicas: Vec<i32>,
    /// The replicas outside the ISR that have all committed records (KIP-966). Only `describe_topics` returns them.
    pub eligible_leader_replicas: Vec<i32>,
}

impl From<MetadataResponseTopic> for TopicDescription {
    fn from(topic: MetadataResponseTopic) -> Self {
        let partitions = topic.partitions.into_iter().map(|partition| PartitionDescription {
            partition: partition.partition_index,
            leader: Some(partition.leader_id).filter(|id| *id >= 0),
            leader_epoch: partition.leader_epoch,
            replicas: partition.replica_nodes,
            isr: partition.isr_nodes,
            offline_replicas: partition.offline_replicas,
            eligible_leader_replicas: Vec::new(),
        });
        let mut partitions: Vec<_> = partitions.collect();
        partitions.sort_by_key(|partition| partition.partition);
        Self {
            name: topic.name.unwrap_or_default(),
            id: topic.topic_id,
            is_internal: topic.is_internal,
            partitions,
        }
    }
}

pub(super) fn described_partition(
    partition: DescribeTopicPartitionsResponsePartition,
) -> PartitionDescription {
    PartitionDescription {
        partition: partition.partition_index,
        leader: super::known(partition.leader_id),
        eligible_leader_replicas: partition.eligible_leader_replicas.unwrap_or_default(),
        leader_epoch: partition.leader_epoch,
        replicas: partition.replica_nodes,
        isr: partition.isr_nodes,
        offline_replicas: partition.offline_replicas,
    }
}
