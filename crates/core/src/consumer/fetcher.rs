//! [`Fetcher`]: keeps one Fetch request in flight to each leader of an assigned partition. Kafka:
//! `FetchRequestManager`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use milena_protocol::messages::fetch_response::{NodeEndpoint, PartitionData};
use milena_protocol::messages::{FetchRequest, FetchResponse};
use milena_protocol::{ErrorCode, Uuid, VersionRange};

use super::consumer_handle::CLOSE_TIMEOUT;
use super::fetch_metrics::FetchTotals;
use super::fetch_session_handler::{FetchSessionHandler, PartitionFetch};
use super::fetched_batches::SharedResponse;
use super::missing_topics::MissingTopics;
use super::offset_query::is_retriable_failure;
use super::{
    ConsumerConfig, ConsumerState, FetchState, FetchedBatches, IsolationLevel, ResetReason,
    TopicIdChange, errors,
};
use crate::client::{Completion, RequestManager, Turn};
use crate::cluster::{Node, NodeId, PartitionInfo, TopicPartition};
use crate::error::Error;
use crate::invariant::bug;
use crate::metadata::{LeaderHint, MetadataChange, RefreshReason};
use crate::metrics::Traffic;
use crate::network::{
    ClientRequest, FetchBounds, FetchSample, Lane, NodeStateChange, PARTITION_FETCH_BYTES,
    RequestFailure, RequestToken, StateChange,
};
use crate::time::Instant;
use crate::warnings::{Activity, FailureStreak};

/// The minimum wait time of a fetch that omits a partition because that partition's reader is
/// behind.
const WAIT_MIN: Duration = Duration::from_millis(2);

/// After this many consecutive fetches without a response, a warning names their size as a possible
/// cause.
const SIZE_ADVICE_AFTER_FAILURES: u32 = 6;
const SIZE_ADVICE: &str = "; fetches keep failing even at a smaller size: check whether a proxy \
    closes connections that carry a large batch";

/// Sends fetches to the leaders of the assigned partitions, and puts the records into the
/// [`FetchBuffer`](super::FetchBuffer).
#[derive(Debug)]
pub(super) struct Fetcher {
    config: Arc<ConsumerConfig>,
    nodes: BTreeMap<NodeId, NodeFetch>,
    /// The broker whose fetch session contains the partition.
    placed: BTreeMap<TopicPartition, NodeId>,
    missing_topics: MissingTopics,
    /// When to mark the topics as used again. Otherwise the metadata would drop them.
    touch_topics_at: Instant,
    /// Until this time, fetches do not contain client.rack. Otherwise the leader would name the
    /// unresponsive follower again.
    name_rack_at: Instant,
    /// The version of the metadata whose topic errors were reported.
    metadata_version: u64,
    /// The number of responses so far.
    responses: u64,
    /// When the close stops waiting for the brokers. None before the close.
    close_at: Option<Instant>,
}

/// The state of fetching from one broker.
#[derive(Debug, Default)]
struct NodeFetch {
    session: FetchSessionHandler,
    in_flight: Option<FetchInFlight>,
    /// The request that closes the session.
    closing: Option<RequestToken>,
    /// The number of consecutive fetches that have failed.
    failures: u32,
    streak: FailureStreak,
    retry_at: Instant,
    /// When a partition last left the session because its reader was behind.
    reader_behind_at: Option<Instant>,
    /// The partitions of the next fetch that have not appeared in any response since their
    /// assignment or seek.
    unreported: BTreeSet<TopicPartition>,
    /// Like `unreported`, but for the in-flight fetch if that is incremental.
    unreported_in_flight: BTreeSet<TopicPartition>,
}

#[derive(Clone, Copy, Debug)]
struct FetchInFlight {
    token: RequestToken,
    sent_at: Instant,
    /// Whether this fetch is so large that it should be abandoned and replaced by a smaller one if
    /// the link slows down.
    is_replaceable: bool,
}

/// The broker from which a partition is fetched, and the parameters of the fetch.
#[derive(Clone, Copy, Debug)]
struct FetchTarget {
    node: NodeId,
    fetch: PartitionFetch,
}

