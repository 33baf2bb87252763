//! [`UnavailablePartitions`]: tells the buffer pool which partitions cannot send.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::routes::Routes;
use super::turn::SenderTurn;
use crate::network::NetworkClient;
use crate::producer::buffer_pool::QueueId;
use crate::producer::partition_state::{PartitionState, Partitions};
use crate::work;

/// The active partitions whose leader is unresponsive or missing, as the buffer pool last heard of
/// them.
///
/// Such a partition gets records but frees no memory. Suppose that one of three brokers dies while
/// the application writes 30 MB/s. Its partitions would fill a buffer.memory of 32 MB in about
/// three seconds, and `send` would then block for the healthy partitions too. So the pool gives the
/// unavailable partitions only a share of the memory (behaviour unhealthy_37).
#[derive(Debug, Default)]
pub(super) struct UnavailablePartitions {
    /// The reason for each partition.
    reasons: BTreeMap<QueueId, Arc<str>>,
    /// The version of the routes that `reasons` was computed from.
    routes_version: u64,
    /// The number of changes of responsiveness at that time.
    responsiveness_changes: u64,
}

impl UnavailablePartitions {
    /// Informs the pool if the unavailable partitions may have changed.
    pub(super) fn update(
        &mut self,
        active: &[QueueId],
        partitions: &Partitions,
        routes: &Routes,
        turn: &SenderTurn<'_>,
    ) {
        let network = &turn.client.network;
        let are_all_available = !network.has_unresponsive_node() && routes.leaderless().is_empty();
        if are_all_available && self.reasons.is_empty() {
            return;
        }

        let is_up_to_date = self.routes_version == routes.version()
            && self.responsiveness_changes == network.responsiveness_changes();
        if is_up_to_date {
            return;
        }

        self.routes_version = routes.version();
        self.responsiveness_changes = network.responsiveness_changes();

        self.reasons.clear();
        work::count(active.len());
        for id in active {
            let Some(partition) = partitions.expected(*id) else { continue };
            if let Some(reason) = unavailability_of(partition, network) {
                self.reasons.insert(*id, reason.into());
            }
        }

        turn.pool().set_unavailable(&self.reasons);
    }
}

/// The reason why the partition's records cannot be sent. `None` if they can.
fn unavailability_of(partition: &PartitionState, network: &NetworkClient) -> Option<String> {
    let queue = &partition.queue;
    match partition.leader {
        Some(leader) if network.is_unresponsive(leader) => {
            Some(format!("broker {leader} ({}) does not answer", network.address(leader)))
        }
        Some(_) => None,
        None => {
            Some(format!("partition {} of topic {} has no leader", queue.partition, queue.topic))
        }
    }
}
