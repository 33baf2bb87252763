//! A request of a manager: its [`Target`], the [`UnsentRequest`], its state after it was submitted,
//! and its [`Completion`].

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use milena_protocol::ApiKey;

use crate::cluster::{Cluster, NodeId, TopicPartition};
use crate::network::{
    Attempts, ClientResponse, Lane, NodeLane, OutboundRequest, RequestFailure, RequestToken,
    Response, SharedRequest,
};
use crate::requests::{CoordinatorKey, CoordinatorType};
use crate::time::Instant;
use crate::warnings::FailureStreak;

/// The maximum number of brokers that get the same request at a time, if the first ones do not
/// respond.
const ATTEMPTS_MAX: usize = 3;

/// A request for [`ClientCore::submit`](super::ClientCore::submit).
#[derive(Clone, Debug)]
pub struct UnsentRequest {
    /// The request.
    pub request: SharedRequest,
    /// When the request fails if there is no response.
    pub deadline: Instant,
    /// How long the broker may intentionally delay the response. Only a longer silence counts as
    /// unresponsive.
    pub may_wait: Duration,
    /// How long one attempt waits for its response. None means request.timeout.ms plus `may_wait`.
    pub timeout: Option<Duration>,
    /// Whether to repeat the request after a lost connection or request.timeout.ms. Only for
    /// requests that the broker may process twice.
    pub retries_lost: bool,
    /// The maximum number of retries before the deadline.
    pub max_retries: u32,
    /// Whether the broker may receive the request twice without harm. Only then may the client
    /// close a silent connection before the timeout, because the broker's name now resolves to a
    /// different address.
    pub may_repeat: bool,
    /// The connection to send it on.
    pub lane: Lane,
    /// How long to wait for a response before the request is also sent to a second broker. The
    /// first response counts. Only for [`Target::Any`].
    pub hedge_after: Option<Duration>,
}

impl UnsentRequest {
    /// Creates a request without `retries_lost`. It fails at `deadline` if no broker was available.
    /// `may_repeat` is set if its API is read-only.
    pub fn new(request: impl OutboundRequest + Sync + 'static, deadline: Instant) -> Self {
        let request = SharedRequest(Arc::new(request));
        let may_repeat = is_read_only(request.api_key());
        Self {
            request,
            deadline,
            may_wait: Duration::ZERO,
            timeout: None,
            retries_lost: false,
            max_retries: u32::MAX,
            may_repeat,
            lane: Lane::Main,
            hedge_after: None,
        }
    }
}

/// A submitted request with its progress.
#[derive(Debug)]
pub(super) struct SubmittedRequest {
    pub(super) token: RequestToken,
    pub(super) target: Target,
    pub(super) request: UnsentRequest,
    pub(super) submitted_at: Instant,
    pub(super) attempts: Attempts,
    /// The number of failed attempts.
    pub(super) failures: u32,
    /// The earliest time of the next attempt.
    pub(super) retry_at: Instant,
    /// The metadata version that did not contain the target broker.
    pub(super) unroutable_at: Option<u64>,
    pub(super) last_error: Option<Arc<str>>,
    /// Whether `last_error` has not been reported to the `Warnings` yet.
    pub(super) has_new_error: bool,
    pub(super) streak: FailureStreak,
    /// A response that counts only if a new lookup names its broker as the coordinator.
    pub(super) held_response: Option<HeldResponse>,
}

/// The response of a broker that may no longer be the coordinator.
#[derive(Clone, Debug)]
pub(super) struct HeldResponse {
    pub(super) node: NodeLane,
    pub(super) response: Response,
}

impl SubmittedRequest {
    pub(super) fn can_retry(&self) -> bool {
        self.failures < self.request.max_retries
    }

    /// When to send the request to the next broker.
    pub(super) fn next_attempt_at(&self) -> Instant {
        if self.attempts.is_empty() {
            return self.retry_at;
        }

        let can_hedge = self.target == Target::Any && self.attempts.len() < ATTEMPTS_MAX;
        match self.request.hedge_after {
            Some(after) if can_hedge => self.attempts.hedge_at(after),
            _ => Instant::FAR_FUTURE,
        }
    }
}