/// A fetch that has failed as a whole, and will be retried.
struct FailedFetch {
    error: Error,
    /// Whether the error concerns only the session, so that a new one is likely to succeed.
    is_session_lost: bool,
    /// Whether no response has arrived.
    is_unanswered: bool,
}

impl Fetcher {
    pub(super) fn new(config: &Arc<ConsumerConfig>) -> Self {
        Self {
            config: Arc::clone(config),
            nodes: BTreeMap::new(),
            placed: BTreeMap::new(),
            missing_topics: MissingTopics::default(),
            touch_topics_at: Instant::ORIGIN,
            name_rack_at: Instant::ORIGIN,
            metadata_version: 0,
            responses: 0,
            close_at: None,
        }
    }

    /// Adds a partition to the session of the broker from which it can be fetched now, and removes
    /// it from any other session.
    fn place(&mut self, partition: TopicPartition, turn: &mut Turn<'_, ConsumerState>) {
        if turn.state.subscription.get(&partition).is_some() {
            self.leave_deleted_log(&partition, turn);
        } else {
            turn.client.network.metrics().lock().remove_partition(&partition);
        }
        connect_early(&partition, turn);

        let mut target = target_of(&partition, turn);
        if let Some(FetchTarget { node, .. }) = target
            && turn.state.buffer.is_behind(&partition, node)
        {
            self.nodes.entry(node).or_default().reader_behind_at = Some(turn.now);
            target = None;
        }

        if let Some(&before) = self.placed.get(&partition)
            && target.map(|target| target.node) != Some(before)
            && let Some(node) = self.nodes.get_mut(&before)
        {
            node.session.remove(&partition);
            node.unreported.remove(&partition);
        }

        let Some(FetchTarget { node, fetch }) = target else {
            self.placed.remove(&partition);
            return;
        };
        let NodeFetch { session, unreported, .. } = self.nodes.entry(node).or_default();
        session.insert(&partition, fetch);
        if is_unreported(&partition, turn) {
            unreported.insert(partition.clone());
        }
        self.placed.insert(partition, node);
    }

    /// Finds a new position if the topic was deleted and recreated, because the present one may
    /// belong to the old log.
    fn leave_deleted_log(&self, partition: &TopicPartition, turn: &mut Turn<'_, ConsumerState>) {
        let Some(known) = turn.state.subscription.get(partition) else { return };
        let topic_id = known.wanted_topic_id(&partition.topic, turn.client.metadata.cluster());
        if known.topic_id.is_zero() {
            turn.state.buffer.note_topic_id(known.id, partition, topic_id);
        }

        match turn.state.subscription.update_topic_id(partition, topic_id) {
            TopicIdChange::Harmless => {}
            TopicIdChange::StartDiscarded => turn.state.discard_start(partition),
            TopicIdChange::PositionLost if self.config.reset_lookup().is_some() => {
                turn.state.subscription.await_reset(partition, ResetReason::TopicRecreated);
            }
            TopicIdChange::PositionLost => {
                turn.state.fail(partition, errors::topic_recreated(partition));
            }
        }
        turn.poll_again |= turn.state.subscription.has_unpositioned();
    }

    /// Sends a fetch to a broker if none is in flight and there is room for the response. Returns
    /// when to call this again, if no event comes before.
    fn fetch(&mut self, id: NodeId, turn: &mut Turn<'_, ConsumerState>) -> Instant {
        let brokers = self.nodes.len();
        let Some(node) = self.nodes.get_mut(&id) else {
            bug!("broker {id} has no fetch session");
            return Instant::FAR_FUTURE;
        };
        let lane = (id, Lane::Fetch);

        if node.in_flight.is_some_and(|fetch| fetch.is_replaceable) {
            return turn.client.network.abandon_slow_response(lane, turn.now);
        }
        if node.in_flight.is_some() || node.session.is_empty() {
            return Instant::FAR_FUTURE;
        }
        if turn.now < node.retry_at {
            return node.retry_at;
        }

        // If the buffer is full, no timer is needed: the application wakes the driver when it has
        // read enough.
        let Some(room) = turn.state.buffer.room(id, brokers) else { return Instant::FAR_FUTURE };
        if !turn.client.network.ready(lane, turn.now) {
            return turn.client.network.poll_delay(lane, turn.now);
        }
        if !turn.client.network.can_send(lane, turn.now) {
            return Instant::FAR_FUTURE;
        }

        let rack = if turn.now >= self.name_rack_at { self.config.rack.as_str() } else { "" };
        node.send_fetch(id, room, rack, &self.config, turn);
        Instant::FAR_FUTURE
    }

