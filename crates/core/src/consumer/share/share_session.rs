//! [`ShareSession`]: the session with one broker, and its requests. Kafka: `ShareSessionHandler`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;

use milena_protocol::messages::share_fetch_response::{LeaderIdAndEpoch, PartitionData};
use milena_protocol::messages::{
    ShareAcknowledgeRequest, ShareAcknowledgeResponse, ShareFetchRequest, ShareFetchResponse,
    share_acknowledge_request as acknowledge, share_fetch_request as fetch,
};
use milena_protocol::{ErrorCode, Uuid};

use super::acknowledgements::Acknowledgement;
use super::locked_record::{LockSource, PartitionKey};
use super::share_buffer::ShareTurn;
use super::share_config::AcquireMode;
use crate::backoff::RetrySchedule;
use crate::cluster::{Cluster, Node, NodeId, TopicPartition};
use crate::consumer::group::to_millis;
use crate::error::Error;
use crate::metrics::SensorId;
use crate::network::{ClientRequest, Lane, NodeLane, RequestFailure, RequestToken, Versioned};
use crate::sync::OnceLock;
use crate::time::Instant;

/// The epoch that opens a session.
const OPENING: i32 = 0;
/// The epoch that closes a session.
const CLOSING: i32 = -1;
/// The first version of both APIs with renewals and share.acquire.mode.
const VERSION_WITH_MODES: i16 = 2;
/// A response that is this late no longer delays the work with other brokers.
const OVERDUE_AFTER: Duration = Duration::from_millis(500);

/// The request of a session that has no response yet.
#[derive(Debug)]
pub(super) struct SessionRequest {
    pub(super) token: RequestToken,
    pub(super) sent_at: Instant,
    pub(super) overdue_at: Instant,
    pub(super) acknowledgements: Vec<Acknowledgement>,
    /// The partitions that a fetch adds or forgets. None for ShareAcknowledge.
    pub(super) changes: Option<BTreeSet<PartitionKey>>,
}

/// The last fetch of a session.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct LastFetch {
    /// Its place in the order of all fetches.
    pub(super) token: Option<RequestToken>,
    /// `PollPace::deliveries` when it was sent.
    pub(super) deliveries: u64,
    /// Whether it returned at least max.poll.records records.
    pub(super) was_full: bool,
}

/// The session with one broker. It has at most one request in flight, on a connection of its own.
#[derive(Debug)]
pub(super) struct ShareSession {
    pub(super) lane: NodeLane,
    /// The epoch of the next request, or of the one in flight.
    epoch: i32,
    wanted: BTreeSet<PartitionKey>,
    /// The partitions that the next fetch must add or forget.
    changes: BTreeSet<PartitionKey>,
    /// The partitions with records that this client still holds.
    sources: BTreeMap<PartitionKey, Weak<LockSource>>,
    /// The acknowledgements to send, in order.
    pub(super) queue: Vec<Acknowledgement>,
    pub(super) in_flight: Option<SessionRequest>,
    pub(super) last_fetch: LastFetch,
    pub(super) fetch_retry: RetrySchedule,
    pub(super) acknowledge_retry: RetrySchedule,
}

impl ShareSession {
    pub(super) fn new(node: NodeId) -> Self {
        Self {
            lane: (node, Lane::Share).into(),
            epoch: OPENING,
            wanted: BTreeSet::new(),
            changes: BTreeSet::new(),
            sources: BTreeMap::new(),
            queue: Vec::new(),
            in_flight: None,
            last_fetch: LastFetch::default(),
            fetch_retry: RetrySchedule::default(),
            acknowledge_retry: RetrySchedule::default(),
        }
    }

    pub(super) fn is_open(&self) -> bool {
        self.epoch > OPENING
    }

    pub(super) fn has_partitions(&self) -> bool {
        !self.wanted.is_empty()
    }

    /// Whether the client still holds records from this broker, or acknowledgements for them.
    pub(super) fn has_records_out(&self) -> bool {
        self.sources.values().any(|source| source.strong_count() > 0)
    }

    pub(super) fn set_wanted(&mut self, key: PartitionKey, is_wanted: bool) {
        let is_changed = if is_wanted { self.wanted.insert(key) } else { self.wanted.remove(&key) };
        if is_changed {
            self.changes.insert(key);
        }
    }

