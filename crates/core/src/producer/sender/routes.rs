//! The leaders of the active partitions, and how batches and new records avoid former, unresponsive and slow ones.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use super::{InFlightProduce, ProducerTurn, Sender, expire_partition, take_out_of_request};
use crate::cluster::Cluster;
use crate::config::Acks;
use crate::metadata::RefreshReason;
use crate::network::{ConnectionState, NetworkClient, NodeId, RequestToken};
use crate::producer::buffer_pool::QueueId;
use crate::producer::partition_queue::PartitionQueue;
use crate::producer::partition_state::{PartitionState, Partitions};
use crate::producer::policy::Guarantee;
use crate::producer::produce_attempt::{AttemptContext, AttemptResult};
use crate::producer::producer_batch::ProducerBatch;
use crate::producer::producer_state::ProducerState;
use crate::producer::{BuiltInPartitioner, PartitionLoad, ProduceError};
use crate::time::Instant;
use crate::work;

/// The active partitions, grouped by leader.
#[derive(Debug, Default)]
pub(super) struct Routes {
    pub(super) nodes: BTreeMap<NodeId, NodeQueue>,
    pub(super) leaderless: Vec<QueueId>,
    /// The snapshot that the routes were computed from. Compared by pointer.
    pub(super) cluster: Option<Arc<Cluster>>,
    /// The number of active partitions that have a route. Partitions that became active since then are behind them in the list.
    routed: usize,
    /// Whether to compute all routes again, because a batch may have another leader.
    pub(super) are_stale: bool,
    /// Grows with each change of the routes.
    pub(super) version: u64,
}

/// The active partitions of a node.
#[derive(Debug, Default)]
pub(super) struct NodeQueue {
    pub(super) partitions: Vec<QueueId>,
    /// The partition at which the next drain starts (behaviour accumulator_24).
    pub(super) next: usize,
    /// The partition at which the next compressions start.
    pub(super) next_compressed: usize,
    /// The number of compression jobs in progress.
    pub(super) compression_jobs: usize,
    /// Whether the node's next request is its first one in a TV2 transaction. Each request with a new partition costs the broker a
    /// request to the coordinator, so the first one collects as many partitions as possible (behaviour transactions_26).
    pub(super) awaits_first_request: bool,
    /// When batches were last available for the node, and when it last accepted requests.
    pub(super) ready_at: Option<Instant>,
    pub(super) drained_at: Option<Instant>,
}

impl Routes {
    /// Removes the routes of partitions that are no longer active.
    pub(super) fn remove(&mut self, mut retired: Vec<QueueId>) {
        if retired.is_empty() {
            return;
        }
        retired.sort_unstable();
        self.retain(|id| retired.binary_search(id).is_err());
    }

    fn retain(&mut self, keep: impl Fn(&QueueId) -> bool) {
        self.version += 1;
        self.routed = 0;
        for ids in self.nodes.values_mut().map(|queue| &mut queue.partitions).chain([&mut self.leaderless]) {
            ids.retain(&keep);
            self.routed += ids.len();
        }
    }

    /// Panics unless each active partition has exactly one route, which leads to its leader.
    pub(super) fn check_invariants(&self, active: &[QueueId], partitions: &Partitions) {
        let with_leader = self.nodes.iter().map(|(node, queue)| (Some(*node), &queue.partitions));
        let mut unrouted: BTreeSet<QueueId> = active.iter().copied().collect();
        assert_eq!((unrouted.len(), self.routed), (active.len(), active.len()), "the active partitions");
        for (node, ids) in with_leader.chain([(None, &self.leaderless)]) {
            for id in ids {
                assert!(unrouted.remove(id), "{id:?} has a route, but is not active or has another one");
                assert_eq!(
                    partitions.get(*id).map(|partition| partition.leader),
                    Some(node),
                    "the leader of {id:?}"
                );
            }
        }
        assert!(unrouted.is_empty(), "active partitions without a route: {unrouted:?}");
    }
}