    /// Reports the topics that brokers refuse to describe, and those that have been missing for too
    /// long. Their partitions have no leader, so they get no error from a fetch.
    fn report_topic_errors(&mut self, turn: &mut Turn<'_, ConsumerState>) {
        let metadata = &turn.client.metadata;
        let state = &mut *turn.state;
        let version = metadata.version();
        if std::mem::replace(&mut self.metadata_version, version) == version {
            return;
        }

        for (topic, code) in metadata.refused_topics() {
            for (partition, _) in state.subscription.answered_partitions_of(topic, metadata) {
                state.report(&partition, errors::partition_refused(&partition, code));
            }
        }

        for topic in metadata.missing_topics() {
            for (_, started_at) in state.subscription.answered_partitions_of(topic, metadata) {
                self.missing_topics.check(topic, metadata, started_at);
            }
        }
        for topic in self.missing_topics.take_expired(self.config.missing_topic_timeout, metadata) {
            for (partition, _) in state.subscription.answered_partitions_of(&topic, metadata) {
                state.fail(&partition, errors::topic_deleted(&partition));
            }
        }
    }

    /// Marks the topics as used, so that the metadata keeps them even if there are no new records.
    fn touch_topics(&mut self, turn: &Turn<'_, ConsumerState>) {
        if turn.now < self.touch_topics_at {
            return;
        }

        let interval = (self.config.client.metadata_max_idle / 2).max(Duration::from_secs(1));
        self.touch_topics_at = turn.now + interval;

        let mut last = None;
        // The partitions are sorted by topic, so each topic is looked up once.
        for TopicPartition { topic, .. } in turn.state.subscription.partitions() {
            if last.replace(topic) != Some(topic)
                && let Some(known) = turn.client.metadata.cluster().topic(topic)
            {
                known.touch(turn.now);
            }
        }
    }

    /// Reads from the follower that a leader has named, if it can be reached. Otherwise fetches do
    /// not contain client.rack for a while, so that the leader does not name it again.
    fn read_from_follower(
        &mut self,
        partition: &TopicPartition,
        follower: NodeId,
        turn: &mut Turn<'_, ConsumerState>,
    ) {
        // Stay with the follower for at least two long polls: the one in flight and the next.
        // Otherwise we might never get records, because a response that arrives after we have
        // returned to the leader is dropped.
        let two_fetches = (self.config.fetch_max_wait + self.config.client.request_timeout) * 2;
        let valid_until = turn.now + self.config.client.metadata_max_age.max(two_fetches);

        let info = turn.client.metadata.cluster().partition(&partition.topic, partition.partition);
        if is_online(info, follower) && !turn.client.network.is_unresponsive(follower) {
            turn.state.subscription.read_from_follower(partition, follower, valid_until);
        } else {
            self.name_rack_at = valid_until;
        }
    }

