//! [`ReplicaFetcher`]: fetches the partitions that this broker follows from one leader.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use milena_protocol::messages::fetch_request::{
    FetchPartition, FetchTopic, ForgottenTopic, ReplicaState,
};
use milena_protocol::messages::fetch_response::{EpochEndOffset, PartitionData};
use milena_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use milena_protocol::messages::{
    FetchRequest, FetchResponse, ListOffsetsRequest, ListOffsetsResponse,
};
use milena_protocol::{ErrorCode, Uuid};
use milena_storage::{LeaderEpochFileCache, TopicPartition};

/// ListOffsets: the log start offset.
const EARLIEST_TIMESTAMP: i64 = -2;
/// The ListOffsets timestamp for the latest offset. When a replica asks, that is the log end
/// offset.
const LATEST_TIMESTAMP: i64 = -1;
/// The session epoch of a request that asks for a new fetch session and names all partitions
/// (KIP-227).
const INITIAL_EPOCH: i32 = 0;
/// Pause of a partition before its quota is checked again.
const THROTTLE_PAUSE: Duration = Duration::from_millis(100);

/// Settings of a [`ReplicaFetcher`]. Defaults are Kafka's.
#[derive(Debug, Clone)]
pub(crate) struct FetcherConfig {
    /// The follower's id.
    pub(crate) node_id: i32,
    /// The follower's broker epoch.
    pub(crate) broker_epoch: i64,
    /// `replica.fetch.wait.max.ms`.
    pub(crate) max_wait: Duration,
    /// `replica.fetch.min.bytes`.
    pub(crate) min_bytes: i32,
    /// `replica.fetch.response.max.bytes`.
    pub(crate) max_bytes: i32,
    /// `replica.fetch.max.bytes`, for each partition.
    pub(crate) partition_max_bytes: i32,
    /// Pause for a partition after its first failure. Each further failure doubles it.
    pub(crate) backoff: Duration,
    /// Longest pause for a partition (`replica.fetch.backoff.ms`).
    pub(crate) backoff_max: Duration,
}

impl FetcherConfig {
    /// Kafka's defaults, except for a shorter first backoff: a follower often gets its role before
    /// the leader does.
    pub(crate) fn new(node_id: i32, broker_epoch: i64) -> Self {
        Self {
            node_id,
            broker_epoch,
            max_wait: Duration::from_millis(500),
            min_bytes: 1,
            max_bytes: 10 * 1024 * 1024,
            partition_max_bytes: 1024 * 1024,
            backoff: Duration::from_millis(5),
            backoff_max: Duration::from_secs(1),
        }
    }
}

/// A partition to follow.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct FollowedPartition {
    /// Its name.
    pub(crate) name: TopicPartition,
    /// Its topic's id.
    pub(crate) topic_id: Uuid,
    /// The leader epoch that the follower knows.
    pub(crate) leader_epoch: i32,
}

/// The end of a follower's log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct LogEnd {
    /// Offset of its first record.
    pub(crate) start_offset: i64,
    /// Offset after its last record.
    pub(crate) end_offset: i64,
    /// The leader epoch of its last record; None without records.
    pub(crate) last_epoch: Option<i32>,
    /// Its high watermark.
    pub(crate) high_watermark: i64,
}

/// Fetched records, for a follower to append.
#[derive(Debug, Clone)]
pub(crate) struct FollowerAppend {
    /// Complete batches; the last one may be truncated. Can be empty.
    pub(crate) records: Bytes,
    /// The leader's high watermark.
    pub(crate) high_watermark: i64,
    /// The leader's log start offset. The follower may delete earlier records.
    pub(crate) log_start_offset: i64,
}

/// The logs of the partitions that a [`ReplicaFetcher`] follows.
///
/// Every change names a leader epoch and a topic id. The implementation checks both under the lock
/// that guards the role. It refuses a change with FENCED_LEADER_EPOCH if the partition has a newer
/// leader epoch, and with UNKNOWN_TOPIC_ID if another topic has the name now.
pub(crate) trait FollowerLogs {
    /// Returns the end of the log.
    ///
    /// # Errors
    /// If this broker does not have the partition.
    fn log_end(&mut self, partition: &FollowedPartition) -> Result<LogEnd, ErrorCode>;

