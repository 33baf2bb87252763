//! The client as state machines without async runtime, clock and sockets.
//!
//! The client has three parts (ARCHITECTURE.md, "The client"):
//!
//! 1. **The callers' threads** use the `RecordAccumulator` and the `BufferPool` in [`producer`],
//!    and the immutable view in [`metadata`].
//! 2. **The driver** owns the `Metadata`, the `NetworkClient` in [`network`], the `Sender` and the
//!    `TransactionManager`. They get the time as the argument `now`, so that tests can use virtual
//!    time.
//! 3. **The sockets** are not in this crate: an [`engine::Engine`] returns [`engine::Command`]s and
//!    gets [`engine::Event`]s.
//!
//! Start with [`engine`], then read [`metadata`], [`network`] and [`producer`].
#![forbid(unsafe_code)]

pub mod admin;
pub mod authentication;
pub mod backoff;
pub mod catalog;
pub mod client;
pub mod cluster;
pub mod config;
pub mod consumer;
pub mod engine;
pub mod error;
mod invariant;
pub mod metadata;
pub mod metrics;
pub mod network;
pub mod producer;
pub mod record;
pub mod requests;
pub mod signal;
mod sync;
pub mod time;
pub mod warnings;
pub mod work;

// The thread models need the `sync` of the unit tests, and use the simulated brokers of the
// integration tests.
#[cfg(test)]
extern crate self as milena_core;
#[cfg(test)]
#[path = "../tests/it/support/mod.rs"]
mod support;
#[cfg(test)]
#[path = "../tests/threads/mod.rs"]
mod threads;