    fn handle_response(
        &mut self,
        shared: SharedResponse,
        response: FetchResponse,
        took: Duration,
        turn: &mut Turn<'_, ConsumerState>,
    ) {
        let id = shared.node;
        let endpoints: Vec<Node> =
            response.node_endpoints.into_iter().filter_map(node_of).collect();
        let mut totals = FetchTotals::default();
        let mut sample = FetchSample::default();
        let is_distant = turn.client.network.sizes((id, Lane::Fetch)).is_distant();

        for topic in response.responses {
            for mut data in topic.partitions {
                // With read_committed, the readable part of the log ends at the last stable offset.
                let reads_committed = self.config.isolation_level == IsolationLevel::ReadCommitted;
                if reads_committed && data.last_stable_offset >= 0 {
                    data.high_watermark = data.last_stable_offset;
                }

                let Some(node) = self.nodes.get(&id) else { continue };
                let requested =
                    node.session.requested(&topic.topic, topic.topic_id, data.partition_index);
                let Some((partition, offset)) = requested else { continue };
                // If the response contains a partition twice, ignore the second one.
                if !is_fetching_at(&partition, offset, turn) {
                    continue;
                }
                turn.state.subscription.mark_reported(&partition);

                if data.error_code.is_ok() && data.preferred_read_replica >= 0 {
                    self.read_from_follower(&partition, data.preferred_read_replica, turn);
                    continue;
                }

                if let Some(records) = &data.records
                    && !records.is_empty()
                {
                    sample.add(records);
                    if is_distant && !sample.was_awaited {
                        sample.was_awaited = turn.state.buffer.is_awaited(&partition);
                    }
                }
                handle_partition(
                    shared,
                    &partition,
                    topic.topic_id,
                    data,
                    &endpoints,
                    &mut totals,
                    turn,
                );
            }
        }
        turn.client.network.note_fetched_records(id, sample, took);

        if let Some(node) = self.nodes.get_mut(&id) {
            // An incremental response omits unchanged partitions, even newly assigned ones. Only a
            // full fetch tells us their high watermark.
            let expected = std::mem::take(&mut node.unreported_in_flight);
            if expected.iter().any(|partition| is_unreported(partition, turn)) {
                node.session.restart();
            }
        }

        turn.client.network.metrics().observe(id, Traffic::Throttle(response.throttle_time_ms));
        totals.record(response.throttle_time_ms, &mut turn.client.network.metrics().lock());
    }
}

impl NodeFetch {
    /// Sends the next fetch of the session, for a response of at most `room` bytes.
    fn send_fetch(
        &mut self,
        id: NodeId,
        room: usize,
        rack: &str,
        config: &ConsumerConfig,
        turn: &mut Turn<'_, ConsumerState>,
    ) {
        let lane = (id, Lane::Fetch);
        let min_response = usize::try_from(config.fetch_min_bytes).unwrap_or(0);
        let sizes = turn.client.network.sizes(lane).fetch_sizes(FetchBounds {
            min_response,
            max_response: room,
            partition: config
                .max_partition_fetch_bytes
                .map(|bytes| usize::try_from(bytes).unwrap_or(0)),
            max_grown_partition: turn.state.buffer.reader_share(),
        });
        let fetch_bytes = sizes.response.min(sizes.partition.saturating_mul(self.session.len()));

        // A reader that was behind a moment ago will soon need records again. Keep this fetch
        // short, so that the reader does not have to wait for a long poll of idle partitions.
        let max_wait = match self.reader_behind_at {
            Some(behind_at) => (turn.now - behind_at).max(WAIT_MIN).min(config.fetch_max_wait),
            None => config.fetch_max_wait,
        };

        let mut request = FetchRequest {
            replica_id: -1,
            max_wait_ms: i32::try_from(max_wait.as_millis()).unwrap_or(i32::MAX),
            min_bytes: config.fetch_min_bytes,
            max_bytes: i32::try_from(sizes.response).unwrap_or(i32::MAX),
            isolation_level: config.isolation_level.to_wire(),
            rack_id: rack.to_owned(),
            ..Default::default()
        };
        let partition_max_bytes = i32::try_from(sizes.partition).unwrap_or(i32::MAX);
        let newest_version = self.session.next_request(partition_max_bytes, &mut request);

        // Only an incremental response may omit partitions, so a full fetch needs no check later.
        self.unreported_in_flight = std::mem::take(&mut self.unreported);
        if !self.session.is_incremental() {
            for partition in std::mem::take(&mut self.unreported_in_flight) {
                turn.state.subscription.mark_reported(&partition);
            }
        }

        let request = ClientRequest {
            versions: VersionRange::new(0, newest_version),
            may_wait: config.fetch_max_wait,
            may_repeat: true,
            fetch_bytes: Some(fetch_bytes),
            ..ClientRequest::new(request, config.client.request_timeout + config.fetch_max_wait)
        };
        // Only a fetch that has grown beyond the default size is worth replacing, and only if
        // fetch.min.bytes leaves room for a smaller one.
        let is_replaceable =
            sizes.response > PARTITION_FETCH_BYTES && min_response <= PARTITION_FETCH_BYTES / 2;
        let token = turn.client.send(lane, request, turn.now).ok();
        self.in_flight =
            token.map(|token| FetchInFlight { token, sent_at: turn.now, is_replaceable });
    }

