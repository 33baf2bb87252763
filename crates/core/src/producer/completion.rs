//! The results of records. All records of a batch share one completion, so that a record needs no
//! allocation of its own.

use std::collections::BTreeMap;
use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};

use milena_protocol::ErrorCode;
use milena_protocol::records::{NO_TIMESTAMP, TimestampType};

use super::ProduceError;
use super::unseen_failures::{FailureId, Undelivered, UnseenFailures};
use crate::cluster::TopicPartition;
use crate::invariant::bug;
use crate::metrics::{ClientMetrics, SensorId};
use crate::record::RecordMetadata;
use crate::sync::{AtomicBool, AtomicU32, AtomicU64, Mutex, OnceLock, Ordering};

/// The result of a batch.
#[derive(Clone, Debug)]
pub(crate) enum Outcome {
    /// The broker has written the batch.
    Acknowledged {
        /// The offset of the first record. `None` if the broker did not send one.
        base_offset: Option<i64>,
        /// The timestamp of all records, if the topic uses LogAppendTime.
        log_append_time: Option<i64>,
    },
    /// The batch has failed. [`Delivery::maybe_written`] shows whether a broker may have it.
    Failed(ProduceError),
    /// The broker has rejected the batch because of some of its records, which are sorted by index
    /// (KIP-467).
    Refused { code: ErrorCode, records: Arc<[RefusedRecord]> },
    /// The records were moved to other batches. Sorted by the index of the first record.
    Split(Vec<Piece>),
}

/// A record that a broker has named as the reason for rejecting its batch.
#[derive(Clone, Debug)]
pub(crate) struct RefusedRecord {
    /// The record's index in its batch.
    pub(crate) index: u32,
    pub(crate) message: Option<Arc<str>>,
}

/// Consecutive records that were moved from one batch to another.
#[derive(Clone, Debug)]
pub(crate) struct Piece {
    /// The index of the first record in the old batch.
    pub(crate) first: u32,
    /// The index of the first record in the new batch.
    pub(crate) base: u32,
    pub(crate) completion: Arc<BatchCompletion>,
}

/// The result of a batch, shared by the batch and the [`Delivery`] of each record. It is set once.
pub struct BatchCompletion {
    topic: Arc<str>,
    partition: i32,
    /// How often the records were sent.
    attempts: AtomicU32,
    /// Whether the batch is in flight, or its state is not `BatchState::NotWritten`. A copy for the
    /// callers' threads.
    maybe_written: AtomicBool,
    /// The number of records. 0 while the batch accepts more.
    records: AtomicU32,
    /// The timestamps of the records, until the batch has a result. Only a producer with a
    /// [`BatchObserver`] keeps them.
    timestamps: Mutex<Vec<i64>>,
    unseen: Arc<UnseenFailures>,
    /// The key in [`IncompleteBatches`].
    id: u64,
    outcome: OnceLock<Outcome>,
    /// One slot for each waiting future.
    wakers: Mutex<Vec<Option<Waker>>>,
}

/// A future's slot in the list of wakers.
#[derive(Debug, PartialEq, Eq)]
struct Slot(u32);

impl Slot {
    /// The future has no waker in the list.
    const NONE: Self = Self(u32::MAX);
    /// The caller has read the result.
    const SEEN: Self = Self(u32::MAX - 1);
}

impl BatchCompletion {
    /// The topic's name.
    pub fn topic(&self) -> &Arc<str> {
        &self.topic
    }

    /// The partition.
    #[inline]
    pub fn partition(&self) -> i32 {
        self.partition
    }

    /// The number of records. 0 while the batch accepts more.
    fn records(&self) -> usize {
        self.records.load(Ordering::Relaxed) as usize
    }

    pub(crate) fn note_sent(&self) {
        self.attempts.fetch_add(1, Ordering::Relaxed);
        self.set_maybe_written(true);
    }

    pub(crate) fn set_maybe_written(&self, maybe_written: bool) {
        self.maybe_written.store(maybe_written, Ordering::Relaxed);
    }

    /// Whether any attempt may have written the records, including one in flight.
    pub(crate) fn maybe_written(&self) -> bool {
        self.maybe_written.load(Ordering::Relaxed)
    }

    fn resolve(&self, outcome: Outcome) {
        if self.outcome.set(outcome).is_err() {
            return;
        }

        let wakers = std::mem::take(&mut *self.wakers.lock());
        wakers.into_iter().flatten().for_each(Waker::wake);
    }