    /// Returns the source for new locks of a partition.
    pub(super) fn source(
        &mut self,
        key: PartitionKey,
        partition: TopicPartition,
    ) -> Arc<LockSource> {
        let known = self.sources.entry(key).or_default();
        let node = self.lane.id;
        let source = known.upgrade().unwrap_or_else(|| {
            Arc::new(LockSource { node, key, partition, loss: OnceLock::new() })
        });
        *known = Arc::downgrade(&source);
        source
    }

    /// Marks locks as lost. `loss_of` returns the reason, if the locks of a source are affected.
    pub(super) fn lose_locks(&mut self, loss_of: impl Fn(&LockSource) -> Option<Error>) {
        self.sources.retain(|_, source| {
            let Some(source) = source.upgrade() else { return false };
            if let Some(error) = loss_of(&source) {
                source.loss.get_or_init(|| error);
            }
            source.loss.get().is_none()
        });
    }

    /// Marks the locks of partitions with another leader as lost. A new leader knows no locks.
    pub(super) fn check_leaders(&mut self, cluster: &Cluster) {
        self.lose_locks(|source| {
            let leader = cluster.leader(&source.partition.topic, source.key.index)?;
            (leader.id != source.node).then(|| Error::from_code(ErrorCode::NOT_LEADER_OR_FOLLOWER))
        });
    }

    /// Ends the session with all its locks. The next fetch opens a new one.
    pub(super) fn end(&mut self, error: &Error) {
        self.epoch = OPENING;
        self.lose_locks(|_| Some(error.clone()));
    }

    /// Moves to the next epoch after a response. The next fetch repeats the `unconfirmed` changes.
    pub(super) fn advance(&mut self, unconfirmed: Option<BTreeSet<PartitionKey>>) {
        self.epoch = self.epoch.checked_add(1).unwrap_or(1);
        self.changes.extend(unconfirmed.into_iter().flatten());
    }

    /// Takes the acknowledgements for one request. Renewals are never mixed with other types, and
    /// no offset appears twice.
    pub(super) fn take_acknowledgements(&mut self, now: Instant) -> Vec<Acknowledgement> {
        if now < self.acknowledge_retry.next_at {
            return Vec::new();
        }

        let is_renewal = self.queue.first().is_some_and(Acknowledgement::is_renewal);
        // The last offset of each range that is taken so far, by partition and first offset.
        let mut taken = BTreeMap::new();
        let fits = |next: &&Acknowledgement| {
            let key = next.source.key;
            let before = taken.range((key, i64::MIN)..=(key, next.last)).next_back();
            let is_apart = before.is_none_or(|(_, last): (_, &i64)| *last < next.first);
            taken.insert((key, next.first), next.last);
            is_apart && next.is_renewal() == is_renewal
        };

        let count = self.queue.iter().take_while(fits).count();
        self.queue.drain(..count).collect()
    }

    /// Whether a fetch can carry these acknowledgements. It cannot carry one for a partition that
    /// is no longer wanted, because that would add the partition to the session again. Nor can it
    /// carry a renewal, because a fetch may wait for records.
    pub(super) fn can_fetch_with(&self, acknowledgements: &[Acknowledgement]) -> bool {
        acknowledgements
            .iter()
            .all(|one| !one.is_renewal() && self.wanted.contains(&one.source.key))
    }