    /// Handles the error code of a whole response.
    fn handle_refusal(&mut self, id: NodeId, code: ErrorCode, turn: &mut Turn<'_, ConsumerState>) {
        if !code.is_unknown() && !code.is_retriable() {
            for partition in self.session.partitions() {
                turn.state
                    .report(partition, errors::fetch_failed(partition, Error::from_code(code)));
            }
        }

        let failed = FailedFetch {
            error: Error::from_code(code),
            is_session_lost: is_session_error(code),
            is_unanswered: false,
        };
        self.schedule_retry(id, &failed, turn);
    }

    /// Handles a fetch without a usable response.
    fn handle_failure(
        &mut self,
        id: NodeId,
        failure: RequestFailure,
        is_unanswered: bool,
        turn: &mut Turn<'_, ConsumerState>,
    ) {
        // The broker may or may not have applied the request's changes to the session.
        self.session.restart();

        if !is_retriable_failure(&failure) {
            for partition in self.session.partitions() {
                turn.state.fail(partition, errors::fetch_failed(partition, failure.clone().into()));
            }
            return;
        }

        let failed = FailedFetch { error: failure.into(), is_session_lost: false, is_unanswered };
        self.schedule_retry(id, &failed, turn);
    }

    fn schedule_retry(
        &mut self,
        id: NodeId,
        failed: &FailedFetch,
        turn: &mut Turn<'_, ConsumerState>,
    ) {
        let error = &failed.error;
        tracing::debug!(node = id, %error, "a fetch failed and will be retried");

        let may_be_too_large = failed.is_unanswered && self.failures >= SIZE_ADVICE_AFTER_FAILURES;
        let advice = if may_be_too_large { SIZE_ADVICE } else { "" };
        let subject = format_args!("broker {id}");
        let cause = format_args!("{error}{advice}");
        turn.client.warnings().note_failure(
            &mut self.streak,
            Activity::Fetch,
            subject,
            cause,
            turn.now,
        );

        // Request a new session at once, but use the backoff if that fails again.
        if !failed.is_session_lost || self.failures > 0 {
            self.retry_at = turn.now + turn.client.backoff().after(self.failures);
            turn.client.metadata.request_update(RefreshReason::Requested);
        }
        self.failures = self.failures.saturating_add(1);
    }
}

/// Whether a partition is assigned, and no response has contained it since its assignment or seek.
fn is_unreported(partition: &TopicPartition, turn: &Turn<'_, ConsumerState>) -> bool {
    turn.state.subscription.get(partition).is_some_and(|known| !known.is_reported)
}

/// Whether the consumer still wants the records of a partition from this offset on.
fn is_fetching_at(partition: &TopicPartition, offset: i64, turn: &Turn<'_, ConsumerState>) -> bool {
    let Some(known) = turn.state.subscription.get(partition) else { return false };
    known.state == FetchState::Fetching && known.position.offset == offset
}

