//! The client of the control socket. `milena cluster --help` describes its lines.

use std::io;

use axum::Json;
use axum::extract::State;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, Lines};

use crate::app::{AppState, POLL_TIMEOUT};
use crate::config::ClusterConfig;
use crate::control::{ControlResponse, ReportedBroker};
use crate::http::{ApiError, ApiResult};
use crate::os::{self, Socket};

/// The lines of the response to one command.
pub(super) struct ControlConnection(Lines<BufReader<Socket>>);

impl ControlConnection {
    pub(super) async fn send(config: &ClusterConfig, command: Value) -> ApiResult<Self> {
        let control = config.control.as_ref();
        let path = &control
            .ok_or_else(|| ApiError::not_found("control socket: only an embedded cluster has faults"))?
            .path;
        let mut socket = os::connect_socket(path).await.map_err(broken)?;
        socket.write_all(format!("{command}\n").as_bytes()).await.map_err(broken)?;
        Ok(Self(BufReader::new(socket).lines()))
    }

    /// Cancel-safe.
    pub(super) async fn next<T: DeserializeOwned>(&mut self) -> ApiResult<T> {
        let line =
            self.0.next_line().await.map_err(broken)?.ok_or_else(|| broken(io::ErrorKind::UnexpectedEof))?;
        serde_json::from_str(&line).map_err(broken)
    }
}

fn broken(error: impl Into<io::Error>) -> ApiError {
    ApiError::unavailable(format!("the control socket of the cluster does not answer: {}", error.into()))
}

/// Returns the lines of `milena cluster status --json`.
pub(crate) async fn broker_states(config: &ClusterConfig) -> ApiResult<Vec<ReportedBroker>> {
    let status =
        async { ControlConnection::send(config, json!({ "command": "status" })).await?.next().await };
    let response: ControlResponse = tokio::time::timeout(POLL_TIMEOUT, status).await.map_err(broken)??;
    Ok(response.brokers)
}

/// Passes on any command, and its response.
pub(crate) async fn post(State(app): AppState, Json(command): Json<Value>) -> ApiResult {
    let response: Value = ControlConnection::send(&app.config, command).await?.next().await?;
    if let Some(error) = response["error"].as_str() {
        return Err(ApiError::invalid(error));
    }
    app.cluster.request();
    Ok(Json(response))
}
