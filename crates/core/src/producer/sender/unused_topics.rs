//! Frees the queues and sequences of topics that the producer no longer uses (accumulator_68).

use std::time::Duration;

use super::{ProducerTurn, Sender};
use crate::producer::{ProducerState, QueueId};

/// The minimum time between two searches. It needs no timer, because each metadata refresh causes a turn.
const SEARCH_INTERVAL: Duration = Duration::from_secs(60);

impl Sender {
    /// Frees the topics without records that have left the metadata, which they do after metadata.max.idle.ms.
    pub(super) fn free_unused_topics(&mut self, turn: &mut ProducerTurn<'_>) {
        if turn.now < self.free_topics_at {
            return;
        }
        self.free_topics_at = turn.now + SEARCH_INTERVAL;
        let cluster = turn.client.metadata.cluster();
        let freed = self
            .accumulator
            .free_topics(|topic| cluster.topic(topic).is_none(), |id| self.can_forget(id, turn.state));
        for partition in freed.into_iter().filter_map(|id| self.partitions.remove(id)) {
            // The partition's next sequence starts at 0. In the same epoch, its leader could take a new batch for a duplicate.
            if let Some(identity) = partition.sequence.identity() {
                turn.state.bump(identity);
            }
        }
    }

    /// With transactions, only the coordinator raises the epoch, so a sequence stays until it has done that.
    fn can_forget(&self, id: QueueId, state: &ProducerState) -> bool {
        if !state.is_transactional() {
            return true;
        }
        let identity = self.partitions.get(id).and_then(|partition| partition.sequence.identity());
        state.transaction.new_partitions.is_empty()
            && !state.transaction.partitions.contains(&id)
            && state.identity().is_some_and(|current| identity != Some(current))
    }
}
