//! Fails the batches whose delivery.timeout.ms has passed, and those for which waiting that long
//! cannot help.
//!
//! A batch that fails here may have sequence numbers, and may be in the log. So it fails through
//! `PartitionSequence::fail`, which holds back the partition's new batches until it is known
//! whether the sequence has a gap. A call of `PartitionState::resolve` follows, because the failed
//! batch may have been the last one in doubt. No response would then arrive to start the new
//! sequence, and the batches behind it would wait until they expire too.

use std::sync::Arc;
use std::time::Duration;

use milena_protocol::ErrorCode;

use super::turn::{SenderSettings, SenderTurn};
use crate::authentication::AuthenticationFailure;
use crate::client::ClientCore;
use crate::network::NodeId;
use crate::producer::buffer_pool::QueueId;
use crate::producer::completion::Outcome;
use crate::producer::error::ProduceError;
use crate::producer::idempotence_manager::NOT_AUTHORIZED;
use crate::producer::partition_queue::PartitionQueue;
use crate::producer::partition_state::{InFlightBatch, PartitionState, Partitions};
use crate::producer::producer_batch::ProducerBatch;
use crate::time::Instant;
use crate::work;

/// The longest time between two renewals of a topic with queued records. It is well below the
/// minimum of metadata.max.idle.ms.
const TOPIC_RENEWAL_INTERVAL: Duration = Duration::from_secs(2);

/// Fails batches when delivery.timeout.ms has passed, whether they are in flight or not (behaviour
/// accumulator_27).
///
/// A check visits all active partitions, so it does not run in every turn. Instead, each check
/// finds the time of the next one. A batch that the last check could not see must be reported with
/// [`watch_queue`](Self::watch_queue) or [`watch_batch`](Self::watch_batch).
#[derive(Debug)]
pub(super) struct BatchExpiry {
    /// The earliest time at which a batch can expire or needs an age mark, or its topic must be
    /// renewed.
    next_check_at: Instant,
}

impl BatchExpiry {
    pub(super) fn new() -> Self {
        Self { next_check_at: Instant::FAR_FUTURE }
    }

    pub(super) fn next_check_at(&self) -> Instant {
        self.next_check_at
    }

    /// Schedules the first check of a queue that has become active.
    pub(super) fn watch_queue(
        &mut self,
        queue: &PartitionQueue,
        settings: &SenderSettings,
        now: Instant,
    ) {
        let oldest = queue.oldest().unwrap_or(now);
        self.next_check_at = self.next_check_at.min(oldest + check_interval(settings));
    }

    /// Schedules a check for the deadline of a batch.
    pub(super) fn watch_batch(&mut self, batch: &ProducerBatch, settings: &SenderSettings) {
        self.next_check_at = self.next_check_at.min(expires_at(batch, settings.delivery_timeout));
    }

    /// Fails expired batches, marks the age of open ones, and keeps the topics of the others from
    /// expiring.
    pub(super) fn fail_expired(
        &mut self,
        active: &[QueueId],
        partitions: &mut Partitions,
        turn: &mut SenderTurn<'_>,
    ) {
        let mut next_check_at = Instant::FAR_FUTURE;
        work::count(active.len());
        for id in active {
            let Some(partition) = partitions.expected_mut(*id) else { continue };
            next_check_at = next_check_at.min(check_partition(partition, turn));
        }
        self.next_check_at = next_check_at;
    }

    /// Panics if a waiting batch expires before the next check.
    pub(super) fn check_invariants(
        &self,
        active: &[QueueId],
        partitions: &Partitions,
        settings: &SenderSettings,
    ) {
        for id in active {
            let Some(PartitionState { queue, waiting, .. }) = partitions.expected(*id) else {
                continue;
            };
            for batch in waiting {
                let deadline = expires_at(batch, settings.delivery_timeout);
                assert!(self.next_check_at <= deadline, "{queue:?}: a batch expires unnoticed");
            }
        }
    }
}

/// How exactly the age of a queued record is known. A record can outlive its delivery.timeout.ms by
/// up to twice this time.
fn age_precision(settings: &SenderSettings) -> Duration {
    (settings.delivery_timeout / 100).max(Duration::from_millis(10)).min(settings.delivery_timeout)
}

/// The longest time between two checks while a partition is active.
fn check_interval(settings: &SenderSettings) -> Duration {
    age_precision(settings).min(TOPIC_RENEWAL_INTERVAL)
}

