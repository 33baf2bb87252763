//! The API of rdkafka 0.37 on Milena.

pub use config::ClientConfig;
pub use milena_rdkafka::older::{config, producer};
pub use milena_rdkafka::*;
