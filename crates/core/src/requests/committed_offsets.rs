//! OffsetCommit and OffsetFetch.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use milena_protocol::messages::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
    OffsetCommitResponse, OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopic,
    OffsetFetchRequestTopics, OffsetFetchResponse, OffsetFetchResponseGroup,
};
use milena_protocol::{
    ApiKey, EncodeError, ErrorCode, Frame, Message, Uuid, VersionRange, encode_request,
};

use super::{by_topic, of_topic};
use crate::cluster::TopicPartition;
use crate::network::{OutboundRequest, TypedRequest, Versioned};

/// From this version, OffsetFetch can return all offsets of a group.
const FETCH_ALL_TOPICS: i16 = 2;
/// From this version, OffsetFetch can wait for transactions (KIP-447).
const FETCH_STABLE: i16 = 7;
/// From this version, OffsetFetch has a list of groups.
const FETCH_WITH_GROUPS: i16 = 8;
/// From this version, OffsetCommit can have a member epoch (KIP-848).
pub(crate) const COMMIT_WITH_EPOCH: i16 = 9;
/// The last version of OffsetFetch and OffsetCommit with topic names instead of ids.
const LAST_WITH_TOPIC_NAMES: i16 = 9;

/// The committed offset of a group in a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct OffsetAndMetadata {
    /// The offset of the next record to handle.
    pub offset: i64,
    /// The leader epoch of the last handled record, if it is known.
    pub leader_epoch: Option<i32>,
    /// The text that the application has stored with the offset.
    pub metadata: String,
}

impl OffsetAndMetadata {
    /// Sets the leader epoch.
    #[must_use]
    pub fn leader_epoch(self, leader_epoch: Option<i32>) -> Self {
        Self { leader_epoch, ..self }
    }

    /// Sets the metadata.
    #[must_use]
    pub fn metadata(self, metadata: impl Into<String>) -> Self {
        Self { metadata: metadata.into(), ..self }
    }
}

impl From<i64> for OffsetAndMetadata {
    fn from(offset: i64) -> Self {
        Self { offset, leader_epoch: None, metadata: String::new() }
    }
}

/// The ids of a request's topics. Empty if a topic has none: the request then uses names.
#[derive(Debug, Default)]
pub(crate) struct TopicIds {
    ids: BTreeMap<Arc<str>, Uuid>,
    names: BTreeMap<Uuid, Arc<str>>,
}

impl TopicIds {
    pub(crate) fn new<'a>(topics: impl Iterator<Item = (&'a Arc<str>, Uuid)>) -> Self {
        let mut all = Self::default();
        for (name, id) in topics {
            if id.is_zero() {
                return Self::default();
            }
            all.ids.insert(Arc::clone(name), id);
        }

        all.names.extend(all.ids.iter().map(|(name, id)| (*id, Arc::clone(name))));
        all
    }

    /// Returns the names that have two ids. A request has one id for a name, so an offset of the
    /// deleted topic could reach the new one.
    pub(crate) fn ambiguous<'a>(
        topics: impl Iterator<Item = (&'a Arc<str>, Uuid)>,
    ) -> BTreeSet<Arc<str>> {
        let mut ids = BTreeMap::new();
        let mut ambiguous = BTreeSet::new();

        for (name, id) in topics.filter(|(_, id)| !id.is_zero()) {
            if let Some(other) = ids.insert(name, id)
                && other != id
            {
                ambiguous.insert(Arc::clone(name));
            }
        }
        ambiguous
    }

    fn id(&self, name: &str) -> Uuid {
        self.ids.get(name).copied().unwrap_or(Uuid::ZERO)
    }

    /// Returns the name of a topic in a response, which has either its name or its id.
    fn name(&self, name: String, id: Uuid) -> Arc<str> {
        self.names.get(&id).map_or_else(|| name.into(), Arc::clone)
    }

    fn last_version(&self) -> i16 {
        if self.ids.is_empty() { LAST_WITH_TOPIC_NAMES } else { i16::MAX }
    }
}