/// Handles the part of a fetch response for one partition.
fn handle_partition(
    shared: SharedResponse,
    partition: &TopicPartition,
    topic_id: Uuid,
    data: PartitionData,
    endpoints: &[Node],
    totals: &mut FetchTotals,
    turn: &mut Turn<'_, ConsumerState>,
) {
    let Some(known) = turn.state.subscription.get(partition) else {
        return bug!("{partition} was fetched, but is not assigned");
    };
    let node = shared.node;
    let id = known.id;
    let position = known.position;
    let follower = known.read_replica(turn.now).filter(|replica| *replica == node);

    if !data.error_code.is_ok() {
        return handle_partition_error(node, partition, position.offset, &data, endpoints, turn);
    }
    turn.state.subscription.note_fetched(partition);

    let (mut fetched, error) = FetchedBatches::read(partition.clone(), topic_id, position, data);
    fetched.set_response(shared);
    totals.add(&fetched, follower, turn.client.network.metrics());

    let end = fetched.end();
    let is_accepted = turn.state.buffer.push(id, node, fetched);
    if !is_accepted {
        return;
    }

    if end != position {
        turn.state.subscription.advance(partition, end);
    }
    if let Some(error) = error {
        turn.state.fail(partition, error);
    }
}

/// Handles the error code that a broker has returned for the fetch of a partition at `offset`.
fn handle_partition_error(
    node: NodeId,
    partition: &TopicPartition,
    offset: i64,
    data: &PartitionData,
    endpoints: &[Node],
    turn: &mut Turn<'_, ConsumerState>,
) {
    let code = data.error_code;
    if code == ErrorCode::NOT_LEADER_OR_FOLLOWER {
        turn.client.network.note_wrong_broker(node, turn.now);
    }
    let cause = format_args!("broker {node} answers {code}: {}", code.message());
    report_failure(partition, cause, turn);

    // After an error from a follower, retry at the leader, because the follower might not have the
    // newest records yet.
    let was_follower = turn.state.subscription.read_from_leader(partition);
    if was_follower {
        return retry_later(partition, turn);
    }

    match code {
        ErrorCode::OFFSET_OUT_OF_RANGE => {
            turn.state.subscription.await_reset(partition, ResetReason::OutOfRange);
        }
        // A metadata refresh would not help: the client's leader epoch is newer than the broker's,
        // so it is the broker that has to catch up.
        ErrorCode::UNKNOWN_LEADER_EPOCH => {
            tracing::info!(%partition, %code, "the fetch failed and will be retried");
            retry_later(partition, turn);
        }
        // Java's consumer only logs an unknown error code, whereas librdkafka reports it to the
        // application, as the last match arm does.
        _ if code.is_unknown() && !turn.state.buffer.handling().is_librdkafka() => {
            tracing::info!(%partition, %code, "the fetch failed and will be retried");
            retry_later(partition, turn);
        }
        // Report the error, because the leader may be unable to read its disk for a long time. Keep
        // retrying too, because a new leader may have an intact copy.
        ErrorCode::CORRUPT_MESSAGE => {
            turn.state.report(partition, errors::corrupt_message(partition, offset));
            retry_later(partition, turn);
        }
        _ if code.is_retriable() => {
            tracing::debug!(%partition, %code, "the fetch failed and will be retried");
            retry_later(partition, turn);

            // If the response names the new leader (KIP-951), no refresh is needed.
            let hint = LeaderHint {
                leader_id: data.current_leader.leader_id,
                leader_epoch: data.current_leader.leader_epoch,
            };
            let TopicPartition { topic, partition: index } = partition;
            if !turn.client.metadata.apply_leader_hint(topic, *index, hint, endpoints) {
                turn.client.metadata.request_update(RefreshReason::Stale(code));
            }
        }
        _ => {
            turn.state.report(partition, errors::partition_refused(partition, code));
            retry_later(partition, turn);
        }
    }
}

fn retry_later(partition: &TopicPartition, turn: &mut Turn<'_, ConsumerState>) {
    turn.state.subscription.retry_later(partition, turn.client.backoff(), turn.now);
}

fn report_failure(
    partition: &TopicPartition,
    cause: impl Display,
    turn: &mut Turn<'_, ConsumerState>,
) {
    turn.state.subscription.report_failure(partition, cause, turn.client.warnings(), turn.now);
}

