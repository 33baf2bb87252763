//! The cluster's side of the control protocol. The crate `milena-control` has the messages, and
//! docs/control.md describes them.
//!
//! Start with `session.rs`, which serves the lines of one connection: of the standard streams
//! ([`serve_stdio`]), or of the control port ([`ControlServer`]). All sessions of a cluster share
//! one [`Executor`], so each of them can end the faults of the others.

mod executor;
mod faults;
mod hello;
mod journal;
mod line_reader;
mod records;
mod server;
mod session;
mod stdio;

pub(crate) use executor::Executor;
pub(crate) use server::ControlServer;
pub(crate) use stdio::serve_stdio;
