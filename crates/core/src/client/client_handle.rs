//! [`ClientHandle`]: shared by the callers' threads and the driver of a client.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::Poll;

use super::caller_timeouts::CallerTimeouts;
use crate::metadata::MetadataHandle;
use crate::metrics::ClientMetrics;
use crate::signal::Signal;
use crate::time::Instant;

/// The value of `close_at` before the client is closed.
const OPEN: u64 = u64::MAX;

/// The callers' side of a client. Cheap to clone.
#[derive(Clone, Debug)]
pub struct ClientHandle {
    metadata: MetadataHandle,
    signal: Arc<Signal>,
    /// The deadline of the close in nanoseconds. [`OPEN`] before `begin_close`.
    close_at: Arc<AtomicU64>,
    timeouts: Arc<CallerTimeouts>,
    metrics: Arc<ClientMetrics>,
}

impl ClientHandle {
    pub(super) fn new(metadata: MetadataHandle, signal: Arc<Signal>, metrics: Arc<ClientMetrics>) -> Self {
        let timeouts = Arc::new(CallerTimeouts::new(Arc::clone(&signal)));
        Self { metadata, signal, close_at: Arc::new(AtomicU64::new(OPEN)), timeouts, metrics }
    }

    /// The metadata of the cluster. The driver refreshes it.
    pub fn metadata(&self) -> &MetadataHandle {
        &self.metadata
    }

    /// The metrics of the client.
    pub fn metrics(&self) -> &Arc<ClientMetrics> {
        &self.metrics
    }

    /// Wakes the driver.
    pub fn signal(&self) -> &Arc<Signal> {
        &self.signal
    }

    /// Awaits `future` until `deadline`, by the driver's clock. Returns `None` after the deadline. Works with any async runtime.
    ///
    /// The future must end when the client ends, because the timeout does not work after that.
    pub async fn until<F: Future>(&self, deadline: Instant, future: F) -> Option<F::Output> {
        let mut future = pin!(future);
        let mut timeout = pin!(self.timeouts.timeout_at(deadline));
        poll_fn(|cx| match future.as_mut().poll(cx) {
            Poll::Ready(output) => Poll::Ready(Some(output)),
            Poll::Pending => timeout.as_mut().poll(cx).map(|()| None),
        })
        .await
    }

    /// The timeouts that the driver checks.
    pub(super) fn timeouts(&self) -> &CallerTimeouts {
        &self.timeouts
    }

    /// Ends the driver when all request managers are done, at `deadline` at the latest.
    pub fn begin_close(&self, deadline: Instant) {
        self.close_at.fetch_min(deadline.as_nanos().min(OPEN - 1), Ordering::AcqRel);
        self.signal.notify();
    }

    /// Whether the close has begun.
    pub fn is_closing(&self) -> bool {
        self.close_at().is_some()
    }

    /// The deadline of the close. `None` before `begin_close`.
    pub(super) fn close_at(&self) -> Option<Instant> {
        let nanos = self.close_at.load(Ordering::Acquire);
        (nanos != OPEN).then(|| Instant::from_nanos(nanos))
    }
}
