//! The client's metadata of the cluster, and the decisions when to refresh it.
//!
//! [`Metadata`] belongs to the driver, [`MetadataHandle`] is for callers, and [`MetadataUpdater`]
//! sends the requests (Kafka: `Metadata`, `ProducerMetadata`,
//! `NetworkClient.DefaultMetadataUpdater`).

mod answers;
mod merge;
mod new_topic_ids;
mod rebootstrap;
mod refresh;
mod refresh_schedule;
mod stale_metadata_guard;
#[cfg(test)]
mod tests;
mod updater;
mod view;
mod wait;
mod wanted_topics;

use std::sync::Arc;
use std::time::Duration;

use milena_protocol::ErrorCode;
use milena_protocol::messages::{MetadataRequest, MetadataRequestTopic, MetadataResponse};

pub use answers::RequestMark;
pub use merge::MetadataChange;
pub use refresh::{PlannedRequest, RefreshReason, RefreshReport};
pub use updater::MetadataUpdater;
pub use view::{MetadataHandle, MetadataView};
pub use wait::{AuthenticationWatch, MetadataError, MetadataWait, check_topic_name};

use self::answers::TopicAnswers;
use self::merge::Merge;
use self::new_topic_ids::NewTopicIds;
use self::rebootstrap::BootstrapList;
use self::refresh_schedule::RefreshSchedule;
use self::stale_metadata_guard::{ResponseSource, StaleMetadataGuard};
use self::view::{AuthenticationFailures, Shared, Urgency};
use self::wanted_topics::WantedTopics;
use crate::authentication::{AuthenticationFailure, LoginRefusal};
use crate::cluster::{Cluster, Node, TopicPartition};
use crate::config::ClientConfig;
use crate::engine::DRIVER_LOST;
use crate::invariant::bug;
use crate::network::NodeId;
use crate::signal::Signal;
use crate::time::Instant;

/// The minimum of metadata.max.idle.ms, as in Kafka. A use is recorded only once per second, so
/// less would expire a busy topic.
const MAX_IDLE_MIN: Duration = Duration::from_secs(5);

/// The topics that a client requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum MetadataTopics {
    /// The topics that callers use. They expire after metadata.max.idle.ms.
    #[default]
    Wanted,
    /// All topics of the cluster.
    All,
}

/// The result of a metadata response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UpdateOutcome {
    /// The metadata was updated.
    Updated,
    /// The response could not be used. The old metadata stays.
    Failed,
    /// The broker has returned REBOOTSTRAP_REQUIRED: all known brokers are the wrong ones
    /// (KIP-1102).
    RebootstrapRequired,
    /// The response is from another cluster. The old metadata stays.
    OtherCluster,
}

/// The driver's side of the metadata: the current state, the requested topics, and the schedule of
/// refreshes.
#[derive(Debug)]
pub struct Metadata {
    shared: Arc<Shared>,
    /// The state that callers see after the next `publish`.
    view: MetadataView,
    /// Whether `view` differs from the published one.
    unpublished: bool,
    /// The changes since [`take_change`](Self::take_change).
    change: MetadataChange,
    /// The kind of topics to request.
    topics: MetadataTopics,
    wanted: WantedTopics,
    allow_auto_create: bool,
    max_idle: Duration,
    /// The schedule of refreshes.
    refresh: RefreshSchedule,
    /// Which brokers and responses to believe.
    guard: StaleMetadataGuard,
    /// The addresses for a rebootstrap.
    bootstrap: BootstrapList,
    new_ids: NewTopicIds,
}

impl Metadata {
    /// Creates metadata that contains only bootstrap.servers. A refresh is due immediately.
    pub fn new(config: &ClientConfig, signal: Arc<Signal>, seed: u64, now: Instant) -> Self {
        let bootstrap = BootstrapList::new(config, now);
        let view = MetadataView {
            cluster: Arc::new(bootstrap.cluster()),
            version: 0,
            updated_at: now,
            topic_errors: Arc::default(),
            fatal: None,
            last_failure: None,
            connection_failures: Arc::default(),
            closed: false,
            authentication: AuthenticationFailures::default(),
            answers: TopicAnswers::default(),
        };
        Self {
            shared: Arc::new(Shared::new(view.clone(), signal)),
            view,
            unpublished: false,
            change: MetadataChange::default(),
            topics: MetadataTopics::Wanted,
            wanted: WantedTopics::default(),
            allow_auto_create: config.allow_auto_create_topics.unwrap_or(true),
            max_idle: config.metadata_max_idle.max(MAX_IDLE_MIN),
            refresh: RefreshSchedule::new(config, seed, now),
            guard: StaleMetadataGuard::default(),
            bootstrap,
            new_ids: NewTopicIds::default(),
        }
    }

