//! [`Doubt`]: counts the responses that contradict the view, until the client believes them (metadata_64).

use std::time::Duration;

use crate::network::NodeId;
use crate::time::Instant;

/// After this time, the responses of one broker are enough. The client may be unable to reach the others.
const SECOND_BROKER_TIMEOUT: Duration = Duration::from_secs(5);

/// Where and when a response came from.
#[derive(Clone, Copy, Debug)]
pub(super) struct ResponseSource {
    /// `None` if the response did not come over the client's connections.
    pub(super) node: Option<NodeId>,
    /// The number of brokers in the cluster.
    pub(super) brokers: usize,
    pub(super) at: Instant,
}

/// Consecutive responses with the same contradiction.
#[derive(Debug, Default)]
pub(super) struct Doubt {
    responses: u32,
    began_at: Option<Instant>,
    first_broker: Option<NodeId>,
    has_second_broker: bool,
}

impl Doubt {
    /// Counts a response. Returns whether there are `responses_min` of them. A broker that lags behind cannot confirm itself.
    pub(super) fn confirm(&mut self, source: ResponseSource, responses_min: u32) -> bool {
        self.responses = self.responses.saturating_add(1);
        let began_at = *self.began_at.get_or_insert(source.at);
        // A bootstrap address may belong to any broker.
        self.has_second_broker |=
            source.node.is_none_or(|node| node >= 0 && *self.first_broker.get_or_insert(node) != node);
        self.responses >= responses_min
            && (self.has_second_broker || source.brokers < 2 || source.at >= began_at + SECOND_BROKER_TIMEOUT)
    }
}
