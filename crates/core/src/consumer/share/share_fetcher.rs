//! [`ShareFetcher`]: fetches records from the leaders, and sends their acknowledgements. Kafka:
//! `ShareConsumeRequestManager`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use milena_protocol::ErrorCode;
use milena_protocol::messages::share_fetch_response::PartitionData;
use milena_protocol::messages::{ShareAcknowledgeRequest, ShareFetchRequest};

use super::acknowledgements::Acknowledgement;
use super::acquired_batches::AcquiredBatches;
use super::locked_record::{LockPeriod, PartitionKey};
use super::share_buffer::{PollPace, ShareBuffer, SharePhase, ShareState, ShareTurn};
use super::share_config::{AcquireMode, ShareConfig};
use super::share_session::{SessionRequest, ShareResponse, ShareSession, ends_locks, ends_session};
use crate::backoff::RetrySchedule;
use crate::client::{Completion, RequestManager};
use crate::cluster::{Node, NodeId, TopicPartition};
use crate::consumer::errors;
use crate::consumer::fetched_batches::COPIED_SLICE_MAX;
use crate::consumer::offset_query::is_retriable_failure;
use crate::error::Error;
use crate::invariant::bug;
use crate::metadata::{LeaderHint, MetadataChange, RefreshReason};
use crate::metrics::SensorId;
use crate::network::{ConnectionState, Lane, NodeStateChange, RequestFailure, StateChange};
use crate::time::Instant;
use crate::warnings::Activity;

/// The lock timeout that we assume until a broker has reported the real one. It is the default of
/// Kafka's group.share.min.record.lock.duration.ms.
const ASSUMED_LOCK_TIMEOUT: Duration = Duration::from_secs(15);

/// An acknowledgement with its result.
type AcknowledgementEnd = (Acknowledgement, Result<LockPeriod, Error>);

/// Keeps a session with each leader of an assigned partition.
#[derive(Debug)]
pub(super) struct ShareFetcher {
    sessions: BTreeMap<NodeId, ShareSession>,
    /// The backoffs of partitions that have failed since their last records.
    retries: BTreeMap<PartitionKey, RetrySchedule>,
    /// When the partitions in their backoff return to a session.
    retry_timers: BTreeSet<(Instant, PartitionKey)>,
    lock_timeout: Duration,
    is_closing: bool,
}

impl ShareFetcher {
    pub(super) fn new() -> Self {
        Self {
            sessions: BTreeMap::new(),
            retries: BTreeMap::new(),
            retry_timers: BTreeSet::new(),
            lock_timeout: ASSUMED_LOCK_TIMEOUT,
            is_closing: false,
        }
    }

    /// Adds a partition to the session of its leader if it can be fetched now, and removes it from
    /// all others.
    fn place(&mut self, key: PartitionKey, turn: &mut ShareTurn<'_>) {
        let mut leader = None;
        if !turn.state.assignment.contains(&key) {
            self.retries.remove(&key);
        } else if self.retries.get(&key).is_none_or(|retry| turn.now >= retry.next_at) {
            let cluster = turn.client.metadata.cluster();
            leader = cluster
                .topic_name(key.topic_id)
                .and_then(|topic| cluster.leader(topic, key.index))
                .map(|node| node.id);
            if let Some(id) = leader {
                self.sessions.entry(id).or_insert_with(|| ShareSession::new(id));
            } else {
                turn.client.metadata.request_update(RefreshReason::Missing);
                self.back_off(key, "the metadata has no leader for the partition", turn);
            }
        }

        for (id, session) in &mut self.sessions {
            session.set_wanted(key, leader == Some(*id));
        }
    }

    fn back_off(&mut self, key: PartitionKey, cause: impl Display, turn: &mut ShareTurn<'_>) {
        let retry = self.retries.entry(key).or_default();
        let PartitionKey { topic_id, index } = key;
        let partition = match turn.client.metadata.cluster().topic_name(topic_id) {
            Some(topic) => format!("{topic}-{index}"),
            None => format!("partition {index} of the topic with id {topic_id}"),
        };
        turn.client.warnings().note_failure(
            &mut retry.streak,
            Activity::Fetch,
            partition,
            cause,
            turn.now,
        );

        retry.back_off(turn.client.backoff(), turn.now);
        self.retry_timers.insert((retry.next_at, key));
    }

