//! Decides where a thread loses the processor, and knows which threads are blocked.
//!
//! A turn of the driver has about a hundred scheduling points. A switch at each of them would
//! almost never put a whole call between two of them. So a thread is interrupted rarely, and then
//! mostly waits until another thread uses the same lock or atomic.
//!
//! Shuttle runs all threads of a model on one thread of the system, so thread-local values are
//! shared by the whole model.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Poll, Wake, Waker};

use super::random::{draw, one_in, pick, reseed};

/// A schedule with more scheduling points is in an endless loop.
const POINTS_MAX: usize = 200_000;

thread_local! {
    static IS_IN_MODEL: Cell<bool> = const { Cell::new(false) };
    static IS_PREEMPTING: Cell<bool> = const { Cell::new(false) };
    static HAS_LOCK_WAITER: Cell<bool> = const { Cell::new(false) };
 static POINTS: Cell<usize> = const { Cell::new(0) };
    /// The mean number of points between two interruptions of the driver, and of a caller.
    static DISTANCES: Cell<[usize; 2]> = const { Cell::new([1; 2]) };
    /// The number of callers that have not ended.
    pub(super) static CALLERS: Cell<usize> = const { Cell::new(0) };
    /// The callers that wait for a [`Wakeup`].
    static WAITING: RefCell<Vec<Arc<Wakeup>>> = RefCell::default();
    static DELAYS: RefCell<Vec<Delay>> = RefCell::default();
    /// The number of delayed threads that must run before any other.
    static OVERTAKERS: Cell<usize> = const { Cell::new(0) };
    static BLOCKED: RefCell<[Vec<Waker>; 2]> = RefCell::default();
}

/// What a blocked thread waits for.
#[derive(Clone, Copy)]
pub(super) enum Change {
    Unlock = 0,
    ThreadState = 1,
}

/// Blocks the thread until `attempt` succeeds. It tries again after each [`announce`] of `change`.
pub(super) fn block_until<T>(change: Change, mut attempt: impl FnMut() -> Option<T>) -> T {
    attempt().unwrap_or_else(|| {
        shuttle::future::block_on(poll_fn(|cx| {
            BLOCKED.with_borrow_mut(|blocked| blocked[change as usize].push(cx.waker().clone()));
            attempt().map_or(Poll::Pending, Poll::Ready)
        }))
    })
}

pub(super) fn announce(change: Change) {
    if is_in_model() {
        let blocked =
            BLOCKED.with_borrow_mut(|blocked| std::mem::take(&mut blocked[change as usize]));
        blocked.into_iter().for_each(Waker::wake);
    }
}

#[derive(Default)]
pub(super) struct Wakeup {
    pub(super) is_woken: AtomicBool,
    /// Whether the caller must poll its future, although it was not woken.
    pub(super) is_probed: AtomicBool,
    /// Whether the thread is one of the `OVERTAKERS`.
    is_overtaker: AtomicBool,
}

impl Wakeup {
    pub(super) fn is_due(&self) -> bool {
        self.is_woken.load(Ordering::Relaxed) || self.is_probed.load(Ordering::Relaxed)
    }

    pub(super) fn block_caller(self: &Arc<Self>) {
        WAITING.with_borrow_mut(|waiting| waiting.push(Arc::clone(self)));
        announce(Change::ThreadState);
        block_until(Change::ThreadState, || self.is_due().then_some(()));
        WAITING.with_borrow_mut(|waiting| waiting.retain(|other| !Arc::ptr_eq(other, self)));
    }

    /// Blocks the driver until it is woken, or all callers are blocked. Returns whether it was
    /// woken.
    pub(super) fn block_driver(&self) -> bool {
        block_until(Change::ThreadState, || (self.is_due() || are_callers_blocked()).then_some(()));
        self.is_woken.swap(false, Ordering::Relaxed)
    }
}

impl Wake for Wakeup {
    fn wake(self: Arc<Self>) {
        self.is_woken.store(true, Ordering::Relaxed);
        announce(Change::ThreadState);
    }
}

pub(super) fn are_callers_blocked() -> bool {
    WAITING.with_borrow(|waiting| waiting.iter().filter(|wakeup| !wakeup.is_due()).count())
        == CALLERS.get()
}

/// Makes each caller that waits for a future poll it.
pub(super) fn probe_callers() {
    for wakeup in WAITING.with_borrow(Vec::clone) {
        let is_delayed =
            DELAYS.with_borrow(|all| all.iter().any(|delay| Arc::ptr_eq(&delay.wakeup, &wakeup)));
        wakeup.is_probed.store(!is_delayed, Ordering::Relaxed);
    }
    announce(Change::ThreadState);
}

/// A thread that could run, but stands still.
struct Delay {
    wakeup: Arc<Wakeup>,
    /// The delay ends at the latest after this number of the driver's turns.
    turns: usize,
    /// The address of the lock or atomic that the thread uses next. None between two calls.
    object: Option<usize>,
    /// The delay ends after this number of beginnings and ends of other threads' operations on
    /// `object`.
    edges: usize,
    /// Whether the driver's operations do not count. It uses some locks so often that a caller
    /// would seldom meet another one.
    ignores_driver: bool,
}

