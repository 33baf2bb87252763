//! [`PartitionQueue`]: the records of one partition that were not sent yet. Callers append batches,
//! and the driver takes them.

use std::collections::VecDeque;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use milena_protocol::records::BATCH_HEADER_LEN;

use super::BuiltInPartitioner;
use super::buffer_pool::{BufferPool, QueueId, Reservation};
use super::completion::BatchCompletion;
use super::open_batch::{AppendClock, Cut, OpenBatch};
use super::size_limits::{BatchLimit, Room};
use crate::record::Record;
use crate::sync::{AtomicBool, AtomicU64, AtomicUsize, Mutex, MutexGuard, Ordering};
use crate::time::Instant;

/// How long the batches of a partition stay smaller after a MESSAGE_TOO_LARGE. Then full-size
/// batches are tried again, at the cost of one refused request.
const LOWERED_FOR: Duration = Duration::from_mins(5);

/// One partition's queue.
///
/// The driver holds the lock only to take a batch; it writes the header, computes the CRC and
/// compresses later. In each turn it reads the age and fill state from `hints`, without the lock.
/// `hints` has its own cache line, and changes per batch, not per record.
#[repr(align(128))]
pub(crate) struct PartitionQueue {
    state: Mutex<QueueState>,
    hints: Hints,
    pub(crate) topic: Arc<str>,
    pub(crate) partition: i32,
    /// The partitioner of the topic.
    pub(crate) partitioner: Arc<BuiltInPartitioner>,
    batch_size: usize,
    /// See `SizeLimits::queued_batch`.
    max_batch: usize,
    /// milena.batch.max.records.
    max_records: u32,
    pub(crate) id: QueueId,
    pub(super) clock: AppendClock,
}

#[repr(align(128))]
struct Hints {
    /// When the oldest batch was created, in nanoseconds; `u64::MAX` when there is none.
    oldest: AtomicU64,
    /// Whether the oldest batch has reached batch.size, or accepts no more records.
    full: AtomicBool,
    /// The batch size at which to wake the Sender. The Sender sets it: larger while the partition's
    /// broker is busy.
    wake_size: AtomicUsize,
    /// Whether a caller waits for the open batch, and has asked that it does not linger.
    is_awaited: AtomicBool,
    /// Whether an awaited batch would have to wait for its broker anyway, so that it need not wake
    /// the Sender. The Sender sets it.
    is_leader_busy: AtomicBool,
}

/// Invariant: the batches in `full` are sorted by age, and all are older than `open`.
pub(crate) struct QueueState {
    pub(crate) open: Option<OpenBatch>,
    /// Batches that accept no more records.
    full: VecDeque<OpenBatch>,
    /// Bytes that the sticky partitioner has sent here since it last chose a partition.
    pub(crate) sticky_bytes: usize,
    /// The size of the last batch that was taken, as an estimate for the next one.
    pub(crate) last_batch: usize,
    /// The maximum size of a batch. It is lower for a time after a MESSAGE_TOO_LARGE.
    pub(crate) max_batch: usize,
    /// When a lower `max_batch` ends, because the topic's max.message.bytes may have been raised.
    lowered_until: Instant,
    /// Whether the queue is in the Sender's set of active queues, or in the list that the Sender
    /// will take next.
    listed: bool,
    /// Whether the open batch is young enough to grow beyond batch.size.
    can_grow: bool,
    /// Whether the queue's topic was freed. A caller with old metadata must look for the new queue.
    pub(crate) is_freed: bool,
}

impl QueueState {
    fn oldest_batch(&self) -> Option<&OpenBatch> {
        self.full.front().or(self.open.as_ref())
    }

