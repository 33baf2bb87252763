//! The error codes of rdkafka-sys. They are the same types as in the `rdkafka` packages next to this one.

pub use milena_rdkafka::{bindings, bindings::*, helpers, helpers::*, types, types::*};
