//! Limits the memory of records for brokers that do not respond, and moves such records to other partitions if possible.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::Sender;
use crate::network::NetworkClient;
use crate::producer::partition_queue::QueueId;
use crate::producer::partition_state::PartitionState;
use crate::work;

/// The active partitions whose records cannot be sent.
#[derive(Debug, Default)]
pub(super) struct SuspectedMemory {
    /// The reason for each partition.
    partitions: BTreeMap<QueueId, Arc<str>>,
    /// The inputs of `partitions`: the version of the routes, and the number of changes of suspicions.
    as_of: (u64, u64),
}

impl Sender {
    /// Limits the memory for suspected brokers. Moves records without a key that were never sent to partitions of other brokers. Returns
    /// whether any records were moved.
    pub(super) fn limit_suspected_memory(&mut self, network: &NetworkClient) -> bool {
        if !network.any_suspected()
            && self.routes.leaderless.is_empty()
            && self.suspected_memory.partitions.is_empty()
        {
            return false;
        }
        let as_of = (self.routes.version, network.suspicion_changes());
        if self.suspected_memory.as_of != as_of {
            self.suspected_memory = SuspectedMemory { partitions: self.find_suspected(network), as_of };
            self.accumulator.pool().set_suspected(&self.suspected_memory.partitions);
        }
        let Some(cluster) = self.routes.cluster.clone() else { return false };
        let mut rescued = false;
        for id in self.suspected_memory.partitions.keys() {
            let Some(partition) = self.partitions.get(*id) else { continue };
            if let Some(topic) = cluster.topic(&partition.queue.topic) {
                // If no broker responds, leave all records in place. Moving them would only create small batches.
                let leader = |id| topic.partition(id).and_then(|partition| partition.leader);
                let is_usable = |id| leader(id).is_some_and(|leader| !network.is_suspected(leader));
                rescued |= self.accumulator.rescue(topic, &partition.queue, is_usable);
            }
        }
        rescued
    }

    /// The partitions whose records cannot be sent, each with the reason.
    fn find_suspected(&self, network: &NetworkClient) -> BTreeMap<QueueId, Arc<str>> {
        let why = |partition: &PartitionState| match partition.leader {
            Some(leader) if network.is_suspected(leader) => {
                Some(format!("broker {leader} ({}) does not answer", network.address(leader)))
            }
            Some(_) => None,
            None => {
                let (topic, partition) = (&partition.queue.topic, partition.queue.partition);
                Some(format!("partition {partition} of topic {topic} has no leader"))
            }
        };
        work::count(self.active.len());
        let active = self.active.iter().filter_map(|id| Some((*id, self.partitions.get(*id)?)));
        active.filter_map(|(id, partition)| Some((id, why(partition)?.into()))).collect()
    }
}
