//! The lists of topics and partitions, and the requests that change them.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, Query, State};
use milena::admin::{NewPartitions, NewTopic, OffsetSpec};
use milena::metadata::{PartitionInfo, TopicInfo};
use milena::{ErrorCode, TopicPartition};
use serde::Deserialize;
use serde_json::{Value, json};

use super::lookup::find_topic;
use crate::app::cluster::{TopicHealth, severity};
use crate::app::topic_stats::{MAX_TOPIC_ROWS, known_offsets, led_partitions};
use crate::app::{App, AppState};
use crate::http::{ApiError, ApiResult, Paging, check_confirmation};

/// In DeleteRecords, this offset is the end of the partition.
const HIGH_WATERMARK: i64 = -1;
const MAX_PARTITION_ROWS: usize = 50;
/// How many polls a request waits for its change to appear in the metadata.
const MAX_POLLS_AFTER_CHANGE: usize = 10;

#[derive(Deserialize, Default)]
#[serde(default)]
pub(crate) struct TopicParams {
    filter: String,
    problems: bool,
    internal: bool,
    sort: TopicOrder,
    /// Answer from memory, with the figures that are known.
    cached: bool,
}

#[derive(Deserialize, Default)]
#[serde(rename_all = "lowercase")]
enum TopicOrder {
    #[default]
    Problems,
    Name,
    Partitions,
    Size,
}

pub(crate) async fn list(
    State(app): AppState,
    Query(params): Query<TopicParams>,
    Query(paging): Query<Paging>,
) -> Json<Value> {
    let latest =
        Some(app.cluster.latest()).filter(|cluster| params.cached && cluster.metadata.is_some());
    let cluster = match latest {
        Some(cluster) => cluster,
        None => app.cluster.current().await,
    };

    let filter = params.filter.to_lowercase();
    let mut topics: Vec<_> = cluster
        .topics
        .iter()
        .filter(|topic| filter.is_empty() || topic.info.name.to_lowercase().contains(&filter))
        .collect();

    let matching = topics.len();
    topics.retain(|topic| params.internal || !topic.info.is_internal || topic.has_problems());
    let hidden = matching - topics.len();
    let problems = topics.iter().filter(|topic| topic.has_problems()).count();
    topics.retain(|topic| !params.problems || topic.has_problems());

    let usage = app.usage.latest();
    match params.sort {
        // The snapshot is already sorted by problems. A filter only moves an exact match to the
        // front.
        TopicOrder::Problems if filter.is_empty() => {}
        TopicOrder::Problems => topics.sort_by_key(|topic| *topic.info.name != *params.filter),
        TopicOrder::Name => topics.sort_by_key(|&topic| &topic.info.name),
        TopicOrder::Partitions => topics.sort_by_key(|topic| Reverse(topic.info.partitions.len())),
        TopicOrder::Size => {
            topics.sort_by_cached_key(|topic| Reverse(usage.disks.topic_size(&topic.info.name)));
        }
    }

    let shown = paging.select(&topics, MAX_TOPIC_ROWS);
    if !params.cached {
        let infos: Vec<_> = shown.iter().map(|topic| Arc::clone(&topic.info)).collect();
        refresh_figures(&app, &infos).await;
    }

    let mut list = paging.to_json(topics.len(), shown.iter().map(|topic| row(&app, topic)));
    list["partitions"] =
        topics.iter().map(|topic| topic.info.partitions.len()).sum::<usize>().into();
    list["hidden"] = hidden.into();
    list["problems"] = problems.into();
    Json(list)
}

pub(crate) async fn get(
    State(app): AppState,
    Path(name): Path<String>,
    Query(params): Query<TopicParams>,
) -> ApiResult {
    let topic = find_topic(&app, &name).await?;
    if !params.cached {
        refresh_figures(&app, std::slice::from_ref(&topic)).await;
    }
    Ok(Json(row(&app, &TopicHealth::of(&topic))))
}

/// While no broker answers, the old figures stay (behaviour ui_20).
async fn refresh_figures(app: &App, topics: &[Arc<TopicInfo>]) {
    if app.cluster.latest().outage.is_none() {
        app.topic_stats.refresh_offsets(&app.admin, topics).await;
        app.topic_stats.refresh_settings(&app.admin, topics).await;
        app.usage.current().await;
    }
}

fn row(app: &App, topic: &TopicHealth) -> Value {
    let name = &topic.info.name;
    let mut row = topic.to_json();
    app.topic_stats.describe(name, &mut row);
    row["size"] = app.usage.latest().disks.topic_size(name).into();
    row["largest_lag"] = app.groups.latest().largest_lags.get(name).copied().into();
    row
}

pub(crate) async fn partitions(
    State(app): AppState,
    Path(name): Path<String>,
    Query(paging): Query<Paging>,
) -> ApiResult {
    let topic = find_topic(&app, &name).await?;
    let all = topic.partitions.iter().collect();
    let mut list = partition_rows(&app, all, &paging).await;

    // One digit for each partition, including those that are not on this page.
    list["severities"] = topic
        .partitions
        .iter()
        .map(|partition| char::from(b'0' + severity(partition)))
        .collect::<String>()
        .into();
    Ok(Json(list))
}