    /// The kind of topics that are requested.
    #[must_use]
    pub fn with_topics(mut self, topics: MetadataTopics) -> Self {
        self.topics = topics;
        self
    }

    /// Changes the requested topics. Returns false if nothing changes.
    pub(crate) fn set_topics(&mut self, topics: MetadataTopics) -> bool {
        std::mem::replace(&mut self.topics, topics) != topics
    }

    /// Returns the error of a topic in the last response, if it had one.
    pub(crate) fn topic_error(&self, topic: &str) -> Option<ErrorCode> {
        self.view.topic_errors.get(topic).copied()
    }

    /// Explains for a warning why a partition has no leader. `None` if its topic or the whole
    /// cluster is unavailable, because these have warnings of their own.
    pub(crate) fn missing_leader_cause(&self, partition: &TopicPartition) -> Option<&'static str> {
        if self.view.cluster.is_bootstrap() || self.topic_error(&partition.topic).is_some() {
            return None;
        }

        Some(match self.view.cluster.partition(&partition.topic, partition.partition) {
            Some(_) => "the partition has no leader",
            None => "the partition is not in the metadata",
        })
    }

    /// The handle for callers.
    pub fn handle(&self) -> MetadataHandle {
        MetadataHandle { shared: Arc::clone(&self.shared) }
    }

    /// The current state. Within a turn it may be newer than the published view.
    pub fn cluster(&self) -> &Arc<Cluster> {
        &self.view.cluster
    }

    /// Returns a mark that precedes all requests that are sent from now on. A manager takes one
    /// when it learns of a call, and then believes only the refusals since that mark.
    pub(crate) fn mark(&self) -> RequestMark {
        self.shared.mark()
    }

    /// Returns the topics that brokers refuse to describe, with the reason. The refusals may be
    /// old, so a caller must be told only of those that are
    /// [answered since](Self::is_answered_since) its call.
    pub(crate) fn refused_topics(&self) -> impl Iterator<Item = (&Arc<str>, ErrorCode)> {
        let cluster = &self.view.cluster;
        let denied = cluster.unauthorized_topics();
        let invalid = cluster.invalid_topics();

        let denied = denied.map(|topic| (topic, ErrorCode::TOPIC_AUTHORIZATION_FAILED));
        denied.chain(invalid.map(|topic| (topic, ErrorCode::INVALID_TOPIC_EXCEPTION)))
    }

    /// Whether the view's state of a topic is from a request that was sent after `mark`.
    pub(crate) fn is_answered_since(&self, topic: &str, mark: RequestMark) -> bool {
        self.view.answers.since(topic, mark).is_some()
    }

    /// Whether a request for all topics was sent after `mark`, and has been answered.
    pub(crate) fn has_full_response_since(&self, mark: RequestMark) -> bool {
        self.view.answers.has_full_response_since(mark)
    }

    /// Returns the topics that do not exist according to their last responses.
    pub(crate) fn missing_topics(&self) -> impl Iterator<Item = &Arc<str>> {
        self.view.topic_errors.keys().filter(|topic| self.is_topic_missing(topic))
    }

    /// Whether a topic does not exist according to its last responses, however old they are.
    pub(crate) fn is_topic_missing(&self, topic: &str) -> bool {
        self.missing_topic_answered_at(topic, RequestMark::default()).is_some()
    }

    /// The time of the topic's last response, if that says that the topic does not exist, and its
    /// request was sent after `mark`.
    pub(crate) fn missing_topic_answered_at(
        &self,
        topic: &str,
        mark: RequestMark,
    ) -> Option<Instant> {
        let answer = self.view.answers.since(topic, mark)?;
        let is_missing = self.topic_error(topic) == Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
        if is_missing { Some(answer.source.at) } else { None }
    }

    /// Whether a broker has reported another id for a topic, which the view does not have yet.
    pub(crate) fn may_be_recreated(&self, topic: &str) -> bool {
        self.guard.unconfirmed.former_ids.has_unconfirmed_id(topic)
    }

    /// Whether two responses in a row have had the id that the view has for this topic, from two
    /// brokers if possible (behaviour metadata_64).
    pub(crate) fn is_topic_id_confirmed(&self, topic: &str) -> bool {
        self.view.cluster.topic(topic).is_some_and(|topic| !topic.id.is_zero())
            && !self.new_ids.contains(topic)
    }

    /// The number of successful updates.
    pub fn version(&self) -> u64 {
        self.view.version
    }

    /// The changes since the last call. `None` if there are none.
    pub(crate) fn take_change(&mut self) -> Option<MetadataChange> {
        let change = std::mem::take(&mut self.change);
        if change.is_empty() { None } else { Some(change) }
    }

    /// Whether a refresh of all topics is needed or in progress.
    pub fn update_requested(&self) -> bool {
        self.refresh.is_needed()
    }

    /// Requests a refresh of all topics.
    pub fn request_update(&mut self, reason: RefreshReason) {
        if let RefreshReason::Stale(
            ErrorCode::UNKNOWN_TOPIC_ID
            | ErrorCode::INCONSISTENT_TOPIC_ID
            | ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
        ) = reason
        {
            self.guard.unconfirmed.former_ids.note_unknown_topic_error();
        }

        self.refresh.demand(reason);
    }

    /// Requests metadata for the topics that have an unresponsive leader, because they may have new
    /// leaders. The request skips the backoff, and is left out if another one is in flight. Returns
    /// false if no unresponsive broker leads a partition.
    pub(crate) fn ask_about_leaders(&mut self, is_unresponsive: impl Fn(NodeId) -> bool) -> bool {
        let mut has_unresponsive_leader = false;
        let cluster = Arc::clone(&self.view.cluster);

        for topic in cluster.topics() {
            let mut leaders = topic.partitions.iter().filter_map(|partition| partition.leader);
            let Some(leader) = leaders.find(|leader| is_unresponsive(*leader)) else { continue };
            has_unresponsive_leader = true;
            if self.refresh.is_in_flight() {
                break;
            }

            let reason = RefreshReason::Unresponsive(leader);
            match self.topics {
                MetadataTopics::Wanted => {
                    self.wanted.ask_at_once(&topic.name, self.refresh.next_version(), reason);
                }
                MetadataTopics::All => {
                    self.request_update(reason);
                    self.refresh.skip_backoff(Instant::ORIGIN);
                    break;
                }
            }
        }

        has_unresponsive_leader
    }

    /// Renews a topic's expiry. Requests the topic immediately if it is new, and after the backoff
    /// if it is still unknown.
    ///
    /// With allow.auto.create.topics, the request may create the topic. So call this only while a
    /// record or a call waits for it.
    pub fn add_topic(&mut self, topic: &Arc<str>, now: Instant) {
        // The public calls refuse such a name. If one were wanted all the same, no request for all
        // topics could be encoded any more.
        if check_topic_name(topic).is_err() {
            return;
        }

        if self.allow_auto_create {
            self.wanted.allow_creation(topic);
        }

        let version = self.refresh.next_version();
        if self.wanted.add(topic, version, now) {
            self.refresh.note_new_topic();
        } else {
            self.wanted.ask_again(topic, version, RefreshReason::Missing);
        }
    }

    /// Handles the requests of callers. Called in each turn before
    /// [`next_update_at`](Self::next_update_at).
    pub fn poll(&mut self, now: Instant) {
        let mail = self.shared.take_mail();
        for (topic, urgency) in &mail.topics {
            if *urgency == Urgency::AtOnce {
                let version = self.refresh.next_version();
                self.wanted.ask_at_once(topic, version, RefreshReason::Requested);
            }
            self.add_topic(topic, now);
        }

        self.guard.stale_source = mail.stale_source.or(self.guard.stale_source);
        if let Some(reason) = mail.update {
            self.request_update(reason);
        }
    }

    /// When the next request is due, possibly in the past. [`Instant::FAR_FUTURE`] while the client
    /// must first wait for the response to a request in flight.
    pub fn next_update_at(&self) -> Instant {
        if self.view.closed { Instant::FAR_FUTURE } else { self.refresh.next_at(&self.wanted) }
    }

    /// Takes the request that is due. It counts as in progress until its response or failure is
    /// handled.
    pub fn next_request(&mut self, now: Instant) -> Option<PlannedRequest> {
        if now < self.next_update_at() {
            return None;
        }

        if self.wanted.has_creations() && !self.refresh.is_partial_in_flight() {
            let names = self.wanted.take_creations();
            return Some(self.begin_partial(names, RefreshReason::Missing, now));
        }

        if self.refresh.begin_full(now) {
            return Some(self.plan_full(now));
        }
        self.plan_partial(now)
    }

    fn plan_full(&mut self, now: Instant) -> PlannedRequest {
        self.wanted.expire(self.max_idle, now);

        let names: Vec<Arc<str>> = self.wanted.names().cloned().collect();
        let reason = self.refresh.reason();
        self.wanted.mark_in_flight(&names);

        let names = match self.topics {
            MetadataTopics::Wanted => Some(names),
            MetadataTopics::All => None,
        };
        let is_partial = false;
        let planned = self.plan_request(names, is_partial, reason, now);
        PlannedRequest { expects_change: self.refresh.take_expects_change(), ..planned }
    }

    fn plan_partial(&mut self, now: Instant) -> Option<PlannedRequest> {
        // A request reports only one reason. Prefer `NewTopic`, because a new topic is why the
        // request is sent without backoff.
        let has_fresh = self.wanted.has_fresh();
        let reasons = self.wanted.topics_to_request().map(|(_, reason)| reason);
        let reason =
            reasons.max_by_key(|reason| has_fresh && *reason == RefreshReason::NewTopic)?;
        let names: Vec<Arc<str>> =
            self.wanted.topics_to_request().map(|(name, _)| Arc::clone(name)).collect();

        // Only an unresponsive leader gives reason to expect a change. If a topic or leader is
        // still missing, the response itself shows that.
        let expects_change = self
            .wanted
            .topics_to_request()
            .any(|(_, reason)| matches!(reason, RefreshReason::Unresponsive(_)));

        Some(PlannedRequest { expects_change, ..self.begin_partial(names, reason, now) })
    }

    fn begin_partial(
        &mut self,
        names: Vec<Arc<str>>,
        reason: RefreshReason,
        now: Instant,
    ) -> PlannedRequest {
        self.wanted.mark_in_flight(&names);
        self.refresh.begin_partial();
        let is_partial = true;
        self.plan_request(Some(names), is_partial, reason, now)
    }

    fn plan_request(
        &self,
        names: Option<Vec<Arc<str>>>,
        partial: bool,
        reason: RefreshReason,
        now: Instant,
    ) -> PlannedRequest {
        let topic = |name: &Arc<str>| MetadataRequestTopic {
            name: Some((**name).into()),
            ..Default::default()
        };
        let request = MetadataRequest {
            topics: names.as_ref().map(|names| names.iter().map(topic).collect()),
            allow_auto_topic_creation: self.allow_auto_create
                && self.wanted.may_create(names.as_deref().unwrap_or_default()),
            ..Default::default()
        };

        let request_version = self.refresh.version();
        PlannedRequest {
            request,
            request_version,
            partial,
            reason,
            topics: names,
            planned_at: now,
            broker: None,
            mark: self.shared.count_request(),
            node: None,
            expects_change: false,
            is_creation_allowed: self.allow_auto_create,
            span: tracing::info_span!(parent: None, "metadata_refresh", %reason, partial),
        }
    }

    /// Handles a metadata response.
    pub fn handle_response(
        &mut self,
        planned: &PlannedRequest,
        response: &MetadataResponse,
        api_version: i16,
        now: Instant,
    ) -> UpdateOutcome {
        if response.error_code == ErrorCode::REBOOTSTRAP_REQUIRED {
            self.handle_failure(
                planned,
                "the broker requires a rebootstrap (REBOOTSTRAP_REQUIRED)",
                now,
            );
            return UpdateOutcome::RebootstrapRequired;
        }

        if !response.error_code.is_ok() {
            let text = format!(
                "metadata answered {}: {}",
                response.error_code,
                response.error_code.message()
            );
            self.handle_failure(planned, &text, now);
            return UpdateOutcome::Failed;
        }

        if !response.brokers.iter().any(|broker| u16::try_from(broker.port).is_ok()) {
            self.handle_failure(planned, "the metadata response contains no brokers", now);
            return UpdateOutcome::Failed;
        }

        if let Err(text) = self.check_cluster_id(response.cluster_id.as_deref(), now) {
            self.handle_failure(planned, &text, now);
            return UpdateOutcome::OtherCluster;
        }

        self.record_success(planned, now);
        self.apply_response(planned, response, api_version, now);
        tracing::trace!(version = self.version(), "updated the metadata");
        self.publish();
        self.report(planned, None, now);
        UpdateOutcome::Updated
    }

    /// Merges a usable response into the view, and plans the requests that must follow it.
    fn apply_response(
        &mut self,
        planned: &PlannedRequest,
        response: &MetadataResponse,
        api_version: i16,
        now: Instant,
    ) {
        // Take the larger count: during a rebootstrap only the response lists the brokers, while a
        // stale response may lack some.
        let known_brokers = self.view.cluster.nodes().filter(|node| node.id >= 0).count();
        let brokers = known_brokers.max(response.brokers.len());
        let source = ResponseSource { node: planned.node, brokers, at: now };

        let wanted = match self.topics {
            MetadataTopics::Wanted => Some(&self.wanted),
            MetadataTopics::All => None,
        };
        let merge = Merge {
            wanted,
            unconfirmed: &mut self.guard.unconfirmed,
            old: &self.view.cluster,
            old_errors: &self.view.topic_errors,
            old_answers: &self.view.answers,
            request: planned.mark,
            source,
            api_version,
            partial: planned.partial,
        };
        let merged = merge.run(response);
        let has_unconfirmed_changes = merged.has_unconfirmed_changes();

        self.wanted.plan_creations(planned.topics.as_deref().unwrap_or_default(), |topic| {
            !planned.request.allow_auto_topic_creation
                && merged.topic_errors.get(topic) == Some(&ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)
        });

        self.new_ids.note_response(response, &self.view.cluster, &merged.cluster, source);
        self.view.cluster = Arc::new(merged.cluster);
        self.change.add(merged.change);
        self.view.topic_errors = Arc::new(merged.topic_errors);
        self.view.answers = merged.answers;

        let version = self.refresh.next_version();
        for (topic, reason) in &merged.ask_again {
            match self.topics {
                MetadataTopics::Wanted => self.wanted.ask_again(topic, version, *reason),
                MetadataTopics::All => self.request_update(*reason),
            }
        }

        // A lookup that has found its topic is no failed attempt, even if nothing has changed. A
        // program that looks often would otherwise delay the refresh after the next failover.
        let is_lookup = planned.partial && planned.reason == RefreshReason::Requested;
        if !is_lookup || !merged.ask_again.is_empty() {
            let lacks_topic =
                merged.ask_again.iter().any(|(topic, _)| self.view.cluster.topic(topic).is_none());
            self.refresh.start_backoff_after_response(merged.progress, lacks_topic, now);
        }

        // A broker may lag behind if it contradicts the view, or if it lacks a change that we
        // expect. Then the next request should go to another one.
        let expects_change = planned.expects_change || !merged.ask_again.is_empty();
        let lacks_expected_change = expects_change && self.refresh.is_without_progress();
        if brokers > 1 && (has_unconfirmed_changes || lacks_expected_change) {
            self.guard.stale_source = planned.node;
        }
    }

    /// Stores which node has sent the last response.
    pub(crate) fn record_response_from(&mut self, node: NodeId) {
        self.guard.note_response(node, &self.view.cluster, self.view.version);
    }

    /// The node whose response has shown the client its cluster.
    pub(crate) fn first_source(&self) -> Option<NodeId> {
        self.guard.first_source
    }

    /// Whether a broker other than `node` has responded since this version.
    pub(crate) fn has_response_from_another(&self, node: NodeId, version: u64) -> bool {
        self.guard.has_heard_another(node, version)
    }

    /// Marks a node whose information about its own role may be wrong, and requests a refresh from
    /// another node.
    pub(crate) fn ask_another_broker(&mut self, node: NodeId, reason: RefreshReason) {
        self.guard.stale_source = Some(node);
        self.request_update(reason);
    }

    /// Takes the node that should not be asked next, if there is one.
    fn take_stale_source(&mut self) -> Option<NodeId> {
        self.guard.stale_source.take()
    }

    fn record_success(&mut self, planned: &PlannedRequest, now: Instant) {
        if let Some(topics) = &planned.topics {
            self.wanted.answered(topics, planned.request_version);
        }
        self.refresh.note_success(planned, now);
        self.bootstrap.other_cluster = None;

        let view = &mut self.view;
        view.version += 1;
        view.updated_at = now;
        view.fatal = None;
        view.last_failure = None;
        view.connection_failures = Arc::default();
    }

    /// Handles a request without a usable response.
    pub fn handle_failure(&mut self, planned: &PlannedRequest, text: &str, now: Instant) {
        if let Some(topics) = &planned.topics {
            self.wanted.failed(topics);
        }
        self.refresh.note_failure(planned);

        let text: Arc<str> = match &planned.broker {
            Some(broker) if !text.contains(&**broker) => format!("{broker}: {text}").into(),
            _ => text.into(),
        };
        self.set_last_failure(Arc::clone(&text));

        self.refresh.start_backoff(now);
        self.publish();
        self.report(planned, Some(text), now);
    }

    /// Allows the next request without backoff, because another broker is available.
    pub(crate) fn retry_at_once(&mut self, now: Instant) {
        self.refresh.skip_backoff(now);
    }

    /// The last failure to connect or to refresh. `None` after a success.
    pub(crate) fn last_failure(&self) -> Option<&Arc<str>> {
        self.view.last_failure.as_ref()
    }

    /// Stores the last failure. If a bootstrap address leads to a different cluster, that is
    /// reported instead, because it is the more useful explanation.
    fn set_last_failure(&mut self, text: Arc<str>) {
        self.view.last_failure = Some(self.bootstrap.other_cluster.clone().unwrap_or(text));
    }

    /// Stores a connection error. Calls that time out return it as the cause, if there is no better
    /// one.
    pub fn note_connection_failure(&mut self, address: &Arc<str>, text: &str) {
        let text: Arc<str> = text.into();
        Arc::make_mut(&mut self.view.connection_failures)
            .insert(Arc::clone(address), Arc::clone(&text));
        self.set_last_failure(text);
        self.publish();
    }

    /// Stores the silence of a broker as the last failure, unless a connection error is already
    /// known for its address. Silence does not count as a failed connection, because a login can
    /// take a while.
    fn note_silence(&mut self, advertised_address: &str, address: &str) {
        if !self.view.connection_failures.contains_key(advertised_address) {
            // The text has no duration: it is read much later, when a wait ends, and that error has
            // its own duration.
            self.set_last_failure(format!("{address} does not answer").into());
            self.publish();
        }
    }

    /// Ends the current waits, because no broker accepts the client.
    pub(crate) fn fail_authentication(&mut self, failure: AuthenticationFailure) {
        self.view.authentication.count += 1;
        self.view.authentication.last = Some(failure);
        self.publish();
    }

    /// Stores the cause of a login outage, and ends the current waits if it is overdue (behaviour
    /// security_70).
    pub(crate) fn note_login_refusal(&mut self, refusal: LoginRefusal) {
        self.view.authentication.outage = Some(refusal.failure.clone());
        if refusal.is_overdue {
            self.fail_authentication(refusal.failure);
        } else {
            self.publish();
        }
    }

    /// Removes the authentication failure, because a broker has accepted the client.
    pub(crate) fn clear_authentication_failure(&mut self) {
        let failure = self.view.authentication.last.take();
        let outage = self.view.authentication.outage.take();
        if failure.is_some() || outage.is_some() {
            self.publish();
        }
    }

    /// Ends all waits with an error that a retry cannot solve. A later success clears the error.
    pub fn fail_fatally(&mut self, text: &str) {
        self.view.fatal = Some(text.into());
        self.publish();
    }

    fn report(&self, planned: &PlannedRequest, error: Option<Arc<str>>, now: Instant) {
        let broker = planned.broker.as_deref();
        tracing::debug!(
            parent: &planned.span,
            broker,
            error = error.as_deref(),
            "the metadata refresh has ended"
        );

        let asked: &[Arc<str>] = match &planned.topics {
            Some(topics) if error.is_none() => topics,
            _ => &[],
        };
        let missing = asked.iter().filter(|topic| self.view.cluster.topic(topic).is_none());
        self.shared.report(RefreshReport {
            missing_topics: missing.cloned().collect(),
            reason: planned.reason,
            partial: planned.partial,
            topics: planned.topics.clone(),
            broker: planned.broker.clone(),
            took: now - planned.planned_at,
            version: self.view.version,
            error,
            ended_at: now,
        });
    }

    /// Ends all waits, and sends no more requests.
    pub fn close(&mut self) {
        self.view.closed = true;
        self.publish();
    }

    /// Shows the current state to callers.
    fn publish(&mut self) {
        self.unpublished = false;
        self.shared.publish(self.view.clone());
    }
}

