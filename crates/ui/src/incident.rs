//! Runs `milena incident` for the page. It uses a separate cluster.

use std::cell::RefCell;
use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::app::AppState;
use crate::http::{ApiError, ApiResult};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct PlayRequest {
    speed: Option<u32>,
}

pub(crate) async fn start(State(app): AppState, Json(request): Json<PlayRequest>) -> ApiResult {
    let speed = request.speed.unwrap_or(1);
    if !(1..=10).contains(&speed) {
        return Err(ApiError::invalid("`speed` must be from 1 to 10"));
    }

    let turn = Arc::clone(&app.incident.turn).try_acquire_owned();
    let turn = turn.map_err(|_| {
        ApiError::new(StatusCode::CONFLICT, "the incident is already running: wait until it ends")
    })?;

    tokio::task::spawn_blocking(move || {
        let progress = RefCell::new(Value::Null);
        let publish = |running: bool, error: Option<String>| {
            let state =
                json!({ "running": running, "error": error, "progress": *progress.borrow() });
            app.live.publish_state("incident", "incident", &state);
        };
        let publish_running = || publish(true, None);
        let publish_ended = |error| publish(false, error);

        publish_running();
        let played = (app.incident.player)(speed, &|latest| {
            progress.replace(json!(latest));
            publish_running();
        });

        *app.incident.plot.lock() = played.clone().ok();
        drop(turn);
        publish_ended(played.err());
    });
    Ok(Json(json!({ "ok": true })))
}

pub(crate) async fn plot(State(app): AppState) -> ApiResult<Response> {
    let svg = app
        .incident
        .plot
        .lock()
        .clone()
        .ok_or_else(|| ApiError::not_found("plot yet: play the incident first"))?;

    let headers = [
        ("content-type", "image/svg+xml"),
        ("content-disposition", "attachment; filename=incident.svg"),
    ];
    Ok((headers, svg).into_response())
}
