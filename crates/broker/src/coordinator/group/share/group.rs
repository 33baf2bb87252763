//! [`ShareGroup`]: the state of one share group, and its records in `__consumer_offsets`, in
//! Kafka's own format.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use milena_protocol::messages::share_group_current_member_assignment_value::TopicPartitions;
use milena_protocol::messages::share_group_state_partition_metadata_value::{
    TopicInfo, TopicPartitionsInfo,
};
use milena_protocol::messages::share_group_target_assignment_member_value::TopicPartition;
use milena_protocol::messages::*;
use milena_protocol::{DecodeError, Decoder, EncodeError, Message, RecordKey, Uuid};

use crate::coordinator::group::consumer::{
    ConsumerGroup, ConsumerGroupRecord, ConsumerMember, CurrentAssignment, by_topic, of_topic,
};
use crate::coordinator::runtime::EncodedRecord;
use crate::coordinator::runtime::record_format::{KEY_VERSION, decode_value, encode};

/// Estimated memory of a partition, including its state in the share coordinator.
const PARTITION_BYTES: usize = 300;

/// The topics for which share coordinators may have state of a group.
pub(crate) type ShareTopics = BTreeMap<Uuid, ShareTopic>;

#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct ShareTopic {
    pub(crate) name: String,
    pub(crate) initializing: BTreeSet<i32>,
    /// Only these partitions can be assigned.
    pub(crate) initialized: BTreeSet<i32>,
    /// Whether a deletion has begun. It must be completed before the topic is initialized again.
    pub(crate) is_deleting: bool,
}

impl ShareTopic {
    /// Returns the number of partitions before the first one that is not initialized.
    pub(crate) fn assignable_partitions(&self) -> usize {
        self.initialized
            .iter()
            .zip(0..)
            .take_while(|(number, expected)| *number == expected)
            .count()
    }
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) enum ShareGroupRecord {
    Membership(ConsumerGroupRecord),
    /// Without topics it is a tombstone.
    Topics(ShareTopics),
}

/// The state of one share group, and the records that change it.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct ShareGroup {
    pub(crate) membership: ConsumerGroup,
    pub(crate) topics: ShareTopics,
}

impl ShareGroup {
    pub(crate) fn replay(&mut self, record: ShareGroupRecord) {
        match record {
            ShareGroupRecord::Membership(record) => self.membership.replay(record),
            ShareGroupRecord::Topics(topics) => self.topics = topics,
        }
    }

    /// Kafka's name of the state.
    pub(crate) fn state_name(&self) -> &'static str {
        if self.membership.members.is_empty() { "Empty" } else { "Stable" }
    }

    /// Estimates the memory of the group. It is 0 if and only if the group has no records.
    pub(crate) fn bytes(&self) -> usize {
        let entries = self
            .topics
            .values()
            .map(|topic| 1 + topic.initializing.len() + topic.initialized.len());
        self.membership.bytes() + entries.sum::<usize>() * PARTITION_BYTES
    }
}

/// All values have only this version.
const VERSION: i16 = 0;

pub(crate) fn encode_share(
    group_id: String,
    record: &ShareGroupRecord,
) -> Result<EncodedRecord, EncodeError> {
    let record = match record {
        ShareGroupRecord::Membership(record) => record.clone(),
        ShareGroupRecord::Topics(topics) => {
            let key = ShareGroupStatePartitionMetadataKey { group_id };
            let value = if topics.is_empty() { None } else { Some(topics_to_value(topics)) };
            return encode(&key, value.as_ref(), VERSION);
        }
    };

    match record {
        ConsumerGroupRecord::Epoch(value) => {
            let value = value.map(|value| ShareGroupMetadataValue {
                epoch: value.epoch,
                metadata_hash: value.metadata_hash,
            });
            encode(&ShareGroupMetadataKey { group_id }, value.as_ref(), VERSION)
        }
        ConsumerGroupRecord::Member(member_id, member) => {
            let value = member.map(|member| {
                let ConsumerMember {
                    rack_id, client_id, client_host, subscribed_topic_names, ..
                } = *member;
                ShareGroupMemberMetadataValue {
                    rack_id,
                    client_id,
                    client_host,
                    subscribed_topic_names,
                }
            });
            encode(&ShareGroupMemberMetadataKey { group_id, member_id }, value.as_ref(), VERSION)
        }
        ConsumerGroupRecord::TargetEpoch(value) => {
            let value = value.map(|value| ShareGroupTargetAssignmentMetadataValue {
                assignment_epoch: value.assignment_epoch,
                assignment_timestamp: value.assignment_timestamp,
            });
            encode(&ShareGroupTargetAssignmentMetadataKey { group_id }, value.as_ref(), VERSION)
        }
        ConsumerGroupRecord::Target(member_id, target) => {
            let value = target.map(|target| ShareGroupTargetAssignmentMemberValue {
                topic_partitions: by_topic(&target)
                    .map(|(topic_id, partitions)| TopicPartition { topic_id, partitions })
                    .collect(),
            });
            let key = ShareGroupTargetAssignmentMemberKey { group_id, member_id };
            encode(&key, value.as_ref(), VERSION)
        }
        ConsumerGroupRecord::Current(member_id, current) => {
            let value = current.map(|current| ShareGroupCurrentMemberAssignmentValue {
                member_epoch: current.epoch,
                previous_member_epoch: current.previous_epoch,
                state: current.state as i8,
                assigned_partitions: by_topic(current.held())
                    .map(|(topic_id, partitions)| TopicPartitions { topic_id, partitions })
                    .collect(),
            });
            let key = ShareGroupCurrentMemberAssignmentKey { group_id, member_id };
            encode(&key, value.as_ref(), VERSION)
        }
        ConsumerGroupRecord::PartitionMetadata | ConsumerGroupRecord::Pattern(..) => {
            unreachable!("no operation on a share group writes {record:?}")
        }
    }
}