    fn poll(&self, slot: &mut Slot, cx: &mut Context<'_>) -> Poll<&Outcome> {
        if let Some(outcome) = self.outcome.get() {
            return Poll::Ready(outcome);
        }

        let mut wakers = self.wakers.lock();
        // `resolve` sets the outcome before it takes the wakers. If there is no outcome here,
        // `resolve` will see this waker.
        if let Some(outcome) = self.outcome.get() {
            return Poll::Ready(outcome);
        }

        match wakers.get_mut(slot.0 as usize) {
            Some(waker) => {
                if !waker.as_ref().is_some_and(|w| w.will_wake(cx.waker())) {
                    *waker = Some(cx.waker().clone());
                }
            }
            None => {
                *slot = Slot(u32::try_from(wakers.len()).unwrap_or(u32::MAX));
                wakers.push(Some(cx.waker().clone()));
            }
        }
        Poll::Pending
    }

    /// Returns the result of the record at this index.
    #[inline]
    fn read(
        &self,
        index: u32,
        outcome: &Outcome,
        timestamp: i64,
    ) -> Result<RecordMetadata, ProduceError> {
        match outcome {
            Outcome::Acknowledged { base_offset, log_append_time } => Ok(RecordMetadata {
                topic: Arc::clone(&self.topic),
                partition: self.partition(),
                offset: base_offset.map(|base| base.saturating_add(i64::from(index))),
                timestamp: log_append_time.unwrap_or(timestamp),
                timestamp_type: match log_append_time {
                    Some(_) => TimestampType::LogAppendTime,
                    None => TimestampType::CreateTime,
                },
            }),
            outcome => Err(self.error_at(index, outcome).unwrap_or(ProduceError::Closed)),
        }
    }

    /// Returns the error of the record at this index, if the batch has failed.
    fn error_at(&self, index: u32, outcome: &Outcome) -> Option<ProduceError> {
        match outcome {
            Outcome::Acknowledged { .. } | Outcome::Split(_) => None,
            Outcome::Failed(error) => Some(error.clone()),
            Outcome::Refused { code, records } => {
                let topic = Arc::clone(&self.topic);
                let partition = self.partition();
                let code = *code;

                let Ok(place) = records.binary_search_by_key(&index, |refused| refused.index)
                else {
                    return Some(ProduceError::BatchMate { topic, partition, code });
                };
                let message =
                    records[place].message.clone().unwrap_or_else(|| Arc::from(code.message()));
                Some(ProduceError::InvalidRecord { topic, partition, code, message })
            }
        }
    }

    /// Identifies the error of the record at this index.
    fn failure_at(&self, index: u32, outcome: &Outcome) -> FailureId {
        let is_named = match outcome {
            Outcome::Refused { records, .. } => {
                records.binary_search_by_key(&index, |refused| refused.index).is_ok()
            }
            _ => false,
        };
        FailureId {
            batch: self.id,
            record: if is_named { index } else { FailureId::OTHER_RECORDS },
        }
    }

    /// Removes the waker of a future that no longer waits.
    fn forget(&self, slot: &Slot) {
        if *slot != Slot::NONE
            && self.outcome.get().is_none()
            && let Some(waker) = self.wakers.lock().get_mut(slot.0 as usize)
        {
            // The slot is not reused, so each cancelled `flush` leaves 16 bytes here until the
            // batch ends.
            *waker = None;
        }
    }
}

impl fmt::Debug for BatchCompletion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}: {:?}", self.topic, self.partition(), self.outcome.get())
    }
}

/// The future result of a record: acknowledged or failed.
///
/// Dropping it does not cancel the record. It works with any async runtime.
pub struct Delivery {
    completion: Arc<BatchCompletion>,
    index: u32,
    slot: Slot,
    timestamp: i64,
}

/// The batch that had a record when [`Delivery::locate`] looked for it.
struct CurrentBatch<'a> {
    batch: &'a BatchCompletion,
    /// Whether the batch was acknowledged or had failed at that moment.
    has_result: bool,
}

impl Delivery {
    #[inline]
    pub(crate) fn new(completion: Arc<BatchCompletion>, index: u32, timestamp: i64) -> Self {
        Self { completion, index, slot: Slot::NONE, timestamp }
    }

