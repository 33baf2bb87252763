//! Transactions: processors copy the topic exactly once, while they, their coordinators and the leaders fail.
//!
//! Start with `processor.rs`, the application. Faults hit a coordinator or a leader during a chosen request.
//! The output is read twice: with read_committed, and from the logs.

pub(crate) mod broker_faults;
pub(crate) mod output;
pub(crate) mod processor;
