//! Fails batches when delivery.timeout.ms has passed, whether they are in flight or not (accumulator_27).

use std::sync::Arc;
use std::time::Duration;

use milena_protocol::ErrorCode;

use super::{ProducerTurn, Sender};
use crate::authentication::AuthenticationFailure;
use crate::metadata::Metadata;
use crate::network::{NetworkClient, NodeId};
use crate::producer::ProduceError;
use crate::producer::completion::{Completer, Outcome};
use crate::producer::idempotence_manager::NOT_AUTHORIZED;
use crate::producer::partition_queue::PartitionQueue;
use crate::producer::partition_state::{InFlightBatch, PartitionState};
use crate::time::Instant;
use crate::work;

impl Sender {
    /// Fails expired batches and calculates when the next one expires.
    pub(super) fn expire(&mut self, turn: &mut ProducerTurn<'_>) {
        let (client, now) = (&*turn.client, turn.now);
        let timeout = self.settings.delivery_timeout;
        let mut next = Instant::FAR_FUTURE;
        work::count(self.active.len());
        for id in self.active.clone() {
            let Some(partition) = self.partitions.get_mut(id) else { continue };
            let leader = partition.leader;
            let wait_reason = || wait_reason_of(leader, &client.metadata, &client.network, now);
            let error = |queue: &PartitionQueue, cause: Option<Arc<str>>| {
                timed_out(queue, timeout, client.metadata.other_cluster().or(cause).or_else(wait_reason))
            };
            let oldest = expire_partition(partition, error, timeout, now);
            // An active queue does not report new batches. Assume that one was created now.
            next = next.min(oldest.unwrap_or(now) + timeout);
            next = next.min(expire_in_flight(partition, &client.network, timeout, now));
            partition.resolve(turn.state);
            partition.queue.stop_growth(self.settings.growth_time(), now);
            next = next.min(now + self.settings.growth_time());
        }
        self.next_expiry = next;
    }

    /// Fails the queued batches without waiting for their timeout, because no broker accepts the client (security_30).
    pub(super) fn fail_unauthenticated(
        &mut self,
        failure: &AuthenticationFailure,
        turn: &mut ProducerTurn<'_>,
    ) {
        let error = |queue: &PartitionQueue, _| ProduceError::Authentication {
            topic: Arc::clone(&queue.topic),
            partition: queue.partition,
            failure: failure.clone(),
        };
        self.expire_all(error, turn);
    }

    /// Fails the queued batches without waiting for their timeout, because the client may not get a producer id (idempotence_35).
    pub(super) fn fail_unauthorized(&mut self, turn: &mut ProducerTurn<'_>) {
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
            let Some(partition) = self.partitions.get_mut(*id) else { continue };
            expire_partition(partition, error, Duration::ZERO, turn.now);
            partition.resolve(turn.state);
        }
    }
}

/// Fails the partition's expired batches that are in flight. Returns when the next one expires.
///
/// They stay in the request: until their result is known, no new batch of the partition is sent (idempotence_33), and the socket still
/// uses their memory (field_21).
fn expire_in_flight(
    partition: &mut PartitionState,
    network: &NetworkClient,
    timeout: Duration,
    now: Instant,
) -> Instant {
    let mut next = Instant::FAR_FUTURE;
    let PartitionState { queue, in_flight, sequence, .. } = partition;
    for InFlightBatch { node, batch, .. } in in_flight.iter().filter(|sent| !sent.batch.is_complete()) {
        if now < batch.created_at + timeout {
            next = next.min(batch.created_at + timeout);
            continue;
        }
        let cause = batch.last_error.clone().or_else(|| network.unavailability(*node, now));
        let cause = cause.or_else(|| Some("the broker has not answered".into()));
        batch.complete(Outcome::Failed(timed_out(queue, timeout, cause)));
        sequence.lost(batch);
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

/// Fails the partition's expired batches that are not in flight. Returns when the oldest of the others was created.
///
/// `error` gets the last error of the batch, if it was sent before.
fn expire_partition(
    partition: &mut PartitionState,
    error: impl Fn(&PartitionQueue, Option<Arc<str>>) -> ProduceError,
    timeout: Duration,
    now: Instant,
) -> Option<Instant> {
    let mut place = 0;
    while let Some(batch) = partition.waiting.get(place) {
        if now < batch.created_at + timeout {
            place += 1;
            continue;
        }
        if let Some(batch) = partition.waiting.remove(place) {
            batch.complete(Outcome::Failed(error(&partition.queue, batch.last_error.clone())));
            partition.sequence.lost(&batch);
        }
    }
    if now.as_nanos() >= u64::try_from(timeout.as_nanos()).unwrap_or(u64::MAX) {
        let before = Instant::from_nanos((now - (Instant::ORIGIN + timeout)).as_nanos() as u64);
        while let Some(batch) = partition.queue.take_older(before) {
            fail(&batch.completer, error(&partition.queue, None));
        }
    }
    let waiting = partition.waiting.iter().map(|batch| batch.created_at).min();
    waiting.into_iter().chain(partition.queue.oldest()).min()
}

fn fail(completer: &Completer, error: ProduceError) {
    completer.complete(Outcome::Failed(error));
}

fn timed_out(queue: &PartitionQueue, timeout: Duration, cause: Option<Arc<str>>) -> ProduceError {
    ProduceError::TimedOut { topic: Arc::clone(&queue.topic), partition: queue.partition, timeout, cause }
}
