//! Lets callers' threads wake the driver, without an async runtime.

use std::task::{Context, Poll};

use crate::sync::{AtomicBool, AtomicWaker, Ordering};

/// A flag: many threads call [`notify`](Signal::notify), and the driver polls it. Several
/// notifications may be merged into one.
#[derive(Debug, Default)]
pub struct Signal {
    raised: AtomicBool,
    waker: AtomicWaker,
}

impl Signal {
    /// Sets the flag, and wakes the driver if it was not set before.
    pub fn notify(&self) {
        if !self.raised.swap(true, Ordering::AcqRel) {
            self.waker.wake();
        }
    }

    /// Ready if the flag was set. Resets it.
    pub fn poll_notified(&self, cx: &mut Context<'_>) -> Poll<()> {
        if self.take() {
            return Poll::Ready(());
        }
        self.waker.register(cx.waker());
        // Check again: the flag may have been set before the waker was registered.
        if self.take() { Poll::Ready(()) } else { Poll::Pending }
    }

    /// Resets the flag. Returns whether it was set.
    pub fn take(&self) -> bool {
        self.raised.swap(false, Ordering::AcqRel)
    }
}
