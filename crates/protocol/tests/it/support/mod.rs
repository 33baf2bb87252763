//! Random input, and an allocator that counts for each thread, so that tests can check the memory
//! of a decoder.

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use std::ops::Range;

use proptest::prelude::*;

/// Random bytes of a random length. `vec(any::<u8>(), lengths)` would build a tree for shrinking
/// each byte, which takes most of a test's time.
pub(crate) fn random_bytes(lengths: Range<usize>) -> impl Strategy<Value = Vec<u8>> {
    lengths.prop_perturb(|length, mut random| {
        let mut bytes = vec![0; length];
        random.fill_bytes(&mut bytes);
        bytes
    })
}

thread_local! {
    static LIVE: Cell<isize> = const { Cell::new(0) };
    static PEAK: Cell<isize> = const { Cell::new(0) };
}

struct Counting;

#[global_allocator]
static ALLOCATOR: Counting = Counting;

// SAFETY: all calls are passed to the system allocator unchanged. The counters are thread-local
// cells without a destructor, so accessing them neither allocates nor fails at the end of a thread.
#[allow(unsafe_code, reason = "a counting allocator needs unsafe code")]
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        count(layout.size() as isize);
        // SAFETY: the caller guarantees the same conditions.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        count(-(layout.size() as isize));
        // SAFETY: the caller guarantees the same conditions.
        unsafe { System.dealloc(pointer, layout) }
    }
}

fn count(bytes: isize) {
    LIVE.set(LIVE.get() + bytes);
    PEAK.set(PEAK.get().max(LIVE.get()));
}

/// Runs `action`. Returns the maximum memory in bytes that this thread had allocated during it,
/// minus the memory before.
pub(crate) fn peak_during<T>(action: impl FnOnce() -> T) -> (T, usize) {
    let before = LIVE.get();
    PEAK.set(before);
    let result = action();
    (result, (PEAK.get() - before).max(0) as usize)
}

/// The bytes that this thread has allocated, minus those that it has freed.
pub(crate) fn allocated() -> isize {
    LIVE.get()
}
