//! The types of `crate::sync` in the unit tests: the real ones, with a scheduling point before each
//! operation.
//!
//! Unlike shuttle's types, they also work outside of a model.

#![allow(unreachable_pub, reason = "some of these types are in public signatures")]

use std::ops::{Deref, DerefMut};
use std::pin::Pin;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll};

use super::scheduler::{before_operation, is_in_model, note_edge, note_unlock, wait_for_lock};

fn address<T>(object: &T) -> usize {
    std::ptr::from_ref(object).addr()
}

/// Comes before an operation that is one step. No other thread runs between the end of this
/// function and that of the operation.
fn scheduling_point<T>(object: &T) {
    before_operation(address(object));
    note_edge(address(object));
}

/// A value whose methods are one step each. No thread must block in them, and the closure of
/// `get_or_init` must not use this module.
#[derive(Clone, Debug, Default)]
pub struct Scheduled<T>(T);

pub type OnceLock<T> = Scheduled<std::sync::OnceLock<T>>;
pub type ArcSwap<T> = Scheduled<arc_swap::ArcSwap<T>>;
pub type ArcSwapOption<T> = Scheduled<arc_swap::ArcSwapOption<T>>;
pub type AtomicWaker = Scheduled<atomic_waker::AtomicWaker>;
pub type Event = Scheduled<event_listener::Event>;
pub type EventListener = Scheduled<event_listener::EventListener>;

impl<T> Deref for Scheduled<T> {
    type Target = T;

    fn deref(&self) -> &T {
        scheduling_point(self);
        &self.0
    }
}

impl<T> DerefMut for Scheduled<T> {
    fn deref_mut(&mut self) -> &mut T {
        scheduling_point(self);
        &mut self.0
    }
}

impl<F: Future + Unpin> Future for Scheduled<F> {
    type Output = F::Output;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<F::Output> {
        Pin::new(&mut **self.get_mut()).poll(cx)
    }
}

impl<T> OnceLock<T> {
    pub fn new() -> Self {
        Self::default()
    }

    pub fn get(&self) -> Option<&T> {
        (**self).get()
    }
}

impl<T> ArcSwap<T> {
    pub fn from_pointee(value: T) -> Self {
        Self(arc_swap::ArcSwap::from_pointee(value))
    }
}

impl<T> ArcSwapOption<T> {
    pub fn empty() -> Self {
        Self::default()
    }
}

impl AtomicWaker {
    pub fn new() -> Self {
        Self::default()
    }
}

impl Event {
    pub fn new() -> Self {
        Self::default()
    }

    pub fn listen(&self) -> EventListener {
        Scheduled((**self).listen())
    }
}

macro_rules! atomics {
    ($($name:ident: $value:ty),*) => {$(
        pub type $name = Scheduled<std::sync::atomic::$name>;

        impl $name {
            pub fn new(value: $value) -> Self {
                Self(value.into())
            }

            /// With `Deref`, the scheduling point would come before a `load` in the argument.
            pub fn store(&self, value: $value, order: Ordering) {
                (**self).store(value, order);
            }
        }
    )*};
}

atomics!(
    AtomicBool: bool,
    AtomicI32: i32,
    AtomicI64: i64,
    AtomicU32: u32,
    AtomicU64: u64,
    AtomicUsize: usize
);

pub mod oneshot {
    use super::{Scheduled, scheduling_point};

    pub type Sender<T> = Scheduled<futures_channel::oneshot::Sender<T>>;
    pub type Receiver<T> = Scheduled<futures_channel::oneshot::Receiver<T>>;

    pub fn channel<T>() -> (Sender<T>, Receiver<T>) {
        let (sender, receiver) = futures_channel::oneshot::channel();
        (Scheduled(sender), Scheduled(receiver))
    }

    impl<T> Sender<T> {
        pub fn send(self, value: T) -> Result<(), T> {
            scheduling_point(&self);
            self.0.send(value)
        }

        pub fn is_canceled(&self) -> bool {
            (**self).is_canceled()
        }
    }
}

#[derive(Debug, Default)]
pub struct Mutex<T>(parking_lot::Mutex<T>);

impl<T> Mutex<T> {
    pub fn new(value: T) -> Self {
        Self(parking_lot::Mutex::new(value))
    }

    pub fn lock(&self) -> MutexGuard<'_, T> {
        before_operation(address(self));
        let guard = if is_in_model() { wait_for_lock(|| self.0.try_lock()) } else { self.0.lock() };
        MutexGuard { mutex: self, guard: Some(guard) }
    }
}

#[derive(Debug)]
pub struct MutexGuard<'a, T> {
    mutex: &'a Mutex<T>,
    /// None while the mutex is unlocked.
    guard: Option<parking_lot::MutexGuard<'a, T>>,
}

impl<T> MutexGuard<'_, T> {
    pub fn unlocked<U>(this: &mut Self, work: impl FnOnce() -> U) -> U {
        this.unlock();
        let result = work();
        *this = this.mutex.lock();
        result
    }

    fn unlock(&mut self) {
        if self.guard.take().is_some() {
            note_unlock(address(self.mutex));
        }
    }
}

impl<T> Deref for MutexGuard<'_, T> {
    type Target = T;

    fn deref(&self) -> &T {
        self.guard.as_ref().unwrap()
    }
}

impl<T> DerefMut for MutexGuard<'_, T> {
    fn deref_mut(&mut self) -> &mut T {
        self.guard.as_mut().unwrap()
    }
}

impl<T> Drop for MutexGuard<'_, T> {
    fn drop(&mut self) {
        self.unlock();
    }
}
