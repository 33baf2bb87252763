//! The handlers for the offsets of partitions, and for those that groups have committed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use milena_protocol::ErrorCode;
use milena_protocol::messages::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic, OffsetCommitRequest,
    OffsetCommitRequestPartition, OffsetCommitRequestTopic, OffsetDeleteRequest,
    OffsetDeleteRequestPartition, OffsetDeleteRequestTopic, OffsetFetchRequest, OffsetFetchRequestGroup,
};

use super::api_handler::{ParsedItems, by_topic, only_item};
use super::{AdminApiHandler, ItemError, RequestForm, Versioned};
use crate::client::Target;
use crate::cluster::TopicPartition;
use crate::network::{Response, SharedRequest};

/// From this version, OffsetFetch can return all offsets of a group.
const FETCH_ALL_TOPICS: i16 = 2;
/// From this version, OffsetFetch has a list of groups.
const FETCH_WITH_GROUPS: i16 = 8;
/// The last version of OffsetFetch and OffsetCommit with topic names instead of ids.
const LAST_WITH_TOPIC_NAMES: i16 = 9;
/// The coordinator writes the partitions of a request as one record batch, which must fit into message.max.bytes.
const WRITTEN_PARTITIONS_MAX: usize = 1_000;

/// Iterates over the partitions of a response. The responses have the same shape, but no common type.
macro_rules! partitions_of {
    ($topics:expr) => {
        $topics.into_iter().flat_map(|topic| {
            let name: Arc<str> = topic.name.into();
            topic
                .partitions
                .into_iter()
                .map(move |entry| (TopicPartition::new(Arc::clone(&name), entry.partition_index), entry))
        })
    };
}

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

/// An offset that a partition's leader has found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct OffsetAndTimestamp {
    /// The offset.
    pub offset: i64,
    /// The record's timestamp in milliseconds since the Unix epoch; -1 if the offset was not found by a timestamp.
    pub timestamp: i64,
    /// The leader epoch of the record, if known.
    pub leader_epoch: Option<i32>,
}

/// Looks up offsets in the logs of partitions.
#[derive(Debug)]
pub struct ListOffsetsHandler {
    /// The timestamp of each partition, as in the request.
    pub timestamps: BTreeMap<TopicPartition, i64>,
    /// How long a broker may search in remote storage.
    pub timeout: Duration,
    /// Whether the log ends at the last stable offset instead of the high watermark.
    pub is_read_committed: bool,
}

impl AdminApiHandler for ListOffsetsHandler {
    type Key = TopicPartition;
    type Value = Option<OffsetAndTimestamp>;

    fn target(&self, partition: &TopicPartition) -> Target {
        Target::leader_of(partition)
    }

    fn set_time_left(&mut self, time_left: Duration) {
        self.timeout = self.timeout.min(time_left);
    }

    fn build_request(&self, partitions: &[TopicPartition], _: RequestForm) -> SharedRequest {
        let entries = partitions.iter().filter_map(|partition| {
            let (partition_index, timestamp) = (partition.partition, *self.timestamps.get(partition)?);
            Some((partition, ListOffsetsPartition { partition_index, current_leader_epoch: -1, timestamp }))
        });
        let topics =
            by_topic(entries).map(|(name, partitions)| ListOffsetsTopic { name, partitions }).collect();
        // An older broker would take a special timestamp for a time.
        let first_version =
            match partitions.iter().filter_map(|partition| self.timestamps.get(partition)).min() {
                Some(-3) => 7,
                Some(-4) => 8,
                Some(-5) => 9,
                Some(-6) => 11,
                _ => 0,
            };
        Versioned::new(ListOffsetsRequest {
            replica_id: -1,
            isolation_level: self.is_read_committed.into(),
            topics,
            timeout_ms: self.timeout.as_millis().try_into().unwrap_or(i32::MAX),
        })
        .at_least(first_version)
        .into()
    }

    fn parse_response(&self, _: &[TopicPartition], _: RequestForm, response: &Response) -> ParsedItems<Self> {
        let offsets =
            partitions_of!(response.decode::<ListOffsetsRequest>()?.topics).map(|(partition, found)| {
                let leader_epoch = Some(found.leader_epoch).filter(|epoch| *epoch >= 0);
                let offset =
                    OffsetAndTimestamp { offset: found.offset, timestamp: found.timestamp, leader_epoch };
                (
                    partition,
                    ItemError::check(found.error_code, None).map(|()| (found.offset >= 0).then_some(offset)),
                )
            });
        Ok(offsets.collect())
    }
}

/// Fetches all committed offsets of groups.
#[derive(Debug)]
pub struct ListGroupOffsetsHandler;

impl AdminApiHandler for ListGroupOffsetsHandler {
    type Key = String;
    type Value = BTreeMap<TopicPartition, OffsetAndMetadata>;

    const FALLBACK_KEYS_MAX: Option<usize> = Some(1);

    fn target(&self, group: &String) -> Target {
        Target::group_coordinator(group)
    }

    fn build_request(&self, groups: &[String], form: RequestForm) -> SharedRequest {
        if let (RequestForm::Fallback, [group]) = (form, groups) {
            let request = OffsetFetchRequest { group_id: group.clone(), topics: None, ..Default::default() };
            return Versioned::new(request).at_least(FETCH_ALL_TOPICS).at_most(FETCH_WITH_GROUPS - 1).into();
        }
        let group = |id: &String| OffsetFetchRequestGroup {
            group_id: id.clone(),
            topics: None,
            ..Default::default()
        };
        let request = OffsetFetchRequest { groups: groups.iter().map(group).collect(), ..Default::default() };
        Versioned::new(request).at_least(FETCH_WITH_GROUPS).at_most(LAST_WITH_TOPIC_NAMES).into()
    }