    pub(super) fn fetch(
        &mut self,
        acknowledgements: Vec<Acknowledgement>,
        max_wait: Duration,
        turn: &mut ShareTurn<'_>,
    ) {
        // A new session must name all partitions, and an open one only the changes.
        let changes = std::mem::take(&mut self.changes);
        let changes = if self.is_open() { changes } else { self.wanted.clone() };

        let mut named =
            batches_of(&acknowledgements, |first_offset, last_offset, acknowledge_types| {
                fetch::AcknowledgementBatch { first_offset, last_offset, acknowledge_types }
            });
        for key in changes.intersection(&self.wanted) {
            named.entry(*key).or_default();
        }
        let topics = by_topic_id(named, |partition_index, acknowledgement_batches| {
            fetch::FetchPartition { partition_index, acknowledgement_batches }
        });
        let forgotten =
            by_topic_id(changes.difference(&self.wanted).map(|key| (*key, ())), |index, ()| index);

        let config = &turn.state.config;
        let max_records = i32::try_from(config.consumer.max_poll_records).unwrap_or(i32::MAX);
        let is_limited = config.acquire_mode == AcquireMode::RecordLimit;
        let request = ShareFetchRequest {
            group_id: Some(config.group_id.clone()),
            member_id: Some(turn.state.member_id.clone()),
            share_session_epoch: self.epoch,
            max_wait_ms: to_millis(max_wait),
            min_bytes: config.consumer.fetch_min_bytes,
            max_bytes: config.consumer.fetch_max_bytes.max(1),
            max_records,
            batch_size: max_records,
            share_acquire_mode: is_limited.into(),
            is_renew_ack: false,
            topics: topics
                .map(|(topic_id, partitions)| fetch::FetchTopic { topic_id, partitions })
                .collect(),
            forgotten_topics_data: forgotten
                .map(|(topic_id, partitions)| fetch::ForgottenTopic { topic_id, partitions })
                .collect(),
        };

        let request =
            Versioned::new(request).at_least(if is_limited { VERSION_WITH_MODES } else { 0 });
        let request =
            ClientRequest::new(request, config.consumer.client.request_timeout + max_wait);
        self.send(
            ClientRequest { may_wait: max_wait, ..request },
            acknowledgements,
            Some(changes),
            turn,
        );
        self.last_fetch.token = self.in_flight.as_ref().map(|request| request.token);
    }

    pub(super) fn acknowledge(
        &mut self,
        acknowledgements: Vec<Acknowledgement>,
        turn: &mut ShareTurn<'_>,
    ) {
        let batches =
            batches_of(&acknowledgements, |first_offset, last_offset, acknowledge_types| {
                acknowledge::AcknowledgementBatch { first_offset, last_offset, acknowledge_types }
            });
        let topics = by_topic_id(batches, |partition_index, acknowledgement_batches| {
            acknowledge::AcknowledgePartition { partition_index, acknowledgement_batches }
        });

        let is_renew_ack = acknowledgements.iter().any(Acknowledgement::is_renewal);
        let request = ShareAcknowledgeRequest {
            group_id: Some(turn.state.config.group_id.clone()),
            member_id: Some(turn.state.member_id.clone()),
            share_session_epoch: self.epoch,
            is_renew_ack,
            topics: topics
                .map(|(topic_id, partitions)| acknowledge::AcknowledgeTopic {
                    topic_id,
                    partitions,
                })
                .collect(),
        };

        let request =
            Versioned::new(request).at_least(if is_renew_ack { VERSION_WITH_MODES } else { 0 });
        let request =
            ClientRequest::new(request, turn.state.config.consumer.client.request_timeout);
        self.send(request, acknowledgements, None, turn);
    }

    /// Closes the session. The broker releases its records.
    pub(super) fn close(&mut self, turn: &mut ShareTurn<'_>) {
        self.end(&RequestFailure::Closed.into());
        self.epoch = CLOSING;
        self.acknowledge(Vec::new(), turn);
    }

    fn send(
        &mut self,
        request: ClientRequest,
        acknowledgements: Vec<Acknowledgement>,
        changes: Option<BTreeSet<PartitionKey>>,
        turn: &mut ShareTurn<'_>,
    ) {
        let overdue_at = turn.now + request.may_wait + OVERDUE_AFTER;
        let Ok(token) = turn.client.send(self.lane, request, turn.now) else {
            self.queue.splice(..0, acknowledgements);
            return self.changes.extend(changes.into_iter().flatten());
        };

        let count = acknowledgements.iter().map(Acknowledgement::offset_count).sum();
        turn.client.network.metrics().lock().client().record(SensorId::AcknowledgementsSent, count);
        self.in_flight = Some(SessionRequest {
            token,
            sent_at: turn.now,
            overdue_at,
            acknowledgements,
            changes,
        });
    }
}

impl Drop for ShareSession {
    fn drop(&mut self) {
        self.end(&RequestFailure::Closed.into());
    }
}

