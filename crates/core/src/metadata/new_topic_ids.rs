//! [`NewTopicIds`]: the topic ids in the view that no second response has confirmed yet.

use std::collections::BTreeMap;
use std::sync::Arc;

use milena_protocol::messages::MetadataResponse;

use super::stale_metadata_guard::{Confirmation, ResponseSource};
use crate::cluster::Cluster;

/// The number of responses that confirm a topic id: the one that introduced it, and one more.
const RESPONSES_MIN: u32 = 2;

/// Tracks new topic ids until they are confirmed. The view accepts an id from a single response if
/// it has no other id for the topic, or if there is only one broker. That is enough to send
/// records, because a wrong guess only costs a retry. It is not enough to fail records for a
/// partition that the topic seems to lack.
#[derive(Debug, Default)]
pub(super) struct NewTopicIds(BTreeMap<Arc<str>, Confirmation>);

impl NewTopicIds {
    /// Counts a response, which has changed the view from `old` to `new`.
    pub(super) fn note_response(
        &mut self,
        response: &MetadataResponse,
        old: &Cluster,
        new: &Cluster,
        source: ResponseSource,
    ) {
        for reported in &response.topics {
            let Some(topic) = reported.name.as_deref().and_then(|name| new.topic(name)) else {
                continue;
            };
            if old.topic(&topic.name).is_none_or(|old| old.id != topic.id) {
                self.0.insert(Arc::clone(&topic.name), Confirmation::default());
            }

            let Some(responses) = self.0.get_mut(&topic.name) else { continue };
            if !reported.error_code.is_ok() || reported.topic_id != topic.id {
                *responses = Confirmation::default();
            } else if responses.confirm(source, RESPONSES_MIN) {
                self.0.remove(&topic.name);
            }
        }

        if new.topic_count() < old.topic_count() {
            self.0.retain(|name, _| new.topic(name).is_some());
        }
    }

    pub(super) fn contains(&self, topic: &str) -> bool {
        self.0.contains_key(topic)
    }
}
