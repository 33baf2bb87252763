//! [`dependency`]: distinguishes the failure of a dependency from a bad record.

use std::cell::RefCell;
use std::error::Error;
use std::fmt;
use std::sync::Arc;
use std::task::{Wake, Waker};

use milena_core::cluster::TopicPartition;
#[cfg(feature = "processor")]
pub(crate) use milena_core::consumer::processing::WaitCause;
#[doc(hidden)]
pub use milena_core::error::Unavailable;

use crate::error::BoxError;

/// Awaits a call to something that a processor's handler depends on, such as a database.
///
/// If the call returns an error, or takes longer than the `handler_timeout`, the dependency is at
/// fault and not the record. The processor then retries the record without using one of its
/// attempts, so an outage never turns good records into dead letters.
///
/// If a record can cause an error, such as a violated constraint, let the call return a
/// `HandlerError`, and make that error `permanent`. It keeps this meaning here, so the record
/// becomes a dead letter. Every other error is an outage, and would be retried forever.
///
/// ```
/// # #[cfg(feature = "processor")]
/// # mod sample {
/// # use std::io;
/// # async fn insert(_: &str) -> io::Result<()> { Ok(()) }
/// use milena::processor::HandlerError;
///
/// async fn save(row: &str) -> Result<(), HandlerError> {
///     let classify = |error: io::Error| match error.kind() {
///         io::ErrorKind::InvalidData => HandlerError::permanent(error), // the record is at fault
///         _ => error.into(),                                            // the database is at fault
///     };
///     Ok(milena::dependency(async { insert(row).await.map_err(classify) }).await?)
/// }
/// # }
/// ```
///
/// A task or a timeout returns the database's error inside its own `Ok` value, where it would be
/// blamed on the record. So a call that returns a `Result` within a `Result` does not compile
/// ("type annotations needed"). Flatten the two, as in
/// `dependency(async { Ok::<_, BoxError>(spawn_blocking(query).await??) })`.
///
/// The handler must await this function itself. Milena's producer and its schema serializers need
/// no wrapping, because they report their own outages.
///
/// # Errors
/// The error of the call, which can be a `HandlerError` or anything that converts to a
/// [`BoxError`]. A processor also recognises it as the source of another error, and within an
/// `anyhow::Error`.
pub async fn dependency<T, E: IntoDependencyError, FlattenTheNestedResult>(
    call: impl IntoFuture<Output = Result<T, E>>,
) -> Result<T, DependencyError>
where
    T: NotAResult<FlattenTheNestedResult>, // Write `dependency(async { Ok::<_, BoxError>(call.await??) })`.
{
    let _mark = WaitMark::for_dependency();
    let result = call.await.map_err(E::into_dependency_error);

    with_open_waits(|waits| {
        // Calls that overlap count as one, so only the end of the last one is reported. Otherwise
        // the answers of a healthy dependency would hide that another one hangs. For the last call,
        // two references remain: the counter itself and `_mark`.
        let is_last = Arc::strong_count(&waits.dependencies) == 2;
        if is_last {
            let is_outage = result.as_ref().is_err_and(|error| error.bad_record.is_none());
            waits.call_end = Some(if is_outage { CallEnd::Error } else { CallEnd::Answer });
        }
    });
    result
}

/// The errors that [`dependency`] accepts. It is not part of the API.
#[doc(hidden)]
pub trait IntoDependencyError {
    fn into_dependency_error(self) -> DependencyError;
}

impl<E: Into<BoxError>> IntoDependencyError for E {
    fn into_dependency_error(self) -> DependencyError {
        let cause = self.into();
        // One call within `dependency` can contain another.
        DependencyError { bad_record: BadRecord::find_in(&*cause).cloned(), cause }
    }
}

/// Keeps [`dependency`] from accepting a nested `Result`. It is not part of the API.
///
/// Rust has no negative bounds. Instead, two implementations apply to a `Result`, so the compiler
/// cannot infer the parameter. Its error shows the name of that parameter and the line of the
/// bound, which is why both contain advice.
#[doc(hidden)]
pub trait NotAResult<Choice> {}

impl<T> NotAResult<()> for T {}

impl<T, E> NotAResult<DependencyError> for Result<T, E> {}

/// The error of a call within [`dependency`].
#[derive(Debug)]
pub struct DependencyError {
    pub(crate) cause: BoxError,
    /// Set if the call has blamed a record, with `HandlerError::permanent` or
    /// `HandlerError::bad_record`.
    pub(crate) bad_record: Option<BadRecord>,
}

impl DependencyError {
    /// Returns the call's own error, which a processor treats like any other error of a handler.
    pub fn into_inner(self) -> BoxError {
        self.cause
    }
}

impl fmt::Display for DependencyError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_with_sources(&*self.cause, f)
    }
}

impl Error for DependencyError {
    // Wrappers such as `anyhow::Error` hide the type of an error, but they pass its source on.
    fn source(&self) -> Option<&(dyn Error + 'static)> {
        match &self.bad_record {
            Some(bad_record) => Some(bad_record),
            None => Some(&Unavailable),
        }
    }
}

/// The opposite of [`Unavailable`]: the source of a [`DependencyError`] that the record has caused.
#[derive(Clone, Debug, thiserror::Error)]
#[error("the record is at fault")]
pub(crate) struct BadRecord {
    /// Set if the handler has said which record it is.
    pub(crate) name: Option<Box<RecordName>>,
}

