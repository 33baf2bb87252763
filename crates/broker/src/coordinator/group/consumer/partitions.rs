//! Sets of partitions, whose topics are identified by id.

use std::collections::BTreeSet;

use milena_protocol::Uuid;
use milena_protocol::messages::consumer_group_heartbeat_request::TopicPartitions;

/// A topic id and a partition number.
pub(crate) type TopicIdPartition = (Uuid, i32);

pub(crate) type PartitionSet = BTreeSet<TopicIdPartition>;

/// The partitions that a member reports as its own. None if the request does not list them.
#[derive(Debug, Clone, Copy)]
pub(crate) struct OwnedPartitions<'a>(pub(crate) Option<&'a [TopicPartitions]>);

impl OwnedPartitions<'_> {
    /// Whether the member may own a partition for which `test` is true. Without a list, it may own any.
    pub(crate) fn may_include(self, test: impl Fn(&TopicIdPartition) -> bool) -> bool {
        let includes = |topic: &TopicPartitions| {
            topic.partitions.iter().any(|partition| test(&(topic.topic_id, *partition)))
        };
        self.0.is_none_or(|topics| topics.iter().any(includes))
    }
}

/// Returns the partitions of one topic with these numbers.
pub(crate) fn of_topic(
    topic_id: Uuid,
    numbers: impl IntoIterator<Item = i32>,
) -> impl Iterator<Item = TopicIdPartition> {
    numbers.into_iter().map(move |number| (topic_id, number))
}

/// Groups sorted partitions by topic, as messages and records list them.
pub(crate) fn by_topic<'a>(
    partitions: impl IntoIterator<Item = &'a TopicIdPartition>,
) -> impl Iterator<Item = (Uuid, Vec<i32>)> {
    let mut topics: Vec<(Uuid, Vec<i32>)> = Vec::new();
    for (topic_id, number) in partitions {
        match topics.last_mut() {
            Some((last, numbers)) if last == topic_id => numbers.push(*number),
            _ => topics.push((*topic_id, vec![*number])),
        }
    }
    topics.into_iter()
}
