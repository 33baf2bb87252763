//! Finds the brokers of the items of a call, with one request for all of them. Kafka: `AdminApiLookupStrategy`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use milena_protocol::messages::{
    FindCoordinatorRequest, MetadataRequest, MetadataRequestTopic, MetadataResponse,
};
use milena_protocol::{DecodeError, ErrorCode};

use super::item_call::{AnyValue, ParsedItems};
use super::items::ItemError;
use crate::client::Target;
use crate::cluster::NodeId;
use crate::network::{Response, SharedRequest, Versioned};
use crate::requests::{FIND_WITH_KEYS, FindCoordinators, coordinators_in};

/// Before this version, a Metadata request can create topics.
const METADATA_WITHOUT_CREATION: i16 = 4;

/// The result of a lookup for one item.
pub(super) struct FoundBroker(pub(super) NodeId);

/// Returns a Metadata request that creates no topic. `None` asks for all topics.
pub fn metadata_request(topics: Option<Vec<String>>) -> Versioned<MetadataRequest> {
    let topic = |name| MetadataRequestTopic { name: Some(name), ..Default::default() };
    let topics = topics.map(|names| names.into_iter().map(topic).collect());
    Versioned::new(MetadataRequest { topics, allow_auto_topic_creation: false, ..Default::default() })
        .at_least(METADATA_WITHOUT_CREATION)
}

/// Builds the lookup. If one target is a coordinator, all must be coordinators of that type.
pub(super) fn build_lookup(targets: &[&Target]) -> SharedRequest {
    let names: BTreeSet<_> = targets.iter().copied().filter_map(name_of).collect();
    let names = names.into_iter().map(str::to_owned).collect();
    match targets {
        [Target::Coordinator(first), ..] => {
            SharedRequest(Arc::new(FindCoordinators(first.coordinator_type, names)))
        }
        _ => metadata_request(Some(names)).into(),
    }
}

/// Returns the [`FoundBroker`] of each target, in order.
pub(super) fn parse_lookup(targets: &[&Target], response: &Response) -> Result<ParsedItems, DecodeError> {
    let nodes = match targets {
        [Target::Coordinator(_), ..] => find_coordinators(targets, response)?,
        _ => find_in_metadata(targets, &response.decode::<MetadataRequest>()?),
    };
    Ok(nodes.into_iter().map(|node| Some(node.map(|id| Box::new(FoundBroker(id)) as AnyValue))).collect())
}

fn find_coordinators(
    targets: &[&Target],
    response: &Response,
) -> Result<Vec<Result<NodeId, ItemError>>, DecodeError> {
    let all = coordinators_in(response.decode::<FindCoordinatorRequest>()?, response.version);
    let by_name: BTreeMap<_, _> = all.iter().map(|found| (Some(found.key.as_str()), found)).collect();
    let find = |target| {
        let found = if response.version < FIND_WITH_KEYS {
            all.first()
        } else {
            by_name.get(&name_of(target)).copied()
        };
        let found = found.ok_or(ErrorCode::COORDINATOR_NOT_AVAILABLE)?;
        ItemError::check(found.error_code, found.error_message.clone()).map(|()| found.node_id)
    };
    Ok(targets.iter().copied().map(find).collect())
}

fn name_of(target: &Target) -> Option<&str> {
    match target {
        Target::Coordinator(key) => Some(&key.id),
        Target::Leader { topic, .. } => Some(topic),
        _ => None,
    }
}

fn find_in_metadata(targets: &[&Target], metadata: &MetadataResponse) -> Vec<Result<NodeId, ItemError>> {
    let mut topics = BTreeMap::new();
    for topic in &metadata.topics {
        let leaders: BTreeMap<_, _> =
            topic.partitions.iter().map(|info| (info.partition_index, info.leader_id)).collect();
        topics.insert(topic.name.as_deref().unwrap_or_default(), (topic.error_code, leaders));
    }
    let find_broker = |id, code, message: &str| {
        let exists = metadata.brokers.iter().any(|broker| broker.node_id == id);
        exists.then_some(id).ok_or_else(|| ItemError::Refused { code, message: Some(message.to_owned()) })
    };
    let find = |target: &Target| match target {
        Target::Leader { topic, partition } => {
            let (code, leaders) = topics.get(&**topic).ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?;
            ItemError::check(*code, None)?;
            let leader = *leaders.get(partition).ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?;
            if leader < 0 { Err(ErrorCode::LEADER_NOT_AVAILABLE.into()) } else { Ok(leader) }
        }
        Target::Node(id) => {
            find_broker(*id, ErrorCode::BROKER_NOT_AVAILABLE, "the cluster has no live broker with this id")
        }
        _ => find_broker(metadata.controller_id, ErrorCode::NOT_CONTROLLER, "the cluster has no controller"),
    };
    targets.iter().copied().map(find).collect()
}