impl Sender {
    /// Finds the leaders of partitions that have become active, or of all active partitions if the metadata has changed (behaviour field_12).
    pub(super) fn route(&mut self, turn: &mut ProducerTurn<'_>) {
        self.end_sequences_of_former_cluster(turn);
        let metadata = &turn.client.metadata;
        let changed =
            self.routes.cluster.as_ref().is_none_or(|routed| !Arc::ptr_eq(routed, metadata.cluster()));
        if changed || self.routes.are_stale {
            let cluster = metadata.cluster();
            self.routes.cluster = Some(Arc::clone(cluster));
            self.routes.are_stale = false;
            self.routes.retain(|_| false);
            self.add_routes(cluster, turn.state);
            self.routes
                .nodes
                .retain(|node, queue| !queue.partitions.is_empty() || cluster.node(*node).is_some());
            if changed {
                self.take_back_moved(turn);
            }
        } else if self.routes.routed < self.active.len() {
            self.add_routes(metadata.cluster(), turn.state);
        }
        if self.routes.leaderless.is_empty() {
            return;
        }
        self.fail_deleted_partitions(turn);
        let metadata = &mut turn.client.metadata;
        if changed {
            for partition in self.routes.leaderless.iter().filter_map(|id| self.partitions.expected(*id)) {
                // The request may create the topic. A partition stays active for a while after its last record, and must not bring a
                // deleted topic back then (behaviour metadata_65).
                if partition.has_pending_records()
                    && metadata.cluster().topic(&partition.queue.topic).is_none()
                {
                    metadata.add_topic(&partition.queue.topic, turn.now);
                }
            }
        }
        // Do not request again while a refresh is pending: the response to the first request would then be treated as outdated.
        if !metadata.update_requested() {
            metadata.request_update(RefreshReason::UnknownLeader);
        }
    }

    /// If the client has changed its cluster since the routes were computed, makes all batches wait for the new producer id. A
    /// transactional producer has no new id, because only its coordinator could give it one.
    fn end_sequences_of_former_cluster(&mut self, turn: &mut ProducerTurn<'_>) {
        let Some(former) = self.routes.cluster.as_ref().and_then(|cluster| cluster.expected_id()) else {
            return;
        };
        let policy = self.settings.policy;
        if turn.client.metadata.cluster().expected_id() == Some(former)
            || policy.guarantee != Guarantee::Idempotent
        {
            return;
        }
        let mut context = self.settings.attempt_context(&self.accumulator, turn);
        for partition in self.partitions.iter_mut() {
            take_back(
                partition,
                &mut self.in_flight,
                "the cluster was replaced",
                self.settings.request_timeout,
                &mut context,
            );
            partition.sequence.change_cluster(&mut partition.waiting, policy);
        }
    }

    /// Fails the records for partitions that no longer exist because their topic was recreated. Waiting cannot help them
    /// (behaviour metadata_72).
    ///
    /// With the same id, a missing partition means outdated metadata, because a topic never loses partitions. A batch in flight fails only
    /// after its attempt has ended, because the former topic may still acknowledge it.
    fn fail_deleted_partitions(&mut self, turn: &mut ProducerTurn<'_>) {
        let metadata = &turn.client.metadata;
        for id in &self.routes.leaderless {
            let Some(partition) = self.partitions.expected_mut(*id) else { continue };
            let Some(topic) = metadata.cluster().topic(&partition.queue.topic) else { continue };
            if topic.partition(partition.queue.partition).is_none()
                && topic.id != partition.topic_id
                && metadata.is_topic_id_confirmed(&topic.name)
            {
                let error = |queue: &PartitionQueue, _| ProduceError::PartitionDeleted {
                    topic: Arc::clone(&queue.topic),
                    partition: queue.partition,
                    count: topic.partitions.len(),
                };
                expire_partition(partition, self.accumulator.pool(), error, Duration::ZERO, turn.now);
                partition.resolve(self.settings.policy, turn.state);
            }
        }
    }

