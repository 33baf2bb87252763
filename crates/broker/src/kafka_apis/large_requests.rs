//! [`LargeRequests`]: decodes and handles large requests on blocking threads, because they would
//! occupy a runtime thread for too long.

use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};

use milena_protocol::{ApiKey, Decoder};
use tokio::sync::{Notify, Semaphore};

use super::api_row::ActiveRequest;
use crate::network::{CloseReason, Reply};
use crate::tasks::{BoxFuture, blocking};

/// The size at which decoding and handling a request takes longer than a switch to another thread.
const LARGE_BYTES: usize = 16 * 1024;
/// Number of large requests that run at the same time. More would leave no processor for small
/// requests.
const MAX_CONCURRENT: usize = 2;
/// Limit for the elements of all arrays in a request. A decoded element takes up to a few hundred
/// bytes and a few microseconds. Kafka's controller rejects more than 10,000 partitions in one
/// request.
const MAX_ELEMENTS: usize = 100_000;

/// Limits the large requests of one broker's clients.
#[derive(Debug, Clone)]
pub(super) struct LargeRequests {
    permits: Arc<Semaphore>,
}

impl LargeRequests {
    pub(super) fn new() -> Self {
        Self { permits: Arc::new(Semaphore::new(MAX_CONCURRENT)) }
    }

    /// Returns whether a request is large enough for a blocking thread. A Produce request never is,
    /// because it consists mostly of records, which are not decoded.
    ///
    /// As a side effect, any big `body` gets a limit for the array elements that it may decode.
    pub(super) fn is_large(api: ApiKey, body: &mut Decoder) -> bool {
        if body.remaining() < LARGE_BYTES {
            return false;
        }
        body.limit_elements(MAX_ELEMENTS);
        api != ApiKey::Produce
    }

    /// Handles a request, and later creates its response, on blocking threads.
    pub(super) async fn serve(self, serving: ActiveRequest) -> Result<Reply, CloseReason> {
        Ok(match self.drive(serving).await?? {
            Reply::Now(response) => Reply::Now(response),
            Reply::Later(later) => Reply::Later(Box::pin(async move { self.drive(later).await? })),
            Reply::InTurn(later) => {
                Reply::InTurn(Box::pin(async move { self.drive(later).await? }))
            }
        })
    }

    /// Polls `work` until it is done. Each poll needs a permit and runs on a blocking thread; a
    /// pending `work` uses neither.
    async fn drive<T: Send + 'static>(
        &self,
        mut work: BoxFuture<'static, T>,
    ) -> Result<T, CloseReason> {
        let woken = Arc::new(Woken::default());
        loop {
            // This cannot fail, because the semaphore is never closed.
            let permit = self.permits.clone().acquire_owned().await.ok();
            let waker = Waker::from(woken.clone());
            let step = blocking(move || {
                let _permit = permit;
                let polled = work.as_mut().poll(&mut Context::from_waker(&waker));
                (polled, work)
            });

            let (polled, rest) =
                step.await.map_err(|_| CloseReason("the broker is stopping".to_owned()))?;
            match polled {
                Poll::Ready(done) => return Ok(done),
                Poll::Pending => work = rest,
            }
            woken.0.notified().await;
        }
    }
}

/// A waker that notifies the task in [`LargeRequests::drive`].
#[derive(Debug, Default)]
struct Woken(Notify);

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use std::thread::{ThreadId, current};

    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test]
    async fn every_step_runs_on_a_blocking_thread() {
        let (release, released) = oneshot::channel::<()>();
        let work: BoxFuture<'static, [ThreadId; 2]> = Box::pin(async move {
            let first = current().id();
            released.await.unwrap();
            [first, current().id()]
        });
        let requests = LargeRequests::new();
        let driven = tokio::spawn(async move { requests.drive(work).await.unwrap() });
        release.send(()).unwrap();
        assert!(!driven.await.unwrap().contains(&current().id()));
    }

    #[tokio::test]
    async fn waiting_work_holds_no_permit() {
        let requests = LargeRequests::new();
        let mut waiting = Vec::new();
        let mut releases = Vec::new();
        for _ in 0..2 * MAX_CONCURRENT {
            let (release, released) = oneshot::channel::<()>();
            let requests = requests.clone();
            waiting.push(tokio::spawn(
                async move { requests.drive(Box::pin(released)).await.unwrap() },
            ));
            releases.push(release);
        }
        assert_eq!(requests.drive(Box::pin(async { 7 })).await.unwrap(), 7);
        releases.into_iter().for_each(|release| release.send(()).unwrap());
        for waits in waiting {
            waits.await.unwrap().unwrap();
        }
    }
}