    /// The partition of the record.
    #[inline]
    pub fn partition(&self) -> i32 {
        self.completion.partition()
    }

    /// The batch that the record was appended to.
    pub(super) fn batch(&self) -> &Arc<BatchCompletion> {
        &self.completion
    }

    /// How often the record was sent. 0 while it waits in the producer's queue. More than 1 after a
    /// retry. A record that failed with 0 attempts is certainly not in the log.
    pub fn attempts(&self) -> u32 {
        self.locate().batch.attempts.load(Ordering::Relaxed)
    }

    /// Whether a broker may have written the record. False only if it was never sent, or if brokers
    /// have refused every attempt.
    pub fn maybe_written(&self) -> bool {
        self.locate().batch.maybe_written()
    }

    /// Follows all splits to the batch that has the record now.
    #[inline]
    fn locate(&self) -> CurrentBatch<'_> {
        let mut batch = &self.completion;
        let mut index = self.index;
        loop {
            // Load each outcome only once. The driver can split the batch at any moment, and a
            // second load would take that split for the result of a record that is still pending.
            let outcome = batch.outcome.get();
            if let Some(Outcome::Split(pieces)) = outcome
                && let Some(piece) = piece_of(pieces, index)
            {
                (batch, index) = piece;
            } else {
                return CurrentBatch { batch, has_result: outcome.is_some() };
            }
        }
    }

    /// The record's result, if it is available.
    #[inline]
    pub fn result(&mut self) -> Option<Result<RecordMetadata, ProduceError>> {
        loop {
            let (completion, index) = match self.completion.outcome.get()? {
                Outcome::Split(pieces) => piece_of(pieces, self.index).map(owned)?,
                outcome => {
                    let result = self.read(outcome);
                    self.slot = Slot::SEEN;
                    return Some(result);
                }
            };
            self.follow(completion, index);
        }
    }

    /// Whether the record has a result.
    #[inline]
    pub fn is_complete(&self) -> bool {
        self.locate().has_result
    }

    /// Waits until the record has a result. Unlike the future, this does not count a failure as
    /// seen.
    pub fn poll_complete(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        while let Outcome::Split(pieces) = ready!(self.completion.poll(&mut self.slot, cx))
            && let Some((completion, index)) = piece_of(pieces, self.index).map(owned)
        {
            self.follow(completion, index);
        }
        Poll::Ready(())
    }

    /// Disables the cleanup in `Drop`. The child of a `fork` needs this, because the cleanup takes
    /// locks that a thread of the parent may have held.
    pub fn disown(&mut self) {
        self.slot = Slot::SEEN;
    }

    /// Continues with the batch that the record was moved to.
    fn follow(&mut self, completion: Arc<BatchCompletion>, index: u32) {
        self.completion = completion;
        self.index = index;
        self.slot = Slot::NONE;
    }

    #[inline]
    fn read(&self, outcome: &Outcome) -> Result<RecordMetadata, ProduceError> {
        if !matches!(outcome, Outcome::Acknowledged { .. }) && self.slot != Slot::SEEN {
            self.completion.unseen.remove_unread(self.completion.failure_at(self.index, outcome));
        }
        self.completion.read(self.index, outcome, self.timestamp)
    }
}

/// The batch that record `index` was moved to, and its index there.
fn piece_of(pieces: &[Piece], index: u32) -> Option<(&Arc<BatchCompletion>, u32)> {
    let after = pieces.partition_point(|piece| piece.first <= index);
    let Some(piece) = pieces[..after].last() else {
        bug!("record {index} is in no piece of its split batch");
        return None;
    };
    Some((&piece.completion, piece.base + (index - piece.first)))
}

fn owned((completion, index): (&Arc<BatchCompletion>, u32)) -> (Arc<BatchCompletion>, u32) {
    (Arc::clone(completion), index)
}

impl Future for Delivery {
    type Output = Result<RecordMetadata, ProduceError>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let this = self.get_mut();
        ready!(this.poll_complete(cx));
        Poll::Ready(this.result().unwrap_or(Err(ProduceError::Closed)))
    }
}

impl Drop for Delivery {
    #[inline]
    fn drop(&mut self) {
        if self.slot != Slot::SEEN {
            self.drop_unseen();
        }
    }
}

