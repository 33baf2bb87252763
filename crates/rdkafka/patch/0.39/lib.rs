//! The API of rdkafka 0.39 on Milena.

pub use milena_rdkafka::*;
