//! The requests of the page to the control port.

use std::io;

use axum::Json;
use axum::extract::State;
use milena_control::{
    ClusterStatus, Command, ControlClient, ControlPort, ControlRequest, ReportedBroker,
};
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::app::{AppState, POLL_TIMEOUT};
use crate::config::ClusterConfig;
use crate::http::{ApiError, ApiResult};

/// The responses to one request.
pub(super) struct ControlConnection(ControlClient);

impl ControlConnection {
    pub(super) async fn send(config: &ClusterConfig, request: ControlRequest) -> ApiResult<Self> {
        let missing = || ApiError::not_found("control port: only an embedded cluster has faults");
        let port =
            ControlPort::find(&config.control.as_ref().ok_or_else(missing)?.dir).map_err(broken)?;

        let mut client = ControlClient::connect(&port).await.map_err(broken)?;
        client.send(&request).await.map_err(broken)?;
        Ok(Self(client))
    }

    /// Cancel-safe.
    pub(super) async fn next<T: DeserializeOwned>(&mut self) -> ApiResult<T> {
        self.0.receive().await.map_err(broken)?.map_err(|error| ApiError::invalid(error.message))
    }
}

fn broken(error: impl Into<io::Error>) -> ApiError {
    ApiError::unavailable(format!(
        "the control port of the cluster does not answer: {}",
        error.into()
    ))
}

/// Returns the lines of `milena cluster status --json`.
pub(crate) async fn broker_states(config: &ClusterConfig) -> ApiResult<Vec<ReportedBroker>> {
    let request = ControlRequest::new(Command::Status {});
    let status = async { ControlConnection::send(config, request).await?.next().await };
    let status: ClusterStatus =
        tokio::time::timeout(POLL_TIMEOUT, status).await.map_err(broken)??;
    Ok(status.brokers)
}

/// Passes on a command of `milena cluster`, and its result.
pub(crate) async fn post(State(app): AppState, Json(body): Json<Value>) -> ApiResult {
    let request = ControlRequest::parse(body.to_string().as_bytes());
    let request = request.map_err(|(_, error)| ApiError::invalid(error.message))?;

    // The other commands would read and write records without the permissions of the page's login.
    if !request.command.is_for_people() {
        return Err(ApiError::invalid("the page takes only the commands of `milena cluster`"));
    }

    let mut result: Value = ControlConnection::send(&app.config, request).await?.next().await?;
    result["ok"] = true.into();
    app.cluster.request();
    Ok(Json(result))
}
