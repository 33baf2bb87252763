//! The clients: the real engines with the simulated network, and applications that use them.

mod consumer;
mod driver;
mod wire;

pub(crate) use consumer::{records_of, start_consumer};
pub(crate) use driver::{now, run_client, wall_clock};