impl Delivery {
    /// Handles the drop of a delivery whose result the caller has not read.
    fn drop_unseen(&mut self) {
        match self.completion.outcome.get() {
            None => self.completion.forget(&self.slot),
            Some(Outcome::Split(pieces)) => {
                if let Some((completion, index)) = piece_of(pieces, self.index).map(owned) {
                    self.follow(completion, index);
                    self.drop_unseen();
                }
            }
            Some(outcome) => {
                if let Some(error) = self.completion.error_at(self.index, outcome) {
                    self.completion.unseen.add_dropped(&self.completion.topic, 1, error);
                }
            }
        }
    }
}

impl fmt::Debug for Delivery {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "Delivery({}-{}, record {} of its batch)",
            self.completion.topic,
            self.completion.partition(),
            self.index
        )
    }
}

/// All batches that are queued or in flight, for `flush` (Kafka: `IncompleteBatches`). Limited by
/// buffer.memory.
#[derive(Debug, Default)]
pub(crate) struct IncompleteBatches {
    next: AtomicU64,
    /// Counts the failed records.
    pub(super) metrics: OnceLock<Arc<ClientMetrics>>,
    observer: OnceLock<Arc<dyn BatchObserver>>,
    unseen: Arc<UnseenFailures>,
    batches: Mutex<BTreeMap<u64, Arc<BatchCompletion>>>,
    /// The first failed batch that the `TransactionManager` has not seen.
    pub(crate) first_failure: Mutex<Option<(TopicPartition, ProduceError)>>,
}

impl IncompleteBatches {
    /// Creates the completion of a new batch.
    pub(crate) fn open(self: &Arc<Self>, topic: Arc<str>, partition: i32) -> Completer {
        self.open_after(topic, partition, 0)
    }

    fn open_after(self: &Arc<Self>, topic: Arc<str>, partition: i32, attempts: u32) -> Completer {
        let id = self.next.fetch_add(1, Ordering::Relaxed);
        let completion = Arc::new(BatchCompletion {
            topic,
            partition,
            attempts: AtomicU32::new(attempts),
            maybe_written: AtomicBool::new(false),
            records: AtomicU32::new(0),
            timestamps: Mutex::default(),
            unseen: Arc::clone(&self.unseen),
            id,
            outcome: OnceLock::new(),
            wakers: Mutex::default(),
        });

        self.batches.lock().insert(id, Arc::clone(&completion));
        Completer {
            completion,
            incomplete: Arc::clone(self),
            is_piece: false,
            sizes: OriginalSizes::default(),
        }
    }

    /// Sets the observer that is called when a batch has a result. Only the first call has an
    /// effect.
    pub(crate) fn set_observer(&self, observer: Arc<dyn BatchObserver>) {
        // Ignore the error: a producer sets its observer once, before the first batch.
        let _ = self.observer.set(observer);
    }

    /// Failed records whose error no caller has read.
    pub(crate) fn unseen(&self) -> &Arc<UnseenFailures> {
        &self.unseen
    }

    /// The number of records in closed batches without a result.
    pub(crate) fn records(&self) -> usize {
        // A batch leaves the map only after its callers were woken. A caller that has its result
        // may drop the producer before that, and must not be warned of unsent records.
        let batches = self.batches.lock();
        let without_result = batches.values().filter(|batch| batch.outcome.get().is_none());
        without_result.map(|batch| batch.records()).sum()
    }

    /// The batches that are incomplete now, oldest first.
    pub(crate) fn snapshot(&self) -> Vec<Arc<BatchCompletion>> {
        // A batch with a result may still be in the map. Leave it out, because its deliveries
        // already have the result.
        let batches = self.batches.lock();
        batches.values().filter(|batch| batch.outcome.get().is_none()).cloned().collect()
    }

    /// The number of incomplete batches.
    pub(crate) fn len(&self) -> usize {
        self.batches.lock().len()
    }
}

/// Sets the result of a batch. If the batch is dropped without a result, its records fail, so that
/// no [`Delivery`] waits forever.
#[derive(Debug)]
pub(crate) struct Completer {
    completion: Arc<BatchCompletion>,
    incomplete: Arc<IncompleteBatches>,
    /// Whether the batch is a piece of a split batch. Its records' deliveries may then still refer
    /// to the original batch's completion.
    is_piece: bool,
    pub(crate) sizes: OriginalSizes,
}

/// The sizes of a batch before compression, for the metrics.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct OriginalSizes {
    /// 0 for the pieces of a batch that was too large.
    pub(crate) batch: usize,
    pub(crate) largest_record: usize,
}