    /// Passes new acknowledgements to their sessions, and fails those that can no longer succeed.
    fn queue_acknowledgements(&mut self, new: Vec<Acknowledgement>, turn: &ShareTurn<'_>) {
        let mut unsendable = Vec::new();
        for one in new {
            match self.sessions.get_mut(&one.source.node) {
                Some(session) => session.queue.push(one),
                None => unsendable.push(one),
            }
        }

        for session in self.sessions.values_mut() {
            unsendable
                .extend(session.queue.extract_if(.., |one| one.lock_error(turn.now).is_some()));
            // If an overdue request has acknowledgements whose locks are already lost, fail them
            // now. A commit must not wait for a silent broker that is no longer the leader.
            if let Some(request) = &mut session.in_flight
                && turn.now >= request.overdue_at
            {
                unsendable.extend(
                    request.acknowledgements.extract_if(.., |one| one.source.loss.get().is_some()),
                );
            }
        }

        let ends = unsendable.into_iter().map(|one| {
            let error = one.lock_error(turn.now).unwrap_or_else(|| RequestFailure::Closed.into());
            (one, Err(error))
        });
        complete(ends.collect(), turn);
    }

    fn handle_response(
        &mut self,
        id: NodeId,
        request: SessionRequest,
        response: ShareResponse,
        turn: &mut ShareTurn<'_>,
    ) {
        if let Ok(millis @ 1..) = u64::try_from(response.lock_timeout_ms) {
            self.lock_timeout = Duration::from_millis(millis);
        }
        let period = LockPeriod { began_at: request.sent_at, timeout: self.lock_timeout };

        let Some(session) = self.sessions.get_mut(&id) else {
            return bug!("broker {id} has responded without a share session");
        };
        session.advance(None);
        let code_of = |key| response.partitions.get(&key).map(|data| data.acknowledge_error_code);
        handle_acknowledged(session, request.acknowledgements, code_of, period, turn);

        let partitions = response.partitions.into_iter();
        let acquired: Vec<AcquiredBatches> = partitions
            .filter_map(|entry| self.handle_partition(id, entry, &response.endpoints, period, turn))
            .collect();

        // The rest concerns only fetches. A response to ShareAcknowledge ends here.
        let Some(throttle_ms) = response.fetch_throttle_ms else { return };
        let Some(session) = self.sessions.get_mut(&id) else { return };
        let count: i64 = acquired.iter().map(|batches| batches.count).sum();
        session.last_fetch.was_full = count >= turn.state.config.consumer.max_poll_records;
        session.fetch_retry.reset();
        session.check_leaders(turn.client.metadata.cluster());

        turn.client
            .network
            .metrics()
            .lock()
            .client()
            .record(
                SensorId::FetchSize,
                acquired.iter().map(|batches| batches.bytes.len() as f64).sum(),
            )
            .record(SensorId::RecordsPerRequest, count as f64)
            .record(SensorId::ThrottleTime, throttle_ms.into());

        if count > 0 {
            turn.state
                .publish(|buffer| acquired.into_iter().for_each(|batches| buffer.push(batches)));
        }
    }

