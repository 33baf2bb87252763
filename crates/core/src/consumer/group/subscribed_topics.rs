//! [`SubscribedTopics`]: the topics that the application subscribes to.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use milena_protocol::ErrorCode;

use super::group_channel::GroupChannel;
use super::{GroupConfig, GroupProtocol, TopicSelection};
use crate::consumer::errors;
use crate::consumer::missing_topics::{MissingTopics, TopicIdCheck};
use crate::consumer::processing::TopicPresence;
use crate::metadata::{Metadata, MetadataTopics, RefreshReason, RequestMark};
use crate::time::Instant;

/// Follows the subscription and the metadata, and reports topics that cannot be read.
#[derive(Debug)]
pub(super) struct SubscribedTopics {
    config: Arc<GroupConfig>,
    channel: Arc<GroupChannel>,
    selection: Option<TopicSelection>,
    /// The named topics, or the existing ones that a filter matches.
    names: BTreeSet<Arc<str>>,
    /// The metadata version that `names` is based on. None until the metadata is new enough for
    /// `selection`.
    resolved_for: Option<u64>,
    /// When the subscription changed. Responses to earlier requests say nothing about it.
    selected_at: RequestMark,
    /// When to mark the topics as used. The metadata drops topics that were not used for
    /// metadata.max.idle.ms.
    touch_at: Instant,
    missing: MissingTopics,
    presence: TopicPresence,
    /// The missing topics for which the application has got an error.
    reported_missing: BTreeSet<Arc<str>>,
    /// The topics whose error was already reported to the application.
    refused: BTreeSet<Arc<str>>,
    topic_ids: TopicIdCheck,
}

impl SubscribedTopics {
    pub(super) fn new(config: &Arc<GroupConfig>, channel: &Arc<GroupChannel>) -> Self {
        Self {
            config: Arc::clone(config),
            channel: Arc::clone(channel),
            selection: None,
            names: BTreeSet::new(),
            resolved_for: None,
            selected_at: RequestMark::default(),
            touch_at: Instant::ORIGIN,
            missing: MissingTopics::default(),
            presence: TopicPresence::Sufficient,
            reported_missing: BTreeSet::new(),
            refused: BTreeSet::new(),
            topic_ids: TopicIdCheck::default(),
        }
    }

    pub(super) fn names(&self) -> &BTreeSet<Arc<str>> {
        &self.names
    }

    /// The names without those that brokers refuse to describe.
    pub(super) fn allowed_names(&self) -> Vec<String> {
        self.names.difference(&self.refused).map(ToString::to_string).collect()
    }

    /// The pattern that the coordinator evaluates.
    pub(super) fn broker_regex(&self) -> Option<&str> {
        match &self.selection {
            Some(TopicSelection::BrokerRegex(regex)) => Some(regex),
            _ => None,
        }
    }

    /// Returns whether a subscribed topic exists, for the status of a processor.
    pub(super) fn presence(&self) -> &TopicPresence {
        &self.presence
    }

    /// Whether there is a subscription whose topics are known.
    pub(super) fn is_resolved(&self) -> bool {
        self.resolved_for.is_some()
    }

    /// Takes a new subscription or new metadata. Returns whether the coordinator must learn of a
    /// change.
    pub(super) fn update(&mut self, metadata: &mut Metadata, now: Instant) -> bool {
        let mut is_changed = false;
        if let Some(selection) = self.channel.take_selection() {
            let regex = self.broker_regex().map(str::to_owned);
            self.select(selection, metadata);
            is_changed = regex.as_deref() != self.broker_regex();
        }

        if self.resolved_for != Some(metadata.version())
            && let Some(names) = self.resolve(metadata)
        {
            is_changed |= names != self.names;
            self.names = names;
            self.resolved_for = Some(metadata.version());
            self.update_presence(metadata, now);

            // Only the heartbeats of KIP-848 leave out the refused topics.
            let has_other_refusals = self.report_errors(metadata, now);
            is_changed |= has_other_refusals && self.config.protocol == GroupProtocol::Consumer;
        }
        is_changed
    }