    /// Appends records, and advances the high watermark to the leader's, at most to the end of the
    /// log.
    ///
    /// # Errors
    /// If the records were not appended.
    fn append(
        &mut self,
        partition: &FollowedPartition,
        append: FollowerAppend,
    ) -> Result<(), ErrorCode>;

    /// Whether a partition that is behind must wait because of
    /// `follower.replication.throttled.rate`.
    fn is_over_quota(&mut self, _partition: &FollowedPartition) -> bool {
        false
    }

    /// Truncates the records that the leader does not have. `leader_end` is the end of the leader's
    /// last epoch at or below this log's last epoch: see [`truncation_offset`].
    ///
    /// # Errors
    /// If the log was not truncated.
    fn truncate(
        &mut self,
        partition: &FollowedPartition,
        leader_end: &EpochEndOffset,
    ) -> Result<(), ErrorCode>;

    /// Truncates all records from `offset` on.
    ///
    /// # Errors
    /// If the log was not truncated.
    fn truncate_to(&mut self, partition: &FollowedPartition, offset: i64) -> Result<(), ErrorCode>;

    /// Deletes all records and restarts the log at `offset`.
    ///
    /// # Errors
    /// If the log was not restarted.
    fn truncate_fully_and_start_at(
        &mut self,
        partition: &FollowedPartition,
        offset: i64,
    ) -> Result<(), ErrorCode>;
}

/// Returns the end offset of the reader's last epoch in the leader's log, if the reader has records
/// that the leader does not have (KIP-595, diverging epoch).
pub(crate) fn divergence(
    epochs: &LeaderEpochFileCache,
    log_end_offset: i64,
    last_fetched_epoch: i32,
    fetch_offset: i64,
) -> Option<EpochEndOffset> {
    let (epoch, end_offset) = epochs.end_offset_for(last_fetched_epoch, log_end_offset)?;
    let has_diverged = epoch < last_fetched_epoch || end_offset < fetch_offset;
    has_diverged.then_some(EpochEndOffset { epoch, end_offset })
}

/// Returns the offset at which a follower must truncate its log. `leader_end` is the end of the
/// leader's last epoch at or below the follower's last epoch.
///
/// Only leader epochs decide, not the high watermark (Kafka:
/// `AbstractFetcherThread.getOffsetTruncationState`).
pub(crate) fn truncation_offset(
    epochs: &LeaderEpochFileCache,
    log_end_offset: i64,
    leader_end: &EpochEndOffset,
) -> i64 {
    let cut = match epochs.end_offset_for(leader_end.epoch, log_end_offset) {
        // All epochs of this log are newer than the leader's epoch.
        None => leader_end.end_offset,
        Some((epoch, end)) if epoch == leader_end.epoch => end.min(leader_end.end_offset),
        // This log has no records of the leader's epoch. Truncate newer epochs; the next fetch
        // compares an older one.
        Some((_, end)) => end,
    };
    cut.min(log_end_offset)
}

/// A request of a [`ReplicaFetcher`].
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum FetcherRequest {
    /// Fetches records.
    Fetch(FetchRequest),
    /// Asks for the start and end offsets of the leader's logs, for a follower that is out of
    /// range.
    ListOffsets(ListOffsetsRequest),
}

/// Decides what a follower fetches from one leader, and applies the responses to its logs (Kafka:
/// `ReplicaFetcherThread`). One request is in flight at a time.
///
/// It uses a fetch session (KIP-227; Kafka: `FetchSessionHandler`): a request names only the
/// partitions whose state differs from what the leader knows. Idle partitions cost nothing.
///
/// The caller sends the request from [`poll_request`](Self::poll_request), then calls one of the
/// `handle_*` methods. Until then `poll_request` returns `None`.
#[derive(Debug)]
pub(crate) struct ReplicaFetcher {
    config: FetcherConfig,
    partitions: BTreeMap<TopicPartition, PartitionFetchState>,
    topics: BTreeMap<Uuid, FollowedTopic>,
    in_flight: Option<InFlightFetch>,
    session: FetcherSession,
    /// Partitions that the next request may have to name.
    changed: BTreeSet<TopicPartition>,
    /// Partitions in backoff, sorted by the end of it.
    delayed: BTreeSet<(Duration, TopicPartition)>,
    /// Rotates the order of the partitions in requests without a session, so that all of them get a
    /// share of the response. In a session the leader does this.
    rotation: usize,
}

