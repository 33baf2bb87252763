//! Finds the batches that are ready, compresses them, and sends them.

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;
use foldhash::fast::FixedState;
use milena_protocol::messages::{PartitionProduceData, ProduceRequest, TopicProduceData};
use milena_protocol::records::{BATCH_HEADER_LEN, Compression};
use milena_protocol::{ApiKey, Message, VersionRange};

use super::{InFlightProduce, ProducerTurn, Sender, SentTopic, Settings};
use crate::config::Acks;
use crate::invariant::bug;
use crate::network::{ClientRequest, NetworkClient, NodeId};
use crate::producer::buffer_pool::QueueId;
use crate::producer::completion::Outcome;
use crate::producer::compression_job::BatchCompression;
use crate::producer::error::encoding_error_kind;
use crate::producer::partition_state::{BlockReason, PartitionState};
use crate::producer::producer_batch::ProducerBatch;
use crate::producer::producer_metrics::{record_request, traffic_of};
use crate::producer::size_limits::{BatchLimit, PARTITION_OVERHEAD, Room, topic_overhead};
use crate::producer::{CompressionJob, ProduceError, ProducerState};
use crate::time::Instant;
use crate::work;

/// The last version that identifies topics by name. Used while a topic's id is unknown (KIP-516).
const LAST_VERSION_WITH_NAMES: i16 = 12;

/// From this version, the leader adds the partition to the transaction (KIP-890).
const FIRST_VERSION_OF_TV2: i16 = 12;

/// A batch to send, with its bytes.
struct DrainedBatch {
    queue: QueueId,
    batch: ProducerBatch,
    bytes: Bytes,
}

/// Takes ready batches and sends them (Kafka: `RecordAccumulator.drainBatchesForOneNode`, `Sender.sendProduceRequest`).
impl Sender {
    /// Sends the ready batches to each node, as long as it accepts requests.
    pub(super) fn send_all(&mut self, turn: &mut ProducerTurn<'_>) {
        if self.settings.policy.is_idempotent() && turn.state.identity().is_none() {
            // Connect now, so that the first record does not have to wait for the connection after the producer id.
            self.connect_ready(turn);
            return;
        }
        let nodes: Vec<NodeId> = self.routes.nodes.keys().copied().collect();
        for node in nodes {
            self.send_to(node, turn);
        }
    }

    fn connect_ready(&mut self, turn: &mut ProducerTurn<'_>) {
        let (network, now) = (&mut turn.client.network, turn.now);
        let nodes: Vec<NodeId> = self.routes.nodes.keys().copied().collect();
        let urgency = self.urgency();
        for node in nodes {
            if self.is_ready(node, network, urgency, now) && !network.ready(node, now) {
                self.wake_at = self.wake_at.min(network.poll_delay(node, now));
            }
        }
    }

    fn send_to(&mut self, node: NodeId, turn: &mut ProducerTurn<'_>) {
        let (network, now) = (&mut turn.client.network, turn.now);
        self.note_availability(node, network.can_send(node, now), now);
        if network.is_unresponsive(node) {
            return self.probe(node, network, now);
        }
        while self.is_ready(node, &turn.client.network, self.urgency(), now) {
            let network = &mut turn.client.network;
            if !(network.ready(node, now) && network.can_send(node, now)) {
                self.wake_at = self.wake_at.min(network.poll_delay(node, now));
                return;
            }
            self.compress(node, turn);
            if self.awaits_compression(node, &turn.client.network) {
                return;
            }
            let drained = self.drain(node, turn);
            if drained.is_empty() || !self.send_request(node, drained, turn) {
                return;
            }
        }
    }

    /// Whether the next request waits for the batches that are still being compressed (behaviour accumulator_73).
    ///
    /// The jobs end one after the other. If each result were sent at once, a request would carry a single batch, and five batches in flight
    /// do not saturate a high-latency link. With acks=all, the leader would also wait for its followers once for each batch. So only an
    /// idle broker gets the first batch at once.
    fn awaits_compression(&self, node: NodeId, network: &NetworkClient) -> bool {
        let Some(queue) = self.routes.nodes.get(&node) else { return false };
        queue.compression_jobs > 0 && (queue.awaits_first_request || network.in_flight(node) > 0)
    }

