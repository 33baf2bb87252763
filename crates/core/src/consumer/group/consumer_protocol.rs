//! The messages that members exchange through the coordinator, which does not interpret them
//! (Kafka: `ConsumerProtocol`).

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use milena_protocol::messages::{
    ConsumerProtocolAssignment, ConsumerProtocolSubscription, consumer_protocol_assignment,
    consumer_protocol_subscription,
};
use milena_protocol::{DecodeError, Decoder, EncodeError, Encoder, Message};

use super::{Assignor, GroupMember};
use crate::cluster::TopicPartition;

/// The maximum number of topics and partitions in the message of a member. It limits the memory,
/// because the size in bytes alone would allow far more.
const ELEMENTS_MAX: usize = 1_000_000;

/// An unknown generation.
const NO_GENERATION: i32 = -1;

fn encode(message: &impl Message, version: i16) -> Result<Bytes, EncodeError> {
    let mut encoder = Encoder::new();
    encoder.i16(version);
    message.encode(&mut encoder, version)?;
    Ok(encoder.finish().concat().into())
}

/// Decodes a message after its version. Newer versions are supported too, because they only add
/// fields.
fn decode<M: Message>(bytes: &Bytes) -> Result<M, DecodeError> {
    let mut decoder = Decoder::new(bytes.clone());
    decoder.limit_elements(ELEMENTS_MAX);
    let version = decoder.i16("ConsumerProtocol.version")?.min(M::VERSIONS.max);
    M::decode(&mut decoder, version)
}

fn by_topic(partitions: &[TopicPartition]) -> BTreeMap<&Arc<str>, Vec<i32>> {
    let mut topics: BTreeMap<_, Vec<i32>> = BTreeMap::new();
    for TopicPartition { topic, partition } in partitions {
        topics.entry(topic).or_default().push(*partition);
    }
    topics
}

/// Encodes the subscription for JoinGroup, for one of the member's assignors.
///
/// # Errors
/// A name is too long for the protocol.
pub fn encode_subscription(member: &GroupMember, assignor: Assignor) -> Result<Bytes, EncodeError> {
    let generation_id = member.generation.unwrap_or(NO_GENERATION);
    let owned_partitions = by_topic(&member.owned)
        .into_iter()
        .map(|(topic, partitions)| consumer_protocol_subscription::TopicPartition {
            topic: topic.to_string(),
            partitions,
        })
        .collect();

    let subscription = ConsumerProtocolSubscription {
        topics: member.topics.iter().map(ToString::to_string).collect(),
        user_data: encode_user_data(member, assignor)?,
        owned_partitions,
        generation_id,
        rack_id: member.rack.clone(),
    };
    encode(&subscription, ConsumerProtocolSubscription::VERSIONS.max)
}

/// Encodes the owned partitions for the sticky assignors. These assignors predate the protocol's
/// fields for owned partitions, and a Java group leader reads only the user data.
fn encode_user_data(
    member: &GroupMember,
    assignor: Assignor,
) -> Result<Option<Bytes>, EncodeError> {
    let Some(generation) = member.generation else { return Ok(None) };
    let mut encoder = Encoder::new();
    match assignor {
        Assignor::Range | Assignor::RoundRobin => return Ok(None),
        Assignor::CooperativeSticky => {}
        Assignor::Sticky => {
            let topics: Vec<_> = by_topic(&member.owned).into_iter().collect();
            let is_flexible = false;
            encoder.array(
                &topics,
                is_flexible,
                "StickyAssignor.previous_assignment",
                |encoder, (topic, ids)| {
                    encoder.string(topic, is_flexible, "StickyAssignor.topic")?;
                    encoder.array(ids, is_flexible, "StickyAssignor.partitions", |encoder, id| {
                        encoder.i32(*id);
                        Ok(())
                    })
                },
            )?;
        }
    }

    encoder.i32(generation);
    Ok(Some(encoder.finish().concat().into()))
}

