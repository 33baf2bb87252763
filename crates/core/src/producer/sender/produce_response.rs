//! Handles produce responses (Kafka: `Sender.handleProduceResponse`): finds the result of each batch, passes it to its partition, and
//! applies what it says about the metadata and the sizes of batches. The decision about the batch is in `batch_state.rs`.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use foldhash::fast::FixedState;
use milena_protocol::messages::produce_response::NodeEndpoint;
use milena_protocol::messages::{PartitionProduceResponse, ProduceRequest};
use milena_protocol::{ErrorCode, Uuid};

use super::{InFlightProduce, ProducerTurn, Sender, SentTopic};
use crate::cluster::Node;
use crate::config::{Acks, DEFAULT_BATCH_SIZE};
use crate::metadata::{LeaderHint, Metadata, RefreshReason};
use crate::metrics::{SensorId, Traffic};
use crate::network::{RequestFailure, RequestToken, Response};
use crate::producer::batch_state::{Action, BatchState};
use crate::producer::buffer_pool::QueueId;
use crate::producer::partition_state::InFlightBatch;
use crate::producer::produce_attempt::{AttemptResult, split_target};
use crate::producer::producer_batch::ProducerBatch;
use crate::time::Instant;
use crate::work;

/// From this version on, the client must respect throttle_time_ms itself (KIP-219).
const FIRST_VERSION_TO_THROTTLE: i16 = 6;

impl InFlightProduce {
    /// The queues of all partitions with batches in the request.
    fn queues(&self) -> impl Iterator<Item = QueueId> {
        self.topics.iter().flat_map(|topic| &topic.partitions).map(|(_, queue)| *queue)
    }
}

impl SentTopic {
    /// The index of a partition in the request. Usually it is `next`.
    fn find(&self, partition: i32, next: usize) -> Option<usize> {
        if self.partitions.get(next).is_some_and(|(id, _)| *id == partition) {
            return Some(next);
        }
        self.partitions.binary_search_by_key(&partition, |(id, _)| *id).ok()
    }
}

impl Sender {
    pub(super) fn handle_produce(
        &mut self,
        token: RequestToken,
        request: &InFlightProduce,
        result: Result<Response, RequestFailure>,
        turn: &mut ProducerTurn<'_>,
    ) {
        // Use the same jitter for all batches of the request, so that they are sent again in one request.
        turn.client.backoff().change_jitter();
        let sizes = turn.client.network.sizes(request.node);
        let is_request_oversized = sizes.may_have_outgrown_peer(self.settings.limits.bounds);
        let no_response = |cause| AttemptResult::NoResponse { cause, is_request_oversized };
        let result = match result {
            Ok(_) if self.settings.acks == Acks::None => {
                AttemptResult::Acknowledged { base_offset: None, log_append_time: None }
            }
            Ok(response) => match self.handle_response(token, request, &response, turn) {
                Ok(()) => no_response("the broker's response does not include the partition".into()),
                Err(cause) => no_response(cause),
            },
            Err(failure) => {
                let cause: Arc<str> = failure.to_string().into();
                match failure {
                    RequestFailure::UnsupportedVersion { .. } | RequestFailure::Encode(_) => {
                        AttemptResult::NotSent { cause }
                    }
                    RequestFailure::Disconnected { .. }
                    | RequestFailure::TimedOut { .. }
                    | RequestFailure::DeadlinePassed { .. }
                    | RequestFailure::NoCoordinator { .. }
                    | RequestFailure::Authentication(_)
                    | RequestFailure::Malformed(_)
                    | RequestFailure::Closed => no_response(cause),
                }
            }
        };
        for queue in request.queues() {
            if let Some(in_flight) = self.take_in_flight(queue, token) {
                self.complete_batch(queue, in_flight, result.clone(), turn);
            }
        }
    }

