//! [`Notifier`]: wakes the threads and tasks that wait for a queue.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::task::{Context, Poll, Wake, Waker};
use std::thread::{self, Thread};
use std::time::Instant;

use parking_lot::Mutex;

/// How many of the last waiters are compared with a new one.
const DUPLICATE_SEARCH: usize = 64;

/// Wakes all waiters. It is also a waker, because the core stores only one for each source.
#[derive(Default)]
pub(crate) struct Notifier {
    is_notified: AtomicBool,
    waiters: Mutex<Vec<Waker>>,
    callback: Mutex<Option<Arc<dyn Fn() + Send + Sync>>>,
}

impl Notifier {
    pub(crate) fn notify(&self) {
        self.is_notified.store(true, Ordering::SeqCst);
        self.wake_waiters();
        let callback = self.callback.lock().clone();
        if let Some(callback) = callback {
            callback();
        }
    }

    /// Wakes the waiters, but does not run the callback.
    pub(crate) fn wake_waiters(&self) {
        let waiters = std::mem::take(&mut *self.waiters.lock());
        waiters.into_iter().for_each(Waker::wake);
    }

    #[inline]
    pub(crate) fn is_notified(&self) -> bool {
        self.is_notified.load(Ordering::SeqCst)
    }

    /// Returns whether there was a notification since the last call.
    #[inline]
    pub(crate) fn take_notification(&self) -> bool {
        self.is_notified() && self.is_notified.swap(false, Ordering::SeqCst)
    }

    pub(crate) fn set_callback(&self, callback: impl Fn() + Send + Sync + 'static) {
        *self.callback.lock() = Some(Arc::new(callback));
    }

    pub(crate) fn register(&self, cx: &Context<'_>) {
        let mut waiters = self.waiters.lock();
        // A duplicate only wakes a task twice. Searching all of many waiters would be slow.
        if !waiters.iter().rev().take(DUPLICATE_SEARCH).any(|waiter| waiter.will_wake(cx.waker())) {
            waiters.push(cx.waker().clone());
        }
    }

    /// Returns the result of `attempt`, or wakes the task after the next notification.
    pub(crate) fn poll<T>(&self, cx: &Context<'_>, mut attempt: impl FnMut() -> Option<T>) -> Poll<T> {
        let result = attempt().or_else(|| {
            self.register(cx);
            attempt()
        });
        result.map_or(Poll::Pending, Poll::Ready)
    }

    /// Repeats `attempt` after each notification, until it has a result or the deadline has passed. Blocks.
    pub(crate) fn wait<T>(
        &self,
        deadline: Option<Instant>,
        mut attempt: impl FnMut() -> Option<T>,
    ) -> Option<T> {
        block_on(deadline, std::future::poll_fn(|cx| self.poll(cx, &mut attempt)))
    }
}

impl Wake for Notifier {
    fn wake(self: Arc<Self>) {
        self.notify();
    }
}

struct ThreadWaker {
    thread: Thread,
    /// A callback can block inside another wait, and use up its `unpark`. The count shows that.
    wakes: AtomicU64,
}

impl ThreadWaker {
    fn new() -> Arc<Self> {
        Arc::new(Self { thread: thread::current(), wakes: AtomicU64::new(0) })
    }
}

impl Wake for ThreadWaker {
    fn wake(self: Arc<Self>) {
        self.wakes.fetch_add(1, Ordering::SeqCst);
        self.thread.unpark();
    }
}

/// Runs a future on this thread, also inside an async runtime. Returns None after the deadline.
pub(crate) fn block_on<F: Future>(deadline: Option<Instant>, future: F) -> Option<F::Output> {
    thread_local!(static WAKER: Arc<ThreadWaker> = ThreadWaker::new());
    let thread = WAKER.try_with(Arc::clone).unwrap_or_else(|_| ThreadWaker::new());
    let waker = Waker::from(Arc::clone(&thread));
    // The calling task may have used up its budget, and tokio cannot renew it while this blocks.
    let mut future = pin!(tokio::task::unconstrained(future));
    loop {
        let wakes = thread.wakes.load(Ordering::SeqCst);
        if let Poll::Ready(output) = future.as_mut().poll(&mut Context::from_waker(&waker)) {
            return Some(output);
        }
        match deadline.map(|deadline| deadline.saturating_duration_since(Instant::now())) {
            Some(left) if left.is_zero() => return None,
            _ if thread.wakes.load(Ordering::SeqCst) != wakes => {}
            Some(left) => thread::park_timeout(left),
            None => thread::park(),
        }
    }
}
