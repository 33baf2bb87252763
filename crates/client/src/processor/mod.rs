//! Runs a handler for each record of a group: concurrently, in order for each key, with retries and
//! dead letters.
//!
//! Needs the feature `processor`. Start with
//! [`GroupConsumer::process`](crate::GroupConsumer::process), or with
//! [`GroupConsumer::process_batches`](crate::GroupConsumer::process_batches) for a handler that
//! takes many records at once. A program that runs its work in another way can use the
//! [`OffsetTracker`] alone. Java: Spring Kafka's listener container, Confluent's parallel consumer.

// `Scheduler` makes all decisions, and has no clock and no futures. `Run` passes events to it, and
// carries out its actions with the consumer's `Readers`. An `OffsetWindow` decides which offset of
// a partition may be committed. The `ReadyQueue` chooses the record for a free slot, as far as the
// `CircuitBreaker` allows, and a `HandlerTimer` decides who is to blame for a timeout.

mod batches;
mod builder;
mod dead_letter;
mod handler;
mod handler_timer;
#[cfg(feature = "simulation")]
#[doc(hidden)]
pub mod observer;
mod offset_tracker;
mod offset_window;
mod partition_work;
mod readers;
mod ready_queue;
mod rules;
mod run;
mod scheduler;
mod settings;
#[cfg(feature = "opentelemetry")]
mod span;
mod status;
mod task_pool;
#[cfg(test)]
mod tests;

pub use batches::{Batch, BatchProcessor};
pub use builder::Processor;
pub use handler::HandlerError;
pub use milena_core::consumer::processing::ProcessorState;
pub use offset_tracker::{OffsetTracker, Ticket};
pub use rules::{Backoff, Order};
pub use status::ProcessorStatus;
