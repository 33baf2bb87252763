//! [`RecordAccumulator`]: queues records in batches, one queue per partition, until the Sender
//! takes them.
//!
//! Kafka: `RecordAccumulator`. All methods can be called from any thread. None of them blocks.
//! buffer.memory limits the queued records.
//!
//! Lock order: all queues, a partition's queue, then the incomplete batches, then the buffer pool.
//! Release all locks before waking a task.

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use milena_protocol::records::BATCH_HEADER_LEN;

use super::arrivals::Arrivals;
use super::buffer_pool::{BufferPool, MemoryWait, QueueId, Reservation};
use super::completion::{AllComplete, IncompleteBatches, Outcome};
use super::open_batch::{AppendClock, OpenBatch};
use super::partition_queue::{Appended, PartitionQueue, QueueState};
use super::partitioner::{BuiltInPartitioner, PartitionPolicy};
use super::topic_queues::{AllQueues, TopicQueues};
use super::unseen_failures::{Undelivered, UnseenFailures};
use super::{AppendError, BatchObserver, Delivery, ProduceError};
use crate::cluster::{TopicInfo, TopicPartition};
use crate::config::{KeyPartitioner, ProducerConfig};
use crate::invariant::bug;
use crate::metrics::ClientMetrics;
use crate::record::Record;
use crate::signal::Signal;
use crate::sync::{AtomicBool, AtomicUsize, Mutex, Ordering, fence};
use crate::time::Instant;

/// The result of [`RecordAccumulator::append`].
#[derive(Debug)]
pub enum Append {
    /// The record is queued.
    Appended(Delivery),
    /// buffer.memory is used up. Wait, and append again with the memory that the wait returns.
    NeedsMemory(MemoryWait),
}

/// The partition of a record, and how it was chosen.
#[derive(Clone, Copy)]
struct PartitionChoice {
    partition: i32,
    /// Whether the sticky partitioner chose it, so that any other partition would do as well.
    is_sticky: bool,
}

/// The queues of all partitions.
pub struct RecordAccumulator {
    /// The sticky partition changes after this many bytes: batch.size, or 0 for round robin.
    sticky_size: usize,
    max_request_size: usize,
    /// The smaller of max.request.size and buffer.memory. Larger records are refused.
    max_record_size: usize,
    linger: Duration,
    ignore_keys: bool,
    key_partitioner: KeyPartitioner,
    pool: Arc<BufferPool>,
    signal: Arc<Signal>,
    incomplete: Arc<IncompleteBatches>,
    /// An append locks it only for the first record of a partition, and for the first one with a
    /// new snapshot of a topic.
    queues: Mutex<AllQueues>,
    arrivals: Arrivals,
    /// The number of running flushes. During a flush, batches are sent without waiting for
    /// linger.ms.
    flushing: AtomicUsize,
    /// Whether new records are refused. Checked under a partition's lock, so that no record is
    /// appended after the last drain.
    refusing: AtomicBool,
    refusal: Mutex<Option<AppendError>>,
}

impl RecordAccumulator {
    /// Creates an empty accumulator. `signal` wakes the driver. `seed` initializes the choice of
    /// sticky partitions.
    pub fn new(config: &ProducerConfig, signal: Arc<Signal>, seed: u64) -> Self {
        let pool =
            Arc::new(BufferPool::new(config.buffer_memory, config.unavailable_memory_limit()));
        Self {
            sticky_size: if config.partitioner_round_robin { 0 } else { config.batch_size },
            max_request_size: config.max_request_size,
            max_record_size: config.max_request_size.min(config.buffer_memory),
            linger: config.aimed_linger(),
            ignore_keys: config.partitioner_ignore_keys || config.partitioner_round_robin,
            key_partitioner: config.key_partitioner,
            queues: Mutex::new(AllQueues::new(config, owner_of(&pool), seed)),
            pool,
            signal,
            incomplete: Arc::default(),
            arrivals: Arrivals::new(config.aimed_linger()),
            flushing: AtomicUsize::new(0),
            refusing: AtomicBool::new(false),
            refusal: Mutex::new(None),
        }
    }

    /// Queues a record for a partition of `topic`, which comes from the metadata.
    ///
    /// `timestamp` is in milliseconds since the Unix epoch. `memory` comes from the wait after an
    /// earlier [`Append::NeedsMemory`]. The cost per record is one copy and the partition's lock,
    /// without an allocation. Try [`append_to_open`](Self::append_to_open) first.
    ///
    /// # Errors
    /// [`AppendError`]; the record is not queued.
    pub fn append(
        &self,
        topic: &TopicInfo,
        record: &Record<'_>,
        timestamp: i64,
        now: Instant,
        memory: Option<Reservation>,
    ) -> Result<Append, AppendError> {
        self.append_up_to(self.max_request_size, topic, record, timestamp, now, memory)
    }

