//! Decisions for running an application's handlers on the records of a group.
//!
//! Kafka's client has no counterpart. The client's `processor` module drives these types. The [`ReaderSet`] decides when a partition is
//! committed and given up, and the [`FailurePolicy`] decides what follows when a handler fails. The
//! [`Batcher`] uses both for batch handlers.

mod batcher;
mod circuit_breaker;
mod failure_policy;
mod reader_set;
mod work_counts;

pub use batcher::{BatchAction, BatchCall, BatchLimits, BatchOutcome, Batcher, PolledRecords};
pub use circuit_breaker::CircuitBreaker;
pub use failure_policy::{FailureHistory, FailureOrigin, FailurePolicy, FailureStep};
pub use reader_set::{CommitRules, ReaderAction, ReaderEvent, ReaderId, ReaderSet, ReaderState};
pub use work_counts::WorkCounts;