    /// Returns the size of the buffer that the next batch should start with: twice the last closed
    /// batch that is still queued.
    ///
    /// A batch is also closed when it cannot get a larger buffer. Suppose that buffer.memory is
    /// full, and that the next batch would accept any free memory. A batch of 1 KiB is closed, and
    /// its acknowledgement frees just enough for another one. Soon all memory would be in tiny
    /// batches. A broker needs almost as long for these as for large ones, so the buffer would
    /// never empty again (behaviour accumulator_74).
    ///
    /// If the last batch has more than half the maximum size, any buffer will do. Reserving more
    /// would only fill the memory earlier.
    pub(crate) fn wanted_buffer(&self) -> usize {
        let doubled = self.full.back().map_or(0, |closed| closed.builder.len() * 2);
        if doubled <= self.max_batch { doubled } else { 0 }
    }
}

/// The result of appending a record.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Appended {
    pub(crate) index: u32,
    /// The encoded size of the record.
    pub(crate) bytes: usize,
    /// Whether the batch has reached the size at which to wake the Sender, or one of its limits.
    pub(crate) became_ready: bool,
}

impl PartitionQueue {
    pub(crate) fn new(
        topic: Arc<str>,
        partition: i32,
        partitioner: Arc<BuiltInPartitioner>,
        id: QueueId,
        batch_size: usize,
        max_batch: usize,
        max_records: u32,
    ) -> Self {
        // The smallest possible batch with a record.
        let batch_size = batch_size.max(BATCH_HEADER_LEN + 1);

        let state = QueueState {
            open: None,
            full: VecDeque::new(),
            sticky_bytes: 0,
            last_batch: 0,
            max_batch,
            lowered_until: Instant::ORIGIN,
            listed: false,
            can_grow: true,
            is_freed: false,
        };
        let hints = Hints {
            oldest: AtomicU64::new(u64::MAX),
            full: AtomicBool::new(false),
            wake_size: AtomicUsize::new(batch_size),
            is_awaited: AtomicBool::new(false),
            is_leader_busy: AtomicBool::new(false),
        };

        Self {
            state: Mutex::new(state),
            hints,
            topic,
            partition,
            partitioner,
            batch_size,
            max_batch,
            max_records,
            id,
            clock: AppendClock::default(),
        }
    }