    /// Adds the routes of the active partitions that have none.
    fn add_routes(&mut self, cluster: &Cluster, state: &mut ProducerState) {
        let Self { routes, partitions, active, settings, .. } = self;
        let new = &active[std::mem::replace(&mut routes.routed, active.len())..];
        routes.version += 1;
        work::count(new.len());
        for id in new {
            let Some(partition) = partitions.expected_mut(*id) else { continue };
            let topic = cluster.topic(&partition.queue.topic);
            let info = topic.and_then(|topic| topic.partition(partition.queue.partition));
            // If a recreated topic no longer has this partition, the partition keeps the old topic id.
            if let (Some(topic), Some(_)) = (topic, info) {
                partition.set_topic_id(topic.id, settings.policy);
            }
            partition.leader = info.and_then(|info| info.leader);
            partition.leader_epoch = info.and_then(|info| info.leader_epoch);
            partition.resolve(settings.policy, state);
            match partition.leader {
                Some(node) => routes.nodes.entry(node).or_default().partitions.push(*id),
                None => routes.leaderless.push(*id),
            }
        }
    }
}

impl Sender {
    /// Takes back the batches in flight to former leaders: for each partition all of them or none.
    ///
    /// Kafka's clients wait for request.timeout.ms if a broker's host dies. With idempotence it is safe to send the batches to the new leader
    /// immediately, whatever the former leader does:
    ///
    /// * The batch keeps its producer id, epoch, sequence numbers and bytes. If the new leader has already replicated it, it reports a
    ///   duplicate. Otherwise it writes the batch.
    /// * The producer ignores later responses of the former leader. If the former leader has acknowledged the batch with acks=all, the new
    ///   leader has it. If the former leader does not yet know that it was replaced, it will truncate what it writes.
    /// * The former leader may become leader again and only then read the request from its socket. By then it has the new leader's log,
    ///   recognises the sequence numbers, and does not write the batch twice.
    /// * The order is kept: leaders accept sequence numbers only in order, and the producer takes back all batches in flight at once. It then
    ///   sends the first one alone until it is acknowledged.
    /// * A former leader that reports itself with a newer epoch may be mistaken for the new one. It lacks batches and reports a gap. The
    ///   producer believes this only if other brokers confirm the leader (`PartitionSequence::is_leader_confirmed`).
    /// * The producer epoch is increased only if no batch has an unknown result ([`PartitionState::resolve`]). Batches that were taken back
    ///   have an unknown result until the new leader has responded.
    ///
    /// Without idempotence both brokers may write the batch, so this requires `milena.take.back.duplicates`.
    fn take_back_moved(&mut self, turn: &mut ProducerTurn<'_>) {
        if !self.settings.policy.resends_to_new_leader() || turn.state.settings.accepts_late_batches {
            return;
        }
        let mut context = self.settings.attempt_context(&self.accumulator, turn);
        let (mut partitions, mut batches) = (0, 0);
        work::count(self.active.len());
        for id in &self.active {
            let Some(partition) = self.partitions.expected_mut(*id) else { continue };
            if !partition.has_moved() || !may_take_back(partition, self.settings.policy.retries) {
                continue;
            }
            partitions += 1;
            batches += partition.in_flight.len();
            take_back(
                partition,
                &mut self.in_flight,
                "the partition has a new leader",
                self.settings.request_timeout,
                &mut context,
            );
        }
        if batches > 0 {
            tracing::debug!(
                partitions,
                batches,
                "leaders changed: resending in-flight batches to the new leaders"
            );
        }
    }

    /// Checks whether an unresponsive broker responds again. It gets no new batches. If a request is still in flight, its response serves as
    /// the test. Otherwise we open a new connection, because the broker's host may have forgotten the old one.
    ///
    /// With acks=0 the connection stays: its socket may still have batches, which those on a new one would overtake (behaviour unhealthy_62).
    pub(super) fn probe(&mut self, node: NodeId, network: &mut NetworkClient, now: Instant) {
        let mut requests = self.in_flight.values().filter(|request| request.node == node);
        let is_unused = self.settings.acks != Acks::None && requests.all(|request| request.batches == 0);
        if is_unused && network.state(node) == ConnectionState::Ready {
            self.wake_at = self.wake_at.min(network.abandon(node, now));
        }
        if !network.ready(node, now) {
            self.wake_at = self.wake_at.min(network.poll_delay(node, now));
        }
    }
}

