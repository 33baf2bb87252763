//! The task that publishes the events of the channel `faults`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use milena_control::{Command, ControlRequest, WatchedCluster};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout};

use super::control::ControlConnection;
use super::probe::{PROBE_TOPIC, ProbeProducer, Waits};
use super::timeline::Timeline;
use crate::app::{App, AppState, now_ms};
use crate::http::ApiResult;

const CHANNEL: &str = "faults";
const WAITS_INTERVAL: Duration = Duration::from_millis(250);
const CLIENTS_INTERVAL_MS: u64 = 1_000;
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// The probe outlives the last tab by this time, so that a reload or a look at a shell does not
/// lose the chart.
const LINGER: Duration = Duration::from_secs(10);
/// Replaces `LINGER` while the chart shows a fault. The user may be looking at its effect on
/// another page.
const FAULT_LINGER: Duration = Duration::from_mins(10);

pub(crate) async fn watch(app: Arc<App>) {
    if app.config.control.is_none() {
        return;
    }

    loop {
        if !app.live.is_wanted(CHANNEL) {
            sleep(Duration::from_millis(100)).await;
        } else if let Err(error) = watch_while_wanted(&app).await {
            app.live.publish_state(CHANNEL, "fault", &error.to_json());
            sleep(RETRY_INTERVAL).await;
        } else {
            app.live.remove_states(CHANNEL);
        }
    }
}

async fn watch_while_wanted(app: &App) -> ApiResult<()> {
    let watch = ControlRequest::new(Command::Watch { topic: PROBE_TOPIC.to_owned() });
    let mut reports = ControlConnection::send(&app.config, watch).await?;
    let mut timeline = Timeline::default();
    let mut clients = ClientRates::default();
    timeline.apply(reports.next().await?);

    let (sender, mut measured) = mpsc::channel(1);
    let mut probe = Box::pin(run_probe(app, timeline.report.brokers.len(), sender));
    let mut wanted_at = Instant::now();
    let mut probe_error = None;

    while wanted_at.elapsed() < if timeline.has_recent_fault() { FAULT_LINGER } else { LINGER } {
        let mut state = timeline.to_json();
        state["pinned"] = app.live.is_pinned(CHANNEL).into();
        state["probe_error"] = json!(probe_error);
        app.live.publish_state(CHANNEL, "fault", &state);
        if let Some(rows) = clients.update(&timeline.report) {
            app.live.publish_state(CHANNEL, "clients", &rows);
        }

        tokio::select! {
            () = &mut probe => break,
            report = reports.next() => {
                for (name, change) in timeline.apply(report?) {
                    app.live.publish_change(CHANNEL, name, &change);
                }
            }
            Some(waits) = measured.recv() => {
                match waits {
                    Ok(waits) => {
                        publish_waits(app, &mut timeline, &waits);
                        probe_error = None;
                    }
                    Err(error) => probe_error = Some(error.to_string()),
                }
            }
        }

        if app.live.is_wanted(CHANNEL) {
            wanted_at = Instant::now();
        }
    }
    Ok(())
}

async fn run_probe(
    app: &App,
    brokers: usize,
    measured: mpsc::Sender<milena::Result<Vec<(i32, Waits)>>>,
) {
    let start = || async {
        loop {
            match ProbeProducer::start(app, brokers).await {
                Ok(probe) => break probe,
                Err(error) => _ = measured.send(Err(error)).await,
            }
            sleep(RETRY_INTERVAL).await;
        }
    };

    let mut probe = start().await;
    // Discard the first measurements, because those records also wait for connections and a
    // producer id.
    let _ = timeout(2 * WAITS_INTERVAL, probe.run()).await;
    probe.take_waits();

    loop {
        let _ = timeout(WAITS_INTERVAL, probe.run()).await;
        if measured.send(Ok(probe.take_waits())).await.is_err() {
            return;
        }
        if probe.has_failed {
            probe = start().await;
        }
    }
}

fn publish_waits(app: &App, timeline: &mut Timeline, partitions: &[(i32, Waits)]) {
    let now = now_ms();
    timeline.add_waits(now, &partitions.iter().map(|(_, waits)| *waits).collect::<Vec<_>>());

    let mut brokers: BTreeMap<i32, Waits> = BTreeMap::new();
    for (preferred_leader, waits) in partitions {
        let sum = brokers.entry(*preferred_leader).or_default();
        sum.longest_ms = sum.longest_ms.max(waits.longest_ms);
        sum.acknowledged += waits.acknowledged;
        sum.failed += waits.failed;
    }

    app.live.publish_change(CHANNEL, "waits", &json!({ "at": now, "brokers": brokers }));
}

/// The record counts of the last `clients` event.
#[derive(Default)]
struct ClientRates {
    at: i64,
    /// By client id and library.
    records: BTreeMap<(String, String), u64>,
}

impl ClientRates {
    /// Returns the next event, if it is due.
    fn update(&mut self, report: &WatchedCluster) -> Option<Value> {
        if report.at.abs_diff(self.at) < CLIENTS_INTERVAL_MS {
            return None;
        }

        let before = std::mem::replace(self, Self { at: report.at, records: BTreeMap::new() });
        let rows = report.clients.iter().map(|client| {
            let key = (client.client_id.clone(), client.library.clone());
            let added =
                before.records.get(&key).map(|records| client.records.saturating_sub(*records));
            self.records.insert(key, client.records);
            let mut row = json!(client);
            row["rate"] = added.map(|added| added * 1000 / report.at.abs_diff(before.at)).into();
            row
        });

        Some(json!({ "at": report.at, "rows": rows.collect::<Value>() }))
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct PinRequest {
    pinned: bool,
}

pub(crate) async fn pin_probe(
    State(app): AppState,
    Json(request): Json<PinRequest>,
) -> Json<Value> {
    app.live.set_pinned(CHANNEL, request.pinned);
    Json(json!({ "ok": true }))
}
