//! The client of the control socket. `milena cluster --help` describes its lines.

use std::io;

use axum::Json;
use axum::extract::State;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, Lines};

use crate::app::{AppState, POLL_TIMEOUT};
use crate::config::ClusterConfig;
use crate::http::{ApiError, ApiResult};
use crate::os::{self, Socket};

/// A line of the command `watch`.
#[derive(Deserialize, Default)]
pub(super) struct ClusterReport {
    pub(super) at: i64,
    pub(super) brokers: Vec<Value>,
    pub(super) faults: Vec<ReportedFault>,
    pub(super) partitions: Vec<ReportedPartition>,
    pub(super) clients: Vec<ReportedClient>,
}

#[derive(Deserialize, Serialize)]
pub(super) struct ReportedFault {
    pub(super) id: u64,
    pub(super) command: String,
    pub(super) broker: Option<i32>,
    pub(super) began_at: i64,
    pub(super) ended_at: Option<i64>,
    #[serde(flatten)]
    arguments: Map<String, Value>,
}

#[derive(Deserialize)]
pub(super) struct ReportedPartition {
    pub(super) leader: Option<i32>,
    pub(super) isr: Vec<i32>,
}

#[derive(Deserialize, Serialize, Clone)]
pub(super) struct ReportedClient {
    pub(super) client_id: String,
    pub(super) library: String,
    pub(super) records: u64,
    silence_ms: Option<f64>,
    total_silence_ms: Option<f64>,
}

/// The lines that answer one command.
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

async fn execute(config: &ClusterConfig, command: Value) -> ApiResult<Value> {
    let answer: Value = ControlConnection::send(config, command).await?.next().await?;
    match answer["error"].as_str() {
        Some(error) => Err(ApiError::invalid(error)),
        None => Ok(answer),
    }
}

/// Returns the lines of `milena cluster status --json`.
pub(crate) async fn broker_states(config: &ClusterConfig) -> ApiResult<Vec<Value>> {
    let answer = tokio::time::timeout(POLL_TIMEOUT, execute(config, json!({ "command": "status" }))).await;
    serde_json::from_value(answer.map_err(broken)??["brokers"].take()).map_err(broken)
}

pub(crate) async fn post(State(app): AppState, Json(command): Json<Value>) -> ApiResult {
    let answer = execute(&app.config, command).await?;
    app.cluster.request();
    Ok(Json(answer))
}
