//! [`PartitionError`]: why a consumer cannot read a partition.

use milena_protocol::ErrorCode;
use milena_protocol::records::RecordsError;

use crate::cluster::TopicPartition;
use crate::network::RequestFailure;

/// The consumer cannot read a partition. It still reads the other ones.
///
/// It retries after an authorization error, and after [`CommittedUnavailable`](Self::CommittedUnavailable). Other errors need a seek.
#[derive(Clone, Debug, thiserror::Error)]
pub enum PartitionError {
    /// The position is not in the log, and auto.offset.reset is `none`.
    #[error("offset {offset} is out of range")]
    OffsetOutOfRange {
        /// The position.
        offset: i64,
        /// The start and the end of the log, if the leader has returned them.
        range: Option<(i64, i64)>,
    },
    /// The new leader lacks records that were read (KIP-320), and auto.offset.reset is `none`.
    #[error("the log was truncated to offset {diverging_offset}, below the position {offset}")]
    LogTruncated {
        /// The position.
        offset: i64,
        /// The first offset at which the logs differ.
        diverging_offset: i64,
    },
    /// The coordinator does not return the committed offset.
    #[error("committed offset of group `{group}` unavailable: {source}")]
    CommittedUnavailable {
        /// The group.
        group: String,
        /// Why.
        source: LeaderRequestError,
    },
    /// The group has committed no offset, and auto.offset.reset is `none`.
    #[error("group `{group}` has committed no offset")]
    NotCommitted {
        /// The group.
        group: String,
    },
    /// The topic does not exist, and was not created within `milena.missing.topic.timeout.ms`.
    #[error("the topic no longer exists")]
    TopicDeleted,
    /// The topic was deleted and created again, and auto.offset.reset is `none`.
    #[error("the topic was deleted and created again")]
    TopicRecreated,
    /// Not a failure: reading continues. Only after [`ConsumerHandle::report_ends`](super::ConsumerHandle::report_ends).
    #[error("the end was reached at offset {offset}")]
    EndReached {
        /// The offset after the last record or marker.
        offset: i64,
    },
    /// The leader returned an error that is not retriable.
    #[error("{}: {}", .0, .0.message())]
    Refused(ErrorCode),
    /// The records are damaged, or have an unsupported format.
    #[error("at offset {offset}: {source}")]
    Records {
        /// The offset.
        offset: i64,
        /// The error.
        source: RecordsError,
    },
    /// A request to the leader failed.
    #[error(transparent)]
    Request(#[from] LeaderRequestError),
}

/// A request to the leader of a partition failed, and a retry does not help.
#[derive(Clone, Debug, thiserror::Error)]
pub enum LeaderRequestError {
    /// There is no response, or it cannot be decoded.
    #[error(transparent)]
    Request(#[from] RequestFailure),
    /// The leader returned this error.
    #[error("{}: {}", .0, .0.message())]
    Refused(ErrorCode),
    /// The client may not describe the partition's topic.
    #[error("not authorized to access topic `{}`", .0.topic)]
    NotAuthorized(TopicPartition),
    /// The response does not contain the partition.
    #[error("the broker's answer lacks {0}")]
    Incomplete(TopicPartition),
}
