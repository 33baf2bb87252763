//! The resources of the process that a broker uses: tasks, clock, blocking threads, memory and disk
//! limits.
//!
//! Start with [`TaskGate`], through which a broker spawns all of its tasks.

pub(crate) mod client_memory;
mod disk_reserve;
mod machine;
pub(crate) mod open_files;
mod task_gate;
#[cfg(any(test, feature = "simulation"))]
pub(crate) mod world;

use std::fmt::Debug;
use std::pin::Pin;

use tokio::io::{AsyncRead, AsyncWrite};

pub(crate) use client_memory::{ClientMemory, MemoryReservation};
pub(crate) use disk_reserve::{DiskReserve, is_disk_full};
pub(crate) use machine::{Clock, MAX_TIMEOUT, blocking, preemption_point, random_uuid};
pub(crate) use task_gate::{TaskGate, TaskSet};

/// A boxed future that can move between threads.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// Both directions of a connection.
pub trait Stream: AsyncRead + AsyncWrite + Debug + Send + Sync + Unpin {}

impl<T: AsyncRead + AsyncWrite + Debug + Send + Sync + Unpin> Stream for T {}
