//! Decides whether a node has a batch that must be sent now (Kafka: `RecordAccumulator.ready`).
//!
//! One ready batch is enough for a request, which then takes the batches of the node's other
//! partitions along, however young they are.

use std::time::Duration;

use milena_protocol::records::BATCH_HEADER_LEN;

use super::routes::NodeQueue;
use super::turn::{SenderTurn, WakeTime};
use crate::network::NodeId;
use crate::producer::partition_queue::PartitionQueue;
use crate::producer::partition_state::{BlockReason, PartitionState, Partitions};
use crate::producer::policy::Policy;
use crate::time::Instant;
use crate::work;

/// Whether a partition has a batch that must be sent now, and otherwise what it waits for.
enum Readiness {
    Ready,
    /// The partition may become ready at this time, without any event.
    CheckAt(Instant),
    /// Only an event that causes a turn can make it ready, such as a response or the end of a
    /// compression job.
    AwaitsEvent,
}

/// What makes a batch for one node ready at this moment. It changes with each request that is sent.
pub(super) struct ReadinessRule {
    /// Whether every batch is ready whatever its size and age, unless its partition is blocked.
    is_urgent: bool,
    /// The size at which a batch is sent before linger.ms has passed.
    ready_size: usize,
    /// Whether the node has a request in flight, or one whose batches are being compressed.
    is_busy: bool,
    linger: Duration,
    /// No linger time ends before this time. See [`paced_until`].
    paced_until: Instant,
    policy: Policy,
    now: Instant,
}

impl ReadinessRule {
    pub(super) fn new(
        node: NodeId,
        queue: &NodeQueue,
        is_urgent: bool,
        turn: &SenderTurn<'_>,
    ) -> Self {
        Self {
            is_urgent,
            ready_size: ready_size_for(node, queue, turn),
            is_busy: turn.client.network.in_flight(node) > 0
                || queue.compression.has_running_jobs(),
            linger: turn.settings.linger,
            paced_until: paced_until(node, queue, turn),
            policy: turn.settings.policy,
            now: turn.now,
        }
    }

    /// Whether the node has a batch to send now. If not, `wake` gets the time when it may have one.
    pub(super) fn has_ready_batch(
        &self,
        queue: &NodeQueue,
        partitions: &Partitions,
        wake: &mut WakeTime,
    ) -> bool {
        for id in &queue.partitions {
            let Some(partition) = partitions.expected(*id) else { continue };
            work::count(1);
            match self.check_partition(partition) {
                Readiness::Ready => return true,
                Readiness::CheckAt(at) => wake.no_later_than(at),
                Readiness::AwaitsEvent => {}
            }
        }
        false
    }

    /// Whether a batch that is still queued is ready in its own right, and would not merely be
    /// taken along by a request.
    pub(super) fn has_ready_queued_batch(
        &self,
        queue: &NodeQueue,
        partitions: &Partitions,
    ) -> bool {
        for id in &queue.partitions {
            let Some(partition) = partitions.expected(*id) else { continue };
            work::count(1);
            if partition.waiting.is_empty()
                && matches!(self.check_partition(partition), Readiness::Ready)
            {
                return true;
            }
        }
        false
    }

    fn check_partition(&self, partition: &PartitionState) -> Readiness {
        match partition.blocked(self.policy, self.now) {
            Some(BlockReason::UntilEvent) => return Readiness::AwaitsEvent,
            Some(BlockReason::Until(at)) => return Readiness::CheckAt(at),
            None => {}
        }

        // A waiting batch takes no more records, so it has no reason to linger.
        if !partition.waiting.is_empty() {
            return Readiness::Ready;
        }
        if partition.compressing {
            return Readiness::AwaitsEvent;
        }
        self.check_queue(&partition.queue)
    }