impl Completer {
    pub(crate) fn completion(&self) -> &Arc<BatchCompletion> {
        &self.completion
    }

    /// Creates the completion of a new batch that takes some of this batch's records. It keeps the
    /// number of attempts.
    pub(crate) fn piece(&self) -> Self {
        let BatchCompletion { topic, attempts, .. } = &*self.completion;
        let attempts = attempts.load(Ordering::Relaxed);
        let mut piece =
            self.incomplete.open_after(Arc::clone(topic), self.completion.partition(), attempts);

        piece.completion.set_maybe_written(self.completion.maybe_written());
        piece.is_piece = true;
        piece.sizes.largest_record = self.sizes.largest_record;
        piece
    }

    /// Sets the number of records when the batch is closed.
    pub(crate) fn set_records(&self, records: u32) {
        self.completion.records.store(records, Ordering::Relaxed);
    }

    /// Keeps the timestamp of the record that was just appended, if an observer needs it.
    pub(crate) fn note_timestamp(&self, timestamp: i64) {
        if self.incomplete.observer.get().is_some() {
            self.completion.timestamps.lock().push(timestamp);
        }
    }

    /// Sets the result. Only the first call has an effect.
    pub(crate) fn complete(&self, outcome: Outcome) {
        if self.is_complete() {
            return;
        }

        // The observer comes first, because the result lets `flush` and the deliveries return.
        if let Some(observer) = self.incomplete.observer.get() {
            self.call_observer(observer.as_ref(), &outcome);
        }

        // A refused batch is reported with the error of an invalid record, which names the cause.
        let culprit = match &outcome {
            Outcome::Refused { records, .. } => records.first().map_or(0, |refused| refused.index),
            _ => 0,
        };
        let error = self.completion.error_at(culprit, &outcome);
        if let Some(error) = &error {
            self.count_unread(&outcome);
            self.note_failure(error);
        }

        // A flush waits only for the batches in the map, so a batch must have its result before it
        // leaves the map.
        self.completion.resolve(outcome);
        self.incomplete.batches.lock().remove(&self.completion.id);
    }

    /// Shows the result to the observer. After a split, that is left to the pieces, which get the
    /// timestamps of their records.
    fn call_observer(&self, observer: &dyn BatchObserver, outcome: &Outcome) {
        let completion = &self.completion;
        let timestamps = &std::mem::take(&mut *completion.timestamps.lock());
        let Outcome::Split(pieces) = outcome else {
            return observer.batch_completed(&CompletedBatch { completion, outcome, timestamps });
        };

        for (index, timestamp) in (0..).zip(timestamps) {
            if let Some((piece, _)) = piece_of(pieces, index) {
                piece.timestamps.lock().push(*timestamp);
            }
        }
    }

    /// Counts the records of a failed batch as unread, separately for each of their errors.
    fn count_unread(&self, outcome: &Outcome) {
        let batch = &self.completion;
        let add = |index, records| {
            if let Some(error) = batch.error_at(index, outcome) {
                let failed = Undelivered { records, error, maybe_written: batch.maybe_written() };
                batch.unseen.add_unread(batch.failure_at(index, outcome), failed, batch);
            }
        };

        let mut others = batch.records();
        if let Outcome::Refused { records, .. } = outcome {
            records.iter().for_each(|refused| add(refused.index, 1));
            others = others.saturating_sub(records.len());
        }
        if others > 0 {
            add(FailureId::OTHER_RECORDS, others);
        }
    }

    /// Reports a failure to the `TransactionManager`, the metrics and the log.
    fn note_failure(&self, error: &ProduceError) {
        let batch = &self.completion;
        let partition = TopicPartition::new(Arc::clone(&batch.topic), batch.partition());
        self.incomplete.first_failure.lock().get_or_insert((partition, error.clone()));

        if let Some(metrics) = self.incomplete.metrics.get() {
            let failed = (SensorId::RecordsFailed, batch.records() as f64);
            metrics.lock().record_for_topic(&batch.topic, [failed]);
        }

        self.count_dropped(error);
    }