#[derive(Debug)]
struct FollowedTopic {
    name: Arc<str>,
    /// The number of followed partitions.
    partitions: usize,
}

/// What the leader's fetch session contains.
#[derive(Debug, Default)]
struct FetcherSession {
    /// The session id; zero without a session.
    id: i32,
    /// The session epoch of the next request.
    epoch: i32,
    /// Number of partitions in the session.
    partitions: usize,
    /// Partitions that the next request must remove from the session.
    forgotten: Vec<(Uuid, i32)>,
}

#[derive(Debug)]
struct PartitionFetchState {
    followed: FollowedPartition,
    phase: FetchPhase,
    /// End of the backoff.
    delayed_until: Duration,
    /// The leader's high watermark from the last response. A log that ends before it is not in
    /// sync.
    leader_high_watermark: i64,
    /// Whether this leader has confirmed that the log does not differ from its own.
    is_confirmed: bool,
    /// Failures since the last successful fetch.
    failures: u32,
    /// The partition as last sent to the leader; `None` if it is not in the session.
    in_session: Option<FetchPartition>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum FetchPhase {
    Fetching,
    /// The leader does not have the follower's next offset. The fetcher asks for the log end
    /// offset, and for the log start offset if the follower is not ahead.
    OutOfRange {
        timestamp: i64,
    },
}

#[derive(Debug)]
enum InFlightFetch {
    Fetch,
    /// The requested partitions, with the log end offset of the follower.
    ListOffsets(BTreeMap<TopicPartition, i64>),
}

impl ReplicaFetcher {
    /// Creates a fetcher without partitions.
    pub(crate) fn new(config: FetcherConfig) -> Self {
        Self {
            config,
            partitions: BTreeMap::new(),
            topics: BTreeMap::new(),
            in_flight: None,
            session: FetcherSession::default(),
            changed: BTreeSet::new(),
            delayed: BTreeSet::new(),
            rotation: 0,
        }
    }

    /// Sets the epoch from this broker's latest registration.
    pub(crate) fn set_broker_epoch(&mut self, broker_epoch: i64) {
        if self.config.broker_epoch != broker_epoch {
            self.config.broker_epoch = broker_epoch;
            // Every partition must be fetched with the new broker epoch.
            self.reset_session();
        }
    }

    /// Starts to follow a partition from the end of its log. For a followed partition it sets the
    /// new leader epoch.
    pub(crate) fn add_partition(&mut self, partition: FollowedPartition) {
        self.remove_partition(&partition.name);

        let new_topic =
            || FollowedTopic { name: partition.name.topic.as_str().into(), partitions: 0 };
        self.topics.entry(partition.topic_id).or_insert_with(new_topic).partitions += 1;

        self.changed.insert(partition.name.clone());
        let name = partition.name.clone();
        let state = PartitionFetchState {
            followed: partition,
            phase: FetchPhase::Fetching,
            delayed_until: Duration::ZERO,
            leader_high_watermark: 0,
            is_confirmed: false,
            failures: 0,
            in_session: None,
        };
        self.partitions.insert(name, state);
    }

    /// Stops following a partition. The response to a request in flight does not change it.
    pub(crate) fn remove_partition(&mut self, name: &TopicPartition) {
        let Some(mut removed) = self.partitions.remove(name) else { return };
        self.session.forget(&mut removed);
        self.changed.remove(name);
        self.delayed.remove(&(removed.delayed_until, name.clone()));

        let id = removed.followed.topic_id;
        if let Some(topic) = self.topics.get_mut(&id) {
            topic.partitions -= 1;
            if topic.partitions == 0 {
                self.topics.remove(&id);
            }
        }
    }