    /// Completes the batches in the response.
    ///
    /// # Errors
    /// The reason why the response cannot be used.
    fn handle_response(
        &mut self,
        token: RequestToken,
        request: &InFlightProduce,
        response: &Response,
        turn: &mut ProducerTurn<'_>,
    ) -> Result<(), Arc<str>> {
        let outcome = response.decode::<ProduceRequest>().map_err(|error| {
            turn.client.network.undecodable(request.node, &error, turn.now);
            Arc::from(format!("the broker's response cannot be decoded: {error}"))
        })?;
        turn.client
            .network
            .metrics()
            .lock()
            .client()
            .record(SensorId::ThrottleTime, outcome.throttle_time_ms.into());
        turn.client.network.metrics().observe(request.node, Traffic::Throttle(outcome.throttle_time_ms));
        if response.version >= FIRST_VERSION_TO_THROTTLE {
            let throttle = u64::try_from(outcome.throttle_time_ms).unwrap_or(0);
            turn.client.network.throttle(request.node, Duration::from_millis(throttle), turn.now);
        }
        let nodes: Vec<Node> = outcome.node_endpoints.iter().filter_map(node_of).collect();
        // Topics are identified by id from Produce 13 on, before by name. Kafka's brokers do not keep the order of the request.
        let topics: HashMap<(Uuid, &str), &SentTopic, FixedState> = request
            .topics
            .iter()
            .flat_map(|topic| [((topic.id, ""), topic), ((Uuid::ZERO, &*topic.name), topic)])
            .filter(|(name, _)| *name != (Uuid::ZERO, ""))
            .collect();
        for answered in outcome.responses {
            let name = if answered.topic_id.is_zero() { &*answered.name } else { "" };
            let Some(topic) = topics.get(&(answered.topic_id, name)) else { continue };
            let mut next = 0;
            for partition in answered.partition_responses {
                work::count(1);
                let Some(place) = topic.find(partition.index, next) else { continue };
                next = place + 1;
                let queue = topic.partitions[place].1;
                let Some(in_flight) = self.take_in_flight(queue, token) else { continue };
                let result = if partition.error_code.is_ok() {
                    AttemptResult::Acknowledged {
                        base_offset: Some(partition.base_offset).filter(|offset| *offset >= 0),
                        log_append_time: Some(partition.log_append_time_ms).filter(|time| *time >= 0),
                    }
                } else {
                    self.apply_hint(queue, in_flight.topic_id, &partition, &nodes, &mut turn.client.metadata);
                    let is_leader_confirmed = self.partitions.expected(queue).is_some_and(|known| {
                        let metadata = &turn.client.metadata;
                        known.sequence.is_leader_confirmed(request.node, known.leader, metadata, turn.now)
                            && !known.has_stale_leader_epoch(&in_flight.batch)
                    });
                    AttemptResult::Error { response: Box::new(partition), is_leader_confirmed }
                };
                self.complete_batch(queue, in_flight, result, turn);
            }
        }
        Ok(())
    }

    /// `None` if the batch was taken back. Its topic may even have been freed since then.
    fn take_in_flight(&mut self, queue: QueueId, token: RequestToken) -> Option<InFlightBatch> {
        self.partitions.get_mut(queue)?.take_in_flight(token)
    }

    /// Uses the new leader from the response, if there is one (KIP-951). This saves a metadata request (behaviour metadata_07).
    fn apply_hint(
        &self,
        queue: QueueId,
        sent_to: Uuid,
        response: &PartitionProduceResponse,
        nodes: &[Node],
        metadata: &mut Metadata,
    ) {
        let Some(partition) = self.partitions.expected(queue) else { return };
        let leader = &response.current_leader;
        if !response.error_code.is_invalid_metadata() || leader.leader_epoch < 0 {
            return;
        }
        let hint = LeaderHint { leader_id: leader.leader_id, leader_epoch: leader.leader_epoch };
        let (topic, id) = (&partition.queue.topic, partition.queue.partition);
        // Ignore the hint if the topic was recreated since: the epoch belongs to the former topic.
        if !sent_to.is_zero() && metadata.cluster().topic_id(topic).is_some_and(|now| now != sent_to) {
            return;
        }
        if !metadata.apply_leader_hint(topic, id, hint, nodes) {
            metadata.last_seen_epoch_newer(topic, id, hint.leader_epoch);
        }
    }

    /// Handles the result of a batch that was in flight.
    fn complete_batch(
        &mut self,
        id: QueueId,
        mut sent: InFlightBatch,
        mut result: AttemptResult,
        turn: &mut ProducerTurn<'_>,
    ) {
        let (node, size, batch_size, now) =
            (sent.node, sent.batch.size(), self.settings.batch_size, turn.now);
        if let AttemptResult::NoResponse { cause, .. } = &mut result {
            *cause = with_size_advice(cause, &sent.batch);
        }
        self.note_failure(id, &mut sent, &result, turn);
        let Some(partition) = self.partitions.expected_mut(id) else { return };
        let is_too_large =
            matches!(result.code(), Some(ErrorCode::MESSAGE_TOO_LARGE | ErrorCode::RECORD_LIST_TOO_LARGE));
        let mut context = self.settings.attempt_context(&self.accumulator, turn);
        match partition.end_attempt(sent, &result, &mut context) {
            Action::ConfirmLeader => {
                let metadata = &mut turn.client.metadata;
                partition.sequence.begin_leader_check(node, metadata, now);
                metadata
                    .ask_another_broker(node, RefreshReason::Stale(ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER));
            }
            Action::Split => {
                count_split(turn);
                self.lower_max_batch(id, split_target(size, batch_size), now);
            }
            // Later batches must not grow to the size of a record that was too large.
            Action::Fail if is_too_large => self.lower_max_batch(id, batch_size.max(size / 2), now),
            _ => {}
        }
    }