    #[inline]
    pub(crate) fn lock(&self) -> MutexGuard<'_, QueueState> {
        self.state.lock()
    }

    /// Locks the queue, and brings the append times of its open batch up to date.
    fn lock_at(&self, now: Instant) -> MutexGuard<'_, QueueState> {
        let mut state = self.state.lock();
        if let Some(open) = &mut state.open {
            open.note_appends(&self.clock, now);
        }
        state
    }

    /// Adds a new batch at the end. Returns whether the caller must add the queue to the Sender's
    /// list.
    pub(crate) fn open(&self, state: &mut QueueState, batch: OpenBatch) -> bool {
        if state.open.is_none() && state.full.is_empty() {
            self.hints.oldest.store(batch.appended_at.first.as_nanos(), Ordering::Relaxed);
        }

        // A limit that was lowered after MESSAGE_TOO_LARGE ends after `LOWERED_FOR`.
        if state.max_batch < self.max_batch && batch.appended_at.first >= state.lowered_until {
            state.max_batch = self.max_batch;
        }

        self.close_open(state, batch.appended_at.first);
        state.open = Some(batch);
        state.can_grow = true;
        !std::mem::replace(&mut state.listed, true)
    }

    /// Closes the open batch, so that it accepts no more records.
    pub(crate) fn close_open(&self, state: &mut QueueState, now: Instant) {
        if let Some(mut batch) = state.open.take() {
            batch.note_appends(&self.clock, now);
            state.full.push_back(batch);
            self.hints.full.store(true, Ordering::Relaxed);
            self.hints.is_awaited.store(false, Ordering::Relaxed);
        }
    }

    /// The size up to which the open batch accepts records.
    #[inline]
    fn open_batch_limit(&self, state: &QueueState) -> usize {
        if state.can_grow { state.max_batch } else { state.max_batch.min(self.batch_size) }
    }

    /// Whether there is an open batch whose limits allow a record of `needed` bytes. It may lack
    /// the memory for it.
    pub(super) fn accepts(&self, state: &QueueState, needed: usize) -> bool {
        state.open.as_ref().is_some_and(|batch| {
            batch.builder.len() + needed <= self.open_batch_limit(state)
                && batch.builder.record_count() < self.max_records
        })
    }

    /// Lets the open batch take memory from a waiter's `grant`, if it [accepts](Self::accepts) that
    /// waiter's record of `needed` bytes. The record then fits. Otherwise the grant stays whole,
    /// for a new batch.
    pub(super) fn add_memory(
        &self,
        state: &mut QueueState,
        grant: &mut Reservation,
        needed: usize,
    ) {
        let max_batch = self.open_batch_limit(state);
        if self.accepts(state, needed)
            && let Some(batch) = &mut state.open
        {
            batch.add_memory(grant, batch.builder.len() + needed, max_batch);
        }
    }

    /// Encodes a record into the open batch. None if there is no open batch, or it has no room.
    ///
    /// `needed` is the maximum encoded size of the record.
    #[inline]
    pub(crate) fn append(
        &self,
        state: &mut QueueState,
        record: &Record<'_>,
        timestamp: i64,
        needed: usize,
    ) -> Option<Appended> {
        let max_batch = self.open_batch_limit(state);
        let batch = state.open.as_mut()?;
        let before = batch.builder.len();

        // The first record of a batch always fits, because the batch was created for its size.
        if !batch.builder.is_empty() {
            let after = before + needed;
            if after > max_batch || batch.builder.record_count() >= self.max_records {
                return None;
            }

            let needs_larger_buffer = after > batch.memory.bytes();
            if needs_larger_buffer && !batch.grow(after, max_batch) {
                return None;
            }
        }

        let Record { key, value, headers, .. } = *record;
        let index = match record.forwarded_headers {
            None => batch.builder.append(timestamp, key, value, headers),
            Some(forwarded) => {
                batch.builder.append_forwarding(timestamp, key, value, forwarded, headers)
            }
        };

        let after = batch.builder.len();
        let sizes = &mut batch.completer.sizes;
        sizes.largest_record = sizes.largest_record.max(after - before);

        let crossed = |size: usize| before < size && after >= size;
        let mut wake_size = self.hints.wake_size.load(Ordering::Relaxed);
        let is_at_limit = self.is_at_limit(batch, state.max_batch);
        if crossed(self.batch_size) || is_at_limit {
            // Sequentially consistent: either the Sender sees the full batch, or this thread sees
            // the new wake size. See `set_wake_size`.
            self.hints.full.swap(true, Ordering::SeqCst);
            wake_size = self.hints.wake_size.load(Ordering::SeqCst);
        }

        let became_ready = crossed(wake_size) || is_at_limit;
        Some(Appended { index, bytes: after - before, became_ready })
    }

    /// Whether no further record fits into the batch. It then has no reason to wait for linger.ms
    /// (behaviour accumulator_70).
    #[inline]
    fn is_at_limit(&self, batch: &OpenBatch, max_batch: usize) -> bool {
        batch.builder.record_count() >= self.max_records || batch.builder.len() >= max_batch
    }

    /// Whether the oldest batch accepts no more records.
    fn is_oldest_closed(&self, state: &QueueState) -> bool {
        !state.full.is_empty()
            || state.open.as_ref().is_some_and(|open| self.is_at_limit(open, state.max_batch))
    }

    /// Returns when the oldest batch was created. None when the queue is empty.
    pub(crate) fn oldest(&self) -> Option<Instant> {
        let nanos = self.hints.oldest.load(Ordering::Relaxed);
        (nanos != u64::MAX).then(|| Instant::from_nanos(nanos))
    }

    /// Whether the oldest batch has reached batch.size, or accepts no more records.
    pub(crate) fn is_full(&self) -> bool {
        self.hints.full.load(Ordering::SeqCst)
    }

    /// Sets the batch size at which callers wake the Sender. The Sender must check the queue's size
    /// afterwards: a caller that appends at the same time may still have used the old value.
    pub(crate) fn set_wake_size(&self, bytes: usize) {
        if self.hints.wake_size.load(Ordering::Relaxed) != bytes {
            self.hints.wake_size.store(bytes, Ordering::SeqCst);
        }
    }

    /// Marks the open batch as awaited, if it is `batch`. Returns whether the caller must wake the
    /// Sender.
    ///
    /// Any other batch is closed or was taken already, so it does not linger.
    pub(super) fn mark_awaited(&self, batch: &Arc<BatchCompletion>) -> bool {
        let state = self.state.lock();
        let is_open =
            state.open.as_ref().is_some_and(|open| Arc::ptr_eq(open.completer.completion(), batch));
        if !is_open {
            return false;
        }

        // Sequentially consistent: either the Sender sees the mark, or this thread sees that the
        // leader is no longer busy.
        let was_awaited = self.hints.is_awaited.swap(true, Ordering::SeqCst);
        !was_awaited && !self.hints.is_leader_busy.load(Ordering::SeqCst)
    }

    /// Whether the open batch is [awaited](Self::mark_awaited).
    pub(crate) fn is_awaited(&self) -> bool {
        self.hints.is_awaited.load(Ordering::SeqCst)
    }

    /// Sets whether the partition's leader is busy. If so, callers need not wake the Sender for an
    /// awaited batch, because it gets a turn when the leader's response arrives. The Sender must
    /// call [`is_awaited`](Self::is_awaited) afterwards: a caller may still have seen the old
    /// value.
    pub(crate) fn set_leader_busy(&self, is_busy: bool) {
        if self.hints.is_leader_busy.load(Ordering::Relaxed) != is_busy {
            self.hints.is_leader_busy.store(is_busy, Ordering::SeqCst);
        }
    }

    /// Returns the size of the oldest batch and of all batches, and whether the oldest one is
    /// closed.
    pub(crate) fn sizes(&self) -> QueueSizes {
        let state = self.state.lock();
        let open = state.open.as_ref().map_or(0, |batch| batch.builder.len());
        let first = state.full.front().map_or(open, |batch| batch.builder.len());
        let all = open + state.full.iter().map(|batch| batch.builder.len()).sum::<usize>();
        QueueSizes { first, all, closed: self.is_oldest_closed(&state) }
    }

    /// How many records are queued.
    pub(crate) fn records(&self) -> usize {
        let state = self.state.lock();
        state
            .full
            .iter()
            .chain(&state.open)
            .map(|batch| batch.builder.record_count() as usize)
            .sum()
    }

    /// Cuts the oldest batch to `limit`, and takes it if it then fits into `room`.
    ///
    /// If the partition `is_failing`, this batch will probably expire too. It then gets only
    /// records of about the same age, because the older ones would have to wait for the timeout of
    /// the youngest (behaviour accumulator_65).
    pub(super) fn take_within(
        &self,
        room: Room,
        limit: BatchLimit,
        is_failing: bool,
        pool: &Arc<BufferPool>,
        now: Instant,
    ) -> Option<OpenBatch> {
        let mut state = self.lock_at(now);
        if is_failing && let Some(cut) = state.oldest_batch()?.cut_by_age() {
            self.cut_oldest(&mut state, cut, pool);
        }

        let limit = limit.at_most(state.max_batch);
        let first = &state.oldest_batch()?.builder;
        if first.len() > limit.bytes && first.record_count() > 1 {
            self.cut_oldest(&mut state, Cut::BySize(limit), pool);
        }

        let first = &state.oldest_batch()?.builder;
        if !room.fits(first.len(), first.record_count()) {
            return None;
        }
        self.take_from(state)
    }

    /// Replaces the oldest batch by its pieces. The lock is released while the records are copied.
    fn cut_oldest(&self, state: &mut MutexGuard<'_, QueueState>, cut: Cut, pool: &Arc<BufferPool>) {
        let Some(whole) = state.full.pop_front().or_else(|| state.open.take()) else { return };

        let pieces = MutexGuard::unlocked(state, || whole.cut(cut, pool));
        for piece in pieces.into_iter().rev() {
            state.full.push_front(piece);
        }
        self.update_hints(state);
    }

    /// Takes the oldest batch in order to fail it.
    pub(crate) fn take(&self) -> Option<OpenBatch> {
        self.take_from(self.state.lock())
    }

    fn take_from(&self, mut state: MutexGuard<'_, QueueState>) -> Option<OpenBatch> {
        let mut batch = state.full.pop_front().or_else(|| state.open.take());
        state.last_batch = batch.as_ref().map_or(0, |batch| batch.builder.len());
        self.update_hints(&state);
        drop(state);

        if let Some(batch) = &mut batch {
            batch.completer.set_records(batch.builder.record_count());
            batch.completer.sizes.batch = batch.builder.len();
            drop(batch.take_unused_memory());
        }
        batch
    }

    /// Updates the values that the driver reads without the lock.
    fn update_hints(&self, state: &QueueState) {
        let next = state.oldest_batch();
        let oldest = next.map_or(u64::MAX, |next| next.appended_at.first.as_nanos());
        let full = self.is_oldest_closed(state)
            || next.is_some_and(|next| next.builder.len() >= self.batch_size);

        self.hints.oldest.store(oldest, Ordering::Relaxed);
        self.hints.full.store(full, Ordering::Relaxed);

        if state.open.is_none() {
            self.hints.is_awaited.store(false, Ordering::Relaxed);
        }
    }

    /// Takes the oldest records if they have waited for `timeout`. Otherwise returns when to ask
    /// again.
    pub(crate) fn take_expired(
        &self,
        timeout: Duration,
        pool: &Arc<BufferPool>,
        now: Instant,
    ) -> Result<OpenBatch, Instant> {
        // Under the lock, because a purge may take the oldest batch at any time.
        let mut state = self.lock_at(now);
        let Some(oldest) = state.oldest_batch() else { return Err(now + timeout) };
        let first_record = 1;
        let expires_at = oldest.appended_by(first_record) + timeout;

        if now < expires_at {
            return Err(expires_at);
        }

        // If the youngest records still have time, only the oldest ones are cut off and fail.
        if now < oldest.appended_at.last + timeout
            && let Some(cut) = oldest.cut_by_age()
        {
            self.cut_oldest(&mut state, cut, pool);
        }

        self.take_from(state).ok_or(expires_at)
    }

    /// If the queue is empty, frees its memory and marks it as no longer active in the Sender. Its
    /// next batch then reports it as an arrival again. Returns whether the queue is empty.
    pub(crate) fn unlist_if_empty(&self) -> bool {
        let mut state = self.state.lock();
        if state.open.is_some() || !state.full.is_empty() {
            return false;
        }

        state.listed = false;
        state.full = VecDeque::new();

        // The Sender no longer updates these hints. The next batch must wake it if it is full
        // or awaited before the Sender has seen it.
        self.set_wake_size(self.batch_size);
        self.set_leader_busy(false);
        true
    }

    /// Limits the size of batches for a time, after the broker has refused a larger one. Returns
    /// whether the limit was higher.
    pub(crate) fn lower_max_batch(&self, bytes: usize, now: Instant) -> bool {
        let mut state = self.state.lock();
        let was_higher = state.max_batch > bytes;
        state.max_batch = state.max_batch.min(bytes);
        state.lowered_until = now + LOWERED_FOR;
        was_higher
    }

    /// Marks the age of the records in the open batch, so that they can expire with this
    /// `precision` (behaviour accumulator_65).
    ///
    /// A batch that is older than that no longer grows beyond batch.size, because each cut of
    /// expired records copies the whole batch.
    pub(crate) fn mark_age(&self, precision: Duration, now: Instant) {
        let mut guard = self.lock_at(now);
        let state = &mut *guard;
        let Some(batch) = &mut state.open else { return };
        batch.mark_age(precision / 2, now);

        if now < batch.appended_at.first + precision || !state.can_grow {
            return;
        }
        state.can_grow = false;

        // The batch will not grow into a large buffer any more, so give the unused part back.
        if batch.memory.bytes() > 2 * self.batch_size {
            state.last_batch = batch.builder.len();
            let unused = batch.take_unused_memory();

            // Returning memory wakes the callers that wait for it, so release the lock first.
            drop(guard);
            drop(unused);
        }
    }

    /// Marks the queues as freed, if the Sender has retired all of them. Returns whether it has.
    pub(super) fn free_all(queues: &[&Arc<Self>]) -> bool {
        let mut states: Vec<_> = queues.iter().map(|queue| queue.state.lock()).collect();
        let are_unused = states.iter().all(|state| !state.listed);
        states.iter_mut().for_each(|state| state.is_freed = are_unused);
        are_unused
    }
}

