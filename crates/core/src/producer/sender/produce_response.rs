//! Handles produce responses (Kafka: `Sender.handleProduceResponse`, `completeBatch`).

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use foldhash::fast::FixedState;
use milena_protocol::messages::produce_response::NodeEndpoint;
use milena_protocol::messages::{PartitionProduceResponse, ProduceRequest};
use milena_protocol::{ErrorCode, Uuid};

use super::{InFlightProduce, ProducerTurn, Sender, SentTopic};
use crate::cluster::Node;
use crate::config::{Acks, DEFAULT_BATCH_SIZE};
use crate::invariant::bug;
use crate::metadata::{LeaderHint, Metadata, RefreshReason};
use crate::metrics::{SensorId, Traffic};
use crate::network::{NodeId, RequestFailure, RequestToken, Response};
use crate::producer::ProduceError;
use crate::producer::buffer_pool::QueueId;
use crate::producer::completion::Outcome;
use crate::producer::error::encoding_fault;
use crate::producer::idempotence_manager::not_authorized;
use crate::producer::partition_state::InFlightBatch;
use crate::producer::producer_batch::ProducerBatch;
use crate::producer::producer_state::{CONCURRENT_BACKOFF, CONCURRENT_RETRIES, ProducerState};
use crate::time::Instant;
use crate::work;

/// From this version on the client must respect throttle_time_ms itself (KIP-219).
const FIRST_VERSION_TO_THROTTLE: i16 = 6;

/// The first backoff for a partition that its leader may still be creating. It doubles until it reaches the usual one.
const NEW_PARTITION_BACKOFF: Duration = Duration::from_millis(4);
/// With fewer `retries`, the early ones would noticeably shorten the time for which a batch is retried.
const NEW_PARTITION_MIN_RETRIES: u32 = 100;

/// The result of one attempt to send a batch.
#[derive(Clone)]
enum PartitionOutcome {
    /// The broker has written the batch.
    Written { base_offset: Option<i64>, log_append_time: Option<i64> },
    /// The broker has returned an error.
    Error(Box<PartitionProduceResponse>),
    /// There is no response. The broker may have written the batch.
    Unknown { cause: Arc<str> },
    /// The batch was not sent, and cannot be sent.
    Unusable { cause: Arc<str> },
}