    /// Counts the records whose delivery was dropped before this failure.
    ///
    /// This must run before the result is set. From then on, a caller on another thread can read
    /// its error and drop its delivery at any moment, and would look like one that has never
    /// waited.
    #[cold]
    fn count_dropped(&self, error: &ProduceError) {
        // Each delivery, this completer and `IncompleteBatches` hold a reference to the completion,
        // so the number of references shows how many deliveries are left. A flush also holds one,
        // and returns the error.
        let deliveries = Arc::strong_count(&self.completion).saturating_sub(2);
        let dropped = match self.completion.records() {
            // The deliveries of a piece refer to it through the original batch, which holds one
            // reference until its last delivery is dropped. So their number is unknown here, and
            // each counts its own record when it is dropped.
            _ if self.is_piece && deliveries > 0 => 0,
            records => records.saturating_sub(deliveries),
        };

        if dropped > 0 {
            self.completion.unseen.add_dropped(&self.completion.topic, dropped, error.clone());
        }
    }

    /// Whether the result is set.
    pub(crate) fn is_complete(&self) -> bool {
        self.completion.outcome.get().is_some()
    }
}

impl Drop for Completer {
    fn drop(&mut self) {
        if !self.is_complete() {
            self.complete(Outcome::Failed(ProduceError::Closed));
        }
    }
}

/// Gets the result of every record, for interceptors.
pub trait BatchObserver: Send + Sync + fmt::Debug {
    /// Called once for each batch, before its deliveries get their results, and usually on the
    /// driver's thread.
    fn batch_completed(&self, batch: &CompletedBatch<'_>);
}

/// A batch with a result.
#[derive(Debug)]
pub struct CompletedBatch<'a> {
    completion: &'a BatchCompletion,
    outcome: &'a Outcome,
    timestamps: &'a [i64],
}

impl CompletedBatch<'_> {
    /// The topic's name.
    pub fn topic(&self) -> &str {
        &self.completion.topic
    }

    /// The partition.
    #[inline]
    pub fn partition(&self) -> i32 {
        self.completion.partition()
    }

    /// How often the batch was sent.
    pub fn attempts(&self) -> u32 {
        self.completion.attempts.load(Ordering::Relaxed)
    }

    /// Whether a broker may have written the batch, even if it has failed.
    pub fn maybe_written(&self) -> bool {
        self.completion.maybe_written()
    }

    /// The results of its records, in order.
    pub fn outcomes(&self) -> impl Iterator<Item = Result<RecordMetadata, ProduceError>> + '_ {
        let records = self.completion.records.load(Ordering::Relaxed);
        (0..records).map(|index| {
            let timestamp = self.timestamps.get(index as usize).copied().unwrap_or(NO_TIMESTAMP);
            self.completion.read(index, self.outcome, timestamp)
        })
    }
}

/// Waits until several batches are complete, successfully or not.
pub(crate) struct AllComplete {
    /// The incomplete batches. The last one is the next to wait for.
    incomplete: Vec<Arc<BatchCompletion>>,
    slot: Slot,
    undelivered: Option<Undelivered>,
}

impl AllComplete {
    pub(crate) fn new(mut batches: Vec<Arc<BatchCompletion>>) -> Self {
        batches.reverse();
        Self { incomplete: batches, slot: Slot::NONE, undelivered: None }
    }

    pub(crate) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Undelivered>> {
        while let Some(batch) = self.incomplete.last() {
            let pieces = match batch.poll(&mut self.slot, cx) {
                Poll::Pending => return Poll::Pending,
                Poll::Ready(Outcome::Split(pieces)) => {
                    // Several pieces can lead to the same new batch, one for each run of
                    // consecutive records. Wait for that batch only once, through the piece that
                    // starts at its index 0.
                    let batches = pieces.iter().rev().filter(|piece| piece.base == 0);
                    batches.map(|piece| Arc::clone(&piece.completion)).collect()
                }
                Poll::Ready(outcome) => {
                    if let Some(error) = batch.error_at(0, outcome) {
                        Undelivered::add(
                            &mut self.undelivered,
                            batch.records().max(1),
                            &error,
                            batch.maybe_written(),
                        );
                    }
                    Vec::new()
                }
            };

            // The pieces of a split batch take its place.
            self.incomplete.pop();
            self.incomplete.extend(pieces);
            self.slot = Slot::NONE;
        }

        Poll::Ready(self.undelivered.take().map_or(Ok(()), Err))
    }
}

impl Drop for AllComplete {
    fn drop(&mut self) {
        if let Some(batch) = self.incomplete.last() {
            batch.forget(&self.slot);
        }
    }
}
