//! [`GroupRecord`]: the records of `__consumer_offsets`, in Kafka's own format.

use bytes::Bytes;
use milena_protocol::messages::consumer_group_target_assignment_member_value::TopicPartition;
use milena_protocol::messages::{
    ConsumerGroupCurrentMemberAssignmentKey, ConsumerGroupCurrentMemberAssignmentValue,
    ConsumerGroupMemberMetadataKey, ConsumerGroupMetadataKey, ConsumerGroupPartitionMetadataKey,
    ConsumerGroupRegularExpressionKey, ConsumerGroupTargetAssignmentMemberKey,
    ConsumerGroupTargetAssignmentMemberValue, ConsumerGroupTargetAssignmentMetadataKey,
    GroupMetadataKey, GroupMetadataValue, OffsetCommitKey, OffsetCommitValue,
};
use milena_protocol::{DecodeError, Decoder, EncodeError, Message, RecordKey};

use super::consumer::{ConsumerGroupRecord, ConsumerMember, by_topic, of_topic};
use super::share::ShareGroupRecord;
use super::share::group::{decode_share, encode_share};
use crate::coordinator::runtime::record_format::{KEY_VERSION, decode_value, encode};
use crate::coordinator::runtime::{CoordinatorRecord, EncodedRecord};

/// The version that Kafka writes. It is the first one with a topic id.
const OFFSET_VERSION: i16 = 4;
/// The only version with an expiry time. Kafka writes it for a commit with a retention time.
const EXPIRING_OFFSET_VERSION: i16 = 1;
/// The version that Kafka writes.
const GROUP_METADATA_VERSION: i16 = 3;
/// All values of consumer groups have only this version.
const CONSUMER_VERSION: i16 = 0;
/// An old record type for offsets. Its key has the same fields.
const LEGACY_OFFSET_TYPE: i16 = 0;

/// A record of `__consumer_offsets`. Without a value it is a tombstone.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum GroupRecord {
    Offset(OffsetCommitKey, Option<OffsetCommitValue>),
    /// A group of the classic protocol, with its members.
    Classic(GroupMetadataKey, Option<GroupMetadataValue>),
    /// A part of the consumer group with this id.
    Consumer(String, ConsumerGroupRecord),
    /// A part of the share group with this id.
    Share(String, ShareGroupRecord),
}

impl GroupRecord {
    pub(super) fn classic(group_id: &str, value: Option<GroupMetadataValue>) -> Self {
        Self::Classic(GroupMetadataKey { group: group_id.to_owned() }, value)
    }
}

impl CoordinatorRecord for GroupRecord {
    fn encode(&self) -> Result<EncodedRecord, EncodeError> {
        match self {
            Self::Offset(key, Some(value)) if value.expire_timestamp >= 0 => {
                encode(key, Some(value), EXPIRING_OFFSET_VERSION)
            }
            Self::Offset(key, value) => encode(key, value.as_ref(), OFFSET_VERSION),
            Self::Classic(key, value) => encode(key, value.as_ref(), GROUP_METADATA_VERSION),
            Self::Consumer(group_id, record) => encode_consumer(group_id.clone(), record),
            Self::Share(group_id, record) => encode_share(group_id.clone(), record),
        }
    }

    fn decode(key: Bytes, value: Option<Bytes>) -> Result<Option<Self>, DecodeError> {
        let mut key = Decoder::new(key);
        Ok(match key.i16("record type")? {
            LEGACY_OFFSET_TYPE | OffsetCommitKey::RECORD_TYPE => Some(Self::Offset(
                OffsetCommitKey::decode(&mut key, KEY_VERSION)?,
                decode_value(value)?,
            )),
            GroupMetadataKey::RECORD_TYPE => {
                let key = GroupMetadataKey::decode(&mut key, KEY_VERSION)?;
                let mut value: Option<GroupMetadataValue> = decode_value(value)?;

                // Copy the bytes, because a slice would keep the whole batch in memory.
                for member in value.iter_mut().flat_map(|value| &mut value.members) {
                    for kept in [&mut member.subscription, &mut member.assignment] {
                        *kept = Bytes::copy_from_slice(kept);
                    }
                }
                Some(Self::Classic(key, value))
            }
            record_type => match decode_share(record_type, &mut key, value.clone())? {
                Some((group_id, record)) => Some(Self::Share(group_id, record)),
                None => decode_consumer(record_type, &mut key, value)?,
            },
        })
    }
}

