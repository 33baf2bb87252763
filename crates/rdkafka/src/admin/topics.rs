//! The arguments of the calls for topics.

use crate::error::{KafkaError, KafkaResult};

/// The brokers of each partition. The first one is the preferred leader.
pub type PartitionAssignment<'a> = &'a [&'a [i32]];

fn to_lists(assignment: PartitionAssignment<'_>) -> Vec<Vec<i32>> {
    assignment.iter().map(|brokers| brokers.to_vec()).collect()
}

/// The replicas of a new topic.
#[derive(Debug)]
pub enum TopicReplication<'a> {
    /// This many for each partition; −1 for the broker's default.
    Fixed(i32),
    /// On these brokers.
    Variable(PartitionAssignment<'a>),
}

/// A topic to create.
#[derive(Debug)]
pub struct NewTopic<'a> {
    /// Its name.
    pub name: &'a str,
    /// The number of partitions; −1 for the broker's default.
    pub num_partitions: i32,
    /// Its replicas.
    pub replication: TopicReplication<'a>,
    /// Its settings.
    pub config: Vec<(&'a str, &'a str)>,
}

impl<'a> NewTopic<'a> {
    /// Describes a topic with the default settings.
    pub fn new(name: &'a str, num_partitions: i32, replication: TopicReplication<'a>) -> Self {
        Self { name, num_partitions, replication, config: Vec::new() }
    }

    /// Adds a setting.
    pub fn set(mut self, key: &'a str, value: &'a str) -> Self {
        self.config.push((key, value));
        self
    }

    pub(super) fn convert(&self) -> KafkaResult<milena::admin::NewTopic> {
        let Self { name, num_partitions: count, .. } = *self;
        let topic = milena::admin::NewTopic::new(name).configs(self.config.iter().copied());

        match self.replication {
            TopicReplication::Fixed(factor) => {
                let factor = factor.try_into().unwrap_or(i16::MAX);
                Ok(topic.partitions(count).replication_factor(factor))
            }
            TopicReplication::Variable(brokers) if usize::try_from(count) == Ok(brokers.len()) => {
                Ok(topic.assignments(to_lists(brokers)))
            }
            TopicReplication::Variable(brokers) => Err(KafkaError::AdminOpCreation(format!(
                "replication configuration for topic '{name}' assigns {} partition(s), \
                 which does not match the specified number of partitions ({count})",
                brokers.len()
            ))),
        }
    }
}

/// More partitions for a topic.
pub struct NewPartitions<'a> {
    /// The topic's name.
    pub topic_name: &'a str,
    /// The number of old and new partitions together.
    pub new_partition_count: usize,
    /// The brokers of the new partitions. None to let the controller choose.
    pub assignment: Option<PartitionAssignment<'a>>,
}

impl<'a> NewPartitions<'a> {
    /// Lets a topic grow to this number of partitions.
    pub fn new(topic_name: &'a str, new_partition_count: usize) -> Self {
        Self { topic_name, new_partition_count, assignment: None }
    }

    /// Sets the brokers of the new partitions.
    pub fn assign(self, assignment: PartitionAssignment<'a>) -> Self {
        Self { assignment: Some(assignment), ..self }
    }

    pub(super) fn convert(&self) -> KafkaResult<milena::admin::NewPartitions> {
        let Self { topic_name: name, new_partition_count: total, assignment } = *self;
        let partitions =
            milena::admin::NewPartitions::new(name, total.try_into().unwrap_or(i32::MAX));

        match assignment {
            None => Ok(partitions),
            Some(brokers) if brokers.len() <= total => {
                Ok(partitions.assignments(to_lists(brokers)))
            }
            Some(brokers) => Err(KafkaError::AdminOpCreation(format!(
                "partition assignment for topic '{name}' assigns {} partition(s), \
                 which is more than the requested total number of partitions ({total})",
                brokers.len()
            ))),
        }
    }
}
