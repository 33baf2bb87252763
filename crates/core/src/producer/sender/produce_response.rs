//! Handles produce responses (Kafka: `Sender.handleProduceResponse`): finds the result of each
//! batch, passes it to its partition, and applies what it says about the metadata and the sizes of
//! batches. The decision about the batch is in `batch_state.rs`.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use foldhash::fast::FixedState;
use milena_protocol::messages::produce_response::NodeEndpoint;
use milena_protocol::messages::{PartitionProduceResponse, ProduceRequest};
use milena_protocol::{ErrorCode, Uuid};

use super::in_flight_produces::{InFlightProduce, SentTopic};
use super::routes::Routes;
use super::turn::SenderTurn;
use crate::cluster::Node;
use crate::config::{Acks, DEFAULT_BATCH_SIZE};
use crate::metadata::{LeaderHint, Metadata, RefreshReason};
use crate::metrics::{SensorId, Traffic};
use crate::network::{RequestFailure, RequestToken, Response};
use crate::producer::batch_state::{Action, BatchState};
use crate::producer::buffer_pool::QueueId;
use crate::producer::partition_state::{InFlightBatch, PartitionState, Partitions};
use crate::producer::produce_attempt::{AttemptResult, split_target};
use crate::producer::producer_batch::ProducerBatch;
use crate::work;

/// From this version on, the client must respect throttle_time_ms itself (KIP-219).
const FIRST_VERSION_TO_THROTTLE: i16 = 6;

/// Ends the attempts of the batches in one request, when that request has a response or has failed.
pub(super) struct ProduceResponseHandler<'a> {
    pub(super) token: RequestToken,
    pub(super) request: &'a InFlightProduce,
    pub(super) partitions: &'a mut Partitions,
    pub(super) routes: &'a mut Routes,
    pub(super) turn: SenderTurn<'a>,
}