/// The time counts from the youngest record of the batch, so that no record fails before its own
/// timeout.
fn expires_at(batch: &ProducerBatch, timeout: Duration) -> Instant {
    batch.appended_at.last + timeout
}

/// Does the periodic check of one partition. Returns when it needs the next one.
fn check_partition(partition: &mut PartitionState, turn: &mut SenderTurn<'_>) -> Instant {
    let settings = turn.settings;
    let now = turn.now;
    let timeout = settings.delivery_timeout;
    let wait_reason = wait_reason_of(partition.leader, turn.client, now);

    // Records that have waited for their leader have very different ages. If they were sent as one
    // batch and the leader refused it, the oldest would fail only at the timeout of the youngest.
    // So mark the partition as failing, which makes it cut its batches by age (behaviour
    // accumulator_65).
    let has_old_records =
        partition.queue.oldest().is_some_and(|at| now - at >= check_interval(settings));
    if has_old_records && wait_reason.is_some() {
        partition.is_failing = true;
    }

    if let Some(reason) = &wait_reason
        && partition.has_pending_records()
    {
        partition.report_failure(reason, turn.client.warnings(), now);
    }

    let error = |queue: &PartitionQueue, last_error: Option<Arc<str>>| {
        let cause = turn.client.metadata.lockout_reason().or(last_error).or(wait_reason.clone());
        timed_out(queue, timeout, cause)
    };
    let next_unsent_expiry = expire_unsent(partition, timeout, error, turn);
    let next_in_flight_expiry = expire_in_flight(partition, timeout, turn);

    partition.resolve(settings.policy, turn.state);
    partition.queue.mark_age(age_precision(settings), now);

    // Keep the topic from expiring. Appending to an open batch does not read the clock, so the
    // caller cannot mark the topic as used (behaviour metadata_10).
    if partition.has_pending_records()
        && let Some(topic) = turn.client.metadata.cluster().topic(&partition.queue.topic)
    {
        topic.touch(now);
    }

    next_unsent_expiry.min(next_in_flight_expiry).min(now + check_interval(settings))
}

/// The reason why nothing can be sent to the partition's leader, if it is known.
fn wait_reason_of(leader: Option<NodeId>, client: &ClientCore, now: Instant) -> Option<Arc<str>> {
    if let Some(leader) = leader {
        return client.network.unavailability(leader, now);
    }
    match client.metadata.last_failure() {
        Some(failure) => Some(format!("the partition's leader is not known: {failure}").into()),
        None => Some("the partition has no leader".into()),
    }
}

/// Fails the partition's waiting and queued batches that are older than `timeout`. Returns when the
/// next one expires.
///
/// `error` gets the partition's last error, if that has occurred during the life of the batch.
fn expire_unsent(
    partition: &mut PartitionState,
    timeout: Duration,
    error: impl Fn(&PartitionQueue, Option<Arc<str>>) -> ProduceError,
    turn: &SenderTurn<'_>,
) -> Instant {
    let mut next_expiry = Instant::FAR_FUTURE;
    let mut place = 0;
    while let Some(batch) = partition.waiting.get(place) {
        if turn.now < expires_at(batch, timeout) {
            next_expiry = next_expiry.min(expires_at(batch, timeout));
            place += 1;
            continue;
        }

        let last_error = partition.last_error.since(batch.appended_at.first);
        partition.sequence.fail(batch, Outcome::Failed(error(&partition.queue, last_error)));
        partition.waiting.remove(place);
    }

    // A queued batch has no sequence numbers yet, so its failure leaves no gap.
    loop {
        match partition.queue.take_expired(timeout, turn.pool(), turn.now) {
            Ok(batch) => {
                let last_error = partition.last_error.since(batch.appended_at.first);
                batch.completer.complete(Outcome::Failed(error(&partition.queue, last_error)));
            }
            Err(next_queued_expiry) => return next_expiry.min(next_queued_expiry),
        }
    }
}

