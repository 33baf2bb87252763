//! The operator looks at the committed offsets of a group.

use std::collections::BTreeSet;

use milena_protocol::messages::OffsetFetchRequest;

use super::{live_brokers, send};
use crate::sim::Sim;

/// The last version of OffsetFetch for a single group.
const VERSION: i16 = 7;

/// Returns the partitions for which a group has an offset. `None` if no broker responds as its coordinator.
pub(crate) async fn committed_partitions(sim: &Sim, group: &str) -> Option<BTreeSet<(String, i32)>> {
    let request = OffsetFetchRequest { group_id: group.to_owned(), topics: None, ..Default::default() };
    for broker in live_brokers(sim) {
        let response = send(sim, broker, VERSION, &request).await;
        if let Some(response) = response.filter(|response| response.error_code.is_ok()) {
            let partitions = response.topics.iter().flat_map(|topic| {
                topic.partitions.iter().map(|partition| (topic.name.clone(), partition.partition_index))
            });
            return Some(partitions.collect());
        }
    }
    None
}
