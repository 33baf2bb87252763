//! The types through which the callers' threads and the driver share state.
//!
//! They are those of std and of well-known crates. Only the unit tests wrap them, so that the
//! thread models in `tests/threads/` can switch to another thread before each operation. The models
//! do not see a type that is imported from elsewhere.

pub(crate) use std::sync::atomic::{Ordering, fence};

#[cfg(not(test))]
pub(crate) use real::*;

#[cfg(test)]
pub(crate) use crate::threads::sync::*;

#[cfg(not(test))]
mod real {
    pub(crate) use std::sync::OnceLock;
    pub(crate) use std::sync::atomic::{
        AtomicBool, AtomicI32, AtomicI64, AtomicU32, AtomicU64, AtomicUsize,
    };

    pub(crate) use arc_swap::{ArcSwap, ArcSwapOption};
    pub(crate) use atomic_waker::AtomicWaker;
    pub(crate) use event_listener::{Event, EventListener};
    pub(crate) use futures_channel::oneshot;
    pub(crate) use parking_lot::{Mutex, MutexGuard};
}
