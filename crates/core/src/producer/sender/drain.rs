//! [`Drain`]: chooses the batches of each produce request, and gives them their sequence numbers.
//!
//! Kafka: `RecordAccumulator.drainBatchesForOneNode`.

use std::sync::Arc;

use milena_protocol::records::Compression;

use super::compression::encoding_failure;
use super::failover::probe_unresponsive_node;
use super::in_flight_produces::InFlightProduces;
use super::produce_request::{DrainedBatch, send_produce_request};
use super::readiness::ReadinessRule;
use super::routes::{NodeQueue, Routes};
use super::turn::{SenderTurn, WakeTime};
use crate::invariant::bug;
use crate::network::NodeId;
use crate::producer::buffer_pool::QueueId;
use crate::producer::partition_state::{PartitionState, Partitions};
use crate::producer::producer_batch::ProducerBatch;
use crate::producer::size_limits::{BatchLimit, PARTITION_OVERHEAD, Room, topic_overhead};
use crate::work;

/// One pass over the nodes, which sends each of them its ready batches.
pub(super) struct Drain<'a> {
    pub(super) partitions: &'a mut Partitions,
    pub(super) requests: &'a mut InFlightProduces,
    /// Whether a close or a commit waits for the records.
    pub(super) must_flush: bool,
    pub(super) wake: &'a mut WakeTime,
    pub(super) turn: SenderTurn<'a>,
}

impl Drain<'_> {
    pub(super) fn send_to_all(mut self, routes: &mut Routes) {
        let awaits_producer_id =
            self.turn.settings.policy.is_idempotent() && self.turn.state.identity().is_none();
        if awaits_producer_id {
            self.connect_to_ready_nodes(routes);
            return;
        }

        for (node, queue) in routes.nodes_mut() {
            self.send_to(node, queue);
        }
    }

    /// Opens the connections early, so that the first record does not have to wait for its
    /// connection after the producer id.
    fn connect_to_ready_nodes(&mut self, routes: &mut Routes) {
        for (node, queue) in routes.nodes_mut() {
            if !self.readiness_rule(node, queue).has_ready_batch(queue, self.partitions, self.wake)
            {
                continue;
            }

            let network = &mut self.turn.client.network;
            let now = self.turn.now;
            if !network.ready(node, now) {
                self.wake.no_later_than(network.poll_delay(node, now));
            }
        }
    }

    /// Sends requests to one node, for as long as it has a ready batch and accepts them.
    fn send_to(&mut self, node: NodeId, queue: &mut NodeQueue) {
        self.observe_availability(node, queue);
        if self.turn.client.network.is_unresponsive(node) {
            probe_unresponsive_node(node, self.requests, self.wake, &mut self.turn);
            return;
        }

        loop {
            let rule = self.readiness_rule(node, queue);
            if !rule.has_ready_batch(queue, self.partitions, self.wake) {
                return;
            }

            let network = &mut self.turn.client.network;
            let now = self.turn.now;
            // `ready` starts to connect if there is no connection.
            let accepts_request = network.ready(node, now) && network.can_send(node, now);
            if !accepts_request {
                self.wake.no_later_than(network.poll_delay(node, now));
                return;
            }

            self.start_compression(node, queue, &rule);
            if self.awaits_compression(node, queue) {
                return;
            }

            let batches = self.take_batches(node, queue);
            if batches.is_empty() {
                return;
            }

            queue.sent_at = self.turn.now;
            let was_sent =
                send_produce_request(node, batches, self.partitions, self.requests, &mut self.turn);
            if !was_sent {
                return;
            }
        }
    }

    fn readiness_rule(&self, node: NodeId, queue: &NodeQueue) -> ReadinessRule {
        ReadinessRule::new(node, queue, self.is_urgent(), &self.turn)
    }

    /// Whether to ignore linger.ms, because a caller waits for a close, a commit, a flush or memory
    /// (behaviour accumulator_22).
    fn is_urgent(&self) -> bool {
        self.must_flush || self.turn.accumulator.is_flushing() || self.turn.pool().has_waiters()
    }

    /// Records whether the node has batches and accepts them, for
    /// partitioner.availability.timeout.ms.
    fn observe_availability(&self, node: NodeId, queue: &mut NodeQueue) {
        if self.turn.settings.availability_timeout.is_zero() {
            return;
        }

        let accepts_requests = self.turn.client.network.can_send(node, self.turn.now);
        let mut partitions = queue.partitions.iter().filter_map(|id| self.partitions.expected(*id));
        let has_batches = partitions
            .any(|partition| !partition.waiting.is_empty() || partition.queue.oldest().is_some());
        queue.availability.observe(has_batches, accepts_requests, self.turn.now);
    }

    /// Starts to compress the node's queued batches if one of them is ready (behaviour
    /// accumulator_77).
    ///
    /// A batch that is compressed already is no reason for that, although it is ready. Otherwise
    /// each finished job would start another one for the few records that have arrived meanwhile,
    /// and these would never linger.
    fn start_compression(&mut self, node: NodeId, queue: &mut NodeQueue, rule: &ReadinessRule) {
        let is_compressed = self.turn.settings.compression != Compression::None;
        if is_compressed && rule.has_ready_queued_batch(queue, self.partitions) {
            queue.compression.start_jobs(node, &queue.partitions, self.partitions, &mut self.turn);
        }
    }

    /// Whether the next request waits for the batches that are still being compressed (behaviour
    /// accumulator_73).
    ///
    /// The jobs end one after the other. If each result were sent at once, a request would carry a
    /// single batch, and five batches in flight do not saturate a high-latency link. With acks=all,
    /// the leader would also wait for its followers once for each batch. So only an idle broker
    /// gets the first batch at once.
    fn awaits_compression(&self, node: NodeId, queue: &NodeQueue) -> bool {
        let is_busy = self.turn.client.network.in_flight(node) > 0;
        queue.compression.has_running_jobs() && (is_busy || queue.awaits_first_request)
    }

    /// Takes one batch of each partition of the node, until the request is full. Skips blocked
    /// partitions.
    ///
    /// If every request started with the same partition, a few busy partitions could fill all
    /// requests, and the records of the others would expire. So the next request starts one
    /// partition later, or with the partition whose batch did not fit. The first batch of a request
    /// is taken whatever its size, so a large batch cannot be passed over for ever (behaviour
    /// accumulator_24).
    fn take_batches(&mut self, node: NodeId, queue: &mut NodeQueue) -> Vec<DrainedBatch> {
        let count = queue.partitions.len();
        let mut drained = Vec::with_capacity(count);
        let mut space = RequestSpace::new(node, &queue.partitions, self.partitions, &self.turn);
        let mut next_start = queue.drain_start + 1;

        work::count(count);
        for step in 0..count {
            let place = (queue.drain_start + step) % count;
            let Some(partition) = self.partitions.expected_mut(queue.partitions[place]) else {
                continue;
            };

            let room = space.room_for(&partition.queue.topic);
            let batch = match take_next_batch(partition, room, space.batch_limit, &mut self.turn) {
                Ok(batch) => batch,
                Err(NoBatch::NothingToSend) => continue,
                Err(NoBatch::NoRoom) => {
                    next_start = place;
                    break;
                }
            };

            if let Some(sealed) = seal(partition, batch, &self.turn) {
                space.add(&partition.queue.topic, sealed.bytes.len());
                drained.push(sealed);
            }
        }

        queue.drain_start = next_start % count.max(1);
        drained
    }
}

