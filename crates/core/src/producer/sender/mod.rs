//! The Sender takes batches when they are ready, sends them to the partition's leader, and handles the results (Kafka: `Sender`, and the
//! part of `RecordAccumulator` that it calls).
//!
//! The driver owns it. In each turn it updates the leaders, fails expired batches, and then sends the ready batches to each node that
//! accepts requests. Partitions without records cost nothing. To be deterministic, it goes through nodes by id, and through partitions in
//! the order of their first use.

mod drain;
mod produce_response;
mod routes;
mod transactional;

use std::any::Any;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use milena_protocol::records::Compression;
use milena_protocol::{ErrorCode, Uuid};

use super::buffer_pool::{BufferPool, QueueId};
use super::completion::Outcome;
use super::idempotence_manager::NOT_AUTHORIZED;
use super::partition_queue::PartitionQueue;
use super::partition_state::{IDEMPOTENT_IN_FLIGHT_MAX, InFlightBatch, PartitionState, Partitions};
use super::policy::Policy;
use super::produce_attempt::AttemptContext;
use super::producer_state::ProducerState;
use super::size_limits::SizeLimits;
use super::{AppendError, ProduceError, RecordAccumulator};
use crate::authentication::AuthenticationFailure;
use crate::client::{Completion, RequestManager, Turn};
use crate::config::{Acks, ProducerConfig};
use crate::engine::Job;
use crate::invariant::{CHECKED_PARTITIONS_MAX, bug};
use crate::metadata::Metadata;
use crate::network::{
    DisconnectCause, Lane, NetworkClient, NodeId, NodeStateChange, RequestToken, StateChange,
};
use crate::time::Instant;
use crate::work;

/// The client's parts that the Sender uses in a turn.
type ProducerTurn<'a> = Turn<'a, ProducerState>;

/// A producer that has sent nothing for this time frees its unused buffers.
const SPARE_BUFFERS_IDLE: Duration = Duration::from_secs(10);

/// The longest time between two renewals of a topic with queued records. It is well below the minimum of metadata.max.idle.ms.
const TOPIC_RENEWAL_INTERVAL: Duration = Duration::from_secs(2);

/// The part of [`ProducerConfig`] that the Sender needs in each turn.
#[derive(Clone, Copy, Debug)]
struct Settings {
    acks: Acks,
    policy: Policy,
    linger: Duration,
    batch_size: usize,
    max_request_size: usize,
    limits: SizeLimits,
    request_timeout: Duration,
    replication_timeout: Duration,
    delivery_timeout: Duration,
    compression: Compression,
    compression_level: Option<i32>,
    availability_timeout: Duration,
}

impl Settings {
    /// How exactly the age of a queued record is known. A record can outlive its delivery.timeout.ms by up to twice this time.
    fn expiry_precision(&self) -> Duration {
        (self.delivery_timeout / 100).max(Duration::from_millis(10)).min(self.delivery_timeout)
    }

    /// The longest time between two calls of `Sender::expire` while a partition is active.
    fn check_interval(&self) -> Duration {
        self.expiry_precision().min(TOPIC_RENEWAL_INTERVAL)
    }

    fn attempt_context<'a>(
        &self,
        accumulator: &'a RecordAccumulator,
        turn: &'a mut ProducerTurn<'_>,
    ) -> AttemptContext<'a> {
        AttemptContext {
            policy: self.policy,
            batch_size: self.batch_size,
            compression_level: self.compression_level,
            pool: accumulator.pool(),
            backoff: turn.client.backoff(),
            state: turn.state,
            now: turn.now,
        }
    }
}

/// A produce request without a response yet. Its partitions have the batches.
#[derive(Debug)]
struct InFlightProduce {
    node: NodeId,
    topics: Vec<SentTopic>,
    /// The number of its batches that were not taken back.
    batches: usize,
}

