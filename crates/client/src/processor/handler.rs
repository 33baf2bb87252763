//! [`HandlerError`], and the call of a handler.

use std::any::Any;
use std::error::Error as StdError;
use std::fmt;
use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::pin;
use std::sync::Arc;
use std::task::{Poll, ready};

use milena_core::cluster::TopicPartition;
use milena_core::consumer::processing::FailureOrigin;
use milena_core::error::ProducerEnded;

use crate::consumer::records::ConsumerRecord;
use crate::dependency::{
    BadRecord, DependencyError, IntoDependencyError, RecordName, Unavailable, write_with_sources,
};
use crate::error::{BoxError, Error, ErrorKind};

/// Why a handler has failed, and whether a retry can help.
///
/// `?` converts any error to one that is retried. For a record that can never succeed, use
/// [`permanent`](Self::permanent). The error of a [`dependency`](crate::dependency()) or of a
/// schema registry that is down does not use up an attempt, even if you call it permanent. Nor does
/// an [`Error`] of the kind `Timeout`, `Unreachable` or `BufferFull`, unless you call it permanent.
/// The error of a producer that is closed, or that has had a [fatal](Error::is_fatal) error, ends
/// the run, because every other record would fail too.
///
/// ```
/// use milena::ConsumerRecord;
/// use milena::processor::HandlerError;
///
/// async fn save(record: ConsumerRecord) -> Result<(), HandlerError> {
///     let text = record.value_str().map_err(HandlerError::permanent)?; // no retry
///     std::fs::write("last.txt", text)?; // retried
///     Ok(())
/// }
/// ```
#[derive(Debug)]
pub struct HandlerError {
    cause: BoxError,
    origin: FailureOrigin,
    /// The record that the handler has blamed, if it has named one.
    named: Option<Box<RecordName>>,
}

impl HandlerError {
    /// Creates an error after which the handler is called again, if the record has attempts left.
    pub fn retriable(cause: impl Into<BoxError>) -> Self {
        Self::new(cause.into(), FailureOrigin::Unknown)
    }

    /// Creates an error after which the handler is not called again for this record.
    ///
    /// Only this error and [`bad_record`](Self::bad_record) blame a record when they are returned
    /// from within a [`dependency`](crate::dependency()).
    pub fn permanent(cause: impl Into<BoxError>) -> Self {
        Self::new(cause.into(), FailureOrigin::Record)
    }

    /// Creates a [permanent](Self::permanent) error that names the bad record of a batch, so that
    /// it need not be found by halving.
    ///
    /// The error finishes no other record. The handler gets the records before the bad one again,
    /// then the bad one alone, which becomes a dead letter if it fails again, and then the rest. So
    /// validate a whole batch before you write any of it. If the record is not in the batch, the
    /// batch is halved. In a handler for single records, this is the same as `permanent`.
    ///
    /// ```
    /// # async fn archive(_: &[&str]) -> std::io::Result<()> { Ok(()) }
    /// use milena::processor::{Batch, HandlerError};
    ///
    /// async fn save(batch: Batch) -> Result<(), HandlerError> {
    ///     let mut lines = Vec::new();
    ///     for record in &batch {
    ///         lines.push(record.value_str().map_err(|error| HandlerError::bad_record(record, error))?);
    ///     }
    ///     Ok(milena::dependency(archive(&lines)).await?)
    /// }
    /// ```
    pub fn bad_record(record: &ConsumerRecord, cause: impl Into<BoxError>) -> Self {
        let partition = TopicPartition::new(Arc::clone(&record.topic), record.partition);
        let name = RecordName { partition, offset: record.offset };
        Self { named: Some(Box::new(name)), ..Self::permanent(cause) }
    }

    /// Creates the error of a call that has lasted for max.poll.interval.ms.
    pub(super) fn stalled(cause: String) -> Self {
        Self::new(cause.into(), FailureOrigin::Stall)
    }

    pub(super) fn unavailable(cause: impl Into<BoxError>) -> Self {
        Self::new(cause.into(), FailureOrigin::Dependency)
    }

