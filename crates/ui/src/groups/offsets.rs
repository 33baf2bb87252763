//! Moves the offsets of a group, like `milena groups reset`.

use std::collections::{BTreeMap, BTreeSet};

use axum::Json;
use axum::extract::{Path, Query, State};
use axum::http::StatusCode;
use milena::TopicPartition;
use milena::admin::{OffsetSpec, PartitionProgress};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::app::{App, AppState};
use crate::http::{ApiError, ApiResult, check_confirmation};
use crate::topics::find_topic;

#[derive(Deserialize)]
// A misspelled `dry_run` must not move offsets.
#[serde(deny_unknown_fields)]
pub(crate) struct MoveParams {
    #[serde(default)]
    dry_run: bool,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct OffsetMove {
    to: MoveTarget,
    /// By default, all topics with a committed offset.
    topic: Option<String>,
    partition: Option<i32>,
    confirm: Option<String>,
}

#[derive(Deserialize, Clone, Copy)]
#[serde(rename_all = "lowercase")]
enum MoveTarget {
    Earliest,
    Latest,
    Time(i64),
    Offset(i64),
    Shift(i64),
}

pub(crate) async fn move_offsets(
    State(app): AppState,
    Path(group): Path<String>,
    Query(params): Query<MoveParams>,
    Json(request): Json<OffsetMove>,
) -> ApiResult {
    if !params.dry_run {
        check_confirmation(&group, request.confirm.as_deref())?;
    }
    let described = app.admin.describe_group_progress([&group]).await?.one()?;
    if !params.dry_run && !described.description.members.is_empty() {
        return Err(ApiError::new(
            StatusCode::CONFLICT,
            format!("group {group} has members: stop its consumers first"),
        ));
    }
    let committed = select_partitions(&app, &described.offsets?, &request).await?;
    if committed.is_empty() {
        return Err(ApiError::not_found(&format!("committed offset of group {group} for these partitions")));
    }
    let list = |spec| app.admin.list_offsets(committed.keys().map(|id| (id.clone(), spec)));
    let (starts, ends) = (list(OffsetSpec::Earliest).await?.all()?, list(OffsetSpec::Latest).await?.all()?);
    let wanted = match request.to {
        MoveTarget::Earliest => starts.clone(),
        MoveTarget::Latest => ends.clone(),
        MoveTarget::Time(at) => list(OffsetSpec::AtTimestamp(at)).await?.all()?,
        MoveTarget::Offset(offset) => vec![Some(offset); committed.len()],
        MoveTarget::Shift(by) => {
            committed.values().map(|old| old.map(|old| old.saturating_add(by))).collect()
        }
    };
    let mut moved: Vec<(TopicPartition, i64)> = Vec::new();
    for (((id, wanted), start), end) in committed.keys().zip(wanted).zip(starts).zip(ends) {
        let (start, end) = start
            .zip(end)
            .ok_or_else(|| ApiError::unavailable(format!("the leader of {id} has returned no offsets")))?;
        moved.push((id.clone(), wanted.unwrap_or(end).max(start).min(end)));
    }
    if !params.dry_run {
        let request = match described.description.is_share_group() {
            true => app.admin.alter_share_group_offsets(&group, moved.clone()),
            false => app.admin.alter_group_offsets(&group, moved.clone()),
        };
        request.await?.all()?;
        app.groups.refresh().await;
    }
    let rows = moved.iter().zip(committed.values()).map(
        |((id, new), old)| json!({ "topic": id.topic, "partition": id.partition, "old": old, "new": new }),
    );
    Ok(Json(json!({ "dry_run": params.dry_run, "rows": rows.collect::<Value>() })))
}

/// Returns the partitions to move, with their committed offsets. Only a shift needs a committed offset.
async fn select_partitions(
    app: &App,
    committed: &BTreeMap<TopicPartition, PartitionProgress>,
    request: &OffsetMove,
) -> ApiResult<BTreeMap<TopicPartition, Option<i64>>> {
    let topics: BTreeSet<&str> = match &request.topic {
        Some(topic) => [topic.as_str()].into(),
        None => committed.keys().map(|id| &*id.topic).collect(),
    };
    let mut selected = BTreeMap::new();
    for topic in topics {
        for info in &find_topic(app, topic).await?.partitions[..] {
            let id = TopicPartition::new(topic, info.partition);
            let old = committed.get(&id).map(|old| old.offset);
            let can_move = old.is_some() || !matches!(request.to, MoveTarget::Shift(_));
            if can_move && request.partition.is_none_or(|partition| id.partition == partition) {
                selected.insert(id, old);
            }
        }
    }
    Ok(selected)
}