/// Notes that a batch no longer waits for the response to its request.
fn take_out_of_request(requests: &mut BTreeMap<RequestToken, InFlightProduce>, token: RequestToken) {
    match requests.get_mut(&token) {
        Some(request) => request.batches -= 1,
        None => bug!("{token:?} has ended, but its batch is still in flight"),
    }
}

/// The partitions of a topic in a request.
#[derive(Debug)]
struct SentTopic {
    name: Arc<str>,
    /// The topic id in the request. The response identifies the topic by it.
    id: Uuid,
    /// The partitions in ascending order, with their queues.
    partitions: Vec<(i32, QueueId)>,
}

/// The driver's part of the producer.
#[derive(Debug)]
pub struct Sender {
    settings: Settings,
    accumulator: Arc<RecordAccumulator>,
    partitions: Partitions,
    /// The partitions with batches that are queued, waiting, being compressed or in flight, in the order in which they became active.
    active: Vec<QueueId>,
    /// The queues that have become active since the last turn.
    arrivals: Vec<Arc<PartitionQueue>>,
    routes: routes::Routes,
    unavailable_partitions: routes::UnavailablePartitions,
    load: routes::PartitionerLoad,
    /// At most max.in.flight.requests.per.connection requests for each node.
    in_flight: BTreeMap<RequestToken, InFlightProduce>,
    /// The earliest time at which a batch can expire or needs an age mark, or its topic must be renewed.
    next_expiry: Instant,
    /// When to free the unused buffers, if nothing is sent before.
    free_spare_at: Instant,
    /// When to look for unused topics again.
    free_topics_at: Instant,
    /// When the next linger time or backoff ends.
    wake_at: Instant,
    /// Whether the producer is closing. Then linger.ms is ignored.
    is_draining: bool,
    /// Whether a commit waits for the records. Then linger.ms is ignored.
    is_committing: bool,
    /// Whether the producer has failed and rejects records.
    has_failed: bool,
}

impl Sender {
    /// Creates a sender for the batches of `accumulator`.
    pub fn new(config: &ProducerConfig, accumulator: Arc<RecordAccumulator>) -> Self {
        let client = &config.client;
        Self {
            settings: Settings {
                acks: config.acks,
                policy: Policy::new(config),
                linger: config.linger,
                batch_size: config.batch_size,
                max_request_size: config.max_request_size,
                limits: SizeLimits::new(config),
                request_timeout: client.request_timeout,
                replication_timeout: match config.replication_timeout {
                    Duration::ZERO => client.request_timeout,
                    timeout => timeout,
                },
                delivery_timeout: config.delivery_timeout,
                compression: config.compression,
                compression_level: config.compression_level(),
                availability_timeout: config.partitioner_availability_timeout,
            },
            accumulator,
            partitions: Partitions::default(),
            active: Vec::new(),
            arrivals: Vec::new(),
            routes: routes::Routes::default(),
            unavailable_partitions: routes::UnavailablePartitions::default(),
            load: routes::PartitionerLoad::new(config.partitioner_adaptive),
            in_flight: BTreeMap::new(),
            next_expiry: Instant::FAR_FUTURE,
            free_spare_at: Instant::FAR_FUTURE,
            free_topics_at: Instant::ORIGIN,
            wake_at: Instant::FAR_FUTURE,
            is_draining: false,
            is_committing: false,
            has_failed: false,
        }
    }

    /// Fails all records that are not acknowledged, including those in flight.
    fn abort(&mut self, error: &ProduceError) {
        self.accumulator.abort(error);
        self.abort_waiting(error);
        self.in_flight.clear();
        for in_flight in self.partitions.iter_mut().flat_map(|partition| partition.in_flight.drain(..)) {
            in_flight.batch.complete(Outcome::Failed(error.clone()));
        }
    }

    fn abort_waiting(&mut self, error: &ProduceError) {
        for batch in self.partitions.iter_mut().flat_map(|partition| partition.waiting.drain(..)) {
            batch.complete(Outcome::Failed(error.clone()));
        }
    }

