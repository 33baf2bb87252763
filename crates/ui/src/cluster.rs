//! Polls the metadata, and answers the requests for the cluster and its brokers.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::{Path, Query, State};
use milena::metadata::{Cluster, MetadataWatch};
use milena_schemas::SchemaRegistry;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use crate::app::cluster::{ClusterOutage, ClusterSnapshot};
use crate::app::usage::DiskFailure;
use crate::app::{App, AppState, now_ms};
use crate::faults::broker_states;
use crate::http::{ApiError, ApiResult, Paging};
use crate::topics::partition_rows;

const INTERVAL: Duration = Duration::from_secs(5);
const LARGE_INTERVAL: Duration = Duration::from_secs(30);
const LARGE_PARTITIONS: usize = 10_000;
const METADATA_TIMEOUT: Duration = Duration::from_secs(10);
/// How long the client gets to try connecting again, so that the reported failures are not those of
/// older attempts.
const RECONNECT_TIME: Duration = Duration::from_millis(1500);

pub(crate) async fn poll_metadata(app: Arc<App>) {
    let watch = app.admin.metadata();
    loop {
        let old = app.cluster.latest();
        let asked_at = now_ms();
        let snapshot = match fetch(&watch).await {
            Ok(metadata) => complete(&app, old.next(metadata, now_ms())).await,
            Err(attempts) => {
                let since = old.outage.as_ref().map_or(asked_at, |outage| outage.since);
                let mut snapshot = ClusterSnapshot::clone(&old);
                snapshot.outage = Some(ClusterOutage {
                    since,
                    next_try_at: now_ms() + INTERVAL.as_millis() as i64,
                    attempts,
                });
                snapshot
            }
        };
        drop(old);

        let is_large = snapshot.outage.is_none() && snapshot.health.partitions > LARGE_PARTITIONS;
        let json = snapshot.to_json();
        app.cluster.set(snapshot, if is_large { LARGE_INTERVAL } else { INTERVAL });
        app.live.publish_state("cluster", "cluster", &json);

        app.cluster.wait_until_due(|| app.live.is_wanted("cluster")).await;
    }
}

/// Returns new metadata, or the failure of each address. Each text names its address.
async fn fetch(watch: &MetadataWatch) -> Result<Arc<Cluster>, BTreeMap<String, String>> {
    let started_at = Instant::now();
    let mut refreshed = std::pin::pin!(async {
        match watch.refresh().await {
            Ok(view) => view,
            // The loop below finds the cause in the view, for each address.
            Err(_) => std::future::pending().await,
        }
    });

    loop {
        tokio::select! {
            view = &mut refreshed => return Ok(Arc::clone(&view.cluster)),
            () = sleep(RECONNECT_TIME) => {}
        }

        let view = watch.view();
        let have_all_failed = view.connection_failures.len() >= view.cluster.nodes().len();
        if have_all_failed || started_at.elapsed() >= METADATA_TIMEOUT {
            let reason = view.fatal.as_deref().unwrap_or("no answer");
            let silent =
                view.cluster.nodes().map(|node| (node.to_string(), format!("{node}: {reason}")));
            let failed = view
                .connection_failures
                .iter()
                .map(|(address, text)| (address.to_string(), text.to_string()));
            return Err(silent.chain(failed).collect());
        }
    }
}

/// Adds what the metadata lacks: faults, failed disks and silent brokers.
async fn complete(app: &App, mut snapshot: ClusterSnapshot) -> ClusterSnapshot {
    for state in broker_states(&app.config).await.unwrap_or_default() {
        let mut faults = state.faults;
        if state.state != "running" {
            faults.push(state.state);
        }
        snapshot.health.has_faults |= !faults.is_empty();
        if let Some(broker) = snapshot.brokers.values_mut().find(|broker| state.broker == broker.id)
        {
            broker.faults = faults;
        }
    }

    for id in &app.groups.latest().silent_brokers {
        if let Some(broker) =
            snapshot.brokers.get_mut(id).filter(|broker| broker.away_since.is_none())
        {
            broker.faults.push("no answer".to_owned());
            snapshot.health.silent.push(*id);
        }
    }

    for DiskFailure { broker: id, has_working_disk } in app.usage.latest().disks.failures(now_ms())
    {
        let Some(broker) = snapshot.brokers.get_mut(&id) else { continue };
        if broker.away_since.is_some() {
            continue;
        }
        broker.faults.push("disk offline".to_owned());
        snapshot.health.failed_disks.push(id);

        // Count only the partitions that have no other replica in sync. If there is one, either it
        // becomes the leader, or it shows that the disk works again.
        if !has_working_disk {
            snapshot.health.diskless += snapshot
                .partitions()
                .filter(|partition| partition.leader == Some(id) && partition.isr.len() == 1)
                .count();
        }
    }
    snapshot
}

/// Returns what does not change while the command runs, the cluster's id, and the server's time.
pub(crate) async fn about(State(app): AppState) -> Json<Value> {
    // The page asks before each write, also to restart a dead broker, so this must not wait for a
    // poll. The id is null until the cluster has answered once.
    let snapshot = app.cluster.latest();
    Json(json!({
        "cluster_id": snapshot.metadata.as_ref().and_then(|metadata| metadata.cluster_id()),
        "description": app.config.description,
        "writable": app.allows_writes,
        "command_options": app.config.command_options,
        "fault_options": app.config.control.as_ref().map(|control| &control.command_options),
        "schema_registry": app.config.schema_registry.as_ref().map(SchemaRegistry::url),
        "now": now_ms(),
    }))
}

#[derive(Deserialize)]
pub(crate) struct ClusterParams {
    #[serde(default)]
    pub(crate) refresh: bool,
}

pub(crate) async fn get(State(app): AppState, Query(params): Query<ClusterParams>) -> Json<Value> {
    let snapshot =
        if params.refresh { app.cluster.refresh().await } else { app.cluster.current().await };
    Json(snapshot.to_json())
}

pub(crate) async fn get_broker(
    State(app): AppState,
    Path(id): Path<i32>,
    Query(paging): Query<Paging>,
) -> ApiResult {
    let snapshot = app.cluster.current().await;
    let mut json = json!(
        snapshot.brokers.get(&id).ok_or_else(|| ApiError::not_found(&format!("broker {id}")))?
    );

    let partitions =
        snapshot.partitions().filter(|partition| partition.replicas.contains(&id)).collect();
    json["partitions"] = partition_rows(&app, partitions, &paging).await;
    json["log_dirs"] = json!(app.usage.latest().disks.log_dirs.get(&id));
    Ok(Json(json))
}
