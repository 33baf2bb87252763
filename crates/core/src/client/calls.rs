//! [`CallQueue`]: passes the calls of the application to a request manager, and their results back.
//!
//! A request manager needs no code of its own to fail calls at shutdown. When it is dropped, all
//! pending and future calls fail.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use crate::engine::DRIVER_LOST;
use crate::error::{Error, ErrorKind, Result};
use crate::signal::Signal;
use crate::sync::{AtomicUsize, Mutex, OnceLock, Ordering, oneshot};

pub(crate) fn queue_full(limit: usize) -> Error {
    let text = format!("{limit} requests are already waiting");
    Error::new(ErrorKind::BufferFull, text).retriable(true)
}

pub(crate) fn closed() -> Error {
    Error::new(ErrorKind::Closed, "the client is closed")
}

pub(crate) fn driver_lost() -> Error {
    Error::new(ErrorKind::Bug, DRIVER_LOST).fatal(true)
}

/// What a queue shares with the slots of its calls.
#[derive(Debug)]
struct QueueStatus {
    /// The error for new calls, and for calls that are dropped without a result.
    refusal: OnceLock<Error>,
    /// The number of calls without a result.
    waiting: AtomicUsize,
    waiting_max: usize,
    driver: Arc<Signal>,
}

impl QueueStatus {
    fn check_new_call(&self) -> Result<()> {
        if let Some(refusal) = self.refusal.get() {
            return Err(refusal.clone());
        }

        // `submit` has already counted the new call.
        if self.waiting.load(Ordering::Relaxed) > self.waiting_max {
            return Err(queue_full(self.waiting_max));
        }
        Ok(())
    }
}

/// The application's side of the calls of one request manager. A call `C` contains the [`Slot`] for
/// its result.
#[derive(Debug)]
pub(crate) struct CallQueue<C> {
    /// The calls that the manager has not taken yet.
    queued: Mutex<Vec<C>>,
    status: Arc<QueueStatus>,
}

impl<C> CallQueue<C> {
    /// Creates a queue without a limit, and the manager's side of it.
    pub(crate) fn new(driver: &Arc<Signal>) -> (Arc<Self>, CallReceiver<C>) {
        Self::bounded(driver, usize::MAX)
    }

    /// Like [`new`](Self::new), but a call fails if `waiting_max` others have no result yet.
    pub(crate) fn bounded(
        driver: &Arc<Signal>,
        waiting_max: usize,
    ) -> (Arc<Self>, CallReceiver<C>) {
        let status = Arc::new(QueueStatus {
            refusal: OnceLock::new(),
            waiting: AtomicUsize::default(),
            waiting_max,
            driver: Arc::clone(driver),
        });
        let queue = Arc::new(Self { queued: Mutex::default(), status });
        (Arc::clone(&queue), CallReceiver(queue))
    }

    /// Queues a call, and wakes the driver. `build` makes the call from the slot for its result. It
    /// returns `None` if it has completed the slot itself, so that there is nothing to queue.
    ///
    /// `build` runs under the queue's lock, so the manager gets the calls in the order in which
    /// they were built.
    pub(crate) fn submit<T>(&self, build: impl FnOnce(Slot<T>) -> Option<C>) -> Pending<T> {
        let (sender, receiver) = oneshot::channel();

        let mut queued = self.queued.lock();
        self.status.waiting.fetch_add(1, Ordering::Relaxed);
        let mut slot = Slot { sender: Some(sender), status: Arc::clone(&self.status) };
        match self.status.check_new_call() {
            Ok(()) => queued.extend(build(slot)),
            Err(error) => slot.complete(Err(error)),
        }
        drop(queued);

        self.status.driver.notify();
        Pending(receiver)
    }

    /// Refuses new calls. The manager still gets the earlier ones.
    pub(crate) fn close(&self) {
        // With the lock, a concurrent `submit` either has queued its call or sees the refusal.
        let _queued = self.queued.lock();
        self.status.refusal.get_or_init(closed);
    }
}

/// The manager's side of a [`CallQueue`].
#[derive(Debug)]
pub(crate) struct CallReceiver<C>(Arc<CallQueue<C>>);

impl<C> CallReceiver<C> {
    /// Takes the new calls, in order.
    pub(crate) fn drain(&self) -> Vec<C> {
        std::mem::take(&mut self.0.queued.lock())
    }
}

impl<C> Drop for CallReceiver<C> {
    /// If the queue was not closed before, the driver has panicked.
    fn drop(&mut self) {
        self.0.status.refusal.get_or_init(driver_lost);
        drop(self.drain());
    }
}

/// The manager's side of a [`Pending`]. If it is dropped without a result, the call fails with the
/// reason why the client has ended.
#[derive(Debug)]
pub(crate) struct Slot<T> {
    sender: Option<oneshot::Sender<Result<T>>>,
    status: Arc<QueueStatus>,
}

impl<T> Slot<T> {
    /// Passes the result to the caller. Later calls have no effect.
    pub(crate) fn complete(&mut self, result: Result<T>) {
        if let Some(sender) = self.sender.take() {
            self.status.waiting.fetch_sub(1, Ordering::Relaxed);
            // This fails if the caller no longer waits.
            drop(sender.send(result));
        }
    }

    /// Whether the caller has dropped its future before the result.
    pub(crate) fn is_abandoned(&self) -> bool {
        self.sender.as_ref().is_some_and(oneshot::Sender::is_canceled)
    }
}

impl<T> Drop for Slot<T> {
    fn drop(&mut self) {
        if self.sender.is_some() {
            self.complete(Err(self.status.refusal.get().cloned().unwrap_or_else(driver_lost)));
        }
    }
}

/// The future result of a call. It works with any async runtime.
///
/// Dropping it cancels the request: it is not sent, or its response is ignored.
#[derive(Debug)]
#[must_use = "dropping the future cancels the request"]
pub struct Pending<T>(oneshot::Receiver<Result<T>>);

impl<T> Pending<T> {
    /// The result, if it has arrived. It can be taken only once, here or by awaiting.
    pub fn try_take(&mut self) -> Option<Result<T>> {
        self.0.try_recv().ok().flatten()
    }
}

impl<T> Future for Pending<T> {
    type Output = Result<T>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        Pin::new(&mut self.0).poll(cx).map(|result| result.unwrap_or_else(|_| Err(closed())))
    }
}
