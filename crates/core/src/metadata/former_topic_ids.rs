//! [`FormerTopicIds`]: recognizes a response from before a topic was deleted and created again (metadata_05).

use std::collections::BTreeMap;
use std::sync::Arc;

use milena_protocol::Uuid;

use super::doubt::{Doubt, ResponseSource};
use crate::cluster::TopicInfo;

/// The number of former ids that the client remembers for one name.
const IDS_MAX: usize = 4;

/// Another id needs this many consecutive responses. Ids have no order: it may be from before the client has first seen the topic,
/// and the response that replaced a former id may have been the outdated one.
const RESPONSES_MAX: u32 = 5;

/// An unknown id needs only this many, if a broker has also refused a request because it does not know the topic.
const RESPONSES_AFTER_REFUSAL: u32 = 2;

/// The ids that topics had before. Each change of an id resets the positions of a consumer, which skips or repeats records.
#[derive(Debug, Default)]
pub(super) struct FormerTopicIds {
    /// The newest id is the first one.
    ids: BTreeMap<Arc<str>, Vec<Uuid>>,
    /// The consecutive responses with another id than the known one.
    responses: BTreeMap<Arc<str>, Doubt>,
    /// Whether a broker has refused a request for an unknown topic or id, since the last response without doubts.
    has_refusal: bool,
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

    /// Counts a response with this id. Returns whether to ignore it. A single broker cannot lag behind others.
    pub(super) fn doubt_id(
        &mut self,
        name: &Arc<str>,
        known: Option<Uuid>,
        id: Uuid,
        source: ResponseSource,
    ) -> bool {
        let former = self.ids.get(name).map_or(&[][..], Vec::as_slice);
        let is_former = former.contains(&id);
        let is_plausible = match known {
            Some(known) => id == known || !is_former && (known.is_zero() || source.brokers < 2),
            // The topic has left the view. It may return with its last id.
            None => !is_former || former.first() == Some(&id),
        };
        let needed = if self.has_refusal && !is_former { RESPONSES_AFTER_REFUSAL } else { RESPONSES_MAX };
        let is_accepted = id.is_zero()
            || is_plausible
            || self.responses.entry(Arc::clone(name)).or_default().confirm(source, needed);
        if is_accepted {
            self.responses.remove(name);
        }
        !is_accepted
    }

    /// Whether the last response has had another id for the topic, and more responses must confirm it.
    pub(super) fn is_in_doubt(&self, name: &str) -> bool {
        self.responses.contains_key(name)
    }

    /// Notes that a broker does not know a topic or id of a request.
    pub(super) fn note_refusal(&mut self) {
        self.has_refusal = true;
    }

    /// Ends the handling of a response.
    pub(super) fn end_response(&mut self) {
        self.has_refusal &= !self.responses.is_empty();
    }

    pub(super) fn retain_topics(&mut self, keeps: impl Fn(&str) -> bool) {
        self.ids.retain(|topic, _| keeps(topic));
        self.responses.retain(|topic, _| keeps(topic));
    }
}
