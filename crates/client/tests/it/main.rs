//! The clients with embedded brokers and real sockets.

mod arguments;
mod changed_cluster;
mod doctor;
mod embedded_cluster;
mod end_to_end;
mod groups;
mod producer_calls;
mod secured;
mod spawning;
mod unhealthy_brokers;
mod without_a_runtime;
