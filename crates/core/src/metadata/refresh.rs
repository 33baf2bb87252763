//! The reasons, requests and results of metadata refreshes.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use milena_protocol::ErrorCode;
use milena_protocol::messages::MetadataRequest;

use super::RequestMark;
use crate::network::NodeId;
use crate::time::Instant;

/// The reason of a metadata refresh. If there are several, the first one is reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum RefreshReason {
    /// Only bootstrap.servers are known.
    Bootstrap,
    /// All known brokers were removed (KIP-899, KIP-1102).
    Rebootstrap,
    /// metadata.max.age.ms has passed.
    Periodic,
    /// A new topic is used.
    NewTopic,
    /// A topic or partition is used that the last response did not contain.
    Missing,
    /// The client connects to a broker.
    Connecting(NodeId),
    /// The connection to a broker failed or was lost.
    Disconnected(NodeId),
    /// A broker did not answer within request.timeout.ms.
    RequestTimedOut(NodeId),
    /// A broker has not responded for much longer than usual.
    Unresponsive(NodeId),
    /// A record is for a partition without a leader.
    UnknownLeader,
    /// An error in another response shows that the metadata is outdated.
    Stale(ErrorCode),
    /// The last metadata response had this error for a topic or a partition.
    ResponseError(ErrorCode),
    /// The last metadata response had an older leader epoch than the cache.
    OlderEpoch,
    /// The last response had another id for a known topic, and the client has not accepted it yet.
    OtherTopicId,
    /// Another response had a newer leader epoch than the cache.
    NewerEpoch,
    /// A caller has requested the refresh.
    Requested,
}

impl RefreshReason {
    /// Whether the reason shows that the view is wrong or incomplete, so that the refresh should
    /// change it.
    pub(super) fn expects_change(self) -> bool {
        match self {
            Self::Bootstrap
            | Self::Rebootstrap
            | Self::Periodic
            | Self::NewTopic
            | Self::Requested
            // These reasons also arise when the client merely looks for another broker. A leader
            // that really fails is reported as unresponsive.
            | Self::Connecting(_)
            | Self::Disconnected(_)
            | Self::RequestTimedOut(_) => false,
            Self::Missing
            | Self::Unresponsive(_)
            | Self::UnknownLeader
            | Self::Stale(_)
            | Self::ResponseError(_)
            | Self::OlderEpoch
            | Self::OtherTopicId
            | Self::NewerEpoch => true,
        }
    }
}

impl fmt::Display for RefreshReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Bootstrap => f.write_str("bootstrap"),
            Self::Rebootstrap => f.write_str("bootstrap again"),
            Self::Periodic => f.write_str("metadata.max.age.ms"),
            Self::NewTopic => f.write_str("new topic"),
            Self::Missing => f.write_str("unknown topic or partition in use"),
            Self::Connecting(node) => write!(f, "connecting to {node}"),
            Self::Disconnected(node) => write!(f, "disconnected from {node}"),
            Self::RequestTimedOut(node) => write!(f, "request to {node} timed out"),
            Self::Unresponsive(node) => write!(f, "{node} does not answer"),
            Self::UnknownLeader => f.write_str("partition without leader"),
            Self::Stale(code) => write!(f, "answered {}", code.name()),
            Self::ResponseError(code) => write!(f, "last response had {}", code.name()),
            Self::OlderEpoch => f.write_str("last response had an older leader epoch"),
            Self::OtherTopicId => f.write_str("last response had another topic id"),
            Self::NewerEpoch => f.write_str("newer leader epoch seen"),
            Self::Requested => f.write_str("requested"),
        }
    }
}

/// A metadata request to be sent.
#[derive(Clone, Debug)]
pub struct PlannedRequest {
    /// What to send.
    pub request: MetadataRequest,
    /// The response satisfies all refreshes that were requested up to this version of the schedule.
    pub request_version: u64,
    /// Whether the request contains only new topics. It then does not change the age of the
    /// complete view (KIP-526).
    pub partial: bool,
    /// The reason.
    pub reason: RefreshReason,
    /// The topics in the request. `None` for all topics of the cluster.
    pub topics: Option<Vec<Arc<str>>>,
    /// When it became due.
    pub planned_at: Instant,
    /// The `host:port` of the broker that gets the request, if it is already known.
    pub broker: Option<Arc<str>>,
    /// Its place among the client's requests.
    pub(super) mark: RequestMark,
    /// The node that has answered.
    pub(super) node: Option<NodeId>,
    /// Whether one of the reasons shows that the view is wrong.
    pub(super) expects_change: bool,
    /// allow.auto.create.topics.
    pub(super) is_creation_allowed: bool,
    pub(super) span: tracing::Span,
}

/// The result of a metadata refresh, for monitoring.
#[derive(Clone, Debug)]
pub struct RefreshReport {
    /// The reason.
    pub reason: RefreshReason,
    /// Whether the request contained only new topics.
    pub partial: bool,
    /// The topics in the request. `None` for all topics of the cluster.
    pub topics: Option<Vec<Arc<str>>>,
    /// The `host:port` of the broker, with its route if there is a tunnel.
    pub broker: Option<Arc<str>>,
    /// The topics in the request that the client still does not know, usually because they do not
    /// exist. Empty if the refresh failed.
    pub missing_topics: Vec<Arc<str>>,
    /// The time from when the request was due until the result.
    pub took: Duration,
    /// The version of the view after the refresh.
    pub version: u64,
    /// The error, if the refresh failed.
    pub error: Option<Arc<str>>,
    /// When it ended, on the driver's clock.
    #[doc(hidden)]
    pub ended_at: Instant,
}
