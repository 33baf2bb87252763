//! Finds a topic.

use std::sync::Arc;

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
        None => ApiError::not_found(&format!("topic {name}, or this user may not see it")),
    })
}

/// Asks for the metadata of this one topic, which is much cheaper than a poll of all topics.
async fn may_exist(app: &App, name: &str) -> bool {
    let request = app.admin.describe_topics([name.to_owned()]).timeout(POLL_TIMEOUT);
    match request.await {
        Ok(described) => described.all().is_ok(),
        Err(_) => true,
    }
}