/// Returns a page of partitions with their offsets, those with problems first.
pub(crate) async fn partition_rows(
    app: &App,
    mut partitions: Vec<&PartitionInfo>,
    paging: &Paging,
) -> Value {
    partitions.sort_by_key(|partition| Reverse(severity(partition)));
    let shown = paging.select(&partitions, MAX_PARTITION_ROWS);

    let led = if app.cluster.latest().outage.is_none() {
        led_partitions(shown.iter().copied())
    } else {
        Vec::new()
    };
    let (starts, ends, usage) = tokio::join!(
        known_offsets(&app.admin, &led, OffsetSpec::Earliest),
        known_offsets(&app.admin, &led, OffsetSpec::Latest),
        app.usage.current(),
    );

    let rows = shown.iter().map(|info| {
        let id = TopicPartition::new(Arc::clone(&info.topic), info.partition);
        json!({
            "topic": info.topic,
            "partition": info.partition,
            "leader": info.leader,
            "replicas": info.replicas,
            "isr": info.isr,
            "start": starts.get(&id),
            "end": ends.get(&id),
            "size": usage.disks.partition_size(&info.topic, info.partition),
        })
    });
    paging.to_json(partitions.len(), rows)
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct TopicCreation {
    name: String,
    partitions: Option<i32>,
    replicas: Option<i16>,
    #[serde(default)]
    settings: BTreeMap<String, String>,
}

pub(crate) async fn create(State(app): AppState, Json(new): Json<TopicCreation>) -> ApiResult {
    // −1 stands for the broker's default.
    let topic = NewTopic::new(&new.name)
        .partitions(new.partitions.unwrap_or(-1))
        .replication_factor(new.replicas.unwrap_or(-1));
    let created = app.admin.create_topic(topic.configs(new.settings)).await?;

    wait_for_partitions(&app, &new.name, |count| count > 0).await;
    Ok(Json(json!({
        "name": new.name,
        "partitions": created.partitions,
        "replicas": created.replication_factor,
    })))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct PartitionTotal {
    total: i32,
}

pub(crate) async fn add_partitions(
    State(app): AppState,
    Path(name): Path<String>,
    Json(new): Json<PartitionTotal>,
) -> ApiResult {
    app.admin.create_partitions([NewPartitions::new(&name, new.total)]).await?.all()?;
    wait_for_partitions(&app, &name, |count| count >= new.total as usize).await;
    Ok(Json(json!({ "partitions": new.total })))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct TopicDeletion {
    confirm: Option<String>,
}

pub(crate) async fn delete(
    State(app): AppState,
    Path(name): Path<String>,
    Json(deletion): Json<TopicDeletion>,
) -> ApiResult {
    check_confirmation(&name, deletion.confirm.as_deref())?;
    app.admin.delete_topics([&name]).await?.all()?;
    wait_for_partitions(&app, &name, |count| count == 0).await;
    Ok(Json(json!({ "ok": true })))
}

/// Deletes all records. The topic keeps its settings, and its offsets go on.
pub(crate) async fn empty(
    State(app): AppState,
    Path(name): Path<String>,
    Json(deletion): Json<TopicDeletion>,
) -> ApiResult {
    check_confirmation(&name, deletion.confirm.as_deref())?;

    // Refresh first, because the last poll may lack a new partition.
    app.cluster.refresh().await;
    let topic = find_topic(&app, &name).await?;

    let ends = topic
        .partitions
        .iter()
        .map(|info| (TopicPartition::new(name.as_str(), info.partition), HIGH_WATERMARK));
    let results = app.admin.delete_records(ends.collect::<Vec<_>>()).await?;
    app.topic_stats.expire(&name);
    app.records.expire_histograms(&name);

    let mut errors = results.into_iter().filter_map(|(_, result)| result.err());
    let Some(first) = errors.next() else { return Ok(Json(json!({ "ok": true }))) };
    let message = if first.code() == Some(ErrorCode::POLICY_VIOLATION) {
        format!(
            "topic {name} cannot be emptied, because its cleanup.policy lacks `delete`: {first}"
        )
    } else {
        format!(
            "{} of {} partitions may still have their records: {first}",
            errors.count() + 1,
            topic.partitions.len()
        )
    };
    Err(ApiError::from(first).with_message(message))
}

/// Waits until the metadata shows a change, so that the page does not show the old state again.
/// Kafka's brokers learn of a change only after the controller has answered.
async fn wait_for_partitions(app: &App, topic: &str, is_expected: impl Fn(usize) -> bool) {
    for _ in 0..MAX_POLLS_AFTER_CHANGE {
        let cluster = app.cluster.refresh().await;
        if is_expected(cluster.topic(topic).map_or(0, |topic| topic.partitions.len())) {
            break;
        }
    }
    app.topic_stats.expire(topic);
}