/// Decodes a subscription from JoinGroup. `assignor` is the one that the coordinator has selected.
///
/// # Errors
/// The bytes are not a valid subscription.
pub fn decode_subscription(
    id: String,
    instance_id: Option<String>,
    metadata: &Bytes,
    assignor: Assignor,
) -> Result<GroupMember, DecodeError> {
    let subscription = decode::<ConsumerProtocolSubscription>(metadata)?;
    let mut owned = Vec::new();
    for topic in subscription.owned_partitions {
        let name: Arc<str> = topic.topic.into();
        owned.extend(
            topic.partitions.into_iter().map(|id| TopicPartition::new(Arc::clone(&name), id)),
        );
    }

    let mut member = GroupMember {
        id,
        instance_id,
        topics: subscription.topics.into_iter().map(Arc::from).collect(),
        owned,
        generation: Some(subscription.generation_id)
            .filter(|generation| *generation != NO_GENERATION),
        rack: subscription.rack_id,
    };

    match (assignor, subscription.user_data) {
        // With the eager sticky assignor, a member owns nothing when it joins, so it sends its
        // previous partitions in the user data. As in Kafka, invalid data is ignored.
        (Assignor::Sticky, user_data) => {
            let previous = user_data.and_then(|user_data| decode_sticky(user_data).ok());
            let PreviousAssignment { partitions, generation } = previous.unwrap_or_default();
            member.owned = partitions;
            member.generation = generation;
        }
        (Assignor::CooperativeSticky, Some(user_data)) if member.generation.is_none() => {
            let generation =
                Decoder::new(user_data).i32("CooperativeStickyAssignor.generation").ok();
            member.generation = generation.filter(|generation| *generation != NO_GENERATION);
        }
        _ => {}
    }
    Ok(member)
}

/// The user data of the `sticky` assignor.
#[derive(Default)]
struct PreviousAssignment {
    partitions: Vec<TopicPartition>,
    /// The oldest clients do not send it.
    generation: Option<i32>,
}

fn decode_sticky(user_data: Bytes) -> Result<PreviousAssignment, DecodeError> {
    let mut decoder = Decoder::new(user_data);
    decoder.limit_elements(ELEMENTS_MAX);

    // The numbers are the smallest sizes of an element in bytes: 6 for a topic (the lengths of its
    // name and of its list), and 4 for a partition.
    let is_flexible = false;
    let topics =
        decoder.array(is_flexible, 6, "StickyAssignor.previous_assignment", |decoder| {
            let topic: Arc<str> = decoder.string(is_flexible, "StickyAssignor.topic")?.into();
            let ids = decoder.array(is_flexible, 4, "StickyAssignor.partitions", |decoder| {
                decoder.i32("StickyAssignor.partitions")
            })?;
            Ok(ids.into_iter().map(move |id| TopicPartition::new(Arc::clone(&topic), id)))
        })?;

    let generation = decoder.i32("StickyAssignor.generation").ok();
    Ok(PreviousAssignment { partitions: topics.into_iter().flatten().collect(), generation })
}

/// Encodes a member's assignment for SyncGroup.
///
/// # Errors
/// A name is too long for the protocol.
pub fn encode_assignment(partitions: &[TopicPartition]) -> Result<Bytes, EncodeError> {
    let assigned_partitions = by_topic(partitions)
        .into_iter()
        .map(|(topic, partitions)| consumer_protocol_assignment::TopicPartition {
            topic: topic.to_string(),
            partitions,
        })
        .collect();
    let assignment = ConsumerProtocolAssignment { assigned_partitions, user_data: None };
    encode(&assignment, ConsumerProtocolAssignment::VERSIONS.max)
}

/// Decodes a member's own assignment. Empty bytes mean no partitions.
///
/// # Errors
/// The bytes are not a valid assignment.
pub fn decode_assignment(assignment: &Bytes) -> Result<Vec<TopicPartition>, DecodeError> {
    if assignment.is_empty() {
        return Ok(Vec::new());
    }

    let assignment = decode::<ConsumerProtocolAssignment>(assignment)?;
    let mut partitions = Vec::new();
    for topic in assignment.assigned_partitions {
        let name: Arc<str> = topic.topic.into();
        partitions.extend(
            topic.partitions.into_iter().map(|id| TopicPartition::new(Arc::clone(&name), id)),
        );
    }
    Ok(partitions)
}
