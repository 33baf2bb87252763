//! [`TopicCreation`]: notices that the cluster has created the topic for this command.

use milena::metadata::MetadataWatch;

/// Follows the producer's metadata until it has the topic. A mistyped name would otherwise go
/// unnoticed, because the records are accepted.
///
/// Kafka never says that it has created a topic. It reports the topic as missing in the first
/// response, and has it in a later one.
#[derive(Default)]
pub(super) struct TopicCreation {
    /// `None` before there is a producer, and once the topic is known.
    metadata: Option<MetadataWatch>,
}

impl TopicCreation {
    pub(super) fn new(metadata: MetadataWatch) -> Self {
        Self { metadata: Some(metadata) }
    }

    /// Returns a line for the user, once, if the topic was missing and exists now.
    pub(super) fn take_notice(&mut self, topic: &str) -> Option<String> {
        let view = self.metadata.as_ref()?.view();
        let partitions = view.cluster.topic(topic)?.partitions.len();

        let refreshes = self.metadata.take()?.take_refreshes();
        let was_missing = refreshes
            .iter()
            .any(|refresh| refresh.missing_topics.iter().any(|name| **name == *topic));
        let plural = if partitions == 1 { "" } else { "s" };
        was_missing.then(|| {
            format!(
                "created topic {topic} with {partitions} partition{plural}, because it did not \
                exist"
            )
        })
    }
}
