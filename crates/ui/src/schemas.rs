//! The schemas of a topic, from the schema registry.

use std::time::Duration;

use axum::Json;
use axum::extract::{Path, Query, State};
use axum::http::StatusCode;
use milena_schemas::dynamic::JsonEncoder;
use milena_schemas::{ErrorKind, Schema, SchemaRegistry, Version};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::time::timeout;

use crate::app::{App, AppState};
use crate::http::{ApiError, ApiResult};

/// Shorter than the client's default timeout, which suits a service but is too long for a user who
/// waits for a page.
pub(crate) const REGISTRY_TIMEOUT: Duration = Duration::from_secs(8);
const MAX_SUBJECTS: usize = 20;

pub(crate) fn silence_message() -> String {
    format!("the schema registry has not responded for {REGISTRY_TIMEOUT:?}")
}

fn registry(app: &App) -> ApiResult<&SchemaRegistry> {
    let missing = || ApiError::not_found("schema registry: start with --schema-registry URL");
    app.config.schema_registry.as_ref().ok_or_else(missing)
}

async fn ask<T>(request: impl Future<Output = milena_schemas::Result<T>>) -> ApiResult<T> {
    let response = timeout(REGISTRY_TIMEOUT, request)
        .await
        .map_err(|_| ApiError::unavailable(silence_message()))?;

    response.map_err(|error| {
        let status = match error.kind() {
            ErrorKind::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
            ErrorKind::Denied => StatusCode::FORBIDDEN,
            ErrorKind::NotFound => StatusCode::NOT_FOUND,
            _ => StatusCode::BAD_REQUEST,
        };
        ApiError::new(status, error.to_string())
    })
}

/// Returns the subjects that are named after the topic, each with its latest version.
pub(crate) async fn of_topic(State(app): AppState, Path(topic): Path<String>) -> ApiResult {
    let registry = registry(&app)?;
    let all = ask(async {
        // A user may have the permission to read a subject, but not to list them.
        registry.subjects().await.or_else(|error| {
            if error.kind() == ErrorKind::Denied { Ok(Vec::new()) } else { Err(error) }
        })
    });
    let all = all.await?;

    let cluster = app.cluster.current().await;
    let of_records = all.into_iter().filter(|subject| {
        // Find the subjects of TopicRecordNameStrategy, which are `TOPIC-RECORD`. A record's name
        // has no `-`, so `orders-eu-a.B` does not belong to the topic `orders`.
        let name = subject.strip_prefix(&topic).and_then(|rest| rest.strip_prefix('-'));
        name.is_some_and(|name| !name.contains('-') && !["key", "value"].contains(&name))
            && cluster.topic(subject).is_none()
    });
    let mut subjects =
        ["value", "key"].map(|part| format!("{topic}-{part}")).into_iter().chain(of_records);

    let mut rows = Vec::new();
    for subject in subjects.by_ref().take(MAX_SUBJECTS) {
        match ask(registry.version(&subject, Version::Latest)).await {
            Ok(latest) => rows.push(json!({
                "subject": subject,
                "version": latest.version,
                "id": latest.id,
                "format": latest.schema.format,
            })),
            Err(error) if error.is_not_found() => {}
            Err(error) => return Err(error),
        }
    }
    Ok(Json(json!({ "rows": rows, "omitted": subjects.count() })))
}

#[derive(Deserialize)]
pub(crate) struct SubjectParams {
    subject: String,
    /// By default the latest.
    version: Option<i32>,
}

/// Returns a version of a subject, and the numbers of all its versions.
pub(crate) async fn of_subject(
    State(app): AppState,
    Query(params): Query<SubjectParams>,
) -> ApiResult {
    let registry = registry(&app)?;
    let version = params.version.map_or(Version::Latest, Version::Number);
    let found = ask(registry.version(&params.subject, version)).await?;

    let mut json = schema_json(found.id, &found.schema);
    json["version"] = found.version.into();
    json["versions"] = ask(registry.versions(&params.subject)).await?.into();
    Ok(Json(json))
}

pub(crate) async fn get(State(app): AppState, Path(id): Path<i32>) -> ApiResult {
    Ok(Json(schema_json(id, &ask(registry(&app)?.schema_by_id(id)).await?)))
}

fn schema_json(id: i32, schema: &Schema) -> Value {
    let references = schema
        .references
        .iter()
        .map(|to| json!({ "name": to.name, "subject": to.subject, "version": to.version }));

    json!({
        "id": id,
        "format": schema.format,
        "text": schema.text,
        "references": references.collect::<Value>(),
    })
}

/// The schema with which a key or a value is written.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct WriterSchema {
    id: i32,
    /// For Protobuf. By default the first message of the file.
    message: Option<String>,
}

impl WriterSchema {
    async fn encoder(&self, app: &App) -> ApiResult<JsonEncoder> {
        ask(JsonEncoder::for_id(registry(app)?, self.id, self.message.as_deref())).await
    }

    /// Returns the id and the payload of `json`. `what` names the part in an error.
    pub(crate) async fn encode(&self, app: &App, what: &str, json: &[u8]) -> ApiResult<Vec<u8>> {
        let mut bytes = Vec::new();
        let encoded = self.encoder(app).await?.encode(json, &mut bytes);
        encoded.map_err(|error| {
            ApiError::invalid(format!("{what} cannot be written with schema {}: {error}", self.id))
        })?;
        Ok(bytes)
    }
}

/// Returns JSON that fits a schema, as a start for the form.
pub(crate) async fn example(State(app): AppState, Query(schema): Query<WriterSchema>) -> ApiResult {
    Ok(Json(json!({ "json": schema.encoder(&app).await?.example() })))
}