    /// The name of a topic with followed partitions.
    pub(crate) fn topic_name(&self, id: Uuid) -> Option<&str> {
        self.topics.get(&id).map(|topic| &*topic.name)
    }

    /// Returns the next request, if none is in flight and a partition can be fetched.
    pub(crate) fn poll_request(
        &mut self,
        logs: &mut impl FollowerLogs,
        now: Duration,
    ) -> Option<FetcherRequest> {
        if self.in_flight.is_some() {
            return None;
        }

        while let Some((due, name)) = self.delayed.pop_first() {
            if due > now {
                self.delayed.insert((due, name));
                break;
            }
            self.changed.insert(name);
        }

        self.list_offsets(logs, now).or_else(|| self.fetch(logs, now))
    }

    /// The end of the first backoff; `None` while a request is in flight.
    pub(crate) fn next_timeout(&self) -> Option<Duration> {
        if self.in_flight.is_some() {
            return None;
        }
        self.delayed.first().map(|(due, _)| *due)
    }

    /// Applies the leader's response to a fetch.
    pub(crate) fn handle_fetch_response(
        &mut self,
        response: FetchResponse,
        logs: &mut impl FollowerLogs,
        now: Duration,
    ) {
        let in_flight = self.in_flight.take();
        let is_session_lost = matches!(
            response.error_code,
            ErrorCode::FETCH_SESSION_ID_NOT_FOUND | ErrorCode::INVALID_FETCH_SESSION_EPOCH
        );
        // The leader has lost the session. Ask for a new one at once, without a backoff.
        if is_session_lost && self.session.epoch != INITIAL_EPOCH {
            return self.reset_session();
        }
        if !matches!(in_flight, Some(InFlightFetch::Fetch)) || !response.error_code.is_ok() {
            return self.back_off_all(in_flight, now);
        }

        for topic in response.responses {
            let Some(followed) = self.topics.get(&topic.topic_id) else { continue };
            let topic_name = Arc::clone(&followed.name);
            for data in topic.partitions {
                self.process_partition_data(
                    TopicPartition::new(&*topic_name, data.partition_index),
                    data,
                    logs,
                    now,
                );
            }
        }

        if response.session_id == 0 {
            // The leader keeps no session, so the next request names all partitions again.
            self.reset_session();
        } else {
            // After `i32::MAX` comes 1, because 0 asks for a new session.
            self.session.epoch = self.session.epoch.checked_add(1).unwrap_or(1);
        }
        self.session.id = response.session_id;
    }

    fn process_partition_data(
        &mut self,
        name: TopicPartition,
        data: PartitionData,
        logs: &mut impl FollowerLogs,
        now: Duration,
    ) {
        let Some(state) = self.partitions.get_mut(&name) else { return };
        let Some(requested) = &state.in_session else { return };
        let requested_offset = requested.fetch_offset;

        match state.process_partition_data(requested_offset, data, logs) {
            Ok(stays_in_session) => {
                state.failures = 0;
                if !stays_in_session {
                    self.session.forget(state);
                }
                self.changed.insert(name);
            }
            Err(code) => self.back_off(&name, code, now),
        }
    }

    /// Applies the leader's response to a ListOffsets request.
    pub(crate) fn handle_list_offsets_response(
        &mut self,
        response: ListOffsetsResponse,
        logs: &mut impl FollowerLogs,
        now: Duration,
    ) {
        let mut asked = match self.in_flight.take() {
            Some(InFlightFetch::ListOffsets(asked)) => asked,
            other => return self.back_off_all(other, now),
        };

        for topic in response.topics {
            for data in topic.partitions {
                let name = TopicPartition::new(&*topic.name, data.partition_index);
                let Some(requested_offset) = asked.remove(&name) else { continue };
                let Some(state) = self.partitions.get_mut(&name) else { continue };

                let result = match data.error_code {
                    ErrorCode::NONE => state.handle_offset(requested_offset, data.offset, logs),
                    code => Err(code),
                };
                match result {
                    Ok(()) => {
                        state.failures = 0;
                        self.changed.insert(name);
                    }
                    Err(code) => self.back_off(&name, code, now),
                }
            }
        }

        // Ask again for the partitions that the response has left out.
        self.changed.extend(asked.into_keys());
    }

