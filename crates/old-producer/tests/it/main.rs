//! The old producer with simulated brokers in virtual time. The tests check the statements in the crate's documentation.

#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

mod incident;
mod refresh;
mod retry;
mod world;
