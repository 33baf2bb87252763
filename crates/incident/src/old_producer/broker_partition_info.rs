//! [`BrokerPartitionInfo`]: the metadata cache of the producer
//! (`kafka.producer.BrokerPartitionInfo`).

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use milena_protocol::messages::{MetadataResponse, MetadataResponsePartition};
use rand::rngs::SmallRng;

use super::client_utils::{RefreshReport, fetch_topic_metadata};
use super::producer_pool::ProducerPool;
use super::{BrokerAddress, Environment, ProducerConfig, SendError};

/// Called after each metadata refresh.
pub(crate) type OnRefresh = Box<dyn FnMut(&RefreshReport) + Send>;

/// The partitions of each topic and their leaders, as of the last refresh.
pub(crate) struct BrokerPartitionInfo {
    config: Arc<ProducerConfig>,
    environment: Arc<dyn Environment>,
    rng: SmallRng,
    on_refresh: Option<OnRefresh>,
    topic_partition_info: BTreeMap<String, Vec<PartitionAndLeader>>,
}

/// A partition and its leader, if there is one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct PartitionAndLeader {
    pub(crate) partition: i32,
    pub(crate) leader: Option<i32>,
}

impl BrokerPartitionInfo {
    pub(crate) fn new(
        config: Arc<ProducerConfig>,
        environment: Arc<dyn Environment>,
        rng: SmallRng,
        on_refresh: Option<OnRefresh>,
    ) -> Self {
        Self { config, environment, rng, on_refresh, topic_partition_info: BTreeMap::new() }
    }

    /// The partitions of a topic, sorted. Fetches the metadata of an unknown topic immediately,
    /// without waiting for the refresh interval.
    ///
    /// # Errors
    /// [`SendError::NoMetadata`], [`SendError::UnknownTopic`].
    pub(crate) fn get(
        &mut self,
        topic: &str,
        pool: &mut ProducerPool,
        correlation_id: i32,
    ) -> Result<Vec<PartitionAndLeader>, SendError> {
        if !self.topic_partition_info.contains_key(topic) {
            self.update_info(&BTreeSet::from([topic.to_owned()]), pool, correlation_id)?;
        }

        match self.topic_partition_info.get(topic) {
            Some(partitions) if !partitions.is_empty() => Ok(partitions.clone()),
            _ => Err(SendError::UnknownTopic(topic.to_owned())),
        }
    }

    /// Fetches the metadata of these topics, and creates new connections to all of their leaders.
    /// Blocks the caller, which only wanted to send messages.
    ///
    /// # Errors
    /// [`SendError::NoMetadata`]. The previous metadata stays valid.
    pub(crate) fn update_info(
        &mut self,
        topics: &BTreeSet<String>,
        pool: &mut ProducerPool,
        correlation_id: i32,
    ) -> Result<(), SendError> {
        let (report, fetched) = fetch_topic_metadata(
            topics,
            &self.config,
            correlation_id,
            &self.environment,
            &mut self.rng,
        );
        if let Some(on_refresh) = &mut self.on_refresh {
            on_refresh(&report);
        }
        let response = fetched?;

        let brokers = brokers_of(&response);
        let mut leaders = BTreeMap::new();
        for topic in response.topics {
            let name = topic.name.unwrap_or_default();
            if !topic.error_code.is_ok() {
                tracing::warn!(topic = name, "no metadata: {}", topic.error_code);
                continue;
            }

            let partitions = partitions_of(&topic.partitions, &brokers);
            for leader in partitions.iter().filter_map(|partition| partition.leader) {
                if let Some(address) = brokers.get(&leader) {
                    leaders.insert(leader, address.clone());
                }
            }
            self.topic_partition_info.insert(name, partitions);
        }

        pool.update_producer(leaders);
        Ok(())
    }
}

impl fmt::Debug for BrokerPartitionInfo {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BrokerPartitionInfo")
            .field("topic_partition_info", &self.topic_partition_info)
            .finish_non_exhaustive()
    }
}

/// The brokers by id. Leaves out brokers with an invalid port.
fn brokers_of(response: &MetadataResponse) -> BTreeMap<i32, BrokerAddress> {
    let brokers = response.brokers.iter().filter_map(|broker| {
        let port = u16::try_from(broker.port).ok()?;
        Some((broker.node_id, BrokerAddress { host: broker.host.clone(), port }))
    });
    brokers.collect()
}

/// The partitions, sorted. Leaves out leaders without an address in the response.
fn partitions_of(
    partitions: &[MetadataResponsePartition],
    brokers: &BTreeMap<i32, BrokerAddress>,
) -> Vec<PartitionAndLeader> {
    let mut known: Vec<PartitionAndLeader> = partitions
        .iter()
        .map(|partition| PartitionAndLeader {
            partition: partition.partition_index,
            leader: Some(partition.leader_id).filter(|leader| brokers.contains_key(leader)),
        })
        .collect();
    known.sort_by_key(|partition| partition.partition);
    known
}