    /// Records since when the node has had batches but has not accepted them, for partitioner.availability.timeout.ms.
    fn note_availability(&mut self, node: NodeId, can_send: bool, now: Instant) {
        let Some(queue) =
            self.routes.nodes.get_mut(&node).filter(|_| !self.settings.availability_timeout.is_zero())
        else {
            return;
        };
        let mut partitions = queue.partitions.iter().filter_map(|id| self.partitions.expected(*id));
        if can_send || queue.drained_at.is_none() {
            queue.drained_at = Some(now);
        }
        if partitions.any(|partition| !partition.waiting.is_empty() || partition.queue.oldest().is_some()) {
            queue.ready_at = Some(now);
        }
    }

    /// Takes one batch of each partition of the node, as far as its `SizeController` allows. Skips blocked partitions. The first batch is taken
    /// whatever its size. The next call starts with the next partition, or with the first one that had no space.
    fn drain(&mut self, node: NodeId, turn: &mut ProducerTurn<'_>) -> Vec<DrainedBatch> {
        let Some(queue) = self.routes.nodes.get(&node) else {
            bug!("broker {node} is ready, but has no partitions");
            return Vec::new();
        };
        let count = queue.partitions.len();
        let start = queue.next;
        let mut drained: Vec<DrainedBatch> = Vec::with_capacity(count);
        let (limits, controller) = (self.settings.limits, turn.client.network.sizes(node));
        let batch_limit = limits.sent_batch(controller);
        let body_limit = controller.produce_sizes(limits.bounds).request;
        // Limit the request if it contains batches that have grown beyond batch.size. It may be as large as the `SizeController` allows for
        // one batch, or as large as the request that Java's producer would send, whichever is more.
        let grown_limit = match batch_limit.bytes < body_limit {
            true => batch_limit
                .bytes
                .max(self.count_full(&queue.partitions).saturating_mul(self.settings.batch_size)),
            false => usize::MAX,
        };
        let (mut size, mut overhead) = (0, 0);
        let mut last_topic = None;
        let mut next = start + 1;
        work::count(count);
        for step in 0..count {
            let place = (start + step) % count;
            // Draining does not change the routes.
            let id = self.routes.nodes[&node].partitions[place];
            let Some(topic) = self.partitions.expected(id).map(|partition| &partition.queue.topic) else {
                continue;
            };
            let topic_address = Some(Arc::as_ptr(topic).addr());
            let added =
                PARTITION_OVERHEAD + if topic_address == last_topic { 0 } else { topic_overhead(topic) };
            let room = match drained.is_empty() {
                true => Room::UNLIMITED,
                false => Room {
                    bytes: body_limit.saturating_sub(size + overhead + added),
                    grown_bytes: grown_limit.saturating_sub(size).max(self.settings.batch_size),
                },
            };
            match self.drain_partition(id, room, batch_limit, turn) {
                Ok(Some((batch, bytes))) => {
                    (size, overhead, last_topic) = (size + bytes.len(), overhead + added, topic_address);
                    drained.push(DrainedBatch { queue: id, batch, bytes });
                }
                Ok(None) => {}
                Err(NoRoom) => {
                    next = place;
                    break;
                }
            }
        }
        if let Some(queue) = self.routes.nodes.get_mut(&node) {
            queue.next = next % count.max(1);
        }
        drained
    }

    /// The number of these partitions that probably have batch.size to send.
    fn count_full(&self, ids: &[QueueId]) -> usize {
        let partitions = ids.iter().filter_map(|id| self.partitions.expected(*id));
        partitions.filter(|partition| partition.queue.is_full() || !partition.waiting.is_empty()).count()
    }