    /// Handles the errors of a partition in a response. Returns its records.
    fn handle_partition(
        &mut self,
        id: NodeId,
        (key, data): (PartitionKey, PartitionData),
        endpoints: &[Node],
        period: LockPeriod,
        turn: &mut ShareTurn<'_>,
    ) -> Option<AcquiredBatches> {
        let session = self.sessions.get_mut(&id)?;
        let metadata = &mut turn.client.metadata;
        let partition = TopicPartition::new(
            Arc::clone(metadata.cluster().topic_name(key.topic_id)?),
            key.index,
        );

        let code = data.error_code;
        if let Some(code) =
            [code, data.acknowledge_error_code].into_iter().find(|code| ends_locks(*code))
        {
            session.lose_locks(|source| (source.key == key).then(|| Error::from_code(code)));
            let hint = LeaderHint {
                leader_id: data.current_leader.leader_id,
                leader_epoch: data.current_leader.leader_epoch,
            };
            if !metadata.apply_leader_hint(&partition.topic, key.index, hint, endpoints) {
                metadata.request_update(RefreshReason::Stale(code));
            }
        } else if code.refreshes_metadata() {
            metadata.request_update(RefreshReason::Stale(code));
        }

        if code.is_ok() {
            if data.acquired_records.is_empty() {
                if let Some(retry) = self.retries.get_mut(&key) {
                    retry.streak.end();
                }
                return None;
            }
            self.retries.remove(&key);
            let source = session.source(key, partition);

            // A detached record must not keep the records of other partitions in memory (behaviour
            // share_90).
            let bytes = if data.records.len() <= COPIED_SLICE_MAX {
                Bytes::copy_from_slice(&data.records)
            } else {
                data.records
            };
            return Some(AcquiredBatches::new(source, period, bytes, data.acquired_records));
        }

        let is_transient = code.is_retriable() || ends_locks(code) || code.is_unknown();
        if is_transient && code != ErrorCode::CORRUPT_MESSAGE {
            tracing::debug!(%partition, %code, "the fetch failed and will be retried");
        } else {
            turn.state.publish(|buffer| buffer.report(errors::partition_refused(&partition, code)));
        }

        // Remove the partition from the session. Otherwise its error would make every fetch return
        // immediately, instead of waiting for the other partitions.
        session.set_wanted(key, false);
        self.back_off(key, format_args!("broker {id} answers {code}: {}", code.message()), turn);
        None
    }
}

/// Handles a request that has failed as a whole: its response has an error code, or there is no
/// response.
fn handle_failure(
    session: &mut ShareSession,
    request: SessionRequest,
    result: Result<ErrorCode, RequestFailure>,
    turn: &mut ShareTurn<'_>,
) {
    let is_fetch = request.changes.is_some();
    if is_fetch {
        let cause = result.clone().map_or_else(Error::from, Error::from_code);
        let streak = &mut session.fetch_retry.streak;
        let broker = format_args!("broker {}", session.lane.id);
        turn.client.warnings().note_failure(streak, Activity::Fetch, broker, cause, turn.now);
        session.fetch_retry.back_off(turn.client.backoff(), turn.now);
    }

    let is_transient = match &result {
        // The session has survived the error, so send the acknowledgements again.
        Ok(code) if code.is_retriable() && session.is_open() && !ends_session(*code) => {
            session.advance(request.changes);
            session.acknowledge_retry.back_off(turn.client.backoff(), turn.now);
            session.queue.splice(..0, request.acknowledgements);
            return;
        }
        Ok(code) => code.is_retriable(),
        Err(failure) if is_retriable_failure(failure) => {
            turn.client.metadata.request_update(RefreshReason::Requested);
            true
        }
        Err(_) => false,
    };

    // If the broker does not support renewals, the request was never sent, so the session and its
    // locks are still intact.
    let is_unsent = !is_fetch && matches!(result, Err(RequestFailure::UnsupportedVersion { .. }));
    let error = result.map_or_else(Error::from, Error::from_code);
    if !is_unsent {
        session.end(&error);
    }
    complete(
        request.acknowledgements.into_iter().map(|one| (one, Err(error.clone()))).collect(),
        turn,
    );

    if is_fetch && !is_transient {
        turn.state.publish(|buffer| buffer.report(errors::share_fetch_failed(error)));
    } else {
        tracing::info!(node = session.lane.id, %error, "a request of the share session failed");
    }
}