    /// Like [`append`](Self::append), with `max_size` in place of max.request.size. A record above
    /// that setting gets a request of its own.
    ///
    /// # Errors
    /// The same as for [`append`](Self::append).
    pub fn append_up_to(
        &self,
        max_size: usize,
        topic: &TopicInfo,
        record: &Record<'_>,
        timestamp: i64,
        now: Instant,
        memory: Option<Reservation>,
    ) -> Result<Append, AppendError> {
        let size = record.batch_size_upper_bound();
        self.check(size, max_size, timestamp)?;
        topic.touch(now);

        if let Some(queues) = self.known_queues(topic) {
            return self.append_to(queues, topic, record, timestamp, now, size, memory);
        }

        let queues = self.queues.lock().topic(topic);
        // The topic remembers the queues of only one accumulator. Ignore the error if another one
        // was first.
        let _ = topic.client_state.set(Arc::<TopicQueues>::clone(&queues));
        self.append_to(&queues, topic, record, timestamp, now, size, memory)
    }

    /// Queues a record if the partition has an open batch with room for it, which is the usual
    /// case. Otherwise returns None without queuing the record: call [`append`](Self::append).
    ///
    /// This is the fast path. It needs no clock, and the compiler can inline it.
    #[inline]
    pub fn append_to_open(
        &self,
        topic: &TopicInfo,
        record: &Record<'_>,
        timestamp: i64,
    ) -> Option<Delivery> {
        let size = record.batch_size_upper_bound();
        if size > self.max_record_size || timestamp < 0 {
            return None;
        }

        let queues = self.known_queues(topic)?;
        let PartitionChoice { partition, is_sticky } = self.partition(queues, topic, record)?;
        let queue = queues.known_queue(topic, partition)?;

        let mut state = queue.lock();
        if self.refusing.load(Ordering::Acquire) {
            return None;
        }
        let appended = queue.append(&mut state, record, timestamp, size - BATCH_HEADER_LEN)?;
        let completion = Arc::clone(state.open.as_ref()?.completer.completion());
        let must_switch = is_sticky && self.count_sticky(&mut state, appended);
        drop(state);

        self.finish_append(queues, topic, partition, must_switch, appended.became_ready);
        Some(Delivery::new(completion, appended.index, timestamp))
    }

    /// Ends the linger time of the batch with this record, because its caller now waits for the
    /// result (behaviour accumulator_78).
    pub fn end_linger(&self, delivery: &Delivery) {
        let batch = delivery.batch();
        let queue = self.queues.lock().known_queue(batch.topic(), batch.partition());
        if queue.is_some_and(|queue| queue.mark_awaited(batch)) {
            self.signal.notify();
        }
    }

    /// Returns a future that waits until all queued records are delivered or have failed. Until
    /// then, batches do not wait for linger.ms.
    pub fn flush(self: &Arc<Self>) -> Flush {
        self.flushing.fetch_add(1, Ordering::AcqRel);
        // See `is_urgent`.
        fence(Ordering::SeqCst);
        let batches = AllComplete::new(self.incomplete.snapshot());
        self.signal.notify();
        Flush { accumulator: Arc::clone(self), batches }
    }

    /// Returns the error that each new record gets, if the producer has had a fatal error.
    pub fn fatal_error(&self) -> Option<AppendError> {
        self.refusal.lock().clone().filter(|refusal| matches!(refusal, AppendError::Fatal(_)))
    }

    /// The memory that all batches share.
    pub fn pool(&self) -> &Arc<BufferPool> {
        &self.pool
    }

    /// Batches that are queued or in flight.
    pub fn incomplete_batches(&self) -> usize {
        self.incomplete.len()
    }

    /// Records that are queued or in flight.
    pub fn incomplete_records(&self) -> usize {
        let queues = self.queues.lock().all();
        queues.iter().map(|queue| queue.records()).sum::<usize>() + self.incomplete.records()
    }

    pub(super) fn set_metrics(&self, metrics: &Arc<ClientMetrics>) {
        self.incomplete.metrics.get_or_init(|| Arc::clone(metrics));
    }

    /// Sets the observer that is called when a batch is delivered or has failed. Call this before
    /// the first record. Do not use [`append_to_open`](Self::append_to_open) afterwards, because it
    /// does not keep the timestamps for the observer.
    pub fn set_observer(&self, observer: Arc<dyn BatchObserver>) {
        self.incomplete.set_observer(observer);
    }

