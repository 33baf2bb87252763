//! [`Delivery`] and [`Deliveries`]: the results of sent records.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Mutex;
use std::task::{Context, Poll, ready};

use futures_core::Stream;
use milena_core::producer;
use milena_core::record::RecordMetadata;

use crate::dependency::DeliveryWaker;
use crate::error::{Error, Result};
use crate::process::{Process, fork_error};

/// The future result of a queued record. Any executor can poll it.
///
/// Dropping it does not cancel the record. If the record then fails, the client logs the error, and
/// [`Producer::close`](crate::Producer::close) returns it.
///
/// ```no_run
/// # async fn run(producer: milena::Producer) -> milena::Result<()> {
/// use milena::Record;
///
/// // Both records are queued before the first wait, so they can share a request.
/// let created = producer.send(Record::to("orders").key("42").value("created")).await?;
/// let paid = producer.send(Record::to("orders").key("42").value("paid")).await?;
/// for delivery in [created, paid] {
///     let placed = delivery.await?;
///     println!("partition {}, offset {:?}", placed.partition, placed.offset);
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
#[must_use = "the record is queued, not delivered: await the `Delivery`, or keep it in \
              `Deliveries`"]
pub struct Delivery {
    pub(super) queued: producer::Delivery,
    process: Process,
}

impl Delivery {
    #[inline]
    pub(super) fn new(delivery: producer::Delivery, process: Process) -> Self {
        Self { queued: delivery, process }
    }

    /// Returns the partition of the record.
    #[inline]
    pub fn partition(&self) -> i32 {
        self.queued.partition()
    }

    /// Returns how often the record was sent: 0 while it is queued. A record that failed after 0
    /// attempts was not written.
    pub fn attempts(&self) -> u32 {
        self.queued.attempts()
    }

    /// Returns the record's result, if there is one yet.
    #[inline]
    pub fn result(&mut self) -> Option<Result<RecordMetadata>> {
        if self.process.is_forked() {
            return Some(Err(fork_error().with_maybe_written(true)));
        }
        let outcome = self.queued.result()?;
        Some(outcome.map_err(|error| self.failed(&error)))
    }

    /// Waits until the record has a result, without reading it.
    fn poll_complete(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        if self.process.is_forked() || self.queued.is_complete() {
            return Poll::Ready(());
        }

        // Within a processor's handler, the wrapped waker marks it as waiting for the producer,
        // which stops its timeout.
        let marked = DeliveryWaker::wrap(cx.waker());
        self.queued.poll_complete(&mut Context::from_waker(marked.as_ref().unwrap_or(cx.waker())))
    }

    #[cold]
    fn failed(&self, error: &producer::ProduceError) -> Error {
        Error::of_delivery(error, self.queued.maybe_written())
    }
}

impl Future for Delivery {
    type Output = Result<RecordMetadata>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        if let Some(result) = self.result() {
            return Poll::Ready(result);
        }

        ready!(self.poll_complete(cx));
        let outcome = ready!(Pin::new(&mut self.queued).poll(cx));
        Poll::Ready(outcome.map_err(|error| self.failed(&error)))
    }
}

impl Drop for Delivery {
    #[inline]
    fn drop(&mut self) {
        if self.process.is_forked() {
            self.queued.disown();
        }
    }
}

/// The deliveries of many records, without a task or an allocation for each. Returns the results in
/// the order of sending.
///
/// ```no_run
/// # async fn run(producer: milena::Producer, lines: Vec<String>) -> milena::Result<()> {
/// use milena::producer::Deliveries;
/// use milena::Record;
///
/// let mut waiting = Deliveries::new();
/// for line in &lines {
///     waiting.push(producer.send(Record::to("lines").value(line)).await?);
///     while let Some(done) = waiting.try_next() { // results that are available now, without waiting
///         done?;
///     }
/// }
/// waiting.all().await?; // the first error, if any
/// # Ok(())
/// # }
/// ```
///
/// This is also a `Stream`. It ends after the last delivery.
#[derive(Debug, Default)]
#[must_use = "the records are queued, not delivered: await `all`"]
pub struct Deliveries(VecDeque<Delivery>);

