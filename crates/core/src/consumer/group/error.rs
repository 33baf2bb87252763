//! Errors of group members.

use std::sync::Arc;
use std::time::Duration;

use milena_protocol::{ApiKey, ErrorCode};

use super::group_requests::is_temporary;
use crate::cluster::TopicPartition;
use crate::network::RequestFailure;

/// An error that a member has had in the background.
#[derive(Clone, Debug, thiserror::Error)]
pub enum MembershipError {
    /// The coordinator refuses the member.
    #[error(
        "group `{group}` refuses this member: {code}: {}{}",
        .message.as_deref().unwrap_or(.code.message()).trim_end_matches('.'),
        advice(*.code)
    )]
    Refused {
        /// The group.
        group: String,
        /// Why.
        code: ErrorCode,
        /// The coordinator's explanation.
        message: Option<String>,
    },
    /// A subscribed topic cannot be read. The member continues with the others, and asks for this one again.
    #[error("cannot subscribe to topic `{topic}`: {code}: {}", .code.message())]
    Topic {
        /// The topic.
        topic: Arc<str>,
        /// Why.
        code: ErrorCode,
    },
    /// Auto-commit fails, and a retry alone does not help.
    #[error("auto-commit has failed: {0}")]
    AutoCommit(CommitError),
    /// A request to the coordinator failed, and a retry would not help.
    #[error("cannot join group `{group}`: {source}{}", protocol_advice(.source))]
    Request {
        /// The group.
        group: String,
        /// Why.
        source: RequestFailure,
    },
}

impl MembershipError {
    /// Whether another member uses the same group.instance.id. This member must not join again: the two would
    /// fence each other without end.
    pub fn is_fenced(&self) -> bool {
        matches!(self, Self::Refused { code: ErrorCode::FENCED_INSTANCE_ID, .. })
    }
}

fn protocol_advice(source: &RequestFailure) -> &'static str {
    match source {
        RequestFailure::UnsupportedVersion { api: ApiKey::ConsumerGroupHeartbeat, .. } => {
            advice(ErrorCode::UNSUPPORTED_VERSION)
        }
        _ => "",
    }
}

fn advice(code: ErrorCode) -> &'static str {
    match code {
        ErrorCode::UNSUPPORTED_VERSION => {
            "; set `group.protocol=classic`, or use brokers of Kafka 4.0 or later"
        }
        ErrorCode::FENCED_INSTANCE_ID | ErrorCode::UNRELEASED_INSTANCE_ID => {
            "; give each member a `group.instance.id` of its own"
        }
        ErrorCode::INCONSISTENT_GROUP_PROTOCOL => {
            "; all members need a strategy of `partition.assignment.strategy` in common, and the group must not be a share group"
        }
        ErrorCode::INVALID_SESSION_TIMEOUT => {
            "; `session.timeout.ms` must lie between the broker's `group.min.session.timeout.ms` and \
             `group.max.session.timeout.ms`"
        }
        ErrorCode::GROUP_MAX_SIZE_REACHED => "; the broker's `group.max.size` limits the number of members",
        _ => "",
    }
}

/// Why offsets were not committed, or could not be fetched.
#[derive(Clone, Debug, thiserror::Error)]
pub enum CommitError {
    /// The partition has moved to another member, which now commits its offsets.
    #[error("{0} does not belong to this member any more, and its offset was not committed")]
    NotOwned(TopicPartition),
    /// The offset is of a deleted topic. It would skip records of the new topic with that name.
    #[error("the offset of {0} was not committed: the topic was deleted and created again")]
    TopicRecreated(TopicPartition),
    /// The coordinator's response has no result for the partition.
    #[error("the offset of {0} may not be committed: the coordinator's response lacks the partition")]
    Incomplete(TopicPartition),
    /// The coordinator refused the commit, for example because the member's generation has ended.
    #[error("offsets of group `{group}` were not committed: {code}: {}", .code.message())]
    Refused {
        /// The group.
        group: String,
        /// Why.
        code: ErrorCode,
    },
    /// The broker refuses the offset of one partition.
    #[error("the offset of {partition} was not committed: {code}: {}", .code.message())]
    Partition {
        /// The partition.
        partition: TopicPartition,
        /// Why.
        code: ErrorCode,
    },
    /// The coordinator does not return the committed offsets.
    #[error("committed offsets of group `{group}` unavailable{}: {code}: {}", for_partition(.partition.as_ref()), .code.message())]
    Unavailable {
        /// The partition, unless the error concerns the whole group.
        partition: Option<TopicPartition>,
        /// The group.
        group: String,
        /// Why.
        code: ErrorCode,
    },
    /// There was no answer from the coordinator.
    #[error(transparent)]
    Request(#[from] RequestFailure),
    /// The commit has not succeeded within default.api.timeout.ms.
    #[error("the commit has timed out after {} ms: {cause}", .waited.as_millis())]
    TimedOut {
        /// The time since the call.
        waited: Duration,
        /// The last error.
        cause: String,
    },
}

impl CommitError {
    /// Whether neither a retry nor a rebalance helps.
    pub(super) fn is_permanent(&self) -> bool {
        match self {
            Self::Refused { code, .. } => *code == ErrorCode::GROUP_AUTHORIZATION_FAILED,
            Self::Partition { code, .. } => !code.is_retriable(),
            Self::Request(failure) => !is_temporary(failure),
            _ => false,
        }
    }
}

fn for_partition(partition: Option<&TopicPartition>) -> String {
    partition.map(|partition| format!(" for {partition}")).unwrap_or_default()
}
