//! [`ConsumerHeartbeat`]: a ConsumerGroupHeartbeat request, and [`GroupRefusal`]: why it fails.

use std::sync::Arc;

use milena_protocol::ErrorCode;
use milena_protocol::messages::ConsumerGroupHeartbeatRequest;

use crate::configs::ConsumerGroupConfig;

/// The member epoch of a request to join.
pub(super) const JOIN_EPOCH: i32 = 0;
/// The member epoch of a static member that leaves and will return.
pub(super) const STATIC_LEAVE_EPOCH: i32 = -2;

/// Returns whether a client may see the topic with this name.
pub(crate) type TopicFilter = Arc<dyn Fn(&str) -> bool + Send + Sync>;

/// A ConsumerGroupHeartbeat request, and its sender.
pub(crate) struct ConsumerHeartbeat {
    pub(crate) request: ConsumerGroupHeartbeatRequest,
    pub(crate) client_id: String,
    pub(crate) client_host: String,
    /// Patterns match only the topics that the sender may DESCRIBE.
    pub(crate) may_describe: TopicFilter,
}

impl ConsumerHeartbeat {
    /// Checks what does not depend on the group.
    pub(super) fn validate(&self, config: &ConsumerGroupConfig) -> Result<(), GroupRefusal> {
        let request = &self.request;
        let is_blank = |text: &str| text.trim().is_empty();
        let (epoch, joins) = (request.member_epoch, request.member_epoch == JOIN_EPOCH);
        let owns_nothing = request.topic_partitions.as_ref().is_some_and(Vec::is_empty);
        let faults = [
            (is_blank(&request.member_id), "MemberId is empty."),
            (is_blank(&request.group_id), "GroupId is empty."),
            (request.instance_id.as_deref().is_some_and(is_blank), "InstanceId is empty."),
            (request.rack_id.as_deref().is_some_and(is_blank), "RackId is empty."),
            (epoch < STATIC_LEAVE_EPOCH, "MemberEpoch is below -2."),
            (
                epoch == STATIC_LEAVE_EPOCH && request.instance_id.is_none(),
                "MemberEpoch -2 needs an InstanceId.",
            ),
            (joins && request.rebalance_timeout_ms < 0, "A request to join needs RebalanceTimeoutMs."),
            (joins && !owns_nothing, "A request to join needs an empty list of TopicPartitions."),
            (
                joins && !self.has_subscription(),
                "A request to join needs SubscribedTopicNames or SubscribedTopicRegex.",
            ),
        ];
        if let Some((_, message)) = faults.into_iter().find(|(applies, _)| *applies) {
            return Err(GroupRefusal::new(ErrorCode::INVALID_REQUEST, message));
        }
        let known = || config.assignors.iter().map(|assignor| assignor.name());
        match &request.server_assignor {
            Some(name) if known().all(|known| known != name) => {
                let known = known().collect::<Vec<_>>().join(", ");
                let message =
                    format!("ServerAssignor {name:.200} is not supported. Supported assignors: {known}.");
                Err(GroupRefusal::new(ErrorCode::UNSUPPORTED_ASSIGNOR, message))
            }
            _ => Ok(()),
        }
    }

    /// Whether the request has all fields. Members send them when they join, and after an error or a timeout.
    pub(super) fn is_full(&self) -> bool {
        self.request.rebalance_timeout_ms >= 0
            && self.has_subscription()
            && self.request.topic_partitions.is_some()
    }

    fn has_subscription(&self) -> bool {
        self.request.subscribed_topic_names.is_some() || self.request.subscribed_topic_regex.is_some()
    }
}

/// Why a request to a consumer group fails. Messages shorten the client's strings, so that they fit into a response.
#[derive(Debug)]
pub(super) struct GroupRefusal {
    pub(super) code: ErrorCode,
    pub(super) message: String,
}

impl GroupRefusal {
    pub(super) fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        Self { code, message: message.into() }
    }
}

/// For the APIs whose responses have no message.
impl From<GroupRefusal> for ErrorCode {
    fn from(refusal: GroupRefusal) -> Self {
        refusal.code
    }
}
