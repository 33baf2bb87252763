//! [`MissingTopics`]: assigned topics that do not exist.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::errors;
use crate::error::Error;
use crate::metadata::{Metadata, RequestMark};
use crate::time::Instant;

/// Assigned topics that do not exist according to a broker: they were deleted, or not created yet.
///
/// A consumer waits for them without a limit, as in Kafka, unless `milena.missing.topic.timeout.ms`
/// is set.
#[derive(Debug, Default)]
pub(super) struct MissingTopics {
    /// For each topic, when a broker first reported it as missing.
    since: BTreeMap<Arc<str>, Instant>,
}

impl MissingTopics {
    /// Checks whether an assigned topic exists. Logs one warning until it exists again. `mark` is
    /// from the time of the assignment or subscription.
    pub(super) fn check(&mut self, topic: &Arc<str>, metadata: &Metadata, mark: RequestMark) {
        if let Some(answered_at) = metadata.missing_topic_answered_at(topic, mark)
            && !self.since.contains_key(topic)
        {
            tracing::warn!(
                %topic,
                "the topic does not exist; the consumer will read it once it is created"
            );
            self.since.insert(Arc::clone(topic), answered_at);
        }
    }

    /// Removes and returns the topics that were missing for `timeout`. The last response must also
    /// say that the topic is missing: a broker may not know all topics for a moment after its
    /// restart.
    ///
    /// The response that starts the wait never ends it, even if `timeout` is zero. So each error
    /// needs a new response, and the backoff of the metadata refresh limits how often it repeats.
    /// Otherwise an application that seeks after each error would spin.
    pub(super) fn take_expired(
        &mut self,
        timeout: Option<Duration>,
        metadata: &Metadata,
    ) -> Vec<Arc<str>> {
        let mut expired = Vec::new();
        self.since.retain(|topic, since| {
            let answered_at = metadata.missing_topic_answered_at(topic, RequestMark::default());
            let Some(answered_at) = answered_at else { return false };
            let is_expired = answered_at > *since
                && timeout.is_some_and(|timeout| answered_at >= *since + timeout);
            if is_expired {
                expired.push(Arc::clone(topic));
            }
            !is_expired
        });
        expired
    }
}

/// Notices brokers whose metadata has no topic ids, for the groups whose coordinators assign
/// partitions by topic id: share groups and those of KIP-848. A member cannot tell which topic such
/// an assignment means, so it would wait forever without this error.
#[derive(Debug, Default)]
pub(super) struct TopicIdCheck {
    is_reported: bool,
}

impl TopicIdCheck {
    /// Returns an error when a topic first lacks its id. The member stays in its group, and reads
    /// the topic as soon as a broker reports the id.
    pub(super) fn check(&mut self, metadata: &Metadata) -> Option<Error> {
        let without_id = metadata
            .cluster()
            .topics()
            .find(|topic| topic.id.is_zero() && !topic.partitions.is_empty());

        let was_reported = std::mem::replace(&mut self.is_reported, without_id.is_some());
        if was_reported {
            None
        } else {
            without_id.map(|topic| errors::topic_id_missing(&topic.name))
        }
    }
}
