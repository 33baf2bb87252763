//! [`ActivePartitions`]: the partitions that the Sender looks at in each turn.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use super::turn::SenderTurn;
use crate::producer::buffer_pool::QueueId;
use crate::producer::partition_queue::PartitionQueue;
use crate::producer::partition_state::{IDEMPOTENT_IN_FLIGHT_MAX, PartitionState, Partitions};
use crate::producer::policy::Policy;
use crate::producer::record_accumulator::RecordAccumulator;
use crate::time::Instant;
use crate::work;

/// The partitions with batches that are queued, waiting, being compressed or in flight, and those
/// that had one a moment ago.
///
/// A partition that is missing here is neither sent nor checked for expiry, so its records would
/// wait for ever. The callers and the Sender prevent that together, with a mark that is protected
/// by the queue's lock. A caller that opens a batch in an unmarked queue marks it and reports it as
/// an *arrival*. The Sender *retires* a partition only if it finds the queue empty under that lock,
/// and removes the mark at the same time. So a record that is appended during the retirement either
/// prevents it, or causes a new arrival.
#[derive(Debug, Default)]
pub(super) struct ActivePartitions {
    /// In the order in which the partitions became active. `Routes` relies on new ones being added
    /// at the end.
    ids: Vec<QueueId>,
    /// Empty between the turns. It is kept only to reuse its memory.
    arrivals: Vec<Arc<PartitionQueue>>,
}

impl ActivePartitions {
    pub(super) fn ids(&self) -> &[QueueId] {
        &self.ids
    }

    /// Adds the queues that callers have reported since the last turn, and calls `on_arrival` for
    /// each of them.
    pub(super) fn take_arrivals(
        &mut self,
        accumulator: &RecordAccumulator,
        partitions: &mut Partitions,
        now: Instant,
        mut on_arrival: impl FnMut(&PartitionQueue),
    ) {
        accumulator.arrivals().take(&mut self.arrivals, now);
        for queue in self.arrivals.drain(..) {
            on_arrival(&queue);
            self.ids.push(queue.id);
            partitions.add(queue);
        }
    }

    /// Removes the partitions that have had no records for linger.ms, and returns them.
    pub(super) fn retire_idle(
        &mut self,
        partitions: &mut Partitions,
        turn: &SenderTurn<'_>,
    ) -> Vec<QueueId> {
        work::count(self.ids.len());
        let retired = self.ids.extract_if(.., |id| match partitions.expected_mut(*id) {
            Some(partition) => try_retire(partition, turn.settings.linger, turn.now),
            None => true,
        });
        retired.collect()
    }

    /// Panics if the batches of a partition could be written out of order, or if the leader could
    /// not recognise one as a duplicate.
    pub(super) fn check_invariants(&self, partitions: &Partitions, policy: Policy) {
        let is_idempotent = policy.is_idempotent();
        for id in &self.ids {
            let Some(PartitionState { queue, waiting, in_flight, .. }) = partitions.expected(*id)
            else {
                continue;
            };

            assert!(
                waiting.iter().is_sorted_by(|a, b| a.order < b.order),
                "{queue:?}: batches out of order"
            );
            for sent in in_flight {
                assert_eq!(sent.batch.sequence.is_some(), is_idempotent, "{queue:?}: a sequence");
            }

            if is_idempotent {
                assert!(
                    in_flight.len() <= IDEMPOTENT_IN_FLIGHT_MAX,
                    "{queue:?}: too many batches in flight"
                );
                assert!(
                    in_flight.iter().is_sorted_by(|a, b| a.node == b.node),
                    "{queue:?}: two leaders"
                );
            }
        }
    }
}

/// Prepares a partition for leaving the active ones, if it has been idle for long enough. Returns
/// whether it must now be removed.
///
/// An idle partition stays for linger.ms, because the Sender checks it within that time anyway, so
/// that a caller with a new batch does not have to wake the driver. A partition without a leader
/// gets no such check, and is therefore retired at once.
fn try_retire(partition: &mut PartitionState, linger: Duration, now: Instant) -> bool {
    if !partition.is_idle() {
        partition.idle_since = None;
        return false;
    }

    let idle_since = *partition.idle_since.get_or_insert(now);
    if partition.leader.is_some() && now < idle_since + linger {
        return false;
    }

    if !partition.queue.unlist_if_empty() {
        // A caller has appended a record since the check above.
        return false;
    }

    // Both are empty. Replacing them frees their capacity, which adds up with many idle partitions.
    partition.waiting = VecDeque::new();
    partition.in_flight = VecDeque::new();
    true
}
