//! OffsetFetch (key 9), versions 1 to 10.
//!
//! Supported: one group, and several from version 8; some partitions or all; topics by name, and by
//! id from version 10. With `require_stable`, a partition with an offset in an open transaction
//! gets UNSTABLE_OFFSET_COMMIT (KIP-447).

use std::collections::{BTreeMap, BTreeSet};

use milena_protocol::messages::offset_fetch_request::{
    OffsetFetchRequestTopic, OffsetFetchRequestTopics,
};
use milena_protocol::messages::offset_fetch_response::{
    OffsetFetchResponseGroup, OffsetFetchResponsePartition, OffsetFetchResponsePartitions,
    OffsetFetchResponseTopic, OffsetFetchResponseTopics,
};
use milena_protocol::messages::{OffsetFetchRequest, OffsetFetchResponse};
use milena_protocol::{ErrorCode, Uuid};
use milena_security::acl::AclOperation;

use super::{ApiRow, RequestContext, distinct, each, row};
use crate::authorizer::{Resource, Rights};
use crate::coordinator::group::FetchedOffsets;
use crate::coordinator::runtime::PendingResponse;
use crate::network::{CloseReason, Reply};

pub(super) const API: ApiRow = row!(OffsetFetchRequest, 1..=10, replies, [rights], error_response);

/// The first version with an error code for the whole group.
const GROUP_ERROR_VERSION: i16 = 2;
const SEVERAL_GROUPS_VERSION: i16 = 8;
const TOPIC_ID_VERSION: i16 = 10;

/// A topic, with the partitions whose offsets the client requests.
#[derive(Clone)]
struct RequestedTopic {
    /// The topic's name; an error for an unknown topic id, or if the client is not allowed to see
    /// the topic.
    topic: Result<String, ErrorCode>,
    /// The name in the request. Empty if the client uses topic ids.
    name: String,
    topic_id: Uuid,
    partitions: Vec<i32>,
}

/// A request for the offsets of one group.
struct GroupFetch {
    /// None for all committed offsets.
    requested: Option<Vec<RequestedTopic>>,
    response: PendingResponse<FetchedOffsets>,
}

async fn handle(
    context: RequestContext,
    request: OffsetFetchRequest,
    rights: Rights,
) -> Result<Reply, CloseReason> {
    if context.version() >= SEVERAL_GROUPS_VERSION {
        Ok(fetch_several_groups(context, request, rights).await)
    } else {
        Ok(fetch_one_group(context, request, rights).await)
    }
}

async fn fetch_several_groups(
    context: RequestContext,
    request: OffsetFetchRequest,
    rights: Rights,
) -> Reply {
    let version = context.version();
    let mut fetches = Vec::new();
    for group in distinct(request.groups, |group| group.group_id.clone()) {
        let requested = |topic| requested_topic(&context, topic);
        let requested = group.topics.map(|topics| topics.into_iter().map(requested).collect());

        // Admin clients and classic members send neither a member id nor an epoch.
        let is_member = group.member_id.is_some() || group.member_epoch >= 0;
        let member = is_member.then(|| (group.member_id.unwrap_or_default(), group.member_epoch));

        let fetch = start_fetch(&context, &rights, group.group_id.clone(), member, requested).await;
        fetches.push((group.group_id, fetch));
    }

    context.reply_later(async move {
        let mut groups = Vec::with_capacity(fetches.len());
        for (group_id, fetch) in fetches {
            let (error_code, topics) = match receive(fetch.response, request.require_stable).await {
                Ok(offsets) => {
                    (ErrorCode::NONE, committed(&rights, version, fetch.requested, &offsets))
                }
                Err(code) => (code, Vec::new()),
            };
            groups.push(OffsetFetchResponseGroup { group_id, topics, error_code });
        }
        OffsetFetchResponse { groups, ..Default::default() }
    })
}