/// Completes the acknowledgements of a response, or queues them again.
fn handle_acknowledged(
    session: &mut ShareSession,
    acknowledgements: Vec<Acknowledgement>,
    code_of: impl Fn(PartitionKey) -> Option<ErrorCode>,
    period: LockPeriod,
    turn: &mut ShareTurn<'_>,
) {
    let mut ends = Vec::new();
    let mut repeated = Vec::new();
    for one in acknowledgements {
        match code_of(one.source.key) {
            Some(ErrorCode::NONE) => ends.push((one, Ok(period))),
            Some(code) if code.is_retriable() && !ends_locks(code) => repeated.push(one),
            Some(code) => ends.push((one, Err(Error::from_code(code)))),
            None => {
                let error = errors::partition_missing(&one.source.partition);
                ends.push((one, Err(error)));
            }
        }
    }

    if !repeated.is_empty() {
        session.acknowledge_retry.back_off(turn.client.backoff(), turn.now);
        session.queue.splice(..0, repeated);
    } else if !ends.is_empty() {
        session.acknowledge_retry.reset();
    }
    complete(ends, turn);
}

/// Passes the results of acknowledgements to the application.
fn complete(ends: Vec<AcknowledgementEnd>, turn: &ShareTurn<'_>) {
    let mut failed = ends.iter().filter_map(|(one, result)| Some((one, result.as_ref().err()?)));
    let records: f64 = failed.clone().map(|(one, _)| one.offset_count()).sum();
    if let Some((one, error)) = failed.next() {
        turn.client
            .network
            .metrics()
            .lock()
            .client()
            .record(SensorId::AcknowledgementsFailed, records);
        let partition = &one.source.partition;
        let offset = one.first;
        tracing::warn!(
            %partition,
            offset,
            records,
            %error,
            "acknowledgements failed: the records may be redelivered"
        );
    }

    if !ends.is_empty() {
        turn.state.publish(|buffer| {
            ends.into_iter()
                .for_each(|(one, result)| buffer.acknowledgements.complete(&one, result));
        });
    }
}

/// When a session needs the next turn, if no event comes before.
fn next_timeout(session: &ShareSession, now: Instant) -> Instant {
    let deadlines = session.queue.iter().map(|one| one.deadline);
    let retries = [session.fetch_retry.next_at, session.acknowledge_retry.next_at];
    let overdue_at = session.in_flight.as_ref().map(|request| request.overdue_at);
    deadlines
        .chain(retries)
        .chain(overdue_at)
        .filter(|at| *at > now)
        .min()
        .unwrap_or(Instant::FAR_FUTURE)
}

impl RequestManager<ShareState> for ShareFetcher {
    fn poll(&mut self, turn: &mut ShareTurn<'_>) -> Instant {
        let config = Arc::clone(&turn.state.config);
        let now = turn.now;

        while self.retry_timers.first().is_some_and(|(at, _)| *at <= now) {
            turn.state.changed.extend(self.retry_timers.pop_first().map(|(_, key)| key));
        }
        for key in std::mem::take(&mut turn.state.changed) {
            self.place(key, turn);
        }

        let mut buffer = turn.state.buffer.lock();
        let new = buffer.acknowledgements.take_new(now);
        let is_committing = buffer.acknowledgements.is_committing();
        let mut poll_at = buffer.acknowledgements.next_renewal_at();
        let mut demand = FetchDemand::new(&config, &buffer, self.lock_timeout);
        drop(buffer);
        self.queue_acknowledgements(new, turn);

        let mut sessions: Vec<&mut ShareSession> = self.sessions.values_mut().collect();
        sessions.iter().for_each(|session| demand.count_session(session, now));
        // If not all brokers can be asked at once, they take turns.
        sessions.sort_by_key(|session| session.last_fetch.token);

        for session in sessions {
            let max_wait = demand.max_wait(session, now);
            let must_close = self.is_closing && session.is_open() && session.queue.is_empty();
            let has_work = session.in_flight.is_none()
                && (max_wait.is_some() || must_close || !session.queue.is_empty());

            if has_work && !turn.client.network.ready(session.lane, now) {
                poll_at = poll_at.min(turn.client.network.poll_delay(session.lane, now));
            } else if has_work {
                // A fetch may wait for records, so urgent acknowledgements get a request of their
                // own.
                let acknowledgements = session.take_acknowledgements(now);
                let is_urgent =
                    !acknowledgements.is_empty() && (is_committing || !session.queue.is_empty());

                if let Some(max_wait) = max_wait
                    && !is_urgent
                    && session.can_fetch_with(&acknowledgements)
                {
                    session.fetch(acknowledgements, max_wait, turn);
                    session.last_fetch.deliveries = demand.pace.deliveries;
                    demand.count_fetch();
                } else if !acknowledgements.is_empty() {
                    session.acknowledge(acknowledgements, turn);
                } else if must_close {
                    session.close(turn);
                }
            }

            poll_at = poll_at.min(next_timeout(session, now));
        }

        self.retry_timers.first().map_or(poll_at, |(at, _)| poll_at.min(*at))
    }