impl ProduceResponseHandler<'_> {
    /// Gives a result to each batch that still waits for this request.
    ///
    /// A batch succeeds only if the response says so about its own partition, or with acks=0. If
    /// the response leaves a partition out or cannot be decoded, the leader may or may not have
    /// written the batch, just as after a lost connection. Counting it as written could lose its
    /// records, and leaving it in flight would block the partition, because no other response will
    /// come.
    pub(super) fn handle_result(mut self, result: Result<Response, RequestFailure>) {
        // Use the same jitter for all batches of the request, so that they are sent again in one
        // request.
        self.turn.client.backoff().change_jitter();

        let sizes = self.turn.client.network.sizes(self.request.node);
        let is_request_oversized = sizes.may_have_outgrown_peer(self.turn.settings.limits.bounds);
        let no_response = |cause| AttemptResult::NoResponse { cause, is_request_oversized };
        let result_of_remaining = match result {
            Ok(_) if self.turn.settings.acks == Acks::None => {
                AttemptResult::Acknowledged { base_offset: None, log_append_time: None }
            }
            Ok(response) => match self.handle_response(&response) {
                Ok(()) => {
                    no_response("the broker's response does not include the partition".into())
                }
                Err(cause) => no_response(cause),
            },
            Err(failure) if may_have_been_sent(&failure) => no_response(failure.to_string().into()),
            Err(failure) => AttemptResult::NotSent { cause: failure.to_string().into() },
        };

        for topic in &self.request.topics {
            for (_, queue) in &topic.partitions {
                if let Some(sent) = self.take_in_flight(*queue) {
                    self.complete_batch(*queue, sent, result_of_remaining.clone());
                }
            }
        }
    }

    /// Completes the batches that the response mentions. It ignores topics and partitions that were
    /// not in the request.
    ///
    /// # Errors
    /// The reason why the response cannot be used.
    fn handle_response(&mut self, response: &Response) -> Result<(), Arc<str>> {
        let body = match response.decode::<ProduceRequest>() {
            Ok(body) => body,
            Err(error) => {
                self.turn.client.network.undecodable(self.request.node, &error, self.turn.now);
                return Err(format!("the broker's response cannot be decoded: {error}").into());
            }
        };

        self.apply_throttle(body.throttle_time_ms, response.version);

        let nodes: Vec<Node> = body.node_endpoints.iter().filter_map(node_of).collect();
        let sent_topics = SentTopicIndex::new(&self.request.topics);
        for answered in body.responses {
            let Some(topic) = sent_topics.find(answered.topic_id, &answered.name) else { continue };
            let mut next_place = 0;
            for partition in answered.partition_responses {
                work::count(1);
                let Some(place) = topic.find(partition.index, next_place) else { continue };
                next_place = place + 1;
                let (_, queue) = topic.partitions[place];
                let Some(sent) = self.take_in_flight(queue) else { continue };

                let result = if partition.error_code.is_ok() {
                    AttemptResult::Acknowledged {
                        base_offset: if_known(partition.base_offset),
                        log_append_time: if_known(partition.log_append_time_ms),
                    }
                } else {
                    self.apply_leader_hint(queue, sent.topic_id, &partition, &nodes);
                    let is_leader_confirmed = self.is_leader_confirmed(queue, &sent.batch);
                    AttemptResult::Error { response: Box::new(partition), is_leader_confirmed }
                };
                self.complete_batch(queue, sent, result);
            }
        }
        Ok(())
    }

    fn apply_throttle(&mut self, throttle_time_ms: i32, version: i16) {
        let network = &mut self.turn.client.network;
        let node = self.request.node;
        network.metrics().lock().client().record(SensorId::ThrottleTime, throttle_time_ms.into());
        network.metrics().observe(node, Traffic::Throttle(throttle_time_ms));

        if version >= FIRST_VERSION_TO_THROTTLE {
            let millis = u64::try_from(throttle_time_ms).unwrap_or(0);
            network.throttle(node, Duration::from_millis(millis), self.turn.now);
        }
    }

    /// Removes this request's batch from its partition. `None` if it already has a result from this
    /// response, or if the Sender has stopped waiting for it. Its topic may even have been freed
    /// since then.
    fn take_in_flight(&mut self, queue: QueueId) -> Option<InFlightBatch> {
        self.partitions.get_mut(queue)?.take_in_flight(self.token)
    }

    /// Uses the new leader from the response, if there is one (KIP-951). This saves a metadata
    /// request (behaviour metadata_07).
    fn apply_leader_hint(
        &mut self,
        queue: QueueId,
        sent_topic_id: Uuid,
        response: &PartitionProduceResponse,
        nodes: &[Node],
    ) {
        let Some(PartitionState { queue, .. }) = self.partitions.expected(queue) else { return };
        let leader = &response.current_leader;
        let has_hint = response.error_code.is_invalid_metadata() && leader.leader_epoch >= 0;
        if !has_hint {
            return;
        }

        // If the topic was recreated since the request, the epoch belongs to the former topic. It
        // is probably higher than those of the new one, so the client would take the real leader
        // for outdated.
        let metadata = &mut self.turn.client.metadata;
        if !sent_topic_id.is_zero()
            && let Some(current_id) = metadata.cluster().topic_id(&queue.topic)
            && current_id != sent_topic_id
        {
            return;
        }

        let hint = LeaderHint { leader_id: leader.leader_id, leader_epoch: leader.leader_epoch };
        if !metadata.apply_leader_hint(&queue.topic, queue.partition, hint, nodes) {
            // Even if the hint names no usable broker, a newer epoch shows that the cached leader
            // is outdated.
            metadata.last_seen_epoch_newer(&queue.topic, queue.partition, hint.leader_epoch);
        }
    }

    /// Whether to believe the responding broker if it denies having the batch. A former leader
    /// gives the same answer, while its successor may have written the batch, and would write it
    /// again in a new epoch.
    fn is_leader_confirmed(&self, queue: QueueId, batch: &ProducerBatch) -> bool {
        let Some(partition) = self.partitions.expected(queue) else { return false };
        let metadata = &self.turn.client.metadata;
        let node = self.request.node;
        let is_confirmed =
            partition.sequence.is_leader_confirmed(node, partition.leader, metadata, self.turn.now);
        is_confirmed && !partition.has_stale_leader_epoch(batch)
    }

    /// Passes the result of an attempt to the partition, and does the part of the resulting action
    /// that goes beyond the partition.
    fn complete_batch(&mut self, id: QueueId, mut sent: InFlightBatch, mut result: AttemptResult) {
        let node = sent.node;
        let size = sent.batch.size();
        let batch_size = self.turn.settings.batch_size;

        if let AttemptResult::NoResponse { cause, .. } = &mut result {
            *cause = with_size_advice(cause, &sent.batch);
        }
        self.note_failure(id, &mut sent, &result);

        let Some(partition) = self.partitions.expected_mut(id) else { return };
        if let AttemptResult::Acknowledged { base_offset, .. } = result {
            tracing::trace!(
                topic = %partition.queue.topic,
                partition = partition.queue.partition,
                offset = base_offset,
                "acknowledged"
            );
            partition.streak.end();
        }

        let is_too_large = matches!(
            result.code(),
            Some(ErrorCode::MESSAGE_TOO_LARGE | ErrorCode::RECORD_LIST_TOO_LARGE)
        );
        let action = partition.end_attempt(sent, &result, &mut self.turn.attempt_context());
        match action {
            Action::ConfirmLeader => {
                let metadata = &mut self.turn.client.metadata;
                partition.sequence.begin_leader_check(node, metadata, self.turn.now);
                metadata.ask_another_broker(
                    node,
                    RefreshReason::Stale(ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER),
                );
            }
            Action::Split => {
                self.turn.count_split();
                self.lower_max_batch(id, split_target(size, batch_size));
            }
            // Later batches must not grow to the size of a record that was too large.
            Action::Fail if is_too_large => self.lower_max_batch(id, batch_size.max(size / 2)),
            _ => {}
        }

        self.leave_given_up_id();
    }

    /// Ends all sequences if the producer has just given up its id. That includes the partitions
    /// without an error, where both producers may have the same epoch. Their leader would then not
    /// refuse a batch, but take it for a duplicate.
    fn leave_given_up_id(&mut self) {
        let Some(id) = self.turn.state.given_up_id.take() else { return };
        self.turn.client.warnings().note_shared_producer_id(id, self.turn.now);

        for partition in self.partitions.iter_mut() {
            partition.leave_producer_id(self.turn.settings.policy, self.turn.state);
        }
    }

    /// If the attempt has failed, keeps its error for the batches that expire, and notes whether it
    /// counts against `retries`.
    fn note_failure(&mut self, id: QueueId, sent: &mut InFlightBatch, result: &AttemptResult) {
        let settings = self.turn.settings;
        let now = self.turn.now;
        let client = &mut *self.turn.client;

        let error = match result {
            AttemptResult::Acknowledged { .. } => return,
            AttemptResult::Error { response, .. } => {
                let code = response.error_code;
                demand_refresh(code, &mut client.metadata);
                if code == ErrorCode::NOT_LEADER_OR_FOLLOWER {
                    client.network.note_wrong_broker(sent.node, now);
                }
                format!("{code}: {}", response.error_message.as_deref().unwrap_or(code.message()))
                    .into()
            }
            AttemptResult::NoResponse { cause, .. } => {
                // The client has closed the connection of a broker that has left. Java's producer
                // would still be waiting on that connection, so the failures within that time need
                // not count against `retries`.
                let has_broker_left = client.metadata.cluster().node(sent.node).is_none();
                if settings.policy.retries > 0 && has_broker_left {
                    sent.batch.early_attempts.begin(now + settings.request_timeout);
                }
                Arc::clone(cause)
            }
            AttemptResult::NotSent { cause } => Arc::clone(cause),
        };

        // Without idempotence, each attempt that gets no answer may be another copy in the log. So
        // such an attempt always counts against `retries`, even if it was an early one.
        let may_count_as_early = sent.batch.sequence.is_some() || result.code().is_some();
        if result.code().is_some_and(|code| settings.policy.is_exempt_from_retries(code)) {
            sent.batch.exempt_attempts = sent.batch.exempt_attempts.saturating_add(1);
        } else if may_count_as_early {
            sent.batch.early_attempts.note_failure(now);
        }

        if let Some(partition) = self.partitions.expected_mut(id) {
            partition.report_failure(&error, client.warnings(), now);
            partition.last_error.set(error, now);
        }

        // The partition may now be able to use another leader.
        self.routes.mark_stale();
    }

    /// Limits the size of later batches. The broker's limit applies to all partitions of the topic
    /// (behaviour accumulator_66), but a limit below batch.size stays with the partition whose
    /// batch was refused.
    fn lower_max_batch(&mut self, id: QueueId, bytes: usize) {
        let Some(partition) = self.partitions.expected(id) else { return };
        let was_higher = partition.queue.lower_max_batch(bytes, self.turn.now);
        if !was_higher || bytes < self.turn.settings.batch_size {
            return;
        }

        let topic = Arc::clone(&partition.queue.topic);
        for other in self.partitions.iter_mut() {
            if other.queue.topic == topic {
                other.queue.lower_max_batch(bytes, self.turn.now);
            }
        }
    }
}