fn encode_consumer(
    group_id: String,
    record: &ConsumerGroupRecord,
) -> Result<EncodedRecord, EncodeError> {
    let version = CONSUMER_VERSION;
    match record {
        ConsumerGroupRecord::Epoch(value) => {
            encode(&ConsumerGroupMetadataKey { group_id }, value.as_ref(), version)
        }
        ConsumerGroupRecord::PartitionMetadata => {
            encode(&ConsumerGroupPartitionMetadataKey { group_id }, None, version)
        }
        ConsumerGroupRecord::Member(id, value) => {
            let key = ConsumerGroupMemberMetadataKey { group_id, member_id: id.clone() };
            encode(&key, value.as_deref(), version)
        }
        ConsumerGroupRecord::TargetEpoch(value) => {
            encode(&ConsumerGroupTargetAssignmentMetadataKey { group_id }, value.as_ref(), version)
        }
        ConsumerGroupRecord::Target(id, target) => {
            let key = ConsumerGroupTargetAssignmentMemberKey { group_id, member_id: id.clone() };
            let value = target.as_ref().map(|target| {
                let topics = by_topic(target)
                    .map(|(topic_id, partitions)| TopicPartition { topic_id, partitions });
                ConsumerGroupTargetAssignmentMemberValue { topic_partitions: topics.collect() }
            });
            encode(&key, value.as_ref(), version)
        }
        ConsumerGroupRecord::Current(id, current) => {
            let key = ConsumerGroupCurrentMemberAssignmentKey { group_id, member_id: id.clone() };
            encode(&key, current.as_ref().map(Into::into).as_ref(), version)
        }
        ConsumerGroupRecord::Pattern(pattern, value) => {
            let key =
                ConsumerGroupRegularExpressionKey { group_id, regular_expression: pattern.clone() };
            encode(&key, value.as_ref(), version)
        }
    }
}

/// Reads a record of a consumer group. Returns None for other record types.
fn decode_consumer(
    record_type: i16,
    key: &mut Decoder,
    value: Option<Bytes>,
) -> Result<Option<GroupRecord>, DecodeError> {
    let (group_id, record) = match record_type {
        ConsumerGroupMetadataKey::RECORD_TYPE => {
            let key = ConsumerGroupMetadataKey::decode(key, KEY_VERSION)?;
            (key.group_id, ConsumerGroupRecord::Epoch(decode_value(value)?))
        }
        ConsumerGroupPartitionMetadataKey::RECORD_TYPE => {
            let key = ConsumerGroupPartitionMetadataKey::decode(key, KEY_VERSION)?;
            (key.group_id, ConsumerGroupRecord::PartitionMetadata)
        }
        ConsumerGroupMemberMetadataKey::RECORD_TYPE => {
            let key = ConsumerGroupMemberMetadataKey::decode(key, KEY_VERSION)?;
            // Decode from a copy. The protocols of a classic member are slices of the value, and
            // would otherwise keep the whole batch in memory.
            let member: Option<ConsumerMember> =
                decode_value(value.as_deref().map(Bytes::copy_from_slice))?;
            (key.group_id, ConsumerGroupRecord::Member(key.member_id, member.map(Box::new)))
        }
        ConsumerGroupTargetAssignmentMetadataKey::RECORD_TYPE => {
            let key = ConsumerGroupTargetAssignmentMetadataKey::decode(key, KEY_VERSION)?;
            (key.group_id, ConsumerGroupRecord::TargetEpoch(decode_value(value)?))
        }
        ConsumerGroupTargetAssignmentMemberKey::RECORD_TYPE => {
            let key = ConsumerGroupTargetAssignmentMemberKey::decode(key, KEY_VERSION)?;
            let target =
                decode_value(value)?.map(|value: ConsumerGroupTargetAssignmentMemberValue| {
                    let topics = value.topic_partitions.into_iter();
                    topics.flat_map(|topic| of_topic(topic.topic_id, topic.partitions)).collect()
                });
            (key.group_id, ConsumerGroupRecord::Target(key.member_id, target))
        }
        ConsumerGroupCurrentMemberAssignmentKey::RECORD_TYPE => {
            let key = ConsumerGroupCurrentMemberAssignmentKey::decode(key, KEY_VERSION)?;
            let current: Option<ConsumerGroupCurrentMemberAssignmentValue> = decode_value(value)?;
            (key.group_id, ConsumerGroupRecord::Current(key.member_id, current.map(Into::into)))
        }
        ConsumerGroupRegularExpressionKey::RECORD_TYPE => {
            let key = ConsumerGroupRegularExpressionKey::decode(key, KEY_VERSION)?;
            let record = ConsumerGroupRecord::Pattern(key.regular_expression, decode_value(value)?);
            (key.group_id, record)
        }
        _ => return Ok(None),
    };
    Ok(Some(GroupRecord::Consumer(group_id, record)))
}