impl fmt::Debug for PartitionQueue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "PartitionQueue({}-{})", self.topic, self.partition)
    }
}

/// The sizes of a queue's batches in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct QueueSizes {
    pub(crate) first: usize,
    pub(crate) all: usize,
    /// Whether the first batch accepts no more records.
    pub(crate) closed: bool,
}

#[cfg(test)]
mod tests {
    use rand::rngs::SmallRng;
    use rand::{RngExt, SeedableRng};

    use super::*;
    use crate::producer::completion::IncompleteBatches;

    const BATCH_SIZE: usize = 16 << 10;
    const MAX_BATCH: usize = 1 << 20;
    const TOTAL: usize = 4 << 20;
    /// The extra space that appending may need at the end of a buffer.
    const SURPLUS: usize = 64;

    struct Queue {
        pool: Arc<BufferPool>,
        queue: PartitionQueue,
        incomplete: Arc<IncompleteBatches>,
    }

    impl Queue {
        fn new(pool: &Arc<BufferPool>, id: u32) -> Self {
            let queue = PartitionQueue::new(
                "t".into(),
                0,
                Arc::new(BuiltInPartitioner::new(0)),
                QueueId(id),
                BATCH_SIZE,
                MAX_BATCH,
                u32::MAX,
            );
            Self { pool: Arc::clone(pool), queue, incomplete: Arc::default() }
        }

