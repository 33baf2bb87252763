//! Finds a topic.

use std::sync::Arc;

use milena::ErrorKind;
use milena::admin::PerItem;
use milena::metadata::TopicInfo;

use crate::app::{App, POLL_TIMEOUT};
use crate::http::{ApiError, ApiResult};

/// Returns the metadata of a topic. Polls again for an unknown one, which may be new.
pub(crate) async fn find_topic(app: &App, name: &str) -> ApiResult<Arc<TopicInfo>> {
    let mut cluster = app.cluster.current().await;
    // Try twice, because the first poll may have been in flight before this request came.
    for _ in 0..2 {
        if cluster.topic(name).is_none() && cluster.outage.is_none() && may_exist(app, name).await {
            cluster = app.cluster.refresh().await;
        }
    }

    cluster.topic(name).cloned().ok_or_else(|| match cluster.outage {
        Some(_) => ApiError::unavailable("no broker answers"),
        None => unknown_topic(name),
    })
}

/// Returns how many partitions a topic has now. The last poll can be several seconds old, so it is
/// used only if the brokers do not answer.
pub(crate) async fn count_partitions(app: &App, name: &str) -> ApiResult<usize> {
    let request = app.admin.describe_topics([name.to_owned()]).timeout(POLL_TIMEOUT);
    match request.await.and_then(PerItem::one) {
        Ok(topic) => Ok(topic.partitions.len()),
        Err(error) if error.kind() == ErrorKind::UnknownTopic => Err(unknown_topic(name)),
        Err(_) => Ok(find_topic(app, name).await?.partitions.len()),
    }
}

fn unknown_topic(name: &str) -> ApiError {
    ApiError::not_found(&format!("topic {name}, or this user may not see it"))
}

/// Asks for the metadata of this one topic, which is much cheaper than a poll of all topics.
async fn may_exist(app: &App, name: &str) -> bool {
    let request = app.admin.describe_topics([name.to_owned()]).timeout(POLL_TIMEOUT);
    match request.await {
        Ok(described) => described.all().is_ok(),
        Err(_) => true,
    }
}