    /// Creates an error with the origin that the handler has `claimed`, unless the sources of
    /// `cause` show another one. For example, the error of a dependency stays an outage even if the
    /// handler calls it permanent.
    fn new(cause: BoxError, claimed: FailureOrigin) -> Self {
        let bad_record = BadRecord::find_in(&*cause);
        let origin = if with_sources(&*cause).any(<dyn StdError>::is::<ProducerEnded>) {
            FailureOrigin::EndedProducer
        } else if Unavailable::is_cause_of(&*cause)
            || (claimed == FailureOrigin::Unknown && is_kafka_down(&*cause))
        {
            FailureOrigin::Dependency
        } else if bad_record.is_some() {
            FailureOrigin::Record
        } else {
            claimed
        };

        let named = bad_record.and_then(|bad_record| bad_record.name.clone());
        Self { cause, origin, named }
    }

    pub(super) fn origin(&self) -> FailureOrigin {
        self.origin
    }

    /// Returns the index of the record that this error blames, if it names one of these.
    pub(super) fn find_bad_record(&self, records: &[ConsumerRecord]) -> Option<usize> {
        if !self.is_permanent() {
            return None;
        }

        let RecordName { partition, offset } = self.named.as_deref()?;
        records.iter().position(|record| {
            record.offset == *offset
                && record.partition == partition.partition
                && record.topic == partition.topic
        })
    }

    /// Whether a dependency has failed, and not the record.
    pub fn is_unavailable(&self) -> bool {
        self.origin == FailureOrigin::Dependency
    }

    /// Whether a retry cannot help.
    pub fn is_permanent(&self) -> bool {
        self.origin == FailureOrigin::Record
    }

    fn of_panic(panic: &(dyn Any + Send)) -> Self {
        let text = panic.downcast_ref::<String>().map(String::as_str);
        let text = text.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("no message");
        Self::retriable(format!("the handler panicked: {text}"))
    }
}

fn with_sources<'a>(
    error: &'a (dyn StdError + 'static),
) -> impl Iterator<Item = &'a (dyn StdError + 'static)> {
    std::iter::successors(Some(error), |&error| error.source())
}

/// Whether the error, or one of its sources, comes from a client that has given up waiting for the
/// brokers.
fn is_kafka_down(error: &(dyn StdError + 'static)) -> bool {
    with_sources(error).filter_map(<dyn StdError>::downcast_ref::<Error>).any(|error| {
        matches!(error.kind(), ErrorKind::Timeout | ErrorKind::Unreachable | ErrorKind::BufferFull)
    })
}

impl<E: Into<BoxError>> From<E> for HandlerError {
    fn from(cause: E) -> Self {
        Self::retriable(cause)
    }
}

impl IntoDependencyError for HandlerError {
    fn into_dependency_error(self) -> DependencyError {
        let bad_record = self.is_permanent().then_some(BadRecord { name: self.named });
        DependencyError { cause: self.cause, bad_record }
    }
}

impl fmt::Display for HandlerError {
    /// Shows the sources too, because a log line or a dead letter has only this text.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_with_sources(&*self.cause, f)
    }
}

/// Calls a handler's closure, and returns its future for [`finish`]. A panic becomes an error.
pub(super) fn start<I, F>(handler: &mut impl FnMut(I) -> F, input: I) -> Result<F, HandlerError> {
    catch_unwind(AssertUnwindSafe(|| handler(input)))
        .map_err(|panic| HandlerError::of_panic(&*panic))
}

/// Awaits the future of a handler. A panic becomes an error, also if it occurs when the completed
/// future is dropped.
pub(super) async fn finish(
    started: Result<impl Future<Output = Result<(), HandlerError>>, HandlerError>,
) -> Result<(), HandlerError> {
    let mut call = pin!(Some(started?));
    poll_fn(|cx| {
        let poll_and_drop = || {
            let Some(future) = call.as_mut().as_pin_mut() else { return Poll::Pending };
            let result = ready!(future.poll(cx));
            call.set(None);
            Poll::Ready(result)
        };
        catch_unwind(AssertUnwindSafe(poll_and_drop))
            .unwrap_or_else(|panic| Poll::Ready(Err(HandlerError::of_panic(&*panic))))
    })
    .await
}
