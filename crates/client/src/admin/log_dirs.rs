//! The calls for the log directories of brokers.

use std::collections::BTreeMap;
use std::fmt;

use milena_core::admin::{ItemCall, ItemError, ItemRoute, Subject, Target, only_item};
use milena_core::cluster::{NodeId, TopicPartition};
use milena_core::requests::{by_topic, of_topic};
use milena_protocol::ErrorCode;
use milena_protocol::messages::{
    AlterReplicaLogDir, AlterReplicaLogDirTopic, AlterReplicaLogDirsRequest,
    DescribableLogDirTopic, DescribeLogDirsRequest, DescribeLogDirsResponse,
};

use super::client::Admin;
use super::{AdminRequest, PerItem, known};

/// A log directory of a broker.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct LogDirDescription {
    /// Its absolute path.
    pub path: String,
    /// Why it is offline.
    pub error: Option<ErrorCode>,
    /// The size of its volume.
    pub total_bytes: Option<i64>,
    /// The free space of its volume.
    pub usable_bytes: Option<i64>,
    /// Whether it gets no new replicas (KIP-1066).
    pub is_cordoned: bool,
    /// The logs in it.
    pub replicas: BTreeMap<TopicPartition, ReplicaInfo>,
}

/// A log in a directory.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ReplicaInfo {
    /// The bytes of its segments.
    pub size: i64,
    /// How far it is behind the high watermark. For a future log: behind the current log.
    pub offset_lag: i64,
    /// Whether it is a copy that will replace the log in another directory.
    pub is_future: bool,
}

/// The replica of a partition on a broker.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub struct TopicPartitionReplica {
    /// The partition.
    pub partition: TopicPartition,
    /// The broker.
    pub broker: NodeId,
}

impl TopicPartitionReplica {
    /// Names a replica.
    pub fn new(partition: TopicPartition, broker: NodeId) -> Self {
        Self { partition, broker }
    }

    fn route() -> ItemRoute<Self> {
        ItemRoute::new(
            |replica: &Self| Target::Node(replica.broker),
            |replica| Subject::Other(replica.to_string()),
        )
    }
}

impl fmt::Display for TopicPartitionReplica {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} on broker {}", self.partition, self.broker)
    }
}

impl Admin {
    /// Returns the log directories of brokers. A dead broker has an error, and the others still
    /// have their results.
    pub fn describe_log_dirs(
        &self,
        brokers: impl IntoIterator<Item = NodeId>,
    ) -> AdminRequest<PerItem<NodeId, Vec<LogDirDescription>>> {
        self.request_items(ItemCall::new(
            ItemRoute::brokers(),
            brokers,
            |_, _| DescribeLogDirsRequest { topics: None },
            |broker, response| Ok(only_item(broker, log_dirs(response))),
        ))
    }

    /// Returns the logs of replicas by the path of their directory: one, two during a move, or none
    /// if the broker has no such replica.
    pub fn describe_replica_log_dirs(
        &self,
        replicas: impl IntoIterator<Item = TopicPartitionReplica>,
    ) -> AdminRequest<PerItem<TopicPartitionReplica, BTreeMap<String, ReplicaInfo>>> {
        self.request_items(ItemCall::new(
            TopicPartitionReplica::route(),
            replicas,
            |replicas, _| {
                let topics = by_topic(
                    replicas
                        .iter()
                        .map(|replica| (&replica.partition, replica.partition.partition)),
                );
                let topics =
                    topics.map(|(topic, partitions)| DescribableLogDirTopic { topic, partitions });
                DescribeLogDirsRequest { topics: Some(topics.collect()) }
            },
            |replicas, response| {
                let dirs = log_dirs(response)?;
                let results = replicas.iter().map(|replica| {
                    let logs = dirs.iter().filter_map(|dir| {
                        Some((dir.path.clone(), dir.replicas.get(&replica.partition)?.clone()))
                    });
                    (replica.clone(), Ok(logs.collect()))
                });
                Ok(Vec::from_iter(results))
            },
        ))
    }

    /// Starts to move replicas to other directories of their brokers.
    pub fn alter_replica_log_dirs(
        &self,
        paths: impl IntoIterator<Item = (TopicPartitionReplica, String)>,
    ) -> AdminRequest<PerItem<TopicPartitionReplica, ()>> {
        self.request_items(ItemCall::with_inputs(
            TopicPartitionReplica::route(),
            paths,
            |paths, _| {
                let mut by_path: BTreeMap<String, Vec<TopicPartition>> = BTreeMap::new();
                for (replica, path) in paths {
                    by_path.entry(path).or_default().push(replica.partition);
                }

                let dirs = by_path.into_iter().map(|(path, partitions)| {
                    let topics = by_topic(partitions.iter().map(|at| (at, at.partition)))
                        .map(|(name, partitions)| AlterReplicaLogDirTopic { name, partitions })
                        .collect();
                    AlterReplicaLogDir { path, topics }
                });
                AlterReplicaLogDirsRequest { dirs: dirs.collect() }
            },
            |replicas, response| {
                // A request goes to one broker, so all its replicas have the same one.
                let broker = replicas[0].broker;
                let results = response.results.into_iter().flat_map(|topic| {
                    of_topic(topic.topic_name, topic.partitions, |one| {
                        (one.partition_index, ItemError::check(one.error_code, None))
                    })
                });
                Ok(results
                    .map(move |(at, result)| (TopicPartitionReplica::new(at, broker), result)))
            },
        ))
    }
}

fn log_dirs(response: DescribeLogDirsResponse) -> Result<Vec<LogDirDescription>, ItemError> {
    ItemError::check(response.error_code, None)?;

    // Before version 3, the response has no top-level error code. A broker then reports a missing
    // permission by returning no directories.
    if response.results.is_empty() {
        return Err(ErrorCode::CLUSTER_AUTHORIZATION_FAILED.into());
    }

    let dirs = response.results.into_iter().map(|dir| {
        let replicas = dir.topics.into_iter().flat_map(|topic| {
            of_topic(topic.name, topic.partitions, |log| {
                let info = ReplicaInfo {
                    size: log.partition_size,
                    offset_lag: log.offset_lag,
                    is_future: log.is_future_key,
                };
                (log.partition_index, info)
            })
        });

        LogDirDescription {
            path: dir.log_dir,
            error: Some(dir.error_code).filter(|code| !code.is_ok()),
            total_bytes: known(dir.total_bytes),
            usable_bytes: known(dir.usable_bytes),
            is_cordoned: dir.is_cordoned,
            replicas: replicas.collect(),
        }
    });
    Ok(dirs.collect())
}
