//! [`Notifier`]: wakes the threads and tasks that wait for a queue.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::task::{Context, Poll, Wake, Waker};
use std::thread::{self, Thread};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// How many of the most recent wakers are searched for a duplicate of a new one.
const DUPLICATE_SEARCH: usize = 64;

/// How long the list may have [`DUPLICATE_SEARCH`] or more wakers before all of them are woken.
const CROWDED_TIMEOUT: Duration = Duration::from_secs(1);

/// A cancelled wait leaves its waker here, and that waker keeps the memory of its task allocated.
/// So if the list stays long, all wakers are removed and woken. Only the tasks that still wait
/// register again (behaviour rdkafka_33).
#[derive(Default)]
struct Waiters {
    wakers: Vec<Waker>,
    crowded_at: Option<Instant>,
}

impl Waiters {
    /// Adds a waker. Returns the removed ones, which the caller must wake.
    fn add(&mut self, waker: &Waker, clock: impl FnOnce() -> Instant) -> Vec<Waker> {
        // Search only the most recent wakers, because searching all would be slow. A missed
        // duplicate just wakes a task twice.
        if self.wakers.iter().rev().take(DUPLICATE_SEARCH).any(|known| known.will_wake(waker)) {
            return Vec::new();
        }

        let is_due = self.wakers.len() >= DUPLICATE_SEARCH && {
            let now = clock();
            now.duration_since(*self.crowded_at.get_or_insert(now)) >= CROWDED_TIMEOUT
        };

        let removed = if is_due { std::mem::take(self).wakers } else { Vec::new() };
        self.wakers.push(waker.clone());
        removed
    }
}

/// Wakes all waiters. A notifier can itself be used as a waker. That is needed because Milena's
/// core stores only one waker for each source, while several threads may wait for that source.
#[derive(Default)]
pub(crate) struct Notifier {
    is_notified: AtomicBool,
    waiters: Mutex<Waiters>,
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
        waiters.wakers.into_iter().for_each(Waker::wake);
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
        let removed = self.waiters.lock().add(cx.waker(), Instant::now);
        removed.into_iter().for_each(Waker::wake);
    }

    /// Returns the result of `attempt`, or wakes the task after the next notification.
    pub(crate) fn poll<T>(
        &self,
        cx: &Context<'_>,
        mut attempt: impl FnMut() -> Option<T>,
    ) -> Poll<T> {
        if let Some(result) = attempt() {
            return Poll::Ready(result);
        }

        // Try again, because a notification just before the registration has woken nothing.
        self.register(cx);
        attempt().map_or(Poll::Pending, Poll::Ready)
    }

    /// Repeats `attempt` after each notification, until it has a result or the deadline has passed.
    /// Blocks.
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
    /// The number of wake-ups. A callback can block inside another wait and consume that wait's
    /// `unpark`, so the outer wait checks this count.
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

/// Runs a future on this thread, even inside an async runtime. Returns None after the deadline.
pub(crate) fn block_on<F: Future>(deadline: Option<Instant>, future: F) -> Option<F::Output> {
    thread_local!(static WAKER: Arc<ThreadWaker> = ThreadWaker::new());
    let thread = WAKER.try_with(Arc::clone).unwrap_or_else(|_| ThreadWaker::new());
    let waker = Waker::from(Arc::clone(&thread));

    // Turn off tokio's cooperative scheduling. The calling task may have used up its budget, and
    // tokio cannot renew it while this blocks.
    let mut future = pin!(tokio::task::unconstrained(future));

    loop {
        let wakes = thread.wakes.load(Ordering::SeqCst);
        if let Poll::Ready(output) = future.as_mut().poll(&mut Context::from_waker(&waker)) {
            return Some(output);
        }

        match deadline.map(|deadline| deadline.saturating_duration_since(Instant::now())) {
            Some(left) if left.is_zero() => return None,
            // Woken during the poll, so poll again without parking.
            _ if thread.wakes.load(Ordering::SeqCst) != wakes => {}
            Some(left) => thread::park_timeout(left),
            None => thread::park(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A new task waits each 10 ms, and no notification comes.
    #[test]
    fn rdkafka_33_ended_waits_do_not_keep_their_tasks() {
        let mut waiters = Waiters::default();
        let started_at = Instant::now();
        let mut removed = 0;
        for step in 0..1_000 {
            let waker = Waker::from(ThreadWaker::new());
            removed += waiters.add(&waker, || started_at + Duration::from_millis(10 * step)).len();
            assert!(waiters.wakers.len() <= DUPLICATE_SEARCH + 100);
            assert!(waiters.wakers.last().is_some_and(|last| last.will_wake(&waker)));
        }
        assert_eq!(removed + waiters.wakers.len(), 1_000, "each waker is either kept or woken");
    }

    #[test]
    fn rdkafka_33_removed_waiters_are_woken() {
        let notifier = Notifier::default();
        let threads: Vec<_> = (0..=DUPLICATE_SEARCH).map(|_| ThreadWaker::new()).collect();
        notifier.waiters.lock().crowded_at = Instant::now().checked_sub(CROWDED_TIMEOUT);
        for thread in &threads {
            notifier.register(&Context::from_waker(&Waker::from(Arc::clone(thread))));
        }
        for thread in &threads[..DUPLICATE_SEARCH] {
            assert_eq!((thread.wakes.load(Ordering::SeqCst), Arc::strong_count(thread)), (1, 1));
        }
    }
}