    /// Takes the next batch of a partition and seals it, if it can be sent and fits.
    fn drain_partition(
        &mut self,
        id: QueueId,
        room: Room,
        limit: BatchLimit,
        turn: &mut ProducerTurn<'_>,
    ) -> Result<Option<(ProducerBatch, Bytes)>, NoRoom> {
        let Self { settings, accumulator, .. } = self;
        let Some(partition) = self.partitions.expected_mut(id) else { return Ok(None) };
        if partition.blocked(settings.policy, turn.now).is_some() {
            return Ok(None);
        }
        let mut batch = match partition.next_waiting() {
            // A batch can exceed the limit of its link if it has compressed less than expected, or if its partition has moved to another
            // broker. It keeps its size unless brokers have refused all its attempts: a copy without a response may still be written.
            Some((place, first))
                if first.size() > limit.bytes
                    && first.can_split()
                    && !first.completion().maybe_written()
                    && first.former_sequences.is_empty() =>
            {
                let target = limit.before_compression(partition.compression_ratio).bytes;
                if let Some(batch) = partition.waiting.remove(place) {
                    self.split(id, batch, target, turn);
                }
                return self.drain_partition(id, room, limit, turn);
            }
            Some((_, first)) if !room.fits(first.size(), first.records) => return Err(NoRoom),
            Some((place, _)) => match partition.waiting.remove(place) {
                Some(first) => first,
                None => {
                    bug!("{:?} has lost its next batch", partition.queue);
                    return Ok(None);
                }
            },
            // Queued batches must be compressed first.
            None if settings.compression != Compression::None => return Ok(None),
            None => match partition.queue.take_within(
                room,
                limit,
                partition.is_failing,
                accumulator.pool(),
                turn.now,
            ) {
                Some(open) => {
                    let order = partition.next_order(open.builder.record_count());
                    ProducerBatch::new(open, order)
                }
                None if partition.queue.oldest().is_some() => return Err(NoRoom),
                None => return Ok(None),
            },
        };
        if let Some(identity) = turn.state.identity() {
            partition.sequence.assign(&mut batch, identity);
        }
        match batch.seal(accumulator.pool(), turn.state.is_transactional()) {
            Ok(bytes) => Ok(Some((batch, bytes))),
            Err(error) => {
                partition.sequence.mark_unresolved(&batch);
                let (topic, partition) = (Arc::clone(&partition.queue.topic), partition.queue.partition);
                let (cause, kind) = (error.to_string().into(), encoding_error_kind(&error));
                let error = ProduceError::Encoding { topic, partition, cause, kind };
                batch.complete(Outcome::Failed(error));
                Ok(None)
            }
        }
    }

    /// Sends the request. Returns false if the node does not accept it.
    fn send_request(
        &mut self,
        node: NodeId,
        drained: Vec<DrainedBatch>,
        turn: &mut ProducerTurn<'_>,
    ) -> bool {
        let (mut request, mut versions, topics) = self.produce_request(&drained);
        if turn.state.is_transactional() {
            let ProducerState { settings, transaction, .. } = &mut *turn.state;
            request.transactional_id = Some(settings.transactional_id.to_string());
            match settings.is_v2 {
                true => versions.min = FIRST_VERSION_OF_TV2,
                false => versions.max = FIRST_VERSION_OF_TV2 - 1,
            }
            transaction.started_at.get_or_insert(turn.now);
            transaction.leaders.insert(node);
        }
        let version =
            turn.client.network.api_versions(node).and_then(|known| known.latest(ApiKey::Produce, versions));
        let has_names = version.is_some_and(|version| version <= LAST_VERSION_WITH_NAMES);
        let request = ClientRequest {
            versions,
            expects_response: self.settings.acks != Acks::None,
            // A repeated request is harmless: the broker ignores batches whose sequence numbers it already has.
            may_repeat: self.settings.policy.is_idempotent() && !turn.state.settings.accepts_late_batches,
            ..ClientRequest::new(request, self.settings.request_timeout)
        };
        let sent = turn.client.send(node, request, turn.now).ok();
        if sent.is_some() {
            record_request(
                drained.iter().map(|drained| &drained.batch),
                &mut turn.client.network.metrics().lock(),
            );
            for DrainedBatch { batch, .. } in &drained {
                turn.client.network.metrics().observe(node, traffic_of(batch, turn.now));
            }
        }
        let batches = drained.len();
        for DrainedBatch { queue, batch, .. } in drained {
            let Some(partition) = self.partitions.expected_mut(queue) else { continue };
            let Some(token) = sent else {
                partition.requeue(batch);
                continue;
            };
            partition.sequence.was_sent_by_name |= has_names;
            partition.begin_attempt(batch, token, node, turn.now);
        }
        if let Some(token) = sent {
            self.in_flight.insert(token, InFlightProduce { node, topics, batches });
        }
        sent.is_some()
    }