    /// After a fatal error: rejects new records, and fails those that are not in flight.
    fn fail_unsent(&mut self, error: &ProduceError) {
        if !self.has_failed {
            self.has_failed = true;
            self.accumulator.refuse(AppendError::Fatal(error.clone()));
            self.accumulator.abort(error);
        }
        // This includes batches that a broker has refused or a compression job has finished since the last
        // turn.
        self.abort_waiting(error);
    }

    /// Adds the queues that have become active since the last turn.
    fn take_arrivals(&mut self, now: Instant) {
        let mut arrivals = std::mem::take(&mut self.arrivals);
        self.accumulator.take_active(&mut arrivals);
        for queue in arrivals.drain(..) {
            let oldest = queue.oldest().unwrap_or(now);
            self.next_expiry = self.next_expiry.min(oldest + self.settings.check_interval());
            self.active.push(queue.id);
            self.partitions.add(queue);
        }
        self.arrivals = arrivals;
    }

    /// Removes partitions from the active ones if they had no records for linger.ms. Until then a new batch does not have to wake the
    /// Sender, because it wakes up in time anyway.
    fn retire_idle(&mut self, now: Instant) {
        let Self { partitions, settings, .. } = self;
        let mut try_retire = |id: &QueueId| {
            let Some(partition) = partitions.expected_mut(*id) else { return true };
            if !partition.is_idle() {
                partition.idle_since = None;
                return false;
            }
            let since = *partition.idle_since.get_or_insert(now);
            let long = partition.leader.is_none() || now >= since + settings.linger;
            let retired = long && partition.queue.unlist_if_empty();
            if retired {
                (partition.waiting, partition.in_flight) = (VecDeque::new(), VecDeque::new());
            }
            retired
        };
        let before = self.active.len();
        work::count(before);
        self.routes.remove(self.active.extract_if(.., |id| try_retire(id)).collect());
        self.free_spare_buffers(before > 0, now);
    }

    /// Frees the unused buffers of an idle producer.
    fn free_spare_buffers(&mut self, was_active: bool, now: Instant) {
        if !self.active.is_empty() {
            self.free_spare_at = Instant::FAR_FUTURE;
        } else if was_active {
            self.free_spare_at = now + SPARE_BUFFERS_IDLE;
        } else if now >= self.free_spare_at {
            self.free_spare_at = Instant::FAR_FUTURE;
            self.accumulator.pool().free_spare_buffers();
        }
    }
}

impl RequestManager<ProducerState> for Sender {
    /// Does everything that is due (Kafka: `Sender.runOnce`).
    fn poll(&mut self, turn: &mut ProducerTurn<'_>) -> Instant {
        let now = turn.now;
        self.wake_at = Instant::FAR_FUTURE;
        if let Some(fatal) = turn.state.fatal() {
            // A transactional producer returns the error from its commit, so it cannot go unnoticed.
            if !self.has_failed && !turn.state.is_transactional() {
                tracing::error!(error = %fatal, "the producer has failed permanently");
            }
            self.fail_unsent(fatal);
        }
        self.take_arrivals(now);
        if std::mem::take(&mut turn.state.is_identity_refused) {
            self.fail_unauthorized(turn);
        }
        if now >= self.next_expiry {
            self.expire(turn);
        }
        self.route(turn);
        self.update_load(&turn.client.network, now);
        self.limit_unavailable_memory(&turn.client.network);
        if !turn.state.is_transactional() || self.follow_transaction(turn) {
            self.send_all(turn);
        }
        self.retire_idle(now);
        self.free_unused_topics(turn);
        if self.active.is_empty() { self.free_spare_at } else { self.wake_at.min(self.next_expiry) }
    }

    fn handle_completion(&mut self, completion: Completion, turn: &mut ProducerTurn<'_>) {
        match self.in_flight.remove(&completion.token) {
            Some(request) => self.handle_produce(completion.token, &request, completion.result, turn),
            None => bug!("the Sender has not sent {:?}", completion.token),
        }
    }