    /// Called when the request in flight gets no response: the connection was lost or the request
    /// timed out.
    pub(crate) fn handle_disconnect(&mut self, now: Duration) {
        let in_flight = self.in_flight.take();
        self.back_off_all(in_flight, now);
    }

    /// Called when the driver cancelled the request in flight, to send another one.
    pub(crate) fn handle_cancelled(&mut self) {
        match self.in_flight.take() {
            Some(InFlightFetch::ListOffsets(asked)) => self.changed.extend(asked.into_keys()),
            // The leader may or may not have processed the request, so the session epoch is
            // unknown.
            Some(InFlightFetch::Fetch) => self.reset_session(),
            None => {}
        }
    }

    fn fetch(&mut self, logs: &mut impl FollowerLogs, now: Duration) -> Option<FetcherRequest> {
        let mut changed: Vec<_> = std::mem::take(&mut self.changed).into_iter().collect();
        if self.session.epoch == INITIAL_EPOCH && !changed.is_empty() {
            self.session.forgotten.clear();
            let first = self.rotation % changed.len();
            changed.rotate_left(first);
            self.rotation = self.rotation.wrapping_add(1);
        }

        let mut topics: Vec<FetchTopic> = Vec::new();
        for name in changed {
            let Some(state) = self.partitions.get_mut(&name) else { continue };
            let end = match logs.log_end(&state.followed) {
                Ok(end) => end,
                Err(code) => {
                    self.back_off(&name, code, now);
                    continue;
                }
            };

            // The replication quota applies only to a replica that is catching up.
            let is_behind = end.end_offset < state.leader_high_watermark;
            if is_behind && logs.is_over_quota(&state.followed) {
                self.session.forget(state);
                state.delayed_until = now + THROTTLE_PAUSE;
                self.delayed.insert((state.delayed_until, name));
                continue;
            }

            let partition = FetchPartition {
                partition: name.partition,
                current_leader_epoch: state.followed.leader_epoch,
                fetch_offset: end.end_offset,
                last_fetched_epoch: end.last_epoch.unwrap_or(-1),
                log_start_offset: end.start_offset,
                partition_max_bytes: self.config.partition_max_bytes,
                high_watermark: end.high_watermark,
                ..Default::default()
            };
            if !self.session.update_partition(state, &partition) {
                continue;
            }

            match topics.last_mut() {
                Some(topic) if topic.topic_id == state.followed.topic_id => {
                    topic.partitions.push(partition);
                }
                // The topic has only its id, because the version of Fetch that followers use has no
                // topic names.
                _ => topics.push(FetchTopic {
                    topic_id: state.followed.topic_id,
                    partitions: vec![partition],
                    ..Default::default()
                }),
            }
        }

        if self.session.partitions == 0 {
            return None;
        }

        self.in_flight = Some(InFlightFetch::Fetch);
        Some(FetcherRequest::Fetch(FetchRequest {
            replica_state: ReplicaState {
                replica_id: self.config.node_id,
                replica_epoch: self.config.broker_epoch,
            },
            max_wait_ms: i32::try_from(self.config.max_wait.as_millis()).unwrap_or(i32::MAX),
            min_bytes: self.config.min_bytes,
            max_bytes: self.config.max_bytes,
            session_id: self.session.id,
            session_epoch: self.session.epoch,
            topics,
            forgotten_topics_data: self.session.take_forgotten(),
            ..Default::default()
        }))
    }

