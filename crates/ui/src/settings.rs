//! The settings of a topic or a broker.

use axum::Json;
use axum::extract::{Path, State};
use milena::admin::{ConfigAlteration, ConfigResource, ConfigSource};
use serde::Deserialize;
use serde_json::json;

use crate::app::{App, AppState};
use crate::http::{ApiResult, Paging};

pub(crate) async fn of_topic(State(app): AppState, Path(topic): Path<String>) -> ApiResult {
    describe(&app, ConfigResource::Topic(topic)).await
}

pub(crate) async fn of_broker(State(app): AppState, Path(id): Path<i32>) -> ApiResult {
    describe(&app, ConfigResource::Broker(id)).await
}

/// Returns the changed settings first. Values are strings, so that they keep all digits (behaviour
/// ui_01).
async fn describe(app: &App, resource: ConfigResource) -> ApiResult {
    let mut entries =
        app.admin.describe_configs([resource]).include_documentation().await?.all()?.concat();
    entries.sort_by_key(|entry| (entry.is_default, entry.source != ConfigSource::DynamicTopic));

    let rows = entries.iter().map(|entry| {
        json!({
            "name": entry.name,
            "value": entry.value,
            "source": entry.source.to_string(),
            "sensitive": entry.is_sensitive,
            "documentation": entry.documentation,
        })
    });
    Ok(Json(Paging::default().to_json(entries.len(), rows)))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct SettingChange {
    name: String,
    /// `null` returns to the default.
    #[serde(deserialize_with = "Option::deserialize")]
    value: Option<String>,
}

pub(crate) async fn change(
    State(app): AppState,
    Path(topic): Path<String>,
    Json(change): Json<SettingChange>,
) -> ApiResult {
    let alteration = ConfigAlteration::new(ConfigResource::topic(&topic));
    let alteration = match change.value {
        Some(value) => alteration.set(change.name, value),
        None => alteration.delete(change.name),
    };

    app.admin.incremental_alter_configs([alteration]).await?.all()?;
    app.topic_stats.expire(&topic);
    Ok(Json(json!({ "ok": true })))
}