    /// If the attempt has failed, keeps its error for the batches that expire, and notes whether it counts against `retries`.
    fn note_failure(
        &mut self,
        id: QueueId,
        InFlightBatch { node, batch, .. }: &mut InFlightBatch,
        result: &AttemptResult,
        turn: &mut ProducerTurn<'_>,
    ) {
        let error = match result {
            AttemptResult::Acknowledged { .. } => return,
            AttemptResult::Error { response, .. } => {
                let code = response.error_code;
                demand_refresh(code, &mut turn.client.metadata);
                if code == ErrorCode::NOT_LEADER_OR_FOLLOWER {
                    turn.client.network.note_wrong_broker(*node, turn.now);
                }
                format!("{code}: {}", response.error_message.as_deref().unwrap_or(code.message())).into()
            }
            AttemptResult::NoResponse { cause, .. } => {
                // The client has closed the connection of a broker that has left. Java's producer would still be waiting on that
                // connection, so this attempt does not count against `retries`.
                if self.settings.policy.retries > 0 && turn.client.metadata.cluster().node(*node).is_none() {
                    batch.early_attempts.begin(turn.now + self.settings.request_timeout);
                }
                Arc::clone(cause)
            }
            AttemptResult::NotSent { cause } => Arc::clone(cause),
        };
        // Without idempotence, each attempt with an unknown result may be another copy.
        if batch.sequence.is_some() || result.code().is_some() {
            batch.early_attempts.note_failure(turn.now);
        }
        if let Some(partition) = self.partitions.expected_mut(id) {
            partition.last_error.set(error, turn.now);
        }
        // The partition may now be able to use another leader.
        self.routes.are_stale = true;
    }

    /// Limits the size of later batches. The broker's limit applies to all partitions of the topic (behaviour accumulator_66).
    fn lower_max_batch(&mut self, id: QueueId, bytes: usize, now: Instant) {
        let Some(queue) = self.partitions.expected(id).map(|partition| Arc::clone(&partition.queue)) else {
            return;
        };
        if queue.lower_max_batch(bytes, now) && bytes >= self.settings.batch_size {
            for other in self.partitions.iter_mut().filter(|other| other.queue.topic == queue.topic) {
                other.queue.lower_max_batch(bytes, now);
            }
        }
    }

    /// Replaces a batch by waiting batches of at most `target` bytes before compression.
    pub(super) fn split(
        &mut self,
        id: QueueId,
        batch: ProducerBatch,
        target: usize,
        turn: &mut ProducerTurn<'_>,
    ) {
        let Some(partition) = self.partitions.expected_mut(id) else { return };
        count_split(turn);
        partition.split(batch, target, &self.settings.attempt_context(&self.accumulator, turn));
    }
}

fn count_split(turn: &ProducerTurn<'_>) {
    turn.client.network.metrics().lock().client().record(SensorId::BatchSplits, 1.0);
}

/// Requests a metadata refresh after an error that requires one. A lost connection triggers its own.
fn demand_refresh(code: ErrorCode, metadata: &mut Metadata) {
    // A former leader that is cut off from the cluster has lost its followers, and returns these errors (behaviour metadata_63).
    let lacks_followers = matches!(
        code,
        ErrorCode::NOT_ENOUGH_REPLICAS
            | ErrorCode::NOT_ENOUGH_REPLICAS_AFTER_APPEND
            | ErrorCode::REQUEST_TIMED_OUT
    );
    if code.is_invalid_metadata() || lacks_followers {
        metadata.request_update(RefreshReason::Stale(code));
    }
}

/// Adds the size of a large batch to the reason why it got no response. A gateway that closes connections above some size gives no reason,
/// and the batch is never split, so only the user can help.
///
/// The size is probably the cause only if an earlier attempt also had an unknown outcome. The death of a broker explains only one lost
/// attempt.
fn with_size_advice(cause: &Arc<str>, batch: &ProducerBatch) -> Arc<str> {
    let size = batch.size();
    if size <= DEFAULT_BATCH_SIZE || !batch.can_split() || batch.state() == BatchState::NotWritten {
        return Arc::clone(cause);
    }
    format!(
        "{cause}; the batch has {size} bytes: if that is too large for a gateway or a slow link on the way, \
         lower `milena.batch.max.bytes`"
    )
    .into()
}

fn node_of(endpoint: &NodeEndpoint) -> Option<Node> {
    Some(Node {
        id: endpoint.node_id,
        host: endpoint.host.as_str().into(),
        port: u16::try_from(endpoint.port).ok()?,
        rack: endpoint.rack.as_deref().map(Arc::from),
    })
}