    fn list_offsets(
        &mut self,
        logs: &mut impl FollowerLogs,
        now: Duration,
    ) -> Option<FetcherRequest> {
        let is_out_of_range = |name: &TopicPartition| {
            self.partitions.get(name).is_some_and(|state| state.phase != FetchPhase::Fetching)
        };
        let out_of_range: Vec<_> =
            self.changed.iter().filter(|name| is_out_of_range(name)).cloned().collect();

        let mut topics: Vec<ListOffsetsTopic> = Vec::new();
        let mut asked = BTreeMap::new();
        for name in out_of_range {
            self.changed.remove(&name);
            let Some(state) = self.partitions.get(&name) else { continue };
            let FetchPhase::OutOfRange { timestamp } = state.phase else { continue };
            let end = match logs.log_end(&state.followed) {
                Ok(end) => end.end_offset,
                Err(code) => {
                    self.back_off(&name, code, now);
                    continue;
                }
            };

            let partition = ListOffsetsPartition {
                partition_index: name.partition,
                current_leader_epoch: state.followed.leader_epoch,
                timestamp,
            };
            match topics.last_mut() {
                Some(topic) if topic.name == name.topic => topic.partitions.push(partition),
                _ => {
                    topics.push(ListOffsetsTopic {
                        name: name.topic.clone(),
                        partitions: vec![partition],
                    });
                }
            }
            asked.insert(name, end);
        }

        if topics.is_empty() {
            return None;
        }
        self.in_flight = Some(InFlightFetch::ListOffsets(asked));
        let replica_id = self.config.node_id;
        Some(FetcherRequest::ListOffsets(ListOffsetsRequest {
            replica_id,
            topics,
            ..Default::default()
        }))
    }

    /// Starts a new session with the next request, which names all partitions.
    fn reset_session(&mut self) {
        // Keep the id: a full request that names the old session makes the leader close it.
        self.session = FetcherSession { id: self.session.id, ..FetcherSession::default() };
        for (name, state) in self.partitions.iter_mut() {
            if state.in_session.take().is_some() {
                self.changed.insert(name.clone());
            }
        }
    }

    /// Starts the backoff of all partitions in a failed request.
    fn back_off_all(&mut self, in_flight: Option<InFlightFetch>, now: Duration) {
        let asked: Vec<_> = match in_flight {
            None => return,
            Some(InFlightFetch::ListOffsets(asked)) => asked.into_keys().collect(),
            Some(InFlightFetch::Fetch) => {
                let in_session =
                    self.partitions.iter().filter(|(_, state)| state.in_session.is_some());
                let asked = in_session.map(|(name, _)| name.clone()).collect();
                self.reset_session();
                asked
            }
        };

        for name in asked {
            self.back_off(&name, ErrorCode::NETWORK_EXCEPTION, now);
        }
    }

    /// Starts the backoff of a partition. Each failure doubles it.
    fn back_off(&mut self, name: &TopicPartition, code: ErrorCode, now: Duration) {
        let Some(state) = self.partitions.get_mut(name) else { return };
        tracing::debug!(
            partition = %name,
            %code,
            "cannot replicate a partition: it is fetched again after a backoff"
        );

        self.session.forget(state);
        let backoff = self.config.backoff.saturating_mul(1 << state.failures.min(20));
        state.failures = state.failures.saturating_add(1);
        state.delayed_until = now + backoff.min(self.config.backoff_max);

        self.changed.remove(name);
        self.delayed.insert((state.delayed_until, name.clone()));
    }
}

impl FetcherSession {
    /// Updates the session for the next request. Returns false if the leader has the partition in
    /// this state already.
    fn update_partition(
        &mut self,
        state: &mut PartitionFetchState,
        asked: &FetchPartition,
    ) -> bool {
        if let Some(known) = &state.in_session {
            // Ignore the high watermark in this comparison, because the leader tracks the ones that
            // it has sent.
            let asked = FetchPartition { high_watermark: known.high_watermark, ..asked.clone() };
            if *known == asked {
                return false;
            }
        } else {
            self.partitions += 1;
        }

        state.in_session = Some(asked.clone());
        true
    }

    /// Removes a partition from the session with the next request. When it is added again, the
    /// leader sends its full state.
    fn forget(&mut self, state: &mut PartitionFetchState) {
        if state.in_session.take().is_some() {
            self.partitions -= 1;
            self.forgotten.push((state.followed.topic_id, state.followed.name.partition));
        }
    }

