//! The Sender's state of a partition: its leader, and the batches that wait or are in flight.

use std::collections::VecDeque;
use std::sync::Arc;

use milena_protocol::Uuid;

use super::buffer_pool::QueueId;
use super::partition_queue::PartitionQueue;
use super::partition_sequence::PartitionSequence;
use super::policy::{Guarantee, Policy};
use super::producer_batch::ProducerBatch;
use super::producer_state::ProducerState;
use crate::invariant::bug;
use crate::network::{NodeId, RequestToken};
use crate::time::Instant;
use crate::warnings::{Activity, FailureStreak, Warnings};

/// The maximum number of batches in flight per partition with idempotence, because brokers remember
/// the last five (behaviour idempotence_34).
pub(crate) const IDEMPOTENT_IN_FLIGHT_MAX: usize = 5;

/// The partitions with records so far, by queue id. An idle partition stays until its topic is
/// freed, because of its sequence.
#[derive(Debug, Default)]
pub(crate) struct Partitions(Vec<Option<PartitionState>>);

/// The reason why no batch of a partition can be sent now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BlockReason {
    /// The partition waits for an event, such as a response or a producer id.
    UntilEvent,
    /// The partition waits for a batch's backoff.
    Until(Instant),
}

/// The Sender's state of a partition.
#[derive(Debug)]
pub(crate) struct PartitionState {
    pub(crate) queue: Arc<PartitionQueue>,
    pub(crate) topic_id: Uuid,
    pub(crate) leader: Option<NodeId>,
    pub(crate) leader_epoch: Option<i32>,
    /// Batches in order that were taken from the queue and are not in flight: retries, parts of a
    /// split batch, and compressed batches. Limited by buffer.memory, like the queue.
    pub(crate) waiting: VecDeque<ProducerBatch>,
    /// In the order of sending. At most one batch for each request.
    pub(crate) in_flight: VecDeque<InFlightBatch>,
    /// Whether a batch is being compressed. The next one waits, to keep the order.
    pub(crate) compressing: bool,
    /// How many times smaller the codec will probably make the next batch. At least 1.
    pub(crate) compression_ratio: f64,
    /// Whether the coordinator must add the partition to the transaction before a batch is sent.
    pub(crate) awaits_addition: bool,
    /// Since when the partition has been idle.
    pub(crate) idle_since: Option<Instant>,
    /// The number of records taken from the queue so far.
    drained_records: u64,
    pub(crate) sequence: PartitionSequence,
    pub(crate) last_error: LastError,
    /// Whether an attempt has failed, or records have waited for an unavailable leader, since the
    /// last acknowledgement.
    pub(crate) is_failing: bool,
    /// The failures since the last acknowledgement.
    pub(crate) streak: FailureStreak,
}

/// The error of a partition's last failed attempt, for the batches that expire.
///
/// It belongs to the partition, because only the oldest batch is retried, while all later ones wait
/// behind it and expire for its reason.
#[derive(Debug, Default)]
pub(crate) struct LastError(Option<FailedAttempt>);

#[derive(Debug)]
struct FailedAttempt {
    failed_at: Instant,
    error: Arc<str>,
}

impl LastError {
    pub(crate) fn set(&mut self, error: Arc<str>, now: Instant) {
        self.0 = Some(FailedAttempt { failed_at: now, error });
    }

    /// Returns the error, unless it is older than the batch that was created at this time.
    pub(crate) fn since(&self, created_at: Instant) -> Option<Arc<str>> {
        let last = self.0.as_ref()?;
        if last.failed_at >= created_at { Some(Arc::clone(&last.error)) } else { None }
    }
}

/// A batch in flight.
#[derive(Debug)]
pub(crate) struct InFlightBatch {
    /// The request with the batch.
    pub(crate) token: RequestToken,
    pub(crate) node: NodeId,
    /// The topic id in the request.
    pub(crate) topic_id: Uuid,
    pub(crate) batch: ProducerBatch,
}

impl Partitions {
    pub(crate) fn get(&self, id: QueueId) -> Option<&PartitionState> {
        self.0.get(id.index())?.as_ref()
    }

    pub(crate) fn get_mut(&mut self, id: QueueId) -> Option<&mut PartitionState> {
        self.0.get_mut(id.index())?.as_mut()
    }

