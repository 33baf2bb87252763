//! Decisions for running an application's handlers on the records of a group.
//!
//! Kafka's client has no counterpart. The client's `processor` module drives these types.

mod circuit_breaker;

pub use circuit_breaker::CircuitBreaker;