    /// Returns the first batch that has failed since the last call.
    pub(crate) fn take_first_failure(&self) -> Option<(TopicPartition, ProduceError)> {
        self.incomplete.first_failure.lock().take()
    }

    /// Whether a batch has no result yet, or its failure was not [taken](Self::take_first_failure).
    pub(crate) fn has_open_results(&self) -> bool {
        // Check the batches first. A purge on another thread stores the failure before it removes
        // the batch, so if the batch is gone, its failure is already visible.
        self.incomplete_batches() > 0 || self.incomplete.first_failure.lock().is_some()
    }

    /// Sets the clock from which delivery.timeout.ms counts. It is read for each batch, not for
    /// each record. Call this before the first record.
    pub fn set_clock(&self, now: impl Fn() -> Instant + Send + Sync + 'static) {
        self.queues.lock().clock = AppendClock(Some(Arc::new(now)));
    }

    /// Sets how the partitioners choose. Call this before the first record.
    pub(super) fn set_policy(&self, policy: PartitionPolicy) {
        self.queues.lock().policy = Some(Arc::new(policy));
    }

    /// Failed records whose outcome no caller has read.
    pub(crate) fn unseen_failures(&self) -> &Arc<UnseenFailures> {
        self.incomplete.unseen()
    }

    /// Refuses new records with the error `why`. Queued records stay. Callers that wait for memory
    /// get the error.
    pub fn refuse(&self, why: AppendError) {
        {
            let mut refusal = self.refusal.lock();
            // Keep a fatal error: it explains more than that the producer was closed later.
            if !matches!(*refusal, Some(AppendError::Fatal(_))) {
                *refusal = Some(why);
            }
        }

        self.refusing.store(true, Ordering::Release);

        // An append may have checked `refusing` just before we set it. Take each queue's lock once
        // to wait for such an append. Otherwise a close could see no batch, and end before the
        // record is queued.
        let queues = self.queues.lock().all();
        queues.iter().for_each(|queue| drop(queue.lock()));

        self.pool.close();
        self.signal.notify();
    }

    /// Fails the records that the Sender has not taken with [`ProduceError::Closed`]. New records
    /// are still accepted.
    pub fn purge(&self) {
        self.abort(&ProduceError::Closed);
        self.signal.notify();
    }

    /// Whether records are refused.
    pub(crate) fn is_refusing(&self) -> bool {
        self.refusing.load(Ordering::Acquire)
    }

    /// Fails all queued records. Call [`refuse`](Self::refuse) first, so that no records are added.
    pub(crate) fn abort(&self, error: &ProduceError) {
        // A queue that is created later gets no records: its creator takes this lock, and then sees
        // the refusal.
        let queues = self.queues.lock().all();
        for queue in queues {
            while let Some(batch) = queue.take() {
                batch.completer.complete(Outcome::Failed(error.clone()));
            }
        }
    }

    pub(super) fn arrivals(&self) -> &Arrivals {
        &self.arrivals
    }

    /// See [`AllQueues::free_topics`].
    pub(super) fn free_topics(
        &self,
        is_unused: impl Fn(&str) -> bool,
        can_forget: impl Fn(QueueId) -> bool,
    ) -> Vec<QueueId> {
        self.queues.lock().free_topics(is_unused, can_forget)
    }

    /// Whether a flush is running.
    pub(crate) fn is_flushing(&self) -> bool {
        self.flushing.load(Ordering::Acquire) > 0
    }

    /// Returns the partitioner of a topic. None if no record was sent to it.
    pub(crate) fn partitioner(&self, topic: &str) -> Option<Arc<BuiltInPartitioner>> {
        self.queues.lock().known_topic(topic).map(|queues| Arc::clone(&queues.partitioner))
    }