    /// Returns an active partition, or one with a batch. Its topic cannot have been freed, so
    /// `None` is reported as a bug.
    pub(crate) fn expected(&self, id: QueueId) -> Option<&PartitionState> {
        self.get(id).or_else(|| missing(id))
    }

    /// Like [`expected`](Self::expected).
    pub(crate) fn expected_mut(&mut self, id: QueueId) -> Option<&mut PartitionState> {
        self.get_mut(id).or_else(|| missing(id))
    }

    /// Adds a partition with records.
    pub(crate) fn add(&mut self, queue: Arc<PartitionQueue>) {
        let place = queue.id.index();
        if self.0.len() <= place {
            self.0.resize_with(place + 1, || None);
        }
        self.0[place].get_or_insert_with(|| PartitionState::new(queue));
    }

    pub(crate) fn remove(&mut self, id: QueueId) -> Option<PartitionState> {
        self.0.get_mut(id.index())?.take()
    }

    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = &mut PartitionState> {
        self.0.iter_mut().flatten()
    }
}

fn missing<T>(id: QueueId) -> Option<T> {
    bug!("{id:?} is in use, but has no partition");
    None
}

impl PartitionState {
    pub(crate) fn new(queue: Arc<PartitionQueue>) -> Self {
        Self {
            queue,
            topic_id: Uuid::ZERO,
            leader: None,
            leader_epoch: None,
            waiting: VecDeque::new(),
            in_flight: VecDeque::new(),
            compressing: false,
            compression_ratio: 1.0,
            awaits_addition: false,
            idle_since: None,
            drained_records: 0,
            sequence: PartitionSequence::default(),
            last_error: LastError::default(),
            is_failing: false,
            streak: FailureStreak::default(),
        }
    }

    /// Reports a failed attempt, or that records are still waiting for an unavailable leader.
    pub(crate) fn report_failure(&mut self, cause: &str, warnings: &mut Warnings, now: Instant) {
        let partition = format_args!("{}-{}", self.queue.topic, self.queue.partition);
        warnings.note_failure(&mut self.streak, Activity::Produce, partition, cause, now);
    }

    /// Whether the Sender has nothing to do or to wait for.
    pub(crate) fn is_idle(&self) -> bool {
        self.in_flight.is_empty() && !self.has_pending_records()
    }

    /// Whether a record still waits for its result. A batch that has expired in flight does not.
    pub(crate) fn has_pending_records(&self) -> bool {
        !self.waiting.is_empty()
            || self.in_flight.iter().any(|sent| !sent.batch.is_complete())
            || self.compressing
            || self.queue.oldest().is_some()
    }

    /// The node with the latest batch in flight.
    fn in_flight_node(&self) -> Option<NodeId> {
        self.in_flight.back().map(|in_flight| in_flight.node)
    }

    /// Whether a batch with a lower `order` is in flight.
    fn has_in_flight_before(&self, order: u64) -> bool {
        self.in_flight.iter().any(|in_flight| in_flight.batch.order < order)
    }

    /// Whether a batch with a lower `order` is in flight, or will be sent again before the sequence
    /// ends.
    pub(crate) fn has_pending_before(&self, order: u64) -> bool {
        self.has_in_flight_before(order)
            || self.next_waiting().is_some_and(|(_, next)| next.order < order)
    }

    /// Whether batches are in flight to a former leader.
    pub(crate) fn has_moved(&self) -> bool {
        self.leader.is_some() && self.in_flight_node().is_some_and(|node| self.leader != Some(node))
    }

    /// Returns the `order` for a batch of `records` that is taken from the queue now.
    pub(crate) fn next_order(&mut self, records: u32) -> u64 {
        let order = self.drained_records;
        self.drained_records += u64::from(records);
        order
    }

