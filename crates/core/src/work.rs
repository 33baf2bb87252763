//! Counts the partitions and batches that the driver checks, and the waiters that the buffer pool
//! checks. Tests use it to limit the work per turn, because measured times are unreliable.

use std::cell::Cell;

thread_local! {
    static CHECKED_ITEMS: Cell<u64> = const { Cell::new(0) };
}

/// Adds the number of partitions, batches or waiters that a loop has checked.
#[inline]
pub(crate) fn count(items: usize) {
    CHECKED_ITEMS.set(CHECKED_ITEMS.get().wrapping_add(items as u64));
}

/// How many partitions, batches and waiters have been checked on this thread so far.
pub fn checked_items() -> u64 {
    CHECKED_ITEMS.get()
}