/// What to do with a batch that was not written.
enum Verdict {
    /// Send it again after the backoff.
    Retry,
    /// Send it again after a shorter backoff. Kafka announces a new partition some milliseconds before its leader has the log.
    RetryNewPartition,
    /// Send it again when the coordinator has probably completed the previous transaction.
    RetrySoon,
    /// Send it again without backoff, after the batches before it.
    RetryInTurn,
    /// Start a new sequence and send it again.
    Renumber,
    /// Split it into smaller batches, because the broker has refused it.
    Split,
    /// Fail these records, and send the others again.
    RemoveInvalid { code: ErrorCode, records: Arc<[(u32, Option<Arc<str>>)]> },
    /// Fail it, because it is too large and cannot be split. Later batches must not grow to its size.
    FailTooLarge(Outcome),
    /// Fail it.
    Fail(Outcome),
    /// Fail it and the whole producer.
    Fatal(ProduceError),
}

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
        let outcome = match result {
            Ok(_) if self.settings.acks == Acks::None => {
                PartitionOutcome::Written { base_offset: None, log_append_time: None }
            }
            Ok(response) => match self.handle_response(token, request, &response, turn) {
                Ok(()) => PartitionOutcome::Unknown {
                    cause: "the broker's answer does not name the partition".into(),
                },
                Err(cause) => PartitionOutcome::Unknown { cause },
            },
            Err(failure) => {
                let cause: Arc<str> = failure.to_string().into();
                match failure {
                    RequestFailure::UnsupportedVersion { .. } | RequestFailure::Encode(_) => {
                        PartitionOutcome::Unusable { cause }
                    }
                    RequestFailure::Disconnected { .. }
                    | RequestFailure::TimedOut { .. }
                    | RequestFailure::DeadlinePassed { .. }
                    | RequestFailure::NoCoordinator { .. }
                    | RequestFailure::Authentication(_)
                    | RequestFailure::Malformed(_)
                    | RequestFailure::Closed => PartitionOutcome::Unknown { cause },
                }
            }
        };
        for queue in request.queues() {
            if let Some(in_flight) = self.take_in_flight(queue, token) {
                self.complete_batch(queue, in_flight, outcome.clone(), turn);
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
            Arc::from(format!("the broker's answer cannot be decoded: {error}"))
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
                let outcome = if partition.error_code.is_ok() {
                    PartitionOutcome::Written {
                        base_offset: Some(partition.base_offset).filter(|offset| *offset >= 0),
                        log_append_time: Some(partition.log_append_time_ms).filter(|time| *time >= 0),
                    }
                } else {
                    self.apply_hint(queue, in_flight.topic_id, &partition, &nodes, &mut turn.client.metadata);
                    PartitionOutcome::Error(Box::new(partition))
                };
                self.complete_batch(queue, in_flight, outcome, turn);
            }
        }
        Ok(())
    }

    /// `None` if the batch was taken back. Its topic may even have been freed since then.
    fn take_in_flight(&mut self, queue: QueueId, token: RequestToken) -> Option<InFlightBatch> {
        self.partitions.get_mut(queue)?.take_in_flight(token)
    }

    /// Uses the new leader from the response, if there is one (KIP-951). This saves a metadata request (metadata_07).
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
        // Ignore the hint if the topic was created again since: the epoch belongs to the former topic.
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
        in_flight: InFlightBatch,
        response: PartitionOutcome,
        turn: &mut ProducerTurn<'_>,
    ) {
        let InFlightBatch { node, mut batch, .. } = in_flight;
        // A broker may still read an earlier copy of the batch (transactions_22).
        turn.state.transaction.needs_new_epoch |= batch.may_be_written;
        let Some(partition) = self.partitions.expected_mut(id) else { return };
        let response = match response {
            PartitionOutcome::Error(mut response)
                if response.error_code == ErrorCode::DUPLICATE_SEQUENCE_NUMBER =>
            {
                if batch.may_be_written {
                    // An earlier attempt has written it. The broker does not return the offset (idempotence_31).
                    PartitionOutcome::Written { base_offset: None, log_append_time: None }
                } else {
                    // No attempt can have written it. The broker has only found a lower sequence number than it expects.
                    response.error_code = ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER;
                    PartitionOutcome::Error(response)
                }
            }
            response => response,
        };
        if let PartitionOutcome::Written { base_offset, log_append_time } = response {
            partition.acknowledge(&batch, base_offset, log_append_time, node, turn.now);
        } else {
            demand_refresh(&response, &mut turn.client.metadata);
            if matches!(&response, PartitionOutcome::Error(response) if response.error_code == ErrorCode::NOT_LEADER_OR_FOLLOWER)
            {
                turn.client.network.note_refusal(node, turn.now);
            }
            let in_doubt = batch.may_be_written;
            if let Some(error) = note_error(&mut batch, &response) {
                partition.last_error.set(error, turn.now);
            }
            // The client has closed the connection of a broker that has left. Kafka's producer would still wait on it.
            if matches!(response, PartitionOutcome::Unknown { .. })
                && self.settings.retries > 0
                && turn.client.metadata.cluster().node(node).is_none()
            {
                batch.early_attempts.begin(turn.now + self.settings.request_timeout);
            }
            // Without idempotence, each attempt with an unknown result may be another copy.
            if batch.sequence.is_some() || matches!(response, PartitionOutcome::Error(_)) {
                batch.early_attempts.note_failure(turn.now);
            }
            if batch.is_complete() {
                // It has expired while in flight. The following batches will show whether it is written.
                partition.sequence.lost(&batch);
            } else {
                let mut verdict = self.verdict(id, node, &batch, response, turn);
                if in_doubt && matches!(verdict, Verdict::Renumber) && self.dispute(id, node, turn) {
                    batch.may_be_written = true;
                    verdict = Verdict::Retry;
                }
                self.apply_verdict(id, batch, verdict, turn);
                // The partition may now be able to use another leader.
                self.routes.are_stale = true;
            }
        }
        if let Some(partition) = self.partitions.expected_mut(id) {
            partition.resolve(turn.state);
        }
    }

    /// Returns true if the broker claims not to have a batch that may be written elsewhere, and must not be believed yet. Then it also
    /// requests the current leader from other brokers.
    fn dispute(&mut self, id: QueueId, node: NodeId, turn: &mut ProducerTurn<'_>) -> bool {
        let metadata = &mut turn.client.metadata;
        let Some(partition) = self.partitions.expected_mut(id) else { return false };
        let leader = partition.leader;
        let disputed = !partition.sequence.is_lack_confirmed(node, leader, metadata, turn.now);
        if disputed {
            metadata.distrust(node, RefreshReason::Stale(ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER));
        }
        disputed
    }

    fn verdict(
        &self,
        id: QueueId,
        node: NodeId,
        batch: &ProducerBatch,
        response: PartitionOutcome,
        turn: &ProducerTurn<'_>,
    ) -> Verdict {
        let completion = batch.completion();
        let (topic, partition) = (Arc::clone(completion.topic()), completion.partition());
        let fail = |error| Verdict::Fail(Outcome::Failed(error));
        let (limits, link) = (self.settings.limits, turn.client.network.link_capacity(node));
        match response {
            PartitionOutcome::Error(response) => self.verdict_of_error(id, batch, &response, turn.state),
            // A timeout or a closed connection never splits a batch. The leader may have written it, and recognises the retry as a
            // duplicate only if it has exactly the same range of sequence numbers. So the same bytes are sent again (accumulator_62).
            //
            // If the request had several batches and was too large for a gateway, the next requests carry fewer of them. Kafka's producer
            // would not have sent so large a request, so this does not use up `retries`.
            PartitionOutcome::Unknown { .. } if self.may_retry(batch) || limits.has_grown_too_far(&link) => {
                Verdict::Retry
            }
            PartitionOutcome::Unknown { cause } => {
                fail(ProduceError::Disconnected { topic, partition, cause: with_size_advice(&cause, batch) })
            }
            PartitionOutcome::Unusable { cause } => fail(ProduceError::Unusable { topic, partition, cause }),
            PartitionOutcome::Written { .. } => {
                bug!("a written batch of {topic}-{partition} gets a verdict");
                Verdict::Retry
            }
        }
    }

    fn verdict_of_error(
        &self,
        id: QueueId,
        batch: &ProducerBatch,
        response: &PartitionProduceResponse,
        state: &ProducerState,
    ) -> Verdict {
        let code = response.error_code;
        let Some(partition) = self.partitions.expected(id) else { return Verdict::Retry };
        let is_first = partition.is_first(batch);
        if code == ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER
            && batch.is_piece_in_doubt
            && (is_first || partition.sequence.is_unresolved())
        {
            // The leader may have the whole batch. With new sequence numbers, these records could be written twice.
            return Verdict::Fail(refusal(batch, response));
        }
        if state.is_transactional() {
            match code {
                ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER if !is_first => return Verdict::RetryInTurn,
                ErrorCode::CONCURRENT_TRANSACTIONS if batch.attempts <= CONCURRENT_RETRIES => {
                    return Verdict::RetrySoon;
                }
                // The `TransactionManager` decides whether a failed batch ends the transaction or the producer.
                _ => {}
            }
        } else if let Some(sequence) = batch.sequence {
            let current = state.identity() == Some(sequence.identity);
            match code {
                ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER if is_first => return Verdict::Renumber,
                ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER => return Verdict::RetryInTurn,
                // Without log_start_offset the broker does not have the producer's state yet. Try again later.
                ErrorCode::UNKNOWN_PRODUCER_ID if response.log_start_offset < 0 => return Verdict::Retry,
                ErrorCode::UNKNOWN_PRODUCER_ID if !batch.may_be_written => return Verdict::Renumber,
                ErrorCode::INVALID_PRODUCER_EPOCH if !current && !batch.may_be_written => {
                    return Verdict::Renumber;
                }
                ErrorCode::PRODUCER_FENCED => {
                    let cause =
                        "another producer with the same id has a newer epoch: this one is fenced off".into();
                    return Verdict::Fatal(ProduceError::Fatal { code: Some(code), cause });
                }
                _ => {}
            }
        }
        // A transaction fails with its first invalid record. A batch in doubt must keep its sequence numbers.
        if !state.is_transactional()
            && self.settings.keeps_order
            && !batch.may_be_written
            && self.may_retry(batch)
            && let Outcome::Refused { code, records } = refusal(batch, response)
            && records.len() < batch.records as usize
        {
            return Verdict::RemoveInvalid { code, records };
        }
        match code {
            // A batch grows beyond batch.size, so it may also exceed the topic's segment.bytes.
            ErrorCode::MESSAGE_TOO_LARGE | ErrorCode::RECORD_LIST_TOO_LARGE => {
                match batch.can_split() && self.settings.splits_large_batches {
                    true => Verdict::Split,
                    false => Verdict::FailTooLarge(refusal(batch, response)),
                }
            }
            // Otherwise one invalid record fails its whole batch. That must not be more than batch.size of other records.
            ErrorCode::INVALID_RECORD | ErrorCode::INVALID_TIMESTAMP
                if batch.can_split() && batch.size() > self.settings.batch_size =>
            {
                Verdict::Split
            }
            ErrorCode::CLUSTER_AUTHORIZATION_FAILED => Verdict::Fatal(not_authorized()),
            ErrorCode::NOT_LEADER_OR_FOLLOWER
                if (batch.order, batch.attempted_epoch) == (0, Some(0))
                    && self.settings.retries.saturating_sub(batch.attempts) >= NEW_PARTITION_MIN_RETRIES =>
            {
                Verdict::RetryNewPartition
            }
            _ if code.is_retriable() && self.may_retry(batch) => Verdict::Retry,
            _ => Verdict::Fail(refusal(batch, response)),
        }
    }

    fn may_retry(&self, batch: &ProducerBatch) -> bool {
        batch.attempts.saturating_sub(batch.early_attempts.count()) <= self.settings.retries
    }

    fn apply_verdict(
        &mut self,
        id: QueueId,
        mut batch: ProducerBatch,
        verdict: Verdict,
        turn: &mut ProducerTurn<'_>,
    ) {
        let now = turn.now;
        let Some(partition) = self.partitions.expected_mut(id) else { return };
        // The clone gives all batches of a request the same jitter, see `handle_produce`.
        let mut backoff = turn.client.backoff().clone();
        match verdict {
            // `expire` enforces delivery.timeout.ms (accumulator_27).
            Verdict::Retry => {
                let wait = backoff.after(batch.attempts.saturating_sub(1));
                batch.retry_at = now + wait;
                partition.requeue(batch);
            }
            Verdict::RetryNewPartition => {
                let retries = batch.attempts.saturating_sub(1);
                let early = NEW_PARTITION_BACKOFF * 2_u32.saturating_pow(retries);
                batch.retry_at = now + backoff.after(retries).min(early);
                partition.requeue(batch);
            }
            Verdict::RetrySoon => {
                batch.retry_at = now + CONCURRENT_BACKOFF;
                partition.requeue(batch);
            }
            Verdict::RetryInTurn => {
                batch.retry_at = now;
                partition.requeue(batch);
            }
            Verdict::Renumber => {
                // The first time without backoff. Then with backoff, to protect a broker that rejects every sequence.
                let again = batch.attempts.checked_sub(2);
                let wait = again.map(|attempts| backoff.after(attempts));
                batch.retry_at = now + wait.unwrap_or_default();
                partition.sequence.break_off();
                partition.requeue(batch);
            }
            Verdict::Split => {
                let (size, batch_size) = (batch.size(), self.settings.batch_size);
                let target = if size > batch_size { batch_size } else { size / 2 }.max(1);
                self.lower_max_batch(id, target, now);
                self.split(id, batch, target, turn);
            }
            Verdict::RemoveInvalid { code, records } => {
                // Fewer records leave a gap before the next batch.
                partition.sequence.break_off();
                match batch.remove_invalid(
                    code,
                    &records,
                    self.settings.compression_level,
                    self.accumulator.pool(),
                ) {
                    Ok(valid) => partition.requeue(valid),
                    Err(error) => {
                        bug!("cannot remove the invalid records from a batch: {error}");
                        batch.complete(Outcome::Refused { code, records });
                    }
                }
            }
            Verdict::FailTooLarge(outcome) => {
                self.lower_max_batch(id, self.settings.batch_size.max(batch.size() / 2), now);
                self.apply_verdict(id, batch, Verdict::Fail(outcome), turn);
            }
            Verdict::Fail(outcome) => {
                partition.sequence.lost(&batch);
                batch.complete(outcome);
            }
            Verdict::Fatal(error) => {
                partition.sequence.lost(&batch);
                batch.complete(Outcome::Failed(error.clone()));
                turn.state.fail(error);
            }
        }
    }

    /// Limits the size of later batches. The broker's limit applies to all partitions of the topic (accumulator_66).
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
        mut batch: ProducerBatch,
        target: usize,
        turn: &ProducerTurn<'_>,
    ) {
        let Some(partition) = self.partitions.expected_mut(id) else { return };
        turn.client.network.metrics().lock().client().record(SensorId::BatchSplits, 1.0);
        let (size, pool) = (batch.size(), self.accumulator.pool());
        let sealed = batch.seal(pool, turn.state.is_transactional());
        match sealed.and_then(|_| batch.split(target, self.settings.compression_level, pool)) {
            Ok(pieces) => {
                tracing::debug!(?partition.queue, size, pieces = pieces.len(), "the batch was too large: split");
                for piece in pieces {
                    partition.requeue(piece);
                }
            }
            Err(error) => {
                partition.sequence.lost(&batch);
                let (topic, partition) = (Arc::clone(&partition.queue.topic), partition.queue.partition);
                let cause =
                    format!("the batch is too large for the broker and cannot be split: {error}").into();
                let fault = encoding_fault(&error);
                batch.complete(Outcome::Failed(ProduceError::Encoding { topic, partition, cause, fault }));
            }
        }
    }
}

