//! Decides which nodes have batches to send now (Kafka: `RecordAccumulator.ready`).

use milena_protocol::records::BATCH_HEADER_LEN;

use super::{Sender, Settings};
use crate::network::{NetworkClient, NodeId};
use crate::producer::partition_state::{Blocked, PartitionState};
use crate::time::Instant;
use crate::work;

/// The size at which a batch is sent before linger.ms has passed: batch.size for an idle node, and twice as much for each request in
/// flight.
///
/// The cost depends on the number of requests rather than their size. So the busier the broker is, the larger the batches become.
pub(super) fn ready_size(batch_size: usize, in_flight: usize) -> usize {
    let doublings = u32::try_from(in_flight).unwrap_or(u32::MAX).min(usize::BITS / 2);
    batch_size.saturating_mul(1 << doublings)
}

/// Whether to send all batches now, whatever their size and age.
#[derive(Clone, Copy, Debug)]
pub(super) struct Pressure(bool);

impl Sender {
    /// True if a caller waits for memory, a flush or a commit, or the producer is closing.
    pub(super) fn pressure(&self) -> Pressure {
        let accumulator = &self.accumulator;
        Pressure(
            self.is_draining
                || self.is_committing
                || accumulator.is_flushing()
                || accumulator.pool().has_waiters(),
        )
    }

    /// Whether the node has a batch to send now. If not, sets `wake_at` to the time when it will have one.
    pub(super) fn is_ready(
        &mut self,
        node: NodeId,
        network: &NetworkClient,
        pressure: Pressure,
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
                .min(settings.limits.sent_batch(&network.link_capacity(node)).bytes),
            false => usize::MAX,
        };
        let mut ready = false;
        let ids = queue.map_or(&[][..], |queue| &queue.partitions);
        for partition in ids.iter().filter_map(|id| self.partitions.get(*id)) {
            work::count(1);
            match partition.blocked(settings.idempotent, settings.in_order, now) {
                Some(Blocked::UntilEvent) => {}
                Some(Blocked::Until(at)) => wake_at = wake_at.min(at),
                None => match ready_at(partition, &settings, enough, pressure, now) {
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
    Pressure(pressure): Pressure,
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
    if pressure || lingers_until <= now {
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
