//! [`TaskPool`]: runs many futures within one task, on any executor.
//!
//! `FuturesUnordered` allocates for each future, and cannot cancel a single one. Here, the next
//! future reuses the memory of the last one.

use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Wake, Waker};

use crate::dependency::{CallEnd, OpenWaits, WaitCause};

/// Values with small indexes. A new value gets the index that was freed last.
#[derive(Debug)]
pub(super) struct Slots<T> {
    values: Vec<Option<T>>,
    free: Vec<usize>,
}

impl<T> Slots<T> {
    pub(super) fn new() -> Self {
        Self { values: Vec::new(), free: Vec::new() }
    }

    pub(super) fn insert(&mut self, value: T) -> usize {
        let index = self.free.pop().unwrap_or_else(|| {
            self.values.push(None);
            self.values.len() - 1
        });
        self.values[index] = Some(value);
        index
    }

    pub(super) fn remove(&mut self, index: usize) -> Option<T> {
        let value = self.values.get_mut(index)?.take()?;
        self.free.push(index);
        Some(value)
    }

    pub(super) fn get_mut(&mut self, index: usize) -> Option<&mut T> {
        self.values.get_mut(index)?.as_mut()
    }

    /// All indexes are lower than this.
    pub(super) fn capacity(&self) -> usize {
        self.values.len()
    }
}

#[derive(Debug, Default)]
struct WokenIndexes {
    /// Each index is here at most once.
    indexes: VecDeque<usize>,
    task: Option<Waker>,
}

fn lock(woken: &Mutex<WokenIndexes>) -> MutexGuard<'_, WokenIndexes> {
    woken.lock().unwrap_or_else(PoisonError::into_inner)
}

#[derive(Debug)]
struct IndexWaker {
    index: usize,
    is_queued: AtomicBool,
    woken: Arc<Mutex<WokenIndexes>>,
}

impl Wake for IndexWaker {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if self.is_queued.swap(true, Ordering::AcqRel) {
            return;
        }

        let mut woken = lock(&self.woken);
        woken.indexes.push_back(self.index);
        let task = woken.task.take();
        drop(woken);
        if let Some(task) = task {
            task.wake();
        }
    }
}

/// The waker of one index, and the state behind it.
#[derive(Debug)]
struct WakerSlot {
    shared: Arc<IndexWaker>,
    waker: Waker,
}

/// A waker for each index, so that a task polls only what was woken. Indexes are reused, so a wake
/// may be meant for the previous user of an index. That only costs a needless poll.
#[derive(Debug, Default)]
pub(super) struct WakeQueue {
    woken: Arc<Mutex<WokenIndexes>>,
    wakers: Vec<WakerSlot>,
}

impl WakeQueue {
    pub(super) fn waker(&mut self, index: usize) -> &Waker {
        for index in self.wakers.len()..=index {
            let is_queued = AtomicBool::new(false);
            let shared = Arc::new(IndexWaker { index, is_queued, woken: Arc::clone(&self.woken) });
            self.wakers.push(WakerSlot { shared: Arc::clone(&shared), waker: Waker::from(shared) });
        }
        &self.wakers[index].waker
    }

    /// Returns the index that was woken first. If there is none, the next one wakes the task.
    pub(super) fn next(&self, cx: &Context<'_>) -> Option<usize> {
        let mut woken = lock(&self.woken);
        let Some(index) = woken.indexes.pop_front() else {
            woken.task = Some(cx.waker().clone());
            return None;
        };
        drop(woken);

        // This is a swap and not a store, so that the following poll sees everything that was
        // written before a wake which found the flag already set.
        self.wakers[index].shared.is_queued.swap(false, Ordering::AcqRel);
        Some(index)
    }
}

/// Futures by their index.
pub(super) struct TaskPool<F> {
    futures: Vec<Pin<Box<Option<F>>>>,
    waits: Vec<Option<OpenWaits>>,
    wakes: WakeQueue,
}

impl<F> TaskPool<F> {
    pub(super) fn new() -> Self {
        Self { futures: Vec::new(), waits: Vec::new(), wakes: WakeQueue::default() }
    }
}

impl<F: Future> TaskPool<F> {
    /// Adds a future, and polls it once.
    #[inline]
    pub(super) fn start(&mut self, index: usize, future: F) -> Option<F::Output> {
        if index >= self.futures.len() {
            self.futures.resize_with(index + 1, || Box::pin(None));
            self.waits.resize_with(index + 1, || None);
        }

        // The previous future may have passed a wait on to another task. That wait must not count
        // for this one.
        self.waits[index].take_if(|waits| waits.cause() != WaitCause::OwnWork);
        self.futures[index].set(Some(future));
        self.poll(index)
    }

    pub(super) fn next_woken(&self, cx: &Context<'_>) -> Option<usize> {
        self.wakes.next(cx)
    }

    /// Polls a future. Returns its output and drops it if it is complete.
    #[inline]
    pub(super) fn poll(&mut self, index: usize) -> Option<F::Output> {
        let mut cx = Context::from_waker(self.wakes.waker(index));
        let future = self.futures[index].as_mut().as_pin_mut()?;
        let polled = OpenWaits::collect(&mut self.waits[index], || future.poll(&mut cx));
        let Poll::Ready(output) = polled else { return None };

        self.cancel(index);
        Some(output)
    }

    pub(super) fn wait_cause(&self, index: usize) -> WaitCause {
        self.waits[index].as_ref().map_or(WaitCause::OwnWork, OpenWaits::cause)
    }

    /// Returns the end of a call to a dependency in the last poll. The caller must take it after
    /// each poll.
    pub(super) fn take_call_end(&mut self, index: usize) -> Option<CallEnd> {
        self.waits[index].as_mut()?.call_end.take()
    }

    pub(super) fn cancel(&mut self, index: usize) {
        // The task's result is already decided. A panic of its destructors must not keep the others
        // from their commit.
        if catch_unwind(AssertUnwindSafe(|| self.futures[index].set(None))).is_err() {
            tracing::warn!("a handler panicked while it was being dropped");
        }
    }
}