/// Fails the partition's batches in flight that are older than `timeout`. Returns when the next one
/// expires.
///
/// The callers get the error now, but the batches stay in flight. Suppose that 10..=19 expires, and
/// that the leader acknowledges it a second later. That response shows that the sequence has no
/// gap, so the partition continues at 20 in the same epoch. Until it arrives, no new batch of the
/// partition is sent (behaviour idempotence_33). The socket may also still use the batch's memory
/// (behaviour field_21).
fn expire_in_flight(
    partition: &mut PartitionState,
    timeout: Duration,
    turn: &SenderTurn<'_>,
) -> Instant {
    let mut next_expiry = Instant::FAR_FUTURE;
    for InFlightBatch { node, batch, .. } in &partition.in_flight {
        if batch.is_complete() {
            // The batch has expired in an earlier check.
            continue;
        }
        if turn.now < expires_at(batch, timeout) {
            next_expiry = next_expiry.min(expires_at(batch, timeout));
            continue;
        }

        let last_error = partition.last_error.since(batch.appended_at.first);
        let known_cause =
            last_error.or_else(|| turn.client.network.unavailability(*node, turn.now));
        let cause = known_cause.unwrap_or_else(|| "the broker has not answered".into());
        partition
            .sequence
            .fail(batch, Outcome::Failed(timed_out(&partition.queue, timeout, Some(cause))));
    }

    next_expiry
}

fn timed_out(queue: &PartitionQueue, timeout: Duration, cause: Option<Arc<str>>) -> ProduceError {
    ProduceError::TimedOut {
        topic: Arc::clone(&queue.topic),
        partition: queue.partition,
        timeout,
        cause,
    }
}

/// Fails the unsent batches without waiting for their timeout, because no broker accepts the client
/// (behaviour security_30).
pub(super) fn fail_unauthenticated(
    active: &[QueueId],
    partitions: &mut Partitions,
    failure: &AuthenticationFailure,
    turn: &mut SenderTurn<'_>,
) {
    let error = |queue: &PartitionQueue| ProduceError::Authentication {
        topic: Arc::clone(&queue.topic),
        partition: queue.partition,
        failure: failure.clone(),
    };
    for id in active {
        let Some(partition) = partitions.expected_mut(*id) else { continue };
        fail_unsent(partition, error, turn);
    }
}

/// Fails the unsent batches without waiting for their timeout, because the client may not get a
/// producer id (behaviour idempotence_35).
pub(super) fn fail_unauthorized(
    active: &[QueueId],
    partitions: &mut Partitions,
    turn: &mut SenderTurn<'_>,
) {
    let error = |queue: &PartitionQueue| ProduceError::Refused {
        topic: Arc::clone(&queue.topic),
        partition: queue.partition,
        code: ErrorCode::CLUSTER_AUTHORIZATION_FAILED,
        message: Some(NOT_AUTHORIZED.into()),
    };
    for id in active {
        let Some(partition) = partitions.expected_mut(*id) else { continue };
        fail_unsent(partition, error, turn);
    }
}

/// Fails the unsent batches of the partitions that no longer exist because their topic was
/// recreated (behaviour metadata_72).
///
/// With the same topic id, a missing partition means outdated metadata, because a topic never loses
/// partitions. Its records then wait. A new id must be confirmed first, or one response of a
/// lagging broker could fail records that are deliverable. A batch in flight fails only after its
/// attempt has ended, because the former topic may still acknowledge it.
pub(super) fn fail_deleted_partitions(
    leaderless: &[QueueId],
    partitions: &mut Partitions,
    turn: &mut SenderTurn<'_>,
) {
    for id in leaderless {
        let Some(partition) = partitions.expected_mut(*id) else { continue };
        let metadata = &turn.client.metadata;
        let Some(topic) = metadata.cluster().topic(&partition.queue.topic) else { continue };

        let is_missing = topic.partition(partition.queue.partition).is_none();
        let is_topic_recreated = topic.id != partition.topic_id;
        if is_missing && is_topic_recreated && metadata.is_topic_id_confirmed(&topic.name) {
            let count = topic.partitions.len();
            let error = |queue: &PartitionQueue| ProduceError::PartitionDeleted {
                topic: Arc::clone(&queue.topic),
                partition: queue.partition,
                count,
            };
            fail_unsent(partition, error, turn);
        }
    }
}

/// Fails the waiting and queued batches of a partition now, as if their timeout were zero.
fn fail_unsent(
    partition: &mut PartitionState,
    error: impl Fn(&PartitionQueue) -> ProduceError,
    turn: &mut SenderTurn<'_>,
) {
    expire_unsent(partition, Duration::ZERO, |queue, _| error(queue), turn);
    partition.resolve(turn.settings.policy, turn.state);
}