    fn parse_response(&self, groups: &[String], form: RequestForm, response: &Response) -> ParsedItems<Self> {
        macro_rules! offsets_of {
            ($group:expr) => {
                ItemError::check($group.error_code, None).map(|()| {
                    let committed =
                        partitions_of!($group.topics).filter(|(_, entry)| entry.committed_offset >= 0);
                    let offsets = committed.map(|(partition, entry)| {
                        let leader_epoch = Some(entry.committed_leader_epoch).filter(|epoch| *epoch >= 0);
                        let metadata = entry.metadata.unwrap_or_default();
                        (
                            partition,
                            OffsetAndMetadata { offset: entry.committed_offset, leader_epoch, metadata },
                        )
                    });
                    offsets.collect()
                })
            };
        }
        let response = response.decode::<OffsetFetchRequest>()?;
        Ok(match form {
            RequestForm::Preferred => {
                response.groups.into_iter().map(|group| (group.group_id, offsets_of!(group))).collect()
            }
            RequestForm::Fallback => only_item(groups, offsets_of!(response)),
        })
    }
}

/// Commits offsets for one group, without being its member.
#[derive(Debug)]
pub struct AlterGroupOffsetsHandler(BTreeMap<TopicPartition, OffsetAndMetadata>);

impl AlterGroupOffsetsHandler {
    /// Returns one handler for each request that these offsets need.
    pub fn split(offsets: &[(TopicPartition, OffsetAndMetadata)]) -> Vec<Self> {
        offsets.chunks(WRITTEN_PARTITIONS_MAX).map(|chunk| Self(chunk.iter().cloned().collect())).collect()
    }
}

impl AdminApiHandler for AlterGroupOffsetsHandler {
    type Key = String;
    type Value = Vec<(TopicPartition, ErrorCode)>;

    fn target(&self, group: &String) -> Target {
        Target::group_coordinator(group)
    }

    fn build_request(&self, group: &[String], _: RequestForm) -> SharedRequest {
        let entries = self.0.iter().map(|(partition, offset)| {
            let entry = OffsetCommitRequestPartition {
                partition_index: partition.partition,
                committed_offset: offset.offset,
                committed_leader_epoch: offset.leader_epoch.unwrap_or(-1),
                committed_metadata: Some(offset.metadata.clone()),
            };
            (partition, entry)
        });
        let topics = by_topic(entries).map(|(name, partitions)| OffsetCommitRequestTopic {
            name,
            partitions,
            ..Default::default()
        });
        let request =
            OffsetCommitRequest { group_id: group.concat(), topics: topics.collect(), ..Default::default() };
        Versioned::new(request).at_most(LAST_WITH_TOPIC_NAMES).into()
    }

    fn parse_response(&self, group: &[String], _: RequestForm, response: &Response) -> ParsedItems<Self> {
        let partitions = partitions_of!(response.decode::<OffsetCommitRequest>()?.topics);
        // The response has no field for an error of the whole group. It repeats such an error for each partition.
        let codes = partitions.map(|(partition, entry)| match entry.error_code {
            code @ (ErrorCode::UNKNOWN_MEMBER_ID | ErrorCode::REBALANCE_IN_PROGRESS) => {
                let message = "the group has members: stop them before you change its offsets";
                Err(ItemError::Refused { code, message: Some(message.to_owned()) })
            }
            code if code.is_retriable() && code != ErrorCode::UNKNOWN_TOPIC_OR_PARTITION => Err(code.into()),
            code @ ErrorCode::GROUP_AUTHORIZATION_FAILED => Err(code.into()),
            code => Ok((partition, code)),
        });
        Ok(only_item(group, codes.collect()))
    }
}

/// Deletes committed offsets of one group.
#[derive(Debug)]
pub struct DeleteGroupOffsetsHandler(BTreeSet<TopicPartition>);

impl DeleteGroupOffsetsHandler {
    /// Returns one handler for each request that these partitions need.
    pub fn split(partitions: &[TopicPartition]) -> Vec<Self> {
        partitions.chunks(WRITTEN_PARTITIONS_MAX).map(|chunk| Self(chunk.iter().cloned().collect())).collect()
    }
}

impl AdminApiHandler for DeleteGroupOffsetsHandler {
    type Key = String;
    type Value = Vec<(TopicPartition, ErrorCode)>;

    fn target(&self, group: &String) -> Target {
        Target::group_coordinator(group)
    }

    fn build_request(&self, group: &[String], _: RequestForm) -> SharedRequest {
        let entries = self.0.iter().map(|partition| {
            (partition, OffsetDeleteRequestPartition { partition_index: partition.partition })
        });
        let topics = by_topic(entries)
            .map(|(name, partitions)| OffsetDeleteRequestTopic { name, partitions })
            .collect();
        Versioned::new(OffsetDeleteRequest { group_id: group.concat(), topics }).into()
    }

    fn parse_response(&self, group: &[String], _: RequestForm, response: &Response) -> ParsedItems<Self> {
        let response = response.decode::<OffsetDeleteRequest>()?;
        let codes = partitions_of!(response.topics).map(|(partition, entry)| (partition, entry.error_code));
        Ok(only_item(group, ItemError::check(response.error_code, None).map(|()| codes.collect())))
    }
}
