//! [`ConfigTarget`]: the resource that a request for settings names. Kafka: `ConfigResource`.

use milena_protocol::ErrorCode;
use milena_security::acl::AclOperation;

use super::RequestContext;
use crate::authorizer::{Resource, Rights};
use crate::configs::SettingResource;
use crate::control_plane::controller::{ControllerError, refuse};

/// `ConfigResource.Type`.
pub(super) const TOPIC: i8 = 2;
pub(super) const BROKER: i8 = 4;
pub(super) const BROKER_LOGGER: i8 = 8;
pub(super) const CLIENT_METRICS: i8 = 16;
pub(super) const GROUP: i8 = 32;
pub(super) const RESOURCE_TYPES: [i8; 5] = [TOPIC, BROKER, BROKER_LOGGER, CLIENT_METRICS, GROUP];

#[derive(Debug, Clone)]
pub(super) enum ConfigTarget {
    Topic,
    /// This broker, or with `None` the defaults of all brokers.
    Broker(Option<i32>),
    Loggers,
    /// A group or a subscription to client metrics.
    Named(SettingResource),
}

impl ConfigTarget {
    /// Checks the client's rights, and then the type and the name.
    pub(super) fn authorize(
        context: &RequestContext,
        rights: &Rights,
        operation: AclOperation,
        (resource_type, name): (i8, &str),
    ) -> Result<Self, ControllerError> {
        let protected = match resource_type {
            TOPIC => Resource::Topic(name),
            GROUP => Resource::Group(name),
            _ => Resource::Cluster,
        };
        rights.authorize(operation, protected)?;
        let id = context.broker.config.node_id;
        match resource_type {
            TOPIC => Ok(Self::Topic),
            BROKER if name.is_empty() => Ok(Self::Broker(None)),
            BROKER | BROKER_LOGGER if name.parse() != Ok(id) => refuse(
                ErrorCode::INVALID_REQUEST,
                format!("Unexpected broker id, expected {id}, but received {name:.200}"),
            ),
            BROKER => Ok(Self::Broker(Some(id))),
            BROKER_LOGGER => Ok(Self::Loggers),
            GROUP | CLIENT_METRICS if name.is_empty() => {
                refuse(ErrorCode::INVALID_REQUEST, "The name of the resource must not be empty.")
            }
            GROUP => Ok(Self::Named(SettingResource::Group(name.to_owned()))),
            CLIENT_METRICS => Ok(Self::Named(SettingResource::ClientMetrics(name.to_owned()))),
            other => unknown_type(other),
        }
    }
}

pub(super) fn unknown_type<T>(resource_type: i8) -> Result<T, ControllerError> {
    refuse(
        ErrorCode::INVALID_REQUEST,
        format!("Unknown resource type {resource_type}: use one of {RESOURCE_TYPES:?}."),
    )
}
