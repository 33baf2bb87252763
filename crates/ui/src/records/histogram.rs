//! The number of records over time, from ListOffsets alone.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, Query, State};
use milena::TopicPartition;
use milena::admin::OffsetSpec;
use milena::consumer::StartAt;
use serde_json::{Value, json};

use super::access::{SHORT_POLL_MS, offsets_at, split_by_availability};
use crate::app::record_access::{HistogramKey, HistogramParams, KeptHistogram};
use crate::app::{App, AppState, POLL_TIMEOUT, now_ms};
use crate::http::{ApiError, ApiResult};
use crate::topics::find_topic;

const MAX_BUCKETS: i64 = 48;
/// A larger topic needs `force=true`.
const MAX_PARTITIONS: usize = 64;
const KEPT_MS: i64 = 5 * 60_000;
const MAX_KEPT: usize = 100;

pub(crate) async fn histogram(
    State(app): AppState,
    Path(topic): Path<String>,
    Query(params): Query<HistogramParams>,
) -> ApiResult {
    let topic = find_topic(&app, &topic).await?;
    if topic.partitions.len() > MAX_PARTITIONS && !params.force {
        return Err(ApiError::invalid(format!(
            "the histogram of more than {MAX_PARTITIONS} partitions is expensive: add force=true"
        )));
    }

    let partitions = split_by_availability(&app, &topic.partitions).await?.available;
    let key = HistogramKey {
        topic: Arc::clone(&topic.name),
        topic_id: topic.id,
        available_partitions: partitions.len(),
        params,
    };

    // The lock allows only one such request in flight, because many lookups by timestamp can stall
    // a broker.
    let mut cache = app.records.histograms.lock().await;
    cache.retain(|kept| kept.expires_at > now_ms());
    if let Some(kept) = cache.iter().find(|kept| kept.key == key) {
        return Ok(Json(kept.json.clone()));
    }

    let Some(json) = measure(&app, &partitions, params).await? else {
        return Ok(Json(json!({ "counts": [] })));
    };

    if cache.len() == MAX_KEPT {
        cache.pop_front();
    }
    cache.push_back(KeptHistogram { key, expires_at: now_ms() + KEPT_MS, json: json.clone() });
    Ok(Json(json))
}

/// Returns `None` if the topic has no record with a timestamp.
async fn measure(
    app: &App,
    partitions: &[TopicPartition],
    params: HistogramParams,
) -> ApiResult<Option<Value>> {
    let Some(first) =
        timestamps(app, partitions, OffsetSpec::AtTimestamp(0)).await?.into_iter().min()
    else {
        return Ok(None);
    };

    // Brokers before Kafka 3.0 cannot look up the largest timestamp.
    let last = timestamps(app, partitions, OffsetSpec::MaxTimestamp)
        .await
        .unwrap_or_default()
        .into_iter()
        .max();

    let from = params.from.unwrap_or(first).max(0);
    let to = params.to.or(last).unwrap_or_else(now_ms).max(from);
    let buckets = params.buckets.unwrap_or(MAX_BUCKETS).clamp(1, MAX_BUCKETS);
    let step = ((to - from) / buckets).saturating_add(1);

    // Unlike the admin client, a consumer does not ask for the leaders again with each request.
    let consumer = app.config.consumer(SHORT_POLL_MS)?;
    let ends = offsets_at(&consumer, partitions, StartAt::End).await?;

    // For each edge of a bucket, sum the first offsets at or after its time. The difference between
    // two sums is the count of the bucket between them.
    let mut sums = Vec::new();
    for edge in 0..=buckets {
        let at = from.saturating_add(step.saturating_mul(edge));
        let times: BTreeMap<_, _> =
            partitions.iter().map(|partition| (partition.clone(), at)).collect();
        let mut offsets = ends.clone();
        for (partition, found) in consumer.offsets_for_times(times).await? {
            offsets.entry(partition.partition).and_modify(|end| *end = found.offset.min(*end));
        }
        sums.push(offsets.into_values().map(i128::from).sum::<i128>());
    }

    let counts: Vec<i64> =
        sums.windows(2).map(|pair| (pair[1] - pair[0]).clamp(0, i64::MAX.into()) as i64).collect();
    Ok(Some(json!({ "from": from, "step_ms": step, "counts": counts })))
}

async fn timestamps(
    app: &App,
    partitions: &[TopicPartition],
    spec: OffsetSpec,
) -> ApiResult<Vec<i64>> {
    let request = app
        .admin
        .list_offsets_with_timestamps(partitions.iter().map(|partition| (partition.clone(), spec)));
    Ok(request
        .timeout(POLL_TIMEOUT)
        .await?
        .all()?
        .into_iter()
        .flatten()
        .map(|found| found.timestamp)
        .collect())
}
