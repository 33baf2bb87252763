//! The log and its folder, mostly on a file system in memory.

#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

mod append_read;
mod compaction;
mod leader_epochs;
mod limits;
mod log_manager;
mod power_cuts;
mod producer_sequences;
mod record_validation;
mod recovery;
mod retention;
mod support;
mod transactions;
