//! FindCoordinator.

use std::fmt;
use std::sync::Arc;

use milena_protocol::messages::{Coordinator, FindCoordinatorRequest, FindCoordinatorResponse};
use milena_protocol::{ApiKey, EncodeError, Frame, Message, VersionRange, encode_request};

use crate::network::OutboundRequest;

/// From this version, FindCoordinator has a list of keys (KIP-699).
pub(crate) const FIND_WITH_KEYS: i16 = 4;

/// The type of a coordinator (Kafka: `CoordinatorType`).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum CoordinatorType {
    /// A consumer group.
    Group = 0,
    /// The transactions of a transactional.id.
    Transaction = 1,
    /// A share group.
    Share = 2,
}

impl CoordinatorType {
    /// What to check if lookups keep returning COORDINATOR_NOT_AVAILABLE. A coordinator is the
    /// leader of a partition of an internal topic, which brokers cannot create while there are
    /// fewer of them than its replication factor.
    pub(crate) fn unavailability_advice(self) -> &'static str {
        match self {
            Self::Group => {
                "Check that the topic __consumer_offsets exists and has leaders. Creating it \
                 needs as many brokers as their setting offsets.topic.replication.factor says, \
                 which is 3 by default"
            }
            Self::Transaction => {
                "Check that the topic __transaction_state exists and has leaders. Creating it \
                 needs as many brokers as their setting transaction.state.log.replication.factor \
                 says, which is 3 by default"
            }
            Self::Share => {
                "Check that the topic __share_group_state exists and has leaders. Creating it \
                 needs as many brokers as their setting \
                 share.coordinator.state.topic.replication.factor says, which is 3 by default"
            }
        }
    }
}

/// A group or a transactional.id that has a coordinator (Kafka: `CoordinatorKey`).
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct CoordinatorKey {
    /// The type of the id.
    pub coordinator_type: CoordinatorType,
    /// The group id or the transactional.id.
    pub id: Arc<str>,
}

impl fmt::Display for CoordinatorKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let what = match self.coordinator_type {
            CoordinatorType::Group => "group",
            CoordinatorType::Transaction => "transactional.id",
            CoordinatorType::Share => "share group",
        };
        write!(f, "the coordinator of {what} `{}`", self.id)
    }
}

/// A request for coordinators of one type, by their ids. Only new brokers accept more than one id.
#[derive(Debug)]
pub(crate) struct FindCoordinators(pub(crate) CoordinatorType, pub(crate) Vec<String>);

impl OutboundRequest for FindCoordinators {
    fn api_key(&self) -> ApiKey {
        ApiKey::FindCoordinator
    }

    fn versions(&self) -> VersionRange {
        let Self(coordinator_type, ids) = self;
        let min = match (coordinator_type, ids.len()) {
            // Version 0 supports only groups.
            (CoordinatorType::Group, 1) => 0,
            (_, 1) => 1,
            _ => FIND_WITH_KEYS,
        };
        VersionRange { min, ..FindCoordinatorRequest::VERSIONS }
    }

    fn encode(
        &self,
        version: i16,
        correlation_id: i32,
        client_id: &str,
    ) -> Result<Frame, EncodeError> {
        let Self(coordinator_type, ids) = self;
        let key_type = *coordinator_type as i8;

        let request = if version >= FIND_WITH_KEYS {
            FindCoordinatorRequest { key_type, coordinator_keys: ids.clone(), ..Default::default() }
        } else {
            // `versions` allows these versions only for a single id.
            FindCoordinatorRequest { key_type, key: ids.concat(), ..Default::default() }
        };
        encode_request(&request, version, correlation_id, Some(client_id))
    }
}

/// Returns the entries of a response. Before [`FIND_WITH_KEYS`], there is one entry, and its key is
/// empty.
pub(crate) fn coordinators_in(response: FindCoordinatorResponse, version: i16) -> Vec<Coordinator> {
    if version >= FIND_WITH_KEYS {
        return response.coordinators;
    }
    let FindCoordinatorResponse { error_code, error_message, node_id, host, port, .. } = response;
    vec![Coordinator { key: String::new(), node_id, host, port, error_code, error_message }]
}
