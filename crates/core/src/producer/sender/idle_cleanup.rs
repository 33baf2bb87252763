//! [`IdleCleanup`]: frees the buffers and the topics that the producer no longer uses.

use std::time::Duration;

use super::turn::SenderTurn;
use crate::producer::buffer_pool::QueueId;
use crate::producer::partition_state::Partitions;
use crate::producer::producer_state::ProducerState;
use crate::time::Instant;

/// A producer that has sent nothing for this time frees all its spare buffers. A busy one frees
/// those that it has not used for this time, and looks for them at this interval.
const SPARE_BUFFERS_IDLE: Duration = Duration::from_secs(10);

/// The minimum time between two searches for unused topics. It needs no timer, because each
/// metadata refresh causes a turn.
const SEARCH_INTERVAL: Duration = Duration::from_secs(60);

/// The times at which the Sender next frees unused memory.
#[derive(Debug)]
pub(super) struct IdleCleanup {
    /// When to free the unused buffers. `FAR_FUTURE` while a partition is active, and after they
    /// were freed.
    free_buffers_at: Instant,
    /// When to look for buffers that a busy producer does not need. It needs no timer, because such
    /// a producer has turns.
    age_buffers_at: Instant,
    /// When to look for unused topics again.
    free_topics_at: Instant,
}

impl IdleCleanup {
    pub(super) fn new() -> Self {
        Self {
            free_buffers_at: Instant::FAR_FUTURE,
            age_buffers_at: Instant::ORIGIN,
            free_topics_at: Instant::ORIGIN,
        }
    }

    pub(super) fn free_buffers_at(&self) -> Instant {
        self.free_buffers_at
    }

    /// Frees the buffers that were not used for a while. The arguments say whether any partition
    /// was active before the retirements of this turn, and whether one still is.
    pub(super) fn free_spare_buffers(
        &mut self,
        was_active: bool,
        is_active: bool,
        turn: &SenderTurn<'_>,
    ) {
        if turn.now >= self.age_buffers_at {
            self.age_buffers_at = turn.now + SPARE_BUFFERS_IDLE;
            turn.pool().age_spare_buffers();
        }

        if is_active {
            self.free_buffers_at = Instant::FAR_FUTURE;
        } else if was_active {
            self.free_buffers_at = turn.now + SPARE_BUFFERS_IDLE;
        } else if turn.now >= self.free_buffers_at {
            self.free_buffers_at = Instant::FAR_FUTURE;
            turn.pool().free_spare_buffers();
        }
    }

    /// Frees the queues and sequences of the topics that have no records and have left the
    /// metadata. A topic leaves the metadata when it was unused for metadata.max.idle.ms (behaviour
    /// accumulator_68).
    pub(super) fn free_unused_topics(
        &mut self,
        partitions: &mut Partitions,
        turn: &mut SenderTurn<'_>,
    ) {
        if turn.now < self.free_topics_at {
            return;
        }
        self.free_topics_at = turn.now + SEARCH_INTERVAL;

        let cluster = turn.client.metadata.cluster();
        let freed = turn.accumulator.free_topics(
            |topic| cluster.topic(topic).is_none(),
            |id| can_forget(id, partitions, turn.state),
        );

        for id in freed {
            // If the topic is used again, the partition's sequence starts at 0, but its leader may
            // still remember the old one. Suppose that the only batch so far was 0..=9, and that
            // the next one has ten records too. In the same epoch, the leader would acknowledge it
            // as a duplicate without writing it. So the producer must leave the epoch of each
            // sequence that it forgets.
            if let Some(partition) = partitions.remove(id)
                && let Some(identity) = partition.sequence.identity()
            {
                turn.state.bump(identity);
            }
        }
    }
}

/// Whether the state of an idle partition can be dropped.
fn can_forget(id: QueueId, partitions: &Partitions, state: &ProducerState) -> bool {
    if !state.is_transactional() {
        return true;
    }

    // The transaction knows its partitions by their queue ids, and the id of a freed queue is given
    // to another partition. That partition would then count as added, although the coordinator has
    // never heard of it.
    let may_be_in_transaction =
        !state.transaction.new_partitions.is_empty() || state.transaction.partitions.contains(&id);
    if may_be_in_transaction {
        return false;
    }

    // A transactional producer cannot raise its own epoch. So it keeps a sequence until the
    // coordinator has started a newer epoch.
    let Some(current) = state.identity() else { return false };
    match partitions.get(id) {
        Some(partition) => partition.sequence.identity() != Some(current),
        None => true,
    }
}
