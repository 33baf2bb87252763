//! Builds and reads the messages that several clients need, in all their versions.
//!
//! The functions only translate. Their callers choose the broker and decide about retries.

mod committed_offsets;
mod find_coordinator;
mod list_offsets;

use std::sync::Arc;

pub use committed_offsets::OffsetAndMetadata;
pub(crate) use committed_offsets::{
    COMMIT_WITH_EPOCH, FetchOffsets, FetchedOffsets, TopicIds, commit_request, commit_results,
    committed_offsets, offsets_of_group,
};
pub use find_coordinator::{CoordinatorKey, CoordinatorType};
pub(crate) use find_coordinator::{FIND_WITH_KEYS, FindCoordinators, coordinators_in};
pub use list_offsets::OffsetAndTimestamp;
pub(crate) use list_offsets::{list_offsets_request, listed_offsets};

use crate::cluster::TopicPartition;

/// Groups the entries of a request by topic. The partitions must be sorted.
pub fn by_topic<'a, T>(
    entries: impl Iterator<Item = (&'a TopicPartition, T)>,
) -> impl Iterator<Item = (String, Vec<T>)> {
    let mut topics: Vec<(String, Vec<T>)> = Vec::new();
    for (partition, entry) in entries {
        match topics.last_mut() {
            Some((name, entries)) if **name == *partition.topic => entries.push(entry),
            _ => topics.push((partition.topic.to_string(), vec![entry])),
        }
    }
    topics.into_iter()
}

/// Reads the entries of one topic in a response. `read` returns the partition's id and its value.
pub fn of_topic<E, T>(
    topic: impl Into<Arc<str>>,
    entries: Vec<E>,
    read: impl Fn(E) -> (i32, T),
) -> impl Iterator<Item = (TopicPartition, T)> {
    let topic = topic.into();
    entries.into_iter().map(move |entry| {
        let (id, value) = read(entry);
        (TopicPartition::new(Arc::clone(&topic), id), value)
    })
}

/// Returns the partitions of one topic in a response.
pub fn partitions_in(topic: String, ids: Vec<i32>) -> impl Iterator<Item = TopicPartition> {
    let topic: Arc<str> = topic.into();
    ids.into_iter().map(move |id| TopicPartition::new(Arc::clone(&topic), id))
}
