//! The topics of a consumer group in the cluster: their ids, names and sizes.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use milena_protocol::Uuid;
use milena_protocol::messages::consumer_protocol_assignment::{
    ConsumerProtocolAssignment, TopicPartition,
};

use crate::cluster_state::ClusterState;
use crate::coordinator::group::consumer::{
    ConsumerGroup, ConsumerMember, CurrentAssignment, by_topic,
};
use crate::coordinator::group::consumer_protocol::encode_embedded;
use crate::coordinator::group::context::GroupContext;

const FNV_PRIME: i64 = 0x0100_0000_01b3;

/// Hashes the ids, sizes and racks of the subscribed topics; 0 if none of them exists.
///
/// The hash is stored in the log, so it must be the same in every process. Kafka uses another hash
/// function. The only consequence is one extra group epoch when a log moves between Kafka and this
/// broker.
pub(super) fn metadata_hash(context: &GroupContext<'_>, group: &ConsumerGroup) -> i64 {
    let mut hash: i64 = 0;
    let mut add = |bytes: &[u8]| {
        for byte in bytes {
            hash = (hash ^ i64::from(*byte)).wrapping_mul(FNV_PRIME);
        }
    };

    for topic in group.subscribed_topics().filter_map(|name| context.cluster.topics.get(name)) {
        add(&topic.id.0);
        add(&(topic.partitions.len() as u64).to_be_bytes());
        if context.racks.is_empty() {
            continue;
        }

        for partition in &topic.partitions {
            let racks: BTreeSet<_> =
                partition.replicas.iter().filter_map(|id| context.racks.get(id)).collect();
            racks.into_iter().for_each(|rack| add(rack.as_bytes()));
            add(b";");
        }
    }
    hash
}

/// Whether the cluster has changed since the group's metadata hash was last found correct.
pub(super) fn is_hash_unchecked(context: &GroupContext<'_>, group_id: &str) -> bool {
    let sessions = context.transient.consumer.get(group_id);
    sessions.is_none_or(|sessions| !sessions.hashed.is(context.cluster))
}

/// Returns the existing topics to which a member subscribes, with their partition counts.
pub(super) fn topic_sizes(
    cluster: &ClusterState,
    group: &ConsumerGroup,
    member: &ConsumerMember,
) -> BTreeMap<Uuid, usize> {
    let topics = group.topics_of(member).filter_map(|name| cluster.topics.get(name));
    topics.map(|topic| (topic.id, topic.partitions.len())).collect()
}

/// The names of the topics in a group's assignments.
pub(super) struct AssignedTopicNames<'a> {
    cluster: &'a ClusterState,
    subscribed: BTreeMap<Uuid, &'a String>,
}

impl<'a> AssignedTopicNames<'a> {
    pub(super) fn new(cluster: &'a ClusterState, group: &'a ConsumerGroup) -> Self {
        let subscribed =
            group.subscribed_topics().filter_map(|name| Some((cluster.topics.get(name)?.id, name)));
        Self { cluster, subscribed: subscribed.collect() }
    }

    /// Returns the name of a topic; None if it was deleted.
    pub(super) fn get(&self, id: Uuid) -> Option<String> {
        if let Some(&name) = self.subscribed.get(&id) {
            return Some(name.clone());
        }

        // The slow search is for topics that a member still holds after it has unsubscribed.
        let (name, _) = self.cluster.topic_by_id(id)?;
        Some(name.clone())
    }

    /// Encodes an assignment for a classic member.
    pub(super) fn encode_assignment(&self, current: &CurrentAssignment) -> Bytes {
        let topics = by_topic(current.assigned.keys()).filter_map(|(id, partitions)| {
            Some(TopicPartition { topic: self.get(id)?, partitions })
        });
        let assignment =
            ConsumerProtocolAssignment { assigned_partitions: topics.collect(), user_data: None };
        // Version 0 is enough, because all versions have the same fields. Encoding fails only for a
        // string that is too long, which a topic name never is.
        encode_embedded(&assignment, 0).unwrap_or_default()
    }
}
