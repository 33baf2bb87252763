//! Counts the heap memory of each simulated process.
//!
//! All processes of a run share one thread. So each allocation has a header with the [`Account`]
//! that was charged for it.

#![allow(unsafe_code, reason = "an allocator needs it")]

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;

/// The number of accounts of a thread. They are reused in turn. Account 0 is for the simulation
/// itself.
const ACCOUNTS: usize = 4_096;

thread_local! {
    static CHARGED: Cell<usize> = const { Cell::new(0) };
    static LAST_OPENED: Cell<usize> = const { Cell::new(0) };
    static BALANCES: [Cell<isize>; ACCOUNTS] = const { [const { Cell::new(0) }; ACCOUNTS] };
}

/// The live allocations of a process.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Account(usize);

impl Account {
    pub(crate) fn open() -> Self {
        let index = LAST_OPENED.get() % (ACCOUNTS - 1) + 1;
        LAST_OPENED.set(index);
        BALANCES.with(|balances| balances[index].set(0));
        Self(index)
    }

    pub(crate) fn held_bytes(self) -> usize {
        BALANCES.with(|balances| usize::try_from(balances[self.0].get()).unwrap_or(0))
    }
}

/// Selects the account for new allocations until it is dropped. It must not be held across an
/// `await`.
#[derive(Debug)]
pub(crate) struct AccountGuard {
    before: usize,
}

impl AccountGuard {
    pub(crate) fn to(account: Account) -> Self {
        Self { before: CHARGED.replace(account.0) }
    }

    /// Charges allocations to no client. Use it for the simulation's own data.
    pub(crate) fn to_nobody() -> Self {
        Self::to(Account(0))
    }
}

impl Drop for AccountGuard {
    fn drop(&mut self) {
        CHARGED.set(self.before);
    }
}

struct CountingAllocator;

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

/// The layout with a header, and the size of the header.
fn with_header(layout: Layout) -> Option<(Layout, usize)> {
    Layout::new::<usize>().extend(layout).ok()
}

fn book(account: usize, bytes: isize) {
    if account != 0 {
        BALANCES.with(|balances| balances[account].set(balances[account].get() + bytes));
    }
}

// SAFETY: each block comes from `System`, and is the caller's layout behind an aligned `usize`. The
// same layout gives the same header.
unsafe impl GlobalAlloc for CountingAllocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        let Some((whole, header)) = with_header(layout) else { return std::ptr::null_mut() };
        let account = CHARGED.get();
        // SAFETY: `whole` is not empty, and starts with room for a `usize`.
        unsafe {
            let block = System.alloc(whole);
            if block.is_null() {
                return block;
            }
            block.cast::<usize>().write(account);
            book(account, layout.size().cast_signed());
            block.add(header)
        }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        let Some((whole, header)) = with_header(layout) else { return };
        // SAFETY: `alloc` has returned `pointer` for this layout.
        unsafe {
            let block = pointer.sub(header);
            book(block.cast::<usize>().read(), -layout.size().cast_signed());
            System.dealloc(block, whole);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_counts_for_its_process_until_it_is_freed() {
        let account = Account::open();
        let charged = AccountGuard::to(account);
        let own = std::hint::black_box(vec![1_u8; 1_000]);
        drop(charged);
        let _foreign = std::hint::black_box(vec![1_u8; 500]);
        assert_eq!(account.held_bytes(), 1_000);
        drop(own);
        assert_eq!(account.held_bytes(), 0);
    }
}
