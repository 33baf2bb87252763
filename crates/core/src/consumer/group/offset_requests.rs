//! OffsetCommit and OffsetFetch in all versions.

use std::collections::BTreeMap;
use std::sync::Arc;

use milena_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use milena_protocol::messages::offset_fetch_request::{
    OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics,
};
use milena_protocol::messages::{
    OffsetCommitRequest, OffsetCommitResponse, OffsetFetchRequest, OffsetFetchResponse,
};
use milena_protocol::{
    ApiKey, EncodeError, ErrorCode, Frame, Message, Request, Uuid, VersionRange, encode_request,
};

use super::offset_calls::OffsetsToCommit;
use super::{GroupMetadata, GroupProtocol};
use crate::admin::OffsetAndMetadata;
use crate::cluster::TopicPartition;
use crate::network::{OutboundRequest, Versioned};

/// From this version, OffsetFetch can wait for transactions (KIP-447).
const FETCH_STABLE: i16 = 7;
/// From this version, OffsetFetch has a list of groups.
const FETCH_WITH_GROUPS: i16 = 8;
/// From this version, OffsetCommit can have a member epoch (KIP-848).
const COMMIT_WITH_EPOCH: i16 = 9;
/// The last version of OffsetFetch and OffsetCommit with topic names instead of ids.
const LAST_WITH_TOPIC_NAMES: i16 = 9;

/// The ids of a request's topics. Empty if a topic has none: the request then uses names.
#[derive(Debug, Default)]
pub(super) struct TopicIds {
    ids: BTreeMap<Arc<str>, Uuid>,
    names: BTreeMap<Uuid, Arc<str>>,
}

impl TopicIds {
    pub(super) fn new<'a>(topics: impl Iterator<Item = (&'a Arc<str>, Uuid)>) -> Self {
        let ids = topics.map(|(name, id)| (!id.is_zero()).then(|| (Arc::clone(name), id)));
        let ids = ids.collect::<Option<BTreeMap<_, _>>>().unwrap_or_default();
        Self { names: ids.iter().map(|(name, id)| (*id, Arc::clone(name))).collect(), ids }
    }

    fn id(&self, name: &str) -> Uuid {
        self.ids.get(name).copied().unwrap_or(Uuid::ZERO)
    }

    /// Returns the name of a topic in a response, which has either its name or its id.
    fn name(&self, name: String, id: Uuid) -> Arc<str> {
        self.names.get(&id).map_or_else(|| name.into(), Arc::clone)
    }

    fn limit(&self, versions: VersionRange) -> VersionRange {
        if self.ids.is_empty() { VersionRange { max: LAST_WITH_TOPIC_NAMES, ..versions } } else { versions }
    }
}

/// Returns the request that commits these offsets.
pub(super) fn commit_request(
    offsets: &OffsetsToCommit,
    topic_ids: &TopicIds,
    member: &GroupMetadata,
    protocol: GroupProtocol,
) -> Versioned<OffsetCommitRequest> {
    let mut request = OffsetCommitRequest { group_id: member.group_id.to_string(), ..Default::default() };
    let mut versions = topic_ids.limit(OffsetCommitRequest::VERSIONS);
    if member.has_generation() {
        request.generation_id_or_member_epoch = member.generation;
        request.member_id.clone_from(&member.member_id);
        request.group_instance_id.clone_from(&member.instance_id);
        if protocol == GroupProtocol::Consumer {
            versions.min = COMMIT_WITH_EPOCH;
        }
    }
    for (TopicPartition { topic, partition }, (to_commit, _)) in offsets {
        let partition = OffsetCommitRequestPartition {
            partition_index: *partition,
            committed_offset: to_commit.offset,
            committed_leader_epoch: to_commit.leader_epoch.unwrap_or(-1),
            committed_metadata: Some(to_commit.metadata.clone()),
        };
        match request.topics.last_mut().filter(|last| *last.name == **topic) {
            Some(last) => last.partitions.push(partition),
            None => request.topics.push(OffsetCommitRequestTopic {
                name: topic.to_string(),
                topic_id: topic_ids.id(topic),
                partitions: vec![partition],
            }),
        }
    }
    Versioned::new(request).at_least(versions.min).at_most(versions.max)
}