fn is_online(partition: Option<&PartitionInfo>, replica: NodeId) -> bool {
    partition.is_some_and(|info| {
        info.replicas.contains(&replica) && !info.offline_replicas.contains(&replica)
    })
}

/// Connects to the leader while the start of a partition is looked up. That saves the time of a
/// handshake (behaviour consumer_78).
fn connect_early(partition: &TopicPartition, turn: &mut Turn<'_, ConsumerState>) {
    let state = turn.state.subscription.get(partition).map(|known| known.state);
    if matches!(state, Some(FetchState::AwaitCommitted | FetchState::AwaitOffset(_)))
        && let Some(leader) =
            turn.client.metadata.cluster().leader(&partition.topic, partition.partition)
    {
        turn.client.network.ready((leader.id, Lane::Fetch), turn.now);
    }
}

/// Returns the broker from which to fetch a partition now, and the parameters of the fetch.
fn target_of(
    partition: &TopicPartition,
    turn: &mut Turn<'_, ConsumerState>,
) -> Option<FetchTarget> {
    let known = turn.state.subscription.get(partition)?;
    if !known.is_fetchable(turn.now) {
        return None;
    }
    let offset = known.position.offset;

    let cluster = turn.client.metadata.cluster();
    let topic_id = known.wanted_topic_id(&partition.topic, cluster);
    let has_other_id = cluster
        .topic_id(&partition.topic)
        .is_some_and(|current| !current.is_zero() && current != topic_id);
    if has_other_id {
        // Either the next assignment revokes the partition, or the metadata is outdated.
        turn.client.metadata.request_update(RefreshReason::Stale(ErrorCode::UNKNOWN_TOPIC_ID));
        let cause = "the assignment and the metadata have different ids for the topic";
        report_failure(partition, cause, turn);
        retry_later(partition, turn);
        return None;
    }

    let info = cluster.partition(&partition.topic, partition.partition);
    let leader_epoch = info.and_then(|info| info.leader_epoch);
    let follower = known.read_replica(turn.now).filter(|replica| {
        is_online(info, *replica) && !turn.client.network.is_unresponsive(*replica)
    });

    let Some(leader) =
        cluster.leader(&partition.topic, partition.partition).map(|leader| leader.id)
    else {
        if let Some(cause) = turn.client.metadata.missing_leader_cause(partition) {
            report_failure(partition, cause, turn);
        }
        turn.client.metadata.add_topic(&partition.topic, turn.now);
        retry_later(partition, turn);
        return None;
    };

    if turn.state.subscription.is_leader_replaced(partition, leader_epoch, turn.now) {
        turn.client.metadata.request_update(RefreshReason::OlderEpoch);
        let cause = "the metadata has an older leader epoch than the last records";
        report_failure(partition, cause, turn);
        retry_later(partition, turn);
        return None;
    }

    if turn.state.subscription.await_validation(partition, leader_epoch) {
        turn.poll_again = true;
        return None;
    }

    Some(FetchTarget {
        node: follower.unwrap_or(leader),
        fetch: PartitionFetch { topic_id, leader_epoch, offset },
    })
}

impl RequestManager<ConsumerState> for Fetcher {
    fn poll(&mut self, turn: &mut Turn<'_, ConsumerState>) -> Instant {
        if let Some(close_at) = self.close_at {
            // The client may go on waiting for another manager after this time.
            return close_at.unless_reached(turn.now);
        }

        self.report_topic_errors(turn);
        for partition in turn.state.subscription.take_changed(turn.now) {
            self.place(partition, turn);
        }
        self.touch_topics(turn);

        let poll_at = turn.state.subscription.next_retry_at().min(self.touch_topics_at);
        let nodes: Vec<NodeId> = self.nodes.keys().copied().collect();
        nodes.into_iter().map(|id| self.fetch(id, turn)).fold(poll_at, Instant::min)
    }