    fn produce_request(&self, drained: &[DrainedBatch]) -> (ProduceRequest, VersionRange, Vec<SentTopic>) {
        let mut topics: Vec<TopicProduceData> = Vec::new();
        let mut sent: Vec<SentTopic> = Vec::new();
        let mut places: HashMap<&str, usize, FixedState> = HashMap::default();
        let mut versions = ProduceRequest::VERSIONS;
        for DrainedBatch { queue: id, bytes, .. } in drained {
            let Some(PartitionState { queue, topic_id, .. }) = self.partitions.expected(*id) else {
                continue;
            };
            if topic_id.is_zero() {
                versions.max = versions.max.min(LAST_VERSION_WITH_NAMES);
            }
            let data = PartitionProduceData { index: queue.partition, records: Some(bytes.clone()) };
            let place = *places.entry(&queue.topic).or_insert(topics.len());
            if place == topics.len() {
                let (name, topic_id) = (queue.topic.to_string(), *topic_id);
                topics.push(TopicProduceData { name, topic_id, partition_data: Vec::new() });
                sent.push(SentTopic { name: Arc::clone(&queue.topic), id: topic_id, partitions: Vec::new() });
            }
            topics[place].partition_data.push(data);
            sent[place].partitions.push((queue.partition, *id));
        }
        for topic in &mut sent {
            // The partitions are mostly sorted already, which a stable sort can use.
            topic.partitions.sort();
        }
        let request = ProduceRequest {
            transactional_id: None,
            acks: self.settings.acks.to_wire(),
            timeout_ms: i32::try_from(self.settings.replication_timeout.as_millis()).unwrap_or(i32::MAX),
            topic_data: topics,
        };
        (request, versions, sent)
    }
}

/// The request does not have enough space for the batch.
struct NoRoom;

/// The size at which a batch is sent before linger.ms has passed: batch.size for an idle node, and twice as much for each request in
/// flight.
///
/// The cost depends on the number of requests rather than their size. So the busier the broker is, the larger the batches become.
fn ready_size(batch_size: usize, in_flight: usize) -> usize {
    let doublings = u32::try_from(in_flight).unwrap_or(u32::MAX).min(usize::BITS / 2);
    batch_size.saturating_mul(1 << doublings)
}

/// Whether to send all batches now, whatever their size and age.
#[derive(Clone, Copy, Debug)]
struct DrainUrgency(bool);

/// Decides which nodes have batches to send now (Kafka: `RecordAccumulator.ready`).
impl Sender {
    /// True if a caller waits for memory, a flush or a commit, or the producer is closing.
    fn urgency(&self) -> DrainUrgency {
        let accumulator = &self.accumulator;
        DrainUrgency(
            self.is_draining
                || self.is_committing
                || accumulator.is_flushing()
                || accumulator.pool().has_waiters(),
        )
    }

    /// Whether the node has a batch to send now. If not, sets `wake_at` to the time when it will have one.
    fn is_ready(
        &mut self,
        node: NodeId,
        network: &NetworkClient,
        urgency: DrainUrgency,
        now: Instant,
    ) -> bool {
        let (settings, mut wake_at) = (self.settings, self.wake_at);
        let in_flight = network.in_flight(node);
        let queue = self.routes.nodes.get(&node);
        // If the node accepts no requests, new records do not have to wake the Sender. The next response will.
        let enough = match in_flight < network.in_flight_limit() {
            true if queue.is_some_and(|queue| queue.awaits_first_request) => settings.max_request_size / 2,
            true => ready_size(settings.batch_size, in_flight)
                .min(settings.max_request_size / 2)
                .min(settings.limits.sent_batch(network.sizes(node)).bytes),
            false => usize::MAX,
        };
        let mut ready = false;
        let ids = queue.map_or(&[][..], |queue| &queue.partitions);
        for partition in ids.iter().filter_map(|id| self.partitions.expected(*id)) {
            work::count(1);
            match partition.blocked(settings.policy, now) {
                Some(BlockReason::UntilEvent) => {}
                Some(BlockReason::Until(at)) => wake_at = wake_at.min(at),
                None => match ready_at(partition, &settings, enough, urgency, now) {
                    Some(at) if at <= now => {
                        ready = true;
                        break;
                    }
                    Some(at) => wake_at = wake_at.min(at),
                    // A new batch does not wake the Sender. Check again when its linger time may end.
                    None if !settings.linger.is_zero() => wake_at = wake_at.min(now + settings.linger),
                    None => {}
                },
            }
        }
        self.wake_at = wake_at;
        ready
    }
}

/// When the partition's first batch must be sent. `None` if there is none. Also sets the size at which the queue wakes the Sender.
fn ready_at(
    partition: &PartitionState,
    settings: &Settings,
    enough: usize,
    DrainUrgency(urgency): DrainUrgency,
    now: Instant,
) -> Option<Instant> {
    if !partition.waiting.is_empty() {
        return Some(now);
    }
    if partition.compressing {
        return Some(Instant::FAR_FUTURE);
    }
    partition.queue.set_wake_size(enough.max(BATCH_HEADER_LEN + 1));
    let lingers_until = partition.queue.oldest()? + settings.linger;
    if urgency || lingers_until <= now {
        return Some(now);
    }
    // Take the lock only if the queue reports a full batch.
    if partition.queue.is_full() {
        let sizes = partition.queue.sizes();
        if sizes.closed || sizes.first >= enough {
            return Some(now);
        }
    }
    Some(lingers_until)
}

