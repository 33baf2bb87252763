//! The operator looks at the committed offsets of a group.

use std::collections::BTreeMap;

use milena_protocol::messages::OffsetFetchRequest;

use super::{live_brokers, send};
use crate::sim::Sim;

/// The last version of OffsetFetch for a single group.
const VERSION: i16 = 7;

/// Returns the offsets of a group, by topic and partition. `None` if no broker responds as its
/// coordinator.
pub(crate) async fn committed(sim: &Sim, group: &str) -> Option<BTreeMap<(String, i32), i64>> {
    let request =
        OffsetFetchRequest { group_id: group.to_owned(), topics: None, ..Default::default() };
    for broker in live_brokers(sim) {
        let response = send(sim, broker, VERSION, &request).await;
        if let Some(response) = response.filter(|response| response.error_code.is_ok()) {
            let partitions = response.topics.iter().flat_map(|topic| {
                topic
                    .partitions
                    .iter()
                    .map(|of| ((topic.name.clone(), of.partition_index), of.committed_offset))
            });
            return Some(partitions.collect());
        }
    }
    None
}
