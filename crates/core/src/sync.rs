//! The types through which the callers' threads and the driver share state.

pub(crate) use std::sync::OnceLock;
pub(crate) use std::sync::atomic::{
    AtomicBool, AtomicI32, AtomicI64, AtomicU32, AtomicU64, AtomicUsize, Ordering, fence,
};

pub(crate) use arc_swap::{ArcSwap, ArcSwapOption};
pub(crate) use atomic_waker::AtomicWaker;
pub(crate) use event_listener::{Event, EventListener};
pub(crate) use futures_channel::oneshot;
pub(crate) use parking_lot::{Mutex, MutexGuard};