/// Why a partition adds no batch to a request.
enum NoBatch {
    /// The partition is blocked or empty, or its batch must be compressed first.
    NothingToSend,
    /// Its next batch does not fit into the request.
    NoRoom,
}

/// Takes the next batch of a partition, if it can be sent and fits into `room`. Waiting batches
/// come before queued ones.
fn take_next_batch(
    partition: &mut PartitionState,
    room: Room,
    limit: BatchLimit,
    turn: &mut SenderTurn<'_>,
) -> Result<ProducerBatch, NoBatch> {
    // The loop repeats only after a split. It ends, because each piece has fewer records than the
    // whole.
    loop {
        if partition.blocked(turn.settings.policy, turn.now).is_some() {
            return Err(NoBatch::NothingToSend);
        }
        let Some((place, next)) = partition.next_waiting() else {
            return take_queued_batch(partition, room, limit, turn);
        };

        // A batch can exceed the limit of its link if it has compressed less than expected, or if
        // its partition has moved to another broker.
        let must_split = next.size() > limit.bytes && is_safe_to_split(next);
        if !must_split && !room.fits(next.size(), next.records) {
            return Err(NoBatch::NoRoom);
        }

        let Some(batch) = partition.waiting.remove(place) else {
            bug!("{:?} has lost its next batch", partition.queue);
            return Err(NoBatch::NothingToSend);
        };
        if !must_split {
            return Ok(batch);
        }

        let target = limit.before_compression(partition.compression_ratio).bytes;
        turn.count_split();
        partition.split(batch, target, &turn.attempt_context());
    }
}

/// Whether the producer may split a batch of its own accord, which requires that no broker can have
/// written it.
///
/// Suppose that 60..=69 got no response from the former leader, and that the link to the new leader
/// allows only half of its size. The new leader may have replicated the batch, and recognises a
/// duplicate only by the exact range of its sequence numbers. It would refuse the piece 60..=64,
/// and records that are in the log would fail. So such a batch keeps its size, even beyond the
/// limit. The same holds for a batch with sequence numbers for a former topic, because it needs
/// them again if the metadata returns to that topic.
fn is_safe_to_split(batch: &ProducerBatch) -> bool {
    batch.can_split() && !batch.completion().maybe_written() && batch.former_sequences.is_empty()
}

