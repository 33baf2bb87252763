//! The topics that the client uses: when each was last used, and which ones still need a metadata
//! response (KIP-526).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use super::RefreshReason;
use crate::cluster::touch;
use crate::sync::{AtomicU64, Ordering};
use crate::time::Instant;

/// A topic that needs a metadata response.
#[derive(Clone, Copy, Debug)]
struct PendingTopicRefresh {
    /// Whether the next request for the topic skips the backoff: the topic is new, or was passed to
    /// `ask_at_once`.
    fresh: bool,
    /// Whether a request with the topic is in flight.
    is_in_flight: bool,
    /// The newest call of `request_update` that waits for the response.
    request_version: u64,
    reason: RefreshReason,
}

/// The wanted topics, by name.
#[derive(Debug, Default)]
pub(super) struct WantedTopics {
    /// When each topic was last used, in nanoseconds. The snapshots share this value.
    topics: BTreeMap<Arc<str>, Arc<AtomicU64>>,
    /// The topics that need a response, a subset of `topics`. Usually empty, and checked at every
    /// poll.
    pending: BTreeMap<Arc<str>, PendingTopicRefresh>,
    /// The topics that a record or a call has waited for since their last response. Only these may
    /// be created (behaviour metadata_65).
    awaited: BTreeSet<Arc<str>>,
    /// The awaited topics that turned out to be missing when we requested them without allowing
    /// auto-creation.
    creations: BTreeSet<Arc<str>>,
}

impl WantedTopics {
    pub(super) fn contains(&self, topic: &str) -> bool {
        self.topics.contains_key(topic)
    }

    pub(super) fn names(&self) -> impl ExactSizeIterator<Item = &Arc<str>> {
        self.topics.keys()
    }

    /// The shared string of the topic name, and the time when the topic was last used.
    pub(super) fn entry(&self, topic: &str) -> Option<(&Arc<str>, &Arc<AtomicU64>)> {
        self.topics.get_key_value(topic)
    }

    /// Adds a topic, or renews its expiry. Returns whether it is new.
    pub(super) fn add(&mut self, topic: &Arc<str>, request_version: u64, now: Instant) -> bool {
        if let Some(last_used) = self.topics.get(topic) {
            touch(last_used, now);
            return false;
        }

        self.topics.insert(Arc::clone(topic), Arc::new(AtomicU64::new(now.as_nanos())));
        let pending = PendingTopicRefresh {
            fresh: true,
            is_in_flight: false,
            request_version,
            reason: RefreshReason::NewTopic,
        };
        self.pending.insert(Arc::clone(topic), pending);
        true
    }

    /// Allows the creation of a topic until its next response.
    pub(super) fn allow_creation(&mut self, topic: &Arc<str>) {
        self.awaited.insert(Arc::clone(topic));
    }

    /// Whether a request may create these topics. A Metadata request has a single flag for all its
    /// topics.
    pub(super) fn may_create(&self, topics: &[Arc<str>]) -> bool {
        topics.iter().all(|topic| self.awaited.contains(topic))
    }

    /// Handles the response for these topics. If a caller waits for a topic and `needs_creation` is
    /// true for it, the topic is requested again with auto-creation. The other topics may no longer
    /// be created.
    pub(super) fn plan_creations(
        &mut self,
        topics: &[Arc<str>],
        needs_creation: impl Fn(&str) -> bool,
    ) {
        for topic in topics {
            if self.awaited.contains(topic) && needs_creation(topic) {
                self.creations.insert(Arc::clone(topic));
            } else {
                self.awaited.remove(topic);
                self.creations.remove(topic);
            }
        }
    }

    pub(super) fn has_creations(&self) -> bool {
        !self.creations.is_empty()
    }

    pub(super) fn take_creations(&mut self) -> Vec<Arc<str>> {
        std::mem::take(&mut self.creations).into_iter().collect()
    }

    /// Requests a topic again after the backoff. The response to a request that is already in
    /// flight does not count.
    pub(super) fn ask_again(&mut self, topic: &str, request_version: u64, reason: RefreshReason) {
        let Some((name, _)) = self.topics.get_key_value(topic) else { return };
        let again =
            PendingTopicRefresh { fresh: false, is_in_flight: false, request_version, reason };

        match self.pending.get_mut(topic) {
            // It has not been sent yet. Keep the first reason.
            Some(pending) if !pending.is_in_flight => pending.request_version = request_version,
            Some(pending) => *pending = again,
            None => {
                self.pending.insert(Arc::clone(name), again);
            }
        }
    }

    /// Like [`ask_again`](Self::ask_again), but without the backoff.
    pub(super) fn ask_at_once(&mut self, topic: &str, request_version: u64, reason: RefreshReason) {
        self.ask_again(topic, request_version, reason);
        if let Some(pending) = self.pending.get_mut(topic) {
            pending.fresh = true;
        }
    }

    /// The topics that need a response and are not in a request in flight, each with the reason.
    pub(super) fn topics_to_request(&self) -> impl Iterator<Item = (&Arc<str>, RefreshReason)> {
        self.pending
            .iter()
            .filter(|(_, pending)| !pending.is_in_flight)
            .map(|(name, pending)| (name, pending.reason))
    }

    /// Whether a topic must be requested without waiting for the backoff.
    pub(super) fn has_fresh(&self) -> bool {
        self.pending.values().any(|pending| pending.fresh && !pending.is_in_flight)
    }

    /// Marks these topics as sent.
    pub(super) fn mark_in_flight(&mut self, topics: &[Arc<str>]) {
        for topic in topics {
            if let Some(pending) = self.pending.get_mut(topic) {
                pending.fresh = false;
                pending.is_in_flight = true;
            }
        }
    }

    /// Handles the response to a request for these topics.
    pub(super) fn answered(&mut self, topics: &[Arc<str>], request_version: u64) {
        for topic in topics {
            if let Some(pending) = self.pending.get(topic)
                && pending.request_version <= request_version
            {
                self.pending.remove(topic);
            }
        }
    }

    /// Marks these topics as not sent, after their request has failed.
    pub(super) fn failed(&mut self, topics: &[Arc<str>]) {
        for topic in topics {
            if let Some(pending) = self.pending.get_mut(topic) {
                pending.is_in_flight = false;
            }
        }
    }

    /// Removes the topics that were not used for `max_idle`. Keeps topics that have never had a
    /// response (behaviour metadata_10).
    pub(super) fn expire(&mut self, max_idle: Duration, now: Instant) {
        let Self { topics, pending, awaited, creations } = self;
        topics.retain(|name, last_used| {
            let last_used = Instant::from_nanos(last_used.load(Ordering::Relaxed));
            let is_new =
                pending.get(name).is_some_and(|pending| pending.reason == RefreshReason::NewTopic);
            let keep = is_new || now - last_used < max_idle;

            if !keep {
                pending.remove(name);
                awaited.remove(name);
                creations.remove(name);
            }
            keep
        });
    }
}