/// The size of a group in bytes. A new job starts when it is reached.
const COMPRESSION_GROUP_BYTES: usize = 128 << 10;

/// The maximum number of jobs per node at the same time, enough to use 8 processors. Meanwhile new records stay in their queues.
const JOBS_MAX: usize = 8;

/// A safety margin for the estimated compression ratio. The next batch may compress less well than the last one. If it then exceeds its
/// limit, it is split and compressed again.
const RATIO_MARGIN: f64 = 0.85;

/// Compresses batches on other threads before they are sent. Batches are grouped, because each finished job wakes the driver.
impl Sender {
    /// Starts to compress a batch of each partition of the node, up to the maximum number of jobs.
    pub(super) fn compress(&mut self, node: NodeId, turn: &mut ProducerTurn<'_>) {
        let Self { settings, routes, partitions, accumulator, .. } = self;
        let Some(queue) = routes.nodes.get_mut(&node) else {
            return bug!("broker {node} is ready, but has no partitions");
        };
        if settings.compression == Compression::None {
            return;
        }
        let limit = settings.limits.sent_batch(turn.client.network.sizes(node));
        let mut job = CompressionJob::new(node);
        for _ in 0..queue.partitions.len() {
            if queue.compression_jobs == JOBS_MAX {
                return;
            }
            work::count(1);
            let place = queue.next_compressed % queue.partitions.len();
            queue.next_compressed = place + 1;
            let id = queue.partitions[place];
            let Some(partition) = partitions.expected_mut(id) else { continue };
            let is_ahead = partition.compressing || !partition.waiting.is_empty();
            let is_blocked = partition.blocked(settings.policy, turn.now).is_some();
            if is_ahead || is_blocked || partition.queue.oldest().is_none() {
                continue;
            }
            let limit = limit.before_compression(partition.compression_ratio);
            let Some(batch) = partition.queue.take_within(
                Room::UNLIMITED,
                limit,
                partition.is_failing,
                accumulator.pool(),
                turn.now,
            ) else {
                continue;
            };
            partition.compressing = true;
            job.push(BatchCompression::new(id, batch, settings.compression, settings.compression_level));
            if job.bytes >= COMPRESSION_GROUP_BYTES {
                queue.compression_jobs += 1;
                turn.client.run(Box::new(std::mem::replace(&mut job, CompressionJob::new(node))));
            }
        }
        if !job.batches.is_empty() {
            queue.compression_jobs += 1;
            turn.client.run(Box::new(job));
        }
    }

    /// Takes compressed batches back.
    pub(super) fn handle_compressed(&mut self, job: CompressionJob) {
        if let Some(queue) = self.routes.nodes.get_mut(&job.node) {
            queue.compression_jobs = queue.compression_jobs.saturating_sub(1);
        }
        for batch in job.batches {
            self.handle_compressed_batch(batch);
        }
    }

    fn handle_compressed_batch(&mut self, batch: BatchCompression) {
        let index = batch.queue;
        let (completer, appended_at, result) = batch.finish();
        let Some(partition) = self.partitions.expected_mut(index) else { return };
        partition.compressing = false;
        match result {
            Ok((batch, memory)) => {
                // Expiry skips a batch that is being compressed, so its deadline is checked again here.
                self.next_expiry = self.next_expiry.min(appended_at.last + self.settings.delivery_timeout);
                let ratio = completer.sizes.batch as f64 / batch.len() as f64;
                partition.compression_ratio = (ratio * RATIO_MARGIN).max(1.0);
                let order = partition.next_order(batch.record_count());
                let batch = ProducerBatch::unsealed(completer, batch, memory, appended_at, order);
                partition.waiting.push_back(batch);
            }
            Err(error) => {
                let (topic, id) = (Arc::clone(&partition.queue.topic), partition.queue.partition);
                let (cause, kind) = (error.to_string().into(), encoding_error_kind(&error));
                let error = ProduceError::Encoding { topic, partition: id, cause, kind };
                completer.complete(Outcome::Failed(error));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::ready_size;

    #[test]
    fn busy_broker_gets_larger_batches() {
        assert_eq!([0, 1, 2, 4].map(|n| ready_size(16 << 10, n)), [16 << 10, 32 << 10, 64 << 10, 256 << 10]);
        assert_eq!(ready_size(0, 5), 0);
        assert_eq!(ready_size(usize::MAX, 5), usize::MAX);
    }
}