    fn select(&mut self, selection: Option<TopicSelection>, metadata: &mut Metadata) {
        // With a broker-side pattern, the coordinator assigns topics by id, so we need the metadata
        // of all topics to find their names.
        let is_pattern = !matches!(selection, None | Some(TopicSelection::Names(_)));
        metadata.set_topics(if is_pattern { MetadataTopics::All } else { MetadataTopics::Wanted });
        if is_pattern {
            metadata.request_update(RefreshReason::Requested);
        }
        self.selected_at = metadata.mark();

        self.presence = match selection {
            Some(TopicSelection::Names(_)) => TopicPresence::Unknown,
            _ => TopicPresence::Sufficient,
        };
        self.selection = selection;
        self.resolved_for = None;
        self.touch_at = Instant::ORIGIN;
        self.missing = MissingTopics::default();
        self.reported_missing.clear();
    }

    fn resolve(&self, metadata: &Metadata) -> Option<BTreeSet<Arc<str>>> {
        match self.selection.as_ref()? {
            TopicSelection::Names(names) => Some(names.clone()),
            TopicSelection::BrokerRegex(_) => Some(BTreeSet::new()),
            TopicSelection::Matching(filter) => {
                // A Metadata request from before the subscription may have been in flight, and its
                // response lacks most topics.
                let is_fresh = metadata.has_full_response_since(self.selected_at);
                let cluster = metadata.cluster();
                if !is_fresh || cluster.is_bootstrap() {
                    return None;
                }

                let wanted = cluster
                    .topics()
                    .filter(|topic| !(self.config.exclude_internal_topics && topic.is_internal));
                Some(
                    wanted
                        .filter(|topic| filter(&topic.name))
                        .map(|topic| Arc::clone(&topic.name))
                        .collect(),
                )
            }
        }
    }

    /// Metadata that says nothing about the topics leaves the last answer in place.
    fn update_presence(&mut self, metadata: &Metadata, now: Instant) {
        let Some(TopicSelection::Names(names)) = &self.selection else { return };
        let exists = |topic: &Arc<str>| metadata.cluster().topic(topic).is_some();
        let is_missing = |topic: &Arc<str>| {
            metadata.missing_topic_answered_at(topic, self.selected_at).is_some()
        };
        let were_missing = matches!(self.presence, TopicPresence::AllMissing { .. });

        if names.iter().any(exists) {
            self.presence = TopicPresence::Sufficient;
        } else if !were_missing && names.iter().all(is_missing) {
            let names = Vec::from_iter(names.iter().cloned()).join(", ").into();
            self.presence = TopicPresence::AllMissing { names, since: now };
        }
    }

    /// Reports topics that are refused or missing as errors of the member, because such topics have
    /// no assigned partition that could return the error. Returns whether the set of refused topics
    /// has changed.
    fn report_errors(&mut self, metadata: &mut Metadata, now: Instant) -> bool {
        let reported = std::mem::take(&mut self.refused);
        for (topic, code) in metadata.refused_topics() {
            if !self.names.contains(topic) || !metadata.is_answered_since(topic, self.selected_at) {
                continue;
            }

            self.refused.insert(Arc::clone(topic));
            if !reported.contains(topic) {
                self.channel.fail(errors::topic_refused(topic, code));
            }
        }

        // Request the refused topics again after the backoff, because an ACL may be added.
        self.refused.iter().for_each(|topic| metadata.add_topic(topic, now));
        self.names.iter().for_each(|topic| self.missing.check(topic, metadata, self.selected_at));

        // Report each missing topic only once. A poll returns errors before records, so an error
        // after every refresh could starve the other topics.
        self.reported_missing
            .retain(|topic| self.names.contains(topic) && metadata.is_topic_missing(topic));
        for topic in self.missing.take_expired(self.config.consumer.missing_topic_timeout, metadata)
        {
            if self.reported_missing.insert(Arc::clone(&topic)) {
                self.channel
                    .fail(errors::topic_refused(&topic, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION));
            }
        }

        if self.config.protocol == GroupProtocol::Consumer
            && let Some(error) = self.topic_ids.check(metadata)
        {
            self.channel.fail(error);
        }

        reported != self.refused
    }

    /// Keeps named topics in the metadata, even if this member reads none of their partitions. This
    /// is done periodically, and the result is false if it is not due yet.
    pub(super) fn touch(&mut self, metadata: &mut Metadata, now: Instant) -> bool {
        if now < self.touch_at {
            return false;
        }

        self.touch_at =
            now + (self.config.consumer.client.metadata_max_idle / 2).max(Duration::from_secs(1));
        if let Some(TopicSelection::Names(names)) = &self.selection {
            names.iter().for_each(|topic| metadata.add_topic(topic, now));
        }
        true
    }

    /// When [`touch`](Self::touch) is due.
    pub(super) fn touch_at(&self) -> Instant {
        self.touch_at
    }
}