/// Adds the offsets of sorted partitions to a request that names the group and the member.
pub(crate) fn commit_request<'a>(
    request: OffsetCommitRequest,
    offsets: impl Iterator<Item = (&'a TopicPartition, &'a OffsetAndMetadata)>,
    topic_ids: &TopicIds,
) -> Versioned<OffsetCommitRequest> {
    let entries = offsets.map(|(partition, offset)| {
        let entry = OffsetCommitRequestPartition {
            partition_index: partition.partition,
            committed_offset: offset.offset,
            committed_leader_epoch: offset.leader_epoch.unwrap_or(-1),
            committed_metadata: Some(offset.metadata.clone()),
        };
        (partition, entry)
    });
    let topics = by_topic(entries).map(|(name, partitions)| OffsetCommitRequestTopic {
        topic_id: topic_ids.id(&name),
        name,
        partitions,
    });

    Versioned::new(OffsetCommitRequest { topics: topics.collect(), ..request })
        .at_most(topic_ids.last_version())
}

/// Returns the error code of each partition in a response.
pub(crate) fn commit_results(
    response: OffsetCommitResponse,
    topic_ids: &TopicIds,
) -> impl Iterator<Item = (TopicPartition, ErrorCode)> {
    response.topics.into_iter().flat_map(|topic| {
        let name = topic_ids.name(topic.name, topic.topic_id);
        of_topic(name, topic.partitions, |entry| (entry.partition_index, entry.error_code))
    })
}

/// An OffsetFetch request.
#[derive(Debug)]
pub(crate) struct FetchOffsets {
    /// Exactly one, if `versions` begin before [`FETCH_WITH_GROUPS`].
    groups: Vec<OffsetFetchRequestGroup>,
    requires_stable: bool,
    versions: VersionRange,
}

impl FetchOffsets {
    /// Asks for sorted partitions of one group. The broker returns a retriable error while a
    /// transaction with such an offset is open.
    ///
    /// With the id and the epoch of a `member`, the coordinator checks them (KIP-848).
    pub(crate) fn of_partitions<'a>(
        group_id: &str,
        member: Option<(&str, i32)>,
        partitions: impl IntoIterator<Item = &'a TopicPartition>,
        topic_ids: &TopicIds,
    ) -> Self {
        let entries = partitions.into_iter().map(|at| (at, at.partition));
        let topics = by_topic(entries).map(|(name, partition_indexes)| OffsetFetchRequestTopics {
            topic_id: topic_ids.id(&name),
            name,
            partition_indexes,
        });

        let group = OffsetFetchRequestGroup {
            group_id: group_id.to_owned(),
            member_id: member.map(|(id, _)| id.to_owned()),
            member_epoch: member.map_or(-1, |(_, epoch)| epoch),
            topics: Some(topics.collect()),
        };

        let all = OffsetFetchRequest::VERSIONS;
        let versions = VersionRange::new(all.min, all.max.min(topic_ids.last_version()));
        Self { groups: vec![group], requires_stable: true, versions }
    }

    /// Asks for all offsets of groups. Read the response with [`offsets_of_group`].
    pub(crate) fn of_groups(ids: Vec<String>) -> Self {
        let group =
            |group_id| OffsetFetchRequestGroup { group_id, topics: None, ..Default::default() };
        let versions = VersionRange::new(FETCH_WITH_GROUPS, LAST_WITH_TOPIC_NAMES);
        Self { groups: ids.into_iter().map(group).collect(), requires_stable: false, versions }
    }

    /// Asks a broker that does not support [`of_groups`](Self::of_groups) for all offsets of one
    /// group.
    pub(crate) fn of_one_group(id: String) -> Self {
        let versions = VersionRange::new(FETCH_ALL_TOPICS, FETCH_WITH_GROUPS - 1);
        Self { versions, ..Self::of_groups(vec![id]) }
    }
}