fn add_delay(object: Option<usize>, turns: usize) -> Arc<Wakeup> {
    let wakeup = Arc::<Wakeup>::default();
    let edges = pick(&[1, 2, 2, 2, 3, 4, 6, usize::MAX]);
    let delay =
        Delay { wakeup: Arc::clone(&wakeup), turns, object, edges, ignores_driver: one_in(3) };
    DELAYS.with_borrow_mut(|delays| delays.push(delay));
    wakeup
}

/// Ends the delays for which `is_over` is true. Returns whether there were any delays.
fn end_delays(mut is_over: impl FnMut(&mut Delay) -> bool) -> bool {
    DELAYS.with_borrow_mut(|delays| {
        let has_delays = !delays.is_empty();
        if has_delays {
            delays.extract_if(.., |delay| is_over(delay)).for_each(|delay| delay.wakeup.wake());
        }
        has_delays
    })
}

/// Shortens all delays by one turn. Returns whether there were any.
pub(super) fn shorten_delays() -> bool {
    end_delays(|delay| {
        delay.turns -= 1;
        delay.turns == 0
    })
}

/// Whether a thread stands still within a call. It may still have to wake the driver.
pub(super) fn is_call_delayed() -> bool {
    DELAYS.with_borrow(|delays| delays.iter().any(|delay| delay.object.is_some()))
}

/// Lets a caller do something else for a while. Its next call then competes with one of the next
/// turns of the driver.
pub(super) fn pause() {
    if one_in(2) {
        add_delay(None, pick(&[1, 1, 2, 3])).block_caller();
    }
}

/// May let other threads run before an operation on `object`. Does nothing outside of a model.
pub(super) fn before_operation(object: usize) {
    if !IS_PREEMPTING.get() || std::thread::panicking() {
        return;
    }
    assert!(POINTS.replace(POINTS.get() + 1) < POINTS_MAX, "the threads do not end");
    note_edge(object);
    while OVERTAKERS.get() > 0 {
        shuttle::thread::yield_now();
    }
    let [of_driver, of_caller] = DISTANCES.get();
    if !one_in(of_caller) {
        return;
    }
    let is_driver = is_driver();
    if is_driver && draw(of_driver) >= of_caller {
        return;
    }
    // A delay would never end if the driver waited for a lock of this thread.
    if HAS_LOCK_WAITER.get() || one_in(4) {
        return shuttle::thread::yield_now();
    }
    let wakeup = add_delay(Some(object), pick(&[1, 2, 4, 6]));
    match is_driver {
        true => while !wakeup.block_driver() && shorten_delays() {},
        false => wakeup.block_caller(),
    }
    OVERTAKERS.set(OVERTAKERS.get() - usize::from(wakeup.is_overtaker.load(Ordering::Relaxed)));
}

fn is_driver() -> bool {
    usize::from(shuttle::current::me()) == 0
}

/// Notes that an operation on `object` begins or ends. A thread that has waited for that runs at
/// the next scheduling point.
pub(super) fn note_edge(object: usize) {
    if IS_PREEMPTING.get() {
        end_delays(|delay| {
            delay.edges -=
                usize::from(delay.object == Some(object) && !(delay.ignores_driver && is_driver()));
            delay.wakeup.is_overtaker.store(delay.edges == 0, Ordering::Relaxed);
            OVERTAKERS.set(OVERTAKERS.get() + usize::from(delay.edges == 0));
            delay.edges == 0
        });
    }
}

/// Blocks the thread until `try_lock` succeeds.
pub(super) fn wait_for_lock<T>(mut try_lock: impl FnMut() -> Option<T>) -> T {
    block_until(Change::Unlock, || {
        try_lock().or_else(|| {
            // A delayed thread may hold the lock.
            end_delays(|delay| delay.object.is_some());
            HAS_LOCK_WAITER.set(true);
            None
        })
    })
}

pub(super) fn note_unlock(object: usize) {
    note_edge(object);
    if HAS_LOCK_WAITER.replace(false) {
        announce(Change::Unlock);
    }
}

/// Threads are not preempted yet, so that the model's set-up is fast.
pub(super) fn begin_schedule() {
    reseed();
    DISTANCES.set([pick(&[32, 128, 512]), pick(&[4, 8, 16, 32])]);
    drop((WAITING.take(), DELAYS.take(), BLOCKED.take()));
    [&POINTS, &CALLERS, &OVERTAKERS].iter().for_each(|counter| counter.set(0));
    HAS_LOCK_WAITER.set(false);
    IS_PREEMPTING.set(false);
}

pub(super) fn is_preempting() -> bool {
    IS_PREEMPTING.get()
}

pub(super) fn set_preempting(is_preempting: bool) {
    IS_PREEMPTING.set(is_preempting);
    announce(Change::ThreadState);
}

/// While it exists, a lock blocks only the model's thread, and not the thread of the system.
pub(super) struct ModelScope;

impl ModelScope {
    pub(super) fn enter() -> Self {
        IS_IN_MODEL.set(true);
        Self
    }
}

impl Drop for ModelScope {
    fn drop(&mut self) {
        IS_IN_MODEL.set(false);
        IS_PREEMPTING.set(false);
    }
}

pub(super) fn is_in_model() -> bool {
    IS_IN_MODEL.get()
}