    fn handle_completion(&mut self, completion: Completion, turn: &mut ShareTurn<'_>) {
        let Some(session) = completion.node.and_then(|node| self.sessions.get_mut(&node.id)) else {
            return;
        };
        let Some(request) = session.in_flight.take_if(|request| request.token == completion.token)
        else {
            return;
        };

        let result = match request.changes {
            Some(_) => turn
                .client
                .decode::<ShareFetchRequest>(&completion, turn.now)
                .map(ShareResponse::from),
            None => turn
                .client
                .decode::<ShareAcknowledgeRequest>(&completion, turn.now)
                .map(ShareResponse::from),
        };

        let lane = session.lane;
        match result {
            Ok(response) if response.error_code.is_ok() => {
                self.handle_response(lane.id, request, response, turn);
            }
            Ok(response) => handle_failure(session, request, Ok(response.error_code), turn),
            Err(failure) => handle_failure(session, request, Err(failure), turn),
        }

        // The engine reports the end of a connection before its last response, so handling that
        // response may have reopened a session that `handle_node` had ended.
        if turn.client.network.state(lane) == ConnectionState::Disconnected
            && let Some(session) = self.sessions.get_mut(&lane.id)
        {
            session.end(&Error::from_code(ErrorCode::SHARE_SESSION_NOT_FOUND));
        }
    }

    fn handle_metadata(&mut self, change: &MetadataChange, turn: &mut ShareTurn<'_>) {
        let cluster = turn.client.metadata.cluster();
        self.sessions.values_mut().for_each(|session| session.check_leaders(cluster));

        for key in &turn.state.assignment {
            let has_changed = change.nodes_changed
                || cluster
                    .topic_name(key.topic_id)
                    .is_none_or(|topic| change.topics.contains(topic));
            if has_changed {
                self.retries.remove(key);
                turn.state.changed.insert(*key);
            }
        }
    }

    /// A session ends with its connection.
    fn handle_node(&mut self, change: &NodeStateChange, _: &mut ShareTurn<'_>) {
        if let (StateChange::Disconnected { reason, .. }, Lane::Share) =
            (&change.change, change.node.lane)
            && let Some(session) = self.sessions.get_mut(&change.node.id)
        {
            let node_address = Arc::clone(&change.address);
            let reason = Arc::clone(reason);
            session.end(&RequestFailure::Disconnected { node_address, reason }.into());
        }
    }

    /// Closes the sessions. This waits for a silent broker only if there are acknowledgements for
    /// it, because closing the connection also releases its records.
    fn close(&mut self, turn: &mut ShareTurn<'_>) -> bool {
        // The first call never completes, so that `poll` runs once more and closes the sessions.
        let was_closing = std::mem::replace(&mut self.is_closing, true);
        if !was_closing {
            return false;
        }

        self.sessions.values().all(|session| {
            let is_done = match &session.in_flight {
                Some(request) => {
                    request.acknowledgements.is_empty() && turn.now >= request.overdue_at
                }
                None => !session.is_open(),
            };
            is_done && session.queue.is_empty()
        })
    }
}

