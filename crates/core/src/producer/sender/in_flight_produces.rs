//! [`InFlightProduces`]: the produce requests that have no result yet.

use std::collections::BTreeMap;
use std::sync::Arc;

use milena_protocol::Uuid;

use crate::invariant::bug;
use crate::network::{NodeId, RequestToken};
use crate::producer::buffer_pool::QueueId;
use crate::producer::partition_state::{PartitionState, Partitions};

/// The produce requests without a result, at most max.in.flight.requests.per.connection for each
/// node.
///
/// A request does not own its batches. They stay in their partitions, marked with the request's
/// token, because a partition can stop waiting for a batch at a failover or an abort while the
/// request goes on for the other partitions. Code that removes a batch in this way must call
/// [`release_batch`](Self::release_batch).
#[derive(Debug, Default)]
pub(super) struct InFlightProduces(BTreeMap<RequestToken, InFlightProduce>);

/// What the Sender needs in order to match a response with the partitions of its request.
#[derive(Debug)]
pub(super) struct InFlightProduce {
    pub(super) node: NodeId,
    pub(super) topics: Vec<SentTopic>,
    /// The number of batches that still wait for this request's result.
    awaited_batches: usize,
}

/// The partitions of a topic in a request.
#[derive(Debug)]
pub(super) struct SentTopic {
    pub(super) name: Arc<str>,
    /// The topic id in the request. The response identifies the topic by it.
    pub(super) id: Uuid,
    /// The partitions in ascending order, with their queues.
    pub(super) partitions: Vec<(i32, QueueId)>,
}

impl InFlightProduces {
    pub(super) fn insert(
        &mut self,
        token: RequestToken,
        node: NodeId,
        topics: Vec<SentTopic>,
        batches: usize,
    ) {
        self.0.insert(token, InFlightProduce { node, topics, awaited_batches: batches });
    }

    pub(super) fn remove(&mut self, token: RequestToken) -> Option<InFlightProduce> {
        self.0.remove(&token)
    }

    pub(super) fn clear(&mut self) {
        self.0.clear();
    }

    /// Notes that a batch no longer waits for the response to its request.
    pub(super) fn release_batch(&mut self, token: RequestToken) {
        match self.0.get_mut(&token) {
            Some(request) => request.awaited_batches -= 1,
            None => bug!("{token:?} has ended, but its batch is still in flight"),
        }
    }

    /// Whether any batch still waits for a response from `node`.
    pub(super) fn awaits_response_from(&self, node: NodeId) -> bool {
        self.0.values().any(|request| request.node == node && request.awaited_batches > 0)
    }

    /// Panics unless the requests and the partitions agree on which batches are in flight, and to
    /// which node.
    pub(super) fn check_invariants(&self, active: &[QueueId], partitions: &Partitions) {
        let mut batches: BTreeMap<RequestToken, usize> = BTreeMap::new();
        for id in active {
            let Some(PartitionState { queue, in_flight, .. }) = partitions.expected(*id) else {
                continue;
            };
            for sent in in_flight {
                let node = self.0.get(&sent.token).map(|request| request.node);
                assert_eq!(node, Some(sent.node), "{queue:?}: the request of a batch in flight");
                *batches.entry(sent.token).or_default() += 1;
            }
        }

        for (token, request) in &self.0 {
            let in_partitions = batches.get(token).copied().unwrap_or(0);
            assert_eq!(request.awaited_batches, in_partitions, "the batches of {token:?}");
        }
    }
}

impl SentTopic {
    /// Returns the index of `partition` in `partitions`. The search is skipped if it is at the
    /// index `guess`.
    pub(super) fn find(&self, partition: i32, guess: usize) -> Option<usize> {
        match self.partitions.get(guess) {
            Some((id, _)) if *id == partition => Some(guess),
            _ => self.partitions.binary_search_by_key(&partition, |(id, _)| *id).ok(),
        }
    }
}
