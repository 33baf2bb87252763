//! [`Pending`]: a future for the result of a request. It works with any async runtime.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use parking_lot::Mutex;

use super::AdminError;
use crate::network::Response;

type Outcome<T> = Result<T, AdminError>;

#[derive(Debug)]
enum State<T> {
    Waiting(Option<Waker>),
    Done(Option<Outcome<T>>),
    /// The caller no longer waits.
    Abandoned,
}

/// The engine's side of a [`Pending`]. If it is dropped, the caller gets [`AdminError::Closed`].
#[derive(Debug)]
pub(crate) struct Slot<T = Response>(Arc<Mutex<State<T>>>);

impl<T> Slot<T> {
    pub(crate) fn new() -> (Self, Pending<T>) {
        let state = Arc::new(Mutex::new(State::Waiting(None)));
        (Self(Arc::clone(&state)), Pending(state))
    }

    pub(crate) fn complete(&self, outcome: Outcome<T>) {
        let mut state = self.0.lock();
        if let State::Waiting(waker) = &mut *state {
            let waker = waker.take();
            *state = State::Done(Some(outcome));
            drop(state);
            // Wake without the lock, because a waker can run any code.
            waker.into_iter().for_each(Waker::wake);
        }
    }

    pub(crate) fn is_abandoned(&self) -> bool {
        matches!(*self.0.lock(), State::Abandoned)
    }
}

impl<T> Drop for Slot<T> {
    fn drop(&mut self) {
        self.complete(Err(AdminError::Closed));
    }
}

/// The future result of a request. Dropping it cancels the request: it is not sent, or its response is ignored.
#[derive(Debug)]
#[must_use = "dropping the future cancels the request"]
pub struct Pending<T>(Arc<Mutex<State<T>>>);

/// The response to a request of any API.
pub type PendingResponse = Pending<Response>;

impl<T> Pending<T> {
    /// The result, if it has arrived. It can be taken only once, here or by awaiting.
    pub fn try_take(&mut self) -> Option<Result<T, AdminError>> {
        match &mut *self.0.lock() {
            State::Done(outcome) => outcome.take(),
            _ => None,
        }
    }
}

impl<T> Future for Pending<T> {
    type Output = Result<T, AdminError>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        match &mut *self.0.lock() {
            State::Waiting(waker) => {
                *waker = Some(cx.waker().clone());
                Poll::Pending
            }
            State::Done(outcome) => Poll::Ready(outcome.take().unwrap_or(Err(AdminError::Closed))),
            State::Abandoned => Poll::Ready(Err(AdminError::Closed)),
        }
    }
}

impl<T> Drop for Pending<T> {
    fn drop(&mut self) {
        *self.0.lock() = State::Abandoned;
    }
}