impl BadRecord {
    /// Looks for this mark in an error and its sources.
    pub(crate) fn find_in<'a>(error: &'a (dyn Error + 'static)) -> Option<&'a Self> {
        std::iter::successors(Some(error), |&error| error.source())
            .find_map(<dyn Error>::downcast_ref)
    }
}

/// Identifies a record within a batch.
#[derive(Clone, Debug)]
#[cfg_attr(
    not(feature = "processor"),
    expect(dead_code, reason = "only a processor names records")
)]
pub(crate) struct RecordName {
    pub(crate) partition: TopicPartition,
    pub(crate) offset: i64,
}

pub(crate) fn write_with_sources(error: &dyn Error, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    write!(f, "{error}")?;
    // Skip `BadRecord` and `Unavailable`. They only tell the processor whom to blame, and add
    // nothing to the text.
    std::iter::successors(error.source(), |&cause| cause.source())
        .filter(|source| !source.is::<BadRecord>() && !source.is::<Unavailable>())
        .try_for_each(|source| write!(f, ": {source}"))
}

thread_local! {
    /// The open waits of the handler that this thread is polling.
    static CURRENT: RefCell<Option<OpenWaits>> = const { RefCell::new(None) };
}

/// Returns None outside a handler.
fn with_open_waits<T>(access: impl FnOnce(&mut OpenWaits) -> T) -> Option<T> {
    // A producer can be flushed by the destructor of another thread-local value, when this one is
    // already gone.
    CURRENT.try_with(|current| current.borrow_mut().as_mut().map(access)).ok()?
}

/// How a call within [`dependency`] has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CallEnd {
    Answer,
    Error,
}

/// Counts the [`WaitMark`]s of one handler: each of them holds a reference.
///
/// A flag that is set during a poll would not be enough. A combinator such as `FuturesUnordered`
/// polls only the futures that were woken, so a handler can be polled without reaching the call
/// that it still waits for.
#[derive(Debug, Default)]
pub(crate) struct OpenWaits {
    dependencies: Arc<()>,
    producers: Arc<()>,
    /// The most recent waker, which the next delivery can usually use again without an allocation.
    delivery_waker: Option<Arc<DeliveryWaker>>,
    /// The last call that has ended in the current poll.
    pub(crate) call_end: Option<CallEnd>,
}

/// While this value lives, the handler that has created it counts as waiting. Outside a handler,
/// there is none.
#[derive(Debug)]
pub(crate) struct WaitMark {
    _reference: Arc<()>,
}

impl WaitMark {
    fn for_dependency() -> Option<Self> {
        with_open_waits(|waits| Self::new(&waits.dependencies))
    }

    pub(crate) fn for_producer() -> Option<Self> {
        with_open_waits(|waits| Self::new(&waits.producers))
    }

    fn new(counter: &Arc<()>) -> Self {
        Self { _reference: Arc::clone(counter) }
    }
}

/// A waker that marks its handler as waiting for as long as the producer holds it.
///
/// The `Delivery` cannot hold the mark itself. A handler may poll it once, for example in a
/// `select!`, keep it, and then hang elsewhere. Nothing would remove that mark when the record is
/// acknowledged, and the handler would never time out.
#[derive(Debug)]
pub(crate) struct DeliveryWaker {
    target: Waker,
    _mark: WaitMark,
}

impl DeliveryWaker {
    /// Returns None outside a handler.
    pub(crate) fn wrap(target: &Waker) -> Option<Waker> {
        with_open_waits(|waits| {
            waits.delivery_waker.take_if(|newest| !newest.target.will_wake(target));
            let create = || {
                Arc::new(Self { target: target.clone(), _mark: WaitMark::new(&waits.producers) })
            };
            Waker::from(Arc::clone(waits.delivery_waker.get_or_insert_with(create)))
        })
    }
}

impl Wake for DeliveryWaker {
    fn wake(self: Arc<Self>) {
        // The mark must be gone before another thread polls the handler.
        let target = self.target.clone();
        drop(self);
        target.wake();
    }
}

#[cfg(feature = "processor")]
impl OpenWaits {
    /// Runs `poll`, and counts the marks that it creates in `waits`.
    #[inline]
    pub(crate) fn collect<T>(waits: &mut Option<Self>, poll: impl FnOnce() -> T) -> T {
        // Restore the previous value afterwards, because a handler may itself run another
        // processor.
        let outer = CURRENT.replace(Some(waits.take().unwrap_or_default()));
        let polled = poll();
        *waits = CURRENT.replace(outer);
        polled
    }

    pub(crate) fn cause(&self) -> WaitCause {
        // Each counter holds one reference itself. The cached waker holds another one, which does
        // not count as a wait unless the producer has a clone of that waker.
        let has_unused_mark =
            self.delivery_waker.as_ref().is_some_and(|waker| Arc::strong_count(waker) == 1);
        if Arc::strong_count(&self.producers) > 1 + usize::from(has_unused_mark) {
            WaitCause::Producer
        } else if Arc::strong_count(&self.dependencies) > 1 {
            WaitCause::Dependency
        } else {
            WaitCause::OwnWork
        }
    }
}