    /// Finds the readiness of the queued batches, and tells the callers when they must wake the
    /// Sender.
    fn check_queue(&self, queue: &PartitionQueue) -> Readiness {
        // Set the hints before looking at the queue. In the other order, a caller could fill the
        // batch in between and compare it with the old, larger size. It would not wake the Sender,
        // and the full batch would wait for the rest of linger.ms.
        queue.set_wake_size(self.ready_size.max(BATCH_HEADER_LEN + 1));
        queue.set_leader_busy(self.is_busy);

        let Some(oldest) = queue.oldest() else {
            // A new batch of an active partition wakes the Sender only if linger.ms is 0. Otherwise
            // the Sender must come back by itself, at the earliest time at which the linger time of
            // such a batch can end.
            if self.linger.is_zero() {
                return Readiness::AwaitsEvent;
            }
            return Readiness::CheckAt(self.paced_until.max(self.now + self.linger));
        };

        let lingers_until = self.paced_until.max(oldest + self.linger);
        if self.is_urgent || lingers_until <= self.now {
            return Readiness::Ready;
        }

        // A broker handles the requests of a connection one after the other, so an awaited batch
        // gains little by leaving before the last response has arrived. If it did, each of 256
        // waiting callers would get a request of its own, instead of sharing the next one.
        if !self.is_busy && queue.is_awaited() {
            return Readiness::Ready;
        }

        // `sizes` takes the lock that callers need for appending, so call it only if the queue
        // reports a full batch.
        if queue.is_full() {
            let sizes = queue.sizes();
            if sizes.closed || sizes.first >= self.ready_size {
                return Readiness::Ready;
            }
        }
        Readiness::CheckAt(lingers_until)
    }
}

/// Returns the earliest time at which the end of linger.ms may cause the node's next request
/// (behaviour accumulator_79).
///
/// Suppose that the round trip takes 200 ms, and that linger.ms is 5. The five requests that may be
/// in flight would leave within 25 ms, and the next record would have to wait 175 ms for a
/// response. If the requests are 40 ms apart, a steady stream of records never waits longer than
/// that. On a short link, this gap is less than linger.ms, so it changes nothing.
///
/// The second request is not delayed, because that would only slow down a producer with occasional
/// records. The price is one gap of 75 ms in the first round trip after a pause.
fn paced_until(node: NodeId, queue: &NodeQueue, turn: &SenderTurn<'_>) -> Instant {
    let network = &turn.client.network;
    if network.in_flight(node) < 2 || turn.settings.linger.is_zero() {
        return Instant::ORIGIN;
    }

    let requests = u32::try_from(network.in_flight_limit()).unwrap_or(u32::MAX).max(1);
    queue.sent_at + network.sizes(node).round_trip() / requests
}

/// The size at which a batch for this node is sent before linger.ms has passed.
fn ready_size_for(node: NodeId, queue: &NodeQueue, turn: &SenderTurn<'_>) -> usize {
    let settings = turn.settings;
    let network = &turn.client.network;
    let in_flight = network.in_flight(node);
    if in_flight >= network.in_flight_limit() {
        // The node accepts no requests, so new records do not have to wake the Sender. The next
        // response will.
        return usize::MAX;
    }

    let half_request = settings.max_request_size / 2;
    if queue.awaits_first_request {
        return half_request;
    }

    let batch_limit = settings.limits.sent_batch(network.sizes(node));
    size_for_load(settings.batch_size, in_flight).min(half_request).min(batch_limit.bytes)
}

/// Returns batch.size for an idle node, and twice as much for each request in flight.
///
/// The cost depends on the number of requests rather than their size. So the busier the broker is,
/// the larger the batches become.
fn size_for_load(batch_size: usize, in_flight: usize) -> usize {
    let doublings = u32::try_from(in_flight).unwrap_or(u32::MAX).min(usize::BITS / 2);
    batch_size.saturating_mul(1 << doublings)
}

#[cfg(test)]
mod tests {
    use super::size_for_load;

    #[test]
    fn busy_broker_gets_larger_batches() {
        assert_eq!(
            [0, 1, 2, 4].map(|n| size_for_load(16 << 10, n)),
            [16 << 10, 32 << 10, 64 << 10, 256 << 10]
        );
        assert_eq!(size_for_load(0, 5), 0);
        assert_eq!(size_for_load(usize::MAX, 5), usize::MAX);
    }
}
