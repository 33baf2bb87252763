//! Finds the brokers of groups and partitions, with one request for all items of a call.

use std::collections::BTreeMap;

use milena_protocol::{
    ErrorCode,
    messages::{FindCoordinatorRequest, MetadataRequest, MetadataRequestTopic},
};

use super::{
    AdminApiHandler, AdminKey, ItemError, RequestForm, Versioned,
    api_handler::{ParsedItems, by_topic, only_item},
};
use crate::{
    client::{CoordinatorKey, CoordinatorType, Target},
    cluster::{NodeId, TopicPartition},
    network::{Response, SharedRequest},
};

/// From this version, FindCoordinator has a list of keys (KIP-699).
const FIND_WITH_KEYS: i16 = 4;
/// Before this version, a Metadata request can create topics.
const METADATA_WITHOUT_CREATION: i16 = 4;

/// Returns a Metadata request that creates no topic. `None` asks for all topics.
pub fn metadata_request(topics: Option<Vec<String>>) -> Versioned<MetadataRequest> {
    let topic = |name| MetadataRequestTopic { name: Some(name), ..Default::default() };
    let topics = topics.map(|names| names.into_iter().map(topic).collect());
    Versioned::new(MetadataRequest { topics, allow_auto_topic_creation: false, ..Default::default() })
        .at_least(METADATA_WITHOUT_CREATION)
}

/// Finds the coordinators of groups. Kafka: `CoordinatorStrategy`.
#[derive(Debug, Default)]
pub struct CoordinatorLookup;

/// A group id.
impl AdminKey for String {
    type Lookup = CoordinatorLookup;

    fn target(&self) -> Target {
        Target::Coordinator(CoordinatorKey {
            coordinator_type: CoordinatorType::Group,
            id: self.as_str().into(),
        })
    }
}

impl AdminApiHandler for CoordinatorLookup {
    type Key = String;
    type Value = NodeId;

    const FALLBACK_KEYS_MAX: Option<usize> = Some(1);

    fn build_request(&self, groups: &[String], form: RequestForm) -> SharedRequest {
        if let (RequestForm::Fallback, [group]) = (form, groups) {
            let request = FindCoordinatorRequest { key: group.clone(), ..Default::default() };
            return Versioned::new(request).at_most(FIND_WITH_KEYS - 1).into();
        }
        let request = FindCoordinatorRequest { coordinator_keys: groups.to_vec(), ..Default::default() };
        Versioned::new(request).at_least(FIND_WITH_KEYS).into()
    }

    fn parse_response(&self, groups: &[String], form: RequestForm, response: &Response) -> ParsedItems<Self> {
        let response = response.decode::<FindCoordinatorRequest>()?;
        if form == RequestForm::Fallback {
            let checked = ItemError::check(response.error_code, response.error_message);
            return Ok(only_item(groups, checked.map(|()| response.node_id)));
        }
        let found = response.coordinators.into_iter().map(|found| {
            (found.key, ItemError::check(found.error_code, found.error_message).map(|()| found.node_id))
        });
        Ok(found.collect())
    }
}

/// Finds the leaders of partitions. Kafka: `PartitionLeaderStrategy`.
#[derive(Debug, Default)]
pub struct LeaderLookup;

impl AdminKey for TopicPartition {
    type Lookup = LeaderLookup;

    fn target(&self) -> Target {
        let Self { topic, partition } = self.clone();
        Target::Leader { topic, partition }
    }
}

impl AdminApiHandler for LeaderLookup {
    type Key = TopicPartition;
    type Value = NodeId;

    fn build_request(&self, partitions: &[TopicPartition], _: RequestForm) -> SharedRequest {
        let topics = by_topic(partitions.iter().map(|partition| (partition, ())));
        metadata_request(Some(topics.map(|(name, _)| name).collect())).into()
    }

    fn parse_response(
        &self,
        partitions: &[TopicPartition],
        _: RequestForm,
        response: &Response,
    ) -> ParsedItems<Self> {
        let mut topics = BTreeMap::new();
        for topic in response.decode::<MetadataRequest>()?.topics {
            let leaders: BTreeMap<_, _> =
                topic.partitions.iter().map(|info| (info.partition_index, info.leader_id)).collect();
            topics.insert(topic.name.unwrap_or_default(), (topic.error_code, leaders));
        }
        let leader_of = |partition: &TopicPartition| {
            let (code, leaders) =
                topics.get(&*partition.topic).ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?;
            ItemError::check(*code, None)?;
            let leader = *leaders.get(&partition.partition).ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?;
            if leader < 0 { Err(ErrorCode::LEADER_NOT_AVAILABLE.into()) } else { Ok(leader) }
        };
        Ok(partitions.iter().map(|partition| (partition.clone(), leader_of(partition))).collect())
    }
}

/// Checks that brokers are in the cluster.
#[derive(Debug, Default)]
pub struct BrokerLookup;

impl AdminKey for NodeId {
    type Lookup = BrokerLookup;

    fn target(&self) -> Target {
        Target::Node(*self)
    }
}

impl AdminApiHandler for BrokerLookup {
    type Key = NodeId;
    type Value = NodeId;

    fn build_request(&self, _: &[NodeId], _: RequestForm) -> SharedRequest {
        metadata_request(Some(Vec::new())).into()
    }

    fn parse_response(&self, nodes: &[NodeId], _: RequestForm, response: &Response) -> ParsedItems<Self> {
        let brokers = response.decode::<MetadataRequest>()?.brokers;
        let find = |node| brokers.iter().map(|broker| broker.node_id).find(|id| *id == node);
        Ok(nodes
            .iter()
            .map(|node| (*node, find(*node).ok_or(ErrorCode::BROKER_NOT_AVAILABLE.into())))
            .collect())
    }
}
