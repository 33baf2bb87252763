//! The callbacks of a consumer.

use std::time::Duration;

use super::{BaseConsumer, Consumer as _};
use crate::error::{KafkaError, KafkaResult, RDKafkaErrorCode};
use crate::types::RDKafkaRespErr;
use crate::util::Timeout;
use crate::{ClientContext, TopicPartitionList};

/// A change of the member's partitions.
#[derive(Clone, Debug)]
pub enum Rebalance<'a> {
    /// The member gets these partitions. The list may be empty.
    Assign(&'a TopicPartitionList),
    /// The member gives these partitions up.
    Revoke(&'a TopicPartitionList),
    /// The rebalance has failed.
    Error(KafkaError),
}

/// The callbacks of a consumer. They may block and call the consumer: heartbeats continue meanwhile.
pub trait ConsumerContext: ClientContext + Sized {
    /// Applies a rebalance to the assignment, between [`pre_rebalance`](Self::pre_rebalance) and [`post_rebalance`](Self::post_rebalance).
    fn rebalance(
        &self,
        consumer: &BaseConsumer<Self>,
        code: RDKafkaRespErr,
        partitions: &mut TopicPartitionList,
    ) {
        let change = match code.into() {
            RDKafkaErrorCode::AssignPartitions => Rebalance::Assign(partitions),
            RDKafkaErrorCode::RevokePartitions => Rebalance::Revoke(partitions),
            other => Rebalance::Error(KafkaError::Rebalance(other)),
        };
        self.pre_rebalance(consumer, &change);
        // This fits both protocols, because an eager rebalance revokes all partitions first.
        let changed = std::collections::BTreeSet::from_iter(partitions.partitions());
        let applied = match change {
            Rebalance::Assign(added) => consumer.core.change_assignment(|name| changed.contains(name), added),
            Rebalance::Revoke(_) => {
                consumer.core.change_assignment(|name| changed.contains(name), &TopicPartitionList::new())
            }
            Rebalance::Error(_) => consumer.unassign(),
        };
        self.post_rebalance(consumer, &applied.map_or_else(Rebalance::Error, |()| change));
    }

    /// Runs before the assignment changes. It can commit revoked partitions, and set the start offsets of new ones in the list.
    fn pre_rebalance(&self, _consumer: &BaseConsumer<Self>, _rebalance: &Rebalance<'_>) {}

    /// Runs after the assignment has changed, and before the first record of a new partition.
    fn post_rebalance(&self, _consumer: &BaseConsumer<Self>, _rebalance: &Rebalance<'_>) {}

    /// Receives the result of each commit.
    fn commit_callback(&self, _result: KafkaResult<()>, _offsets: &TopicPartitionList) {}

    /// Has no effect: each event wakes the poll.
    fn main_queue_min_poll_interval(&self) -> Timeout {
        Duration::from_secs(1).into()
    }
}

/// A context that only logs.
#[derive(Clone, Debug, Default)]
pub struct DefaultConsumerContext;

impl ClientContext for DefaultConsumerContext {}

impl ConsumerContext for DefaultConsumerContext {}