/// Ends the attempts of all batches in flight, as if they had no response. Their real responses are then ignored.
fn take_back(
    partition: &mut PartitionState,
    requests: &mut BTreeMap<RequestToken, InFlightProduce>,
    cause: &str,
    request_timeout: Duration,
    context: &mut AttemptContext<'_>,
) {
    let result = AttemptResult::NoResponse { cause: cause.into(), is_request_oversized: false };
    while let Some(mut sent) = partition.in_flight.pop_front() {
        work::count(1);
        take_out_of_request(requests, sent.token);
        sent.batch.early_attempts.begin(context.now + request_timeout);
        partition.end_attempt(sent, &result, context);
    }
}

/// Whether the batches in flight may be resent to a new leader without waiting for the old one. That needs a higher leader epoch, because
/// otherwise the metadata may just be outdated.
fn may_take_back(partition: &PartitionState, retries: u32) -> bool {
    partition.in_flight.iter().all(|in_flight| {
        let batch = &in_flight.batch;
        batch.attempted_epoch.is_some()
            && partition.leader_epoch > batch.attempted_epoch
            && batch.attempts <= retries
    })
}

/// The active partitions whose records cannot be sent.
#[derive(Debug, Default)]
pub(super) struct UnavailablePartitions {
    /// The reason for each partition.
    partitions: BTreeMap<QueueId, Arc<str>>,
    /// The inputs of `partitions`: the version of the routes, and the number of changes of responsiveness.
    as_of: (u64, u64),
}

impl Sender {
    /// Limits the memory of the partitions whose leader is unresponsive or missing, so that the others keep their rate (behaviour unhealthy_37).
    pub(super) fn limit_unavailable_memory(&mut self, network: &NetworkClient) {
        if !network.has_unresponsive_node()
            && self.routes.leaderless.is_empty()
            && self.unavailable_partitions.partitions.is_empty()
        {
            return;
        }
        let as_of = (self.routes.version, network.responsiveness_changes());
        if self.unavailable_partitions.as_of != as_of {
            self.unavailable_partitions =
                UnavailablePartitions { partitions: self.find_unavailable(network), as_of };
            self.accumulator.pool().set_unavailable(&self.unavailable_partitions.partitions);
        }
    }

    /// The partitions whose records cannot be sent, each with the reason.
    fn find_unavailable(&self, network: &NetworkClient) -> BTreeMap<QueueId, Arc<str>> {
        let why = |partition: &PartitionState| match partition.leader {
            Some(leader) if network.is_unresponsive(leader) => {
                Some(format!("broker {leader} ({}) does not answer", network.address(leader)))
            }
            Some(_) => None,
            None => {
                let (topic, partition) = (&partition.queue.topic, partition.queue.partition);
                Some(format!("partition {partition} of topic {topic} has no leader"))
            }
        };
        work::count(self.active.len());
        let active = self.active.iter().filter_map(|id| Some((*id, self.partitions.expected(*id)?)));
        active.filter_map(|(id, partition)| Some((id, why(partition)?.into()))).collect()
    }
}

/// The minimum time between two measurements, because each one takes the lock of every active partition.
const INTERVAL: Duration = Duration::from_millis(10);

/// With many partitions, the interval is this time for each of them. Measuring then takes about 1 % of the driver's time.
const INTERVAL_PER_PARTITION: Duration = Duration::from_micros(50);

/// The last values that the partitioners got.
#[derive(Debug, Default)]
pub(super) struct PartitionerLoad {
    /// partitioner.adaptive.partitioning.enable.
    is_adaptive: bool,
    /// The topics whose partitioners currently have weights.
    topics: BTreeSet<Arc<str>>,
    /// The number of changes of responsiveness at the last update.
    as_of: u64,
    next_at: Instant,
}

impl PartitionerLoad {
    pub(super) fn new(is_adaptive: bool) -> Self {
        Self { is_adaptive, ..Self::default() }
    }
}

