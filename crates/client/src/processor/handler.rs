//! [`HandlerError`], and the call of a handler.

use std::any::Any;
use std::fmt;
use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::pin;
use std::task::Poll;

use crate::consumer::records::ConsumerRecord;
use crate::error::BoxError;

/// Why a handler has failed, and whether a retry can help.
///
/// `?` converts any error to one that is retried. For a record that can never succeed, use [`permanent`](Self::permanent).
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
    is_permanent: bool,
}

impl HandlerError {
    /// Creates an error after which the handler is called again, if the record has attempts left.
    pub fn retriable(cause: impl Into<BoxError>) -> Self {
        Self { cause: cause.into(), is_permanent: false }
    }

    /// Creates an error after which the handler is not called again for this record.
    pub fn permanent(cause: impl Into<BoxError>) -> Self {
        Self { cause: cause.into(), is_permanent: true }
    }

    /// Whether a retry cannot help.
    pub fn is_permanent(&self) -> bool {
        self.is_permanent
    }

    fn of_panic(panic: &(dyn Any + Send)) -> Self {
        let text = panic.downcast_ref::<String>().map(String::as_str);
        let text = text.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("no message");
        Self::retriable(format!("the handler has panicked: {text}"))
    }
}

impl<E: Into<BoxError>> From<E> for HandlerError {
    fn from(cause: E) -> Self {
        Self::retriable(cause)
    }
}

impl fmt::Display for HandlerError {
    /// Shows the sources too, because a log line or a dead letter has only this text.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.cause.fmt(f)?;
        std::iter::successors(self.cause.source(), |cause| cause.source())
            .try_for_each(|source| write!(f, ": {source}"))
    }
}

/// Calls the handler. Returns its panic as an error.
pub(super) async fn call<F: Future<Output = Result<(), HandlerError>>>(
    handler: impl FnOnce(ConsumerRecord) -> F,
    record: ConsumerRecord,
) -> Result<(), HandlerError> {
    // The block also covers the code that runs before the handler's future exists, and the drop of that future.
    let mut call = pin!(async move { handler(record).await });
    poll_fn(|cx| {
        catch_unwind(AssertUnwindSafe(|| call.as_mut().poll(cx)))
            .unwrap_or_else(|panic| Poll::Ready(Err(HandlerError::of_panic(&*panic))))
    })
    .await
}
