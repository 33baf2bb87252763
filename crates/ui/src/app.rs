//! [`App`]: the state that all requests and background tasks share.

use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use axum::extract::State;
use milena::Admin;

use crate::cluster::{ClusterSnapshot, Usage};
use crate::config::ClusterConfig;
use crate::groups::GroupsSnapshot;
use crate::incident::Incident;
use crate::live::Live;
use crate::polled::Polled;
use crate::records::RecordAccess;
use crate::topics::TopicStatsCache;

/// The timeout of a request that is repeated anyway. A dead broker delays the figures of the others for this long.
pub(crate) const POLL_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) type AppState = State<Arc<App>>;

pub(crate) struct App {
    pub(crate) config: ClusterConfig,
    pub(crate) allows_writes: bool,
    pub(crate) admin: Admin,
    pub(crate) live: Live,
    pub(crate) cluster: Polled<ClusterSnapshot>,
    pub(crate) usage: Polled<Usage>,
    pub(crate) groups: Polled<GroupsSnapshot>,
    pub(crate) topic_stats: TopicStatsCache,
    pub(crate) records: RecordAccess,
    pub(crate) incident: Incident,
}

/// Returns the milliseconds since 1970, the unit of all times in the HTTP interface.
pub(crate) fn now_ms() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |time| time.as_millis() as i64)
}

pub(crate) fn millis(time: Duration) -> f64 {
    time.as_micros() as f64 / 1e3
}