/// Reads a record of a share group, with the group's id. Returns None for other record types.
pub(crate) fn decode_share(
    record_type: i16,
    key: &mut Decoder,
    value: Option<Bytes>,
) -> Result<Option<(String, ShareGroupRecord)>, DecodeError> {
    let (group_id, record) = match record_type {
        ShareGroupMetadataKey::RECORD_TYPE => {
            let value: Option<ShareGroupMetadataValue> = decode_value(value)?;
            let value = value.map(|value| ConsumerGroupMetadataValue {
                epoch: value.epoch,
                metadata_hash: value.metadata_hash,
            });
            let key = ShareGroupMetadataKey::decode(key, KEY_VERSION)?;
            (key.group_id, ConsumerGroupRecord::Epoch(value))
        }
        ShareGroupMemberMetadataKey::RECORD_TYPE => {
            let key = ShareGroupMemberMetadataKey::decode(key, KEY_VERSION)?;
            let member = decode_value(value)?.map(to_member).map(Box::new);
            (key.group_id, ConsumerGroupRecord::Member(key.member_id, member))
        }
        ShareGroupTargetAssignmentMetadataKey::RECORD_TYPE => {
            let key = ShareGroupTargetAssignmentMetadataKey::decode(key, KEY_VERSION)?;
            let value: Option<ShareGroupTargetAssignmentMetadataValue> = decode_value(value)?;
            let value = value.map(|value| ConsumerGroupTargetAssignmentMetadataValue {
                assignment_epoch: value.assignment_epoch,
                assignment_timestamp: value.assignment_timestamp,
            });
            (key.group_id, ConsumerGroupRecord::TargetEpoch(value))
        }
        ShareGroupTargetAssignmentMemberKey::RECORD_TYPE => {
            let key = ShareGroupTargetAssignmentMemberKey::decode(key, KEY_VERSION)?;
            let value: Option<ShareGroupTargetAssignmentMemberValue> = decode_value(value)?;
            let target = value.map(|value| {
                let topics = value.topic_partitions.into_iter();
                topics.flat_map(|topic| of_topic(topic.topic_id, topic.partitions)).collect()
            });
            (key.group_id, ConsumerGroupRecord::Target(key.member_id, target))
        }
        ShareGroupCurrentMemberAssignmentKey::RECORD_TYPE => {
            let key = ShareGroupCurrentMemberAssignmentKey::decode(key, KEY_VERSION)?;
            let value: Option<ShareGroupCurrentMemberAssignmentValue> = decode_value(value)?;
            let current = value.map(|value| {
                let topics = value.assigned_partitions.into_iter();
                let assigned = topics.flat_map(|topic| of_topic(topic.topic_id, topic.partitions));
                CurrentAssignment::shared(value.member_epoch, value.previous_member_epoch, assigned)
            });
            (key.group_id, ConsumerGroupRecord::Current(key.member_id, current))
        }
        ShareGroupStatePartitionMetadataKey::RECORD_TYPE => {
            let key = ShareGroupStatePartitionMetadataKey::decode(key, KEY_VERSION)?;
            let topics = topics_from_value(decode_value(value)?.unwrap_or_default());
            return Ok(Some((key.group_id, ShareGroupRecord::Topics(topics))));
        }
        _ => return Ok(None),
    };
    Ok(Some((group_id, ShareGroupRecord::Membership(record))))
}

pub(crate) fn to_member(value: ShareGroupMemberMetadataValue) -> ConsumerMember {
    let ShareGroupMemberMetadataValue { rack_id, client_id, client_host, subscribed_topic_names } =
        value;
    let unset =
        ConsumerMember { instance_id: None, classic_member_metadata: None, ..Default::default() };
    ConsumerMember { rack_id, client_id, client_host, subscribed_topic_names, ..unset }
}

fn topics_to_value(topics: &ShareTopics) -> ShareGroupStatePartitionMetadataValue {
    let mut value = ShareGroupStatePartitionMetadataValue::default();
    for (&topic_id, topic) in topics {
        let listed = |partitions: &BTreeSet<i32>| {
            if partitions.is_empty() {
                return None;
            }
            let topic_name = topic.name.clone();
            let partitions = Vec::from_iter(partitions.clone());
            Some(TopicPartitionsInfo { topic_id, topic_name, partitions })
        };

        value.initializing_topics.extend(listed(&topic.initializing));
        value.initialized_topics.extend(listed(&topic.initialized));
        if topic.is_deleting {
            value.deleting_topics.push(TopicInfo { topic_id, topic_name: topic.name.clone() });
        }
    }
    value
}

fn topics_from_value(value: ShareGroupStatePartitionMetadataValue) -> ShareTopics {
    let mut topics = ShareTopics::new();
    let named = |name| ShareTopic { name, ..Default::default() };

    for topic in value.initializing_topics {
        let entry = topics.entry(topic.topic_id).or_insert(named(topic.topic_name));
        entry.initializing.extend(topic.partitions);
    }
    for topic in value.initialized_topics {
        let entry = topics.entry(topic.topic_id).or_insert(named(topic.topic_name));
        entry.initialized.extend(topic.partitions);
    }
    for topic in value.deleting_topics {
        topics.entry(topic.topic_id).or_insert(named(topic.topic_name)).is_deleting = true;
    }
    topics
}