impl Drop for Metadata {
    /// Ends all waits, because there will be no more updates.
    fn drop(&mut self) {
        if !self.view.closed {
            self.view.fatal = Some(DRIVER_LOST.into());
            self.close();
        }
    }
}

/// The new leader in a produce or fetch error (KIP-951).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaderHint {
    /// The new leader. −1 if the broker does not know it.
    pub leader_id: NodeId,
    /// The new leader epoch. −1 if the broker does not know it.
    pub leader_epoch: i32,
}

/// Leader changes that are found outside of metadata responses (behaviours metadata_06,
/// metadata_07).
impl Metadata {
    /// Applies a leader hint if it has a newer epoch, and the partition and the node are known.
    /// `nodes` are the endpoints in the same response. Returns true if the partition has a new
    /// leader, so that its batches need no metadata refresh.
    ///
    /// Callers get the change after [`publish_changes`](Self::publish_changes).
    pub fn apply_leader_hint(
        &mut self,
        topic: &str,
        partition: i32,
        hint: LeaderHint,
        nodes: &[Node],
    ) -> bool {
        let Some(known) = self.view.cluster.partition(topic, partition) else { return false };
        let is_newer = hint.leader_epoch >= 0
            && known.leader_epoch.is_none_or(|epoch| hint.leader_epoch > epoch);
        let endpoint = nodes.iter().find(|node| node.id == hint.leader_id);
        let has_address = endpoint.is_some() || self.view.cluster.node(hint.leader_id).is_some();
        if !is_newer || !has_address {
            return false;
        }

        let cluster = Arc::make_mut(&mut self.view.cluster);
        // The endpoint in this response is newer than the one in the metadata.
        if let Some(node) = endpoint {
            let same = |known: &Arc<Node>| known.host == node.host && known.port == node.port;
            if !cluster.node(node.id).is_some_and(same) {
                cluster.insert_node(Arc::new(node.clone()));
                self.change.nodes_changed = true;
            }
        }

        set_leader(cluster, topic, partition, Some(hint.leader_id), hint.leader_epoch);
        self.change.add_topic(topic);
        self.unpublished = true;
        true
    }

    /// Handles a leader epoch from a response other than Metadata. If the epoch is newer than the
    /// cached one, the cached leader is outdated. The function then removes that leader, requests a
    /// refresh, and returns true.
    pub fn last_seen_epoch_newer(&mut self, topic: &str, partition: i32, epoch: i32) -> bool {
        let known =
            self.view.cluster.partition(topic, partition).and_then(|known| known.leader_epoch);
        if known.is_none_or(|known| epoch <= known) {
            return false;
        }

        set_leader(Arc::make_mut(&mut self.view.cluster), topic, partition, None, epoch);
        self.change.add_topic(topic);
        self.unpublished = true;
        self.request_update(RefreshReason::NewerEpoch);
        true
    }

    /// Publishes the changes of leader hints to the callers. The updater calls it in each turn.
    pub fn publish_changes(&mut self) {
        if self.unpublished {
            self.publish();
        }
    }
}

fn set_leader(
    cluster: &mut Cluster,
    topic: &str,
    partition: i32,
    leader: Option<NodeId>,
    epoch: i32,
) {
    match cluster.topic_mut(topic) {
        Some(topic) => topic.set_leader(partition, leader, epoch),
        None => bug!("topic `{topic}` gets a leader, but is not known"),
    }
}