    #[expect(clippy::too_many_arguments, reason = "the arguments of append, and derived values")]
    fn append_to(
        &self,
        queues: &TopicQueues,
        topic: &TopicInfo,
        record: &Record<'_>,
        timestamp: i64,
        now: Instant,
        size: usize,
        memory: Option<Reservation>,
    ) -> Result<Append, AppendError> {
        let chosen = self.partition(queues, topic, record);
        let PartitionChoice { partition, is_sticky } =
            chosen.ok_or_else(|| unknown_partition(topic, 0))?;
        let queue = &self
            .queue(queues, topic, partition)
            .ok_or_else(|| unknown_partition(topic, partition))?;

        // A wait can end with too little memory, such as 0 bytes if its partition has become
        // unavailable. Drop that reservation, and try to get a new one below.
        let mut memory = memory.filter(|memory| memory.bytes() >= size);
        // The memory may have been reserved for another partition. Moving it can wake other
        // callers, so it is done before the lock is taken.
        if let Some(memory) = &mut memory
            && memory.account() != queue.id
        {
            memory.move_to(queue.id);
        }

        let mut state = queue.lock();
        if self.refusing.load(Ordering::Acquire) {
            drop(state);
            return Err(self.refusal());
        }
        if state.is_freed {
            // The Sender has freed the topic since the caller found its queues.
            drop(state);
            let queues = self.queues.lock().topic(topic);
            return self.append_to(&queues, topic, record, timestamp, now, size, memory);
        }

        let needed = size - BATCH_HEADER_LEN;
        if let Some(grant) = &mut memory {
            queue.add_memory(&mut state, grant, needed);
        }

        let mut must_wake = false;
        let appended = match queue.append(&mut state, record, timestamp, needed) {
            Some(appended) => appended,
            None => {
                let had_open_batch = state.open.is_some();
                if !self.can_waiters_fill(queue, &state, needed) {
                    queue.close_open(&mut state, now);
                }

                // Reserve as much as the previous batch needed if that is free, and at least
                // `least` bytes.
                let expected = state.last_batch.min(state.max_batch);
                if let Some(memory) = &mut memory {
                    memory.expect_batch_of(expected);
                }
                let least = size.max(self.pool.limit_wanted(state.wanted_buffer(), queue.id));
                let memory =
                    memory.or_else(|| self.pool.try_reserve_batch(least, expected, queue.id));

                let Some(memory) = memory else {
                    drop(state);
                    let wait = self.pool.wait(self.pool.charge_for(least), queue.id, is_sticky);
                    // See `is_urgent`.
                    fence(Ordering::SeqCst);
                    self.signal.notify();
                    return Ok(Append::NeedsMemory(wait));
                };

                // A batch that was just closed is ready to be sent.
                must_wake = self.open_batch(queue, &mut state, memory, now) || had_open_batch;
                let Some(appended) = queue.append(&mut state, record, timestamp, needed) else {
                    bug!("a new batch of {queue:?} has refused its first record");
                    return Err(AppendError::Closed);
                };
                appended
            }
        };

        let Some(batch) = &mut state.open else {
            bug!("{queue:?} has accepted a record without an open batch");
            return Err(AppendError::Closed);
        };
        batch.note_appends(&queue.clock, now);
        batch.completer.note_timestamp(timestamp);
        let delivery =
            Delivery::new(Arc::clone(batch.completer.completion()), appended.index, timestamp);
        let must_switch = is_sticky && self.count_sticky(&mut state, appended);
        drop(state);

        if appended.index == 0 {
            tracing::trace!(topic = %topic.name, partition, "opened a batch");
        }

        self.finish_append(
            queues,
            topic,
            partition,
            must_switch,
            must_wake || appended.became_ready,
        );
        Ok(Append::Appended(delivery))
    }

    /// Whether the open batch has refused a record of `needed` bytes only for lack of memory, while
    /// earlier callers wait. It then stays open for them (behaviour accumulator_85).
    ///
    /// Suppose that 40,000 tasks wait after a stall, and that 3,000 more arrive in each second. If
    /// each of them closed the batch, the next waiter would open another one for a single record.
    /// A request carries only one batch of a partition, so the producer would stay slower than its
    /// input for ever.
    ///
    /// The batch is not held back for these waiters: the Sender takes it as soon as the leader
    /// accepts a request. The first caller that finds no memory does close the batch, because that
    /// makes it ready even if the caller gives up at once, as `try_send` does.
    fn can_waiters_fill(&self, queue: &PartitionQueue, state: &QueueState, needed: usize) -> bool {
        queue.accepts(state, needed) && !self.pool.is_first_in_line(queue.id)
    }

    /// Chooses the record's partition. None when the topic has no partitions.
    #[inline]
    fn partition(
        &self,
        queues: &TopicQueues,
        topic: &TopicInfo,
        record: &Record<'_>,
    ) -> Option<PartitionChoice> {
        if let Some(partition) = record.partition {
            return Some(PartitionChoice { partition, is_sticky: false });
        }

        if !self.ignore_keys
            && let Some(partition) =
                self.key_partitioner.partition(record.key, topic.partitions.len())
        {
            return Some(PartitionChoice { partition, is_sticky: false });
        }

        let partition = queues.partitioner.partition(topic)?;
        Some(PartitionChoice { partition, is_sticky: true })
    }

