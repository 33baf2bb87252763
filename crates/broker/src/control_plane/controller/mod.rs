//! The controller: manages topics, and elects the leaders of their partitions.
//!
//! [`ControllerEngine`] is pure: it gets requests, and returns decisions and [`Effect`]s. `Controller` saves the state before any broker
//! sees it, then runs the effects in order. Most of them are requests to brokers: UpdateMetadata, LeaderAndIsr or StopReplica.
//!
//! - `driver`: [`Controller`] with the active controller.
//! - `channel_manager`: the connections to the brokers, which handle the requests in `control_request_handler`.
//! - `engine`: live brokers, and the elections after a change.
//! - `leadership`: requests of partition leaders and administrators.
//! - `topics`, `reassignment`, `rebalance`: topics, moving replicas, and the automatic leader rebalance.
//! - `batch`, `commit`: collect the changes of an event, and create the requests.
//! - `election`, `topic_name`: the choice of a leader, and the rules for names.
//! - `eligibility`: replicas that may have lost records, and elections without an in-sync replica.
//! - `requests`, `wire`: the controller's operations and requests, and their Kafka messages.
//! - `fence`: how brokers reject outdated requests.
//!

mod batch;
mod channel_manager;
mod commit;
mod driver;
mod election;
mod eligibility;
mod engine;
mod fence;
mod leadership;
mod reassignment;
mod rebalance;
mod requests;
#[cfg(test)]
mod tests;
mod topic_name;
mod topics;
pub(crate) mod wire;

pub(crate) use driver::{ControlTransport, Controller, CreatePartitions, LocalBroker};
pub use election::{Election, ElectionKind, elect};
pub use engine::{ControllerConfig, ControllerEngine, LeaderRebalance};
pub use fence::{ControlFence, ControlStamp};
pub(crate) use requests::refuse;
pub use requests::{
    ConfigChange, ConfigOp, ControlBody, ControlRequest, ControllerError, CreateTopic, CreatedTopic, Effect,
    IsrChange, RequestId, TopicSelector,
};
pub(crate) use topic_name::{collide, validate_topic_name};
pub(crate) use topics::{MAX_PARTITIONS_PER_REQUEST, apply_config_changes};