        /// Appends a record. Returns false when there is no memory.
        fn append(&self, bytes: usize) -> bool {
            let value = vec![0; bytes];
            let record = Record::to("t").value(&value);
            let needed = bytes + SURPLUS;
            let mut state = self.queue.lock();
            if self.queue.append(&mut state, &record, 0, needed).is_some() {
                return true;
            }
            let size = BATCH_HEADER_LEN + needed;
            let expected = state.last_batch;
            let memory = self.pool.try_reserve_batch(size, expected, self.queue.id);
            let Some(memory) = memory else { return false };
            let completer = self.incomplete.open("t".into(), 0);
            let batch = OpenBatch::new(memory, &self.pool, completer, Instant::ORIGIN);
            self.queue.open(&mut state, batch);
            self.queue.append(&mut state, &record, 0, needed).expect("the first one fits");
            true
        }

        fn check(&self) {
            let state = self.queue.lock();
            for batch in state.full.iter().chain(&state.open) {
                let held = batch.builder.capacity();
                let charged = batch.memory.bytes();
                assert!(held <= charged + SURPLUS, "{held} bytes held, {charged} charged");
            }
        }
    }

    /// Frees a batch, as when the socket has sent it.
    fn free_batch(batch: OpenBatch) {
        drop(batch.memory.hold(batch.builder.into_buffer()));
    }

