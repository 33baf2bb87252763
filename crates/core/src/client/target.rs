//! [`Target`]: the broker that a request is for.

use std::fmt;
use std::sync::Arc;

use crate::cluster::{Cluster, NodeId, TopicPartition};
use crate::requests::{CoordinatorKey, CoordinatorType};

/// The broker that a request is for. It may have to be found first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Target {
    /// The broker with the fewest requests.
    Any,
    /// The controller.
    Controller,
    /// This broker.
    Node(NodeId),
    /// The leader of a partition at the time of sending.
    Leader {
        /// The topic.
        topic: Arc<str>,
        /// The partition.
        partition: i32,
    },
    /// The coordinator of a group or a transactional.id.
    Coordinator(CoordinatorKey),
}

impl Target {
    /// The leader of a partition.
    pub fn leader_of(partition: &TopicPartition) -> Self {
        Self::Leader { topic: Arc::clone(&partition.topic), partition: partition.partition }
    }

    /// The coordinator of a group of any type.
    pub fn group_coordinator(id: &str) -> Self {
        Self::Coordinator(CoordinatorKey { coordinator_type: CoordinatorType::Group, id: id.into() })
    }

    /// The coordinator of a transactional id.
    pub fn transaction_coordinator(id: &str) -> Self {
        Self::Coordinator(CoordinatorKey { coordinator_type: CoordinatorType::Transaction, id: id.into() })
    }

    /// The current node. `None` for any node, and if the metadata does not contain it.
    pub(super) fn node_in(&self, cluster: &Cluster) -> Option<NodeId> {
        let node = match self {
            Self::Any | Self::Coordinator(_) => None,
            Self::Controller => cluster.controller(),
            Self::Node(id) => cluster.node(*id),
            Self::Leader { topic, partition } => cluster.leader(topic, *partition),
        };
        node.map(|node| node.id)
    }

    /// Describes what is missing in the metadata.
    pub(crate) fn missing_in(&self, cluster: &Cluster) -> String {
        match self {
            Self::Leader { topic, partition } => match cluster.topic(topic) {
                None => format!("topic `{topic}` is not in the metadata"),
                Some(info) if info.partition(*partition).is_none() => {
                    format!("topic `{topic}` has the partitions [0, {})", info.partitions.len())
                }
                Some(_) => format!("{topic}-{partition} has no leader"),
            },
            target => format!("{target} is not in the metadata"),
        }
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Any => f.write_str("any broker"),
            Self::Controller => f.write_str("the controller"),
            Self::Node(id) => write!(f, "broker {id}"),
            Self::Coordinator(key) => key.fmt(f),
            Self::Leader { topic, partition } => write!(f, "the leader of {topic}-{partition}"),
        }
    }
}