/// Returns the batches of each partition in the order of their offsets, as brokers require.
fn batches_of<B>(
    acknowledgements: &[Acknowledgement],
    batch: impl Fn(i64, i64, Vec<i8>) -> B,
) -> BTreeMap<PartitionKey, Vec<B>> {
    let mut sorted: Vec<&Acknowledgement> = acknowledgements.iter().collect();
    sorted.sort_by_key(|one| one.first);

    let mut batches = BTreeMap::<_, Vec<B>>::new();
    for one in sorted {
        let entry = batch(one.first, one.last, vec![one.kind as i8]);
        batches.entry(one.source.key).or_default().push(entry);
    }
    batches
}

fn by_topic_id<T, P>(
    entries: impl IntoIterator<Item = (PartitionKey, T)>,
    partition: impl Fn(i32, T) -> P,
) -> impl Iterator<Item = (Uuid, Vec<P>)> {
    let mut topics = BTreeMap::<_, Vec<P>>::new();
    for (PartitionKey { topic_id, index }, entry) in entries {
        topics.entry(topic_id).or_default().push(partition(index, entry));
    }
    topics.into_iter()
}

/// A response to ShareAcknowledge is like one to ShareFetch without records.
#[derive(Debug)]
pub(super) struct ShareResponse {
    pub(super) error_code: ErrorCode,
    /// None for ShareAcknowledge.
    pub(super) fetch_throttle_ms: Option<i32>,
    pub(super) lock_timeout_ms: i32,
    pub(super) partitions: BTreeMap<PartitionKey, PartitionData>,
    /// The new leaders.
    pub(super) endpoints: Vec<Node>,
}

impl From<ShareFetchResponse> for ShareResponse {
    fn from(response: ShareFetchResponse) -> Self {
        let partitions = response.responses.into_iter().flat_map(|topic| {
            topic.partitions.into_iter().map(move |data| {
                (PartitionKey { topic_id: topic.topic_id, index: data.partition_index }, data)
            })
        });

        let endpoints = response.node_endpoints.into_iter();
        Self {
            error_code: response.error_code,
            fetch_throttle_ms: Some(response.throttle_time_ms),
            lock_timeout_ms: response.acquisition_lock_timeout_ms,
            partitions: partitions.collect(),
            endpoints: endpoints
                .filter_map(|at| node(at.node_id, at.host, at.port, at.rack))
                .collect(),
        }
    }
}

impl From<ShareAcknowledgeResponse> for ShareResponse {
    fn from(response: ShareAcknowledgeResponse) -> Self {
        let mut partitions = BTreeMap::new();
        for topic in response.responses {
            for data in topic.partitions {
                let leader_id = data.current_leader.leader_id;
                let leader_epoch = data.current_leader.leader_epoch;
                let converted = PartitionData {
                    acknowledge_error_code: data.error_code,
                    current_leader: LeaderIdAndEpoch { leader_id, leader_epoch },
                    ..Default::default()
                };
                let key = PartitionKey { topic_id: topic.topic_id, index: data.partition_index };
                partitions.insert(key, converted);
            }
        }

        let endpoints = response.node_endpoints.into_iter();
        Self {
            error_code: response.error_code,
            fetch_throttle_ms: None,
            lock_timeout_ms: response.acquisition_lock_timeout_ms,
            partitions,
            endpoints: endpoints
                .filter_map(|at| node(at.node_id, at.host, at.port, at.rack))
                .collect(),
        }
    }
}

fn node(id: NodeId, host: String, port: i32, rack: Option<String>) -> Option<Node> {
    Some(Node { id, host: host.into(), port: u16::try_from(port).ok()?, rack: rack.map(Arc::from) })
}

/// Whether the error of a partition means that the broker no longer has its locks.
pub(super) fn ends_locks(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::NOT_LEADER_OR_FOLLOWER
            | ErrorCode::FENCED_LEADER_EPOCH
            | ErrorCode::FENCED_STATE_EPOCH
            | ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
            | ErrorCode::UNKNOWN_TOPIC_ID
    )
}

/// Whether the error of a response means that the broker has no session for the member.
pub(super) fn ends_session(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::SHARE_SESSION_NOT_FOUND
            | ErrorCode::INVALID_SHARE_SESSION_EPOCH
            | ErrorCode::SHARE_SESSION_LIMIT_REACHED
    )
}