/// The smallest max wait of a fetch that is kept short because it delays acknowledgements or other
/// brokers.
const WAIT_MIN: Duration = Duration::from_millis(2);

/// Decides in each turn which sessions may fetch. The consumer must not fetch more than the
/// application needs, because each fetch locks records, and each expired lock counts as a failed
/// delivery.
#[derive(Debug)]
struct FetchDemand<'a> {
    config: &'a ShareConfig,
    lock_timeout: Duration,
    pace: PollPace,
    is_active: bool,
    has_detached: bool,
    /// The brokers with unread records.
    unread_from: BTreeSet<NodeId>,
    /// The unread records, and those that the fetches in flight may bring.
    expected: i64,
    /// The number of brokers with assigned partitions.
    brokers: u32,
}

impl<'a> FetchDemand<'a> {
    fn new(config: &'a ShareConfig, buffer: &ShareBuffer, lock_timeout: Duration) -> Self {
        Self {
            config,
            lock_timeout,
            pace: buffer.pace,
            is_active: buffer.phase == SharePhase::Active && buffer.errors.is_empty(),
            has_detached: buffer.detached > 0,
            unread_from: buffer.unread.iter().map(|batches| batches.source.node).collect(),
            expected: buffer.unread.iter().map(|batches| batches.count).sum(),
            brokers: 0,
        }
    }

    fn count_session(&mut self, session: &ShareSession, now: Instant) {
        self.brokers += u32::from(session.has_partitions());
        if let Some(request) = &session.in_flight
            && request.changes.is_some()
            && now < request.overdue_at
        {
            self.count_fetch();
        }
    }

    fn count_fetch(&mut self) {
        self.expected += self.config.consumer.max_poll_records;
    }

    /// Whether the consumer may lock this many records ahead of the application's polls. It may if
    /// the application can handle them within a third of the lock duration.
    fn may_hold(&self, records: i64) -> bool {
        self.config.acquire_mode == AcquireMode::BatchOptimized
            && self.pace.handles_within(records, self.lock_timeout / 3)
    }

    /// Returns how long the next fetch of a session may wait. None if it must not fetch now.
    fn max_wait(&self, session: &ShareSession, now: Instant) -> Option<Duration> {
        let Self { pace, config: ShareConfig { consumer, .. }, .. } = self;
        let is_possible =
            self.is_active && session.has_partitions() && now >= session.fetch_retry.next_at;
        let has_room = (pace.is_waiting && self.expected == 0)
            || self.may_hold(self.expected + consumer.max_poll_records);
        if !is_possible || !has_room || self.unread_from.contains(&session.lane.id) {
            return None;
        }

        // A session has one request in flight, so acknowledgements for this broker would have to
        // wait behind the fetch.
        let awaits_acknowledgements =
            (self.has_detached || !pace.is_waiting) && session.has_records_out();
        // One fetch ahead per poll: an application that stops polling must not lock more and more
        // records.
        let may_fetch_ahead = pace.in_hand > 0
            && session.last_fetch.deliveries != pace.deliveries
            && (session.last_fetch.was_full || !awaits_acknowledgements);
        if !pace.is_waiting && !may_fetch_ahead {
            return None;
        }

        // We measure each lock's deadline from the time of the request, so the wait must be a small
        // fraction of the lock duration.
        let wait = consumer.fetch_max_wait.min(self.lock_timeout / 10);
        // A wait that delays acknowledgements or other brokers begins short, and grows while there
        // are no records.
        let growing_wait = (now - pace.progressed_at).max(WAIT_MIN);

        // If the consumer may not hold a fetch from every broker at once, the brokers take turns,
        // and share the wait.
        let takes_turns =
            self.brokers > 1 && !self.may_hold(consumer.max_poll_records * i64::from(self.brokers));
        if takes_turns {
            Some((wait / self.brokers).min(growing_wait))
        } else if awaits_acknowledgements {
            Some(wait.min(growing_wait))
        } else {
            Some(wait)
        }
    }
}
