//! Moves batches in flight from a former leader to the new one, without waiting for the former leader's response.
//!
//! Kafka's clients wait for request.timeout.ms if a broker's host dies. With idempotence it is safe to send the batches to the new leader
//! immediately, whatever the former leader does:
//!
//! * The batch keeps its producer id, epoch, sequence numbers and bytes. If the new leader has already replicated it, it reports a
//!   duplicate. Otherwise it writes the batch.
//! * The producer ignores later responses of the former leader. If that has acknowledged the batch with acks=all, the new leader has it. If
//!   it does not yet know that it was replaced, it will truncate what it writes.
//! * The former leader may become leader again and only then read the request from its socket. By then it has the new leader's log,
//!   recognises the sequence numbers, and does not write the batch twice.
//! * The order is kept: leaders accept sequence numbers only in order, and the producer takes back all batches in flight at once. It then
//!   sends the first one alone until it is acknowledged.
//! * A former leader that reports itself with a newer epoch may be mistaken for the new one. It lacks batches and reports a gap. The
//!   producer believes this only if other brokers confirm the leader (`PartitionSequence::is_lack_confirmed`).
//! * The producer epoch is increased only if no batch has an unknown result ([`PartitionState::resolve`]). Batches that were taken back
//!   have an unknown result until the new leader has responded.
//!
//! Without idempotence both brokers may write the batch, so this requires `milena.take.back.duplicates`.

use super::Sender;
use crate::config::Acks;
use crate::network::{ConnectionState, NetworkClient, NodeId};
use crate::producer::partition_state::PartitionState;
use crate::producer::producer_state::ProducerState;
use crate::time::Instant;
use crate::work;

impl Sender {
    /// Takes back the batches in flight to former leaders: for each partition all of them or none.
    pub(super) fn take_back_moved(&mut self, state: &mut ProducerState) {
        if !self.settings.resends_to_new_leader || state.settings.accepts_late_batches {
            return;
        }
        let (mut partitions, mut batches) = (0, 0);
        work::count(self.active.len());
        for id in &self.active {
            let Some(partition) = self.partitions.get_mut(*id) else { continue };
            if !partition.has_moved() || !may_take_back(partition, self.settings.retries) {
                continue;
            }
            partitions += 1;
            for in_flight in std::mem::take(&mut partition.in_flight) {
                work::count(1);
                batches += 1;
                if let Some(request) = self.in_flight.get_mut(&in_flight.token) {
                    request.batches -= 1;
                }
                let mut batch = in_flight.batch;
                // A batch that has expired in flight has already failed. The following batches will show whether it is written.
                if !batch.is_complete() {
                    batch.may_be_written = true;
                    partition.requeue(batch);
                }
            }
            partition.resolve(state);
        }
        if batches > 0 {
            tracing::debug!(partitions, batches, "leaders moved: taking batches back");
        }
    }

    /// Checks whether a suspected broker responds again. It gets no new batches. If a response is still expected, that one decides.
    /// Otherwise a new connection does, because the broker's host may have forgotten the old one.
    ///
    /// With acks=0 the connection stays: its socket may still have batches, which those on a new one would overtake (unhealthy_62).
    pub(super) fn probe(&mut self, node: NodeId, network: &mut NetworkClient, now: Instant) {
        let mut requests = self.in_flight.values().filter(|request| request.node == node);
        let is_unused = self.settings.acks != Acks::None && requests.all(|request| request.batches == 0);
        if is_unused && network.state(node) == ConnectionState::Ready {
            network.abandon(node, now);
        }
        if !network.ready(node, now) {
            self.wake_at = self.wake_at.min(network.poll_delay(node, now));
        }
    }
}

/// Only a newer epoch proves that there is a new leader. Otherwise the metadata may be outdated.
fn may_take_back(partition: &PartitionState, retries: u32) -> bool {
    partition.in_flight.iter().all(|in_flight| {
        let batch = &in_flight.batch;
        batch.attempted_epoch.is_some()
            && partition.leader_epoch > batch.attempted_epoch
            && batch.attempts <= retries
    })
}