fn take_queued_batch(
    partition: &mut PartitionState,
    room: Room,
    limit: BatchLimit,
    turn: &SenderTurn<'_>,
) -> Result<ProducerBatch, NoBatch> {
    // With compression, only a job takes queued batches.
    if turn.settings.compression != Compression::None {
        return Err(NoBatch::NothingToSend);
    }

    match partition.queue.take_within(room, limit, partition.is_failing, turn.pool(), turn.now) {
        Some(open) => {
            let order = partition.next_order(open.builder.record_count());
            Ok(ProducerBatch::new(open, order))
        }
        None if partition.queue.oldest().is_some() => Err(NoBatch::NoRoom),
        None => Err(NoBatch::NothingToSend),
    }
}

/// Gives a batch its sequence numbers unless it has some, and writes its header. If that fails, it
/// fails the records and returns `None`.
fn seal(
    partition: &mut PartitionState,
    mut batch: ProducerBatch,
    turn: &SenderTurn<'_>,
) -> Option<DrainedBatch> {
    if let Some(identity) = turn.state.identity() {
        partition.sequence.assign(&mut batch, identity);
    }

    match batch.seal(turn.pool(), turn.state.is_transactional()) {
        Ok(bytes) => Some(DrainedBatch { queue: partition.queue.id, batch, bytes }),
        Err(error) => {
            // The batch has used up sequence numbers that the leader will never see, so the
            // sequence must learn of the gap.
            partition.sequence.fail(&batch, encoding_failure(&partition.queue, &error));
            None
        }
    }
}

/// The limits of a request that is being filled, and how much of them its batches have used.
struct RequestSpace {
    /// The size to which a single batch is cut.
    batch_limit: BatchLimit,
    /// The limit for the batches together with their overhead.
    body_limit: usize,
    /// The total size of batches beyond which the request takes no batch that has grown beyond
    /// batch.size.
    grown_limit: usize,
    batch_size: usize,
    batch_bytes: usize,
    /// The bytes for the topics and partitions of the batches.
    overhead_bytes: usize,
    /// The address of the last batch's topic name, which the queues of a topic share. `None` while
    /// the request is empty.
    last_topic: Option<usize>,
}

impl RequestSpace {
    /// Returns the space of an empty request to `node`, which leads the partitions `ids`.
    fn new(node: NodeId, ids: &[QueueId], partitions: &Partitions, turn: &SenderTurn<'_>) -> Self {
        let limits = turn.settings.limits;
        let batch_size = turn.settings.batch_size;
        let controller = turn.client.network.sizes(node);
        let batch_limit = limits.sent_batch(controller);
        let body_limit = controller.produce_sizes(limits.bounds).request;

        // Limit the request if it contains batches that have grown beyond batch.size. It may be as
        // large as the `SizeController` allows for one batch, or as large as the request that
        // Java's producer would send, whichever is more.
        let grown_limit = if batch_limit.bytes < body_limit {
            let java_request = count_full(ids, partitions).saturating_mul(batch_size);
            batch_limit.bytes.max(java_request)
        } else {
            usize::MAX
        };

        Self {
            batch_limit,
            body_limit,
            grown_limit,
            batch_size,
            batch_bytes: 0,
            overhead_bytes: 0,
            last_topic: None,
        }
    }

    /// The room for a batch of `topic`. The first batch always fits, or a batch above the limit
    /// could never be sent.
    fn room_for(&self, topic: &Arc<str>) -> Room {
        if self.last_topic.is_none() {
            return Room::UNLIMITED;
        }

        let used = self.batch_bytes + self.overhead_bytes + self.overhead_for(topic);
        Room {
            bytes: self.body_limit.saturating_sub(used),
            grown_bytes: self.grown_limit.saturating_sub(self.batch_bytes).max(self.batch_size),
        }
    }

    fn add(&mut self, topic: &Arc<str>, bytes: usize) {
        self.batch_bytes += bytes;
        self.overhead_bytes += self.overhead_for(topic);
        self.last_topic = Some(Arc::as_ptr(topic).addr());
    }

    /// An upper bound for what a batch of `topic` adds besides its own bytes. A topic whose batches
    /// are not adjacent is counted again.
    fn overhead_for(&self, topic: &Arc<str>) -> usize {
        let is_same_topic = self.last_topic == Some(Arc::as_ptr(topic).addr());
        if is_same_topic { PARTITION_OVERHEAD } else { PARTITION_OVERHEAD + topic_overhead(topic) }
    }
}

/// The number of these partitions that probably have batch.size to send.
fn count_full(ids: &[QueueId], partitions: &Partitions) -> usize {
    let partitions = ids.iter().filter_map(|id| partitions.expected(*id));
    partitions
        .filter(|partition| partition.queue.is_full() || !partition.waiting.is_empty())
        .count()
}
