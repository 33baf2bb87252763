//! The API of rdkafka 0.38 on Milena.

pub use config::ClientConfig;
pub use milena_rdkafka::older::config;
pub use milena_rdkafka::*;