    fn handle_node(&mut self, change: &NodeStateChange, turn: &mut ProducerTurn<'_>) {
        if let Some(failure) = turn.client.network.authentication_failure_of_all_nodes(change) {
            self.fail_unauthenticated(&failure, turn);
        }
        // We closed this connection early, and its requests are about to fail. Java's producer would still be waiting for them, so they do
        // not use up `retries`.
        if let StateChange::Disconnected { cause: DisconnectCause::Abandoned, .. } = change.change
            && change.node.lane == Lane::Main
        {
            let in_flight = self.partitions.iter_mut().flat_map(|partition| &mut partition.in_flight);
            for sent in in_flight.filter(|sent| sent.node == change.node.id) {
                sent.batch.early_attempts.begin(turn.now + self.settings.request_timeout);
            }
        }
    }

    /// Handles the result of a compression job. A producer has no other jobs.
    fn handle_job(&mut self, job: Box<dyn Job>, _: &mut ProducerTurn<'_>) {
        match (job as Box<dyn Any>).downcast() {
            Ok(job) => self.handle_compressed(*job),
            Err(_) => bug!("the Sender's job is no compression"),
        }
    }

    /// Returns whether no record is queued or in flight.
    fn close(&mut self, _: &mut ProducerTurn<'_>) -> bool {
        self.is_draining = true;
        self.accumulator.incomplete_batches() == 0
    }

    fn check_invariants(&self, _: &ProducerState) {
        if self.active.len() > CHECKED_PARTITIONS_MAX {
            return;
        }
        self.routes.check_invariants(&self.active, &self.partitions);
        let is_idempotent = self.settings.policy.is_idempotent();
        let mut batches: BTreeMap<RequestToken, usize> = BTreeMap::new();
        for partition in self.active.iter().filter_map(|id| self.partitions.expected(*id)) {
            let PartitionState { queue, waiting, in_flight, .. } = partition;
            assert!(waiting.iter().is_sorted_by(|a, b| a.order < b.order), "{queue:?}: batches out of order");
            let expires_at =
                waiting.iter().map(|batch| batch.appended_at.last + self.settings.delivery_timeout).min();
            assert!(
                expires_at.is_none_or(|at| self.next_expiry <= at),
                "{queue:?}: a batch expires unnoticed"
            );
            for sent in in_flight {
                let node = self.in_flight.get(&sent.token).map(|request| request.node);
                assert_eq!(node, Some(sent.node), "{queue:?}: the request of a batch in flight");
                assert_eq!(sent.batch.sequence.is_some(), is_idempotent, "{queue:?}: a sequence");
                *batches.entry(sent.token).or_default() += 1;
            }
            if is_idempotent {
                assert!(in_flight.len() <= IDEMPOTENT_IN_FLIGHT_MAX, "{queue:?}: too many batches in flight");
                assert!(in_flight.iter().is_sorted_by(|a, b| a.node == b.node), "{queue:?}: two leaders");
            }
        }
        for (token, request) in &self.in_flight {
            assert_eq!(request.batches, batches.get(token).copied().unwrap_or(0), "the batches of {token:?}");
        }
    }
}

impl Drop for Sender {
    /// Fails the remaining records. If new records were not rejected before, the driver has panicked.
    fn drop(&mut self) {
        let (refusal, error) = if self.accumulator.is_refusing() {
            (AppendError::Closed, ProduceError::Closed)
        } else {
            (AppendError::Fatal(ProduceError::DriverLost), ProduceError::DriverLost)
        };
        self.accumulator.refuse(refusal);
        self.abort(&error);
    }
}

