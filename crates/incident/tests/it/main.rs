//! The old producer with simulated brokers in virtual time, and with an embedded cluster. The tests
//! check the statements in the crate's documentation.

#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

mod embedded_broker;
mod incident;
mod refresh;
mod retry;
mod world;
