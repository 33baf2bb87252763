//! [`ShareResponse`]: one form for the responses to ShareFetch and ShareAcknowledge.

use std::collections::BTreeMap;
use std::sync::Arc;

use milena_protocol::ErrorCode;
use milena_protocol::messages::share_fetch_response::{LeaderIdAndEpoch, PartitionData};
use milena_protocol::messages::{ShareAcknowledgeResponse, ShareFetchResponse};

use super::locked_record::PartitionKey;
use crate::cluster::{Node, NodeId};

/// A response to ShareAcknowledge is like one to ShareFetch without records.
#[derive(Debug)]
pub(super) struct ShareResponse {
    pub(super) error_code: ErrorCode,
    /// None for ShareAcknowledge.
    pub(super) fetch_throttle_ms: Option<i32>,
    pub(super) lock_timeout_ms: i32,
    pub(super) partitions: BTreeMap<PartitionKey, PartitionData>,
    /// The new leaders.
    pub(super) endpoints: Vec<Node>,
}

impl From<ShareFetchResponse> for ShareResponse {
    fn from(response: ShareFetchResponse) -> Self {
        let partitions = response.responses.into_iter().flat_map(|topic| {
            topic.partitions.into_iter().map(move |data| ((topic.topic_id, data.partition_index), data))
        });
        let endpoints = response.node_endpoints.into_iter();
        Self {
            error_code: response.error_code,
            fetch_throttle_ms: Some(response.throttle_time_ms),
            lock_timeout_ms: response.acquisition_lock_timeout_ms,
            partitions: partitions.collect(),
            endpoints: endpoints.filter_map(|at| node(at.node_id, at.host, at.port, at.rack)).collect(),
        }
    }
}

impl From<ShareAcknowledgeResponse> for ShareResponse {
    fn from(response: ShareAcknowledgeResponse) -> Self {
        let mut partitions = BTreeMap::new();
        for topic in response.responses {
            for data in topic.partitions {
                let (leader_id, leader_epoch) =
                    (data.current_leader.leader_id, data.current_leader.leader_epoch);
                let converted = PartitionData {
                    acknowledge_error_code: data.error_code,
                    current_leader: LeaderIdAndEpoch { leader_id, leader_epoch },
                    ..Default::default()
                };
                partitions.insert((topic.topic_id, data.partition_index), converted);
            }
        }
        let endpoints = response.node_endpoints.into_iter();
        Self {
            error_code: response.error_code,
            fetch_throttle_ms: None,
            lock_timeout_ms: response.acquisition_lock_timeout_ms,
            partitions,
            endpoints: endpoints.filter_map(|at| node(at.node_id, at.host, at.port, at.rack)).collect(),
        }
    }
}

fn node(id: NodeId, host: String, port: i32, rack: Option<String>) -> Option<Node> {
    Some(Node { id, host: host.into(), port: u16::try_from(port).ok()?, rack: rack.map(Arc::from) })
}

/// Whether the error of a partition means that the broker no longer has its locks.
pub(super) fn ends_locks(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::NOT_LEADER_OR_FOLLOWER
            | ErrorCode::FENCED_LEADER_EPOCH
            | ErrorCode::FENCED_STATE_EPOCH
            | ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
            | ErrorCode::UNKNOWN_TOPIC_ID
    )
}

/// Whether the error of a response means that the broker has no session for the member.
pub(super) fn ends_session(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::SHARE_SESSION_NOT_FOUND
            | ErrorCode::INVALID_SHARE_SESSION_EPOCH
            | ErrorCode::SHARE_SESSION_LIMIT_REACHED
    )
}