impl TypedRequest for FetchOffsets {
    type Message = OffsetFetchRequest;
}

impl OutboundRequest for FetchOffsets {
    fn api_key(&self) -> ApiKey {
        ApiKey::OffsetFetch
    }

    fn versions(&self) -> VersionRange {
        self.versions
    }

    fn encode(
        &self,
        version: i16,
        correlation_id: i32,
        client_id: &str,
    ) -> Result<Frame, EncodeError> {
        let require_stable = self.requires_stable && version >= FETCH_STABLE;
        let mut request = OffsetFetchRequest {
            groups: self.groups.clone(),
            require_stable,
            ..Default::default()
        };

        if version < FETCH_WITH_GROUPS
            && let Some(group) = request.groups.pop()
        {
            let topic = |OffsetFetchRequestTopics { name, partition_indexes, .. }| {
                OffsetFetchRequestTopic { name, partition_indexes }
            };
            request.group_id = group.group_id;
            request.topics = group.topics.map(|topics| topics.into_iter().map(topic).collect());
        }

        encode_request(&request, version, correlation_id, Some(client_id))
    }
}

/// The coordinator's result for each partition of a group. `None` if there is no committed offset.
pub(crate) type FetchedOffsets =
    BTreeMap<TopicPartition, Result<Option<OffsetAndMetadata>, ErrorCode>>;

/// Reads the partitions of one topic. They have the same fields in all versions, but two types.
macro_rules! offsets_of_topic {
    ($name:expr, $partitions:expr) => {
        of_topic($name, $partitions, |entry| {
            let offset = entry.committed_offset;
            let epoch = entry.committed_leader_epoch;
            let leader_epoch = (epoch >= 0).then_some(epoch);
            let metadata = entry.metadata.unwrap_or_default();
            let found =
                (offset >= 0).then_some(OffsetAndMetadata { offset, leader_epoch, metadata });

            let result = if entry.error_code.is_ok() { Ok(found) } else { Err(entry.error_code) };
            (entry.partition_index, result)
        })
    };
}

/// Reads a response for one group, in any version.
///
/// # Errors
/// The error of the whole group.
pub(crate) fn committed_offsets(
    response: OffsetFetchResponse,
    topic_ids: &TopicIds,
) -> Result<FetchedOffsets, ErrorCode> {
    if !response.error_code.is_ok() {
        return Err(response.error_code);
    }

    let mut offsets = FetchedOffsets::new();
    for topic in response.topics {
        offsets.extend(offsets_of_topic!(topic.name, topic.partitions));
    }
    for group in response.groups {
        offsets.extend(offsets_of_group(group, topic_ids)?);
    }
    Ok(offsets)
}

/// Reads one group of a response with a list of groups.
///
/// # Errors
/// The error of the whole group.
pub(crate) fn offsets_of_group(
    group: OffsetFetchResponseGroup,
    topic_ids: &TopicIds,
) -> Result<FetchedOffsets, ErrorCode> {
    if !group.error_code.is_ok() {
        return Err(group.error_code);
    }

    let mut offsets = FetchedOffsets::new();
    for topic in group.topics {
        offsets.extend(offsets_of_topic!(
            topic_ids.name(topic.name, topic.topic_id),
            topic.partitions
        ));
    }
    Ok(offsets)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_with_two_ids_is_ambiguous() {
        let t: Arc<str> = "t".into();
        let u: Arc<str> = "u".into();
        let old = Uuid([1; 16]);
        let new = Uuid([2; 16]);
        let topics =
            [(&t, old), (&t, Uuid::ZERO), (&t, new), (&u, Uuid::ZERO), (&u, old), (&u, old)];
        assert!(TopicIds::ambiguous(topics.into_iter()).iter().eq([&t]));
    }
}