/// Finds the topics of a request for its response. Kafka's brokers do not keep the order of the
/// request, and identify a topic by its id from Produce 13 on, and before that by its name.
struct SentTopicIndex<'a>(HashMap<SentTopicKey<'a>, &'a SentTopic, FixedState>);

#[derive(PartialEq, Eq, Hash)]
enum SentTopicKey<'a> {
    Id(Uuid),
    Name(&'a str),
}

impl<'a> SentTopicIndex<'a> {
    fn new(topics: &'a [SentTopic]) -> Self {
        let mut index = HashMap::default();
        for topic in topics {
            if !topic.id.is_zero() {
                index.insert(SentTopicKey::Id(topic.id), topic);
            }
            if !topic.name.is_empty() {
                index.insert(SentTopicKey::Name(&topic.name), topic);
            }
        }
        Self(index)
    }

    fn find(&self, id: Uuid, name: &'a str) -> Option<&'a SentTopic> {
        let key = if id.is_zero() { SentTopicKey::Name(name) } else { SentTopicKey::Id(id) };
        self.0.get(&key).copied()
    }
}

/// Whether a broker may have received a request that has failed in this way. Only a request that
/// could not be built was certainly not sent.
fn may_have_been_sent(failure: &RequestFailure) -> bool {
    match failure {
        RequestFailure::UnsupportedVersion { .. } | RequestFailure::Encode(_) => false,
        RequestFailure::Disconnected { .. }
        | RequestFailure::TimedOut { .. }
        | RequestFailure::DeadlinePassed { .. }
        | RequestFailure::NoCoordinator { .. }
        | RequestFailure::Authentication(_)
        | RequestFailure::Malformed(_)
        | RequestFailure::Closed => true,
    }
}

/// A broker sends -1 for an offset or a time that it does not report.
fn if_known(value: i64) -> Option<i64> {
    if value >= 0 { Some(value) } else { None }
}

/// Requests a metadata refresh after an error that requires one. A lost connection triggers its
/// own.
fn demand_refresh(code: ErrorCode, metadata: &mut Metadata) {
    // A former leader that is cut off from the cluster has lost its followers, and returns these
    // errors (behaviour metadata_63).
    let lacks_followers = matches!(
        code,
        ErrorCode::NOT_ENOUGH_REPLICAS
            | ErrorCode::NOT_ENOUGH_REPLICAS_AFTER_APPEND
            | ErrorCode::REQUEST_TIMED_OUT
    );
    if code.is_invalid_metadata() || code == ErrorCode::BROKER_NOT_AVAILABLE || lacks_followers {
        metadata.request_update(RefreshReason::Stale(code));
    }
}

/// Adds the size of a large batch to the reason why it got no response. A gateway that closes
/// connections above some size gives no reason, and the batch is never split, so only the user can
/// help.
///
/// The size is probably the cause only if an earlier attempt also had an unknown outcome. The death
/// of a broker explains only one lost attempt.
fn with_size_advice(cause: &Arc<str>, batch: &ProducerBatch) -> Arc<str> {
    let size = batch.size();
    let could_be_smaller = size > DEFAULT_BATCH_SIZE && batch.can_split();
    let had_unknown_outcome = batch.state() != BatchState::NotWritten;
    if !could_be_smaller || !had_unknown_outcome {
        return Arc::clone(cause);
    }

    format!(
        "{cause}; the batch has {size} bytes: if that is too large for a gateway or a slow link \
         on the way, lower `milena.batch.max.bytes`"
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
