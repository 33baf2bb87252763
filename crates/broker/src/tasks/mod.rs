//! The resources of the process that a broker uses: tasks, clock, blocking threads, memory and disk limits.
//!
//! - `task_gate`: spawns the tasks of a broker, and can pause them.
//! - `task_set`: tasks that requests start.
//! - `clock`: the wall clock.
//! - `blocking`: threads for work that waits for a disk.
//! - `boxed`: boxed futures and streams.
//! - `client_memory`: memory limit for requests and responses.
//! - `disk_reserve`: disk space for deletions and startups on a full disk.
//! - `volume`: the size of a disk.
//! - `random_uuid`: ids of topics, clusters and members.
//! - `open_files`: limits for open files and sockets.
//! - `world`: replaces the machine in a simulation.

mod blocking;
pub(crate) mod boxed;
pub(crate) mod client_memory;
mod clock;
mod disk_reserve;
pub(crate) mod open_files;
mod random_uuid;
mod task_gate;
mod task_set;
mod volume;
#[cfg(feature = "simulation")]
pub(crate) mod world;

pub(crate) use blocking::blocking;
pub(crate) use boxed::{BoxFuture, Stream};
pub(crate) use client_memory::{ClientMemory, MemoryReservation};
pub(crate) use clock::{Clock, MAX_TIMEOUT};
pub(crate) use disk_reserve::{DiskReserve, is_disk_full};
pub(crate) use random_uuid::random_uuid;
pub(crate) use task_gate::TaskGate;
pub(crate) use task_set::TaskSet;
pub(crate) use volume::volume_bytes;
