//! Runs `milena doctor` for the Cluster view. It asks each broker for all metadata, so all tabs
//! share one run.

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::{Query, State};
use serde_json::Value;
use tokio::time::Instant;

use crate::app::diagnosis::Diagnosis;
use crate::app::{App, AppState, now_ms};
use crate::cluster::ClusterParams;

const CHANNEL: &str = "doctor";
/// The pause between two runs while the health of the cluster stays the same.
const INTERVAL: Duration = Duration::from_secs(60);
/// The pause between two runs while the health of the cluster changes.
const MIN_INTERVAL: Duration = Duration::from_secs(10);

pub(crate) async fn poll(app: Arc<App>) {
    let doctor = app.config.doctor();
    let health = || {
        let cluster = app.cluster.latest();
        (cluster.outage.is_some(), cluster.health.clone())
    };

    let mut last_run: Option<(Instant, _)> = None;
    loop {
        let is_outdated = || {
            last_run.as_ref().is_none_or(|(at, old)| at.elapsed() >= INTERVAL || *old != health())
        };
        app.diagnosis.wait_until_due(|| app.live.is_wanted(CHANNEL) && is_outdated()).await;

        app.live.publish_state(CHANNEL, "doctor", &app.diagnosis.latest().to_json(true));
        let health_before = health();
        let diagnosis = Diagnosis(Some((now_ms(), doctor.run().await)));

        app.live.publish_state(CHANNEL, "doctor", &diagnosis.to_json(false));
        app.diagnosis.set(diagnosis, MIN_INTERVAL);
        last_run = Some((Instant::now(), health_before));
    }
}

pub(crate) async fn get(State(app): AppState, Query(params): Query<ClusterParams>) -> Json<Value> {
    let diagnosis =
        if params.refresh { app.diagnosis.refresh().await } else { app.diagnosis.current().await };
    Json(diagnosis.to_json(false))
}
