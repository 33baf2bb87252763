//! Manages the brokers and topics of a cluster, and the leaders of its partitions.
//!
//! The `registry` replaces ZooKeeper. The `controller` saves its decisions there, and sends them to
//! the [`ControlRequestHandler`] of each broker.

mod control_request_handler;
pub(crate) mod controller;
pub(crate) mod registry;

pub(crate) use control_request_handler::{ControlRequestHandler, TopicOutcomes};