    /// Completes an append after the partition's lock is released.
    #[inline]
    fn finish_append(
        &self,
        queues: &TopicQueues,
        topic: &TopicInfo,
        partition: i32,
        must_switch: bool,
        must_wake: bool,
    ) {
        if must_switch {
            queues.partitioner.switch(partition, topic);
        }
        if must_wake {
            self.signal.notify();
        }
    }

    /// Counts the bytes that the sticky partitioner sent to the partition. Returns true after
    /// batch.size bytes, when it must choose another partition (KIP-794).
    #[inline]
    fn count_sticky(&self, state: &mut QueueState, appended: Appended) -> bool {
        state.sticky_bytes += appended.bytes;
        let must_switch = state.sticky_bytes >= self.sticky_size;
        if must_switch {
            state.sticky_bytes = 0;
        }
        must_switch
    }

    /// Opens a batch. Returns whether to wake the Sender at once.
    fn open_batch(
        &self,
        queue: &Arc<PartitionQueue>,
        state: &mut QueueState,
        memory: Reservation,
        now: Instant,
    ) -> bool {
        let completer = self.incomplete.open(Arc::clone(&queue.topic), queue.partition);
        let batch = OpenBatch::new(memory, &self.pool, completer, now);
        let is_arrival = queue.open(state, batch);

        // The Sender checks an active queue within linger.ms, which is early enough for the new
        // batch.
        let would_be_late = is_arrival && self.arrivals.add(queue, now);
        would_be_late || self.linger.is_zero() || self.is_urgent()
    }

    /// Whether a caller waits for a flush or for memory, so that a new batch must not linger
    /// (behaviour accumulator_22).
    ///
    /// That caller has woken the Sender, but perhaps before the batch was in its queue. With a
    /// fence on both sides, either the Sender has seen the batch, or this thread sees the caller.
    fn is_urgent(&self) -> bool {
        fence(Ordering::SeqCst);
        self.is_flushing() || self.pool.has_waiters()
    }

    fn check(&self, size: usize, max_size: usize, timestamp: i64) -> Result<(), AppendError> {
        let too_large = |limit, setting| Err(AppendError::RecordTooLarge { size, limit, setting });

        if size > max_size {
            return too_large(max_size, "max.request.size");
        }
        if size > self.pool.total() {
            return too_large(self.pool.total(), "buffer.memory");
        }
        if timestamp < 0 {
            return Err(AppendError::NegativeTimestamp(timestamp));
        }
        Ok(())
    }

    fn refusal(&self) -> AppendError {
        self.refusal.lock().clone().unwrap_or(AppendError::Closed)
    }

    /// Returns the queues that the topic's snapshot remembers. This needs no map lookup and no
    /// reference count.
    #[inline]
    fn known_queues<'a>(&self, topic: &'a TopicInfo) -> Option<&'a TopicQueues> {
        let queues = topic.client_state.get()?.downcast_ref::<TopicQueues>()?;
        queues.serves(topic, owner_of(&self.pool)).then_some(queues)
    }

    /// Returns the queue of a partition, and creates it for the first record. None if the topic has
    /// no such partition.
    fn queue(
        &self,
        queues: &TopicQueues,
        topic: &TopicInfo,
        partition: i32,
    ) -> Option<Arc<PartitionQueue>> {
        topic.partition(partition)?;
        if let Some(queue) = queues.known_queue(topic, partition) {
            return Some(Arc::clone(queue));
        }

        let queue = self.queues.lock().queue(topic, partition)?;
        queues.remember(&queue);
        Some(queue)
    }
}

/// Identifies an accumulator by the address of its buffer pool.
#[inline]
fn owner_of(pool: &Arc<BufferPool>) -> usize {
    Arc::as_ptr(pool).addr()
}

impl fmt::Debug for RecordAccumulator {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RecordAccumulator")
            .field("pool", &self.pool)
            .field("incomplete_batches", &self.incomplete.len())
            .finish_non_exhaustive()
    }
}

#[cold]
fn unknown_partition(topic: &TopicInfo, partition: i32) -> AppendError {
    AppendError::UnknownPartition {
        topic: Arc::clone(&topic.name),
        partition,
        count: topic.partitions.len(),
    }
}

/// Waits for the records that were queued when [`RecordAccumulator::flush`] was called. Returns an
/// error if some were not delivered.
pub struct Flush {
    accumulator: Arc<RecordAccumulator>,
    batches: AllComplete,
}

impl Future for Flush {
    type Output = Result<(), Undelivered>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        self.batches.poll(cx)
    }
}

impl Drop for Flush {
    fn drop(&mut self) {
        self.accumulator.flushing.fetch_sub(1, Ordering::AcqRel);
    }
}

impl fmt::Debug for Flush {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Flush")
    }
}