/// The queue length of each partition, for the partitioner (KIP-794, `RecordAccumulator.updatePartitionLoadStats`).
impl Sender {
    /// Gives the partitioners the queue lengths in batches, and excludes nodes that are unresponsive or accept no requests (behaviour
    /// unhealthy_38).
    pub(super) fn update_load(&mut self, network: &NetworkClient, now: Instant) {
        let has_unresponsive_node = network.has_unresponsive_node();
        let nothing_to_do = !has_unresponsive_node && (!self.load.is_adaptive || self.active.is_empty());
        // Update immediately when a broker becomes unresponsive. A record that is placed on an unresponsive leader stays there.
        let changes = network.responsiveness_changes();
        let is_due = now >= self.load.next_at || self.load.as_of != changes;
        if !is_due || (nothing_to_do && self.load.topics.is_empty()) {
            return;
        }
        let partitions = u32::try_from(self.active.len()).unwrap_or(u32::MAX);
        self.load.next_at = now + INTERVAL.max(INTERVAL_PER_PARTITION * partitions);
        self.load.as_of = changes;
        let Some(cluster) = self.routes.cluster.clone() else { return };
        let lengths = self.queue_lengths(has_unresponsive_node);
        let mut loaded = BTreeSet::new();
        for (name, lengths) in &lengths {
            let Some(topic) = cluster.topic(name) else { continue };
            let usable = topic.available.iter().filter(|id| {
                let leader = topic.partition(**id).and_then(|partition| partition.leader);
                leader.is_none_or(|leader| !network.is_unresponsive(leader) && self.takes_batches(leader))
            });
            // Without partitioner.adaptive.partitioning.enable all usable partitions are equal.
            let length = |id| lengths.get(id).copied().filter(|_| self.load.is_adaptive).unwrap_or(0);
            let queues: Vec<(i32, u64)> = usable.map(|id| (*id, length(id))).collect();
            let all = queues.len() == topic.available.len();
            let load = if all { PartitionLoad::new(&queues) } else { PartitionLoad::for_subset(&queues) };
            if let Some(partitioner) = self.partitioner(name) {
                if load.is_some() {
                    loaded.insert(Arc::clone(name));
                }
                partitioner.set_load(load);
                partitioner.leave_unusable(topic, |partition| queues.iter().any(|(id, _)| *id == partition));
            }
        }
        for name in self.load.topics.difference(&loaded).filter(|name| !lengths.contains_key(*name)) {
            if let Some(partitioner) = self.partitioner(name) {
                partitioner.set_load(None);
            }
        }
        self.load.topics = loaded;
    }

    /// The queue lengths of the topics whose partitioner is in use, or of all topics.
    fn queue_lengths(&self, of_all: bool) -> BTreeMap<Arc<str>, BTreeMap<i32, u64>> {
        let mut lengths: BTreeMap<Arc<str>, BTreeMap<i32, u64>> = BTreeMap::new();
        let active = self.active.iter().filter_map(|id| self.partitions.expected(*id));
        for partition in active.filter(|partition| of_all || partition.queue.partitioner.is_in_use()) {
            work::count(1);
            let waiting: usize = partition.waiting.iter().map(ProducerBatch::size).sum();
            let bytes = partition.queue.sizes().all + waiting;
            let batches = bytes / self.settings.batch_size.max(1);
            let of_topic = lengths.entry(Arc::clone(&partition.queue.topic)).or_default();
            of_topic.insert(partition.queue.partition, batches as u64);
        }
        lengths
    }

    fn partitioner(&self, topic: &str) -> Option<Arc<BuiltInPartitioner>> {
        self.accumulator.partitioner(topic)
    }

    /// Returns false if the node has had batches, but has not accepted them, for longer than partitioner.availability.timeout.ms.
    fn takes_batches(&self, node: NodeId) -> bool {
        let timeout = self.settings.availability_timeout;
        match self.routes.nodes.get(&node) {
            Some(NodeQueue { ready_at: Some(ready), drained_at: Some(drained), .. })
                if !timeout.is_zero() =>
            {
                *ready - *drained <= timeout
            }
            _ => true,
        }
    }
}