/// Requests a metadata refresh after an error that requires one. A lost connection triggers its own.
fn demand_refresh(response: &PartitionOutcome, metadata: &mut Metadata) {
    if let PartitionOutcome::Error(response) = response {
        let code = response.error_code;
        // A former leader that is cut off from the cluster has lost its followers, and returns these (metadata_63).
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
}

/// Notes whether a broker may have written the batch. Returns the text of the error, for the case that batches expire.
fn note_error(batch: &mut ProducerBatch, response: &PartitionOutcome) -> Option<Arc<str>> {
    match response {
        PartitionOutcome::Written { .. } => None,
        PartitionOutcome::Unknown { cause } => {
            batch.may_be_written = true;
            Some(with_size_advice(cause, batch))
        }
        PartitionOutcome::Unusable { cause } => {
            batch.completion().note_refused();
            Some(Arc::clone(cause))
        }
        PartitionOutcome::Error(response) => {
            let code = response.error_code;
            if !may_be_written(code) {
                batch.completion().note_refused();
            }
            batch.may_be_written = match code {
                // The broker has checked that it does not have the batch, not even from an earlier attempt. It does not look for pieces.
                ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER | ErrorCode::UNKNOWN_PRODUCER_ID => {
                    batch.is_piece_in_doubt
                }
                _ => batch.may_be_written || may_be_written(code),
            };
            let text = match &response.error_message {
                Some(message) => format!("{code}: {message}"),
                None => format!("{code}: {}", code.message()),
            };
            Some(text.into())
        }
    }
}

/// Adds the size of a large batch to the reason why it got no response. A gateway that closes connections above some size gives no reason,
/// and the batch is never split, so only the user can help.
///
/// The size is probably the cause only if several attempts got no response. A broker that dies loses a single one.
fn with_size_advice(cause: &Arc<str>, batch: &ProducerBatch) -> Arc<str> {
    let size = batch.size();
    if size <= DEFAULT_BATCH_SIZE || !batch.can_split() || batch.completion().unrefused_attempts() < 2 {
        return Arc::clone(cause);
    }
    format!(
        "{cause}; the batch has {size} bytes: if that is too large for a gateway or a slow link on the way, \
         lower `milena.batch.max.bytes`"
    )
    .into()
}

/// Whether the broker may have written the records despite this error, because only their replication is uncertain.
fn may_be_written(code: ErrorCode) -> bool {
    let refused_first = [
        ErrorCode::NOT_ENOUGH_REPLICAS,
        ErrorCode::CONCURRENT_TRANSACTIONS,
        ErrorCode::UNKNOWN_TOPIC_ID,
        ErrorCode::INCONSISTENT_TOPIC_ID,
        ErrorCode::CORRUPT_MESSAGE,
        ErrorCode::INVALID_RECORD,
        ErrorCode::INVALID_TIMESTAMP,
        ErrorCode::MESSAGE_TOO_LARGE,
        ErrorCode::RECORD_LIST_TOO_LARGE,
        ErrorCode::INVALID_TOPIC_EXCEPTION,
        ErrorCode::INVALID_REQUIRED_ACKS,
        ErrorCode::UNSUPPORTED_COMPRESSION_TYPE,
        ErrorCode::UNSUPPORTED_FOR_MESSAGE_FORMAT,
        ErrorCode::POLICY_VIOLATION,
        ErrorCode::TOPIC_AUTHORIZATION_FAILED,
        ErrorCode::CLUSTER_AUTHORIZATION_FAILED,
        ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
        ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER,
        ErrorCode::UNKNOWN_PRODUCER_ID,
        ErrorCode::INVALID_PRODUCER_EPOCH,
        ErrorCode::INVALID_PRODUCER_ID_MAPPING,
        ErrorCode::PRODUCER_FENCED,
        ErrorCode::INVALID_TXN_STATE,
        ErrorCode::TRANSACTION_ABORTABLE,
    ];
    !refused_first.contains(&code)
}

/// The error for each record of a rejected batch (KIP-467).
fn refusal(batch: &ProducerBatch, response: &PartitionProduceResponse) -> Outcome {
    let code = response.error_code;
    let text = |text: &Option<String>| text.as_deref().map(Arc::from);
    let records = response.record_errors.iter().filter_map(|error| {
        let index = u32::try_from(error.batch_index).ok().filter(|index| *index < batch.records)?;
        Some((index, text(&error.batch_index_error_message).or_else(|| text(&response.error_message))))
    });
    let records: BTreeMap<u32, _> = records.collect();
    if records.is_empty() {
        let completion = batch.completion();
        return Outcome::Failed(ProduceError::Refused {
            topic: Arc::clone(completion.topic()),
            partition: completion.partition(),
            code,
            message: text(&response.error_message),
        });
    }
    Outcome::Refused { code, records: records.into_iter().collect() }
}

fn node_of(endpoint: &NodeEndpoint) -> Option<Node> {
    Some(Node {
        id: endpoint.node_id,
        host: endpoint.host.as_str().into(),
        port: u16::try_from(endpoint.port).ok()?,
        rack: endpoint.rack.as_deref().map(Arc::from),
    })
}
