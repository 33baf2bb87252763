//! [`StaleMetadataGuard`]: keeps the response of a broker that lags behind from undoing what the
//! client knows (behaviour metadata_64).
//!
//! A response can contradict the view, for example with an older leader epoch or without a known
//! topic. Either that broker's metadata is stale, or the cluster has really changed. So the client
//! applies such a change only when further responses confirm it, if possible from another broker.
//!
//! Neither of the simple rules works. Suppose that a consumer reads a topic with id B, and a
//! lagging broker reports id A, from before the topic was recreated. A client that believed every
//! response would reset its positions, and skip or repeat records. Now suppose that a cluster is
//! restored from a backup, and a leader epoch goes from 9 back to 4. A client that ignored every
//! lower epoch would keep using the old leader.
//!
//! Counting responses is not enough either, because a lagging broker gives the same answer each
//! time. So the responses must come from two brokers, or else span 5 s, in case the client can
//! reach only one. See "Metadata" in docs/dev/design.md.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use milena_protocol::Uuid;

use crate::cluster::{Cluster, TopicInfo};
use crate::network::NodeId;
use crate::time::Instant;

/// Remembers which brokers have answered, to recognize outdated metadata.
#[derive(Debug, Default)]
pub(super) struct StaleMetadataGuard {
    /// Changes that are not applied yet, because the response may be outdated.
    pub(super) unconfirmed: UnconfirmedChanges,
    /// The version of the view after the last response of each broker.
    heard_at: BTreeMap<NodeId, u64>,
    /// The node that has sent the first usable response.
    pub(super) first_source: Option<NodeId>,
    /// A broker that may lag behind, until the updater has passed it to the network client.
    pub(super) stale_source: Option<NodeId>,
}

impl StaleMetadataGuard {
    /// Records that the response for this version came from `node`.
    pub(super) fn note_response(&mut self, node: NodeId, cluster: &Cluster, version: u64) {
        self.first_source.get_or_insert(node);
        self.heard_at.retain(|node, _| cluster.node(*node).is_some());

        // Skip a bootstrap address, because we do not know which broker is behind it.
        if node >= 0 {
            self.heard_at.insert(node, version);
        }
    }

    /// Whether a different broker than `node` has answered since this version.
    pub(super) fn has_heard_another(&self, node: NodeId, version: u64) -> bool {
        self.heard_at.iter().any(|(other, at)| *other != node && *at > version)
    }
}

/// The changes that contradict the view, each with the responses that have reported it. They are
/// kept from one metadata response to the next.
#[derive(Debug, Default)]
pub(super) struct UnconfirmedChanges {
    /// The consecutive responses with an older leader epoch, by topic and partition.
    pub(super) older_epochs: BTreeMap<(Arc<str>, i32), Confirmation>,
    /// The consecutive UNKNOWN_TOPIC_OR_PARTITION errors, by topic.
    pub(super) unknown_topics: BTreeMap<Arc<str>, Confirmation>,
    /// The consecutive responses with fewer partitions, by topic.
    pub(super) fewer_partitions: BTreeMap<Arc<str>, Confirmation>,
    pub(super) former_ids: FormerTopicIds,
}

/// After this time, the responses of one broker are enough. The client may be unable to reach the
/// others.
const SECOND_BROKER_TIMEOUT: Duration = Duration::from_secs(5);

/// Where and when a response came from.
#[derive(Clone, Copy, Debug)]
pub(super) struct ResponseSource {
    /// `None` if the response did not come over the client's connections.
    pub(super) node: Option<NodeId>,
    /// The number of brokers in the cluster.
    pub(super) brokers: usize,
    pub(super) at: Instant,
}

/// The progress of confirming one change: the consecutive responses that have reported it.
#[derive(Debug, Default)]
pub(super) struct Confirmation {
    responses: u32,
    began_at: Option<Instant>,
    first_broker: Option<NodeId>,
    has_second_broker: bool,
}

