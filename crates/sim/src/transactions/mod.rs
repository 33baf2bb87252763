//! Transactions: processors copy the topic exactly once, while they, their coordinators and the leaders fail.
//!
//! | file | content |
//! |---|---|
//! | `processor.rs` | the application that consumes, transforms and produces, and the faults of its machine |
//! | `output.rs` | reads the output with read_committed, and from the logs |
//! | `broker_faults.rs` | faults that hit a coordinator or a leader during a chosen request |

pub(crate) mod broker_faults;
pub(crate) mod output;
pub(crate) mod processor;
