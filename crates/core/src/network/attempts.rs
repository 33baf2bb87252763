//! One request to several brokers: if a broker does not respond in time, the next one gets the request too. The first response counts.

use std::time::Duration;

use super::{LeastLoaded, NetworkClient, NodeId, NodeReadiness, RequestToken};
use crate::time::Instant;

/// The brokers that have the request and have not responded yet, in the order in which they got it.
#[derive(Debug, Default)]
pub(crate) struct Attempts(Vec<Attempt>);

#[derive(Clone, Copy, Debug)]
struct Attempt {
    token: RequestToken,
    node: NodeId,
    sent_at: Instant,
}

impl Attempts {
    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn add(&mut self, token: RequestToken, node: NodeId, now: Instant) {
        self.0.push(Attempt { token, node, sent_at: now });
    }

    /// Removes the attempt with this token. Returns false if there is none.
    pub(crate) fn remove(&mut self, token: RequestToken) -> bool {
        let place = self.0.iter().position(|attempt| attempt.token == token);
        place.map(|place| self.0.remove(place)).is_some()
    }

    /// The tokens of the requests in flight.
    pub(crate) fn tokens(&self) -> impl Iterator<Item = RequestToken> {
        self.0.iter().map(|attempt| attempt.token)
    }

    /// The broker that got the request last.
    pub(crate) fn last_node(&self) -> Option<NodeId> {
        self.0.last().map(|attempt| attempt.node)
    }

    /// When to send the request to another broker, because the last one has not responded for `hedge_after`.
    pub(crate) fn hedge_at(&self, hedge_after: Duration) -> Instant {
        self.0.last().map_or(Instant::FAR_FUTURE, |last| last.sent_at + hedge_after)
    }

    /// The next broker to ask: the least loaded one that does not have the request yet and for which `avoid` returns false. If it is not
    /// connected, this starts the connection.
    ///
    /// # Errors
    /// If no broker is ready: the time to try again, if no event comes before.
    pub(crate) fn next_node(
        &self,
        network: &mut NetworkClient,
        avoid: impl Fn(NodeId) -> bool,
        now: Instant,
    ) -> Result<NodeId, Instant> {
        let is_asked = |node| self.0.iter().any(|attempt| attempt.node == node);
        match network.least_loaded_but(now, |node| is_asked(node) || avoid(node)) {
            Some(LeastLoaded { node, readiness: NodeReadiness::Ready, .. }) => Ok(node),
            Some(LeastLoaded { node, readiness: NodeReadiness::CanConnect, .. }) => {
                network.ready(node, now);
                Err(Instant::FAR_FUTURE)
            }
            Some(LeastLoaded { check_again_at, .. }) => Err(check_again_at),
            None => Err(network.next_candidate_at(now)),
        }
    }
}
