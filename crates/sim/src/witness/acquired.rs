//! The records that responses to ShareFetch have locked.

use std::time::Duration;

use milena_protocol::messages::ShareFetchResponse;

use crate::history::ShareHistory;
use crate::plan::{DELIVERY_LIMIT, TOPIC};
use crate::sim::Sim;

pub(super) struct AskedShareFetch {
    at: Duration,
    /// The partitions whose newest leader epoch the broker knew at that time.
    current: Vec<i32>,
}

impl AskedShareFetch {
    pub(super) fn new(sim: &Sim, broker: i32) -> Self {
        let state = sim.registry.cluster_state();
        let newest = |partition| Some(state.topics.get(TOPIC)?.partition(partition)?.leader_epoch);
        let replicas = sim.host(broker).into_iter().flat_map(|host| host.replicas());
        let current =
            replicas.filter(|view| view.topic == TOPIC && Some(view.leader_epoch) == newest(view.partition));
        Self { at: sim.now(), current: current.map(|view| view.partition).collect() }
    }

    pub(super) fn note_response(&self, response: &ShareFetchResponse, history: &mut ShareHistory) {
        for data in response.responses.iter().flat_map(|topic| &topic.partitions) {
            let fetched_at = self.current.contains(&data.partition_index).then_some(self.at);
            for range in &data.acquired_records {
                history.coverage.extend(
                    (range.delivery_count == DELIVERY_LIMIT).then_some("a record had its last delivery"),
                );
                for offset in range.first_offset..=range.last_offset {
                    let record = history.records.entry((data.partition_index, offset)).or_default();
                    record.delivery_count = record.delivery_count.max(range.delivery_count);
                    record.fetched_at = record.fetched_at.max(fetched_at);
                }
            }
        }
    }
}