async fn fetch_one_group(
    context: RequestContext,
    request: OffsetFetchRequest,
    rights: Rights,
) -> Reply {
    let version = context.version();
    let requested = |topic: OffsetFetchRequestTopic| RequestedTopic {
        topic: Ok(topic.name.clone()),
        name: topic.name,
        topic_id: Uuid::ZERO,
        partitions: topic.partition_indexes,
    };
    let requested = request.topics.map(|topics| topics.into_iter().map(requested).collect());
    let fetch = start_fetch(&context, &rights, request.group_id, None, requested).await;

    context.reply_later(async move {
        let (error_code, topics) = match receive(fetch.response, request.require_stable).await {
            Ok(offsets) => {
                (ErrorCode::NONE, committed(&rights, version, fetch.requested, &offsets))
            }
            Err(code) if version < GROUP_ERROR_VERSION => {
                (ErrorCode::NONE, all_failed(fetch.requested.unwrap_or_default(), code))
            }
            Err(code) => (code, Vec::new()),
        };

        // The versions with one group have the same fields, but in types of their own.
        let topics = topics.into_iter().map(|topic| {
            let partitions =
                topic.partitions.into_iter().map(|partition| OffsetFetchResponsePartition {
                    partition_index: partition.partition_index,
                    committed_offset: partition.committed_offset,
                    committed_leader_epoch: partition.committed_leader_epoch,
                    metadata: partition.metadata,
                    error_code: partition.error_code,
                });
            OffsetFetchResponseTopic { name: topic.name, partitions: partitions.collect() }
        });
        OffsetFetchResponse { topics: topics.collect(), error_code, ..Default::default() }
    })
}

async fn receive(
    response: PendingResponse<FetchedOffsets>,
    require_stable: bool,
) -> Result<FetchedOffsets, ErrorCode> {
    let mut offsets = response.receive().await?;
    if !require_stable {
        offsets.unstable.clear();
    }
    Ok(offsets)
}

fn all_failed(requested: Vec<RequestedTopic>, code: ErrorCode) -> Vec<OffsetFetchResponseTopics> {
    let topics = requested.into_iter().map(|topic| {
        let failed =
            |partition| OffsetFetchResponsePartitions { error_code: code, ..none(partition) };
        let partitions = topic.partitions.into_iter().map(failed).collect();
        OffsetFetchResponseTopics { name: topic.name, topic_id: topic.topic_id, partitions }
    });
    topics.collect()
}

fn requested_topic(context: &RequestContext, topic: OffsetFetchRequestTopics) -> RequestedTopic {
    let resolved = if context.version() >= TOPIC_ID_VERSION {
        context.topic_name(topic.topic_id).map(|name| name.to_string())
    } else {
        Ok(topic.name.clone())
    };
    RequestedTopic {
        topic: resolved,
        name: topic.name,
        topic_id: topic.topic_id,
        partitions: topic.partition_indexes,
    }
}

async fn start_fetch(
    context: &RequestContext,
    rights: &Rights,
    group_id: String,
    member: Option<(String, i32)>,
    mut requested: Option<Vec<RequestedTopic>>,
) -> GroupFetch {
    if let Err(denied) = rights.authorize(AclOperation::Describe, Resource::Group(&group_id)) {
        return GroupFetch { requested, response: PendingResponse::failed(denied.code()) };
    }

    for RequestedTopic { topic, .. } in requested.iter_mut().flatten() {
        if let Ok(name) = topic
            && let Err(denied) = rights.authorize(AclOperation::Describe, Resource::Topic(name))
        {
            *topic = Err(denied.code());
        }
    }

    let topics = requested.as_ref().map(|requested| {
        let known = requested.iter().filter_map(|requested| {
            Some((requested.topic.clone().ok()?, requested.partitions.clone()))
        });
        known.collect()
    });

    GroupFetch {
        requested,
        response: context.broker.groups.offsets(group_id, member, topics).await,
    }
}

/// Returns the committed offsets of the requested partitions, or of all. Duplicate partitions are
/// left out.
fn committed(
    rights: &Rights,
    version: i16,
    requested: Option<Vec<RequestedTopic>>,
    offsets: &FetchedOffsets,
) -> Vec<OffsetFetchResponseTopics> {
    let requested = requested.unwrap_or_else(|| all(rights, offsets));

    // Track the answered partitions per topic. A set of (name, partition) pairs would copy a long
    // name for each partition, which could take gigabytes.
    let mut answered = BTreeMap::<_, BTreeSet<i32>>::new();
    let topics = requested.into_iter().map(|requested| {
        let answered = answered.entry(requested.topic.clone().ok()).or_default();
        let id = (version >= TOPIC_ID_VERSION).then_some(requested.topic_id);
        let found = |partition| match &requested.topic {
            Ok(topic) => {
                answered.insert(partition).then(|| offset_of(offsets, topic, id, partition))
            }
            Err(code) => {
                Some(OffsetFetchResponsePartitions { error_code: *code, ..none(partition) })
            }
        };
        let partitions = requested.partitions.into_iter().filter_map(found).collect();
        OffsetFetchResponseTopics { name: requested.name, topic_id: requested.topic_id, partitions }
    });
    topics.collect()
}

