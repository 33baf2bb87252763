//! The operations of the controller, and its requests to brokers.

use std::collections::BTreeMap;

use milena_protocol::{ErrorCode, Uuid};

use super::ControlStamp;
use crate::authorizer::Denied;
use crate::error::shorten_message;
use crate::metadata_cache::MetadataUpdate;
use crate::replica_manager::{LeaderAndIsr, StopReplica};

/// Why the controller rejects a request. The message is sent to the client.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{code}: {message}")]
pub struct ControllerError {
    /// Kafka's error code.
    pub code: ErrorCode,
    /// What is wrong, and what to do.
    pub message: String,
}

impl From<Denied<'_>> for ControllerError {
    fn from(denied: Denied<'_>) -> Self {
        Self { code: denied.code(), message: denied.to_string() }
    }
}

pub(crate) fn refuse<T>(code: ErrorCode, message: impl Into<String>) -> Result<T, ControllerError> {
    Err(ControllerError { code, message: shorten_message(message.into()) })
}

/// An action that a decision requires. Run the effects in order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Effect {
    /// Saves the state. Must be complete before the following effects run.
    Persist,
    /// Sends a request to a broker, after all earlier ones. Pass the response to
    /// [`ControllerEngine::handle_response`](super::ControllerEngine::handle_response).
    Send(ControlRequest),
}

/// Identifies a request of a controller. Increases with each request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct RequestId(pub i64);

/// A request of the controller to one broker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ControlRequest {
    /// Identifies the request when its response arrives.
    pub(crate) id: RequestId,
    /// The recipient.
    pub(crate) broker: i32,
    /// The broker that runs the controller.
    pub(crate) controller_id: i32,
    /// The recipient rejects the request if the epochs are old.
    pub(crate) stamp: ControlStamp,
    /// The changes.
    pub(crate) body: ControlBody,
}

/// The changes that a control request carries.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ControlBody {
    /// New roles of the broker.
    LeaderAndIsr(LeaderAndIsr),
    /// Changes for the broker's metadata cache.
    UpdateMetadata(MetadataUpdate),
    /// Replicas that the broker must stop.
    StopReplica(StopReplica),
}

/// A topic to create.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreateTopic {
    /// Its name.
    pub name: String,
    /// A new random id.
    pub id: Uuid,
    /// Number of partitions, −1 for the default.
    pub num_partitions: i32,
    /// Replication factor, −1 for the default.
    pub replication_factor: i16,
    /// Replicas by partition. Empty to let the controller choose.
    pub assignments: Vec<(i32, Vec<i32>)>,
    /// The settings. `None` is a null value in the request.
    pub configs: Vec<(String, Option<String>)>,
}

/// A created or validated topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct CreatedTopic {
    /// Its id.
    pub(crate) id: Uuid,
    /// Number of partitions.
    pub(crate) num_partitions: i32,
    /// Number of replicas of each partition.
    pub(crate) replication_factor: i16,
    /// The topic's settings.
    pub(crate) configs: BTreeMap<String, String>,
}

/// Selects a topic by name or by id.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum TopicSelector {
    /// By name.
    Name(String),
    /// By id.
    Id(Uuid),
}

/// A request of a leader to change the ISR of a partition (AlterPartition, KIP-497).
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct IsrChange {
    /// The topic's id.
    pub(crate) topic_id: Uuid,
    /// The partition's number.
    pub(crate) partition: i32,
    /// The leader epoch of the sender.
    pub(crate) leader_epoch: i32,
    /// The partition epoch that the change is based on.
    pub(crate) partition_epoch: i32,
    /// The new in-sync replicas with their broker epochs, −1 for an unknown epoch (KIP-903).
    pub(crate) isr: Vec<(i32, i64)>,
}

/// One change of a topic's settings (IncrementalAlterConfigs, KIP-339).
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ConfigChange {
    /// The name of the setting.
    pub(crate) name: String,
    /// The operation.
    pub(crate) op: ConfigOp,
    /// The value. `None` is a null value in the request.
    pub(crate) value: Option<String>,
}

/// The operation of a [`ConfigChange`] (`AlterConfigOp.OpType`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ConfigOp {
    /// Replaces the value.
    Set,
    /// Resets the value to the default.
    Delete,
    /// Adds items to a list.
    Append,
    /// Removes items from a list.
    Subtract,
}