    fn take_forgotten(&mut self) -> Vec<ForgottenTopic> {
        let mut topics: BTreeMap<Uuid, Vec<i32>> = BTreeMap::new();
        for (topic_id, partition) in self.forgotten.drain(..) {
            topics.entry(topic_id).or_default().push(partition);
        }
        let forgotten =
            |(topic_id, partitions)| ForgottenTopic { topic_id, partitions, ..Default::default() };
        topics.into_iter().map(forgotten).collect()
    }
}

impl PartitionFetchState {
    /// Applies the leader's data, if the log still ends at the requested offset. Returns false if
    /// the data was not applied. The partition must then leave the session, because the leader
    /// assumes that the follower has this data, and would not send the same offsets again.
    fn process_partition_data(
        &mut self,
        requested_offset: i64,
        data: PartitionData,
        logs: &mut impl FollowerLogs,
    ) -> Result<bool, ErrorCode> {
        // The log has changed since the request, so the response is outdated.
        let end = logs.log_end(&self.followed)?;
        if end.end_offset != requested_offset {
            return Ok(false);
        }

        match data.error_code {
            ErrorCode::NONE if data.diverging_epoch.end_offset >= 0 => {
                logs.truncate(&self.followed, &data.diverging_epoch)?;
            }
            ErrorCode::NONE => {
                // If the leader's log starts exactly where ours ends, the leader has no record or
                // epoch with which to detect a divergence. Our uncommitted records may then be ones
                // that the leader has replaced. If we kept them, they would stay in the producer
                // state, and would be visible again if a crash loses the new log start offset. So
                // we restart our log at the leader's start offset.
                let is_uncompared = !self.is_confirmed
                    && data.log_start_offset == requested_offset
                    && end.last_epoch != Some(self.followed.leader_epoch);
                let has_uncommitted = end.high_watermark.max(end.start_offset) < requested_offset;
                if is_uncompared && has_uncommitted {
                    logs.truncate_fully_and_start_at(&self.followed, requested_offset)?;
                }

                self.is_confirmed = true;
                self.leader_high_watermark = data.high_watermark;
                let append = FollowerAppend {
                    records: data.records.unwrap_or_default(),
                    high_watermark: data.high_watermark,
                    log_start_offset: data.log_start_offset,
                };
                logs.append(&self.followed, append)?;
            }
            ErrorCode::OFFSET_OUT_OF_RANGE => {
                self.phase = FetchPhase::OutOfRange { timestamp: LATEST_TIMESTAMP };
                return Ok(false);
            }
            code => return Err(code),
        }
        Ok(true)
    }

    /// Applies the start or end offset of the leader's log (Kafka:
    /// `AbstractFetcherThread.fetchOffsetAndTruncate`).
    fn handle_offset(
        &mut self,
        requested_offset: i64,
        offset: i64,
        logs: &mut impl FollowerLogs,
    ) -> Result<(), ErrorCode> {
        if logs.log_end(&self.followed)?.end_offset != requested_offset {
            return Ok(());
        }

        match self.phase {
            // The follower is not ahead of the leader, so it may be behind the leader's log start.
            FetchPhase::OutOfRange { timestamp: LATEST_TIMESTAMP }
                if offset >= requested_offset =>
            {
                self.phase = FetchPhase::OutOfRange { timestamp: EARLIEST_TIMESTAMP };
                return Ok(());
            }
            // The follower's log is longer than the leader's.
            FetchPhase::OutOfRange { timestamp: LATEST_TIMESTAMP } => {
                logs.truncate_to(&self.followed, offset)?;
            }
            // The leader has deleted the records that the follower needs next.
            FetchPhase::OutOfRange { .. } if offset > requested_offset => {
                logs.truncate_fully_and_start_at(&self.followed, offset)?;
            }
            FetchPhase::OutOfRange { .. } | FetchPhase::Fetching => {}
        }

        self.phase = FetchPhase::Fetching;
        Ok(())
    }
}