/// Returns all partitions with committed offsets.
fn all(rights: &Rights, offsets: &FetchedOffsets) -> Vec<RequestedTopic> {
    let visible = offsets.committed.iter().filter(|(topic, _)| rights.can_describe_topic(topic));
    let requested = visible.map(|(topic, partitions)| RequestedTopic {
        topic: Ok(topic.clone()),
        name: topic.clone(),
        topic_id: offsets.topic_ids.get(topic).copied().unwrap_or_default(),
        partitions: partitions.keys().copied().collect(),
    });
    requested.collect()
}

/// Returns the response for one partition. `topic_id` is set if the request identifies topics by
/// id.
fn offset_of(
    offsets: &FetchedOffsets,
    topic: &str,
    topic_id: Option<Uuid>,
    partition: i32,
) -> OffsetFetchResponsePartitions {
    // A stale MetadataCache may resolve the id of a deleted topic. Return an error then. The
    // offsets are gone, and "no offset" would make the consumer reset its position and read records
    // again.
    if topic_id.is_some_and(|id| offsets.topic_ids.get(topic) != Some(&id)) {
        return OffsetFetchResponsePartitions {
            error_code: ErrorCode::UNKNOWN_TOPIC_ID,
            ..none(partition)
        };
    }
    if offsets.unstable.contains(&(topic.to_owned(), partition)) {
        return OffsetFetchResponsePartitions {
            error_code: ErrorCode::UNSTABLE_OFFSET_COMMIT,
            ..none(partition)
        };
    }

    match offsets.committed.get(topic).and_then(|partitions| partitions.get(&partition)) {
        Some(committed) => OffsetFetchResponsePartitions {
            partition_index: partition,
            committed_offset: committed.offset,
            committed_leader_epoch: committed.leader_epoch,
            metadata: Some(committed.metadata.clone()),
            error_code: ErrorCode::NONE,
        },
        None => none(partition),
    }
}

/// The response for a partition without a committed offset.
fn none(partition_index: i32) -> OffsetFetchResponsePartitions {
    OffsetFetchResponsePartitions {
        partition_index,
        committed_offset: -1,
        committed_leader_epoch: -1,
        metadata: Some(String::new()),
        error_code: ErrorCode::NONE,
    }
}

/// The response to a request that fails as a whole.
fn error_response(request: &OffsetFetchRequest, code: ErrorCode) -> OffsetFetchResponse {
    if request.groups.is_empty() {
        // The first versions have no error code for the whole request, so repeat the error for each
        // partition.
        let topics =
            each(request.topics.as_deref().unwrap_or_default(), |topic| OffsetFetchResponseTopic {
                name: topic.name.clone(),
                partitions: each(&topic.partition_indexes, |index| OffsetFetchResponsePartition {
                    partition_index: *index,
                    committed_offset: -1,
                    error_code: code,
                    ..Default::default()
                }),
            });
        return OffsetFetchResponse { topics, error_code: code, ..Default::default() };
    }

    let groups = each(&request.groups, |group| OffsetFetchResponseGroup {
        group_id: group.group_id.clone(),
        topics: Vec::new(),
        error_code: code,
    });
    OffsetFetchResponse { groups, ..Default::default() }
}

#[cfg(test)]
mod tests {
    use milena_protocol::messages::OffsetCommitValue;

    use super::*;

    #[test]
    fn coordinator_34_id_of_a_deleted_topic_is_unknown() {
        let deleted = Uuid([1; 16]);
        let successor = Uuid([2; 16]);
        let offset = OffsetCommitValue { offset: 25, topic_id: successor, ..Default::default() };
        let mut offsets = FetchedOffsets {
            committed: BTreeMap::new(),
            topic_ids: BTreeMap::new(),
            unstable: BTreeSet::new(),
        };
        assert_eq!(
            offset_of(&offsets, "t", Some(deleted), 0).error_code,
            ErrorCode::UNKNOWN_TOPIC_ID
        );
        offsets.topic_ids.insert("t".to_owned(), successor);
        offsets.committed.entry("t".to_owned()).or_default().insert(0, offset);
        for (topic_id, expected) in [
            (None, (ErrorCode::NONE, 25)),
            (Some(successor), (ErrorCode::NONE, 25)),
            (Some(deleted), (ErrorCode::UNKNOWN_TOPIC_ID, -1)),
        ] {
            let found = offset_of(&offsets, "t", topic_id, 0);
            assert_eq!((found.error_code, found.committed_offset), expected, "{topic_id:?}");
        }
    }
}
