//! The requests that read the groups.

use axum::Json;
use axum::extract::{Path, Query, State};
use serde_json::Value;

use crate::app::AppState;
use crate::app::groups::{CHANNEL, GroupParams, MAX_GROUPS};
use crate::http::{ApiError, ApiResult, Paging};

/// Returns the name of the group in a segment of a path.
///
/// Browsers resolve `.` and `..` in a path, even if they are percent-encoded. So the page sends
/// these names as `~.` and `~..`. A name that already looks like that gets one more `~`.
pub(super) fn group_name(mut segment: String) -> String {
    if segment.starts_with('~') && matches!(segment.trim_start_matches('~'), "." | "..") {
        segment.remove(0);
    }
    segment
}

pub(crate) async fn list(
    State(app): AppState,
    Query(params): Query<GroupParams>,
    Query(paging): Query<Paging>,
) -> Json<Value> {
    Json(app.groups.current().await.to_json(&params, &paging))
}

pub(crate) async fn get(
    State(app): AppState,
    Path(segment): Path<String>,
    Query(paging): Query<Paging>,
) -> ApiResult {
    let name = group_name(segment);
    let mut snapshot = app.groups.current().await;
    if snapshot.omitted.contains(&name) {
        return Err(ApiError::unavailable(format!(
            "only {MAX_GROUPS} groups are watched. While its page is open, group {name} joins \
             them within 10 s"
        )));
    }

    let is_incomplete = snapshot
        .groups
        .get(&name)
        .is_none_or(|group| group.first_unread.is_none() && group.lag(None) > Some(0));
    // Poll now for the missing figures, unless a tab is open. A tab repeats this request after each
    // poll, so that would be an endless loop.
    if is_incomplete && !app.live.is_wanted(CHANNEL) {
        snapshot = app.groups.refresh().await;
    }

    let group =
        snapshot.groups.get(&name).ok_or_else(|| ApiError::not_found(&format!("group {name}")))?;
    Ok(Json(group.detail(&paging)))
}