    #[test]
    fn accumulator_28_batch_uses_no_more_than_its_reserved_memory() {
        let mut rng = SmallRng::seed_from_u64(28);
        let pool = Arc::new(BufferPool::new(TOTAL, TOTAL));
        let queues: Vec<_> = (0..5).map(|id| Queue::new(&pool, id)).collect();
        let mut taken: VecDeque<OpenBatch> = VecDeque::new();
        for _ in 0..20_000 {
            let queue = &queues[rng.random_range(0..queues.len())];
            let size = [100, 5_000, 100_000][rng.random_range(0..3)];
            let is_taken = rng.random_bool(0.03) || !queue.append(size);
            if is_taken && let Some(batch) = queue.queue.take() {
                assert!(batch.builder.capacity() <= batch.memory.bytes() + SURPLUS);
                taken.push_back(batch);
            }
            if taken.len() > rng.random_range(0..4) {
                taken.pop_front().into_iter().for_each(free_batch);
            }
            queue.check();
        }
        let left = queues.iter().flat_map(|queue| std::iter::from_fn(|| queue.queue.take()));
        taken.into_iter().chain(left).for_each(free_batch);
        assert_eq!(pool.free(), pool.total());
    }

    /// Each record brings a grant, as when thousands of callers wait.
    #[test]
    fn accumulator_85_batch_grows_in_few_steps_and_within_the_memory_of_its_waiters() {
        for bytes in [100, 900, 1_000, 3_900, 30_000] {
            let pool = Arc::new(BufferPool::new(TOTAL, TOTAL));
            let queue = Queue::new(&pool, 0);
            assert!(queue.append(bytes));
            let needed = bytes + SURPLUS;

            let mut steps = 0;
            while queue.queue.accepts(&queue.queue.lock(), needed) {
                let charge = pool.charge_for(BATCH_HEADER_LEN + needed);
                let mut grant = pool.try_reserve(charge, QueueId(0)).expect("free");
                let mut state = queue.queue.lock();
                let capacity_of =
                    |state: &QueueState| state.open.as_ref().expect("a batch").builder.capacity();
                let capacity = capacity_of(&state);
                queue.queue.add_memory(&mut state, &mut grant, needed);
                steps += usize::from(capacity_of(&state) != capacity);
                drop((state, grant));

                let rest = pool.try_reserve(pool.free(), QueueId(1));
                assert!(queue.append(bytes), "the record needs no further memory");
                drop(rest);
                queue.check();

                let size = queue.queue.sizes().all + SURPLUS;
                assert!(pool.total() - pool.free() <= charge.max(size + size / 8));
            }

            assert!(steps <= 100, "{steps} steps for records of {bytes} bytes");
            free_batch(queue.queue.take().expect("a batch"));
            assert_eq!(pool.free(), pool.total());
        }
    }

