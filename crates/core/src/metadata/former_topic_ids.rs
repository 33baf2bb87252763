//! [`FormerTopicIds`]: recognizes a response from before a topic was deleted and created again (metadata_05).

use std::{collections::BTreeMap, sync::Arc};

use milena_protocol::Uuid;

use crate::cluster::TopicInfo;

/// The number of former ids that the client remembers for one name.
const IDS_MAX: usize = 4;

/// After this many consecutive responses, the client returns to a former id. Ids have no order, so the response that replaced it
/// may have been the outdated one.
const RESPONSES_MAX: u32 = 5;

/// An unknown id needs this many consecutive responses. It may be from before the client has first seen the topic.
const UNKNOWN_ID_RESPONSES: u32 = 2;

/// The ids that topics had before. Each change of an id resets the positions of a consumer, which skips or repeats records.
#[derive(Debug, Default)]
pub(super) struct FormerTopicIds {
    /// The newest id is the first one.
    ids: BTreeMap<Arc<str>, Vec<Uuid>>,
    /// The number of consecutive responses with another id than the known one.
    responses: BTreeMap<Arc<str>, u32>,
}

impl FormerTopicIds {
    /// Remembers the id of a topic that leaves the view.
    pub(super) fn add(&mut self, topic: &TopicInfo) {
        self.responses.remove(&topic.name);
        let ids = self.ids.entry(Arc::clone(&topic.name)).or_default();
        ids.retain(|id| *id != topic.id);
        ids.insert(0, topic.id);
        ids.truncate(IDS_MAX);
    }

    /// Counts a response with this id for a known topic. Returns whether to ignore it. A single broker cannot lag behind others.
    pub(super) fn doubt_id(&mut self, known: &TopicInfo, id: Uuid, brokers: usize) -> bool {
        let is_former = self.ids.get(&known.name).is_some_and(|ids| ids.contains(&id));
        if id.is_zero() || id == known.id || !is_former && (known.id.is_zero() || brokers < 2) {
            self.responses.remove(&known.name);
            return false;
        }
        let responses = self.responses.entry(Arc::clone(&known.name)).or_default();
        *responses += 1;
        *responses < if is_former { RESPONSES_MAX } else { UNKNOWN_ID_RESPONSES }
    }

    /// Whether the last response for some topic was ignored.
    pub(super) fn has_doubts(&self) -> bool {
        !self.responses.is_empty()
    }

    pub(super) fn retain_topics(&mut self, keeps: impl Fn(&str) -> bool) {
        self.ids.retain(|topic, _| keeps(topic));
        self.responses.retain(|topic, _| keeps(topic));
    }
}