impl Confirmation {
    /// Counts a response, and returns whether the change is confirmed. That takes `responses_min`
    /// responses, from at least two brokers, because a lagging broker would repeat its answer. One
    /// broker is enough if the cluster has no other, or after [`SECOND_BROKER_TIMEOUT`].
    pub(super) fn confirm(&mut self, source: ResponseSource, responses_min: u32) -> bool {
        self.responses = self.responses.saturating_add(1);
        let began_at = *self.began_at.get_or_insert(source.at);

        self.has_second_broker |= match source.node {
            // A bootstrap address may belong to any broker, so it does not count as a second one.
            Some(node) => node >= 0 && *self.first_broker.get_or_insert(node) != node,
            None => true,
        };

        let is_one_broker_enough =
            source.brokers < 2 || source.at >= began_at + SECOND_BROKER_TIMEOUT;
        self.responses >= responses_min && (self.has_second_broker || is_one_broker_enough)
    }
}

/// The number of former ids that the client remembers for one name.
const IDS_MAX: usize = 4;

/// The number of consecutive responses needed to accept a different topic id. Ids have no order, so
/// we cannot tell which is newer. An unknown id may date from before the client first saw the
/// topic, and a former id may be the right one if the response that replaced it was stale.
const RESPONSES_MAX: u32 = 5;

/// The number of responses needed to accept a new id if a broker has also rejected a request for an
/// unknown topic.
const RESPONSES_AFTER_UNKNOWN_TOPIC: u32 = 2;

/// The ids that topics had before, to recognize a response from before a topic was recreated
/// (behaviour metadata_05).
///
/// Each change of an id resets the positions of a consumer, which skips or repeats records.
#[derive(Debug, Default)]
pub(super) struct FormerTopicIds {
    /// The newest id is the first one.
    ids: BTreeMap<Arc<str>, Vec<Uuid>>,
    /// The consecutive responses with a different id than the known one.
    responses: BTreeMap<Arc<str>, Confirmation>,
    /// Whether a broker has refused a request for an unknown topic or id, since the last response
    /// without unconfirmed changes.
    has_unknown_topic_error: bool,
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

    /// Counts a response that reports `id` for a topic whose id in the view is `known`. Returns
    /// true if the topic in the response must be ignored until further responses confirm the id.
    pub(super) fn awaits_confirmation(
        &mut self,
        name: &Arc<str>,
        known: Option<Uuid>,
        id: Uuid,
        source: ResponseSource,
    ) -> bool {
        let former = self.ids.get(name).map_or(&[][..], Vec::as_slice);
        let is_former = former.contains(&id);
        let is_plausible = match known {
            // An id that we have never seen needs no confirmation if the view has none, or if the
            // cluster has only one broker, which cannot lag behind others.
            Some(known) => id == known || !is_former && (known.is_zero() || source.brokers < 2),
            // The topic has left the view. It may return with its last id.
            None => !is_former || former.first() == Some(&id),
        };

        let needed = if self.has_unknown_topic_error && !is_former {
            RESPONSES_AFTER_UNKNOWN_TOPIC
        } else {
            RESPONSES_MAX
        };
        let is_accepted = id.is_zero()
            || is_plausible
            || self.responses.entry(Arc::clone(name)).or_default().confirm(source, needed);

        if is_accepted {
            self.responses.remove(name);
        }
        !is_accepted
    }

    /// Whether the last response has had another id for the topic, and more responses must confirm
    /// it.
    pub(super) fn has_unconfirmed_id(&self, name: &str) -> bool {
        self.responses.contains_key(name)
    }

    /// Notes that a broker does not know a topic or id of a request.
    pub(super) fn note_unknown_topic_error(&mut self) {
        self.has_unknown_topic_error = true;
    }

    /// Called after each response. Forgets the unknown-topic error once no id awaits confirmation.
    pub(super) fn end_response(&mut self) {
        if self.responses.is_empty() {
            self.has_unknown_topic_error = false;
        }
    }

    pub(super) fn retain_topics(&mut self, keeps: impl Fn(&str) -> bool) {
        self.ids.retain(|topic, _| keeps(topic));
        self.responses.retain(|topic, _| keeps(topic));
    }
}