/// Whether requests of this API change nothing, so that they can be repeated.
fn is_read_only(api: ApiKey) -> bool {
    matches!(
        api,
        ApiKey::Fetch
            | ApiKey::ListOffsets
            | ApiKey::Metadata
            | ApiKey::OffsetFetch
            | ApiKey::FindCoordinator
            | ApiKey::ListGroups
            | ApiKey::DescribeGroups
            | ApiKey::ConsumerGroupDescribe
            | ApiKey::DescribeConfigs
            | ApiKey::DescribeLogDirs
            | ApiKey::DescribeCluster
            | ApiKey::DescribeTopicPartitions
            | ApiKey::DescribeProducers
            | ApiKey::DescribeTransactions
            | ApiKey::ListTransactions
            | ApiKey::ShareGroupDescribe
            | ApiKey::StreamsGroupDescribe
            | ApiKey::DescribeShareGroupOffsets
            | ApiKey::DescribeAcls
            | ApiKey::DescribeClientQuotas
            | ApiKey::DescribeUserScramCredentials
            | ApiKey::DescribeDelegationToken
            | ApiKey::DescribeQuorum
            | ApiKey::ListConfigResources
            | ApiKey::ListPartitionReassignments
    )
}

/// The broker that a request is for. It may have to be found first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Target {
    /// The broker with the fewest requests.
    Any,
    /// The controller.
    Controller,
    /// This broker.
    Node(NodeId),
    /// The leader of a partition at the time of sending.
    Leader {
        /// The topic.
        topic: Arc<str>,
        /// The partition.
        partition: i32,
    },
    /// The coordinator of a group or a transactional.id.
    Coordinator(CoordinatorKey),
}

impl Target {
    /// The leader of a partition.
    pub fn leader_of(partition: &TopicPartition) -> Self {
        Self::Leader { topic: Arc::clone(&partition.topic), partition: partition.partition }
    }

    /// The coordinator of a group of any type.
    pub fn group_coordinator(id: &str) -> Self {
        Self::Coordinator(CoordinatorKey {
            coordinator_type: CoordinatorType::Group,
            id: id.into(),
        })
    }

    /// The coordinator of a transactional id.
    pub fn transaction_coordinator(id: &str) -> Self {
        Self::Coordinator(CoordinatorKey {
            coordinator_type: CoordinatorType::Transaction,
            id: id.into(),
        })
    }

    /// The current node. `None` for any node, and if the metadata does not contain it.
    pub(super) fn node_in(&self, cluster: &Cluster) -> Option<NodeId> {
        let node = match self {
            Self::Any | Self::Coordinator(_) => None,
            Self::Controller => cluster.controller(),
            Self::Node(id) => cluster.node(*id),
            Self::Leader { topic, partition } => cluster.leader(topic, *partition),
        };
        node.map(|node| node.id)
    }

    /// Describes what is missing in the metadata.
    pub(crate) fn missing_in(&self, cluster: &Cluster) -> String {
        match self {
            Self::Leader { topic, partition } => match cluster.topic(topic) {
                None => format!("topic `{topic}` is not in the metadata"),
                Some(info) if info.partition(*partition).is_none() => {
                    format!("topic `{topic}` has the partitions [0, {})", info.partitions.len())
                }
                Some(_) => format!("{topic}-{partition} has no leader"),
            },
            target => format!("{target} is not in the metadata"),
        }
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Any => f.write_str("any broker"),
            Self::Controller => f.write_str("the controller"),
            Self::Node(id) => write!(f, "broker {id}"),
            Self::Coordinator(key) => key.fmt(f),
            Self::Leader { topic, partition } => write!(f, "the leader of {topic}-{partition}"),
        }
    }
}

/// The result of a request that a request manager has sent.
#[derive(Debug)]
pub struct Completion {
    /// The request.
    pub token: RequestToken,
    /// The last connection that the request was sent on. `None` if it was never sent.
    pub node: Option<NodeLane>,
    /// The response, or the reason why there is none.
    pub result: Result<Response, RequestFailure>,
    /// The request, for [`ClientCore::retry`]. `None` if it was sent directly to a node.
    pub(super) submitted: Option<Box<SubmittedRequest>>,
}

impl Completion {
    /// Whether the response was held back, and a lookup has since confirmed that its broker is the
    /// coordinator.
    pub(crate) fn is_coordinator_confirmed(&self) -> bool {
        self.result.is_ok()
            && self.submitted.as_ref().is_some_and(|submitted| submitted.held_response.is_some())
    }

    /// Whether the request has retries left.
    pub(crate) fn can_retry(&self) -> bool {
        self.submitted.as_ref().is_some_and(|submitted| submitted.can_retry())
    }
}

impl From<ClientResponse> for Completion {
    fn from(response: ClientResponse) -> Self {
        let ClientResponse { token, node, result, .. } = response;
        Self { token, node: Some(node), result, submitted: None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_apis_that_describe_or_list_are_read_only() {
        let reads =
            |api: &&ApiKey| api.name().contains("Describe") || api.name().starts_with("List");
        for api in ApiKey::ALL.iter().filter(reads) {
            assert!(is_read_only(*api), "{api}");
        }
    }
}