    /// The reason why no batch can be sent now. Does not check whether the node is ready.
    pub(crate) fn blocked(&self, policy: Policy, now: Instant) -> Option<BlockReason> {
        let in_flight = self.in_flight.len();
        if self.awaits_addition || (policy.guarantee == Guarantee::Ordered && in_flight > 0) {
            return Some(BlockReason::UntilEvent);
        }

        if policy.is_idempotent() && in_flight > 0 {
            // Wait while earlier batches are in flight to another broker. The leader does not have
            // them, so it would only report a sequence gap.
            let is_in_flight_elsewhere = self.in_flight_node() != self.leader;
            if is_in_flight_elsewhere
                || self.sequence.is_probing
                || in_flight >= IDEMPOTENT_IN_FLIGHT_MAX
            {
                return Some(BlockReason::UntilEvent);
            }
        }

        let Some((_, first)) = self.next_waiting() else {
            // No new batch is sent while the sequence may have a gap.
            return self.sequence.is_unresolved().then_some(BlockReason::UntilEvent);
        };

        // A new leader does not have to wait for the backoff after the old leader's failure
        // (KIP-951).
        let has_new_leader =
            first.attempted_epoch.is_some() && self.leader_epoch > first.attempted_epoch;
        if now < first.retry_at && !has_new_leader {
            return Some(BlockReason::Until(first.retry_at));
        }
        None
    }

    /// The waiting batch to send next, with its index. While the sequence is unresolved, only
    /// batches in doubt are sent.
    pub(crate) fn next_waiting(&self) -> Option<(usize, &ProducerBatch)> {
        self.waiting
            .iter()
            .enumerate()
            .find(|(_, batch)| !self.sequence.is_unresolved() || batch.is_in_doubt())
    }

    /// Whether the leader epoch in the metadata is older than the epoch in which this batch was
    /// already sent.
    ///
    /// The known leader may then be a former one, so its denial of the batch proves nothing. The
    /// batch is still sent to it, unchanged, because epochs can really go back: after a restore
    /// from a backup, or if a topic without an id is recreated.
    pub(crate) fn has_stale_leader_epoch(&self, batch: &ProducerBatch) -> bool {
        batch.attempted_topic == self.topic_id
            && self.leader_epoch.is_some()
            && self.leader_epoch < batch.attempted_epoch
    }

    /// Removes the batch of this request from those in flight. `None` if it was already taken back.
    /// Then the result of the request has no effect.
    pub(crate) fn take_in_flight(&mut self, token: RequestToken) -> Option<InFlightBatch> {
        let place = self.in_flight.iter().position(|in_flight| in_flight.token == token)?;
        self.in_flight.remove(place)
    }

    /// Whether a batch with a lower `order` waits or is in flight.
    pub(crate) fn has_batch_before(&self, order: u64) -> bool {
        self.has_in_flight_before(order)
            || self.waiting.front().is_some_and(|first| first.order < order)
    }

    /// Puts a batch that was sent, or a part of one, back into the waiting batches in order
    /// (behaviour accumulator_25).
    pub(crate) fn requeue(&mut self, batch: ProducerBatch) {
        // After a failed attempt, send one batch at a time until one is acknowledged.
        self.sequence.is_probing |= batch.sequence.is_some();
        let place = self.waiting.partition_point(|other| other.order < batch.order);
        self.waiting.insert(place, batch);
    }

    /// Sets the topic's id. A different id means that the topic was recreated with a new log.
    pub(crate) fn set_topic_id(&mut self, id: Uuid, policy: Policy, state: &ProducerState) {
        if !id.is_zero() && id != self.topic_id {
            let former = std::mem::replace(&mut self.topic_id, id);
            let started_at = state.transaction.started_at;
            self.sequence.change_topic(former, id, &mut self.waiting, policy, started_at);
        }
    }

    /// Ends the sequence of a producer that has given up its id. The batches in doubt keep that id,
    /// because the leader recognises a duplicate only by it. The others wait for their results, and
    /// then get the new id.
    pub(crate) fn leave_producer_id(&mut self, policy: Policy, state: &mut ProducerState) {
        self.sequence.invalidate();
        self.resolve(policy, state);
    }

    /// Starts a new sequence if necessary, and if no batch with an unknown result is in flight.
    /// With transactions, only the coordinator raises the epoch.
    pub(crate) fn resolve(&mut self, policy: Policy, state: &mut ProducerState) {
        if self.in_flight.is_empty() && policy.guarantee == Guarantee::Idempotent {
            self.sequence.resolve(self.topic_id, &mut self.waiting, policy, state);
        }
    }
}