    fn handle_completion(&mut self, completion: Completion, turn: &mut Turn<'_, ConsumerState>) {
        if self.close_at.is_some() {
            for node in self.nodes.values_mut() {
                node.closing.take_if(|token| *token == completion.token);
            }
            return;
        }

        let has_sent_it =
            |node: &NodeFetch| node.in_flight.is_some_and(|fetch| fetch.token == completion.token);
        let Some((&id, node)) = self.nodes.iter_mut().find(|(_, node)| has_sent_it(node)) else {
            return;
        };
        let took = node.in_flight.take().map_or(Duration::ZERO, |fetch| turn.now - fetch.sent_at);

        let response = match turn.client.decode::<FetchRequest>(&completion, turn.now) {
            Ok(response) => response,
            Err(failure) => {
                let is_unanswered = completion.result.is_err();
                return node.handle_failure(id, failure, is_unanswered, turn);
            }
        };
        if let Err(code) = node.session.handle_response(&response) {
            return node.handle_refusal(id, code, turn);
        }

        node.failures = 0;
        node.streak.end();
        self.responses += 1;

        let size = completion.result.as_ref().map_or(0, |response| response.body.len());
        let shared = SharedResponse::new(self.responses, id, size, &response);
        self.handle_response(shared, response, took, turn);
    }

    /// Returns to the leader of partitions whose follower does not respond or is gone.
    fn handle_node(&mut self, change: &NodeStateChange, turn: &mut Turn<'_, ConsumerState>) {
        let is_lost = match change.change {
            // Handle the first unresponsive connection of a broker only.
            StateChange::Unresponsive { .. } => true,
            StateChange::Disconnected { .. } => change.node.lane == Lane::Fetch,
            _ => false,
        };
        if !is_lost {
            return;
        }

        for (partition, _) in self.placed.iter().filter(|(_, node)| **node == change.node.id) {
            if turn.state.subscription.read_from_leader(partition) {
                self.name_rack_at = turn.now + self.config.client.metadata_max_age;
            }
        }
    }

    /// Closes the fetch sessions (KIP-227). This uses another connection than the fetches, because
    /// the last fetch may still wait for records.
    fn close(&mut self, turn: &mut Turn<'_, ConsumerState>) -> bool {
        let close_at = *self.close_at.get_or_insert(turn.now + CLOSE_TIMEOUT);
        if turn.now >= close_at {
            return true;
        }

        let network = &turn.client.network;
        let now = turn.now;
        self.nodes
            .retain(|id, _| !network.is_unresponsive(*id) && !network.connection_failed(*id, now));

        let mut is_done = true;
        for (id, node) in self.nodes.iter_mut() {
            if node.session.is_open() && turn.client.network.ready(*id, now) {
                let mut request = FetchRequest { replica_id: -1, ..Default::default() };
                node.session.close(&mut request);
                let request = ClientRequest::new(request, self.config.client.request_timeout);
                node.closing = turn.client.send(*id, request, now).ok();
            }
            is_done &= !node.session.is_open() && node.closing.is_none();
        }
        is_done
    }

    fn handle_metadata(&mut self, change: &MetadataChange, turn: &mut Turn<'_, ConsumerState>) {
        if change.nodes_changed {
            let cluster = turn.client.metadata.cluster();
            self.nodes.retain(|id, node| cluster.node(*id).is_some() || !node.session.is_empty());
        }
    }

    fn check_invariants(&self, state: &ConsumerState) {
        state.buffer.check_invariants();
    }
}

fn node_of(endpoint: NodeEndpoint) -> Option<Node> {
    let port = u16::try_from(endpoint.port).ok()?;
    Some(Node {
        id: endpoint.node_id,
        host: endpoint.host.into(),
        port,
        rack: endpoint.rack.map(Arc::from),
    })
}

/// Whether the error concerns only the session, not its partitions.
fn is_session_error(code: ErrorCode) -> bool {
    [
        ErrorCode::FETCH_SESSION_ID_NOT_FOUND,
        ErrorCode::INVALID_FETCH_SESSION_EPOCH,
        ErrorCode::FETCH_SESSION_TOPIC_ID_ERROR,
    ]
    .contains(&code)
}
