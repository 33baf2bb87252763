//! The controller: manages topics, and elects the leaders of their partitions.
//!
//! [`ControllerEngine`] is pure: it gets requests, and returns decisions and [`Effect`]s.
//! `Controller` saves the state before any broker sees it, then runs the effects in order. Most of
//! them are requests to brokers: UpdateMetadata, LeaderAndIsr or StopReplica.
//!
//! Start with `engine`. An event, such as a request in `topics` or `leadership`, collects its
//! changes in a `Batch`, and `commit` turns them into effects.

mod channel_manager;
mod commit;
mod driver;
mod election;
mod eligibility;
mod engine;
mod fence;
mod leadership;
mod reassignment;
mod requests;
#[cfg(test)]
mod tests;
mod topics;
pub(crate) mod wire;

pub(crate) use driver::{ControlTransport, Controller, CreatePartitions, LocalBroker};
pub(crate) use election::{Election, ElectionKind, elect};
pub(crate) use engine::{ControllerConfig, ControllerEngine, LeaderRebalance};
pub(crate) use fence::{ControlFence, ControlStamp};
pub(crate) use requests::refuse;
pub(crate) use requests::{
    ConfigChange, ConfigOp, ControlBody, ControlRequest, CreatedTopic, Effect, IsrChange,
    RequestId, TopicSelector,
};
pub use requests::{ControllerError, CreateTopic};
pub(crate) use topics::{MAX_PARTITIONS_PER_REQUEST, apply_config_changes, validate_topic_name};
