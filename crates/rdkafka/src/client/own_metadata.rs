//! [`OwnMetadata`]: the metadata with which a producer or a consumer works.
//!
//! librdkafka has one cache for lookups and for its own work, so programs call `fetch_metadata` to
//! make their client notice new topics and partitions. Here an admin client does the lookup, so the
//! producer or the consumer has to catch up afterwards.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};

use milena::ErrorCode;
use milena::metadata::{MetadataView, MetadataWatch};
use milena_protocol::messages::MetadataResponse;
use milena_protocol::messages::metadata_response::{
    MetadataResponsePartition, MetadataResponseTopic,
};

pub(crate) struct OwnMetadata {
    pub(crate) watch: MetadataWatch,
    /// Whether the client follows all topics of the cluster, as a subscription to a pattern does.
    has_all_topics: AtomicBool,
}

impl OwnMetadata {
    pub(super) fn new(watch: MetadataWatch) -> Self {
        Self { watch, has_all_topics: AtomicBool::new(false) }
    }

    pub(crate) fn set_has_all_topics(&self, has_all_topics: bool) {
        self.has_all_topics.store(has_all_topics, Ordering::Relaxed);
    }

    /// Refreshes the metadata if the answer of a lookup differs from it. `is_complete` says whether
    /// the lookup was for all topics.
    pub(super) async fn catch_up(&self, answer: &MetadataResponse, is_complete: bool) {
        let view = self.watch.view();
        let is_outdated = answer.topics.iter().any(|topic| self.has_changed(topic, &view))
            || (is_complete && has_deleted_topic(&view, answer));

        if is_outdated {
            // The lookup itself has succeeded. The client's own calls report why it cannot refresh.
            _ = self.watch.refresh().await;
        }
    }

    fn has_changed(&self, answer: &MetadataResponseTopic, view: &MetadataView) -> bool {
        let name = answer.name.as_deref().unwrap_or_default();
        let Some(known) = view.cluster.topic(name) else {
            // The view has the error of each topic that the client has asked for in vain.
            let is_wanted =
                self.has_all_topics.load(Ordering::Relaxed) || view.topic_errors.contains_key(name);
            return is_wanted && answer.error_code.is_ok();
        };

        if !answer.error_code.is_ok() {
            return answer.error_code == ErrorCode::UNKNOWN_TOPIC_OR_PARTITION;
        }

        let has_new_leader = |partition: &MetadataResponsePartition| {
            known.partition(partition.partition_index).is_some_and(|known| {
                let is_older = partition.leader_epoch >= 0
                    && Some(partition.leader_epoch) < known.leader_epoch;
                partition.leader_id >= 0 && known.leader != Some(partition.leader_id) && !is_older
            })
        };
        let is_recreated = !answer.topic_id.is_zero() && answer.topic_id != known.id;

        is_recreated
            || answer.partitions.len() != known.partitions.len()
            || answer.partitions.iter().any(has_new_leader)
    }
}

fn has_deleted_topic(view: &MetadataView, all_topics: &MetadataResponse) -> bool {
    let existing: BTreeSet<&str> =
        all_topics.topics.iter().filter_map(|topic| topic.name.as_deref()).collect();
    view.cluster.topics().any(|topic| !existing.contains(&*topic.name))
}
