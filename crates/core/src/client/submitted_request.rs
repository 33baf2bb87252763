//! A submitted request with its progress.

use std::sync::Arc;
use std::time::Duration;

use milena_protocol::ApiKey;

use super::Target;
use crate::network::{Attempts, Lane, OutboundRequest, RequestToken, SharedRequest};
use crate::time::Instant;

/// The maximum number of brokers that get the same request at a time, if the first ones do not respond.
const ATTEMPTS_MAX: usize = 3;

/// A request for [`ClientCore::submit`](super::ClientCore::submit).
#[derive(Clone, Debug)]
pub struct UnsentRequest {
    /// The request.
    pub request: SharedRequest,
    /// When the request fails if there is no response.
    pub deadline: Instant,
    /// How long the broker may intentionally delay the response. Only a longer silence makes the broker suspicious.
    pub may_wait: Duration,
    /// How long one attempt waits for its response. None means request.timeout.ms plus `may_wait`.
    pub timeout: Option<Duration>,
    /// Whether to repeat the request after a lost connection or request.timeout.ms. Only for requests that the broker may process twice.
    pub retries_lost: bool,
    /// The maximum number of retries before the deadline.
    pub max_retries: u32,
    /// Whether the broker may receive the request twice without harm. If so, the client repeats it on a second connection when the first
    /// one is silent.
    pub may_repeat: bool,
    /// The connection to send it on.
    pub lane: Lane,
    /// After which time without a response to send the request to another broker too. The first response counts. Only for [`Target::Any`].
    pub hedge_after: Option<Duration>,
}

impl UnsentRequest {
    /// Creates a request that is sent once. It fails at `deadline` if no broker was available. It may be repeated if it changes nothing.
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
        let hedges = self.target == Target::Any && self.attempts.len() < ATTEMPTS_MAX;
        let hedge_after = self.request.hedge_after.filter(|_| hedges);
        hedge_after.map_or(Instant::FAR_FUTURE, |after| self.attempts.hedge_at(after))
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_apis_that_describe_or_list_are_read_only() {
        let reads = |api: &&ApiKey| api.name().contains("Describe") || api.name().starts_with("List");
        for api in ApiKey::ALL.iter().filter(reads) {
            assert!(is_read_only(*api), "{api}");
        }
    }
}