/// The error of a `send_all` that has queued only its first records.
#[derive(Debug, thiserror::Error)]
#[error("only the first {queued} records were queued: {error}")]
struct PartlyQueued {
    queued: usize,
    error: Error,
    deliveries: Mutex<Option<Deliveries>>,
}

impl Deliveries {
    /// An empty set.
    pub fn new() -> Self {
        Self::default()
    }

    /// After an error of [`Producer::send_all`](crate::Producer::send_all): returns the deliveries
    /// of the records that were queued before the refused one. The number of these deliveries is
    /// the index of that record.
    ///
    /// None if no record was queued, and after the first call with this error or a clone of it.
    pub fn take_from(error: &Error) -> Option<Self> {
        error.cause_as::<PartlyQueued>()?.deliveries.lock().ok()?.take()
    }

    /// Adds these deliveries to the error of the record after them.
    pub(super) fn into_error(self, error: Error) -> Error {
        if self.is_empty() {
            return error;
        }

        let cause = PartlyQueued {
            queued: self.len(),
            error: error.clone(),
            deliveries: Mutex::new(Some(self)),
        };
        error.with_text(cause).with_maybe_written(true)
    }

    /// Adds a delivery at the end.
    #[inline]
    pub fn push(&mut self, delivery: Delivery) {
        self.0.push_back(delivery);
    }

    /// Returns the number of deliveries whose result was not returned yet.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether all results were returned.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the result of the oldest record, if there is one yet.
    #[inline]
    pub fn try_next(&mut self) -> Option<Result<RecordMetadata>> {
        let outcome = self.0.front_mut()?.result()?;
        self.0.pop_front();
        Some(outcome)
    }

    /// Waits for the result of the oldest record. None if there are no deliveries. If this future
    /// is dropped, no result is lost.
    pub async fn next(&mut self) -> Option<Result<RecordMetadata>> {
        poll_fn(|cx| self.poll_oldest(cx)).await
    }

    /// Waits for all results. Dropping the future does not cancel the records.
    ///
    /// # Errors
    /// The error of the first record that was not delivered. It is returned when all records have a
    /// result. Its text says how many have failed, and [`Error::maybe_written`] holds for all of
    /// them. If this future is dropped, the failures are logged and left to
    /// [`Producer::close`](crate::Producer::close).
    pub async fn all(mut self) -> Result<()> {
        // Read no result before the last wait is over. A failure that was read counts as seen, so
        // it would be hidden from `close` if this future were dropped.
        for delivery in &mut self.0 {
            poll_fn(|cx| delivery.poll_complete(cx)).await;
        }

        let Some(mut first) = self.next_error().await else { return Ok(()) };

        let mut count = 1;
        while let Some(error) = self.next_error().await {
            count += 1;
            if error.maybe_written() {
                first = first.with_maybe_written(true);
            }
        }

        if count > 1 {
            first = first.context(format!("{count} records were not delivered; the first one"));
        }
        Err(first)
    }

    /// Takes results up to the next error. Returns None only if no delivery remains, whereas
    /// `try_next` also does so for a pending one.
    async fn next_error(&mut self) -> Option<Error> {
        loop {
            if let Err(error) = self.next().await? {
                return Some(error);
            }
        }
    }

    fn poll_oldest(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<RecordMetadata>>> {
        let Some(oldest) = self.0.front_mut() else { return Poll::Ready(None) };
        let outcome = ready!(Pin::new(oldest).poll(cx));
        self.0.pop_front();
        Poll::Ready(Some(outcome))
    }
}

impl Stream for Deliveries {
    type Item = Result<RecordMetadata>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.poll_oldest(cx)
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.len(), Some(self.len()))
    }
}

impl Extend<Delivery> for Deliveries {
    fn extend<I: IntoIterator<Item = Delivery>>(&mut self, deliveries: I) {
        self.0.extend(deliveries);
    }
}