/// Returns the error code of each partition in a response.
pub(super) fn commit_results(
    response: OffsetCommitResponse,
    topic_ids: &TopicIds,
) -> BTreeMap<TopicPartition, ErrorCode> {
    let mut results = BTreeMap::new();
    for topic in response.topics {
        let name = topic_ids.name(topic.name, topic.topic_id);
        for of in topic.partitions {
            results.insert(TopicPartition::new(Arc::clone(&name), of.partition_index), of.error_code);
        }
    }
    results
}

/// Fetches the committed offsets of partitions. The broker returns a retriable error while a transaction with such an offset is
/// open.
#[derive(Debug)]
pub(super) struct FetchOffsets(OffsetFetchRequestGroup, VersionRange);

impl FetchOffsets {
    /// With a `member`, the coordinator checks its epoch (KIP-848).
    pub(super) fn new<'a>(
        group_id: &str,
        member: Option<&GroupMetadata>,
        partitions: impl IntoIterator<Item = &'a TopicPartition>,
        topic_ids: &TopicIds,
    ) -> Self {
        let mut topics: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
        for TopicPartition { topic, partition } in partitions {
            topics.entry(topic).or_default().push(*partition);
        }
        let topic = |(name, partition_indexes): (&str, _)| OffsetFetchRequestTopics {
            name: name.to_owned(),
            topic_id: topic_ids.id(name),
            partition_indexes,
        };
        let group = OffsetFetchRequestGroup {
            group_id: group_id.to_owned(),
            member_id: member.map(|member| member.member_id.clone()),
            member_epoch: member.map_or(-1, |member| member.generation),
            topics: Some(topics.into_iter().map(topic).collect()),
        };
        Self(group, topic_ids.limit(OffsetFetchRequest::VERSIONS))
    }
}

impl OutboundRequest for FetchOffsets {
    fn api_key(&self) -> ApiKey {
        OffsetFetchRequest::API_KEY
    }

    fn versions(&self) -> VersionRange {
        self.1
    }

    fn encode(&self, version: i16, correlation_id: i32, client_id: &str) -> Result<Frame, EncodeError> {
        let (group, require_stable) = (self.0.clone(), version >= FETCH_STABLE);
        let request = if version >= FETCH_WITH_GROUPS {
            OffsetFetchRequest {
                topics: Some(Vec::new()),
                groups: vec![group],
                require_stable,
                ..Default::default()
            }
        } else {
            let topic = |OffsetFetchRequestTopics { name, partition_indexes, .. }| OffsetFetchRequestTopic {
                name,
                partition_indexes,
            };
            let topics = group.topics.map(|topics| topics.into_iter().map(topic).collect());
            OffsetFetchRequest { group_id: group.group_id, topics, require_stable, ..Default::default() }
        };
        encode_request(&request, version, correlation_id, Some(client_id))
    }
}

/// The coordinator's answer for a partition. None if there is no committed offset.
type FetchedOffset = Result<Option<OffsetAndMetadata>, ErrorCode>;

/// Reads the coordinator's answer to [`FetchOffsets`].
///
/// # Errors
/// The error of the whole group.
pub(super) fn committed_offsets(
    response: OffsetFetchResponse,
    topic_ids: &TopicIds,
) -> Result<BTreeMap<TopicPartition, FetchedOffset>, ErrorCode> {
    let mut code = response.error_code;
    let mut offsets = BTreeMap::new();
    let mut add = |topic: &Arc<str>, id, offset, epoch: i32, metadata: Option<String>, code: ErrorCode| {
        let found = OffsetAndMetadata {
            offset,
            leader_epoch: (epoch >= 0).then_some(epoch),
            metadata: metadata.unwrap_or_default(),
        };
        let found = if code.is_ok() { Ok((offset >= 0).then_some(found)) } else { Err(code) };
        offsets.insert(TopicPartition::new(Arc::clone(topic), id), found);
    };
    for topic in response.topics {
        let name = Arc::from(topic.name);
        for of in topic.partitions {
            add(
                &name,
                of.partition_index,
                of.committed_offset,
                of.committed_leader_epoch,
                of.metadata,
                of.error_code,
            );
        }
    }
    for group in response.groups {
        code = if code.is_ok() { group.error_code } else { code };
        for topic in group.topics {
            let name = topic_ids.name(topic.name, topic.topic_id);
            for of in topic.partitions {
                add(
                    &name,
                    of.partition_index,
                    of.committed_offset,
                    of.committed_leader_epoch,
                    of.metadata,
                    of.error_code,
                );
            }
        }
    }
    if code.is_ok() { Ok(offsets) } else { Err(code) }
}