/// Fails batches when delivery.timeout.ms has passed, whether they are in flight or not (behaviour accumulator_27).
impl Sender {
    /// Fails expired batches, marks the age of open ones, and keeps the topics of the others from expiring. Sets `next_expiry`.
    fn expire(&mut self, turn: &mut ProducerTurn<'_>) {
        let (client, now) = (&*turn.client, turn.now);
        let timeout = self.settings.delivery_timeout;
        let mut next = Instant::FAR_FUTURE;
        work::count(self.active.len());
        for id in self.active.clone() {
            let Some(partition) = self.partitions.expected_mut(id) else { continue };
            let wait_reason = wait_reason_of(partition.leader, &client.metadata, &client.network, now);
            let has_old_records =
                partition.queue.oldest().is_some_and(|at| now - at >= self.settings.check_interval());
            partition.is_failing |= has_old_records && wait_reason.is_some();
            let error = |queue: &PartitionQueue, cause: Option<Arc<str>>| {
                timed_out(queue, timeout, client.metadata.other_cluster().or(cause).or(wait_reason.clone()))
            };
            next = next.min(expire_partition(partition, self.accumulator.pool(), error, timeout, now));
            next = next.min(expire_in_flight(partition, &client.network, timeout, now));
            partition.resolve(self.settings.policy, turn.state);
            partition.queue.mark_age(self.settings.expiry_precision(), now);
            // Keep the topic from expiring. Appending to an open batch does not read the clock, so the caller cannot mark the topic as used
            // (behaviour metadata_10).
            if partition.has_pending_records()
                && let Some(topic) = client.metadata.cluster().topic(&partition.queue.topic)
            {
                topic.touch(now);
            }
            next = next.min(now + self.settings.check_interval());
        }
        self.next_expiry = next;
    }

    /// Fails the queued batches without waiting for their timeout, because no broker accepts the client (behaviour security_30).
    fn fail_unauthenticated(&mut self, failure: &AuthenticationFailure, turn: &mut ProducerTurn<'_>) {
        let error = |queue: &PartitionQueue, _| ProduceError::Authentication {
            topic: Arc::clone(&queue.topic),
            partition: queue.partition,
            failure: failure.clone(),
        };
        self.expire_all(error, turn);
    }

    /// Fails the queued batches without waiting for their timeout, because the client may not get a producer id (behaviour idempotence_35).
    fn fail_unauthorized(&mut self, turn: &mut ProducerTurn<'_>) {
        let error = |queue: &PartitionQueue, _| ProduceError::Refused {
            topic: Arc::clone(&queue.topic),
            partition: queue.partition,
            code: ErrorCode::CLUSTER_AUTHORIZATION_FAILED,
            message: Some(NOT_AUTHORIZED.into()),
        };
        self.expire_all(error, turn);
    }

    fn expire_all(
        &mut self,
        error: impl Fn(&PartitionQueue, Option<Arc<str>>) -> ProduceError + Copy,
        turn: &mut ProducerTurn<'_>,
    ) {
        for id in &self.active {
            let Some(partition) = self.partitions.expected_mut(*id) else { continue };
            expire_partition(partition, self.accumulator.pool(), error, Duration::ZERO, turn.now);
            partition.resolve(self.settings.policy, turn.state);
        }
    }
}

/// Fails the partition's expired batches that are in flight. Returns when the next one expires.
///
/// They stay in the request: until their result is known, no new batch of the partition is sent (behaviour idempotence_33), and the socket
/// still uses their memory (behaviour field_21).
fn expire_in_flight(
    partition: &mut PartitionState,
    network: &NetworkClient,
    timeout: Duration,
    now: Instant,
) -> Instant {
    let mut next = Instant::FAR_FUTURE;
    let PartitionState { queue, in_flight, sequence, last_error, .. } = partition;
    for InFlightBatch { node, batch, .. } in in_flight.iter().filter(|sent| !sent.batch.is_complete()) {
        if now < batch.appended_at.last + timeout {
            next = next.min(batch.appended_at.last + timeout);
            continue;
        }
        let cause = last_error.since(batch.appended_at.first).or_else(|| network.unavailability(*node, now));
        let cause = cause.or_else(|| Some("the broker has not answered".into()));
        sequence.fail(batch, Outcome::Failed(timed_out(queue, timeout, cause)));
    }
    next
}

