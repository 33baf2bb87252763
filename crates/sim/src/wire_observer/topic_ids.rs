//! Observes the ids of the main topic in the Metadata responses of a consumer, to find out when they have led it back to a deleted topic.

use std::time::Duration;

use milena_protocol::messages::MetadataResponse;

use crate::history::{History, TOPIC};

/// A client believes this many responses in a row, even if they name a former topic (behaviour metadata_05).
const BELIEVED_RESPONSES: u32 = 5;

/// The topics that one consumer has been told of.
#[derive(Default)]
pub(super) struct TopicIdObserver {
    /// The number of deletions before the newest topic in any response.
    newest: usize,
    /// The responses in a row that have named an older topic.
    outdated_responses: u32,
}

impl TopicIdObserver {
    /// Notes a response. Returns whether the consumer must now believe in a topic that is older than one that it has seen.
    pub(super) fn note_response(&mut self, response: &MetadataResponse, history: &History) -> bool {
        let mut topics = response.topics.iter().filter(|topic| topic.name.as_deref() == Some(TOPIC));
        let Some(topic) = topics.find(|topic| !topic.topic_id.is_zero()) else { return false };
        let deleted_at = history.deleted.get(&topic.topic_id).copied().unwrap_or(Duration::MAX);
        let earlier_deletions = history.deleted.values().filter(|at| **at < deleted_at).count();
        if earlier_deletions < self.newest {
            self.outdated_responses += 1;
        } else {
            (self.newest, self.outdated_responses) = (earlier_deletions, 0);
        }
        self.outdated_responses == BELIEVED_RESPONSES
    }
}
