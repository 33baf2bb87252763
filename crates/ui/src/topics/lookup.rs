//! Finds a topic, and offsets of partitions.

use std::collections::BTreeMap;
use std::sync::Arc;

use milena::admin::OffsetSpec;
use milena::metadata::{PartitionInfo, TopicInfo};
use milena::{Admin, TopicPartition};

use crate::app::{App, POLL_TIMEOUT};
use crate::http::{ApiError, ApiResult};

/// Returns the metadata of a topic. Polls again for an unknown one, which may be new.
pub(crate) async fn find_topic(app: &App, name: &str) -> ApiResult<Arc<TopicInfo>> {
    let mut cluster = app.cluster.current().await;
    // The first poll may have been in flight before this request came.
    for _ in 0..2 {
        if cluster.topic(name).is_none() && cluster.outage.is_none() && may_exist(app, name).await {
            cluster = app.cluster.refresh().await;
        }
    }
    cluster.topic(name).cloned().ok_or_else(|| match cluster.outage {
        Some(_) => ApiError::unavailable("no broker answers"),
        None => ApiError::not_found(&format!("topic {name}, or this user may not see it")),
    })
}

/// Asks for one topic, because a poll asks for all of them.
async fn may_exist(app: &App, name: &str) -> bool {
    let request = app.admin.describe_topics([name.to_owned()]).timeout(POLL_TIMEOUT);
    request.await.ok().is_none_or(|described| described.all().is_ok())
}

/// Returns the partitions with a leader. A request for another one would wait for its timeout.
pub(crate) fn led_partitions<'a>(
    partitions: impl IntoIterator<Item = &'a PartitionInfo>,
) -> Vec<TopicPartition> {
    let led = partitions.into_iter().filter(|partition| partition.leader.is_some());
    led.map(|partition| TopicPartition::new(Arc::clone(&partition.topic), partition.partition)).collect()
}

/// Returns the offsets of the partitions whose leaders answer.
pub(crate) async fn known_offsets(
    admin: &Admin,
    partitions: &[TopicPartition],
    spec: OffsetSpec,
) -> BTreeMap<TopicPartition, i64> {
    if partitions.is_empty() {
        return BTreeMap::new();
    }
    let request = admin.list_offsets(partitions.iter().map(|partition| (partition.clone(), spec)));
    let found = request.timeout(POLL_TIMEOUT).await.into_iter().flatten();
    found.filter_map(|(partition, offset)| Some((partition, offset.ok()??))).collect()
}