/// The reason why nothing can be sent to the partition's leader, if it is known.
fn wait_reason_of(
    leader: Option<NodeId>,
    metadata: &Metadata,
    network: &NetworkClient,
    now: Instant,
) -> Option<Arc<str>> {
    match (leader, metadata.last_failure()) {
        (Some(leader), _) => network.unavailability(leader, now),
        (None, Some(failure)) => Some(format!("the partition's leader is not known: {failure}").into()),
        (None, None) => Some("the partition has no leader".into()),
    }
}

/// Fails the partition's expired batches that are not in flight. Returns when the next one expires.
///
/// `error` gets the partition's last error, if that has occurred during the life of the batch.
fn expire_partition(
    partition: &mut PartitionState,
    pool: &Arc<BufferPool>,
    error: impl Fn(&PartitionQueue, Option<Arc<str>>) -> ProduceError,
    timeout: Duration,
    now: Instant,
) -> Instant {
    let mut place = 0;
    while let Some(batch) = partition.waiting.get(place) {
        if now < batch.appended_at.last + timeout {
            place += 1;
            continue;
        }
        let cause = partition.last_error.since(batch.appended_at.first);
        partition.sequence.fail(batch, Outcome::Failed(error(&partition.queue, cause)));
        partition.waiting.remove(place);
    }
    let queue_expires_at = loop {
        match partition.queue.take_expired(timeout, pool, now) {
            Ok(batch) => {
                let cause = partition.last_error.since(batch.appended_at.first);
                batch.completer.complete(Outcome::Failed(error(&partition.queue, cause)));
            }
            Err(expires_at) => break expires_at,
        }
    };
    partition
        .waiting
        .iter()
        .map(|batch| batch.appended_at.last + timeout)
        .fold(queue_expires_at, Instant::min)
}

fn timed_out(queue: &PartitionQueue, timeout: Duration, cause: Option<Arc<str>>) -> ProduceError {
    ProduceError::TimedOut { topic: Arc::clone(&queue.topic), partition: queue.partition, timeout, cause }
}

/// The minimum time between two searches for unused topics. It needs no timer, because each metadata refresh causes a turn.
const SEARCH_INTERVAL: Duration = Duration::from_secs(60);

/// Frees the queues and sequences of topics that the producer no longer uses (behaviour accumulator_68).
impl Sender {
    /// Frees the topics without records that have left the metadata, which they do after metadata.max.idle.ms.
    fn free_unused_topics(&mut self, turn: &mut ProducerTurn<'_>) {
        if turn.now < self.free_topics_at {
            return;
        }
        self.free_topics_at = turn.now + SEARCH_INTERVAL;
        let cluster = turn.client.metadata.cluster();
        let freed = self
            .accumulator
            .free_topics(|topic| cluster.topic(topic).is_none(), |id| self.can_forget(id, turn.state));
        for partition in freed.into_iter().filter_map(|id| self.partitions.remove(id)) {
            // The partition's next sequence starts at 0. In the same epoch, its leader could mistake a new batch for a duplicate.
            if let Some(identity) = partition.sequence.identity() {
                turn.state.bump(identity);
            }
        }
    }

    /// Whether an idle partition's state can be dropped. With transactions, its sequence numbers must be kept until the coordinator has
    /// raised the epoch.
    fn can_forget(&self, id: QueueId, state: &ProducerState) -> bool {
        if !state.is_transactional() {
            return true;
        }
        let identity = self.partitions.get(id).and_then(|partition| partition.sequence.identity());
        state.transaction.new_partitions.is_empty()
            && !state.transaction.partitions.contains(&id)
            && state.identity().is_some_and(|current| identity != Some(current))
    }
}
