//! Moves the offsets of a group, like `milena groups reset`.

use std::collections::BTreeSet;

use axum::Json;
use axum::extract::{Path, Query, State};
use axum::http::StatusCode;
use milena::TopicPartition;
use milena::admin::{OffsetChange, ResetTarget};
use serde::Deserialize;
use serde_json::{Value, json};

use super::routes::group_name;
use crate::app::AppState;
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
    Path(segment): Path<String>,
    Query(params): Query<MoveParams>,
    Json(request): Json<OffsetMove>,
) -> ApiResult {
    let group = group_name(segment);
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

    let committed = described.offsets?;
    let topics: BTreeSet<&str> = match &request.topic {
        Some(topic) => [topic.as_str()].into(),
        None => committed.keys().map(|id| &*id.topic).collect(),
    };

    let mut partitions = Vec::new();
    for topic in topics {
        let found = find_topic(&app, topic).await?;
        partitions
            .extend(found.partitions.iter().map(|info| TopicPartition::new(topic, info.partition)));
    }
    partitions.retain(|id| request.partition.is_none_or(|partition| id.partition == partition));

    let target = match request.to {
        MoveTarget::Earliest => ResetTarget::Earliest,
        MoveTarget::Latest => ResetTarget::Latest,
        MoveTarget::Time(at) => ResetTarget::Timestamp(at),
        MoveTarget::Offset(offset) => ResetTarget::Offset(offset),
        MoveTarget::Shift(by) => ResetTarget::Shift(by),
    };
    let plan = app.admin.plan_offset_reset(&group, partitions, target).await?;
    if plan.changes.is_empty() {
        return Err(ApiError::not_found(&format!(
            "committed offset of group {group} for these partitions"
        )));
    }

    if !params.dry_run {
        plan.apply(&app.admin).await?.all()?;
        app.groups.refresh().await;
    }

    let rows = plan.changes.iter().map(|OffsetChange { partition: id, old, new, .. }| {
        json!({ "topic": id.topic, "partition": id.partition, "old": old, "new": new })
    });
    Ok(Json(json!({ "dry_run": params.dry_run, "rows": rows.collect::<Value>() })))
}
