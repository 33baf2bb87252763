//! The error codes of rdkafka-sys. They are the same types as in the `rdkafka` packages next to
//! this one.

pub use milena_rdkafka::bindings::*;
pub use milena_rdkafka::helpers::*;
pub use milena_rdkafka::types::*;
pub use milena_rdkafka::{bindings, helpers, types};
