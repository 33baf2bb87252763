//! Finds the brokers of the items of a call, with one request for all of them. Kafka: `AdminApiLookupStrategy`.

use std::collections::{BTreeMap, BTreeSet};

use milena_protocol::messages::{
    FindCoordinatorRequest, MetadataRequest, MetadataRequestTopic, MetadataResponse,
};
use milena_protocol::{DecodeError, ErrorCode};

use super::{ItemError, RequestForm, Versioned};
use crate::client::Target;
use crate::cluster::NodeId;
use crate::network::{Response, SharedRequest};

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

/// Builds the lookup. If one target is a coordinator, all must be coordinators of that type. The fallback has one target.
pub(super) fn build_lookup(targets: &[Target], form: RequestForm) -> SharedRequest {
    let names: BTreeSet<_> = targets.iter().filter_map(name_of).collect();
    let names: Vec<_> = names.into_iter().map(str::to_owned).collect();
    let [Target::Coordinator(first), ..] = targets else { return metadata_request(Some(names)).into() };
    let request = FindCoordinatorRequest { key_type: first.coordinator_type as i8, ..Default::default() };
    match form {
        RequestForm::Preferred => {
            Versioned::new(FindCoordinatorRequest { coordinator_keys: names, ..request })
                .at_least(FIND_WITH_KEYS)
        }
        RequestForm::Fallback => Versioned::new(FindCoordinatorRequest { key: names.concat(), ..request })
            .at_most(FIND_WITH_KEYS - 1),
    }
    .into()
}

/// Returns the broker of each target, in order.
pub(super) fn parse_lookup(
    targets: &[Target],
    form: RequestForm,
    response: &Response,
) -> Result<Vec<Result<NodeId, ItemError>>, DecodeError> {
    let [Target::Coordinator(_), ..] = targets else {
        return Ok(find_in_metadata(targets, &response.decode::<MetadataRequest>()?));
    };
    let response = response.decode::<FindCoordinatorRequest>()?;
    if form == RequestForm::Fallback {
        return Ok(vec![
            ItemError::check(response.error_code, response.error_message).map(|()| response.node_id),
        ]);
    }
    let by_name: BTreeMap<_, _> =
        response.coordinators.iter().map(|found| (Some(found.key.as_str()), found)).collect();
    let find = |target| {
        let found = by_name.get(&name_of(target)).ok_or(ErrorCode::COORDINATOR_NOT_AVAILABLE)?;
        ItemError::check(found.error_code, found.error_message.clone()).map(|()| found.node_id)
    };
    Ok(targets.iter().map(find).collect())
}

fn name_of(target: &Target) -> Option<&str> {
    match target {
        Target::Coordinator(key) => Some(&key.id),
        Target::Leader { topic, .. } => Some(topic),
        _ => None,
    }
}

fn find_in_metadata(targets: &[Target], metadata: &MetadataResponse) -> Vec<Result<NodeId, ItemError>> {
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
    targets.iter().map(find).collect()
}
