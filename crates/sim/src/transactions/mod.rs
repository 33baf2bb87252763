//! Transactions: processors copy the topic exactly once, while they, their coordinators and the leaders fail.
//!
//! | file | content |
//! |---|---|
//! | `plan.rs` | [`TransactionPlan`]: the transaction version, the first epoch, and the producers |
//! | `history.rs` | [`TransactionHistory`]: what the processors were told, and what is in the output |
//! | `processor.rs` | the application that consumes, transforms and produces, and the faults of its machine |
//! | `output.rs` | reads the output with read_committed, and from the logs |
//! | `broker_faults.rs` | faults that hit a coordinator or a leader during a chosen request |

pub(crate) mod broker_faults;
mod history;
pub(crate) mod output;
mod plan;
pub(crate) mod processor;

pub use history::{OutputRecord, TransactionAttempt, TransactionHistory};
pub use plan::{OUTPUT, TransactionPlan};
