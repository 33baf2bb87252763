//! Timeouts of waiting callers. The driver checks them, so that callers do not need a timer of their runtime.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::task::{Context, Poll};

use atomic_waker::AtomicWaker;
use parking_lot::Mutex;

use crate::signal::Signal;
use crate::time::Instant;

/// All waiting callers. Their number is not limited, because each one is a task or thread of the application.
#[derive(Debug)]
pub(super) struct CallerTimeouts {
    signal: Arc<Signal>,
    waiting: Mutex<Waiting>,
    /// The first deadline in nanoseconds. The driver reads it in each turn.
    next_at: AtomicU64,
}

#[derive(Debug, Default)]
struct Waiting {
    /// By deadline and number.
    callers: BTreeMap<(Instant, u64), Arc<Caller>>,
    last: u64,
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
        waiting.last += 1;
        let key = (deadline, waiting.last);
        waiting.callers.insert(key, Arc::clone(&caller));
        let is_first = self.note_next(&waiting);
        drop(waiting);
        if is_first {
            // The driver may have planned to sleep for longer.
            self.signal.notify();
        }
        CallerTimeout { timeouts: Arc::clone(self), key, caller }
    }

    /// Returns true if the first deadline is earlier than before.
    fn note_next(&self, waiting: &Waiting) -> bool {
        let next = waiting.callers.first_key_value().map_or(Instant::FAR_FUTURE, |((at, _), _)| *at);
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
        let later = waiting.callers.split_off(&(now, u64::MAX));
        let due = std::mem::replace(&mut waiting.callers, later);
        self.note_next(&waiting);
        drop(waiting);
        due.into_values().for_each(|caller| caller.wake());
    }
}

/// A future that is ready after its deadline.
#[derive(Debug)]
pub(super) struct CallerTimeout {
    timeouts: Arc<CallerTimeouts>,
    key: (Instant, u64),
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
