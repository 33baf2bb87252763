//! [`ClientHandle`]: shared by the callers' threads and the driver of a client.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll};

use crate::metadata::MetadataHandle;
use crate::metrics::ClientMetrics;
use crate::signal::Signal;
use crate::sync::{AtomicBool, AtomicU64, AtomicWaker, Mutex, Ordering};
use crate::time::Instant;
use crate::warnings::{ObserverSlot, WarningObserver};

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
    warning_observer: ObserverSlot,
}

impl ClientHandle {
    pub(super) fn new(
        metadata: MetadataHandle,
        signal: Arc<Signal>,
        metrics: Arc<ClientMetrics>,
        warning_observer: ObserverSlot,
    ) -> Self {
        let timeouts = Arc::new(CallerTimeouts::new(Arc::clone(&signal)));
        Self {
            metadata,
            signal,
            close_at: Arc::new(AtomicU64::new(OPEN)),
            timeouts,
            metrics,
            warning_observer,
        }
    }

    /// Passes the [warnings](crate::warnings) of the client to `observer` instead of the log. Only
    /// the first call has an effect.
    pub fn observe_warnings(&self, observer: WarningObserver) {
        self.warning_observer.set(observer);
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

    /// Awaits `future` until `deadline`, by the driver's clock. Returns `None` after the deadline.
    /// Works with any async runtime.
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

/// The timeouts of all waiting callers. The driver checks them, so that callers do not need a timer
/// of their runtime.
///
/// Their number is not limited, because each one is a task or thread of the application.
#[derive(Debug)]
pub(super) struct CallerTimeouts {
    signal: Arc<Signal>,
    waiting: Mutex<Waiting>,
    /// The first deadline in nanoseconds. The driver reads it in each turn.
    next_at: AtomicU64,
}

#[derive(Debug, Default)]
struct Waiting {
    callers: BTreeMap<TimeoutKey, Arc<Caller>>,
    last_number: u64,
}

/// Orders the waiting callers by their deadlines.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct TimeoutKey {
    deadline: Instant,
    /// Distinguishes callers with the same deadline.
    number: u64,
}

#[derive(Debug, Default)]
struct Caller {
    is_due: AtomicBool,
    waker: AtomicWaker,
}

impl Caller {
    fn wake(&self) {
        self.is_due.store(true, Ordering::Release);
        self.waker.wake();
    }
}

impl CallerTimeouts {
    pub(super) fn new(signal: Arc<Signal>) -> Self {
        let next_at = AtomicU64::new(Instant::FAR_FUTURE.as_nanos());
        Self { signal, waiting: Mutex::default(), next_at }
    }

    pub(super) fn timeout_at(self: &Arc<Self>, deadline: Instant) -> CallerTimeout {
        let caller = Arc::<Caller>::default();

        let mut waiting = self.waiting.lock();
        waiting.last_number += 1;
        let key = TimeoutKey { deadline, number: waiting.last_number };
        waiting.callers.insert(key, Arc::clone(&caller));
        let is_first = self.update_next_at(&waiting);
        drop(waiting);

        if is_first {
            // Wake the driver, because it may have planned to sleep past this deadline.
            self.signal.notify();
        }

        CallerTimeout { timeouts: Arc::clone(self), key, caller }
    }

    /// Stores the first deadline in `next_at`. Returns true if it is earlier than before.
    fn update_next_at(&self, waiting: &Waiting) -> bool {
        let next =
            waiting.callers.first_key_value().map_or(Instant::FAR_FUTURE, |(key, _)| key.deadline);
        next.as_nanos() < self.next_at.swap(next.as_nanos(), Ordering::AcqRel)
    }

    /// When [`wake_due`](Self::wake_due) must be called.
    pub(super) fn next_at(&self) -> Instant {
        Instant::from_nanos(self.next_at.load(Ordering::Acquire))
    }

    /// Wakes the callers whose deadline has passed.
    pub(super) fn wake_due(&self, now: Instant) {
        if now < self.next_at() {
            return;
        }

        let mut waiting = self.waiting.lock();
        let later = waiting.callers.split_off(&TimeoutKey { deadline: now, number: u64::MAX });
        let due = std::mem::replace(&mut waiting.callers, later);
        self.update_next_at(&waiting);
        drop(waiting);

        due.into_values().for_each(|caller| caller.wake());
    }
}

/// A future that is ready after its deadline.
#[derive(Debug)]
pub(super) struct CallerTimeout {
    timeouts: Arc<CallerTimeouts>,
    key: TimeoutKey,
    caller: Arc<Caller>,
}

impl Future for CallerTimeout {
    type Output = ();

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        self.caller.waker.register(cx.waker());
        if self.caller.is_due.load(Ordering::Acquire) { Poll::Ready(()) } else { Poll::Pending }
    }
}

impl Drop for CallerTimeout {
    fn drop(&mut self) {
        if !self.caller.is_due.load(Ordering::Acquire) {
            // Does not update `next_at`, so the driver may wake once without a reason.
            self.timeouts.waiting.lock().callers.remove(&self.key);
        }
    }
}
