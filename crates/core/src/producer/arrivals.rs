//! [`Arrivals`]: tells the Sender which partitions have got their first record from a caller.

use std::sync::Arc;
use std::time::Duration;

use super::partition_queue::PartitionQueue;
use crate::sync::Mutex;
use crate::time::Instant;

/// The longest time for which the Sender may not know of a partition with records, however long
/// linger.ms is. Until then it does not look for a missing leader, mark the age of the records, or
/// add the partition to a transaction.
const NOTICE_DELAY_MAX: Duration = Duration::from_millis(10);

/// The queues that have become non-empty since the Sender last took them, and the time at which it
/// will do so again.
///
/// A first record only starts to linger, so the Sender need not see it at once. With 2,000
/// partitions and 20,000 records a second, almost each record is the first of its partition, and
/// waking the driver for each would cost more than sending them. So a caller wakes the driver only
/// if it would otherwise sleep beyond the end of the linger time (behaviour accumulator_76).
///
/// One lock protects the queues and the time. So an arrival either comes before
/// [`plan_turn`](Self::plan_turn), which then shortens the sleep, or after it, and then sees the
/// planned time.
#[derive(Debug)]
pub(super) struct Arrivals {
    /// How long an arrival may wait for the Sender.
    notice_delay: Duration,
    state: Mutex<ArrivalsState>,
}

#[derive(Debug)]
struct ArrivalsState {
    /// Each queue is listed at most once.
    queues: Vec<Arc<PartitionQueue>>,
    /// When the Sender must have its next turn because of arrivals.
    due_at: Instant,
    /// When the Sender has its next turn at the latest. During a turn it is `ORIGIN`, because the
    /// turn ends with `plan_turn`.
    next_turn_at: Instant,
}

impl Arrivals {
    pub(super) fn new(linger: Duration) -> Self {
        let state = ArrivalsState {
            queues: Vec::new(),
            due_at: Instant::FAR_FUTURE,
            next_turn_at: Instant::FAR_FUTURE,
        };
        Self { notice_delay: linger.min(NOTICE_DELAY_MAX), state: Mutex::new(state) }
    }

    /// Reports a queue whose first batch was created at `created_at`. Returns whether the caller
    /// must wake the driver.
    pub(super) fn add(&self, queue: &Arc<PartitionQueue>, created_at: Instant) -> bool {
        let due_at = created_at + self.notice_delay;
        let mut state = self.state.lock();
        state.queues.push(Arc::clone(queue));
        state.due_at = state.due_at.min(due_at);
        state.next_turn_at > due_at
    }

    /// Takes the reported queues in their order, at the start of a turn.
    pub(super) fn take(&self, into: &mut Vec<Arc<PartitionQueue>>, now: Instant) {
        let mut state = self.state.lock();

        // More arrivals are likely after the first one. One timer for them is cheaper than a wake
        // for each, which would otherwise be needed while the Sender only waits for responses, or
        // for the end of a long linger time.
        let expects_more = !state.queues.is_empty() && !self.notice_delay.is_zero();
        state.due_at = if expects_more { now + self.notice_delay } else { Instant::FAR_FUTURE };

        state.next_turn_at = Instant::ORIGIN;
        into.append(&mut state.queues);
    }

    /// Ends a turn after which the Sender wants to sleep until `wanted_at`. Returns when it must
    /// wake, which is earlier if arrivals are due.
    pub(super) fn plan_turn(&self, wanted_at: Instant) -> Instant {
        let mut state = self.state.lock();
        state.next_turn_at = wanted_at.min(state.due_at);
        state.next_turn_at
    }
}