    #[test]
    fn accumulator_65_record_from_after_the_start_of_a_turn_does_not_expire_early() {
        let pool = Arc::new(BufferPool::new(TOTAL, TOTAL));
        let mut queue = Queue::new(&pool, 0);
        queue.queue.clock = AppendClock(Some(Arc::new(|| Instant::from_millis(50))));
        assert!(queue.append(10) && queue.append(10));
        let expires_at =
            queue.queue.take_expired(Duration::from_secs(1), &pool, Instant::ORIGIN).err();
        assert_eq!(expires_at, Some(Instant::from_millis(1_050)));
    }

    #[test]
    fn new_batch_reserves_the_size_of_the_last_one() {
        let pool = Arc::new(BufferPool::new(2 * TOTAL, TOTAL));
        let queue = Queue::new(&pool, 0);
        while queue.queue.sizes().first < 600_000 {
            assert!(queue.append(10_000));
        }
        let first = queue.queue.take().expect("a batch");
        assert_eq!(first.memory.bytes(), MAX_BATCH);
        let buffer = first.builder.body().as_ptr();
        free_batch(first);
        assert!(queue.append(10_000));
        let second = queue.queue.lock().open.take().expect("a batch");
        assert_eq!(second.memory.bytes(), MAX_BATCH);
        assert_eq!(second.builder.body().as_ptr(), buffer, "the buffer is used again");
        queue.queue.open(&mut queue.queue.lock(), second);
        // The second batch was smaller: its unused memory is returned, and the next one starts with
        // less.
        let second = queue.queue.take().expect("a batch");
        assert_eq!(second.memory.bytes(), 16 << 10);
        assert!(queue.append(100));
        let third = queue.queue.lock().open.take().expect("a batch");
        assert_eq!(third.memory.bytes(), 16 << 10);
    }
}
